/* The calls about parts of Apache RocketMQ that TideMQ does not have, or that only an operator may
 * use. Those that tools make along the way succeed and do nothing. The others are refused with the
 * command to use instead. */
#include "compute/gateway/remoting/admin/remoting_unserved.h"

#include "compute/gateway/remoting/remoting_op.h"

#define PUT_KEY_CODE 100

/* For the removal of a key or a route, and for cleaning that shards do by themselves. No key is
 * stored, so a put is refused. The exception is a topic's order, which `updateTopic -o true` sends.
 * It asks for a list of queues that failures do not change, and every topic has that. */
void remoting_unserved_ignore(struct remoting_op *op)
{
    if (op->frame.code == PUT_KEY_CODE &&
        !bytes_equal_text(remoting_op_field(op, "namespace"), "ORDER_TOPIC_CONFIG"))
        remoting_op_refuse(op, REMOTING_NOT_SUPPORTED,
            "updateKvConfig: TideMQ's name server keeps no keys and values; store them elsewhere");
    else
        remoting_op_answer_body(op, BYTES_NONE);
}

void remoting_unserved_not_found(struct remoting_op *op)
{
    remoting_op_refuse(
        op, REMOTING_QUERY_NOT_FOUND, "TideMQ's name server keeps no keys and values");
}

static const struct advice {
    int32_t first_code, last_code;
    const char *text;
} advice[] = {
    { 103, 104, "a broker cannot register here; add a node with `tidectl token create`" },
    { 205, 205, "make a topic read-only with `tidectl topic update --permission`" },
    { 318, 319, "there is no separate name server; see `tidectl status`" },
    { 321, 321,
        "there are no consume queues; use `tidectl topic show` and `tidectl message tail`" },
    { 327, 327, "make a topic writable with `tidectl topic update --permission`" },
    { 354, 355, "there is no RocksDB; check the stored data with `tidectl storage scrub`" },
    { 901, 908, "storage nodes replicate the log; see `tidectl shard list`" },
    { 1001, 1013, "there is no controller; see `tidectl meta list`" },
    { 2001, 2004, "limit a group's rate with `tidectl group update --max-receive-tps`" },
    { 3001, 3005, "an operator manages users with `tidectl user`" },
    { 3006, 3010, "an operator manages access rules with `tidectl acl`" },
    { 5001, 5001, "there is one engine for delayed messages; see `tidectl topic show`" },
    { 200056, 200056, "see a group's messages in flight with `tidectl group show`" },
    { 200074, 200079, "see lite topics with `tidectl topic show` and `tidectl group show`" },
};

const char *remoting_unserved_advice(int32_t code)
{
    for (size_t i = 0; i < ARRAY_COUNT(advice); i++) {
        if (code >= advice[i].first_code && code <= advice[i].last_code)
            return advice[i].text;
    }
    return "TideMQ does not serve this request of the classic protocol";
}
