/* See send_service.h. The steps of one call:
 *
 *   validate -> write the audit record -> find the topic -> produce -> commit a transaction
 *
 * A call is never abandoned. It runs for at most SEND_WAIT_MS, as a task of the broker. */
#include "compute/admin/send_service.h"

#include "base/checksum.h"
#include "base/text.h"
#include "compute/admin/ask_service.h"
#include "compute/broker/produce/produce.h"
#include "compute/broker/validate.h"
#include "compute/broker/validate_import.h"
#include "compute/router/ask_all.h"
#include "net/proto/operator_message.h"
#include "net/proto/transaction.h"

#define SEND_OPEN_MAX    32u /* of all operators, at this node */
#define SEND_WAIT_MS     UINT64_C(5000)
#define SEND_ARENA_BYTES (16u << 20)

static_assert(REFUSAL_TEXT_BYTES <= OPERATOR_TEXT_BYTES_MAX, "a refusal fits the answer");

struct send_call {
    struct request request;
    struct send_service *service; /* borrowed */
    struct rpc_request *rpc;
    struct operator_send asked;
    struct operator_sent answer;
    struct record_message messages[SEND_MESSAGES_MAX];
    uint32_t message_count;
    bool is_noted;
    struct produce_op send;
    struct ask_all note, commit;
    uint8_t commit_bytes[TRANSACTION_REQUEST_BYTES_MAX];
    struct env_req ending;
};

static struct send_call *call_of(struct request *request)
{
    return CONTAINER_OF(request, struct send_call, request);
}

/* ---- the end --------------------------------------------------------------------------------- */

