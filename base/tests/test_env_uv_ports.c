/* Goal: ports of two addresses do not exclude each other; an address of a name that does not answer
 * holds up no other; a file system that syncs no directories is no failure. Method: the real
 * machine, on loopback, with a resolver and an fsync of this program's own. */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"
#include "base/tests/env_fixture.h"

#define EXPORTED __attribute__((visibility("default")))

static struct fixture fixture;
static int fsync_error;

/* "two.test" is 127.0.0.2, then 127.0.0.1. */
EXPORTED int getaddrinfo(
    const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **out)
{
    typeof(getaddrinfo) *real = (typeof(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo");

    if (strcmp(name, "two.test") != 0)
        return real(name, service, hints, out);
    int code = real("127.0.0.2", service, hints, out);
    return code != 0 ? code : real("127.0.0.1", service, hints, &(*out)->ai_next);
}

EXPORTED int fsync(int descriptor)
{
    errno = fsync_error;
    return fsync_error != 0 ? -1 : (int)syscall(SYS_fsync, descriptor);
}

static void setup(void)
{
    fixture_open_uv(&fixture);
}

static void teardown(void)
{
    fixture_close_uv(&fixture);
}

TestSuite(env_uv_ports, .init = setup, .fini = teardown, .timeout = 60);

static void on_accept(
    UNUSED struct env_listener *listener, UNUSED struct env_stream *stream, UNUSED void *context)
{
}

static enum status listen_at(struct env *env, const char *host, uint16_t *port, uint32_t *holder)
{
    struct env_listen_options options = {
        .address.port = *port, .backlog = 8, .on_accept = on_accept
    };
    struct env_listener *listener;

    snprintf(options.address.host, sizeof(options.address.host), "%s", host);
    TRY(env_listen(env, &options, &listener, holder));
    env_listener_address(env, listener, &options.address);
    *port = options.address.port;
    return STATUS_OK;
}

Test(env_uv_ports, two_addresses_share_a_port)
{
    uint32_t holder;
    uint16_t port = 0;
    int ends[2];

    cr_assert_eq(pipe(ends), 0);
    pid_t child = fork();
    if (child == 0) {
        struct env *env;

        if (env_uv_create(&(struct env_uv_options){ .log_level = LOG_ERROR }, &env) == STATUS_OK)
            (void)listen_at(env, "127.0.0.2", &port, &holder);
        if (write(ends[1], &port, sizeof(port)) == sizeof(port))
            pause();
        _exit(1);
    }
    cr_expect_eq(read(ends[0], &port, sizeof(port)), (ssize_t)sizeof(port));
    cr_expect_eq(listen_at(fixture.env, "127.0.0.3", &port, &holder), STATUS_OK);
    cr_expect_eq(listen_at(fixture.env, "127.0.0.2", &port, &holder), STATUS_IN_USE);
    cr_expect_eq(holder, (uint32_t)child);
    cr_expect_eq(listen_at(fixture.env, "127.0.0.3", &port, &holder), STATUS_IN_USE);
    cr_expect_eq(holder, (uint32_t)getpid());
    kill(child, SIGKILL);
    cr_assert_eq(waitpid(child, NULL, 0), child);
    close(ends[0]);
    close(ends[1]);
}

/* A listener whose queue is full answers no SYN. It has space after 2 s: were the addresses tried
 * in turn, it would win with its next SYN. */
Test(env_uv_ports, a_silent_address_holds_up_no_other)
{
    struct env_address address = { .host = "two.test" }, peer;
    struct env_stream *stream;
    struct op *op = fixture_op(&fixture);
    uint32_t holder;

    cr_assert_eq(listen_at(fixture.env, "127.0.0.1", &address.port, &holder), STATUS_OK);
    struct sockaddr_in at = { .sin_family = AF_INET, .sin_port = htons(address.port) };
    at.sin_addr.s_addr = inet_addr("127.0.0.2");
    int silent = socket(AF_INET, SOCK_STREAM, 0), filler = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(bind(silent, (struct sockaddr *)&at, sizeof(at)), 0);
    cr_assert_eq(listen(silent, 0), 0);
    cr_assert_eq(connect(filler, (struct sockaddr *)&at, sizeof(at)), 0);
    SUBMIT(op, env_connect(fixture.env, &op->req, &address, &stream, fixture_on_op));
    for (uint64_t until_ms = env_now_ms(fixture.env) + 2000;
        !op->is_done && env_now_ms(fixture.env) < until_ms;)
        fixture_pause(&fixture);
    cr_assert_eq(listen(silent, 8), 0);
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    env_stream_peer(fixture.env, stream, &peer);
    cr_assert_str_eq(peer.host, "127.0.0.1");
    close(filler);
    close(silent);
}

Test(env_uv_ports, a_directory_that_cannot_be_synced)
{
    static const struct {
        int error;
        enum status status;
    } rows[] = { { EINVAL, STATUS_OK }, { EIO, STATUS_IO } };

    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        struct op *op = fixture_op(&fixture);

        fsync_error = rows[i].error;
        SUBMIT(op, env_dir_sync(fixture.env, &op->req, fixture.folder, fixture_on_op));
        cr_assert_eq(fixture_wait(op), rows[i].status);
    }
}
