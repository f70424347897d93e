/* Goal: the answers of shards and nodes add up to one picture of a group, and what cannot be so is
 * refused. Method: answers made by hand. */
#include "net/proto/group.h"

#include <criterion/criterion.h>

static struct mem mem;
static struct arena arena;

static void begin(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
}

static void end(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(group, lag_is_of_the_topics_that_it_has_read, .init = begin, .fini = end)
{
    const struct group_id group = { 9 };
    struct group_queue one[] = {
        { .topic = { 5 }, .queue = 2, .max_offset = 3, .ready = 3 },
        { .topic = { 6 }, .max_offset = 8, .ready = 8 },
        { .topic = topic_dead(group), .min_offset = 1, .committed = 1, .next = 1, .max_offset = 3 }
    };
    const struct group_queue two[] = { { .topic = { 5 }, .queue = 1, .has_position = 1 } };
    struct ask_answer answers[] = { { 0, STATUS_OK, bytes_make(one, sizeof(one)) },
        { 1, STATUS_OK, bytes_make(two, sizeof(two)) }, { 2, STATUS_TIMEOUT, BYTES_LITERAL("x") } };
    struct group_lag lag;

    cr_assert_eq(group_lag_collect(group, answers, 3, &arena, &lag), STATUS_OK);
    cr_assert(lag.count == 2 && lag.dead_count == 2);
    cr_expect(lag.queues[0].queue == 1 && lag.queues[1].queue == 2 &&
              group_queue_lag(&lag.queues[1]) == 3);
    one[0].queue = 1;
    cr_expect_eq(group_lag_collect(group, answers, 3, &arena, &lag), STATUS_CORRUPT, "twice");
    one[0].queue = 2;
    one[0].next = 4;
    cr_expect_eq(
        group_lag_collect(group, answers, 3, &arena, &lag), STATUS_CORRUPT, "beyond the end");
    answers[0].bytes.size_bytes--;
    cr_expect_eq(group_lag_collect(group, answers, 3, &arena, &lag), STATUS_CORRUPT, "cut");
}

Test(group, a_reset_is_checked)
{
    struct group_topic topics[] = { { { 5 }, 8, 1 }, { { 6 }, QUEUES_MAX, 0 } };
    struct group_reset reset = { { 9 }, GROUP_TO_TIME, 1000, 4,
        bytes_make(topics, sizeof(topics)) };
    struct group_reset found;
    uint8_t bytes[GROUP_RESET_HEAD_BYTES + sizeof(topics)];
    char text[64];

    for (unsigned wrong = 0; wrong < 5; wrong++) {
        struct writer out = writer_make(bytes, sizeof(bytes));

        topics[0].id.value = wrong == 1 ? 6 : 5;
        topics[1].queue_count = QUEUES_MAX + (wrong == 2);
        reset.shard_count = wrong == 3 ? 0 : 4;
        group_reset_encode(&out, &reset);
        cr_assert_eq(out.used_bytes, sizeof(bytes));
        cr_expect_eq(group_reset_decode(bytes_make(bytes, sizeof(bytes) - (wrong == 4)), &found),
            wrong == 0 ? STATUS_OK : STATUS_INVALID, "%u", wrong);
    }
    group_reset_text(&found, NULL, text, sizeof(text));
    cr_expect_str_eq(text, "topic=* to=1970-01-01T00:00:01.000Z");
}

static enum status add(
    struct group_members *all, const struct group_member *members, unsigned count, size_t cut_bytes)
{
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u8(&out, 0);
    for (unsigned i = 0; i < count; i++)
        group_member_encode(&out, &members[i]);
    return group_members_add(all, bytes_make(bytes, out.used_bytes - cut_bytes), &arena);
}

Test(group, a_client_of_two_nodes_is_one_member, .init = begin, .fini = end)
{
    const struct group_member here[] = { { .client_id = BYTES_LITERAL("b"), .silent_ms = 5 },
        { .client_id = BYTES_LITERAL("ab") } };
    const struct group_member there = { .client_id = BYTES_LITERAL("b"),
        .kind = GROUP_MEMBER_PUSH,
        .is_connected = true,
        .silent_ms = 9,
        .subscriptions = BYTES_LITERAL("\1\1t\3a>1") };
    struct group_members all = { 0 };
    struct group_subscription found;

    cr_assert_eq(add(&all, here, 2, 0), STATUS_OK);
    cr_assert_eq(add(&all, &there, 1, 1), STATUS_INVALID);
    cr_assert_eq(add(&all, &there, 1, 0), STATUS_OK);
    cr_assert_eq(add(&all, here, 1, 0), STATUS_OK);
    cr_assert_eq(all.count, 2);
    const struct group_member *b = &all.members[1];
    cr_expect(b->kind == GROUP_MEMBER_PUSH && b->is_connected && b->silent_ms == 5);
    struct reader in = { b->subscriptions };
    cr_assert_eq(group_subscription_next(&in, &found), STATUS_OK);
    cr_expect(found.is_sql && bytes_equal(found.expression, BYTES_LITERAL("a>1")));
    cr_expect_eq(group_subscription_next(&in, &found), STATUS_END);
}
