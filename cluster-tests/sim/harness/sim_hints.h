/* Hints are index pages, tag lists, search summaries and their pages. With --hints, some of them
 * are lost or damaged on all replicas. No answer may change, and no reader may stall.
 *
 * The linker puts this file between a shard's readers and the code that unpacks their blocks, so
 * the nodes run the shipped code. The seed and a block's position decide its fate:
 *
 *   unreadable  it fails verification, if it holds nothing but hints
 *   missing     it lacks its hints, like a block whose loss an operator has accepted
 *   garbled     one byte of each hint that has a checksum of its own is wrong
 *
 * A replay is spared, because a new owner cannot know that a lost block held only hints. */
#pragma once

#include "cluster-tests/sim/harness/sim_options.h"

enum sim_hints_count {
    SIM_HINTS_PAGES, /* these four: intact hints that a reader has asked for */
    SIM_HINTS_TAG_LISTS,
    SIM_HINTS_SUMMARIES,
    SIM_HINTS_SUMMARY_PAGES,
    SIM_HINTS_LIST_READS, /* answers with several blocks that are not neighbours */
    SIM_HINTS_HURT,
    SIM_HINTS_COUNT,
};

/* Call it before each run. */
void sim_hints_begin(const struct sim_options *options);
uint64_t sim_hints_count(enum sim_hints_count what);
