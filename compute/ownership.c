/* One entry per shard that is desired here:
 *
 *   WAITING -> OPEN (its struct shard acquires or serves) -> CLOSING -> WAITING, or gone
 *
 * It waits while another node that lives still owns the shard: that one seals and releases, and no
 * request is left uncertain. It waits OWNERSHIP_HANDOVER_MS at most; an acquire fences whoever is
 * late. A shard that was deposed while meta still wants it here waits a moment (jittered) and is
 * acquired again under the next epoch; each time that it did not serve for a while, twice as long:
 * an epoch is a command to meta and a fence on its storage nodes. A shard that opens takes what its
 * standby has read, if this node has one (standbys.h). */
#define uthash_malloc(size)    mem_alloc(ownership->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(ownership->options.env->mem, ptr)

#include "compute/ownership.h"

#include "base/assert.h"
#include "base/hash.h"
#include "compute/quota/cache_share.h"
#include "compute/shard/shard_meter.h"
#include "compute/shard/shard_sleep.h"
#include "compute/standbys.h"

#define OWNERSHIP_RETRY_MS    100
#define OWNERSHIP_DOUBLINGS   5u     /* 3.2 s: a replica that comes back is not waited for longer */
#define OWNERSHIP_SERVED_MS   10000u /* who served for so long begins anew */
#define OWNERSHIP_SHARE_MS    10u /* the cache is shared anew once for all that come or go in it */
#define OWNERSHIP_STATE_MS    1000u /* the state of shards is weighed so often */
#define ELASTIC_CHECKPOINTS   8u  /* times as many: a node that comes reads all since the last */
#define AGE_SEGMENTS          32768u /* of all shards: the storage nodes have space for more */
#define OWNERSHIP_HANDOVER_MS 5000   /* above what a release may take: shard_life.c */

struct owned_shard {
    uint64_t id;
    struct instance_id instance;
    uint64_t cache_bytes; /* its part; 0: none was given yet */
    enum shard_restriction restriction;
    struct ownership *ownership;
    struct shard *shard; /* NULL: closed */
    bool is_desired;
    bool is_closing;
    bool is_handed_over;  /* waits for another node's release */
    uint64_t since_ns;    /* desired here, or closed here */
    uint64_t serving_ns;  /* since then; 0: it did not serve in this life */
    uint32_t vain_count;  /* lives in a row that were short */
    uint32_t alike_count; /* ... and of them, those that end with `report` */
    uint64_t looked_lac;  /* at the last look for stalls */
    uint32_t still_count; /* looks in a row that found no progress */
    bool is_stalled;
    bool is_full; /* it refuses sends, but another owner would do no better */
    struct env_timer retry;
    struct shard_report report; /* of the life before, if it did not serve */
    UT_hash_handle hh;
};

struct ownership {
    struct ownership_options options;
    struct owned_shard *shards;
    bool is_stopping;
    void (*done)(void *context);
    void *context;
    struct env_req deferred;
    struct standbys *standbys;
    bool has_standbys; /* they have not stopped */
    struct env_timer share, announce, weigh;
    bool is_sharing, is_announcing, is_weighing;
};

static uint32_t ownership_count_for_standbys(void *context)
{
    return ownership_count((const struct ownership *)context);
}

struct ownership *ownership_create(const struct ownership_options *options)
{
    struct ownership *ownership =
        (struct ownership *)mem_alloc(options->env->mem, sizeof(*ownership));
    const struct standbys_options standbys = { .env = options->env,
        .config = options->config,
        .self = options->self,
        .meta = options->meta,
        .link = options->link,
        .owned_count = ownership_count_for_standbys,
        .context = ownership };

    ownership->options = *options;
    ownership->standbys = standbys_create(&standbys);
    ownership->has_standbys = true;
    return ownership;
}

void ownership_destroy(struct ownership *ownership)
{
    ASSERT(ownership->shards == NULL);
    standbys_destroy(ownership->standbys);
    mem_free(ownership->options.env->mem, ownership);
}

static void ownership_open(struct owned_shard *owned);

