/* Goal: members with different filters lose nothing, and a group that changes its order goes on
 * from where it was. Method: a core with its log in memory; single cases first, then random steps
 * against a model, with small caches and changes of owner. A message's tag is one letter, and a
 * filter is the string of the letters that it takes. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/order/core_order.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC  5
#define GROUP  9
#define HIDDEN 10000u

static const uint32_t format = FORMAT_MESSAGING;
static struct harness h;
static uint8_t order; /* of the group, now */
static uint32_t report_count;

/* The last answer. */
static struct {
    uint32_t count;
    struct record_receipt at[RECEIVE_MESSAGES_MAX];
} got;

static void begin_with(struct shard_limits limits)
{
    harness_init(&h, &limits);
    h.core.format = &format;
    order = 0;
    report_count = 0;
}

static void begin(void)
{
    begin_with((struct shard_limits){ 0 });
}

static void end(void)
{
    harness_deinit(&h);
}

TestSuite(core_waiting, .init = begin, .fini = end);

static void take_over(void)
{
    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    uint64_t filter_bytes = h.core.state.filters.memory_bytes;
    harness_take_over(&h);
    h.core.format = &format;
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
    cr_assert_eq(h.core.state.filters.memory_bytes, filter_bytes);
}

static void checkpoint(void)
{
    harness_flush(&h);
    while (!core_dispatch_checkpoint_step(&h.core))
        continue;
    h.checkpoint = 1 + h.core.checkpoint_begin;
    harness_flush(&h);
}

static uint64_t send_to(uint32_t queue, char lane, char tag, size_t body_bytes)
{
    static const uint8_t body[512] = { 0 };
    const struct record_message message = { .has_message_group = true,
        .message_group = bytes_make(&lane, 1),
        .has_tag = true,
        .tag = bytes_make(&tag, 1),
        .body = bytes_make(body, body_bytes) };
    struct shard_send op = {
        .topic = { TOPIC }, .queue = queue, .messages = &message, .message_count = 1
    };

    shard_core_time(&h.core, h.now_ms);
    if (core_send(&h.core, &op) != STATUS_OK)
        cr_assert_fail("a send was refused");
    if (h.core.pending_bytes > KIB(16))
        harness_flush(&h);
    return op.first_offset;
}

/* Pairs of a message group and a tag: "1a1b2a". */
static void send_all(const char *pairs)
{
    for (; *pairs != 0; pairs += 2)
        (void)send_to(0, pairs[0], pairs[1], 1);
}

static struct filter filter_of(const char *letters, struct bytes *tags)
{
    struct filter filter = { .tags = tags };

    for (; *letters != 0; letters++)
        tags[filter.tag_count++] = bytes_make(letters, 1);
    return filter;
}

static struct consumption *group_in(uint32_t queue)
{
    return shard_state_consumption(
        &h.core.state, (struct group_id){ GROUP }, (struct topic_id){ TOPIC }, queue);
}

static uint32_t receive(const char *letters, uint32_t max)
{
    struct bytes tags[8];
    struct shard_receive op = { .group = { GROUP },
        .topic = { TOPIC },
        .message_max = max,
        .invisible_ms = HIDDEN,
        .order = order,
        .filter = filter_of(letters, tags) };
    struct receive_work work;
    enum status status = harness_receive(&h, &work, &op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "%s", status_text(status));
    got.count = status == STATUS_OK ? op.message_count : 0;
    for (uint32_t i = 0; i < got.count; i++)
        got.at[i] = (struct record_receipt){ op.group, op.topic, op.messages[i].queue,
            op.messages[i].offset, op.messages[i].attempt };
    for (uint32_t queue = 0; got.count == 0 && queue < 2; queue++)
        cr_assert(
            group_in(queue) == NULL || !core_ready_queue(&h.core, group_in(queue), work.filter_id),
            "its poll would spin: order %u, lanes %d, unseen %d", order,
            group_in(queue)->order != NULL,
            core_ready_has_unseen(&h.core, group_in(queue), work.filter_id));
    core_receive_deinit(&work);
    return got.count;
}

/* The answer as "offset/attempt ...". */
static void expect(const char *letters, const char *wanted)
{
    char text[512] = "";

    (void)receive(letters, RECEIVE_MESSAGES_MAX);
    for (uint32_t i = 0; i < got.count; i++)
        (void)text_format(text + strlen(text), sizeof(text) - strlen(text), "%s%llu/%u",
            i == 0 ? "" : " ", (unsigned long long)got.at[i].offset, got.at[i].attempt);
    cr_assert_str_eq(text, wanted);
}

