/* See sim_quota_check.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_quota_check.h"

#include "base/assert.h"
#include "base/text.h"
#include "compute/quota/core/throttle.h"

#define LAST_REPORT_US 200000u /* the time limit of a report */
#define MS_US UINT64_C(1000)
/* Clocks drift: a node's second may be a little shorter than a true one. */
#define WINDOW_US (999 * MS_US)
/* A send that has waited its longest is still part of what was offered. */
#define OFFERED_US (1010 * MS_US)
/* A row reaches all nodes, and their shares follow it. */
#define TOLD_US (200 * MS_US)
/* After a fault: an election, the longest pause between two connects, a new leader's second. */
#define RECOVERY_US (3000 * MS_US)

/* ---- the record ------------------------------------------------------------------------------ */

/* Space for one more: an array doubles whenever its count is a power of two. */
static void *grow(struct sim_quota_check *check, void *items, uint32_t count, size_t item_bytes)
{
    if ((count & (count - 1)) != 0)
        return items;
    return mem_realloc(check->world->operator_env->mem, items, u32_max(2 * count, 1) * item_bytes);
}

uint64_t sim_quota_check_now_us(const struct sim_quota_check *check)
{
    return (env_sim_now_ns(check->world->sim) - check->world->start_ns) / 1000;
}

static void on_stamp(
    void *context, enum admission_event event, struct quota_key key, uint32_t limit, uint32_t units)
{
    const struct sim_quota_life *life = (const struct sim_quota_life *)context;
    struct sim_quota_check *check = life->check;

    (void)limit;
    check->stamps = (struct sim_quota_stamp *)grow(
        check, check->stamps, check->stamp_count, sizeof(*check->stamps));
    check->stamps[check->stamp_count++] = (struct sim_quota_stamp){ sim_quota_check_now_us(check),
        key, units, life->number, event, 0 };
}

void sim_quota_check_limit(struct sim_quota_check *check, struct quota_key key, uint32_t limit)
{
    check->limits = (struct sim_quota_limit *)grow(
        check, check->limits, check->limit_count, sizeof(*check->limits));
    check->limits[check->limit_count++] =
        (struct sim_quota_limit){ sim_quota_check_now_us(check), key, limit };
}

void sim_quota_check_trouble(
    struct sim_quota_check *check, uint32_t node, uint64_t from_us, uint64_t until_us)
{
    check->troubles = (struct sim_quota_trouble *)grow(
        check, check->troubles, check->trouble_count, sizeof(*check->troubles));
    check->troubles[check->trouble_count++] =
        (struct sim_quota_trouble){ node, from_us, until_us + RECOVERY_US };
}

static void voter_is_back(struct sim_quota_check *check, uint32_t node)
{
    if (check->down_us[node] != 0)
        sim_quota_check_trouble(
            check, SIM_QUOTA_LEADER, check->down_us[node], sim_quota_check_now_us(check));
    check->down_us[node] = 0;
}

static void on_life(struct sim_node *node, void *context)
{
    struct sim_quota_check *check = (struct sim_quota_check *)context;
    uint32_t index = (uint32_t)(node - check->world->nodes);
    uint64_t now_us = sim_quota_check_now_us(check);

    if (node->role == SIM_META && node->env == NULL)
        check->down_us[index] = now_us;
    else if (node->role == SIM_META)
        voter_is_back(check, index);
    if (node->role != SIM_COMPUTE)
        return;
    if (node->env == NULL) {
        uint32_t last = check->life_count - 1;

        while (check->lives[last]->node != index)
            last--;
        /* A node that stops in order gives up its debt with its last report, before it ends. */
        check->lives[last]->gone_us = now_us - u64_min(now_us, LAST_REPORT_US);
        if (!node->has_stopped || node->why != STATUS_OK) /* a planned stop excuses nothing */
            check->lives[last]->ended_us = check->lives[last]->gone_us = now_us;
        return;
    }
    struct sim_quota_life *life =
        (struct sim_quota_life *)mem_alloc(check->world->operator_env->mem, sizeof(*life));
    *life = (struct sim_quota_life){ check, check->life_count, index, UINT64_MAX, UINT64_MAX };
    check->lives = (struct sim_quota_life **)grow(
        check, (void *)check->lives, check->life_count, sizeof(struct sim_quota_life *));
    check->lives[check->life_count++] = life;
    admission_observe(node->compute->admission, on_stamp, life);
}

