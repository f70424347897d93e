/* The operations on consumer groups. */
#pragma once

#include "tools/admin/admin_command.h"

extern const struct admin_command admin_group_create, admin_group_list, admin_group_show,
    admin_group_update, admin_group_pause, admin_group_resume, admin_group_reset,
    admin_group_delete;
