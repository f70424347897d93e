/* What the files of the gRPC gateway share. One request of a client is one grpc_op: it is made when
 * the request is whole, says who asks, and lives until its call has ended AND everything that it
 * started has come back. Its memory is its own: work that is in flight may outlive a call whose
 * client went away.
 *
 *   begin -> authenticate (perhaps confirm) -> run -> answer -> (call ends) -> release
 *
 * Every callback of something started comes back through grpc_op_resume(), which says whether there
 * is still somebody to answer. */
#pragma once

#include "base/arena.h"
#include "compute/compute_node.h"
#include "compute/gateway/grpc_answer.h"
#include "compute/gateway/grpc_gateway.h"
#include "compute/router/router.h"
#include "net/grpc_server.h"

/* Names of generated code, short enough to read; usable where a *.pb-c.h was included. */
#define PB(name)            struct Apache__Rocketmq__V2__##name
#define PB_ENUM(name)       APACHE__ROCKETMQ__V2__##name
#define PB_INIT(name)       APACHE__ROCKETMQ__V2__##name##__INIT
#define PB_DESCRIPTOR(name) (&apache__rocketmq__v2__##name##__descriptor)

#define GATEWAY_OPS_MAX        65536 /* requests at once, over all connections */
#define GATEWAY_MARGIN_SEND_MS 200   /* an answer leaves this long before the client gives up */
#define GATEWAY_MARGIN_POLL_MS 500

struct Apache__Rocketmq__V2__Message;
struct Apache__Rocketmq__V2__Resource;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;
struct grpc_op;
struct grpc_tenant;
struct telemetry;
struct send_again;

/* Clients that need an answer of their own; the header x-mq-language of each call says who asks, so
 * that it needs no settings. */
enum client_language {
    CLIENT_ANY,
    CLIENT_CPP,
    CLIENT_DOTNET,
    CLIENT_GO,
    CLIENT_JAVA,
    CLIENT_NODE_JS,
    CLIENT_PYTHON,
    CLIENT_RUST
};

/* Versions in order: 5.1.3 is less than 5.1.4. */
#define CLIENT_VERSION(major, minor, patch)                                                        \
    ((uint32_t)(major) << 16 | (uint32_t)(minor) << 8 | (uint32_t)(patch))

struct grpc_op_rpc {
    const struct ProtobufCMessageDescriptor *request;
    void (*run)(struct grpc_op *op);
    /* The call is over while something is in flight: cut it short. May be NULL. */
    void (*cancel)(struct grpc_op *op);
    /* Last touch: what `state` owns beyond the arena. May be NULL. */
    void (*release)(struct grpc_op *op);
    bool ends_with_time; /* the last frame of its stream says when it was sent */
};

typedef void (*grpc_op_next)(struct grpc_op *op);
typedef void (*grpc_op_topic_next)(struct grpc_op *op, const struct view_topic *topic);
typedef void (*grpc_op_group_next)(struct grpc_op *op, const struct view_group *group);

struct grpc_op {
    struct grpc_gateway *gateway; /* borrowed */
    struct compute_node *node;    /* borrowed */
    struct grpc_call *call;       /* NULL: the call is over */
    const struct grpc_op_rpc *rpc;
    struct arena arena;
    struct bytes message;             /* borrowed from the call, until `request` was made of it */
    struct ProtobufCMessage *request; /* in the arena */
    void *state;                      /* the rpc's own */
    struct grpc_given *given;         /* to be told of the call's end; NULL: nothing */
    struct access_grant grant;
    char client_id[NAME_BYTES_MAX + 1];
    enum client_language language;
    uint32_t version; /* CLIENT_VERSION(); 0: it names none */
    uint64_t begun_ns;
    uint64_t until_ns; /* when it has to be answered */
    bool is_answered;
    bool is_short; /* grpc_op_text() ran out of memory */
    /* Gets the first refusal, and refuses with it when it likes. NULL: at once. */
    void (*on_refuse)(struct grpc_op *op, const struct refusal *refusal);

    /* private to grpc_op.c */
    struct grpc_tenant *tenant; /* borrowed; NULL: it is not counted */
    size_t tenant_bytes;
    uint64_t answered_bytes;
    uint32_t busy_count; /* callbacks that have to come */
    bool is_confirmed;   /* a negative look-up was */
    struct cluster_view_confirm confirm;
    grpc_op_next on_confirmed;
    struct bytes name; /* looked up */
    bool can_be_none;  /* the topic */
    grpc_op_topic_next on_topic;
    grpc_op_group_next on_group;
    struct meta_client_call *create;
    struct grpc_op *prev, *next;
};

