/* Core. What the fence's answers say about the open segment: where it ends, or that nobody may
 * decide that yet. */
#pragma once

#include "net/proto/storage_rpc.h"

struct log_recover_reply {
    bool is_there; /* answered OK; when that is taken back, its lac_hint still counts */
    bool is_known_dead;
    bool is_given_up; /* a person does not wait for it, though it may have more */
    bool is_full;     /* it had no space for a copy */
    struct storage_fence_result result;
};

struct log_recover {
    uint8_t replica_count, ack_quorum;
    bool third_waited;      /* 100 ms passed since the fence quorum was there */
    bool third_waited_long; /* 10 s */
    struct log_recover_reply replies[REPLICAS_MAX];
    /* A person gave up what is behind this length, and no replica has. */
    bool is_accepted;
    uint64_t accepted_length;
};

enum log_recover_verdict {
    LOG_RECOVER_WAIT,    /* for more replies */
    LOG_RECOVER_SEAL,    /* at *length */
    LOG_RECOVER_COPY,    /* *length is on too few nodes, and another one has space */
    LOG_RECOVER_SUSPECT, /* what was acknowledged may be missing: the shard stays closed */
    LOG_RECOVER_FROZEN,  /* two replicas hold different bytes */
    LOG_RECOVER_GIVE_UP, /* as SEAL; what was behind *length is lost, and that was accepted */
};

/* *is_unproven beside SEAL: the full-ensemble rule decided, or a tail was cut and another node is
 * dead for ever; an operator has to know. */
enum log_recover_verdict log_recover_decide(
    const struct log_recover *recover, uint64_t *length, bool *is_unproven);

/* It can take a copy up to this length. */
bool log_recover_is_target(const struct log_recover_reply *reply, uint64_t length);

/* What a person has to know before a loss is accepted. */
struct log_recover_loss {
    uint64_t length; /* what is there, on the replicas that answered */
    uint64_t known;  /* what there was, as far as any of them knows: >= length */
    bool is_waiting; /* a replica that was not removed has not answered: it may have more */
};
void log_recover_look(const struct log_recover *recover, struct log_recover_loss *out);
