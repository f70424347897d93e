/* C13: where a group stands in a queue. Resets and commits are writes of that position; at first it
 * is 0. A write of unknown outcome may take effect at any later time, and one whose offset is not
 * known anywhere.
 *
 *   What is done, or lies before the offset of a write, comes only after another write.
 *   A receipt from before a reset is refused after it.
 *   A resent copy comes only after an order to resend its message, and not after a later reset
 *   that replays the original.
 *   A position that is read, and its lag, follow from a write that may be the last one and from the
 *   acknowledgements since. It is not beyond the log, and it falls only by a write.
 *
 * A history with a lag must have every acknowledgement of that group, and no filter or
 * retention. */
#include "cluster-tests/checkers/check_private.h"
#include "net/proto/ids.h"

#define U64(x) ((unsigned long long)(x))

struct span {
    const check_ref *at;
    size_t count;
};

static int compare_topic_queue(check_ref a, check_ref b)
{
    if (a->topic != b->topic)
        return a->topic < b->topic ? -1 : 1;
    return a->queue < b->queue ? -1 : a->queue > b->queue;
}

/* Of a group. */
static int compare_queue(check_ref a, check_ref b)
{
    if (a->group != b->group)
        return a->group < b->group ? -1 : 1;
    return compare_topic_queue(a, b);
}

static struct span span_of(
    const struct check_list *list, int (*compare)(check_ref, check_ref), check_ref key)
{
    size_t first, end;

    check_range(list, compare, key, &first, &end);
    return (struct span){ list->at + first, end - first };
}

static uint64_t ended_us(check_ref event)
{
    return event->outcome == HISTORY_OK ? event->completed_us : UINT64_MAX;
}

/* May a write other than `but` have put the group at or before key->offset, between the two
 * times? */
static bool may_be_set_back(
    const struct check *check, check_ref key, check_ref but, uint64_t from_us, uint64_t until_us)
{
    struct span writes = span_of(&check->writes, compare_queue, key);

    for (size_t i = 0; i < writes.count; i++) {
        check_ref write = writes.at[i];

        if (write != but && write->outcome != HISTORY_FAIL &&
            (write->offset == HISTORY_NO_OFFSET || write->offset <= key->offset) &&
            ended_us(write) >= from_us && write->invoked_us <= until_us)
            return true;
    }
    return false;
}

bool check_is_resent(const struct check *check, check_ref event)
{
    return check->has_resends && queue_is_resent(event->queue);
}

bool check_is_rewound(const struct check *check, check_ref delivery)
{
    return check_is_resent(check, delivery) ||
           may_be_set_back(check, delivery, NULL, 0, UINT64_MAX);
}

bool check_is_reset(const struct check *check, uint32_t group)
{
    for (size_t i = 0; i < check->writes.count; i++) {
        if (check->writes.at[i]->group == group && check->writes.at[i]->outcome != HISTORY_FAIL)
            return true;
    }
    return false;
}

static void breach(struct check *check, check_ref event, const char *what, uint64_t a, uint64_t b)
{
    char place[96];

    check_breach(check, 13, "%s of group %.50s at %llu us: %s (%llu, %llu)",
        check_place(check, event, place), history_name_text(check->history, event->group),
        U64(event->invoked_us), what, U64(a), U64(b));
}

/* ---- deliveries and receipts ----------------------------------------------------------------- */

static bool has_hide(struct span answers)
{
    for (size_t i = 0; i < answers.count; i++) {
        if (answers.at[i]->kind == HISTORY_HIDE)
            return true;
    }
    return false;
}

/* What C4, C5 and C6 say of other messages. */
static void comes_by_a_write(struct check *check, check_ref got)
{
    struct span answers = span_of(&check->answers, check_compare_delivery, got);
    struct span others = span_of(&check->deliveries, check_compare_delivery, got);

    for (size_t i = 0; i < answers.count; i++) {
        check_ref ack = answers.at[i];

        if (ack->kind == HISTORY_ACK && ended_us(ack) < got->invoked_us &&
            !may_be_set_back(check, got, NULL, ack->invoked_us, got->completed_us))
            breach(check, got, "it came after its ack, and no reset lies between", ack->invoked_us,
                ack->completed_us);
    }
    for (size_t i = 0; i < others.count; i++) {
        check_ref before = others.at[i];
        bool is_hidden = !has_hide(answers) && got->completed_us + check->history->slack_us <
                                                   before->invoked_us + before->hidden_ms * 1000u;
        bool is_repeated = got->asked != 0 && got->asked == before->asked;

        if (before->completed_us < got->invoked_us && !is_repeated &&
            (before->attempt >= got->attempt || is_hidden) &&
            !may_be_set_back(check, got, NULL, before->invoked_us, got->completed_us))
            breach(check, got, "these attempts came in a row, and no reset lies between",
                before->attempt, got->attempt);
    }
}

