/* How much the journal can still take, and who may use the reserve of a full disk. */
#pragma once

#include "storage/journal/journal.h"

/* Bytes kept at the end of the current volume for its footer, with so many more runs and blocks. */
uint64_t journal_space_footer_bytes(const struct journal *journal, uint32_t runs, uint32_t blocks);
/* Kept behind the appends of the last volume for fences and trims. */
uint64_t journal_space_control_bytes(const struct journal *journal);
uint64_t journal_space_table_bytes(const struct journal *journal);
/* Every volume begins with a TABLE of all segments and fences: it may fill seven sixteenths of the
 * smallest one, which leaves the larger part to what is appended. */
uint32_t journal_space_segments_max(const struct journal *journal);
bool journal_space_table_can_grow(const struct journal *journal);

/* What appends could still be given without a further file: of the current volume and the next. */
uint64_t journal_space_bytes(const struct journal *journal);
/* The appends that are queued need a volume, and there may be one for them. */
bool journal_space_has_next(const struct journal *journal);
/* No new file of the usual size can be made. */
bool journal_space_is_low(const struct journal *journal);
/* Nor is a volume free. */
bool journal_space_is_over(const struct journal *journal);
bool journal_space_is_full(const struct journal *journal);

/* A life begins: finds what an earlier one kept for a full disk, and completes it. */
void journal_space_find_reserve(struct journal *journal);
/* The current volume takes so much that is moved, and control does not miss it: it has others, or
 * all that is in this one can move on. */
bool journal_space_takes_moved(const struct journal *journal, uint64_t size_bytes);
/* On a full disk: all that is left in `from` goes there. If not, the next one is begun. */
bool journal_space_for_moving(
    struct journal *journal, const struct volume *from, uint64_t size_bytes);
/* So much in a volume of the reserve can move on to the next one, however often: it goes round as
 * if it were empty. */
uint64_t journal_space_carried_max(const struct journal *journal);

/* What a recovery copies goes to a full disk, too, as long as the reserve has more than it needs
 * for fences and trims. */
bool journal_space_for_copies(const struct journal *journal);
/* The current volume takes them. */
bool journal_space_takes_copies(const struct journal *journal);
/* One of the reserve may be taken for them. */
bool journal_space_has_volume_for_copies(const struct journal *journal);
