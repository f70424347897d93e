/* Files over libuv's thread pool. Each request is one function on a pool thread with plain system
 * calls, so short transfers, EINTR and multi-step requests (open and lock, sync of a directory)
 * need no second trip. The thread touches the op, the file's descriptor and the caller's buffer;
 * memory and handles are the loop's.
 *
 * Small writes of a PROMPT file are done by the loop itself, last in its turn, when all else is
 * told: two switches of threads cost as much as a write to a good disk. One that takes long sends
 * those that follow to the pool for a while, so that a slow disk stops the loop seldom, and a hung
 * one once.
 *
 * Reads never take all threads of the pool, so that a commit does not wait behind them.
 *
 * A transfer of a DIRECT file that the kernel cut short goes on at the last aligned byte: writing
 * the same bytes again changes nothing. */
#include "base/env_uv/env_uv_private.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define STALLS_MAX       3 /* transfers in a row that moved nothing */
#define PROMPT_BYTES_MAX (64u << 10)
#define PROMPT_NS_MAX    2000000u
#define PROMPT_REST_NS   20000000u

struct env_file {
    int descriptor;
    unsigned flags;
    uint32_t inflight_count;
    bool is_direct_refused; /* the file system knows no O_DIRECT */
    uint64_t prompt_at_ns;  /* PROMPT: not before */
    struct env_file *prev, *next;
};

struct file_op {
    struct env_uv_op op;
    uv_work_t work;
    int (*run)(struct file_op *op);     /* on a thread: 0 or an errno */
    void (*finish)(struct file_op *op); /* on the loop, before the callback; or NULL */
    struct env_uv *uv;
    struct env_file *file;
    char *path;          /* owned copy; for a rename both, one behind the other */
    const char *path_to; /* in `path` */
    uint8_t *buffer;     /* borrowed from the caller */
    size_t size_bytes;
    uint64_t position;
    const struct env_range *ranges; /* borrowed from the caller */
    uint32_t range_count;
    uint64_t result;
    struct env_file **out_file;
    struct env_space *out_space;
    int error;
    bool has_left_direct;
};
static_assert(sizeof(struct file_op) <= ENV_REQ_IMPL_BYTES, "a file request lives in impl");

struct list_op {
    struct env_uv_op op;
    struct env_uv *uv;
    struct env_dir_list *out;
    uv_fs_t fs;
};
static_assert(sizeof(struct list_op) <= ENV_REQ_IMPL_BYTES, "a listing lives in impl");

static void file_on_thread(uv_work_t *work)
{
    struct file_op *op = CONTAINER_OF(work, struct file_op, work);

    op->error = op->run(op);
}

static void file_on_done(uv_work_t *work, int code)
{
    struct file_op *op = CONTAINER_OF(work, struct file_op, work);
    struct env_req *req = env_uv_req_of(op);

    ASSERT(code == 0);
    req->status = env_uv_status(op->error);
    req->result = op->error == 0 ? op->result : 0;
    if (op->finish != NULL)
        op->finish(op);
    mem_free(&op->uv->mem, op->path);
    env_uv_complete(req);
}

static struct file_op *op_begin(
    struct env *env, struct env_req *req, int (*run)(struct file_op *op))
{
    struct env_uv *uv = env_uv_of(env);
    struct file_op *op = (struct file_op *)env_uv_begin(uv, req);

    *op = (struct file_op){ .op = op->op, .run = run, .uv = uv };
    return op;
}

static void op_submit(struct file_op *op)
{
    int code = uv_queue_work(&op->uv->loop, &op->work, file_on_thread, file_on_done);
    ASSERT(code == 0);
}

void env_uv_file_prompt(struct env_uv *uv)
{
    while (uv->prompt != NULL) {
        struct env_req *req = uv->prompt;
        struct file_op *op = (struct file_op *)(void *)req->impl;
        struct env_file *file = op->file;
        uint64_t begun_ns = env_uv_now_ns(&uv->env);

        DL_DELETE(uv->prompt, req);
        op->error = op->run(op);
        uint64_t now_ns = env_uv_now_ns(&uv->env);
        if (now_ns - begun_ns > PROMPT_NS_MAX)
            file->prompt_at_ns = now_ns + PROMPT_REST_NS;
        file_on_done(&op->work, 0);
    }
}

