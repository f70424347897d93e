/* C7 for ordered groups: a message group stands in one queue; a message comes only when all before
 * it are done, or are before it in the same answer; none comes after a later one went without it;
 * one answer of a message group is out at a time. C5: a receive that is repeated counts no attempt.
 *
 * An answer is what one client got by one receive. A message may be done from the moment at which
 * an acknowledgement or a dead-letter call was asked for that did not fail, and at any time if it
 * is a dead letter in the end. It may also be skipped when no live filter wants it any more.
 *
 * Of a group that became ordered, only the answers asked for since then are judged. Messages that
 * it had received before still have to be done before later ones come. A group that is reset is
 * judged by the simulation itself (sim_fifo_check_held()). */
#include <stdlib.h>

#include "cluster-tests/checkers/check_private.h"

#define U64(x) ((unsigned long long)(x))

/* One message of one message group, for one group. */
struct member {
    check_ref *got; /* by completion */
    size_t count;
    uint64_t done_us; /* not before */
};

/* A delivery, and its message's place among those of its message group. */
struct delivery {
    check_ref got;
    size_t member;
};

static int compare_u64(uint64_t a, uint64_t b)
{
    return a < b ? -1 : a > b;
}

static int compare_key(check_ref a, check_ref b)
{
    int order = compare_u64(a->topic, b->topic);

    return order != 0 ? order : compare_u64(a->key, b->key);
}

static int sort_by_key(const void *left, const void *right)
{
    check_ref a = *(const check_ref *)left, b = *(const check_ref *)right;
    int order = compare_key(a, b);

    if (order == 0)
        order = check_compare_delivery(a, b);
    if (order == 0)
        order = compare_u64(a->completed_us, b->completed_us);
    return order != 0 ? order : (a < b ? -1 : a > b);
}

static bool is_same_answer(check_ref a, check_ref b)
{
    return a->process == b->process && a->invoked_us == b->invoked_us;
}

/* Answer by answer, and in each as the history has it. */
static int sort_by_answer(const void *left, const void *right)
{
    check_ref a = ((const struct delivery *)left)->got, b = ((const struct delivery *)right)->got;
    int order = compare_u64(a->invoked_us, b->invoked_us);

    if (order == 0)
        order = compare_u64(a->process, b->process);
    return order != 0 ? order : (a < b ? -1 : a > b);
}

static check_ref ordered_group(const struct check *check, check_ref got)
{
    for (size_t i = 0; i < check->groups.count; i++) {
        check_ref group = check->groups.at[i];

        if (group->is_ordered && group->group == got->group && group->topic == got->topic)
            return group;
    }
    return NULL;
}

static uint64_t asked_to_end_us(const struct check_list *list, check_ref got)
{
    size_t first, end;

    check_range(list, check_compare_delivery, got, &first, &end);
    for (size_t i = first; i < end; i++) {
        if (list->at[i]->kind != HISTORY_HIDE && list->at[i]->outcome != HISTORY_FAIL)
            return list->at[i]->invoked_us;
    }
    return UINT64_MAX;
}

/* The broker moves a message after its last attempt, which nobody need have seen; C12 judges that.
 */
static uint64_t done_us(const struct check *check, check_ref group, const struct member *member)
{
    check_ref got = member->got[0], last = member->got[member->count - 1];
    uint64_t us =
        u64_min(asked_to_end_us(&check->answers, got), asked_to_end_us(&check->dead, got));
    bool is_over =
        check->history->is_log_trimmed || (group->max > 0 && last->attempt >= group->max);
    size_t first, end;
    uint32_t dead_of;

    us = u64_min(us, check_filter_expiry_us(check, group, last));
    check_range(&check->values, check_compare_value, got, &first, &end);
    for (size_t i = first; i < end; i++)
        is_over |= check_is_dead_topic(check, check->values.at[i]->topic, &dead_of) &&
                   dead_of == got->group;
    return is_over ? u64_min(us, last->invoked_us) : us;
}

static void breach(
    struct check *check, uint32_t clause, check_ref got, const char *what, check_ref other)
{
    char place[96];

    check_breach(check, clause, "%s of message group %llu came to group %.50s %s offset %llu",
        check_place(check, got, place), U64(got->key),
        history_name_text(check->history, got->group), what, U64(other->offset));
}

/* One message group's deliveries to one group, while its answers are walked. */
struct walk {
    struct check *check;
    struct member *members; /* by offset */
    size_t member_count;
    uint64_t since_us;        /* the group is ordered from then on */
    uint64_t *before_done_us; /* by member: all before it may be done from then on */
    uint64_t *passed_us;      /* by member: when an answer without it had a later one, at first */
};

/* Whatever the answer leaves out, before its last message, is done by then. */
static void answer_is_next(struct walk *walk, const struct delivery *answer, size_t count)
{
    check_ref got = answer[0].got;
    size_t first = answer[0].member;

    if (walk->before_done_us[first] > got->completed_us) {
        while (walk->members[--first].done_us <= got->completed_us)
            continue;
        breach(walk->check, 7, got, "before the end of", walk->members[first].got[0]);
    }
    for (size_t i = 1; i < count; i++) {
        if (answer[i].member <= answer[i - 1].member)
            breach(walk->check, 7, answer[i].got, "in one answer behind", answer[i - 1].got);
        for (size_t k = answer[i - 1].member + 1; k < answer[i].member; k++) {
            if (walk->members[k].done_us > answer[i].got->completed_us)
                breach(walk->check, 7, answer[i].got, "without", walk->members[k].got[0]);
        }
    }
}

