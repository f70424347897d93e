/* Both ends of connections for tests, behind either backend (base/tests/env_fixture.h): a small
 * public key infrastructure, a listener that makes conns, and ends that keep what happened to
 * them. */
#pragma once

#include "base/tests/env_fixture.h"
#include "base/tests/sweep.h"
#include "net/conn.h"
#include "net/listener.h"
#include "net/tls_context.h"

#define NET_SEEDS 6

/* A test for each backend; `space` is open. */
#define NET_SCENARIO(name)                                                                         \
    static void name(struct fixture *fixture);                                                     \
    Test(net_uv, name)                                                                             \
    {                                                                                              \
        static struct fixture the_fixture;                                                         \
        fixture_open_uv(&the_fixture);                                                             \
        name(&the_fixture);                                                                        \
        fixture_close_uv(&the_fixture);                                                            \
    }                                                                                              \
    Test(net_sim, name)                                                                            \
    {                                                                                              \
        static struct fixture the_fixture;                                                         \
        for (uint64_t seed = 1; seed <= sweep_count(NET_SEEDS); seed++) {                          \
            net_fixture_open_sim(&the_fixture, seed);                                              \
            name(&the_fixture);                                                                    \
            fixture_close_sim(&the_fixture);                                                       \
        }                                                                                          \
    }                                                                                              \
    static void name(struct fixture *fixture)

struct env_sim_node;
/* Like fixture_open_sim(), and keeps the nodes: 0 is the server's, 1 the client's. */
void net_fixture_open_sim(struct fixture *fixture, uint64_t seed);
/* Only lines of this level and above are written and counted. */
void net_fixture_open_sim_log(struct fixture *fixture, uint64_t seed, enum log_level level);
struct env_sim_node *net_fixture_node(unsigned index);

/* What a context is made of; the zero value is a storage node of cluster 1, 30 days. */
struct net_identity {
    enum tls_role role; /* NONE: storage */
    uint8_t cluster;    /* 0: 1 */
    uint8_t node;       /* fills the node's uuid; 0: 7 */
    bool other_ca;      /* signed by a stranger, believes in the stranger */
    bool is_public_port;
    bool is_public_client; /* no certificate, CA known */
    bool wants_h2;
    uint8_t believes;     /* the cluster it wants to see; 0: its own */
    bool plain_name;      /* internal verification, but a certificate without tidemq:// name */
    uint32_t days;        /* its certificate lasts so long; 0: 30 */
    uint32_t ahead_hours; /* cluster time before its own clock */
};

struct net_pki {
    struct env *env;
    struct tls_ca *ca, *other;
};

void net_pki_open(struct net_pki *pki, struct env *env);
void net_pki_close(struct net_pki *pki);
struct tls_context *net_context(
    struct net_pki *pki, struct env *env, const struct net_identity *identity);
void net_uuid(uint8_t fill, uint8_t out[16]);

/* One end. Give `on_data` to do more than keep the bytes. */
struct net_end {
    struct fixture *fixture;
    struct env *env;
    struct conn *conn; /* NULL once closed */
    uint8_t *got;
    size_t got_bytes, capacity, wanted_bytes;
    bool has_wanted;
    bool is_secured;
    bool is_closed;
    bool is_echo;
    bool is_submitting; /* in a call that may not call back */
    unsigned drain_count;
    bool has_drained;
    enum status reason;
    struct env_address peer;
    void (*on_data)(struct net_end *end, struct bytes data);
};

extern const struct conn_handlers net_end_handlers;

void net_end_init(struct net_end *end, struct fixture *fixture, struct env *env);
void net_end_deinit(struct net_end *end);
void net_end_expect(struct net_end *end, size_t size_bytes);
void net_end_write(struct net_end *end, const void *base, size_t size_bytes);
void net_end_close(struct net_end *end, uint64_t linger_ms);

/* Connects `client` to a listener that gives its stream to `server`. */
struct net_pair {
    struct fixture *fixture;
    struct listener *listener;
    bool is_listener_closed;
    bool is_accepted;
    struct net_end server, client;
    struct conn_options server_options, client_options; /* env, stream, handlers are set */
};

void net_pair_init(struct net_pair *pair, struct fixture *fixture);
void net_pair_open(struct net_pair *pair);
/* Closes what is open, waits for the ends. */
void net_pair_close(struct net_pair *pair);

struct env_stream *net_connect(struct fixture *fixture, const struct env_address *address);
void net_fill(uint8_t *base, size_t size_bytes, uint64_t seed);
