/* Databases in the simulated backend: a SQLite VFS per node on that node's disk, and env_sql, whose
 * functions run inline at a drawn moment, one after the other per database.
 *
 * SQLite's calls take effect at once and take no virtual time. When one of them is the operation at
 * which the power goes, the node is doomed at that moment; that call and all later ones of it fail
 * with IOERR and have no effect, until its code has returned to the loop. Connections that a dead
 * node left open are then closed here: their memory is SQLite's, not the node's.
 *
 * Locks do nothing: one process per node, EXCLUSIVE locking. There is no shared memory, so WAL
 * works in EXCLUSIVE mode alone. Like the unix VFS it syncs the directory with a new journal or
 * WAL. */
#include "base/env_sim/env_sim_private.h"

#include <sqlite3.h>
#include <stdio.h>

#include "base/assert.h"

#define SECTOR_BYTES_SQL 4096 /* what the unix VFS says */
#define JULIAN_1970_MS   210866760000000

struct env_sql_thread {
    uint64_t busy_until_ns;
    uint32_t pending;
    bool is_closing;
};

struct sim_sql_file {
    sqlite3_file base;
    struct sim_sql_file *prev, *next; /* of the VFS */
    struct env_sim_node *node;
    uint32_t generation; /* of the node when it was opened */
    struct env_file *handle;
    sqlite3 *db;      /* of a main database */
    bool is_temp;     /* no name: nothing of it outlives a crash */
    bool syncs_dir;   /* a new journal */
    bool is_unlinked; /* delete on close */
    char path[ENV_PATH_BYTES_MAX];
};

struct sim_vfs {
    sqlite3_vfs base;
    char name[64];
    struct sim_sql_file *files;
};

static struct env_sim_node *vfs_node(sqlite3_vfs *vfs)
{
    return (struct env_sim_node *)vfs->pAppData;
}

static struct sim_sql_file *sql_file(sqlite3_file *file)
{
    return (struct sim_sql_file *)(void *)file;
}

static bool is_alive(const struct sim_sql_file *file)
{
    return file->node->is_up && file->generation == file->node->generation;
}

static bool is_coin(struct env_sim_node *node)
{
    return prng_below(&node->disk.prng, 2) == 0;
}

/* ---- methods of a file ---------------------------------------------------------------------- */

static int file_close(sqlite3_file *base)
{
    struct sim_sql_file *file = sql_file(base);

    DL_DELETE(file->node->vfs->files, file);
    if (is_alive(file)) {
        if (file->is_unlinked && !file->is_temp)
            (void)env_sim_names_unlink(&file->node->disk, file->path);
        env_sim_file_drop(file->node, file->handle);
    }
    return SQLITE_OK;
}

static int file_read(sqlite3_file *base, void *out, int size_bytes, sqlite3_int64 position)
{
    struct sim_sql_file *file = sql_file(base);

    if (!is_alive(file))
        return SQLITE_IOERR_READ;
    size_t done =
        env_sim_disk_content_read(file->handle->inode, (uint64_t)position, out, (size_t)size_bytes);
    if (done == (size_t)size_bytes)
        return SQLITE_OK;
    memset((uint8_t *)out + done, 0, (size_t)size_bytes - done);
    return SQLITE_IOERR_SHORT_READ;
}

static int file_write(
    sqlite3_file *base, const void *source, int size_bytes, sqlite3_int64 position)
{
    struct sim_sql_file *file = sql_file(base);
    struct env_sim_node *node = file->node;

    if (!is_alive(file))
        return SQLITE_IOERR_WRITE;
    env_sim_trace(node, SIM_VFS, (uint64_t)size_bytes, BYTES_NONE);
    if (!file->is_temp && env_sim_disk_op(&node->disk)) {
        env_sim_disk_content_inflight(
            &node->disk, file->handle->inode, (uint64_t)position, source, (size_t)size_bytes);
        env_sim_doom(node);
        return SQLITE_IOERR_WRITE;
    }
    enum status status = env_sim_disk_content_write(
        &node->disk, file->handle->inode, (uint64_t)position, source, (size_t)size_bytes, false);
    if (status == STATUS_FULL)
        return SQLITE_FULL;
    return status == STATUS_OK ? SQLITE_OK : SQLITE_IOERR_WRITE;
}

static int file_truncate(sqlite3_file *base, sqlite3_int64 size_bytes)
{
    struct sim_sql_file *file = sql_file(base);
    struct env_sim_node *node = file->node;

    if (!is_alive(file))
        return SQLITE_IOERR_TRUNCATE;
    env_sim_trace(node, SIM_VFS, (uint64_t)size_bytes, BYTES_NONE);
    bool is_last = !file->is_temp && env_sim_disk_op(&node->disk);
    enum status status = STATUS_OK;
    if (!is_last || is_coin(node))
        status =
            env_sim_disk_content_truncate(&node->disk, file->handle->inode, (uint64_t)size_bytes);
    if (is_last)
        env_sim_doom(node);
    return status == STATUS_OK && !is_last ? SQLITE_OK : SQLITE_IOERR_TRUNCATE;
}

