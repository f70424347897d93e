/* Goal: streams of the simulator deliver every byte in order, in any pieces, and fail as the model
 * in env_sim.h says. Method: two nodes, one sender and one receiver, over seeds and faults. Covers
 * env_sim_stream.c. */
#include "base/tests/sim_fixture.h"

#include "base/text.h"

#define PORT       7000
#define SEEDS      40u
#define SECOND_NS  1000000000u
#define SEND_BYTES 100000u

struct link {
    struct sim sim; /* n1 connects */
    struct env_sim_node *other;
    struct env *other_env; /* n2 listens */
    struct env_listener *listener;
    struct env_stream *client;
    struct env_stream *server;
    bool is_accepted;

    uint8_t *got;
    size_t got_bytes;
    unsigned calls;
    enum status end;
    bool is_ended;
};

static void on_accept(struct env_listener *listener, struct env_stream *stream, void *context)
{
    struct link *link = (struct link *)context;

    cr_assert_eq(listener, link->listener);
    link->server = stream;
    link->is_accepted = true;
}

static void on_read(struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct link *link = (struct link *)context;

    cr_assert(stream == link->server || stream == link->client);
    cr_assert(!link->is_ended, "nothing comes after the end");
    if (status != STATUS_OK) {
        link->end = status;
        link->is_ended = true;
        return;
    }
    cr_assert_gt(data.size_bytes, 0);
    cr_assert_leq(link->got_bytes + data.size_bytes, SEND_BYTES);
    memcpy(link->got + link->got_bytes, data.base, data.size_bytes);
    link->got_bytes += data.size_bytes;
    link->calls++;
}

static enum status link_listen(struct link *link)
{
    struct env_listen_options options = {
        .on_accept = on_accept, .context = link, .address = { .host = "n2", .port = PORT }
    };
    uint32_t holder;

    return env_listen(link->other_env, &options, &link->listener, &holder);
}

static enum status link_connect(struct link *link, const char *host, uint16_t port)
{
    struct sim_call call = { .is_done = false };
    struct env_address address = { .port = port };

    cr_assert(text_copy(address.host, sizeof(address.host), bytes_from_text(host)));
    env_connect(link->sim.env, &call.req, &address, &link->client, sim_on_call);
    return sim_wait(&link->sim, &call);
}

static void link_open(struct link *link, uint64_t seed)
{
    static uint8_t got[SEND_BYTES];

    memset(link, 0, sizeof(*link));
    link->got = got;
    sim_open(&link->sim, seed);
    link->other = env_sim_node_add(link->sim.world, "n2");
    link->other_env = env_sim_node_start(link->other);
    cr_assert_eq(link_listen(link), STATUS_OK);
    cr_assert_eq(link_connect(link, "n2", PORT), STATUS_OK);
    cr_assert(env_sim_run_while_not(link->sim.world, &link->is_accepted, SECOND_NS));
}

static void link_read(struct link *link)
{
    env_stream_read_start(link->other_env, link->server, on_read, link);
}

static void link_run(struct link *link, uint64_t ns)
{
    env_sim_run_until(link->sim.world, env_sim_now_ns(link->sim.world) + ns);
}

static enum status link_write(struct link *link, const uint8_t *bytes, size_t size_bytes)
{
    struct sim_call call = { .is_done = false };
    struct bytes slices[2] = { { bytes, size_bytes / 3 },
        { bytes + size_bytes / 3, size_bytes - size_bytes / 3 } };

    env_stream_write(link->sim.env, link->client, &call.req, slices, 2, sim_on_call);
    return sim_wait(&link->sim, &call);
}

static enum status stream_close(struct link *link, struct env *env, struct env_stream *stream)
{
    struct sim_call call = { .is_done = false };

    env_stream_close(env, stream, &call.req, sim_on_call);
    return sim_wait(&link->sim, &call);
}

static void pattern(uint8_t *out, size_t size_bytes)
{
    for (size_t i = 0; i < size_bytes; i++)
        out[i] = (uint8_t)(i * 31 + i / 251);
}

Test(env_sim_stream, bytes_come_in_order_in_pieces_of_any_size_then_the_end)
{
    static uint8_t sent[SEND_BYTES];
    unsigned split = 0, merged = 0;

    pattern(sent, sizeof(sent));
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct link link;
        unsigned writes = 0;
        link_open(&link, seed);
        link_read(&link);
        for (size_t at = 0; at < sizeof(sent); writes++) {
            size_t part = (size_t)u64_min(1 + (at * 7 + seed * 131) % 9000, sizeof(sent) - at);
            cr_assert_eq(link_write(&link, sent + at, part), STATUS_OK);
            at += part;
        }
        cr_assert_eq(stream_close(&link, link.sim.env, link.client), STATUS_OK);
        cr_assert(env_sim_run_while_not(link.sim.world, &link.is_ended, SECOND_NS));
        cr_assert_eq(link.end, STATUS_END);
        cr_assert_eq(link.got_bytes, sizeof(sent));
        cr_assert_eq(memcmp(link.got, sent, sizeof(sent)), 0);
        split += link.calls > writes;
        merged += link.calls < writes;
        cr_assert_eq(stream_close(&link, link.other_env, link.server), STATUS_OK);
        sim_close(&link.sim);
    }
    cr_assert_gt(split, 0);
    cr_assert_gt(merged, 0);
}

