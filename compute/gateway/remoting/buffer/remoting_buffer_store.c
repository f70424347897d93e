/* Stores the sends of a connection's buffer (remoting_buffer_private.h). An attempt is a request of
 * its own, and takes the first sends of one queue as a batch:
 *
 *   ready -> look up the topic -> produce -> complete, drop or keep the sends -> rest -> ready
 *
 * A shard stores a batch whole or not at all, and recognises its retry. So a batch with an
 * uncertain outcome is retried unchanged. Queues and topics are freed only from timers. */
#define uthash_malloc(size)    mem_alloc(topic->buffer->remoting->env->mem, size)
#define uthash_free(ptr, size) mem_free(topic->buffer->remoting->env->mem, ptr)

#include "base/list.h"
#include "compute/broker/request_topic.h"
#include "compute/gateway/remoting/buffer/remoting_buffer_private.h"
#include "compute/shard/core/sent_ids.h"

#define ATTEMPT_MS         5000u
#define ATTEMPTS_MAX       64u  /* of one topic at a time */
#define REST_MS            200u /* from the start of a failed attempt to the next */
#define THROTTLED_MS_MAX   5000u
#define BATCH_MESSAGES_MAX 1024u
#define BATCH_BYTES_MAX    (256u << 10)
#define ARENA_BYTES        (64u << 20) /* the messages of a client's largest batch fit */
#define WAIT_NS            (REMOTING_BUFFER_WAIT_MS * NS_PER_MS)
/* A topic's attempts together offer only this fraction of its quota. A refusal then adds little to
 * the reported demand, and a batch needs no loan. */
#define QUOTA_PARTS 8u

static_assert(REMOTING_BUFFER_WAIT_MS + ATTEMPT_MS < SENT_IDS_MS, "the shard knows each retry");

static void topic_step(struct buffered_topic *topic);

static struct buffered_queue *queue_of(struct request *request)
{
    return CONTAINER_OF(request, struct buffered_queue, request);
}

/* Returns the units that the topic's attempts may offer together. */
static uint32_t units_in_flight(const struct buffered_topic *topic)
{
    struct cluster_view *view = topic->buffer->remoting->broker->view;
    struct instance_id id = topic->buffer->grant.instance;
    const struct view_topic *row = cluster_view_topic(view, id, topic->name);
    const struct view_instance *instance = cluster_view_instance(view, id);

    if (row == NULL || instance == NULL)
        return 1; /* one attempt is enough to find or create the topic */
    uint32_t quota = capacity_send_tps(&instance->capacity);
    uint64_t limit = u64_min(
        quota != 0 ? quota : UINT32_MAX, row->max_send_tps != 0 ? row->max_send_tps : UINT32_MAX);
    return u32_max((uint32_t)(limit / QUOTA_PARTS), 1);
}

/* ---- the end of an attempt ------------------------------------------------------------------- */

static void on_rested(struct env_timer *timer)
{
    struct buffered_queue *queue = CONTAINER_OF(timer, struct buffered_queue, timer);
    struct buffered_topic *topic = queue->topic;
    struct broker *broker = queue->request.broker;

    ASSERT(!request_is_held(&queue->request));
    arena_deinit(&queue->request.arena);
    topic->attempt_count--;
    broker->metrics->one_way_late_count -= queue->is_late;
    queue->is_late =
        queue->sends != NULL && env_turn_ns(broker->env) > queue->sends->arrived_ns + WAIT_NS;
    broker->metrics->one_way_late_count += queue->is_late;
    if (queue->sends != NULL) {
        DL_APPEND(topic->ready, queue);
    } else {
        ASSERT(topic->queues != NULL);
        HASH_DELETE(hh, topic->queues, queue);
        remoting_buffer_account(topic->buffer, -(int64_t)sizeof(*queue));
        mem_free(broker->env->mem, queue);
    }
    topic_step(topic);
}

static void end_attempt(struct buffered_queue *queue, uint64_t rest_ms)
{
    for (struct buffered_send *send = queue->sends; send != NULL && send->is_in_batch;
        send = send->next)
        send->is_in_batch = send->uncertain_ns != 0;
    env_timer_start(queue->request.broker->env, &queue->timer,
        queue->request.begun_ns + rest_ms * NS_PER_MS, on_rested);
}

