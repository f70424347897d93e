/* See space.h. It has no timer: it looks when a report comes, and without reports there is nothing
 * to decide. Of a segment's replicas the largest counts, so one that is away changes nothing. */
#include "meta/space.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/list.h"
#include "meta/billing/core/rate.h"

#define SILENT_MS    3000u    /* beyond its interval: a report says nothing any more */
#define AWAY_MS      3600000u /* ... but its space: a restart must not make an instance full */
#define PATIENCE_MS  15000u   /* for a node that serves and has not reported */
#define EARLY_MS     100u     /* the next report of the same node is not too early for a look */
#define SETTLE_MS    1000u    /* for storage nodes to hear of a trim */
#define COMMANDS_MAX 256u

struct space_node {
    struct uuid uuid;
    uint64_t until_ms;
    uint64_t free_bytes;
    uint64_t hot_bytes, file_bytes;
    uint8_t *segments; /* SEGMENT groups */
    size_t segments_bytes;
    struct space_node *prev, *next;
};

struct space {
    struct env *env;
    struct propose *propose;     /* borrowed */
    struct reconcile *reconcile; /* borrowed */
    uint32_t command_count;      /* in flight */

    uint64_t term, first_ms; /* in which all below began, and when */
    struct space_node *nodes;
    uint64_t look_ms; /* the next one; 0: there was none */
    /* Of the last look. */
    struct tallies segments, hot_segments; /* by shard and seq */
    struct tallies hot, hot_deleted;       /* by instance */
    struct tallies stored, deleted; /* by instance */
    uint64_t interval_ms;           /* between two looks, and two reports of a node at most */
    uint64_t stored_bytes; /* of all of them */
    struct forecast_disks disks;
    struct forecast forecast;
};

/* ---- how much an instance may store ---------------------------------------------------------- */

/* A full instance has to get clear of its limit, or each trim would let a few sends in. */
#define CLEAR_PARTS 32u

#define RESERVE_BYTES_MIN MIB(16) /* a few of the largest messages */

#define PURGED_PARTS 16u /* The row follows the purged bytes when they differ by this part. */

