/* tidectl message tail: follows all queues of a topic, a pull in flight at each, without a group's
 * offsets: nobody is given less because of it.
 *
 * What was printed is remembered by queue and offset, so whatever breaks is asked again from there:
 * a shard that moves, a connection, a node. When the endpoint is gone the next address that a route
 * named is tried. A topic may grow: its new queues are read from their first message on.
 *
 * Silence ends it only when each queue is read as far as it went at first. Before that, silence may
 * as well be a slow start, an instance that wakes, or a shard without an owner. */
#include <apache/rocketmq/v2/service.pb-c.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "net/proto/limits.h"
#include "tools/admin/admin_text.h"
#include "tools/admin/messages/message_from.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"

#define CODE_ILLEGAL_OFFSET 40019
#define CODE_UNSUPPORTED    50500
#define PULLS_MAX           128u  /* in flight; above, queues take turns */
#define PULL_MS             5000u /* a node that hangs is left after it */
#define PULL_TURN_MS        250u
#define GRACE_MS            3000u
#define ROUTE_MS            10000u /* how soon a new queue is seen */
#define CONNECT_MS          3000u
#define AGAIN_MS            200u
#define ENDPOINTS_MAX       16u
#define BODY_SHOWN          512
#define NS_PER_MS           UINT64_C(1000000)

struct tail_queue {
    struct admin_client_call call;
    struct tail *tail;
    char broker[NAME_BYTES_MAX + 16];
    Apache__Rocketmq__V2__MessageQueue name; /* for requests; it points to the next two */
    Apache__Rocketmq__V2__Resource name_topic;
    Apache__Rocketmq__V2__Broker name_broker;
    bool is_busy, is_placed, has_end;
    uint64_t end;      /* the offset behind its last message, when it was first asked */
    uint64_t offset;   /* next to print */
    uint64_t again_ns; /* not before */
    int code;          /* of the answer that comes in */
    char why[128];     /* the text of the last answer, if that was a failure */
};

struct tail {
    struct admin *admin;
    struct admin_client *client; /* NULL: to be connected */
    struct admin_client_config config;
    const char *topic;
    Apache__Rocketmq__V2__FilterExpression filter;
    struct message_from from;
    uint64_t count, printed, wait_ms, last_ns;
    struct tail_queue **queues;
    uint32_t queue_count, busy_count, next;
    uint64_t route_ns;
    uint64_t gained_ns; /* when a queue last came nearer to its end */
    bool is_lost, is_over;
    char endpoints[ENDPOINTS_MAX][ENV_HOST_BYTES_MAX + 8];
    unsigned endpoint_count, endpoint;
    enum admin_code outcome;
    char text[256];
};

static uint64_t now_ns(const struct tail *tail)
{
    return env_now_ns(tail->admin->env);
}

static void tail_end(struct tail *tail, enum admin_code outcome)
{
    if (!tail->is_over)
        tail->outcome = outcome;
    tail->is_over = true;
    admin_wake(tail->admin);
}

static void keep_text(struct tail *tail, const char *text)
{
    (void)text_copy(tail->text, sizeof(tail->text), bytes_from_text(text));
}

static bool is_answer(int code)
{
    return code == CODE_OK || code == CODE_NOTHING || code == CODE_ILLEGAL_OFFSET;
}

/* An answer with this code will not be another one next time. */
static bool is_final(int code)
{
    enum admin_code kind = admin_client_code(code);

    return kind == ADMIN_DENIED || kind == ADMIN_NOT_FOUND || kind == ADMIN_USAGE ||
           code == CODE_UNSUPPORTED;
}

/* Is something left of what the queue had at first, or is that not known? */
static bool queue_is_behind(const struct tail_queue *queue)
{
    return !queue->has_end || !queue->is_placed || queue->offset < queue->end;
}

static void queue_move(struct tail_queue *queue, uint64_t offset)
{
    if (queue_is_behind(queue) && (!queue->is_placed || offset > queue->offset)) {
        queue->tail->gained_ns = now_ns(queue->tail);
        queue->again_ns = 0;
    }
    queue->offset = offset;
    queue->is_placed = true;
}

/* ---- printing -------------------------------------------------------------------------------- */

