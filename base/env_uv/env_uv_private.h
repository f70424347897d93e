/* What the files of the production backend share. Included in this folder alone: the only header of
 * ours that shows libuv.
 *
 * One turn of the loop: libuv's I/O and thread callbacks, closed handles, then (uv_prepare) the
 * timers that are due and the deferred requests, then writes of PROMPT files, then libuv waits.
 * Timers live in our heap; one uv_timer only bounds the wait. While requests stay deferred an idle
 * handle keeps it from waiting. Streams are read for a part of a turn, oldest first
 * (read_order.h).
 *
 * A request's `impl` begins with a struct env_uv_op, so that the deferred queue can settle a
 * request of any kind. Life of a request: env_uv_begin() at submit, env_uv_complete() from the
 * loop. */
#pragma once

#include <netinet/in.h>
#include <pthread.h>
#include <sys/socket.h>
#include <uv.h>

#include "base/assert.h"
#include "base/env.h"
#include "base/env_uv/env_uv.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/prng.h"
#include "base/read_order.h"

#define ENV_UV_READ_BUFFER_BYTES  (64 * 1024)
#define ENV_UV_DEFER_ROUNDS_MAX   16
#define ENV_UV_WAIT_MS_MAX        1000 /* libuv's clock stops in suspend, ours does not */
#define ENV_UV_ACCEPTS_A_TURN_MAX 64
#define ENV_UV_ACCEPT_PAUSE_MS    100 /* after an accept that no reserve descriptor could cure */
#define ENV_UV_SIGNAL_COUNT       3

struct env_uv_port_lock;
struct env_uv_poll;

struct env_uv {
    struct env env; /* first */
    struct mem mem;
    struct prng prng;
    uv_loop_t loop;
    int log_descriptor;
    bool is_log_owned; /* a file, not stderr */
    bool is_log_cut;   /* the last line went out in part: the next begins a new one */
    uint64_t log_dropped_count, log_dropped_said; /* lines that nobody took; of them, reported */

    uv_prepare_t prepare;
    uv_idle_t idle;
    uv_timer_t timer;
    struct heap timers;
    struct env_req *deferred;
    struct env_req *prompt; /* writes that the loop does at the end of its turn */
    uint64_t inflight_count;

    struct env_file *files;
    struct env_stream *streams;
    struct env_listener *listeners;
    struct env_uv_poll *polls;
    struct env_sql_thread *sql_threads;
    struct env_uv_port_lock *port_locks;

    struct read_order order;
    uint8_t *read_buffer;   /* one for all streams: a read callback only borrows it */
    int reserve_descriptor; /* given up to refuse a connection when descriptors ran out */
    uint64_t refusal_logged_ns;
    uint64_t accepted_count;
    uint64_t refused_count;
    uint64_t stream_count;

    uv_async_t sql_done_async;
    pthread_mutex_t sql_done_lock;
    struct env_req *sql_done; /* under the lock */

    uv_signal_t signals[ENV_UV_SIGNAL_COUNT];
    void (*on_signal)(void *context, int signal);
    void *on_signal_context;
    bool is_stopping;
};

/* Start of every request's impl. */
struct env_uv_op {
    void (*settle)(struct env_req *req); /* how the deferred queue ends it, from the loop */
};

static inline struct env_uv *env_uv_of(struct env *env)
{
    return CONTAINER_OF(env, struct env_uv, env);
}

static inline struct env_req *env_uv_req_of(void *impl)
{
    return CONTAINER_OF(impl, struct env_req, impl);
}

/* Takes the request over; its impl, whose size the caller has checked. */
void *env_uv_begin(struct env_uv *uv, struct env_req *req);
/* From the loop: the callback. The last touch of req. */
void env_uv_complete(struct env_req *req);
/* Ends `req` from the loop at the end of this turn: op->settle, req->status are set. */
void env_uv_defer(struct env_uv *uv, struct env_req *req);
/* The same with `status` and nothing to clean up. */
void env_uv_end_later(struct env_uv *uv, struct env_req *req, enum status status);
/* From errno or a negative libuv code. */
enum status env_uv_status(int code);

uint64_t env_uv_now_ns(struct env *env);
void env_uv_timer_start(struct env *env, struct env_timer *timer, uint64_t at_ns);
void env_uv_timer_stop(struct env *env, struct env_timer *timer);

/* env_uv_file.c */
void env_uv_file_prompt(struct env_uv *uv);
void env_uv_file_open(
    struct env *env, struct env_req *req, const char *path, unsigned flags, struct env_file **out);
