/* Threads: env_work on libuv's pool, and one thread per database. A database's requests wait in a
 * queue under its lock and run in order of submission, one at a time; what is done goes on one list
 * of the env, from which the loop completes it. */
#include "base/env_uv/env_uv_private.h"

#include "base/text.h"

#define THREAD_NAME_BYTES 16 /* the kernel's limit */

struct work_op {
    struct env_uv_op op;
    uv_work_t work;
    env_work_fn run;
    void *argument;
};
static_assert(sizeof(struct work_op) <= ENV_REQ_IMPL_BYTES, "work lives in impl");

struct sql_op {
    struct env_uv_op op;
    struct env_sql_thread *thread;
    env_work_fn run; /* NULL: close */
    void *argument;
};
static_assert(sizeof(struct sql_op) <= ENV_REQ_IMPL_BYTES, "a batch lives in impl");

struct env_sql_thread {
    struct env_uv *uv;
    struct env_sql_thread *prev, *next;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct env_req *queue; /* under the lock */
    bool is_stopping;      /* under the lock: the thread ends when the queue is empty */
    bool is_closing;       /* the loop's: nothing more may be submitted */
};

/* ---- work ------------------------------------------------------------------------------------ */

static void work_on_thread(uv_work_t *work)
{
    struct work_op *op = CONTAINER_OF(work, struct work_op, work);

    op->run(op->argument);
}

static void work_on_done(uv_work_t *work, int code)
{
    ASSERT(code == 0);
    env_uv_complete(env_uv_req_of(CONTAINER_OF(work, struct work_op, work)));
}

static void op_work(struct env *env, struct env_req *req, env_work_fn run, void *argument)
{
    struct env_uv *uv = env_uv_of(env);
    struct work_op *op = (struct work_op *)env_uv_begin(uv, req);

    op->run = run;
    op->argument = argument;
    int code = uv_queue_work(&uv->loop, &op->work, work_on_thread, work_on_done);
    ASSERT(code == 0);
}

/* ---- databases ------------------------------------------------------------------------------- */

static struct sql_op *sql_op_of(struct env_req *req)
{
    return (struct sql_op *)(void *)req->impl;
}

/* On the thread: NULL when it has to end. */
static struct env_req *sql_next(struct env_sql_thread *thread)
{
    pthread_mutex_lock(&thread->lock);
    while (thread->queue == NULL && !thread->is_stopping)
        pthread_cond_wait(&thread->wake, &thread->lock);
    struct env_req *req = thread->queue;
    if (req != NULL)
        DL_DELETE(thread->queue, req);
    pthread_mutex_unlock(&thread->lock);
    return req;
}

/* After it the loop may free req and, for a close, join the thread. */
static void sql_report(struct env_uv *uv, struct env_req *req)
{
    pthread_mutex_lock(&uv->sql_done_lock);
    DL_APPEND(uv->sql_done, req);
    pthread_mutex_unlock(&uv->sql_done_lock);
    uv_async_send(&uv->sql_done_async);
}

static void *sql_on_thread(void *argument)
{
    struct env_sql_thread *thread = (struct env_sql_thread *)argument;
    struct env_uv *uv = thread->uv;
    struct env_req *req;

    while ((req = sql_next(thread)) != NULL) {
        env_work_fn run = sql_op_of(req)->run;
        if (run != NULL)
            run(sql_op_of(req)->argument);
        sql_report(uv, req);
        if (run == NULL)
            break;
    }
    return NULL;
}

static void sql_thread_free(struct env_sql_thread *thread)
{
    int failed = pthread_join(thread->thread, NULL);
    ASSERT(failed == 0);
    ASSERT(thread->queue == NULL);
    DL_DELETE(thread->uv->sql_threads, thread);
    pthread_cond_destroy(&thread->wake);
    pthread_mutex_destroy(&thread->lock);
    mem_free(&thread->uv->mem, thread);
}

static void sql_on_done(uv_async_t *async)
{
    struct env_uv *uv = CONTAINER_OF(async, struct env_uv, sql_done_async);

    pthread_mutex_lock(&uv->sql_done_lock);
    struct env_req *batch = uv->sql_done;
    uv->sql_done = NULL;
    pthread_mutex_unlock(&uv->sql_done_lock);
    while (batch != NULL) {
        struct env_req *req = batch;
        DL_DELETE(batch, req);
        if (sql_op_of(req)->run == NULL)
            sql_thread_free(sql_op_of(req)->thread);
        env_uv_complete(req);
    }
}

static struct env_sql_thread *op_sql_open(struct env *env, const char *name)
{
    struct env_uv *uv = env_uv_of(env);
    struct env_sql_thread *thread = (struct env_sql_thread *)mem_alloc(&uv->mem, sizeof(*thread));
    char short_name[THREAD_NAME_BYTES];

    thread->uv = uv;
    pthread_mutex_init(&thread->lock, NULL);
    pthread_cond_init(&thread->wake, NULL);
    int failed = pthread_create(&thread->thread, NULL, sql_on_thread, thread);
    ASSERT(failed == 0); /* as with memory: a process that gets no thread cannot go on */
    (void)text_copy(short_name, sizeof(short_name), bytes_from_text(name));
    pthread_setname_np(thread->thread, short_name);
    DL_APPEND(uv->sql_threads, thread);
    return thread;
}

static void sql_submit(struct env *env, struct env_req *req, struct env_sql_thread *thread,
    env_work_fn run, void *argument)
{
    struct sql_op *op = (struct sql_op *)env_uv_begin(env_uv_of(env), req);

    ASSERT(!thread->is_closing);
    op->thread = thread;
    op->run = run;
    op->argument = argument;
    thread->is_closing = run == NULL;
    pthread_mutex_lock(&thread->lock);
    DL_APPEND(thread->queue, req);
    pthread_cond_signal(&thread->wake);
    pthread_mutex_unlock(&thread->lock);
}

static void op_sql_close(struct env *env, struct env_req *req, struct env_sql_thread *thread)
{
    sql_submit(env, req, thread, NULL, NULL);
}

static void op_sql(struct env *env, struct env_req *req, struct env_sql_thread *thread,
    env_work_fn run, void *argument)
{
    ASSERT(run != NULL);
    sql_submit(env, req, thread, run, argument);
}

static const char *op_sql_vfs(UNUSED struct env *env)
{
    return NULL;
}

void env_uv_work_init(struct env_uv *uv)
{
    pthread_mutex_init(&uv->sql_done_lock, NULL);
    int code = uv_async_init(&uv->loop, &uv->sql_done_async, sql_on_done);
    ASSERT(code == 0);
}

void env_uv_work_close_left(struct env_uv *uv)
{
    while (uv->sql_threads != NULL) {
        struct env_sql_thread *thread = uv->sql_threads;
        pthread_mutex_lock(&thread->lock);
        thread->is_stopping = true;
        pthread_cond_signal(&thread->wake);
        pthread_mutex_unlock(&thread->lock);
        sql_thread_free(thread);
    }
    uv_close((uv_handle_t *)&uv->sql_done_async, NULL);
}

void env_uv_work_deinit(struct env_uv *uv)
{
    ASSERT(uv->sql_done == NULL);
    pthread_mutex_destroy(&uv->sql_done_lock);
}

void env_uv_work_ops(struct env_ops *ops)
{
    ops->work = op_work;
    ops->sql_open = op_sql_open;
    ops->sql_close = op_sql_close;
    ops->sql = op_sql;
    ops->sql_vfs = op_sql_vfs;
}
