/* The env's file requests on the simulated disk. A request takes effect, whole, at the moment of
 * its callback; until then it is in flight. A power cut draws what was done of those in flight, in
 * a drawn order; a killed process leaves each done, begun, or not. */
#include "base/env_sim/env_sim_private.h"

#include "base/assert.h"

#define SPACE_BYTES GIB(1024) /* of a disk without a limit */

/* ---- handles -------------------------------------------------------------------------------- */

struct env_file *env_sim_file_handle(
    struct env_sim_node *node, struct sim_inode *inode, unsigned flags)
{
    struct env_file *file = (struct env_file *)mem_alloc(&node->backend_mem, sizeof(*file));

    file->inode = inode;
    file->flags = flags;
    env_sim_disk_inode_ref(&node->disk, inode, true);
    DL_APPEND(node->files, file);
    return file;
}

void env_sim_file_drop(struct env_sim_node *node, struct env_file *file)
{
    DL_DELETE(node->files, file);
    if (file->inode->lock == file)
        file->inode->lock = NULL;
    env_sim_disk_inode_unref(&node->disk, file->inode, true);
    mem_free(&node->backend_mem, file);
}

/* ---- submit --------------------------------------------------------------------------------- */

static char *path_copy(struct env_sim_node *node, const char *path)
{
    ASSERT(strlen(path) < ENV_PATH_BYTES_MAX);
    return mem_copy_text(&node->backend_mem, path);
}

static bool submit(struct env *env, struct env_req *req, enum sim_kind kind)
{
    struct env_sim_node *node = sim_node(env);

    return env_sim_submit(node, req, kind, env_sim_disk_draw_ns(node));
}

static bool submit_io(
    struct env *env, struct env_req *req, enum sim_kind kind, struct env_file *file)
{
    ASSERT(file != NULL);
    if (!submit(env, req, kind))
        return false;
    sim_req(req)->io.file = file;
    file->inflight++;
    return true;
}

static void submit_path(struct env *env, struct env_req *req, enum sim_kind kind, const char *from,
    const char *to, void *out)
{
    struct env_sim_node *node = sim_node(env);

    if (!submit(env, req, kind))
        return;
    struct sim_req *sim = sim_req(req);
    sim->path.from = path_copy(node, from);
    sim->path.to = to == NULL ? NULL : path_copy(node, to);
    sim->path.out = out;
}

static void op_file_open(
    struct env *env, struct env_req *req, const char *path, unsigned flags, struct env_file **out)
{
    ASSERT((flags & (ENV_FILE_READ | ENV_FILE_WRITE)) != 0);
    submit_path(env, req, SIM_FILE_OPEN, path, NULL, out);
    sim_req(req)->path.flags = flags;
}

static void op_file_close(struct env *env, struct env_req *req, struct env_file *file)
{
    ASSERT_IF(!sim_node(env)->is_doomed, file->inflight == 0);
    (void)submit_io(env, req, SIM_FILE_CLOSE, file);
}

static void submit_transfer(struct env *env, struct env_req *req, enum sim_kind kind,
    struct env_file *file, const void *buffer, size_t size_bytes, uint64_t position)
{
    ASSERT((file->flags & (kind == SIM_FILE_READ ? ENV_FILE_READ : ENV_FILE_WRITE)) != 0);
    if ((file->flags & ENV_FILE_DIRECT) != 0) {
        ASSERT((uintptr_t)buffer % ENV_DIRECT_ALIGN_BYTES == 0);
        ASSERT(size_bytes % ENV_DIRECT_ALIGN_BYTES == 0);
        ASSERT(position % ENV_DIRECT_ALIGN_BYTES == 0);
    }
    if (!submit_io(env, req, kind, file))
        return;
    sim_req(req)->io.buffer = (void *)(uintptr_t)buffer; /* a write only reads it */
    sim_req(req)->io.size_bytes = size_bytes;
    sim_req(req)->io.position = position;
}

static void op_file_read(struct env *env, struct env_req *req, struct env_file *file, void *buffer,
    size_t size_bytes, uint64_t position)
{
    submit_transfer(env, req, SIM_FILE_READ, file, buffer, size_bytes, position);
}

