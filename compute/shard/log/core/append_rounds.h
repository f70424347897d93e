/* Core. When the small blocks of a node's shards may close (ADR 0012). Blocks
 * that close in one turn of the loop are a round: they share an APPEND and a commit at each storage
 * node. Rounds decide about speed only, never about what is answered.
 *
 * - A round begins when the one before it is durable. Lone records and small rounds wait for
 *   nothing else.
 * - Where rounds are usually large, the next one waits for five eighths of the usual number of
 *   records, or for half as long as the last one took, 0.5 ms at most.
 * - When a third of the usual number waits, and 32 records at least, a second round begins beside
 *   the one that is out: the disks are not idle while blocks are packed. There is never a third.
 * - A patient block waits for a round that another one begins, at most for its patience. Its
 *   records are not counted: no round waits for their like, or begins early for them.
 * - A shard whose storage does not answer holds the others back once, for APPEND_ROUND_NS_MAX.
 *
 * After each call the caller takes the members that are ready and sets its timer to wake_at_ns. */
#pragma once

#include <stdint.h>

#define APPEND_ROUNDS_MAX   2u /* on their way at once */
#define APPEND_ROUND_NS_MAX UINT64_C(5000000)
#define APPEND_PATIENCE_NS  UINT64_C(2000000) /* of a group that catches up */

/* A shard's part in the rounds; all zero at first. */
struct append_member {
    void (*on_ready)(struct append_member *member); /* for who takes it: the core calls nothing */
    uint64_t patience_ns; /* in: of the block that it asks for, or closes; 0: it is not patient */

    /* private */
    uint32_t record_count;  /* of the block that waits */
    uint64_t patient_at_ns; /* until then; 0: it has not asked as a patient one */
    bool is_waiting;
    struct {
        uint64_t number;
        uint32_t count; /* its small blocks that are not durable */
    } rounds[APPEND_ROUNDS_MAX];
    struct append_member *prev, *next;
};

struct append_round {
    uint64_t number;
    uint64_t began_ns;
    uint32_t member_count; /* those whose blocks of it are not durable */
    uint32_t record_count;
    bool is_sent; /* no more blocks join it */
};

/* All zero at first. */
struct append_rounds {
    uint64_t wake_at_ns; /* out: when to call append_rounds_wake(); 0: never */

    /* private */
    struct append_round rounds[APPEND_ROUNDS_MAX]; /* by number */
    uint64_t newest;                               /* its number */
    struct append_member *waiting, *ready;
    uint32_t waiting_records;
    uint32_t usual_eighths; /* of records that are in a round or wait when it ends: a moving mean */
    uint64_t last_end_ns, last_took_ns;
};

/* Whether the member may ask at all: it is not in all rounds that there can be. */
bool append_rounds_has_place(const struct append_member *member);
/* May its small block of so many records close now? If not, it waits until it is ready. */
bool append_rounds_may_close(struct append_rounds *rounds, struct append_member *member,
    uint32_t record_count, uint64_t now_ns);
/* A small block has closed. Returns its ticket; 0: it counts in no round. */
uint8_t append_rounds_closed(struct append_rounds *rounds, struct append_member *member,
    uint32_t record_count, uint64_t now_ns);
/* What was closed so far has left the node. */
void append_rounds_sent(struct append_rounds *rounds);
/* The block with this ticket is on its ack quorum. */
void append_rounds_durable(
    struct append_rounds *rounds, struct append_member *member, uint8_t ticket, uint64_t now_ns);
/* The member asks no more, and nothing of it will be durable any more. */
void append_rounds_leave(
    struct append_rounds *rounds, struct append_member *member, uint64_t now_ns);
void append_rounds_wake(struct append_rounds *rounds, uint64_t now_ns);
/* A member that was refused and should ask again, in the order in which they asked; or NULL. */
struct append_member *append_rounds_take_ready(struct append_rounds *rounds);
