/* See salvage.h. */
#include "meta/state/salvage.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "net/proto/growth.h"

#define ITEM_BYTES (2 * META_TEXT_BYTES_MAX + 16)

struct salvage_row { /* one storage node's version of a row */
    uint64_t id;
    uint32_t queue_count; /* of a topic */
    struct witness_mark mark;
    uint32_t node_index;
    struct bytes bytes; /* begin with the encoded row; borrowed */
};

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

static MUST_USE enum status counter_raise(struct salvage *salvage, const char *name, uint64_t known)
{
    uint64_t now;

    TRY(store_count_get(salvage->store, bytes_from_text(name), &now));
    if (salvage->index == 0)
        return STATUS_OK;
    return store_count(
        salvage->store, bytes_from_text(name), u64_max(known, now) - now + SALVAGE_MARGIN, &now);
}

/* ---- what the storage nodes have told -------------------------------------------------------- */

static int compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_segment(const void *a, const void *b)
{
    const struct salvage_copy *x = (const struct salvage_copy *)a;
    const struct salvage_copy *y = (const struct salvage_copy *)b;
    int order = compare(x->copy.id.shard.value, y->copy.id.shard.value);

    order = order != 0 ? order : compare(x->copy.id.seq, y->copy.id.seq);
    order = order != 0 ? order : compare(x->copy.id.epoch, y->copy.id.epoch);
    return order != 0 ? order : memcmp(x->node.bytes, y->node.bytes, sizeof(x->node.bytes));
}