static void judge_delivery(struct check *check, check_ref got)
{
    struct span writes = span_of(&check->writes, compare_queue, got);

    for (size_t i = 0; i < writes.count; i++) {
        check_ref write = writes.at[i];

        if (ended_us(write) < got->invoked_us && got->offset < write->offset &&
            !may_be_set_back(check, got, write, write->invoked_us, got->completed_us))
            breach(check, got, "it came although the group was put behind it", write->offset,
                write->completed_us);
    }
    if (check_is_rewound(check, got))
        comes_by_a_write(check, got);
}

/* Its receipt is that of the last such delivery that its client got before. */
static void judge_receipt(struct check *check, check_ref answer)
{
    struct span writes = span_of(&check->writes, compare_queue, answer);
    struct span deliveries = span_of(&check->deliveries, check_compare_delivery, answer);
    uint64_t got_us = UINT64_MAX;

    for (size_t i = 0; i < deliveries.count; i++) {
        check_ref got = deliveries.at[i];

        if (got->process == answer->process && got->attempt == answer->attempt &&
            got->completed_us <= answer->invoked_us)
            got_us = got->completed_us;
    }
    for (size_t i = 0; answer->outcome == HISTORY_OK && i < writes.count; i++) {
        check_ref reset = writes.at[i];

        if (reset->kind == HISTORY_RESET && got_us < reset->invoked_us &&
            ended_us(reset) < answer->invoked_us)
            breach(check, answer, "a receipt was taken after a reset", got_us, reset->completed_us);
    }
}

/* ---- resent copies --------------------------------------------------------------------------- */

/* The latest time at which an order can have made the copy; 0: no order can. */
static uint64_t resent_until_us(const struct check *check, check_ref got)
{
    uint64_t until_us = 0;

    for (size_t i = 0; i < check->history->count; i++) {
        check_ref order = &check->history->events[i];

        if (order->kind != HISTORY_RESEND || order->outcome == HISTORY_FAIL ||
            order->group != got->group || order->invoked_us > got->completed_us)
            continue;
        struct span letters = span_of(&check->places, check_compare_place, order);
        if (letters.count == 0 || letters.at[0]->value == got->value)
            until_us = u64_max(until_us, ended_us(order));
    }
    return until_us;
}

/* Whether the reset put the group at or before each place of the copy's original. A producer's
 * retry may have stored the message twice, and either one may have died. */
static bool replays_original(const struct check *check, check_ref reset, check_ref got)
{
    struct span places = span_of(&check->values, check_compare_value, got);
    bool is_replayed = false;

    for (size_t i = 0; i < places.count; i++) {
        check_ref original = places.at[i];

        if (original->topic != got->topic)
            continue;
        if (compare_topic_queue(original, reset) != 0 || original->offset < reset->offset)
            return false;
        is_replayed = true;
    }
    return is_replayed;
}

static void judge_copy(struct check *check, check_ref got)
{
    struct span places = span_of(&check->values, check_compare_value, got);
    uint64_t resent_us = resent_until_us(check, got);

    if (resent_us == 0 || (places.count > 0 && places.at[0]->hash != got->hash)) {
        breach(check, got, "this copy is of no dead letter that was resent", got->value, got->hash);
        return;
    }
    for (size_t i = 0; i < check->writes.count; i++) {
        check_ref reset = check->writes.at[i];

        if (reset->kind == HISTORY_RESET && reset->group == got->group &&
            resent_us < reset->invoked_us && ended_us(reset) < got->invoked_us &&
            replays_original(check, reset, got)) {
            breach(check, got, "a resent copy came after a reset that replays its original",
                got->value, reset->completed_us);
            return;
        }
    }
}

/* ---- positions that were read ---------------------------------------------------------------- */

static bool is_dead_somewhen(const struct check *check, check_ref key)
{
    struct span places = span_of(&check->places, check_compare_place, key);
    uint32_t group;

    if (places.count == 0)
        return false;
    struct span copies = span_of(&check->values, check_compare_value, places.at[0]);
    for (size_t i = 0; i < copies.count; i++) {
        if (check_is_dead_topic(check, copies.at[i]->topic, &group) && group == key->group)
            return true;
    }
    return false;
}

struct fate {
    bool is_done, may_be_done, is_hidden;
};

/* Of one message at the time of `read`, if `write` was the last. */
static struct fate fate_of(
    const struct check *check, check_ref key, check_ref write, check_ref read)
{
    struct span answers = span_of(&check->answers, check_compare_delivery, key);
    struct span deliveries = span_of(&check->deliveries, check_compare_delivery, key);
    struct fate fate = { .may_be_done = is_dead_somewhen(check, key) };
    bool is_touched = fate.may_be_done;

    for (size_t i = 0; i < answers.count; i++) {
        check_ref answer = answers.at[i];

        if (answer->outcome == HISTORY_FAIL || answer->invoked_us > read->completed_us ||
            ended_us(answer) < write->invoked_us)
            continue;
        is_touched = true;
        fate.may_be_done |= answer->kind == HISTORY_ACK;
        fate.is_done |= answer->kind == HISTORY_ACK && answer->invoked_us > ended_us(write) &&
                        ended_us(answer) < read->invoked_us;
    }
    for (size_t i = 0; !is_touched && i < deliveries.count; i++) {
        check_ref got = deliveries.at[i];

        fate.is_hidden |= got->invoked_us > ended_us(write) &&
                          got->completed_us < read->invoked_us &&
                          read->completed_us + check->history->slack_us <
                              got->invoked_us + got->hidden_ms * 1000u;
    }
    return fate;
}

