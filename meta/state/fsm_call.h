/* One command being applied: what the fsm_<kind>.c files share. A handler returns a failure of the
 * store, which stops the node, or a refusal, which the command's sender hears. Both end it at once
 * and go up by TRY. It refuses before it writes: nothing is rolled back. */
#pragma once

#include "base/assert.h"
#include "base/bug.h"
#include "meta/state/fsm.h"
#include "meta/state/rules/row_rule.h"

struct fsm_call {
    struct store *store; /* borrowed */
    struct arena *arena; /* borrowed: what handlers read */
    struct mem *mem;
    const struct meta_command *command; /* borrowed */
    uint64_t index;
    uint32_t format; /* the cluster's: see fsm.h */
    const char *bug; /* base/bug.h */

    enum status status; /* of the answer */
    char text[META_TEXT_BYTES_MAX];
    uint8_t *rows; /* encoded */
    size_t rows_bytes;
    size_t rows_capacity_bytes;
    uint32_t row_count;
    bool is_acquire; /* remembered as an epoch, not as rows */
    bool is_read;    /* changes nothing, or nothing when it is repeated: not remembered */
};

/* Returns `status`. The sentence is remembered in the state, so it is part of the format.
 * fsm_text.h can reword it for display. */
MUST_USE enum status fsm_call_refuse(
    struct fsm_call *call, enum status status, const char *format, ...) PRINTF_LIKE(3, 4);
/* The two arguments of "%.*s". */
#define FSM_NAME(name) (int)u64_min((name).size_bytes, NAME_BYTES_MAX), (const char *)(name).base
/* A row by its id, or the topic or group that the command names. Refuses if there is none. */
MUST_USE enum status fsm_call_get(
    struct fsm_call *call, enum meta_table table, uint64_t id, struct meta_row *out);
MUST_USE enum status fsm_call_find(
    struct fsm_call *call, enum meta_table table, struct meta_row *out);
/* Always OK: all is as it was wished already. The row, if there is one, goes into the answer. */
enum status fsm_call_unchanged(struct fsm_call *call, const struct meta_row *row);
void fsm_call_add(struct fsm_call *call, const struct meta_row *row);
/* Writes the row and puts it into the answer, without its secrets. */
MUST_USE enum status fsm_call_put(struct fsm_call *call, const struct meta_row *row);
/* Adds to a counter of the instance. Even adding 0 makes it, and that changes the state's hash. */
MUST_USE enum status fsm_call_count(
    struct fsm_call *call, const char *what, uint64_t instance, uint64_t add, uint64_t *out);
/* One more, or one less, of an instance's topics, groups or users: what clients make has a limit,
 * for every node keeps all of it in memory. Above it: refused. */
#define FSM_USERS_MAX 1024u /* row_rule.h has the other two */
MUST_USE enum status fsm_call_one_more(
    struct fsm_call *call, const char *what, struct instance_id instance, uint32_t limit);
MUST_USE enum status fsm_call_one_less(
    struct fsm_call *call, const char *what, struct instance_id instance);
MUST_USE enum status fsm_call_forget_counts(struct fsm_call *call, struct instance_id instance);
/* " --instance NAME" for a command that a refusal names; "" for `default`, which tidectl takes by
 * itself. `out` has FSM_FLAG_BYTES. */
#define FSM_FLAG_BYTES (16 + NAME_BYTES_MAX)
MUST_USE enum status fsm_call_flag(struct fsm_call *call, struct instance_id instance, char *out);

/* The meta_answer at the end of what is remembered of a command; empty if it has none. */
struct bytes fsm_remembered_payload(struct bytes remembered);

/* Runs a command, and records what it changed in the cluster's life, and who asked for it. */
MUST_USE enum status fsm_events_around(
    struct fsm_call *call, enum status (*run)(struct fsm_call *call));
/* Drops some records of the full ring with this kind of items, and puts their number in *out.
 * If `is_for_send`, it drops only records of sends, provided that the largest instance has one. */
MUST_USE enum status fsm_evict_records(
    struct fsm_call *call, uint64_t kind, bool is_for_send, uint32_t *out);
/* Refuses an operator that is revoked. */
MUST_USE enum status fsm_operator_check(struct fsm_call *call, struct uuid uuid);
/* An operator is here now; an empty name leaves the one that it has. */
MUST_USE enum status fsm_operator_note(struct fsm_call *call, struct uuid uuid, struct bytes name);