/* Of the directory that `path` is in. */
static enum status sync_dir(struct env_sim_node *node, const char *path)
{
    const char *slash = strrchr(path, '/');
    char dir[ENV_PATH_BYTES_MAX];

    (void)snprintf(dir, sizeof(dir), "%.*s", slash == NULL ? 0 : (int)(slash - path), path);
    return env_sim_names_sync(&node->disk, dir);
}

static int file_sync(sqlite3_file *base, UNUSED int flags)
{
    struct sim_sql_file *file = sql_file(base);
    struct env_sim_node *node = file->node;

    if (!is_alive(file))
        return SQLITE_IOERR_FSYNC;
    if (file->is_temp)
        return SQLITE_OK;
    env_sim_trace(node, SIM_VFS, 0, BYTES_NONE);
    bool is_last = env_sim_disk_op(&node->disk);
    enum status status = STATUS_OK;
    if (!is_last || is_coin(node))
        status = env_sim_disk_content_sync(&node->disk, file->handle->inode, node->disk.sequence);
    if (is_last)
        env_sim_doom(node);
    if (status != STATUS_OK || is_last)
        return SQLITE_IOERR_FSYNC;
    if (!file->syncs_dir)
        return SQLITE_OK;
    file->syncs_dir = false;
    if (env_sim_disk_op(&node->disk)) {
        if (is_coin(node))
            (void)sync_dir(node, file->path);
        env_sim_doom(node);
        return SQLITE_IOERR_DIR_FSYNC;
    }
    return sync_dir(node, file->path) == STATUS_OK ? SQLITE_OK : SQLITE_IOERR_DIR_FSYNC;
}

static int file_size(sqlite3_file *base, sqlite3_int64 *out)
{
    struct sim_sql_file *file = sql_file(base);

    if (!is_alive(file))
        return SQLITE_IOERR_FSTAT;
    *out = (sqlite3_int64)file->handle->inode->seen.size_bytes;
    return SQLITE_OK;
}

static int file_lock(UNUSED sqlite3_file *base, UNUSED int level)
{
    return SQLITE_OK;
}

static int file_check_lock(UNUSED sqlite3_file *base, int *out)
{
    *out = 0;
    return SQLITE_OK;
}

static int file_control(sqlite3_file *base, int op, void *argument)
{
    if (op == SQLITE_FCNTL_PDB) /* which connection it is: closed here if its node dies */
        sql_file(base)->db = *(sqlite3 **)argument;
    return op == SQLITE_FCNTL_PDB ? SQLITE_OK : SQLITE_NOTFOUND;
}

static int file_sector_size(UNUSED sqlite3_file *base)
{
    return SECTOR_BYTES_SQL;
}

static int file_characteristics(UNUSED sqlite3_file *base)
{
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE; /* as the unix VFS; the disk model keeps it */
}

static const sqlite3_io_methods file_methods = {
    .iVersion = 1,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_lock,
    .xCheckReservedLock = file_check_lock,
    .xFileControl = file_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
};

/* ---- methods of the VFS --------------------------------------------------------------------- */

static int inode_open(
    struct env_sim_node *node, const char *path, int flags, bool *is_made, struct sim_inode **out)
{
    struct sim_disk *disk = &node->disk;
    enum status status = env_sim_names_find(disk, path, false, out);

