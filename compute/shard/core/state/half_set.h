/* Core. The transactions of one queue: those that are open or parked, and how the others ended.
 * Part of the state, written by the fold alone. It belongs to the queue of topic_half() in which
 * their half messages lie; a transaction's number is the first offset that its message had there.
 *
 * The exception is when the owner has heard of senders, and has asked about parked transactions
 * (core_transaction.h). That is in no record and no checkpoint, so each owner learns it anew.
 *
 * An outcome is one bit, kept for the last HALF_OUTCOMES numbers. A transaction that was open for
 * long may be behind these when it ends: the last HALF_LATE_MAX of that kind are kept by number.
 *
 * In a checkpoint, varints: known_from, count, and for each that is open: number (a step) offset
 * position stored_ms check_at_ms check_count tag:u64 message_id; then the bits as a blob, then
 * count (2 x number + is_rolled_back)...
 *
 * A set with parked transactions or over HALF_WHOLE_MAX open ones is written with a count of 0, and
 * in slices. Slice n has the transactions whose number / HALF_SLICE_NUMBERS is n - 1: a count, and
 * for each the same fields, parked_ms, is_known:u8, and if so the sender's client:u64 group:u64.
 * Only such an entry has more of the message id than TRANSACTION_SHORT_ID_BYTES. */
#pragma once

#include "base/mem.h"
#include "net/proto/record.h"
#include "net/proto/transaction.h"

#define HALF_WHOLE_MAX     10000u   /* also the limit of open ones below format 21 */
#define HALF_LIST_MAX      1000000u /* the highest limit of open ones, and of parked ones */
#define HALF_SLICE_NUMBERS 1024u
#define HALF_OUTCOMES      (1u << 18)
#define HALF_LATE_MAX      1024u
#define HALF_ENTRY_BYTES   (64u + TRANSACTION_MESSAGE_ID_BYTES) /* encoded, at most */
#define HALF_SET_BYTES_MAX                                                                         \
    (40u + HALF_WHOLE_MAX * HALF_ENTRY_BYTES + HALF_OUTCOMES / 8u + HALF_LATE_MAX * 10u)

struct half_sender {
    bool is_known;      /* false after a checkpoint was loaded, until the message is read */
    uint64_t client;    /* as the message has it */
    uint64_t group;     /* its classic producer group; 0: it speaks gRPC */
    uint64_t heard_ms;  /* when it last counted as present */
    uint64_t stream_ms; /* when it last could take checks */
    uint64_t again_ms;  /* a parked transaction is not due before, because somebody was asked */
};

struct half {
    uint64_t number;
    uint64_t offset, position; /* where its message lies now */
    uint64_t stored_ms, check_at_ms;
    uint64_t parked_ms; /* 0: it is not parked */
    uint64_t tag;
    struct half_sender sender;
    uint32_t check_count; /* that reached a producer */
    uint8_t id_bytes;
    uint8_t id[TRANSACTION_MESSAGE_ID_BYTES];
};

struct half_list {
    struct half *at; /* by number; borrowed from `memory` */
    uint32_t count;

    /* private */
    uint32_t capacity;
    struct half *memory;
};

struct half_set {
    struct half_list open, parked;
    /* The owner could take reports about senders, without a gap, between these two times. */
    uint64_t listening_ms, listened_ms;

    /* private */
    struct mem *mem;
    struct half_spot *spots; /* some transactions by position; see half_set_lowest() */
    uint32_t spot_first, spot_count;
    uint64_t known_from;  /* records of numbers below it were lost */
    uint8_t *rolled_back; /* bit number % HALF_OUTCOMES; what is behind its end is 0 */
    uint32_t rolled_back_bytes;
    uint64_t *late; /* oldest first */
    uint32_t late_count;
};

enum half_outcome { HALF_FORGOTTEN, HALF_COMMITTED, HALF_ROLLED_BACK };

struct half_set *half_set_create(struct mem *mem);
void half_set_destroy(struct half_set *set, struct mem *mem); /* NULL is fine */

/* Of the open and the parked ones together. The next four return either kind, or NULL. The result
 * is valid until the next change. */
static inline uint32_t half_set_count(const struct half_set *set)
{
    return set->open.count + set->parked.count;
}

/* The open ones come first. Precondition: `index` is below the count. */
static inline struct half *half_set_at(const struct half_set *set, uint32_t index)
{
    return index < set->open.count ? &set->open.at[index]
                                   : &set->parked.at[index - set->open.count];
}

struct half *half_set_find(const struct half_set *set, uint64_t number);
/* Returns the first one whose number is not below `number`. */
struct half *half_set_from(const struct half_set *set, uint64_t number);
/* Returns one whose message lies in the lowest block. */
struct half *half_set_lowest(struct half_set *set);
/* The index of the first one whose number is not below `number`. */
uint32_t half_list_index(const struct half_list *list, uint64_t number);
/* Of one that is not open, below the queue's `next_offset`. */
enum half_outcome half_set_outcome(
    const struct half_set *set, uint64_t number, uint64_t next_offset);

/* The queue's next message is at `offset`, after `expected` was. */
void half_set_advance(struct half_set *set, uint64_t expected, uint64_t offset);
/* Opens transaction `number`, or says where its message lies now. CORRUPT: too many. */
MUST_USE enum status half_set_put(
    struct half_set *set, uint64_t number, const struct record_message *message, uint64_t position);
/* Takes the sender and the whole id from the transaction's message. */
void half_learn(struct half *half, const struct record_message *message, uint64_t heard_ms);
/* Precondition: it is one of the set's open ones. */
void half_set_park(struct half_set *set, struct half *half, uint64_t now_ms);
void half_set_end(
    struct half_set *set, struct mem *mem, uint64_t number, bool is_commit, uint64_t next_offset);
/* Time was set back by so much. */
void half_set_back(struct half_set *set, uint64_t back_ms);

/* Leaves out the parked ones. They have a limit of their own, and must not cause a refusal. */
uint64_t half_set_memory(const struct half_set *set);
size_t half_set_bytes(const struct half_set *set); /* upper bound of the encoded size */
void half_set_encode(struct writer *out, const struct half_set *set);
/* Into an empty one, of a queue with this `next_offset`. */
MUST_USE enum status half_set_decode(
    struct reader *in, struct mem *mem, uint64_t next_offset, struct half_set *set);

/* Returns true if half_set_encode() leaves the transactions to slices. */
bool half_set_is_sliced(const struct half_set *set);

static inline uint64_t half_slice_of(uint64_t number)
{
    return 1 + number / HALF_SLICE_NUMBERS;
}

/* Returns the first slice from `slice` on that has a transaction, or 0. */
uint64_t half_slice_from(const struct half_set *set, uint64_t slice);
size_t half_slice_bytes(const struct half_set *set, uint64_t slice); /* upper bound */
/* Without `has_senders`, equal states have equal bytes. */
void half_slice_encode(
    struct writer *out, const struct half_set *set, uint64_t slice, bool has_senders);
MUST_USE enum status half_slice_decode(
    struct reader *in, uint64_t slice, uint64_t next_offset, struct half_set *set);
