/* Goal: what only the production backend has: signals, foreign descriptors, sockets of other
 * processes, both address families, descriptors that run out, what is left open at the end. Method:
 * the real machine, on loopback. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"
#include "base/tests/env_fixture.h"

static struct fixture the_fixture;

static void open_fixture(void)
{
    fixture_open_uv(&the_fixture);
}

static void close_fixture(void)
{
    fixture_close_uv(&the_fixture);
}

TestSuite(env_uv, .init = open_fixture, .fini = close_fixture);

/* ---- the process ----------------------------------------------------------------------------- */

static void on_signal(void *context, int number)
{
    *(int *)context = number;
    env_uv_stop(the_fixture.env);
}

Test(env_uv, signals_reach_the_loop)
{
    static const int numbers[] = { SIGTERM, SIGINT, SIGHUP };
    int got = 0;

    env_uv_on_signal(the_fixture.env, on_signal, &got);
    for (unsigned i = 0; i < ARRAY_COUNT(numbers); i++) {
        raise(numbers[i]);
        env_uv_run(the_fixture.env);
        cr_assert_eq(got, numbers[i]);
    }
    raise(SIGPIPE); /* ignored: we are still here */
}

/* Goal: a node that ends by itself while it is told to stop keeps its exit status. */
Test(env_uv, signals_are_ignored_beyond_the_loop)
{
    int got = 0;

    env_uv_on_signal(the_fixture.env, on_signal, &got);
    env_uv_on_signal(the_fixture.env, NULL, NULL);
    close_fixture();
    raise(SIGTERM);
    raise(SIGHUP);
    open_fixture();
    cr_assert_eq(got, 0);
}

Test(env_uv, a_stop_before_the_run_is_not_lost)
{
    env_uv_stop(the_fixture.env);
    env_uv_run(the_fixture.env);
    fixture_pause(&the_fixture); /* and the next run does not end at once */
    cr_assert_gt(env_uv_descriptor_limit(), 0);
}

Test(env_uv, load_file)
{
    struct env *env = the_fixture.env;
    const char *path = fixture_path(&the_fixture, "a");
    char *text = NULL;
    size_t size_bytes = 0;

    FILE *file = fopen(path, "w");
    fputs("certificate", file);
    fclose(file);
    cr_assert_eq(env_uv_load_file(env, path, 11, &text, &size_bytes), STATUS_OK);
    cr_assert_eq(size_bytes, 11);
    cr_assert_str_eq(text, "certificate");
    mem_free(env->mem, text);
    cr_assert_eq(env_uv_load_file(env, path, 10, &text, &size_bytes), STATUS_TOO_LARGE);
    file = fopen(path, "w");
    fputs("\xEF\xBB\xBF-----BEGIN\r\n", file);
    fclose(file);
    cr_assert_eq(env_uv_load_file(env, path, 100, &text, &size_bytes), STATUS_OK);
    cr_assert_str_eq(text, "-----BEGIN\n", "a certificate that went through an editor");
    cr_assert_eq(size_bytes, 11);
    mem_free(env->mem, text);
    cr_assert_eq(env_uv_load_file(env, fixture_path(&the_fixture, "b"), 10, &text, &size_bytes),
        STATUS_NOT_FOUND);
    cr_assert_eq(
        env_uv_load_file(env, the_fixture.folder, 1 << 20, &text, &size_bytes), STATUS_DENIED);
}

Test(env_uv, the_log_goes_to_the_file_that_stderr_is)
{
    char line[256] = "";
    struct env_uv_options options = { .log_level = LOG_INFO };
    const char *path = fixture_path(&the_fixture, "log");
    struct env *env;

    cr_assert_not_null(freopen(path, "a", stderr));
    for (unsigned i = 0; i < 2; i++) { /* appended */
        cr_assert_eq(env_uv_create(&options, &env), STATUS_OK);
        LOG_EVENT(env, LOG_INFO, "thing.happened", "number=%u", i);
        env_uv_destroy(env);
    }
    FILE *file = fopen(path, "r");
    for (unsigned i = 0; i < 2; i++) {
        char wanted[64];
        snprintf(wanted, sizeof(wanted), "INFO thing.happened number=%u\n", i);
        cr_assert_not_null(fgets(line, sizeof(line), file));
        cr_assert_not_null(strstr(line, wanted), "%s", line);
    }
    fclose(file);
}

/* ---- failures -------------------------------------------------------------------------------- */