static void op_file_read_ranges(struct env *env, struct env_req *req, struct env_file *file,
    void *buffer, const struct env_range *ranges, uint32_t range_count)
{
    for (uint32_t i = 0; i < range_count && (file->flags & ENV_FILE_DIRECT) != 0; i++) {
        ASSERT(ranges[i].size_bytes % ENV_DIRECT_ALIGN_BYTES == 0);
        ASSERT(ranges[i].position % ENV_DIRECT_ALIGN_BYTES == 0);
    }
    submit_transfer(env, req, SIM_FILE_READ, file, buffer, 0, 0);
    sim_req(req)->io.ranges = ranges;
    sim_req(req)->io.range_count = range_count;
}

static void op_file_write(struct env *env, struct env_req *req, struct env_file *file,
    const void *buffer, size_t size_bytes, uint64_t position)
{
    submit_transfer(env, req, SIM_FILE_WRITE, file, buffer, size_bytes, position);
}

/* What completes between submit and callback may or may not be covered: here it is not. */
static void op_file_sync(struct env *env, struct env_req *req, struct env_file *file)
{
    if (submit_io(env, req, SIM_FILE_SYNC, file))
        sim_req(req)->io.sequence = sim_node(env)->disk.sequence;
}

static void op_file_size(struct env *env, struct env_req *req, struct env_file *file)
{
    (void)submit_io(env, req, SIM_FILE_SIZE, file);
}

static void op_file_truncate(
    struct env *env, struct env_req *req, struct env_file *file, uint64_t size_bytes)
{
    ASSERT((file->flags & ENV_FILE_WRITE) != 0);
    if (submit_io(env, req, SIM_FILE_TRUNCATE, file))
        sim_req(req)->io.position = size_bytes;
}

static void op_path_rename(struct env *env, struct env_req *req, const char *from, const char *to)
{
    submit_path(env, req, SIM_PATH_RENAME, from, to, NULL);
}

static void op_path_unlink(struct env *env, struct env_req *req, const char *path)
{
    submit_path(env, req, SIM_PATH_UNLINK, path, NULL, NULL);
}

static void op_dir_make(struct env *env, struct env_req *req, const char *path)
{
    submit_path(env, req, SIM_DIR_MAKE, path, NULL, NULL);
}

static void op_dir_list(
    struct env *env, struct env_req *req, const char *path, struct env_dir_list *out)
{
    submit_path(env, req, SIM_DIR_LIST, path, NULL, out);
}

static void op_dir_sync(struct env *env, struct env_req *req, const char *path)
{
    submit_path(env, req, SIM_DIR_SYNC, path, NULL, NULL);
}

static void op_path_space(
    struct env *env, struct env_req *req, const char *path, struct env_space *out)
{
    submit_path(env, req, SIM_PATH_SPACE, path, NULL, out);
}

/* ---- effect --------------------------------------------------------------------------------- */

static enum status open_inode(
    struct sim_disk *disk, const struct sim_req *sim, struct sim_inode **out)
{
    unsigned flags = sim->path.flags;
    enum status status = env_sim_names_find(disk, sim->path.from, false, out);

    if (status == STATUS_NOT_FOUND && (flags & ENV_FILE_CREATE) != 0)
        return env_sim_names_create(disk, sim->path.from, false, out);
    TRY(status);
    if ((flags & ENV_FILE_CREATE) != 0 && (flags & ENV_FILE_EXCLUSIVE) != 0)
        return STATUS_EXISTS;
    if ((*out)->is_dir)
        return STATUS_DENIED;
    if ((flags & ENV_FILE_LOCK) != 0 && (*out)->lock != NULL)
        return STATUS_IN_USE;
    return STATUS_OK;
}

static enum status open_execute(struct env_sim_node *node, struct sim_req *sim)
{
    struct sim_inode *inode;

    TRY(open_inode(&node->disk, sim, &inode));
    struct env_file *file = env_sim_file_handle(node, inode, sim->path.flags);
    if ((sim->path.flags & ENV_FILE_LOCK) != 0)
        inode->lock = file;
    *(struct env_file **)sim->path.out = file;
    return STATUS_OK;
}

static void space_get(const struct sim_disk *disk, struct env_space *out)
{
    out->total_bytes = disk->limit_bytes == 0 ? SPACE_BYTES : disk->limit_bytes;
    out->free_bytes = out->total_bytes > disk->used_bytes ? out->total_bytes - disk->used_bytes : 0;
}