static void ack(uint64_t offset, uint32_t attempt)
{
    cr_assert_eq(harness_ack(&h, GROUP, TOPIC, 0, offset, attempt), STATUS_OK);
}

static void ack_all(void)
{
    for (uint32_t i = 0; i < got.count; i++)
        ack(got.at[i].offset, got.at[i].attempt);
}

static void on_differ(
    UNUSED struct topic_id topic, UNUSED struct group_id id, uint32_t count, UNUSED void *context)
{
    cr_assert_geq(count, 2);
    report_count++;
}

static bool is_concurrent(UNUSED struct group_id id, UNUSED void *context)
{
    return order == 0;
}

/* With a sweep in each second, and a poll with this filter unless it is NULL. */
static void pass_s(uint32_t seconds, const char *letters)
{
    for (uint32_t i = 0; i < seconds; i++) {
        struct bytes tags[8];
        const struct filter filter = filter_of(letters == NULL ? "" : letters, tags);

        shard_core_time(&h.core, h.now_ms += 1000);
        if (letters != NULL)
            (void)core_filter_polled(&h.core, (struct topic_id){ TOPIC },
                (struct group_id){ GROUP }, &filter, filter_id(&filter));
        core_filter_sweep(&h.core, &(struct core_filter_hooks){ on_differ, is_concurrent, NULL });
    }
}

static void add_queue(UNUSED struct group_id id, const struct group_queue *queue,
    UNUSED uint64_t buried_count, void *context)
{
    group_queue_add((struct group_queue *)context, queue);
}

static struct group_queue lag(void)
{
    struct group_queue sum = { 0 };

    shard_core_time(&h.core, h.now_ms);
    core_group_each(&h.core, add_queue, &sum);
    return sum;
}

/* ---- filters that differ --------------------------------------------------------------------- */

Test(core_waiting, a_message_waits_for_the_member_whose_filter_matches)
{
    expect("ab", "");
    send_all("1a1b1c1b1a");
    expect("a", "0/1 4/1");
    ack_all();
    expect("a", "");
    cr_assert_eq(lag().ready, 2);
    cr_assert_eq(consumption_committed(group_in(0)), 1);
    checkpoint();
    take_over();
    expect("a", "");
    expect("ba", "1/1 3/1");
    ack_all();
    cr_assert_eq(consumption_committed(group_in(0)), 5);
    pass_s(3, NULL);
    cr_assert_eq(report_count, 1);
}

Test(core_waiting, so_does_a_retry_and_it_uses_no_attempt)
{
    send_all("1a1b1b");
    expect("ab", "0/1 1/1 2/1");
    pass_s(10, NULL);
    expect("a", "0/2");
    expect("a", "");
    cr_assert_eq(lag().ready, 2);
    cr_assert_eq(lag().inflight, 1);
    expect("b", "1/2 2/2");
}

Test(core_waiting, one_filter_writes_one_record_and_nothing_waits_after_a_failover)
{
    expect("a", "");
    uint64_t raw_bytes = h.core.state.raw_bytes;
    pass_s(100, "a");
    take_over();
    pass_s(1, "a");
    cr_assert_eq(h.core.state.raw_bytes, raw_bytes);
    send_all("1b1a");
    expect("a", "1/1");
    cr_assert_eq(lag().ready, 0);
    cr_assert_eq(report_count, 0);
    pass_s(66, NULL);
    cr_assert_eq(h.core.state.filters.count, 0);
}

Test(core_waiting, a_filter_is_live_for_a_minute_also_across_a_failover)
{
    send_all("1b1b");
    expect("b", "0/1 1/1");
    send_all("1b");
    for (uint32_t i = 0; i < 6; i++) {
        expect("a", "");
        pass_s(10, "a");
        if (i == 3)
            checkpoint();
        take_over();
    }
    expect("a", "");
    cr_assert_eq(lag().ready, 3);
    pass_s(7, "a");
    expect("a", "");
    cr_assert_eq(consumption_committed(group_in(0)), 3);
}

