/* The instance that a mirror copies into: its cursors, its groups' positions and its rows.
 *
 * Each function runs the loop until it is done, and prints nothing. A function that returns false
 * has filled in `problem`. */
#pragma once

#include "tools/mirror/mirror_link.h"
#include "tools/mirror/mirror_source.h"

struct mirror_target {
    struct admin_meta *meta; /* borrowed */
    struct instance_id instance;
    char name[NAME_BYTES_MAX + 1]; /* of the instance */
    uint32_t shard_count;
    uint64_t patience_ms; /* how long one function retries; --timeout unless it is changed */
    struct mirror_link link;
};

/* Fails if the cluster does not have the mirror's format yet. Nothing is sent.
 * Precondition: `meta` has a view and an instance, as after admin_kind_begin(). */
bool mirror_target_open(
    struct mirror_target *target, struct admin_meta *meta, struct mirror_problem *problem);
/* Brings meta->view up to date. Fails if the instance has been deleted. */
bool mirror_target_look(struct mirror_target *target, struct mirror_problem *problem);

struct mirror_cursors {
    struct mirror_cursor *all; /* sorted by topic id and key; the caller frees it with mem_free() */
    uint32_t count;
};

/* Reads the cursors of all topics. */
bool mirror_target_cursors(
    struct mirror_target *target, struct mirror_cursors *out, struct mirror_problem *problem);
/* Returns the first cursor that does not sort before (topic, key), or the end of the array. */
const struct mirror_cursor *mirror_target_cursor_from(
    const struct mirror_cursors *cursors, struct topic_id topic, uint64_t key);
/* Sends the positions, and fills in `outcome` and `offset` of each. After a failure, the outcome of
 * the positions whose shard did not answer is 0. */
bool mirror_target_positions(struct mirror_target *target, struct mirror_position *positions,
    uint32_t count, struct mirror_problem *problem);
/* Finds out whether any queue of the topic has or had a message. */
bool mirror_target_has_messages(struct mirror_target *target, const struct meta_topic *row,
    bool *out, struct mirror_problem *problem);

/* Creates the topic as a mirror of `source`, or marks the empty topic of that name. */
bool mirror_target_follow(struct mirror_target *target, const struct mirror_topic *source,
    struct bytes identity, struct mirror_problem *problem);
/* Sets the mark of a mirrored topic: SWITCHED opens it, and NONE takes the mark off. `row` must not
 * point into the view, which changes meanwhile. */
bool mirror_target_mark(struct mirror_target *target, const struct meta_topic *row,
    enum meta_mirror mark, struct mirror_problem *problem);
/* Creates the group with the source's settings. A group that exists already stays as it is. */
bool mirror_target_group_create(struct mirror_target *target, const struct mirror_group *source,
    struct mirror_problem *problem);

/* These two take over the source's settings if they differ: a topic's cap, and all of a group but
 * its pause. */
bool mirror_target_topic_update(struct mirror_target *target, const struct meta_topic *row,
    const struct mirror_topic *source, struct mirror_problem *problem);
bool mirror_target_group_update(struct mirror_target *target, const struct meta_group *row,
    const struct mirror_group *source, struct mirror_problem *problem);

/* Returns true if the target can store pauses, write queues, delay levels and pull limits. Until
 * then, topics and groups are created without them. */
bool mirror_target_has_settings(const struct mirror_target *target);
/* Returns the instance's row in the view. Precondition: the last look has succeeded. */
const struct meta_instance *mirror_target_instance(const struct mirror_target *target);
/* Returns true if no level of the table is longer than the instance's longest delay. */
bool mirror_target_allows_levels(const struct mirror_target *target, const char *table);
/* Sets the instance's delay levels and pull limit. An empty table or 0 keeps that setting. */
bool mirror_target_tune(struct mirror_target *target, const char *table, uint32_t max_pull_messages,
    struct mirror_problem *problem);
bool mirror_target_set_write_queues(struct mirror_target *target, const struct meta_topic *row,
    uint32_t count, struct mirror_problem *problem);
/* Replaces all settings of the group with those of `row`, which must not point into the view. */
bool mirror_target_group_put(
    struct mirror_target *target, const struct meta_group *row, struct mirror_problem *problem);

/* Describes why a shard did not carry out a call. Returns false. */
bool mirror_target_explain(const struct mirror_call *call, struct mirror_problem *problem);
