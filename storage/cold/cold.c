/* See cold.h. Each tick lets every duty compare the segments with what they should be, so a
 * restart or a lost command needs no handling of its own. */
#include "base/checksum.h"
#include "storage/cold/cold_cache.h"
#include "storage/cold/cold_private.h"

#define TICK_MS           100u
#define SEGMENTS_A_MS     32u /* A tick visits all segments, so many of them make ticks rarer. */
#define COMMAND_MS        5000u
#define COMMANDS_MAX      16u
#define BACKOFF_DOUBLINGS 14u /* about four hours */
#define RATE_SAMPLE_MS    5000u
#define RATE_SAMPLES      12u
#define TAKEOVER_RATE     KIB(4) /* bytes a millisecond that the first replica should reach */
#define NODES_APART_MS    1000u  /* The nodes see a change of the settings at different times. */

/* ---- what the duties share ------------------------------------------------------------------- */

static const struct witness_link *witness_of(const struct cold *cold)
{
    return &storage_meta_client_witness(cold->meta)->link;
}

bool cold_is_current(const struct cold *cold)
{
    const struct witness_link *witness = witness_of(cold);
    uint64_t index = meta_client_watch_index(witness->meta);

    return witness_link_has_leader(witness) && !cold->store->is_naming &&
           index >= cold->highest_index &&
           witness_era(index) >= witness_era(witness->report.mark.index) &&
           storage_meta_client_time_ms(cold->meta) != 0;
}

bool cold_owns_bucket(const struct cold *cold)
{
    return cold->settings.generation != 0 && cold->detach_index == 0 &&
           cold->link.owned_generation == cold->settings.generation;
}

static uint32_t live_place(const struct cold *cold, struct uuid node)
{
    uint32_t place = 0;

    while (place < cold->live_count && !uuid_equal(cold->live_nodes[place], node))
        place++;
    return place;
}

uint32_t cold_rank(const struct cold *cold, const struct segment *segment)
{
    uint32_t rank = 0;

    for (uint8_t i = 0; i < segment->replica_count; i++) {
        struct uuid node = segment->replicas[(segment->id.seq + i) % segment->replica_count];

        if (uuid_equal(node, cold->node))
            return rank;
        rank += live_place(cold, node) < cold->live_count;
    }
    return REPLICAS_MAX;
}

uint64_t cold_turn_ms(const struct cold *cold, const struct segment *segment)
{
    uint64_t transfer_ms =
        cold->store->cold.is_short ? 0 : segment_local_bytes(segment) / TAKEOVER_RATE;

    return cold_rank(cold, segment) * (2 * cold->config->bucket_check_ms + transfer_ms);
}

bool cold_is_failing(const struct cold *cold)
{
    return cold->link.failing_ms != 0;
}

struct upload_name cold_name(const struct segment *segment, const struct upload *upload)
{
    return (struct upload_name){ .shard = segment->id.shard.value,
        .epoch = segment->id.epoch,
        .seq = segment->id.seq,
        .end = segment->base + upload->length,
        .version = upload->version,
        .id = upload->id };
}

struct segment *cold_segment(const struct cold *cold, const struct upload_name *name)
{
    struct segment *segment = segment_table_find(
        &cold->store->table, (struct segment_id){ { name->shard }, name->epoch, name->seq });

    return segment != NULL && (!segment->is_deleted || segment->cold.is_renewing) ? segment : NULL;
}

void cold_back_off(const struct cold *cold, struct segment *segment)
{
    struct segment_cold_plan *plan = &segment->cold.plan;

    plan->next_ms = env_now_ms(cold->env) + ((uint64_t)COLD_RETRY_MS << plan->failure_count);
    if (plan->failure_count < BACKOFF_DOUBLINGS)
        plan->failure_count++;
}

void cold_call(struct cold *cold, struct meta_client_call *call, meta_client_cb done)
{
    call->deadline_ns = env_now_ns(cold->env) + COMMAND_MS * UINT64_C(1000000);
    call->done = done;
    call->context = cold;
    meta_client_call(witness_of(cold)->meta, call);
}

void cold_command(struct cold *cold, struct meta_client_call *call, meta_client_cb done)
{
    call->method = META_COMMAND;
    call->command.owner.node = cold->node;
    cold_call(cold, call, done);
}

static void on_told(struct meta_client_call *call)
{
    struct cold *cold = (struct cold *)call->context;

    cold->command_count--;
    if (!cold->is_closing && call->status == STATUS_OK && call->command.type == META_SHARD_PRESS) {
        COLD_FOR_SEGMENTS(cold, segment)
        {
            segment->cold.plan.is_pressed |= segment->base < call->command.position &&
                                             segment->id.shard.value == call->command.shard.value;
        }
    }
    mem_free(cold->env->mem, call);
}