uint64_t space_rule_fits(const uint64_t *space_bytes, uint32_t count, uint32_t replicas)
{
    uint32_t copies = (uint32_t)u64_min(replicas, count);
    uint64_t sum_bytes = 0;

    if (copies == 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        sum_bytes = rate_add(sum_bytes, space_bytes[i]);
    /* A node holds one copy at most, however large it is. */
    for (uint32_t i = 0; copies > 1 && space_bytes[i] > sum_bytes / copies; i++, copies--)
        sum_bytes -= u64_min(space_bytes[i], sum_bytes);
    return sum_bytes / copies;
}

uint64_t space_rule_limit(
    const struct meta_instance *instance, uint64_t fits_bytes, uint64_t others_bytes)
{
    if (instance->max_storage_bytes != 0)
        return instance->max_storage_bytes;
    return others_bytes == 0 || !instance->has_default_limit ? 0 : u64_max(fits_bytes / 2, 1);
}

bool space_rule_is_full(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes)
{
    return limit_bytes != 0 &&
           stored_bytes > limit_bytes - (instance->is_full ? limit_bytes / CLEAR_PARTS : 0);
}

bool space_rule_is_reserve_used(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes)
{
    /* The default limit is half of the disks, and deleted topics may take another quarter. */
    uint64_t reserve_bytes = instance->max_storage_bytes != 0
                                 ? u64_max(limit_bytes, RESERVE_BYTES_MIN)
                                 : limit_bytes / 4;

    return instance->full_bytes != 0 &&
           stored_bytes > rate_add(u64_max(instance->full_bytes, limit_bytes), reserve_bytes);
}

uint64_t space_rule_purged(const struct meta_instance *instance, uint64_t purged_bytes)
{
    uint64_t row_bytes = instance->purged_bytes;
    uint64_t apart_bytes = u64_max(purged_bytes, row_bytes) - u64_min(purged_bytes, row_bytes);

    return apart_bytes > row_bytes / PURGED_PARTS ? purged_bytes : row_bytes;
}

struct meta_shard_deleted space_rule_deleted(const struct meta_shard_deleted *before,
    const struct space_deleted *told, uint64_t stored_bytes)
{
    uint64_t new_raw_bytes = told->raw_bytes - u64_min(told->raw_bytes, before->raw_bytes);
    uint64_t size_bytes = 0;

    if (told->raw_bytes > 0)
        size_bytes = u64_min(
            stored_bytes, space_part(before->stored_bytes, told->raw_bytes, before->raw_bytes));
    if (new_raw_bytes > 0)
        size_bytes += space_part(stored_bytes - size_bytes, new_raw_bytes,
            rate_add(new_raw_bytes, told->live_raw_bytes));
    return (struct meta_shard_deleted){ told->raw_bytes, size_bytes, (uint32_t)told->last_seq };
}

uint64_t space_rule_on_disk(
    struct tallies *segments, uint64_t shard, const struct meta_shard_deleted *deleted)
{
    return u64_min(deleted->stored_bytes, tallies_sum_to(segments, shard, deleted->last_seq));
}

uint64_t space_rule_forgiven(const struct meta_instance *instance, uint64_t limit_bytes)
{
    return instance->max_storage_bytes != 0 ? limit_bytes : limit_bytes - limit_bytes / 2;
}

/* ---- reports --------------------------------------------------------------------------------- */

static void node_drop(struct space *space, struct space_node *node)
{
    DL_DELETE(space->nodes, node);
    mem_free(space->env->mem, node->segments);
    mem_free(space->env->mem, node);
}

static struct space_node *node_find(const struct space *space, struct uuid uuid)
{
    struct space_node *node = space->nodes;

    while (node != NULL && !uuid_equal(node->uuid, uuid))
        node = node->next;
    return node;
}

static uint64_t hot_bytes_of(const struct space_segment *segment)
{
    return segment->stored.value - u64_min(segment->stored.value, segment->cold_bytes);
}

static void node_keep(struct space *space, const struct space_report *report, uint32_t count)
{
    struct space_node *node = node_find(space, report->node);
    struct reader in = { report->segments };
    struct space_segment segment;

    if (node != NULL)
        node_drop(space, node);
    node = (struct space_node *)mem_alloc(space->env->mem, sizeof(*node));
    node->uuid = report->node;
    node->until_ms = env_now_ms(space->env) + space_interval_ms(count) + SILENT_MS;
    node->free_bytes = report->free_bytes;
    node->file_bytes = report->file_bytes;
    while (BILL_TAKE(&in, BILL_SEGMENT, segment) == STATUS_OK) {
        node->hot_bytes = rate_add(node->hot_bytes, hot_bytes_of(&segment));
        node->free_bytes = rate_add(node->free_bytes, segment.cached_bytes);
    }
    node->segments_bytes = report->segments.size_bytes;
    node->segments = (uint8_t *)mem_alloc(space->env->mem, node->segments_bytes + 1);
    if (count > 0)
        memcpy(node->segments, report->segments.base, node->segments_bytes);
    DL_APPEND(space->nodes, node);
}

static void clear_sums(struct space *space)
{
    tallies_clear(&space->segments);
    tallies_clear(&space->hot_segments);
    tallies_clear(&space->stored);
    tallies_clear(&space->deleted);
    tallies_clear(&space->hot);
    tallies_clear(&space->hot_deleted);
    space->stored_bytes = 0;
}

static void term_end(struct space *space)
{
    while (space->nodes != NULL)
        node_drop(space, space->nodes);
    clear_sums(space);
    forecast_clear(&space->forecast);
    space->look_ms = 0;
}

static bool leads(struct space *space)
{
    uint64_t term = reconcile_term(space->reconcile);

    if (term != space->term) {
        term_end(space);
        space->first_ms = env_now_ms(space->env);
    }
    space->term = term;
    return space->term != 0;
}

static bool is_storage(const struct lease_node *node)
{
    return node->role == META_ROLE_STORAGE && node->state != META_NODE_REMOVED;
}

/* A new leader that went by the first report would find too little stored, and too little space. */
static bool has_heard_all(const struct space *space)
{
    const struct lease *lease = &space->reconcile->lease;

    if (space->look_ms != 0 || env_now_ms(space->env) >= space->first_ms + PATIENCE_MS)
        return true;
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (is_storage(node) && node->state != META_NODE_LOST &&
            node_find(space, node->uuid) == NULL)
            return false;
    }
    return true;
}