/* A failure before the batch was chosen concerns all sends that the attempt could have taken. */
static void fail_for_good(struct buffered_queue *queue, const struct refusal *refusal)
{
    bool has_batch = queue->sends != NULL && queue->sends->is_in_batch;

    while (
        queue->sends != NULL && (has_batch ? queue->sends->is_in_batch
                                           : queue->sends->arrived_ns <= queue->request.begun_ns))
        remoting_buffer_drop(queue, DROP_INVALID, refusal);
    end_attempt(queue, has_batch ? 0 : REST_MS);
}

/* A throttled queue is only waiting for its turn while other queues of its topic make progress. A
 * batch with an uncertain outcome stays whole, and drop_hopeless() ends it. */
static void fail_for_now(struct buffered_queue *queue, bool is_throttled, const char *reason)
{
    uint64_t now_ns = env_turn_ns(queue->request.broker->env);
    struct refusal refusal;

    if (queue->failing_ns == 0)
        queue->failing_ns = queue->request.begun_ns;
    if (is_throttled || queue->is_throttled)
        queue->failing_ns = u64_max(queue->failing_ns, queue->topic->stored_ns);
    queue->is_throttled = is_throttled;
    (void)refusal_set(&refusal, CODE_INTERNAL_SERVER_ERROR, "not stored within %u s: %s",
        REMOTING_BUFFER_WAIT_MS / 1000, reason);
    while (queue->sends != NULL && queue->sends->uncertain_ns == 0 &&
           now_ns >= u64_max(queue->sends->arrived_ns, queue->failing_ns) + WAIT_NS)
        remoting_buffer_drop(queue, DROP_EXPIRED, &refusal);
    end_attempt(queue, is_throttled ? 0 : REST_MS);
}

static void on_refused(struct request *request, const struct refusal *refusal)
{
    if (refusal->code == CODE_INTERNAL_SERVER_ERROR || refusal->code == CODE_TOO_MANY_REQUESTS)
        fail_for_now(queue_of(request), false, refusal->text);
    else
        fail_for_good(queue_of(request), refusal);
}

void remoting_buffer_note_failure(struct buffered_topic *topic, const struct produce_op *failed)
{
    uint64_t retry_ms = u64_min(u64_max(failed->throttled.retry_ms, REST_MS), THROTTLED_MS_MAX);

    topic->failure =
        (struct buffered_failure){ failed->status, failed->throttled, failed->is_instance_full };
    if (failed->status == STATUS_THROTTLED)
        topic->retry_ns = env_turn_ns(topic->buffer->remoting->env) + retry_ms * NS_PER_MS;
}

static void complete_batch(struct buffered_queue *queue)
{
    struct produce_op *stored = &queue->produce;

    while (queue->sends != NULL && queue->sends->is_in_batch) {
        stored->message_count = queue->sends->message_count;
        remoting_buffer_complete(queue, stored);
        stored->messages += stored->message_count;
        stored->first_offset += stored->message_count;
    }
    queue->failing_ns = 0;
    queue->topic->stored_ns = env_turn_ns(queue->request.broker->env);
    end_attempt(queue, 0);
}

static void on_produced(struct produce_op *produce)
{
    struct buffered_queue *queue = CONTAINER_OF(produce, struct buffered_queue, produce);
    enum status status = produce->status;
    bool is_open = request_resume(&queue->request);
    struct refusal refusal;

    ASSERT(is_open);
    if (status == STATUS_OK) {
        complete_batch(queue);
        return;
    }
    if (status == STATUS_INVALID || status == STATUS_TOO_LARGE || status == STATUS_DENIED ||
        BUG(queue->request.broker->env, one_way_not_retried)) {
        refusal_from_status(status, ANSWER_SEND, &refusal);
        fail_for_good(queue, &refusal);
        return;
    }
    for (struct buffered_send *send = queue->sends; send != NULL && send->is_in_batch;
        send = send->next) {
        if (status_class(status) == STATUS_CLASS_UNCERTAIN && send->uncertain_ns == 0)
            send->uncertain_ns = queue->request.begun_ns;
    }
    remoting_buffer_note_failure(queue->topic, produce);
    fail_for_now(queue, status == STATUS_THROTTLED,
        produce->is_instance_full ? "the instance is at its storage limit" : status_text(status));
}

/* ---- an attempt ------------------------------------------------------------------------------ */

