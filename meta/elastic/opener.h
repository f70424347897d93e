/* The leader's duty that opens a topic's added queues for sends (meta/state/growth/fsm_growth.h).
 *
 * It waits until the topic's shards serve and all serving compute nodes have its layout, and then
 * for the setting growth-wait. In that time, consumers refresh their routes and announce their
 * filters to the new shards. A further growth, or a new leader, begins the wait again. */
#pragma once

#include "meta/reconcile.h"
#include "meta/watch.h"

struct opener;

/* It works while `reconcile` leads. Both arguments are borrowed. */
struct opener *opener_create(
    struct reconcile *reconcile, const struct watch *watch, uint64_t wait_ms);
void opener_stop(struct opener *opener);
/* Precondition: it is stopped, and no command is in flight. */
void opener_destroy(struct opener *opener);

/* Notes a changed row. */
void opener_on_row(struct opener *opener, const struct meta_row *row);
