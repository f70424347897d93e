/* Goal: a shard tells admin tools its queues, the groups of a topic and its summary, also over many
 * turns, and resets single queues. Method: a core with its log in memory, as shard 1. */
#include <criterion/criterion.h>

#include "compute/shard/core/tests/shard_harness.h"
#include "net/proto/group.h"
#include "net/proto/inspect.h"

#define TOPIC 7u
#define GROUP 9u

static const uint32_t format = FORMAT_CLASSIC;
static struct harness h;

/* Queue 0 has ten messages, a second apart. Queue 2 and another topic have one each. */
static void begin(void)
{
    harness_init(&h, &(struct shard_limits){ 0 });
    h.core.format = &format;
    h.shard_number = 1;
    for (unsigned i = 0; i < 10; i++) {
        (void)harness_send(&h, TOPIC, 0, "body", "tag");
        harness_flush(&h);
        h.now_ms += 1000;
    }
    (void)harness_send(&h, TOPIC, 2, "body", "tag");
    (void)harness_send(&h, TOPIC + 1, 0, "body", "tag");
    harness_flush(&h);
}

static void end(void)
{
    harness_deinit(&h);
}

static enum status seek(
    uint64_t group, uint64_t topic, const struct inspect_seek *seeks, size_t size_bytes)
{
    static uint8_t request[ASK_REQUEST_BYTES_MAX];
    struct writer out = writer_make(request, sizeof(request));
    struct bytes answer;

    writer_u64_le(&out, group);
    writer_u64_le(&out, topic);
    writer_copy(&out, seeks, size_bytes);
    return harness_ask(&h, ASK_GROUP_SEEK, writer_slice(&out), &answer);
}

static struct bytes ask(uint16_t verb, uint64_t topic)
{
    struct bytes answer;

    cr_assert_eq(harness_ask(&h, verb, bytes_make(&topic, sizeof(topic)), &answer), STATUS_OK);
    return answer;
}

/* Returns UINT64_MAX if the group has no position there. */
static uint64_t position(uint32_t queue)
{
    const struct consumption *group = shard_state_consumption(
        &h.core.state, (struct group_id){ GROUP }, (struct topic_id){ TOPIC }, queue);

    return group == NULL ? UINT64_MAX : consumption_committed(group);
}

Test(core_inspect, queues_and_summary, .init = begin, .fini = end)
{
    const struct inspect_queue queues[] = { { 0, 0, 10, HARNESS_START_MS + 9000 },
        { 2, 0, 1, HARNESS_START_MS + 10000 } };
    struct inspect_summary summary;
    struct bytes answer;

    cr_expect(bytes_equal(ask(ASK_TOPIC_QUEUES, TOPIC), bytes_make(queues, sizeof(queues))));
    cr_expect_eq(ask(ASK_TOPIC_QUEUES, TOPIC - 1).size_bytes, 0);
    struct reader in = { ask(ASK_SUMMARY, 0) };
    cr_assert_eq(reader_copy(&in, &summary, sizeof(summary)), STATUS_OK);
    cr_expect_eq(summary.oldest_ms, HARNESS_START_MS);
    cr_expect_geq(summary.stored_bytes, 12 * strlen("body"));
    cr_expect_neq(harness_ask(&h, ASK_TOPIC_QUEUES, BYTES_LITERAL("short"), &answer), STATUS_OK);
}

Test(core_inspect, each_group_is_named_once_and_in_order, .init = begin, .fini = end)
{
    const struct inspect_seek seeks[] = { { 1, 0, 0 }, { 1, 2, 0 } };
    const uint64_t expected[] = { 10, 20, 30 };

    cr_assert_eq(seek(30, TOPIC, seeks, sizeof(seeks)), STATUS_OK);
    cr_assert_eq(seek(10, TOPIC, &seeks[1], sizeof(seeks[1])), STATUS_OK);
    cr_assert_eq(seek(20, TOPIC, &seeks[1], sizeof(seeks[1])), STATUS_OK);
    cr_assert_eq(seek(40, TOPIC + 1, seeks, sizeof(seeks)), STATUS_OK);
    cr_expect(bytes_equal(ask(ASK_TOPIC_GROUPS, TOPIC), bytes_make(expected, sizeof(expected))));
}

Test(core_inspect, a_seek_moves_only_the_named_queues_of_this_shard, .init = begin, .fini = end)
{
    const struct inspect_seek first[] = { { 1, 0, 4 }, { 0, 2, 1 } };
    const struct inspect_seek beyond[] = { { 1, 0, 99 }, { 1, 4, 99 } };

    cr_assert_eq(seek(GROUP, TOPIC, first, sizeof(first)), STATUS_OK);
    cr_expect(position(0) == 4 && position(2) == UINT64_MAX);
    cr_assert_eq(seek(GROUP, TOPIC, beyond, sizeof(beyond)), STATUS_OK);
    cr_expect(position(0) == 10 && position(4) == 0);
    cr_assert_eq(seek(GROUP, TOPIC, first, sizeof(first)), STATUS_OK);
    cr_expect_eq(position(0), 4, "it also moves back");
}

Test(core_inspect, a_bad_seek_writes_nothing, .init = begin, .fini = end)
{
    const struct inspect_seek seeks[] = { { 1, 0, 4 }, { 1, QUEUES_MAX, 0 } };

    cr_expect_eq(seek(GROUP, TOPIC, seeks, sizeof(seeks)), STATUS_INVALID);
    cr_expect_neq(seek(GROUP, TOPIC, seeks, sizeof(seeks) - 1), STATUS_OK);
    cr_expect_eq(seek(0, TOPIC, seeks, sizeof(seeks[0])), STATUS_INVALID);
    cr_expect_eq(seek(GROUP, TOPIC | TOPIC_HALF_BIT, seeks, sizeof(seeks[0])), STATUS_INVALID);
    cr_expect_eq(position(0), UINT64_MAX);
}

Test(core_inspect, the_most_queues_take_several_turns, .init = begin, .fini = end)
{
    static struct inspect_seek seeks[QUEUES_MAX];

    for (uint32_t i = 0; i < QUEUES_MAX; i++)
        seeks[i] = (struct inspect_seek){ 1, i, 1 };
    cr_assert_eq(seek(GROUP, TOPIC, seeks, sizeof(seeks)), STATUS_OK);
    cr_expect(position(0) == 1 && position(QUEUES_MAX - 1) == 0);
    cr_expect_eq(
        ask(ASK_TOPIC_QUEUES, TOPIC).size_bytes, QUEUES_MAX * sizeof(struct inspect_queue));
    cr_expect_eq(ask(ASK_TOPIC_GROUPS, TOPIC).size_bytes, sizeof(struct group_id));
    cr_expect_eq(ask(ASK_SUMMARY, 0).size_bytes, sizeof(struct inspect_summary));
}
