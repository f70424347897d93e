/* What the files of the gRPC gateway share. A grpc_op is one request of a client: the broker's
 * request (compute/broker/request.h), and its gRPC call.
 *
 *   begin -> authenticate -> admit -> unpack -> run -> answer -> the call ends -> release */
#pragma once

#include "compute/broker/tenant.h"
#include "compute/gateway/grpc/grpc_gateway.h"
#include "net/grpc/grpc_server.h"

/* Short names for generated code. They need a *.pb-c.h, except for pointers to PB(). */
#define PB(name)            struct Apache__Rocketmq__V2__##name
#define PB_ENUM(name)       APACHE__ROCKETMQ__V2__##name
#define PB_INIT(name)       APACHE__ROCKETMQ__V2__##name##__INIT
#define PB_DESCRIPTOR(name) (&apache__rocketmq__v2__##name##__descriptor)
/* The name of a Resource or a Broker, which may be absent. */
#define GRPC_NAME(named) bytes_from_text((named) == NULL ? "" : (named)->name)

#define GATEWAY_MARGIN_SEND_MS 200 /* an answer leaves this long before the client gives up */
#define GATEWAY_MARGIN_POLL_MS 500

PB(Message);
PB(Resource);
PB(Settings);
PB(Status);
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;
struct consume_op;
struct grpc_op;

/* What is read of a request's headers: for grpc_call_metadata(). */
enum gateway_header {
    HEADER_AUTHORIZATION,
    HEADER_DATE_TIME,
    HEADER_CLIENT_ID,
    HEADER_LANGUAGE,
    HEADER_VERSION
};

/* One method of the protocol. */
struct grpc_op_rpc {
    const struct ProtobufCMessageDescriptor *request;
    void (*run)(struct grpc_op *op);
    /* The call is over while something is in flight: cut it short. May be NULL. */
    void (*cancel)(struct request *base);
    /* The node stops: what would wait long is answered now. May be NULL. */
    void (*stop)(struct request *base);
    /* Last touch: what `state` owns beyond the arena. May be NULL. */
    void (*release)(struct grpc_op *op);
    /* The access rules of an open stream may have changed: refuses it if it has lost a right. May
     * be NULL. */
    void (*recheck)(struct grpc_op *op);
    /* Some clients never finish a start whose Telemetry was refused, and what is not acknowledged
     * is delivered again. */
    enum tenant_urgency urgency;
    bool is_admin; /* of the service Admin: it needs no client id, and makes no group */
};

typedef void (*grpc_op_topic_next)(struct grpc_op *op, const struct view_topic *topic);
typedef void (*grpc_op_group_next)(struct grpc_op *op, const struct view_group *group);

struct grpc_op {
    struct request base;
    struct grpc_gateway *gateway; /* borrowed */
    struct grpc_call *call;       /* NULL: the call is over */
    const struct grpc_op_rpc *rpc;
    struct bytes message;             /* borrowed from the call, until `request` was made of it */
    struct ProtobufCMessage *request; /* in the arena */
    struct grpc_given *given;         /* to be told of the call's end; NULL: nothing */
    bool is_answered;
    /* Gets the first refusal, and refuses with it when it likes. NULL: at once. */
    void (*on_refuse)(struct grpc_op *op, const struct refusal *refusal);
    /* Gives what is answered in place of an answer that is no refusal. May be NULL. */
    const struct ProtobufCMessage *(*reword)(
        struct grpc_op *op, const struct ProtobufCMessage *answer);

    /* private to grpc_op.c */
    uint64_t answered_bytes;
    uint64_t output_bytes; /* of these, those that count in compute/quota/output.h */
    grpc_op_topic_next on_topic;
    grpc_op_group_next on_group;
    struct grpc_op *prev, *next;
};

