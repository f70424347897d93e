/* Planted bugs: wrong versions of single lines, as somebody might have written them. Simulation
 * must find each of them unaided (docs/internals/testing.md). One at a time, by its name:
 * the simulated backend gives it to the env of each node it starts. `holder` is that env, or what
 * took the name from there. Without TIDE_BUGS, as in every release, the wrong lines are not
 * compiled in.  */
#pragma once

#include <string.h>

#ifdef TIDE_BUGS
#define BUG_COMPILED      true
#define BUG(holder, name) ((holder)->bug != NULL && strcmp((holder)->bug, #name) == 0)
#else
#define BUG_COMPILED      false
#define BUG(holder, name) false
#endif