/* Copies the path, or ends the request: a path comes from the operator's configuration. */
static bool op_take_path(struct file_op *op, const char *path)
{
    size_t size_bytes = strlen(path);

    if (size_bytes == 0 || size_bytes >= ENV_PATH_BYTES_MAX) {
        env_uv_end_later(op->uv, env_uv_req_of(op), STATUS_INVALID);
        return false;
    }
    op->path = mem_copy_text(&op->uv->mem, path);
    return true;
}

/* ---- open and close -------------------------------------------------------------------------- */

static int open_flags(unsigned flags)
{
    bool is_read = (flags & ENV_FILE_READ) != 0;
    bool is_write = (flags & ENV_FILE_WRITE) != 0;
    int out = O_CLOEXEC | (is_read && is_write ? O_RDWR : is_write ? O_WRONLY : O_RDONLY);

    if (flags & ENV_FILE_CREATE)
        out |= O_CREAT;
    if (flags & ENV_FILE_EXCLUSIVE)
        out |= O_EXCL;
    if (flags & ENV_FILE_DIRECT)
        out |= O_DIRECT;
    if (flags & ENV_FILE_DSYNC)
        out |= O_DSYNC;
    return out;
}

static int open_retry(const char *path, int flags)
{
    int descriptor;

    do
        descriptor = open(path, flags, 0600);
    while (descriptor < 0 && errno == EINTR);
    return descriptor;
}

/* A new file for direct writes is written again in place: a file system that copies on write
 * (btrfs) would want space for that each time. Others do not know the flag, and need none. */
static void overwrite_in_place(int descriptor)
{
    int attributes;

    if (ioctl(descriptor, FS_IOC_GETFLAGS, &attributes) != 0)
        return;
    attributes |= FS_NOCOW_FL;
    (void)ioctl(descriptor, FS_IOC_SETFLAGS, &attributes);
}

static int open_run(struct file_op *op)
{
    struct env_file *file = op->file;
    int flags = open_flags(file->flags);

    file->descriptor = open_retry(op->path, flags);
    if (file->descriptor < 0 && errno == EINVAL && (flags & O_DIRECT)) {
        /* A file system without O_DIRECT (which may have made the file): DSYNC still holds. */
        file->is_direct_refused = true;
        file->descriptor = open_retry(op->path, flags & ~(O_DIRECT | O_EXCL));
    }
    if (file->descriptor < 0)
        return errno;
    if ((file->flags & ENV_FILE_DIRECT) && (file->flags & ENV_FILE_EXCLUSIVE))
        overwrite_in_place(file->descriptor);
    if ((file->flags & ENV_FILE_LOCK) && flock(file->descriptor, LOCK_EX | LOCK_NB) != 0) {
        int error = errno;
        close(file->descriptor);
        return error;
    }
    return 0;
}

static void open_finish(struct file_op *op)
{
    if (op->error != 0) {
        mem_free(&op->uv->mem, op->file);
        return;
    }
    if (op->file->is_direct_refused)
        LOG_EVENT(&op->uv->env, LOG_WARN, "file.direct_refused", "path=%s", op->path);
    DL_APPEND(op->uv->files, op->file);
    *op->out_file = op->file;
}

static void op_file_open(
    struct env *env, struct env_req *req, const char *path, unsigned flags, struct env_file **out)
{
    struct file_op *op = op_begin(env, req, open_run);

    ASSERT(flags & (ENV_FILE_READ | ENV_FILE_WRITE));
    ASSERT_IF(flags & ENV_FILE_EXCLUSIVE, flags & ENV_FILE_CREATE);
    if (!op_take_path(op, path))
        return;
    op->file = (struct env_file *)mem_alloc(&op->uv->mem, sizeof(*op->file));
    op->file->flags = flags;
    op->out_file = out;
    op->finish = open_finish;
    op_submit(op);
}

static int close_run(struct file_op *op)
{
    /* After EINTR Linux has closed it. */
    return close(op->file->descriptor) == 0 || errno == EINTR ? 0 : errno;
}

static void close_finish(struct file_op *op)
{
    mem_free(&op->uv->mem, op->file);
}

static void op_file_close(struct env *env, struct env_req *req, struct env_file *file)
{
    struct file_op *op = op_begin(env, req, close_run);

    ASSERT(file->inflight_count == 0);
    DL_DELETE(op->uv->files, file);
    op->file = file;
    op->finish = close_finish;
    op_submit(op);
}

void env_uv_file_close_left(struct env_uv *uv)
{
    while (uv->files != NULL) {
        struct env_file *file = uv->files;
        DL_DELETE(uv->files, file);
        close(file->descriptor);
        mem_free(&uv->mem, file);
    }
}