Test(core_waiting, an_outage_and_a_pause_do_not_count_but_a_sleep_does)
{
    expect("b", "");
    send_all("1b");
    expect("a", "");
    take_over();
    h.now_ms += 600000;
    pass_s(50, "a");
    h.now_ms += 600000;
    pass_s(5, "a");
    expect("a", "");
    cr_assert_eq(lag().ready, 1);
    take_over();
    h.core.slept_to_ms = h.now_ms += 600000;
    pass_s(7, "a");
    expect("a", "");
    cr_assert_eq(lag().ready, 0);
}

Test(core_waiting, more_messages_wait_than_a_group_may_have_unacknowledged)
{
    const uint32_t count = 2 * CONSUMPTION_UNACKED_MAX;
    uint32_t got_count = 0;

    expect("b", "");
    for (uint32_t i = 0; i < count; i++)
        (void)send_to(0, '1', 'b', 1);
    send_all("1a");
    expect("a", "65536/1");
    cr_assert_lt(consumption_bytes(group_in(0)), count / 2);
    for (; receive("b", RECEIVE_MESSAGES_MAX) > 0; got_count += got.count)
        ack_all();
    cr_assert_eq(got_count, count);
}

Test(core_waiting, a_filter_that_is_replaced_by_too_many_others_loses_nothing)
{
    expect("b", "");
    for (char letter[2] = "A"; letter[0] < 'A' + (int)FILTER_SET_CHOOSY_MAX; letter[0]++) {
        h.now_ms++;
        expect(letter[0] == 'a' ? "~" : letter, "");
    }
    send_all("1b");
    expect("A", "");
    expect("b", "0/1");
}

Test(core_waiting, in_an_ordered_group_it_holds_up_only_its_message_group)
{
    order = SHARD_ORDERED;
    expect("b", "");
    send_all("1a1b1a2a2c2a");
    expect("a", "0/1 3/1 5/1");
    ack_all();
    expect("a", "");
    expect("b", "1/1");
    pass_s(10, NULL);
    expect("a", "");
    take_over();
    expect("a", "");
    expect("b", "1/2");
    pass_s(67, "a");
    expect("a", "2/1");
}

Test(core_waiting, the_poll_that_can_take_it_is_woken_and_stays_live)
{
    struct bytes tag = BYTES_LITERAL("b");
    struct shard_interest poll = {
        .group = { GROUP }, .topic = { TOPIC }, .filter = { .tags = &tag, .tag_count = 1 }
    };

    send_all("1b");
    expect("b", "0/1");
    core_interest_add(&h.core, &poll);
    pass_s(5, "a");
    cr_assert_null(core_interest_take(&h.core));
    h.now_ms += HIDDEN;
    expect("a", "");
    cr_assert_eq(core_interest_take(&h.core), &poll);
    expect("b", "0/2");
    ack_all();
    core_interest_add(&h.core, &poll);
    pass_s(200, "a");
    cr_assert_eq(h.core.state.filters.at[0]->count, 2);
    core_interest_remove(&h.core, &poll);
}

Test(core_waiting, a_gateway_tells_of_a_poll_and_an_operator_asks)
{
    const struct bytes tag = BYTES_LITERAL("b");
    const struct filter_live_poll poll = { { GROUP }, { TOPIC }, layout_make(4, 0, 2),
        { .tags = &tag, .tag_count = 1 } };
    uint8_t request[128];
    struct writer out = writer_make(request, sizeof(request));
    struct filter_live_line line;
    struct reader in;

    filter_live_poll_encode(&out, &poll);
    h.shard_number = 2;
    cr_assert_eq(harness_ask(&h, ASK_GROUP_POLLED, writer_slice(&out), &in.rest), STATUS_NOT_FOUND);
    cr_assert_eq(h.core.state.filters.count, 0, "the topic has no queue here");
    h.shard_number = 1;
    cr_assert_eq(harness_ask(&h, ASK_GROUP_POLLED, writer_slice(&out), &in.rest), STATUS_OK);
    cr_assert_eq(harness_ask(&h, ASK_GROUP_POLLED, writer_slice(&out), &in.rest), STATUS_NOT_FOUND);
    cr_assert_eq(
        harness_ask(&h, ASK_GROUP_POLLED, bytes_make(request, 9), &in.rest), STATUS_INVALID);
    send_all("1b");
    expect("a", "");
    cr_assert_eq(harness_ask(&h, ASK_GROUP_FILTERS, bytes_make(request, 8), &in.rest), STATUS_OK);
    cr_assert_eq(filter_live_line_next(&in, &line), STATUS_OK);
    cr_assert(bytes_equal(line.text, tag));
    cr_assert_geq(line.left_ms, FILTER_LIVE_MS);
    cr_assert_eq(filter_live_line_next(&in, &line), STATUS_OK);
    cr_assert_eq(filter_live_line_next(&in, &line), STATUS_END);
    expect("b", "0/1");
}