void cold_tell(struct cold *cold, struct segment *segment, const struct meta_command *command)
{
    uint64_t *next_ms = segment != NULL ? &segment->cold.plan.tell_ms : &cold->detached_ms;

    if (cold->command_count == COMMANDS_MAX || env_now_ms(cold->env) < *next_ms)
        return;
    *next_ms = env_now_ms(cold->env) + UINT64_C(2) * COLD_RETRY_MS;
    struct meta_client_call *call =
        (struct meta_client_call *)mem_alloc(cold->env->mem, sizeof(*call));
    call->command = *command;
    cold->command_count++;
    cold_command(cold, call, on_told);
}

/* ---- ticks ----------------------------------------------------------------------------------- */

static void sample_write_rate(struct cold *cold)
{
    uint64_t now_ms = env_now_ms(cold->env), bytes = cold->store->journal.stats.commit_bytes;

    if (now_ms < cold->sampled_ms + RATE_SAMPLE_MS)
        return;
    uint64_t rate = (bytes - cold->sampled_bytes) * 1000 / (now_ms - cold->sampled_ms);
    /* The estimate follows a rise at once, because it must not promise too much time. */
    if (cold->sampled_ms != 0)
        cold->write_rate =
            u64_max(rate, (cold->write_rate * (RATE_SAMPLES - 1) + rate) / RATE_SAMPLES);
    cold->sampled_ms = now_ms;
    cold->sampled_bytes = bytes;
}

static uint64_t time_of(const struct cold *cold)
{
    return cold->meta == NULL ? 0 : storage_meta_client_time_ms(cold->meta);
}

static void update_policy(struct cold *cold)
{
    struct cold_policy *policy = &cold->store->cold;
    uint64_t time_ms = time_of(cold);

    policy->trusts_bucket = cold->settings.generation != 0 && cold->detach_index == 0 &&
                            cold->link.owner.fault == BUCKET_FAULT_NONE;
    policy->time_ms = time_ms;
    policy->keep_local_ms = cold->settings.keep_local_ms;
    if (time_ms != 0) /* The time can be set back. */
        cold->changed_ms = u64_min(cold->changed_ms, time_ms);
    policy->read_since_ms = u64_max(time_ms - u64_min(time_ms, cold->config->bucket_proof_ms),
        cold->changed_ms - u64_min(cold->changed_ms, NODES_APART_MS));
}

static void on_tick(struct env_timer *timer)
{
    struct cold *cold = CONTAINER_OF(timer, struct cold, timer);

    env_timer_after_ms(
        cold->env, timer, TICK_MS + cold->store->table.segment_count / SEGMENTS_A_MS, on_tick);
    cold->highest_index =
        u64_max(cold->highest_index, meta_client_watch_index(witness_of(cold)->meta));
    sample_write_rate(cold);
    update_policy(cold);
    cold_link_tick(cold);
    cold_cache_expire(cold->cache);
    cold_drop_tick(cold);
    cold_upload_tick(cold);
    cold_audit_tick(cold);
    cold_sweep_tick(cold);
}

static void begin_ticks(struct cold *cold)
{
    if (cold->is_ticking || cold->meta == NULL ||
        (cold->settings.generation == 0 && cold->store->table.locator_count == 0))
        return;
    cold->is_ticking = true;
    env_timer_after_ms(cold->env, &cold->timer, 0, on_tick);
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void on_node(struct cold *cold, const struct meta_row *row)
{
    uint32_t place = live_place(cold, row->node.uuid);

    if (place < cold->live_count)
        cold->live_nodes[place] = cold->live_nodes[--cold->live_count];
    if (row->deleted ||
        (row->node.state != META_NODE_ACTIVE && row->node.state != META_NODE_DRAINING))
        return;
    cold->live_nodes = (struct uuid *)mem_realloc(
        cold->env->mem, cold->live_nodes, (cold->live_count + 1) * sizeof(struct uuid));
    cold->live_nodes[cold->live_count++] = row->node.uuid;
}

void cold_on_row(struct cold *cold, const struct meta_row *row)
{
    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE)
        on_node(cold, row);
    if (row->table != META_TABLE_CLUSTER)
        return;
    if (cold->detach_index != 0 && row->cluster.bucket.size_bytes == 0)
        cold->has_uploads = false; /* The last tick saw uploads that the detach has ended. */
    cold->detach_index = row->cluster.detach_index;
    cold->point = row->cluster.point;
    uint64_t hash = checksum_xxh3(row->cluster.bucket);
    uint64_t url_hash = checksum_xxh3(bytes_from_text(cold->settings.url));
    if (bucket_settings_decode(row->cluster.bucket, &cold->settings) != STATUS_OK)
        cold->settings.generation = 0;
    if (hash != cold->settings_hash && cold->settings.generation != 0) {
        cold->changed_ms = cold->settings_hash != 0 ? time_of(cold) : 0;
        if (cold->settings_hash != 0)
            cold_audit_suspect(
                cold, url_hash != checksum_xxh3(bytes_from_text(cold->settings.url)) ||
                          cold->link.owner.fault == BUCKET_FAULT_NO_MARKER);
        cold->settings_hash = hash;
        s3_client_configure(cold->link.s3, &cold->settings);
        memset(cold->link.failures, 0, sizeof(cold->link.failures));
        cold->link.marker_ms = cold->link.rules_ms = cold->link.announced_until_ms = 0;
    }
    update_policy(cold);
    begin_ticks(cold);
}

