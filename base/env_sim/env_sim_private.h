/* What the files of the simulated backend share; nobody else includes it.
 *
 *   env_sim.c         world, nodes, clock, timers, defer, work, the event queue, crash and kill
 *   env_sim_disk.c    content of files: page cache, durable bytes, what lies between; power cut
 *   env_sim_names.c   directories: names seen, names durable, what lies between
 *   env_sim_file.c    the env's file requests on that disk
 *   env_sim_stream.c  the env's streams between nodes: listeners, connects, bytes
 *   env_sim_sql.c     SQLite's VFS on that disk, the database threads
 *
 * A crash may be caused from inside code of the node (SQLite writes, and that was the n-th
 * operation). Then the node is *doomed*: its disk is cut at that moment, its events are gone,
 * whatever it still asks for has no effect, and its memory is released when its code has returned
 * to the loop. */
#pragma once

#include "base/checksum.h"
#include "base/env_sim/env_sim.h"
#include "base/env_sim/env_sim_observer.h"
#include "base/heap.h"
#include "base/list.h"

#define SIM_NODES_MAX 320
#define SIM_START_NS  1000000000u /* not 0: "never" is a 0 in many structs */

/* ---- events --------------------------------------------------------------------------------- */

enum sim_kind {
    SIM_TIMER = 1,
    SIM_DEFER,
    SIM_FILE_OPEN,
    SIM_FILE_CLOSE,
    SIM_FILE_READ,
    SIM_FILE_WRITE,
    SIM_FILE_SYNC,
    SIM_FILE_SIZE,
    SIM_FILE_TRUNCATE,
    SIM_PATH_RENAME,
    SIM_PATH_UNLINK,
    SIM_DIR_MAKE,
    SIM_DIR_LIST,
    SIM_DIR_SYNC,
    SIM_PATH_SPACE,
    SIM_LISTENER_CLOSE,
    SIM_CONNECT,
    SIM_STREAM_ACCEPT,
    SIM_STREAM_CLOSE,
    SIM_STREAM_ARRIVE,
    SIM_STREAM_DELIVER,
    SIM_STREAM_PUMP,
    SIM_WORK,
    SIM_SQL_RUN,
    SIM_SQL_DONE,
    SIM_SQL_CLOSE,
    SIM_VFS,   /* in the trace only */
    SIM_CRASH, /* in the trace only */
    SIM_KILL,  /* in the trace only */
};

/* In a timer's or a request's impl, or in a stream. */
struct sim_event {
    struct heap_node heap;         /* key: when */
    struct sim_event *prev, *next; /* events of the same node, in order of submission */
    uint32_t kind;
    uint32_t node_index;
};

struct sim_inode;

/* In env_req.impl. */
struct sim_req {
    struct sim_event event;
    union {
        struct {
            struct env_file *file;
            void *buffer;
            size_t size_bytes;
            uint64_t position;
            const struct env_range *ranges; /* read: NULL, or in place of the two above */
            uint32_t range_count;
            uint64_t sequence; /* sync: changes up to this one are covered */
        } io;
        struct {
            char *from, *to; /* in backend_mem, until the callback */
            unsigned flags;
            void *out;
        } path;
        struct {
            env_work_fn run;
            void *argument;
            struct env_sql_thread *thread;
        } work;
        struct {
            struct env_stream *stream;
            struct bytes *slices; /* in backend_mem */
            unsigned slice_count;
        } stream;
        struct {
            struct env_stream **out;
            bool is_hanging;
            struct env_address address;
        } connect;
        struct env_listener *listener;
    };
};

/* ---- disk ----------------------------------------------------------------------------------- */

#define SIM_PAGE_BYTES   16384u
#define SIM_SECTOR_BYTES 512u

struct sim_page {
    uint32_t refs;
    uint8_t bytes[SIM_PAGE_BYTES];
};

/* One version of a file's bytes; a page that is NULL or beyond the table is zeros. */
struct sim_pages {
    struct sim_page **at;
    uint32_t capacity;
    uint64_t size_bytes;
};

struct sim_change; /* a write or truncate that is not durable yet */
struct sim_entry;  /* a name in a directory */
struct sim_saved;  /* a file or directory in the saved copy of a disk */
struct sim_dirop;  /* a change of names that is not durable yet */

struct sim_inode {
    struct sim_inode *prev, *next;
    uint32_t refs; /* names (seen, durable, pending) and handles */
    uint32_t live; /* names seen and handles: what counts for the limit */
    bool is_dir;

    /* a file */
    struct sim_pages seen;
    struct sim_pages durable;
    struct sim_change *changes; /* in order */
    bool is_diverged;           /* a failed sync: seen is not durable and no change says so */
    struct env_file *lock;
    uint64_t bad_position, bad_end; /* cannot be read; equal: none */

    /* a directory: entries are sorted by name */
    struct sim_entry *entries;
    struct sim_entry *durable_entries;
    struct sim_dirop *ops; /* in order */
};

