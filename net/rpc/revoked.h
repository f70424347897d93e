/* Whose certificates are refused although they are valid: nodes whose row says REMOVED, and the
 * operators in the cluster's row. A certificate is revoked by the uuid in it, so renewed ones are,
 * too. Each node learns it from the rows, and screens its ports with it. Nothing is taken back.
 *
 * Compute nodes that enrol come and go for years, so no list could hold the former ones. For their
 * ids (enrol_uuid_is_marked()) the rule is the other way round: who has no row is not let in. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "net/rpc/rpc_server.h"

/* meta_cluster.revoked is a list of these: a uuid, then u32 the day since 1970 after which none of
 * its certificates is valid any more. */
#define REVOKED_ENTRY_BYTES 20u
#define REVOKED_DAY_MS      86400000u

struct revoked { /* zeroed, with `mem` */
    struct mem *mem;
    /* Of a compute node that has enrolled and has no row. NULL: it is unknown. */
    enum rpc_server_verdict (*judge_rowless)(struct uuid node, void *context);
    /* A metadata node is being refused. May be NULL. */
    void (*on_voter_refused)(struct uuid node, void *context);
    void *context;

    /* private */
    struct revoked_entry *entries;
    uint32_t count;
    uint8_t answer[256];
};

void revoked_deinit(struct revoked *revoked);
/* True: somebody is revoked who was not; call revoked_screen() again. */
bool revoked_on_row(struct revoked *revoked, const struct meta_row *row);
/* Around the rows of a whole state: those that do not come again are gone. The end may be told
 * without a beginning. True: as above. */
void revoked_snapshot_begin(struct revoked *revoked);
bool revoked_snapshot_end(struct revoked *revoked);
/* The server (NULL: none) refuses them from now on, with a meta_answer that says why. `revoked`
 * outlives it. */
void revoked_screen(struct revoked *revoked, struct rpc_server *server);