struct grpc_gateway {
    struct grpc_gateway_options options;
    struct broker *broker;      /* borrowed */
    struct env *env;            /* borrowed */
    struct grpc_server *server; /* NULL: closed */
    struct grpc_op *ops;        /* all that live */
    struct grpc_op *spare;
    uint32_t op_count, spare_count;
    uint32_t finishing_count;           /* the ops that are TENANT_FINISHING */
    struct grpc_repeat *repeats;        /* grpc_repeat.c's; NULL: nothing yet */
    struct grpc_asker *askers;          /* grpc_attempt.c's; NULL: none yet */
    struct grpc_reflection *reflection; /* NULL: it was not needed yet */
    struct grpc_health_watch *health_watches;
    uint32_t standard_count; /* open streams of grpc_standard.h */
    bool is_stopping;
    void (*done)(void *context);
    void *done_context;
    struct env_req done_req;
};

static inline struct grpc_op *grpc_op_of(struct request *base)
{
    return CONTAINER_OF(base, struct grpc_op, base);
}

/* ---- grpc_op.c ------------------------------------------------------------------------------- */

/* For struct grpc_method, whose `data` is the rpc. A whole request: authenticates, then runs. */
void grpc_op_on_message(struct grpc_call *call, struct bytes message, void *context);
/* Keeps the op's connection from being closed for another instance until that time. */
void grpc_op_protect(struct grpc_op *op, uint64_t until_ns);
/* For `on_shed` of the server's options. */
void grpc_op_on_shed(void *context, const char *text, bool has_unread_answers);
/* A stream that was opened: authenticates, then runs without a request. */
void grpc_op_on_open(struct grpc_call *call, void *context);
/* request_find_topic() and request_find_group(), with callbacks that take the op. */
void grpc_op_topic(struct grpc_op *op, struct bytes name, grpc_op_topic_next next);
void grpc_op_group(struct grpc_op *op, struct bytes name, grpc_op_group_next next);
/* Frames of a stream, in one go and without an end. False: the call is over, or there is no
 * memory. */
bool grpc_op_send_all(
    struct grpc_op *op, const struct ProtobufCMessage *const *messages, unsigned count);
/* The answer: unary calls. */
void grpc_op_answer(struct grpc_op *op, const struct ProtobufCMessage *message);
void grpc_op_answer_packed(struct grpc_op *op, struct bytes message);
/* An answer that has nothing but its status. */
void grpc_op_answer_ok(struct request *base);
PB(Status) grpc_op_status(enum client_code code, const char *text); /* borrows the text */
/* Ends the call in order, for streams that have sent their frames. */
void grpc_op_finish(struct grpc_op *op, enum grpc_code code, const char *text);
/* A status with a sentence as the kind of call wants it, then the end. */
void grpc_op_refuse(struct grpc_op *op, const struct refusal *refusal);
void grpc_op_drop_spares(struct grpc_gateway *gateway);

/* ---- grpc_gateway.c -------------------------------------------------------------------------- */

/* An op was released: a stop may go on. */
void grpc_gateway_step_stop(struct grpc_gateway *gateway);

/* ---- grpc_repeat.c, grpc_attempt.c ----------------------------------------------------------- */

/* Returns how often the client has sent this id on purpose before. */
uint32_t grpc_repeat_begin(struct grpc_op *op, struct bytes message_id);
void grpc_repeat_succeeded(struct grpc_op *op, struct bytes message_id);
/* Sets the poll's attempt id. Precondition: the op is an ordered receive that names one. */
void grpc_attempt_prepare(struct grpc_op *op, struct consume_op *poll);

/* ---- grpc_given.c ---------------------------------------------------------------------------- */

/* Of a push delivery that is about to be answered. */
struct grpc_given *grpc_given_create(struct grpc_op *op, struct consume_op *consume);
/* All messages are in the op's answer, and count as what its client has. */
void grpc_given_sent(struct grpc_op *op);
/* The call is over; last touch. */
void grpc_given_end(struct grpc_given *given, struct grpc_call *call, enum status reason);

/* ---- methods --------------------------------------------------------------------------------- */

extern const struct grpc_op_rpc grpc_send_rpc, grpc_receive_rpc, grpc_recall_rpc;
extern const struct grpc_op_rpc grpc_transaction_end_rpc, grpc_lite_sync_rpc;
extern const struct grpc_op_rpc grpc_ack_rpc, grpc_ack_invisible_rpc, grpc_ack_dead_rpc;
/* Ends a failed AckMessage with a gRPC error if its client would overlook the result code.
 * Returns true if it has ended the call. */
