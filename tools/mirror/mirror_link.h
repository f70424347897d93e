/* Asynchronous calls to the shards of one instance (net/proto/ask.h).
 *
 * A call goes straight to the shard's owner, as the view names it. While there is no owner, or the
 * owner does not answer, the call goes through another compute node, which finds the owner or wakes
 * the instance. A call is sent once; repeating it is the caller's decision. */
#pragma once

#include "net/proto/ask.h"
#include "net/rpc/rpc_client.h"
#include "tools/admin/admin_meta.h"

#define MIRROR_LINK_OPEN_MAX 32u /* calls at one node, which takes 64 from all operators */

struct mirror_link_peer;

struct mirror_call {
    /* in */
    uint16_t verb;
    uint32_t shard;
    struct bytes bytes;   /* borrowed until done */
    struct ask_note note; /* borrowed until done; without a subject the audit gets no record */
    uint64_t deadline_ns;
    bool is_urgent;                         /* it overtakes the calls that wait for their turn */
    void (*done)(struct mirror_call *call); /* never called from inside mirror_link_call() */
    void *context;

    /* out */
    enum status status;  /* the shard's, or why the shard was not reached */
    bool is_answered;    /* the status is the shard's own */
    struct bytes answer; /* valid until done returns */

    /* private */
    struct mirror_link *link;
    struct mirror_link_peer *peer;
    struct rpc_call rpc;
    struct env_timer timer;
    bool is_sent;
    struct mirror_call *prev, *next;
};

struct mirror_link {
    struct admin_meta *meta; /* borrowed; it has a view */
    struct instance_id instance;

    /* private */
    struct mirror_link_peer *peers;
    struct mirror_link_peer *owners[SHARDS_PER_INSTANCE_MAX];
    uint64_t view_index; /* of the view that `peers` and `owners` were taken from */
    uint32_t turn;
};

/* The connections end with the process. */
void mirror_link_init(
    struct mirror_link *link, struct admin_meta *meta, struct instance_id instance);
void mirror_link_call(struct mirror_link *link, struct mirror_call *call);
/* Drops the call; its done() is not called. The shard may still carry it out. */
void mirror_link_cancel(struct mirror_call *call);
/* Returns true if a call that ended with `status` may succeed when it is repeated. */
bool mirror_link_is_transient(const struct mirror_call *call);

/* Finds the address of a compute node that serves. Returns false for any other node. */
bool mirror_link_address(const struct meta_node *node, struct env_address *out);
