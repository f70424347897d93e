/* One request of a client, in any protocol. A gateway embeds it in its own struct.
 *
 * Work that a request has started can outlive the client's call. So code that expects a callback
 * first holds the request, and resumes it in the callback. The gateway releases a request when it
 * is abandoned and has no holds left.
 *
 * A function that takes a request and returns false or NULL has refused the request already. The
 * caller just returns. */
#pragma once

#include "base/arena.h"
#include "base/assert.h"
#include "compute/broker/access.h"
#include "compute/broker/broker.h"
#include "compute/broker/clients/sdk.h"
#include "compute/broker/refusal.h"
#include "compute/broker/clients/session.h"

struct request;

typedef void (*request_next)(struct request *request);
typedef void (*request_topic_next)(struct request *request, const struct view_topic *topic);
typedef void (*request_group_next)(struct request *request, const struct view_group *group);

/* The calls from the broker back into a gateway. */
struct request_protocol {
    /* Answers the client with an error. */
    void (*refuse)(struct request *request, const struct refusal *refusal);
    /* Tells the client that this node is leaving, and that another node can serve the request. */
    void (*redirect)(struct request *request);
    /* The request is abandoned, and its last hold has ended. */
    void (*release)(struct request *request);
    /* The session's client has used this request's connection for the first time. */
    void (*attach)(struct request *request, struct session *session);
};

struct request {
    /* The gateway sets these. */
    struct broker *broker;
    const struct request_protocol *protocol;
    struct arena arena;
    struct access_grant grant;
    char client_id[NAME_BYTES_MAX + 1];
    struct sdk sdk;
    uint64_t connection; /* a number that no other connection of this node has */
    uint64_t begun_ns;
    uint64_t waited_ns;    /* before it was read, because the node is saturated */
    uint64_t until_ns;     /* the answer is due by then */
    bool has_deadline;     /* false: the client waits beyond `until_ns` */
    bool may_create_group; /* if the setting auto-create-group allows it */
    bool is_abandoned;     /* the call has ended, so no answer can be sent */

    void *state;       /* belongs to the operation that serves the request */
    bool is_confirmed; /* the view has caught up with the leader since the last successful lookup */
    /* Set it before a refusal whose code does not say enough. It is an enum ceiling. */
    uint8_t ceiling;

    /* private to tenant.c */
    bool is_finishing;
    struct tenant *tenant;
    size_t tenant_bytes;

    /* private to request.c and request_group.c */
    uint32_t hold_count;
    struct cluster_view_confirm confirm;
    request_next on_confirmed;
    struct bytes name; /* of the current lookup */
    bool is_topic_optional, is_strictly_confirmed;
    request_topic_next on_topic;
    request_group_next on_group;
    struct meta_client_call *create;
    struct request *creator_prev, *creator_next;
};

/* Returns what is left of a long poll's time. The client counts from its own send, so a poll that
 * took all of its time after a wait at a saturated node would end after the client's timeout. */
static inline uint64_t request_poll_ns(const struct request *request, uint64_t wanted_ns)
{
    return wanted_ns - u64_min(request->waited_ns, wanted_ns);
}

/* ---- lifetime -------------------------------------------------------------------------------- */

static inline void request_hold(struct request *request)
{
    request->hold_count++;
}

static inline bool request_is_held(const struct request *request)
{
    return request->hold_count > 0;
}

/* Ends a hold. Returns false if the request is abandoned; it may have been freed then. */
static inline MUST_USE bool request_resume(struct request *request)
{
    ASSERT(request->hold_count > 0);
    request->hold_count--;
    if (!request->is_abandoned)
        return true;
    if (request->hold_count == 0)
        request->protocol->release(request);
    return false;
}

/* Ends a hold whose callback was cancelled. Precondition: the gateway is cancelling the abandoned
 * request, and releases it afterwards. */
static inline void request_unhold(struct request *request)
{
    ASSERT(request->hold_count > 0);
    ASSERT(request->is_abandoned);
    request->hold_count--;
}

/* ---- errors and memory ----------------------------------------------------------------------- */

static inline void request_refuse(struct request *request, const struct refusal *refusal)
{
    request->protocol->refuse(request, refusal);
}

