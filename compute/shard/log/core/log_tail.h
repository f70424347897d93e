/* Core. How far the open segment is durable: the ack_quorum-th longest prefix that its replicas
 * vouch for. Nothing is answered above it (durable before answered). A replica that is not clean
 * vouches for nothing, and what it vouched for before counts no more (only clean replicas count).
 * After a stop, for a roll or a later owner, late answers count no more (seal covers acks). */
#pragma once

#include "net/proto/storage_rpc.h"

enum log_tail_kind { LOG_TAIL_ACK, LOG_TAIL_SENT, LOG_TAIL_LOST, LOG_TAIL_STOP };

struct log_tail_event {
    enum log_tail_kind kind;
    uint8_t replica; /* ACK, LOST: which */
    uint8_t health;  /* ACK: enum storage_health */
    uint64_t count;  /* ACK: its durable length; SENT: entries given to the segment */
};

struct log_tail {
    uint8_t replica_count, ack_quorum;
    bool stopped;
    uint64_t durable_count[REPLICAS_MAX];
    uint64_t sent_count;
    uint64_t lac_count; /* durable on ack_quorum: what may be answered and shown */
};

void log_tail_init(struct log_tail *tail, uint8_t replica_count, uint8_t ack_quorum);
/* Returns how far answers may go now. It never moves back, never beyond what was sent, and never
 * after a stop. */
uint64_t log_tail_step(struct log_tail *tail, const struct log_tail_event *event);
