/* The env. Time, timers, randomness, files, streams, worker threads and databases come from here
 * and from nowhere else. Two backends stand behind it: env_uv (production, libuv) and env_sim
 * (virtual time, faulty disk, faulty streams, seeded). The same objects, compiled once, run in
 * both.
 *
 * Rules that both backends keep (tests/test_env_contract.c runs on both):
 *  1. Submit returns void. The callback fires exactly once, from the loop, never inside submit. The
 *     request and its buffers belong to env until then. Cancelling never frees.
 *  2. req->status is set before the callback; it is never a code of a library.
 *  3. Files complete in any order: log order is the caller's job. After a failed write or sync of a
 *     file nothing is known of what that write left; the caller gives the file up.
 *  4. The network is cut at the byte stream: data arrives in pieces of any size.
 *  5. One thread, one loop per env. Only env_work and env_sql functions run elsewhere.
 *  6. A node of the simulator that crashes gets no further callback. */
#pragma once

#include "base/bug.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/status.h"

#define ENV_REQ_IMPL_BYTES     512
#define ENV_TIMER_IMPL_BYTES   48
#define ENV_PATH_BYTES_MAX     1024
#define ENV_HOST_BYTES_MAX     256
#define ENV_IPV4_LIST_MAX      16
#define ENV_WRITE_SLICES_MAX   64
#define ENV_DIRECT_ALIGN_BYTES 4096 /* buffer, position and size of a DIRECT transfer */

struct env_req;
typedef void (*env_cb)(struct env_req *req);

struct env_req {
    enum status status; /* out, set before cb fires */
    uint64_t result;    /* out: bytes transferred, where that makes sense */

    /* private to env */
    env_cb cb;
    struct env_req *prev, *next;
    uint64_t at_ns;
    bool inflight;
    void *owner;
    alignas(max_align_t) unsigned char impl[ENV_REQ_IMPL_BYTES];
};

/* A one-shot timer. Zero it once; env_timer_stop() is safe at any time and final: after it the
 * callback does not fire. A started one may be started again: that moves it. */
struct env_timer {
    /* private to env */
    void (*cb)(struct env_timer *timer);
    alignas(max_align_t) unsigned char impl[ENV_TIMER_IMPL_BYTES];
};

struct env_address {
    char host[ENV_HOST_BYTES_MAX]; /* IPv4 or IPv6 literal without brackets, or a name */
    uint16_t port;
};

struct env_ipv4_list {
    uint32_t addresses[ENV_IPV4_LIST_MAX]; /* 127.0.0.1 is 0x7F000001 */
    uint32_t count;
};

/* ---- files ---------------------------------------------------------------------------------- */

struct env_file; /* owned by env from open to close */

enum env_file_flag {
    ENV_FILE_READ = 1 << 0,
    ENV_FILE_WRITE = 1 << 1,
    ENV_FILE_CREATE = 1 << 2,    /* make it if it is not there, mode 0600 */
    ENV_FILE_EXCLUSIVE = 1 << 3, /* with CREATE: EXISTS if it is there */
    ENV_FILE_DIRECT = 1 << 4,    /* O_DIRECT: transfers are aligned, else ASSERT */
    ENV_FILE_DSYNC = 1 << 5,     /* a write that succeeded is durable */
    ENV_FILE_LOCK = 1 << 6,      /* exclusive advisory lock until close; IN_USE if another has it */
    ENV_FILE_PROMPT = 1 << 7,    /* small writes may hold up the loop, while they take a moment */
};

struct env_range {
    uint64_t position;
    size_t size_bytes;
};

struct env_dir_list {
    char **names; /* sorted by bytes; without "." and ".."; memory by mem, freed by the caller */
    uint32_t count;
};

struct env_space {
    uint64_t total_bytes;
    uint64_t free_bytes; /* what an unprivileged process could still use */
};

/* ---- streams -------------------------------------------------------------------------------- */