static void print_line(const Apache__Rocketmq__V2__Message *message)
{
    const Apache__Rocketmq__V2__SystemProperties *system = message->system_properties;
    bool has_tag = system->has_tag_case == APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_TAG_TAG;
    char stored[TEXT_TIME_BYTES] = "-", body[BODY_SHOWN];

    if (system->store_timestamp != NULL)
        text_time(PB_TIME_MS(system->store_timestamp), stored);
    cmd_message_body(message, body, sizeof(body));
    const char *const texts[] = { has_tag ? system->tag : "-",
        system->n_keys > 0 ? system->keys[0] : "-", body };
    printf("%s  %d@%" PRId64, stored, (int)system->queue_id, system->queue_offset);
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        char escaped[PROPERTIES_BYTES_MAX + 1];

        admin_text_escape(texts[i], false, escaped, sizeof(escaped));
        printf("  %s", escaped);
    }
    printf("\n");
}

static void print_message(struct tail_queue *queue, const Apache__Rocketmq__V2__Message *message)
{
    struct tail *tail = queue->tail;
    uint64_t offset = (uint64_t)message->system_properties->queue_offset;

    if (offset < queue->offset || tail->is_over)
        return;
    queue_move(queue, offset + 1);
    tail->last_ns = now_ns(tail);
    if (tool_is_json())
        (void)tool_print_json(tail->admin, cmd_message_json(tail->admin->mem, message));
    else
        print_line(message);
    if (++tail->printed == tail->count)
        tail_end(tail, ADMIN_DONE);
}

/* ---- one queue ------------------------------------------------------------------------------- */

static void queue_end(struct admin_client_call *call)
{
    struct tail_queue *queue = (struct tail_queue *)call->context;
    struct tail *tail = queue->tail;
    bool is_answered = is_answer(queue->code);

    queue->is_busy = false;
    tail->busy_count--;
    if (call->status == STATUS_DISCONNECTED || call->status == STATUS_TIMEOUT)
        tail->is_lost = true;
    if (call->status != STATUS_OK || !is_answered)
        queue->again_ns = now_ns(tail) + AGAIN_MS * NS_PER_MS;
    if (call->status == STATUS_UNSUPPORTED && call->text[0] != 0 && !tail->is_over)
        keep_text(tail, call->text);
    if (call->status == STATUS_UNSUPPORTED ||
        (call->status == STATUS_OK && !is_answered && is_final(queue->code)))
        tail_end(tail, queue->code == 0 ? ADMIN_FAILED : admin_client_code(queue->code));
    if (fflush(stdout) != 0) /* who read it went away */
        tail_end(tail, ADMIN_DONE);
    admin_wake(tail->admin);
}

static void queue_status(struct tail_queue *queue, const Apache__Rocketmq__V2__Status *status)
{
    if (status == NULL)
        return;
    queue->code = (int)status->code;
    (void)text_copy(queue->why, sizeof(queue->why),
        bytes_from_text(is_answer(queue->code) ? "" : status->message));
    if (queue->code != CODE_OK && !queue->tail->is_over)
        keep_text(queue->tail, status->message);
}

static void on_place(void *context, const void *message)
{
    struct tail_queue *queue = (struct tail_queue *)context;
    const struct message_from *from = &queue->tail->from;
    const Apache__Rocketmq__V2__QueryOffsetResponse *answer =
        (const Apache__Rocketmq__V2__QueryOffsetResponse *)message;

    queue_status(queue, answer->status);
    if (queue->code != CODE_OK || answer->offset < 0)
        return;
    uint64_t offset = (uint64_t)answer->offset;
    if (queue->has_end) {
        queue_move(queue, offset);
        return;
    }
    queue->has_end = true;
    queue->end = offset;
    queue->tail->gained_ns = now_ns(queue->tail);
    if (from->kind == MESSAGE_FROM_LAST)
        offset -= u64_min(from->value, offset);
    if (!queue->is_placed && from->kind != MESSAGE_FROM_TIME)
        queue_move(queue, offset);
}

/* Asks for the queue's end, and next, if it begins at a time, for that offset. */
static void queue_place(struct tail_queue *queue)
{
    const struct message_from *from = &queue->tail->from;
    Apache__Rocketmq__V2__QueryOffsetRequest request =
        APACHE__ROCKETMQ__V2__QUERY_OFFSET_REQUEST__INIT;
    Google__Protobuf__Timestamp time = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    request.message_queue = &queue->name;
    request.query_offset_policy = APACHE__ROCKETMQ__V2__QUERY_OFFSET_POLICY__END;
    if (queue->has_end) {
        request.query_offset_policy = APACHE__ROCKETMQ__V2__QUERY_OFFSET_POLICY__TIMESTAMP;
        PB_TIME_SET(time, from->value);
        request.timestamp = &time;
    }
    queue->call = (struct admin_client_call){ .method = "QueryOffset",
        .request = &request.base,
        .timeout_ms = GRACE_MS,
        .answer = &apache__rocketmq__v2__query_offset_response__descriptor,
        .on_message = on_place,
        .on_end = queue_end,
        .context = queue };
    queue->is_busy = admin_client_start(queue->tail->client, &queue->call);
}

