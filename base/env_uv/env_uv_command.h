/* The real backend of base/env_command.h. */
#pragma once

#include "base/env_command.h"

/* Sets env->command. `data` is the data directory, or NULL. It is borrowed. */
void env_uv_command_start(struct env *env, const char *data);
/* Precondition: no request is in flight. */
void env_uv_command_stop(struct env *env);