static void ownership_on_stopped(struct env_req *req)
{
    struct ownership *ownership = CONTAINER_OF(req, struct ownership, deferred);

    ownership->done(ownership->context);
}

/* For a moment after it came, as if all shards were of one instance. */
static uint64_t owned_cache_bytes(const struct owned_shard *owned)
{
    const struct compute_config *config = owned->ownership->options.config;
    uint32_t count = u32_max(HASH_COUNT(owned->ownership->shards), 1);

    if (owned->cache_bytes != 0)
        return owned->cache_bytes;
    return u64_min(config->cache_bytes, config->node_cache_bytes / count);
}

static void ownership_on_weigh(struct env_timer *timer)
{
    struct ownership *ownership = CONTAINER_OF(timer, struct ownership, weigh);
    const struct ownership_options *options = &ownership->options;
    enum shard_restriction before[COMPUTE_TENANT_SLOTS] = { SHARD_UNRESTRICTED };
    struct state_share share = { 0 };
    struct owned_shard *owned, *next;

    HASH_ITER(hh, ownership->shards, owned, next)
    {
        cache_share_add_state(
            &share, owned->instance, owned->shard == NULL ? 0 : shard_state_bytes(owned->shard));
        uint32_t slot = cache_share_state_slot(&share, owned->instance);
        if (owned->restriction > before[slot])
            before[slot] = owned->restriction;
    }
    HASH_ITER(hh, ownership->shards, owned, next)
    {
        enum shard_restriction now =
            cache_share_restriction(&share, options->config->node_state_bytes, owned->instance,
                before[cache_share_state_slot(&share, owned->instance)]);

        if (now != owned->restriction)
            LOG_EVENT(options->env, now == SHARD_UNRESTRICTED ? LOG_INFO : LOG_WARN,
                now == SHARD_UNRESTRICTED ? "shard.unrestricted" : "shard.restricted",
                "shard=%llu instance=%llu level=%d", (unsigned long long)owned->id,
                (unsigned long long)owned->instance.value, (int)(now - (now >= SHARD_FEW_RETRIES)));
        owned->restriction = now;
        if (owned->shard != NULL)
            shard_restrict(owned->shard, now);
    }
    options->metrics->state_bytes = share.total_bytes;
    ownership->is_weighing = ownership->shards != NULL;
    if (ownership->is_weighing)
        env_timer_after_ms(options->env, timer, OWNERSHIP_STATE_MS, ownership_on_weigh);
}

static void ownership_on_share(struct env_timer *timer)
{
    struct ownership *ownership = CONTAINER_OF(timer, struct ownership, share);
    const struct compute_config *config = ownership->options.config;
    struct cache_share share = { 0 };
    struct owned_shard *owned, *next;

    ownership->is_sharing = false;
    if (!ownership->is_weighing)
        ownership_on_weigh(&ownership->weigh);
    HASH_ITER(hh, ownership->shards, owned, next)
    {
        cache_share_add(&share, owned->instance);
    }
    cache_share_divide(&share, config->node_cache_bytes, config->cache_bytes);
    HASH_ITER(hh, ownership->shards, owned, next)
    {
        owned->cache_bytes = cache_share_of_shard(&share, owned->instance);
        if (owned->shard != NULL)
            shard_cache(owned->shard, owned->cache_bytes);
    }
}

/* Memory does not grow with the shards of nodes that left. */
static void share_cache(struct ownership *ownership)
{
    if (ownership->is_sharing || ownership->is_stopping)
        return;
    ownership->is_sharing = true;
    env_timer_after_ms(
        ownership->options.env, &ownership->share, OWNERSHIP_SHARE_MS, ownership_on_share);
}

static void end_if_stopped(struct ownership *ownership)
{
    if (!ownership->has_standbys && ownership->shards == NULL)
        env_defer(ownership->options.env, &ownership->deferred, ownership_on_stopped);
}

static void owned_drop(struct owned_shard *owned)
{
    struct ownership *ownership = owned->ownership;

    env_timer_stop(ownership->options.env, &owned->retry);
    HASH_DELETE(hh, ownership->shards, owned);
    share_cache(ownership);
    mem_free(ownership->options.env->mem, owned);
    end_if_stopped(ownership);
}