static void choose_batch(struct buffered_queue *queue)
{
    uint64_t attempt_count = u64_min(HASH_COUNT(queue->topic->queues), ATTEMPTS_MAX);

    ASSERT(attempt_count > 0);
    uint64_t units_max = units_in_flight(queue->topic) / attempt_count;
    uint64_t units = 0, size_bytes = 0, message_count = 0;

    for (struct buffered_send *send = queue->sends; send != NULL; send = send->next) {
        units += send->units;
        size_bytes += send->size_bytes;
        message_count += send->message_count;
        if (send != queue->sends &&
            (queue->sends->is_alone || send->is_alone || units > units_max ||
                size_bytes > BATCH_BYTES_MAX || message_count > BATCH_MESSAGES_MAX))
            return;
        send->is_in_batch = true;
    }
}

static enum status decode_batch(struct buffered_queue *queue)
{
    struct produce_op *produce = &queue->produce;
    const struct buffered_send *end = queue->sends;
    struct record_frame frame;

    for (; end != NULL && end->is_in_batch; end = end->next)
        produce->message_count += end->message_count;
    struct record_message *message = (struct record_message *)arena_alloc(
        &queue->request.arena, produce->message_count * sizeof(*message));
    if (message == NULL)
        return STATUS_OVERLOAD;
    produce->messages = message;
    for (const struct buffered_send *send = queue->sends; send != end; send = send->next) {
        struct reader in = { bytes_make(send->records, send->size_bytes) };

        for (uint32_t i = 0; i < send->message_count; i++) {
            TRY(record_next(&in, &frame));
            TRY(record_message_decode(frame.body, &queue->request.arena, message++));
        }
    }
    return STATUS_OK;
}

static void on_topic(struct request *request, const struct view_topic *row)
{
    struct buffered_queue *queue = queue_of(request);

    queue->topic->new_queue_count = 0; /* old sends must not undo a deletion */
    if (queue->sends == NULL) {        /* its callers were refused during the lookup */
        end_attempt(queue, 0);
        return;
    }
    if (queue->id != ANY_QUEUE && queue->id >= row->queue_count &&
        request_confirm_strictly(request))
        return;
    uint32_t id =
        queue->id == ANY_QUEUE ? queue->sends->serial % view_topic_classic_queues(row) : queue->id;
    if (!queue->sends->is_in_batch)
        choose_batch(queue);
    else
        id = queue->produce.queue;
    queue->produce = (struct produce_op){ .is_classic = true, .queue = id, .done = on_produced };
    if (id >= row->queue_count)
        request_refuse_with(request, CODE_BAD_REQUEST, "the topic has no queue %u", id);
    else if (decode_batch(queue) != STATUS_OK)
        request_refuse_with(request, CODE_BAD_REQUEST, "the messages do not fit a record");
    else if (row->number == 0 && queue->produce.messages[0].message_type == META_TOPIC_TRANSACTION)
        request_refuse_with(request, CODE_BAD_REQUEST, "the topic has no number for transactions");
    else
        produce_start(request, &queue->produce, row);
}

static void on_optional_topic(struct request *request, const struct view_topic *row)
{
    const struct buffered_topic *topic = queue_of(request)->topic;
    const struct view_instance *instance = request_instance(request);

    if (row != NULL)
        on_topic(request, row);
    else if (instance == NULL || !instance->auto_create_topics || topic->new_queue_count == 0)
        request_refuse_missing(request, CODE_TOPIC_NOT_FOUND, "topic");
    else if (remoting_op_count_change(topic->buffer->remoting, instance->id))
        request_create_topic(request, topic->name, topic->new_queue_count, on_topic);
    else
        fail_for_now(queue_of(request), false, "the instance creates too many topics");
}

/* A later retry of an uncertain send could store a duplicate, because the shard forgets ids. */
static void drop_hopeless(struct buffered_queue *queue)
{
    bool is_stopping = queue->topic->buffer->remoting->done != NULL; /* it forwards until then */
    struct refusal refusal;

    while (queue->sends != NULL &&
           (is_stopping || (queue->sends->uncertain_ns != 0 &&
                               queue->request.begun_ns >= queue->sends->uncertain_ns + WAIT_NS))) {
        (void)refusal_set(&refusal, CODE_INTERNAL_SERVER_ERROR, "%s",
            is_stopping ? "this node is shutting down"
                        : "not confirmed in time: the message may or may not have been stored");
        remoting_buffer_drop(queue, DROP_EXPIRED, &refusal);
    }
}

