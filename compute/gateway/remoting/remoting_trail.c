/* See remoting_trail.h. At a limit, a connection gets no further trails, so the origin of the other
 * offsets is unknown. */
#define uthash_malloc(size)    mem_alloc(peer->remoting->env->mem, size)
#define uthash_free(ptr, size) mem_free(peer->remoting->env->mem, ptr)

#include "compute/gateway/remoting/remoting_trail.h"

#include "base/checksum.h"
#include "base/hash.h"
#include "compute/gateway/remoting/remoting_client.h"

#define PEER_TRAILS_MAX 16384u
#define NODE_TRAILS_MAX 262144u
#define CHECKED_MS      (UINT64_C(7) * 24 * 3600 * 1000) /* after a topic's `reused_ms` */
#define WHOLE_TOPIC     UINT32_MAX

enum told { TOLD_MIN, TOLD_MAX, TOLD_TIME, TOLD_START, TOLD_COUNT };

/* A group's last offsets in one queue, each with the generation of the topic in which it is valid.
 * That is 0 if there is none. */
struct progress {
    uint64_t pull_generation, next_offset;
    uint64_t sent_back_generation, sent_back_offset;
    uint64_t commit_generation, commit_offset;
    bool is_fresh; /* it has begun at an offset that it has asked for, so it has no stale one */
    bool relies_on_group; /* it has asked for the group's offset when there was none */
};

struct remoting_trail {
    uint64_t key;
    union {
        struct progress progress;  /* by group_key() with a queue */
        uint64_t first_generation; /* by group_key() with WHOLE_TOPIC */
        uint64_t told[TOLD_COUNT]; /* by query_key(): 1 + the offset; 0: not asked for */
    };
    struct remoting_queue_use use; /* of a trail with `progress`; zero in the others */
    UT_hash_handle hh;
};

/* ---- the table ------------------------------------------------------------------------------- */

/* Topics with the same name differ in this number. A restore keeps the id. */
static uint64_t generation_of(const struct view_topic *topic)
{
    return topic->id.value + topic->reused_ms;
}

static uint64_t names_key(struct bytes group_name, struct bytes topic_name, uint32_t queue)
{
    return checksum_xxh3_seeded(group_name, checksum_xxh3_seeded(topic_name, queue));
}

static uint64_t group_key(
    const struct remoting_op *op, const struct view_topic *topic, uint32_t queue)
{
    return names_key(remoting_op_field(op, "consumerGroup"), bytes_from_text(topic->name), queue);
}

static uint64_t query_key(const struct view_topic *topic, uint32_t queue)
{
    const uint64_t parts[] = { topic->id.value, topic->reused_ms, queue };

    return checksum_xxh3(bytes_make(parts, sizeof(parts)));
}

static struct remoting_trail *trail_find(const struct remoting_peer *peer, uint64_t key)
{
    struct remoting_trail *trail = NULL;

    if (peer != NULL)
        HASH_FIND(hh, peer->trails, &key, sizeof(key), trail);
    return trail;
}

static bool is_full(const struct remoting_peer *peer)
{
    const struct remoting *remoting = peer->remoting;

    return HASH_COUNT(peer->trails) >= PEER_TRAILS_MAX ||
           !sharing_admits(remoting->broker->view,
               sharing_use(&remoting->trails, peer->account, NODE_TRAILS_MAX), 1);
}

uint32_t remoting_trail_count(const struct remoting_peer *peer)
{
    return HASH_COUNT(peer->trails);
}

/* Finds or adds a trail. Returns NULL if the connection has closed, or at a limit. */
static struct remoting_trail *trail_make(struct remoting_peer *peer, uint64_t key)
{
    struct remoting_trail *trail = trail_find(peer, key);

    if (trail != NULL || peer == NULL || is_full(peer))
        return trail;
    trail = (struct remoting_trail *)mem_alloc(peer->remoting->env->mem, sizeof(*trail));
    trail->key = key;
    HASH_ADD(hh, peer->trails, key, sizeof(key), trail);
    sharing_add(&peer->remoting->trails, peer->account, 1);
    return trail;
}

