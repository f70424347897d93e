/* What a change takes from the stored messages. Its result gets the sentence "warning". A dry run
 * also counts the messages, in "removes" and "removesComplete", so that a front end can ask first.
 * The change itself does not count, because it must also work while no compute node serves. */
#pragma once

#include "tools/admin/admin_kind.h"

#define ADMIN_FLAG_IF_EMPTY                                                                        \
    ADMIN_FLAG(BOOL, "if-empty", "", "refuse if it has messages, or if that is not known",         \
        .is_http = true)

/* It starts zeroed, and sums up the calls below. None of them fails. */
struct admin_removal {
    uint64_t count;
    bool is_partial; /* a shard did not answer, or the time ran out */
    uint64_t end_ns; /* private */
};

/* These count in admin->service->instance. `keep_ms` is a new retention, or 0 for a deletion, which
 * also takes delayed messages and open transactions. */
void admin_removal_add_topic(
    struct admin *admin, struct topic_id topic, uint64_t keep_ms, struct admin_removal *sum);
void admin_removal_add_instance(struct admin *admin, uint64_t keep_ms, struct admin_removal *sum);
/* Counts the dead letters of a group, or those of all groups if it is 0. */
void admin_removal_add_group(struct admin *admin, struct group_id group, struct admin_removal *sum);

/* Fails unless the sum is known to be 0. `what`: "topic orders". */
int admin_removal_check_none(
    struct admin *admin, const struct admin_removal *sum, const char *what);
/* Writes "50", "at least 50" or "an unknown number of". */
#define ADMIN_REMOVAL_TEXT_BYTES 32
const char *admin_removal_text(const struct admin_removal *sum, char *out);
/* `things` completes "removes 50 ...": "messages of topic orders". */
void admin_removal_put_deletion(const struct admin *admin, const struct admin_removal *sum,
    const char *things, struct json_value *result);
/* `setting` is "retention" or "lite TTL", and `before_ms` is 0 if it was unlimited. */
void admin_removal_put_shrinking(const struct admin *admin, const struct admin_removal *sum,
    const char *setting, uint64_t before_ms, uint64_t wanted_ms, struct json_value *result);
