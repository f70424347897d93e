/* Decides which sends enter a connection's buffer, limits its memory, and accounts for each send
 * that leaves it (remoting_buffer.h). */
#include "base/list.h"
#include "compute/gateway/remoting/buffer/remoting_buffer_private.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_route.h"

#define FULL_PERCENT     100u
#define RESUME_PERCENT   75u
#define OVERFLOW_PERCENT 200u
#define SMALL_BYTES      (64u << 10) /* a smaller buffer is not slowed for the sake of others */
#define CALLER_MS        200u        /* between two decisions about a caller's answer */
#define LOG_MS           10000u

struct remoting_buffers {
    struct remoting *remoting; /* borrowed */
    uint64_t tenant_bytes[COMPUTE_TENANT_SLOTS];
    uint64_t next_log_ns[DROP_CAUSE_COUNT];
    struct env_timer recent_timer;
};

/* The request of a buffered send that gets an answer. It holds its op, and is in the op's arena. */
struct buffered_caller {
    struct remoting_send *send;
    struct buffered_queue *queue;
    struct buffered_send *buffered;
    struct env_timer timer;
};

/* ---- drops ----------------------------------------------------------------------------------- */

static void on_drops_old(struct env_timer *timer)
{
    struct compute_metrics *metrics =
        CONTAINER_OF(timer, struct remoting_buffers, recent_timer)->remoting->broker->metrics;

    metrics->one_way_recent_overflow = 0;
    metrics->one_way_recent_invalid = 0;
    metrics->one_way_recent_expired = 0;
}

/* A client has chosen parts of the text, so it must not end a field or a line of the log. */
static const char *printable(struct bytes text, char out[REFUSAL_TEXT_BYTES])
{
    size_t size_bytes = (size_t)u64_min(text.size_bytes, REFUSAL_TEXT_BYTES - 1);

    for (size_t i = 0; i < size_bytes; i++) {
        uint8_t c = text.base[i];

        out[i] = (char)(c == '"' ? '\'' : c < ' ' || c > '~' || c == '\\' ? '?' : c);
    }
    out[size_bytes] = 0;
    return out;
}

static void count_drop(struct remoting *remoting, struct instance_id instance, const char *address,
    struct bytes topic, enum drop_cause cause, const char *reason)
{
    struct compute_metrics *metrics = remoting->broker->metrics;
    struct remoting_buffers *buffers = remoting->buffers;
    const struct {
        const char *name;
        uint64_t *total, *recent;
    } causes[DROP_CAUSE_COUNT] = {
        { "overflow", &metrics->one_way_overflow_count, &metrics->one_way_recent_overflow },
        { "invalid", &metrics->one_way_invalid_count, &metrics->one_way_recent_invalid },
        { "expired", &metrics->one_way_expired_count, &metrics->one_way_recent_expired },
    };
    uint64_t now_ns = env_turn_ns(remoting->env);
    char topic_text[REFUSAL_TEXT_BYTES], reason_text[REFUSAL_TEXT_BYTES];

    ++*causes[cause].total;
    ++*causes[cause].recent;
    env_timer_after_ms(
        remoting->env, &buffers->recent_timer, REMOTING_BUFFER_RECENT_MS, on_drops_old);
    if (now_ns < buffers->next_log_ns[cause])
        return;
    buffers->next_log_ns[cause] = now_ns + LOG_MS * NS_PER_MS;
    LOG_EVENT(remoting->env, LOG_WARN, "one_way.dropped",
        "cause=%s total=%llu instance=%llu client=%s topic=\"%.128s\" reason=\"%s\"",
        causes[cause].name, (unsigned long long)*causes[cause].total,
        (unsigned long long)instance.value, address, printable(topic, topic_text),
        printable(bytes_from_text(reason), reason_text));
}

static bool is_one_way_send(const struct remoting_op *op)
{
    return (op->frame.flags & REMOTING_FLAG_ONEWAY) != 0 && op->call->run == remoting_send;
}

