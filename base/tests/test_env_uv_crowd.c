/* Many streams of the production backend that all have something to say: who is read, and when. */
#include <criterion/criterion.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/env_uv/env_uv_tcp.h"
#include "base/tests/env_fixture.h"

#define CROWD_MAX (ENV_UV_EDGES_AT_ONCE + 8u)

static struct crowd {
    struct fixture fixture;
    int listener, peers[CROWD_MAX];
    unsigned count, read_count, wanted;
    unsigned slow_count; /* of the next reads: each takes longer than a turn reads */
    bool has_wanted;
    struct env_req *deferred; /* what the next read defers */
    void (*on_deferred)(struct env_req *req); /* NULL: on_deferred() */
    unsigned read_before;     /* it ran */
    struct env_stream *last;  /* that joined */
    unsigned last_place;      /* reads before its latest */
    uint64_t last_turn, slow_turn; /* of its latest; of the latest slow one */
} crowd;

static uint64_t turn_now(void)
{
    return env_uv_of(crowd.fixture.env)->order.turn;
}

static void on_deferred(struct env_req *req)
{
    (void)req;
    crowd.read_before = crowd.read_count;
}

static void crowd_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct env *env = crowd.fixture.env;
    uint64_t begun_ns = env_now_ns(env);

    (void)context;
    if (stream == crowd.last) {
        crowd.last_place = crowd.read_count;
        crowd.last_turn = turn_now();
    }
    cr_assert_eq(status, STATUS_OK);
    cr_assert_eq(data.size_bytes, 1);
    if (crowd.deferred != NULL)
        env_defer(env, crowd.deferred, crowd.on_deferred != NULL ? crowd.on_deferred : on_deferred);
    crowd.deferred = NULL;
    if (crowd.slow_count > 0) {
        crowd.slow_count--;
        crowd.slow_turn = turn_now();
        while (env_now_ns(env) - begun_ns < 2 * READ_ORDER_NS_MAX) {
        }
    }
    if (++crowd.read_count == crowd.wanted) {
        crowd.has_wanted = true;
        fixture_wake(&crowd.fixture);
    }
}

static void crowd_wait(unsigned wanted)
{
    crowd.wanted = wanted;
    crowd.has_wanted = crowd.read_count >= wanted;
    fixture_run(&crowd.fixture, &crowd.has_wanted);
}

/* A busy kernel may deliver a write later. */
static void await_arrival(struct env_stream *stream)
{
    while (!env_stream_has_unread(crowd.fixture.env, stream)) {
    }
}

static void crowd_speaks(void)
{
    for (unsigned i = 0; i < crowd.count; i++)
        cr_assert_eq(write(crowd.peers[i], "x", 1), 1);
    await_arrival(crowd.last);
}

