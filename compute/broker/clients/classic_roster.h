/* Fetches the members of a classic consumer group from the group's home shard. The roster is
 * complete, whichever nodes the members are connected to. net/proto/member.h has its fields: each
 * member has a client id, a description with its subscriptions, and seats. A seat names a compute
 * node at which the member has a connection, and the client's address there. */
#pragma once

#include "compute/broker/request.h"
#include "net/proto/member.h"

/* The roster lives as long as the request. It is empty if the group has no classic member. */
typedef void (*classic_roster_next)(struct request *request, const struct member_roster *roster);

/* Holds the request, and calls `next` later. Refuses the request instead if the shard does not
 * answer before the request's `until_ns`. It does not use the request's state. A request has one
 * fetch at a time. */
void classic_roster_fetch(struct request *request, struct group_id group, classic_roster_next next);

/* The same with a choice of detail, and with a context for `next`. The query is copied. */
void classic_roster_query(struct request *request, const struct member_query *query,
    void (*next)(struct request *request, const struct member_roster *roster, void *context),
    void *context);
