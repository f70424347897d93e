/* See salvage.h. */
#include "meta/state/salvage/salvage.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/fsm_call.h"

#define ITEM_BYTES (2 * META_TEXT_BYTES_MAX + 16)

void salvage_say(struct salvage *salvage, enum witness_item_kind kind, const char *subject,
    const char *format, ...)
{
    char text[META_TEXT_BYTES_MAX];
    /* A long list of recovered things must not crowd out the ones that are gone. */
    size_t limit_bytes = WITNESS_ITEMS_BYTES_MAX / (kind == WITNESS_RECOVERED ? 2 : 1);
    va_list args;

    if (salvage->items.used_bytes + ITEM_BYTES > limit_bytes) {
        salvage->outcome.omitted_count++;
        return;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    witness_item_encode(&salvage->items,
        &(struct witness_item){ (uint8_t)kind, bytes_from_text(subject), bytes_from_text(text) });
    salvage->outcome.items = writer_slice(&salvage->items);
}

enum status salvage_put(struct salvage *salvage, const struct meta_row *row)
{
    return salvage->index == 0 ? STATUS_OK : store_put(salvage->store, row);
}

enum status salvage_counter_raise(struct salvage *salvage, const char *name, uint64_t known)
{
    uint64_t now;

    TRY(store_count_get(salvage->store, bytes_from_text(name), &now));
    if (salvage->index == 0)
        return STATUS_OK;
    return store_count(
        salvage->store, bytes_from_text(name), u64_max(known, now) - now + SALVAGE_MARGIN, &now);
}

/* ---- what the storage nodes have told -------------------------------------------------------- */

static int by_segment(const void *a, const void *b)
{
    const struct salvage_copy *x = (const struct salvage_copy *)a;
    const struct salvage_copy *y = (const struct salvage_copy *)b;
    int order = salvage_compare(x->copy.id.shard.value, y->copy.id.shard.value);

    order = order != 0 ? order : salvage_compare(x->copy.id.seq, y->copy.id.seq);
    order = order != 0 ? order : salvage_compare(x->copy.id.epoch, y->copy.id.epoch);
    return order != 0 ? order : memcmp(x->node.bytes, y->node.bytes, sizeof(x->node.bytes));
}

static int by_shard(const void *a, const void *b)
{
    return salvage_compare(((const struct witness_fence *)a)->shard.value,
        ((const struct witness_fence *)b)->shard.value);
}

static void node_add(struct salvage *salvage, const struct witness_holdings *node)
{
    struct reader copies = { node->copies }, fences = { node->fences };
    struct witness_copy copy;
    size_t count = 0;

    while (reader_left(&copies) > 0 && witness_copy_decode(&copies, &copy) == STATUS_OK)
        count++;
    salvage->nodes = (struct witness_holdings *)mem_realloc(
        salvage->mem, salvage->nodes, (salvage->node_count + 1) * sizeof(*node));
    salvage->nodes[salvage->node_count++] = *node;
    salvage->copies = (struct salvage_copy *)mem_realloc(salvage->mem, salvage->copies,
        (salvage->copy_count + count + 1) * sizeof(salvage->copies[0]));
    salvage->fences = (struct witness_fence *)mem_realloc(salvage->mem, salvage->fences,
        (salvage->fence_count + node->fences.size_bytes / WITNESS_FENCE_BYTES + 1) *
            sizeof(salvage->fences[0]));
    for (copies.rest = node->copies;
        reader_left(&copies) > 0 && witness_copy_decode(&copies, &copy) == STATUS_OK;)
        salvage->copies[salvage->copy_count++] = (struct salvage_copy){ copy, node->node };
    while (reader_left(&fences) > 0 &&
           witness_fence_decode(&fences, &salvage->fences[salvage->fence_count]) == STATUS_OK)
        salvage->fence_count++;
    salvage->latest.index = u64_max(salvage->latest.index, node->mark.index);
    salvage->latest.term = u64_max(salvage->latest.term, node->mark.term);
}

static MUST_USE enum status holdings_read(struct salvage *salvage)
{
    struct reader in = { salvage->holdings };
    struct witness_holdings node;
    struct bytes one;

    while (reader_left(&in) > 0) {
        TRY(reader_blob(&in, in.rest.size_bytes, &one));
        TRY(witness_holdings_decode(one, &node));
        if (node.has_leader) {
            (void)text_format(salvage->why, sizeof(salvage->why),
                "a storage node is served by a leader that lacks no command. This voter is only"
                " cut off or behind, and a recovery would split the cluster");
            return STATUS_CONFLICT;
        }
        if (!salvage_has_answered(salvage, node.node))
            node_add(salvage, &node);
    }
    if (salvage->copy_count > 0)
        qsort(salvage->copies, salvage->copy_count, sizeof(salvage->copies[0]), by_segment);
    if (salvage->fence_count > 0)
        qsort(salvage->fences, salvage->fence_count, sizeof(salvage->fences[0]), by_shard);
    return STATUS_OK;
}

bool salvage_has_answered(const struct salvage *salvage, struct uuid node)
{
    for (uint32_t i = 0; i < salvage->node_count; i++) {
        if (uuid_equal(salvage->nodes[i].node, node))
            return true;
    }
    return false;
}

static void note_absent(struct salvage *salvage, const char *name, const char *remedy)
{
    if (salvage->absent_count++ == 0)
        (void)text_format(salvage->why, sizeof(salvage->why),
            "%s has not told what it holds. %s, or pass --force to give up what only that node has",
            name, remedy);
    salvage_say(salvage, WITNESS_NOTE, name,
        "This storage node has not told what it holds, so segments that only it has are given up."
        " %s first if you can.",
        remedy);
}

static bool absent_visit(void *context, const struct meta_row *row)
{
    struct salvage *salvage = (struct salvage *)context;
    char name[SALVAGE_SUBJECT_BYTES];

    if (row->node.role != META_ROLE_STORAGE || row->node.state == META_NODE_REMOVED ||
        salvage_has_answered(salvage, row->node.uuid))
        return true;
    (void)text_format(name, sizeof(name), "%.*s", FSM_NAME(row->node.name));
    note_absent(salvage, name, "Start it");
    return true;
}

/* `peer` may lack its name and address. */
static MUST_USE enum status note_stranger(struct salvage *salvage, const struct witness_peer *peer)
{
    char id[TEXT_UUID_BYTES], name[SALVAGE_SUBJECT_BYTES];
    struct meta_row row;
    bool is_known = salvage_has_answered(salvage, peer->node) ||
                    salvage->stranger_count == ARRAY_COUNT(salvage->strangers);

    for (uint32_t i = 0; i < salvage->stranger_count; i++)
        is_known |= uuid_equal(salvage->strangers[i], peer->node);
    enum status status =
        is_known ? STATUS_OK
                 : store_node(salvage->store, store_scratch(salvage->store), peer->node, &row);
    if (status != STATUS_NOT_FOUND)
        return status;
    salvage->strangers[salvage->stranger_count++] = peer->node;
    if (peer->name.size_bytes > 0) {
        (void)text_format(name, sizeof(name), "%.*s", FSM_NAME(peer->name));
        note_absent(salvage, name, "It joined in the forgotten commands. Start it");
        return STATUS_OK;
    }
    text_hex(peer->node.bytes, sizeof(peer->node.bytes), false, id);
    (void)text_format(name, sizeof(name), "storage node %s", id);
    note_absent(
        salvage, name, "It joined in the forgotten commands. Name it with --storage HOST:PORT");
    return STATUS_OK;
}

enum status salvage_note_replica(struct salvage *salvage, struct uuid node)
{
    return note_stranger(salvage, &(struct witness_peer){ .node = node });
}

/* A node that joined in the forgotten commands may hold the only copies of a shard's last segments.
 * No other segment refers to those, so the log would look complete without them. */
static MUST_USE enum status strangers_find(struct salvage *salvage)
{
    struct witness_peer peer;

    for (uint32_t i = 0; i < salvage->node_count; i++) {
        for (struct reader in = { salvage->nodes[i].peers }; reader_left(&in) > 0;) {
            TRY(witness_peer_decode(&in, &peer));
            TRY(note_stranger(salvage, &peer));
        }
    }
    for (uint32_t i = 0; i < salvage->reporter_count; i++)
        TRY(salvage_note_replica(salvage, salvage->reporters[i]));
    return STATUS_OK;
}

/* ---- shards ---------------------------------------------------------------------------------- */

struct next_row {
    struct meta_row row;
    bool is_found;
};

static bool next_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct next_row *next = (struct next_row *)context;

    next->row = *row; /* a shard's row has no slices */
    next->is_found = true;
    return false;
}

