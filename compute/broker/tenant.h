/* Keeps one instance from using up a compute node. The limits are on connections, concurrent
 * requests, their bytes, and clients.
 *
 * While the cluster has several instances, an instance that holds half of a limit gets no more of
 * it. The credentials decide whose request it is, so an unauthenticated request counts for no
 * instance. A connection belongs to the instance of its first authenticated request. */
#pragma once

#include "base/hash.h"
#include "compute/broker/request.h"

#define TENANT_TEXT_BYTES 256

/* A tenant exists exactly as long as a connection or a request counts for it. */
struct tenant {
    struct instance_id instance;
    uint64_t connection_count, request_count, request_bytes;
    UT_hash_handle hh;
};

enum tenant_verdict { TENANT_ADMITTED, TENANT_TOO_MANY_CONNECTIONS, TENANT_TOO_MANY_REQUESTS };

/* Counts the request, and its connection if that is new. `*owner` is the connection's tenant; it
 * starts as NULL. A preferred request is admitted up to three quarters of a limit. With any other
 * verdict than TENANT_ADMITTED, the gateway refuses the request with `why`.
 * Precondition: the request is authenticated, and not counted yet. */
MUST_USE enum tenant_verdict tenant_admit(struct request *request, struct tenant **owner,
    size_t request_bytes, bool is_preferred, char why[TENANT_TEXT_BYTES]);
/* These two do nothing if the request or the connection is not counted. */
void tenant_end_request(struct request *request);
void tenant_end_connection(struct broker *broker, struct tenant **owner);
/* Returns true if the tenant's instance was deleted. `tenant` may be NULL. */
bool tenant_is_deleted(const struct broker *broker, const struct tenant *tenant);

/* Finds or creates the session of the request's client, and marks it as alive. Returns NULL,
 * without a refusal, if there are too many clients. */
struct session *tenant_session(struct request *request);
/* Refuses a request for which tenant_session() has returned NULL. */
void tenant_refuse_session(struct request *request);