/* A gateway calls this for each refusal, so that health can report the cluster's ceilings. */
void request_count_refusal(struct request *request, enum client_code code, const char *text);
/* Always returns false, so that a check can end with `return request_refuse_with(...)`. */
bool request_refuse_with(struct request *request, enum client_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Refuses the request because of an internal status. Precondition: `status` is not STATUS_OK. */
void request_fail(struct request *request, enum status status, enum answer_kind kind);
/* Returns zeroed memory that lives as long as the request. */
void *request_alloc(struct request *request, size_t size_bytes);
/* Returns true if the cluster has finalized `format`. `feature` is a plural for the error text. */
MUST_USE bool request_has_format(struct request *request, uint32_t format, const char *feature);

/* ---- lookups ------------------------------------------------------------------------------------
 * This node's view of the metadata can be stale. So a lookup that finds nothing catches up with the
 * leader and looks again before it refuses the request. `next` may run inside the call. `name` must
 * stay valid until then. A request has one lookup at a time. */

/* Runs `next` when the view has everything that the leader has now. */
void request_confirm(struct request *request, request_next next);
/* Runs `next` when the view has reached that index of the metadata log. */
void request_reach(struct request *request, uint64_t index, request_next next);
void request_find_topic(struct request *request, struct bytes name, request_topic_next next);
/* The same, but a missing topic is passed to `next` as NULL. */
void request_find_optional_topic(
    struct request *request, struct bytes name, request_topic_next next);
/* For the `next` of a topic's lookup that misses what another node gave the client, such as a queue
 * or the topic of a receipt. That node may be ahead, so no cached answer of the leader counts.
 * Returns true if `next` will run again with a current view, which happens once for a request. */
bool request_confirm_strictly(struct request *request);
/* Makes the layout live as long as the request. */
MUST_USE bool request_keep_layout(struct request *request, struct layout *layout);
/* Creates a missing group, if the request may. */
void request_find_group(struct request *request, struct bytes name, request_group_next next);
/* Holds the request in a list of those that wait to create a group or a topic. */
void request_await_creation(struct request *request, struct request **list);
/* Removes and returns the first request of that list, which is still held. */
struct request *request_next_creator(struct request **list);
/* Refuses the request because its last lookup found nothing. `what` is "topic" or "group". */
void request_refuse_missing(struct request *request, enum client_code code, const char *what);
MUST_USE bool request_may_read(struct request *request, const struct view_topic *topic);

/* ---- rights -------------------------------------------------------------------------------------
 * `actions` are bits of enum access_action, and any one of them suffices. "%RETRY%g" and "%DLQ%g"
 * follow the rules of group g. The topic's own read and write permission is not checked here. */

/* Does not refuse. It is for lists, and for a check after a wait. */
static inline bool request_is_allowed(const struct request *request, unsigned actions,
    enum access_resource resource, struct bytes name)
{
    return access_allows(request->broker->access, &request->grant, actions, resource, name);
}

/* Refuses with CODE_FORBIDDEN, and names the missing right. */
MUST_USE bool request_may(
    struct request *request, unsigned actions, enum access_resource resource, struct bytes name);

/* A consumer needs `sub` on both. */
static inline MUST_USE bool request_may_consume(
    struct request *request, struct bytes topic, struct bytes group)
{
    return request_may(request, ACCESS_SUB, ACCESS_TOPIC, topic) &&
           request_may(request, ACCESS_SUB, ACCESS_GROUP, group);
}

/* Returns the user that the request acts as, or NULL. */
static inline const struct view_user *request_user(const struct request *request)
{
    return access_user(request->broker->access, &request->grant);
}

/* Returns NULL, without a refusal, if the instance was deleted meanwhile. */
static inline const struct view_instance *request_instance(const struct request *request)
{
    return cluster_view_instance(request->broker->view, request->grant.instance);
}

/* Returns NULL, without a refusal, if the client has no session at this node. */
static inline struct session *request_find_session(const struct request *request)
{
    return session_find(
        request->broker->sessions, request->grant.instance, bytes_from_text(request->client_id));
}
