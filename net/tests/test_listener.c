/* Goal: no more connections than the limits say, what is released counts no more, a port in use
 * names its holder. Method: both backends; the limit per address only in the simulated one, where
 * peers are not loopback. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "net/tests/net_fixture.h"

#define STREAMS_MAX 16

struct host {
    struct fixture *fixture;
    struct listener *listener;
    struct env_stream *streams[STREAMS_MAX];
    struct env_address peers[STREAMS_MAX];
    unsigned stream_count;
    bool has_wanted;
    unsigned wanted;
    unsigned dropped_count; /* idle connections that went for others */
    bool is_closed;
};

static void host_on_stream(struct listener *listener, struct env_stream *stream, void *context)
{
    struct host *host = (struct host *)context;

    (void)listener;
    host->streams[host->stream_count] = stream;
    env_stream_peer(host->fixture->env, stream, &host->peers[host->stream_count]);
    host->stream_count++;
    host->has_wanted = host->stream_count >= host->wanted;
    fixture_wake(host->fixture);
}

static void host_on_closed(void *context)
{
    struct host *host = (struct host *)context;

    host->is_closed = true;
    fixture_wake(host->fixture);
}

static void stream_close(struct fixture *fixture, struct env *env, struct env_stream *stream)
{
    struct op *op = fixture_op(fixture);

    SUBMIT(op, env_stream_close(env, stream, &op->req, fixture_on_op));
    (void)fixture_wait(op);
}

struct watched {
    struct fixture *fixture;
    bool has_ended;
};

static void watched_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct watched *watched = (struct watched *)context;

    (void)stream;
    (void)data;
    watched->has_ended = status != STATUS_OK;
    fixture_wake(watched->fixture);
}

NET_SCENARIO(listener_limits)
{
    bool counts_addresses = fixture->world != NULL;
    struct host host = { .fixture = fixture };
    struct listener_options options = {
        .env = fixture->env,
        .connection_limit = counts_addresses ? 8 : 3,
        .per_ip_limit = counts_addresses ? 3 : 1, /* loopback is not counted */
        .on_stream = host_on_stream,
        .context = &host,
    };
    struct env_address address;
    struct env_stream *ours[4];
    struct watched watched = { .fixture = fixture };
    uint32_t holder_pid = 0;

    memcpy(options.address.host, fixture->host, sizeof(fixture->host));
    cr_assert_eq(listener_open(&options, &host.listener, &holder_pid), STATUS_OK);
    listener_address(host.listener, &address);
    memcpy(address.host, fixture->host, sizeof(fixture->host));
    options.address.port = address.port;
    struct listener *second = NULL;
    cr_assert_eq(listener_open(&options, &second, &holder_pid), STATUS_IN_USE);
    cr_assert_null(second);

    host.wanted = 3;
    for (unsigned i = 0; i < 3; i++)
        ours[i] = net_connect(fixture, &address);
    fixture_run(fixture, &host.has_wanted);
    cr_assert_eq(listener_connection_count(host.listener), 3);
    ours[3] = net_connect(fixture, &address);
    env_stream_read_start(fixture->client, ours[3], watched_on_read, &watched);
    fixture_run(fixture, &watched.has_ended); /* one too many is closed */
    cr_assert_eq(host.stream_count, 3);
    stream_close(fixture, fixture->client, ours[3]);

    stream_close(fixture, fixture->env, host.streams[0]);
    listener_released(host.listener, &host.peers[0]);
    cr_assert_eq(listener_connection_count(host.listener), 2);
    host.wanted = 4;
    host.has_wanted = false;
    ours[3] = net_connect(fixture, &address);
    fixture_run(fixture, &host.has_wanted);
    cr_assert_eq(listener_connection_count(host.listener), 3);

    for (unsigned i = 1; i < 4; i++) {
        stream_close(fixture, fixture->env, host.streams[i]);
        listener_released(host.listener, &host.peers[i]);
    }
    for (unsigned i = 0; i < 4; i++)
        stream_close(fixture, fixture->client, ours[i]);
    cr_assert_eq(listener_connection_count(host.listener), 0);
    listener_close(host.listener, host_on_closed, &host);
    cr_assert(!host.is_closed);
    fixture_run(fixture, &host.is_closed);
}

/* Only the second node has an idle connection. */
static bool drop_idle(const struct env_address *peer, void *context)
{
    struct host *host = (struct host *)context;
    bool is_one = peer == NULL || strcmp(peer->host, "n3") == 0;

    host->dropped_count += is_one;
    return is_one;
}

/* Who has as many as an address may is refused before somebody else loses an idle connection. */
Test(net_sim, an_address_at_its_limit_takes_nobodys_place)
{
    static struct fixture fixture;

    net_fixture_open_sim(&fixture, 1);
    struct env *busy = fixture.client;
    struct env *idle =
        env_sim_node_start(env_sim_node_add((struct env_sim_world *)fixture.world, "n3"));
    struct host host = { .fixture = &fixture, .wanted = 2 };
    struct watched watched = { .fixture = &fixture };
    struct env_address address;
    uint32_t holder_pid = 0;
    struct listener_options options = { .env = fixture.env,
        .connection_limit = 2,
        .per_ip_limit = 1,
        .make_space = drop_idle,
        .on_stream = host_on_stream,
        .context = &host };

    memcpy(options.address.host, fixture.host, sizeof(options.address.host));
    cr_assert_eq(listener_open(&options, &host.listener, &holder_pid), STATUS_OK);
    listener_address(host.listener, &address);
    memcpy(address.host, fixture.host, sizeof(address.host));
    (void)net_connect(&fixture, &address);
    fixture.client = idle;
    (void)net_connect(&fixture, &address);
    fixture_run(&fixture, &host.has_wanted);

    struct env_stream *third;
    fixture.client = busy;
    third = net_connect(&fixture, &address);
    env_stream_read_start(busy, third, watched_on_read, &watched);
    fixture_run(&fixture, &watched.has_ended);
    cr_assert_eq(host.dropped_count, 0);

    /* Its own idle one goes for a further one, and nobody else's. */
    host.wanted = 3;
    host.has_wanted = false;
    fixture.client = idle;
    (void)net_connect(&fixture, &address);
    fixture_run(&fixture, &host.has_wanted);
    cr_assert_eq(host.dropped_count, 1);
    env_sim_destroy((struct env_sim_world *)fixture.world);
}
