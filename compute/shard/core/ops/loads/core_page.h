/* Core. Keeps the indexes of a shard's queues small: before a checkpoint, while they have more than
 * `index_entries` together, the long ones give their older entries to index pages (index_page.h).
 * So does each queue that has more than CORE_PAGE_QUEUE_ENTRIES, whatever the others have.
 *
 * What stays is coarser with age. Some answers come from it alone: a queue's lowest offset after a
 * trim, and the age of a backlog in metrics. So a run covers no more time than has passed since,
 * and a 32nd of the retention at most; where a shard has few queues, much less. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

#define CORE_PAGE_QUEUE_ENTRIES 4096u

/* Writes the next PAGES record. False: none is due, and the next call begins anew. */
bool core_page_step(struct shard_core *core);