static enum status path_execute(struct env_sim_node *node, struct env_req *req, enum sim_kind kind)
{
    struct sim_req *sim = sim_req(req);
    struct sim_disk *disk = &node->disk;
    struct sim_inode *inode;

    switch ((uint32_t)kind) { /* the kinds of this function, of many */
    case SIM_FILE_OPEN:
        return open_execute(node, sim);
    case SIM_PATH_RENAME:
        return env_sim_names_rename(disk, sim->path.from, sim->path.to);
    case SIM_PATH_UNLINK:
        return env_sim_names_unlink(disk, sim->path.from);
    case SIM_DIR_MAKE:
        return env_sim_names_create(disk, sim->path.from, true, &inode);
    case SIM_DIR_LIST:
        return env_sim_names_list(
            disk, sim->path.from, &node->mem, (struct env_dir_list *)sim->path.out);
    case SIM_DIR_SYNC:
        return env_sim_names_sync(disk, sim->path.from);
    case SIM_PATH_SPACE:
        TRY(env_sim_names_find(disk, sim->path.from, false, &inode));
        space_get(disk, (struct env_space *)sim->path.out);
        return STATUS_OK;
    default:
        ASSERT(false && "not a request by path");
        return STATUS_IO;
    }
}

static enum status read_execute(const struct sim_req *sim, uint64_t *out_bytes)
{
    const struct env_range one = { sim->io.position, sim->io.size_bytes };
    const struct env_range *ranges = sim->io.ranges != NULL ? sim->io.ranges : &one;
    uint32_t range_count = sim->io.ranges != NULL ? sim->io.range_count : 1;
    struct sim_inode *inode = sim->io.file->inode;
    uint64_t done_bytes = 0;

    for (uint32_t i = 0; i < range_count; i++) {
        const struct env_range *range = &ranges[i];

        if (range->position < inode->bad_end &&
            range->position + range->size_bytes > inode->bad_position)
            return STATUS_IO;
        uint64_t got_bytes = env_sim_disk_content_read(
            inode, range->position, (uint8_t *)sim->io.buffer + done_bytes, range->size_bytes);
        done_bytes += got_bytes;
        if (got_bytes < range->size_bytes)
            break;
    }
    *out_bytes = done_bytes;
    return STATUS_OK;
}

static enum status io_execute(struct env_sim_node *node, struct env_req *req, enum sim_kind kind)
{
    struct sim_req *sim = sim_req(req);
    struct sim_disk *disk = &node->disk;
    struct env_file *file = sim->io.file;
    enum status status;

    switch ((uint32_t)kind) {
    case SIM_FILE_READ:
        return read_execute(sim, &req->result);
    case SIM_FILE_WRITE:
        status = env_sim_disk_content_write(disk, file->inode, sim->io.position, sim->io.buffer,
            sim->io.size_bytes, (file->flags & ENV_FILE_DSYNC) != 0);
        req->result = status == STATUS_OK ? sim->io.size_bytes : 0;
        return status;
    case SIM_FILE_SYNC:
        return env_sim_disk_content_sync(disk, file->inode, sim->io.sequence);
    case SIM_FILE_SIZE:
        req->result = file->inode->seen.size_bytes;
        return STATUS_OK;
    case SIM_FILE_TRUNCATE:
        return env_sim_disk_content_truncate(disk, file->inode, sim->io.position);
    default:
        ASSERT(false && "not a request of a file");
        return STATUS_IO;
    }
}

static bool is_by_path(uint32_t kind)
{
    return kind == SIM_FILE_OPEN || (kind >= SIM_PATH_RENAME && kind <= SIM_PATH_SPACE);
}

/* Would it change the disk? Those are counted, and may be done in part when the node stops. */
static bool is_change(const struct sim_disk *disk, const struct sim_req *sim)
{
    struct sim_inode *inode;

    switch (sim->event.kind) {
    case SIM_FILE_WRITE:
    case SIM_FILE_SYNC:
    case SIM_FILE_TRUNCATE:
    case SIM_PATH_RENAME:
    case SIM_PATH_UNLINK:
    case SIM_DIR_MAKE:
    case SIM_DIR_SYNC:
        return true;
    case SIM_FILE_OPEN:
        return (sim->path.flags & ENV_FILE_CREATE) != 0 &&
               env_sim_names_find(disk, sim->path.from, false, &inode) != STATUS_OK;
    default:
        return false;
    }
}