struct env_stream; /* owned by env from connect or accept until the close callback */
struct env_listener;

/* Bytes came (borrowed until return), or the stream ended: END (orderly), DISCONNECTED (reset).
 * After a status other than OK no further call comes. */
typedef void (*env_read_cb)(
    struct env_stream *stream, enum status status, struct bytes data, void *context);
/* A stream is the callee's from now on. */
typedef void (*env_accept_cb)(
    struct env_listener *listener, struct env_stream *stream, void *context);

struct env_listen_options {
    struct env_address address; /* port 0: any */
    uint32_t backlog;
    env_accept_cb on_accept;
    void *context;
};

/* ---- the table ------------------------------------------------------------------------------ */

struct env;
typedef void (*env_work_fn)(void *argument);

struct env_sql_thread; /* one per database: its batches run in order, one at a time */

struct env_ops {
    uint64_t (*now_ns)(struct env *env);
    uint64_t (*wall_ms)(struct env *env);
    uint64_t (*random)(struct env *env);
    void (*secret)(struct env *env, void *out, size_t size_bytes);

    void (*timer_start)(struct env *env, struct env_timer *timer, uint64_t at_ns);
    void (*timer_stop)(struct env *env, struct env_timer *timer);
    void (*defer)(struct env *env, struct env_req *req);

    void (*file_open)(struct env *env, struct env_req *req, const char *path, unsigned flags,
        struct env_file **out);
    void (*file_close)(struct env *env, struct env_req *req, struct env_file *file);
    void (*file_read)(struct env *env, struct env_req *req, struct env_file *file, void *buffer,
        size_t size_bytes, uint64_t position);
    void (*file_read_ranges)(struct env *env, struct env_req *req, struct env_file *file,
        void *buffer, const struct env_range *ranges, uint32_t range_count);
    void (*file_write)(struct env *env, struct env_req *req, struct env_file *file,
        const void *buffer, size_t size_bytes, uint64_t position);
    void (*file_sync)(struct env *env, struct env_req *req, struct env_file *file);
    void (*file_size)(struct env *env, struct env_req *req, struct env_file *file);
    void (*file_truncate)(
        struct env *env, struct env_req *req, struct env_file *file, uint64_t size_bytes);
    void (*path_rename)(struct env *env, struct env_req *req, const char *from, const char *to);
    void (*path_unlink)(struct env *env, struct env_req *req, const char *path);
    void (*dir_make)(struct env *env, struct env_req *req, const char *path);
    void (*dir_list)(
        struct env *env, struct env_req *req, const char *path, struct env_dir_list *out);
    void (*dir_sync)(struct env *env, struct env_req *req, const char *path);
    void (*path_space)(
        struct env *env, struct env_req *req, const char *path, struct env_space *out);

    enum status (*listen)(struct env *env, const struct env_listen_options *options,
        struct env_listener **out, uint32_t *holder_pid);
    void (*listener_address)(struct env_listener *listener, struct env_address *out);
    void (*listener_close)(struct env *env, struct env_req *req, struct env_listener *listener);
    void (*connect)(struct env *env, struct env_req *req, const struct env_address *address,
        struct env_stream **out);
    void (*resolve)(
        struct env *env, struct env_req *req, const char *host, struct env_ipv4_list *out);
    void (*stream_peer)(struct env_stream *stream, struct env_address *out);
    void (*stream_read_start)(struct env_stream *stream, env_read_cb on_read, void *context);
    void (*stream_read_stop)(struct env_stream *stream);
    void (*stream_group)(struct env_stream *stream, uint64_t group); /* NULL: work takes no time */
    bool (*stream_has_unread)(struct env_stream *stream);            /* likewise */
    void (*stream_write)(struct env_stream *stream, struct env_req *req, const struct bytes *slices,
        unsigned slice_count);
    void (*stream_shutdown)(struct env_stream *stream);
    void (*stream_abort)(struct env_stream *stream);
    void (*stream_close)(struct env_stream *stream, struct env_req *req);

