/* The metadata nodes with role, liveness, lag and state hash, for `meta list` and for who judges
 * the cluster's health. */
#pragma once

#include "net/proto/voters.h"
#include "net/proto/witness.h"
#include "tools/admin/admin_meta.h"

/* As the leader sees them; if there is none after some seconds, as any of them does: then
 * out->own_id is not out->leader_id. Needs admin_meta_open() alone. Slices live as long as `meta`.
 * UNSUPPORTED: it runs version 0.8 or earlier. */
MUST_USE enum status admin_voters_get(
    struct admin_meta *meta, uint64_t deadline_ns, struct voters_list *out);
/* "leader", "voter", "non-voter" or "joining". */
const char *admin_voters_role(const struct voters_list *list, const struct voters_member *member);
struct json_value *admin_voters_json(
    const struct voters_list *list, const struct voters_member *member);

struct admin_voters_count {
    uint32_t voters, alive; /* of them */
    uint32_t spare;         /* so many more may fail */
};
struct admin_voters_count admin_voters_count(const struct voters_list *list);

/* Asks each member whether it lacks commands. `out` has one element for each member. */
void admin_voters_standings(
    struct admin_meta *meta, const struct voters_list *list, struct witness_answer *out);
