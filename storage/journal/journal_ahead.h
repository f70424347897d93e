/* A start wants a head and a footer of each volume. One after the other, that is a wait for the
 * disk for each of thousands; here a batch of them is read side by side. It judges nothing: what
 * does not come at the first try is left to journal_recover.c, which reads it alone. */
#pragma once

#include "storage/journal/volumes.h"

#define JOURNAL_AHEAD_SLOTS 32u

struct journal_ahead_slot {
    struct journal_ahead *ahead;
    struct volume_open open;
    struct env_req req;
    uint64_t position, size_bytes;
    uint64_t file_bytes; /* out, with a head */
    uint8_t *bytes;      /* out: all `size_bytes`; NULL: they did not come */
};

struct journal_ahead {
    struct env *env;                           /* in; the rest is zero at first */
    void (*done)(struct journal_ahead *ahead); /* in: last touch of a batch */

    /* private */
    struct journal_ahead_slot slots[JOURNAL_AHEAD_SLOTS];
    uint32_t count, pending_count;
    uint64_t batch_bytes;
};

/* Forgets the batch that was read. */
void journal_ahead_clear(struct journal_ahead *ahead);
/* Position 0 is the head: the file's size is asked for, too. False: the batch is full. The first
 * one always fits. */
bool journal_ahead_add(
    struct journal_ahead *ahead, struct volume *volume, uint64_t position, uint64_t size_bytes);
void journal_ahead_read(struct journal_ahead *ahead);
/* NULL: it is not of this batch. */
const struct journal_ahead_slot *journal_ahead_find(
    const struct journal_ahead *ahead, const struct volume *volume);
