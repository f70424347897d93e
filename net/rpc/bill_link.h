/* A node's reports for the bill: it calls the metadata leader when that has told it to, with what
 * that asked for (net/proto/bill.h). Nothing is kept for a report that fails. */
#pragma once

#include "net/proto/bill.h"
#include "net/rpc/meta_client.h"

struct bill_link {
    struct env *env;          /* in: borrowed, as all below */
    struct meta_client *meta; /* in */
    struct uuid node;         /* in */
    const uint32_t *format;   /* in: the cluster's */
    /* in: adds the node's groups to a report; `asks` are ASK groups */
    void (*fill)(struct bill_link *link, struct reader asks, struct bill_buffer *out);
    void *context;           /* in */
    struct bill_order order; /* out, for fill(); term 0: no leader has spoken, nothing counts */

    /* private */
    struct env_timer timer;
    struct meta_client_call call;
    struct bill_buffer report;
    uint64_t life, number;
    bool is_following, is_stopped;
};

void bill_link_start(struct bill_link *link);
/* A call in flight ends when the client is closed: the link has to live until then. */
void bill_link_stop(struct bill_link *link);
