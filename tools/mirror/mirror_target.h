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
    uint32_t shard_count;          /* at the last look */
    /* The lanes of retries and dead letters are spread over these, so that they never move. */
    uint32_t initial_shard_count;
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
/* Finds out whether the topic holds nothing now: no message, no waiting delayed message, and no
 * open transaction. Precondition: the target has format 17. */
bool mirror_target_is_empty(struct mirror_target *target, const struct meta_topic *row, bool *out,
    struct mirror_problem *problem);

/* Fills in the row that a mirror of `source` has here. It borrows `map` (MIRROR_MAP_BYTES). */
bool mirror_target_topic_row(const struct mirror_target *target, const struct mirror_topic *source,
    struct bytes identity, char *map, struct meta_topic *out, struct mirror_problem *problem);
/* Creates the mirror `wanted`, or marks the empty topic of that name. */
bool mirror_target_follow(
    struct mirror_target *target, const struct meta_topic *wanted, struct mirror_problem *problem);
/* Creates a topic that is no mirror. */
bool mirror_target_topic_create(
    struct mirror_target *target, const struct meta_topic *wanted, struct mirror_problem *problem);
/* These two need format 17. The first gives a following topic the type, queues and settings of
 * `wanted`. The second deletes the topic, and creates `wanted`. */
bool mirror_target_topic_reshape(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem);
bool mirror_target_topic_replace(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem);
/* Gives a following topic what core/mirror_growth.h describes. Precondition: it has as many queues
 * as `source`. */
bool mirror_target_set_growth(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *source, struct mirror_problem *problem);
/* Takes over the permission and the cap, and all settings and added queues of a LITE topic. */
bool mirror_target_topic_update(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem);
bool mirror_target_set_queues(struct mirror_target *target, const struct meta_topic *row,
    uint32_t count, struct mirror_problem *problem);
/* Sets the mark of a mirrored topic: SWITCHED opens it, and NONE takes the mark off. `row` must not
 * point into the view, which changes meanwhile. */
bool mirror_target_mark(struct mirror_target *target, const struct meta_topic *row,
    enum meta_mirror mark, struct mirror_problem *problem);
/* Creates the group with the source's settings, and with its id if it has one. A group that exists
 * already stays as it is. */
bool mirror_target_group_create(struct mirror_target *target, const struct mirror_group *source,
    struct mirror_problem *problem);
/* Gives the row the id, the creation time and the settings of a TideMQ source's group. */
bool mirror_target_group_adopt(struct mirror_target *target, const struct meta_group *row,
    const struct meta_group *source, struct mirror_problem *problem);
/* Takes over all settings of the source's group but its pause, if they differ. */
bool mirror_target_group_update(struct mirror_target *target, const struct meta_group *row,
    const struct mirror_group *source, struct mirror_problem *problem);

/* Returns true if the target can store pauses, write queues, delay levels and pull limits. Until
 * then, topics and groups are created without them. */
bool mirror_target_has_settings(const struct mirror_target *target);
/* Returns true if the target has format 19. */
bool mirror_target_can_grow(const struct mirror_target *target);
/* Returns what the target can store of a source's `cap_ceiling`. 0 means the operator's cap. */
uint32_t mirror_target_ceiling(const struct mirror_target *target, uint32_t cap_ceiling);
/* Raises the instance's shards to `count`, or as far as the target's max-shards allows. It changes
 * the view. */
bool mirror_target_grow(
    struct mirror_target *target, uint32_t count, struct mirror_problem *problem);
/* Returns the instance's row in the view. Precondition: the last look has succeeded. */
const struct meta_instance *mirror_target_instance(const struct mirror_target *target);
/* Returns true if no level of the table is longer than the instance's longest delay. */
bool mirror_target_allows_levels(const struct mirror_target *target, const char *table);
/* Sets the instance's delay levels and pull limit. An empty table or 0 keeps that setting. */
bool mirror_target_tune(struct mirror_target *target, const char *table, uint32_t max_pull_messages,
    struct mirror_problem *problem);
/* Sends `wanted` as INSTANCE_UPDATE, with its auto_create_topics and mirrored_settings. */
bool mirror_target_instance_update(struct mirror_target *target, const struct meta_instance *wanted,
    struct mirror_problem *problem);
bool mirror_target_set_write_queues(struct mirror_target *target, const struct meta_topic *row,
    uint32_t count, struct mirror_problem *problem);
/* Replaces all settings of the group with those of `row`, which must not point into the view. */
bool mirror_target_group_put(
    struct mirror_target *target, const struct meta_group *row, struct mirror_problem *problem);

/* Writes the flags that select the target in a remedy's command, each with a space before it. */
void mirror_target_flags(
    const struct admin *admin, struct bytes instance, char *out, size_t out_bytes);
/* Describes why a shard did not carry out a call. Returns false. */
bool mirror_target_explain(const struct mirror_call *call, struct mirror_problem *problem);