static struct bytes topic_of(const struct remoting_op *op)
{
    struct bytes fields[REMOTING_SEND_FIELD_COUNT];

    remoting_send_fields(&op->frame, fields);
    return fields[REMOTING_SEND_TOPIC];
}

void remoting_buffer_note_refusal(
    const struct remoting_op *op, enum remoting_code code, const char *reason)
{
    if (is_one_way_send(op))
        count_drop(op->remoting, op->base.grant.instance, op->origin->address, topic_of(op),
            code == REMOTING_SERVICE_NOT_AVAILABLE ? DROP_OVERFLOW : DROP_INVALID, reason);
}

/* ---- memory ---------------------------------------------------------------------------------- */

static uint64_t *tenant_bytes(const struct remoting *remoting, struct instance_id instance)
{
    return &remoting->buffers->tenant_bytes[instance.value % COMPUTE_TENANT_SLOTS];
}

void remoting_buffer_account(struct remoting_buffer *buffer, int64_t change_bytes)
{
    struct broker *broker = buffer->remoting->broker;

    ASSERT((int64_t)buffer->size_bytes + change_bytes >= 0);
    buffer->size_bytes += (uint64_t)change_bytes;
    *tenant_bytes(buffer->remoting, buffer->grant.instance) += (uint64_t)change_bytes;
    broker->metrics->one_way_bytes += (uint64_t)change_bytes;
    broker->self->has_buffered_sends = broker->metrics->one_way_bytes > 0;
}

/* The buffers of an instance are full at a quarter of request-bytes, and those of the node at a
 * half. Returns the higher of the two levels. The node's level does not apply to an instance that
 * fits into the reserve for small ones, which lies beyond the level of an overflow. */
static uint64_t fill_percent(const struct remoting *remoting, struct instance_id instance)
{
    const struct broker *broker = remoting->broker;
    uint64_t own = *tenant_bytes(remoting, instance), total = broker->metrics->one_way_bytes;
    uint64_t limit = broker->config->request_bytes, end = limit + limit / 4;
    bool is_small = total < end && own <= (end - u64_max(total, limit)) / FAIR_SHARE_RESERVE_PARTS;

    return u64_max(4 * own, is_small ? 0 : 2 * total) * FULL_PERCENT / limit;
}

/* Many short pauses would keep a consumer's requests behind the sends in the socket. So such a
 * connection has one pause, and the next only after the buffer has drained. Go is never paused,
 * because a timeout of an asynchronous send crashes its process. */
void remoting_buffer_pace(struct remoting_peer *peer)
{
    struct remoting_buffer *buffer = peer->buffer;
    uint64_t now_ns = env_turn_ns(peer->remoting->env);

    peer->is_slowed = false;
    if (buffer == NULL)
        return;
    uint64_t percent =
        buffer->size_bytes < SMALL_BYTES ? 0 : fill_percent(peer->remoting, buffer->grant.instance);
    if (percent < RESUME_PERCENT)
        buffer->full_ns = 0;
    else if (percent >= FULL_PERCENT && buffer->full_ns == 0)
        buffer->full_ns = now_ns;
    if (buffer->full_ns != 0 && peer->language != REMOTING_LANGUAGE_GO)
        peer->is_slowed = remoting_client_has_consumer(peer)
                              ? now_ns < buffer->full_ns + REMOTING_BUFFER_PAUSE_MS * NS_PER_MS
                              : percent >= FULL_PERCENT;
}

/* A connection that cannot be paused overflows earlier, and so leaves space for the others. */
static bool has_space(const struct remoting_op *op)
{
    const struct remoting_peer *peer = op->origin;
    bool is_unchecked =
        peer->buffer != NULL && peer->buffer->full_ns != 0 &&
        (remoting_client_has_consumer(peer) || peer->language == REMOTING_LANGUAGE_GO);

    return fill_percent(op->remoting, op->base.grant.instance) <
           (is_unchecked ? (FULL_PERCENT + OVERFLOW_PERCENT) / 2 : OVERFLOW_PERCENT);
}

