/* The functions of struct mirror_source_ops for Apache RocketMQ, and what their files share. */
#pragma once

#include "tools/mirror/apache/apache_cluster.h"

/* ---- apache_catalog.c ------------------------------------------------------------------------ */

bool apache_catalog_take(struct mirror_source *source, const struct mirror_selection *selection,
    struct mirror_catalog *out, struct mirror_problem *problem);
/* These return NULL if the catalog has no such name. */
struct mirror_topic *apache_catalog_topic(const struct mirror_catalog *catalog, struct bytes name);
struct mirror_group *apache_catalog_group(const struct mirror_catalog *catalog, struct bytes name);
/* Returns the topic that a retry topic of POP consumers belongs to, or nothing for other topics. */
struct bytes apache_catalog_pop_origin(const struct mirror_topic *topic);

/* ---- apache_notes.c -------------------------------------------------------------------------- */

/* These two add the note "not_checked": for a broker that has refused a question, and for each
 * broker that was silent in the last round. */
void apache_notes_refusal(struct mirror_catalog *catalog, const struct apache_broker *broker,
    const struct mirror_problem *problem);
void apache_notes_silence(struct mirror_catalog *catalog, const struct apache_cluster *cluster);
/* Writes the mqadmin command that lets consumers read all queues of a topic at this broker. */
void apache_notes_open_command(const struct apache_broker *broker,
    const struct apache_topic_row *row, char out[MIRROR_TEXT_BYTES]);

/* ---- apache_look.c --------------------------------------------------------------------------- */

bool apache_look_queues(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem);
bool apache_look_groups(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem);

/* ---- apache_survey.c ------------------------------------------------------------------------- */

bool apache_survey_take(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem);

/* ---- apache_hidden.c ------------------------------------------------------------------------- */

/* Adds notes about the messages that are in no queue of the catalog. */
bool apache_hidden_count(
    struct apache_cluster *cluster, struct mirror_catalog *catalog, struct mirror_problem *problem);

/* ---- apache_read.c --------------------------------------------------------------------------- */

void apache_read_start(struct mirror_source *source, struct mirror_read *read);
void apache_read_cancel(struct mirror_source *source, struct mirror_read *read);
/* Frees what the reads have learned about the queues. */
void apache_read_forget(struct apache_cluster *cluster);
/* Makes a pull that commits nothing. The caller adds the topic. */
void apache_read_request(struct remoting_out *out, struct bytes group, uint32_t queue,
    uint64_t offset, uint32_t count, uint32_t wait_ms);