    void (*work)(struct env *env, struct env_req *req, env_work_fn run, void *argument);
    struct env_sql_thread *(*sql_open)(struct env *env, const char *name);
    void (*sql_close)(struct env *env, struct env_req *req, struct env_sql_thread *thread);
    void (*sql)(struct env *env, struct env_req *req, struct env_sql_thread *thread,
        env_work_fn run, void *argument);
    const char *(*sql_vfs)(struct env *env);

    void *(*poll_start)(
        struct env *env, int descriptor, void (*on_ready)(void *context), void *context);
    void (*poll_stop)(struct env *env, void *poll);
};

/* How long the bytes of a read have waited because the loop is saturated. */
struct env_read_delay {
    uint64_t
        behind_ns; /* for so long the stream's group has had a standing queue; 0: it has none */
    uint64_t waited_ns; /* the age of the bytes, at most `behind_ns` */
};

struct env {
    const struct env_ops *ops;
    struct mem *mem;
    struct log *log;
    struct metrics *metrics;
    struct env_http *http;       /* see base/env_http.h; NULL in a program that makes no requests */
    struct env_command *command; /* see base/env_command.h; NULL in a program that runs none */
    const char *bug;             /* NULL, or in simulation the planted one: base/bug.h */
    uint64_t turn_ns;            /* private: env_turn_ns() */

    struct env_read_delay read_delay; /* during a read callback; otherwise 0 */
    /* in: tenants took turns in work that the groups of the streams do not show, such as forwarded
     * sends. The loop clears it, and keeps its turns short for a while. */
    bool is_shared;
};

static inline void env_req_begin_(struct env_req *req, env_cb cb)
{
    req->cb = cb;
    req->status = STATUS_OK;
    req->result = 0;
}

/* CLOCK_BOOTTIME: the only clock for durations. Never falls. */
static inline uint64_t env_now_ns(struct env *env)
{
    return env->ops->now_ns(env);
}

/* The same, as it was when the loop began with what it does now, up to a millisecond ago: for what
 * each request asks. */
static inline uint64_t env_turn_ns(struct env *env)
{
    return env->turn_ns != 0 ? env->turn_ns : env_now_ns(env);
}

static inline uint64_t env_now_ms(struct env *env)
{
    return env_now_ns(env) / 1000000u;
}

/* Milliseconds since 1970, for people and cluster time; may jump. */
static inline uint64_t env_wall_ms(struct env *env)
{
    return env->ops->wall_ms(env);
}

/* The node's seeded generator; not for secrets. */
static inline uint64_t env_random(struct env *env)
{
    return env->ops->random(env);
}

/* Keys, ids, nonces: from the kernel; in simulation from the seed. */
static inline void env_secret(struct env *env, void *out, size_t size_bytes)
{
    env->ops->secret(env, out, size_bytes);
}

/* Fires from the loop at `at_ns` or later, timers of one instant in the order of their start. */
static inline void env_timer_start(
    struct env *env, struct env_timer *timer, uint64_t at_ns, void (*cb)(struct env_timer *timer))
{
    timer->cb = cb;
    env->ops->timer_start(env, timer, at_ns);
}

static inline void env_timer_after_ms(
    struct env *env, struct env_timer *timer, uint64_t ms, void (*cb)(struct env_timer *timer))
{
    env_timer_start(env, timer, env_now_ns(env) + ms * 1000000u, cb);
}

static inline void env_timer_stop(struct env *env, struct env_timer *timer)
{
    env->ops->timer_stop(env, timer);
}

/* Runs at the end of this turn of the loop (before it waits for I/O again), in order of submission;
 * what is deferred meanwhile runs in the same turn's next round, rounds are bounded. */
static inline void env_defer(struct env *env, struct env_req *req, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->defer(env, req);
}

