/* Makes a join token: the secret is drawn here, and the cluster gets its hash alone. */
#pragma once

#include "net/proto/enrol.h"
#include "tools/admin/admin_meta.h"

/* `wish` has role, uses and life, and gets the hash. A dry run asks, and stores nothing. */
int admin_token_create(struct admin_meta *meta, struct enrol_ticket *wish, struct enrol_token *out);
/* *out reads as tickets; *now_ms is the clock that they go by. */
int admin_token_list(struct admin_meta *meta, uint64_t *now_ms, struct reader *out);
