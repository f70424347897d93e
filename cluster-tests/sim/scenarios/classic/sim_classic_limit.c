/* See sim_classic_limit.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_limit.h"

#include "base/assert.h"
#include "net/proto/space.h"

#define FILL_TOPIC "ballast"
#define FILL_BYTES 15000u
#define FILL_COUNT (SPACE_LIMIT_BYTES_MIN / FILL_BYTES + 1)
#define FILL_CALLS 4u
#define AGAIN_MS   200u
#define QUOTA_TPS  600u /* the lowest ratio leaves 30 of them for sends */

static void command(
    struct sim_classic_limit *limit, const struct meta_row *row, enum meta_command_type type)
{
    if (sim_operator_command(limit->op, row, type) != STATUS_OK)
        sim_classic_ledger_fail(
            limit->ledger, "a limit could not be changed: %.200s", limit->op->text);
}

static void update(struct sim_classic_limit *limit, struct meta_instance wanted)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE, .instance = wanted };

    row.instance.name = BYTES_LITERAL("default");
    command(limit, &row, META_INSTANCE_UPDATE);
}

static void on_row(const struct meta_row *row, void *context)
{
    struct sim_classic_limit *limit = (struct sim_classic_limit *)context;

    if (row->table == META_TABLE_INSTANCE && row->instance.id.value == limit->op->judged)
        limit->is_full = row->instance.is_full;
}

static void on_sent(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_limit *limit = CONTAINER_OF(link, struct sim_classic_limit, link);

    limit->call_count--;
    if (answer->code == 0)
        return;
    limit->sent_count--;
    limit->fill_ms = sim_world_now_ms(link->ledger->world) + AGAIN_MS;
}

/* The bodies are random, so that compression does not shrink them. */
static void on_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct sim_classic_limit *limit = CONTAINER_OF(link, struct sim_classic_limit, link);
    uint8_t body[FILL_BYTES];

    if (now_ms < limit->fill_ms || limit->is_full)
        return;
    while (limit->sent_count < FILL_COUNT && limit->call_count < FILL_CALLS) {
        prng_fill(&link->prng, body, sizeof(body));
        const struct classic_request request = { .code = 310,
            .fields = { "a", "filler", "b", FILL_TOPIC, "e", "0" },
            .body = (const char *)body,
            .body_bytes = sizeof(body) };
        limit->sent_count++;
        limit->call_count++;
        sim_classic_link_call(link, request, (struct sim_classic_call){ .done = on_sent });
    }
}

void sim_classic_limit_start(struct sim_classic_limit *limit, struct sim_operator *op,
    struct sim_classic_ledger *ledger, uint32_t number)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };
    const struct sim_options *options = &op->world->options;
    const struct capacity quota = {
        .mode = CAPACITY_CUMULATIVE, .ratio = CAPACITY_RATIO_MIN, .max_tps = QUOTA_TPS
    };
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = BYTES_LITERAL(FILL_TOPIC),
            .type = META_TOPIC_NORMAL,
            .queue_count = 1 } };

    limit->op = op;
    limit->ledger = ledger;
    limit->fills = options->classic_full != 0;
    if (options->classic_quota != 0)
        update(limit, (struct meta_instance){ .capacity = quota });
    if (!limit->fills)
        return;
    command(limit, &topic, META_TOPIC_CREATE);
    update(limit, (struct meta_instance){ .max_storage_bytes = SPACE_LIMIT_BYTES_MIN });
    ASSERT(op->observer == NULL);
    op->observer = on_row;
    op->observer_context = limit;
    sim_classic_link_start(&limit->link, ledger, number, &handlers);
    limit->fill_ms =
        sim_world_now_ms(op->world) + options->seconds * prng_between(&limit->link.prng, 300, 600);
}

void sim_classic_limit_lift(struct sim_classic_limit *limit)
{
    limit->fill_ms = UINT64_MAX;
    if (limit->fills || limit->op->world->options.classic_quota != 0)
        update(
            limit, (struct meta_instance){ .max_storage_bytes = SPACE_LIMIT_DEFAULT,
                       .capacity = { .mode = CAPACITY_UNLIMITED, .max_tps = CAPACITY_TPS_NONE } });
}

void sim_classic_limit_stop(struct sim_classic_limit *limit)
{
    if (!limit->fills)
        return;
    sim_classic_link_stop(&limit->link);
    limit->op->observer = NULL;
}
