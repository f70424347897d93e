/* Clients that choose among messages (--filters). A value's label is its rest by HISTORY_LABELS:
 *
 *   1  it is a property, and each group's SQL92 expression passes over some labels
 *   2  as 1, and it is the priority: topics are of type PRIORITY
 *   3  it names the lite topic: topics are of type LITE. The two machines of a group share one lite
 *      topic and have the others apart; they end subscriptions and make them again all the time
 *   4  it is a property and the tag. The members of a group begin with different filters. One after
 *      the other they change to a new one, which is wider than two of the old ones and lacks a
 *      label of the third
 *   5  it is the tag, but label 0 has none. Few values have label 5, fewer have 7, and none has 6.
 *      The groups have tag filters for these three
 *
 * cluster-tests/checkers/check_filter.c judges what they get. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

enum sim_filters {
    SIM_FILTERS_SQL = 1,
    SIM_FILTERS_PRIORITY,
    SIM_FILTERS_LITE,
    SIM_FILTERS_ROLLOUT,
    SIM_FILTERS_RARE
};

/* `type`: what a topic is without them. */
uint8_t sim_filter_topic_type(const struct sim_options *options, uint8_t type);
/* The labels that a group passes over, as bits. */
uint32_t sim_filter_skips(const struct sim_options *options, uint32_t group);
/* The group need not get this value. */
bool sim_filter_may_skip(const struct sim_clients *clients, uint32_t group, uint64_t value);
/* Before the faults: runs the cluster until every shard has heard of every member's filter. */
void sim_filter_begin(struct sim_clients *clients);
/* Returns true if the consumer pauses before its next poll, and goes on by its timer. With --grow,
 * one member of each group is that slow, so new shards hear of its filter late. */
bool sim_filter_rests(struct sim_process *process);
/* A receive was answered. `topic` and `group` are names of the history. */
void sim_filter_polled(struct sim_process *process, uint32_t topic, uint32_t group);
/* Returns the value of a new message. */
uint64_t sim_filter_next_value(struct sim_process *process);
void sim_filter_fill(struct sim_process *process, uint64_t value, V2(Message) * message);
/* True: a consumer says its subscriptions first, and goes on by its timer. */
bool sim_filter_sync(struct sim_process *process);
/* Of its next receive, in its arena; NULL: none. */
V2(FilterExpression) * sim_filter_expression(struct sim_process *process);
void sim_filter_got(const struct sim_process *process, const V2(SystemProperties) * system,
    struct history_event *event);
