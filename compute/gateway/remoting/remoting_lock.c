/* The queue locks of orderly consumers: LOCK_BATCH_MQ (41) and UNLOCK_BATCH_MQ (42). Each shard
 * that has one of the queues is asked once.
 *
 * A client takes a queue that is missing from the answer for lost, but keeps its locks after an
 * error. So the answer is an error unless every shard has answered. One request renews the locks
 * of all of a consumer's topics, so the queues of a denied topic are only left out. */
#include "base/assert.h"
#include "compute/broker/clients/classic_groups.h"
#include "compute/broker/consume/topic_uses.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/message/remoting_json.h"
#include "compute/gateway/remoting/remoting_heartbeat.h"
#include "compute/gateway/remoting/admin/remoting_outdated.h"
#include "compute/router/ask_all.h"

#define NS_PER_MS  UINT64_C(1000000)
#define TAKE_MS    800u   /* Java waits for 1 s, and closes its connection after a timeout */
#define RELEASE_MS 10000u /* it outlasts a failover, or the queue would stay locked for a minute */

/* A queue as the client has named it. */
struct named_queue {
    struct bytes topic_name, broker_name;
    int64_t number;
    struct topic_id topic; /* 0: there is no such queue */
    uint32_t shard;
    bool is_allowed;
    bool is_done; /* granted, or released */
};

struct part {
    struct ask_all ask;
    struct writer out;
    uint32_t queue_count;
};

struct locking {
    struct remoting_op *op;
    enum ask_verb verb;
    struct bytes group_name;
    struct member_locks locks;
    struct named_queue *queues;
    uint32_t queue_count, open_count;
    enum status failure;
};

static struct locking *locking_of(struct request *request)
{
    return (struct locking *)remoting_op_of(request)->context;
}

/* ---- the answer ------------------------------------------------------------------------------ */

/* A consumer that is stuck at its very first message has no offset to commit. */
static void check_cache(const struct locking *locking, const struct named_queue *queue)
{
    struct remoting_peer *peer = locking->op->peer;
    struct cluster_view *view = locking->op->base.broker->view;
    const struct view_group *group = cluster_view_group_by_id(view, locking->locks.group);
    const struct view_topic *topic = cluster_view_topic_by_id(view, queue->topic);

    if (group != NULL && topic != NULL)
        remoting_outdated_check(
            peer, remoting_trail_use(peer, group, topic, (uint32_t)queue->number));
}

static void answer_granted(const struct locking *locking)
{
    struct json_value *json = json_make_object(), *set = json_make_array();

    for (uint32_t i = 0; i < locking->queue_count; i++) {
        const struct named_queue *queue = &locking->queues[i];

        if (!queue->is_done)
            continue;
        check_cache(locking, queue);
        struct json_value *one = json_make_object();
        json_put_bytes(one, "brokerName", queue->broker_name);
        json_put_i64(one, "queueId", queue->number);
        json_put_bytes(one, "topic", queue->topic_name);
        json_append(set, one);
    }
    json_put(json, "lockOKMQSet", set);
    remoting_op_answer_json(locking->op, json);
}

static void answer(const struct locking *locking)
{
    if (locking->failure == STATUS_TOO_LARGE)
        remoting_op_refuse(locking->op, REMOTING_SYSTEM_ERROR,
            "a shard has no more memory for the members and locks of groups");
    else if (locking->failure != STATUS_OK)
        remoting_op_refuse(locking->op, REMOTING_SYSTEM_ERROR,
            "the shard of a queue does not answer (%s): try again", status_text(locking->failure));
    else if (locking->verb == ASK_LOCK_TAKE)
        answer_granted(locking);
    else
        remoting_op_answer_body(locking->op, BYTES_NONE);
}

/* ---- the shards ------------------------------------------------------------------------------ */

static enum status read_answer(struct locking *locking, const struct part *part)
{
    bool has_any = false;