/* After each command: the open hour keeps the most of what it made an instance hold. */
MUST_USE enum status fsm_bill_observe(struct fsm_call *call);
/* A deletion has freed so many bytes, and `kept_bytes` still count: the open hour bills the freed
 * ones only up to now. */
MUST_USE enum status fsm_bill_freed(
    struct fsm_call *call, struct instance_id instance, uint64_t freed_bytes, uint64_t kept_bytes);
/* After each command: if it deleted a topic or a group, the instance's row says so. */
MUST_USE enum status fsm_deleted_observe(struct fsm_call *call);

/* Decides whether an instance from before FORMAT_CLIENTS has a spare broker. It has one if its
 * routes name one now, so that no producer's list of queues changes, and in an elastic cluster.
 * The caller stores the row. */
MUST_USE enum status fsm_instance_inherit_spare(
    struct fsm_call *call, struct meta_instance *instance);
/* Does the same for all stored instances. */
MUST_USE enum status fsm_instance_inherit_spares(struct fsm_call *call);

/* fsm_reuse.c. Each row is a topic or a group. This one remembers the name of a deleted row. */
MUST_USE enum status fsm_reuse_remember(struct fsm_call *call, const struct meta_row *row);
/* These two set the row's `reused_ms`. */
void fsm_reuse_mark(const struct fsm_call *call, struct meta_row *row, bool is_reused);
MUST_USE enum status fsm_reuse_detect(
    struct fsm_call *call, const struct meta_instance *instance, struct meta_row *row);
MUST_USE enum status fsm_reuse_forget(struct fsm_call *call, struct instance_id instance);

/* The numbers of topics and groups, see fsm_number.c. These functions never refuse, and the caller
 * stores the row. */
/* Gives a new row the next number, or 0 if none is free. */
MUST_USE enum status fsm_number_give(struct fsm_call *call, struct meta_row *row);
/* Reserves the number of a restored row. Sets it to 0 if it is taken or out of range. */
MUST_USE enum status fsm_number_keep(struct fsm_call *call, struct meta_row *row);
MUST_USE enum status fsm_number_release(struct fsm_call *call, struct meta_row *row);
MUST_USE enum status fsm_number_forget(struct fsm_call *call, struct instance_id instance);
/* Makes the leader look for rows without a number. Writes the cluster's row. */
MUST_USE enum status fsm_number_start_search(struct fsm_call *call);

/* `row`, a copy of the command's, becomes that of a new instance. `history` has
 * CAPACITY_HISTORY_BYTES. */
MUST_USE enum status fsm_instance_new(
    struct fsm_call *call, struct meta_row *row, uint8_t *history);
/* Applies the command's delay levels and pull limit to `instance`, or refuses them. */
MUST_USE enum status fsm_instance_set_classic(
    struct fsm_call *call, struct meta_instance *instance);
/* Creates the topic as TOPIC_CREATE does, with the row's mirror fields. */
MUST_USE enum status fsm_topic_new(struct fsm_call *call, const struct meta_row *wanted);
/* Removes the stored states of the instance's mirrors. */
MUST_USE enum status fsm_mirror_states_remove(struct fsm_call *call, struct instance_id instance);
/* Reads the sealed segment that the command's row names, or refuses. */
MUST_USE enum status fsm_replicas_get_sealed(struct fsm_call *call, struct meta_row *out);
/* Reads the cluster's row. Refuses unless it uploads to a bucket of the command's generation. */
MUST_USE enum status fsm_bucket_check(struct fsm_call *call, struct meta_row *cluster);
/* Refuses while a restore is under way. */
MUST_USE enum status fsm_restore_check_none(struct fsm_call *call);
/* The new account of a restored instance begins behind what its logs brought. */
struct ledger_account;
MUST_USE enum status fsm_restore_cursors(
    struct fsm_call *call, uint64_t instance, struct ledger_account *account);

/* One function for each command: fsm_topic_create() and so on. */
#define META_COMMAND(number, NAME, name, ...)                                                      \
    MUST_USE enum status fsm_##name(struct fsm_call *call);
#include "net/proto/meta_command.def"
#undef META_COMMAND
MUST_USE enum status fsm_shard_acquired(struct fsm_call *call, uint64_t epoch); /* asked again */
/* Refuses unless the storage node is drained and no segment names it. */
MUST_USE enum status fsm_storage_check_empty(struct fsm_call *call, const struct meta_node *node);
/* The caller owns the shard under `epoch` now: reads its row, or refuses. */
MUST_USE enum status fsm_shard_check_owner(
    struct fsm_call *call, struct shard_id id, uint64_t epoch, struct meta_row *out);
