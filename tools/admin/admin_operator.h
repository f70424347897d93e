/* A context that `cluster init` or `login` has made: the operator's key and certificate lie beside
 * config.toml, in a directory for each cluster, and tidectl keeps them fresh while it is used. */
#pragma once

#include "net/program/node_files.h"
#include "tools/admin/admin_meta.h"

#define ADMIN_META_PORT 9701

int admin_operator_check_name(
    struct admin *admin, const char *name); /* of a context; NULL is "default" */
int admin_operator_fail(struct admin *admin, const char *path, enum status status);
/* Writes the context into config.toml, and selects it. */
int admin_operator_select(struct admin *admin, const struct admin_context *context);
/* Fills in all of `out` but its addresses. False: this user has no home. */
bool admin_operator_place(const char *name, struct uuid cluster, struct admin_context *out);

/* When a context has been opened: a certificate that is due is renewed. A failure is a note. */
void admin_operator_renew(struct admin_meta *meta);
