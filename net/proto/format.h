/* The format: one number for everything that nodes store or say to each other. A version of TideMQ
 * reads all formats up to FORMAT_LAST. A cluster has a format of its own, the cluster row's; what a
 * later one brought (a command, a field of a row, a record) is written only when the cluster has
 * it, and the metadata leader raises it when every node reads the next. So nodes can be replaced by
 * a later version one by one, and go back until it rises. docs/FORMATS.md lists what each brought.
 */
#pragma once

#include "base/bug.h"

#define FORMAT_FIRST 1
/* With planted bugs there is a made-up next version, and any node may be one of the version before:
 * so upgrades are simulated with one build. FORMAT_READ: the last format that a node reads. */
#ifdef TIDE_BUGS
#define FORMAT_LAST         10u
#define FORMAT_READ(holder) (BUG(holder, version_before) ? FORMAT_LAST - 1 : FORMAT_LAST)
#else
#define FORMAT_LAST         9u
#define FORMAT_READ(holder) ((void)(holder), FORMAT_LAST)
#endif
