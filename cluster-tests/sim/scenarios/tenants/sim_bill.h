/* C17, billing is exact. At a run's end the ledger is compared with the clients' history (what was
 * acknowledged is billed, and nothing beyond what is uncertain), and each closed hour with the
 * blocks that the replicas hold, counted anew. Hours last seconds here. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"
#include "net/proto/block.h"
#include "net/proto/record.h"

#define SIM_BILL_SPEED 1200u /* `bill-speed` of the voters */

struct sim_bill;

/* What bills went through that were equal to their logs. */
struct sim_bill_figures {
    uint64_t hours, failovers, handovers, leader_changes;
};

struct sim_bill *sim_bill_create(struct sim_operator *op);
void sim_bill_destroy(struct sim_bill *bill);
/* From the dump, each as often as replicas have it: a block, then its messages and deliveries. */
void sim_bill_block(struct sim_bill *bill, const struct block_header *header, struct bytes raw);
void sim_bill_message(struct sim_bill *bill, uint64_t value, const struct record_message *message);
void sim_bill_delivery(struct sim_bill *bill, const struct record_consume *delivery);
/* After a check that passed: the hours that were counted anew. 0: there was no dump. */
uint64_t sim_bill_hours(const struct sim_bill *bill);
/* Waits until the deleted instance's last hour is closed. Sends that were acknowledged by
 * `billed_until_us` have to be billed, and none that was refused. NULL, or what is wrong. */
const char *sim_bill_deleted(struct sim_bill *bill, struct instance_id instance,
    const struct history *history, uint64_t billed_until_us, uint64_t deleted_us);
/* Clients have stopped. Waits until all is settled; NULL, or what is wrong. */
const char *sim_bill_check(struct sim_bill *bill, const struct history *history);
