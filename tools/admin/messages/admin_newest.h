/* Lists of messages that begin with the newest, and continue page by page.
 *
 * Each shard searches its log backward, and the hits of all shards are merged by their store times.
 * The cursor of a page is a place in each log and not a time. So pages have no gaps and no repeats,
 * also if messages have equal times or new ones arrive. */
#pragma once

#include "tools/admin/messages/admin_message_find.h"

/* Fills the list through the search's on_hit. Without --newest, --before and list->is_newest, this
 * is admin_search_run(). Otherwise on_hit gets the hits newest first, until the list has one row
 * more than its limit, and its result is ignored. The work is then bounded, so the list may stay
 * shorter. Precondition: the search is by key or by time. */
int admin_message_list_run(
    struct message_list *list, struct admin_search *search, const struct admin_args *args);
/* Tells how to continue after a result of admin_message_list_end(). Returns false if the result has
 * no cursor. */
bool admin_message_list_advise(struct admin *admin, const struct json_value *result);
