/* Gives each instance the shards that the forgotten commands added to it
 * (meta/state/salvage/salvage.h).
 *
 * A *claim* says that an instance has a shard of some number, and may name its id. Claims come from
 * the storage nodes, from the rows that are restored, and from the state's own newest shards. Those
 * may stem from a command that a deposed leader never got committed, while the majority gave their
 * ids to other shards. The logs are stored by id, so the storage nodes' claims win.
 *
 * Ids are issued in the order of the log, and only a committed shard can get an owner. So all
 * shards up to the last one that has had an owner are *settled*, and no claim changes them.
 *
 * Invariant: afterwards each instance has one shard of every number below its count, and their ids
 * rise with their numbers. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/salvage/salvage.h"
#include "net/proto/layout.h"

enum source { FROM_WITNESS, FROM_STATE, FROM_ROW }; /* the most trusted first */

struct salvage_claim {
    struct witness_shard shard; /* FROM_ROW has no id */
    enum source source;
    uint64_t grown_ms; /* of the instance, if known */
    bool is_void;      /* the id belongs to another shard */
};

static int compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* ---- collecting claims ----------------------------------------------------------------------- */

static void claim_add(struct salvage *salvage, struct salvage_claim claim)
{
    struct salvage_growth *growth = &salvage->growth;

    if (growth->claim_count == growth->claim_capacity) {
        growth->claim_capacity = 2 * growth->claim_capacity + 64;
        growth->claims = (struct salvage_claim *)mem_realloc(
            salvage->mem, growth->claims, growth->claim_capacity * sizeof(claim));
    }
    ASSERT(growth->claims != NULL);
    growth->claims[growth->claim_count++] = claim;
}

void salvage_growth_note(struct salvage *salvage, const struct meta_row *row)
{
    struct salvage_claim claim = { .source = FROM_ROW };
    uint32_t count = 0;

    if (row->table == META_TABLE_INSTANCE) {
        claim.shard.instance = row->instance.id;
        claim.grown_ms = row->instance.grown_ms;
        count = row->instance.initial_shard_count != 0 ? row->instance.shard_count : 0;
    } else if (row->table == META_TABLE_TOPIC) {
        claim.shard.instance = row->topic.instance;
        count = layout_shard_end(layout_of_topic(&row->topic, 1));
    } else if (row->table == META_TABLE_GROUP) {
        salvage->growth.group_ms = u64_max(salvage->growth.group_ms, row->group.created_ms);
    }
    claim.shard.number = (uint8_t)(count - 1);
    if (count > 1)
        claim_add(salvage, claim);
}

static bool settled_visit(void *context, const struct meta_row *row)
{
    if (row->shard.epoch != 0)
        *(uint64_t *)context = row->shard.id.value;
    return true;
}

static bool unsettled_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    const struct meta_shard *shard = &row->shard;

    claim_add((struct salvage *)context,
        (struct salvage_claim){ .shard = { shard->id, shard->instance, (uint8_t)shard->number },
            .source = FROM_STATE });
    return true;
}

static MUST_USE enum status claims_collect(struct salvage *salvage)
{
    struct salvage_claim claim = { .source = FROM_WITNESS };
    uint64_t settled_id = 0;
    bool is_done;

    TRY(store_all(salvage->store, META_TABLE_SHARD, settled_visit, &settled_id));
    for (uint32_t i = 0; i < salvage->node_count && !BUG(salvage, added_shards_forgotten); i++) {
        for (struct reader in = { salvage->nodes[i].shards }; reader_left(&in) > 0;) {
            TRY(witness_shard_decode(&in, &claim.shard));
            salvage->growth.last_id = u64_max(salvage->growth.last_id, claim.shard.id.value);
            if (claim.shard.id.value > settled_id)
                claim_add(salvage, claim);
        }
    }
    uint64_t a = settled_id + 1, b = 0;
    return store_each(salvage->store, META_TABLE_SHARD, &a, &b, unsettled_visit, salvage, &is_done);
}

static int place_compare(const struct salvage_claim *x, const struct salvage_claim *y)
{
    int order = compare(x->shard.instance.value, y->shard.instance.value);

    return order != 0 ? order : compare(x->shard.number, y->shard.number);
}

static int by_id(const void *a, const void *b)
{
    const struct salvage_claim *x = (const struct salvage_claim *)a;
    const struct salvage_claim *y = (const struct salvage_claim *)b;
    int order = compare(x->shard.id.value, y->shard.id.value);

    order = order != 0 ? order : compare(x->source, y->source);
    return order != 0 ? order : place_compare(x, y);
}

/* A witness may still list a shard that an earlier recovery gave up. Its successor has a higher id,
 * and so comes first. */
static int by_place(const void *a, const void *b)
{
    const struct salvage_claim *x = (const struct salvage_claim *)a;
    const struct salvage_claim *y = (const struct salvage_claim *)b;
    int order = place_compare(x, y);

    order = order != 0 ? order : compare(x->source, y->source);
    return order != 0 ? order : compare(y->shard.id.value, x->shard.id.value);
}

/* Leaves each id to its most trusted claim, and sorts the claims by instance and number. */
static void claims_settle(struct salvage_claim *claims, size_t count)
{
    qsort(claims, count, sizeof(claims[0]), by_id);
    for (size_t i = 0, owner = 0; i < count; i++) {
        if (claims[i].shard.id.value != claims[owner].shard.id.value)
            owner = i;
        claims[i].is_void = place_compare(&claims[i], &claims[owner]) != 0;
    }
    qsort(claims, count, sizeof(claims[0]), by_place);
}

/* ---- one instance ---------------------------------------------------------------------------- */