static void on_pull(void *context, const void *message)
{
    struct tail_queue *queue = (struct tail_queue *)context;
    const Apache__Rocketmq__V2__PullMessageResponse *answer =
        (const Apache__Rocketmq__V2__PullMessageResponse *)message;

    if (answer->content_case == APACHE__ROCKETMQ__V2__PULL_MESSAGE_RESPONSE__CONTENT_STATUS)
        queue_status(queue, answer->status);
    else if (answer->content_case == APACHE__ROCKETMQ__V2__PULL_MESSAGE_RESPONSE__CONTENT_MESSAGE &&
             answer->message->system_properties != NULL)
        print_message(queue, answer->message);
    else if (answer->content_case ==
                 APACHE__ROCKETMQ__V2__PULL_MESSAGE_RESPONSE__CONTENT_NEXT_OFFSET &&
             answer->next_offset >= 0)
        queue_move(queue, (uint64_t)answer->next_offset);
}

static void queue_pull(struct tail_queue *queue)
{
    struct tail *tail = queue->tail;
    uint64_t turn_ms = tail->queue_count > PULLS_MAX ? PULL_TURN_MS : PULL_MS;
    /* What is stored needs no waiting, and the end of a wait would cut a slow answer off. */
    uint64_t wait_ms = queue_is_behind(queue) ? 0 : turn_ms;
    Apache__Rocketmq__V2__PullMessageRequest request =
        APACHE__ROCKETMQ__V2__PULL_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource group = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Google__Protobuf__Duration polling = GOOGLE__PROTOBUF__DURATION__INIT;

    group.name = (char *)(uintptr_t)tail->config.group; /* required, and not asked for */
    if (wait_ms == 0) /* unless it gets on: a quota may leave nothing for it */
        queue->again_ns = now_ns(tail) + AGAIN_MS * NS_PER_MS;
    PB_TIME_SET(polling, wait_ms);
    request.group = &group;
    request.message_queue = &queue->name;
    request.offset = (int64_t)queue->offset;
    request.batch_size = RECEIVE_MESSAGES_MAX;
    request.filter_expression = &tail->filter;
    request.long_polling_timeout = &polling;
    queue->call = (struct admin_client_call){ .method = "PullMessage",
        .request = &request.base,
        .timeout_ms = wait_ms + GRACE_MS,
        .answer = &apache__rocketmq__v2__pull_message_response__descriptor,
        .on_message = on_pull,
        .on_end = queue_end,
        .context = queue };
    queue->is_busy = admin_client_start(tail->client, &queue->call);
}

/* ---- the topic ------------------------------------------------------------------------------- */

static void endpoint_add(struct tail *tail, const char *text)
{
    for (unsigned i = 0; i < tail->endpoint_count; i++) {
        if (strcmp(tail->endpoints[i], text) == 0)
            return;
    }
    if (tail->endpoint_count < ENDPOINTS_MAX &&
        text_copy(tail->endpoints[tail->endpoint_count], sizeof(tail->endpoints[0]),
            bytes_from_text(text)))
        tail->endpoint_count++;
}

static void endpoint_note(struct tail *tail, const Apache__Rocketmq__V2__Endpoints *endpoints)
{
    char text[ENV_HOST_BYTES_MAX + 8];

    if (endpoints == NULL || endpoints->n_addresses == 0)
        return;
    const Apache__Rocketmq__V2__Address *address = endpoints->addresses[0];
    bool is_v6 = endpoints->scheme == APACHE__ROCKETMQ__V2__ADDRESS_SCHEME__IPv6;
    if (text_format(text, sizeof(text), is_v6 ? "[%s]:%d" : "%s:%d", address->host, address->port))
        endpoint_add(tail, text);
}

