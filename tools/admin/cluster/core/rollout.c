/* See rollout.h. */
#include "tools/admin/cluster/core/rollout.h"

#include "base/text.h"
#include "net/proto/process_name.h"

#define NAME(node)      (int)(node)->name.size_bytes, (const char *)(node)->name.base
#define SAY(text, ...)  (void)text_format(text, sizeof(text), __VA_ARGS__)
#define VERSION_NUMBERS 3

static uint64_t number_take(struct bytes *text)
{
    uint64_t number = 0;
    size_t at = 0;

    for (; at < text->size_bytes && text->base[at] >= '0' && text->base[at] <= '9'; at++)
        number = u64_min(number, UINT32_MAX) * 10 + (uint64_t)(text->base[at] - '0');
    if (text->size_bytes > 0)
        *text = bytes_after(*text, u64_min(at + 1, text->size_bytes));
    return number;
}

int rollout_version_compare(struct bytes a, struct bytes b)
{
    for (unsigned i = 0; i < VERSION_NUMBERS; i++) {
        uint64_t of_a = number_take(&a), of_b = number_take(&b);

        if (of_a != of_b)
            return of_a < of_b ? -1 : 1;
    }
    return 0;
}

bool rollout_counts(const struct meta_node *node)
{
    return node->state != META_NODE_REMOVED &&
           (node->role != META_ROLE_COMPUTE || node->state != META_NODE_LOST);
}

uint32_t rollout_format_of(const struct meta_node *node)
{
    if (node->format != 0)
        return node->format;
    return bytes_equal_text(node->version, TIDE_VERSION) ? FORMAT_LAST : FORMAT_FIRST;
}

/* NULL: that row is something else, or does not count. */
static const struct meta_node *node_at(const struct rollout_facts *facts, unsigned index)
{
    const struct meta_row *row = &facts->rows[index];

    return row->table == META_TABLE_NODE && rollout_counts(&row->node) ? &row->node : NULL;
}

static unsigned rank(const struct rollout_facts *facts, const struct meta_node *node)
{
    if (node->state == META_NODE_LOST)
        return 0;
    if (node->role != META_ROLE_META)
        return node->role == META_ROLE_STORAGE ? 1 : 2;
    return node->id != facts->leader_id ? 3 : 4;
}

static void survey(const struct rollout_facts *facts, struct rollout *out)
{
    const struct meta_node *node, *first = NULL;

    for (unsigned i = 0; i < facts->row_count; i++) {
        if (facts->rows[i].table == META_TABLE_CLUSTER)
            out->format = facts->rows[i].cluster.format;
        if ((node = node_at(facts, i)) == NULL)
            continue;
        first = first == NULL ? node : first;
        out->is_mixed |= !bytes_equal(first->version, node->version);
        out->newest_format = u32_max(out->newest_format, rollout_format_of(node));
        if (rollout_version_compare(node->version, out->version) > 0)
            out->version = node->version;
    }
    out->newest_format = u32_max(out->newest_format, out->format);
    for (unsigned i = 0; i < facts->row_count; i++) {
        if ((node = node_at(facts, i)) == NULL ||
            rollout_version_compare(node->version, out->version) >= 0)
            continue;
        if (out->node == NULL || rank(facts, node) < rank(facts, out->node) ||
            (rank(facts, node) == rank(facts, out->node) && node->id < out->node->id))
            out->node = node;
    }
}

/* As the leader decides it. */
static void find_refusal(const struct rollout_facts *facts, struct rollout *out)
{
    uint32_t format = u32_max(out->newest_format, FORMAT_FINALIZED);
    const struct meta_node *lost_compute = NULL;
    bool has_compute = false;

    for (unsigned i = 0; i < facts->row_count && out->format < format; i++) {
        const struct meta_node *node = &facts->rows[i].node;

        if (facts->rows[i].table != META_TABLE_NODE || node->state == META_NODE_REMOVED)
            continue;
        if (!rollout_counts(node)) {
            lost_compute = node;
        } else if (node->state == META_NODE_LOST) {
            SAY(out->refusal,
                "%.*s is down, so its version is unknown: start it with the new version, or remove "
                "it",
                NAME(node));
            return;
        } else if (rollout_format_of(node) < format) {
            SAY(out->refusal,
                "%.*s runs %.*s, which does not support format %u: restart it with the new version "
                "first",
                NAME(node), (int)node->version.size_bytes, (const char *)node->version.base,
                format);
            return;
        } else {
            has_compute |= node->role == META_ROLE_COMPUTE;
        }
    }
    if (lost_compute != NULL && !has_compute)
        SAY(out->refusal, "no compute node is running: start %.*s with the new version",
            NAME(lost_compute));
}