Test(env_sim_stream, a_cut_holds_bytes_and_resets_one_way_until_it_is_healed)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint8_t sent[100];
        struct link link;
        bool dies = seed % 2 == 0;
        pattern(sent, sizeof(sent));
        link_open(&link, seed);
        link_read(&link);
        env_sim_cut(link.sim.node, link.other, true);
        cr_assert_eq(link_write(&link, sent, sizeof(sent)), STATUS_OK, "half-open: nobody knows");
        if (dies)
            env_sim_node_crash(link.sim.node);
        link_run(&link, 5ull * SECOND_NS);
        cr_assert_eq(link.got_bytes, 0);
        cr_assert(!link.is_ended);
        if (!dies) { /* the other way is open */
            struct sim_call call = { .is_done = false };
            struct bytes slice = BYTES_LITERAL("back");
            env_stream_read_start(link.sim.env, link.client, on_read, &link);
            env_stream_write(link.other_env, link.server, &call.req, &slice, 1, sim_on_call);
            cr_assert_eq(sim_wait(&link.sim, &call), STATUS_OK);
            link_run(&link, SECOND_NS);
            cr_assert_eq(link.got_bytes, 4);
            link.got_bytes = 0;
        }
        env_sim_cut(link.sim.node, link.other, false);
        link_run(&link, SECOND_NS);
        cr_assert_eq(link.is_ended, dies);
        cr_assert_eq(link.end, dies ? STATUS_DISCONNECTED : STATUS_OK);
        if (!dies)
            cr_assert_eq(link.got_bytes, sizeof(sent));
        cr_assert_eq(memcmp(link.got, sent, link.got_bytes), 0);
        sim_close(&link.sim);
    }
}

Test(env_sim_stream, a_dropped_large_write_holds_all_behind_it)
{
    uint8_t sent[ENV_SIM_PACKET_BYTES + 1];
    struct link link;

    pattern(sent, sizeof(sent));
    link_open(&link, 1);
    link_read(&link);
    env_sim_drop_large(link.sim.node, link.other, true);
    cr_assert_eq(link_write(&link, sent, ENV_SIM_PACKET_BYTES), STATUS_OK);
    cr_assert_eq(link_write(&link, sent, sizeof(sent)), STATUS_OK);
    cr_assert_eq(link_write(&link, sent, 1), STATUS_OK);
    link_run(&link, SECOND_NS);
    cr_assert_eq(link.got_bytes, ENV_SIM_PACKET_BYTES);
    env_sim_drop_large(link.sim.node, link.other, false);
    link_run(&link, SECOND_NS);
    cr_assert_eq(link.got_bytes, ENV_SIM_PACKET_BYTES + sizeof(sent) + 1);
    sim_close(&link.sim);
}

Test(env_sim_stream, a_dead_peer_is_seen_as_a_reset_after_a_prefix)
{
    static uint8_t sent[50000];
    unsigned prefixes = 0, wholes = 0;

    pattern(sent, sizeof(sent));
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct link link;
        link_open(&link, seed);
        link_read(&link);
        cr_assert_eq(link_write(&link, sent, sizeof(sent)), STATUS_OK);
        cr_assert_eq(link_write(&link, sent, 1), STATUS_OK);
        if (seed % 3 == 0)
            env_sim_node_kill(link.sim.node);
        else if (seed % 3 == 1)
            env_sim_node_crash(link.sim.node);
        else
            env_sim_reset(link.sim.node, link.other);
        cr_assert(env_sim_run_while_not(link.sim.world, &link.is_ended, SECOND_NS));
        cr_assert_eq(link.end, STATUS_DISCONNECTED);
        cr_assert_eq(memcmp(link.got, sent, u64_min(link.got_bytes, sizeof(sent))), 0);
        prefixes += link.got_bytes <= sizeof(sent);
        wholes += link.got_bytes == sizeof(sent) + 1;
        if (seed % 3 == 2) {
            link_run(&link, SECOND_NS);
            cr_assert_eq(link_write(&link, sent, 1), STATUS_DISCONNECTED);
        }
        sim_close(&link.sim);
    }
    cr_assert_gt(prefixes, 5);
    cr_assert_gt(wholes, 0);
}

