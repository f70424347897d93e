/* Shows the progress of long work on standard error:
 *
 *     copying: 1.2 GiB of 4.0 GiB (30%), 85.3 MiB/s, 34s left
 *
 * A terminal gets one line that is updated in place and erased at the end. A file or a pipe gets a
 * plain line every 10 s. Work that ends sooner than its first line prints nothing. tool_say() and
 * tool_fail() erase the line themselves. Call tool_progress_end() before printing a result. */
#pragma once

#include "tools/tidectl/tool.h"

#define TOOL_PROGRESS_BYTES      NULL /* as the unit: amounts are shown as KiB, MiB and so on */
#define TOOL_PROGRESS_LINE_BYTES 192

struct tool_progress {
    /* private */
    struct tool *tool;
    const char *what, *unit; /* borrowed */
    uint64_t next_ns;        /* of the next line */
    uint64_t first_ns, first_done;
    bool has_first, is_terminal;
};

/* `what` begins each line. `unit` is a plural such as "messages", or TOOL_PROGRESS_BYTES. */
void tool_progress_start(
    struct tool_progress *progress, struct tool *tool, const char *what, const char *unit);
/* Call it as often as you like. `total` may change, and is 0 if it is unknown. The rate counts from
 * the first call, so work that an earlier run has done does not distort it. */
void tool_progress_update(struct tool_progress *progress, uint64_t done, uint64_t total);
/* Erases the line. A later update shows it again. */
void tool_progress_end(struct tool_progress *progress);

/* Formats the line for the time `now_ns` into `out` (TOOL_PROGRESS_LINE_BYTES).
 * Precondition: tool_progress_update() has been called. */
void tool_progress_format(const struct tool_progress *progress, uint64_t now_ns, uint64_t done,
    uint64_t total, char *out);