/* ---- a group changes its order --------------------------------------------------------------- */

Test(core_waiting, deliveries_of_a_group_that_becomes_ordered_hold_up_their_message_groups)
{
    send_all("1a1a1a2a");
    expect("", "0/1 1/1 2/1 3/1");
    ack(1, 1);
    order = SHARD_ORDERED;
    send_all("1a2a3a");
    expect("", "6/1");
    ack_all();
    ack(3, 1);
    checkpoint();
    take_over();
    expect("", "5/1");
    ack_all();
    h.now_ms += HIDDEN;
    expect("", "0/2 2/2");
    expect("", "");
    ack(0, 2);
    ack(2, 2);
    expect("", "4/1");
}

Test(core_waiting, a_group_that_becomes_ordered_takes_the_waiting_ones_one_at_a_time)
{
    expect("b", "");
    send_all("1b1b1b");
    expect("a", "");
    order = SHARD_ORDERED;
    expect("b", "0/1");
    expect("b", "");
    h.now_ms += HIDDEN;
    expect("b", "0/2");
    ack_all();
    expect("b", "1/1");
    ack_all();
    expect("b", "2/1");
}

Test(core_waiting, a_message_group_may_have_thousands_of_those)
{
    for (uint32_t i = 0; i < 3200; i++)
        (void)send_to(0, '1', 'a', 1);
    while (receive("", RECEIVE_MESSAGES_MAX) > 0)
        continue;
    order = SHARD_ORDERED;
    expect("", "");
    checkpoint();
    take_over();
    h.now_ms += HIDDEN;
    for (uint64_t next = 0; next < 3200; ack_all()) {
        cr_assert_gt(receive("", RECEIVE_MESSAGES_MAX), 0);
        cr_assert_eq(got.at[0].offset, next);
        next += got.count;
    }
}

Test(core_waiting, a_group_that_becomes_concurrent_gets_what_waited_in_its_lanes)
{
    struct shard_interest poll = { .group = { GROUP }, .topic = { TOPIC } };

    order = SHARD_ORDERED;
    send_all("1a1a1a");
    cr_assert_eq(receive("", 1), 1);
    core_interest_add(&h.core, &poll);
    pass_s(1, NULL);
    cr_assert_null(core_interest_take(&h.core));
    order = 0;
    pass_s(1, NULL);
    cr_assert_eq(core_interest_take(&h.core), &poll);
    cr_assert_eq(receive("", 1), 1);
    checkpoint();
    take_over();
    send_all("1a");
    cr_assert_eq(receive("", 1), 1);
    cr_assert_null(group_in(0)->order);
    expect("", "3/1");
    ack(0, 1);
    ack(2, 1);
    ack_all();
    h.now_ms += HIDDEN;
    expect("", "1/2");
}

/* ---- against a model ------------------------------------------------------------------------- */

#define MODEL_SENDS 1500u
#define MODEL_LANES 6u

/* All three stay live, and none takes a "d". */
static const char *const model_filters[] = { "a", "ab", "c" };

static struct model_message {
    char lane, tag;
    bool is_done;
    uint32_t attempt;
    uint64_t visible_ms;
} model[2][MODEL_SENDS];
static uint32_t model_counts[2];

/* An earlier message of its message group is not done, and not in the answer before it. */
static bool model_overtakes(uint32_t index)
{
    const struct record_receipt *at = &got.at[index];

    for (uint64_t offset = 0; offset < at->offset; offset++) {
        const struct model_message *earlier = &model[at->queue][offset];
        bool is_in_answer = false;

        for (uint32_t i = 0; i < index; i++)
            is_in_answer |= got.at[i].queue == at->queue && got.at[i].offset == offset;
        if (earlier->lane == model[at->queue][at->offset].lane && earlier->tag != 'd' &&
            !earlier->is_done && !is_in_answer)
            return true;
    }
    return false;
}

