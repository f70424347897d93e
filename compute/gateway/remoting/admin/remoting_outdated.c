/* See remoting_outdated.h. A check that fails is not retried, because the next commit begins
 * another one. */
#include "compute/gateway/remoting/admin/remoting_outdated.h"

#include <stdlib.h>

#include "base/bug.h"
#include "base/list.h"
#include "base/log.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/admin/remoting_broadcast.h"
#include "compute/router/ask_all.h"
#include "net/proto/member.h"

#define NS_PER_MS  UINT64_C(1000000)
#define GATHER_MS  100u /* a client commits all its queues at once, and should pause only once */
#define ASK_MS     2000u
#define CACHES_MAX 4096u

static_assert(CACHES_MAX * MEMBER_CACHE_BYTES <= ASK_REQUEST_BYTES_MAX, "one request has all");

struct suspect {
    struct member_cache cache;
    uint32_t shard;
    bool is_outdated; /* `cache.offset` is then where the consumer should continue */
};

/* The check of some queues of one connection. */
struct remoting_outdated {
    struct remoting *remoting;
    uint64_t peer_id;
    struct instance_id instance;
    struct env_timer timer;
    struct suspect *suspects;
    uint32_t count, open_count;
    struct remoting_outdated *prev, *next; /* while it gathers queues */
};

/* The question to one shard. */
struct part {
    struct ask_all ask;
    struct remoting_outdated *check;
    uint32_t first, end; /* its suspects */
    uint8_t request[];
};

static struct mem *mem_of(const struct remoting_outdated *check)
{
    return check->remoting->env->mem;
}

