/* See api_json.h. */
#include "meta/console/api_json.h"

#include <inttypes.h>

#include "net/proto/delay_levels.h"
#include "base/text.h"

#define REASON_BYTES 256

void api_json_put_time(struct json_value *object, const char *key, uint64_t time_ms)
{
    char text[TEXT_TIME_BYTES];

    text_time(time_ms, text);
    json_put_text(object, key, text);
}

void api_json_put_id(struct json_value *object, const char *key, uint64_t id)
{
    char text[24];

    (void)text_format(text, sizeof(text), "%" PRIu64, id);
    json_put_text(object, key, text);
}

/* Some entries of a history only say what was aimed at: then `is_applied` is false. */
static struct json_value *change_json(
    const struct capacity_change *change, const char *reason, bool is_applied)
{
    struct json_value *object = json_make_object();

    api_json_put_time(object, "at", change->at_ms);
    json_put_u64(object, "from", change->from);
    json_put_u64(object, "to", change->to);
    json_put_text(object, "reason", reason);
    json_put_bool(object, "applied", is_applied);
    return object;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

const char *api_json_word(const char *const *words, size_t count, unsigned value)
{
    return value < count && words[value] != NULL ? words[value] : "unknown";
}

const char *api_json_role(const struct meta_node *node)
{
    const char *const roles[] = { NULL, "meta", "storage", "compute" };

    return api_json_word(roles, ARRAY_COUNT(roles), node->role);
}

void api_json_put_state(struct json_value *object, const struct meta_node *node, const char *word)
{
    const char *const states[] = { NULL, "joining", "serving", "draining", "lost", "removed" };
    const char *const of_surplus[] = { NULL, "joining", "serving", API_JSON_FORWARDING, "stopped",
        "removed" };

    if (word == NULL)
        word = api_json_word(node->surplus != META_SURPLUS_NONE ? of_surplus : states,
            ARRAY_COUNT(states), node->state);
    json_put_text(object, "state", word);
    json_put_bool(object, "forwarding", strcmp(word, API_JSON_FORWARDING) == 0);
}

bool api_json_is_running(const struct meta_node *node)
{
    return node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING;
}

bool api_json_is_serving(const struct meta_node *node)
{
    return node->role == META_ROLE_COMPUTE && node->state == META_NODE_ACTIVE &&
           node->mark == META_MARK_NONE;
}

struct json_value *api_json_pool(const struct meta_cluster *cluster, uint32_t serving_count)
{
    struct json_value *object = json_make_object();

    json_put_text(
        object, "provisioner", pool_provisioner_name((enum pool_provisioner)cluster->provisioner));
    json_put_u64(object, "nodes", serving_count);
    json_put_u64(object, "wanted", meta_cluster_nodes_wanted(cluster));
    json_put_u64(object, "maxNodes", meta_cluster_nodes_max(cluster));
    json_put_text(
        object, "decidedBy", pool_resource_name((enum pool_resource)cluster->nodes_resource));
    return object;
}

struct json_value *api_json_pool_history(const struct meta_cluster *cluster)
{
    struct json_value *history = json_make_array();
    struct reader in = { cluster->node_history };
    struct capacity_change change;
    char reason[REASON_BYTES];

    while (capacity_change_decode(&in, &change) == STATUS_OK) {
        pool_change_text(&change, reason, sizeof(reason));
        json_append(history, change_json(&change, reason, change.reason != POOL_LATE));
    }
    return history;
}

/* ---- instances ------------------------------------------------------------------------------- */

void api_json_put_wanted(struct json_value *object, const struct capacity *capacity)
{
    json_put_text(object, "mode", capacity_mode_name(capacity_mode(capacity)));
    json_put_text(object, "policy", capacity_policy_name(capacity_policy(capacity)));
    json_put_u64(object, "reserved", capacity->reserved);
    json_put_real(object, "ratio", capacity_ratio(capacity) / 1000.0);
    json_put_u64(object, "maxTps", capacity->max_tps);
}

void api_json_put_classic(struct json_value *object, const struct meta_instance *instance)
{
    json_put_bytes(object, "brokerName", meta_instance_broker_name(instance));
    json_put_bool(object, "autoCreateTopics", instance->auto_create_topics);
    if (instance->spare_broker == META_SPARE_UNSET)
        json_put_text(object, "spareBroker", NULL);
    else
        json_put_bool(object, "spareBroker", instance->spare_broker == META_SPARE_ON);
    json_put_bytes(object, "delayLevels",
        instance->delay_levels.size_bytes > 0 ? instance->delay_levels
                                              : BYTES_LITERAL(DELAY_LEVELS_DEFAULT));
    json_put_u64(object, "maxPullMessages", meta_instance_pull_messages(instance));
    json_put_bool(object, "openRoutes", instance->open_routes == META_SWITCH_ON);
    json_put_bool(object, "autoQueues", instance->auto_queues == META_SWITCH_ON);
}

struct json_value *api_json_change(const struct capacity_change *change)
{
    char reason[REASON_BYTES];

    capacity_change_text(change, reason, sizeof(reason));
    return change_json(change, reason,
        change->reason != CAPACITY_OUT_BEGUN && change->reason != CAPACITY_STOP_PROVISIONER &&
            change->reason != CAPACITY_STOP_MAX_COMPUTE && change->reason != CAPACITY_STOP_SHARDS);
}

static const char *state_name(const struct capacity *capacity)
{
    if (capacity->target == 0)
        return "steady";
    return capacity->target > capacity->threshold ? "scaling-out" : "scaling-in";
}

/* Why no nodes come for a scale-out that is due; NULL: nothing stops one. */
static const char *stopped_by(const struct capacity *capacity)
{
    switch (capacity->stopped_by) {
    case CAPACITY_STOP_PROVISIONER:
        return "provisioner";
    case CAPACITY_STOP_MAX_COMPUTE:
        return "max-compute";
    case CAPACITY_STOP_SHARDS:
        return "maxNodes";
    default:
        return NULL;
    }
}

struct json_value *api_json_capacity(const struct meta_instance *instance, uint32_t node_count)
{
    const struct capacity *capacity = &instance->capacity;
    struct json_value *object = json_make_object(), *history = json_make_array();
    struct reader in = { instance->history };
    struct capacity_change change;
    char ready[TEXT_TIME_BYTES];

    text_time(capacity->ready_ms, ready);
    json_put_bytes(object, "instance", instance->name);
    api_json_put_wanted(object, capacity);
    json_put_u64(object, "lossless", capacity->lossless);
    json_put_u64(object, "maximum", capacity->maximum);
    json_put_u64(object, "current", capacity->threshold);
    json_put_u64(object, "sendTps", capacity_send_tps(capacity));
    json_put_u64(object, "receiveTps", capacity_receive_tps(capacity));
    json_put_u64(object, "target", capacity->target != 0 ? capacity->target : capacity->threshold);
    json_put_text(object, "state", state_name(capacity));
    json_put_text(object, "readyAt", capacity->target != 0 ? ready : NULL);
    json_put_text(object, "stoppedBy", stopped_by(capacity));
    json_put_u64(object, "nodes", node_count);
    json_put_u64(object, "maxNodes", instance->shard_count);
    while (capacity_change_decode(&in, &change) == STATUS_OK)
        json_append(history, api_json_change(&change));
    json_put(object, "history", history);
    return object;
}

struct json_value *api_json_usage(const struct meta_instance *instance)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "instance", instance->name);
    api_json_put_wanted(object, &instance->capacity);
    json_put_u64(object, "unitBytes", capacity_unit_bytes(&instance->capacity));
    return object;
}

