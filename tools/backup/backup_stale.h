/* Finds what applications hold that a restore makes stale: secrets, recall handles, and the client
 * file of this host. */
#pragma once

#include "tools/backup/backup_restore.h"

/* Adds `staleRecallHandles`, `staleSecrets` and `staleClient` to the restore's report. */
void backup_stale_json(const struct backup_restore *restore, struct json_value *report);
/* Notes a warning with its remedy for each of them. */
void backup_stale_say(const struct backup_restore *restore, const struct json_value *report);
