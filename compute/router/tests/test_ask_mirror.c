/* Goal: an append reaches a shard only for a mirrored topic of its instance, also when it is large
 * and the shard is on another node, and a running mirror leaves the audit alone. Method: two
 * compute nodes over shards that answer with the request. */
#include <criterion/criterion.h>

#include "compute/router/ask_all.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/mirror.h"
#include "net/proto/mirror_timers.h"

static struct compute_fixture r;
static struct mirror_append head;
static size_t answer_bytes;

static void put_topic(uint64_t instance, enum meta_mirror mirror)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 150 + instance },
            .instance = { instance },
            .name = BYTES_LITERAL("copy"),
            .type = META_TOPIC_NORMAL,
            .queue_count = 2,
            .mirror = (uint8_t)mirror } });
    compute_fixture_run_ms(&r, 100);
}

static void begin(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_format(FORMAT_MIRROR);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, 12, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    put_topic(1, META_MIRROR_FOLLOWING);
    head = (struct mirror_append){ .lane = { { 151 }, 9, 1, 1 }, .expected = 5, .first = 5 };
}

static void end(void)
{
    compute_fixture_close(&r);
}

TestSuite(ask_mirror, .init = begin, .fini = end);

static void on_done(struct ask_all *op)
{
    op->status = ask_all_status(op);
    answer_bytes = op->answer_count == 0 ? 0 : op->answers[0].bytes.size_bytes;
}

static enum status order(uint16_t verb, size_t size_bytes, bool is_sequel)
{
    static uint8_t bytes[ASK_APPEND_BYTES_MAX + 1];
    struct ask_all op = { .request = { .instance = { 1 },
                              .shard = 1,
                              .verb = verb,
                              .note = { BYTES_LITERAL("copy"), BYTES_NONE, is_sequel },
                              .bytes = bytes_make(bytes, size_bytes) },
        .caller = { { 9 } },
        .until_ns = env_now_ns(r.node->env) + 2000000000u,
        .done = on_done };

    memcpy(bytes, &head, sizeof(head));
    ask_all_submit(&r.node->asker, &op);
    compute_fixture_run_ms(&r, 3000);
    cr_assert_null(op.run);
    return op.status;
}

static enum status append(void)
{
    return order(ASK_MIRROR_APPEND, sizeof(head) + 1, true);
}

Test(ask_mirror, only_a_mirror_of_the_instance_takes_appends)
{
    cr_expect_eq(order(ASK_MIRROR_APPEND, sizeof(head) - 1, true), STATUS_INVALID);
    head.lane.queue = 0; /* of another shard */
    cr_expect_eq(append(), STATUS_INVALID);
    head.lane.queue = 1 + CR_SHARDS; /* the topic has two, but this node may be behind */
    cr_expect_eq(append(), STATUS_NOT_FOUND);
    head.lane.queue = QUEUES_MAX;
    cr_expect_eq(append(), STATUS_INVALID);
    head.lane = (struct mirror_lane){ { 152 }, 9, 1, 1 };
    cr_expect_eq(append(), STATUS_NOT_FOUND);
    put_topic(2, META_MIRROR_FOLLOWING);
    cr_expect_eq(append(), STATUS_NOT_FOUND);
    head.lane.topic.value = 151;
    put_topic(1, META_MIRROR_NONE);
    cr_expect_eq(append(), STATUS_DENIED);
    cr_expect_eq(fake_reads.ask_count, 0);
    put_topic(1, META_MIRROR_SWITCHED);
    cr_expect_eq(append(), STATUS_OK);
    head.lane.topic = topic_dead((struct group_id){ 201 });
    cr_expect_eq(append(), STATUS_OK);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .is_full = true } });
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(append(), STATUS_FULL);
}

Test(ask_mirror, only_an_append_may_be_large)
{
    cr_expect_eq(order(ASK_MIRROR_APPEND, ASK_APPEND_BYTES_MAX, true), STATUS_OK);
    cr_expect_eq(answer_bytes, ASK_APPEND_BYTES_MAX);
    cr_expect_eq(r.second.node->metrics.forward_served_count, 1);
    cr_expect_eq(order(ASK_MIRROR_APPEND, ASK_APPEND_BYTES_MAX + 1, true), STATUS_TOO_LARGE);
    cr_expect_eq(order(ASK_MIRROR_REPORT, ASK_REQUEST_BYTES_MAX + 1, true), STATUS_TOO_LARGE);
}

Test(ask_mirror, the_audit_has_only_what_is_no_routine)
{
    fake_meta.is_silent = true; /* a mirror goes on without the metadata service */
    cr_expect_eq(append(), STATUS_OK);
    cr_expect_eq(order(ASK_MIRROR_REPORT, sizeof(head), true), STATUS_OK);
    fake_reads.next_ask = STATUS_CONFLICT;
    cr_expect_eq(append(), STATUS_CONFLICT);
    fake_meta.is_silent = false;
    cr_expect_eq(fake_meta.note_count, 0);
    head.first++;
    cr_expect_eq(append(), STATUS_OK);
    cr_expect(
        fake_meta.note_count == 1 && fake_meta.note.type == ASK_AUDIT_BASE + ASK_MIRROR_APPEND);
    cr_expect_eq(order(ASK_MIRROR_POSITIONS, 0, false), STATUS_OK);
    cr_expect_eq(fake_meta.note_count, 2);
}

static enum status copy_timer(uint64_t topic, uint32_t queue)
{
    const struct mirror_timer_span span = { .topic_count = 1 };
    const struct mirror_timer_wish wish = { .topic = { topic } };
    const struct mirror_timer event = {
        .topic = { topic }, .queue = queue, .kind = MIRROR_TIMER_WAITS
    };
    struct writer out = writer_make(&head, sizeof(head)); /* order() sends these bytes */

    writer_copy(&out, &span, sizeof(span));
    writer_copy(&out, &wish, sizeof(wish));
    writer_copy(&out, &event, sizeof(event));
    writer_blob(&out, BYTES_NONE);
    return order(ASK_MIRROR_TIMERS_COPY, out.used_bytes, true);
}

Test(ask_mirror, only_a_mirror_of_the_instance_takes_timers)
{
    cr_expect_eq(copy_timer(151, 0), STATUS_INVALID); /* a queue of another shard */
    cr_expect_eq(copy_timer(151, 2), STATUS_NOT_FOUND);
    put_topic(2, META_MIRROR_FOLLOWING);
    cr_expect_eq(copy_timer(152, 1), STATUS_NOT_FOUND);
    put_topic(1, META_MIRROR_NONE);
    cr_expect_eq(copy_timer(151, 1), STATUS_DENIED);
    cr_expect_eq(fake_reads.ask_count, 0);
    put_topic(1, META_MIRROR_FOLLOWING);
    cr_expect_eq(copy_timer(151, 1), STATUS_OK);
}
