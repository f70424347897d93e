/* Follows each upload of a run, and checks these invariants:
 *
 *  - A replica drops blocks only for an upload that the metadata has committed.
 *  - A segment stays on the disks for keep-local, also when it moves, unless space is short.
 *  - A replica drops all blocks of a segment, or none.
 *  - No waiting timer or open transaction is in a released segment.
 *  - An object is deleted only a grace period after its upload was condemned.
 *  - A condemned upload is never needed again. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"
#include "storage/cold/core/cold_layout.h"
#include "storage/s3/tests/sim_bucket.h"

#define SIM_COLD_UPLOADS_MAX 8192u
#define SIM_COLD_GRACE_MS    2000u

struct sim_cold_figures {
    uint64_t begun, committed, contested, dropped, deleted; /* uploads */
    uint64_t repaired, put_back;                            /* damaged objects */
    uint64_t detaches, points;
};

struct sim_cold_upload {
    struct upload_name name;
    const struct sim_node *uploader;
    uint64_t condemned_ms;
    bool is_pending; /* all its objects were written, and it may be committed */
    bool is_committed, is_dropped, is_deleted;
    bool is_uncertain; /* a voter went down, and may have committed it unseen */
};

struct sim_cold_ledger {
    struct sim_operator *op;
    struct sim_cold_upload uploads[SIM_COLD_UPLOADS_MAX];
    uint32_t count;
    uint64_t applied[SIM_NODES_OF_CLUSTER]; /* each voter's index at the last look; 0: down */
    uint64_t look_ms;                       /* when the other nodes are checked next */
    bool has_bucket;                        /* in the state that a voter has applied last */
    bool has_drops;                         /* at the last look */
    /* Each storage node's keep-local, and since when it has served with that and enough space. */
    uint64_t keep_local_ms[SIM_NODES_OF_CLUSTER], steady_ms[SIM_NODES_OF_CLUSTER];
    struct sim_cold_figures figures;
    char wrong[240]; /* the first violation */
};

/* Keeps the first failure, and returns it. */
PRINTF_LIKE(2, 3)
const char *sim_cold_ledger_fail(struct sim_cold_ledger *ledger, const char *format, ...);
void sim_cold_ledger_on_object(struct sim_cold_ledger *ledger, const struct env *env,
    enum sim_bucket_event event, const struct cold_key *key);
void sim_cold_ledger_look(struct sim_cold_ledger *ledger);
/* Precondition: the operator's rows are current. */
void sim_cold_ledger_judge(struct sim_cold_ledger *ledger);
/* Returns NULL unless the operator's rows have a segment with this upload. */
const struct meta_segment *sim_cold_ledger_row(const struct sim_cold_ledger *ledger, uint64_t id);
bool sim_cold_ledger_is_deleted(struct sim_cold_ledger *ledger, uint64_t id);
/* Returns NULL unless this is a storage node that serves. */
struct segment_store *sim_cold_ledger_store(const struct sim_node *node);

void sim_cold_ledger_add(struct sim_cold_figures *sum, const struct sim_cold_figures *one);
void sim_cold_ledger_print(const struct sim_cold_figures *figures, FILE *out);