static int compare_u64(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_topic(const void *a, const void *b)
{
    const struct member_cache *x = &((const struct suspect *)a)->cache;
    const struct member_cache *y = &((const struct suspect *)b)->cache;

    if (x->group.value != y->group.value)
        return compare_u64(x->group.value, y->group.value);
    return x->topic.value != y->topic.value ? compare_u64(x->topic.value, y->topic.value)
                                            : compare_u64(x->queue, y->queue);
}

static int by_shard(const void *a, const void *b)
{
    uint32_t x = ((const struct suspect *)a)->shard, y = ((const struct suspect *)b)->shard;

    return x != y ? compare_u64(x, y) : by_topic(a, b);
}

/* ---- telling --------------------------------------------------------------------------------- */

static void send_table(struct remoting_peer *peer, const struct view_group *group,
    const struct view_topic *topic, struct bytes table, uint32_t queue_count)
{
    struct remoting_out out;

    remoting_broadcast_request(
        &out, bytes_from_text(group->name), bytes_from_text(topic->name), table);
    if (remoting_peer_tell(peer, &out))
        LOG_EVENT(peer->remoting->env, LOG_INFO, "group.cache_dropped",
            "instance=%llu group=%s topic=%s queues=%u address=%s",
            (unsigned long long)group->instance.value, group->name, topic->name, queue_count,
            peer->address);
}

/* The suspects are of one group and topic. C++ takes a list, and the others a table by queue. */
static void tell(struct remoting_peer *peer, const struct suspect *suspects, uint32_t count)
{
    struct cluster_view *view = peer->remoting->broker->view;
    const struct view_group *group = cluster_view_group_by_id(view, suspects->cache.group);
    const struct view_topic *topic = cluster_view_topic_by_id(view, suspects->cache.topic);
    const struct view_instance *instance = cluster_view_instance(view, peer->grant.instance);
    struct remoting_text text = { .mem = peer->remoting->env->mem };
    bool is_cpp = peer->language == REMOTING_LANGUAGE_CPP;
    uint32_t told_count = 0;

    if (group == NULL || topic == NULL || instance == NULL)
        return;
    remoting_text_put(&text, "{\"offsetTable\":%c", is_cpp ? '[' : '{');
    for (const struct suspect *at = suspects; at < suspects + count; at++) {
        struct remoting_queue_use *use = remoting_trail_use(peer, group, topic, at->cache.queue);
        unsigned long long offset = at->cache.offset;

        if (!at->is_outdated || use == NULL ||
            !remoting_cache_begin_drop(&use->cache, offset, env_now_ns(peer->remoting->env)))
            continue;
        remoting_text_next(&text);
        if (is_cpp) {
            remoting_text_put(&text,
                "{\"brokerName\":\"%s\",\"offset\":%llu,\"queueId\":%u,\"topic\":\"%s\"}",
                instance->broker_name, offset, at->cache.queue, topic->name);
        } else {
            remoting_text_queue(&text, instance->broker_name, topic->name, at->cache.queue);
            remoting_text_put(&text, ":%llu", offset);
        }
        told_count++;
    }
    remoting_text_put(&text, "%c}", is_cpp ? ']' : '}');
    if (told_count > 0 && !text.is_too_large)
        send_table(peer, group, topic, bytes_make(text.base, text.used_bytes), told_count);
    mem_free(text.mem, text.base);
}

static void tell_all(struct remoting_outdated *check)
{
    struct remoting_peer *peer;

    DL_SEARCH_SCALAR(check->remoting->peers, peer, id, check->peer_id);
    if (peer == NULL)
        return;
    qsort(check->suspects, check->count, sizeof(*check->suspects), by_topic);
    for (uint32_t first = 0, end = 0; first < check->count; first = end) {
        const struct member_cache *cache = &check->suspects[first].cache;

        while (end < check->count && check->suspects[end].cache.group.value == cache->group.value &&
               check->suspects[end].cache.topic.value == cache->topic.value)
            end++;
        tell(peer, &check->suspects[first], end - first);
    }
}

static void finish(struct remoting_outdated *check)
{
    struct remoting *remoting = check->remoting;
    bool has_outdated = false;

    for (uint32_t i = 0; i < check->count; i++)
        has_outdated |= check->suspects[i].is_outdated;
    if (has_outdated)
        tell_all(check);
    mem_free(mem_of(check), check->suspects);
    mem_free(mem_of(check), check);
    remoting_task_end(remoting);
}

/* ---- asking ---------------------------------------------------------------------------------- */

/* The answer names some of the part's queues, in their order. */
static void read_answer(const struct part *part, struct bytes answer)
{
    struct suspect *suspects = part->check->suspects, found = { 0 };
    struct reader in = { answer };
    uint32_t i = part->first;

    while (member_cache_next(&in, &found.cache) == STATUS_OK) {
        while (i < part->end && by_topic(&suspects[i], &found) != 0)
            i++;
        if (i == part->end)
            return;
        suspects[i].cache.offset = found.cache.offset;
        suspects[i].is_outdated = true;
    }
}

static void on_part_done(struct ask_all *ask)
{
    struct part *part = CONTAINER_OF(ask, struct part, ask);
    struct remoting_outdated *check = part->check;

    if (ask_all_status(ask) == STATUS_OK)
        read_answer(part, ask->answers[0].bytes);
    mem_free(mem_of(check), part);
    ASSERT(check->open_count > 0);
    if (--check->open_count == 0)
        finish(check);
}

static void ask_shard(struct remoting_outdated *check, uint32_t first, uint32_t end)
{
    size_t size_bytes = (size_t)(end - first) * MEMBER_CACHE_BYTES;
    struct part *part = (struct part *)mem_alloc(mem_of(check), sizeof(*part) + size_bytes);
    struct writer out = writer_make(part->request, size_bytes);

    for (uint32_t i = first; i < end; i++)
        member_cache_encode(&out, &check->suspects[i].cache);
    ASSERT(!out.failed);
    part->check = check;
    part->first = first;
    part->end = end;
    part->ask = (struct ask_all){ .request = { .instance = check->instance,
                                      .shard = check->suspects[first].shard,
                                      .verb = ASK_CACHE_CHECK,
                                      .bytes = writer_slice(&out) },
        .until_ns = env_now_ns(check->remoting->env) + ASK_MS * NS_PER_MS,
        .done = on_part_done };
    check->open_count++;
    ask_all_submit(check->remoting->broker->asker, &part->ask);
}

static void on_gathered(struct env_timer *timer)
{
    struct remoting_outdated *check = CONTAINER_OF(timer, struct remoting_outdated, timer);

    ASSERT(check->count > 0);
    DL_DELETE(check->remoting->outdated, check);
    qsort(check->suspects, check->count, sizeof(*check->suspects), by_shard);
    for (uint32_t first = 0, end = 0; first < check->count; first = end) {
        while (end < check->count && check->suspects[end].shard == check->suspects[first].shard)
            end++;
        ask_shard(check, first, end);
    }
}

/* ---- gathering ------------------------------------------------------------------------------- */

static void add(struct remoting_peer *peer, struct suspect suspect)
{
    struct remoting *remoting = peer->remoting;
    struct remoting_outdated *check = remoting->outdated;

    while (check != NULL && (check->peer_id != peer->id || check->count == CACHES_MAX))
        check = check->next;
    if (check == NULL) {
        check = (struct remoting_outdated *)mem_alloc(remoting->env->mem, sizeof(*check));
        check->remoting = remoting;
        DL_PREPEND(remoting->outdated, check);
        check->peer_id = peer->id;
        check->instance = peer->grant.instance;
        remoting_task_begin(remoting);
        env_timer_after_ms(remoting->env, &check->timer, GATHER_MS, on_gathered);
    }
    if ((check->count & (check->count - 1)) == 0)
        check->suspects = (struct suspect *)mem_realloc(
            mem_of(check), check->suspects, u32_max(1, 2 * check->count) * sizeof(suspect));
    check->suspects[check->count++] = suspect;
}

void remoting_outdated_check(struct remoting_peer *peer, struct remoting_queue_use *use)
{
    if (peer == NULL || use == NULL || peer->is_ending ||
        BUG(peer->remoting->env, stuck_consumer_not_told) ||
        !remoting_cache_begin_check(
            &use->cache, peer->language == REMOTING_LANGUAGE_CPP, env_now_ns(peer->remoting->env)))
        return;
    struct broker *broker = peer->remoting->broker;
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, use->topic);
    const struct view_instance *instance =
        cluster_view_instance(broker->view, peer->grant.instance);
    if (topic != NULL && instance != NULL && use->queue < topic->queue_count &&
        broker_has_format(broker, FORMAT_LOSSES))
        add(peer, (struct suspect){ { use->group, use->topic, use->queue, use->cache.from },
                      view_topic_shard(topic, instance, use->queue), false });
}
