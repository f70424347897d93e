/* See remoting_deliver.h. This file also serves 33, which looks up a message by its id. */
#include "compute/gateway/remoting/remoting_deliver.h"

#include "base/prefetch.h"
#include "compute/broker/consume/queue.h"
#include "compute/gateway/remoting/safety/remoting_errors.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "compute/broker/origin.h"
#include "compute/quota/metering.h"

#define PREFETCH_BYTES_MAX 1024u /* The processor reads ahead in a longer body by itself. */

/* ---- answering with messages ----------------------------------------------------------------- */

struct remoting_delivery remoting_deliver_from(
    const struct remoting_peer *peer, const struct view_topic *topic)
{
    return (struct remoting_delivery){ .topic_name = bytes_from_text(topic->name),
        .number = topic->number,
        .store_host = remoting_store_host(peer),
        .region = BYTES_LITERAL(REMOTING_REGION) };
}

struct bytes remoting_deliver_origin(
    const struct remoting *remoting, const struct record_message *message)
{
    if (message->origin_topic.size_bytes > 0 || !topic_is_retry(message->topic))
        return message->origin_topic;
    const struct view_topic *origin =
        cluster_view_topic_by_id(remoting->broker->view, message->classic.origin);
    return origin == NULL ? BYTES_NONE : bytes_from_text(origin->name);
}

/* Clients choose the listener of a retry by the name of its first topic. For the retry of another
 * group's dead letter, they need the name of the dead-letter topic. */
static bool encode(const struct remoting *remoting, struct writer *out,
    const struct remoting_delivery *delivery, const struct record_message *message)
{
    if (!topic_is_retry(message->topic))
        return remoting_message_encode(out, delivery, message);
    struct record_message named = *message;
    const struct view_topic *dead =
        topic_is_dead(named.classic.origin)
            ? cluster_view_topic_by_id(remoting->broker->view, named.classic.origin)
            : NULL;
    named.origin_topic =
        dead != NULL ? bytes_from_text(dead->name) : remoting_deliver_origin(remoting, message);
    return remoting_message_encode(out, delivery, &named);
}

void remoting_deliver_add(struct remoting *remoting, struct remoting_body *body,
    const struct remoting_delivery *delivery, const struct record_message *messages, uint32_t count)
{
    size_t more_bytes = 0;

    if (count == 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        more_bytes += remoting_message_bytes(delivery, &messages[i]) + NAME_BYTES_MAX;
    body->base =
        (uint8_t *)mem_realloc(remoting->env->mem, body->base, body->size_bytes + more_bytes);
    struct writer out = writer_make(body->base + body->size_bytes, more_bytes);
    for (uint32_t i = 0; i < count; i++) {
        /* The checksum would wait for each line of a body that is not in the processor's cache. */
        if (i + 1 < count)
            prefetch(messages[i + 1].body.base,
                (size_t)u64_min(messages[i + 1].body.size_bytes, PREFETCH_BYTES_MAX));
        body->has_gzip |= encode(remoting, &out, delivery, &messages[i]);
    }
    ASSERT(!out.failed);
    body->size_bytes += out.used_bytes;
}

/* ---- finding a message by its physical offset ------------------------------------------------ */

struct lookup {
    struct remoting_place place;
    struct bytes topic_name;
    bool is_billed, is_widened;
    unsigned actions;
    remoting_found next;
    struct queue_op queue;
};

static void lookup_read(struct remoting_op *op, struct lookup *lookup);

static void refuse_missing(struct remoting_op *op)
{
    struct remoting_place place;

    /* The message of a topic without a number is not found either, but it is still stored. */
    if (remoting_place_decode(remoting_frame_number(&op->frame, "offset", -1), &place) &&
        place.number != 0)
        remoting_errors_on_missing(op);
    remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
        "no message is stored at this physical offset: it has expired, it is still delayed, or "
        "this instance did not issue the offset");
}

static void on_read(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    struct lookup *lookup = CONTAINER_OF(request->state, struct lookup, queue);
    const struct shard_pull *pull = &lookup->queue.pull;
    const struct view_topic *topic = cluster_view_topic_by_id(request->broker->view, pull->topic);
    uint64_t offset = remoting_place_widen(lookup->place.offset, pull->max_offset);

    if (!lookup->is_widened && offset != lookup->place.offset) {
        lookup->is_widened = true;
        lookup->place.offset = offset;
        lookup_read(op, lookup);
        return;
    }
    if (topic == NULL || lookup->queue.status != STATUS_OK ||
        pull->messages[0].offset != lookup->place.offset) {
        refuse_missing(op);
        return;
    }
    if (origin_is_denied(request, &pull->messages[0])) {
        origin_refuse(request, &pull->messages[0]);
        return;
    }
    if (lookup->is_billed)
        metering_received(
            request->broker->metering, topic->id, (struct group_id){ 0 }, pull->messages, 1);
    lookup->next(op, topic, &pull->messages[0]);
}

