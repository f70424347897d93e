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
#include "compute/gateway/grpc/grpc_answer.h"
#include "compute/gateway/grpc/grpc_gateway.h"
#include "compute/broker/receipt.h"
#include "compute/router/router.h"
#include "net/grpc/grpc_server.h"

#define GATEWAY_OPS_MAX        65536 /* requests at once, over all connections */
/* Groups that are created at once. The node's renewals wait behind them: behind thousands it would
 * be taken for lost. */
#define GATEWAY_CREATIONS_MAX  64
#define GATEWAY_MARGIN_SEND_MS 200   /* an answer leaves this long before the client gives up */
#define GATEWAY_MARGIN_POLL_MS 500

PB(Message);
PB(Resource);
PB(Status);
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;
struct grpc_given;
struct grpc_op;
struct grpc_tenant;
struct telemetry;
struct receive_op;
struct send_repeat;
struct transaction_audience;
struct transaction_checks;
PB(Message);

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

/* What is read of a request's headers: for grpc_call_metadata(). */
enum gateway_header {
    HEADER_AUTHORIZATION,
    HEADER_DATE_TIME,
    HEADER_CLIENT_ID,
    HEADER_LANGUAGE,
    HEADER_VERSION
};

/* Versions in order: 5.1.3 is less than 5.1.4. */
#define CLIENT_VERSION(major, minor, patch)                                                        \
    ((uint32_t)(major) << 16 | (uint32_t)(minor) << 8 | (uint32_t)(patch))

/* One method of the protocol. */
struct grpc_op_rpc {
    const struct ProtobufCMessageDescriptor *request;
    void (*run)(struct grpc_op *op);
    /* The call is over while something is in flight: cut it short. May be NULL. */
    void (*cancel)(struct grpc_op *op);
    /* The node stops: what would wait long is answered now. May be NULL. */
    void (*stop)(struct grpc_op *op);
    /* Last touch: what `state` owns beyond the arena. May be NULL. */
    void (*release)(struct grpc_op *op);
    /* Taken up to three quarters of a limit of the node, not half: some clients never finish a
     * start whose Telemetry was refused, and what is not acknowledged is delivered again. */
    bool is_preferred;
    bool is_admin;       /* of the service Admin: it needs no client id, and makes no group */
    bool takes_no_topic; /* it goes on with NULL, and may call grpc_op_refuse_topic() itself */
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
    char language_text[16], version_text[24]; /* as the client says them, or their beginnings */
    uint64_t begun_ns;
    uint64_t until_ns; /* when it has to be answered */
    bool is_answered;
    /* Gets the first refusal, and refuses with it when it likes. NULL: at once. */
    void (*on_refuse)(struct grpc_op *op, const struct refusal *refusal);
    /* Gives what is answered in place of an answer that is no refusal. May be NULL. */
    const struct ProtobufCMessage *(*reword)(
        struct grpc_op *op, const struct ProtobufCMessage *answer);

    /* private to grpc_op.c */
    struct grpc_tenant *tenant; /* borrowed; NULL: it is not counted */
    size_t tenant_bytes;
    uint64_t answered_bytes;
    uint32_t busy_count; /* callbacks that have to come */
    bool is_confirmed;   /* a negative look-up was */
    struct cluster_view_confirm confirm;
    grpc_op_next on_confirmed;
    struct bytes name; /* looked up */
    grpc_op_topic_next on_topic;
    grpc_op_group_next on_group;
    struct meta_client_call *create;
    struct grpc_op *creator_prev, *creator_next;
    struct grpc_op *prev, *next;
};

struct grpc_gateway {
    struct compute_node *node;  /* borrowed */
    struct env *env;            /* borrowed */
    struct grpc_server *server; /* NULL: closed */
    struct grpc_op *ops;        /* all that live */
    struct grpc_op *spare;
    struct grpc_op *creators; /* wait until their groups may be created */
    uint32_t creating_count;
    uint32_t op_count, op_count_max, spare_count;
    struct grpc_tenant *tenants; /* grpc_op.c's, by instance */
    uint64_t tenant_refused_count;
    uint32_t given_count;     /* answers of which is not known whether they arrived */
    struct send_repeat *repeats; /* send.c's: what C++ clients sent; NULL: nothing yet */
    struct grpc_asker *askers;   /* grpc_ordered.c's: attempt ids; NULL: none yet */
    struct transaction_checks *checks;
    struct transaction_audience *audiences; /* transaction_senders.c's, by instance */
    struct grpc_reflection *reflection;     /* NULL: it was not needed yet */
    struct grpc_health_watch *health_watches;
    uint32_t standard_count; /* open streams of grpc_standard.h */
    struct receipt_signer signer;
    bool is_stopping;
    void (*done)(void *context);
    void *done_context;
    struct env_req done_req;
};

/* NULL: it was deleted meanwhile. */
static inline const struct view_instance *grpc_op_instance(const struct grpc_op *op)
{
    return cluster_view_instance(op->node->view, op->grant.instance);
}

/* ---- grpc_op.c ------------------------------------------------------------------------------- */

/* For struct grpc_method, whose `data` is the rpc. A whole request: authenticates, then runs. */
void grpc_op_on_message(struct grpc_call *call, struct bytes message, void *context);
/* A stream that was opened: authenticates, then runs without a request. */
void grpc_op_on_open(struct grpc_call *call, void *context);
/* Before something is started that will call back. */
void grpc_op_hold(struct grpc_op *op);
/* In its callback. False: nobody waits for an answer; the op may be gone. */
MUST_USE bool grpc_op_resume(struct grpc_op *op);
/* In `cancel` only: something was taken back, its callback will not come. */
void grpc_op_unhold(struct grpc_op *op);
/* `next` runs when the view has all that the leader has now; or all up to `index`. */
void grpc_op_confirm(struct grpc_op *op, grpc_op_next next);
void grpc_op_reach(struct grpc_op *op, uint64_t index, grpc_op_next next);
/* `what`, "topic" or "group", with the name that was looked up last. */
void grpc_op_refuse_missing(struct grpc_op *op, enum client_code code, const char *what);
/* Looks up; what is not there is confirmed at the leader, then refused (a group is made, if the
 * node may). `next` runs only with a row, but see `takes_no_topic`. */