/* A sleeping shard is known to be sealed and idle, which the forgotten commands may have changed.
 * So every instance wakes, and falls asleep again by itself. */
static MUST_USE enum status shard_recover(struct salvage *salvage, struct meta_row *row,
    const struct salvage_copy *copies, size_t copy_count)
{
    struct meta_shard *shard = &row->shard;
    struct meta_row instance;
    char name[SALVAGE_SUBJECT_BYTES];
    enum status status = store_get(salvage->store, store_scratch(salvage->store),
        META_TABLE_INSTANCE, shard->instance.value, 0, &instance);

    if (status == STATUS_NOT_FOUND)
        return STATUS_OK; /* its instance is being deleted */
    TRY(status);
    (void)text_format(
        name, sizeof(name), "%.*s-s%u", FSM_NAME(instance.instance.name), shard->number);
    if (instance.instance.is_asleep) {
        instance.instance.is_asleep = instance.instance.has_deletion = false;
        TRY(salvage_put(salvage, &instance));
    }
    TRY(salvage_shard(salvage, shard, name, copies, copy_count));
    shard->epoch += SALVAGE_MARGIN;
    shard->owner = (struct owner_id){ { { 0 } }, 0 };
    shard->desired = shard->standby = (struct uuid){ { 0 } };
    shard->is_asleep = false;
    shard->gauges = BYTES_NONE;
    shard->sleep = (struct meta_shard_sleep){ .kept_ms = shard->sleep.kept_ms };
    return salvage_put(salvage, row);
}

