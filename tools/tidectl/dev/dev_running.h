/* `dev up` on a cluster that runs: it is left alone, and the flags are compared with it. */
#pragma once

#include "tools/tidectl/dev/dev_settings.h"

/* TOOL_DONE when the flags fit what runs and a send would succeed; CONFLICT with a sentence for
 * each difference. `pid` has the directory's lock: another `dev up`, or a supervisor, that may take
 * no orders yet. */
int dev_running_join(struct tool *tool, const struct tool_args *args,
    const struct dev_settings *settings, int pid, uint64_t deadline_ns);
/* What is open beyond the default, a line each. */
void dev_running_say_open(const struct dev_cluster *cluster);