struct grpc_gateway {
    struct compute_node *node;  /* borrowed */
    struct env *env;            /* borrowed */
    struct grpc_server *server; /* NULL: closed */
    struct grpc_op *ops;        /* all that live */
    struct grpc_op *spare;
    uint32_t op_count, op_count_max, spare_count;
    struct grpc_tenant *tenants; /* grpc_op.c's, by instance */
    uint64_t tenant_refused_count;
    uint32_t given_count;     /* answers of which is not known whether they arrived */
    struct send_again *again; /* grpc_send.c's: what C++ clients sent; NULL: nothing yet */
    bool is_stopping;
    void (*done)(void *context);
    void *done_context;
    struct env_req done_req;
};

/* ---- grpc_op.c ------------------------------------------------------------------------------- */

/* A whole request. */
void grpc_op_begin(struct grpc_gateway *gateway, struct grpc_call *call, struct bytes message,
    const struct grpc_op_rpc *rpc);
/* A stream that was opened: authenticates, then runs without a request. NULL: refused at once. */
struct grpc_op *grpc_op_open(
    struct grpc_gateway *gateway, struct grpc_call *call, const struct grpc_op_rpc *rpc);
/* Before something is started that will call back. */
void grpc_op_hold(struct grpc_op *op);
/* In its callback. False: nobody waits for an answer; the op may be gone. */
MUST_USE bool grpc_op_resume(struct grpc_op *op);
/* In `cancel` only: something was taken back, its callback will not come. */
void grpc_op_unhold(struct grpc_op *op);
/* Looks up; what is not there is confirmed at the leader, then refused (a group is made, if the
 * node may). `next` runs only with a row. */
void grpc_op_topic(struct grpc_op *op, struct bytes name, grpc_op_topic_next next);
/* The same, but `next` runs with NULL where there is none: grpc_op_refuse_topic() says so. */
void grpc_op_topic_or_none(struct grpc_op *op, struct bytes name, grpc_op_topic_next next);
void grpc_op_refuse_topic(struct grpc_op *op);
void grpc_op_group(struct grpc_op *op, struct bytes name, grpc_op_group_next next);
void grpc_op_refuse_ordered(struct grpc_op *op, const struct view_group *group);
/* One message, without an end: for streams. False: the call is over, or there is no memory. */
bool grpc_op_send(struct grpc_op *op, const struct ProtobufCMessage *message);
/* The same for several: all of them or none. */
bool grpc_op_send_all(
    struct grpc_op *op, const struct ProtobufCMessage *const *messages, unsigned count);
/* The last frame of a server stream: when it was sent. */
void grpc_op_send_time(struct grpc_op *op);
/* The answer: unary calls. */
void grpc_op_answer(struct grpc_op *op, const struct ProtobufCMessage *message);
/* Ends the call in order, for streams that have sent their frames. */
void grpc_op_finish(struct grpc_op *op, enum grpc_code code, const char *text);
/* A status with a sentence as the kind of call wants it, then the end. */
void grpc_op_refuse(struct grpc_op *op, const struct refusal *refusal);
void grpc_op_refuse_with(struct grpc_op *op, enum client_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* What went wrong inside. A node that leaves says so in gRPC's words. */
void grpc_op_fail(struct grpc_op *op, enum status status, enum answer_kind kind);
/* NULL: above its limit; the op was refused. Zeroed. */
void *grpc_op_alloc(struct grpc_op *op, size_t size_bytes);
/* A copy with a NUL behind; "" and is_short when there is no memory. */
char *grpc_op_text(struct grpc_op *op, struct bytes text);
/* Gives the connection to the server, as grpc_server_accept(). */
void grpc_op_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context);
/* session_touch() of the op's client. NULL: there is no space, and grpc_op_refuse_session()
 * says which. */
struct session *grpc_op_session(struct grpc_op *op);
void grpc_op_refuse_session(struct grpc_op *op);
void grpc_op_drop_spares(struct grpc_gateway *gateway);

/* ---- grpc_frame.c ---------------------------------------------------------------------------- */

/* `from` as a client gets it, as a delivery if there is a receipt: what `from` says of it is put
 * in. In the op's arena; NULL and is_short when there is no memory. */
struct Apache__Rocketmq__V2__Message *grpc_frame_message(struct grpc_op *op,
    struct Apache__Rocketmq__V2__Resource *topic, const struct record_message *from,
    const struct receipt *receipt);

/* ---- grpc_place.c ---------------------------------------------------------------------------- */

struct Apache__Rocketmq__V2__MessageQueue;

/* One operation on the shard that has a queue: held while nobody serves it, asked again when
 * nothing happened. */
