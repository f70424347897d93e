/* See figures_service.h. The server does not close before each request is answered. */
#define uthash_malloc(size)    mem_alloc(call->sources->env->mem, size)
#define uthash_free(ptr, size) mem_free(call->sources->env->mem, ptr)

#include "compute/admin/figures_service.h"

#include "base/hash.h"
#include "compute/monitoring/sleep_gauges.h"
#include "compute/shard/shard_group.h"

#define OPEN_MAX    32u
#define STEP_WORK   2048u /* one or two milliseconds */
#define PAUSE_MS    1u
#define ARENA_BYTES (FIGURES_ROWS_MAX * (size_t)256)

struct entry {
    struct figures_row row;
    UT_hash_handle hh;
};

struct figures_call {
    struct figures_service *service;
    const struct monitoring_sources *sources;
    struct rpc_request *request;
    struct figures_request asked;
    struct figures_head head;
    struct figures_walk walk;
    uint32_t shard_number; /* the next one, or the one that is being counted */
    bool is_inside;        /* a part of that shard is in the rows */
    struct env_timer timer;
    struct arena arena;
    struct entry *entries;
    bool is_too_large;
    struct figures_row spare; /* takes what has no space */
};

static struct figures_row *row_at(struct figures_key key, void *context)
{
    struct figures_call *call = (struct figures_call *)context;
    struct entry *entry;

    HASH_FIND(hh, call->entries, &key, sizeof(key), entry);
    if (entry != NULL)
        return &entry->row;
    if (HASH_COUNT(call->entries) < FIGURES_ROWS_MAX)
        entry = (struct entry *)arena_alloc(&call->arena, sizeof(*entry));
    if (entry == NULL) {
        call->is_too_large = true;
        return &call->spare;
    }
    entry->row.key = key;
    HASH_ADD(hh, call->entries, row.key, sizeof(key), entry);
    return &entry->row;
}

static bool is_wanted(const struct figures_call *call, struct topic_id topic)
{
    return call->asked.topic.value == 0 || call->asked.topic.value == topic.value;
}

static void add_sleeping(struct group_id group, const struct group_queue *queue,
    UNUSED uint64_t buried_count, void *context)
{
    if (group.value == 0 || !is_wanted((struct figures_call *)context, queue->topic))
        return;
    struct figures_row *row =
        row_at((struct figures_key){ queue->topic, FIGURES_GROUP, group.value }, context);
    row->group.position_count++;
    row->group.lag += group_queue_lag(queue);
    row->group.lag_ms = u64_max(row->group.lag_ms, queue->lag_ms);
}

static void add_rate(const struct metering_counter *counter, uint64_t per_1000_s, void *context)
{
    if (!is_wanted((struct figures_call *)context, counter->topic))
        return;
    struct figures_row *row =
        row_at((struct figures_key){ counter->topic, FIGURES_TOPIC, 0 }, context);
    *(counter->is_sent ? &row->topic.sent_per_1000_s : &row->topic.received_per_1000_s) +=
        per_1000_s;
    if (counter->group.value != 0)
        row_at((struct figures_key){ counter->topic, FIGURES_GROUP, counter->group.value }, context)
            ->group.received_per_1000_s += per_1000_s;
}

/* AGAIN: the step's work is used up. */
static enum status count_shards(struct figures_call *call)
{
    struct cluster_view *view = call->sources->view;

    for (; call->shard_number < SHARDS_PER_INSTANCE_MAX; call->shard_number++) {
        const struct view_shard *known =
            cluster_view_shard_by_number(view, call->asked.instance, call->shard_number);
        struct shard *shard =
            known == NULL ? NULL : ownership_serving(call->sources->ownership, known->row.id);

        if (shard == NULL && call->is_inside)
            return STATUS_UNAVAILABLE;
        if (known == NULL)
            break;
        if (figures_shards_has(&call->asked.known, call->shard_number))
            continue;
        if (shard != NULL) {
            call->is_inside = !shard_gauges_figures(shard, &call->walk);
            if (call->is_inside)
                return STATUS_AGAIN;
            figures_shards_add(&call->head.served, call->shard_number);
        } else if (known->row.gauges.size_bytes > 0) {
            (void)sleep_gauges_groups(&known->row, cluster_view_time_ms(view), add_sleeping, call);
            figures_shards_add(&call->head.asleep, call->shard_number);
        }
    }
    return STATUS_OK;
}

static void answer_rows(struct figures_call *call)
{
    struct mem *mem = call->sources->env->mem;
    size_t size_bytes = sizeof(call->head) + HASH_COUNT(call->entries) * sizeof(struct figures_row);
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);

    writer_copy(&out, &call->head, sizeof(call->head));
    for (const struct entry *at = call->entries; at != NULL; at = (const struct entry *)at->hh.next)
        writer_copy(&out, &at->row, sizeof(at->row));
    rpc_request_answer(call->request, STATUS_OK, writer_slice(&out));
    mem_free(mem, out.base);
}

static void step(struct env_timer *timer)
{
    struct figures_call *call = CONTAINER_OF(timer, struct figures_call, timer);
    struct env *env = call->sources->env;

    call->walk.work_left = STEP_WORK;
    enum status status = call->sources->self->is_stopping ? STATUS_UNAVAILABLE : count_shards(call);
    if (status == STATUS_OK)
        traffic_each_rate(call->service->traffic, call->asked.instance, add_rate, call);
    if (call->is_too_large)
        status = STATUS_TOO_LARGE;
    if (status == STATUS_AGAIN) {
        env_timer_after_ms(env, &call->timer, PAUSE_MS, step);
        return;
    }
    if (status == STATUS_OK)
        answer_rows(call);
    else
        rpc_request_answer(call->request, status, BYTES_NONE);
    call->service->open_count--;
    HASH_CLEAR(hh, call->entries);
    arena_deinit(&call->arena);
    mem_free(env->mem, call);
}

static void on_request(struct rpc_request *request, void *context)
{
    struct figures_service *service = (struct figures_service *)context;
    struct mem *mem = service->sources->env->mem;

    if (request->payload.size_bytes != sizeof(struct figures_request)) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    if (service->open_count == OPEN_MAX) {
        rpc_request_answer(request, STATUS_OVERLOAD, BYTES_NONE);
        return;
    }
    struct figures_call *call = (struct figures_call *)mem_alloc(mem, sizeof(*call));
    call->service = service;
    call->sources = service->sources;
    call->request = request;
    memcpy(&call->asked, request->payload.base, sizeof(call->asked));
    call->walk =
        (struct figures_walk){ .only = call->asked.topic, .row_at = row_at, .context = call };
    arena_init(&call->arena, mem, ARENA_BYTES);
    service->open_count++;
    step(&call->timer);
}

void figures_service_serve(struct figures_service *service, struct rpc_server *server)
{
    rpc_server_handle(
        server, FIGURES_QUERY, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, service);
}
