/* A workload's clients in the classic protocol. They make the requests that Apache's Java client
 * makes to a broker with its default settings.
 *
 * A producer compresses large bodies. A push consumer names its filters in heartbeats, asks for its
 * offsets, and then keeps one waiting pull on each queue of its topics and of its retry topic. It
 * commits with each pull, and for all queues every five seconds. */
#include "base/assert.h"
#include "base/writer.h"
#include "net/body_codec.h"
#include "tools/tidebench/bench_remoting.h"
#include "tools/tidebench/workload/workload_private.h"

#define HEARTBEAT_MS    30000
#define COMMIT_MS       5000
#define SUSPEND_MS      15000
#define PULL_BYTES_MAX  262144
#define COMPRESS_BYTES  4096
#define HEARTBEAT_BYTES 16384
#define TEXT_BYTES      256

#define CODE_NOT_FOUND        19
#define CODE_OFFSET_MOVED     21
#define CODE_OFFSET_NOT_FOUND 22

#define PULL_SUSPENDS   2
#define PULL_COMMITS    1
#define FLAG_COMPRESSED 0x1
#define FLAG_ZLIB       0x300
#define FLAG_BORN_V6    0x10
#define FLAG_STORED_V6  0x20

/* The opaque of a request has the kind of its call in the high bits. The low bits hold the index of
 * a queue, or the low bits of a message's number. */
#define ITEM_BITS 28
#define ITEM_MASK ((1u << ITEM_BITS) - 1)

enum call { SEND, HEARTBEAT, QUERY_OFFSET, PULL, COMMIT, SEND_BACK, CALL_COUNT };

static const struct {
    int code;
    const char *name;
} calls[] = { [SEND] = { 310, "send" },
    [HEARTBEAT] = { 34, "heartbeat" },
    [QUERY_OFFSET] = { 14, "offset query" },
    [PULL] = { 11, "pull" },
    [COMMIT] = { 15, "commit" },
    [SEND_BACK] = { 36, "send back" } };

struct queue {
    const char *topic; /* borrowed */
    uint32_t id;
    uint64_t offset;
    bool is_pulling;
};

struct link {
    struct bench_remoting remoting;
    struct workload_client *client;
    uint64_t version; /* of the subscriptions */
    uint64_t heartbeat_ms, commit_ms, last_number;
    uint32_t pending_count; /* requests that the start and the end have to wait for */
    bool is_open, has_joined, is_closing;
    char retry_topic[WORKLOAD_NAME_BYTES + 8];
    uint32_t queue_count;
    struct queue queues[];
};

/* ---- requests -------------------------------------------------------------------------------- */

static void request_init(
    struct bench_remoting_request *request, const struct link *link, enum call call, uint64_t item)
{
    *request = (struct bench_remoting_request){ .code = calls[call].code,
        .opaque = (uint32_t)call << ITEM_BITS | (uint32_t)(item & ITEM_MASK) };
    bench_remoting_put_text(request, "AccessKey", link->client->workload->config->access_key);
}

static void write_pending(struct link *link, const struct bench_remoting_request *request)
{
    link->pending_count += !request->is_one_way;
    bench_remoting_write(&link->remoting, request);
}

static void link_send(struct workload_client *client, const struct workload_send *send)
{
    struct link *link = (struct link *)client->link;
    struct env *env = client->workload->env;
    struct bench_remoting_request request;
    struct body_buffer packed = { 0 };
    char timer[TEXT_BYTES] = "", properties[TEXT_BYTES];

    if (send->due_ms != 0)
        (void)text_format(
            timer, sizeof(timer), "TIMER_DELIVER_MS\001%llu\002", (unsigned long long)send->due_ms);
    (void)text_format(properties, sizeof(properties),
        "KEYS\001%s\002%sUNIQ_KEY\001%s\002WAIT\001true\002TAGS\001%s\002", send->key, timer,
        send->id, send->message.tag);
    bool is_packed = send->body.size_bytes >= COMPRESS_BYTES &&
                     body_codec_pack(env->mem, BODY_CODEC_ZLIB, send->body, &packed) == STATUS_OK;
    link->last_number = send->message.number;
    request_init(&request, link, SEND, send->message.number);
    request.body = is_packed ? bytes_make(packed.base, packed.size_bytes) : send->body;
    bench_remoting_put_text(&request, "a", "bench");
    bench_remoting_put_text(&request, "b", send->message.topic->name);
    bench_remoting_put_text(&request, "c", "TBW102");
    bench_remoting_put_text(&request, "d", "4");
    bench_remoting_put_number(&request, "e", send->message.queue);
    bench_remoting_put_number(&request, "f", is_packed ? FLAG_COMPRESSED | FLAG_ZLIB : 0);
    bench_remoting_put_number(&request, "g", env_wall_ms(env));
    bench_remoting_put_text(&request, "h", "0");
    bench_remoting_put_text(&request, "i", properties);
    bench_remoting_put_text(&request, "j", "0");
    bench_remoting_put_text(&request, "m", "false");
    bench_remoting_write(&link->remoting, &request);
    mem_free(env->mem, packed.base);
}

