/* The classic consumers of a run with two regions. A consumer is alone in its group, and visits one
 * queue after the other: it asks for the group's offset, pulls, sends failed messages back, and
 * commits. See sim_regions_model.h. */
#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"
#include "cluster-tests/sim/harness/sim_caller.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"
#include "net/conn.h"

#define CALL_NS         UINT64_C(3000000000)
#define HEARTBEAT_MS    5000u
#define GOT_BYTES       (32u << 10)
#define NO_ANSWER       (-1)
#define CODE_NO_OFFSET  22
#define CODE_PULL_AGAIN 20
#define CODE_MOVED      21

/* The callbacks of a connection that was given up may come later, so each has its own memory. */
struct connection {
    struct admin *admin;
    struct env_req connect;
    struct env_address address;
    struct env_stream *stream;
    struct conn *conn;
    bool is_over; /* it is closed, or was given up */
    uint64_t heartbeat_ms;
    size_t got_bytes;
    uint8_t got[GOT_BYTES];
};

struct consumer {
    struct sim_actor *actor;
    struct sim_regions_name group;
    struct connection *connection;
    int opaque;
    struct classic_answer answer;
    uint8_t frame[GOT_BYTES]; /* of the answer */
};

/* ---- calls ----------------------------------------------------------------------------------- */

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct connection *connection = (struct connection *)context;

    ASSERT(data.size_bytes <= GOT_BYTES - connection->got_bytes);
    memcpy(connection->got + connection->got_bytes, data.base, data.size_bytes);
    connection->got_bytes += data.size_bytes;
    admin_wake(connection->admin);
}

static void on_secured(UNUSED struct conn *conn, UNUSED void *context)
{
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct connection *connection = (struct connection *)context;

    connection->conn = NULL;
    connection->is_over = true;
    admin_wake(connection->admin);
}

static void on_connect(struct env_req *connect)
{
    static const struct conn_handlers handlers = {
        .on_secured = on_secured, .on_data = on_data, .on_close = on_close
    };
    struct connection *connection = CONTAINER_OF(connect, struct connection, connect);

    if (connect->status == STATUS_OK)
        connection->conn = conn_create(&(struct conn_options){ .env = connection->admin->env,
            .stream = connection->stream,
            .is_client = true,
            .handlers = &handlers,
            .context = connection });
    else
        connection->is_over = true;
    admin_wake(connection->admin);
}

static void disconnect(struct connection *connection)
{
    if (connection->conn != NULL && conn_is_open(connection->conn))
        conn_close(connection->conn, 0);
    connection->is_over = true;
}

/* Takes the next whole frame. Returns false if there is none. */
static bool frame_take(struct consumer *consumer)
{
    struct connection *connection = consumer->connection;

    memcpy(consumer->frame, connection->got, connection->got_bytes);
    if (!classic_decode(bytes_make(consumer->frame, connection->got_bytes), &consumer->answer))
        return false;
    connection->got_bytes -= consumer->answer.frame_bytes;
    memmove(connection->got, connection->got + consumer->answer.frame_bytes, connection->got_bytes);
    return true;
}

/* Returns the answer's code, or NO_ANSWER. The server's own requests are ignored. */
static int call(struct consumer *consumer, struct classic_request request)
{
    struct connection *connection = consumer->connection;
    uint64_t until_ns = env_now_ns(connection->admin->env) + CALL_NS;
    uint8_t bytes[CLASSIC_REQUEST_BYTES];

    if (connection->is_over)
        return NO_ANSWER;
    request.access_key = SIM_ACCESS_KEY;
    request.secret_key = SIM_SECRET_KEY;
    request.opaque = ++consumer->opaque;
    conn_write(connection->conn, classic_encode(connection->admin->mem, &request, bytes));
    do {
        while (frame_take(consumer)) {
            if ((consumer->answer.flag & 1) != 0 && consumer->answer.opaque == request.opaque)
                return consumer->answer.code;
        }
    } while (!connection->is_over && admin_wait(connection->admin, until_ns));
    disconnect(connection);
    return NO_ANSWER;
}

static uint64_t field(struct consumer *consumer, const char *key)
{
    uint64_t number = 0;
    char text[256];

    if (text_parse_u64(bytes_from_text(classic_field(&consumer->answer, key, text)), &number) !=
        STATUS_OK)
        sim_regions_fail(consumer->actor->regions, "a classic answer lacks %s", key);
    return number;
}