/* True: something has not come to rest since the last restart. */
static bool must_wait(const struct rollout_facts *facts, struct rollout *out)
{
    for (unsigned i = 0; i < facts->row_count && out->why[0] == 0; i++) {
        const struct meta_shard *shard = &facts->rows[i].shard;
        const struct meta_node *node = node_at(facts, i);

        if (facts->rows[i].table == META_TABLE_SHARD && !uuid_is_zero(shard->desired) &&
            !uuid_equal(shard->owner.node, shard->desired))
            SAY(out->why, "shards are moving");
        if (node == NULL || node == out->node)
            continue;
        if (node->state == META_NODE_LOST)
            SAY(out->why, "%.*s is down: start it first, or remove it", NAME(node));
        else if (node->state == META_NODE_JOINING)
            SAY(out->why, "%.*s does not serve yet", NAME(node));
        else if (node->role == META_ROLE_COMPUTE && node->state == META_NODE_DRAINING &&
                 node->surplus == META_SURPLUS_NONE)
            SAY(out->why, "%.*s is stopping", NAME(node));
        else if (node->id == facts->behind_id)
            SAY(out->why, "%.*s has not caught up with the others", NAME(node));
    }
    return out->why[0] != 0;
}

/* The processes of one unit restart together. */
static bool shares_unit(const struct meta_node *a, const struct meta_node *b)
{
    return a->role == META_ROLE_COMPUTE &&
           bytes_equal(process_name_first(a->name), process_name_first(b->name));
}

/* True: the others of its role cannot do without it. */
static bool pauses(const struct rollout_facts *facts, struct rollout *out)
{
    uint8_t role = out->node->role;
    unsigned other_count = 0, sibling_count = 0;

    for (unsigned i = 0; i < facts->row_count; i++) {
        const struct meta_node *node = node_at(facts, i);

        if (node == NULL || node == out->node || node->role != role ||
            (role == META_ROLE_COMPUTE && node->state != META_NODE_ACTIVE))
            continue;
        other_count++;
        sibling_count += shares_unit(node, out->node);
    }
    if (role == META_ROLE_META && other_count < 2)
        SAY(out->why, "the other voters are not a majority, so commands and failovers wait during "
                      "the restart");
    if (role == META_ROLE_COMPUTE && other_count == 0)
        SAY(out->why, "no other compute node is serving, so clients wait during the restart");
    if (sibling_count > 0 && sibling_count == other_count)
        SAY(out->why, "all serving compute nodes restart with it, so clients wait meanwhile");
    for (unsigned i = 0; role == META_ROLE_STORAGE && i < facts->row_count; i++) {
        const struct meta_instance *instance = &facts->rows[i].instance;

        if (facts->rows[i].table == META_TABLE_INSTANCE &&
            u64_min(instance->replicas, other_count + 1) <= instance->ack_quorum)
            SAY(out->why,
                "instance %.*s has no replica to spare, so its clients wait during the restart",
                NAME(instance));
    }
    return out->why[0] != 0;
}

void rollout_plan(const struct rollout_facts *facts, struct rollout *out)
{
    *out = (struct rollout){ .version = facts->version };
    survey(facts, out);
    find_refusal(facts, out);
    if (out->node == NULL && out->format == out->newest_format) {
        out->step = ROLLOUT_DONE;
    } else if (out->node == NULL) {
        out->step = out->refusal[0] == 0 ? ROLLOUT_FINALIZE : ROLLOUT_WAIT;
        SAY(out->why, "%s", out->refusal);
    } else if (out->node->state == META_NODE_LOST) {
        out->step = ROLLOUT_RESTART;
    } else if (must_wait(facts, out)) {
        out->step = ROLLOUT_WAIT;
    } else {
        out->step = pauses(facts, out) ? ROLLOUT_PAUSE : ROLLOUT_RESTART;
    }
}