/* ---- leaving the buffer ---------------------------------------------------------------------- */

static void remove_send(struct buffered_queue *queue, struct buffered_send *send)
{
    struct remoting_buffer *buffer = queue->topic->buffer;

    ASSERT(send->caller == NULL);
    DL_DELETE(queue->sends, send);
    buffer->send_count--;
    remoting_buffer_account(buffer, -(int64_t)(sizeof(*send) + send->size_bytes));
    mem_free(buffer->remoting->env->mem, send);
}

/* Returns the caller's send, which is still held. */
static struct remoting_send *release_caller(struct buffered_caller *caller)
{
    env_timer_stop(caller->send->op->remoting->env, &caller->timer);
    caller->buffered->caller = NULL;
    return caller->send;
}

static void fail_caller(struct buffered_caller *caller, struct buffered_failure failure)
{
    struct remoting_send *send = release_caller(caller);

    send->produce.status = failure.status;
    send->produce.throttled = failure.throttled;
    send->produce.is_instance_full = failure.is_instance_full;
    remoting_send_finish(send);
}

void remoting_buffer_complete(struct buffered_queue *queue, const struct produce_op *stored)
{
    if (queue->sends->caller == NULL) {
        request_hold(&queue->request);
        bool is_stored = produce_finish(&queue->request, stored);
        ASSERT(is_stored);
    } else {
        struct remoting_send *send = release_caller(queue->sends->caller);

        send->produce.status = STATUS_OK;
        send->produce.first_offset = stored->first_offset;
        send->produce.offsets = &send->produce.first_offset;
        remoting_send_finish(send);
    }
    remove_send(queue, queue->sends);
}

void remoting_buffer_drop(
    struct buffered_queue *queue, enum drop_cause cause, const struct refusal *refusal)
{
    const struct remoting_buffer *buffer = queue->topic->buffer;
    struct buffered_send *send = queue->sends;

    if (send->caller == NULL) {
        count_drop(buffer->remoting, buffer->grant.instance, buffer->address, queue->topic->name,
            cause, refusal->text);
    } else if (send->uncertain_ns != 0) {
        fail_caller(send->caller, (struct buffered_failure){ .status = STATUS_TIMEOUT });
    } else {
        struct request *request = &release_caller(send->caller)->op->base;

        if (request_resume(request))
            request_refuse(request, refusal);
    }
    remove_send(queue, send);
}

static bool is_go(const struct remoting_op *op)
{
    return op->frame.language == REMOTING_LANGUAGE_GO;
}

static void on_caller_timer(struct env_timer *timer);

/* More held ops would pause the connection. */
static bool is_crowded(const struct remoting_op *op)
{
    return op->origin->busy_bytes >= REMOTING_BUSY_BYTES / 2;
}

static bool is_being_refused(const struct buffered_queue *queue)
{
    return status_class(queue->topic->failure.status) == STATUS_CLASS_RETRY;
}

static void wait_for_answer(struct buffered_caller *caller)
{
    const struct remoting_op *op = caller->send->op;
    struct env *env = op->remoting->env;
    uint64_t wait_ms = is_crowded(op) && is_being_refused(caller->queue) ? 1 : CALLER_MS;

    env_timer_start(env, &caller->timer,
        u64_min(op->base.until_ns, env_turn_ns(env) + wait_ms * NS_PER_MS), on_caller_timer);
}

/* Go repeats a send after the usual code for an unknown outcome, and each copy would be stored. */
static void answer_still_waiting(struct buffered_caller *caller)
{
    struct remoting_op *op = release_caller(caller)->op;

    op->base.ceiling = CEILING_NONE;
    if (request_resume(&op->base))
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY,
            "throttled, or at the storage limit: the message waits in this node's buffer, and may "
            "still be "
            "stored");
}

