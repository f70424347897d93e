/* The two commands with which a cluster of containers comes up by itself: `cluster prepare` and
 * `token keep`. docs/adr/0031-packages-and-containers.md says why. */
#pragma once

#include "net/proto/enrol.h"
#include "tools/tidectl/tool_meta.h"

extern const struct tool_flag cmd_container_prepare_flags[], cmd_container_keep_flags[];
int cmd_container_prepare(struct tool *tool, const struct tool_args *args);
int cmd_container_keep(struct tool *tool, const struct tool_args *args);

/* A container's first process ignores the signals that it does not handle. */
void cmd_container_end_on_signal(struct tool *tool, enum tool_exit code);

/* Of cmd_token.c; both give an enum tool_exit. *out reads as tickets. */
int cmd_token_tickets(struct tool_meta *meta, uint64_t *now_ms, struct reader *out);
/* `wish` says role, uses and, in expires_ms, the life; it becomes the ticket. */
int cmd_token_make(struct tool_meta *meta, struct enrol_ticket *wish, struct enrol_token *out);