    TRY(ask_all_status(&part->ask));
    struct bytes flags = part->ask.answers[0].bytes;
    if (flags.size_bytes != part->queue_count)
        return STATUS_INVALID;
    for (uint32_t i = 0, at = 0; i < locking->queue_count; i++) {
        struct named_queue *queue = &locking->queues[i];

        if (queue->topic.value == 0 || queue->shard != part->ask.request.shard)
            continue;
        queue->is_done = flags.base[at++] == 1;
        has_any |= queue->is_done;
    }
    /* Another member may wait for the queue, and would try again only after 20 s. */
    if (has_any && locking->verb == ASK_LOCK_RELEASE)
        classic_groups_announce(locking->op->base.broker->classic_groups, locking->locks.group);
    return STATUS_OK;
}

static void on_part_done(struct ask_all *ask)
{
    struct locking *locking = (struct locking *)ask->context;
    enum status status = read_answer(locking, CONTAINER_OF(ask, struct part, ask));

    if (status != STATUS_OK)
        locking->failure = status;
    ASSERT(locking->open_count > 0);
    if (--locking->open_count == 0 && request_resume(&locking->op->base))
        answer(locking);
}

/* Returns a part for each shard, or NULL if the op was refused. */
static struct part *encode_parts(struct locking *locking, uint32_t shard_count)
{
    struct request *request = &locking->op->base;
    struct part *parts = (struct part *)request_alloc(request, shard_count * sizeof(*parts));

    if (parts == NULL)
        return NULL;
    for (uint32_t i = 0; i < locking->queue_count; i++)
        parts[locking->queues[i].shard].queue_count += locking->queues[i].topic.value != 0;
    for (uint32_t i = 0; i < locking->queue_count; i++) {
        const struct named_queue *queue = &locking->queues[i];
        struct part *part = &parts[queue->shard];

        if (queue->topic.value == 0)
            continue;
        if (part->out.base == NULL) {
            size_t size_bytes =
                MEMBER_LOCKS_HEAD_BYTES_MAX + (size_t)part->queue_count * MEMBER_QUEUE_BYTES;
            void *memory = request_alloc(request, size_bytes);

            if (memory == NULL)
                return NULL;
            part->out = writer_make(memory, size_bytes);
            member_locks_encode(&part->out, &locking->locks);
        }
        member_queue_encode(&part->out, queue->topic, (uint32_t)queue->number);
    }
    return parts;
}

/* Returns false if the view lacks one of the queues. */
static bool resolve_queues(struct locking *locking, const struct view_instance *instance)
{
    bool has_all = true;

    for (uint32_t i = 0; i < locking->queue_count; i++) {
        struct named_queue *queue = &locking->queues[i];

        if (!queue->is_allowed)
            continue;
        const struct view_topic *topic =
            cluster_view_topic(locking->op->base.broker->view, instance->id, queue->topic_name);
        bool exists = topic != NULL && queue->number >= 0 && queue->number < topic->queue_count;

        exists = exists &&
                 view_topic_shard(topic, instance, (uint32_t)queue->number) < instance->shard_count;
        if (exists && locking->verb == ASK_LOCK_TAKE)
            topic_uses_note(locking->op->base.broker, topic, META_USE_ORDERLY);
        has_all &= exists;
        queue->topic = exists ? topic->id : (struct topic_id){ 0 };
        queue->shard = exists ? view_topic_shard(topic, instance, (uint32_t)queue->number) : 0;
    }
    return has_all;
}

static void ask_shards(struct remoting_op *op)
{
    struct locking *locking = (struct locking *)op->context;
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    /* The group's other members would have to wait until such a lock expires. */
    if (locking->verb == ASK_LOCK_TAKE && op->peer == NULL) {
        remoting_op_abandon(op);
        return;
    }
    if (!resolve_queues(locking, instance) && !op->base.is_confirmed) {
        remoting_op_confirm(op, ask_shards);
        return;
    }
    struct part *parts = encode_parts(locking, instance->shard_count);
    if (parts == NULL)
        return;
    for (uint32_t i = 0; i < instance->shard_count; i++) {
        if (parts[i].queue_count == 0)
            continue;
        ASSERT(!parts[i].out.failed);
        parts[i].ask = (struct ask_all){ .request = { .instance = instance->id,
                                             .shard = i,
                                             .verb = (uint16_t)locking->verb,
                                             .bytes = writer_slice(&parts[i].out) },
            .until_ns = op->base.begun_ns +
                        (locking->verb == ASK_LOCK_TAKE ? TAKE_MS : RELEASE_MS) * NS_PER_MS,
            .done = on_part_done,
            .context = locking };
        locking->open_count++;
        ask_all_submit(op->base.broker->asker, &parts[i].ask);
    }
    if (locking->open_count > 0)
        request_hold(&op->base);
    else
        answer(locking);
}

