/* An rpc server and an rpc client for tests, with the handlers that the tests need. */
#pragma once

#include "net/rpc/rpc_client.h"
#include "net/rpc/rpc_server.h"
#include "net/tests/net_fixture.h"

#define RPC_HELD_MAX   2048
#define RPC_STATES_MAX 64

enum rpc_test_method {
    RPC_ECHO = 1,      /* the payload comes back */
    RPC_HOLD = 2,      /* kept in held[] until the test answers */
    RPC_ITEMS = 3,     /* items of 256 KiB, then OK; the payload's first byte says how many */
    RPC_META_ONLY = 4, /* echo, role meta alone */
    RPC_FAIL = 5,      /* FENCED with a payload */
    RPC_UNKNOWN = 99,
};

#define RPC_ITEM_BYTES (256u << 10)

struct rpc_fixture {
    struct fixture *fixture;
    struct rpc_server *server;
    struct rpc_client *client;
    struct env_address address;
    bool is_server_closed, is_client_closed;

    struct rpc_request *held[RPC_HELD_MAX];
    unsigned held_count, wanted_held;
    bool has_held;
    unsigned cancel_count;
    bool has_cancel;
    struct tls_peer last_peer;
    uint64_t last_deadline_ns;

    struct rpc_request *items; /* being streamed */
    struct env_timer items_timer;
    unsigned items_sent, items_wanted, items_congested;
    bool items_cancelled;

    bool is_up;
    bool is_down; /* the last news was bad */
    enum status reason;
    unsigned up_count, down_count;
};

/* A call that watches its rules. */
struct rpc_probe {
    struct rpc_fixture *rpc;
    struct rpc_call call;
    bool is_submitting;
    bool is_done;
    enum status status;
    uint8_t *answer; /* of env->mem, freed by rpc_probe_deinit */
    size_t answer_bytes;
    unsigned item_count;
    void (*then)(struct rpc_probe *probe);
};

void rpc_fixture_server(struct rpc_fixture *rpc, const struct rpc_server_options *options);
/* `port` of the server, or any other. */
void rpc_fixture_client(struct rpc_fixture *rpc, const struct rpc_client_options *options);
void rpc_fixture_close_server(struct rpc_fixture *rpc);
void rpc_fixture_close_client(struct rpc_fixture *rpc);
void rpc_fixture_close(struct rpc_fixture *rpc);
void rpc_fixture_wait_held(struct rpc_fixture *rpc, unsigned count);
void rpc_fixture_answer_held(struct rpc_fixture *rpc, enum status status);

void rpc_probe_start(struct rpc_probe *probe, struct rpc_fixture *rpc, uint16_t method,
    struct bytes payload, uint64_t deadline_ms);
void rpc_probe_wait(struct rpc_probe *probe);
void rpc_probe_deinit(struct rpc_probe *probe);
/* Start, wait, compare the status. */
void rpc_probe_expect(struct rpc_fixture *rpc, uint16_t method, struct bytes payload,
    uint64_t deadline_ms, enum status status);