/* Goal: a log that nobody reads does not stop the node, and when it is read again it says how many
 * lines are missing. Method: stderr is a pipe that is full; a write that waits ends the test. */
Test(env_uv, a_log_that_nobody_reads, .timeout = 20)
{
    const struct env_uv_options options = { .log_level = LOG_INFO };
    static char text[1 << 18];
    struct env *env;
    int ends[2], lines = 0;
    int before = dup(STDERR_FILENO);

    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
    cr_assert_eq(env_uv_create(&options, &env), STATUS_OK);
    for (; lines < 10000; lines++)
        LOG_EVENT(env, LOG_INFO, "line.written", "number=%d", lines);
    ssize_t got = read(ends[0], text, sizeof(text) - 1);
    cr_assert_gt(got, 0);
    text[got] = 0;
    cr_expect_eq(text[got - 1], '\n', "no half lines");
    for (const char *at = text; (at = strchr(at, '\n')) != NULL; at++)
        lines--;
    LOG_EVENT(env, LOG_INFO, "line.written", "number=last");
    got = read(ends[0], text, sizeof(text) - 1);
    cr_assert_gt(got, 0);
    text[got] = 0;
    env_uv_destroy(env);
    cr_assert_eq(dup2(before, STDERR_FILENO), STDERR_FILENO);

    char wanted[64];
    snprintf(wanted, sizeof(wanted), " WARN log.dropped lines=%d\n", lines);
    cr_expect_gt(lines, 0);
    cr_expect_not_null(strstr(text, wanted), "%s", text);
    cr_expect_not_null(strstr(text, "number=last"), "%s", text);
    cr_expect_eq(fcntl(ends[1], F_GETFL) & O_NONBLOCK, 0, "others write there, too");
}

/* Goal: a process that failed ends, also where its crash report waits for a reader. */
Test(env_uv, a_crash_that_nobody_reads, .signal = SIGALRM, .timeout = 20)
{
    static char page[4096];
    int ends[2];

    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
    cr_assert_gt(fcntl(ends[1], F_SETPIPE_SZ, 4096), 0);
    cr_assert_eq(write(ends[1], page, sizeof(page)), sizeof(page));
    ASSERT(ends[0] < 0);
}

Test(env_uv, codes_become_a_status)
{
    static const struct {
        int code;
        enum status status;
    } rows[] = {
        { 0, STATUS_OK },
        { ENOSPC, STATUS_FULL },
        { EDQUOT, STATUS_FULL },
        { EACCES, STATUS_DENIED },
        { EPERM, STATUS_DENIED },
        { EROFS, STATUS_DENIED },
        { ENOENT, STATUS_NOT_FOUND },
        { EEXIST, STATUS_EXISTS },
        { EWOULDBLOCK, STATUS_IN_USE },
        { EADDRINUSE, STATUS_IN_USE },
        { ECONNREFUSED, STATUS_UNAVAILABLE },
        { EHOSTUNREACH, STATUS_UNAVAILABLE },
        { ETIMEDOUT, STATUS_UNAVAILABLE },
        { ECONNRESET, STATUS_DISCONNECTED },
        { EPIPE, STATUS_DISCONNECTED },
        { EMFILE, STATUS_OVERLOAD },
        { ECANCELED, STATUS_CANCELLED },
        { ENOMEM, STATUS_NO_MEMORY },
        { EIO, STATUS_IO },
        { EINVAL, STATUS_IO },
        { ENXIO, STATUS_IO },
        { 12345, STATUS_IO },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_assert_eq(env_uv_status(rows[i].code), rows[i].status, "%d", rows[i].code);
        cr_assert_eq(env_uv_status(-rows[i].code), rows[i].status, "%d", -rows[i].code);
    }
}