/* ---- sums ------------------------------------------------------------------------------------ */

static int larger_first(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;

    return a > b ? -1 : a < b;
}

/* The count of all replicas. A node's space is its blocks and what is free, not its whole disk. */
static uint64_t sum_nodes(struct space *space)
{
    uint64_t sizes[LEASE_NODES_MAX], segment_count = 0;
    uint32_t count = 0;
    struct space_node *node, *next;
    struct space_segment segment;

    space->disks = (struct forecast_disks){ 0 };
    DL_FOREACH_SAFE(space->nodes, node, next)
    {
        struct reader in = { bytes_make(node->segments, node->segments_bytes) };
        bool is_away = env_now_ms(space->env) > node->until_ms;

        if (env_now_ms(space->env) > node->until_ms + AWAY_MS || count == ARRAY_COUNT(sizes)) {
            node_drop(space, node);
            continue;
        }
        for (; BILL_TAKE(&in, BILL_SEGMENT, segment) == STATUS_OK; segment_count++) {
            struct bill_tally hot = segment.stored;

            if (is_away) /* they may have been trimmed since */
                continue;
            tallies_add(&space->segments, segment.stored);
            if (!BUG(space->env, cold_counts_as_disk))
                hot.value = hot_bytes_of(&segment);
            if (hot.value > 0)
                tallies_add(&space->hot_segments, hot);
        }
        sizes[count++] = rate_add(node->free_bytes, node->hot_bytes);
        space->disks.block_bytes = rate_add(space->disks.block_bytes, node->hot_bytes);
        space->disks.free_bytes = rate_add(space->disks.free_bytes, node->free_bytes);
    }
    space->disks.node_count = count;
    qsort(sizes, count, sizeof(sizes[0]), larger_first);
    for (uint32_t replicas = 1; replicas <= REPLICAS_MAX; replicas++)
        space->disks.fits_bytes[replicas] = space_rule_fits(sizes, count, replicas);
    return segment_count;
}

/* Adds a shard's part of `segments` to its instance's sums, and returns that part. */
static uint64_t sum_shard(const struct meta_shard *shard, struct tallies *segments,
    struct tallies *stored, struct tallies *deleted)
{
    uint64_t size_bytes = tallies_sum(segments, shard->id.value);

    tallies_add(stored, (struct bill_tally){ shard->instance.value, 0, size_bytes });
    if (shard->deleted.stored_bytes > 0)
        tallies_add(deleted, (struct bill_tally){ shard->instance.value, 0,
                                 space_rule_on_disk(segments, shard->id.value, &shard->deleted) });
    return size_bytes;
}

static bool shard_visit(void *context, const struct meta_row *row)
{
    struct space *space = (struct space *)context;
    uint64_t size_bytes = sum_shard(&row->shard, &space->segments, &space->stored, &space->deleted);

    space->stored_bytes = rate_add(space->stored_bytes, size_bytes);
    (void)sum_shard(&row->shard, &space->hot_segments, &space->hot, &space->hot_deleted);
    return true;
}

static uint64_t limit_of(struct space *space, const struct meta_instance *instance)
{
    return space_rule_limit(instance, space->disks.fits_bytes[instance->replicas],
        space->stored_bytes - tallies_sum(&space->stored, instance->id.value));
}

/* Cold bytes count only towards an instance's own limit. */
static uint64_t deleted_bytes(struct space *space, const struct meta_instance *instance)
{
    return tallies_sum(instance->max_storage_bytes != 0 ? &space->deleted : &space->hot_deleted,
        instance->id.value);
}