void sim_quota_check_init(struct sim_quota_check *check, struct sim_world *world)
{
    *check = (struct sim_quota_check){ .world = world };
    world->on_life = on_life;
    world->life_context = check;
    for (uint32_t i = 0; i < world->count; i++) {
        ASSERT(world->nodes[i].env != NULL);
        on_life(&world->nodes[i], check);
    }
}

void sim_quota_check_deinit(struct sim_quota_check *check)
{
    struct sim_world *world = check->world;
    struct mem *mem = world->operator_env->mem;

    world->on_life = NULL;
    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];

        if (node->role == SIM_COMPUTE && node->env != NULL && env_sim_node_is_up(node->machine))
            admission_observe(node->compute->admission, NULL, NULL);
    }
    for (uint32_t i = 0; i < check->life_count; i++)
        mem_free(mem, check->lives[i]);
    mem_free(mem, (void *)check->lives);
    mem_free(mem, check->stamps);
    mem_free(mem, check->limits);
    mem_free(mem, check->troubles);
}

uint64_t sim_quota_check_sum(const struct sim_quota_check *check, enum quota_kind kind,
    enum admission_event event, uint64_t from_us, uint64_t until_us)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < check->stamp_count; i++) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];

        if (stamp->key.kind == kind && stamp->event == event && stamp->at_us > from_us &&
            stamp->at_us <= until_us)
            sum += stamp->units;
    }
    return sum;
}

/* ---- limits and excuses ---------------------------------------------------------------------- */

struct span {
    uint64_t from_us, until_us;
};

static struct span span_before(uint64_t at_us, uint64_t length_us)
{
    return (struct span){ at_us - u64_min(at_us, length_us), at_us };
}

static bool is_same(struct quota_key a, struct quota_key b)
{
    return a.kind == b.kind && a.id == b.id;
}

static bool touches(const struct sim_quota_trouble *trouble, struct span span)
{
    return trouble->from_us <= span.until_us && trouble->until_us >= span.from_us;
}

static bool is_troubled(const struct sim_quota_check *check, uint32_t node, struct span span)
{
    for (uint32_t i = 0; i < check->trouble_count; i++) {
        if (check->troubles[i].node == node && touches(&check->troubles[i], span))
            return true;
    }
    return false;
}

/* With the troubles that it touches, and those that they touch: the leader's, or all. */
static struct span widen(const struct sim_quota_check *check, struct span span, bool by_all)
{
    struct span before;

    do {
        before = span;
        for (uint32_t i = 0; i < check->trouble_count; i++) {
            const struct sim_quota_trouble *trouble = &check->troubles[i];

            if ((by_all || trouble->node == SIM_QUOTA_LEADER) && touches(trouble, span))
                span = (struct span){ u64_min(span.from_us, trouble->from_us),
                    u64_max(span.until_us, trouble->until_us) };
        }
    } while (span.from_us != before.from_us || span.until_us != before.until_us);
    return span;
}

struct limits {
    uint64_t lowest, highest;
};

static struct limits limits_in(
    const struct sim_quota_check *check, struct quota_key key, struct span span)
{
    struct limits limits = { UINT64_MAX, 0 };

    for (uint32_t i = check->limit_count; i-- > 0;) {
        const struct sim_quota_limit *limit = &check->limits[i];

        if (!is_same(limit->key, key) || limit->from_us > span.until_us)
            continue;
        limits = (struct limits){ u64_min(limits.lowest, limit->limit),
            u64_max(limits.highest, limit->limit) };
        if (limit->from_us <= span.from_us)
            break;
    }
    return limits;
}

/* Those that a node may have gone by in that time: while a leader is missed, rows are late. */
static struct limits limits_told(
    const struct sim_quota_check *check, struct quota_key key, struct span span)
{
    span.from_us -= u64_min(span.from_us, TOLD_US);
    span = widen(check, span, true);
    span.from_us -= u64_min(span.from_us, TOLD_US);
    span.until_us += TOLD_US;
    return limits_in(check, key, span);
}