/* ---- reports --------------------------------------------------------------------------------- */

static void count_segment(
    const struct cold *cold, const struct segment *segment, struct storage_metrics *out)
{
    const struct segment_cold *state = &segment->cold;
    uint64_t stored_bytes = segment_stored_bytes(segment);
    uint64_t share_bytes = stored_bytes / segment->replica_count;

    out->bucket_waiting_bytes +=
        cold->detach_index == 0 && cold_upload_is_due(segment) ? share_bytes : 0;
    if (state->upload.id == 0)
        return;
    uint64_t local_bytes = u64_min(segment_local_bytes(segment), stored_bytes);
    out->bucket_uploaded_bytes += share_bytes;
    out->bucket_dropped_bytes += segment_has_all(segment) ? 0 : share_bytes;
    out->bucket_absent_bytes += stored_bytes - local_bytes;
    if (!cold_is_failing(cold) && segment_store_cold_is_droppable(cold->store, segment))
        out->bucket_cached_bytes += local_bytes;
    out->bucket_damaged += state->damaged_end != 0 && !segment_accepts_damage(segment);
}

void cold_metrics(const struct cold *cold, struct storage_metrics *out)
{
    const struct s3_client_counts *counts = &cold->link.counts;
    uint64_t space_bytes = segment_store_space_bytes(cold->store);

    out->bucket_gets = counts->requests[S3_GET];
    out->bucket_puts = counts->requests[S3_PUT];
    out->bucket_lists = counts->requests[S3_LIST];
    out->bucket_deletes = counts->requests[S3_DELETE];
    out->bucket_failures = counts->failed_count;
    out->bucket_sent_bytes = counts->sent_bytes;
    out->bucket_received_bytes = counts->received_bytes;
    if (cold->settings.generation == 0 && !cold->has_uploads)
        return;
    COLD_FOR_SEGMENTS(cold, segment)
    {
        if (!segment->is_deleted && cold_rank(cold, segment) < REPLICAS_MAX)
            count_segment(cold, segment, out);
    }
    const struct s3_rules rules = cold_link_rules(cold);
    out->bucket_expiry_s = rules.expiry_days * BUCKET_DAY_SECONDS;
    out->bucket_archive_s = rules.archive_days * BUCKET_DAY_SECONDS;
    if (cold_is_failing(cold))
        out->bucket_failing_s = 1 + (env_now_ms(cold->env) - cold->link.failing_ms) / 1000;
    if (cold->write_rate != 0 && space_bytes != UINT64_MAX)
        out->bucket_space_left_s = 1 + (space_bytes + out->bucket_cached_bytes) / cold->write_rate;
}

static void on_state(struct rpc_request *request, void *context)
{
    cold_probe_answer(request, cold_link_outcome((const struct cold *)context));
}

/* ---- life ------------------------------------------------------------------------------------ */

struct cold *cold_create(struct segment_store *store, const struct storage_config *config)
{
    struct cold *cold = (struct cold *)mem_alloc(store->env->mem, sizeof(*cold));

    cold->env = store->env;
    cold->store = store;
    cold->config = config;
    cold->cluster = store->options.cluster;
    cold->node = store->options.node;
    cold->link.s3 = s3_client_create(cold->env, &cold->link.counts);
    cold->cache = cold_cache_create(cold);
    return cold;
}

void cold_start(struct cold *cold, struct storage_meta_client *meta, struct rpc_server *server)
{
    const uint32_t operators = 1u << TLS_ROLE_OPERATOR, voters = 1u << TLS_ROLE_META;

    cold->meta = meta;
    rpc_server_handle(server, BUCKET_PROBE, operators, cold_probe_on_request, cold);
    rpc_server_handle(server, BUCKET_CLAIM, operators, cold_probe_on_request, cold);
    rpc_server_handle(server, BUCKET_STATE, operators | voters, on_state, cold);
    rpc_server_handle(server, POINT_LENGTH, voters, cold_point_on_length, cold);
    rpc_server_handle(server, POINT_SAVE, voters, cold_tail_on_save, cold);
    rpc_server_handle(server, POINT_PUT, voters, cold_point_on_put, cold);
    begin_ticks(cold);
}

void cold_close(struct cold *cold, void (*closed)(void *context), void *context)
{
    ASSERT(!cold->is_closing);
    cold->is_closing = true;
    env_timer_stop(cold->env, &cold->timer);
    cold_read_resume(cold);
    cold_probe_close(cold);
    cold_point_close(cold);
    s3_client_close(cold->link.s3, closed, context);
}

void cold_destroy(struct cold *cold)
{
    ASSERT(cold->command_count == 0);
    ASSERT(cold->probe == NULL);
    cold_upload_free(cold);
    cold_audit_free(cold);
    cold_point_free(cold);
    cold_cache_destroy(cold->cache);
    mem_free(cold->env->mem, cold->sweep);
    mem_free(cold->env->mem, cold->live_nodes);
    mem_free(cold->env->mem, cold);
}
