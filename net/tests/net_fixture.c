/* See net_fixture.h. */
#include "net/tests/net_fixture.h"

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/prng.h"

#define HOUR_MS 3600000ull

static struct env_sim_node *the_nodes[2];

void net_fixture_open_sim(struct fixture *fixture, uint64_t seed)
{
    net_fixture_open_sim_log(fixture, seed, LOG_ERROR);
}

void net_fixture_open_sim_log(struct fixture *fixture, uint64_t seed, enum log_level level)
{
    struct env_sim_options options;

    memset(fixture, 0, sizeof(*fixture));
    env_sim_options_default(&options, seed);
    options.log_level = level;
    struct env_sim_world *world = env_sim_create(&options);
    fixture->world = world;
    the_nodes[0] = env_sim_node_add(world, "n1");
    the_nodes[1] = env_sim_node_add(world, "n2");
    fixture->env = env_sim_node_start(the_nodes[0]);
    fixture->client = env_sim_node_start(the_nodes[1]);
    memcpy(fixture->host, "n1", 3);
}

struct env_sim_node *net_fixture_node(unsigned index)
{
    return the_nodes[index];
}

/* ---- certificates ---------------------------------------------------------------------------- */

void net_uuid(uint8_t fill, uint8_t out[16])
{
    memset(out, fill, 16);
}

void net_pki_open(struct net_pki *pki, struct env *env)
{
    pki->env = env;
    cr_assert_eq(tls_ca_create(env, "TideMQ test CA", &pki->ca), STATUS_OK);
    cr_assert_eq(tls_ca_create(env, "TideMQ test CA", &pki->other), STATUS_OK);
}

void net_pki_close(struct net_pki *pki)
{
    tls_ca_destroy(pki->ca);
    tls_ca_destroy(pki->other);
}

struct tls_context *net_context(
    struct net_pki *pki, struct env *env, const struct net_identity *identity)
{
    struct tls_ca *ca = identity->other_ca ? pki->other : pki->ca;
    bool is_plain = identity->is_public_port || identity->plain_name;
    struct tls_issue issue = { .common_name = "a node", .days = 30 };
    char *ca_pem, *certificate_pem, *key_pem, error[256] = "";
    struct tls_context *context = NULL;

    if (identity->days != 0)
        issue.days = identity->days;
    issue.role = identity->role != TLS_ROLE_NONE ? identity->role : TLS_ROLE_STORAGE;
    if (is_plain)
        issue.role = TLS_ROLE_CLIENT_PORT;
    net_uuid(identity->cluster != 0 ? identity->cluster : 1, issue.cluster_uuid);
    net_uuid(identity->node != 0 ? identity->node : 7, issue.node_uuid);
    cr_assert_eq(tls_ca_export(ca, &ca_pem, NULL), STATUS_OK);
    cr_assert_eq(tls_ca_issue(ca, &issue, &certificate_pem, &key_pem), STATUS_OK);
    struct tls_context_options options = {
        .certificate_pem = bytes_from_text(certificate_pem),
        .key_pem = bytes_from_text(key_pem),
        .ca_pem = bytes_from_text(ca_pem),
        .is_public_port = identity->is_public_port,
        .wants_h2 = identity->wants_h2,
        .verify_internal = !identity->is_public_port && !identity->is_public_client,
    };
    if (identity->is_public_client)
        options.certificate_pem = options.key_pem = BYTES_NONE;
    if (identity->believes != 0) /* else ours: from the certificate, if it names one */
        net_uuid(identity->believes, options.cluster_uuid);
    cr_assert_eq(tls_context_create(env, &options, &context, error), STATUS_OK, "%s", error);
    if (identity->ahead_hours > 0)
        tls_context_set_time(context, env_wall_ms(env) + identity->ahead_hours * HOUR_MS);
    mem_free(pki->env->mem, ca_pem);
    mem_free(pki->env->mem, certificate_pem);
    mem_free(pki->env->mem, key_pem);
    return context;
}

/* ---- ends ------------------------------------------------------------------------------------ */

static void end_on_secured(struct conn *conn, void *context)
{
    struct net_end *end = (struct net_end *)context;

    cr_assert(!end->is_submitting);
    cr_assert(!end->is_secured);
    cr_assert(conn_is_open(conn));
    end->is_secured = true;
    fixture_wake(end->fixture);
}

static void end_on_data(struct conn *conn, struct bytes data, void *context)
{
    struct net_end *end = (struct net_end *)context;

    cr_assert_gt(data.size_bytes, 0);
    cr_assert(!end->is_submitting);
    cr_assert(!end->is_closed);
    cr_assert(conn_is_open(conn));
    cr_assert(!conn_is_secure(conn) || end->is_secured);
    if (end->got_bytes + data.size_bytes > end->capacity) {
        end->capacity = (end->got_bytes + data.size_bytes) * 2;
        end->got = (uint8_t *)mem_realloc(end->env->mem, end->got, end->capacity);
    }
    memcpy(end->got + end->got_bytes, data.base, data.size_bytes);
    end->got_bytes += data.size_bytes;
    end->has_wanted = end->got_bytes >= end->wanted_bytes;
    if (end->is_echo)
        conn_write(conn, data);
    fixture_wake(end->fixture);
    if (end->on_data != NULL)
        end->on_data(end, data);
}