static void owned_on_retry(struct env_timer *timer)
{
    struct owned_shard *owned = CONTAINER_OF(timer, struct owned_shard, retry);

    if (owned->shard == NULL && owned->is_desired && !owned->ownership->is_stopping)
        ownership_open(owned);
}

static void owned_on_closed(void *context)
{
    struct owned_shard *owned = (struct owned_shard *)context;
    struct env *env = owned->ownership->options.env;
    uint64_t now_ns = env_now_ns(env);
    bool is_vain =
        owned->serving_ns == 0 || now_ns - owned->serving_ns < OWNERSHIP_SERVED_MS * 1000000ull;

    owned->shard = NULL;
    owned->is_closing = false;
    owned->serving_ns = 0;
    owned->since_ns = now_ns;
    if (!owned->is_desired || owned->ownership->is_stopping) {
        owned_drop(owned);
        return;
    }
    if (!is_vain)
        owned->vain_count = 0;
    uint64_t wait_ms = (uint64_t)OWNERSHIP_RETRY_MS
                       << u64_min(owned->vain_count, OWNERSHIP_DOUBLINGS);
    owned->vain_count++;
    env_timer_after_ms(
        env, &owned->retry, wait_ms + env_random(env) % OWNERSHIP_RETRY_MS, owned_on_retry);
}

static void owned_close(struct owned_shard *owned, bool release)
{
    uint8_t state = owned->report.state;

    if (owned->is_closing)
        return;
    owned->is_closing = true;
    shard_loss_report(owned->shard, &owned->report);
    owned->alike_count = owned->report.state == state ? owned->alike_count + 1 : 0;
    owned->ownership->options.on_closing(owned->shard, owned->ownership->options.context);
    shard_close(owned->shard, release, owned_on_closed, owned);
}

/* All that is held or parked at the node looks again: once for the shards of a turn. */
static void ownership_on_announce(struct env_timer *timer)
{
    struct ownership *ownership = CONTAINER_OF(timer, struct ownership, announce);

    ownership->is_announcing = false;
    ownership->options.on_serving(ownership->options.context);
}

static void owned_on_serving(struct shard *shard, void *context)
{
    struct owned_shard *owned = (struct owned_shard *)context;
    struct ownership *ownership = owned->ownership;

    (void)shard;
    owned->serving_ns = env_now_ns(ownership->options.env);
    owned->still_count = 0;
    owned->is_stalled = owned->is_full = false;
    owned->report = (struct shard_report){ 0 };
    if (ownership->is_announcing || ownership->is_stopping)
        return;
    ownership->is_announcing = true;
    env_timer_after_ms(ownership->options.env, &ownership->announce, 0, ownership_on_announce);
}

static void owned_on_deposed(struct shard *shard, enum status reason, void *context)
{
    struct owned_shard *owned = (struct owned_shard *)context;

    (void)shard;
    if (owned->serving_ns != 0 || shard_is_told(owned->alike_count))
        LOG_EVENT(owned->ownership->options.env, LOG_WARN, "shard.deposed", "shard=%llu reason=%s",
            (unsigned long long)owned->id, status_name(reason));
    owned_close(owned, false);
}

/* Another node serves it, or is on its way out of it. */
static bool owned_is_elsewhere(const struct owned_shard *owned, const struct meta_shard *row)
{
    const struct ownership_options *options = &owned->ownership->options;
    const struct view_node *owner = cluster_view_node(options->view, row->owner.node);
    uint64_t waited_ns = env_now_ns(options->env) - owned->since_ns;

    return owner != NULL && !uuid_equal(row->owner.node, options->self->uuid) &&
           (owner->state == META_NODE_ACTIVE || owner->state == META_NODE_DRAINING) &&
           owner->incarnation == row->owner.incarnation &&
           waited_ns < OWNERSHIP_HANDOVER_MS * 1000000ull;
}

static bool owned_replace(
    const struct meta_segment *segment, uint32_t leave, struct uuid *out, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;

    return cluster_view_replace(owned->ownership->options.view, segment->replicas,
        segment->replica_count, leave, owned->id, out);
}

