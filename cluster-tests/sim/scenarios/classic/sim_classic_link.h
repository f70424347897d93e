/* The one connection of a classic client. It closes the connection when a request times out,
 * unless its kind of client does not. It then connects to a random compute node. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_kind.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_ledger.h"
#include "compute/tests/classic_client.h"

#define SIM_CLASSIC_CALLS_MAX 96u
#define SIM_CLASSIC_CALL_MS   3000u

struct sim_classic_link;
struct sim_classic_call;

typedef void (*sim_classic_done)(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer);

struct sim_classic_call {
    sim_classic_done done; /* NULL: the request is one-way */
    uint32_t argument;
    uint64_t timeout_ms; /* 0: SIM_CLASSIC_CALL_MS */
    uint64_t asked_ms;   /* the link sets this and the rest */
    int code, opaque;
};

/* Only `on_tick` is required. */
struct sim_classic_handlers {
    void (*on_tick)(struct sim_classic_link *link, uint64_t now_ms); /* while it is open */
    void (*on_request)(struct sim_classic_link *link, const struct classic_answer *request);
    void (*on_close)(struct sim_classic_link *link);
};

struct sim_classic_link {
    struct sim_classic_ledger *ledger;
    const struct sim_classic_handlers *handlers;
    const struct sim_classic_kind *kind; /* NULL: a recent Java client */
    uint32_t number;
    struct prng prng;

    /* private */
    struct env *env;
    struct env_req connect;
    struct env_timer timer;
    struct env_address address;
    struct env_stream *stream;
    struct conn *conn;
    bool is_connecting, is_stopped;
    int opaque;
    uint32_t expired_count; /* calls on this connection that have timed out and may be answered */
    uint64_t heard_ms;
    struct sim_classic_call calls[SIM_CLASSIC_CALLS_MAX];
    uint8_t *got;
    size_t got_bytes;
};

/* A number as the text of a field. */
struct sim_classic_number {
    char text[24];
};

struct sim_classic_number sim_classic_link_text(uint64_t number);
/* Returns a field of an answer with a JSON header. A missing number fails the run. */
uint64_t sim_classic_link_field(
    struct sim_classic_link *link, const struct classic_answer *answer, const char *key);

/* `number` is unique in the run. */
void sim_classic_link_start(struct sim_classic_link *link, struct sim_classic_ledger *ledger,
    uint32_t number, const struct sim_classic_handlers *handlers);
/* Signs and sends a request. Call it only from `on_tick`, `on_request`, or for an answer. */
void sim_classic_link_call(
    struct sim_classic_link *link, struct classic_request request, struct sim_classic_call call);
void sim_classic_link_reconnect(struct sim_classic_link *link);
/* Runs the world until the link is closed. */
void sim_classic_link_stop(struct sim_classic_link *link);