static void end_on_drain(struct conn *conn, void *context)
{
    struct net_end *end = (struct net_end *)context;

    cr_assert(!end->is_submitting);
    cr_assert(conn_is_writable(conn));
    end->drain_count++;
    end->has_drained = true;
    fixture_wake(end->fixture);
}

static void end_on_close(struct conn *conn, enum status reason, void *context)
{
    struct net_end *end = (struct net_end *)context;

    cr_assert(!end->is_submitting, "on_close inside a call");
    cr_assert(!end->is_closed, "on_close twice");
    cr_assert_eq(conn, end->conn);
    cr_assert(!conn_is_open(conn));
    end->is_closed = true;
    end->reason = reason;
    end->conn = NULL;
    fixture_wake(end->fixture);
}

const struct conn_handlers net_end_handlers = {
    end_on_secured,
    end_on_data,
    end_on_drain,
    end_on_close,
};

void net_end_init(struct net_end *end, struct fixture *fixture, struct env *env)
{
    memset(end, 0, sizeof(*end));
    end->fixture = fixture;
    end->env = env;
}

void net_end_deinit(struct net_end *end)
{
    mem_free(end->env->mem, end->got);
    end->got = NULL;
}

void net_end_expect(struct net_end *end, size_t size_bytes)
{
    end->wanted_bytes = size_bytes;
    end->has_wanted = end->got_bytes >= size_bytes;
    fixture_run(end->fixture, &end->has_wanted);
}

void net_end_write(struct net_end *end, const void *base, size_t size_bytes)
{
    end->is_submitting = true;
    conn_write(end->conn, bytes_make(base, size_bytes));
    end->is_submitting = false;
}

void net_end_close(struct net_end *end, uint64_t linger_ms)
{
    end->is_submitting = true;
    conn_close(end->conn, linger_ms);
    end->is_submitting = false;
}

/* ---- pairs ----------------------------------------------------------------------------------- */

struct env_stream *net_connect(struct fixture *fixture, const struct env_address *address)
{
    struct env_stream *stream = NULL;
    struct op *op = fixture_op(fixture);

    SUBMIT(op, env_connect(fixture->client, &op->req, address, &stream, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    return stream;
}

static void end_create(struct net_end *end, struct conn_options *options, struct env_stream *stream)
{
    options->env = end->env;
    options->stream = stream;
    if (options->handlers == NULL)
        options->handlers = &net_end_handlers;
    options->context = end;
    end->is_submitting = true;
    end->conn = conn_create(options);
    end->is_submitting = false;
    conn_peer_address(end->conn, &end->peer);
}

static void pair_on_stream(struct listener *listener, struct env_stream *stream, void *context)
{
    struct net_pair *pair = (struct net_pair *)context;

    (void)listener;
    cr_assert(!pair->is_accepted);
    end_create(&pair->server, &pair->server_options, stream);
    pair->is_accepted = true;
    fixture_wake(pair->fixture);
}

void net_pair_init(struct net_pair *pair, struct fixture *fixture)
{
    memset(pair, 0, sizeof(*pair));
    pair->fixture = fixture;
    net_end_init(&pair->server, fixture, fixture->env);
    net_end_init(&pair->client, fixture, fixture->client);
    pair->client_options.is_client = true;
}

void net_pair_open(struct net_pair *pair)
{
    struct fixture *fixture = pair->fixture;
    struct listener_options options = {
        .env = fixture->env,
        .on_stream = pair_on_stream,
        .context = pair,
    };
    uint32_t holder_pid = 0;
    struct env_address address;

    memcpy(options.address.host, fixture->host, sizeof(fixture->host));
    cr_assert_eq(listener_open(&options, &pair->listener, &holder_pid), STATUS_OK);
    listener_address(pair->listener, &address);
    memcpy(address.host, fixture->host, sizeof(fixture->host));
    struct env_stream *stream = net_connect(fixture, &address);
    end_create(&pair->client, &pair->client_options, stream);
    fixture_run(fixture, &pair->is_accepted);
    cr_assert_eq(listener_connection_count(pair->listener), 1);
}

static void pair_on_listener_closed(void *context)
{
    struct net_pair *pair = (struct net_pair *)context;

    pair->is_listener_closed = true;
    fixture_wake(pair->fixture);
}

void net_pair_close(struct net_pair *pair)
{
    struct net_end *ends[] = { &pair->server, &pair->client };

    for (unsigned i = 0; i < 2; i++) {
        if (ends[i]->conn != NULL)
            net_end_close(ends[i], 0);
    }
    for (unsigned i = 0; i < 2; i++) {
        fixture_run(pair->fixture, &ends[i]->is_closed);
        net_end_deinit(ends[i]);
    }
    listener_released(pair->listener, &pair->server.peer);
    cr_assert_eq(listener_connection_count(pair->listener), 0);
    listener_close(pair->listener, pair_on_listener_closed, pair);
    fixture_run(pair->fixture, &pair->is_listener_closed);
}

void net_fill(uint8_t *base, size_t size_bytes, uint64_t seed)
{
    struct prng prng;

    prng_init(&prng, seed);
    prng_fill(&prng, base, size_bytes);
}
