/* Tells the host the progress of long work:
 *
 *     copying: 1.2 GiB of 4.0 GiB (30%), 85.3 MiB/s, 34s left
 *
 * A host with `on_progress` gets five lines a second, and any other a note every 10 s. Work that
 * ends sooner than its first line reports nothing. Call admin_progress_end() before returning a
 * result. */
#pragma once

#include "tools/admin/admin.h"

#define ADMIN_PROGRESS_BYTES      NULL /* as the unit: amounts are shown as KiB, MiB and so on */
#define ADMIN_PROGRESS_LINE_BYTES 192

struct admin_progress {
    /* private */
    struct admin *admin;
    const char *what, *unit; /* borrowed */
    uint64_t next_ns;        /* of the next line */
    uint64_t first_ns, first_done;
    bool has_first, is_terminal;
};

/* `what` begins each line. `unit` is a plural such as "messages", or ADMIN_PROGRESS_BYTES. */
void admin_progress_start(
    struct admin_progress *progress, struct admin *admin, const char *what, const char *unit);
/* Call it as often as you like. `total` may change, and is 0 if it is unknown. The rate counts from
 * the first call, so work that an earlier run has done does not distort it. */
void admin_progress_update(struct admin_progress *progress, uint64_t done, uint64_t total);
/* Erases the line. A later update shows it again. */
void admin_progress_end(struct admin_progress *progress);

/* Formats the line for the time `now_ns` into `out` (ADMIN_PROGRESS_LINE_BYTES).
 * Precondition: admin_progress_update() has been called. */
void admin_progress_format(const struct admin_progress *progress, uint64_t now_ns, uint64_t done,
    uint64_t total, char *out);
