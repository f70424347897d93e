/* Builds the answer of ListSubscription or DescribeSubscription, group by group. Members may have
 * hundreds of thousands of subscriptions, so the work is done in steps of about a millisecond, and
 * each entry is packed as soon as it is made. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"
#include "compute/router/ask_all.h"
#include "net/proto/group.h"

#define GRPC_ADMIN_LIST_ITEMS_MAX 65536u
#define GRPC_ADMIN_LIST_BYTES_MAX (16u << 20)

PB(ClientInfo);
struct grpc_admin_list;

/* `topic` is borrowed; NULL: all. `is_per_client`: for DescribeSubscription. */
struct grpc_admin_list *grpc_admin_list_create(
    struct grpc_op *op, const PB(Resource) * topic, bool is_per_client);
void grpc_admin_list_destroy(struct grpc_admin_list *list); /* NULL is fine */
/* Begins the next group. Its name and members are borrowed until its last step. */
void grpc_admin_list_group(
    struct grpc_admin_list *list, PB(Resource) * group, const struct group_members *members);
/* Before the first step: adds the topics in which that group has a position, by the answers to
 * ASK_GROUP_LAG. */
MUST_USE enum status grpc_admin_list_positions(
    struct grpc_admin_list *list, const struct ask_all *ask);
/* AGAIN: call it again in a later turn of the loop. OK: the group is done. TOO_LARGE. */
MUST_USE enum status grpc_admin_list_step(struct grpc_admin_list *list);
/* The packed answer, valid until the list is destroyed. */
struct bytes grpc_admin_list_answer(const struct grpc_admin_list *list);

/* Its texts lie in the arena. False: that is used up. */
MUST_USE bool grpc_admin_list_client(
    struct arena *arena, const struct group_member *member, PB(ClientInfo) * out);
