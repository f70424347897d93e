/* The production backend: the loop, its clock, timers, deferred requests, signals and log;
 * creation and end. The order within a turn is described in env_uv_private.h. */
#include "base/env_uv/env_uv_private.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"

#define NS_PER_S             1000000000u
#define NS_PER_MS            1000000u
#define THREAD_COUNT         "4"
#define THREADS_MAX          1024u /* libuv starts no more */
#define CRASH_REPORT_SECONDS 3

static_assert(sizeof(struct timers_node) <= ENV_TIMER_IMPL_BYTES, "a timer holds its node");

/* ---- status, clocks, randomness -------------------------------------------------------------- */

enum status env_uv_status(int code)
{
    static const struct {
        enum status status;
        int errors[7];
    } rows[] = {
        { STATUS_FULL, { ENOSPC, EDQUOT, EFBIG } },
        { STATUS_DENIED, { EACCES, EPERM, EROFS, EISDIR } },
        { STATUS_NOT_FOUND, { ENOENT, ENOTDIR } },
        { STATUS_EXISTS, { EEXIST, ENOTEMPTY } },
        { STATUS_IN_USE, { EWOULDBLOCK /* of flock */, EADDRINUSE, EBUSY, ETXTBSY } },
        { STATUS_UNAVAILABLE, { ECONNREFUSED, EHOSTUNREACH, EHOSTDOWN, ENETUNREACH, ENETDOWN,
                                  EADDRNOTAVAIL, ETIMEDOUT } },
        { STATUS_DISCONNECTED, { ECONNRESET, ECONNABORTED, EPIPE, ENOTCONN } },
        { STATUS_CANCELLED, { ECANCELED } },
        { STATUS_OVERLOAD, { EMFILE, ENFILE, ENOBUFS } },
        { STATUS_NO_MEMORY, { ENOMEM } },
        { STATUS_INVALID, { ENAMETOOLONG, ELOOP, EAFNOSUPPORT } },
    };

    if (code == 0)
        return STATUS_OK;
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        for (size_t j = 0; j < ARRAY_COUNT(rows[i].errors); j++) {
            if (rows[i].errors[j] == abs(code))
                return rows[i].status;
        }
    }
    return STATUS_IO;
}

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;

    int failed = clock_gettime(clock, &now);
    ASSERT(failed == 0);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

uint64_t env_uv_now_ns(UNUSED struct env *env)
{
    return clock_ns(CLOCK_BOOTTIME);
}

static uint64_t wall_ms(UNUSED struct env *env)
{
    return clock_ns(CLOCK_REALTIME) / NS_PER_MS;
}

static uint64_t log_wall_ms(UNUSED void *context)
{
    return wall_ms(NULL);
}

static uint64_t random_next(struct env *env)
{
    return prng_next(&env_uv_of(env)->prng);
}

