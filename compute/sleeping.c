/* See sleeping.h. */
#define uthash_malloc(size)    mem_alloc(sleeping->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(sleeping->options.env->mem, ptr)

#include "compute/sleeping.h"

#include "base/hash.h"
#include "compute/forget.h"
#include "compute/monitoring/mirror_lag.h"
#include "compute/shard/shard_sleep.h"
#include "net/rpc/meta_client.h"

#define MS         UINT64_C(1000000)
#define CALL_MS    1000u
#define AGAIN_MS   100u
#define OPENING_MS 2000u /* polls wait so long for the shards of an instance that has woken */

struct wake {
    struct instance_id instance;
    struct sleeping *sleeping;
    uint64_t asleep_ns; /* when it was last seen so */
    struct env_timer timer;
    struct meta_client_call call;
    uint8_t payload[sizeof(uint64_t)];
    uint64_t failed_count;
    bool is_calling, has_called;
    UT_hash_handle hh;
};

struct sleeping {
    struct sleeping_options options;
    struct wake *wakes;
    struct sleep_rules rules; /* as the leader said last */
    struct env_timer timer;
    struct meta_client_call call;
    struct writer report; /* of the call; base NULL: none is in flight */
    bool is_stopped;
};

/* ---- waking ---------------------------------------------------------------------------------- */

static void wake_drop(struct wake *wake)
{
    struct sleeping *sleeping = wake->sleeping;

    HASH_DELETE(hh, sleeping->wakes, wake);
    mem_free(sleeping->options.env->mem, wake);
}