static uint64_t owned_lives(const struct meta_segment *segment, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;
    uint64_t sum = 0;

    for (uint8_t i = 0; i < segment->replica_count; i++) {
        const struct view_node *node =
            cluster_view_node(owned->ownership->options.view, segment->replicas[i]);
        sum += node == NULL ? 0 : node->incarnation;
    }
    return sum;
}

static uint64_t owned_lite_ttl_ms(struct topic_id id, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;
    const struct view_topic *topic = cluster_view_topic_by_id(owned->ownership->options.view, id);

    return topic == NULL ? 0 : topic->lite_ttl_ms;
}

static uint64_t owned_topic_retention_ms(struct topic_id id, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;
    const struct view_topic *topic = cluster_view_topic_by_id(owned->ownership->options.view, id);

    return topic == NULL ? 0 : topic->retention_ms;
}

static struct bytes owned_topic_name(struct topic_id id, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;
    const struct view_topic *topic = cluster_view_topic_by_id(owned->ownership->options.view, id);

    return topic == NULL ? BYTES_NONE : bytes_from_text(topic->name);
}

static bool owned_is_switched(struct topic_id id, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;
    const struct view_topic *topic = cluster_view_topic_by_id(owned->ownership->options.view, id);

    return topic != NULL && topic->mirror == META_MIRROR_SWITCHED;
}

static uint32_t owned_leaving(const struct meta_segment *segment, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;
    uint32_t leaving = 0;

    for (uint8_t i = 0; i < segment->replica_count; i++) {
        const struct view_node *node =
            cluster_view_node(owned->ownership->options.view, segment->replicas[i]);
        leaving |= (uint32_t)(node != NULL && node->is_leaving) << i;
    }
    return leaving;
}

static uint32_t owned_misplaced(const struct meta_segment *segment, void *context)
{
    const struct owned_shard *owned = (const struct owned_shard *)context;

    return cluster_view_misplaced(
        owned->ownership->options.view, segment->replicas, segment->replica_count, owned->id);
}

static void owned_look_at_bucket(struct owned_shard *owned)
{
    struct cluster_view *view = owned->ownership->options.view;
    const struct view_shard *row = cluster_view_shard(view, (struct shard_id){ owned->id });

    if (owned->shard != NULL && row != NULL)
        shard_cold_on_row(owned->shard, &row->row, cluster_view_has_bucket(view));
}

static struct shard_limits owned_limits(
    const struct owned_shard *owned, const struct view_instance *instance)
{
    const struct ownership_options *options = &owned->ownership->options;

    return (struct shard_limits){ .pending_bytes_max = options->config->pending_bytes,
        .cache_bytes_max = owned_cache_bytes(owned),
        .segment_bytes_max = options->config->segment_bytes,
        .lite_topics_max = (uint32_t)options->config->lite_topics_max,
        .lite_subscriptions_max = (uint32_t)options->config->lite_subscriptions_max,
        .trouble_ms_max = (uint32_t)options->config->trouble_ms,
        .transaction_first_ms = options->config->transaction_first_ms,
        .transaction_check_ms = options->config->transaction_check_ms,
        .transaction_check_count = (uint32_t)options->config->transaction_check_count,
        .transaction_open_max = (uint32_t)options->config->transaction_limit,
        .transaction_parked_max = (uint32_t)options->config->transaction_parked_limit,
        .checkpoint_bytes = options->config->checkpoint_bytes /
                            (cluster_view_is_elastic(options->view) ? ELASTIC_CHECKPOINTS : 1),
        .index_entries = options->config->index_entries,
        .run_terms = (uint32_t)options->config->search_run_terms,
        .summary_runs = (uint32_t)options->config->search_summary_runs,
        .timer_near_ms = options->config->timer_near_ms,
        .restored_ms = instance->restored_ms,
        .age_segments_max =
            u32_max(AGE_SEGMENTS / u32_max(cluster_view_shard_count(options->view), 1), 16) };
}

