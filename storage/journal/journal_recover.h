/* Reads the journal's directory back into the table. It changes no byte, and only
 * takes away files that never came to be (NNNNNNNN.new). At its end everything that was read is
 * durable (also a commit that a kill or a failed write left in a cache), volumes are open
 * and have their states, and `tail` says where the journal goes on.
 *
 * If the disk id in the options of `volumes` is zero, it is taken from this node's first volume.
 *
 * A volume with a trusted entry of the catalog is not read. If the result does not confirm all such
 * entries, recovery withdraws its trust from some, and ends with AGAIN (journal_restart.h). */
#pragma once

#include "storage/core/catalog_format.h"
#include "storage/journal/journal_ahead.h"
#include "storage/journal/journal_scan.h"

#define JOURNAL_ERROR_BYTES (ENV_PATH_BYTES_MAX + 512)

enum journal_recover_step {
    RECOVER_LIST,
    RECOVER_OPEN,
    RECOVER_SIZE,
    RECOVER_HEAD,
    RECOVER_UNLINK,
    RECOVER_DIR_SYNC,
    RECOVER_FIND,
    RECOVER_APPLY,
    RECOVER_PEEK,
    RECOVER_FOOTER,
    RECOVER_FILL,
    RECOVER_REWRITE,
    RECOVER_SYNC,
    RECOVER_SPARE,
    RECOVER_DONE,
};

struct journal_recover {
    struct env *env;                          /* in */
    struct volumes *volumes;                  /* in: empty */
    struct segment_table *table;              /* in: empty */
    void (*done)(struct journal_recover *op); /* in: last touch */
    void *context;                            /* in */
    struct catalog_entry *entries;            /* in: borrowed; at most one for each volume */
    uint32_t entry_count;                     /* in */
    enum status status; /* out: OK, CORRUPT, DENIED (another disk's), VERSION, IO ... */
    char error[JOURNAL_ERROR_BYTES]; /* out: for a person, beside a status != OK */
    struct journal_tail tail;        /* out */
    bool is_tail_lost;   /* out: the volume that the log went on in is not there, or unreadable */
    bool is_torn;        /* out: a tail was there that is not valid and not proven */
    uint32_t unreadable; /* out: pages that the disk did not give */
    struct journal_scan scan; /* out: counters */

    /* private */
    enum journal_recover_step step;
    bool is_opening; /* a file that was closed again since its head was read */
    struct env_dir_list names;
    uint32_t name_index;
    uint32_t head_count;
    struct volume *volume; /* at work */
    struct volume *base;   /* begins with the newest TABLE */
    bool has_base_table;
    struct volume *last_used; /* the newest with a valid commit */
    uint8_t *buffer;
    uint64_t buffer_bytes, read_bytes;
    uint64_t step_bytes;  /* of the next read: smaller around what cannot be read */
    uint8_t *last_commit; /* a copy of the last valid one */
    uint64_t last_commit_position, last_commit_bytes;
    struct volume *last_commit_volume;
    struct journal_ahead ahead;
    struct env_req req;
    struct env_timer timer; /* until a file that is spared is closed */
};

void journal_recover_start(struct journal_recover *op);
