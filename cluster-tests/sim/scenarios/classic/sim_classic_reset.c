/* See sim_classic_reset.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_reset.h"

#include <inttypes.h>

#include "base/text.h"

#define ROUND_PAUSE_MS 500u
#define PARKED_MS      150u /* without faults, a pull has reached its shard after this time */
#define AIM_MS_MIN     50u
#define AIM_MS_MAX     1000u
#define HOLD_MS        300u
#define HOLDS_MAX      12u /* confirmed commits, after which the consumer must have been told */
#define RESET_REQUEST  220

enum action { COMMIT, QUERY, RESET, PULL, POLL, PARK, HOLD };

static const struct step {
    enum action action;
    bool is_at_end; /* the offset that it sends or expects; otherwise the target */
    int code;
    const char *promise;
} steps[] = {
    { COMMIT, true, 0, "a commit" },
    { QUERY, true, 0, "a confirmed commit lasts" },
    { RESET, false, 0, "a reset" },
    { COMMIT, true, 0, "a commit" },
    { QUERY, false, 0, "a reset wins over a commit" },
    { PULL, true, 21, "a reset moves a running consumer" },
    { PULL, false, 0, "a pull at the offset of a reset is served" },
    { COMMIT, true, 0, "a commit" },
    { QUERY, true, 0, "commits count again after the consumer has moved" },
    { COMMIT, false, 0, "a commit" },
    { POLL, true, 0, "a pull at the end that commits" },
    { COMMIT, true, 0, "a commit" },
    { QUERY, true, 0, "a confirmed commit lasts, also if a pull has made it first" },
    /* Only a run without faults goes on: a pull that the gateway repeats commits again. */
    { PARK, false, 0, "a pull that waits" },
    { COMMIT, true, 0, "a commit" },
    { QUERY, true, 0, "a pull that waits commits only once" },
}, stuck_steps[] = {
    { COMMIT, false, 0, "a commit" },
    { PULL, false, 0, "a pull that fills the cache" },
    { RESET, true, 0, "a reset" },
    { HOLD, false, 0, "a commit" },
};

static struct sim_classic_reset *reset_of(struct sim_classic_link *link)
{
    return CONTAINER_OF(link, struct sim_classic_reset, link);
}

static const struct step *step_at(const struct sim_classic_reset *reset, uint32_t index)
{
    return reset->is_stuck ? &stuck_steps[index] : &steps[index];
}

static void name_group(const struct sim_classic_reset *reset, char out[24])
{
    (void)text_format(out, 24, "%s%u", reset->is_stuck ? "stuck" : "replay", reset->group_number);
}

static void on_answer(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_reset *reset = reset_of(link);
    const struct step *step = step_at(reset, call->argument);
    int code = answer->code;
    uint64_t expected = step->is_at_end && step->action == QUERY ? reset->end : reset->target;

    reset->call_count--;
    /* A node has no share of a quota at first, and a throttled pull finds nothing. */
    bool is_throttled = code == 19 && step->action == PULL && step->code == 0 &&
                        link->ledger->world->options.classic_quota != 0;
    if (is_throttled || (code != 0 && (code < 19 || code > 22))) {
        reset->has_failed = true;
        return;
    }
    if (step->action == PARK || step->action == POLL)
        return;
    if (code != step->code) {
        sim_classic_ledger_fail(link->ledger, "%s: the code is %d, not %d (group replay%u)",
            step->promise, code, step->code, reset->group_number);
        return;
    }
    /* During faults, a shard may confirm such a commit while it cannot answer the check. */
    bool is_calm = link->ledger->world->options.faults == 0 || link->ledger->is_draining;
    if (step->action == HOLD && is_calm && ++reset->hold_count > HOLDS_MAX)
        sim_classic_ledger_fail(link->ledger,
            "a stuck consumer is not told of a reset (group stuck%u)", reset->group_number);
    link->ledger->deeds[SIM_CLASSIC_RESETS] += step->action == RESET;
    if (step->action != QUERY && code == 0)
        return;
    uint64_t offset =
        sim_classic_link_field(link, answer, code == 0 ? "offset" : "nextBeginOffset");
    if (offset != expected)
        sim_classic_ledger_fail(link->ledger,
            "%s: the offset is %" PRIu64 ", not %" PRIu64 " (group replay%u)", step->promise,
            offset, expected, reset->group_number);
}

static void take_step(struct sim_classic_reset *reset)
{
    const struct sim_classic_ledger *ledger = reset->link.ledger;
    const struct step *step = step_at(reset, reset->step);
    const struct sim_classic_number queue = sim_classic_link_text(reset->queue);
    const struct sim_classic_number last = sim_classic_link_text(ledger->ends[reset->queue]);
    const struct sim_classic_number offset =
        sim_classic_link_text(step->is_at_end ? reset->end : reset->target);
    char group[24];
    struct classic_request request = { .code = step->action == QUERY ? 14 : 15,
        .fields = { "commitOffset", offset.text, "consumerGroup", group, "queueId", queue.text,
            "topic", ledger->topic } };

    name_group(reset, group);
    if (step->action == RESET)
        request = (struct classic_request){ .code = 222,
            .fields = { "group", group, "isForce", "true", "offset", offset.text, "queueId",
                queue.text, "timestamp", "0", "topic", ledger->topic } };
    else if (step->action == PULL || step->action == POLL || step->action == PARK)
        request = (struct classic_request){ .code = 11,
            .fields = { "commitOffset", offset.text, "consumerGroup", group, "maxMsgNums", "1",
                "queueId", queue.text, "queueOffset",
                step->action == PULL ? offset.text : last.text, "suspendTimeoutMillis", "1000",
                "sysFlag", step->action == PARK ? "3" : "1", "topic", ledger->topic } };
    reset->call_count++;
    sim_classic_link_call(&reset->link, request,
        (struct sim_classic_call){
            .done = on_answer, .argument = reset->step++, .timeout_ms = 2 * SIM_CLASSIC_CALL_MS });
}

