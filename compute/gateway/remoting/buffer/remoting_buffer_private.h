/* The state that the files of the send buffer share. remoting_buffer.c decides which sends enter
 * and accounts for them, and remoting_buffer_store.c stores them.
 *
 *   remoting_buffer      one connection
 *     buffered_topic     waits as a whole while it is throttled
 *       buffered_queue   has at most one attempt at a time, which keeps the order
 *         buffered_send
 *
 * Each of the first three exists only while it has one of the next. */
#pragma once

#include "base/hash.h"
#include "compute/gateway/remoting/buffer/remoting_buffer.h"

#define NS_PER_MS UINT64_C(1000000)
#define ANY_QUEUE UINT32_MAX

enum drop_cause { DROP_OVERFLOW, DROP_INVALID, DROP_EXPIRED, DROP_CAUSE_COUNT };

struct buffered_send {
    struct buffered_send *prev, *next;
    struct buffered_caller *caller; /* NULL: no answer is due */
    uint64_t arrived_ns;
    uint64_t uncertain_ns; /* the start of the first attempt that may have stored it; 0: none */
    uint32_t serial, message_count, units, size_bytes;
    bool is_alone;     /* it cannot share a batch with other sends */
    bool is_in_batch;  /* such sends are the first of their queue */
    bool is_answered;  /* its caller was told that the outcome is unknown */
    uint8_t records[]; /* one MESSAGE record for each message */
};

/* The outcome of a failed attempt, as in struct produce_op. */
struct buffered_failure {
    enum status status; /* OK: there is none */
    struct quota_refusal throttled;
    bool is_instance_full;
};

struct buffered_queue {
    struct buffered_topic *topic;
    uint32_t id;
    struct buffered_send *sends;
    uint64_t failing_ns; /* since when its attempts have failed; 0: the last one has succeeded */
    bool is_throttled;   /* its last attempt was */
    bool is_late;        /* it counts in the gauge of late queues */
    struct request request;
    struct produce_op produce;
    struct env_timer timer;
    struct buffered_queue *prev, *next; /* in the topic's `ready` */
    UT_hash_handle hh;
};

struct buffered_topic {
    struct remoting_buffer *buffer;
    struct bytes name;
    uint32_t new_queue_count; /* if a send creates the topic; 0: the topic has existed */
    struct buffered_queue *queues;
    struct buffered_queue *ready; /* those without an attempt, in the order of their turns */
    uint32_t attempt_count;
    struct buffered_failure failure; /* the last */
    uint64_t stored_ns;              /* when an attempt last succeeded */
    uint64_t retry_ns;               /* no attempt begins before this time */
    struct env_timer timer;
    UT_hash_handle hh;
    uint8_t text[];
};

/* See remoting_buffer_go.c. The ids are hashes. */
struct buffered_probes {
    uint64_t ids[16], last_id;
    uint32_t count;
    bool are_ids_reused; /* the application sends one message object again and again */
};

struct remoting_buffer {
    struct remoting *remoting;
    struct remoting_peer *peer; /* NULL: it is gone */
    struct access_grant grant;
    char address[REMOTING_ADDRESS_BYTES];
    struct buffered_topic *topics;
    uint64_t size_bytes, send_count;
    uint64_t full_ns;   /* when it became full; 0: a quarter has been free since */
    bool is_unattended; /* its Go client does not seem to wait for answers */
    struct buffered_probes probes;
};

/* ---- remoting_buffer.c ----------------------------------------------------------------------- */

void remoting_buffer_account(struct remoting_buffer *buffer, int64_t change_bytes);
/* Frees the first send of the queue. `stored` describes the place of that send alone. */
void remoting_buffer_complete(struct buffered_queue *queue, const struct produce_op *stored);
/* Frees the first send of the queue, and tells its caller or the operator. */
void remoting_buffer_drop(
    struct buffered_queue *queue, enum drop_cause cause, const struct refusal *refusal);
/* Precondition: it has no topic. */
void remoting_buffer_destroy(struct remoting_buffer *buffer);

/* ---- remoting_buffer_go.c -------------------------------------------------------------------- */

bool remoting_buffer_seems_unattended(const struct remoting_op *op);
/* Returns true if the send has to be answered with code 1 now. `is_due`: it is answered anyway. */
MUST_USE bool remoting_buffer_probe(
    struct remoting_buffer *buffer, const struct remoting_send *send, bool is_due);
/* Returns true if this new send repeats a probe. The buffer is then no longer unattended. */
MUST_USE bool remoting_buffer_check_probes(
    struct remoting_buffer *buffer, const struct remoting_send *send);

/* ---- remoting_buffer_store.c ----------------------------------------------------------------- */

/* These two return NULL if there is none. */
struct buffered_topic *remoting_buffer_find_topic(
    const struct remoting_buffer *buffer, struct bytes name);
struct buffered_queue *remoting_buffer_find_queue(const struct buffered_topic *topic, uint32_t id);
/* Finds or creates a queue of the send's topic. Its next attempt begins in a later turn. */
struct buffered_queue *remoting_buffer_open_queue(
    struct remoting_buffer *buffer, const struct remoting_send *send, uint32_t id);
/* Remembers a failure, and delays the topic's next attempt if it is throttled. */
void remoting_buffer_note_failure(struct buffered_topic *topic, const struct produce_op *failed);