/* Apache's broker filters by the values of Java's String.hashCode(). */
static int32_t java_hash(const char *text)
{
    uint32_t hash = 0;

    for (; *text != 0; text++)
        hash = 31 * hash + (uint8_t)*text;
    return (int32_t)hash;
}

static void write_subscription(struct writer *out, const struct link *link, const char *topic,
    const char *filter, unsigned tags)
{
    char text[TEXT_BYTES];

    (void)text_format(text, sizeof(text),
        "{\"classFilterMode\":false,\"expressionType\":\"TAG\",\"subString\":\"%s\","
        "\"subVersion\":%llu,\"topic\":\"%s\"",
        filter, (unsigned long long)link->version, topic);
    writer_bytes(out, bytes_from_text(text));
    for (int is_hash = 0; is_hash <= 1; is_hash++) {
        const char *comma = "";

        writer_bytes(out, bytes_from_text(is_hash ? ",\"codeSet\":[" : ",\"tagsSet\":["));
        for (unsigned i = 0; i < WORKLOAD_TAG_COUNT && strcmp(filter, "*") != 0; i++) {
            if ((tags >> i & 1) == 0)
                continue;
            if (is_hash)
                (void)text_format(
                    text, sizeof(text), "%s%d", comma, java_hash(workload_tags[i].name));
            else
                (void)text_format(text, sizeof(text), "%s\"%s\"", comma, workload_tags[i].name);
            writer_bytes(out, bytes_from_text(text));
            comma = ",";
        }
        writer_u8(out, ']');
    }
    writer_u8(out, '}');
}

static void write_consumer(struct writer *out, const struct link *link)
{
    const struct workload_group *group = link->client->group;

    writer_bytes(out, BYTES_LITERAL("{\"consumeFromWhere\":\"CONSUME_FROM_FIRST_OFFSET\","
                                    "\"consumeType\":\"CONSUME_PASSIVELY\",\"unitMode\":false,"
                                    "\"messageModel\":\"CLUSTERING\",\"groupName\":\""));
    writer_bytes(out, bytes_from_text(group->name));
    writer_bytes(out, BYTES_LITERAL("\",\"subscriptionDataSet\":["));
    write_subscription(out, link, link->retry_topic, "*", 0);
    for (uint32_t i = 0; i < group->subscription_count; i++) {
        const struct workload_subscription *one = &group->subscriptions[i];

        writer_u8(out, ',');
        write_subscription(out, link, link->client->workload->plan.topics[one->topic_index].name,
            one->filter, one->tags);
    }
    writer_bytes(out, BYTES_LITERAL("]}"));
}

static void send_heartbeat(struct link *link)
{
    struct bench_remoting_request request;
    char body[HEARTBEAT_BYTES];
    struct writer out = writer_make(body, sizeof(body));

    writer_bytes(&out, BYTES_LITERAL("{\"clientID\":\""));
    writer_bytes(&out, bytes_from_text(link->client->id));
    writer_bytes(&out, BYTES_LITERAL("\",\"consumerDataSet\":["));
    if (link->client->group != NULL)
        write_consumer(&out, link);
    writer_bytes(&out, BYTES_LITERAL("],\"producerDataSet\":["));
    if (link->client->group == NULL)
        writer_bytes(&out, BYTES_LITERAL("{\"groupName\":\"bench\"}"));
    writer_bytes(&out, BYTES_LITERAL("]}"));
    ASSERT(!out.failed);
    request_init(&request, link, HEARTBEAT, 0);
    request.body = writer_slice(&out);
    write_pending(link, &request);
}

/* Sends a QUERY_OFFSET or a COMMIT for each queue. */
static void send_offsets(struct link *link, enum call call, bool is_one_way)
{
    for (uint32_t i = 0; i < link->queue_count; i++) {
        struct bench_remoting_request request;

        request_init(&request, link, call, i);
        request.is_one_way = is_one_way;
        if (call == COMMIT)
            bench_remoting_put_number(&request, "commitOffset", link->queues[i].offset);
        bench_remoting_put_text(&request, "consumerGroup", link->client->group->name);
        bench_remoting_put_number(&request, "queueId", link->queues[i].id);
        bench_remoting_put_text(&request, "topic", link->queues[i].topic);
        write_pending(link, &request);
    }
}