/* A node has no share of a quota that is new to it, or that it has not used for long. */
static void mark_alone(struct sim_quota_check *check, uint32_t index)
{
    struct sim_quota_stamp *stamp = &check->stamps[index];
    struct span kept = span_before(stamp->at_us, THROTTLE_IDLE_MS * MS_US - TOLD_US);
    struct span asked = { stamp->at_us, stamp->at_us + THROTTLE_ALONE_MS * MS_US };

    for (uint32_t i = index; i-- > 0 && check->stamps[i].at_us > kept.from_us;) {
        const struct sim_quota_stamp *before = &check->stamps[i];

        if (before->life == stamp->life && is_same(before->key, stamp->key)) {
            stamp->alone_until_us = before->alone_until_us;
            return;
        }
    }
    if (is_troubled(check, SIM_QUOTA_LEADER, asked))
        stamp->alone_until_us = widen(check, asked, false).until_us;
}

static bool is_excused(
    const struct sim_quota_check *check, const struct sim_quota_stamp *stamp, struct span window)
{
    const struct sim_quota_life *life = check->lives[stamp->life];

    return life->ended_us <= window.until_us || stamp->at_us < stamp->alone_until_us ||
           is_troubled(check, life->node, (struct span){ stamp->at_us, window.until_us });
}

/* After so long without a leader, a node whose share admits nothing takes its shards' part. */
static bool may_take_parts(const struct sim_quota_check *check, struct span window)
{
    return is_troubled(check, SIM_QUOTA_LEADER, window) &&
           widen(check, window, false).from_us + THROTTLE_SILENT_MS * MS_US <=
               window.until_us + TOLD_US;
}

/* ---- the judgement --------------------------------------------------------------------------- */

static void breach(struct sim_quota_check *check, const struct sim_quota_stamp *stamp,
    const char *what, uint64_t units, uint64_t limit)
{
    if (check->why[0] == 0)
        (void)text_format(check->why, sizeof(check->why),
            "C16: %s: %s %llu of %llu units in a second; %s at %llu ms",
            quota_kind_name((enum quota_kind)stamp->key.kind), what, (unsigned long long)units,
            (unsigned long long)limit, check->world->nodes[check->lives[stamp->life]->node].name,
            (unsigned long long)(stamp->at_us / MS_US));
}

static void judge_window(struct sim_quota_check *check, uint32_t index)
{
    const struct sim_quota_stamp *last = &check->stamps[index];
    const struct span window = span_before(last->at_us, WINDOW_US);
    uint64_t all = 0, own = 0, unexcused = 0, largest = 0, borrowed = 0;

    for (uint32_t i = index + 1; i-- > 0 && check->stamps[i].at_us > window.from_us;) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];

        if (!is_same(stamp->key, last->key))
            continue;
        borrowed += stamp->event == ADMISSION_BORROWED ? stamp->units : 0;
        if (stamp->event != ADMISSION_ADMITTED)
            continue;
        all += stamp->units;
        own += stamp->life == last->life ? stamp->units : 0;
        unexcused += is_excused(check, stamp, window) ? 0 : stamp->units;
        largest = u64_max(largest, stamp->units);
    }
    uint64_t limit = limits_told(check, last->key, window).highest;
    uint64_t now = limits_in(check, last->key, span_before(last->at_us, 0)).highest;
    uint64_t tolerance = u64_max(limit / 50, largest);
    /* The parts of all shards together. Each node also lends by itself then. */
    uint64_t parts = may_take_parts(check, window) ? limit + borrowed : 0;

    check->figures.windows++;
    check->figures.windows_full += all * 100 > now * QUOTA_OVER_PERCENT;
    check->figures.windows_raised += u64_max(own, unexcused) < all || limit + parts > now;
    check->figures.windows_excused += all > now + tolerance;
    if (own > limit + tolerance)
        breach(check, last, "one node admitted", own, limit);
    if (unexcused > limit + parts + tolerance)
        breach(check, last, "nodes without an excuse admitted", unexcused, limit);
}

