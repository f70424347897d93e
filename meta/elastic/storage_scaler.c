/* See storage_scaler.h. */
#include "meta/elastic/storage_scaler.h"

#include "meta/meta_config.h"

struct reading {
    const struct storage_scaler *scaler;
    struct storage_growth_facts facts;
};

static bool node_visit(void *context, const struct meta_row *row)
{
    struct reading *reading = (struct reading *)context;
    const struct meta_node *member = &row->node;
    struct storage_growth_node node = { .is_leaving = meta_node_is_leaving(member),
        .is_refusing = member->state == META_NODE_DRAINING };

    if (member->role != META_ROLE_STORAGE || member->state == META_NODE_REMOVED)
        return true;
    node.is_there =
        member->state != META_NODE_LOST && member->state != META_NODE_JOINING &&
        space_of_node(reading->scaler->space, member->uuid, &node.used_bytes, &node.free_bytes);
    if (BUG(reading->scaler->reconcile->env, lost_storage_not_counted) && !node.is_there)
        return true;
    storage_growth_add_node(&reading->facts, &node);
    return true;
}

/* The limit of an instance or a shard is no reason to add disks. */
static bool will_fill(const struct forecast *forecast)
{
    for (uint32_t i = 0; i < forecast->alarm_count; i++) {
        if (forecast->alarms[i].kind == FORECAST_DISKS)
            return true;
    }
    return false;
}

static void tell_request(struct storage_scaler *scaler, uint32_t member_count)
{
    const char *reason = storage_growth_need_text(scaler->plan.need);

    scaler->request_count++;
    LOG_EVENT(scaler->reconcile->env, LOG_INFO, "storage.scaled", "from=%u to=%u reason=\"%s\"",
        member_count, scaler->plan.wanted_count, reason);
    events_service_storage_scaled(scaler->events, member_count, scaler->plan.wanted_count, reason);
}

static void decide(struct storage_scaler *scaler)
{
    const struct meta_config *config = scaler->config;
    struct env *env = scaler->reconcile->env;
    const struct storage_growth_rules rules = { .max_count = (uint32_t)config->max_storage,
        .zone_count = (uint32_t)config->storage_zones,
        .interval_ms = config->forecast_interval_ms,
        .start_ms = config->node_start_ms };
    struct reading reading = { scaler, { .will_fill = will_fill(space_forecast(scaler->space)) } };

    if (store_all(scaler->reconcile->store, META_TABLE_NODE, node_visit, &reading) != STATUS_OK)
        return; /* The next look tries again. */
    if (BUG(env, storage_forecast_trusted) && reading.facts.will_fill)
        reading.facts.free_bytes = u64_min(reading.facts.free_bytes, reading.facts.used_bytes);
    if (BUG(env, late_storage_counted))
        reading.facts.member_count = u32_max(reading.facts.member_count, scaler->plan.wanted_count);
    if (storage_growth_look(&scaler->plan, &rules, &reading.facts, env_now_ms(env)))
        tell_request(scaler, reading.facts.member_count);
}

void storage_scaler_look(struct storage_scaler *scaler)
{
    uint64_t term = reconcile_term(scaler->reconcile);

    if (term != scaler->term)
        scaler->plan = (struct storage_growth){ 0 };
    scaler->term = term;
    scaler->max_count = term != 0 ? scaler->config->max_storage : 0;
    if (scaler->max_count != 0 && space_is_known(scaler->space))
        decide(scaler);
    scaler->wanted_count = scaler->plan.wanted_count;
    scaler->is_limited = scaler->plan.stop == STORAGE_GROWTH_AT_LIMIT;
    scaler->is_late = scaler->plan.stop == STORAGE_GROWTH_LATE;
    scaler->is_waiting = scaler->plan.stop == STORAGE_GROWTH_WAITS;
}

enum status storage_scaler_on_call(struct storage_scaler *scaler, struct rpc_request *request)
{
    uint64_t term = reconcile_term(scaler->reconcile);
    uint8_t bytes[sizeof(uint32_t)];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (term == 0)
        return STATUS_NOT_LEADER;
    writer_u32_le(&out, term == scaler->term ? scaler->plan.wanted_count : 0);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    return STATUS_OK;
}