struct sim_disk {
    struct mem *mem;
    struct prng prng;
    struct sim_inode *root;
    struct sim_inode *inodes;
    struct sim_saved *saved; /* each directory comes before its files */
    uint64_t used_bytes;
    uint64_t limit_bytes;
    uint64_t sequence; /* of the last change */
    uint64_t op_count;
    uint64_t crash_at; /* op_count at which the power goes; 0: off */
    uint32_t fail_in;  /* n-th next write or sync; 0: off */
    bool is_cutting;   /* inodes without references are swept at the end */
};

/* How one power cut treats what is not durable: some keep or drop everything. */
enum sim_cut { SIM_CUT_MIXED, SIM_CUT_KEEP, SIM_CUT_DROP };

struct env_file {
    struct env_file *prev, *next; /* of the node */
    struct sim_inode *inode;
    unsigned flags;
    uint32_t inflight;
};

/* ---- streams -------------------------------------------------------------------------------- */

struct sim_piece; /* bytes, or an end, on their way */

struct env_stream {
    struct env_stream *prev, *next; /* of the node */
    struct env_sim_node *node;
    struct env_sim_node *peer_node;
    struct env_stream *peer; /* NULL: closed, dead or reset */
    struct env_address peer_address;
    struct sim_event accept, arrive, deliver, pump;
    struct env_listener *listener; /* until accepted; NULL: closed meanwhile */

    struct sim_piece *wire, *inbox;
    size_t unread_bytes; /* of wire and inbox */
    enum status end;     /* END or DISCONNECTED came; OK: neither */
    bool is_end_told;
    bool is_held; /* by a cut */
    bool is_reading;
    bool is_closing, is_aborted;
    env_read_cb on_read;
    void *context;

    struct env_req *writes; /* in order; the first one is under way when `pump` is started */
    size_t lost_bytes;      /* written to nobody */
    bool is_stalled;
    struct env_sim_tap tap;
};

/* ---- nodes ---------------------------------------------------------------------------------- */

struct sim_env { /* in the node's mem, fresh at each start */
    struct env env;
    struct env_sim_node *node;
};

struct env_sim_node {
    struct env_sim_world *world;
    char name[ENV_HOST_BYTES_MAX];
    uint32_t index;
    bool is_up;
    bool is_doomed;
    uint32_t generation;     /* counts starts */
    struct sim_env *backend; /* NULL: down */
    struct mem mem;          /* the product's */
    struct mem backend_mem;  /* handles of the env, for as long as the node is up */
    struct prng random;      /* env_random */
    struct prng secret;      /* env_secret */
    int64_t wall_offset_ms;
    int32_t drift_ppm;                      /* of this life */
    int32_t drift_next_ppm;                 /* of the next */
    uint64_t clock_world_ns, clock_node_ns; /* one moment on both clocks */
    uint64_t paused_until_ns;
    uint32_t disk_factor; /* 0: as 1 */
    bool is_disk_hung;
    struct sim_event *events;
    struct sim_disk disk;
    struct env_file *files;
    struct env_stream *streams;
    struct env_listener *listeners;
    uint16_t port_next;
    struct sim_vfs *vfs;
};

struct env_sim_world {
    struct mem mem;
    struct env_sim_options options;
    struct env_ops ops;
    uint64_t now_ns;
    uint64_t trace;
    uint64_t log_errors;
    struct heap events;
    struct prng net;
    struct prng clock; /* durations of work */
    struct env_sim_node *nodes[SIM_NODES_MAX];
    uint32_t node_count;
    uint32_t doomed_count;
    struct env_sim_node *running; /* whose code is on the stack, or NULL */
    bool is_cut[SIM_NODES_MAX][SIM_NODES_MAX];
    bool drops_large[SIM_NODES_MAX][SIM_NODES_MAX];
    uint32_t jitter_us;
    struct env_sim_observer observer;
};

static inline struct env_sim_node *sim_node(struct env *env)
{
    return CONTAINER_OF(env, struct sim_env, env)->node;
}

static inline struct sim_req *sim_req(struct env_req *req)
{
    return (struct sim_req *)(void *)req->impl;
}

static inline struct env_req *sim_req_of(struct sim_event *event)
{
    struct sim_req *sim = CONTAINER_OF(event, struct sim_req, event);
    return (struct env_req *)(void *)((char *)sim - offsetof(struct env_req, impl));
}

/* env_sim.c */
void env_sim_event_start(struct env_sim_node *node, struct sim_event *event, enum sim_kind kind,
    uint64_t at_ns); /* of a doomed node: nothing */
void env_sim_event_stop(struct env_sim_node *node, struct sim_event *event);
/* Submits a request of the env; false: the node is doomed, the request goes nowhere. */
bool env_sim_submit(
    struct env_sim_node *node, struct env_req *req, enum sim_kind kind, uint64_t delay_ns);