static void on_ending(struct env_req *req)
{
    struct send_call *call = CONTAINER_OF(req, struct send_call, ending);
    struct broker *broker = call->request.broker;
    uint8_t bytes[OPERATOR_SENT_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    operator_sent_encode(&out, &call->answer);
    ASSERT(!out.failed);
    call->service->open_count--;
    rpc_request_answer(call->rpc, STATUS_OK, writer_slice(&out));
    arena_deinit(&call->request.arena);
    mem_free(broker->env->mem, call);
    broker_task_end(broker);
}

/* The broker still uses the request after it has refused it, so the call is freed later. */
static void call_end(struct send_call *call)
{
    env_defer(call->request.broker->env, &call->ending, on_ending);
}

static void note_submit(struct send_call *call, enum status outcome, void (*done)(struct ask_all *))
{
    call->note.outcome = outcome;
    call->note.until_ns = call->request.until_ns;
    call->note.done = done;
    call->note.context = call;
    ask_all_submit(call->request.broker->asker, &call->note);
}

static void on_failure_noted(struct ask_all *note)
{
    call_end((struct send_call *)note->context);
}

static enum status status_of(enum client_code code)
{
    switch ((int)code / 100) {
    case CODE_FORBIDDEN / 100:
        return STATUS_DENIED;
    case CODE_NOT_FOUND / 100:
        return STATUS_NOT_FOUND;
    case CODE_TOO_MANY_REQUESTS / 100:
        return STATUS_THROTTLED;
    case CODE_PROXY_TIMEOUT / 100:
        return STATUS_TIMEOUT;
    default:
        return code < CODE_INTERNAL_SERVER_ERROR ? STATUS_INVALID : STATUS_UNAVAILABLE;
    }
}

/* An import retries many of its sends, so the failure of a sequel adds no audit record. */
static void on_refuse(struct request *request, const struct refusal *refusal)
{
    struct send_call *call = call_of(request);

    call->answer.code = (uint32_t)refusal->code;
    (void)text_copy(call->answer.text, sizeof(call->answer.text), bytes_from_text(refusal->text));
    if (call->is_noted && !call->asked.order.note.is_sequel)
        note_submit(call, status_of(refusal->code), on_failure_noted);
    else
        call_end(call);
}

static void on_redirect(struct request *request)
{
    request_refuse_with(
        request, CODE_INTERNAL_SERVER_ERROR, "the node is stopping: nothing was stored, try again");
}

/* Sessions need this, but a call has no connection of the public port. */
static void on_attach(UNUSED struct request *request, UNUSED struct session *session)
{
}

static const struct request_protocol protocol = {
    .refuse = on_refuse, .redirect = on_redirect, .attach = on_attach
};

/* ---- the send -------------------------------------------------------------------------------- */

static void on_committed(struct ask_all *commit)
{
    struct send_call *call = (struct send_call *)commit->context;

    if (ask_all_status(commit) == STATUS_OK)
        call_end(call);
    else
        request_refuse_with(&call->request, CODE_PROXY_TIMEOUT,
            "the message was stored, but the commit of its transaction was not confirmed; `tidectl "
            "message transactions` lists it if it is still open");
}

static void commit_submit(struct send_call *call)
{
    const struct produce_op *send = &call->send;
    struct broker *broker = call->request.broker;
    const struct view_shard *shard = cluster_view_shard(broker->view, send->route.target.id);
    struct writer out = writer_make(call->commit_bytes, sizeof(call->commit_bytes));
    const struct transaction_end end = { .id = { send->topic, send->queue, send->offsets[0],
                                             transaction_tag(send->messages[0].message_id) },
        .is_commit = true,
        .by = TRANSACTION_BY_OPERATOR };

    transaction_end_encode(&out, &end);
    ASSERT(!out.failed);
    call->commit = (struct ask_all){ .request = { .instance = send->instance,
                                         .shard = shard == NULL ? 0 : shard->row.number,
                                         .verb = ASK_TRANSACTION_END,
                                         .bytes = writer_slice(&out) },
        .until_ns = call->request.until_ns,
        .done = on_committed,
        .context = call };
    ask_all_submit(broker->asker, &call->commit);
}

static void on_sent(struct produce_op *send)
{
    struct send_call *call = (struct send_call *)send->context;
    bool is_half = send->messages[0].message_type == META_TOPIC_TRANSACTION;

    if (!produce_finish(&call->request, send))
        return;
    call->answer.code = CODE_OK;
    call->answer.queue = send->queue;
    if (!is_half && (send->offsets[0] & SHARD_TIMER_BIT) == 0)
        call->answer.offset = send->offsets[0];
    if (is_half && (call->asked.flags & OPERATOR_SEND_LEAVE_OPEN) == 0)
        commit_submit(call);
    else
        call_end(call);
}

static bool has_fixed_queue(const struct send_call *call)
{
    uint8_t type = call->messages[0].message_type;

    if (type == META_TOPIC_FIFO)
        return (call->asked.flags & OPERATOR_SEND_CLASSIC) == 0;
    return type == META_TOPIC_PRIORITY || type == META_TOPIC_LITE;
}

/* Returns true if that message can be in one send with the first. A DELAY message goes alone, so
 * that a refusal of its time names the right message. */
static bool goes_with_first(
    const struct send_call *call, const struct view_topic *topic, uint32_t index)
{
    const struct record_message *first = &call->messages[0], *other = &call->messages[index];
    const struct broker *broker = call->request.broker;

    if (other->message_type != first->message_type ||
        first->message_type == META_TOPIC_TRANSACTION || first->classic.serial != 0 ||
        other->classic.serial != 0 || other->delivery_time_ms > cluster_view_time_ms(broker->view))
        return false;
    if (first->message_type == META_TOPIC_LITE)
        return bytes_equal(first->lite_topic, other->lite_topic);
    return !has_fixed_queue(call) || produce_fixed_queue(broker, first, topic, 1) ==
                                         produce_fixed_queue(broker, other, topic, 1);
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct send_call *call = call_of(request);
    struct produce_op *send = &call->send;
    const struct record_message *first = &call->messages[0];
    bool is_fixed = has_fixed_queue(call);

    *send = (struct produce_op){ .messages = call->messages,
        .message_count = 1,
        .is_classic = !is_fixed && (call->asked.flags & OPERATOR_SEND_CLASSIC) != 0,
        .has_queue = !is_fixed && (call->asked.flags & OPERATOR_SEND_HAS_QUEUE) != 0,
        .queue = call->asked.queue % view_topic_write_queues(topic),
        .done = on_sent,
        .context = call };
    if (is_fixed && first->message_type == META_TOPIC_FIFO) {
        send->has_queue = true;
        send->queue = produce_fixed_queue(request->broker, first, topic, 1);
    }
    while (send->message_count < call->message_count &&
           goes_with_first(call, topic, send->message_count))
        send->message_count++;
    call->answer.count = send->message_count;
    if ((call->asked.flags & OPERATOR_SEND_TRY) == 0) {
        produce_start(request, send, topic);
    } else if (produce_check(request, send, topic)) {
        call->answer.code = CODE_OK;
        call_end(call);
    }
}

/* ---- the beginning --------------------------------------------------------------------------- */

/* Returns a hash of all that the call's audit record says. */
static uint64_t note_hash(const struct send_call *call)
{
    const struct ask_request *order = &call->asked.order;
    const struct bytes parts[] = { bytes_make(&call->note.caller, sizeof(call->note.caller)),
        order->actor, order->note.subject, order->note.detail };
    uint64_t hash = order->instance.value;

    for (size_t i = 0; i < ARRAY_COUNT(parts); i++)
        hash = checksum_xxh3_seeded(parts[i], hash);
    return hash;
}

/* Imports that run at the same time must not fill the audit with a record for each send. */
static bool has_record(const struct send_call *call)
{
    uint64_t hash = note_hash(call);

    for (uint32_t i = 0; i < SEND_SERVICE_NOTES_MAX && call->asked.order.note.is_sequel; i++) {
        if (call->service->notes[i] == hash)
            return true;
    }
    return false;
}

static void on_noted(struct ask_all *note)
{
    struct send_call *call = (struct send_call *)note->context;
    struct send_service *service = call->service;

    call->is_noted = note->status == STATUS_OK;
    if (!call->is_noted) {
        request_refuse_with(&call->request, CODE_INTERNAL_SERVER_ERROR,
            "the audit record could not be written: nothing was stored, try again");
        return;
    }
    service->notes[service->note_count++ % SEND_SERVICE_NOTES_MAX] = note_hash(call);
    request_find_topic(&call->request, call->asked.order.note.subject, on_topic);
}

/* Restores the codec of a classic message from its record, which operator_send_next() has accepted.
 * A message with a classic part is sent alone, so a message gets that part only if it needs it: for
 * its codec, or because a later export could not be imported by the gRPC rules. */
static enum status classic_restore(
    struct reader record, struct arena *arena, struct record_message *message)
{
    struct record_frame frame;
    struct record_message sent;
    struct refusal unused;

    TRY(record_next(&record, &frame));
    TRY(record_message_decode(frame.body, arena, &sent));
    message->classic.codec = sent.classic.codec;
    if (sent.classic.codec != RECORD_CODEC_NONE || !validate_message(message, 0, &unused))
        message->classic.serial = 1;
    return STATUS_OK;
}

/* Takes the messages before the first invalid one. Returns false if there is none. */
static bool messages_take(struct send_call *call, struct refusal *refusal)
{
    struct reader records = { call->asked.records };
    struct arena *arena = &call->request.arena;
    bool is_classic = (call->asked.flags & OPERATOR_SEND_CLASSIC) != 0;

    (void)refusal_set(refusal, CODE_MESSAGE_CORRUPTED, "the message cannot be read");
    while (call->message_count < SEND_MESSAGES_MAX) {
        struct record_message *message = &call->messages[call->message_count];
        const struct reader record = records;

        if (operator_send_next(&records, arena, message) != STATUS_OK ||
            (is_classic && classic_restore(record, arena, message) != STATUS_OK) ||
            !validate_import(message, is_classic, refusal))
            break;
        if (message->born_time_ms == 0)
            message->born_time_ms = cluster_view_time_ms(call->request.broker->view);
        call->message_count++;
    }
    return call->message_count > 0;
}

static void call_start(struct send_call *call)
{
    struct request *request = &call->request;
    struct refusal refusal;

    if (!request_has_format(request, FORMAT_CONSOLE, "sends by an operator"))
        return;
    if (!validate_send_topic(call->asked.order.note.subject, &refusal) ||
        !messages_take(call, &refusal))
        request_refuse(request, &refusal);
    else if ((call->asked.flags & OPERATOR_SEND_TRY) != 0 || has_record(call))
        request_find_topic(request, call->asked.order.note.subject, on_topic);
    else
        note_submit(call, STATUS_OK, on_noted);
}

static void on_request(struct rpc_request *rpc, void *context)
{
    struct send_service *service = (struct send_service *)context;
    struct broker *broker = service->broker;
    uint64_t now_ns = env_now_ns(broker->env), left_ns = SEND_WAIT_MS * 1000000u;
    struct operator_send asked = { 0 };
    enum status status = operator_send_decode(rpc->payload, &asked);
    struct ask_all note = { .request = asked.order, .is_note_only = true };

    if (status == STATUS_OK)
        status = ask_service_name_caller(&rpc->peer, &note);
    if (status == STATUS_OK && (broker->self->is_stopping || !cluster_view_is_ready(broker->view)))
        status = STATUS_UNAVAILABLE;
    if (status == STATUS_OK && service->open_count >= SEND_OPEN_MAX)
        status = STATUS_OVERLOAD;
    if (status != STATUS_OK) {
        rpc_request_answer(rpc, status, BYTES_NONE);
        return;
    }
    if (rpc->deadline_ns != 0) /* the answer should arrive before the caller gives up */
        left_ns = u64_min(left_ns, (u64_max(rpc->deadline_ns, now_ns) - now_ns) / 8 * 7);
    struct send_call *call = (struct send_call *)mem_alloc(broker->env->mem, sizeof(*call));
    call->request = (struct request){ .broker = broker,
        .protocol = &protocol,
        .grant.instance = asked.order.instance,
        .client_id = "tidectl",
        .begun_ns = now_ns,
        .until_ns = now_ns + left_ns,
        .has_deadline = true };
    arena_init(&call->request.arena, broker->env->mem, SEND_ARENA_BYTES);
    call->service = service;
    call->rpc = rpc;
    call->asked = asked;
    call->note = note;
    call->answer = (struct operator_sent){ .count = 1, .offset = OPERATOR_SEND_NO_OFFSET };
    service->open_count++;
    broker_task_begin(broker);
    call_start(call);
}

void send_service_serve(struct send_service *service, struct rpc_server *server)
{
    rpc_server_handle(
        server, OPERATOR_SEND, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, service);
}