static void ownership_open(struct owned_shard *owned)
{
    const struct ownership_options *options = &owned->ownership->options;
    const struct view_shard *row =
        cluster_view_shard(options->view, (struct shard_id){ owned->id });
    const struct view_instance *instance =
        row == NULL ? NULL : cluster_view_instance(options->view, row->row.instance);

    ASSERT(owned->shard == NULL);
    env_timer_stop(options->env, &owned->retry);
    /* Its instance's row comes later, or it was deleted; or the release's row brings us back. */
    owned->is_handed_over = instance != NULL && owned_is_elsewhere(owned, &row->row);
    if (instance == NULL || owned->is_handed_over) {
        env_timer_after_ms(options->env, &owned->retry, OWNERSHIP_RETRY_MS, owned_on_retry);
        return;
    }
    const struct shard_options shard = {
        .env = options->env,
        .id = row->row.id,
        .owner = { options->self->uuid, options->self->incarnation },
        .owner_name = options->config->name,
        .replica_count = instance->replicas,
        .ack_quorum = instance->ack_quorum,
        .retention_ms = instance->retention_ms,
        .meta = options->meta,
        .link = options->link,
        .pace = options->pace,
        .instance = owned->instance,
        .time = cluster_view_clock,
        .time_context = options->view,
        .drift_ms = cluster_view_drift_ms(options->view),
        .lost_count = &options->metrics->waiting_lost_count,
        .format = cluster_view_format(options->view),
        .limits = owned_limits(owned, instance),
        .on_serving = owned_on_serving,
        .on_deposed = owned_on_deposed,
        .replace = owned_replace,
        .leaving = owned_leaving,
        .misplaced = owned_misplaced,
        .lives = owned_lives,
        .lite_ttl_ms = owned_lite_ttl_ms,
        .topic_retention_ms = owned_topic_retention_ms,
        .topic_name = owned_topic_name,
        .number = row->row.number,
        .is_switched = owned_is_switched,
        .context = owned,
        .alike_count = owned->alike_count,
        .standby = standbys_find(owned->ownership->standbys, row->row.id),
    };
    owned->shard = shard_create(&shard);
    standbys_drop(owned->ownership->standbys, shard.id);
    shard_meter_rules(owned->shard, &instance->capacity);
    shard_restrict(owned->shard, owned->restriction);
    owned_look_at_bucket(owned);
    shard_set_reserve_used(owned->shard, instance->is_reserve_used);
}

void ownership_on_instance(struct ownership *ownership, const struct view_instance *instance)
{
    struct owned_shard *owned, *next;

    HASH_ITER(hh, ownership->shards, owned, next)
    {
        const struct view_shard *row =
            cluster_view_shard(ownership->options.view, (struct shard_id){ owned->id });

        if (owned->shard == NULL || row == NULL || row->row.instance.value != instance->id.value)
            continue;
        shard_meter_rules(owned->shard, &instance->capacity);
        if (!BUG(ownership->options.env, retention_not_told))
            shard_retain(owned->shard, instance->retention_ms);
        shard_set_reserve_used(owned->shard, instance->is_reserve_used);
    }
}

void ownership_on_storage(struct ownership *ownership)
{
    struct owned_shard *owned, *next;

    HASH_ITER(hh, ownership->shards, owned, next)
    {
        if (owned->shard != NULL)
            shard_storage_changed(owned->shard);
    }
}

void ownership_on_bucket(struct ownership *ownership)
{
    for (struct owned_shard *owned = ownership->shards; owned != NULL;
        owned = (struct owned_shard *)owned->hh.next)
        owned_look_at_bucket(owned);
}

/* A person accepted what is lost while this epoch tried in vain: the next one finds it with the
 * segments. */
static void owned_look_at_loss(struct owned_shard *owned, const struct meta_shard *row)
{
    if (row->loss_epoch == 0 || row->loss_epoch != row->epoch)
        return;
    owned->vain_count = 0;
    if (owned->shard == NULL)
        ownership_open(owned);
    else
        owned_close(owned, shard_is_serving(owned->shard));
    owned->report = (struct shard_report){ 0 };
}

/* A recovery of the metadata raises every epoch, and may leave the shard with this node. An idle
 * shard would not notice that, because only a write meets the new fence. */