/* Calls back, unless the node is doomed. */
void env_sim_fire(struct env_sim_node *node, struct env_req *req, enum status status);
void env_sim_trace(
    struct env_sim_node *node, enum sim_kind kind, uint64_t size_bytes, struct bytes content);
uint64_t env_sim_draw_ns(struct prng *prng, uint32_t us_min, uint32_t us_max);
uint64_t env_sim_seed(uint64_t seed, const char *concern, uint64_t index);
uint64_t env_sim_wall_ms(const struct env_sim_node *node);
/* The duration of a disk operation. */
uint64_t env_sim_disk_draw_ns(struct env_sim_node *node);
/* The power goes, from inside code of the node or not. */
void env_sim_doom(struct env_sim_node *node);

/* env_sim_disk.c: the content of files. All of it takes effect at once. */
void env_sim_disk_init(struct sim_disk *disk, struct mem *mem, uint64_t seed);
void env_sim_disk_deinit(struct sim_disk *disk);
/* Counts an operation that changes the disk; true: the power goes in the midst of this one. */
bool env_sim_disk_op(struct sim_disk *disk);
/* The next write or sync fails: env_sim_disk_fail(). */
bool env_sim_disk_fails(struct sim_disk *disk);
struct sim_inode *env_sim_disk_inode_create(struct sim_disk *disk, bool is_dir); /* refs 0 */
void env_sim_disk_inode_ref(struct sim_disk *disk, struct sim_inode *inode, bool is_live);
void env_sim_disk_inode_unref(struct sim_disk *disk, struct sim_inode *inode, bool is_live);
size_t env_sim_disk_content_read(
    const struct sim_inode *inode, uint64_t position, void *out, size_t size_bytes);
enum status env_sim_disk_content_write(struct sim_disk *disk, struct sim_inode *inode,
    uint64_t position, const void *source, size_t size_bytes, bool is_dsync);
enum status env_sim_disk_content_truncate(
    struct sim_disk *disk, struct sim_inode *inode, uint64_t size_bytes);
/* Makes the changes up to `sequence` durable. */
enum status env_sim_disk_content_sync(
    struct sim_disk *disk, struct sim_inode *inode, uint64_t sequence);
/* A write that was in flight when the power went (or the process died): no limit, no failure. */
void env_sim_disk_content_inflight(struct sim_disk *disk, struct sim_inode *inode,
    uint64_t position, const void *source, size_t size_bytes);
/* The power is gone: draws what is left of names and content. Handles are closed already. */
void env_sim_disk_cut(struct sim_disk *disk);

/* env_sim_names.c */
enum status env_sim_names_find(
    const struct sim_disk *disk, const char *path, bool is_durable, struct sim_inode **out);
enum status env_sim_names_create(
    struct sim_disk *disk, const char *path, bool is_dir, struct sim_inode **out);
enum status env_sim_names_unlink(struct sim_disk *disk, const char *path);
enum status env_sim_names_rename(struct sim_disk *disk, const char *from, const char *to);
enum status env_sim_names_list(
    const struct sim_disk *disk, const char *path, struct mem *mem, struct env_dir_list *out);
enum status env_sim_names_sync(struct sim_disk *disk, const char *path);
/* Of all directories: draws what is left of pending operations, forgets the rest. */
void env_sim_names_cut(struct sim_disk *disk, enum sim_cut cut);
/* An inode that goes: what it holds. */
void env_sim_names_release(struct sim_disk *disk, struct sim_inode *dir);

/* env_sim_file.c */
void env_sim_file_ops(struct env_ops *ops); /* fills in its part */
void env_sim_file_execute(struct env_sim_node *node, struct env_req *req, enum sim_kind kind);
struct env_file *env_sim_file_handle(
    struct env_sim_node *node, struct sim_inode *inode, unsigned flags);
void env_sim_file_drop(struct env_sim_node *node, struct env_file *file);
/* The node stops: requests in flight take effect in part (`is_cut`) or not, handles close. */
void env_sim_file_stop(struct env_sim_node *node, bool is_cut);

/* env_sim_stream.c */
void env_sim_stream_ops(struct env_ops *ops); /* fills in its part */
void env_sim_stream_execute(struct env_sim_node *node, struct sim_event *event);
void env_sim_stream_stop(struct env_sim_node *node); /* peers will see a reset */
void env_sim_stream_break(struct env_sim_node *a, struct env_sim_node *b); /* all between them */
void env_sim_stream_heal(struct env_sim_node *from, struct env_sim_node *to);

/* env_sim_sql.c */
void env_sim_sql_ops(struct env_ops *ops);          /* fills in its part */
void env_sim_sql_init(struct env_sim_node *node);   /* registers the node's VFS */
void env_sim_sql_deinit(struct env_sim_node *node); /* unregisters it */
void env_sim_sql_stop(struct env_sim_node *node);   /* closes databases left open by a dead node */
void env_sim_sql_seed(uint64_t seed);               /* SQLite's own generator; 0: unseeded */
void env_sim_sql_execute(struct env_sim_node *node, struct env_req *req, enum sim_kind kind);
