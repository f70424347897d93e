/* See sim_classic_route.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_route.h"

#include "base/checksum.h"

#define ASK_PAUSE_MS 200u
#define QUEUES_KEY   "\"queueDatas\"" /* the last part of a route */

static void on_route(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_route *route = CONTAINER_OF(link, struct sim_classic_route, link);

    if (answer->code != 0)
        return;
    const uint8_t *key = (const uint8_t *)memmem(
        answer->body.base, answer->body.size_bytes, QUEUES_KEY, sizeof(QUEUES_KEY) - 1);
    if (key == NULL) {
        sim_classic_ledger_fail(link->ledger, "a route has no queues");
        return;
    }
    struct bytes queues = bytes_after(answer->body, (size_t)(key - answer->body.base));
    if (route->queues_hash == 0)
        route->queues_hash = checksum_xxh3(queues);
    if (checksum_xxh3(queues) != route->queues_hash)
        sim_classic_ledger_fail(link->ledger, "a producer's list of queues has changed to %.*s",
            (int)queues.size_bytes, (const char *)queues.base);
}

static void on_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct sim_classic_route *route = CONTAINER_OF(link, struct sim_classic_route, link);

    if (now_ms < route->ask_ms)
        return;
    route->ask_ms = now_ms + ASK_PAUSE_MS;
    sim_classic_link_call(link,
        (struct classic_request){ .code = 105, .fields = { "topic", link->ledger->topic } },
        (struct sim_classic_call){ .done = on_route });
}

void sim_classic_route_start(
    struct sim_classic_route *route, struct sim_classic_ledger *ledger, uint32_t number)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };

    sim_classic_link_start(&route->link, ledger, number, &handlers);
}
