/* The questions of `tidectl mirror` to the shards of a TideMQ source. They are verbs of ask.def,
 * and need format 15. They are not billed, and change no message and no position. Numbers are
 * little endian, and structs travel as they are in memory.
 *
 *   ASK_MIRROR_READ  a struct mirror_wish for each queue, in the order of their urgency.
 *                    Answer: for some of them a struct mirror_slice, followed by the bodies of its
 *                    MESSAGE records as blobs. A wish is left out if it may wait and its queue has
 *                    nothing new, or if the answer is full. NOT_FOUND: all were left out
 *   ASK_MIRROR_LOOK  a struct mirror_look. Answer: struct mirror_fact, by topic and queue
 *
 * One call goes to each compute node instead, because only the nodes know the gRPC clients:
 *   MIRROR_CLIENTS   instance u64. Answer: is_cut u8, then for each client that is present its
 *                    group u64 (0 for a producer), and as blobs its id, address, language
 *                    and version */
#pragma once

#include "net/proto/ask.h"

#define MIRROR_CLIENTS 0x032b

#define MIRROR_READ_WISHES_MAX 8192u
#define MIRROR_READ_BYTES      (4u << 20) /* of an answer; its first message may exceed that */

struct mirror_wish {
    struct topic_id topic;
    uint64_t offset;
    uint32_t queue;
    uint32_t message_max; /* 0 only asks whether the queue has a message at this offset */
    uint32_t bytes_max;   /* the first message may exceed it */
    uint32_t may_wait;    /* 1: the mirror will ask again, and needs no empty slice */
};

/* Consecutive messages from the offset of the wish on. */
struct mirror_slice {
    uint32_t wish; /* its index */
    /* An enum status. NOT_FOUND: the offset is outside the bounds. If messages are missing at that
     * offset, min_offset is behind them. CORRUPT, UNAVAILABLE: their block cannot be read. */
    uint32_t status;
    uint64_t min_offset, max_offset;
    uint64_t message_count;
};

struct mirror_look {
    struct topic_id topic; /* the answer begins at this queue, or behind it */
    uint32_t queue;
    uint32_t with_groups; /* 1: also the facts POSITION and MEMBERS */
};

enum mirror_fact_kind {
    MIRROR_FACT_QUEUE = 1, /* it has the offsets [offset, offset + count) */
    MIRROR_FACT_CUT_QUEUE, /* the same, but retention may have taken the first of these */
    MIRROR_FACT_POSITION,  /* a group has consumed all below `offset`, and holds `count` others */
    MIRROR_FACT_MEMBERS,   /* a group has `count` classic members */
    /* `count` delayed messages of the topic wait. From format 17 on, none of them has been due for
     * more than `offset` milliseconds. */
    MIRROR_FACT_TIMERS,
    MIRROR_FACT_HALVES,  /* `count` transactions of the topic are open */
    MIRROR_FACT_MORE,    /* the answer is full: ask again from this topic and queue on */
    MIRROR_FACT_LITE,    /* a LITE topic has at least `count` messages; from format 17 on */
    MIRROR_FACT_HANDLED, /* `count` dead letters from `offset` on are handled (handled.h) */
};

struct mirror_fact {
    struct topic_id topic;
    struct group_id group;
    uint32_t queue;
    uint32_t kind; /* enum mirror_fact_kind */
    uint64_t offset, count;
    union {
        uint64_t last_time_ms; /* the store time of a queue's newest message; 0: it is empty */
        uint64_t spared_count; /* of a position: its deliveries of removed messages (removal.h) */
    };
};

static_assert(sizeof(struct mirror_wish) == 32, "a part of the format");
static_assert(sizeof(struct mirror_slice) == 32, "a part of the format");
static_assert(sizeof(struct mirror_look) == 16, "a part of the format");
static_assert(sizeof(struct mirror_fact) == 48, "a part of the format");
static_assert(MIRROR_READ_WISHES_MAX * sizeof(struct mirror_wish) <= ASK_REQUEST_BYTES_MAX,
    "all wishes fit a request");
static_assert(BLOCK_RAW_BYTES_MAX + MIRROR_READ_WISHES_MAX * sizeof(struct mirror_slice) <
                  ASK_ANSWER_BYTES_MAX,
    "the largest message fits an answer");