/* A send that stays in the buffer is answered as uncertain, and any other with a refusal. */
static void on_caller_timer(struct env_timer *timer)
{
    struct buffered_caller *caller = CONTAINER_OF(timer, struct buffered_caller, timer);
    struct buffered_queue *queue = caller->queue;
    struct buffered_send *send = caller->buffered;
    struct remoting_buffer *buffer = queue->topic->buffer;
    const struct remoting_op *op = caller->send->op;
    struct buffered_failure failure = queue->topic->failure;
    bool is_refused = is_being_refused(queue);
    bool stays = buffer->is_unattended || send->is_in_batch || send->uncertain_ns != 0;
    /* A single send shows that its caller waits for it, and so does a repeated probe. */
    bool is_awaited = is_go(op) && (buffer->send_count == 1 || env_turn_ns(op->remoting->env) <
                                                                   op->origin->attended_until_ns);
    bool is_early = buffer->is_unattended ? is_crowded(op)
                                          : is_refused && !stays && (is_awaited || is_crowded(op));
    bool is_due = is_early || env_now_ns(op->remoting->env) >= op->base.until_ns;
    bool is_probe = !send->is_in_batch && remoting_buffer_probe(buffer, caller->send, is_due);

    if (!is_due && !is_probe) {
        wait_for_answer(caller);
        return;
    }
    send->is_answered = true;
    if (stays && is_refused && is_go(op) && !is_probe) {
        answer_still_waiting(caller);
        return;
    }
    if (stays || !is_refused)
        failure.status = stays ? STATUS_TIMEOUT : STATUS_UNAVAILABLE;
    fail_caller(caller, failure);
    if (!stays)
        remove_send(queue, send);
}

/* ---- entering the buffer --------------------------------------------------------------------- */

/* A connection without heartbeats may use the keys of several instances. */
static struct remoting_buffer *find_buffer(const struct remoting_op *op)
{
    struct remoting_buffer *buffer = op->origin->buffer;

    return buffer != NULL && buffer->grant.instance.value == op->base.grant.instance.value ? buffer
                                                                                           : NULL;
}

static struct remoting_buffer *open_buffer(const struct remoting_op *op)
{
    struct remoting_peer *peer = op->origin;

    if (find_buffer(op) == NULL) {
        if (peer->buffer != NULL)
            peer->buffer->peer = NULL;
        peer->buffer =
            (struct remoting_buffer *)mem_alloc(op->remoting->env->mem, sizeof(*peer->buffer));
        peer->buffer->remoting = op->remoting;
        peer->buffer->peer = peer;
        memcpy(peer->buffer->address, peer->address, sizeof(peer->address));
        remoting_task_begin(op->remoting);
    }
    peer->buffer->grant = op->base.grant;
    return peer->buffer;
}

/* Returns NULL if a message is too large for a record. */
static struct buffered_send *copy_send(const struct remoting_send *send)
{
    const struct view_instance *instance = request_instance(&send->op->base);
    struct mem *mem = send->op->remoting->env->mem;
    uint8_t type = send->messages[0].message_type;
    struct buffered_send head = { .arrived_ns = send->op->base.begun_ns,
        .serial = send->messages[0].classic.serial,
        .message_count = send->produce.message_count,
        .is_alone = type == META_TOPIC_DELAY || type == META_TOPIC_TRANSACTION };
    size_t bound_bytes = 0;