/* An ordered group's position can be a finished message. A message group knows only that its next
 * message is not below some offset, until the shard has read that far. */
static bool has_exact_position(const struct check *check, check_ref read)
{
    for (size_t i = 0; i < check->groups.count; i++) {
        if (check->groups.at[i]->is_ordered && check->groups.at[i]->group == read->group)
            return false;
    }
    return true;
}

static bool follows_from(const struct check *check, check_ref write, check_ref read)
{
    uint64_t end = read->kind == HISTORY_LAG ? read->end : read->offset;
    uint64_t lag_min = 0, lag_max = 0, hidden_count = 0;
    struct history_event key = *read;

    if (write->offset == HISTORY_NO_OFFSET)
        return true;
    for (key.offset = write->offset; key.offset < end; key.offset++) {
        struct fate fate = fate_of(check, &key, write, read);

        if ((key.offset < read->offset && !fate.may_be_done) ||
            (key.offset == read->offset && fate.is_done && has_exact_position(check, read)))
            return false;
        lag_min += !fate.may_be_done;
        lag_max += !fate.is_done;
        hidden_count += fate.is_hidden;
    }
    return write->offset <= read->offset &&
           (read->kind != HISTORY_LAG ||
               (lag_min <= read->lag && read->lag <= lag_max && hidden_count <= read->inflight));
}

static bool follows_from_a_write(const struct check *check, check_ref read)
{
    const struct history_event first = { .outcome = HISTORY_OK };
    struct span writes = span_of(&check->writes, compare_queue, read);
    uint64_t replaced_us = 0; /* a write that ended before it is not the last */

    for (size_t i = 0; i < writes.count; i++) {
        if (ended_us(writes.at[i]) < read->invoked_us)
            replaced_us = u64_max(replaced_us, writes.at[i]->invoked_us);
    }
    for (size_t i = 0; i < writes.count; i++) {
        check_ref write = writes.at[i];

        if (write->outcome != HISTORY_FAIL && write->invoked_us <= read->completed_us &&
            ended_us(write) >= replaced_us && follows_from(check, write, read))
            return true;
    }
    return replaced_us == 0 && follows_from(check, &first, read);
}

/* Where the queue ended for sure when `read` was asked, and where on the disks in the end. */
static void queue_ends(const struct check *check, check_ref read, uint64_t *known, uint64_t *stored)
{
    struct span places = span_of(&check->places, compare_topic_queue, read);

    *known = *stored = 0;
    for (size_t i = 0; i < places.count; i++) {
        check_ref found = places.at[i];

        if (found->kind == HISTORY_STORED)
            *stored = found->offset + 1;
        if (found->kind == HISTORY_GOT && found->completed_us < read->invoked_us)
            *known = found->offset + 1;
    }
}

static void judge_read(struct check *check, check_ref read)
{
    struct span others = span_of(&check->reads, compare_queue, read);
    uint64_t end = read->kind == HISTORY_LAG ? read->end : read->offset;
    uint64_t known, stored;

    queue_ends(check, read, &known, &stored);
    if (check->has_stored && end > stored)
        breach(check, read, "it is beyond the log", end, stored);
    else if (read->kind == HISTORY_LAG && end < known)
        breach(check, read, "the queue is longer than it says", end, known);
    else if (read->kind == HISTORY_LAG &&
             (read->offset > end || read->lag > end - read->offset || read->inflight > read->lag))
        breach(check, read, "lag and in flight do not fit its offsets", read->lag, read->inflight);
    else if (!follows_from_a_write(check, read))
        breach(check, read, "no write and no acks lead there, with this lag and in flight",
            read->lag, read->inflight);
    for (size_t i = 0; i < others.count; i++) {
        check_ref before = others.at[i];

        if (before->completed_us < read->invoked_us && before->offset > read->offset &&
            !may_be_set_back(check, read, NULL, before->invoked_us, read->completed_us))
            breach(check, read, "it fell, and no write lies between", before->offset,
                before->completed_us);
    }
}

void check_offsets_run(struct check *check)
{
    for (size_t i = 0; i < check->deliveries.count; i++) {
        if (check_is_resent(check, check->deliveries.at[i]))
            judge_copy(check, check->deliveries.at[i]);
        else if (check->writes.count > 0)
            judge_delivery(check, check->deliveries.at[i]);
    }
    for (size_t i = 0; check->writes.count > 0 && i < check->answers.count; i++)
        judge_receipt(check, check->answers.at[i]);
    for (size_t i = 0; i < check->reads.count; i++)
        judge_read(check, check->reads.at[i]);
}
