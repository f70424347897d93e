/* Goal: records that come in any order, twice, and among those of other messages make the events of
 * one message in the order of the log. Method: records made by hand. */
#include "tools/admin/messages/core/story.h"

#include <criterion/criterion.h>

#include "base/text.h"

static struct mem mem;
static struct story story;
static const struct search_place sent_at = { { 1 }, 2, 30 };

static void open_story(void)
{
    mem_init(&mem, 0);
    story_init(&story, &mem, BYTES_LITERAL("ours"));
}

static void close_story(void)
{
    story_deinit(&story);
    mem_deinit(&mem);
}

TestSuite(story, .init = open_story, .fini = close_story);

static void add(uint64_t position, const char *node, struct record record)
{
    struct search_hit hit = { .position = position, .owner = { .epoch = 1 } };

    cr_assert(text_copy(hit.owner.name, sizeof(hit.owner.name), bytes_from_text(node)));
    story_add(&story, 0, &hit, &record);
}

static struct record holding(enum record_type type, const char *id, struct search_place place)
{
    return (struct record){ .type = type,
        .message = { .message_id = bytes_from_text(id),
            .topic = place.topic,
            .queue = place.queue,
            .offset = place.offset } };
}

static struct record naming(enum record_type type, uint64_t group, uint32_t attempt)
{
    return (struct record){ .type = type,
        .consume = { .group = { group },
            .topic = sent_at.topic,
            .queue = sent_at.queue,
            .count = 2,
            .entries = { { 29, 9 }, { 30, attempt } } } };
}

static const char *told(void)
{
    static char text[256];

    story_finish(&story);
    text[0] = 0;
    for (uint32_t i = 0; i < story.event_count; i++)
        (void)text_format(text + strlen(text), sizeof(text) - strlen(text), "%s%s",
            i > 0 ? " " : "", story_word(story.events[i].kind));
    return text;
}

Test(story, follows_each_place_once_and_orders_by_the_log)
{
    const struct record owner = { .type = RECORD_OWNER };
    struct search_query query;
    uint32_t shard;

    add(10, "a", holding(RECORD_MESSAGE, "ours", sent_at));
    add(11, "a", holding(RECORD_MESSAGE, "theirs", (struct search_place){ { 1 }, 2, 29 }));
    cr_assert(story_next(&story, &shard, &query));
    cr_expect(query.place_count == 2 && query.floor == 10);
    cr_expect_not(story_next(&story, &shard, &query));
    add(90, "c", owner);
    add(60, "b", naming(RECORD_ACK, 7, 2));
    add(50, "b", naming(RECORD_DELIVERY, 7, 2));
    add(40, "b", owner);
    add(45, "b", owner);
    add(40, "b", owner);
    add(5, "a", owner);
    add(20, "a", naming(RECORD_DELIVERY, 7, 1));
    add(30, "a", naming(RECORD_INVISIBLE, 7, 1));
    cr_expect_str_eq(told(), "sent delivered nacked moved reopened delivered acknowledged");
    if (story.events == NULL)
        abort(); /* for the analyzer, which does not know that an assertion ends a test */
    cr_expect_str_eq(story.events[3].before, "a");
    cr_expect_eq(story.events[5].attempt, 2);
    cr_expect_not_null(
        story_end_of(&story, 0, &(struct search_standing){ .place = sent_at, .group = { 7 } }));
    cr_expect_null(
        story_end_of(&story, 0, &(struct search_standing){ .place = sent_at, .group = { 8 } }));
}

Test(story, renewals_in_a_row_are_one_event_of_each_group)
{
    add(1, "a", holding(RECORD_MESSAGE, "ours", sent_at));
    for (uint64_t i = 0; i < 10; i++)
        add(2 + i, "a", naming(RECORD_RENEW, 7 + i % 2, 1));
    cr_expect_str_eq(told(), "sent renewed renewed");
    cr_expect(story.events[1].count == 5 && story.events[2].position == 11);
}

