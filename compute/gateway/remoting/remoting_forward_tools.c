/* Calls with which a tool looks into a running consumer. The consumer's response is passed on as
 * bytes, because it is not standard JSON.
 *
 *   307   the state of one consumer
 *   309   one consumer processes one message, outside of its queues
 *   223   the offsets that the members of a group hold in memory; each is asked with call 221 */
#include "base/text.h"
#include "compute/broker/clients/classic_roster.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/remoting_forward.h"

#define STATUS_CODE       221
#define RUNNING_INFO_CODE 307
#define CONSUME_CODE      309
#define AT_ONCE_MAX       32u /* members that are being asked */
#define TABLES_BYTES_MAX  (4u << 20)

struct status_op {
    struct remoting_op *op;
    struct member_roster roster;
    uint32_t next, open_count;
    uint32_t table_count;
    struct writer out;
    enum status failure; /* of the member `failed`; OK: none has failed */
    struct bytes failed;
};

struct status_call {
    struct status_op *all;
    struct bytes client;
};

/* ---- one consumer ---------------------------------------------------------------------------- */

static void refuse_unreached(struct remoting_op *op, struct bytes client, enum status status)
{
    enum remoting_code code = REMOTING_SYSTEM_ERROR;

    if (status == STATUS_NOT_FOUND)
        code = REMOTING_CONSUMER_NOT_ONLINE;
    else if (status == STATUS_TIMEOUT)
        code = REMOTING_CONSUME_TIMEOUT;
    (void)remoting_op_refuse(op, code, "the consumer \"%.*s\" %s", REMOTING_TEXT(client),
        remoting_forward_explain(status));
}

static void on_response(void *context, enum status status, const struct remoting_out *response)
{
    struct remoting_op *op = (struct remoting_op *)context;

    if (!request_resume(&op->base))
        return;
    if (status == STATUS_OK)
        remoting_op_answer(op, response);
    else
        refuse_unreached(op, remoting_op_field(op, "clientId"), status);
}

/* The client answers about the named group only, so the right on that group suffices. */
static void start_request(struct remoting_op *op, int32_t code, struct remoting_out *out)
{
    remoting_out_init(out, code);
    remoting_out_put(out, "consumerGroup", remoting_op_field(op, "consumerGroup"));
    remoting_out_put(out, "clientId", remoting_op_field(op, "clientId"));
}

static void forward(struct remoting_op *op, const struct remoting_out *out)
{
    request_hold(&op->base);
    remoting_forward_call(op, remoting_op_field(op, "clientId"), out, on_response, op);
}

void remoting_forward_running_info(struct remoting_op *op)
{
    struct remoting_out out;

    if (!request_may(&op->base, ACCESS_GET, ACCESS_GROUP, remoting_op_field(op, "consumerGroup")))
        return;
    start_request(op, RUNNING_INFO_CODE, &out);
    remoting_out_put(&out, "jstackEnable",
        bytes_from_text(remoting_frame_bool(&op->frame, "jstackEnable") ? "true" : "false"));
    forward(op, &out);
}

static void on_message(
    struct remoting_op *op, const struct view_topic *topic, const struct record_message *message)
{
    const struct view_instance *instance = remoting_op_instance(op);
    const struct remoting_delivery delivery = remoting_deliver_from(op->origin, topic);
    struct remoting_body body = { 0 };
    struct remoting_out out;

    if (instance == NULL)
        return;
    remoting_deliver_add(op->remoting, &body, &delivery, message, 1);
    start_request(op, CONSUME_CODE, &out);
    remoting_out_put(&out, "msgId", remoting_op_field(op, "msgId"));
    remoting_out_put(&out, "brokerName", bytes_from_text(instance->broker_name));
    remoting_out_put(&out, "topic", delivery.topic_name);
    op->cancel = NULL; /* the read has ended */
    remoting_deliver_to(op, &out, &body, forward);
}

void remoting_forward_consume(struct remoting_op *op)
{
    uint8_t id[(REMOTING_ID_BYTES - 1) / 2] = { 0 };
    struct reader in = { bytes_make(id + 8, 8) };
    uint64_t physical;

    if (!request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, remoting_op_field(op, "consumerGroup")))
        return;
    if (text_parse_hex(remoting_op_field(op, "msgId"), id, sizeof(id)) != STATUS_OK ||
        reader_u64_be(&in, &physical) != STATUS_OK) {
        (void)remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "msgId must be the message's offset id, which has 32 hex digits");
        return;
    }
    remoting_deliver_find(op, (int64_t)physical, ACCESS_SUB, true, on_message);
}