static void secret(UNUSED struct env *env, void *out, size_t size_bytes)
{
    size_t done_bytes = 0;

    while (done_bytes < size_bytes) {
        ssize_t got = getrandom((uint8_t *)out + done_bytes, size_bytes - done_bytes, 0);
        ASSERT(got > 0 || (got < 0 && errno == EINTR));
        done_bytes += got > 0 ? (size_t)got : 0;
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

void *env_uv_begin(struct env_uv *uv, struct env_req *req)
{
    ASSERT(req->cb != NULL);
    ASSERT(!req->inflight);
    req->inflight = true;
    req->owner = uv;
    uv->inflight_count++;
    struct env_uv_op *op = (struct env_uv_op *)(void *)req->impl;
    op->settle = env_uv_complete;
    return req->impl;
}

void env_uv_complete(struct env_req *req)
{
    struct env_uv *uv = (struct env_uv *)req->owner;

    ASSERT(req->inflight);
    ASSERT(uv->inflight_count > 0);
    req->inflight = false;
    uv->inflight_count--;
    req->cb(req);
}

void env_uv_defer(struct env_uv *uv, struct env_req *req)
{
    ASSERT(req->inflight);
    DL_APPEND(uv->deferred, req);
}

void env_uv_end_later(struct env_uv *uv, struct env_req *req, enum status status)
{
    struct env_uv_op *op = (struct env_uv_op *)(void *)req->impl;

    op->settle = env_uv_complete;
    req->status = status;
    env_uv_defer(uv, req);
}

static void defer(struct env *env, struct env_req *req)
{
    struct env_uv *uv = env_uv_of(env);

    env_uv_begin(uv, req);
    env_uv_defer(uv, req);
}

static void deferred_run(struct env_uv *uv)
{
    for (unsigned round = 0; round < ENV_UV_DEFER_ROUNDS_MAX && uv->deferred != NULL; round++) {
        struct env_req *batch = uv->deferred;
        uv->deferred = NULL;
        while (batch != NULL) {
            struct env_req *req = batch;
            DL_DELETE(batch, req);
            ((struct env_uv_op *)(void *)req->impl)->settle(req);
        }
    }
}

/* ---- timers ---------------------------------------------------------------------------------- */

static struct timers_node *timer_node(struct env_timer *timer)
{
    return (struct timers_node *)(void *)timer->impl;
}

void env_uv_timer_start(struct env *env, struct env_timer *timer, uint64_t at_ns)
{
    ASSERT(timer->cb != NULL);
    timers_start(&env_uv_of(env)->timers, timer_node(timer), at_ns);
}

void env_uv_timer_stop(struct env *env, struct env_timer *timer)
{
    timers_stop(&env_uv_of(env)->timers, timer_node(timer));
}

/* At most as many as there were: a timer that starts itself again "now" waits for the next turn. */
static void timers_run(struct env_uv *uv)
{
    struct timers_node *node;

    uint32_t limit = timers_advance(&uv->timers, uv->env.turn_ns);
    while (limit-- > 0 && (node = timers_take(&uv->timers)) != NULL) {
        struct env_timer *timer = CONTAINER_OF(node, struct env_timer, impl);

        timer->cb(timer);
    }
}

static void timer_on_wake(uv_timer_t *timer)
{
    (void)timer; /* it only ended the wait: turn_on_prepare() runs what is due */
}

static void wait_bound(struct env_uv *uv)
{
    uint64_t at_ns = timers_wake_at_ns(&uv->timers);

    if (at_ns == TIMERS_NEVER) {
        uv_timer_stop(&uv->timer);
        return;
    }
    uint64_t now_ns = env_uv_now_ns(&uv->env);
    uint64_t wait_ms = at_ns <= now_ns ? 0 : (at_ns - now_ns - 1) / NS_PER_MS + 1;
    uv_update_time(&uv->loop);
    uv_timer_start(&uv->timer, timer_on_wake, u64_min(wait_ms, ENV_UV_WAIT_MS_MAX), 0);
}

static void idle_on_turn(UNUSED uv_idle_t *idle)
{
}

/* The end of a turn, right before libuv waits. */
static void turn_on_prepare(uv_prepare_t *prepare)
{
    struct env_uv *uv = CONTAINER_OF(prepare, struct env_uv, prepare);

    env_uv_read_waiting(uv);
    uv->env.turn_ns = env_uv_now_ns(&uv->env);
    read_order_turn(&uv->order, uv->env.turn_ns);
    if (uv->env.is_shared)
        read_order_share(&uv->order, uv->env.turn_ns);
    uv->env.is_shared = false;
    mem_settle(&uv->mem);
    env_uv_heap_advise(uv);
    timers_run(uv);
    deferred_run(uv);
    if (uv->prompt != NULL) {
        env_uv_file_prompt(uv);
        deferred_run(uv);
    }
    if (uv->deferred != NULL || uv->prompt != NULL || read_order_has_waiting(&uv->order))
        uv_idle_start(&uv->idle, idle_on_turn);
    else
        uv_idle_stop(&uv->idle);
    wait_bound(uv);
    uv->env.turn_ns = 0; /* nobody knows how long it waits */
}

/* ---- foreign descriptors, signals ------------------------------------------------------------ */

struct env_uv_poll {
    uv_poll_t handle;
    struct env_uv *uv;
    void (*on_ready)(void *context);
    void *context;
    struct env_uv_poll *prev, *next;
};

static void poll_on_event(uv_poll_t *handle, UNUSED int code, UNUSED int events)
{
    struct env_uv_poll *poll = CONTAINER_OF(handle, struct env_uv_poll, handle);

    /* An error is for the descriptor's owner to find when it looks. */
    poll->on_ready(poll->context);
}

static void *poll_start(
    struct env *env, int descriptor, void (*on_ready)(void *context), void *context)
{
    struct env_uv *uv = env_uv_of(env);
    struct env_uv_poll *poll = (struct env_uv_poll *)mem_alloc(&uv->mem, sizeof(*poll));

    poll->uv = uv;
    poll->on_ready = on_ready;
    poll->context = context;
    int code = uv_poll_init(&uv->loop, &poll->handle, descriptor);
    ASSERT(code == 0); /* an open, pollable descriptor is the caller's duty */
    code = uv_poll_start(&poll->handle, UV_READABLE, poll_on_event);
    ASSERT(code == 0);
    DL_APPEND(uv->polls, poll);
    return poll;
}

static void poll_on_closed(uv_handle_t *handle)
{
    struct env_uv_poll *poll = CONTAINER_OF(handle, struct env_uv_poll, handle);

    mem_free(&poll->uv->mem, poll);
}

/* The descriptor may be closed by its owner right afterwards. */
static void poll_stop(struct env *env, void *argument)
{
    struct env_uv_poll *poll = (struct env_uv_poll *)argument;

    DL_DELETE(env_uv_of(env)->polls, poll);
    uv_close((uv_handle_t *)&poll->handle, poll_on_closed);
}

static void signal_on_event(uv_signal_t *handle, int number)
{
    struct env_uv *uv = (struct env_uv *)handle->data;

    uv->on_signal(uv->on_signal_context, number);
}

/* ---- creation and end ------------------------------------------------------------------------ */

static const struct env_ops loop_ops = {
    .now_ns = env_uv_now_ns,
    .wall_ms = wall_ms,
    .random = random_next,
    .secret = secret,
    .timer_start = env_uv_timer_start,
    .timer_stop = env_uv_timer_stop,
    .defer = defer,
    .poll_start = poll_start,
    .poll_stop = poll_stop,
};

/* Whole or not at all, but for a terminal or a disk that took only a part. */
static bool log_put(struct env_uv *uv, const char *text, size_t size_bytes)
{
    struct pollfd output = { uv->log_descriptor, POLLOUT, 0 };
    ssize_t wrote;

    do {
        if (poll(&output, 1, 0) <= 0)
            return false;
        wrote = write(uv->log_descriptor, text, size_bytes);
    } while (wrote < 0 && errno == EINTR);
    uv->is_log_cut = wrote > 0 ? (size_t)wrote < size_bytes : uv->is_log_cut;
    return wrote == (ssize_t)size_bytes;
}

/* A log that cannot be written must not stop the node, nor may one that nobody reads: what does not
 * go out at once is dropped and counted, and the count goes out before the next line that does. */
static void log_write(
    void *context, UNUSED enum log_level level, const char *line, size_t size_bytes)
{
    struct env_uv *uv = (struct env_uv *)context;
    char note[128], at[TEXT_TIME_BYTES];

    if (uv->log_dropped_count > uv->log_dropped_said) {
        text_time(log_wall_ms(NULL), at);
        (void)text_format(note, sizeof(note), "%s%s WARN log.dropped lines=%llu\n",
            uv->is_log_cut ? "\n" : "", at,
            (unsigned long long)(uv->log_dropped_count - uv->log_dropped_said));
        if (log_put(uv, note, strlen(note)))
            uv->log_dropped_said = uv->log_dropped_count;
    }
    if (uv->log_dropped_count > uv->log_dropped_said || !log_put(uv, line, size_bytes))
        uv->log_dropped_count++;
}

/* The flags of stderr belong to whoever started us, too. So a pipe or a terminal is opened once
 * more, for writes that never wait; a file is not: both openings would write over each other. */
static int log_stderr(void)
{
    struct stat info;

    if (fstat(STDERR_FILENO, &info) != 0 || (!S_ISFIFO(info.st_mode) && !S_ISCHR(info.st_mode)))
        return STDERR_FILENO;
    int descriptor = open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    return descriptor < 0 ? STDERR_FILENO : descriptor;
}

static void metrics_register_own(struct env_uv *uv)
{
    const struct metric own[] = {
        { .name = "tidemq_env_memory_bytes",
            .help = "Memory in use",
            .kind = METRIC_GAUGE,
            .value = &uv->mem.used_bytes },
        { .name = "tidemq_env_request_count",
            .help = "Requests to the system in flight",
            .kind = METRIC_GAUGE,
            .value = &uv->inflight_count },
        { .name = "tidemq_env_stream_count",
            .help = "Open connections, both directions",
            .kind = METRIC_GAUGE,
            .value = &uv->stream_count },
        { .name = "tidemq_env_accepted_total",
            .help = "Connections accepted",
            .kind = METRIC_COUNTER,
            .value = &uv->accepted_count },
        { .name = "tidemq_env_refused_total",
            .help = "Connections refused because descriptors ran out",
            .kind = METRIC_COUNTER,
            .value = &uv->refused_count },
        { .name = "tidemq_env_log_dropped_total",
            .help = "Log lines dropped because nobody took them",
            .kind = METRIC_COUNTER,
            .value = &uv->log_dropped_count },
    };

    for (size_t i = 0; i < ARRAY_COUNT(own); i++)
        metrics_register(uv->env.metrics, &own[i]);
}

/* The crash report may wait for a reader of stderr; the end of the process must not. */
static void crash_ends_soon(void)
{
    (void)signal(SIGALRM, SIG_DFL);
    (void)alarm(CRASH_REPORT_SECONDS);
}

static void process_limits_set(void)
{
    struct rlimit limit;

    assert_begin_with(crash_ends_soon);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* a file size limit then reads as FULL */
    setenv("UV_THREADPOOL_SIZE", THREAD_COUNT, 0);
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

/* Returns the number of threads that file reads may take: all but one of libuv's pool. */
static uint32_t reading_threads(void)
{
    const char *text = getenv("UV_THREADPOOL_SIZE");
    long count = strtol(text != NULL ? text : THREAD_COUNT, NULL, 10);

    return count > 1 ? (uint32_t)u64_min((uint64_t)count, THREADS_MAX) - 1 : 1;
}

static void loop_handles_init(struct env_uv *uv)
{
    uv_prepare_init(&uv->loop, &uv->prepare);
    uv_idle_init(&uv->loop, &uv->idle);
    uv_timer_init(&uv->loop, &uv->timer);
    uv_prepare_start(&uv->prepare, turn_on_prepare); /* so uv_run() goes on with nothing else */
    env_uv_work_init(uv);
    env_uv_read_init(uv);
    for (size_t i = 0; i < ENV_UV_SIGNAL_COUNT; i++) {
        int code = uv_signal_init(&uv->loop, &uv->signals[i]);
        ASSERT(code == 0);
        uv->signals[i].data = uv;
    }
}

enum status env_uv_create(const struct env_uv_options *options, struct env **out)
{
    process_limits_set();
    /* Pages of its own: the struct mem that owns all else lives in it. Zeroed. */
    struct env_uv *uv = (struct env_uv *)mmap(
        NULL, sizeof(*uv), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if ((void *)uv == MAP_FAILED)
        return STATUS_NO_MEMORY;
    int code = uv_loop_init(&uv->loop);
    if (code != 0) {
        munmap(uv, sizeof(*uv));
        return env_uv_status(code);
    }
    uv->log_descriptor = log_stderr();
    mem_init(&uv->mem, 0);
    env_uv_heap_init(uv);
    uv->ops = loop_ops;
    env_uv_file_ops(&uv->ops);
    env_uv_tcp_ops(&uv->ops);
    env_uv_work_ops(&uv->ops);
    uv->env.ops = &uv->ops;
    uv->env.mem = &uv->mem;
    uv->env.log = log_create(&uv->mem, &(struct log_options){
                                           .level = options->log_level,
                                           .write = log_write,
                                           .wall_ms = log_wall_ms,
                                           .context = uv,
                                       });
    uv->env.metrics = metrics_create(&uv->mem);
    metrics_register_own(uv);
    uint64_t seed;
    secret(&uv->env, &seed, sizeof(seed));
    prng_init(&uv->prng, seed);
    timers_init(&uv->timers, &uv->mem);
    uv->read_buffer = (uint8_t *)mem_alloc(&uv->mem, ENV_UV_READ_BUFFER_BYTES);
    uv->reserve_descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC);
    uv->reading_max = reading_threads();
    loop_handles_init(uv);
    *out = &uv->env;
    return STATUS_OK;
}

void env_uv_run(struct env *env)
{
    struct env_uv *uv = env_uv_of(env);

    while (!uv->is_stopping)
        uv_run(&uv->loop, UV_RUN_DEFAULT);
    uv->is_stopping = false;
}

void env_uv_stop(struct env *env)
{
    struct env_uv *uv = env_uv_of(env);

    uv->is_stopping = true;
    uv_stop(&uv->loop);
}

void env_uv_on_signal(struct env *env, void (*on_signal)(void *context, int signal), void *context)
{
    struct env_uv *uv = env_uv_of(env);
    static const int numbers[ENV_UV_SIGNAL_COUNT] = { SIGTERM, SIGINT, SIGHUP };

    uv->on_signal = on_signal;
    uv->on_signal_context = context;
    for (size_t i = 0; i < ENV_UV_SIGNAL_COUNT; i++) {
        int code = on_signal != NULL ? uv_signal_start(&uv->signals[i], signal_on_event, numbers[i])
                                     : uv_signal_stop(&uv->signals[i]);
        ASSERT(code == 0);
        if (on_signal == NULL)
            (void)signal(numbers[i], SIG_IGN);
    }
}

void env_uv_destroy(struct env *env)
{
    struct env_uv *uv = env_uv_of(env);

    ASSERT(uv->inflight_count == 0);
    ASSERT(uv->deferred == NULL);
    env_uv_tcp_close_left(uv);
    env_uv_read_deinit(uv);
    while (uv->polls != NULL)
        poll_stop(&uv->env, uv->polls);
    for (size_t i = 0; i < ENV_UV_SIGNAL_COUNT; i++)
        uv_close((uv_handle_t *)&uv->signals[i], NULL);
    env_uv_file_close_left(uv);
    env_uv_work_close_left(uv);
    uv_close((uv_handle_t *)&uv->prepare, NULL);
    uv_close((uv_handle_t *)&uv->idle, NULL);
    uv_close((uv_handle_t *)&uv->timer, NULL);
    while (uv_run(&uv->loop, UV_RUN_DEFAULT) != 0) /* until every handle is closed */
        ;
    int code = uv_loop_close(&uv->loop);
    ASSERT(code == 0);
    ASSERT(uv->stream_count == 0);
    env_uv_work_deinit(uv);
    env_uv_aio_deinit(uv);

    timers_deinit(&uv->timers);
    mem_free(&uv->mem, uv->read_buffer);
    metrics_destroy(uv->env.metrics);
    log_destroy(uv->env.log);
    mem_deinit(&uv->mem);
    if (uv->reserve_descriptor >= 0)
        close(uv->reserve_descriptor);
    if (uv->log_descriptor != STDERR_FILENO)
        close(uv->log_descriptor);
    munmap(uv, sizeof(*uv));
}
