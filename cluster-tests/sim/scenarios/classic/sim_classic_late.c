/* See sim_classic_late.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_late.h"

#include <inttypes.h>

#define NS_PER_MS      UINT64_C(1000000)
#define AWAY_MS        7200000u
#define LOOK_MS        50u
#define VISIT_MS_MAX   60000u
#define QUERY_REQUEST  14
#define COMMIT_REQUEST 15
#define NO_OFFSET      22

/* One request for each queue. */
struct visit {
    struct sim_classic_link link;
    int code;
    uint32_t queue;
    bool is_busy;
};

static void on_answer(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct visit *visit = CONTAINER_OF(link, struct visit, link);

    visit->is_busy = false;
    if (answer->code != 0 && answer->code != NO_OFFSET)
        return;
    if (call->code == QUERY_REQUEST) {
        uint64_t start = answer->code == 0 ? sim_classic_link_field(link, answer, "offset")
                                           : link->ledger->ends[visit->queue];

        if (start != 0)
            sim_classic_ledger_fail(link->ledger,
                "a group that returns late skips %" PRIu64 " messages of queue %u", start,
                visit->queue);
    }
    visit->queue++;
}

static void on_tick(struct sim_classic_link *link, UNUSED uint64_t now_ms)
{
    struct visit *visit = CONTAINER_OF(link, struct visit, link);
    const struct sim_classic_number queue = sim_classic_link_text(visit->queue);
    const struct classic_request request = { .code = visit->code,
        .fields = { "commitOffset", "0", "consumerGroup", "late", "queueId", queue.text, "topic",
            link->ledger->topic } };

    if (visit->is_busy || visit->queue == link->ledger->queue_count)
        return;
    visit->is_busy = true;
    sim_classic_link_call(link, request, (struct sim_classic_call){ .done = on_answer });
}

static void visit_queues(struct sim_classic_ledger *ledger, uint32_t number, int code)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };
    struct sim_world *world = ledger->world;
    struct visit visit = { .code = code };

    sim_classic_link_start(&visit.link, ledger, number, &handlers);
    for (uint64_t ms = 0; ms < VISIT_MS_MAX && visit.queue < ledger->queue_count; ms += LOOK_MS)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + LOOK_MS * NS_PER_MS);
    sim_classic_link_stop(&visit.link);
    if (visit.queue < ledger->queue_count)
        sim_classic_ledger_fail(
            ledger, "request %d of the late group keeps failing for queue %u", code, visit.queue);
}

void sim_classic_late_leave(struct sim_classic_ledger *ledger, uint32_t number)
{
    visit_queues(ledger, number, COMMIT_REQUEST);
}

void sim_classic_late_return(struct sim_classic_ledger *ledger, uint32_t number)
{
    struct sim_world *world = ledger->world;
    uint64_t back_ns = env_sim_now_ns(world->sim) + AWAY_MS * NS_PER_MS;

    for (uint32_t i = 0; i < world->count; i++) {
        sim_world_stop(&world->nodes[i], true);
        world->nodes[i].restart_ns = back_ns + LOOK_MS * NS_PER_MS;
    }
    env_sim_node_pause(world->operator_machine, back_ns);
    env_sim_run_until(world->sim, back_ns);
    visit_queues(ledger, number, QUERY_REQUEST);
}