static void owned_look_at_epoch(struct owned_shard *owned, const struct meta_shard *row)
{
    struct shard_figures figures;

    if (owned->shard == NULL || owned->is_closing || !shard_is_serving(owned->shard))
        return;
    shard_figures(owned->shard, &figures);
    if (row->epoch > figures.epoch)
        owned_on_deposed(owned->shard, STATUS_DEPOSED, owned);
}

void ownership_on_shard(struct ownership *ownership, const struct view_shard *row)
{
    bool is_desired = uuid_equal(row->row.desired, ownership->options.self->uuid);
    struct owned_shard *owned;

    HASH_FIND(hh, ownership->shards, &row->row.id.value, sizeof(row->row.id.value), owned);
    if (ownership->is_stopping)
        return;
    standbys_on_shard(ownership->standbys, &row->row);
    if (owned == NULL && !is_desired)
        return;
    if (owned == NULL) {
        owned = (struct owned_shard *)mem_alloc(ownership->options.env->mem, sizeof(*owned));
        owned->id = row->row.id.value;
        owned->instance = row->row.instance;
        owned->ownership = ownership;
        owned->is_desired = true;
        owned->since_ns = env_now_ns(ownership->options.env);
        HASH_ADD(hh, ownership->shards, id, sizeof(owned->id), owned);
        share_cache(ownership);
        ownership_open(owned);
        return;
    }
    if (is_desired && !owned->is_desired)
        owned->since_ns = env_now_ns(ownership->options.env);
    owned->is_desired = is_desired;
    if (is_desired) {
        if (owned->shard == NULL && owned->is_handed_over)
            ownership_open(owned); /* it was waited for: perhaps this is its release */
        owned_look_at_loss(owned, &row->row);
        owned_look_at_epoch(owned, &row->row);
        owned_look_at_bucket(owned);
        return;
    }
    /* After a deletion since its last report it is only released, and the leader wakes it. */
    if (owned->shard != NULL && row->row.is_asleep &&
        !ownership->options.has_deleted(owned->shard, ownership->options.context))
        shard_sleep_begin(owned->shard);
    if (owned->shard != NULL && owned->is_stalled)
        shard_abandon(owned->shard);
    if (owned->shard != NULL)
        owned_close(owned, true);
    else if (!owned->is_closing)
        owned_drop(owned);
}

struct shard *ownership_shard(struct ownership *ownership, struct shard_id id)
{
    struct owned_shard *owned;

    HASH_FIND(hh, ownership->shards, &id.value, sizeof(id.value), owned);
    return owned == NULL || owned->is_closing ? NULL : owned->shard;
}

const struct shard *ownership_peek(struct ownership *ownership, struct shard_id id)
{
    struct owned_shard *owned;

    HASH_FIND(hh, ownership->shards, &id.value, sizeof(id.value), owned);
    return owned == NULL ? NULL : owned->shard;
}

struct shard *ownership_serving(struct ownership *ownership, struct shard_id id)
{
    struct shard *shard = ownership_shard(ownership, id);

    return shard != NULL && shard_is_serving(shard) ? shard : NULL;
}

bool ownership_report(struct ownership *ownership, struct shard_id id, struct shard_report *out)
{
    struct owned_shard *owned;

    HASH_FIND(hh, ownership->shards, &id.value, sizeof(id.value), owned);
    if (owned == NULL)
        return false;
    *out = owned->report;
    if (owned->shard != NULL && !owned->is_closing)
        shard_loss_report(owned->shard, out);
    /* Between two tries, and before the next one has come as far, this is what the last one found.
     */
    if (out->state == SHARD_REPORT_OPENS && owned->report.loss_count > 0)
        *out = owned->report;
    out->shard = id;
    out->is_stalled = owned->is_stalled || owned->is_full;
    out->state = out->state == 0 ? SHARD_REPORT_OPENS : out->state;
    return true;
}

static bool owned_is_serving(const struct owned_shard *owned)
{
    return owned->shard != NULL && !owned->is_closing && shard_is_serving(owned->shard);
}

