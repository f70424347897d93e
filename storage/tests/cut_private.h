/* The inside of a campaign, for cut_*.c alone. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "storage/tests/cut_model.h"

#define OPS_MAX 6

enum op_kind { OP_APPEND, OP_FENCE, OP_READ };

struct cut_op {
    struct cut_run *run;
    enum op_kind kind;
    struct segment_store_append append;
    struct segment_store_fence fence;
    struct segment_store_read read;
    struct segment_store_repair repair;
    struct storage_append_part parts[MODEL_SHARDS];
    struct storage_append_result results[MODEL_SHARDS];
    struct storage_fence_part fence_part;
    struct storage_fence_result fence_result;
    uint8_t *buffers[MODEL_SHARDS];
    struct cut_op *prev, *next;
};

struct cut_run {
    const struct cut_options *options;
    struct cut_result *result;
    struct model model;
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct segment_store *store;
    struct cut_op *ops;
    struct cut_copies *copies;
    uint32_t op_count;
    uint64_t incarnation;
    bool is_done; /* of what runs now */
    enum status status;
    bool has_rot, rot_in_tail, is_unreadable;
    bool may_refuse; /* the head of a volume that perhaps no other names */
    bool was_closed; /* in order, before the power went */
    bool is_journal_failed;
};

void cut_fail(struct cut_run *run, const char *format, ...) PRINTF_LIKE(2, 3);
bool cut_has_failed(const struct cut_run *run);
uint64_t cut_draw(struct cut_run *run, uint64_t low, uint64_t high);
bool cut_chance(struct cut_run *run, uint32_t in_thousand);
/* Steps until is_done; false: the power went. */
bool cut_wait_done(struct cut_run *run);
struct cut_op *cut_op_new(struct cut_run *run, enum op_kind kind);
void cut_op_free(struct cut_op *op);
void cut_op_append(struct cut_run *run);
void cut_op_fence(struct cut_run *run, struct model_shard *shard);
void cut_op_trim(struct cut_run *run, struct model_shard *shard);
void cut_op_on_read(struct segment_store_read *read);
/* The reopened segment store against the model. */
void cut_check(struct cut_run *run);
/* A drawn bit of a drawn commit, or of a head, while the power is off. */
void cut_rot(struct cut_run *run);
/* cut_copy.c: what metadata says at a boot; one step; the reopened store; a new disk. */
void cut_copy_tell(struct cut_run *run);
void cut_copy_act(struct cut_run *run);
void cut_copy_check(struct cut_run *run);
void cut_copy_free(struct cut_run *run);
