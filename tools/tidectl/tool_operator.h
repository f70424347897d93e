/* A context that `cluster init` or `login` has made: the operator's key and certificate lie beside
 * config.toml, in a directory for each cluster, and tidectl keeps them fresh while it is used. */
#pragma once

#include "net/program/node_files.h"
#include "tools/tidectl/tool_meta.h"

#define TOOL_META_PORT 9701

/* These three give an enum tool_exit, and have said what is wrong. */
int tool_operator_check_name(const char *name); /* of a context; NULL is "default" */
int tool_operator_fail(const char *path, enum status status);
/* Writes the context into config.toml, and selects it. */
int tool_operator_select(struct tool *tool, const struct tool_context *context);
/* Fills in all of `out` but its addresses. False: this user has no home. */
bool tool_operator_place(const char *name, struct uuid cluster, struct tool_context *out);

/* When a context has been opened: a certificate that is due is renewed. A failure is a note. */
void tool_operator_renew(struct tool_meta *meta);
