/* The operations on topics. */
#pragma once

#include "tools/admin/admin_command.h"

extern const struct admin_command admin_topic_create, admin_topic_list, admin_topic_show,
    admin_topic_update, admin_topic_delete;
