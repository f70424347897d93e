/* C9: one record for one message. C12: dead letters. */
#include "cluster-tests/checkers/check_private.h"

#define U64(x)           ((unsigned long long)(x))
#define DEDUPE_WINDOW_US 60000000u

/* The tries of one value lie within the window in which the server knows it again. */
static bool is_in_window(const struct check *check, check_ref found)
{
    size_t first, end;
    uint64_t low = UINT64_MAX, high = 0;

    check_range(&check->sends, check_compare_value, found, &first, &end);
    for (size_t i = first; i < end; i++) {
        low = u64_min(low, check->sends.at[i]->invoked_us);
        high = u64_max(high, check->sends.at[i]->invoked_us);
    }
    return first < end && high - low < DEDUPE_WINDOW_US;
}

static void one_record(struct check *check)
{
    const struct check_list *list = &check->values;
    char before[96], now[96];
    uint32_t group;

    for (size_t i = 1; i < list->count; i++) {
        check_ref a = list->at[i - 1], b = list->at[i];

        if (a->value != b->value || a->topic != b->topic || check_compare_place(a, b) == 0)
            continue;
        if (check_is_dead_topic(check, b->topic, &group) && check_is_reset(check, group))
            continue;
        if (is_in_window(check, b))
            check_breach(check, 9, "value %llu stands at %s and at %s", U64(b->value),
                check_place(check, a, before), check_place(check, b, now));
    }
    for (size_t i = 1; i < check->sends.count; i++) {
        check_ref a = check->sends.at[i - 1], b = check->sends.at[i];

        if (a->value == b->value && a->outcome == HISTORY_OK && b->outcome == HISTORY_OK &&
            a->offset != b->offset && is_in_window(check, b))
            check_breach(check, 9, "value %llu was sent twice and answered with offsets %llu, %llu",
                U64(b->value), U64(a->offset), U64(b->offset));
    }
}

/* ---- dead letters -----------------------------------------------------------------------------
 */

struct dead_value {
    uint32_t last_allowed; /* the first attempt from the limit on that has failed; 0: none has */
    uint64_t done_us; /* when its acknowledgement was confirmed */
    check_ref dead; /* the first time it was seen there; NULL: it is not there */
    uint32_t places;
    uint32_t attempt_max;   /* that a client got */
    uint32_t logged_max;    /* that a log has */
    uint64_t last_asked_us; /* invocation of the last delivery in the group */
    bool is_done, is_done_perhaps;
    bool is_given_up;     /* a client asked for it to be dead, and was not refused */
    uint64_t given_up_us; /* when that was answered, if the delivery hid it until then; 0: never */
};

/* Did the acknowledgement, the last of `answers`, come while the delivery surely hid its message?
 * What comes later is answered OK where nobody waits for it any more. */
static bool is_in_time(check_ref delivery, const check_ref *answers, size_t count)
{
    check_ref ack = answers[count - 1];

    return ack->attempt == delivery->attempt &&
           ack->invoked_us <= check_hidden_until_us(delivery, answers, count);
}

/* The last of `answers` came behind a change of the invisible time that may have ended it: what it
 * says may be so, or said because nobody waits for it any more. */
static bool is_perhaps_late(check_ref delivery, const check_ref *answers, size_t count)
{
    for (size_t i = 0; i + 1 < count; i++) {
        if (answers[i]->kind == HISTORY_HIDE && answers[i]->outcome == HISTORY_INFO &&
            answers[i]->attempt == delivery->attempt)
            return true;
    }
    return false;
}

/* Did it come while the delivery may still have hidden its message? The invisible time begins
 * between question and answer, and it may have been renewed; what the client gave back itself it
 * ended. */
static bool may_be_in_time(check_ref delivery, const check_ref *answers, size_t count)
{
    check_ref ack = answers[count - 1];

    for (size_t i = 0; i + 1 < count; i++) {
        if (answers[i]->kind == HISTORY_HIDE && answers[i]->outcome != HISTORY_FAIL &&
            answers[i]->attempt == delivery->attempt)
            return is_perhaps_late(delivery, answers, count);
    }
    return ack->attempt == delivery->attempt &&
           (delivery->is_renewed ||
               ack->invoked_us <= delivery->completed_us + delivery->hidden_ms * 1000u);
}

static void look_given_up(const struct check *check, check_ref got, struct dead_value *out)
{
    size_t first, end, from, to;

    check_range(&check->answers, check_compare_delivery, got, &from, &to);
    check_range(&check->dead, check_compare_delivery, got, &first, &end);
    for (size_t i = first; i < end; i++) {
        check_ref call = check->dead.at[i];

        out->is_given_up |= call->outcome != HISTORY_FAIL;
        if (call->outcome == HISTORY_OK && call->attempt == got->attempt &&
            call->completed_us + check->history->slack_us <
                check_hidden_until_us(got, &check->answers.at[from], to - from))
            out->given_up_us = call->completed_us;
    }
}

static uint32_t last_logged(const struct check *check, check_ref group, check_ref stored)
{
    struct history_event key = *stored;
    size_t first, end;

    key.group = group->group;
    check_range(&check->given, check_compare_delivery, &key, &first, &end);
    return first == end ? 0 : check->given.at[end - 1]->attempt;
}

/* A push consumer reports a failure. Any other fails by doing nothing. */
static bool has_failed(check_ref got, const check_ref *answers, size_t count)
{
    bool is_push = got->is_renewed || got->hidden_ms == 0;

    for (size_t i = 0; i < count; i++) {
        if (answers[i]->kind == HISTORY_HIDE && answers[i]->outcome == HISTORY_OK &&
            answers[i]->attempt == got->attempt)
            return true;
    }
    return !is_push;
}

