/* What the files of the judge share: how a finding is written, and how nodes are looked up. */
#pragma once

#include "base/text.h"
#include "tools/tidectl/core/health.h"

#define TEXT(slice)    (int)(slice).size_bytes, (const char *)(slice).base
#define SAY(text, ...) (void)text_format(text, sizeof(text), __VA_ARGS__)

struct health_judge {
    const struct health_facts *facts;
    struct health_report *report;
    bool is_stale;                 /* the metadata service accepts no command */
    struct health_finding omitted; /* what finds no place is written here */
};

/* Its texts are the caller's to write, before the next call. */
struct health_finding *health_add(
    struct health_judge *judge, enum health_kind kind, struct bytes subject);
/* Commands. `verb`: "start" or "restart". */
void health_say_start(const struct health_judge *judge, struct health_finding *finding,
    const char *verb, const struct meta_node *node);
void health_say_log(
    const struct health_judge *judge, struct health_finding *finding, const struct meta_node *node);
void health_say_add(const struct health_judge *judge, struct health_finding *finding, uint8_t role);
/* Appends to a list with commas; what does not fit becomes "...". */
void health_list_add(char *list, size_t list_bytes, struct bytes name);

struct bytes health_host(struct bytes address);
/* NULL: it was removed. */
const struct health_node *health_node_of(const struct health_facts *facts, struct uuid uuid);
const struct health_shard *health_shard_of(const struct health_facts *facts, struct shard_id id);
bool health_is_there(const struct health_node *node); /* NULL is not */

/* The leader has given it up, but it answers the tool. */
bool health_is_unheard(const struct health_node *node);

/* True: the metadata service is stale or unverified, which was reported. */
bool health_judge_stale(struct health_judge *judge);
/* True: that member has an old or forked directory, which was reported. */
bool health_judge_restored(struct health_judge *judge, uint32_t member);
void health_judge_links(struct health_judge *judge);
/* Rewrites the finding of a lost node whose process exists. `node` may be NULL. */
void health_say_blocked(struct health_finding *finding, const struct health_node *node);
void health_judge_hung(struct health_judge *judge, const struct health_node *node);
void health_judge_voters(struct health_judge *judge);
void health_judge_storage(struct health_judge *judge);
void health_judge_zones(struct health_judge *judge);
void health_judge_groups(struct health_judge *judge);
void health_judge_spares(struct health_judge *judge);
void health_judge_one_way(struct health_judge *judge, const struct health_node *node);