/* ---- transfers ------------------------------------------------------------------------------- */

static bool is_aligned(const struct file_op *op)
{
    return (uintptr_t)op->buffer % ENV_DIRECT_ALIGN_BYTES == 0 &&
           op->size_bytes % ENV_DIRECT_ALIGN_BYTES == 0 &&
           op->position % ENV_DIRECT_ALIGN_BYTES == 0;
}

/* Where a transfer goes on that ended after `done_bytes`. */
static size_t resume_at(const struct file_op *op, size_t done_bytes)
{
    bool is_direct = (op->file->flags & ENV_FILE_DIRECT) && done_bytes < op->size_bytes;

    return is_direct ? done_bytes - done_bytes % ENV_DIRECT_ALIGN_BYTES : done_bytes;
}

/* A disk whose sectors are larger than our alignment lets a file be opened for direct transfers,
 * and refuses each. They go through the page cache then, and DSYNC still holds. Other threads may
 * meet the same at the same time. False: it is another error. */
static bool leave_direct(struct file_op *op)
{
    int error = errno, descriptor = op->file->descriptor;

    if (error != EINVAL || !(op->file->flags & ENV_FILE_DIRECT) || op->has_left_direct)
        return false;
    int flags = fcntl(descriptor, F_GETFL);
    op->has_left_direct = flags >= 0 && fcntl(descriptor, F_SETFL, flags & ~O_DIRECT) == 0;
    errno = error;
    return op->has_left_direct;
}

static int write_run(struct file_op *op)
{
    size_t done_bytes = 0;
    unsigned stall_count = 0;

    while (done_bytes < op->size_bytes) {
        ssize_t wrote = pwrite(op->file->descriptor, op->buffer + done_bytes,
            op->size_bytes - done_bytes, (off_t)(op->position + done_bytes));
        if (wrote < 0 && (errno == EINTR || leave_direct(op)))
            continue;
        if (wrote < 0)
            return errno;
        size_t next_bytes = resume_at(op, done_bytes + (size_t)wrote);
        stall_count = next_bytes > done_bytes ? 0 : stall_count + 1;
        if (stall_count > STALLS_MAX)
            return EIO;
        done_bytes = next_bytes;
    }
    op->result = done_bytes;
    return 0;
}

static int read_run(struct file_op *op)
{
    size_t done_bytes = 0;
    unsigned stall_count = 0;

    while (done_bytes < op->size_bytes) {
        ssize_t got = pread(op->file->descriptor, op->buffer + done_bytes,
            op->size_bytes - done_bytes, (off_t)(op->position + done_bytes));
        if (got < 0 && (errno == EINTR || leave_direct(op)))
            continue;
        if (got < 0)
            return errno;
        if (got == 0)
            break;
        size_t reached_bytes = done_bytes + (size_t)got;
        size_t next_bytes = resume_at(op, reached_bytes);
        if (next_bytes < reached_bytes) { /* DIRECT, off the grid: the file's end, or cut short */
            struct stat info;

            if (fstat(op->file->descriptor, &info) != 0)
                return errno;
            if (op->position + reached_bytes >= (uint64_t)info.st_size) {
                done_bytes = reached_bytes;
                break;
            }
            if (++stall_count > STALLS_MAX)
                return EIO;
        }
        done_bytes = next_bytes;
    }
    op->result = done_bytes;
    return 0;
}

static int read_ranges_run(struct file_op *op)
{
    uint64_t done_bytes = 0;

    op->result =
        env_uv_aio_read(op->uv, op->file->descriptor, op->buffer, op->ranges, op->range_count);
    if (op->result > 0)
        return 0;
    for (uint32_t i = 0; i < op->range_count; i++) {
        op->position = op->ranges[i].position;
        op->size_bytes = op->ranges[i].size_bytes;
        int error = read_run(op);
        if (error != 0)
            return error;
        done_bytes += op->result;
        if (op->result < op->size_bytes)
            break;
        op->buffer += op->size_bytes;
    }
    op->result = done_bytes;
    return 0;
}

static void file_leave(struct file_op *op)
{
    ASSERT(op->file->inflight_count > 0);
    op->file->inflight_count--;
    if (op->has_left_direct && !op->file->is_direct_refused)
        LOG_EVENT(&op->uv->env, LOG_WARN, "file.direct_refused", "position=%llu",
            (unsigned long long)op->position);
    op->file->is_direct_refused |= op->has_left_direct;
}

static struct file_op *file_begin(
    struct env *env, struct env_req *req, struct env_file *file, int (*run)(struct file_op *op))
{
    struct file_op *op = op_begin(env, req, run);