uint32_t ownership_count(const struct ownership *ownership)
{
    return HASH_COUNT(ownership->shards);
}

uint32_t ownership_serving_count(const struct ownership *ownership)
{
    const struct owned_shard *owned;
    uint32_t count = 0;

    for (owned = ownership->shards; owned != NULL;
         owned = (const struct owned_shard *)owned->hh.next) {
        if (owned_is_serving(owned))
            count++;
    }
    return count;
}

uint32_t ownership_closed_count(struct ownership *ownership)
{
    struct owned_shard *owned, *next;
    struct shard_report report;
    uint32_t count = 0;

    HASH_ITER(hh, ownership->shards, owned, next)
    {
        count += owned->is_desired &&
                 ownership_report(ownership, (struct shard_id){ owned->id }, &report) &&
                 report.state != SHARD_REPORT_SERVES;
    }
    return count;
}

void ownership_each_serving(
    struct ownership *ownership, void (*visit)(struct shard *shard, void *context), void *context)
{
    struct owned_shard *owned;

    for (owned = ownership->shards; owned != NULL; owned = (struct owned_shard *)owned->hh.next) {
        if (owned_is_serving(owned))
            visit(owned->shard, context);
    }
}

static bool owned_reaches_quorum(
    const struct owned_shard *owned, const struct meta_segment *segment)
{
    const struct ownership_options *options = &owned->ownership->options;
    const struct view_instance *instance = cluster_view_instance(options->view, owned->instance);
    uint32_t reached_count = 0;

    if (segment == NULL || instance == NULL)
        return true;
    for (uint8_t i = 0; i < segment->replica_count; i++)
        reached_count += !options->is_cut(segment->replicas[i], options->context);
    return reached_count >= instance->ack_quorum;
}

uint32_t ownership_look_for_stalls(struct ownership *ownership, uint32_t tick_count)
{
    struct owned_shard *owned, *next;
    uint32_t count = 0;

    HASH_ITER(hh, ownership->shards, owned, next)
    {
        struct shard_figures figures = { 0 };
        bool serves = owned_is_serving(owned);

        if (serves)
            shard_figures(owned->shard, &figures);
        bool is_still = !serves || (figures.pending_bytes > 0 && figures.lac == owned->looked_lac);
        owned->still_count = is_still ? owned->still_count + 1 : 0;
        owned->looked_lac = figures.lac;
        owned->is_stalled =
            owned->still_count >= tick_count || !owned_reaches_quorum(owned, figures.segment);
        owned->is_full = figures.is_full;
        count += owned->is_desired && (owned->is_stalled || owned->is_full);
    }
    return count;
}

uint32_t ownership_each_working(struct ownership *ownership,
    void (*visit)(struct shard_id id, uint64_t epoch, void *context), void *context)
{
    struct owned_shard *owned, *next;
    struct shard_figures figures;
    uint32_t count = 0;

    HASH_ITER(hh, ownership->shards, owned, next)
    {
        if (!owned_is_serving(owned) || owned->is_stalled)
            continue;
        count++;
        if (visit == NULL)
            continue;
        shard_figures(owned->shard, &figures);
        visit((struct shard_id){ owned->id }, figures.epoch, context);
    }
    return count;
}

static void ownership_on_standbys_stopped(void *context)
{
    struct ownership *ownership = (struct ownership *)context;

    ownership->has_standbys = false;
    end_if_stopped(ownership);
}

void ownership_stop(struct ownership *ownership, void (*done)(void *context), void *context)
{
    struct owned_shard *owned, *next;

    ownership->is_stopping = true;
    ownership->done = done;
    ownership->context = context;
    env_timer_stop(ownership->options.env, &ownership->share);
    env_timer_stop(ownership->options.env, &ownership->announce);
    env_timer_stop(ownership->options.env, &ownership->weigh);
    standbys_stop(ownership->standbys, ownership_on_standbys_stopped, ownership);
    HASH_ITER(hh, ownership->shards, owned, next)
    {
        if (owned->shard == NULL && !owned->is_closing)
            owned_drop(owned);
        else
            owned_close(owned, true);
    }
}