Test(story, a_dead_letter_and_its_resend_are_followed)
{
    const struct group_id group = { 7 };
    struct record move =
        holding(RECORD_MOVE, "ours", (struct search_place){ topic_dead(group), 0, 0 });
    struct record resend =
        holding(RECORD_RESEND, "ours", (struct search_place){ { 1 }, queue_resent(group), 0 });
    struct search_query query;
    uint32_t shard;

    move.move = (struct record_receipt){ group, sent_at.topic, sent_at.queue, sent_at.offset, 16 };
    resend.move.group = group;
    add(3, "a", resend);
    add(2, "a", move);
    add(1, "a", holding(RECORD_MESSAGE, "ours", sent_at));
    cr_assert(story_next(&story, &shard, &query));
    cr_expect(query.place_count == 5 && query.floor == 1);
    add(2, "a", move);
    cr_expect_str_eq(told(), "sent dead-lettered resent");
    cr_expect_eq(
        story_end_of(&story, 0, &(struct search_standing){ .place = sent_at, .group = group })
            ->kind,
        STORY_DEAD);
}

Test(story, a_group_stands_where_its_newest_copy_does)
{
    const struct group_id group = { 7 };
    const struct search_standing original = { sent_at, group, SEARCH_DONE, 0, 0 };
    struct search_standing copy = { { { 1 }, LITE_QUEUE_FIRST, 0 }, group, SEARCH_READY, 0, 0 };
    struct record move =
        holding(RECORD_MOVE, "ours", (struct search_place){ topic_dead(group), 0, 0 });
    struct record resend = holding(RECORD_RESEND, "ours", copy.place);
    struct record ack = { .type = RECORD_ACK,
        .consume = { .group = group, .topic = { 1 }, .queue = LITE_QUEUE_FIRST, .count = 1 } };

    move.move = (struct record_receipt){ group, sent_at.topic, sent_at.queue, sent_at.offset, 1 };
    resend.move.group = group;
    add(1, "a", holding(RECORD_MESSAGE, "ours", sent_at));
    add(2, "a", move);
    add(3, "a", resend);
    cr_expect_str_eq(told(), "sent dead-lettered resent");
    cr_expect(story_is_resent(&story, 0, copy.place) && !story_is_resent(&story, 0, sent_at));
    cr_expect(story_is_superseded(&story, 0, &original, &copy));
    cr_expect_not(story_is_superseded(&story, 0, &copy, &original));
    copy.state = SEARCH_DONE; /* a reset has ended it */
    cr_expect_not(story_is_superseded(&story, 0, &original, &copy));
    cr_expect(story_is_superseded(&story, 0, &copy, &original));
    add(4, "a", ack);
    cr_expect_str_eq(told(), "sent dead-lettered resent acknowledged");
    cr_expect(story_is_superseded(&story, 0, &original, &copy));
    cr_expect_not(story_is_superseded(&story, 0, &copy, &original));
}

Test(story, a_reset_is_told_only_for_the_resent_copies_that_it_ends)
{
    const struct group_id group = { 7 };
    const uint32_t queue = queue_resent(group);
    const struct record reset = { .type = RECORD_RESET,
        .offset = { group, { 1 }, queue, 3, true } };
    struct record move =
        holding(RECORD_MOVE, "ours", (struct search_place){ topic_dead(group), 0, 0 });

    for (uint64_t offset = 0; offset < 3; offset++) {
        struct record resend =
            holding(RECORD_RESEND, "ours", (struct search_place){ { 1 }, queue, offset });

        resend.move.group = group;
        add(10 * (offset + 1), "a", resend);
    }
    add(11, "a",
        (struct record){ .type = RECORD_ACK,
            .consume = { .group = group, .topic = { 1 }, .queue = queue, .count = 1 } });
    move.move = (struct record_receipt){ group, { 1 }, queue, 1, 1 };
    add(21, "a", move);
    add(40, "a", reset);
    add(50, "a", reset);
    cr_expect_str_eq(told(), "resent acknowledged resent dead-lettered resent reset");
    cr_expect(story.events[5].place.offset == 2 && story.events[5].position == 40);
}

