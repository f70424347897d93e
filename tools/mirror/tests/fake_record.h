/* The stored state of the mirror in fake_world.h. It passes through the real encoding. */
#pragma once

#include "net/proto/mirror_state.h"

/* The fake target's cluster time is the mirror's clock plus this. */
#define FAKE_RECORD_EPOCH_MS UINT64_C(1700000000000)

struct fake_record {
    uint8_t bytes[MIRROR_STATE_BYTES_MAX];
    size_t size_bytes; /* 0: nothing is stored */
    uint32_t write_count;
    uint64_t answer_ms; /* how long the answer to a read is on its way */
    bool is_down;
};

extern struct fake_record fake_record;

/* Returns what is stored now. It lives in the arena. */
struct mirror_states fake_record_read(struct arena *arena);
