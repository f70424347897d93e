/* The operation that removes a topic's messages (net/proto/purge.h). */
#pragma once

#include "tools/admin/admin_command.h"

extern const struct admin_command admin_purge_topic;
