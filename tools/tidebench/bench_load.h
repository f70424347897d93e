/* Sends over `connections`. Closed loop: `inflight` calls outstanding on each, the next one starts
 * when one is answered. Open loop (`rate`): calls are due at equal distances and wait when all are
 * out; their latency runs from when they were due, so that a stall is seen by all who would have
 * come in it. A warm-up, then the measured time. */
#pragma once

#include "base/env.h"
#include "tools/tidebench/bench_histogram.h"

#define CONFIG_NAME bench_config
#define CONFIG_DEF  "tools/tidebench/config.def"
#include "base/config_table.h"

struct tls_context;

enum bench_kind {
    BENCH_SEND,
    BENCH_RECEIVE,  /* ReceiveMessage of up to `batch`, then AckMessage of what came */
    BENCH_NATS,     /* JetStream publishes */
    BENCH_PRODUCER, /* SendMessage as an SDK's producer does: bench_producer.c */
};

struct bench_load_options {
    struct env *env;
    struct env_address address;
    struct tls_context *tls; /* NULL: clear */
    enum bench_kind kind;
    const struct bench_config *config;                  /* borrowed */
    void (*on_phase)(bool is_measuring, void *context); /* begins, ends */
    void (*on_done)(void *context);
    /* Each call that ended, and the time since it began or was due. May be NULL. */
    void (*on_answer)(bool is_good, uint64_t waited_ns, void *context);
    void *context;
};

struct bench_result {
    uint64_t message_count; /* accepted within the measured time */
    uint64_t total_count;   /* accepted, the warm-up's too */
    uint64_t failed_count;  /* calls with another answer than OK, ever */
    uint64_t measured_ns;
    struct bench_histogram latency; /* one sample per call */
    char first_failure[160];
};

struct bench_load;
struct bench_load *bench_load_start(const struct bench_load_options *options);
const struct bench_result *bench_load_result(const struct bench_load *load);
void bench_load_destroy(struct bench_load *load);
