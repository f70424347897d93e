/* See successors.h. */
#include "meta/replicas/successors.h"

#include "base/assert.h"
#include "meta/lease.h"
#include "net/proto/probe.h"

#define KEPT_MS 30000u /* after the last request; a newcomer repeats it every few seconds */

static void expire(struct successors *successors, uint64_t now_ms)
{
    uint32_t kept = 0;

    ASSERT(successors->count <= REPLACEMENT_RULE_MAX);
    for (uint32_t i = 0; i < successors->count; i++) {
        if (now_ms < successors->all[i].asked_ms + KEPT_MS)
            successors->all[kept++] = successors->all[i];
    }
    successors->count = kept;
}

struct search {
    struct bytes name;
    struct uuid newcomer;
    bool is_member;
    struct successor silent; /* role 0: there is none */
};

static bool search_visit(void *context, const struct meta_row *row)
{
    struct search *search = (struct search *)context;

    search->is_member |= uuid_equal(row->node.uuid, search->newcomer);
    if (row->node.state == META_NODE_LOST && row->node.role != META_ROLE_COMPUTE &&
        bytes_equal(row->node.name, search->name))
        search->silent = (struct successor){ .node = row->node.uuid, .role = row->node.role };
    return true;
}

static uint32_t index_of(const struct successors *successors, struct uuid node)
{
    uint32_t i = 0;

    while (i < successors->count && !uuid_equal(successors->all[i].node, node))
        i++;
    return i;
}

enum status successors_note(struct successors *successors, struct store *store,
    const struct enrol_member *member, uint64_t now_ms)
{
    struct search search = { .name = member->name, .newcomer = member->node };

    TRY(store_all(store, META_TABLE_NODE, search_visit, &search));
    if (search.is_member || search.silent.role != member->role || member->name.size_bytes == 0)
        return STATUS_OK;
    expire(successors, now_ms);
    uint32_t index = index_of(successors, search.silent.node);
    if (index < REPLACEMENT_RULE_MAX) { /* a further one finds a place when the first are done */
        search.silent.asked_ms = now_ms;
        successors->all[index] = search.silent;
        successors->count = u32_max(successors->count, index + 1);
    }
    return STATUS_AGAIN;
}

/* ---- judging --------------------------------------------------------------------------------- */

/* A visitor of segments may not read the store, so the states are gathered first. */
struct states {
    uint32_t count, storage_count;
    struct {
        struct uuid node;
        uint8_t state;
    } all[LEASE_NODES_MAX];
};

static bool state_visit(void *context, const struct meta_row *row)
{
    struct states *states = (struct states *)context;

    if (row->node.role != META_ROLE_COMPUTE && row->node.state != META_NODE_REMOVED) {
        states->all[states->count].node = row->node.uuid;
        states->all[states->count++].state = row->node.state;
        states->storage_count +=
            row->node.role == META_ROLE_STORAGE && row->node.state != META_NODE_LOST;
    }
    return states->count < ARRAY_COUNT(states->all);
}

static uint8_t state_of(void *context, struct uuid node)
{
    const struct states *states = (const struct states *)context;

    for (uint32_t i = 0; i < states->count; i++) {
        if (uuid_equal(states->all[i].node, node))
            return states->all[i].state;
    }
    return META_NODE_REMOVED;
}

static bool segment_visit(void *context, const struct meta_row *row)
{
    replacement_rule_add((struct replacement_rule *)context, &row->segment);
    return true;
}

/* The rule's nodes have the order of the list. */
static MUST_USE enum status judge(struct successors *successors, struct store *store,
    uint64_t now_ms, struct replacement_rule *out)
{
    expire(successors, now_ms);
    out->count = 0;
    if (successors->count == 0)
        return STATUS_OK;
    struct states states = { .count = 0 };
    struct replacement_rule rule = {
        .state_of = state_of, .context = &states, .bug = successors->bug, .count = successors->count
    };

    for (uint32_t i = 0; i < rule.count; i++)
        rule.nodes[i] = (struct replacement_answer){ .role = successors->all[i].role,
            .node = successors->all[i].node };
    TRY(store_all(store, META_TABLE_NODE, state_visit, &states));
    rule.storage_count = states.storage_count;
    TRY(store_all(store, META_TABLE_SEGMENT, segment_visit, &rule));
    replacement_rule_end(&rule);
    rule.context = NULL;
    *out = rule;
    return STATUS_OK;
}

enum status successors_find(struct successors *successors, struct store *store, struct bytes name,
    uint64_t now_ms, struct replacement_answer *out)
{
    struct search search = { .name = name };
    struct replacement_rule rule;

    TRY(store_all(store, META_TABLE_NODE, search_visit, &search));
    TRY(judge(successors, store, now_ms, &rule));
    uint32_t index = index_of(successors, search.silent.node);
    if (index >= rule.count)
        return STATUS_NOT_FOUND;
    *out = rule.nodes[index];
    return STATUS_OK;
}

void successors_put(
    struct successors *successors, struct store *store, uint64_t now_ms, struct writer *out)
{
    struct replacement_rule rule;

    if (judge(successors, store, now_ms, &rule) != STATUS_OK)
        return;
    for (uint32_t i = 0; i < rule.count; i++)
        probe_node_encode(out, REPLACEMENT_GAUGE, rule.nodes[i].node, rule.nodes[i].state);
}
