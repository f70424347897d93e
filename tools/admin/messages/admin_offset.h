/* Checks the queue and the offset that a search names, and explains why no message is there. */
#pragma once

#include "tools/admin/messages/admin_search.h"

/* Applies the flags --queue and --offset to a search whose topic is set. Fails with USAGE if the
 * topic has no such queue, and with NOT_FOUND if the offset has expired or does not exist yet. */
int admin_offset_select(struct admin_search *search, const struct admin_args *args);
/* Fails with NOT_FOUND, after the search for an offset has found nothing. */
int admin_offset_expired(const struct admin_search *search);
