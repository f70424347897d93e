/* The console of a metadata node: the page, and the API behind it (docs/operating/console.md).
 *
 * The node answers the routes of console_route.h itself. Rows come from this voter's state, usage
 * from the leader and the running hour's counts from the shards' owners, so a follower answers as
 * the leader does. For every other route it runs tidectl as a child process (console_child.c).
 *
 * It keeps nothing between requests but connections to nodes, their last health reports, and what
 * each address has asked of it. */
#pragma once

#include "base/child.h"
#include "meta/node/metadata_node.h"
#include "net/program/http_admin.h"

struct console;

/* The voter, and what `options` points to, are borrowed until it is closed. */
struct console *console_create(struct metadata_node *voter,
    const struct metadata_node_options *options, struct child_runner runner);
/* The content of the operator's password file. False: it is none, and no operator logs in. */
bool console_set_password(struct console *console, struct bytes file);
void console_on_request(struct console *console, struct http_admin_request *request);
/* After the ports. `closed` fires once, never inside this call. */
void console_close(struct console *console, void (*closed)(void *context), void *context);