    for (uint32_t i = 0; i < head.message_count; i++) {
        size_t own_bytes = record_message_check(&send->messages[i]);

        if (own_bytes == 0)
            return NULL;
        bound_bytes += own_bytes;
    }
    struct writer out = writer_make(mem_realloc(mem, NULL, bound_bytes), bound_bytes);
    for (uint32_t i = 0; i < head.message_count; i++) {
        struct record_message message = send->messages[i];

        message.topic.value = 1; /* a record needs one, and the shard sets the real one */
        message.origin_topic = BYTES_NONE;
        record_message_encode(&out, &message);
        if (instance != NULL)
            head.units +=
                capacity_units(capacity_unit_bytes(&instance->capacity), message.body.size_bytes) *
                capacity_weight(&instance->capacity, message.message_type);
    }
    ASSERT(!out.failed);
    head.size_bytes = (uint32_t)out.used_bytes;
    struct buffered_send *copy =
        (struct buffered_send *)mem_realloc(mem, NULL, sizeof(head) + out.used_bytes);
    *copy = head;
    memcpy(copy->records, out.base, out.used_bytes);
    mem_free(mem, out.base);
    return copy;
}

static struct buffered_queue *insert(
    const struct remoting_send *send, uint32_t id, struct buffered_send *copy)
{
    struct remoting_buffer *buffer = open_buffer(send->op);
    struct buffered_queue *queue = remoting_buffer_open_queue(buffer, send, id);
    struct buffered_send *before = queue->sends == NULL ? NULL : queue->sends->prev;

    /* An adopted send can be older than sends that have entered directly. */
    while (before != NULL && !before->is_in_batch && (int32_t)(before->serial - copy->serial) > 0)
        before = before == queue->sends ? NULL : before->prev;
    DL_APPEND_ELEM(queue->sends, before, copy);
    buffer->send_count++;
    remoting_buffer_account(buffer, (int64_t)(sizeof(*copy) + copy->size_bytes));
    if (send->op->origin->is_reading)
        remoting_buffer_pace(send->op->origin);
    return queue;
}

bool remoting_buffer_takes(const struct remoting_op *op)
{
    return is_one_way_send(op) && remoting_retry_group(topic_of(op)).size_bytes == 0;
}

void remoting_buffer_add(struct remoting_send *send, int64_t queue)
{
    struct remoting_op *op = send->op;

    if (!has_space(op)) {
        remoting_op_refuse(op, REMOTING_SERVICE_NOT_AVAILABLE,
            "the buffer for one-way sends is full (request-bytes)");
        return;
    }
    struct buffered_send *copy = copy_send(send);
    if (copy == NULL) {
        request_fail(&op->base, STATUS_TOO_LARGE, ANSWER_SEND);
        return;
    }
    (void)insert(
        send, queue < 0 ? ANY_QUEUE : (uint32_t)u64_min((uint64_t)queue, QUEUES_MAX), copy);
    remoting_op_answer_body(op, BYTES_NONE);
}

/* Their callers have turned out to read answers, so they repeat these sends themselves. */
static void remove_answered(struct remoting_buffer *buffer)
{
    struct buffered_topic *topic, *next_topic;
    struct buffered_queue *queue, *next_queue;
    struct buffered_send *send, *next;

    HASH_ITER(hh, buffer->topics, topic, next_topic)
    {
        HASH_ITER(hh, topic->queues, queue, next_queue)
        {
            DL_FOREACH_SAFE(queue->sends, send, next)
            {
                if (send->is_answered && !send->is_in_batch)
                    remove_send(queue, send);
            }
        }
    }
}

/* Returns NULL if the buffer does not take the send. A half message is never one-way, and gets its
 * place in the queue only with its commit. */
static struct buffered_caller *add_caller(struct remoting_send *send)
{
    struct remoting_op *op = send->op;

    if (send->messages[0].message_type == META_TOPIC_TRANSACTION)
        return NULL;
    struct buffered_caller *caller =
        (struct buffered_caller *)arena_alloc(&op->base.arena, sizeof(*caller));
    struct buffered_send *copy = caller == NULL || !has_space(op) ? NULL : copy_send(send);
    if (copy == NULL)
        return NULL;
    caller->send = send;
    caller->buffered = copy;
    caller->queue = insert(send, send->produce.queue, copy);
    copy->caller = caller;
    op->cancel = NULL;
    op->origin->buffer->is_unattended |= remoting_buffer_seems_unattended(op);
    wait_for_answer(caller);
    return caller;
}

