/* Describes an instance as the file that declare_file.h reads. The file has no secrets. */
#pragma once

#include "tools/admin/admin_command.h"

/* Gives the instance's topics, groups and rules, sorted by name. */
extern const struct admin_command declare_export;