static void look(const struct check *check, check_ref group, check_ref send, struct dead_value *out)
{
    size_t first, end, from, to;
    check_ref last = NULL;
    uint32_t dead_of;

    check_range(&check->values, check_compare_value, send, &first, &end);
    for (size_t i = first; i < end; i++) {
        check_ref found = check->values.at[i];

        if (check_is_dead_topic(check, found->topic, &dead_of) && dead_of == group->group) {
            out->places += last == NULL || check_compare_place(last, found) != 0;
            last = found;
            if (found->kind == HISTORY_GOT &&
                (out->dead == NULL || out->dead->completed_us > found->completed_us))
                out->dead = found;
        }
        if (found->topic != group->topic)
            continue;
        out->logged_max = (uint32_t)u64_max(out->logged_max, last_logged(check, group, found));
        if (found->kind != HISTORY_GOT || found->group != group->group)
            continue;
        if (found->attempt > out->attempt_max)
            out->attempt_max = found->attempt;
        out->last_asked_us = u64_max(out->last_asked_us, found->invoked_us);
        look_given_up(check, found, out);
        check_range(&check->answers, check_compare_delivery, found, &from, &to);
        if (found->attempt >= group->max &&
            has_failed(found, &check->answers.at[from], to - from) &&
            (out->last_allowed == 0 || found->attempt < out->last_allowed))
            out->last_allowed = found->attempt;
        for (size_t k = from; k < to; k++) {
            check_ref answer = check->answers.at[k];

            if (answer->kind != HISTORY_ACK)
                continue;
            out->is_done |= answer->outcome == HISTORY_OK &&
                            is_in_time(found, &check->answers.at[from], k - from + 1);
            if (answer->outcome == HISTORY_OK)
                out->done_us = u64_max(out->done_us, answer->completed_us);
            out->is_done_perhaps |=
                answer->outcome == HISTORY_INFO ||
                (answer->outcome == HISTORY_OK &&
                    may_be_in_time(found, &check->answers.at[from], k - from + 1));
        }
    }
}

static bool is_promised(const struct check *check, check_ref send, uint64_t until_us)
{
    size_t first, end;
    bool is_ok = false;

    check_range(&check->sends, check_compare_value, send, &first, &end);
    for (size_t i = first; i < end; i++)
        is_ok |= check_is_promised(check, check->sends.at[i], until_us);
    return is_ok;
}

/* A delivery that is open when the log is trimmed becomes a dead letter. After an outage, the
 * retention runs twice as fast. */
static bool may_have_aged(const struct check *check, check_ref send, uint64_t time_us)
{
    return check->history->retention_us != 0 &&
           time_us >= send->invoked_us + check->history->retention_us / 2;
}

static void judge_value(struct check *check, check_ref group, check_ref send)
{
    struct dead_value found = { .dead = NULL };
    const char *name = history_name_text(check->history, group->group);

    look(check, group, send, &found);
    /* An attempt counts once it is in the log, whether or not its answer reaches a client. Without
     * the whole log, any receive of unknown outcome may have had one. */
    uint32_t attempts = (uint32_t)u64_max(found.attempt_max, found.logged_max);
    bool may_be_more = (check->given.count == 0 || check->history->is_log_trimmed) &&
                       check_has_uncertain(check, group->group, UINT64_MAX);
    if (found.last_allowed != 0 && found.attempt_max > found.last_allowed)
        check_breach(check, 12, "value %llu came to group %s as attempt %u, %u are allowed",
            U64(send->value), name, found.attempt_max, found.last_allowed);
    if (found.places > 1)
        check_breach(check, 12, "value %llu is dead in group %s at %u places", U64(send->value),
            name, found.places);
    if (found.places > 0 && found.is_done && !found.is_given_up &&
        !may_have_aged(check, send, found.done_us))
        check_breach(check, 12, "value %llu was done in group %s and is dead there too",
            U64(send->value), name);
    if (found.places > 0 && attempts < group->max && !found.is_given_up && !may_be_more &&
        !may_have_aged(check, send, found.dead != NULL ? found.dead->completed_us : UINT64_MAX))
        check_breach(check, 12, "value %llu is dead in group %s after attempt %u of %u",
            U64(send->value), name, attempts, group->max);
    if ((found.dead != NULL && found.last_asked_us > found.dead->completed_us) ||
        (found.given_up_us != 0 && found.last_asked_us > found.given_up_us))
        check_breach(
            check, 12, "value %llu came to group %s after it was dead", U64(send->value), name);
    if (found.places == 0 && group->is_drained && found.attempt_max >= group->max &&
        !found.is_done && !found.is_done_perhaps &&
        is_promised(check, send, check_drained_us(group)))
        check_breach(check, 12, "value %llu had its last attempt in group %s and is not dead",
            U64(send->value), name);
}

static void dead_letters(struct check *check)
{
    for (size_t g = 0; g < check->groups.count; g++) {
        check_ref group = check->groups.at[g];

        if (check_is_reset(check, group->group))
            continue;
        for (size_t i = 0; group->max > 0 && i < check->sends.count; i++) {
            check_ref send = check->sends.at[i];

            if (send->topic == group->topic &&
                (i == 0 || check->sends.at[i - 1]->value != send->value))
                judge_value(check, group, send);
        }
    }
}

void check_records_run(struct check *check)
{
    one_record(check);
    dead_letters(check);
}
