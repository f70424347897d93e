/* See upgrade.h. */
#include "meta/upgrade.h"

#include "base/text.h"

const char *upgrade_check(const char *finalize)
{
    return strcmp(finalize, "manual") == 0 || strcmp(finalize, "auto") == 0
               ? NULL
               : "--finalize: must be manual or auto";
}

void upgrade_start(struct upgrade *upgrade)
{
    upgrade->is_leading = true;
    upgrade->said_format = store_format(upgrade->store);
}

void upgrade_stop(struct upgrade *upgrade)
{
    upgrade->is_leading = false;
    upgrade->common_format = upgrade->newest_format = 0;
}

static bool is_away(const struct lease_node *node)
{
    return node->state == META_NODE_LOST || node->is_reported;
}

/* A compute node that is lost holds nothing, and may never come back. */
static bool counts(const struct lease_node *node)
{
    return node->state != META_NODE_REMOVED && (node->role != META_ROLE_COMPUTE || !is_away(node));
}

static void measure(struct upgrade *upgrade)
{
    const struct lease *lease = upgrade->lease;
    uint32_t common = lease_format(lease, FORMAT_READ(upgrade->env));

    if (common != upgrade->common_format)
        upgrade->since_ns = env_now_ns(upgrade->env);
    upgrade->common_format = common;
    upgrade->newest_format = FORMAT_READ(upgrade->env);
    for (uint32_t i = 0; i < lease->count; i++) {
        if (counts(&lease->nodes[i]))
            upgrade->newest_format = u64_max(upgrade->newest_format, lease->nodes[i].format);
    }
}

static bool is_steady(const struct upgrade *upgrade)
{
    return env_now_ns(upgrade->env) >= upgrade->since_ns + upgrade->steady_ns;
}

bool upgrade_look(struct upgrade *upgrade, struct meta_command *out)
{
    measure(upgrade);
    uint32_t format = (uint32_t)upgrade->common_format;

    if (!upgrade->is_auto && !BUG(upgrade->env, finalize_not_awaited))
        format = (uint32_t)u64_min(format, FORMAT_FINALIZED - 1);
    if (format <= store_format(upgrade->store) || !is_steady(upgrade))
        return false;
    *out = (struct meta_command){
        .type = format < FORMAT_FINALIZED ? META_CLUSTER_RAISE : META_CLUSTER_FINALIZE,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .format = format } },
    };
    return true;
}

/* Why lease_format() is below `format`. If no node that counts is the reason, all compute nodes are
 * lost. A sole voter renews nothing, so the lease does not know its format. */
static const struct lease_node *holder_of(const struct lease *lease, uint32_t format)
{
    const struct lease_node *lost = NULL;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->role == META_ROLE_META && lease_voter_count(lease) <= 1)
            continue;
        if (counts(node) && (is_away(node) || node->format < format))
            return node;
        if (!counts(node) && node->state != META_NODE_REMOVED)
            lost = node;
    }
    return lost;
}

static MUST_USE enum status refuse(
    struct upgrade *upgrade, uint32_t format, struct command_scratch *scratch)
{
    const struct lease_node *node =
        FORMAT_READ(upgrade->env) < format ? NULL : holder_of(upgrade->lease, format);
    struct meta_row row = { .node = { .name = BYTES_LITERAL("the metadata leader") } };

    if (node != NULL)
        TRY(store_node(upgrade->store, store_scratch(upgrade->store), node->uuid, &row));
    if (node != NULL && is_away(node))
        (void)text_format(scratch->why, sizeof(scratch->why),
            "%.*s is away, so its version is unknown: start it with the new version%s",
            (int)row.node.name.size_bytes, (const char *)row.node.name.base,
            node->role == META_ROLE_COMPUTE ? "" : ", or remove it");
    else
        (void)text_format(scratch->why, sizeof(scratch->why),
            "%.*s does not read format %u: restart it with the new version first",
            (int)row.node.name.size_bytes, (const char *)row.node.name.base, format);
    return STATUS_CONFLICT;
}

enum status upgrade_prepare(struct upgrade *upgrade, struct meta_command *command,
    struct command_scratch *scratch, const char **why)
{
    *why = NULL;
    if (!upgrade->is_leading)
        return STATUS_NOT_LEADER;
    measure(upgrade);
    uint32_t format = command->row.cluster.format != 0 ? command->row.cluster.format
                                                       : (uint32_t)upgrade->newest_format;
    bool is_unchecked = BUG(upgrade->env, finalize_ignores_nodes);

    format = u32_max(u32_max(format, FORMAT_FINALIZED), store_format(upgrade->store));
    command->row.cluster = (struct meta_cluster){ .format = format };
    if (format == store_format(upgrade->store))
        return STATUS_OK; /* it will be "unchanged" */
    *why = scratch->why;
    scratch->why[0] = 0;
    if (upgrade->common_format < format && !is_unchecked)
        return refuse(upgrade, format, scratch);
    if (is_steady(upgrade))
        return STATUS_OK;
    *why = "a node or the leader has only just started: try again in a few seconds";
    return STATUS_AGAIN;
}

void upgrade_on_decided(
    struct upgrade *upgrade, const struct meta_command *command, enum status status)
{
    if (status != STATUS_OK ||
        (command->type != META_CLUSTER_RAISE && command->type != META_CLUSTER_FINALIZE) ||
        command->row.cluster.format <= upgrade->said_format)
        return;
    LOG_EVENT(upgrade->env, LOG_INFO, "cluster.format", "from=%u to=%u", upgrade->said_format,
        command->row.cluster.format);
    upgrade->said_format = command->row.cluster.format;
}