/* How far the sorted copies and fences have been read. */
struct cursor {
    size_t copy, fence;
};

/* Precondition: the cursor has passed only shards with lower ids. */
static MUST_USE enum status shard_match(
    struct salvage *salvage, struct meta_row *row, struct cursor *at)
{
    struct meta_shard *shard = &row->shard;
    uint64_t id = shard->id.value;

    while (at->fence < salvage->fence_count && salvage->fences[at->fence].shard.value <= id) {
        const struct witness_fence *fence = &salvage->fences[at->fence++];

        if (fence->shard.value != id)
            continue;
        shard->epoch = u64_max(shard->epoch, fence->epoch);
        shard->trim = u64_max(shard->trim, fence->trim);
    }
    while (at->copy < salvage->copy_count && salvage->copies[at->copy].copy.id.shard.value < id)
        at->copy++;
    size_t first = at->copy;
    while (at->copy < salvage->copy_count && salvage->copies[at->copy].copy.id.shard.value == id)
        at->copy++;
    return shard_recover(
        salvage, row, at->copy > first ? &salvage->copies[first] : NULL, at->copy - first);
}

static MUST_USE enum status stored_shards_recover(struct salvage *salvage)
{
    struct cursor at = { 0, 0 };
    uint64_t a = 0, b = 0;
    bool is_done;

    for (;;) {
        struct next_row next = { .is_found = false };

        TRY(store_each(salvage->store, META_TABLE_SHARD, &a, &b, next_visit, &next, &is_done));
        if (!next.is_found)
            return STATUS_OK;
        next.row.deleted = salvage_shards_have(&salvage->growth.dropped, next.row.shard.id);
        next.row.shard.gauges = BYTES_NONE;
        TRY(next.row.deleted ? salvage_put(salvage, &next.row)
                             : shard_match(salvage, &next.row, &at));
    }
}

static int by_shard_id(const void *a, const void *b)
{
    return salvage_compare(
        ((const struct witness_shard *)a)->id.value, ((const struct witness_shard *)b)->id.value);
}

static MUST_USE enum status added_shards_recover(struct salvage *salvage)
{
    struct salvage_shards *added = &salvage->growth.added;
    struct cursor at = { 0, 0 };

    if (added->count > 0)
        qsort(added->shards, added->count, sizeof(added->shards[0]), by_shard_id);
    for (size_t i = 0; i < added->count; i++) {
        const struct witness_shard *shard = &added->shards[i];
        struct meta_row row = { .table = META_TABLE_SHARD,
            .shard = { .id = shard->id,
                .instance = shard->instance,
                .number = shard->number,
                .next_seq = 1 } };

        TRY(shard_match(salvage, &row, &at));
    }
    return STATUS_OK;
}

/* The shards of a forgotten instance cannot be served: its keys and users are gone. Storage nodes
 * delete a shard that has no row once `deleted_shard_max` has reached it. */
static MUST_USE enum status orphans_give_up(
    struct salvage *salvage, uint64_t issued_id, uint64_t held_id)
{
    const struct salvage_growth *growth = &salvage->growth;
    struct meta_row cluster;
    char name[SALVAGE_SUBJECT_BYTES];

    for (size_t i = 0; i < salvage->copy_count;) {
        const struct shard_id id = salvage->copies[i].copy.id.shard;
        uint64_t blocks = 0;

        for (; i < salvage->copy_count && salvage->copies[i].copy.id.shard.value == id.value; i++)
            blocks = u64_max(blocks, salvage->copies[i].copy.base + salvage->copies[i].copy.length);
        if ((id.value <= issued_id && !salvage_shards_have(&growth->dropped, id)) ||
            salvage_shards_have(&growth->added, id))
            continue;
        (void)text_format(name, sizeof(name), "shard %llu", (unsigned long long)id.value);
        salvage_say(salvage, WITNESS_GONE, name,
            "Its instance was created in the forgotten commands%s. Its log of %llu blocks is "
            "deleted.",
            store_format(salvage->store) >= FORMAT_GROWTH
                ? ", or no storage node has seen which instance it was added to"
                : "",
            (unsigned long long)blocks);
        salvage->outcome.missing_count++;
    }
    if ((held_id <= issued_id && growth->dropped.count == 0) || salvage->index == 0)
        return STATUS_OK;
    TRY(store_get(
        salvage->store, store_scratch(salvage->store), META_TABLE_CLUSTER, 1, 0, &cluster));
    cluster.cluster.deleted_shard_max = u64_max(cluster.cluster.deleted_shard_max, held_id);
    return salvage_put(salvage, &cluster);
}