static int by_shard(const void *a, const void *b)
{
    return compare(((const struct witness_fence *)a)->shard.value,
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
    return compare(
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

/* ---- instances, topics, groups and users ----------------------------------------------------- */

static struct bytes name_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        return row->instance.name;
    if (row->table == META_TABLE_TOPIC)
        return row->topic.name;
    return row->table == META_TABLE_GROUP ? row->group.name : row->user.access_key;
}

/* This row replaces a topic or group of the same name, which the forgotten commands deleted. It
 * keeps its number, unless the state has given that number to another row. */
static MUST_USE enum status row_restore(struct salvage *salvage, const struct meta_row *row)
{
    struct fsm_call call = { .store = salvage->store,
        .arena = store_scratch(salvage->store),
        .format = store_format(salvage->store) };
    uint64_t instance = meta_row_instance(row).value, count;
    struct meta_row before, restored = *row;

    if (salvage->index == 0)
        return STATUS_OK;
    enum status status =
        store_find(salvage->store, call.arena, row->table, instance, name_of(row), &before);
    if (status == STATUS_NOT_FOUND) {
        TRY(fsm_call_count(
            &call, row->table == META_TABLE_TOPIC ? "topics" : "groups", instance, 1, &count));
    } else if (status != STATUS_OK) {
        return status;
    } else {
        TRY(fsm_number_release(&call, &before));
        before.deleted = true;
        if (witness_row_id(&before) != witness_row_id(row))
            TRY(store_put(salvage->store, &before));
    }
    TRY(fsm_number_keep(&call, &restored));
    TRY(store_put(salvage->store, &restored));
    return fsm_number_start_search(&call);
}

/* The state has given the id of `row` to `before`, in a command that a deposed leader never got
 * committed. The logs store messages and offsets by id, so they belong to `row`. */
static MUST_USE enum status row_displace(struct salvage *salvage, const struct meta_row *row,
    struct meta_row *before, struct arena *arena, const char *subject)
{
    struct fsm_call call = {
        .store = salvage->store, .arena = arena, .format = store_format(salvage->store)
    };
    const char *table = meta_row_table_name(row->table);
    char other[SALVAGE_SUBJECT_BYTES];
    struct meta_row instance;
    uint64_t count;
    enum status status = store_get(
        salvage->store, arena, META_TABLE_INSTANCE, meta_row_instance(row).value, 0, &instance);

    if (status != STATUS_OK) /* a restore from a backup keeps the ids of a deleted instance */
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    salvage->outcome.missing_count++;
    (void)text_format(other, sizeof(other), "%s %.*s", table, FSM_NAME(name_of(before)));
    salvage_say(salvage, WITNESS_RECOVERED, subject, "It is back in the instance %.*s.",
        FSM_NAME(instance.instance.name));
    salvage_say(salvage, WITNESS_NOTE, other,
        "The id %llu belongs to %s instead. Check that this %s exists after the recovery.",
        (unsigned long long)witness_row_id(row), subject, table);
    if (salvage->index == 0)
        return STATUS_OK;
    TRY(fsm_call_count(&call, row->table == META_TABLE_TOPIC ? "topics" : "groups",
        meta_row_instance(before).value, UINT64_MAX, &count));
    TRY(fsm_number_release(&call, before));
    before->deleted = true;
    TRY(store_put(salvage->store, before));
    return row_restore(salvage, row);
}

/* The storage nodes have seen only committed commands. So if the state has a queue in another
 * shard, that stems from a deposed leader, and the messages are where `seen` says. */
static MUST_USE enum status topic_compare(struct salvage *salvage, const struct meta_topic *seen,
    struct meta_row *row, const char *subject)
{
    struct meta_topic *topic = &row->topic;
    const struct meta_topic before = *topic;

    if (!witness_layouts_agree(topic, seen)) {
        *topic = *seen;
        topic->uses |= before.uses;
        salvage_say(salvage, WITNESS_RECOVERED, subject,
            "Its %u queues are back in the shards that have their messages.", topic->queue_count);
    } else if (!witness_topic_merge(topic, seen)) {
        return STATUS_OK;
    } else if (topic->queue_count > before.queue_count) {
        salvage_say(
            salvage, WITNESS_RECOVERED, subject, "It has %u queues again.", topic->queue_count);
    } else {
        salvage_say(salvage, WITNESS_RECOVERED, subject,
            "The state of its growth is back. Producers can use %u of its %u queues.",
            meta_topic_open_queues(topic), topic->queue_count);
    }
    salvage->outcome.missing_count++;
    topic->number = before.number; /* the state's pool of numbers knows only that one */
    return salvage_put(salvage, row);
}

/* The state has given out the id of this row already. */
static MUST_USE enum status row_compare(
    struct salvage *salvage, const struct meta_row *row, const char *subject)
{
    struct arena *arena = store_scratch(salvage->store);
    struct meta_row before;

    if (row->table != META_TABLE_TOPIC && row->table != META_TABLE_GROUP)
        return STATUS_OK;
    enum status status =
        store_get(salvage->store, arena, row->table, witness_row_id(row), 0, &before);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    if (!bytes_equal(name_of(&before), name_of(row)) ||
        meta_row_instance(&before).value != meta_row_instance(row).value)
        return row_displace(salvage, row, &before, arena, subject);
    return row->table == META_TABLE_TOPIC ? topic_compare(salvage, &row->topic, &before, subject)
                                          : STATUS_OK;
}

static MUST_USE enum status row_recover(
    struct salvage *salvage, const struct meta_row *row, uint64_t known)
{
    char subject[SALVAGE_SUBJECT_BYTES];
    struct meta_row instance;

    (void)text_format(subject, sizeof(subject), "%s %.*s", meta_row_table_name(row->table),
        FSM_NAME(name_of(row)));
    if (witness_row_id(row) <= known)
        return row_compare(salvage, row, subject);
    salvage->outcome.missing_count++;
    enum status status = store_get(salvage->store, store_scratch(salvage->store),
        META_TABLE_INSTANCE, meta_row_instance(row).value, 0, &instance);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if (row->table == META_TABLE_INSTANCE) {
        salvage_say(salvage, WITNESS_GONE, subject,
            "It was created in the forgotten commands. Its messages are gone with it.");
    } else if (status == STATUS_NOT_FOUND) {
        salvage_say(salvage, WITNESS_GONE, subject, "Its instance is gone.");
    } else if (row->table == META_TABLE_USER) {
        salvage_say(salvage, WITNESS_GONE, subject,
            "Its secret is gone. Create the user again in the instance %.*s.",
            FSM_NAME(instance.instance.name));
    } else {
        salvage_say(salvage, WITNESS_RECOVERED, subject,
            "It is back in the instance %.*s, with its %s.", FSM_NAME(instance.instance.name),
            row->table == META_TABLE_TOPIC ? "messages" : "offsets");
        return row_restore(salvage, row);
    }
    return STATUS_OK;
}

/* Queues are only added, so a topic with more of them is the later version. */
static int by_id_latest_first(const void *a, const void *b)
{
    const struct salvage_row *x = (const struct salvage_row *)a;
    const struct salvage_row *y = (const struct salvage_row *)b;
    int order = compare(x->id, y->id);

    order = order != 0 ? order : compare(y->queue_count, x->queue_count);
    order = order != 0 ? order
                       : witness_is_before(x->mark, y->mark) - witness_is_before(y->mark, x->mark);
    return order != 0 ? order : compare(x->node_index, y->node_index);
}

static bool has_valid_growth(const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        return growth_check_shards(&row->instance) == NULL;
    return row->table != META_TABLE_TOPIC || (growth_check_topic(&row->topic) == NULL &&
                                                 growth_check_layout(&row->topic, NULL) == NULL);
}

/* A node gets its mark and its rows from different voters, and at different times. So the latest
 * mark does not prove the latest rows, and the rows of all nodes count. */
static MUST_USE enum status rows_collect(struct salvage *salvage, enum meta_table table)
{
    size_t capacity = 0;
    struct meta_row row;

    salvage->row_count = 0;
    for (uint32_t i = 0; i < salvage->node_count; i++) {
        for (struct reader in = { salvage->nodes[i].rows }; reader_left(&in) > 0;) {
            struct bytes bytes = in.rest;

            TRY(meta_row_decode(&in, &row));
            if (row.table != table || !has_valid_growth(&row))
                continue;
            if (salvage->row_count == capacity) {
                capacity = 2 * capacity + 64;
                salvage->rows = (struct salvage_row *)mem_realloc(
                    salvage->mem, salvage->rows, capacity * sizeof(salvage->rows[0]));
            }
            ASSERT(salvage->rows != NULL);
            salvage->rows[salvage->row_count++] = (struct salvage_row){ witness_row_id(&row),
                table == META_TABLE_TOPIC ? row.topic.queue_count : 0, salvage->nodes[i].mark, i,
                bytes };
        }
    }
    if (salvage->row_count > 0)
        qsort(salvage->rows, salvage->row_count, sizeof(salvage->rows[0]), by_id_latest_first);
    return STATUS_OK;
}

/* Makes one row of all versions that have the id of the one at `*at`, and moves behind them. */
static MUST_USE enum status versions_merge(
    const struct salvage *salvage, size_t *at, struct meta_row *out)
{
    const struct salvage_row *first = &salvage->rows[*at];
    struct meta_row other;

    TRY(meta_row_decode(&(struct reader){ first->bytes }, out));
    while (++*at < salvage->row_count && salvage->rows[*at].id == first->id) {
        TRY(meta_row_decode(&(struct reader){ salvage->rows[*at].bytes }, &other));
        if (out->table == META_TABLE_TOPIC)
            (void)witness_topic_merge(&out->topic, &other.topic);
        if (out->table == META_TABLE_INSTANCE && other.instance.grown_ms > out->instance.grown_ms)
            *out = other;
    }
    return STATUS_OK;
}

static MUST_USE enum status table_recover(struct salvage *salvage, uint32_t table)
{
    const char *kind = meta_row_table_name(witness_noted_tables[table]);
    uint64_t known, highest = 0, named_count = 0;
    struct meta_row row;

    TRY(store_count_get(salvage->store, bytes_from_text(kind), &known));
    TRY(rows_collect(salvage, witness_noted_tables[table]));
    for (size_t at = 0; at < salvage->row_count;) {
        TRY(versions_merge(salvage, &at, &row));
        salvage_growth_note(salvage, &row);
        named_count += witness_row_id(&row) > known;
        TRY(row_recover(salvage, &row, known));
    }
    for (uint32_t i = 0; i < salvage->node_count; i++)
        highest = u64_max(highest, salvage->nodes[i].highest_ids[table]);
    if (highest > known + named_count)
        salvage_say(salvage, WITNESS_GONE, kind,
            "%llu more were created in the forgotten commands. They were deleted again, or their"
            " names are no longer known.",
            (unsigned long long)(highest - known - named_count));
    return counter_raise(salvage, kind, highest);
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
        TRY(table_recover(salvage, table));
    TRY(shards_recover(salvage));
    TRY(joining_nodes_lose(salvage));
    return counter_raise(salvage, "node", 0);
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
