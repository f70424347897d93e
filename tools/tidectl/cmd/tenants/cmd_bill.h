/* What the files of `tidectl bill` share. Functions that give an int give an enum admin_code, and
 * have said what is wrong. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/tidectl/tool_print.h"

struct compress;

/* One instance's books. */
struct cmd_bill {
    struct admin_meta *meta; /* borrowed */
    uint64_t instance;
    struct ledger_account account;
    struct bytes hours[LEDGER_HOURS_MAX * 2]; /* rows, oldest first; the newest if there are more */
    uint32_t hour_count;

    struct ledger_hour hour; /* the one that is looked at */
    bool is_closed;
    uint32_t silent_count;     /* of one that is not: shards whose owners said nothing */
    struct rate_bill draft;    /* ... and what it would cost if it closed now */
    struct compress *compress; /* of a replay */
};

/* Visits the rows of the ledger; they live as long as `meta`. */
int cmd_bill_rows(struct admin_meta *meta, struct bill_keys keys,
    void (*visit)(void *context, uint64_t key, struct bytes row), void *context);
/* Of the instance that --instance names, also a deleted one. */
int cmd_bill_open(struct admin *admin, const struct admin_args *args, struct cmd_bill **out);
/* Makes hours[index] the one that is looked at. */
int cmd_bill_look(struct cmd_bill *bill, uint32_t index);
/* Its lines as the ledger has them, or its draft. */
int cmd_bill_booked(struct cmd_bill *bill, struct rate_bill *out);
int cmd_bill_unreadable(enum status status);

/* Are all blocks of its ranges still in the logs? */
bool cmd_bill_is_retained(const struct cmd_bill *bill);
/* Its lines from the logs, its samples and its prices. */
int cmd_bill_replay(struct cmd_bill *bill, struct rate_bill *out);

/* The verb `list`. */
int cmd_bill_list(struct admin *admin, const struct admin_args *args);

int cmd_bill_prices_read(struct admin *admin, const char *path, struct rate_prices *out);
/* "0.00033"; `out` has BILL_MONEY_BYTES. */
#define BILL_MONEY_BYTES 32
const char *cmd_bill_money(uint64_t billionths, char *out);
void cmd_bill_money_cell(struct tool_table *table, const struct json_value *row, const char *key);
