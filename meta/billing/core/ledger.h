/* Core. The rows of the ledger, as groups (net/proto/bill.h), and how an hour is settled.
 *
 *   kind     key               row
 *   PRICES   0 now, 1 next     PRICES, TIER...
 *   ACCOUNT  instance          ACCOUNT, text: its name, MONTH, MONTH, CURSOR..., CUT...
 *   HOUR     ledger_key()      HOUR, MONTH, PRICES, TIER..., RANGE...: all but what logs say
 *   BILL     ledger_key()      USAGE, LINE...: of a closed hour
 *
 * An instance's hours are numbered, for time may be set back. Each is open (it takes samples), then
 * ended (it waits for its cuts), then closed: its rows never change again. They close in order, and
 * a shard's range begins where the one before ended: nothing is lost or counted twice. */
#pragma once

#include "meta/billing/core/rate.h"
#include "net/proto/capacity.h"
#include "net/proto/limits.h"

#define LEDGER_HOURS_MAX 1500u /* closed ones that are kept of an instance: two months */
#define LEDGER_KEEP_MS   (LEDGER_HOURS_MAX * UINT64_C(3600000)) /* after it was deleted */

enum ledger_kind { LEDGER_PRICES = 1, LEDGER_ACCOUNT = 2, LEDGER_HOUR = 3, LEDGER_BILL = 4 };
enum { LEDGER_PRICES_NOW = 0, LEDGER_PRICES_NEXT = 1 };

static inline uint64_t ledger_key(uint64_t instance, uint64_t seq)
{
    return instance << 32 | seq;
}

struct ledger_head {
    uint64_t first_seq;        /* the oldest hour that is kept */
    uint64_t unsettled_seq;    /* the oldest that is not closed */
    uint64_t open_seq;         /* there is no such hour if the instance is gone */
    uint64_t start_ms, end_ms; /* of the last one that was opened */
    uint64_t is_gone;
    uint64_t peak;       /* from format 8 on: that came with the cuts */
    uint64_t sampled_ms; /* from format 8 on: the last period whose outbound bytes are booked */
};

struct ledger_account {
    struct ledger_head head;
    struct bytes name; /* borrowed from the row */
    struct rate_month month;
    struct rate_month month_before; /* a time that was wrong may come back to it */
    uint32_t cursor_count, cut_count;
    struct bill_cut cursors[SHARDS_PER_INSTANCE_MAX]; /* up to where shards are settled */
    struct bill_cut cuts[SHARDS_PER_INSTANCE_MAX];    /* for the hour that closes next */
};

/* Blocks [from, to) of a shard's log; `epoch`: of the owner who said where it ends. */
struct ledger_range {
    uint64_t shard, epoch, from, to;
    uint64_t peak_from; /* blocks below it came late: they raise no peak */
};

struct ledger_hour {
    struct {
        uint64_t seq, start_ms, end_ms;
        struct rate_samples samples;
    } head;
    struct rate_month month; /* before it, once it is closed */
    struct rate_prices prices;
    uint32_t range_count;
    struct ledger_range ranges[SHARDS_PER_INSTANCE_MAX];
};

/* What is billed as reserved; 0: the mode has none. */
uint64_t ledger_reservation(const struct capacity *capacity);
/* Is it time for bill_turn? */
bool ledger_is_due(const struct ledger_head *head, bool has_instance, uint64_t now_ms);
struct bill_ask ledger_ask(
    const struct ledger_account *account, const struct ledger_hour *hour, uint64_t shard);
/* Closes the oldest unsettled hour with the account's cuts. */
void ledger_settle(
    struct ledger_account *account, struct ledger_hour *hour, uint64_t peak, struct rate_bill *out);

void ledger_account_encode(struct bill_buffer *out, const struct ledger_account *account);
void ledger_hour_encode(struct bill_buffer *out, const struct ledger_hour *hour);
void ledger_bill_encode(struct bill_buffer *out, const struct rate_bill *bill);
/* CORRUPT, VERSION; `out` is of no use then. */
MUST_USE enum status ledger_account_decode(struct bytes row, struct ledger_account *out);
MUST_USE enum status ledger_hour_decode(struct bytes row, struct ledger_hour *out);
MUST_USE enum status ledger_bill_decode(struct bytes row, struct rate_bill *out);