/* Any node's trouble counts: the leader keeps its share for it. */
static bool is_calm(const struct sim_quota_check *check, struct span span)
{
    for (uint32_t i = 0; i < check->trouble_count; i++) {
        if (touches(&check->troubles[i], span))
            return false;
    }
    for (uint32_t i = 0; i < check->life_count; i++) {
        uint64_t ended_us = check->lives[i]->ended_us;

        if (ended_us <= span.until_us && ended_us + WINDOW_US >= span.from_us)
            return false;
    }
    return true;
}

/* The units offered to the quota of the stamp at `index` in the second up to that stamp. */
static uint64_t offered_until(const struct sim_quota_check *check, uint32_t index)
{
    const struct sim_quota_stamp *last = &check->stamps[index];
    uint64_t from_us = span_before(last->at_us, OFFERED_US).from_us, offered = 0;

    for (uint32_t i = index + 1; i-- > 0 && check->stamps[i].at_us > from_us;) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];

        if (stamp->event == ADMISSION_OFFERED && is_same(stamp->key, last->key))
            offered += stamp->units;
    }
    return offered;
}

/* A send that has its turn is held although the quota is over. If it is refused in the end, the
 * second before its arrival counts. 0: no such send came a whole wait ago. */
static uint64_t offered_at_arrival(const struct sim_quota_check *check, uint32_t index)
{
    const struct sim_quota_stamp *last = &check->stamps[index];
    uint64_t from_us = span_before(last->at_us, OFFERED_US).from_us;

    for (uint32_t i = index; i-- > 0 && check->stamps[i].at_us > from_us;) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];

        if (stamp->event == ADMISSION_OFFERED && is_same(stamp->key, last->key) &&
            stamp->life == last->life && stamp->units == last->units &&
            stamp->at_us + (ADMISSION_HOLD_MS - 10) * MS_US <= last->at_us)
            return offered_until(check, i);
    }
    return 0;
}

/* The longest that a loan takes while the leader answers: it gets a fifth of the limit at least. */
static uint64_t repaying_us(const struct sim_quota_check *check, const struct sim_quota_stamp *loan)
{
    const struct span afterwards = { loan->at_us, sim_quota_check_now_us(check) };
    uint64_t limit = u64_max(limits_told(check, loan->key, afterwards).lowest, 1);

    return 2 * WINDOW_US + 6 * WINDOW_US * loan->units / limit;
}

/* A fault holds up the repayment, for as long as it lasts. */
static bool may_be_lent(const struct sim_quota_check *check, uint32_t index)
{
    const struct sim_quota_stamp *last = &check->stamps[index];

    for (uint32_t i = 0; i < index; i++) {
        const struct sim_quota_stamp *loan = &check->stamps[i];

        if (loan->event != ADMISSION_BORROWED || !is_same(loan->key, last->key))
            continue;
        const struct span due = { loan->at_us, loan->at_us + repaying_us(check, loan) };
        if (last->at_us <= due.until_us || !is_calm(check, due))
            return true;
    }
    return false;
}

static void judge_refusal(struct sim_quota_check *check, uint32_t index)
{
    const struct sim_quota_stamp *last = &check->stamps[index];
    uint64_t limit = limits_told(check, last->key, span_before(last->at_us, 0)).lowest;
    bool has_no_excuse = is_calm(check, span_before(last->at_us, OFFERED_US));
    uint64_t offered = u64_max(offered_until(check, index), offered_at_arrival(check, index));

    check->figures.refusals++;
    check->figures.refusals_calm += has_no_excuse;
    if (limit != UINT64_MAX && offered * 100 <= limit * 80 && may_be_lent(check, index))
        limit -= quota_repaying_part((uint32_t)limit, UINT32_MAX);
    if (limit != UINT64_MAX && offered * 100 > limit * 80)
        return;
    if (has_no_excuse)
        breach(check, last, "a send was refused, and offered were", offered, limit);
    else
        check->figures.refusals_excused++;
}

static bool is_above_limit(const struct sim_quota_check *check, const struct sim_quota_stamp *stamp)
{
    uint64_t limit = limits_told(check, stamp->key, span_before(stamp->at_us, 0)).highest;

    return limit != 0 && stamp->units > limit;
}

/* Between two requests above the limit, the quota has to earn the first one and all else that it
 * admitted, but for the last second. It is measured by reports, which are some 50 ms apart. A node
 * that ends takes its debt with it. */
