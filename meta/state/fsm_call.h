/* One command being applied: what the fsm_<kind>.c files share. Handlers answer a store failure as
 * their status; what the command's sender hears is said with the functions here. */
#pragma once

#include "base/assert.h"
#include "base/bug.h"
#include "meta/state/fsm.h"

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
    size_t rows_space_bytes;
    uint32_t row_count;
    bool is_acquire; /* remembered as an epoch, not as rows */
    bool is_read;    /* changes nothing: not remembered */
};

/* Always OK, so that a handler can return it: the refusal is an answer. */
enum status fsm_call_refuse(struct fsm_call *call, enum status status, const char *format, ...)
    PRINTF_LIKE(3, 4);
void fsm_call_say(struct fsm_call *call, const char *text);
void fsm_call_add(struct fsm_call *call, const struct meta_row *row);
/* Writes the row and puts it into the answer. */
MUST_USE enum status fsm_call_put(struct fsm_call *call, const struct meta_row *row);
/* One more, or one less, of an instance's topics, groups or users: what clients make has a limit,
 * for every node keeps all of it in memory. *has_space false: refused, nothing was counted. */
#define FSM_TOPICS_MAX 16384u
#define FSM_GROUPS_MAX 16384u
#define FSM_USERS_MAX  1024u
MUST_USE enum status fsm_call_one_more(struct fsm_call *call, const char *what,
    struct instance_id instance, uint32_t limit, bool *has_space);
MUST_USE enum status fsm_call_one_less(
    struct fsm_call *call, const char *what, struct instance_id instance);
MUST_USE enum status fsm_call_forget_counts(struct fsm_call *call, struct instance_id instance);
/* The segment is sealed at its length: what was given up behind it is over. */
void fsm_shard_accept_seal(struct meta_segment *segment);
int fsm_call_name(struct bytes name); /* for "%.*s": the length */
/* " --instance NAME" for a command that a refusal names; "" for `default`, which tidectl takes by
 * itself. `out` has FSM_FLAG_BYTES. */
#define FSM_FLAG_BYTES (16 + NAME_BYTES_MAX)
MUST_USE enum status fsm_call_flag(struct fsm_call *call, struct instance_id instance, char *out);

/* After each command: the open hour keeps the most of what it made an instance hold. */
MUST_USE enum status fsm_bill_observe(struct fsm_call *call);

/* One function for each command: fsm_topic_create() and so on. */
#define META_COMMAND(number, NAME, name, ...)                                                      \
    MUST_USE enum status fsm_##name(struct fsm_call *call);
#include "net/proto/meta_command.def"
#undef META_COMMAND
MUST_USE enum status fsm_shard_acquired(struct fsm_call *call, uint64_t epoch); /* asked again */
/* The caller owns the shard under `epoch` now: reads its row, or refuses (status of the answer). */
MUST_USE enum status fsm_shard_check_owner(
    struct fsm_call *call, struct shard_id id, uint64_t epoch, struct meta_row *out);