static void on_group(struct request *request, const struct view_group *group)
{
    locking_of(request)->locks.group = group->id;
    ask_shards(remoting_op_of(request));
}

/* ---- the request ----------------------------------------------------------------------------- */

static bool copy_text(
    struct remoting_op *op, const struct json_value *object, const char *key, struct bytes *out)
{
    struct bytes text = bytes_from_text(remoting_json_text(object, key));

    if (text.size_bytes > NAME_BYTES_MAX)
        return remoting_op_refuse(
            op, REMOTING_INVALID_PARAMETER, "%s is longer than %u bytes", key, NAME_BYTES_MAX);
    *out = arena_copy(&op->base.arena, text);
    return out->base != NULL ||
           remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, "this request needs too much memory");
}

static bool read_queues(struct locking *locking, const struct json_value *set)
{
    struct remoting_op *op = locking->op;
    bool has_allowed = false;

    if (json_count(set) > MEMBER_LOCK_QUEUES_MAX)
        return remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "one request may lock or unlock %u queues", MEMBER_LOCK_QUEUES_MAX);
    locking->queue_count = (uint32_t)json_count(set);
    locking->queues = (struct named_queue *)request_alloc(
        &op->base, (locking->queue_count + 1) * sizeof(*locking->queues));
    if (locking->queues == NULL)
        return false;
    for (uint32_t i = 0; i < locking->queue_count; i++) {
        const struct json_value *json = json_at(set, i);
        struct named_queue *queue = &locking->queues[i];

        queue->number = remoting_json_i64(json, "queueId", -1);
        if (!copy_text(op, json, "topic", &queue->topic_name) ||
            !copy_text(op, json, "brokerName", &queue->broker_name))
            return false;
        queue->is_allowed =
            request_is_allowed(&op->base, ACCESS_SUB, ACCESS_TOPIC, queue->topic_name);
        has_allowed |= queue->is_allowed;
    }
    return has_allowed || locking->queue_count == 0 ||
           request_may(&op->base, ACCESS_SUB, ACCESS_TOPIC, locking->queues[0].topic_name);
}

static bool read_request(struct locking *locking, const struct json_value *json)
{
    struct remoting_op *op = locking->op;
    struct refusal refusal;

    if (!copy_text(op, json, "consumerGroup", &locking->group_name) ||
        !copy_text(op, json, "clientId", &locking->locks.client))
        return false;
    const char *fault = remoting_heartbeat_client_fault(locking->locks.client);
    if (fault != NULL)
        return remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", fault);
    if (!validate_group(locking->group_name, &refusal)) {
        request_refuse(&op->base, &refusal);
        return false;
    }
    return request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, locking->group_name) &&
           read_queues(locking, remoting_json_get(json, "mqSet"));
}

static void begin(struct remoting_op *op, enum ask_verb verb)
{
    struct locking *locking = (struct locking *)request_alloc(&op->base, sizeof(*locking));
    struct json_value *json = locking == NULL ? NULL : remoting_op_json(op);

    if (json == NULL)
        return;
    op->context = locking;
    locking->op = op;
    locking->verb = verb;
    locking->locks.asked_ms = cluster_view_time_ms(op->base.broker->view);
    bool is_valid = read_request(locking, json);
    json_release(json);
    if (is_valid)
        request_find_group(&op->base, locking->group_name, on_group);
}

void remoting_lock_take(struct remoting_op *op)
{
    begin(op, ASK_LOCK_TAKE);
}

void remoting_lock_release(struct remoting_op *op)
{
    begin(op, ASK_LOCK_RELEASE);
}