static uint64_t counted_bytes(struct space *space, const struct meta_instance *instance)
{
    uint64_t forgiven_bytes_max = space_rule_forgiven(instance, limit_of(space, instance));
    bool counts_cold = instance->max_storage_bytes != 0;

    return space_counted(
        tallies_sum(counts_cold ? &space->stored : &space->hot, instance->id.value),
        deleted_bytes(space, instance),
        BUG(space->env, deleted_all_forgiven) ? 0 : forgiven_bytes_max);
}

/* Returns the cold part of one of the instance's sums, unless that counts against its limit. */
static uint64_t exempt_bytes(
    const struct meta_instance *instance, struct tallies *all, struct tallies *hot)
{
    uint64_t all_bytes =
        instance->max_storage_bytes != 0 ? 0 : tallies_sum(all, instance->id.value);

    return all_bytes - u64_min(all_bytes, tallies_sum(hot, instance->id.value));
}

static uint64_t raised_limit(
    struct space *space, const struct meta_instance *instance, uint64_t cold_bytes)
{
    uint64_t limit_bytes = limit_of(space, instance);

    return limit_bytes == 0 ? 0 : rate_add(limit_bytes, cold_bytes);
}

/* ---- the forecast ---------------------------------------------------------------------------- */

static bool sample_instance(void *context, const struct meta_row *row)
{
    struct space *space = (struct space *)context;

    forecast_add_instance(&space->forecast, &row->instance, counted_bytes(space, &row->instance),
        limit_of(space, &row->instance));
    return true;
}

static bool sample_shard(void *context, const struct meta_row *row)
{
    struct space *space = (struct space *)context;
    uint32_t count;
    const struct bill_tally *segments =
        tallies_parts(&space->segments, row->shard.id.value, &count);

    forecast_add_shard(&space->forecast, &row->shard, segments, count,
        tallies_sum(&space->hot_segments, row->shard.id.value));
    return true;
}

static MUST_USE enum status sample(struct space *space)
{
    if (!forecast_begin(&space->forecast, env_now_ms(space->env)))
        return STATUS_OK;
    TRY(store_all(space->propose->store, META_TABLE_INSTANCE, sample_instance, space));
    TRY(store_all(space->propose->store, META_TABLE_SHARD, sample_shard, space));
    forecast_end(&space->forecast, &space->disks);
    return STATUS_OK;
}

const struct forecast *space_forecast(struct space *space)
{
    static const struct forecast none = { 0 };

    return reconcile_term(space->reconcile) == space->term ? &space->forecast : &none;
}

/* ---- decisions ------------------------------------------------------------------------------- */

static bool instance_visit(void *context, const struct meta_row *row)
{
    struct space *space = (struct space *)context;
    const struct meta_instance *instance = &row->instance;
    uint64_t stored_bytes = counted_bytes(space, instance);
    uint64_t limit_bytes = limit_of(space, instance);
    bool is_full = space_rule_is_full(instance, stored_bytes, limit_bytes);
    bool is_reserve_used =
        is_full && space_rule_is_reserve_used(instance, stored_bytes, limit_bytes);
    uint64_t full_bytes = 0, purged_bytes = 0;

    if (is_full && store_format(space->propose->store) >= FORMAT_CLIENTS)
        full_bytes = instance->full_bytes != 0 ? instance->full_bytes : stored_bytes;
    if (is_full && store_format(space->propose->store) >= FORMAT_TENANTS)
        purged_bytes = space_rule_purged(instance, deleted_bytes(space, instance));
    bool is_news = is_full != instance->is_full || is_reserve_used != instance->is_reserve_used ||
                   full_bytes != instance->full_bytes;
    if (!is_news && purged_bytes == instance->purged_bytes)
        return true;
    if (is_news && is_reserve_used)
        LOG_EVENT(space->env, LOG_WARN, "instance.reserve_used", "instance=%.*s stored_bytes=%llu",
            (int)instance->name.size_bytes, (const char *)instance->name.base,
            (unsigned long long)stored_bytes);
    else if (is_news)
        LOG_EVENT(space->env, is_full ? LOG_WARN : LOG_INFO,
            is_full ? "instance.full" : "instance.has_room",
            "instance=%.*s stored_bytes=%llu limit_bytes=%llu", (int)instance->name.size_bytes,
            (const char *)instance->name.base, (unsigned long long)stored_bytes,
            (unsigned long long)limit_bytes);
    /* What is refused is decided anew with the next look. */
    struct propose_command *op = (struct propose_command *)propose_create(
        space->propose, sizeof(*op), &space->command_count, NULL, NULL);
    op->command = (struct meta_command){ .type = META_INSTANCE_FULL,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = instance->id,
                .max_storage_bytes = instance->max_storage_bytes,
                .is_full = is_full,
                .is_reserve_used = is_reserve_used,
                .full_bytes = full_bytes,
                .purged_bytes = purged_bytes } } };
    propose_submit(space->propose, NULL, op);
    return space->command_count < COMMANDS_MAX;
}

