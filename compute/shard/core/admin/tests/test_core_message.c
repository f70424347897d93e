/* Goal: a tail of an idle topic writes nothing, and still learns of each message.
 * Method: the verb ASK_TOPIC_NEWS on a core with its log in memory. */
#include <criterion/criterion.h>

#include "compute/shard/core/tests/shard_harness.h"
#include "net/proto/operator_message.h"

#define TOPIC 7

static struct harness harness;

/* Moves `*position` to that of the answer. The shard's number is 1. */
static enum status news(uint64_t *position, uint8_t *has_news)
{
    const uint64_t request[] = { TOPIC, 0, *position };
    struct reader in;

    TRY(harness_ask(&harness, ASK_TOPIC_NEWS, bytes_make(request, sizeof(request)), &in.rest));
    TRY(reader_u8(&in, has_news));
    return reader_u64_le(&in, position);
}

Test(core_message, no_news_cost_no_write)
{
    uint32_t format = FORMAT_CONSOLE;
    uint64_t position = UINT64_MAX;
    uint8_t has_news;
    struct bytes answer;

    harness_init(&harness, &(struct shard_limits){ 0 });
    harness.core.format = &format;
    harness.shard_number = 1;
    (void)harness_send(&harness, TOPIC, 4, "a", NULL);
    harness_flush(&harness);
    cr_assert(news(&position, &has_news) == STATUS_OK && !has_news);
    uint64_t count = harness.block_count;
    cr_expect_eq(news(&position, &has_news), STATUS_NOT_FOUND);
    harness_flush(&harness);
    cr_expect_eq(harness.block_count, count);

    (void)harness_send(&harness, TOPIC, 2, "b", NULL);
    harness_flush(&harness);
    cr_expect(news(&position, &has_news) == STATUS_OK && has_news);
    cr_expect_eq(news(&position, &has_news), STATUS_NOT_FOUND);

    /* The traffic of other topics moves the position, so that no later search has to read it. */
    uint64_t before = position;
    for (uint32_t i = 0; i < OPERATOR_NEWS_BLOCKS_MAX; i++) {
        (void)harness_send(&harness, TOPIC + 1, 0, "c", NULL);
        harness_flush(&harness);
    }
    cr_expect(news(&position, &has_news) == STATUS_OK && !has_news);
    cr_expect_gt(position, before + OPERATOR_NEWS_BLOCKS_MAX);

    cr_expect_eq(harness_ask(&harness, ASK_TOPIC_NEWS, BYTES_NONE, &answer), STATUS_INVALID);
    cr_expect_eq(harness_ask(&harness, ASK_RECALL, BYTES_NONE, &answer), STATUS_INVALID);
    cr_expect_eq(harness_ask(&harness, ASK_SEND, BYTES_NONE, &answer), STATUS_UNSUPPORTED);
    harness_deinit(&harness);
}
