/* Child processes of the production backend: see base/child.h. */
#pragma once

#include "base/child.h"

struct child_runner env_uv_child_runner(void);

/* First in a program that a node has started as its child. From now on the process gets the CPU
 * after the node, is the first to be killed when memory runs out, ends with the node, and keeps its
 * memory from core files and debuggers. */
void env_uv_child_begin(void);
