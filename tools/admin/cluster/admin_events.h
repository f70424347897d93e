/* The operations that list the cluster's events and the audit log. They read the rings
 * (net/proto/events.h), and give the records in order. Without a leader they give what one voter
 * has, with a note. */
#pragma once

#include "tools/admin/admin_command.h"

struct admin_events; /* a reading; it ends with the session */

extern const struct admin_command admin_cluster_events, admin_audit_list;

/* Does what admin->command, which is one of these two, does. Also gives the reading. */
int admin_events_begin(struct admin *admin, const struct admin_args *args,
    struct admin_events **out_reading, struct json_value **out);
/* Gives the entries that have come since the last call, also after a failure. An election or an
 * outage is no failure. */
int admin_events_next(struct admin_events *reading, struct json_value **out);