/* Connects, and sends a heartbeat when one is due. Returns false if that has failed. */
static bool join(struct consumer *consumer)
{
    struct admin *admin = consumer->actor->program.admin;
    struct connection *connection = consumer->connection;
    uint64_t now_ms = sim_regions_now_ms(consumer->actor->regions);
    uint64_t until_ns = env_now_ns(admin->env) + CALL_NS;
    char body[768];

    if (connection == NULL || connection->is_over) {
        connection = (struct connection *)mem_alloc(admin->mem, sizeof(*connection));
        consumer->connection = connection;
        connection->admin = admin;
        connection->address =
            sim_caller_gateway(consumer->actor->regions->worlds[consumer->actor->regions->side],
                &consumer->actor->prng);
        env_connect(admin->env, &connection->connect, &connection->address, &connection->stream,
            on_connect);
        while (connection->conn == NULL && !connection->is_over && admin_wait(admin, until_ns))
            ;
        connection->is_over = connection->conn == NULL;
    }
    if (now_ms < connection->heartbeat_ms)
        return true;
    (void)text_format(body, sizeof(body),
        "{\"clientID\":\"%s\",\"consumerDataSet\":[{\"groupName\":\"%s\","
        "\"consumeType\":\"CONSUME_PASSIVELY\",\"messageModel\":\"CLUSTERING\","
        "\"consumeFromWhere\":\"CONSUME_FROM_FIRST_OFFSET\",\"subscriptionDataSet\":["
        "{\"topic\":\"t0\",\"subString\":\"*\",\"subVersion\":1},"
        "{\"topic\":\"t1\",\"subString\":\"*\",\"subVersion\":1},"
        "{\"topic\":\"t2\",\"subString\":\"*\",\"subVersion\":1},"
        "{\"topic\":\"%%RETRY%%%s\",\"subString\":\"*\",\"subVersion\":1}]}]}",
        consumer->group.text, consumer->group.text, consumer->group.text);
    if (call(consumer, (struct classic_request){ .code = 34, .is_binary = true, .body = body }) !=
        0)
        return false;
    connection->heartbeat_ms = now_ms + HEARTBEAT_MS;
    return true;
}

/* ---- consuming ------------------------------------------------------------------------------- */

/* The delay levels 1 to 3 are 1, 5 and 10 seconds. The level -1 makes a dead letter. */
static bool send_back(struct consumer *consumer, uint64_t physical, enum sim_verdict verdict)
{
    const struct sim_classic_number offset = sim_classic_link_text(physical);
    const struct sim_classic_number level =
        sim_classic_link_text(prng_between(&consumer->actor->prng, 1, 3));
    const struct classic_request request = { .code = 36,
        .is_binary = true,
        .fields = { "delayLevel", verdict == SIM_VERDICT_DEAD ? "-1" : level.text, "group",
            consumer->group.text, "maxReconsumeTimes", "16", "offset", offset.text } };

    return call(consumer, request) == 0;
}

/* Returns the offset behind the messages that are done or were sent back. */
static uint64_t listen(struct consumer *consumer)
{
    uint64_t next = field(consumer, "nextBeginOffset");
    struct sim_classic_message message;
    uint8_t body[GOT_BYTES];
    struct reader in = { bytes_make(body, consumer->answer.body.size_bytes) };

    memcpy(body, consumer->answer.body.base, in.rest.size_bytes);
    while (sim_classic_ledger_decode(&in, &message) == STATUS_OK) {
        enum sim_verdict verdict = sim_regions_deliver(consumer->actor, message.body);

        if (verdict != SIM_VERDICT_DONE && !send_back(consumer, message.physical, verdict))
            return message.offset;
    }
    return next;
}

static void visit(struct consumer *consumer, const char *topic, uint32_t queue)
{
    const struct sim_classic_number id = sim_classic_link_text(queue);
    const char *group = consumer->group.text;
    int code = call(
        consumer, (struct classic_request){ .code = 14,
                      .fields = { "consumerGroup", group, "queueId", id.text, "topic", topic } });

    if (code != 0 && code != CODE_NO_OFFSET)
        return;
    struct sim_classic_number offset =
        sim_classic_link_text(code == 0 ? field(consumer, "offset") : 0);

    code = call(
        consumer, (struct classic_request){ .code = 11,
                      .fields = { "commitOffset", "0", "consumerGroup", group, "maxMsgNums", "8",
                          "queueId", id.text, "queueOffset", offset.text, "subVersion", "1",
                          "suspendTimeoutMillis", "0", "sysFlag", "0", "topic", topic } });
    if (code != 0 && code != CODE_PULL_AGAIN && code != CODE_MOVED)
        return;
    offset = sim_classic_link_text(listen(consumer));
    (void)call(consumer, (struct classic_request){ .code = 15,
                             .fields = { "commitOffset", offset.text, "consumerGroup", group,
                                 "queueId", id.text, "topic", topic } });
}

void sim_regions_consume_classic(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;
    const struct sim_regions_group *group = &regions->groups[actor->group];
    struct consumer *consumer =
        (struct consumer *)mem_alloc(actor->program.admin->mem, sizeof(*consumer));
    uint64_t pause_ms = regions->side == SIM_SOURCE ? 300u << prng_below(&actor->prng, 4) : 400;

    consumer->actor = actor;
    consumer->group = sim_regions_name('g', actor->group);
    for (uint32_t turn = 0; group->is_classic && !regions->is_calm; turn++) {
        uint32_t topic = turn % (SIM_REGIONS_TOPICS + 1);
        struct sim_regions_name name = sim_regions_name('t', topic);
        uint32_t queue_count = topic < SIM_REGIONS_TOPICS
                                   ? regions->topics[topic].queue_count
                                   : regions->ops[regions->side]->shard_count;

        if (topic == SIM_REGIONS_TOPICS)
            (void)text_format(name.text, sizeof(name.text), "%%RETRY%%g%u", actor->group);
        for (uint32_t i = 0; i < queue_count && group->life.id != 0 && join(consumer); i++)
            visit(consumer, name.text, i);
        sim_program_sleep(&actor->program, 1 + prng_below(&actor->prng, pause_ms));
    }
    if (consumer->connection != NULL)
        disconnect(consumer->connection);
}