struct grpc_place {
    struct shard_id shard;
    uint32_t queue; /* of the topic */
    void (*submit)(struct grpc_place *place, const struct router_target *target);
    void (*settle)(struct grpc_place *place, enum status status); /* after it, `op` may be gone */

    /* private */
    struct grpc_op *op;
    struct forward_call call;
    struct compute_wait wait;
    uint32_t attempt_count;
    bool is_waiting, was_elsewhere;
};

/* The queue that a request names, of this topic; false: refused. */
MUST_USE bool grpc_place_find(struct grpc_op *op, const struct view_topic *topic,
    const struct Apache__Rocketmq__V2__MessageQueue *queue, struct grpc_place *place);
void grpc_place_start(struct grpc_op *op, struct grpc_place *place);
/* The operation's outcome: settles, or goes on. */
void grpc_place_outcome(struct grpc_place *place, enum status status);
/* The same once more, a moment later. */
void grpc_place_again(struct grpc_place *place, uint64_t at_ns);
void grpc_place_cancel(
    struct grpc_place *place); /* of a call that is over: what is only held ends */

/* ---- grpc_gateway.c -------------------------------------------------------------------------- */

/* An op or a delivery was released: a stop may go on. */
void grpc_gateway_step_stop(struct grpc_gateway *gateway);

/* ---- grpc_given.c ---------------------------------------------------------------------------- */

struct consume;
struct grpc_given;

/* Of a push delivery that is about to be answered. */
struct grpc_given *grpc_given_create(struct grpc_op *op, struct consume *consume);
/* All messages are in the answer. */
void grpc_given_is_whole(struct grpc_given *given);
/* They were counted as what the client has. */
void grpc_given_is_counted(struct grpc_given *given, const struct session *session);
/* The call is over; last touch. */
void grpc_given_end(struct grpc_given *given, struct grpc_call *call, enum status reason);

/* ---- methods --------------------------------------------------------------------------------- */

void grpc_send_on_message(struct grpc_call *call, struct bytes message, void *context);
void grpc_receive_on_message(struct grpc_call *call, struct bytes message, void *context);
/* The client ended, or so it seems: its parked polls are answered empty. One that lives after all
 * asks again; of one that does not they would take messages that nobody handles. */
void grpc_receive_end_polls(struct session *session);
/* The client is done with so many messages. */
void grpc_receive_settled(struct session *session, uint32_t count);
/* The node stops: parked polls are answered empty. */
/* A refusal of its credentials. True: it is a receive whose client would ask again at once, and
 * hears it a moment later. */
bool grpc_receive_refuse_later(struct grpc_op *op, const char *text);
void grpc_receive_stop(struct grpc_gateway *gateway);
void grpc_ack_on_message(struct grpc_call *call, struct bytes message, void *context);
void grpc_ack_on_invisible(struct grpc_call *call, struct bytes message, void *context);
void grpc_ack_on_dead(struct grpc_call *call, struct bytes message, void *context);
void grpc_offset_on_query(struct grpc_call *call, struct bytes message, void *context);
void grpc_offset_on_get(struct grpc_call *call, struct bytes message, void *context);
void grpc_offset_on_update(struct grpc_call *call, struct bytes message, void *context);
void grpc_pull_on_message(struct grpc_call *call, struct bytes message, void *context);
/* The node stops: parked pulls are answered empty. */
void grpc_pull_stop(struct grpc_gateway *gateway);
/* Is its client told only the address that it asked at, because it would keep any other? */
bool grpc_route_must_last(const struct grpc_op *op);
/* Is its client told the owners of the shards, and known to ask for them again? */
bool grpc_route_is_followed(const struct grpc_op *op);
void grpc_route_on_query(struct grpc_call *call, struct bytes message, void *context);
void grpc_route_on_assignment(struct grpc_call *call, struct bytes message, void *context);
void grpc_session_on_heartbeat(struct grpc_call *call, struct bytes message, void *context);
void grpc_session_on_goodbye(struct grpc_call *call, struct bytes message, void *context);
void grpc_session_on_open(struct grpc_call *call, void *context);
void grpc_session_on_message(struct grpc_call *call, struct bytes message, void *context);
void grpc_session_on_half_close(struct grpc_call *call, void *context);
void grpc_session_stop(struct grpc_gateway *gateway);
/* All clients of an instance. */
void grpc_session_forget(struct grpc_gateway *gateway, struct instance_id instance);

/* grpc_throttled.c: answers a send with TOO_MANY_REQUESTS and the reason. */
void grpc_throttled_refuse(
    struct grpc_op *op, struct topic_id topic, const struct quota_refusal *refusal);
void grpc_throttled_refuse_full(struct grpc_op *op);