static MUST_USE enum status shards_recover(struct salvage *salvage)
{
    uint64_t issued_id, held_id = 0;

    if (salvage->copy_count > 0)
        held_id = salvage->copies[salvage->copy_count - 1].copy.id.shard.value;
    if (salvage->fence_count > 0)
        held_id = u64_max(held_id, salvage->fences[salvage->fence_count - 1].shard.value);
    TRY(store_count_get(salvage->store, BYTES_LITERAL("shard"), &issued_id));
    TRY(salvage_growth_plan(salvage, held_id));
    TRY(orphans_give_up(salvage, issued_id, held_id));
    TRY(stored_shards_recover(salvage));
    return added_shards_recover(salvage);
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static bool joining_visit(void *context, const struct meta_row *row)
{
    if (row->node.role == META_ROLE_META || row->node.state != META_NODE_JOINING)
        return true;
    *(struct uuid *)context = row->node.uuid;
    return false;
}

/* A node whose activation was forgotten does not repeat it, because its heartbeats are accepted.
 * A node that is marked as lost registers and activates again. */
static MUST_USE enum status joining_nodes_lose(struct salvage *salvage)
{
    struct meta_row row;

    while (salvage->index != 0) {
        struct uuid node = { { 0 } };

        TRY(store_all(salvage->store, META_TABLE_NODE, joining_visit, &node));
        if (uuid_is_zero(node))
            break;
        TRY(store_node(salvage->store, store_scratch(salvage->store), node, &row));
        row.node.state = META_NODE_LOST;
        TRY(store_put(salvage->store, &row));
    }
    return STATUS_OK;
}

/* ---- all of it ------------------------------------------------------------------------------- */

static void say_commands(struct salvage *salvage)
{
    char count[96] = "The last entries of the metadata log may be";

    if (witness_era(salvage->latest.index) > witness_era(salvage->last.index))
        (void)text_format(
            count, sizeof(count), "An unknown number of entries of the metadata log are");
    else if (salvage->latest.index > salvage->last.index)
        (void)text_format(count, sizeof(count), "At least %llu entries of the metadata log are",
            (unsigned long long)(salvage->latest.index - salvage->last.index));
    salvage_say(salvage, WITNESS_GONE, "commands",
        "%s forgotten. Their changes of settings, deletions, rotated secrets, revocations, tokens"
        " and audit records are undone: repeat them. Compute nodes that joined in them have to"
        " join again.",
        count);
}

enum status salvage_run(struct salvage *salvage, uint64_t index)
{
    salvage_deinit(salvage);
    salvage->index = index;
    salvage->items =
        writer_make(mem_alloc(salvage->mem, WITNESS_ITEMS_BYTES_MAX), WITNESS_ITEMS_BYTES_MAX);
    TRY(holdings_read(salvage));
    say_commands(salvage);
    TRY(strangers_find(salvage));
    TRY(store_all(salvage->store, META_TABLE_NODE, absent_visit, salvage));
    TRY(salvage_growth_finalize(salvage));
    for (uint32_t table = 0; table < WITNESS_NOTED_TABLES; table++)
        TRY(salvage_table(salvage, table));
    TRY(shards_recover(salvage));
    TRY(joining_nodes_lose(salvage));
    return salvage_counter_raise(salvage, "node", 0);
}

void salvage_deinit(struct salvage *salvage)
{
    mem_free(salvage->mem, salvage->items.base);
    mem_free(salvage->mem, salvage->nodes);
    mem_free(salvage->mem, salvage->copies);
    mem_free(salvage->mem, salvage->fences);
    mem_free(salvage->mem, salvage->rows);
    mem_free(salvage->mem, salvage->growth.claims);
    mem_free(salvage->mem, salvage->growth.added.shards);
    mem_free(salvage->mem, salvage->growth.dropped.shards);
    *salvage = (struct salvage){ .mem = salvage->mem,
        .bug = salvage->bug,
        .store = salvage->store,
        .holdings = salvage->holdings,
        .reporters = salvage->reporters,
        .reporter_count = salvage->reporter_count,
        .last = salvage->last,
        .latest = salvage->latest };
}
