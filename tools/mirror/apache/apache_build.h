/* The state of one catalog() call. apache_build.c fetches the brokers' tables,
 * apache_catalog.c makes the catalog from them, and apache_settings.c adds their settings. */
#pragma once

#include "tools/mirror/apache/apache_source.h"

#define APACHE_DATA_VERSION_BYTES 256 /* of a table's dataVersion */

struct apache_group_entry {
    struct bytes name;
    struct apache_group_row row;
    bool is_wanted;
};

/* A table that is arriving. Recent brokers can send it in pages, and older ones send it whole. */
struct apache_paging {
    uint32_t row_count, page_count;
    char version[APACHE_DATA_VERSION_BYTES];
};

/* What one broker has answered so far. */
struct apache_answers {
    struct apache_build *build;
    struct apache_broker *broker;
    struct apache_paging topic_pages, group_pages;
    struct arena arena; /* it becomes the broker's */
    struct apache_topic_row *topics;
    uint32_t topic_count;
    bool has_reader;
    bool has_settings;                          /* it has shown the following ones */
    char delay_levels[DELAY_LEVELS_TEXT_BYTES]; /* empty: TideMQ cannot have its table */
    uint32_t max_pull_messages;
};

struct apache_build {
    struct apache_cluster *cluster;
    const struct mirror_selection *selection;
    struct mirror_catalog *catalog;
    struct apache_round round;
    struct arena scratch;
    struct apache_answers *answers; /* by the broker's name */
    uint32_t broker_count;
    struct apache_group_entry *groups; /* by name, but only up to `sorted_count` */
    uint32_t group_count, sorted_count;
    bool is_full, is_tidemq;
};

/* Notes a full arena, so that callers only have to skip their step. */
static inline bool apache_build_has_space(struct apache_build *build, const void *allocated)
{
    build->is_full = build->is_full || allocated == NULL;
    return !build->is_full;
}

/* Asks every broker for its topics and groups. The topics go to the brokers, and the groups to
 * `build`. Precondition: `answers` has space for `broker_count` elements. */
bool apache_build_fetch(struct apache_build *build, struct mirror_problem *problem);
/* Returns NULL if no broker has this group. */
struct apache_group_entry *apache_build_group(const struct apache_build *build, struct bytes name);

/* Takes the lines of one broker's configuration. */
void apache_settings_read(struct apache_answers *answers, struct bytes lines);
/* Sets the catalog's settings from those of all brokers. */
void apache_settings_merge(struct apache_build *build);
/* Sets the number of write queues of a topic whose type and queues are set. */
void apache_settings_write_queues(struct apache_build *build, struct mirror_topic *topic);
