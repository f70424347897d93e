/* Keeps the catalog's files (core/catalog_format.h) up to date, in the background. The catalog is
 * only a cache: no write of the journal waits for it, and journal_restart.h verifies it.
 *
 * A file is written when the journal has passed all of its generations, and deleted when none of
 * its volumes holds a block. A journal with fewer than `span` volumes gets no files. */
#pragma once

#include "storage/core/catalog_format.h"
#include "storage/journal/journal.h"

#define CATALOG_NEWEST_COUNT 3u /* the current volume, the spare and the newest full one */

struct journal_catalog_file {
    uint64_t generation;
    bool is_needed;
};

struct journal_catalog {
    struct journal *journal;            /* in: borrowed; the rest is zero at first */
    uint32_t span;                      /* in: generations in one file; 0: there is no catalog */
    bool is_busy;                       /* out: a request is in flight */
    struct journal_catalog_file *files; /* out: sorted by generation, so newest.cat is the last */
    uint32_t file_count;

    /* private */
    uint32_t newest[CATALOG_NEWEST_COUNT]; /* as in newest.cat */
    uint64_t complete_below;               /* the files of lower generations are up to date */
    uint64_t retry_ns;
    uint64_t generation; /* of the file that is being written */
    uint8_t *bytes;
    size_t size_bytes;
    uint32_t *numbers; /* of the volumes whose footers that file still needs */
    uint32_t number_count;
    uint8_t *footer;
    struct volume_open open;
    struct env_file *file;
    enum status status;
    struct env_req req;
};

/* Precondition: it is not busy. */
void journal_catalog_deinit(struct journal_catalog *catalog);
/* `out` has ENV_PATH_BYTES_MAX. */
void journal_catalog_path(const struct journal_catalog *catalog, uint64_t generation, char *out);
/* Notes that the directory has this file. */
void journal_catalog_add_file(struct journal_catalog *catalog, uint64_t generation);
/* Starts to write or delete one file, if any is out of date. Call it regularly. */
void journal_catalog_update(struct journal_catalog *catalog);