static void second_add(struct json_value *array, const struct quota_second *second)
{
    struct json_value *object = json_make_object();

    api_json_put_time(object, "at", second->second * 1000);
    json_put_u64(object, "sent", second->sent);
    json_put_u64(object, "received", second->received);
    json_put_u64(object, "throttledSent", second->throttled_sent);
    json_put_u64(object, "throttledReceived", second->throttled_received);
    json_put_u64(object, "overSent", second->over_sent);
    json_put_u64(object, "overReceived", second->over_received);
    json_append(array, object);
}

struct json_value *api_json_seconds(const struct quota_usage *usage, uint64_t count)
{
    uint64_t known = usage->end_second - u64_min(usage->first_second, usage->end_second);
    struct json_value *array = json_make_array();
    uint32_t next = 0;

    for (uint64_t second = usage->end_second - u64_min(known, count); second < usage->end_second;
        second++) {
        const struct quota_second idle = { .second = second };

        while (next < usage->second_count && usage->seconds[next].second < second)
            next++;
        bool has_traffic = next < usage->second_count && usage->seconds[next].second == second;
        second_add(array, has_traffic ? &usage->seconds[next] : &idle);
    }
    return array;
}

/* ---- bills ----------------------------------------------------------------------------------- */

struct json_value *api_json_line(const struct rate_line *line)
{
    struct json_value *entry = json_make_object();

    json_put_text(entry, "item", rate_kind(line->item)->name);
    json_put_u64(entry, "quantity", line->quantity);
    json_put_text(entry, "unit", rate_kind(line->item)->unit);
    json_put_u64(entry, "unitPrice", line->price);
    json_put_u64(entry, "per", rate_kind(line->item)->per);
    json_put_u64(entry, "amount", line->amount);
    return entry;
}

struct json_value *api_json_bill(const struct ledger_account *account,
    const struct ledger_hour *hour, const struct rate_bill *bill, bool is_closed,
    uint32_t silent_count)
{
    struct json_value *object = json_make_object(), *lines = json_make_array();
    struct json_value *usage = json_make_object();
    char currency[4];

    rate_currency(&hour->prices, currency);
    for (uint32_t i = 0; i < bill->line_count; i++) {
        struct json_value *line = api_json_line(&bill->lines[i]);

        api_json_put_time(line, "from", hour->head.start_ms);
        api_json_put_time(line, "to", hour->head.end_ms);
        json_append(lines, line);
    }
    json_put_u64(usage, "sent", bill->usage.sent);
    json_put_u64(usage, "received", bill->usage.delivered);
    json_put_u64(usage, "peakTps", bill->usage.peak);
    json_put_bytes(object, "instance", account->name);
    api_json_put_time(object, "hour", hour->head.start_ms);
    json_put(object, "lines", lines);
    json_put_u64(object, "total", rate_total(bill));
    json_put_text(object, "currency", currency);
    json_put_bool(object, "closed", is_closed);
    json_put_bool(object, "examplePrices", hour->prices.head.is_example != 0);
    json_put_u64(object, "silentShards", silent_count);
    json_put(object, "usage", usage);
    return object;
}
