/* With --fifo=1 all topics are FIFO, and all groups but the auditor are ordered. Producers and
 * consumers are those of any run; this is what they do more. Each send has one of a few message
 * groups. A receive has an attempt id, which is kept until messages come, and now and then beyond
 * that, as by a client that dropped the answer. Some messages are given up. After the heal the
 * topics grow. check_fifo.c judges the history.
 *
 * With --fifo=2 an operator also makes the groups concurrent and ordered in turns, amid the faults.
 * After the heal they are concurrent once more, and then stay ordered. Their order is judged
 * from then on, and all other clauses throughout. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

#define SIM_FIFO_ID_BYTES 24

/* All do nothing without the option. A producer's new batch, and each of its messages. */
void sim_fifo_draw(struct sim_process *process);
void sim_fifo_message(struct sim_process *process, V2(SystemProperties) * system);
/* The attempt id is in `id`. True: the request is the last one once more; what that got is kept. */
bool sim_fifo_request(
    struct sim_process *process, V2(ReceiveMessageRequest) * request, char id[SIM_FIFO_ID_BYTES]);
void sim_fifo_got(const struct sim_process *process, const V2(SystemProperties) * system,
    struct history_event *event);
/* With --offsets, notes if another consumer still holds a message of that message group. The
 * history cannot show this across a reset. sim_fifo_judge() returns what was noted, or NULL. */
void sim_fifo_check_held(const struct sim_process *process, const struct history_event *got);
const char *sim_fifo_judge(const struct sim_clients *clients);
/* Messages came. True: it asks again before it works on them. */
bool sim_fifo_repeats(struct sim_process *process);
bool sim_fifo_gives_up(struct sim_process *process);
/* As sim_client_call(). */
bool sim_fifo_give_up(struct sim_process *process, struct sim_held *held, sim_end_cb on_end);
/* NULL, or what is wrong. */
const char *sim_fifo_grow(struct sim_operator *op);

/* NULL without --fifo=2. The caller frees it when the operator has closed. */
struct sim_fifo_reorder *sim_fifo_start(struct sim_operator *op);
void sim_fifo_stop(struct sim_fifo_reorder *reorder);
/* The last two changes. NULL, or what is wrong. */
const char *sim_fifo_order(struct sim_operator *op, struct sim_clients *clients);
/* False also where messages may still wait for a filter when their group becomes ordered: these
 * come in any order. */
bool sim_fifo_is_judged(const struct sim_options *options);