    *is_made = false;
    if (status == STATUS_OK && (*out)->is_dir)
        return SQLITE_CANTOPEN_ISDIR;
    if (status == STATUS_OK)
        return (flags & SQLITE_OPEN_EXCLUSIVE) != 0 ? SQLITE_CANTOPEN : SQLITE_OK;
    if ((flags & SQLITE_OPEN_CREATE) == 0)
        return SQLITE_CANTOPEN;
    env_sim_trace(node, SIM_VFS, 0, bytes_from_text(path));
    bool is_last = env_sim_disk_op(&node->disk);
    if (!is_last || is_coin(node))
        status = env_sim_names_create(disk, path, false, out);
    if (is_last)
        env_sim_doom(node);
    *is_made = true;
    return status == STATUS_OK && !is_last ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int vfs_open(
    sqlite3_vfs *vfs, const char *path, sqlite3_file *base, int flags, int *flags_out)
{
    struct env_sim_node *node = vfs_node(vfs);
    struct sim_sql_file *file = sql_file(base);
    struct sim_inode *inode;
    bool is_made = false;

    memset(file, 0, sizeof(*file));
    if (!node->is_up)
        return SQLITE_CANTOPEN;
    if (path == NULL) {
        inode = env_sim_disk_inode_create(&node->disk, false);
        file->is_temp = true;
    } else {
        int code = inode_open(node, path, flags, &is_made, &inode);
        if (code != SQLITE_OK)
            return code;
        (void)snprintf(file->path, sizeof(file->path), "%s", path);
    }
    file->node = node;
    file->generation = node->generation;
    file->syncs_dir =
        is_made &&
        (flags & (SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_WAL | SQLITE_OPEN_SUPER_JOURNAL)) != 0;
    file->is_unlinked = (flags & SQLITE_OPEN_DELETEONCLOSE) != 0;
    file->handle = env_sim_file_handle(node, inode, ENV_FILE_READ | ENV_FILE_WRITE);
    DL_APPEND(node->vfs->files, file);
    file->base.pMethods = &file_methods;
    if (flags_out != NULL)
        *flags_out = flags;
    return SQLITE_OK;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *path, int is_dir_synced)
{
    struct env_sim_node *node = vfs_node(vfs);
    struct sim_inode *inode;

    if (!node->is_up)
        return SQLITE_IOERR_DELETE;
    if (env_sim_names_find(&node->disk, path, false, &inode) != STATUS_OK)
        return SQLITE_IOERR_DELETE_NOENT;
    env_sim_trace(node, SIM_VFS, 0, bytes_from_text(path));
    bool is_last = env_sim_disk_op(&node->disk);
    enum status status = STATUS_OK;
    if (!is_last || is_coin(node))
        status = env_sim_names_unlink(&node->disk, path);
    if (is_last)
        env_sim_doom(node);
    if (status != STATUS_OK || is_last)
        return SQLITE_IOERR_DELETE;
    if (is_dir_synced == 0)
        return SQLITE_OK;
    if (env_sim_disk_op(&node->disk)) {
        env_sim_doom(node);
        return SQLITE_IOERR_DIR_FSYNC;
    }
    return sync_dir(node, path) == STATUS_OK ? SQLITE_OK : SQLITE_IOERR_DIR_FSYNC;
}

static int vfs_access(sqlite3_vfs *vfs, const char *path, int flags, int *out)
{
    struct env_sim_node *node = vfs_node(vfs);
    struct sim_inode *inode;

    if (!node->is_up)
        return SQLITE_IOERR_ACCESS;
    *out = env_sim_names_find(&node->disk, path, false, &inode) == STATUS_OK;
    if (*out != 0 && flags == SQLITE_ACCESS_EXISTS && !inode->is_dir)
        *out = inode->seen.size_bytes > 0; /* as the unix VFS: an empty journal is none */
    return SQLITE_OK;
}

static int vfs_full_path(UNUSED sqlite3_vfs *vfs, const char *path, int out_bytes, char *out)
{
    int size_bytes = snprintf(out, (size_t)out_bytes, "%s", path);

    return size_bytes < out_bytes ? SQLITE_OK : SQLITE_CANTOPEN_FULLPATH;
}

static int vfs_randomness(sqlite3_vfs *vfs, int size_bytes, char *out)
{
    prng_fill(&vfs_node(vfs)->secret, out, (size_t)size_bytes);
    return size_bytes;
}

static int vfs_sleep(UNUSED sqlite3_vfs *vfs, int us)
{
    return us;
}

static int vfs_time_ms(sqlite3_vfs *vfs, sqlite3_int64 *out)
{
    *out = JULIAN_1970_MS + (sqlite3_int64)env_sim_wall_ms(vfs_node(vfs));
    return SQLITE_OK;
}

static int vfs_time(sqlite3_vfs *vfs, double *out)
{
    sqlite3_int64 ms;

    (void)vfs_time_ms(vfs, &ms);
    *out = (double)ms / 86400000.0;
    return SQLITE_OK;
}

static int vfs_last_error(UNUSED sqlite3_vfs *vfs, UNUSED int size_bytes, UNUSED char *out)
{
    return 0;
}

/* ---- the node's VFS ------------------------------------------------------------------------- */

void env_sim_sql_init(struct env_sim_node *node)
{
    struct sim_vfs *vfs = (struct sim_vfs *)mem_alloc(&node->world->mem, sizeof(*vfs));

    (void)snprintf(vfs->name, sizeof(vfs->name), "sim-%p", (void *)node); /* one in the process */
    vfs->base = (sqlite3_vfs){ .iVersion = 2,
        .szOsFile = (int)sizeof(struct sim_sql_file),
        .mxPathname = ENV_PATH_BYTES_MAX - 16,
        .zName = vfs->name,
        .pAppData = node,
        .xOpen = vfs_open,
        .xDelete = vfs_delete,
        .xAccess = vfs_access,
        .xFullPathname = vfs_full_path,
        .xRandomness = vfs_randomness,
        .xSleep = vfs_sleep,
        .xCurrentTime = vfs_time,
        .xGetLastError = vfs_last_error,
        .xCurrentTimeInt64 = vfs_time_ms };
    int code = sqlite3_vfs_register(&vfs->base, 0);
    ASSERT(code == SQLITE_OK);
    node->vfs = vfs;
}

void env_sim_sql_deinit(struct env_sim_node *node)
{
    (void)sqlite3_vfs_unregister(&node->vfs->base);
    mem_free(&node->world->mem, node->vfs);
    node->vfs = NULL;
}

/* Closing a connection closes its files; a connection with a backup under way stays a zombie, which
 * nothing touches any more. */
void env_sim_sql_stop(struct env_sim_node *node)
{
    struct sim_sql_file *file = node->vfs->files;

    while (file != NULL) {
        sqlite3 *db = file->db;
        if (db == NULL) {
            file = file->next;
            continue;
        }
        for (; file != NULL; file = file->next)
            file->db = file->db == db ? NULL : file->db; /* attached ones too */
        for (sqlite3_stmt *stmt; (stmt = sqlite3_next_stmt(db, NULL)) != NULL;)
            (void)sqlite3_finalize(stmt);
        (void)sqlite3_close_v2(db);
        file = node->vfs->files;
    }
    node->vfs->files = NULL;
}

void env_sim_sql_seed(uint64_t seed)
{
    /* Takes effect when SQLite's generator is reset, which this call does. 0: from the VFS. */
    (void)sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, (int)(seed & 0x7FFFFFFF), NULL);
    sqlite3_randomness(0, NULL);
}