Test(story, the_resets_of_a_group_that_reads_dead_letters_are_looked_for)
{
    const struct search_place dead = { topic_dead((struct group_id){ 7 }), 0, 0 };
    struct search_query query;
    uint32_t shard;

    add(1, "a", holding(RECORD_MOVE, "ours", dead));
    cr_assert(story_next(&story, &shard, &query));
    cr_expect_not(story_next(&story, &shard, &query));
    add(2, "a",
        (struct record){ .type = RECORD_DELIVERY,
            .consume = { .group = { 8 }, .topic = dead.topic, .count = 1 } });
    cr_assert(story_next(&story, &shard, &query));
    cr_expect(query.place_count == 1 && query.places[0].offset == SEARCH_WHOLE_QUEUE);
    cr_expect_not(story_next(&story, &shard, &query));
}

Test(story, a_reset_back_undoes_its_end)
{
    const struct search_standing standing = { .place = sent_at, .group = { 7 } };
    struct record reset = { .type = RECORD_RESET, .offset = { { 7 }, { 1 }, 2, 31, true } };

    add(1, "a", holding(RECORD_MESSAGE, "ours", sent_at));
    add(2, "a", naming(RECORD_ACK, 7, 1));
    add(3, "a", reset);
    cr_expect_str_eq(told(), "sent acknowledged reset");
    cr_expect_not_null(story_end_of(&story, 0, &standing));
    reset.offset.offset = 30;
    add(4, "a", reset);
    reset.offset.queue = 3;
    add(5, "a", reset);
    cr_expect_str_eq(told(), "sent acknowledged reset reset");
    cr_expect_null(story_end_of(&story, 0, &standing));
}

Test(story, a_timer_waits_and_is_due_or_recalled)
{
    const struct search_place timer = { topic_timers(sent_at.topic), 900, 5 };
    struct record recall = { .type = RECORD_RECALL,
        .timer_end = { .topic = sent_at.topic, .page = 900, .number = 6 } };
    struct search_query query;
    uint32_t shard;

    add(7, "a", holding(RECORD_CARRY, "ours", timer));
    add(1, "a", holding(RECORD_TIMER, "ours", timer));
    cr_assert(story_next(&story, &shard, &query));
    cr_expect(query.place_count == 1 && query.floor == 1);
    add(8, "a", recall);
    recall.timer_end.number = 5;
    add(9, "a", recall);
    add(10, "a", holding(RECORD_DUE, "ours", sent_at));
    cr_expect_str_eq(told(), "waiting carried recalled due");
}

Test(story, a_transaction_is_known_by_its_first_offset)
{
    const struct search_place half = { topic_half(sent_at.topic), 2, 5 };
    struct record again = holding(RECORD_HALF, "ours", (struct search_place){ half.topic, 2, 77 });
    struct record check = { .type = RECORD_CHECK,
        .half = { .topic = sent_at.topic, .queue = 2, .number = 5 } };

    again.half.number = 5;
    add(4, "a", again);
    add(1, "a", holding(RECORD_MESSAGE, "ours", half));
    add(2, "a", check);
    check.half.check_count = 1;
    add(3, "a", check);
    check.type = RECORD_ROLLBACK;
    add(5, "a", check);
    add(6, "a", holding(RECORD_COMMIT, "ours", sent_at));
    cr_expect_str_eq(told(), "half checked carried rolled-back committed");
    cr_expect(story.events[1].count == 1 && story.copy_count == 2);
}

Test(story, a_copy_that_a_classic_consumer_sent_back_is_a_retry_of_its_group)
{
    const struct topic_id retries = topic_retry((struct group_id){ 5 });
    struct record timer =
        holding(RECORD_TIMER, "ours", (struct search_place){ topic_timers(retries), 0, 77 });

    timer.message.delivery_time_ms = 9000;
    timer.message.classic.reconsume_count = 1;
    add(10, "a", holding(RECORD_MESSAGE, "ours", sent_at));
    add(11, "a", timer);
    add(12, "a", holding(RECORD_DUE, "ours", (struct search_place){ retries, 0, 0 }));
    add(13, "a", holding(RECORD_MESSAGE, "ours", (struct search_place){ retries, 0, 1 }));
    cr_assert_str_eq(told(), "sent retried due retried");
    cr_expect_eq(story.events[0].group.value, 0);
    cr_expect(story.events[1].count == 1 && story.events[1].until_ms == 9000);
    for (uint32_t i = 1; i < 4; i++)
        cr_expect_eq(story.events[i].group.value, 5);
}