bool remoting_buffer_join(struct remoting_send *send, const struct view_topic *topic)
{
    struct remoting_op *op = send->op;
    struct remoting_buffer *buffer = find_buffer(op);
    const struct buffered_topic *waiting =
        buffer == NULL ? NULL
                       : remoting_buffer_find_topic(buffer, send->fields[REMOTING_SEND_TOPIC]);

    if (buffer != NULL && buffer->is_unattended && remoting_buffer_check_probes(buffer, send))
        remove_answered(buffer);
    if (waiting == NULL || BUG(op->remoting->env, one_way_overtaken) ||
        (!is_go(op) && remoting_buffer_find_queue(waiting, send->produce.queue) == NULL) ||
        add_caller(send) == NULL)
        return false;
    send->produce.broker = op->base.broker;
    send->produce.instance = topic->instance;
    send->produce.topic = topic->id;
    request_hold(&op->base);
    return true;
}

bool remoting_buffer_adopt(struct remoting_send *send)
{
    const struct remoting_op *op = send->op;
    enum status_class outcome = status_class(send->produce.status);

    if (!is_go(op) || op->base.is_abandoned || op->remoting->done != NULL ||
        (outcome != STATUS_CLASS_RETRY && outcome != STATUS_CLASS_UNCERTAIN) ||
        (env_now_ns(op->remoting->env) >= op->base.until_ns &&
            !remoting_buffer_seems_unattended(op)))
        return false;
    struct buffered_caller *caller = add_caller(send);
    if (caller == NULL) {
        if (remoting_buffer_seems_unattended(op) && !has_space(op))
            count_drop(op->remoting, op->base.grant.instance, op->origin->address, topic_of(op),
                DROP_OVERFLOW, "the buffer for one-way sends is full (request-bytes)");
        return false;
    }
    if (outcome == STATUS_CLASS_UNCERTAIN) {
        caller->buffered->uncertain_ns = op->base.begun_ns;
        caller->buffered->is_alone = true;
    }
    remoting_buffer_note_failure(caller->queue->topic, &send->produce);
    return true;
}

/* ---- life cycle ------------------------------------------------------------------------------ */

void remoting_buffer_detach(struct remoting_peer *peer)
{
    if (peer->is_slowed)
        count_drop(peer->remoting, peer->grant.instance, peer->address, BYTES_NONE, DROP_OVERFLOW,
            "the connection closed while it was paused, with an unknown number of unread sends");
    if (peer->buffer != NULL)
        peer->buffer->peer = NULL;
}

void remoting_buffer_destroy(struct remoting_buffer *buffer)
{
    struct remoting *remoting = buffer->remoting;

    ASSERT(buffer->size_bytes == 0);
    if (buffer->peer != NULL)
        buffer->peer->buffer = NULL;
    mem_free(remoting->env->mem, buffer);
    remoting_task_end(remoting);
}

struct remoting_buffers *remoting_buffers_create(struct remoting *remoting)
{
    struct remoting_buffers *buffers =
        (struct remoting_buffers *)mem_alloc(remoting->env->mem, sizeof(*buffers));

    buffers->remoting = remoting;
    return buffers;
}

void remoting_buffers_destroy(struct remoting_buffers *buffers)
{
    struct env *env = buffers->remoting->env;
    const struct compute_metrics *metrics = buffers->remoting->broker->metrics;

    ASSERT(metrics->one_way_bytes == 0);
    /* The metrics end with the process, and the last drops fall into the pause of the log. */
    if (metrics->one_way_recent_expired > 0)
        LOG_EVENT(env, LOG_WARN, "one_way.dropped", "cause=expired total=%llu reason=\"%s\"",
            (unsigned long long)metrics->one_way_expired_count, "this node has shut down");
    env_timer_stop(env, &buffers->recent_timer);
    mem_free(env->mem, buffers);
}
