/* See access_tenant.h. A topic never loses queues, and fewer write queues only drain the others. So
 * the numbers of queues have no line in the table. */
#include "net/proto/access_tenant.h"

#include "base/assert.h"

/* ---- caps ------------------------------------------------------------------------------------ */

struct access_tenant_cap access_tenant_cap_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_TOPIC)
        return (struct access_tenant_cap){ row->topic.max_send_tps, row->topic.cap_ceiling };
    ASSERT(row->table == META_TABLE_GROUP);
    return (struct access_tenant_cap){ row->group.max_receive_tps, row->group.cap_ceiling };
}

void access_tenant_cap_put(struct meta_row *row, struct access_tenant_cap cap)
{
    bool is_topic = row->table == META_TABLE_TOPIC;

    ASSERT(is_topic || row->table == META_TABLE_GROUP);
    *(is_topic ? &row->topic.max_send_tps : &row->group.max_receive_tps) = cap.tps;
    *(is_topic ? &row->topic.cap_ceiling : &row->group.cap_ceiling) = cap.ceiling;
}

uint32_t access_tenant_operator_tps(struct access_tenant_cap cap)
{
    if (cap.ceiling == 0)
        return cap.tps;
    return cap.ceiling == CAPACITY_TPS_NONE ? 0 : cap.ceiling;
}

struct access_tenant_cap access_tenant_cap_set(struct access_tenant_cap cap, uint32_t wanted_tps)
{
    uint32_t operator_tps = access_tenant_operator_tps(cap);

    if (wanted_tps == 0 || (operator_tps != 0 && wanted_tps >= operator_tps))
        return (struct access_tenant_cap){ operator_tps, 0 };
    return (struct access_tenant_cap){ wanted_tps,
        operator_tps != 0 ? operator_tps : CAPACITY_TPS_NONE };
}

bool access_tenant_cap_is_valid(struct access_tenant_cap cap)
{
    return cap.ceiling == 0 ||
           (cap.tps != 0 && cap.tps < cap.ceiling &&
               (cap.ceiling <= CAPACITY_TPS_MAX || cap.ceiling == CAPACITY_TPS_NONE));
}

/* ---- the table ------------------------------------------------------------------------------- */

struct change {
    const struct access_tenant_settings *stored;
    struct access_tenant_settings wanted; /* as the command asks for them */
    bool is_deletion;
};

/* A duration of 0 has no end. */
static bool is_shorter(uint64_t wanted_ms, uint64_t stored_ms)
{
    return wanted_ms != 0 && (stored_ms == 0 || wanted_ms < stored_ms);
}

static bool lifts_cap(const struct change *change)
{
    struct access_tenant_cap cap = change->stored->cap;
    uint32_t operator_tps = access_tenant_operator_tps(cap);

    if (operator_tps == 0)
        return false;
    return change->wanted.cap.tps == 0 ? cap.ceiling == 0 : change->wanted.cap.tps > operator_tps;
}

/* From FORMAT_TENANTS on, the operator's cap outlives a deletion by a tenant. */
static bool deletes_cap(const struct change *change)
{
    return change->is_deletion && change->stored->cap.tps != 0 &&
           change->stored->format < FORMAT_TENANTS;
}

/* A first retention counts even if it is the instance's, because that may be raised later. */
static bool shortens_retention(const struct change *change)
{
    const struct access_tenant_settings *stored = change->stored;

    if (change->wanted.retention_ms == 0)
        return stored->instance_retention_ms < stored->retention_ms;
    return is_shorter(change->wanted.retention_ms, stored->retention_ms);
}

static bool shortens_lite_ttl(const struct change *change)
{
    return is_shorter(change->wanted.lite_ttl_ms, change->stored->lite_ttl_ms);
}

/* The state machine stores these clauses in its answers, so they are part of the format. */
static const struct {
    bool (*applies)(const struct change *change);
    enum access_tenant_need need;
    const char *why;
} table[] = {
    { lifts_cap, ACCESS_TENANT_NEEDS_OPERATOR,
        "only an operator may raise or remove an operator's cap" },
    { deletes_cap, ACCESS_TENANT_NEEDS_OPERATOR,
        "only an operator may delete a topic or a group with a cap until the cluster's upgrade is "
        "finalized" },
    { shortens_retention, ACCESS_TENANT_NEEDS_DELETE,
        "a shorter retention removes messages, so it needs the right delete" },
    { shortens_lite_ttl, ACCESS_TENANT_NEEDS_DELETE,
        "a shorter TTL of lite topics removes messages, so it needs the right delete" },
};

/* In an update of a topic, 0 keeps a setting, and `none` turns it off. */
static uint64_t updated(uint64_t stored, uint64_t asked, uint64_t none)
{
    if (asked == 0)
        return stored;
    return asked == none ? 0 : asked;
}

unsigned access_tenant_needs(const struct access_tenant_settings *stored,
    const struct meta_command *command, const char **why)
{
    const struct meta_topic *topic = &command->row.topic;
    enum meta_command_type type = command->type;
    bool updates_topic = type == META_TOPIC_UPDATE || type == META_TOPIC_ENSURE;
    struct change change = { stored, *stored,
        type == META_TOPIC_DELETE || type == META_TOPIC_DROP || type == META_GROUP_DELETE ||
            type == META_GROUP_DROP };
    unsigned needs = 0;

    if (!updates_topic && type != META_GROUP_UPDATE && !change.is_deletion)
        return 0;
    if (updates_topic) {
        change.wanted.retention_ms =
            updated(stored->retention_ms, topic->retention_ms, META_RETENTION_NONE);
        change.wanted.lite_ttl_ms =
            updated(stored->lite_ttl_ms, topic->lite_ttl_ms, META_LITE_TTL_NONE);
    }
    if (type == META_TOPIC_UPDATE) /* The classic protocol has no caps, so ENSURE keeps them. */
        change.wanted.cap.tps =
            (uint32_t)updated(stored->cap.tps, topic->max_send_tps, CAPACITY_TPS_NONE);
    else if (type == META_GROUP_UPDATE)
        change.wanted.cap.tps = command->row.group.max_receive_tps;
    for (unsigned i = 0; i < ARRAY_COUNT(table); i++) {
        if (!table[i].applies(&change))
            continue;
        if (needs == 0)
            *why = table[i].why;
        needs |= table[i].need;
    }
    return needs;
}

struct access_tenant_settings access_tenant_settings_of(
    const struct meta_row *row, const struct meta_instance *instance, uint32_t format)
{
    bool is_topic = row->table == META_TABLE_TOPIC;

    return (struct access_tenant_settings){ .format = format,
        .instance_retention_ms = instance->retention_ms,
        .retention_ms = is_topic ? row->topic.retention_ms : 0,
        .lite_ttl_ms = is_topic ? row->topic.lite_ttl_ms : 0,
        .cap = access_tenant_cap_of(row) };
}