/* OK with *out; NOT_FOUND, EXISTS, IN_USE, DENIED, FULL, IO. `path` may go once submit returned. */
static inline void env_file_open(struct env *env, struct env_req *req, const char *path,
    unsigned flags, struct env_file **out, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_open(env, req, path, flags, out);
}

/* No transfer of the file may be in flight. The handle is gone when cb fires. */
static inline void env_file_close(
    struct env *env, struct env_req *req, struct env_file *file, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_close(env, req, file);
}

/* req->result: bytes read, fewer than asked only at the end of the file. */
static inline void env_file_read(struct env *env, struct env_req *req, struct env_file *file,
    void *buffer, size_t size_bytes, uint64_t position, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_read(env, req, file, buffer, size_bytes, position);
}

/* Reads several ranges into `buffer`, one after the other, in one job of a thread. `ranges` is
 * borrowed until cb. req->result counts the bytes of all ranges. The first range that passes the
 * end of the file is the last one that is read. An error in any range fails the request. */
static inline void env_file_read_ranges(struct env *env, struct env_req *req, struct env_file *file,
    void *buffer, const struct env_range *ranges, uint32_t range_count, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_read_ranges(env, req, file, buffer, ranges, range_count);
}

/* OK: all of it was written (and is durable with DSYNC). FULL or IO: unknown how much. */
static inline void env_file_write(struct env *env, struct env_req *req, struct env_file *file,
    const void *buffer, size_t size_bytes, uint64_t position, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_write(env, req, file, buffer, size_bytes, position);
}

static inline void env_file_sync(
    struct env *env, struct env_req *req, struct env_file *file, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_sync(env, req, file);
}

/* req->result: size in bytes. */
static inline void env_file_size(
    struct env *env, struct env_req *req, struct env_file *file, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_size(env, req, file);
}

static inline void env_file_truncate(
    struct env *env, struct env_req *req, struct env_file *file, uint64_t size_bytes, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->file_truncate(env, req, file, size_bytes);
}

/* Names are durable only after env_dir_sync() of the directory (of both, for a move). */
static inline void env_path_rename(
    struct env *env, struct env_req *req, const char *from, const char *to, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->path_rename(env, req, from, to);
}

static inline void env_path_unlink(
    struct env *env, struct env_req *req, const char *path, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->path_unlink(env, req, path);
}

/* Mode 0700. EXISTS if something is there. */
static inline void env_dir_make(struct env *env, struct env_req *req, const char *path, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->dir_make(env, req, path);
}

static inline void env_dir_list(
    struct env *env, struct env_req *req, const char *path, struct env_dir_list *out, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->dir_list(env, req, path, out);
}

static inline void env_dir_sync(struct env *env, struct env_req *req, const char *path, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->dir_sync(env, req, path);
}

static inline void env_path_space(
    struct env *env, struct env_req *req, const char *path, struct env_space *out, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->path_space(env, req, path, out);
}

/* At once: OK with *out; IN_USE with *holder_pid (0 if unknown); DENIED, INVALID, IO. */
static inline MUST_USE enum status env_listen(struct env *env,
    const struct env_listen_options *options, struct env_listener **out, uint32_t *holder_pid)
{
    return env->ops->listen(env, options, out, holder_pid);
}

static inline void env_listener_address(
    struct env *env, struct env_listener *listener, struct env_address *out)
{
    env->ops->listener_address(listener, out);
}

static inline void env_listener_close(
    struct env *env, struct env_req *req, struct env_listener *listener, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->listener_close(env, req, listener);
}

/* OK with *out; UNAVAILABLE (refused, no route), NOT_FOUND (no such name). It has no deadline. */
static inline void env_connect(struct env *env, struct env_req *req,
    const struct env_address *address, struct env_stream **out, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->connect(env, req, address, out);
}

/* Finds the IPv4 addresses of a name. OK with *out, which is empty if the name has none;
 * UNAVAILABLE if the resolver has failed. It has no deadline. */
