/* The file `witness` in a storage node's directory: what this node has seen of the metadata log.
 * It outlives a restart of the whole cluster, so it proves that the voters have forgotten commands
 * (net/proto/witness.h). It also keeps the latest instances, topics, groups and users, so that a
 * recovery can restore or name those that the voters forgot, and the list of storage nodes, so that
 * a recovery overlooks none of them. It holds no secrets.
 *
 * A forgotten growth would hide messages. So from FORMAT_GROWTH on, the file also lists the newest
 * shards, and keeps the rows that show a growth or a use apart from the latest changes.
 *
 *   0 magic u32 "TMQW"    4 crc32c of the rest    8 a witness_holdings without fences and copies
 *
 * A new version replaces the file by a rename. A missing or corrupt file proves nothing, and the
 * node writes it again. */
#pragma once

#include "base/env.h"
#include "net/proto/witness.h"

#define WITNESS_FILE_ROWS_MAX   1024u /* the oldest change is dropped first */
#define WITNESS_FILE_GROWN_MAX  1024u /* further rows; the oldest growth is dropped first */
#define WITNESS_FILE_SHARDS_MAX 4096u /* the lowest id is dropped first */

struct witness_file;

/* Reads the file in `dir`. `on_open` is called once, unless the file is closed before. */
struct witness_file *witness_file_open(
    struct env *env, const char *dir, void (*on_open)(void *context), void *context);
/* Waits for a read or write in flight, and frees the file before it calls `closed`. */
void witness_file_close(struct witness_file *file, void (*closed)(void *context));

struct witness_mark witness_file_mark(const struct witness_file *file);
/* The file is written soon, with the rows noted so far. */
void witness_file_set_mark(struct witness_file *file, struct witness_mark mark);
/* Takes any row of the watch. A snapshot repeats all rows, and may come from a stale voter. */
void witness_file_note(struct witness_file *file, const struct meta_row *row, bool is_snapshot);
/* Fills in all but the node, the fences and the copies. The caller frees the returned memory, which
 * holds the rows and the shards. The peers are borrowed until the next row is noted. */
uint8_t *witness_file_holdings(const struct witness_file *file, struct witness_holdings *out);
