/* What the files of the fake shard share. */
#pragma once

#include "base/arena.h"
#include "compute/tests/fake_shard.h"

#define SHARDS_MAX   64
#define MESSAGES_MAX 4096
#define GROUPS_MAX   4

enum fake_kind { FAKE_SEND, FAKE_RECEIVE, FAKE_ACK, FAKE_INVISIBLE };

struct fake_delivery {
    struct group_id group;
    uint32_t attempt;
    uint64_t until_ms;
    bool is_acked;
};

struct fake_message {
    struct topic_id topic;
    struct record_message message;
    struct fake_delivery deliveries[GROUPS_MAX];
};

struct fake_op {
    enum fake_kind kind;
    void *op;
    struct shard *shard;
    struct env_timer timer;
    bool is_cancelled;
    struct fake_op *prev, *next;
};

/* What was stored and what was delivered of one shard: it outlives its owners. */
struct fake_log {
    uint64_t id;
    struct arena arena;
    struct fake_message messages[MESSAGES_MAX];
    unsigned message_count;
};

struct shard {
    struct shard_options options;
    struct fake_log *log;
    struct fake_op *ops;
    struct shard_interest *interests;
    struct env_timer timer, wake;
    uint64_t announced_ms; /* expiries up to here woke somebody */
    struct env_req close_req;
    bool is_serving, is_closing;
    void (*closed)(void *context);
    void *closed_context;
};