static MUST_USE enum status look(struct space *space)
{
    struct store *store = space->propose->store;
    struct meta_row cluster;

    TRY(store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &cluster));
    clear_sums(space);
    uint64_t count = sum_nodes(space);
    space->disks.has_bucket = meta_cluster_uploads(&cluster.cluster);
    space->interval_ms = space_interval_ms(count);
    space->look_ms = env_now_ms(space->env) + space->interval_ms - EARLY_MS;
    TRY(store_all(space->propose->store, META_TABLE_SHARD, shard_visit, space));
    TRY(sample(space));
    return store_all(space->propose->store, META_TABLE_INSTANCE, instance_visit, space);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static MUST_USE enum status on_report(struct space *space, struct rpc_request *request)
{
    struct space_report report;
    uint32_t count;

    if (space_report_decode(request->payload, &report, &count) != STATUS_OK)
        return STATUS_INVALID;
    if (!command_speaks_for(&request->peer, report.node))
        return STATUS_DENIED;
    const struct lease_node *node = lease_find(&space->reconcile->lease, report.node);
    if (node == NULL || !is_storage(node))
        return STATUS_DENIED;
    node_keep(space, &report, count);
    /* Only when nothing is in flight: so it reads what its commands did. */
    if (space->command_count == 0 && env_now_ms(space->env) >= space->look_ms &&
        has_heard_all(space))
        TRY(look(space));
    rpc_request_answer(request, STATUS_OK, BYTES_NONE);
    return STATUS_OK;
}

