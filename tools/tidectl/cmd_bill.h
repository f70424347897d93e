/* What the files of `tidectl bill` share. Functions that give an int give an enum tool_exit, and
 * have said what is wrong. */
#pragma once

#include "meta/billing/core/ledger.h"
#include "tools/tidectl/tool_meta.h"

#define BILL_PEERS_MAX 256u

struct compress;
struct json_value;

/* One instance's books. */
struct cmd_bill {
    struct tool_meta meta;
    uint64_t instance;
    struct ledger_account account;
    struct bytes
        hours[LEDGER_HOURS_MAX * 2]; /* rows, the oldest first; the newest if there are more */
    uint32_t hour_count;

    struct ledger_hour hour; /* the one that is looked at */
    bool is_closed;
    uint32_t silent_count;  /* of one that is not: shards whose owners said nothing */
    struct rate_bill draft; /* ... and what it would cost if it closed now */

    /* private */
    struct {
        struct uuid node;
        struct rpc_client *client;
    } peers[BILL_PEERS_MAX];
    uint32_t peer_count;
    struct bill_buffer answer;
    struct compress *compress;
};

/* Visits the rows of the ledger; they live as long as `meta`. */
int cmd_bill_rows(struct tool_meta *meta, struct bill_keys keys,
    void (*visit)(void *context, uint64_t key, struct bytes row), void *context);
/* Of the instance that --instance names, also a deleted one. */
int cmd_bill_open(struct tool *tool, const struct tool_args *args, struct cmd_bill **out);
/* Makes hours[index] the one that is looked at. */
int cmd_bill_look(struct cmd_bill *bill, uint32_t index);
/* Its lines as the ledger has them, or its draft. */
int cmd_bill_booked(struct cmd_bill *bill, struct rate_bill *out);
/* One call to a node of the view; *answer lives until the next. */
MUST_USE enum status cmd_bill_call(struct cmd_bill *bill, struct uuid node, uint16_t method,
    struct bytes payload, struct bytes *answer);
int cmd_bill_unreadable(enum status status);

/* Are all blocks of its ranges still in the logs? */
bool cmd_bill_is_retained(const struct cmd_bill *bill);
/* Its lines from the logs, its samples and its prices. */
int cmd_bill_replay(struct cmd_bill *bill, struct rate_bill *out);

int cmd_bill_prices(struct tool *tool, const struct tool_args *args);
int cmd_bill_prices_read(struct tool *tool, const char *path, struct rate_prices *out);
/* A line's item, quantity, unit, unitPrice, per and amount. */
struct json_value *cmd_bill_line_json(const struct rate_line *line);
/* "0.00033"; `out` has BILL_MONEY_BYTES. */
#define BILL_MONEY_BYTES 32
const char *cmd_bill_money(uint64_t billionths, char *out);
