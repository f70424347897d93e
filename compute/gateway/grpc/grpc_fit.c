/* See grpc_fit.h. */
#include "compute/gateway/grpc/grpc_fit.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"

#define HEADERS_BYTES_MAX  (128u << 10) /* more than a frame can have beside the body */
#define RECEIVE_MORE_BYTES 12u /* around the message; its invisible time may gain digits, too */
#define CHECK_MORE_BYTES   96u /* the same, with a status and the transaction's id */
#define RETURN_NS          UINT64_C(60000000000)

/* A withheld delivery on its way back to its shard. */
struct withheld {
    struct grpc_gateway *gateway; /* borrowed */
    struct router_request route;
    union {
        struct shard_op head;
        struct shard_invisible invisible;
        struct shard_dead dead;
    };
    struct receipt receipt;
    bool is_dead;
    char topic_name[NAME_BYTES_MAX + 1];
};

/* ---- one message ----------------------------------------------------------------------------- */

static bool is_near_limit(const struct record_message *message)
{
    return message->body.size_bytes > GRPC_FIT_FRAME_BYTES_MAX - HEADERS_BYTES_MAX;
}

/* Takes `excess_bytes` off the body. Returns NULL, or why that is not possible. */
static const char *shrink(
    struct grpc_op *op, struct arena *arena, struct record_message *message, size_t excess_bytes)
{
    size_t size_bytes = message->body.size_bytes - u64_min(message->body.size_bytes, excess_bytes);

    if (sdk_has(&op->base.sdk, SDK_LACKS_GZIP))
        return "this client cannot decode gzip";
    if (message->body_encoding != PB_ENUM(ENCODING__IDENTITY))
        return "the body is compressed already";
    uint8_t *body = (uint8_t *)arena_space(arena, size_bytes);
    enum status status =
        body == NULL ? STATUS_OVERLOAD
                     : grpc_gzip_to_fit(op->gateway->env->mem, message->body, body, &size_bytes);
    if (status != STATUS_OK)
        return status == STATUS_TOO_LARGE ? "gzip does not make the body small enough"
                                          : "no memory to compress the body";
    message->body = bytes_make(body, size_bytes);
    message->body_encoding = PB_ENUM(ENCODING__GZIP);
    return NULL;
}

/* A client chose these bytes. */
static void make_printable(struct bytes text, char *out, size_t out_bytes)
{
    size_t count = u64_min(text.size_bytes, out_bytes - 1);

    for (size_t i = 0; i < count; i++)
        out[i] =
            (char)(text.base[i] > ' ' && text.base[i] <= '~' && text.base[i] != '"' ? text.base[i]
                                                                                    : '?');
    out[count] = 0;
}

/* `receipt` is NULL for a check. Each line in the log stands for 4 MiB that were read, so there
 * cannot be many. */
static bool fit(struct grpc_op *op, struct arena *arena, PB(Resource) * topic,
    struct record_message *message, const struct receipt *receipt)
{
    char message_id[65], client_id[65];

    if (!is_near_limit(message))
        return true;
    size_t frame_bytes = grpc_messages_bytes(op, arena, topic, message, receipt) +
                         (receipt != NULL ? RECEIVE_MORE_BYTES : CHECK_MORE_BYTES);
    if (frame_bytes <= GRPC_FIT_FRAME_BYTES_MAX)
        return true;
    const char *why = shrink(op, arena, message, frame_bytes - GRPC_FIT_FRAME_BYTES_MAX);
    if (why == NULL)
        return true;
    make_printable(message->message_id, message_id, sizeof(message_id));
    make_printable(bytes_from_text(op->base.client_id), client_id, sizeof(client_id));
    LOG_EVENT(op->gateway->env, LOG_WARN, "message.too_large",
        "instance=%llu topic=%s message_id=%s client=%s for=%s bytes=%zu limit=%u reason=\"%s\"",
        (unsigned long long)op->base.grant.instance.value, topic->name, message_id, client_id,
        receipt != NULL ? "receive" : "check", frame_bytes, GRPC_FIT_FRAME_BYTES_MAX, why);
    return false;
}

bool grpc_fit_check(
    struct grpc_op *op, struct arena *arena, PB(Resource) * topic, struct record_message *message)
{
    return fit(op, arena, topic, message, NULL);
}

/* ---- a delivery that is withheld ------------------------------------------------------------- */

