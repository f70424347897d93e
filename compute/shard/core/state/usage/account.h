/* Core. A shard's accounts. Each says that a group subscribes to a topic, how it reads it, and
 * how many messages it has lost in this shard. An account outlives the queues of lite topics, and
 * ends when its group, its topic or the subscription is deleted.
 *
 * A SKIP record adds to an account, and an ACCOUNTS record replaces whole accounts. Each checkpoint
 * repeats all of them right after its BEGIN. In such a record, each account is these varints:
 *
 *   topic group traits bounds, and for each cause: count told last_time */
#pragma once

#include "net/proto/loss.h"
#include "net/proto/record.h"

#define ACCOUNT_BYTES_MAX ((size_t)(4 + 3 * LOSS_CAUSES) * 10)

struct account {
    struct topic_id topic;
    struct group_id group;
    uint64_t traits; /* 0: the group has not read since the cluster got format 21 */
    uint64_t bounds; /* bit n: the count of cause n may be too high */
    struct {
        uint64_t count;
        uint64_t told; /* so many of them are in the cluster's events */
        uint64_t last_ms;
    } by[LOSS_CAUSES];
    uint64_t quiet_until_ms; /* not of the log: no event is recorded before then */
};

/* All zero is an empty table. */
struct accounts {
    struct account *at; /* owned, by topic and group */
    uint32_t count, capacity;
    bool has_losses; /* false: no account has a loss. Not of the log, and neither is the next */
    bool has_untold; /* false: all losses are in the events */
};

void account_deinit_all(struct accounts *accounts, struct mem *mem);
/* Returns the index of the first account that is not before that topic and group. */
uint32_t account_index(
    const struct accounts *accounts, struct topic_id topic, struct group_id group);
/* Returns the account, or NULL. The pointer is valid until the next record. */
struct account *account_find(
    const struct accounts *accounts, struct topic_id topic, struct group_id group);
struct loss_row account_row(const struct account *account, uint64_t now_ms);
void account_encode(struct writer *out, const struct account *account);

/* ---- for the fold ---------------------------------------------------------------------------- */

/* Folds the content of an ACCOUNTS record. Returns INVALID if it is malformed. */
MUST_USE enum status account_fold(struct accounts *accounts, struct mem *mem, struct bytes content);
/* Adds the losses of a SKIP record that was written at `time_ms`. */
void account_add_loss(
    struct accounts *accounts, struct mem *mem, const struct record_skip *skip, uint64_t time_ms);
/* Removes the accounts of that topic and group. 0 stands for any. */
void account_forget(struct accounts *accounts, struct topic_id topic, struct group_id group);
/* The log's time was set back to `time_ms`. */
void account_set_back(struct accounts *accounts, uint64_t time_ms);
uint64_t account_hash(const struct accounts *accounts, uint64_t hash);
