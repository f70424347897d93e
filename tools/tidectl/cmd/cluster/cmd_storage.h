/* What the verbs of `tidectl storage` share. */
#pragma once

#include "net/proto/copies.h"
#include "tools/admin/admin_kind.h"

/* The segments that name a storage node. */
struct cmd_storage_holding {
    uint64_t count;       /* as a replica */
    uint64_t open_count;  /* of these */
    uint64_t only_count;  /* of these: not empty, and all other replicas were removed */
    uint64_t alone_count; /* of these: not empty, and no other replica's node is there */
    uint64_t incoming_count;
};

struct cmd_storage_holding cmd_storage_holding(const struct admin_view *view, struct uuid node);
/* Segments that are short of a copy, leave a drained node, or are being copied. */
uint64_t cmd_storage_repairing(const struct admin_view *view);
bool cmd_storage_is_there(const struct meta_node *node);
/* By name or id. Of two with one name: the one that is there, or else the one that is not. An enum
 * admin_code. */
int cmd_storage_find(
    const struct admin_view *view, const char *name, bool prefers_there, struct meta_node *out);
struct json_value *cmd_storage_json(const struct admin_view *view, const struct meta_node *node);
/* What the leader says. False: nothing, as in a cluster of format 8. *out lives as the view
 * does. */
MUST_USE bool cmd_storage_copies(struct admin_meta *meta, struct copies *out);

/* cmd_storage_move.c */
int cmd_storage_drain(struct admin *admin, const struct admin_args *args);
int cmd_storage_undrain(struct admin *admin, const struct admin_args *args);
int cmd_storage_replace(struct admin *admin, const struct admin_args *args);
int cmd_storage_rebalance(struct admin *admin, const struct admin_args *args);