    op->file = file;
    op->finish = file_leave;
    file->inflight_count++;
    return op;
}

static void transfer_set(struct file_op *op, void *buffer, size_t size_bytes, uint64_t position)
{
    op->buffer = (uint8_t *)buffer;
    op->size_bytes = size_bytes;
    op->position = position;
    ASSERT_IF(op->file->flags & ENV_FILE_DIRECT, is_aligned(op));
    ASSERT(position <= INT64_MAX - size_bytes);
}

static void reads_submit(struct env_uv *uv)
{
    while (uv->reads != NULL && uv->reading_count < uv->reading_max) {
        struct env_req *req = uv->reads;

        DL_DELETE(uv->reads, req);
        uv->reading_count++;
        op_submit((struct file_op *)(void *)req->impl);
    }
}

static void read_finish(struct file_op *op)
{
    file_leave(op);
    op->uv->reading_count--;
    reads_submit(op->uv);
}

static void read_enqueue(struct file_op *op)
{
    struct env_req *req = env_uv_req_of(op);

    ASSERT(op->file->flags & ENV_FILE_READ);
    op->finish = read_finish;
    DL_APPEND(op->uv->reads, req);
    reads_submit(op->uv);
}

static void op_file_read(struct env *env, struct env_req *req, struct env_file *file, void *buffer,
    size_t size_bytes, uint64_t position)
{
    struct file_op *op = file_begin(env, req, file, read_run);

    transfer_set(op, buffer, size_bytes, position);
    read_enqueue(op);
}

static void op_file_read_ranges(struct env *env, struct env_req *req, struct env_file *file,
    void *buffer, const struct env_range *ranges, uint32_t range_count)
{
    struct file_op *op = file_begin(env, req, file, read_ranges_run);

    for (uint32_t i = 0; i < range_count; i++) /* This checks each range's alignment. */
        transfer_set(op, buffer, ranges[i].size_bytes, ranges[i].position);
    op->ranges = ranges;
    op->range_count = range_count;
    read_enqueue(op);
}

static void op_file_write(struct env *env, struct env_req *req, struct env_file *file,
    const void *buffer, size_t size_bytes, uint64_t position)
{
    ASSERT(file->flags & ENV_FILE_WRITE);
    struct file_op *op = file_begin(env, req, file, write_run);

    /* write_run() only reads it: the op is shared with reads. */
    transfer_set(op, (void *)(uintptr_t)buffer, size_bytes, position);
    if ((file->flags & ENV_FILE_PROMPT) && size_bytes <= PROMPT_BYTES_MAX &&
        env_uv_now_ns(env) >= file->prompt_at_ns)
        DL_APPEND(op->uv->prompt, req);
    else
        op_submit(op);
}

static int sync_run(struct file_op *op)
{
    /* Never tried again: after a failed fsync the kernel forgets what was dirty. */
    return fdatasync(op->file->descriptor) == 0 ? 0 : errno;
}

static void op_file_sync(struct env *env, struct env_req *req, struct env_file *file)
{
    op_submit(file_begin(env, req, file, sync_run));
}

static int size_run(struct file_op *op)
{
    struct stat info;

    if (fstat(op->file->descriptor, &info) != 0)
        return errno;
    op->result = (uint64_t)info.st_size;
    return 0;
}

static void op_file_size(struct env *env, struct env_req *req, struct env_file *file)
{
    op_submit(file_begin(env, req, file, size_run));
}

static int truncate_run(struct file_op *op)
{
    int failed;

    do
        failed = ftruncate(op->file->descriptor, (off_t)op->position);
    while (failed != 0 && errno == EINTR);
    return failed == 0 ? 0 : errno;
}

static void op_file_truncate(
    struct env *env, struct env_req *req, struct env_file *file, uint64_t size_bytes)
{
    ASSERT(file->flags & ENV_FILE_WRITE);
    ASSERT(size_bytes <= INT64_MAX);
    struct file_op *op = file_begin(env, req, file, truncate_run);
    op->position = size_bytes;
    op_submit(op);
}

/* ---- names ----------------------------------------------------------------------------------- */

static int rename_run(struct file_op *op)
{
    return rename(op->path, op->path_to) == 0 ? 0 : errno;
}

