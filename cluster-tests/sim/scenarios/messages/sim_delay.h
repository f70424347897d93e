/* With --delay_ms the first topic is of type DELAY. Its producers give each message a due time: in
 * the past, within the option, or so far ahead that a short retention passes and the instance
 * sleeps before it. A third are due in bursts of three milliseconds. They recall some messages, at
 * any node. In three seeds of four timers count as near for two seconds only, so most are carried,
 * and some many times. C11 is judged. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

bool sim_delay_is_topic(const struct sim_options *options, uint32_t topic);

/* A producer's steps: it has drawn new values; makes a message; hears an entry; writes an event. */
void sim_delay_draw(struct sim_process *process);
void sim_delay_fill(struct sim_process *process, uint32_t index, V2(SystemProperties) * system);
void sim_delay_entry(
    struct sim_process *process, uint32_t index, const V2(SendResultEntry) * entry);
void sim_delay_sent(const struct sim_process *process, uint32_t index, struct history_event *event);
/* True: it recalls something instead of its next send. */
bool sim_delay_recall(struct sim_process *process);
void sim_delay_got(const struct sim_clients *clients, const V2(SystemProperties) * system,
    struct history_event *event);

/* After the heal: in a run with faults, all compute nodes are down for five seconds. Then it waits
 * until all that was sent is due. Later messages are due soon. Returns NULL, or what is wrong. */
const char *sim_delay_end(struct sim_clients *clients);
/* A send that somebody has to get however short the retention is: nothing was in the way when it
 * became due, and no consumer's backlog lasted until its expiry. */
bool sim_delay_is_promised(const struct sim_clients *clients, const struct history_event *send);