void grpc_op_topic(struct grpc_op *op, struct bytes name, grpc_op_topic_next next);
void grpc_op_refuse_topic(struct grpc_op *op);
void grpc_op_group(struct grpc_op *op, struct bytes name, grpc_op_group_next next);
/* False: its user may not read the topic; the op was refused. */
MUST_USE bool grpc_op_may_read(struct grpc_op *op, const struct view_topic *topic);
/* Frames of a stream, in one go and without an end. False: the call is over, or there is no
 * memory. */
bool grpc_op_send_all(
    struct grpc_op *op, const struct ProtobufCMessage *const *messages, unsigned count);
/* The answer: unary calls. */
void grpc_op_answer(struct grpc_op *op, const struct ProtobufCMessage *message);
void grpc_op_answer_packed(struct grpc_op *op, struct bytes message);
/* An answer that has nothing but its status. */
void grpc_op_answer_ok(struct grpc_op *op);
PB(Status) grpc_op_status(enum client_code code, const char *text); /* borrows the text */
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
struct session *grpc_op_find_session(const struct grpc_op *op); /* of its client; NULL: none */
/* session_touch() of the op's client. NULL: there are too many, and grpc_op_refuse_session()
 * says which. */
struct session *grpc_op_session(struct grpc_op *op);
void grpc_op_refuse_session(struct grpc_op *op);
uint64_t grpc_op_connection_count(const struct grpc_op *op); /* of its instance, at this node */
void grpc_op_drop_spares(struct grpc_gateway *gateway);

/* ---- grpc_gateway.c -------------------------------------------------------------------------- */

/* An op or a delivery was released: a stop may go on. */
void grpc_gateway_step_stop(struct grpc_gateway *gateway);

/* ---- grpc_filter.c --------------------------------------------------------------------------- */

PB(FilterExpression);
/* *out points into the request and the op's arena. */
MUST_USE bool grpc_filter_of(struct grpc_op *op, const PB(FilterExpression) * asked,
    struct filter *out, struct refusal *why);

/* ---- grpc_given.c ---------------------------------------------------------------------------- */

/* Of a push delivery that is about to be answered. */
struct grpc_given *grpc_given_create(struct grpc_op *op, struct receive_op *consume);
/* All messages are in the op's answer, and count as what its client has. */
void grpc_given_sent(struct grpc_op *op);
/* How many messages the client may get in one answer now. */
uint64_t grpc_given_allowance(struct grpc_op *op, struct session *session);
/* The client is done with so many. */
void grpc_given_uncount(struct session *session, uint32_t count);
/* The call is over; last touch. */
void grpc_given_end(struct grpc_given *given, struct grpc_call *call, enum status reason);

/* ---- methods --------------------------------------------------------------------------------- */

extern const struct grpc_op_rpc send_rpc, receive_rpc;
extern const struct grpc_op_rpc grpc_ack_rpc, grpc_ack_invisible_rpc, grpc_ack_dead_rpc;
extern const struct grpc_op_rpc grpc_queue_query_rpc, grpc_queue_get_rpc, grpc_queue_update_rpc;
extern const struct grpc_op_rpc grpc_queue_pull_rpc, grpc_route_rpc, grpc_route_assignment_rpc;
extern const struct grpc_op_rpc grpc_session_telemetry_rpc, grpc_session_heartbeat_rpc;
extern const struct grpc_op_rpc grpc_session_goodbye_rpc;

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
/* The client ended, or so it seems: its parked polls are answered empty. One that lives after all
 * asks again; of one that does not they would take messages that nobody handles. */
void receive_end_polls(struct session *session);
/* A refusal of its credentials. True: it is a receive whose client would ask again at once, and
 * hears it a moment later. */
bool receive_refuse_later(struct grpc_op *op, const char *text);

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

/* The part of a client's settings that operators see. It is made once, when they come. */
struct grpc_members_profile {
    uint8_t *memory;
    struct bytes hostname, subscriptions; /* in `memory`; as of struct group_member */
    size_t subscription_count;
};

PB(Settings);
/* Replaces the profile. Its owner frees `memory`. */
void grpc_members_profile(
    struct grpc_members_profile *profile, struct mem *mem, const PB(Settings) * settings);
/* A consumer's subscriptions count as polls. Members that start together on a backlog would
 * otherwise skip each other's messages. `is_first`: these are the first settings of a stream. */
void grpc_members_subscribe(
    struct grpc_op *op, struct session *session, const PB(Settings) * settings, bool is_first);
/* Of its newest stream; it has one. */
const struct grpc_members_profile *grpc_session_profile(const struct session *session);
/* The op is the first call of that session's client over its connection. */
void grpc_members_note(struct session *session, const struct grpc_op *op);
/* The op's client sends a half message to this topic. It may be asked about the topic's
 * transactions on its streams here. */
void grpc_session_publishes(struct grpc_op *op, struct bytes topic_name);
/* Does it have a stream here that can take checks of transactions now? */
bool grpc_session_takes_checks(const struct session *session);
/* A command on the client's newest Telemetry stream, if it has one that it reads. */
void grpc_session_notify(const struct session *session, const struct ProtobufCMessage *command);
/* All clients of an instance. */
void grpc_session_forget(struct grpc_gateway *gateway, struct instance_id instance);