/* Whatever the answer is, the rows tell: the leader may have lost its place since. */
static void wake_on_answer(struct meta_client_call *call)
{
    struct wake *wake = (struct wake *)call->context;
    struct sleeping *sleeping = wake->sleeping;

    wake->is_calling = false;
    if (call->status == STATUS_OK || sleeping->is_stopped)
        return;
    uint64_t count = ++wake->failed_count;
    if ((count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(sleeping->options.env, LOG_WARN, "instance.not_woken", "instance=%llu status=%s",
            (unsigned long long)wake->instance.value, status_name(call->status));
}

static void wake_call(struct wake *wake, struct shard_id shard)
{
    const struct sleeping_options *options = &wake->sleeping->options;
    struct writer out = writer_make(wake->payload, sizeof(wake->payload));

    if (wake->is_calling || (wake->has_called && BUG(options->env, wake_lost)))
        return;
    writer_u64_le(&out, shard.value);
    wake->is_calling = wake->has_called = true;
    wake->call = (struct meta_client_call){ .method = META_WAKE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(options->env) + CALL_MS * MS,
        .done = wake_on_answer,
        .context = wake };
    meta_client_call(options->meta, &wake->call);
}

static bool is_open(const struct sleeping_options *options, struct instance_id instance)
{
    const struct view_shard *row;

    for (uint32_t k = 0; (row = cluster_view_shard_by_number(options->view, instance, k)) != NULL;
         k++) {
        if (row->row.is_asleep || router_find(options->router, row->row.id).place == ROUTER_NOWHERE)
            return false;
    }
    return true;
}

static void wake_on_timer(struct env_timer *timer)
{
    struct wake *wake = CONTAINER_OF(timer, struct wake, timer);
    const struct sleeping_options *options = &wake->sleeping->options;
    const struct view_shard *row = cluster_view_shard_by_number(options->view, wake->instance, 0);
    uint64_t now_ns = env_now_ns(options->env);

    if (row != NULL && row->row.is_asleep) {
        wake->asleep_ns = now_ns;
        wake_call(wake, row->row.id);
    } else if (!wake->is_calling &&
               (is_open(options, wake->instance) || now_ns - wake->asleep_ns > OPENING_MS * MS)) {
        wake_drop(wake);
        return;
    }
    env_timer_after_ms(options->env, &wake->timer, AGAIN_MS, wake_on_timer);
}

void sleeping_wake(struct sleeping *sleeping, const struct meta_shard *shard)
{
    struct env *env = sleeping->options.env;
    struct wake *wake;

    HASH_FIND(hh, sleeping->wakes, &shard->instance, sizeof(shard->instance), wake);
    if (wake != NULL || sleeping->is_stopped)
        return;
    wake = (struct wake *)mem_alloc(env->mem, sizeof(*wake));
    wake->instance = shard->instance;
    wake->sleeping = sleeping;
    wake->asleep_ns = env_now_ns(env);
    HASH_ADD(hh, sleeping->wakes, instance, sizeof(wake->instance), wake);
    env_timer_after_ms(env, &wake->timer, AGAIN_MS, wake_on_timer);
    wake_call(wake, shard->id);
}

bool sleeping_awaits_leader(const struct sleeping *sleeping)
{
    for (const struct wake *wake = sleeping->wakes; wake != NULL;
         wake = (const struct wake *)wake->hh.next) {
        const struct view_shard *row =
            cluster_view_shard_by_number(sleeping->options.view, wake->instance, 0);

        if (row != NULL && row->row.is_asleep)
            return true;
    }
    return false;
}

bool sleeping_is_waking(struct sleeping *sleeping, struct instance_id instance)
{
    const struct view_shard *row =
        cluster_view_shard_by_number(sleeping->options.view, instance, 0);
    struct wake *wake;

    if (row != NULL && row->row.is_asleep)
        sleeping_wake(sleeping, &row->row);
    HASH_FIND(hh, sleeping->wakes, &instance, sizeof(instance), wake);
    /* Another node may have asked for it, or the bill. */
    bool has_woken = row != NULL && row->woken_ns != 0 &&
                     env_now_ns(sleeping->options.env) - row->woken_ns <= OPENING_MS * MS;
    return (wake != NULL || has_woken) && !sleeping->is_stopped &&
           !is_open(&sleeping->options, instance);
}

/* ---- idle shards ----------------------------------------------------------------------------- */

static void report_visit(const struct view_shard *row, void *context)
{
    struct sleeping *sleeping = (struct sleeping *)context;
    const struct sleeping_options *options = &sleeping->options;
    struct shard *shard = uuid_equal(row->row.desired, options->self->uuid)
                              ? ownership_serving(options->ownership, row->row.id)
                              : NULL;
    const struct view_instance *instance =
        shard == NULL ? NULL : cluster_view_instance(options->view, row->row.instance);
    struct sleep_idle idle;

    /* A topic that follows another cluster keeps its shards awake. If its mirror died, the instance
     * would otherwise fall asleep, and no metric would show the growing lag. */
    if (instance != NULL && sleep_is_allowed(&sleeping->rules, &instance->capacity) &&
        shard_sleep_is_idle(shard, sleeping->rules.after_ms, row->row.sleep.brief_epoch, &idle) &&
        !forget_is_due(options->view, shard) && mirror_lag_of(options->view, shard).lane_count == 0)
        sleep_idle_encode(&sleeping->report, &idle); /* what does not fit comes later */
}

static void report_on_answer(struct meta_client_call *call)
{
    struct sleeping *sleeping = (struct sleeping *)call->context;
    struct reader in = { call->result };

    if (call->status == STATUS_OK && sleep_rules_decode(&in, &sleeping->rules) != STATUS_OK)
        sleeping->rules.after_ms = 0;
    mem_free(sleeping->options.env->mem, sleeping->report.base);
    sleeping->report.base = NULL;
}

static void report_on_timer(struct env_timer *timer)
{
    struct sleeping *sleeping = CONTAINER_OF(timer, struct sleeping, timer);
    const struct sleeping_options *options = &sleeping->options;

    env_timer_after_ms(
        options->env, &sleeping->timer, sleep_period_ms(&sleeping->rules), report_on_timer);
    if (sleeping->report.base != NULL || !options->self->is_registered ||
        *cluster_view_format(options->view) < SLEEP_FORMAT)
        return;
    size_t size_bytes =
        u64_min(ownership_count(options->ownership) + 1, SLEEP_IDLES_MAX) * SLEEP_IDLE_BYTES;
    sleeping->report = writer_make(mem_alloc(options->env->mem, size_bytes), size_bytes);
    if (sleeping->rules.after_ms != 0)
        cluster_view_shards_desired_at(options->view, options->self->uuid, report_visit, sleeping);
    sleeping->call = (struct meta_client_call){ .method = META_IDLE,
        .payload = bytes_make(sleeping->report.base, sleeping->report.used_bytes),
        .deadline_ns = env_now_ns(options->env) + CALL_MS * MS,
        .done = report_on_answer,
        .context = sleeping };
    meta_client_call(options->meta, &sleeping->call);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct sleeping *sleeping_create(const struct sleeping_options *options)
{
    struct sleeping *sleeping = (struct sleeping *)mem_alloc(options->env->mem, sizeof(*sleeping));

    sleeping->options = *options;
    env_timer_after_ms(
        options->env, &sleeping->timer, sleep_period_ms(&sleeping->rules), report_on_timer);
    return sleeping;
}

void sleeping_stop(struct sleeping *sleeping)
{
    sleeping->is_stopped = true;
    env_timer_stop(sleeping->options.env, &sleeping->timer);
    for (struct wake *wake = sleeping->wakes; wake != NULL; wake = (struct wake *)wake->hh.next)
        env_timer_stop(sleeping->options.env, &wake->timer);
}

void sleeping_destroy(struct sleeping *sleeping)
{
    while (sleeping->wakes != NULL)
        wake_drop(sleeping->wakes);
    mem_free(sleeping->options.env->mem, sleeping);
}
