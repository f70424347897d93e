/* The format: one number for everything that nodes store or say to each other. A version of TideMQ
 * reads all formats up to FORMAT_LAST. A cluster has a format of its own, the cluster row's; what a
 * later one brought (a command, a field of a row, a record) is written only when the cluster has
 * it. It rises when every node reads the next and an operator says so (meta/upgrade.h). So nodes
 * can be replaced by a later version one by one, and go back until it rises.
 * docs/reference/formats.md lists what each brought. */
#pragma once

#include "base/bug.h"

#define FORMAT_FIRST       1
#define FORMAT_FINALIZED   9u  /* the first that a cluster gets by an operator's word alone */
#define FORMAT_TYPES       10u /* the first with other types of messages than NORMAL */
#define FORMAT_INDEX_PAGES 11u
#define FORMAT_PARTITIONS  12u /* nodes report what they reach and what they have seen */
#define FORMAT_MESSAGING   13u /* filters, timers and groups keep more of their state in the log */
#define FORMAT_CLASSIC     14u /* access rules, and clients of the classic protocol */
#define FORMAT_CONSOLE     14u /* changes through the console name their user */
#define FORMAT_MIRROR      15u /* topics that are copied from another cluster */
#define FORMAT_CLIENTS     16u /* state that protects classic clients from losing messages */
#define FORMAT_SETTINGS    17u /* paused groups, write queues, and settings of Apache's broker */
#define FORMAT_READS       18u /* hints that let a read or a search skip blocks */
#define FORMAT_GROWTH      19u /* instances get more shards, and topics their own retention */
#define FORMAT_COLD        20u /* sealed segments move to a bucket */
#define FORMAT_LOSSES      21u /* groups count the messages that they lose */
#define FORMAT_CUSTODY     22u /* shards try suspect messages alone, and the bucket has points */
#define FORMAT_TENANTS     23u /* caps have an owner, and nodes report what they refuse */
#define FORMAT_DICTIONARY  24u /* small blocks are compressed with a dictionary */
#define FORMAT_ROLES       25u /* roles, API keys, logouts, and two secrets for one user */
/* To test upgrades there is a made-up next format, with a command, a field and a record of its own.
 * Builds with TIDE_NEXT_VERSION or with planted bugs have it. */
#ifdef TIDE_NEXT_FORMAT
#define FORMAT_LAST       26u
#define FORMAT_IS_MADE_UP true
#else
#define FORMAT_LAST       25u
#define FORMAT_IS_MADE_UP false
#endif
/* The last format that a node reads. With planted bugs any node may be one of the version before:
 * so upgrades are simulated with one build. */
#define FORMAT_READ(holder)                                                                        \
    ((void)(holder), BUG(holder, version_before) ? FORMAT_LAST - 1 : FORMAT_LAST)