void remoting_trail_on_close(struct remoting_peer *peer)
{
    struct remoting_trail *trail = peer->trails, *next;

    sharing_remove(&peer->remoting->trails, peer->account, HASH_COUNT(peer->trails));
    HASH_CLEAR(hh, peer->trails);
    for (; trail != NULL; trail = next) {
        next = (struct remoting_trail *)trail->hh.next;
        mem_free(peer->remoting->env->mem, trail);
    }
}

static struct remoting_queue_use *use_find(const struct remoting_peer *peer, uint64_t key)
{
    struct remoting_trail *trail = trail_find(peer, key);

    return trail == NULL ? NULL : &trail->use;
}

struct remoting_queue_use *remoting_trail_use(const struct remoting_peer *peer,
    const struct view_group *group, const struct view_topic *topic, uint32_t queue)
{
    return use_find(
        peer, names_key(bytes_from_text(group->name), bytes_from_text(topic->name), queue));
}

struct remoting_queue_use *remoting_trail_use_of(const struct remoting_op *op)
{
    const struct queue_name *name = &((const struct queue_op *)op->base.state)->name;

    return use_find(op->peer,
        names_key(remoting_op_field(op, "consumerGroup"), name->topic, (uint32_t)name->id));
}

bool remoting_trail_each_use(const struct remoting_peer *peer, struct group_id group,
    void (*visit)(const struct remoting_queue_use *use, void *context), void *context)
{
    ASSERT(group.value != 0);
    for (const struct remoting_trail *trail = peer->trails; trail != NULL;
        trail = (const struct remoting_trail *)trail->hh.next) {
        if (trail->use.group.value == group.value)
            visit(&trail->use, context);
    }
    return !is_full(peer);
}

/* ---- what the connection has seen ------------------------------------------------------------ */

static struct queue_op *queue_of(const struct remoting_op *op)
{
    return (struct queue_op *)op->base.state;
}

static struct progress *progress_of(struct remoting_op *op, const struct view_topic *topic)
{
    struct remoting_trail *trail =
        trail_make(op->peer, group_key(op, topic, (uint32_t)queue_of(op)->name.id));

    return trail == NULL ? NULL : &trail->progress;
}

/* A trail is found by names, so it can outlive the ids of its group and its topic. */
static struct remoting_queue_use *use_of(
    const struct remoting_op *op, const struct view_topic *topic, struct progress *progress)
{
    struct remoting_queue_use *use = &CONTAINER_OF(progress, struct remoting_trail, progress)->use;

    use->group = queue_of(op)->group;
    use->topic = topic->id;
    use->queue = (uint32_t)queue_of(op)->name.id;
    return use;
}

/* Returns the first generation of the topic that the group has pulled on this connection. */
static uint64_t note_generation(struct remoting_op *op, const struct view_topic *topic)
{
    struct remoting_trail *trail = trail_make(op->peer, group_key(op, topic, WHOLE_TOPIC));

    if (trail == NULL)
        return generation_of(topic);
    if (trail->first_generation == 0)
        trail->first_generation = generation_of(topic);
    return trail->first_generation;
}

void remoting_trail_after_query(struct remoting_op *op, const struct shard_query *query)
{
    const struct view_topic *topic = cluster_view_topic_by_id(op->base.broker->view, query->topic);
    enum told kind = query->kind == SHARD_OFFSET_MIN     ? TOLD_MIN
                     : query->kind == SHARD_OFFSET_MAX   ? TOLD_MAX
                     : query->kind == SHARD_OFFSET_START ? TOLD_START
                                                         : TOLD_TIME;

    if (topic == NULL || topic->reused_ms == 0)
        return;
    struct remoting_trail *trail = trail_make(op->peer, query_key(topic, query->queue));
    if (trail != NULL)
        trail->told[kind] = query->offset + 1;
}

void remoting_trail_after_no_position(struct remoting_op *op)
{
    struct remoting_trail *trail =
        trail_make(op->peer, names_key(remoting_op_field(op, "consumerGroup"),
                                 queue_of(op)->name.topic, (uint32_t)queue_of(op)->name.id));

    if (trail != NULL)
        trail->progress.relies_on_group = true;
}