static void queue_note(void *context, const Apache__Rocketmq__V2__MessageQueue *from)
{
    struct tail *tail = (struct tail *)context;

    if (from->broker == NULL)
        return;
    if (tail->queue_count == 0 && cmd_message_is_lite(from))
        tool_say("note: topic %s is of type LITE, and a tail does not see lite topics; `tidectl "
                 "message query %s --time -15m` shows their messages",
            tail->topic, tail->topic);
    endpoint_note(tail, from->broker->endpoints);
    for (uint32_t i = 0; i < tail->queue_count; i++) {
        if (tail->queues[i]->name.id == from->id &&
            strcmp(tail->queues[i]->broker, from->broker->name) == 0)
            return;
    }
    struct tail_queue *queue = (struct tail_queue *)mem_alloc(tail->admin->mem, sizeof(*queue));
    tail->gained_ns = now_ns(tail);
    *queue = (struct tail_queue){ .tail = tail,
        .name = APACHE__ROCKETMQ__V2__MESSAGE_QUEUE__INIT,
        .name_topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT,
        .name_broker = APACHE__ROCKETMQ__V2__BROKER__INIT };
    queue->name_topic.name = (char *)(uintptr_t)tail->topic;
    queue->name_broker.name = queue->broker;
    queue->name.topic = &queue->name_topic;
    queue->name.broker = &queue->name_broker;
    queue->name.id = from->id;
    (void)text_copy(queue->broker, sizeof(queue->broker), bytes_from_text(from->broker->name));
    queue->is_placed = tail->route_ns != 0 || tail->from.kind == MESSAGE_FROM_EARLIEST ||
                       tail->from.kind == MESSAGE_FROM_OFFSET;
    if (tail->route_ns == 0 && tail->from.kind == MESSAGE_FROM_OFFSET)
        queue->offset = tail->from.value;
    tail->queues = (struct tail_queue **)mem_realloc(
        tail->admin->mem, (void *)tail->queues, (tail->queue_count + 1) * sizeof(queue));
    tail->queues[tail->queue_count++] = queue;
}

/* Connected and with a route of now, or not yet. */
static bool tail_prepare(struct tail *tail)
{
    uint64_t now = now_ns(tail);

    if (tail->is_lost && tail->client != NULL) {
        admin_client_close(tail->client);
        tail->client = NULL;
    }
    tail->is_lost = false;
    if (tail->client == NULL) {
        tail->config.endpoint = tail->endpoints[tail->endpoint++ % tail->endpoint_count];
        if (admin_client_open(tail->admin, &tail->config, now + CONNECT_MS * NS_PER_MS, true,
                &tail->client) != ADMIN_DONE)
            return false;
    } else if (tail->route_ns != 0 && now < tail->route_ns + ROUTE_MS * NS_PER_MS) {
        return true;
    }
    enum admin_code outcome =
        admin_client_route(tail->client, tail->topic, GRACE_MS, queue_note, tail, tail->text);
    tail->is_lost = outcome == ADMIN_UNREACHABLE;
    if (outcome == ADMIN_DONE)
        tail->route_ns = now;
    else if (outcome == ADMIN_DENIED || outcome == ADMIN_NOT_FOUND || outcome == ADMIN_USAGE)
        tail_end(tail, outcome);
    return outcome == ADMIN_DONE;
}

/* When --wait is over unless a message comes. */
static uint64_t tail_quiet_ns(const struct tail *tail)
{
    return tail->wait_ms == 0 ? UINT64_MAX : tail->last_ns + tail->wait_ms * NS_PER_MS;
}

/* Asks where nothing is asked, in turns. When to look again. */
static uint64_t tail_ask(struct tail *tail)
{
    uint64_t now = now_ns(tail);
    bool is_quiet = now >= tail_quiet_ns(tail);
    uint64_t again_ns = tail->route_ns + ROUTE_MS * NS_PER_MS;

    for (uint32_t i = 0; i < tail->queue_count && tail->busy_count < PULLS_MAX; i++) {
        struct tail_queue *queue = tail->queues[tail->next++ % tail->queue_count];

        if (queue->is_busy || (is_quiet && !queue_is_behind(queue)))
            continue;
        if (queue->again_ns > now) {
            again_ns = u64_min(again_ns, queue->again_ns);
            continue;
        }
        queue->code = 0;
        if (queue->is_placed && queue->has_end)
            queue_pull(queue);
        else
            queue_place(queue);
        tail->busy_count += queue->is_busy;
        if (!queue->is_busy) { /* the connection is gone */
            tail->is_lost = true;
            return now + AGAIN_MS * NS_PER_MS;
        }
    }
    return again_ns;
}

