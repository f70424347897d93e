/* What the files of `tidectl shard` share. */
#pragma once

#include "tools/tidectl/tool_meta.h"

#define SHARD_NAME_BYTES (NAME_BYTES_MAX + 16)

/* "<instance>-s<k>", as clients see it. */
void cmd_shard_name(
    const struct tool_view *view, const struct meta_row *shard, char name[SHARD_NAME_BYTES]);
/* By name or id; NULL: none. */
const struct meta_row *cmd_shard_find(const struct tool_view *view, const char *wanted);

int cmd_shard_accept_loss(struct tool *tool, const struct tool_args *args);