static void begin_attempt(struct buffered_queue *queue)
{
    /* An attempt is never abandoned or redirected, and has no session and no tenant. */
    static const struct request_protocol protocol = { .refuse = on_refused };
    const struct remoting_buffer *buffer = queue->topic->buffer;
    struct env *env = buffer->remoting->env;

    queue->request = (struct request){ .broker = buffer->remoting->broker,
        .protocol = &protocol,
        .grant = buffer->grant,
        .begun_ns = env_turn_ns(env),
        .until_ns = env_turn_ns(env) + ATTEMPT_MS * NS_PER_MS,
        .has_deadline = true };
    arena_init(&queue->request.arena, env->mem, ARENA_BYTES);
    drop_hopeless(queue);
    if (queue->sends == NULL)
        end_attempt(queue, 0);
    else
        request_find_optional_topic(&queue->request, queue->topic->name, on_optional_topic);
}

/* ---- topics and queues ----------------------------------------------------------------------- */

static void on_topic_timer(struct env_timer *timer)
{
    topic_step(CONTAINER_OF(timer, struct buffered_topic, timer));
}

static void destroy_topic(struct buffered_topic *topic)
{
    struct remoting_buffer *buffer = topic->buffer;

    env_timer_stop(buffer->remoting->env, &topic->timer);
    ASSERT(buffer->topics != NULL);
    HASH_DELETE(hh, buffer->topics, topic);
    remoting_buffer_account(buffer, -(int64_t)(sizeof(*topic) + topic->name.size_bytes));
    mem_free(buffer->remoting->env->mem, topic);
    if (buffer->topics == NULL)
        remoting_buffer_destroy(buffer);
}

static void topic_step(struct buffered_topic *topic)
{
    struct env *env = topic->buffer->remoting->env;

    if (topic->queues == NULL) {
        destroy_topic(topic);
        return;
    }
    if (env_now_ns(env) < topic->retry_ns) {
        env_timer_start(env, &topic->timer, topic->retry_ns, on_topic_timer);
        return;
    }
    uint64_t attempts_max = u64_min(units_in_flight(topic), ATTEMPTS_MAX);
    while (topic->ready != NULL && topic->attempt_count < attempts_max) {
        struct buffered_queue *queue = topic->ready;

        DL_DELETE(topic->ready, queue);
        topic->attempt_count++;
        begin_attempt(queue);
    }
}

struct buffered_topic *remoting_buffer_find_topic(
    const struct remoting_buffer *buffer, struct bytes name)
{
    struct buffered_topic *topic;

    HASH_FIND(hh, buffer->topics, name.base, (unsigned)name.size_bytes, topic);
    return topic;
}

struct buffered_queue *remoting_buffer_find_queue(const struct buffered_topic *topic, uint32_t id)
{
    struct buffered_queue *queue;

    HASH_FIND(hh, topic->queues, &id, sizeof(id), queue);
    return queue;
}

struct buffered_queue *remoting_buffer_open_queue(
    struct remoting_buffer *buffer, const struct remoting_send *send, uint32_t id)
{
    struct env *env = buffer->remoting->env;
    struct bytes name = send->fields[REMOTING_SEND_TOPIC];
    struct buffered_topic *topic = remoting_buffer_find_topic(buffer, name);

    if (topic == NULL) {
        topic = (struct buffered_topic *)mem_alloc(env->mem, sizeof(*topic) + name.size_bytes);
        memcpy(topic->text, name.base, name.size_bytes);
        topic->buffer = buffer;
        topic->name = bytes_make(topic->text, name.size_bytes);
        topic->new_queue_count = remoting_send_new_queue_count(send);
        HASH_ADD_KEYPTR(hh, buffer->topics, topic->text, (unsigned)name.size_bytes, topic);
        remoting_buffer_account(buffer, (int64_t)(sizeof(*topic) + name.size_bytes));
    }
    struct buffered_queue *queue = remoting_buffer_find_queue(topic, id);
    if (queue != NULL)
        return queue;
    queue = (struct buffered_queue *)mem_alloc(env->mem, sizeof(*queue));
    queue->topic = topic;
    queue->id = id;
    HASH_ADD(hh, topic->queues, id, sizeof(id), queue);
    DL_APPEND(topic->ready, queue);
    remoting_buffer_account(buffer, (int64_t)sizeof(*queue));
    env_timer_after_ms(env, &topic->timer, 0, on_topic_timer);
    return queue;
}