static void pull(struct link *link, struct queue *queue)
{
    struct bench_remoting_request request;

    if (queue->is_pulling || !workload_may_poll(link->client))
        return;
    queue->is_pulling = true;
    request_init(&request, link, PULL, (uint64_t)(queue - link->queues));
    bench_remoting_put_number(&request, "commitOffset", queue->offset);
    bench_remoting_put_text(&request, "consumerGroup", link->client->group->name);
    bench_remoting_put_text(&request, "expressionType", "TAG");
    bench_remoting_put_number(&request, "maxMsgBytes", PULL_BYTES_MAX);
    bench_remoting_put_number(&request, "maxMsgNums", WORKLOAD_BATCH_COUNT);
    bench_remoting_put_number(&request, "queueId", queue->id);
    bench_remoting_put_number(&request, "queueOffset", queue->offset);
    bench_remoting_put_number(&request, "subVersion", link->version);
    bench_remoting_put_number(&request, "suspendTimeoutMillis", SUSPEND_MS);
    bench_remoting_put_number(
        &request, "sysFlag", PULL_SUSPENDS | (queue->offset > 0 ? PULL_COMMITS : 0));
    bench_remoting_put_text(&request, "topic", queue->topic);
    bench_remoting_write(&link->remoting, &request);
}

static void send_back(struct link *link, const struct queue *queue, uint64_t position)
{
    uint64_t after_ms = link->client->workload->config->retry_after_ms;
    struct bench_remoting_request request;

    request_init(&request, link, SEND_BACK, 0);
    /* The first three delay levels are 1, 5 and 10 seconds. */
    bench_remoting_put_number(&request, "delayLevel", 1 + u64_min(after_ms / 5000, 2));
    bench_remoting_put_text(&request, "group", link->client->group->name);
    bench_remoting_put_text(&request, "maxReconsumeTimes", "16");
    bench_remoting_put_number(&request, "offset", position);
    bench_remoting_put_text(&request, "originTopic", queue->topic);
    bench_remoting_put_text(&request, "unitMode", "false");
    write_pending(link, &request);
}

