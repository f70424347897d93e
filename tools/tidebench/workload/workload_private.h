/* The interface between a workload and its two protocols. */
#pragma once

#include "tools/tidebench/workload/workload.h"
#include "tools/tidebench/workload/workload_ledger.h"

#define WORKLOAD_BATCH_COUNT 32 /* the most messages in a pull or a receive, as in the SDKs */

/* One connection: a producer, or the push consumer of a group. */
struct workload_client {
    struct workload *workload;
    const struct workload_group *group; /* NULL: a producer */
    void *link;                         /* the protocol's state; NULL: closed */
    char id[WORKLOAD_NAME_BYTES];
    uint32_t index;
    bool is_ready;
};

struct workload_send {
    struct workload_message message;
    struct bytes body;
    uint64_t due_ms; /* 0: the message is not delayed */
    char id[33], key[24];
};

struct workload_protocol {
    /* Returns the link. workload_on_ready() or workload_on_closed() follows. */
    void *(*open)(struct workload_client *client);
    /* workload_on_sent() follows. */
    void (*send)(struct workload_client *client, const struct workload_send *send);
    /* Starts the polls that are not in flight, and the periodic requests that are due. */
    void (*tick)(struct workload_client *client);
    /* Finishes the client's acknowledgements and commits. workload_on_closed() follows. */
    void (*close)(struct workload_client *client);
};

enum workload_phase {
    WORKLOAD_CONNECTING,
    WORKLOAD_WARMING,
    WORKLOAD_MEASURING,
    WORKLOAD_DRAINING,
    WORKLOAD_CLOSING,
};

struct workload {
    struct env *env;                   /* borrowed */
    const struct bench_config *config; /* borrowed */
    struct env_address address;
    struct bench_signer signer;
    struct workload_plan plan;
    uint64_t poll_count; /* answered pulls and receives */

    /* private */
    const struct workload_protocol *protocol;
    struct workload_ledger ledger;
    enum workload_phase phase;
    struct workload_client *clients; /* the producers come first */
    uint32_t client_count, ready_count, closed_count, next_tick_index;
    uint64_t sending_count, sent_count, sent_bytes, failed_count, caught_up_count;
    uint64_t started_ns, progress_ns, report_ns, first_measured_number;
    bool is_blocked; /* a send was due while all calls were in flight */
    struct env_timer send_timer, tick_timer;
    struct bench_histogram latency, lag;
    char first_failure[200];
    char body[WORKLOAD_BODY_BYTES_MAX];
};

extern const struct workload_protocol workload_classic, workload_grpc;

void workload_on_ready(struct workload_client *client);
void workload_on_sent(struct workload *workload, uint64_t number, bool is_stored);
/* Returns false if the consumer has to fail this delivery, so that the server retries it. */
bool workload_on_delivery(struct workload_client *client, struct bytes body);
void workload_on_closed(struct workload_client *client, enum status reason);
void workload_fail(struct workload *workload, const char *call, int code, struct bytes text);
/* Returns false while the consumer pauses, and when the run is over. */
bool workload_may_poll(const struct workload_client *client);
/* Returns true once in each period, and sets `*due_ms`, which begins as 0. Each client has another
 * phase, as separate processes would have. */
bool workload_is_due(const struct workload_client *client, uint64_t period_ms, uint64_t *due_ms);