static void on_cancel(struct remoting_op *op)
{
    queue_cancel(&op->base);
}

/* Each read has a lookup of its own, because the shard's answer to the one before is in use. */
static void lookup_read(struct remoting_op *op, struct lookup *from)
{
    const struct queue_name name = {
        .topic = from->topic_name, .id = (int32_t)from->place.queue, .is_classic = true
    };
    struct lookup *lookup = (struct lookup *)request_alloc(&op->base, sizeof(*lookup));

    if (lookup == NULL)
        return;
    memcpy(lookup, from, offsetof(struct lookup, queue));
    queue_init(&lookup->queue, &op->base, &name, on_read);
    lookup->queue.offset = (int64_t)lookup->place.offset;
    lookup->queue.message_max = 1;
    lookup->queue.bytes_max = BODY_BYTES_MAX;
    lookup->queue.mode = lookup->is_billed ? SHARD_PULL_PLAIN : SHARD_PULL_LOOKUP;
    lookup->queue.poll_until_ns = op->base.begun_ns;
    op->cancel = on_cancel;
    queue_pull(&lookup->queue);
}

/* A half message is not found, because it is not visible. */
static const struct view_topic *topic_at(struct request *request, struct remoting_place place)
{
    struct cluster_view *view = request->broker->view;

    if (place.number == 0 || place.kind == REMOTING_PLACE_HALF)
        return NULL;
    if (place.kind == REMOTING_PLACE_TOPIC)
        return cluster_view_topic_by_number(view, request->grant.instance, place.number);
    const struct view_group *group =
        cluster_view_group_by_number(view, request->grant.instance, place.number);
    if (group == NULL)
        return NULL;
    return cluster_view_topic_by_id(
        view, place.kind == REMOTING_PLACE_RETRY ? topic_retry(group->id) : topic_dead(group->id));
}

static void lookup_begin(struct remoting_op *op, struct lookup *lookup);

static void on_confirmed(struct remoting_op *op)
{
    lookup_begin(op, (struct lookup *)op->base.state);
}

static void lookup_begin(struct remoting_op *op, struct lookup *lookup)
{
    const struct view_topic *topic = topic_at(&op->base, lookup->place);

    if (topic != NULL && lookup->place.queue >= topic->queue_count && !op->base.is_confirmed) {
        op->base.state = request_alloc(&op->base, sizeof(*lookup));
        if (op->base.state == NULL)
            return;
        memcpy(op->base.state, lookup, sizeof(*lookup));
        remoting_op_confirm(op, on_confirmed); /* The topic may just have grown. */
        return;
    }
    if (topic == NULL || lookup->place.queue >= topic->queue_count) {
        refuse_missing(op);
        return;
    }
    lookup->topic_name = arena_copy(&op->base.arena, bytes_from_text(topic->name));
    if (lookup->topic_name.base == NULL)
        request_fail(&op->base, STATUS_OVERLOAD, ANSWER_RECEIVE);
    else if (request_may(&op->base, lookup->actions, ACCESS_TOPIC, lookup->topic_name))
        lookup_read(op, lookup);
}

void remoting_deliver_find(
    struct remoting_op *op, int64_t physical, unsigned actions, bool is_billed, remoting_found next)
{
    struct lookup lookup = { .is_billed = is_billed, .actions = actions, .next = next };

    if (remoting_place_decode(physical, &lookup.place))
        lookup_begin(op, &lookup);
    else
        refuse_missing(op);
}

/* ---- 33 -------------------------------------------------------------------------------------- */

static void on_found(
    struct remoting_op *op, const struct view_topic *topic, const struct record_message *message)
{
    struct remoting_delivery delivery = remoting_deliver_from(op->origin, topic);
    struct remoting_body body = { 0 };
    struct remoting_out answer;

    delivery.store_host = remoting_route_store_host(op);
    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_deliver_add(op->remoting, &body, &delivery, message, 1);
    remoting_deliver(op, &answer, &body);
}

void remoting_deliver_by_id(struct remoting_op *op)
{
    remoting_deliver_find(
        op, remoting_frame_number(&op->frame, "offset", -1), ACCESS_SUB, true, on_found);
}
