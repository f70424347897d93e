/* Follows the rows of a growing instance, and checks them and the history:
 *
 *   - A shard keeps its id, and a queue keeps its shard. No queue is removed.
 *   - Only its queue's shard stores and delivers a message, whichever layout its gateway had.
 *   - A lite topic stays in one shard.
 *   - A closed queue gets no message until the setting growth-wait has passed.
 *   - Without consent, classic producers get only the queues that the operator has asked for.
 *   - No shard is added before the upgrade is finalized.
 *
 * The usual checks cover the rest: the order of message groups (C7), skipped messages (C3), copied
 * messages (C9), and the members of classic groups. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_grow_figures {
    uint64_t shard_count, queue_count; /* that were added */
    uint64_t doubled_count, opened_count;
    uint64_t killed_count;  /* leaders, while queues were closed */
    uint64_t message_count; /* deliveries and classic sends in added shards */
};

struct sim_grow_topic {
    struct meta_topic row; /* the last one; its `struct bytes` are not valid */
    uint8_t shards[QUEUES_MAX];
    uint64_t closed_until_us[QUEUES_MAX]; /* at least, in the history's time */
    /* The operator sets these two before it sends its command. */
    uint32_t asked_count;
    bool has_consent;
};

struct sim_grow_model {
    struct sim_operator *op; /* borrowed */
    uint64_t wait_ms;
    uint32_t initial_shard_count;
    bool may_grow, has_consent; /* the operator has begun to finalize, and to set auto-queues */
    bool is_consent_stored;
    uint64_t shard_ids[SIM_SHARDS_MAX]; /* by number */
    struct sim_grow_topic topics[SIM_TOPICS_MAX];
    struct sim_grow_figures figures;
    char why[200];
};

void sim_grow_model_init(struct sim_grow_model *model, struct sim_operator *op);
void sim_grow_model_on_row(struct sim_grow_model *model, const struct meta_row *row);
/* Returns the most queues that classic producers may have been offered so far. */
uint32_t sim_grow_model_classic_max(const struct sim_grow_model *model, uint32_t topic);
/* Returns true if no topic waits for an opening that it is owed. */
bool sim_grow_model_is_open(const struct sim_grow_model *model);
/* Returns NULL, or the first thing that was wrong. `model` may be NULL. */
const char *sim_grow_model_judge(
    struct sim_grow_model *model, struct history *history, struct sim_grow_figures *out);

void sim_grow_model_add(struct sim_grow_figures *sum, const struct sim_grow_figures *part);
void sim_grow_model_print(const struct sim_grow_figures *figures, FILE *out);
