/* Goal: a mark is idempotent, survives a new owner, ends with its letter, and reaches a standby's
 * copy of the letter. Method: a core over a log in memory. */
#include "compute/shard/core/admin/core_gauges.h"
#include "compute/shard/core/admin/core_handled.h"
#include "compute/shard/core/tests/search_harness.h"

#define GROUP 7u

static struct harness h;
static uint32_t format;

/* The group fails all messages that it can get, so they become dead letters. */
static void fail_all(void)
{
    for (uint32_t count = 1; count > 0; h.now_ms += 20) {
        struct shard_receive op = { .group = { GROUP },
            .topic = { 1 },
            .message_max = RECEIVE_MESSAGES_MAX,
            .invisible_ms = 10,
            .retry = { .attempt_max = 1, .topic_name = BYTES_LITERAL("t") } };
        struct receive_work work;

        (void)harness_receive(&h, &work, &op);
        count = op.message_count;
        core_receive_deinit(&work);
    }
}

/* Each letter gets a block of its own. */
static void bury(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        search_send(&h, 1, 0, (uint32_t)h.send_count++, 20);
        fail_all();
    }
}

static void open_harness(void)
{
    format = HANDLED_FORMAT;
    harness_init(&h, &(struct shard_limits){ .cache_bytes_max = 4096 });
    search_own(&h, &format, 1);
}

static void close_harness(void)
{
    harness_deinit(&h);
}

TestSuite(core_handled, .init = open_harness, .fini = close_harness);

static enum status mark(uint64_t number, uint64_t bits)
{
    const uint64_t request[] = { GROUP, number, bits };
    struct bytes answer;

    return harness_ask(&h, ASK_HANDLED_MARK, bytes_make(request, sizeof(request)), &answer);
}

static void on_gauge(
    struct group_id group, const struct group_queue *queue, UNUSED uint64_t buried, void *context)
{
    *(uint64_t *)context += group.value == 0 ? queue->ready : 0;
}

/* Returns the bits of a word, after it has compared the answer's count with the metric's. */
static uint64_t handled(uint64_t number, uint64_t unhandled_count)
{
    const struct handled_question question = { { GROUP }, 1 };
    struct handled_queue queue;
    struct bytes answer, words;
    struct state_key at = { 0 };
    uint32_t left = 100;
    uint64_t gauge = 0;

    cr_assert_eq(
        harness_ask(&h, ASK_HANDLED_LIST, bytes_make(&question, sizeof(question)), &answer),
        STATUS_OK);
    cr_assert_eq(handled_answer_decode(answer, &queue, &words), STATUS_OK);
    cr_expect_eq(queue.max_offset - queue.min_offset - queue.handled_count, unhandled_count);
    cr_assert(core_gauges_step(&h.core, &at, &left, on_gauge, &gauge));
    cr_expect_eq(gauge, unhandled_count);
    return handled_words_find(words, number);
}

