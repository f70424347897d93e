/* The operations on instances. */
#pragma once

#include "tools/admin/admin_kind.h"

extern const struct admin_kind admin_instance_kind;
extern const struct admin_kind admin_instance_any; /* opens the service, and needs no instance */
extern const struct admin_command admin_instance_create, admin_instance_update, admin_instance_list,
    admin_instance_show, admin_instance_delete, admin_instance_endpoints;

/* Returns the names of the topics whose earlier use is unknown, and which --auto-queues would let
 * grow. That needs a confirmation. The caller releases the array. */
struct json_value *admin_instance_unknown_topics(const struct admin_view *view, const char *name);
#define ADMIN_INSTANCE_GROWTH_RISK                                                                 \
    "more queues break the order of producers that choose their queue, and a broadcasting "        \
    "consumer that is offline misses messages"