/* Returns true if the request's offset follows from the connection's queries. */
static bool was_asked_for(const struct remoting_op *op, const struct view_topic *topic,
    bool may_seek, bool may_start_at_end)
{
    const struct queue_op *queue = queue_of(op);
    const struct remoting_trail *trail =
        trail_find(op->peer, query_key(topic, (uint32_t)queue->name.id));
    uint64_t wanted = (uint64_t)queue->offset + 1;

    if (trail == NULL)
        return false;
    const uint64_t *told = trail->told;
    bool is_seek = may_seek && told[TOLD_MIN] != 0 && wanted <= told[TOLD_MAX];
    return is_seek || wanted == told[TOLD_TIME] || wanted == told[TOLD_START] ||
           (may_start_at_end && wanted == told[TOLD_MAX]);
}

/* ---- pulls and commits ----------------------------------------------------------------------- */

/* Returns false if the group cannot have a stale offset. The key has the group's name, because a
 * consumer keeps its valid offsets when only its group is recreated. */
static bool set_reader(struct remoting_op *op, const struct view_topic *topic)
{
    struct cluster_view *view = op->base.broker->view;
    struct queue_op *queue = queue_of(op);

    if (topic->reused_ms == 0 || cluster_view_time_ms(view) > topic->reused_ms + CHECKED_MS)
        return false;
    struct bytes name = remoting_op_field(op, "consumerGroup");
    const struct view_group *group = cluster_view_group(view, topic->instance, name);
    if (group != NULL && group->created_ms > topic->reused_ms && group->reused_ms == 0)
        return false;
    uint64_t key = checksum_xxh3_seeded(name, topic->reused_ms);
    if (queue->mode == SHARD_PULL_BROADCAST)
        key = checksum_xxh3_seeded(remoting_client_id(op->origin), key);
    queue->reader = queue_reader(topic, key | 1, SHARD_ORIGIN_UNKNOWN);
    return true;
}

void remoting_trail_before_pull(
    struct remoting_op *op, const struct view_topic *topic, enum remoting_puller puller)
{
    struct queue_op *queue = queue_of(op);
    struct progress *progress = progress_of(op, topic);
    uint64_t generation = generation_of(topic), offset = (uint64_t)queue->offset;
    bool is_checked = set_reader(op, topic), may_seek = puller != REMOTING_PULLER_PUSH;

    if (progress == NULL)
        return;
    struct remoting_queue_use *use = use_of(op, topic, progress);
    use->pulled_ns = op->base.begun_ns;
    /* A consumer that assigns its queues may end before its first heartbeat. */
    queue->stores_start |= puller == REMOTING_PULLER_LITE && progress->relies_on_group &&
                           queue->mode == SHARD_PULL_SHARED &&
                           broker_has_format(op->base.broker, FORMAT_LOSSES);
    if (puller == REMOTING_PULLER_PUSH && queue->mode == SHARD_PULL_SHARED)
        remoting_cache_on_pull(&use->cache, offset, use->pulled_ns);
    if (queue->has_commit)
        remoting_cache_on_commit(&use->cache, queue->commit_offset, use->pulled_ns);
    if (progress->pull_generation == generation) {
        /* A consumer that restarts from its file may keep the connection. */
        if (offset <= progress->next_offset || was_asked_for(op, topic, may_seek, true))
            queue->reader.origin = SHARD_ORIGIN_CURRENT;
        return;
    }
    bool has_outlived = note_generation(op, topic) != generation;
    bool goes_on = progress->pull_generation != 0 && offset == progress->next_offset;
    /* A consumer that finds a queue which only the new topic has would start at its end. */
    bool may_start_at_end = !has_outlived || puller == REMOTING_PULLER_MANUAL;
    bool is_chosen = !goes_on && was_asked_for(op, topic, may_seek, may_start_at_end);
    bool has_followed =
        progress->sent_back_generation == generation && offset == progress->sent_back_offset;
    progress->is_fresh =
        is_chosen && !has_outlived && !has_followed && progress->commit_offset == 0;
    if (!is_checked || is_chosen || has_followed) {
        queue->reader.origin = SHARD_ORIGIN_CURRENT;
        progress->pull_generation = generation;
        progress->next_offset = offset;
    } else if (has_outlived) {
        queue->reader.origin = SHARD_ORIGIN_STALE;
    }
}

