/* What the files of the judge share: how a finding is written. */
#pragma once

#include "base/text.h"
#include "meta/health/core/health.h"

#define TEXT(slice)    (int)(slice).size_bytes, (const char *)(slice).base
#define NAMES_BYTES    HEALTH_NAMES_BYTES
#define SAY(text, ...) (void)text_format(text, sizeof(text), __VA_ARGS__)

struct health_judge {
    const struct health_facts *facts;
    struct health_report *report;
    struct health_census census;
    bool is_stale;                  /* the metadata service accepts no command */
    struct health_finding *finding; /* the one that was added last */
    struct health_finding omitted;  /* what finds no place is written here */
};

void health_add(struct health_judge *judge, enum health_kind kind, struct bytes subject);
/* FIND adds a finding with its problem. ADVISE, COMMAND and the health_say functions complete the
 * finding that was added last. */
#define FIND(judge, kind, subject, ...)                                                            \
    (health_add(judge, kind, subject), SAY((judge)->finding->problem, __VA_ARGS__))
#define ADVISE(judge, ...)  SAY((judge)->finding->advice, __VA_ARGS__)
#define COMMAND(judge, ...) SAY((judge)->finding->command, __VA_ARGS__)
/* Commands. `verb`: "start" or "restart". */
void health_say_start(struct health_judge *judge, const char *verb, const struct meta_node *node);
void health_say_start_storage(struct health_judge *judge);
void health_say_log(struct health_judge *judge, const struct meta_node *node);
void health_say_add(struct health_judge *judge, uint8_t role);
/* Names the node's host as the place to run the command. */
void health_say_host(struct health_judge *judge, const struct meta_node *node);
/* Names further things that the finding is about. `names` is a list from health_list_add(). */
void health_say_named(struct health_judge *judge, enum health_subject kind, const char *names);

struct bytes health_host(struct bytes address);

/* True: the metadata service is stale or unverified, which was reported. */
bool health_judge_stale(struct health_judge *judge);
/* True: that member has an old or forked directory, which was reported. */
bool health_judge_restored(struct health_judge *judge, uint32_t member);
void health_judge_links(struct health_judge *judge);
/* Rewrites the finding of a lost node whose process exists. `node` may be NULL. */
void health_say_blocked(struct health_judge *judge, const struct health_node *node);
/* The same while a newcomer waits for the node's name. */
void health_say_replacement(struct health_judge *judge, const struct health_node *node);
void health_judge_voters(struct health_judge *judge);
void health_judge_storage(struct health_judge *judge);
void health_judge_storage_scaling(struct health_judge *judge);
/* Returns false, and says nothing, if the cluster will not add a storage node by itself. */
bool health_advise_storage_scaling(struct health_judge *judge);
void health_judge_bucket(struct health_judge *judge);
void health_judge_zones(struct health_judge *judge);
void health_judge_groups(struct health_judge *judge);
void health_judge_ceiling(struct health_judge *judge, const struct health_ceiling *ceiling);
void health_judge_mirror(struct health_judge *judge, const struct health_mirror *mirror);
void health_judge_forecast(struct health_judge *judge, const struct forecast_alarm *alarm);
void health_judge_growth(struct health_judge *judge, const struct health_held *held);
void health_judge_shortage(struct health_judge *judge, const struct shortage *shortage);
void health_judge_spares(struct health_judge *judge);
void health_judge_one_way(struct health_judge *judge, const struct health_node *node);
