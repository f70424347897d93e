/* See sim_classic_route.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_route.h"

#include "base/checksum.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "net/json.h"

#define ASK_PAUSE_MS 200u
#define QUEUES_KEY   "\"queueDatas\"" /* the last part of a route */

static void learn_queues(
    struct sim_classic_ledger *ledger, const struct json_value *broker, bool is_retry)
{
    const struct sim_grow_model *growth = ledger->op->growth;
    uint32_t *known = is_retry ? &ledger->shard_count : &ledger->queue_count;
    uint64_t read_count = json_get_u64(broker, "readQueueNums", 0);
    uint64_t write_count = json_get_u64(broker, "writeQueueNums", 0);
    uint64_t least = *known, most = *known;

    if (growth != NULL) {
        least = is_retry ? growth->initial_shard_count : ledger->world->options.queues;
        most = SIM_CLASSIC_QUEUES_MAX;
    }
    if (read_count < least || read_count > most) {
        sim_classic_ledger_fail(ledger, "a route has %u queues to read", (uint32_t)read_count);
        return;
    }
    *known = u32_max(*known, (uint32_t)read_count);
    if (growth == NULL || is_retry)
        return;
    if (write_count < least ||
        write_count > u64_min(read_count, sim_grow_model_classic_max(growth, 0)))
        sim_classic_ledger_fail(
            ledger, "a producer is offered %u queues without consent", (uint32_t)write_count);
    else
        ledger->write_count = u32_max(ledger->write_count, (uint32_t)write_count);
}

uint32_t sim_classic_route_learn(
    struct sim_classic_ledger *ledger, const struct classic_answer *answer, bool is_retry)
{
    struct json_value *route;
    char error[JSON_ERROR_BYTES];

    if (json_parse(answer->body, &route, error) != STATUS_OK) {
        sim_classic_ledger_fail(ledger, "a route is malformed: %s", error);
        return 0;
    }
    const struct json_value *brokers = json_get(route, "queueDatas");
    if (json_count(brokers) == 0)
        sim_classic_ledger_fail(ledger, "a route has no queues");
    for (size_t i = 0; i < json_count(brokers); i++)
        learn_queues(ledger, json_at(brokers, i), is_retry);
    json_release(route);
    return is_retry ? ledger->shard_count : ledger->queue_count;
}

static void on_route(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_route *route = CONTAINER_OF(link, struct sim_classic_route, link);

    if (answer->code != 0)
        return;
    if (link->ledger->op->growth != NULL) {
        (void)sim_classic_route_learn(link->ledger, answer, false);
        return;
    }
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
