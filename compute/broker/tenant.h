/* Keeps one instance from using up a compute node. The limits are on connections, concurrent
 * requests, their bytes, and clients.
 *
 * Each follows compute/quota/sharing.h. The credentials decide whose request it is, so an
 * unauthenticated request counts for no instance. A connection belongs to the instance of its first
 * authenticated request. */
#pragma once

#include "base/hash.h"
#include "compute/broker/core/overload.h"
#include "compute/broker/request.h"

/* For so long after these events, a connection is not closed for another instance. */
#define TENANT_SENDING_MS 1000u  /* a send */
#define TENANT_HOLDING_MS 90000u /* a lock, a classic delivery, or a half message */

#define TENANT_TEXT_BYTES 256

/* A tenant exists exactly as long as a connection or a request counts for it. */
struct tenant {
    struct instance_id instance;
    struct broker_use used;
    uint32_t creator_count;  /* see request_await_creation() */
    uint64_t searched_ns[2]; /* when it last had no connection to close; by `is_forced` */
    UT_hash_handle hh;
};

enum tenant_verdict { TENANT_ADMITTED, TENANT_TOO_MANY_CONNECTIONS, TENANT_TOO_MANY_REQUESTS };

enum tenant_urgency {
    TENANT_USUAL,
    TENANT_URGENT,    /* clients depend on this request, so the limits are higher */
    TENANT_FINISHING, /* the request also ends other work, and has its own count */
};

/* Returns how many of a gateway's requests count against the same limit as one of this urgency.
 * With one limit for both kinds, an instance's two shares would leave nothing for the others. */
static inline uint32_t tenant_count_like(
    enum tenant_urgency urgency, uint32_t request_count, uint32_t finishing_count)
{
    return urgency == TENANT_FINISHING ? finishing_count : request_count - finishing_count;
}

/* Counts the request, and its connection if that is new. `*owner` is the connection's tenant; it
 * starts as NULL. With any other verdict than TENANT_ADMITTED, the gateway refuses with `why`.
 * Precondition: the request is authenticated, and not counted yet. */
MUST_USE enum tenant_verdict tenant_admit(struct request *request, struct tenant **owner,
    size_t request_bytes, enum tenant_urgency urgency, char why[TENANT_TEXT_BYTES]);
/* Counts more memory for a request. It does nothing if the request is not counted. */
void tenant_add_bytes(struct request *request, size_t size_bytes);
/* These two do nothing if the request or the connection is not counted. */
void tenant_end_request(struct request *request);
void tenant_end_connection(struct broker *broker, struct tenant **owner);
/* Returns 0 if no connection belongs to an instance. */
struct instance_id tenant_with_most_connections(const struct broker *broker);
/* Returns true if the tenant's instance was deleted. `tenant` may be NULL. */
bool tenant_is_deleted(const struct broker *broker, const struct tenant *tenant);

/* Finds or creates the session of the request's client, and marks it as alive. Returns NULL,
 * without a refusal, if there are too many clients. */
struct session *tenant_session(struct request *request);
/* Refuses a request for which tenant_session() has returned NULL. */
void tenant_refuse_session(struct request *request);

/* Writes the error for an instance that has used its share of a limit, and notes the ceiling. */
void tenant_explain(struct request *request, enum ceiling ceiling, const char *setting,
    struct fair_use use, char why[TENANT_TEXT_BYTES]);

#define TENANT_OVERLOAD_TEXT "throttled: this compute node is overloaded; nothing was stored"

/* Returns true if the send that is being read must be refused with TENANT_OVERLOAD_TEXT. It has
 * been counted then. `born_ms` is its birth time by the client's clock, or 0.
 * Precondition: `read_delay` of the env says that the connection is behind. */
bool tenant_is_overloading(struct broker *broker, const struct tenant *tenant,
    struct overload_sender *sender, uint64_t born_ms);