void remoting_trail_after_pull(
    struct remoting_op *op, const struct view_topic *topic, uint64_t next_offset)
{
    const struct queue_op *queue = queue_of(op);
    struct progress *progress = queue->group.value == 0 ? NULL : progress_of(op, topic);

    if (progress == NULL)
        return;
    remoting_cache_on_answer(&CONTAINER_OF(progress, struct remoting_trail, progress)->use.cache,
        queue->status == STATUS_OK        ? REMOTING_CACHE_MESSAGES
        : queue->status == STATUS_INVALID ? REMOTING_CACHE_SENT_BACK
                                          : REMOTING_CACHE_NOTHING,
        next_offset, env_turn_ns(op->remoting->env));
    if (queue->status == STATUS_INVALID) {
        progress->sent_back_generation = generation_of(topic);
        progress->sent_back_offset = next_offset;
    } else if (next_offset > queue->pull.offset) {
        /* Without progress, the pull may have ended before the shard has checked it. */
        progress->pull_generation = generation_of(topic);
        progress->next_offset = next_offset;
    }
}

/* A tool sets an offset from outside the group, and waits for the answer. Java's consumers commit
 * one-way, and the Go client has no such tool. */
static bool is_from_tool(const struct remoting_op *op, const struct view_topic *topic)
{
    struct remoting_consumer consumer;

    return (op->frame.flags & REMOTING_FLAG_ONEWAY) == 0 &&
           op->frame.language != REMOTING_LANGUAGE_GO &&
           !remoting_client_consumer(
               op->peer, queue_of(op)->group, bytes_from_text(topic->name), &consumer);
}

static enum shard_origin origin_of_commit(
    struct remoting_op *op, const struct view_topic *topic, const struct progress *progress)
{
    uint64_t generation = generation_of(topic), offset = (uint64_t)queue_of(op)->offset;

    if (offset == 0)
        return SHARD_ORIGIN_CURRENT;
    if (progress->pull_generation != 0 && progress->commit_generation != generation &&
        offset == progress->commit_offset)
        return SHARD_ORIGIN_STALE;
    if (progress->pull_generation == generation) {
        /* C++ returns to its highest offset of the earlier topic whenever its cache is empty. */
        bool is_relapse = op->frame.language == REMOTING_LANGUAGE_CPP &&
                          offset > progress->next_offset && !was_asked_for(op, topic, false, true);

        if (progress->is_fresh)
            return SHARD_ORIGIN_CURRENT;
        return is_relapse ? SHARD_ORIGIN_STALE : SHARD_ORIGIN_UNKNOWN;
    }
    if (progress->pull_generation != 0)
        return offset != progress->next_offset && was_asked_for(op, topic, false, true)
                   ? SHARD_ORIGIN_CURRENT
                   : SHARD_ORIGIN_STALE;
    return is_from_tool(op, topic) || was_asked_for(op, topic, false, true) ? SHARD_ORIGIN_CURRENT
                                                                            : SHARD_ORIGIN_UNKNOWN;
}

bool remoting_trail_before_commit(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);
    struct queue_op *queue = queue_of(op);
    struct progress *progress = progress_of(op, topic);
    bool is_checked = set_reader(op, topic);

    if (progress == NULL)
        return true;
    struct remoting_queue_use *use = use_of(op, topic, progress);
    use->committed_ns = op->base.begun_ns;
    remoting_cache_on_commit(&use->cache, (uint64_t)queue->offset, use->committed_ns);
    if (is_checked)
        queue->reader.origin = (uint8_t)origin_of_commit(op, topic, progress);
    progress->commit_offset = (uint64_t)queue->offset;
    progress->commit_generation =
        queue->reader.origin == SHARD_ORIGIN_STALE ? 0 : generation_of(topic);
    return true;
}