/* ---- the offsets of a group's members -------------------------------------------------------- */

static void put_table(struct status_op *all, struct bytes client, struct bytes table)
{
    char escape[8];

    writer_bytes(&all->out, bytes_from_text(all->table_count++ == 0 ? "\"" : ",\""));
    for (size_t i = 0; i < client.size_bytes; i++) {
        uint8_t byte = client.base[i];

        if (byte >= ' ' && byte != '"' && byte != '\\') {
            writer_u8(&all->out, byte);
            continue;
        }
        (void)text_format(escape, sizeof(escape), "\\u%04x", byte);
        writer_bytes(&all->out, bytes_from_text(escape));
    }
    writer_bytes(&all->out, bytes_from_text("\":"));
    writer_bytes(&all->out, table);
}

static void status_finish(struct status_op *all)
{
    struct remoting_op *op = all->op;

    writer_bytes(&all->out, bytes_from_text("},\"messageQueueTable\":{}}"));
    if (all->failure != STATUS_OK)
        refuse_unreached(op, all->failed, all->failure);
    else if (all->out.failed)
        (void)remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the offsets of all members are longer than %u MiB: ask for one client",
            TABLES_BYTES_MAX >> 20);
    else if (all->table_count == 0)
        (void)remoting_op_refuse(op, REMOTING_CONSUMER_NOT_ONLINE,
            "no such consumer of group \"%.*s\" is connected and reports its offsets",
            REMOTING_TEXT(remoting_op_field(op, "group")));
    else
        remoting_op_answer_body(op, writer_slice(&all->out));
}

static void status_step(struct status_op *all);

/* A member that has just left, or whose library does not know the call, is left out. */
static void status_on_response(
    void *context, enum status status, const struct remoting_out *response)
{
    const struct status_call *call = (const struct status_call *)context;
    struct status_op *all = call->all;
    struct bytes table;

    if (!request_resume(&all->op->base))
        return;
    all->open_count--;
    if (status == STATUS_OK && response->code == REMOTING_SUCCESS &&
        remoting_forward_offset_table(response->body, &table))
        put_table(all, call->client, table);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND) {
        all->failure = status;
        all->failed = call->client;
    }
    status_step(all);
}

static void status_step(struct status_op *all)
{
    struct remoting_op *op = all->op;
    struct status_call *calls = (struct status_call *)op->context;
    struct bytes wanted = remoting_op_field(op, "clientAddr");
    struct remoting_out out;

    remoting_out_init(&out, STATUS_CODE);
    remoting_out_put(&out, "topic", remoting_op_field(op, "topic"));
    remoting_out_put(&out, "group", remoting_op_field(op, "group"));
    while (all->next < all->roster.count && all->open_count < AT_ONCE_MAX &&
           all->failure == STATUS_OK) {
        struct status_call *call = &calls[all->next];

        *call = (struct status_call){ all, all->roster.members[all->next++].client };
        if (wanted.size_bytes > 0 && !bytes_equal(wanted, call->client))
            continue;
        all->open_count++;
        request_hold(&op->base);
        remoting_forward_call(op, call->client, &out, status_on_response, call);
    }
    if (all->open_count == 0)
        status_finish(all);
}

static void status_on_roster(struct request *request, const struct member_roster *roster)
{
    struct remoting_op *op = remoting_op_of(request);
    struct status_op *all = (struct status_op *)request_alloc(request, sizeof(*all));

    if (all == NULL)
        return;
    void *text = request_alloc(request, TABLES_BYTES_MAX);
    if (text == NULL)
        return;
    void *calls = request_alloc(request, (roster->count + 1) * sizeof(struct status_call));
    if (calls == NULL)
        return;
    op->context = calls;
    all->op = op;
    all->roster = *roster;
    all->out = writer_make(text, TABLES_BYTES_MAX);
    writer_bytes(&all->out, bytes_from_text("{\"consumerTable\":{"));
    status_step(all);
}

static void status_on_group(struct request *request, const struct view_group *group)
{
    classic_roster_fetch(request, group->id, status_on_roster);
}

void remoting_forward_status(struct remoting_op *op)
{
    struct bytes group = remoting_op_field(op, "group");

    if (request_may(&op->base, ACCESS_GET, ACCESS_GROUP, group))
        request_find_group(&op->base, group, status_on_group);
}
