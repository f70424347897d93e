/* What clients asked and heard, and what was found on disk at the end: one event per operation that
 * ended, in memory or as JSON lines. The simulator and the runs of real processes write it, the
 * checkers judge it.
 *
 * A line is one object; what does not apply is left out. Times are microseconds of one clock that
 * all clients share.
 *
 *   f        send got receive ack hide dead stored given group recall reset commit position lag
 *            half half_commit half_rollback check search resend listen
 *   o        ok, fail (the answer says: no effect), info (anything else: it may have happened)
 *   p        the logical client           t0 t1   invoked, completed
 *   topic group value hash shard queue offset epoch attempt told code
 *   ms       got: invisible time; hide: until when it is hidden from t0 on; group: none
 *   due      send: when it is to be delivered      stored   got: when the broker says it became due
 *   key      got: its message group, as a number; none: it has none
 *   asked    got, given: the receive's attempt id, as a number
 *   ordered  group: true for a FIFO group. A client's dead-letter call is `dead`, written as an ack
 *   skips    got, group: bit n is set if it does not want values whose rest by 8 is n
 *   rank     got: its priority + 1       lite     got: true if it is of a lite topic
 *   renewed  got: true where the broker renews that time for as long as the client works
 *
 * half: as send, of a transaction; its first check is due after `ms`, further ones after `every`,
 * and after `max` it is rolled back. half_commit, half_rollback: one try to end it, with topic,
 * value and hash. check: a producer was asked about it, at t0. In both, `key` is the producer's
 * client id as a number, if that is known. listen: client `key` could take checks from t0 to t1. It
 * is written only where its node is known to have reached the shards' owners all that time.
 *
 * send: one message and one try; a value that is tried again has a line per try. got: one delivered
 * message; attempt, shard, queue, offset and epoch as the receipt says, `told` as the message says.
 * receive: one that ended as info (what it took is not known). stored: one message on one replica's
 * disk after the end. given: one delivery of one message as a replica's log has it. group: a group
 * that consumed the topic; drained: until nothing was left, which was at t1 (none: at the end);
 * max: attempts before a message goes to "%DLQ%<group>". recall: of a value.
 *
 * Of a group in one queue. reset, commit: it is put at `offset`, by an operator or a client; an
 * uncertain reset may have none. position: its committed offset was read. lag: the same, with the
 * queue's `end`, and `lag` and `inflight` in messages.
 *
 * resend: an operator's order to give the dead letter at `topic`, `queue` and `offset` to `group`
 * again. The copy comes from a queue of 4096 or above, whose number each shard may use.
 *
 * poll: a receive that was answered, with its filter as `skips`. A history need not have any. If a
 * group has some, it owes only the values that a live filter wanted. group with t0: it was ordered
 * from then on.
 *
 * search: one for a value, by its id or key; ok: to the end of all logs; told: how often it was
 * found; ms: how long messages are kept at least, none: for ever. */
#pragma once

#include <stdio.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

enum history_kind {
    HISTORY_SEND = 1,
    HISTORY_GOT,
    HISTORY_RECEIVE,
    HISTORY_ACK,
    HISTORY_HIDE,
    HISTORY_DEAD,
    HISTORY_STORED,
    HISTORY_GROUP,
    HISTORY_GIVEN,
    HISTORY_RECALL,
    HISTORY_RESET,
    HISTORY_COMMIT,
    HISTORY_POSITION,
    HISTORY_LAG,
    HISTORY_HALF,
    HISTORY_HALF_COMMIT,
    HISTORY_HALF_ROLLBACK,
    HISTORY_CHECK,
    HISTORY_SEARCH,
    HISTORY_RESEND,
    HISTORY_LISTEN,
    HISTORY_POLL,
};

#define HISTORY_LABELS   8u
#define HISTORY_SLACK_US 50000u

enum history_outcome { HISTORY_OK, HISTORY_FAIL, HISTORY_INFO };

#define HISTORY_NO_OFFSET UINT64_MAX
#define HISTORY_NO_QUEUE  UINT32_MAX

struct history_event {
    uint8_t kind, outcome;
    bool is_drained;  /* GROUP */
    bool is_ordered;  /* GROUP */
    bool is_renewed;  /* GOT */
    bool is_lite;     /* GOT */
    uint32_t process; /* STORED, GIVEN: replica */
    uint32_t topic, group;
    uint32_t queue; /* of the topic; SEND: often unknown, HISTORY_NO_QUEUE */
    uint32_t attempt, told;
    uint32_t skips, rank; /* GOT; skips also of GROUP */
    uint32_t max;         /* GROUP; 0: none */
    uint32_t code;
    uint64_t invoked_us, completed_us;
    uint64_t value, hash;
    uint64_t key, asked;           /* 0: none */
    uint64_t shard, offset, epoch; /* epoch 0: unknown */
    uint64_t hidden_ms;
    uint64_t due_us, stored_us;  /* SEND, GOT; 0: none */
    uint64_t end, lag, inflight; /* LAG */
    uint64_t interval_ms;        /* HALF */
};

struct history {
    struct mem *mem; /* borrowed */
    struct history_event *events;
    size_t count, capacity;
    char **names; /* of topics and groups; 0 is "" */
    uint32_t name_count, name_capacity;
    uint64_t slack_us; /* of C6: how much a deadline may be early; 50 ms */
    uint64_t late_us;  /* of C11: how late a message may become due; 0: it is not judged */
    uint64_t
        overdue_us; /* of C11: a message that is seen so late may be out of order; 0: all may */
    /* Of C14: in this period every shard served, and every node reached it. Zeroed: not known. */
    uint64_t calm_from_us, calm_until_us;
    uint64_t retention_us; /* of C12; 0: no message expires */
    bool is_log_trimmed; /* what expired is gone from the log: an attempt nobody saw has no proof */
    bool keeps_parked;   /* no transaction is rolled back or expires after its last check */
};

void history_init(struct history *history, struct mem *mem);
void history_deinit(struct history *history);
uint32_t history_name(struct history *history, struct bytes name);
const char *history_name_text(const struct history *history, uint32_t name);
/* A zeroed event with offset and queue unknown, the caller's to fill; valid until the next one. */
struct history_event *history_add(struct history *history, enum history_kind kind);
/* A copy with names translated. */
void history_copy(struct history *to, const struct history *from);
void history_write(const struct history *history, FILE *out);
/* Adds the lines of a text. INVALID with `line: why` in `error` (256 bytes). */
MUST_USE enum status history_read(struct history *history, struct bytes text, char *error);
/* Of all events, in order. */
uint64_t history_hash(const struct history *history);