/* ---- env_sql -------------------------------------------------------------------------------- */

static struct env_sql_thread *op_sql_open(struct env *env, UNUSED const char *name)
{
    return (struct env_sql_thread *)mem_alloc(
        &sim_node(env)->backend_mem, sizeof(struct env_sql_thread));
}

/* Behind what was submitted before. */
static void submit(struct env_sim_node *node, struct env_req *req, enum sim_kind kind,
    struct env_sql_thread *thread)
{
    uint64_t now_ns = node->world->now_ns;

    thread->busy_until_ns = u64_max(thread->busy_until_ns, now_ns) + env_sim_disk_draw_ns(node);
    if (env_sim_submit(node, req, kind, thread->busy_until_ns - now_ns))
        sim_req(req)->work.thread = thread;
}

static void op_sql(struct env *env, struct env_req *req, struct env_sql_thread *thread,
    env_work_fn run, void *argument)
{
    struct env_sim_node *node = sim_node(env);

    ASSERT(!thread->is_closing);
    submit(node, req, SIM_SQL_RUN, thread);
    sim_req(req)->work.run = run;
    sim_req(req)->work.argument = argument;
    thread->pending++;
}

static void op_sql_close(struct env *env, struct env_req *req, struct env_sql_thread *thread)
{
    ASSERT(!thread->is_closing);
    thread->is_closing = true;
    submit(sim_node(env), req, SIM_SQL_CLOSE, thread);
}

static const char *op_sql_vfs(struct env *env)
{
    return sim_node(env)->vfs->name;
}

void env_sim_sql_execute(struct env_sim_node *node, struct env_req *req, enum sim_kind kind)
{
    struct sim_req *sim = sim_req(req);
    struct env_sql_thread *thread = sim->work.thread;

    env_sim_trace(node, kind, 0, BYTES_NONE);
    if (kind == SIM_SQL_RUN) { /* the answer is on its way for a while: a crash may take it */
        env_sim_event_start(node, &sim->event, SIM_SQL_DONE,
            node->world->now_ns + env_sim_draw_ns(&node->world->clock, 1, 20));
        sim->work.run(sim->work.argument);
        return;
    }
    if (kind == SIM_SQL_CLOSE && thread->pending > 0) { /* an answer is still on its way */
        env_sim_event_start(node, &sim->event, kind, node->world->now_ns + 5000);
        return;
    }
    if (kind == SIM_SQL_CLOSE) {
        mem_free(&node->backend_mem, thread);
    } else {
        thread->pending--;
    }
    env_sim_fire(node, req, STATUS_OK);
}

void env_sim_sql_ops(struct env_ops *ops)
{
    ops->sql_open = op_sql_open;
    ops->sql_close = op_sql_close;
    ops->sql = op_sql;
    ops->sql_vfs = op_sql_vfs;
}
