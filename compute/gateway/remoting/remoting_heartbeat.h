/* Reads the JSON of a classic client's heartbeat:
 *
 *   {"clientID":"10.0.0.9@1234","producerDataSet":[{"groupName":"p"}],
 *    "consumerDataSet":[{"groupName":"g","consumeType":"CONSUME_PASSIVELY",
 *      "messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_LAST_OFFSET",
 *      "subscriptionDataSet":[{"topic":"t","subString":"A || B","expressionType":"TAG",
 *                              "subVersion":1795331864034}]}]}
 *
 * C++ clients write the enums as ordinals and `subVersion` as a text, and leave out empty sets. Go
 * clients differ in the case of the model's name, and a .NET client capitalises all names. */
#pragma once

#include "net/json.h"
#include "net/proto/member.h"

#define REMOTING_HEARTBEAT_GROUPS_MAX        1024u /* of consumers, and of producers */
#define REMOTING_HEARTBEAT_SUBSCRIPTIONS_MAX 1024u /* of one consumer */

/* A refused subscription stays in the description, with its reason as an SQL92 expression that
 * cannot be parsed. So its pulls fail instead of using a wrong filter, and tools show why. */
#define REMOTING_HEARTBEAT_REFUSED(reason) BYTES_LITERAL("<refused: " reason ">")

struct remoting_heartbeat_consumer {
    struct bytes group;
    const char *fault;        /* why this consumer cannot join, or NULL */
    const char *refusal;      /* why one of its subscriptions is not served, or NULL */
    struct bytes description; /* encoded as in member.h; empty with a fault */
    uint32_t version_count;
    const int64_t *versions; /* the subVersion of each subscription, in the description's order */
};

struct remoting_heartbeat {
    struct bytes client;
    bool is_partial; /* it leaves out the subscriptions, and expects that the server has them */
    uint32_t producer_count, consumer_count;
    const struct bytes *producers;
    const struct remoting_heartbeat_consumer *consumers;
};

/* Returns NULL, or a sentence that says why the id cannot be used. */
const char *remoting_heartbeat_client_fault(struct bytes client);
/* Reads the expression of one subscription. It points into `json`. Returns NULL, or a sentence that
 * says what is wrong. */
const char *remoting_heartbeat_filter(
    const struct json_value *json, struct member_subscription *out);
/* `out` points into `arena` only. `sender` has the frame's language, version and namespace. Returns
 * INVALID with a sentence in `why`, or OVERLOAD if the arena is full. */
MUST_USE enum status remoting_heartbeat_decode(const struct json_value *json,
    struct member_description sender, struct arena *arena, struct remoting_heartbeat *out,
    const char **why);