static void crowd_join(void)
{
    struct env_address address = { .host = "127.0.0.1" };
    struct sockaddr_in name;
    socklen_t size_bytes = sizeof(name);
    struct op *op = fixture_op(&crowd.fixture);
    struct env_stream *stream;

    cr_assert_eq(getsockname(crowd.listener, (struct sockaddr *)&name, &size_bytes), 0);
    address.port = ntohs(name.sin_port);
    SUBMIT(op, env_connect(crowd.fixture.env, &op->req, &address, &stream, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    crowd.peers[crowd.count++] = accept(crowd.listener, NULL, NULL);
    env_stream_read_start(crowd.fixture.env, stream, crowd_on_read, NULL);
    crowd.last = stream;
}

static void open_crowd(void)
{
    fixture_open_uv(&crowd.fixture);
    crowd.listener = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(listen(crowd.listener, 16), 0); /* on a port of the kernel's choice */
}

static void close_crowd(void)
{
    fixture_close_uv(&crowd.fixture);
    while (crowd.count > 0)
        close(crowd.peers[--crowd.count]);
    close(crowd.listener);
}

TestSuite(env_uv_crowd, .init = open_crowd, .fini = close_crowd, .timeout = 100);

/* An answer that is ready must not wait until all who ask were heard. */
Test(env_uv_crowd, what_is_deferred_does_not_wait)
{
    struct env_req answer = { .status = STATUS_OK };

    while (crowd.count < 8)
        crowd_join();
    crowd.deferred = &answer;
    crowd.slow_count = crowd.count;
    crowd_speaks();
    crowd_wait(crowd.count);
    fixture_pause(&crowd.fixture);
    cr_assert_gt(crowd.read_before, 0);
    cr_assert_lt(crowd.read_before, crowd.count);
}

Test(env_uv_crowd, another_group_does_not_queue_behind_the_crowd)
{
    while (crowd.count < 16)
        crowd_join();
    env_stream_group(crowd.fixture.env, crowd.last, 7);
    crowd.slow_count = crowd.count;
    crowd_speaks();
    crowd_wait(crowd.count);
    cr_assert_leq(crowd.last_place, 2);
}

/* More than the kernel names at once. */
Test(env_uv_crowd, nor_behind_a_crowd_that_has_waited_with_it)
{
    while (crowd.count < CROWD_MAX)
        crowd_join();
    for (unsigned i = 1; i <= 2; i++) {
        fixture_pause(&crowd.fixture);
        crowd.slow_count = 1;
        crowd_speaks();
        crowd_wait(i * CROWD_MAX);
        env_stream_group(crowd.fixture.env, crowd.last, 7);
    }
    cr_assert_eq(crowd.last->watcher, WATCHER_EDGES);
    cr_assert_eq(crowd.last_turn, crowd.slow_turn);
}

static struct waiter {
    struct env_stream *stream;
    size_t got_bytes, wanted_bytes;
    enum status status;
    bool has_wanted, is_ended;
} waiters[5];

static void waiter_on_read(
    UNUSED struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct waiter *waiter = (struct waiter *)context;

    cr_assert_not(waiter->is_ended);
    for (size_t i = 0; i < data.size_bytes; i++, waiter->got_bytes++) {
        if (data.base[i] != waiter->got_bytes % 251)
            cr_assert_fail("byte %zu", waiter->got_bytes);
    }
    waiter->has_wanted = waiter->got_bytes >= waiter->wanted_bytes;
    waiter->status = status;
    waiter->is_ended = status != STATUS_OK;
    fixture_wake(&crowd.fixture);
}

/* Behind a stream whose next read is slow. */
static void waiters_join(void)
{
    struct env *env = crowd.fixture.env;

    crowd_join();
    for (size_t i = 0; i < ARRAY_COUNT(waiters); i++) {
        crowd_join();
        env_stream_read_start(env, waiters[i].stream = crowd.last, waiter_on_read, &waiters[i]);
    }
    fixture_pause(&crowd.fixture);
    crowd.slow_count = 1;
}

static void stop_and_close(UNUSED struct env_req *req)
{
    struct env *env = crowd.fixture.env;
    struct op *op = fixture_op(&crowd.fixture);

    for (size_t i = 0; i < ARRAY_COUNT(waiters); i++)
        cr_assert_eq(waiters[i].got_bytes + waiters[i].is_ended, 0, "%zu does not wait", i);
    cr_assert(env_stream_has_unread(env, waiters[3].stream));
    env_stream_read_stop(env, waiters[3].stream);
    SUBMIT(op, env_stream_close(env, waiters[4].stream, &op->req, fixture_on_op));
}

/* Five streams wait behind a slow one: with more than one read takes, with their end, with a
 * reset, and two that their owner stops and closes meanwhile. */
Test(env_uv_crowd, who_waits_misses_nothing)
{
    static uint8_t text[ENV_UV_READ_BUFFER_BYTES + 1000];
    struct env *env = crowd.fixture.env;
    struct env_req meanwhile = { .status = STATUS_OK };
    const struct linger reset = { 1, 0 };

    for (size_t i = 0; i < sizeof(text); i++)
        text[i] = (uint8_t)(i % 251);
    waiters_join();
    crowd.deferred = &meanwhile;
    crowd.on_deferred = stop_and_close;
    cr_assert_eq(write(crowd.peers[0], "x", 1), 1);
    cr_assert_eq(write(crowd.peers[1], text, sizeof(text)), (ssize_t)sizeof(text));
    cr_assert_eq(shutdown(crowd.peers[1], SHUT_WR), 0);
    cr_assert_eq(shutdown(crowd.peers[2], SHUT_WR), 0);
    cr_assert_eq(setsockopt(crowd.peers[3], SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
    close(crowd.peers[3]);
    crowd.peers[3] = -1;
    cr_assert_eq(write(crowd.peers[4], text, 10), 10);
    cr_assert_eq(write(crowd.peers[5], text, 10), 10);
    for (size_t i = 0; i < 3; i++)
        fixture_run(&crowd.fixture, &waiters[i].is_ended);
    fixture_pause(&crowd.fixture);
    cr_expect_eq(waiters[0].got_bytes, sizeof(text));
    cr_expect_eq(waiters[0].status, STATUS_END);
    cr_expect_eq(waiters[1].status, STATUS_END);
    cr_expect_eq(waiters[2].status, STATUS_DISCONNECTED);
    cr_expect_eq(waiters[3].got_bytes + waiters[4].got_bytes, 0);
    env_stream_read_start(env, waiters[3].stream, waiter_on_read, &waiters[3]);
    cr_assert_eq(shutdown(crowd.peers[4], SHUT_WR), 0);
    fixture_run(&crowd.fixture, &waiters[3].is_ended);
    cr_expect_eq(waiters[3].got_bytes, 10);
    cr_expect_not(env_stream_has_unread(env, waiters[3].stream));
}

static enum stream_watcher watcher_of(const struct waiter *waiter)
{
    return waiter->stream->watcher;
}

static void waiter_says(const struct waiter *waiter, size_t from, size_t size_bytes, int flags)
{
    static uint8_t text[2 * ENV_UV_READ_BUFFER_BYTES];
    int peer = crowd.peers[1 + (waiter - waiters)];

    for (size_t i = 0; i < size_bytes; i++)
        text[i] = (uint8_t)((from + i) % 251);
    cr_assert_eq(send(peer, text, size_bytes, flags), (ssize_t)size_bytes);
}

static void waiter_wait(struct waiter *waiter, size_t wanted_bytes)
{
    waiter->wanted_bytes = wanted_bytes;
    waiter->has_wanted = waiter->got_bytes >= wanted_bytes;
    fixture_run(&crowd.fixture, &waiter->has_wanted);
}

/* Each says one byte behind a slow stream. */
static void waiters_have_waited(void)
{
    waiters_join();
    cr_assert_eq(write(crowd.peers[0], "x", 1), 1);
    for (size_t i = 0; i < ARRAY_COUNT(waiters); i++)
        waiter_says(&waiters[i], 0, 1, 0);
    await_arrival(crowd.last);
    for (size_t i = 0; i < ARRAY_COUNT(waiters); i++)
        waiter_wait(&waiters[i], 1);
    fixture_pause(&crowd.fixture);
}

/* The kernel tells of such a stream once, whatever has come: all of it must be read then. */
Test(env_uv_crowd, who_has_waited_misses_nothing_later)
{
    const struct linger reset = { 1, 0 };

    waiters_have_waited();
    for (size_t i = 0; i < ARRAY_COUNT(waiters); i++)
        cr_assert_eq(watcher_of(&waiters[i]), WATCHER_EDGES);
    waiter_says(&waiters[0], 1, ENV_UV_READ_BUFFER_BYTES + 1000, 0);
    waiter_says(&waiters[1], 1, 10, 0);
    cr_assert_eq(shutdown(crowd.peers[2], SHUT_WR), 0);
    waiter_says(&waiters[2], 1, 10, 0);
    cr_assert_eq(setsockopt(crowd.peers[3], SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
    close(crowd.peers[3]);
    crowd.peers[3] = -1;
    waiter_says(&waiters[3], 1, 10, 0);
    waiter_says(&waiters[3], 0, 1, MSG_OOB);
    waiter_says(&waiters[3], 11, 10, 0);
    waiter_wait(&waiters[0], 1 + ENV_UV_READ_BUFFER_BYTES + 1000);
    waiter_wait(&waiters[3], 21);
    for (size_t i = 1; i < 3; i++)
        fixture_run(&crowd.fixture, &waiters[i].is_ended);
    cr_expect_eq(waiters[1].got_bytes, 11);
    cr_expect_eq(waiters[1].status, STATUS_END);
    cr_expect_eq(waiters[2].status, STATUS_DISCONNECTED);
}

static void stop_and_close_others(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct op *op = fixture_op(&crowd.fixture);

    waiter_on_read(stream, status, data, context);
    env_stream_read_stop(crowd.fixture.env, waiters[1].stream);
    SUBMIT(op, env_stream_close(crowd.fixture.env, waiters[2].stream, &op->req, fixture_on_op));
}

Test(env_uv_crowd, who_is_stopped_after_the_kernel_named_it_is_not_read)
{
    struct env *env = crowd.fixture.env;

    waiters_have_waited();
    env_stream_read_start(env, waiters[0].stream, stop_and_close_others, &waiters[0]);
    for (size_t i = 0; i < 4; i++)
        waiter_says(&waiters[i], 1, 1, 0);
    waiter_wait(&waiters[3], 2);
    fixture_pause(&crowd.fixture);
    cr_expect_eq(waiters[1].got_bytes, 1);
    cr_expect_eq(waiters[2].got_bytes, 1);
    env_stream_read_start(env, waiters[1].stream, waiter_on_read, &waiters[1]);
    waiter_wait(&waiters[1], 2);
}

Test(env_uv_crowd, who_waits_no_more_goes_back_to_libuv)
{
    waiters_have_waited();
    for (size_t i = 1; i <= ENV_UV_PROMPT_READS_MAX + 1; i++) {
        cr_assert_eq(watcher_of(&waiters[0]),
            i <= ENV_UV_PROMPT_READS_MAX ? WATCHER_EDGES : WATCHER_LIBUV, "read %zu", i);
        waiter_says(&waiters[0], i, 1, 0);
        waiter_wait(&waiters[0], i + 1);
        fixture_pause(&crowd.fixture);
    }
}

/* As when no descriptor was left for it at the start. */
Test(env_uv_crowd, without_our_epoll_set_libuv_reads_on)
{
    env_uv_read_deinit(env_uv_of(crowd.fixture.env));
    env_uv_of(crowd.fixture.env)->edge_descriptor = -1;
    waiters_have_waited();
    waiter_says(&waiters[0], 1, 1, 0);
    waiter_wait(&waiters[0], 2);
}

/* Who came one by one is not read one by one for ever after. */
Test(env_uv_crowd, a_turn_reads_many_that_have_waited)
{
    while (crowd.count < CROWD_MAX) {
        crowd_join();
        cr_assert_eq(write(crowd.peers[crowd.count - 1], "x", 1), 1);
        crowd_wait(crowd.count);
    }
    crowd_speaks();
    crowd.slow_count = 1; /* the others are passed over */
    uint64_t begun = turn_now();
    crowd_wait(2 * CROWD_MAX);
    cr_assert_lt(turn_now() - begun, CROWD_MAX / 2);
}

/* Goal: a machine that vanished is noticed by who connected to it, too, though nobody has anything
 * to say: else such a connection stays for ever. Method: the kernel is asked about our end. */
Test(env_uv_crowd, who_connected_notices_that_the_peer_vanished)
{
    struct sockaddr_in peer, name;
    socklen_t peer_bytes = sizeof(peer), name_bytes, value_bytes;
    unsigned found = 0;

    crowd_join();
    cr_assert_eq(getpeername(crowd.peers[0], (struct sockaddr *)&peer, &peer_bytes), 0);
    for (int descriptor = 3; descriptor < 256; descriptor++) {
        int value = 0;

        name_bytes = sizeof(name);
        value_bytes = sizeof(value);
        if (getsockname(descriptor, (struct sockaddr *)&name, &name_bytes) != 0 ||
            name.sin_family != AF_INET || name.sin_port != peer.sin_port)
            continue;
        found++;
        cr_assert_eq(getsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &value, &value_bytes), 0);
        cr_assert_eq(value, 1);
    }
    cr_assert_eq(found, 1);
}
