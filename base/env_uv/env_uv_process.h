/* What a node's process keeps to itself. Its files hold every tenant's secrets, and so does its
 * memory. */
#pragma once

#include "base/env.h"

/* First in main: files that are made are the owner's alone, and a SIGHUP before the node listens
 * for it ends nothing. */
void env_uv_process_begin(void);
/* Neither a core file nor a debugger of the same user sees the memory from now on. */
void env_uv_process_seal(void);
/* Takes the rights of group and others from `path` and, if it is a directory, from what stands
 * right in it. Where that cannot be done it says so with a WARN. A path that is not there is fine.
 */
void env_uv_process_own(struct env *env, const char *path);