void env_uv_file_close(struct env *env, struct env_req *req, struct env_file *file);
void env_uv_file_read(struct env *env, struct env_req *req, struct env_file *file, void *buffer,
    size_t size_bytes, uint64_t position);
void env_uv_file_write(struct env *env, struct env_req *req, struct env_file *file,
    const void *buffer, size_t size_bytes, uint64_t position);
void env_uv_file_sync(struct env *env, struct env_req *req, struct env_file *file);
void env_uv_file_size(struct env *env, struct env_req *req, struct env_file *file);
void env_uv_file_truncate(
    struct env *env, struct env_req *req, struct env_file *file, uint64_t size_bytes);
void env_uv_file_rename(struct env *env, struct env_req *req, const char *from, const char *to);
void env_uv_file_unlink(struct env *env, struct env_req *req, const char *path);
void env_uv_file_dir_make(struct env *env, struct env_req *req, const char *path);
void env_uv_file_dir_list(
    struct env *env, struct env_req *req, const char *path, struct env_dir_list *out);
void env_uv_file_dir_sync(struct env *env, struct env_req *req, const char *path);
void env_uv_file_space(
    struct env *env, struct env_req *req, const char *path, struct env_space *out);
void env_uv_file_close_left(struct env_uv *uv);

/* env_uv_stream.c */
union env_uv_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};
/* A literal; INVALID for anything else. */
MUST_USE enum status env_uv_stream_address_parse(
    const struct env_address *address, union env_uv_address *out);
void env_uv_stream_address_text(const union env_uv_address *address, struct env_address *out);
void env_uv_stream_option(int descriptor, int level, int name, int value); /* as well as it goes */
void env_uv_stream_keep_alive(int descriptor); /* whoever vanished is noticed */
void env_uv_stream_connect(struct env *env, struct env_req *req, const struct env_address *address,
    struct env_stream **out);
void env_uv_stream_peer(struct env_stream *stream, struct env_address *out);
void env_uv_stream_read_start(struct env_stream *stream, env_read_cb on_read, void *context);
void env_uv_stream_read_stop(struct env_stream *stream);
void env_uv_stream_group(struct env_stream *stream, uint64_t group);
void env_uv_stream_write(struct env_stream *stream, struct env_req *req, const struct bytes *slices,
    unsigned slice_count);
void env_uv_stream_close(struct env_stream *stream, struct env_req *req);
/* Takes the connected descriptor over; NULL if libuv refuses it (it is closed then). */
struct env_stream *env_uv_stream_adopt(
    struct env_uv *uv, int descriptor, const union env_uv_address *peer);
void env_uv_stream_close_left(struct env_uv *uv);

/* env_uv_listen.c */
enum status env_uv_listen_open(struct env *env, const struct env_listen_options *options,
    struct env_listener **out, uint32_t *holder_pid);
void env_uv_listen_address(struct env_listener *listener, struct env_address *out);
void env_uv_listen_close(struct env *env, struct env_req *req, struct env_listener *listener);
void env_uv_listen_close_left(struct env_uv *uv);

/* env_uv_port.c: who holds a port of this machine. */
/* One lock per process and port: IN_USE if another process has it, else OK. */
MUST_USE enum status env_uv_port_lock(
    struct env_uv *uv, uint16_t port, struct env_uv_port_lock **out);
void env_uv_port_unlock(struct env_uv *uv, struct env_uv_port_lock *lock); /* NULL is fine */
uint32_t env_uv_port_holder(uint16_t port);                                /* a pid, 0 if unknown */

/* env_uv_work.c */
void env_uv_work_submit(struct env *env, struct env_req *req, env_work_fn run, void *argument);
struct env_sql_thread *env_uv_work_sql_open(struct env *env, const char *name);
void env_uv_work_sql_close(struct env *env, struct env_req *req, struct env_sql_thread *thread);
void env_uv_work_sql(struct env *env, struct env_req *req, struct env_sql_thread *thread,
    env_work_fn run, void *argument);
const char *env_uv_work_sql_vfs(struct env *env);
void env_uv_work_init(struct env_uv *uv);
void env_uv_work_close_left(struct env_uv *uv);
void env_uv_work_deinit(struct env_uv *uv);

/* env_uv_poll.c */
void *env_uv_poll_start(
    struct env *env, int descriptor, void (*on_ready)(void *context), void *context);
void env_uv_poll_stop(struct env *env, void *poll);
void env_uv_poll_init(struct env_uv *uv);          /* the signal handles */
void env_uv_poll_signals_start(struct env_uv *uv); /* uv->on_signal is set */
void env_uv_poll_close_left(struct env_uv *uv);