static void op_path_rename(struct env *env, struct env_req *req, const char *from, const char *to)
{
    struct file_op *op = op_begin(env, req, rename_run);
    size_t from_bytes = strlen(from) + 1;
    size_t to_bytes = strlen(to) + 1;

    if (from_bytes > ENV_PATH_BYTES_MAX || to_bytes > ENV_PATH_BYTES_MAX) {
        env_uv_end_later(op->uv, req, STATUS_INVALID);
        return;
    }
    op->path = (char *)mem_alloc(&op->uv->mem, from_bytes + to_bytes);
    memcpy(op->path, from, from_bytes);
    memcpy(op->path + from_bytes, to, to_bytes);
    op->path_to = op->path + from_bytes;
    op_submit(op);
}

static void path_submit(struct env *env, struct env_req *req, const char *path,
    struct env_space *out, int (*run)(struct file_op *op))
{
    struct file_op *op = op_begin(env, req, run);

    op->out_space = out;
    if (op_take_path(op, path))
        op_submit(op);
}

static int unlink_run(struct file_op *op)
{
    return unlink(op->path) == 0 ? 0 : errno;
}

static void op_path_unlink(struct env *env, struct env_req *req, const char *path)
{
    path_submit(env, req, path, NULL, unlink_run);
}

static int make_run(struct file_op *op)
{
    return mkdir(op->path, 0700) == 0 ? 0 : errno;
}

static void op_dir_make(struct env *env, struct env_req *req, const char *path)
{
    path_submit(env, req, path, NULL, make_run);
}

static int dir_sync_run(struct file_op *op)
{
    int descriptor = open_retry(op->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (descriptor < 0)
        return errno;
    /* EINVAL: this file system syncs no directories, as some shared folders do not. */
    int error = fsync(descriptor) == 0 || errno == EINVAL ? 0 : errno;
    close(descriptor);
    return error;
}

static void op_dir_sync(struct env *env, struct env_req *req, const char *path)
{
    path_submit(env, req, path, NULL, dir_sync_run);
}

static int space_run(struct file_op *op)
{
    struct statvfs info;

    if (statvfs(op->path, &info) != 0)
        return errno;
    op->out_space->total_bytes = (uint64_t)info.f_blocks * info.f_frsize;
    op->out_space->free_bytes = (uint64_t)info.f_bavail * info.f_frsize;
    return 0;
}

static void op_path_space(
    struct env *env, struct env_req *req, const char *path, struct env_space *out)
{
    path_submit(env, req, path, out, space_run);
}

static int name_compare(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void list_on_done(uv_fs_t *fs)
{
    struct list_op *op = CONTAINER_OF(fs, struct list_op, fs);
    struct env_req *req = env_uv_req_of(op);
    struct env_dir_list list = { NULL, 0 };
    uv_dirent_t entry;

    req->status = fs->result < 0 ? env_uv_status((int)fs->result) : STATUS_OK;
    if (fs->result > 0)
        list.names = (char **)mem_alloc(&op->uv->mem, (size_t)fs->result * sizeof(char *));
    while (fs->result > 0 && uv_fs_scandir_next(fs, &entry) == 0)
        list.names[list.count++] = mem_copy_text(&op->uv->mem, entry.name);
    if (list.count > 0)
        qsort(list.names, list.count, sizeof(char *), name_compare);
    uv_fs_req_cleanup(fs);
    if (req->status == STATUS_OK)
        *op->out = list;
    env_uv_complete(req);
}

static void op_dir_list(
    struct env *env, struct env_req *req, const char *path, struct env_dir_list *out)
{
    struct env_uv *uv = env_uv_of(env);
    struct list_op *op = (struct list_op *)env_uv_begin(uv, req);

    op->uv = uv;
    op->out = out;
    int code = uv_fs_scandir(&uv->loop, &op->fs, path, 0, list_on_done);
    if (code != 0)
        env_uv_end_later(uv, req, env_uv_status(code));
}

void env_uv_file_ops(struct env_ops *ops)
{
    ops->file_open = op_file_open;
    ops->file_close = op_file_close;
    ops->file_read = op_file_read;
    ops->file_read_ranges = op_file_read_ranges;
    ops->file_write = op_file_write;
    ops->file_sync = op_file_sync;
    ops->file_size = op_file_size;
    ops->file_truncate = op_file_truncate;
    ops->path_rename = op_path_rename;
    ops->path_unlink = op_path_unlink;
    ops->dir_make = op_dir_make;
    ops->dir_list = op_dir_list;
    ops->dir_sync = op_dir_sync;
    ops->path_space = op_path_space;
}

int env_uv_file_descriptor(const struct env_file *file)
{
    return file->descriptor;
}
