/* Recovers the journal with the help of its catalog, so that it need not read every volume.
 *
 * The catalog may be stale: a volume may have been reused since its entry was written. So recovery
 * verifies its result before it writes anything, and this module repeats it with fewer entries
 * until the result holds. The last attempt uses no entry. ADR 0016 has the rules. */
#pragma once

#include "storage/journal/journal_catalog.h"
#include "storage/journal/journal_recover.h"

struct journal_restart {
    struct journal_catalog *catalog;          /* in: borrowed; the rest is zero at first */
    struct journal_recover *recover;          /* in: borrowed, and receives the result */
    void (*done)(struct journal_restart *op); /* in: last touch */
    uint64_t bytes_limit;                     /* in: of the files in memory; 0: none */
    uint32_t attempt_count;                   /* out */
    uint32_t unread_count;                    /* out: volumes that were not read */

    /* private */
    struct env *env;
    struct env_dir_list names;
    uint8_t **files; /* the entries point into them */
    uint32_t file_index;
    uint64_t loaded_bytes;
    struct catalog_entry *entries;
    uint32_t entry_count, entry_capacity;
    struct env_file *file;
    struct env_req req;
    struct env_timer timer;
};

void journal_restart_start(struct journal_restart *op);