/* `before` had ended when `answer` was asked for. */
static void answer_follows(struct walk *walk, const struct delivery *before, size_t before_count,
    const struct delivery *answer)
{
    struct check *check = walk->check;
    check_ref got = answer[0].got;
    bool is_repeated = got->asked != 0 && got->asked == before[0].got->asked, is_whole = true;
    size_t first, end;

    for (size_t i = 0; i < before_count; i++) {
        check_range(&check->answers, check_compare_delivery, before[i].got, &first, &end);
        uint64_t until_us =
            check_hidden_until_us(before[i].got, &check->answers.at[first], end - first);
        bool is_out = walk->members[before[i].member].done_us > got->completed_us &&
                      got->completed_us + check->history->slack_us < until_us;

        is_whole &= is_out;
        if (is_out && !is_repeated)
            breach(check, 7, got, "while another answer had", before[i].got);
    }
    if (is_repeated && is_whole && got->attempt != before[0].got->attempt)
        breach(check, 5, got, "as another attempt, with the attempt id of", before[0].got);
}

static void walk_answers(struct walk *walk, struct delivery *all, size_t count)
{
    size_t before = 0, size;

    qsort(all, count, sizeof(*all), sort_by_answer);
    for (size_t at = 0; at < count; before = at, at += size) {
        for (size = 1; at + size < count && is_same_answer(all[at].got, all[at + size].got);)
            size++;
        if (all[at].got->invoked_us < walk->since_us)
            continue;
        answer_is_next(walk, &all[at], size);
        if (at > 0 && all[at - 1].got->invoked_us >= walk->since_us &&
            all[at - 1].got->completed_us < all[at].got->invoked_us)
            answer_follows(walk, &all[before], at - before, &all[at]);
        if (all[at].member > 0)
            walk->passed_us[all[at].member - 1] =
                u64_min(walk->passed_us[all[at].member - 1], all[at].got->completed_us);
    }
    for (size_t i = walk->member_count - 1; i-- > 0;)
        walk->passed_us[i] = u64_min(walk->passed_us[i], walk->passed_us[i + 1]);
    for (size_t i = 0; i < count; i++) {
        if (all[i].got->invoked_us > walk->passed_us[all[i].member])
            breach(
                walk->check, 7, all[i].got, "again after", walk->members[all[i].member + 1].got[0]);
    }
}

/* `got`: by offset and completion. */
static void judge_lane(struct check *check, check_ref group, check_ref *got, size_t count)
{
    struct mem *mem = check->history->mem;
    struct delivery *all = (struct delivery *)mem_alloc(mem, count * sizeof(*all));
    struct walk walk = { .check = check,
        .since_us = group->invoked_us,
        .members = (struct member *)mem_alloc(mem, count * sizeof(struct member)),
        .before_done_us = (uint64_t *)mem_alloc(mem, (count + 1) * sizeof(uint64_t)),
        .passed_us = (uint64_t *)mem_alloc(mem, count * sizeof(uint64_t)) };

    for (size_t i = 0; i < count; i++) {
        if (i == 0 || got[i]->offset != got[i - 1]->offset)
            walk.members[walk.member_count++].got = &got[i];
        walk.members[walk.member_count - 1].count++;
        all[i] = (struct delivery){ got[i], walk.member_count - 1 };
    }
    for (size_t i = 0; i < walk.member_count; i++) {
        walk.members[i].done_us = done_us(check, group, &walk.members[i]);
        walk.before_done_us[i + 1] = u64_max(walk.before_done_us[i], walk.members[i].done_us);
        walk.passed_us[i] = UINT64_MAX;
    }
    walk_answers(&walk, all, count);
    mem_free(mem, walk.passed_us);
    mem_free(mem, walk.before_done_us);
    mem_free(mem, walk.members);
    mem_free(mem, all);
}

/* `got`: of one message group. False: it stands in several queues. */
static bool is_in_one_queue(struct check *check, const check_ref *got, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        if (got[i]->queue == got[0]->queue)
            continue;
        check_breach(check, 7, "message group %llu of %.60s stands in queues %u and %u",
            U64(got[0]->key), history_name_text(check->history, got[0]->topic), got[0]->queue,
            got[i]->queue);
        return false;
    }
    return true;
}

void check_fifo_run(struct check *check)
{
    struct mem *mem = check->history->mem;
    check_ref *got = (check_ref *)mem_alloc(mem, (check->deliveries.count + 1) * sizeof(check_ref));
    size_t count = 0, size;
    uint32_t dead_of;

    for (size_t i = 0; i < check->deliveries.count; i++) {
        check_ref one = check->deliveries.at[i];

        if (one->key != 0 && !check_is_dead_topic(check, one->topic, &dead_of))
            got[count++] = one;
    }
    qsort(got, count, sizeof(check_ref), sort_by_key);
    for (size_t at = 0; at < count; at += size) {
        for (size = 1; at + size < count && compare_key(got[at], got[at + size]) == 0;)
            size++;
        if (!is_in_one_queue(check, &got[at], size))
            continue;
        for (size_t first = at, end = at; first < at + size; first = end) {
            check_ref group = ordered_group(check, got[first]);

            while (end < at + size && got[end]->group == got[first]->group)
                end++;
            if (group != NULL && !check_is_reset(check, group->group))
                judge_lane(check, group, &got[first], end - first);
        }
    }
    mem_free(mem, got);
}