bool grpc_ack_fail_call(struct grpc_op *op, enum client_code code, const char *text);
extern const struct grpc_op_rpc grpc_queue_query_rpc, grpc_queue_get_rpc, grpc_queue_update_rpc;
extern const struct grpc_op_rpc grpc_queue_pull_rpc, grpc_route_rpc, grpc_route_assignment_rpc;
extern const struct grpc_op_rpc grpc_session_telemetry_rpc, grpc_session_heartbeat_rpc;
extern const struct grpc_op_rpc grpc_session_goodbye_rpc;
/* Its stream is a producer's Telemetry op. */
extern const struct transaction_channel grpc_transaction_channel;

/* ---- grpc_messages.c ------------------------------------------------------------------------- */

/* A status and then each message as a frame, in one go; those of a pull have the same fields. With
 * `receipt` they are deliveries: it has what their receipts have in common. Nothing was sent with
 * TOO_LARGE (for the op's arena) and OVERLOAD (of the connection). */
MUST_USE enum status grpc_messages_send(struct grpc_op *op, PB(Status) * first,
    PB(Resource) * topic, const struct record_message *messages, uint32_t count,
    const struct receipt *receipt);
/* A message without a receipt, and without its topic; in `arena`. NULL: there is no memory. */
PB(Message) * grpc_messages_make(
                  struct grpc_op *op, struct arena *arena, const struct record_message *message);
/* The size of such a message with its topic, and with a receipt unless that is NULL. 0: there is no
 * memory. */
size_t grpc_messages_bytes(struct grpc_op *op, struct arena *arena, PB(Resource) * topic,
    const struct record_message *message, const struct receipt *receipt);
/* The last frame of each answer to a receive, also of a refusal: when it was sent. */
void grpc_messages_send_time(struct grpc_op *op);
/* A refusal of its credentials. True: it is a receive whose client would ask again at once, and
 * hears it a moment later. */
bool grpc_receive_refuse_later(struct grpc_op *op, const char *text);

/* Is its client told only the address that it asked at, because it would keep any other? */
bool grpc_route_must_last(const struct grpc_op *op);
/* Is its client told the owners of the shards, and known to ask for them again? */
bool grpc_route_is_followed(const struct grpc_op *op);
/* For calls that clients make at their access point. Java, Go and Python refresh their routes over
 * that connection, and keep it even if its node falls silent, as in a power cut. They would never
 * hear of the next owners. So the connection is closed as soon as it is idle, and the next refresh
 * finds a node that answers. */
void grpc_route_release_access_point(struct grpc_op *op);
/* The address of a node that clients can be sent to: it is active in that incarnation (0: in any),
 * and is not known to be down or to refuse clients. NULL: there is no such node. */
const char *grpc_route_live(struct grpc_op *op, struct uuid uuid, uint64_t incarnation);

void grpc_session_on_message(struct grpc_call *call, struct bytes message, void *context);
void grpc_session_on_half_close(struct grpc_call *call, void *context);

/* Replaces the profile. Its owner frees `memory`. */
void grpc_members_profile(
    struct session_profile *profile, struct mem *mem, const PB(Settings) * settings);
/* A consumer's subscriptions count as polls. Members that start together on a backlog would
 * otherwise skip each other's messages. `is_first`: these are the first settings of a stream. */
void grpc_members_subscribe(
    struct grpc_op *op, struct session *session, const PB(Settings) * settings, bool is_first);
/* A command on the client's newest Telemetry stream, if it has one that it reads. */
void grpc_session_notify(const struct session *session, const struct ProtobufCMessage *command);
/* All clients of an instance. */
void grpc_session_forget(struct grpc_gateway *gateway, struct instance_id instance);

/* ---- grpc_overload.c ------------------------------------------------------------------------- */

/* Returns true if it has refused the send, because the node is overloaded. */
bool grpc_overload_refuse(struct grpc_gateway *gateway, struct grpc_call *call,
    struct bytes message, const struct tenant *tenant, struct overload_sender *sender);