static void judge_repayment(struct sim_quota_check *check, uint32_t index)
{
    const struct sim_quota_stamp *last = &check->stamps[index];
    uint64_t units = 0;

    if (!is_above_limit(check, last))
        return;
    for (uint32_t i = index; i-- > 0;) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];

        if (stamp->event != ADMISSION_ADMITTED || !is_same(stamp->key, last->key))
            continue;
        if (!is_above_limit(check, stamp)) {
            units += stamp->at_us + OFFERED_US < last->at_us ? stamp->units : 0;
            continue;
        }
        const struct span between = { stamp->at_us, last->at_us };
        if (!is_calm(check, between) || check->lives[stamp->life]->gone_us <= last->at_us)
            return;
        uint64_t limit = limits_told(check, last->key, between).highest;
        uint64_t earned = limit * (last->at_us - stamp->at_us) / (1000 * MS_US);
        check->figures.loans_judged++;
        if (stamp->units + units > earned + earned / 10 + limit / 4 + 1)
            breach(check, last, "a request was not paid off, which had", stamp->units, limit);
        return;
    }
}

/* A loan of any quota may stand in a request's way, and so may the requests for which the next
 * loans are kept. Beyond those, a request may meet a second that is above the limit, or a permit
 * that is held for a send which its other quota delays. Neither lasts five seconds. */
static void judge_starvation(struct sim_quota_check *check)
{
    const struct sim_quota_stamp *first = NULL; /* refusal that nothing explains */
    uint64_t lent_us = 0, busy_until_us = 0;

    for (uint32_t i = 0; i < check->stamp_count; i++) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];
        bool is_refusal = stamp->event == ADMISSION_REFUSED && !quota_is_of_receives(stamp->key);

        if (stamp->event == ADMISSION_BORROWED && !quota_is_of_receives(stamp->key)) {
            lent_us = stamp->at_us < busy_until_us ? lent_us : stamp->at_us;
            busy_until_us = u64_max(busy_until_us, stamp->at_us) + repaying_us(check, stamp);
            first = NULL;
        } else if (is_refusal && stamp->at_us < busy_until_us) {
            busy_until_us += repaying_us(check, stamp);
        } else if (is_refusal && is_above_limit(check, stamp) &&
                   is_calm(check, (struct span){ lent_us, stamp->at_us })) {
            if (first != NULL && stamp->at_us > first->at_us + 5 * WINDOW_US)
                breach(check, stamp, "requests starve, and the last had", stamp->units,
                    limits_told(check, stamp->key, span_before(stamp->at_us, 0)).highest);
            first = first == NULL ? stamp : first;
        }
    }
}

bool sim_quota_check_judge(struct sim_quota_check *check)
{
    for (uint32_t i = 0; i < check->world->count; i++)
        voter_is_back(check, i);
    /* Who may have lost its share hears of it only from a leader. */
    for (uint32_t i = 0; i < check->trouble_count; i++) {
        struct sim_quota_trouble *trouble = &check->troubles[i];

        if (trouble->node != SIM_QUOTA_LEADER)
            trouble->until_us = widen(check, span_before(trouble->until_us, 0), false).until_us;
    }
    for (uint32_t i = 0; i < check->stamp_count; i++) {
        const struct sim_quota_stamp *stamp = &check->stamps[i];
        const char *events[] = { "offered", "admitted", "refused", "borrowed" };

        sim_world_say(check->world, "at %llu ms %s: %s %llu: %s %u",
            (unsigned long long)(stamp->at_us / MS_US),
            check->world->nodes[check->lives[stamp->life]->node].name,
            quota_kind_name((enum quota_kind)stamp->key.kind), (unsigned long long)stamp->key.id,
            events[stamp->event], stamp->units);
        mark_alone(check, i);
        check->figures.loans += stamp->event == ADMISSION_BORROWED;
        if (stamp->event == ADMISSION_ADMITTED) {
            judge_window(check, i);
            judge_repayment(check, i);
        } else if (stamp->event == ADMISSION_REFUSED && !quota_is_of_receives(stamp->key)) {
            judge_refusal(check, i);
        }
    }
    judge_starvation(check);
    return check->why[0] == 0;
}