static void resend(uint64_t offset)
{
    uint8_t bytes[SEARCH_RESEND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    search_resend_encode(&out, &(struct search_resend){ { GROUP }, 0, 1, { offset } });
    cr_assert_eq(harness_ask(&h, ASK_RESEND, writer_slice(&out), &answer), STATUS_OK);
    cr_assert_eq(answer.base[0], SEARCH_RESENT);
}

static void fail_over(void)
{
    harness_take_over(&h);
    search_own(&h, &format, 2);
}

Test(core_handled, is_idempotent_and_survives_a_new_owner)
{
    cr_assert_eq(mark(0, 1), STATUS_OK);
    cr_expect_eq(handled(0, 0), 0);
    bury(70);
    cr_assert_eq(mark(0, 5), STATUS_OK);
    cr_assert_eq(mark(0, 6), STATUS_OK);
    cr_expect_eq(handled(0, 67), 7);
    search_checkpoint(&h);
    cr_assert_eq(mark(1, UINT64_MAX), STATUS_OK);
    cr_expect_eq(harness_replay(&h, 0, false), shard_state_hash(&h.core.state));
    fail_over();
    cr_expect_eq(handled(0, 61), 7);
    bury(1);
    cr_expect_eq(handled(1, 62), 0x3f, "a letter is not marked before it exists");
}

Test(core_handled, a_resent_letter_is_handled_and_its_successor_is_not)
{
    bury(2);
    resend(1);
    cr_expect_eq(handled(0, 1), 2);
    fail_all();
    cr_expect_eq(handled(0, 2), 2);
    cr_assert_eq(mark(0, 1), STATUS_OK);
    resend(0);
    fail_all();
    cr_expect_eq(handled(0, 2), 3, "a handled letter can be resent");
}

Test(core_handled, marks_end_with_their_letters)
{
    bury(20);
    uint64_t position = h.core.next_position;
    bury(2);
    cr_assert_eq(mark(0, 3), STATUS_OK);
    shard_core_trim(&h.core, position);
    harness_flush(&h);
    cr_assert_eq(mark(0, 1u << 20), STATUS_OK);
    cr_expect_eq(handled(0, 1) & 0x300003, 1u << 20, "no letter that is gone counts");
    shard_core_trim(&h.core, h.core.next_position);
    cr_expect_eq(handled(0, 0), 0);
}

Test(core_handled, refuses_bad_requests_and_an_earlier_format)
{
    const uint64_t falling[] = { GROUP, 1, 1, 0, 1 }, no_group[] = { 0, 0, 1 };
    const struct bytes requests[] = { bytes_make(falling, sizeof(falling)), bytes_make(falling, 20),
        bytes_make(no_group, sizeof(no_group)), BYTES_NONE };
    struct bytes answer;

    bury(2);
    for (size_t i = 0; i < ARRAY_COUNT(requests); i++)
        cr_expect_eq(harness_ask(&h, ASK_HANDLED_MARK, requests[i], &answer), STATUS_INVALID);
    cr_expect_eq(mark(UINT64_MAX, 1), STATUS_INVALID);
    format = HANDLED_FORMAT - 1;
    cr_expect_eq(mark(0, 1), STATUS_VERSION);
    resend(0);
    format = HANDLED_FORMAT;
    cr_expect_eq(handled(0, 2), 0);
}

/* ---- a standby ------------------------------------------------------------------------------- */

#define SOURCE_GROUP 40u

static struct mirror_lane lane_of(uint64_t key)
{
    return (struct mirror_lane){ topic_dead((struct group_id){ GROUP }), key, 0, 0 };
}

static void letter_append(uint64_t key, uint64_t offset)
{
    const struct mirror_append head = {
        .lane = lane_of(key), .expected = offset == 0 ? MIRROR_NO_OFFSET : offset, .first = offset
    };
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    writer_copy(&out, &head, sizeof(head));
    record_message_encode(
        &out, &(struct record_message){
                  .queue = SOURCE_GROUP, .message_type = 1, .body = BYTES_LITERAL("b") });
    cr_assert_eq(harness_ask(&h, ASK_MIRROR_APPEND, writer_slice(&out), &answer), STATUS_OK);
}

static struct handled_copied marks_copy(uint64_t key, uint64_t bits, bool is_question)
{
    const struct {
        struct handled_copy head;
        struct handled_word word;
    } request = { { lane_of(key), { SOURCE_GROUP }, is_question }, { 0, bits } };
    struct handled_copied copied;
    struct bytes answer;

    cr_assert_eq(
        harness_ask(&h, ASK_MIRROR_HANDLED, bytes_make(&request, sizeof(request)), &answer),
        STATUS_OK);
    cr_assert_eq(answer.size_bytes, sizeof(copied));
    memcpy(&copied, answer.base, sizeof(copied));
    return copied;
}

/* The letters of two source shards alternate here, so only the first of each is in a run. */
Test(core_handled, a_standby_finds_its_copies)
{
    cr_expect_eq(marks_copy(1, 1, false).next, 0);
    for (uint64_t offset = 0; offset < 3; offset++) {
        letter_append(1, offset);
        letter_append(2, offset);
    }
    cr_expect_eq(marks_copy(2, 0xd, true).count, 2);
    cr_expect_eq(handled(0, 6), 0);
    cr_expect_eq(marks_copy(2, 0xd, false).next, 3);
    cr_expect_eq(handled(0, 4), 1u << 1 | 1u << 5);
    cr_expect_eq(marks_copy(2, 0xd, true).count, 0);
    cr_expect_eq(marks_copy(1, 2, false).count, 1);
    search_checkpoint(&h);
    fail_over();
    cr_expect_eq(handled(0, 3), 1u << 1 | 1u << 2 | 1u << 5);
}