static void list_add(struct mem *mem, struct salvage_shards *list, struct witness_shard shard)
{
    list->shards =
        (struct witness_shard *)mem_realloc(mem, list->shards, (list->count + 1) * sizeof(shard));
    list->shards[list->count++] = shard;
}

bool salvage_shards_have(const struct salvage_shards *list, struct shard_id id)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->shards[i].id.value == id.value)
            return true;
    }
    return false;
}

/* Chooses the id of one shard from the claims to its number. `shard` comes with the id of the shard
 * before it. A shard whose id is not known begins empty, under a new id. */
static void shard_choose(struct salvage *salvage, const struct salvage_claim *claims, size_t count,
    struct witness_shard *shard)
{
    struct salvage_growth *growth = &salvage->growth;
    const struct witness_shard *stored = NULL;
    uint64_t id = 0;

    for (const struct salvage_claim *claim = claims; claim < claims + count; claim++) {
        if (claim->shard.number != shard->number)
            continue;
        if (claim->source == FROM_STATE)
            stored = &claim->shard;
        if (id == 0 && !claim->is_void && claim->shard.id.value > shard->id.value)
            id = claim->shard.id.value;
    }
    shard->id.value = id != 0 ? id : ++growth->last_id;
    if (stored != NULL && stored->id.value == id)
        return;
    if (stored != NULL)
        list_add(salvage->mem, &growth->dropped, *stored);
    list_add(salvage->mem, &growth->added, *shard);
    salvage->outcome.missing_count++;
}

/* `claims` are all claims of one instance. */
static MUST_USE enum status instance_grow(
    struct salvage *salvage, const struct salvage_claim *claims, size_t count)
{
    struct witness_shard shard = { .instance = claims[0].shard.instance };
    char subject[SALVAGE_SUBJECT_BYTES];
    struct meta_row row;
    struct meta_instance *instance = &row.instance;
    enum status status = store_get(salvage->store, store_scratch(salvage->store),
        META_TABLE_INSTANCE, shard.instance.value, 0, &row);

    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    uint32_t first = instance->shard_count;
    uint32_t end = u32_max(first, claims[count - 1].shard.number + 1u);
    uint64_t grown_ms = 0;
    for (size_t i = 0; i < count; i++) {
        if (claims[i].source == FROM_STATE)
            first = (uint32_t)u64_min(first, claims[i].shard.number);
        if (claims[i].shard.number + 1u == end)
            grown_ms = u64_max(grown_ms, claims[i].grown_ms);
    }
    for (uint32_t number = first; number < end; number++) {
        shard.number = (uint8_t)number;
        shard_choose(salvage, claims, count, &shard);
    }
    if (end == instance->shard_count && grown_ms <= instance->grown_ms)
        return STATUS_OK;
    /* Without a time, every group counts as older than the growth, so that none skips a message. */
    if (grown_ms == 0)
        grown_ms = u64_max(store_time_ms(salvage->store), salvage->growth.group_ms) + 1;
    if (end > instance->shard_count)
        instance->initial_shard_count = meta_instance_initial_shards(instance);
    instance->shard_count = end;
    instance->grown_ms = grown_ms;
    (void)text_format(subject, sizeof(subject), "instance %.*s", FSM_NAME(instance->name));
    salvage_say(salvage, WITNESS_RECOVERED, subject, "It has %u shards again.", end);
    return salvage_put(salvage, &row);
}

/* ---- all instances --------------------------------------------------------------------------- */

enum status salvage_growth_plan(struct salvage *salvage, uint64_t held_id)
{
    struct salvage_growth *growth = &salvage->growth;
    uint64_t issued_id;

    TRY(store_count_get(salvage->store, BYTES_LITERAL("shard"), &issued_id));
    growth->last_id = u64_max(issued_id, held_id);
    TRY(claims_collect(salvage));
    growth->last_id += SALVAGE_MARGIN;
    if (growth->claim_count > 0)
        claims_settle(growth->claims, growth->claim_count);
    for (size_t first = 0, end = 0; first < growth->claim_count; first = end) {
        uint64_t instance = growth->claims[first].shard.instance.value;

        while (end < growth->claim_count && growth->claims[end].shard.instance.value == instance)
            end++;
        TRY(instance_grow(salvage, &growth->claims[first], end - first));
    }
    if (salvage->index == 0)
        return STATUS_OK;
    return store_count(
        salvage->store, BYTES_LITERAL("shard"), growth->last_id - issued_id, &issued_id);
}

static bool has_seen_format(const struct witness_holdings *node)
{
    struct reader in = { node->rows };
    struct meta_row row;

    while (reader_left(&in) > 0 && meta_row_decode(&in, &row) == STATUS_OK) {
        if (meta_row_format(&row) >= FORMAT_GROWTH)
            return true;
    }
    return node->shards.size_bytes > 0;
}

enum status salvage_growth_finalize(struct salvage *salvage)
{
    const struct meta_command command = { .row.cluster.format = FORMAT_GROWTH };
    struct fsm_call call = { .mem = salvage->mem,
        .store = salvage->store,
        .arena = store_scratch(salvage->store),
        .command = &command,
        .format = store_format(salvage->store) };
    bool is_forgotten = false;

    for (uint32_t i = 0; i < salvage->node_count && call.format < FORMAT_GROWTH; i++)
        is_forgotten |= has_seen_format(&salvage->nodes[i]);
    if (!is_forgotten)
        return STATUS_OK;
    salvage->outcome.missing_count++;
    salvage_say(salvage, WITNESS_RECOVERED, "upgrade",
        "It was finalized in the forgotten commands. The cluster has format %u again.",
        FORMAT_GROWTH);
    enum status status = salvage->index == 0 ? STATUS_OK : fsm_cluster_raise(&call);
    mem_free(salvage->mem, call.rows);
    return status;
}
