/* Puts the next commit together in the journal's buffer; decides what it holds. Private to
 * journal and segment store. */
#pragma once

#include "storage/journal.h"

/* Bytes kept at the end of the current volume for its footer, with so many more runs and blocks. */
uint64_t journal_write_footer_space(const struct journal *journal, uint32_t runs, uint32_t blocks);
uint64_t journal_write_control_bytes(const struct journal *journal);
uint64_t journal_write_table_bytes(const struct journal *journal);
/* Every volume begins with a TABLE of all segments and fences: it may fill seven sixteenths of the
 * smallest one, which leaves the larger part to what is appended. */
uint32_t journal_write_segments_max(const struct journal *journal);
bool journal_write_has_table_space(const struct journal *journal);
/* From what is queued: true if there is something to write now; its items moved to `inflight`.
 * False: the first item does not fit the volume. */
bool journal_write_commit(struct journal *journal);
void journal_write_footer(struct journal *journal, const struct volume *next);