static inline void env_resolve(
    struct env *env, struct env_req *req, const char *host, struct env_ipv4_list *out, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->resolve(env, req, host, out);
}

static inline void env_stream_peer(
    struct env *env, struct env_stream *stream, struct env_address *out)
{
    env->ops->stream_peer(stream, out);
}

static inline void env_stream_read_start(
    struct env *env, struct env_stream *stream, env_read_cb on_read, void *context)
{
    env->ops->stream_read_start(stream, on_read, context);
}

/* No read callback comes after it, until started again. */
static inline void env_stream_read_stop(struct env *env, struct env_stream *stream)
{
    env->ops->stream_read_stop(stream);
}

/* Streams of one group take turns with each other, and together with other groups: see
 * read_order.h. Streams that were given none are one more group. */
static inline void env_stream_group(struct env *env, struct env_stream *stream, uint64_t group)
{
    if (env->ops->stream_group != NULL)
        env->ops->stream_group(stream, group);
}

/* Bytes have come that this process has not got round to. */
static inline bool env_stream_has_unread(struct env *env, struct env_stream *stream)
{
    return env->ops->stream_has_unread != NULL && env->ops->stream_has_unread(stream);
}

/* The bytes (not the slice array) are borrowed until cb. OK: handed to the kernel, no more is
 * known. Several may be in flight: they go out in order. slice_count <= ENV_WRITE_SLICES_MAX. */
static inline void env_stream_write(struct env *env, struct env_stream *stream, struct env_req *req,
    const struct bytes *slices, unsigned slice_count, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->stream_write(stream, req, slices, slice_count);
}

/* No write is in flight, and none follows: the peer reads END behind the last one. Reading goes on.
 * That is TCP's half-close. */
static inline void env_stream_shutdown(struct env *env, struct env_stream *stream)
{
    env->ops->stream_shutdown(stream);
}

/* Makes the close that follows send a reset, so that the peer reads DISCONNECTED instead of END. */
static inline void env_stream_abort(struct env *env, struct env_stream *stream)
{
    env->ops->stream_abort(stream);
}

/* Writes in flight complete first (CANCELLED unless they were done); then cb, and the handle is
 * gone. What was not sent yet is dropped. No read callback comes any more. */
static inline void env_stream_close(
    struct env *env, struct env_stream *stream, struct env_req *req, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->stream_close(stream, req);
}

/* A function of its argument alone, on a thread; in simulation inline with a drawn duration. */
static inline void env_work(
    struct env *env, struct env_req *req, env_work_fn run, void *argument, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->work(env, req, run, argument);
}

/* A database's thread. `name` is for logs. Never NULL. */
static inline struct env_sql_thread *env_sql_open(struct env *env, const char *name)
{
    return env->ops->sql_open(env, name);
}

static inline void env_sql_close(
    struct env *env, struct env_req *req, struct env_sql_thread *thread, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->sql_close(env, req, thread);
}

/* Runs `run` on that thread, in order of submission. In simulation inline; a crash may fall between
 * any two of its disk operations. */
static inline void env_sql(struct env *env, struct env_req *req, struct env_sql_thread *thread,
    env_work_fn run, void *argument, env_cb cb)
{
    env_req_begin_(req, cb);
    env->ops->sql(env, req, thread, run, argument);
}

/* The SQLite VFS that base/sql.c opens databases with; NULL is SQLite's own. */
static inline const char *env_sql_vfs(struct env *env)
{
    return env->ops->sql_vfs(env);
}

/* Readiness of a foreign descriptor (level-triggered), for net/program/http_admin.c alone. */
static inline void *env_poll_start(
    struct env *env, int descriptor, void (*on_ready)(void *context), void *context)
{
    return env->ops->poll_start(env, descriptor, on_ready, context);
}

static inline void env_poll_stop(struct env *env, void *poll)
{
    env->ops->poll_stop(env, poll);
}
