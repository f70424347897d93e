/* An instance's bills, as the ledger has them and as the logs give them again. Each int is an enum
 * admin_code. */
#pragma once

#include "tools/admin/admin_kind.h"

struct block_payload_decoder;

/* One instance's books. */
struct admin_bill {
    struct admin_meta *meta; /* borrowed */
    uint64_t instance;
    struct ledger_account account;
    struct bytes hours[LEDGER_HOURS_MAX * 2]; /* rows, oldest first; the newest if there are more */
    uint32_t hour_count;
    struct bytes booked[LEDGER_HOURS_MAX * 2]; /* the bills of closed hours, from booked_key on */
    uint64_t booked_key;                       /* 0 until they are read */

    struct ledger_hour hour; /* the one that is looked at */
    bool is_closed;
    uint32_t silent_count;  /* of one that is not: shards whose owners said nothing */
    struct rate_bill draft; /* ... and what it would cost if it closed now */
    struct block_payload_decoder *decoder; /* during a replay */
};

/* Visits the rows of the ledger; they live as long as `meta`. */
int admin_bill_rows(struct admin_meta *meta, struct bill_keys keys,
    void (*visit)(void *context, uint64_t key, struct bytes row), void *context);
/* Of the instance that --instance names, also a deleted one. The caller frees *out, also after a
 * failure. */
int admin_bill_open(struct admin *admin, const struct admin_args *args, struct admin_bill **out);
/* Reads hours[index] into bill->hour. */
int admin_bill_decode(struct admin_bill *bill, uint32_t index);
/* Makes hours[index] the one that is looked at. */
int admin_bill_look(struct admin_bill *bill, uint32_t index);
/* Its lines as the ledger has them, or its draft. Precondition: no later hour was asked for. */
int admin_bill_booked(struct admin_bill *bill, struct rate_bill *out);
/* Turns the status of decoding a row of the ledger into an error, unless it is OK. */
int admin_bill_report(struct admin *admin, enum status status);

/* Are all blocks of its ranges still in the logs? */
bool admin_bill_is_retained(const struct admin_bill *bill);
/* Its lines from the logs, its samples and its prices. */
int admin_bill_replay(struct admin_bill *bill, struct rate_bill *out);

extern const struct admin_command admin_bill_list;
/* Runs that operation, and gives its result as CSV. The caller frees out->base with mem_free(). */
int admin_bill_csv(struct admin *admin, const struct admin_args *args, struct bytes *out);

/* "0.00033"; `out` has ADMIN_BILL_MONEY_BYTES. */
#define ADMIN_BILL_MONEY_BYTES 32
const char *admin_bill_money(uint64_t billionths, char *out);
