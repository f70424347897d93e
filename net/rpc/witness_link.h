/* A storage or compute node as a witness (net/proto/witness.h). It reports its mark to every voter,
 * not only to the leader, because the voters need the mark before they elect one. */
#pragma once

#include "net/rpc/meta_client.h"
#include "net/proto/witness.h"

/* There may be many compute nodes, and no voter waits for their reports. */
#define WITNESS_LINK_COMPUTE_MS 1000u
#define WITNESS_LINK_STORAGE_MS 500u

struct witness_link_call {
    struct witness_link *link;
    struct rpc_call rpc;
    uint64_t due_ns;
    uint32_t silent_count; /* ticks since its last answer, so that a pause here counts for little */
    bool is_asking;
};

struct witness_link {
    struct env *env;              /* in */
    struct meta_client *meta;     /* in, borrowed */
    struct witness_report report; /* in; its mark advances with the voters' answers */
    uint32_t period_ms;           /* in: between two reports to one voter */
    /* in, may be NULL: a voter has answered. `standing` is NULL if it runs an earlier version. */
    void (*on_answer)(struct witness_link *link, const struct witness_standing *standing);

    /* private */
    uint64_t led_ns; /* when a leader last vouched; 0: never */
    uint32_t eager_count;
    bool is_stopped;
    struct env_timer timer;
    struct witness_link_call calls[META_CLIENT_PLACES_MAX];
};

void witness_link_start(struct witness_link *link);
/* Calls in flight end when the metadata client is closed: `link` has to live until then. */
void witness_link_stop(struct witness_link *link);
/* True if a leader that lacks nothing has answered in the last seconds. */
bool witness_link_has_leader(const struct witness_link *link);
/* Appends a PROBE_LINK_CUT gauge for each voter that has not answered for seconds. */
void witness_link_put_cuts(const struct witness_link *link, struct writer *out);