static void link_tick(struct workload_client *client)
{
    struct link *link = (struct link *)client->link;

    if (workload_is_due(client, HEARTBEAT_MS, &link->heartbeat_ms))
        send_heartbeat(link);
    if (workload_is_due(client, COMMIT_MS, &link->commit_ms))
        send_offsets(link, COMMIT, true);
    for (uint32_t i = 0; i < link->queue_count; i++)
        pull(link, &link->queues[i]);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* Consumes the next message of a pull's answer. */
static enum status consume(struct link *link, const struct queue *queue, struct reader *answer)
{
    struct mem *mem = link->remoting.env->mem;
    struct body_buffer plain = { 0 };
    struct reader in;
    struct bytes skipped, body;
    uint32_t size_bytes, flags;
    uint64_t position;

    TRY(reader_u32_be(answer, &size_bytes));
    TRY(reader_bytes(answer, size_bytes - sizeof(size_bytes), &in.rest));
    TRY(reader_bytes(&in, 24, &skipped)); /* magic, checksum, queue, flag and offset */
    TRY(reader_u64_be(&in, &position));
    TRY(reader_u32_be(&in, &flags));
    /* Two times, two addresses, the number of retries and the offset of a transaction follow. */
    TRY(reader_bytes(&in,
        44u + ((flags & FLAG_BORN_V6) != 0 ? 12 : 0) + ((flags & FLAG_STORED_V6) != 0 ? 12 : 0),
        &skipped));
    TRY(reader_u32_be(&in, &size_bytes));
    TRY(reader_bytes(&in, size_bytes, &body));
    if ((flags & FLAG_COMPRESSED) != 0) {
        TRY(body_codec_unpack(mem, body, WORKLOAD_BODY_BYTES_MAX, &plain));
        body = bytes_make(plain.base, plain.size_bytes);
    }
    if (!workload_on_delivery(link->client, body))
        send_back(link, queue, position);
    mem_free(mem, plain.base);
    return STATUS_OK;
}

/* Returns false if the pull has failed. The next tick then repeats it. */
static bool on_pulled(
    struct link *link, struct queue *queue, const struct bench_remoting_answer *answer)
{
    int64_t next = bench_remoting_number(answer->header, "\"nextBeginOffset\":\"");
    bool is_empty = answer->code >= CODE_NOT_FOUND && answer->code <= CODE_OFFSET_MOVED;
    struct reader messages = { answer->body };

    queue->is_pulling = false;
    if (link->is_closing)
        return true;
    link->client->workload->poll_count++;
    if ((answer->code != 0 && !is_empty) || next < 0)
        return false;
    while (reader_left(&messages) > 0) {
        if (consume(link, queue, &messages) != STATUS_OK)
            return false;
    }
    queue->offset = (uint64_t)next;
    pull(link, queue);
    return true;
}

static bool on_offset(struct queue *queue, const struct bench_remoting_answer *answer)
{
    int64_t offset = bench_remoting_number(answer->header, "\"offset\":\"");

    queue->offset = answer->code == 0 && offset > 0 ? (uint64_t)offset : 0;
    return answer->code == 0 || answer->code == CODE_OFFSET_NOT_FOUND;
}

/* Takes the next step of the start or the end, once all its requests are answered. */
static void on_settled(struct link *link)
{
    if (link->is_closing) {
        bench_remoting_close(&link->remoting);
        return;
    }
    if (!link->has_joined)
        send_offsets(link, QUERY_OFFSET, false);
    link->has_joined = true;
    if (link->pending_count == 0 && !link->client->is_ready) {
        link_tick(link->client);
        workload_on_ready(link->client);
    }
}

static void on_answer(struct bench_remoting *remoting, const struct bench_remoting_answer *answer)
{
    struct link *link = CONTAINER_OF(remoting, struct link, remoting);
    struct workload *workload = link->client->workload;
    uint32_t call = answer->opaque >> ITEM_BITS, item = answer->opaque & ITEM_MASK;
    bool is_good = answer->code == 0;

    if (call >= CALL_COUNT || ((call == PULL || call == QUERY_OFFSET) && item >= link->queue_count))
        return;
    if (call == SEND)
        workload_on_sent(
            workload, link->last_number - ((link->last_number - item) & ITEM_MASK), is_good);
    else if (call == PULL)
        is_good = on_pulled(link, &link->queues[item], answer);
    else if (call == QUERY_OFFSET)
        is_good = on_offset(&link->queues[item], answer);
    if (!is_good) {
        const uint8_t *remark =
            (const uint8_t *)memmem(answer->header.base, answer->header.size_bytes, "remark", 6);

        workload_fail(workload, calls[call].name, answer->code,
            bytes_after(
                answer->header, remark == NULL ? 0 : (size_t)(remark - answer->header.base)));
    }
    if (call != SEND && call != PULL && --link->pending_count == 0)
        on_settled(link);
}

/* ---- the connection -------------------------------------------------------------------------- */

static void on_open(struct bench_remoting *remoting)
{
    struct link *link = CONTAINER_OF(remoting, struct link, remoting);

    link->is_open = true;
    if (link->is_closing)
        bench_remoting_close(remoting);
    else
        send_heartbeat(link);
}

static void on_close(struct bench_remoting *remoting, enum status reason)
{
    struct link *link = CONTAINER_OF(remoting, struct link, remoting);
    struct workload_client *client = link->client;

    mem_free(client->workload->env->mem, link);
    workload_on_closed(client, reason);
}

static void add_queues(struct link *link)
{
    const struct workload_group *group = link->client->group;

    (void)text_format(link->retry_topic, sizeof(link->retry_topic), "%%RETRY%%%s", group->name);
    for (uint32_t id = 0; id < group->retry_queue_count; id++)
        link->queues[link->queue_count++] = (struct queue){ .topic = link->retry_topic, .id = id };
    for (uint32_t i = 0; i < group->subscription_count; i++) {
        const struct workload_subscription *one = &group->subscriptions[i];
        const struct workload_topic *topic = &link->client->workload->plan.topics[one->topic_index];

        for (uint32_t id = 0; id < topic->queue_count; id++) {
            if (one->queue == WORKLOAD_ALL_QUEUES || one->queue == id)
                link->queues[link->queue_count++] =
                    (struct queue){ .topic = topic->name, .id = id };
        }
    }
}

static void *link_open(struct workload_client *client)
{
    struct workload *workload = client->workload;
    size_t topic_count = client->group == NULL ? 0 : client->group->subscription_count + 1;
    struct link *link = (struct link *)mem_alloc(workload->env->mem,
        sizeof(*link) + topic_count * WORKLOAD_QUEUES_MAX * sizeof(link->queues[0]));

    link->client = client;
    link->version = env_wall_ms(workload->env);
    if (client->group != NULL)
        add_queues(link);
    link->remoting = (struct bench_remoting){ .env = workload->env,
        .key = workload->signer.key,
        .on_open = on_open,
        .on_answer = on_answer,
        .on_close = on_close };
    bench_remoting_open(&link->remoting, &workload->address);
    return link;
}

static void link_close(struct workload_client *client)
{
    struct link *link = (struct link *)client->link;

    link->is_closing = true;
    if (client->is_ready)
        send_offsets(link, COMMIT, false);
    if (link->is_open && link->pending_count == 0)
        bench_remoting_close(&link->remoting);
}

const struct workload_protocol workload_classic = { link_open, link_send, link_tick, link_close };