Test(env_uv, a_full_disk_and_a_size_limit_are_full)
{
    struct rlimit limit = { .rlim_cur = 8192, .rlim_max = RLIM_INFINITY };
    char block[4096] = "";
    struct env_file *file;
    struct op *op = fixture_op(&the_fixture);

    SUBMIT(op, env_file_open(
                   the_fixture.env, &op->req, "/dev/full", ENV_FILE_WRITE, &file, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    cr_assert_eq(fixture_write(&the_fixture, file, block, sizeof(block), 0), STATUS_FULL);
    fixture_close_file(&the_fixture, file);

    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    unsigned flags = ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_DSYNC;
    cr_assert_eq(fixture_open_file(&the_fixture, "a", flags, &file), STATUS_OK);
    cr_assert_eq(fixture_write(&the_fixture, file, block, sizeof(block), 4096), STATUS_OK);
    cr_assert_eq(fixture_write(&the_fixture, file, block, sizeof(block), 8000), STATUS_FULL);
    cr_assert_eq(fixture_write(&the_fixture, file, block, sizeof(block), 8192), STATUS_FULL);
    fixture_close_file(&the_fixture, file);
}

Test(env_uv, transfers_against_the_flags_of_a_file, .signal = SIGABRT)
{
    struct env_file *file;

    cr_assert_eq(
        fixture_open_file(&the_fixture, "a", ENV_FILE_WRITE | ENV_FILE_CREATE, &file), STATUS_OK);
    char byte;
    struct op *op = fixture_op(&the_fixture);
    fixture_leave_folder(&the_fixture);
    env_file_read(the_fixture.env, &op->req, file, &byte, 1, 0, fixture_on_op);
}

/* ---- descriptors ----------------------------------------------------------------------------- */

struct watch {
    int descriptor;
    unsigned count;
    bool is_ready;
};

static void watch_on_ready(void *context)
{
    struct watch *watch = (struct watch *)context;
    char byte;

    watch->count++;
    watch->is_ready = true;
    cr_assert_eq(read(watch->descriptor, &byte, 1), 1);
    fixture_wake(&the_fixture);
}

Test(env_uv, a_foreign_descriptor_is_watched)
{
    int ends[2];
    struct watch watch = { .count = 0 };

    cr_assert_eq(pipe(ends), 0);
    watch.descriptor = ends[0];
    void *poll = env_poll_start(the_fixture.env, ends[0], watch_on_ready, &watch);
    fixture_pause(&the_fixture);
    cr_assert_eq(watch.count, 0);
    for (unsigned i = 1; i <= 2; i++) {
        watch.is_ready = false;
        cr_assert_eq(write(ends[1], "x", 1), 1);
        fixture_run(&the_fixture, &watch.is_ready);
        cr_assert_eq(watch.count, i);
    }
    env_poll_stop(the_fixture.env, poll);
    cr_assert_eq(write(ends[1], "x", 1), 1);
    fixture_pause(&the_fixture);
    cr_assert_eq(watch.count, 2);
    close(ends[0]);
    close(ends[1]);
}

/* ---- listeners ------------------------------------------------------------------------------- */

struct guests {
    struct env_stream *streams[64];
    unsigned count;
    unsigned wanted;
    bool has_wanted;
};

static void guests_on_accept(
    struct env_listener *listener, struct env_stream *stream, void *context)
{
    struct guests *guests = (struct guests *)context;

    (void)listener;
    guests->streams[guests->count++] = stream;
    guests->has_wanted = guests->count == guests->wanted;
    fixture_wake(&the_fixture);
}

static enum status listen_at(const char *host, uint16_t port, struct guests *guests,
    struct env_listener **out, uint32_t *holder_pid)
{
    struct env_listen_options options = {
        .backlog = 64,
        .on_accept = guests_on_accept,
        .context = guests,
    };

    snprintf(options.address.host, sizeof(options.address.host), "%s", host);
    options.address.port = port;
    return env_listen(the_fixture.env, &options, out, holder_pid);
}

static enum status connect_to(const char *host, uint16_t port, struct env_stream **out)
{
    struct env_address address = { .port = port };
    struct op *op = fixture_op(&the_fixture);

    snprintf(address.host, sizeof(address.host), "%s", host);
    SUBMIT(op, env_connect(the_fixture.env, &op->req, &address, out, fixture_on_op));
    return fixture_wait(op);
}

/* What is left open here is closed by env_uv_destroy(): no descriptor and no memory may stay. */
Test(env_uv, both_address_families)
{
    static const struct {
        const char *listen, *connect, *peer;
    } rows[] = {
        { "127.0.0.1", "127.0.0.1", "127.0.0.1" },
        { "127.0.0.1", "localhost", "127.0.0.1" }, /* where ::1 comes first, the next is tried */
        { "localhost", "127.0.0.1", "127.0.0.1" },
        { "0.0.0.0", "127.0.0.1", "127.0.0.1" },
        { "::1", "::1", "::1" },
        { "::", "::1", "::1" },
        { "::", "127.0.0.1", "127.0.0.1" },
        { "", "127.0.0.1", "127.0.0.1" },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        struct guests guests = { .wanted = 1 };
        struct env_listener *listener;
        struct env_address address, peer;
        struct env_stream *stream;
        uint32_t holder_pid;
        enum status status = listen_at(rows[i].listen, 0, &guests, &listener, &holder_pid);
        if (status == STATUS_INVALID && strchr(rows[i].listen, ':') != NULL)
            continue; /* a machine without IPv6 */
        cr_assert_eq(status, STATUS_OK, "%s", rows[i].listen);
        env_listener_address(the_fixture.env, listener, &address);
        cr_assert_eq(connect_to(rows[i].connect, address.port, &stream), STATUS_OK, "row %u", i);
        fixture_run(&the_fixture, &guests.has_wanted);
        env_stream_peer(the_fixture.env, guests.streams[0], &peer);
        cr_assert_str_eq(peer.host, rows[i].peer);
        cr_assert_neq(peer.port, 0);
    }
}

Test(env_uv, an_address_that_is_not_ours_is_invalid)
{
    static const char *const hosts[] = { "192.0.2.1", "example.invalid", "1.2.3", "::g" };

    for (unsigned i = 0; i < ARRAY_COUNT(hosts); i++) {
        struct env_listener *listener = NULL;
        uint32_t holder_pid;
        cr_assert_eq(
            listen_at(hosts[i], 0, NULL, &listener, &holder_pid), STATUS_INVALID, "%s", hosts[i]);
        cr_assert_null(listener);
    }
}

static int socket_listening(uint16_t *port)
{
    struct sockaddr_in address = { .sin_family = AF_INET };
    socklen_t size_bytes = sizeof(address);
    int descriptor = socket(AF_INET, SOCK_STREAM, 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_eq(bind(descriptor, (struct sockaddr *)&address, size_bytes), 0);
    cr_assert_eq(listen(descriptor, 16), 0);
    cr_assert_eq(getsockname(descriptor, (struct sockaddr *)&address, &size_bytes), 0);
    *port = ntohs(address.sin_port);
    return descriptor;
}

/* A child holds the port; as one of ours, or as a program that does not name itself. */
static void child_holds_port(bool is_ours)
{
    int ends[2];
    uint16_t port = 0;

    cr_assert_eq(pipe(ends), 0);
    pid_t child = fork();
    if (child == 0) {
        struct env_uv_options options = { .log_level = LOG_ERROR };
        struct env_listen_options listening = {
            .address = { .host = "127.0.0.1" },
            .on_accept = guests_on_accept,
        };
        struct env *env;
        struct env_listener *listener;
        struct env_address address;
        uint32_t holder_pid;
        if (!is_ours) {
            (void)socket_listening(&port);
        } else if (env_uv_create(&options, &env) == STATUS_OK &&
                   env_listen(env, &listening, &listener, &holder_pid) == STATUS_OK) {
            env_listener_address(env, listener, &address);
            port = address.port;
        }
        if (write(ends[1], &port, sizeof(port)) == sizeof(port))
            pause();
        _exit(1);
    }
    struct env_listener *listener = NULL;
    uint32_t holder_pid = 0;
    cr_assert_eq(read(ends[0], &port, sizeof(port)), (ssize_t)sizeof(port));
    cr_assert_neq(port, 0);
    enum status status = listen_at("127.0.0.1", port, NULL, &listener, &holder_pid);
    cr_expect_eq(status, STATUS_IN_USE);
    cr_expect_eq(holder_pid, (uint32_t)child, "%u instead of %d", holder_pid, (int)child);
    kill(child, SIGKILL);
    cr_assert_eq(waitpid(child, NULL, 0), child);
    struct guests guests = { .wanted = 1 };
    cr_assert_eq(listen_at("127.0.0.1", port, &guests, &listener, &holder_pid), STATUS_OK,
        "free after a kill");
    cr_assert_eq(holder_pid, 0);
    close(ends[0]);
    close(ends[1]);
}

Test(env_uv, the_holder_of_a_port_is_named_by_itself)
{
    child_holds_port(true);
}

Test(env_uv, the_holder_of_a_port_is_found_in_proc)
{
    child_holds_port(false);
}

/* When descriptors run out the client is refused at once, who is there stays, and space made is
 * used. */
Test(env_uv, descriptors_that_run_out)
{
    struct guests guests = { .wanted = 1 };
    struct sockaddr_in address = { .sin_family = AF_INET };
    struct env_listener *listener;
    struct env_address bound;
    struct rlimit limit;
    uint32_t holder_pid;
    int clients[32];
    char byte;

    cr_assert_eq(listen_at("127.0.0.1", 0, &guests, &listener, &holder_pid), STATUS_OK);
    env_listener_address(the_fixture.env, listener, &bound);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(bound.port);
    for (unsigned i = 0; i < ARRAY_COUNT(clients); i++)
        clients[i] = socket(AF_INET, SOCK_STREAM, 0);
    int lowest_free = dup(clients[0]);
    close(lowest_free);
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = (rlim_t)lowest_free + 4;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    for (unsigned i = 0; i < ARRAY_COUNT(clients); i++)
        cr_assert_eq(connect(clients[i], (struct sockaddr *)&address, sizeof(address)), 0);
    unsigned refused_count = 0;
    for (unsigned i = 0; i < ARRAY_COUNT(clients); i++) {
        ssize_t got = -1;
        while (got < 0 && i >= guests.count) { /* served in order, the rest is refused */
            fixture_pause(&the_fixture);
            got = recv(clients[i], &byte, 1, MSG_DONTWAIT);
            if (got < 0 && errno == ECONNRESET)
                got = 0;
        }
        refused_count += got == 0;
    }
    cr_assert_gt(guests.count, 0);
    cr_assert_lt(guests.count, 5);
    cr_assert_eq(refused_count, ARRAY_COUNT(clients) - guests.count);

    limit.rlim_cur = before;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    guests.has_wanted = false;
    guests.wanted = guests.count + 1;
    int late = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(connect(late, (struct sockaddr *)&address, sizeof(address)), 0);
    fixture_run(&the_fixture, &guests.has_wanted);
    close(late);
    for (unsigned i = 0; i < ARRAY_COUNT(clients); i++)
        close(clients[i]);
}

/* ---- streams --------------------------------------------------------------------------------- */

struct ending {
    enum status status;
    bool is_over;
};

static void ending_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct ending *ending = (struct ending *)context;

    (void)stream;
    (void)data;
    cr_assert(!ending->is_over);
    ending->status = status;
    ending->is_over = status != STATUS_OK;
    fixture_wake(&the_fixture);
}

Test(env_uv, a_reset_is_no_orderly_end)
{
    struct guests guests = { .wanted = 1 };
    struct linger at_once = { .l_onoff = 1, .l_linger = 0 };
    struct ending ending = { .is_over = false };
    struct env_stream *stream;
    uint16_t port;

    (void)guests;
    int descriptor = socket_listening(&port);
    cr_assert_eq(connect_to("127.0.0.1", port, &stream), STATUS_OK);
    int peer = accept(descriptor, NULL, NULL);
    env_stream_read_start(the_fixture.env, stream, ending_on_read, &ending);
    cr_assert_eq(setsockopt(peer, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)), 0);
    close(peer);
    fixture_run(&the_fixture, &ending.is_over);
    cr_assert_eq(ending.status, STATUS_DISCONNECTED);
    close(descriptor);
}

static void ends_too_early(void)
{
    struct op *op = fixture_op(&the_fixture);

    env_defer(the_fixture.env, &op->req, fixture_on_op);
    fixture_leave_folder(&the_fixture);
    env_uv_destroy(the_fixture.env);
}

Test(env_uv_mistake, the_end_with_a_request_in_flight, .init = open_fixture, .signal = SIGABRT)
{
    ends_too_early();
}

/* Files, streams, listeners, polls, databases left open: the end closes them, twice over the same
 * machine leaves no descriptor behind. */
Test(env_uv_end, nothing_stays_open)
{
    int first_free[2];

    for (unsigned i = 0; i < 2; i++) {
        struct guests guests = { .wanted = 1 };
        struct env_listener *listener;
        struct env_address address;
        struct env_stream *stream;
        struct env_file *file;
        uint32_t holder_pid;

        open_fixture();
        cr_assert_eq(listen_at("127.0.0.1", 0, &guests, &listener, &holder_pid), STATUS_OK);
        env_listener_address(the_fixture.env, listener, &address);
        cr_assert_eq(connect_to("127.0.0.1", address.port, &stream), STATUS_OK);
        fixture_run(&the_fixture, &guests.has_wanted);
        cr_assert_eq(fixture_open_file(&the_fixture, "a", ENV_FILE_WRITE | ENV_FILE_CREATE, &file),
            STATUS_OK);
        (void)env_sql_open(the_fixture.env, "a");
        (void)env_poll_start(the_fixture.env, STDERR_FILENO, watch_on_ready, NULL);
        close_fixture();
        first_free[i] = open("/dev/null", O_RDONLY);
        close(first_free[i]);
    }
    cr_assert_eq(first_free[0], first_free[1]);
}
