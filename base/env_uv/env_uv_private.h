/* What the files of the production backend share. Included in this folder alone: the only header of
 * ours that shows libuv.
 *
 * One turn of the loop: libuv's I/O and thread callbacks, closed handles, then (uv_prepare)
 * streams that have waited (read_order.h), the timers that are due and the deferred requests, then
 * writes of PROMPT files, then libuv waits. Timers are our own; one uv_timer only bounds the
 * wait. While requests stay deferred or streams wait, an idle handle keeps it from waiting.
 *
 * A request's `impl` begins with a struct env_uv_op, so that the deferred queue can settle a
 * request of any kind. Life of a request: env_uv_begin() at submit, env_uv_complete() from the
 * loop. */
#pragma once

#include <pthread.h>
#include <uv.h>

#include "base/assert.h"
#include "base/env.h"
#include "base/env_uv/env_uv.h"
#include "base/list.h"
#include "base/prng.h"
#include "base/env_uv/read_order.h"
#include "base/timers.h"

#define ENV_UV_READ_BUFFER_BYTES  (64 * 1024)
#define ENV_UV_PROMPT_READS_MAX   8 /* in a row without waiting: the stream is libuv's again */
#define ENV_UV_EDGES_AT_ONCE      256
#define ENV_UV_DEFER_ROUNDS_MAX   16
#define ENV_UV_WAIT_MS_MAX        1000 /* libuv's clock stops in suspend, ours does not */
#define ENV_UV_ACCEPTS_A_TURN_MAX 64
#define ENV_UV_ACCEPT_PAUSE_MS    100 /* after an accept that no reserve descriptor could cure */
#define ENV_UV_SIGNAL_COUNT       3
#define ENV_UV_HUGE_PAGE_BYTES    (2u << 20)
#define ENV_UV_AIO_COUNT          8

struct env_uv_poll;

/* A context of Linux's asynchronous I/O. It belongs to the thread that has set `is_taken`. */
struct env_uv_aio {
    unsigned long context; /* 0: not created yet */
    bool is_taken, is_refused;
};

struct env_uv {
    struct env env; /* first */
    struct env_ops ops;
    struct mem mem;
    uintptr_t heap_begin, heap_mark; /* libc's heap: beyond the mark it is advised again */
    uint64_t heap_trim_ns;           /* when its free pages are given back next; 0: never */
    struct prng prng;
    uv_loop_t loop;
    int log_descriptor;
    bool is_log_cut; /* the last line went out in part: the next begins a new one */
    uint64_t log_dropped_count, log_dropped_said; /* lines that nobody took; of them, reported */

    uv_prepare_t prepare;
    uv_idle_t idle;
    uv_timer_t timer;
    struct timers timers;
    struct env_req *deferred;
    struct env_req *prompt; /* writes that the loop does at the end of its turn */
    struct env_req *reads;  /* file reads that wait for their share of the thread pool */
    uint32_t reading_count; /* file reads in the thread pool */
    uint32_t reading_max;
    struct env_uv_aio aio[ENV_UV_AIO_COUNT];
    uint64_t inflight_count;

    struct env_file *files;
    struct env_stream *streams;
    struct env_listener *listeners;
    struct env_uv_poll *polls;
    struct env_sql_thread *sql_threads;

    struct read_order order;
    int edge_descriptor; /* the epoll set of streams that have waited; -1: there is none */
    uv_poll_t edge_poll;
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

/* Each file fills in its part of the table, and closes at the end what was left open. */
void env_uv_file_ops(struct env_ops *ops);
void env_uv_file_prompt(struct env_uv *uv); /* does the writes of uv->prompt */
void env_uv_file_close_left(struct env_uv *uv);

/* Reads all ranges, on any thread. Returns their size, or 0 if the caller has to read them. */
uint64_t env_uv_aio_read(struct env_uv *uv, int descriptor, void *buffer,
    const struct env_range *ranges, uint32_t range_count);
void env_uv_aio_deinit(struct env_uv *uv);

void env_uv_tcp_ops(struct env_ops *ops);
void env_uv_tcp_close_left(struct env_uv *uv);

void env_uv_read_init(struct env_uv *uv);
void env_uv_read_waiting(struct env_uv *uv); /* those whose turn it is: read_order.h */
void env_uv_read_deinit(struct env_uv *uv);  /* when no stream is left */

void env_uv_heap_init(struct env_uv *uv);
void env_uv_heap_advise(struct env_uv *uv); /* in each turn */

/* env_uv_port.c. A descriptor that tells others who listens there; -1: somebody else does that. */
int env_uv_port_name_take(uint16_t port, const char *host);
/* A pid, 0 if unknown. `text` is `wanted` as a literal. */
uint32_t env_uv_port_holder(const struct sockaddr *wanted, const struct env_address *text);

void env_uv_work_ops(struct env_ops *ops);
void env_uv_work_init(struct env_uv *uv);
void env_uv_work_close_left(struct env_uv *uv);
void env_uv_work_deinit(struct env_uv *uv);

int env_uv_file_descriptor(const struct env_file *file);