static void withheld_end(struct router_request *route, UNUSED enum status status)
{
    struct withheld *withheld = CONTAINER_OF(route, struct withheld, route);
    struct grpc_gateway *gateway = withheld->gateway;

    mem_free(gateway->env->mem, withheld);
    broker_task_end(gateway->broker);
}

static void withheld_on_outcome(struct shard_op *head)
{
    struct withheld *withheld = (struct withheld *)head->context;

    if (!router_request_retry(&withheld->route, head->status))
        withheld_end(&withheld->route, head->status);
}

static void withheld_attempt(struct router_request *route)
{
    struct withheld *withheld = CONTAINER_OF(route, struct withheld, route);
    struct cluster_view *view = withheld->gateway->broker->view;
    const struct view_shard *row = cluster_view_shard(view, route->shard);
    const struct receipt *of = &withheld->receipt;
    uint64_t now_ms = cluster_view_time_ms(view);

    if (withheld->is_dead)
        withheld->dead = (struct shard_dead){ .head = { .kind = SHARD_OP_DEAD },
            .group = of->group,
            .topic = of->topic,
            .queue = of->queue,
            .offset = of->offset,
            .attempt = of->attempt,
            .retry = { .dead_queue = row == NULL ? 0 : row->row.number,
                .topic_name = bytes_from_text(withheld->topic_name) } };
    else
        withheld->invisible = (struct shard_invisible){ .head = { .kind = SHARD_OP_INVISIBLE },
            .group = of->group,
            .topic = of->topic,
            .queue = of->queue,
            .offset = of->offset,
            .attempt = of->attempt,
            .invisible_ms = u64_max(of->invisible_until_ms, now_ms) - now_ms };
    withheld->head.given = of->given;
    withheld->head.done = withheld_on_outcome;
    withheld->head.context = withheld;
    router_request_submit(route, &withheld->head, route->until_ns);
}

static const struct router_steps withheld_steps = { .attempt = withheld_attempt,
    .give_up = withheld_end,
    .repeats_uncertain = true,
    .is_persistent = true };

/* A push delivery would be renewed for hours, unless its invisible time is set. A dead letter is
 * not moved again: a group that reads its own would get it back without end. */
static void withhold(struct grpc_op *op, const struct consume_op *poll,
    const struct record_message *message, const struct receipt *receipt)
{
    struct grpc_gateway *gateway = op->gateway;
    bool is_dead = poll->order != 0 && !topic_is_dead(poll->topic);

    if (!is_dead && poll->client == 0)
        return;
    struct withheld *withheld = (struct withheld *)mem_alloc(gateway->env->mem, sizeof(*withheld));
    withheld->gateway = gateway;
    withheld->is_dead = is_dead;
    withheld->receipt = *receipt;
    withheld->receipt.queue = message->queue;
    withheld->receipt.offset = message->offset;
    withheld->receipt.attempt = message->attempt;
    withheld->receipt.invisible_until_ms = message->invisible_until_ms;
    memcpy(withheld->topic_name, poll->topic_name, sizeof(withheld->topic_name));
    withheld->route.steps = &withheld_steps;
    withheld->route.shard = receipt->shard;
    withheld->route.until_ns = env_now_ns(gateway->env) + RETURN_NS;
    broker_task_begin(gateway->broker);
    router_request_start(op->base.broker->router, &withheld->route, NULL);
}

bool grpc_fit_receive(struct grpc_op *op, struct consume_op *poll, PB(Resource) * topic,
    const struct receipt *receipt)
{
    bool has_large = false;
    uint32_t count = 0;

    for (uint32_t i = 0; i < poll->message_count; i++)
        has_large |= is_near_limit(&poll->messages[i]);
    if (!has_large)
        return true;
    struct record_message *kept =
        (struct record_message *)request_alloc(&op->base, poll->message_count * sizeof(*kept));
    for (uint32_t i = 0; kept != NULL && i < poll->message_count; i++) {
        kept[count] = poll->messages[i];
        if (fit(op, &op->base.arena, topic, &kept[count], receipt))
            count++;
        else
            withhold(op, poll, &poll->messages[i], receipt);
    }
    if (count == 0) {
        arrivals_end(op->base.broker->arrivals, op->gateway->env, &poll->taken, true);
        request_refuse_with(&op->base, CODE_MESSAGE_NOT_FOUND,
            "no new message: one was withheld, since it is too large for this client");
        return false;
    }
    poll->messages = kept;
    poll->message_count = count;
    return true;
}