static void model_receive(const char *letters, uint32_t max)
{
    bool is_in_order[2];

    for (uint32_t queue = 0; queue < 2; queue++)
        is_in_order[queue] =
            order != 0 && (group_in(queue) == NULL || group_in(queue)->waiting.count == 0);
    (void)receive(letters, max);
    for (uint32_t i = 0; i < got.count; i++) {
        struct model_message *message = &model[got.at[i].queue][got.at[i].offset];

        cr_assert(strchr(letters, message->tag) != NULL && !message->is_done &&
                  message->visible_ms <= h.now_ms && got.at[i].attempt == ++message->attempt);
        cr_assert(!is_in_order[got.at[i].queue] || !model_overtakes(i));
        message->visible_ms = h.now_ms + HIDDEN;
    }
    for (uint32_t i = 0; order == 0 && got.count == 0 && i < 2 * MODEL_SENDS; i++) {
        const struct model_message *message = &model[i % 2][i / 2];

        if (i / 2 < model_counts[i % 2] && strchr(letters, message->tag) != NULL &&
            !message->is_done && message->visible_ms <= h.now_ms && group_in(i % 2)->order == NULL)
            cr_assert_fail("queue %u, offset %u was left", i % 2, i / 2);
    }
}

static void model_ack(struct prng *prng, uint32_t chance)
{
    for (uint32_t i = 0; i < got.count; i++) {
        const struct record_receipt *at = &got.at[i];

        if (!prng_chance(prng, chance))
            continue;
        cr_assert_eq(harness_ack(&h, GROUP, TOPIC, at->queue, at->offset, at->attempt), STATUS_OK);
        model[at->queue][at->offset].is_done = true;
    }
}

static void model_pass_s(uint32_t seconds)
{
    for (uint32_t i = 0; i < seconds; i++)
        pass_s(1, model_filters[h.now_ms / 1000 % 3]);
}

static void model_step(struct prng *prng)
{
    uint64_t lot = prng_below(prng, 1000);
    uint32_t queue = (uint32_t)prng_below(prng, 2);

    if (lot < 300) {
        for (uint32_t n = lot < 5 ? 150 : 1; n > 0 && model_counts[queue] < MODEL_SENDS; n--) {
            struct model_message *message = &model[queue][model_counts[queue]++];

            message->lane = (char)('0' + prng_below(prng, MODEL_LANES));
            message->tag = (char)('a' + prng_below(prng, 4));
            (void)send_to(queue, message->lane, message->tag, prng_below(prng, 500));
        }
    } else if (lot < 880) {
        model_receive(model_filters[prng_below(prng, 3)], (uint32_t)prng_between(prng, 1, 32));
        model_ack(prng, 800);
    } else if (lot < 970) {
        model_pass_s((uint32_t)prng_between(prng, 1, 4));
    } else if (lot < 985) {
        order = order != 0 ? 0 : (uint8_t)(SHARD_ORDERED | (queue == 0 ? SHARD_ORDER_ONE_LANE : 0));
    } else if (lot < 992) {
        checkpoint();
    } else {
        take_over();
    }
}

Test(core_waiting, random_steps_lose_nothing_and_repeat_nothing)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct prng prng;

        end();
        begin_with((struct shard_limits){ .cache_bytes_max = seed % 3 == 0 ? 0 : KIB(8) * seed,
            .unacked_max = seed % 4 == 0 ? 2000 : 0,
            .checkpoint_part_bytes = 64 });
        prng_init(&prng, seed);
        memset(model, 0, sizeof(model));
        model_counts[0] = model_counts[1] = 0;
        model_pass_s(3);
        for (uint32_t i = 0; i < 2000; i++)
            model_step(&prng);
        model_pass_s(HIDDEN / 1000);
        for (uint32_t i = 0, empty_count = 0; empty_count < 6; i++) {
            model_receive(model_filters[i % 3], RECEIVE_MESSAGES_MAX);
            model_ack(&prng, 1000);
            empty_count = got.count == 0 ? empty_count + 1 : 0;
        }
        for (uint32_t i = 0; i < 2 * MODEL_SENDS; i++) {
            if (i / 2 < model_counts[i % 2] &&
                model[i % 2][i / 2].is_done == (model[i % 2][i / 2].tag == 'd'))
                cr_assert_fail("seed %u, queue %u, offset %u", (unsigned)seed, i % 2, i / 2);
        }
        cr_assert_eq(lag().ready + lag().inflight, 0);
    }
}