static MUST_USE enum status on_stored(struct space *space, struct rpc_request *request)
{
    struct reader in = { request->payload };
    uint8_t bytes[3 * sizeof(uint64_t)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct store *store = space->propose->store;
    struct meta_row row;
    uint64_t id;

    if (reader_u64_le(&in, &id) != STATUS_OK)
        return STATUS_INVALID;
    if (space->look_ms == 0 || env_now_ms(space->env) > space->look_ms + PATIENCE_MS)
        return STATUS_AGAIN;
    TRY(store_get(store, store_scratch(store), META_TABLE_INSTANCE, id, 0, &row));
    uint64_t cold_bytes = exempt_bytes(&row.instance, &space->stored, &space->hot);
    cold_bytes -=
        u64_min(cold_bytes, exempt_bytes(&row.instance, &space->deleted, &space->hot_deleted));
    writer_u64_le(&out, rate_add(counted_bytes(space, &row.instance), cold_bytes));
    writer_u64_le(&out, raised_limit(space, &row.instance, cold_bytes));
    writer_u64_le(&out, tallies_sum(&space->deleted, id));
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    return STATUS_OK;
}

enum status space_on_call(struct space *space, struct rpc_request *request)
{
    if (!leads(space))
        return STATUS_NOT_LEADER;
    if (store_format(space->propose->store) < SPACE_FORMAT)
        return STATUS_VERSION;
    return request->method == META_SPACE ? on_report(space, request) : on_stored(space, request);
}

/* The sums of the last look have to include the writes and trims that came before the report's
 * figures. A storage node's report and a look may each take an interval. */
static bool is_settled(struct space *space, const struct space_deleted *told)
{
    return space->look_ms != 0 && env_now_ms(space->env) <= space->look_ms + SILENT_MS &&
           told->age_ms >= 2 * space->interval_ms + SETTLE_MS;
}

void space_on_deleted(struct space *space, struct uuid node, const struct space_deleted *told)
{
    struct store *store = space->propose->store;
    struct meta_row row;

    if (!leads(space) || store_format(store) < FORMAT_MESSAGING || !is_settled(space, told) ||
        space->command_count >= COMMANDS_MAX ||
        store_get(store, store_scratch(store), META_TABLE_SHARD, told->shard, 0, &row) != STATUS_OK)
        return;
    const struct meta_shard *shard = &row.shard;
    uint64_t stored_bytes = tallies_sum(&space->segments, told->shard);
    if (!uuid_equal(shard->owner.node, node) || shard->epoch != told->epoch ||
        shard->deleted.raw_bytes == told->raw_bytes)
        return;
    if (stored_bytes == 0 && told->raw_bytes > 0)
        return; /* all replicas are away */
    const struct meta_command command = { .type = META_SHARD_DELETED,
        .shard = shard->id,
        .epoch = shard->epoch,
        .position = tallies_sum(&space->stored, shard->instance.value),
        .row = { .table = META_TABLE_SHARD,
            .shard.deleted = space_rule_deleted(&shard->deleted, told, stored_bytes) } };
    struct propose_command *op = (struct propose_command *)propose_create(
        space->propose, sizeof(*op), &space->command_count, NULL, NULL);
    op->command = command;
    propose_submit(space->propose, NULL, op);
}

uint64_t space_limit(struct space *space, struct instance_id instance)
{
    struct store *store = space->propose->store;
    struct meta_row row;

    if (store_get(store, store_scratch(store), META_TABLE_INSTANCE, instance.value, 0, &row) !=
        STATUS_OK)
        return 0;
    if (!leads(space) || space->look_ms == 0)
        return row.instance.max_storage_bytes;
    return raised_limit(
        space, &row.instance, exempt_bytes(&row.instance, &space->stored, &space->hot));
}

bool space_is_known(struct space *space)
{
    return leads(space) &&
           (space->look_ms != 0 || env_now_ms(space->env) >= space->first_ms + PATIENCE_MS);
}

bool space_of_node(
    const struct space *space, struct uuid uuid, uint64_t *used_bytes, uint64_t *free_bytes)
{
    const struct space_node *node = node_find(space, uuid);

    if (node == NULL)
        return false;
    *used_bytes = node->hot_bytes;
    *free_bytes = node->free_bytes;
    return true;
}

uint64_t space_file_bytes(const struct space *space, struct uuid uuid)
{
    const struct space_node *node = node_find(space, uuid);

    return node == NULL ? 0 : node->file_bytes;
}

uint64_t space_segment_bytes(struct space *space, struct segment_id id)
{
    return tallies_get(&space->segments, id.shard.value, id.seq);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct space *space_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    uint64_t forecast_interval_ms)
{
    struct space *space = (struct space *)mem_alloc(env->mem, sizeof(*space));

    space->env = env;
    space->propose = propose;
    space->reconcile = reconcile;
    space->forecast.mem = env->mem;
    space->forecast.interval_ms = forecast_interval_ms;
    space->segments = space->hot_segments = (struct tallies){ .mem = env->mem };
    space->stored = space->deleted = space->hot = space->hot_deleted =
        (struct tallies){ .mem = env->mem, .is_sum = true };
    return space;
}

void space_destroy(struct space *space)
{
    ASSERT(space->command_count == 0);
    term_end(space);
    mem_free(space->env->mem, space);
}