Test(env_sim_stream, closing_cancels_what_is_not_sent_and_unread_bytes_make_it_a_reset)
{
    struct sim_call write = { .is_done = false }, close = { .is_done = false };
    struct bytes slice = BYTES_LITERAL("late");
    struct link link;

    link_open(&link, 5);
    cr_assert_eq(link_write(&link, (const uint8_t *)"unread", 6), STATUS_OK);
    link_run(&link, SECOND_NS);
    env_stream_read_start(link.sim.env, link.client, on_read, &link);
    env_stream_write(link.other_env, link.server, &write.req, &slice, 1, sim_on_call);
    env_stream_close(link.other_env, link.server, &close.req, sim_on_call);
    cr_assert_eq(sim_wait(&link.sim, &close), STATUS_OK);
    cr_assert(write.is_done);
    cr_assert_eq(write.req.status, STATUS_CANCELLED);
    cr_assert(env_sim_run_while_not(link.sim.world, &link.is_ended, SECOND_NS));
    cr_assert_eq(link.end, STATUS_DISCONNECTED);
    cr_assert_eq(link_write(&link, (const uint8_t *)"x", 1), STATUS_DISCONNECTED);
    cr_assert_eq(stream_close(&link, link.sim.env, link.client), STATUS_OK);
    sim_close(&link.sim);
}

Test(env_sim_stream, a_reader_that_stops_stops_the_writer)
{
    static uint8_t sent[KIB(64)];
    struct sim_call calls[20];
    struct bytes slice = { sent, sizeof(sent) };
    unsigned done = 0;
    struct link link;

    memset(calls, 0, sizeof(calls));
    link_open(&link, 9);
    for (unsigned i = 0; i < 20; i++)
        env_stream_write(link.sim.env, link.client, &calls[i].req, &slice, 1, sim_on_call);
    link_run(&link, 10ull * SECOND_NS);
    for (unsigned i = 0; i < 20; i++)
        done += calls[i].is_done;
    cr_assert_gt(done, 0);
    cr_assert_lt(done, 10);
    cr_assert(!calls[19].is_done);
    /* The other end goes: none of them hangs for ever. */
    env_sim_node_crash(link.other);
    cr_assert_neq(sim_wait(&link.sim, &calls[19]), STATUS_TIMEOUT);
    cr_assert_eq(calls[19].req.status, STATUS_DISCONNECTED);
    sim_close(&link.sim);
}

Test(env_sim_stream, connects_are_refused_hang_or_reach_the_node_that_is_meant)
{
    struct sim_call call = { .is_done = false };
    struct env_address address = { .host = "n2", .port = PORT };
    struct env_address peer;
    struct link link;
    uint64_t before_ns;

    link_open(&link, 11);
    env_stream_peer(link.other_env, link.server, &peer);
    cr_assert_str_eq(peer.host, "n1");
    env_stream_peer(link.sim.env, link.client, &peer);
    cr_assert_str_eq(peer.host, "n2");
    cr_assert_eq(peer.port, PORT);
    cr_assert_eq(link_listen(&link), STATUS_IN_USE);
    cr_assert_eq(link_connect(&link, "n3", PORT), STATUS_NOT_FOUND);
    cr_assert_eq(link_connect(&link, "n2", PORT + 1), STATUS_UNAVAILABLE);
    cr_assert_eq(link_connect(&link, "localhost", PORT), STATUS_UNAVAILABLE, "n1 has no listener");

    env_sim_cut(link.other, link.sim.node, true); /* the way back is enough */
    env_connect(link.sim.env, &call.req, &address, &link.client, sim_on_call);
    link_run(&link, 30ull * SECOND_NS);
    cr_assert(!call.is_done);
    env_sim_cut(link.other, link.sim.node, false);
    cr_assert(env_sim_run_while_not(link.sim.world, &call.is_done, SECOND_NS));
    cr_assert_eq(call.req.status, STATUS_OK);

    env_sim_cut(link.other, link.sim.node, true);
    call.is_done = false;
    before_ns = env_sim_now_ns(link.sim.world);
    env_connect(link.sim.env, &call.req, &address, &link.client, sim_on_call);
    cr_assert(env_sim_run_while_not(link.sim.world, &call.is_done, 600ull * SECOND_NS));
    cr_assert_eq(call.req.status, STATUS_UNAVAILABLE, "given up in the end");
    cr_assert_gt(env_sim_now_ns(link.sim.world), before_ns + 100ull * SECOND_NS);
    env_sim_cut(link.other, link.sim.node, false);
    env_sim_node_crash(link.other);
    cr_assert_eq(link_connect(&link, "n2", PORT), STATUS_UNAVAILABLE);
    sim_close(&link.sim);
}
