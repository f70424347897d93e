/* Space that nobody needs goes back to the file system: load moves from node to node, and what a
 * node once held for a busy shard is space for others. */
#pragma once

#include "storage/volumes.h"

/* Unlinks a FREE one, while no other is RETURNING. */
void volumes_return(struct volumes *volumes, struct volume *volume);
/* To be called all the time. As many volumes as were free throughout `idle_ns`, but for one, are
 * unlinked, one at a time; none while space is low, or if it is 0. A power cut may bring a file
 * back: it is free then, too. */
void volumes_return_idle(struct volumes *volumes, uint64_t idle_ns);
/* Some of them hold blocks that were moved, and the file system has no space for further ones: that
 * of a free volume is given for them. If others take it four times, larger ones are kept back. */
void volumes_return_for_reserve(struct volumes *volumes);