/* Returns false if no round can begin now. */
static bool begin_round(struct sim_classic_reset *reset)
{
    const struct sim_classic_ledger *ledger = reset->link.ledger;

    reset->queue = (uint32_t)prng_below(&reset->link.prng, ledger->queue_count);
    reset->end = ledger->ends[reset->queue];
    if (reset->end == 0 || ledger->is_draining)
        return false;
    reset->target = prng_below(&reset->link.prng, reset->end);
    return true;
}

/* Returns true while a poll should wait, so that its commit still lingers when a fault begins. */
static bool waits_for_fault(const struct sim_classic_ledger *ledger, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;

    for (uint32_t i = 0; i < ledger->nemesis->count; i++) {
        uint64_t at_ms = ledger->begun_ms + ledger->nemesis->ops[i].at_us / 1000;

        if (at_ms > now_ms)
            next_ms = u64_min(next_ms, at_ms);
    }
    return next_ms > now_ms + AIM_MS_MIN && next_ms < now_ms + AIM_MS_MAX;
}

static void on_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct sim_classic_reset *reset = reset_of(link);
    const struct sim_options *options = &link->ledger->world->options;
    bool is_parked = reset->step > 0 && steps[reset->step - 1].action == PARK;

    if ((reset->call_count > 0 && (!is_parked || reset->has_failed)) || now_ms < reset->step_ms)
        return;
    if (reset->has_failed || reset->step == ARRAY_COUNT(steps) ||
        (steps[reset->step].action == PARK && (options->faults != 0 || options->drains != 0))) {
        reset->group_number += reset->has_failed;
        reset->has_failed = false;
        reset->step = 0;
        reset->step_ms = now_ms + ROUND_PAUSE_MS;
        return;
    }
    if (reset->step == 0 && !begin_round(reset))
        return;
    if (steps[reset->step].action == POLL && waits_for_fault(link->ledger, now_ms))
        return;
    /* After a poll's commit is confirmed, the pause lets a fault come before the query. */
    if (steps[reset->step].action == PARK ||
        (reset->step > 0 && steps[reset->step - 1].action == POLL))
        reset->step_ms = now_ms + PARKED_MS;
    take_step(reset);
}

/* ---- a consumer that is stuck ---------------------------------------------------------------- */

static void on_stuck_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct sim_classic_reset *reset = reset_of(link);

    if (reset->call_count > 0 || now_ms < reset->step_ms)
        return;
    if (reset->has_failed) {
        reset->group_number++;
        reset->has_failed = false;
        reset->step = reset->hold_count = 0;
        reset->step_ms = now_ms + 4 * ROUND_PAUSE_MS;
        return;
    }
    if (reset->step == 0 && !begin_round(reset))
        return;
    if (reset->step == ARRAY_COUNT(stuck_steps)) {
        reset->step--;
        reset->step_ms = now_ms + HOLD_MS;
    }
    take_step(reset);
}

/* The next round begins, with a new group. */
static void end_round(struct sim_classic_link *link)
{
    reset_of(link)->has_failed = true;
}

static void on_stuck_request(struct sim_classic_link *link, const struct classic_answer *request)
{
    const struct sim_classic_reset *reset = reset_of(link);
    char group[24], named[256], table[128];

    name_group(reset, group);
    if (request->code != RESET_REQUEST ||
        strcmp(classic_field(request, "group", named), group) != 0)
        return;
    (void)text_format(table, sizeof(table), "\"queueId\":%u,\"topic\":\"%s\"}:%" PRIu64 "}}",
        reset->queue, link->ledger->topic, reset->end);
    if (reset->step == 0 || step_at(reset, reset->step - 1)->action == COMMIT ||
        step_at(reset, reset->step - 1)->action == PULL || !classic_has(request, table))
        sim_classic_ledger_fail(link->ledger, "%s is told of a reset that nobody has made", group);
    end_round(link);
}

void sim_classic_reset_start(struct sim_classic_reset *reset, struct sim_classic_ledger *ledger,
    uint32_t number, bool is_stuck)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };
    static const struct sim_classic_handlers stuck_handlers = {
        .on_tick = on_stuck_tick, .on_request = on_stuck_request, .on_close = end_round
    };

    reset->is_stuck = is_stuck;
    sim_classic_link_start(&reset->link, ledger, number, is_stuck ? &stuck_handlers : &handlers);
}
