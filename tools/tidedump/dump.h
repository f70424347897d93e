/* What tidedump can print. Every function prints to `out` and returns an exit code: 0 fine, 1
 * cannot be read, or not by this version, 9 damaged. */
#pragma once

#include <stdio.h>

#include "base/status.h"

#define DUMP_OK      0
#define DUMP_FAILED  1
#define DUMP_CORRUPT 9

static inline const char *dump_status_text(enum status status)
{
    return status == STATUS_VERSION
               ? "written by a later version of TideMQ; use the tidedump of that version"
               : status_text(status);
}

/* A data directory's node.id. */
int dump_identity(const char *directory, FILE *out);
/* The journal of a storage node: its data directory, or the directory of the volumes. With
 * `only_verify` one line per volume and one per damage, else every commit and entry too. */
int dump_journal(const char *directory, bool only_verify, FILE *out);
/* A metadata node's head file, raft.db and state.db; `only_verify`: no entries and no rows. */
int dump_meta(const char *directory, bool only_verify, FILE *out);

/* One volume that is in memory already: for tests and for dump_journal(). */
struct dump_volume {
    const char *name;
    const uint8_t *base;
    size_t size_bytes;
};
int dump_journal_volume(const struct dump_volume *volume, bool only_verify, FILE *out);
