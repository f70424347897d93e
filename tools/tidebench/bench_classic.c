/* Sends and pulls of the classic protocol. The endpoint is the broker, so no route is asked for.
 *
 * Sends use the topic's queues in turn. Each concurrent pull reads one queue, and each set of
 * `queues` pulls is a group of its own. At the end of its queue a pull starts again at the
 * beginning, unless it waits there as a push consumer does. */
#include "tools/tidebench/bench_load.h"
#include "tools/tidebench/bench_remoting.h"

#define CODE_SEND      310
#define CODE_PULL      11
#define CODE_NOT_FOUND 19
#define CODE_MOVED     21

struct classic_link {
    struct bench_remoting remoting;
    struct bench_connection *connection;
    uint64_t offsets[]; /* of each call's next pull */
};

static struct classic_link *link_of(const struct bench_connection *connection)
{
    return (struct classic_link *)connection->link;
}

/* ---- requests -------------------------------------------------------------------------------- */

static bool start_send(struct bench_call *call, uint32_t body)
{
    struct bench_load *load = call->connection->load;
    const uint64_t id[] = { load->corpus.run, load->sequence };
    char properties[] = "UNIQ_KEY\001................................\002WAIT\001true\002";
    struct bench_remoting_request request = { .code = CODE_SEND, .opaque = call->index };
    char hex[2 * sizeof(id) + 1];

    text_hex(id, sizeof(id), true, hex);
    memcpy(strchr(properties, '.'), hex, sizeof(hex) - 1);
    bench_remoting_put_text(&request, "AccessKey", load->config->access_key);
    bench_remoting_put_text(&request, "a", "bench");
    bench_remoting_put_text(&request, "b", load->config->topic);
    bench_remoting_put_text(&request, "c", "TBW102");
    bench_remoting_put_text(&request, "d", "4");
    bench_remoting_put_number(&request, "e", load->sequence % load->config->queues);
    bench_remoting_put_text(&request, "f", "0");
    bench_remoting_put_number(&request, "g", bench_born_ms(call));
    bench_remoting_put_text(&request, "h", "0");
    bench_remoting_put_text(&request, "i", properties);
    bench_remoting_put_text(&request, "j", "0");
    bench_remoting_put_text(&request, "m", "false");
    call->message_count = 1;
    request.body = bytes_make(load->corpus.bodies[body], load->corpus.body_bytes);
    bench_remoting_write(&link_of(call->connection)->remoting, &request);
    return true;
}

static bool start_pull(struct bench_call *call, UNUSED uint32_t body)
{
    const struct bench_config *config = call->connection->load->config;
    uint64_t offset = link_of(call->connection)->offsets[call->index];
    uint64_t number = call->connection->number * config->inflight + call->index;
    struct bench_remoting_request request = { .code = CODE_PULL, .opaque = call->index };
    char group[sizeof(config->group) + BENCH_REMOTING_NUMBER_BYTES];

    (void)text_format(
        group, sizeof(group), BENCH_NUMBERED, config->group, (unsigned)(number / config->queues));
    bench_remoting_put_text(&request, "AccessKey", config->access_key);
    bench_remoting_put_number(&request, "commitOffset", offset);
    bench_remoting_put_text(&request, "consumerGroup", group);
    bench_remoting_put_text(&request, "expressionType", "TAG");
    bench_remoting_put_number(&request, "maxMsgNums", config->batch);
    bench_remoting_put_number(&request, "queueId", number % config->queues);
    bench_remoting_put_number(&request, "queueOffset", offset);
    bench_remoting_put_text(&request, "subVersion", "0");
    bench_remoting_put_text(&request, "subscription", "*");
    bench_remoting_put_text(&request, "suspendTimeoutMillis", "15000");
    bench_remoting_put_text(
        &request, "sysFlag", config->push ? "7" : "5"); /* commit, [wait,] own filter */
    bench_remoting_put_text(&request, "topic", config->topic);
    bench_remoting_write(&link_of(call->connection)->remoting, &request);
    return true;
}

/* ---- answers --------------------------------------------------------------------------------- */

static uint32_t count_messages(struct reader in)
{
    struct bytes message;
    uint32_t size_bytes, count = 0;

    while (reader_u32_be(&in, &size_bytes) == STATUS_OK && size_bytes > sizeof(size_bytes) &&
           reader_bytes(&in, size_bytes - sizeof(size_bytes), &message) == STATUS_OK)
        count++;
    return count;
}

static void on_answer(struct bench_remoting *remoting, const struct bench_remoting_answer *answer)
{
    struct classic_link *link = CONTAINER_OF(remoting, struct classic_link, remoting);
    struct bench_load *load = link->connection->load;

    if (answer->opaque >= load->config->inflight)
        return;
    struct bench_call *call = &link->connection->calls[answer->opaque];
    call->is_good = answer->code == 0;
    if (load->options.kind == BENCH_CLASSIC_PULL) {
        int64_t next = bench_remoting_number(answer->header, "\"nextBeginOffset\":\"");

        call->is_good |= answer->code >= CODE_NOT_FOUND && answer->code <= CODE_MOVED;
        call->message_count = count_messages((struct reader){ answer->body });
        if (next >= 0)
            link->offsets[answer->opaque] =
                answer->code == CODE_NOT_FOUND && !load->config->push ? 0 : (uint64_t)next;
    }
    if (!call->is_good)
        bench_load_fail(load, answer->header, answer->code);
    bench_load_on_answer(call, true);
}

/* ---- the connection -------------------------------------------------------------------------- */

static void on_open(struct bench_remoting *remoting)
{
    bench_load_on_open(CONTAINER_OF(remoting, struct classic_link, remoting)->connection);
}

static void on_close(struct bench_remoting *remoting, enum status reason)
{
    struct classic_link *link = CONTAINER_OF(remoting, struct classic_link, remoting);
    struct bench_connection *connection = link->connection;

    mem_free(connection->load->options.env->mem, link);
    bench_load_on_closed(connection, reason);
}

static void *link_open(struct bench_connection *connection)
{
    struct bench_load *load = connection->load;
    struct classic_link *link = (struct classic_link *)mem_alloc(
        load->options.env->mem, sizeof(*link) + load->config->inflight * sizeof(link->offsets[0]));

    link->connection = connection;
    link->remoting = (struct bench_remoting){ .env = load->options.env,
        .key = load->signer.key,
        .on_open = on_open,
        .on_answer = on_answer,
        .on_close = on_close };
    bench_remoting_open(&link->remoting, &load->options.address);
    return link;
}

static void link_close(struct bench_connection *connection)
{
    bench_remoting_close(&link_of(connection)->remoting);
}

const struct bench_protocol bench_classic_send = { link_open, start_send, link_close };
const struct bench_protocol bench_classic_pull = { link_open, start_pull, link_close };