/* --wait is over. The tail ends if all is read, and fails if nothing is gained for --timeout. When
 * to look again. */
static uint64_t tail_on_quiet(struct tail *tail)
{
    uint64_t until_ns = tail->gained_ns + tail->admin->timeout_ms * NS_PER_MS;
    uint32_t behind = 0;
    const char *why = "";

    for (uint32_t i = 0; i < tail->queue_count; i++) {
        const struct tail_queue *queue = tail->queues[i];

        behind += queue_is_behind(queue);
        if (queue_is_behind(queue) && queue->why[0] != 0)
            why = queue->why;
    }
    if (tail->route_ns != 0 && behind == 0) {
        tail_end(tail, ADMIN_DONE);
    } else if (now_ns(tail) >= until_ns) {
        if (tail->route_ns != 0)
            (void)text_format(tail->text, sizeof(tail->text),
                "%" PRIu32 " of %" PRIu32 " queues could not be read to the end%s%s", behind,
                tail->queue_count, why[0] == 0 ? "" : ": ", why);
        else if (tail->text[0] == 0)
            keep_text(tail, "the node did not respond");
        tail_end(tail, ADMIN_UNREACHABLE);
    }
    return until_ns;
}

/* Until its time, its count or the one who reads it is over. */
static void tail_follow(struct tail *tail)
{
    while (!tail->is_over) {
        bool is_ready = tail_prepare(tail);
        uint64_t until_ns = now_ns(tail) + AGAIN_MS * NS_PER_MS;

        if (is_ready && !tail->is_over)
            until_ns = tail_ask(tail);
        uint64_t quiet_ns = tail_quiet_ns(tail);
        if (!tail->is_over)
            until_ns = u64_min(until_ns, now_ns(tail) < quiet_ns ? quiet_ns : tail_on_quiet(tail));
        if (!tail->is_over)
            (void)admin_wait(tail->admin, until_ns);
    }
}

static void on_signal(void *context, int signal)
{
    struct tail *tail = (struct tail *)context;

    (void)signal;
    tool_say("%" PRIu64 " messages", tail->printed);
    _exit(ADMIN_DONE); /* every answer was flushed, and nothing is kept for it anywhere */
}

int cmd_message_tail(struct admin *admin, const struct admin_args *args)
{
    struct tail *tail = (struct tail *)mem_alloc(admin->mem, sizeof(*tail));
    const char *from = admin_args_text(args, "from", "latest");

    ADMIN_TRY(admin_client_load(admin, admin_args_text(args, "client", NULL), &tail->config));
    if (message_from_parse(from, env_wall_ms(admin->env), &tail->from) != STATUS_OK)
        return tool_fail(ADMIN_USAGE, "--from",
            "use earliest, latest, an offset such as 4711, -10, -15m, or a time such as "
            "2026-12-18T04:42:00Z",
            "invalid value \"%s\"", from);
    ADMIN_TRY(cmd_message_filter(args, &tail->filter));
    if (tool_is_json())
        tool_print_choose(TOOL_JSON_LINES);
    tail->admin = admin;
    tail->topic = args->words[0];
    tail->count = admin_args_number(args, "count", 0);
    if (admin_args_has(args, "wait")) /* a wait_ms of 0 stands for "never stop" */
        tail->wait_ms = u64_max(admin_args_number(args, "wait", 0), 1);
    endpoint_add(tail, tail->config.endpoint);
    tail->endpoint = 1; /* if this one fails, another comes first */
    /* Who is not there at first is a mistake; later it is an outage, and outages end. */
    ADMIN_TRY(
        admin_client_open(admin, &tail->config, admin_deadline_ns(admin), false, &tail->client));
    tail->last_ns = tail->gained_ns = now_ns(tail);
    env_uv_on_signal(admin->env, on_signal, tail);
    tail_follow(tail);
    if (tail->outcome != ADMIN_DONE)
        return tool_fail(tail->outcome, tail->topic, NULL, "%s", tail->text);
    if (tail->printed < tail->count)
        return tool_fail(ADMIN_NOT_FOUND, tail->topic, NULL,
            "only %" PRIu64 " of %" PRIu64 " messages arrived, then none for %" PRIu64 " ms",
            tail->printed, tail->count, tail->wait_ms);
    return ADMIN_DONE;
}