static void trace(struct env_sim_node *node, const struct sim_req *sim, uint64_t result)
{
    uint32_t kind = sim->event.kind;
    struct bytes content = BYTES_NONE;

    if (is_by_path(kind))
        content = bytes_from_text(sim->path.from);
    else if (kind == SIM_FILE_WRITE)
        content = bytes_make(sim->io.buffer, sim->io.size_bytes);
    /* What is read was written, and rots by the seed: the size is enough. */
    env_sim_trace(node, (enum sim_kind)kind, result, content);
}

void env_sim_file_execute(struct env_sim_node *node, struct env_req *req, enum sim_kind kind)
{
    struct sim_req *sim = sim_req(req);
    enum status status = STATUS_OK;

    if (is_change(&node->disk, sim) && env_sim_disk_op(&node->disk)) {
        env_sim_event_start(node, &sim->event, kind, node->world->now_ns); /* still in flight */
        env_sim_doom(node);
        return;
    }
    if (is_by_path(kind)) {
        status = path_execute(node, req, kind);
        trace(node, sim, req->result);
        mem_free(&node->backend_mem, sim->path.from);
        mem_free(&node->backend_mem, sim->path.to);
    } else {
        ASSERT(sim->io.file->inflight > 0);
        sim->io.file->inflight--;
        if (kind == SIM_FILE_CLOSE)
            env_sim_file_drop(node, sim->io.file);
        else
            status = io_execute(node, req, kind);
        trace(node, sim, req->result);
    }
    env_sim_fire(node, req, status);
}

/* ---- the node stops ------------------------------------------------------------------------- */

static void settle_write(struct sim_disk *disk, const struct sim_req *sim, bool is_cut)
{
    size_t size_bytes = sim->io.size_bytes;

    if (!is_cut) { /* the kernel did all, a part, or nothing */
        uint64_t draw = prng_below(&disk->prng, 3);
        if (draw == 0)
            return;
        if (draw == 1)
            size_bytes = (size_t)prng_below(&disk->prng, size_bytes + 1);
    }
    env_sim_disk_content_inflight(
        disk, sim->io.file->inode, sim->io.position, sim->io.buffer, size_bytes);
}

/* What it answers, nobody hears any more. */
static void settle(struct env_sim_node *node, struct sim_req *sim, bool is_cut)
{
    enum sim_kind kind = (enum sim_kind)sim->event.kind;
    struct sim_inode *inode;

    if (kind == SIM_FILE_WRITE)
        settle_write(&node->disk, sim, is_cut);
    else if (prng_below(&node->disk.prng, 2) == 0)
        return;
    else if (kind == SIM_FILE_OPEN)
        (void)env_sim_names_create(&node->disk, sim->path.from, false, &inode);
    else if (is_by_path(kind))
        (void)path_execute(node, sim_req_of(&sim->event), kind);
    else
        (void)io_execute(node, sim_req_of(&sim->event), kind);
}

void env_sim_file_stop(struct env_sim_node *node, bool is_cut)
{
    struct sim_disk *disk = &node->disk;
    struct sim_event *event;
    size_t count = 0;

    DL_FOREACH(node->events, event)
    count++;
    struct sim_req **reqs = (struct sim_req **)mem_alloc(disk->mem, (count + 1) * sizeof(*reqs));
    count = 0;
    DL_FOREACH(node->events, event)
    {
        struct sim_req *sim = CONTAINER_OF(event, struct sim_req, event);
        if (event->kind >= SIM_FILE_OPEN && event->kind <= SIM_PATH_SPACE && is_change(disk, sim))
            reqs[count++] = sim;
    }
    for (size_t i = count; i > 1; i--) { /* any order */
        size_t other = (size_t)prng_below(&disk->prng, i);
        struct sim_req *swap = reqs[i - 1];
        reqs[i - 1] = reqs[other];
        reqs[other] = swap;
    }
    for (size_t i = 0; i < count; i++)
        settle(node, reqs[i], is_cut);
    mem_free(disk->mem, reqs);
    while (node->files != NULL)
        env_sim_file_drop(node, node->files);
}

void env_sim_file_ops(struct env_ops *ops)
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
