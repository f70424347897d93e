/* Ends the billing hours of the instances, and closes each hour when the owners of its shards have
 * reported where it ends in their logs. */
#include "base/list.h"
#include "meta/billing/biller_private.h"
#include "net/proto/sleep.h"

#define LOOK_MS        1000u /* at the accounts, when nothing is known to be due */
#define WATERMARK_MS   200u  /* after an hour's end its records are durable, as a rule */
#define GRACE_MS_MIN   3000u /* for a silent shard: a period, and a failover at least */
#define COMMANDS_MAX   1024u
#define CLOSINGS_MAX   256u
#define SHARDS_STEP    1024u
#define ALL_HOURS_MAX  200000u /* that are kept, of all instances together */
#define KEPT_HOURS_MIN 48u     /* of each, whatever their number */

static void turn(struct biller *biller, uint64_t instance)
{
    struct bill_buffer groups = { .mem = biller->env->mem };
    uint64_t share = ALL_HOURS_MAX / u64_max(biller->account_count, 1);
    struct bill_turn head = { instance, biller->hour_ms,
        u64_min(LEDGER_HOURS_MAX, u64_max(KEPT_HOURS_MIN, share)) };

    BILL_PUT(&groups, BILL_TURN, head);
    biller_submit(biller, META_BILL_TURN, groups);
}

void biller_closing_end(struct biller *biller, struct closing *closing)
{
    DL_DELETE(biller->closings, closing);
    biller->closing_count--;
    closing_destroy(closing);
}

static void close_if_due(struct biller *biller, struct closing *closing)
{
    uint64_t until_ms = u64_min(closing->until_ms, biller_deletions_until_ms(biller, closing));
    uint32_t done_count = 0;

    if (closing->cut_count < closing->shard_count && env_now_ms(biller->env) < until_ms)
        return;
    if (closing->cut_count < closing->shard_count)
        LOG_EVENT(biller->env, LOG_INFO, "bill.shards_late", "instance=%llu count=%u",
            (unsigned long long)closing->instance, closing->shard_count - closing->cut_count);
    for (bool is_last = false; !is_last;) {
        struct bill_buffer groups = { .mem = biller->env->mem };

        is_last = closing_command(closing, &done_count, &groups);
        biller_submit(biller, META_BILL_CLOSE, groups);
    }
    if (closing->is_final) {
        biller_samples_one(biller, closing->instance);
        biller_deletions_release(biller, closing->instance);
    }
    biller_closing_end(biller, closing);
}

static bool shard_visit(void *context, const struct meta_row *row)
{
    struct biller *biller = (struct biller *)context;

    if (row->shard.epoch == 0)
        return true;
    if (biller->shard_count % SHARDS_STEP == 0)
        biller->shards = (struct biller_shard *)mem_realloc(biller->env->mem, biller->shards,
            (biller->shard_count + SHARDS_STEP) * sizeof(biller->shards[0]));
    biller->shards[biller->shard_count++] = (struct biller_shard){ row->shard.instance.value,
        row->shard.id.value, sleep_metered(&row->shard) };
    return true;
}

static void shards_forget(struct biller *biller)
{
    mem_free(biller->env->mem, biller->shards);
    biller->shards = NULL;
    biller->has_shards = false;
    biller->shard_count = 0;
}

/* The hours of all instances end together: a scan for each would stall the leader. */
static MUST_USE enum status shards_read(struct biller *biller)
{
    if (biller->has_shards)
        return STATUS_OK;
    biller->has_shards = true;
    enum status status = store_all(biller->propose->store, META_TABLE_SHARD, shard_visit, biller);
    if (status != STATUS_OK)
        shards_forget(biller);
    return status;
}

uint64_t biller_grace_end_ms(struct biller *biller)
{
    return env_now_ms(biller->env) + u64_max(GRACE_MS_MIN, biller->period_ms);
}

/* Of the oldest unsettled hour of biller->account. If that is open, it is the final one. */
static void closing_begin(struct biller *biller, uint64_t instance, uint64_t now_ms)
{
    uint64_t seq = biller->account.head.unsettled_seq;
    bool is_final = seq == biller->account.head.open_seq;
    struct closing *closing;

    DL_SEARCH_SCALAR(biller->closings, closing, instance, instance);
    if (closing != NULL ||
        (biller->closing_count >= CLOSINGS_MAX && !biller_deletions_have(biller, instance)) ||
        biller_hour_read(biller, instance, seq) != STATUS_OK)
        return;
    if (!is_final && now_ms - biller->hour.head.end_ms < WATERMARK_MS) {
        biller->is_due = true;
        return;
    }
    if (shards_read(biller) != STATUS_OK)
        return;
    closing = closing_create(biller->env->mem, instance, seq);
    closing->until_ms = biller_grace_end_ms(biller);
    /* After a start compute nodes may come late: the peak is worth an hour of waiting. */
    if (!biller->has_compute && now_ms < biller->hour.head.end_ms + biller->hour_ms)
        closing->until_ms = u64_max(closing->until_ms,
            env_now_ms(biller->env) + biller->hour.head.end_ms + biller->hour_ms - now_ms);
    DL_APPEND(biller->closings, closing);
    biller->closing_count++;
    closing->generation = ++biller->generation;
    for (uint32_t i = 0; i < biller->shard_count; i++) {
        if (biller->shards[i].instance != instance)
            continue;
        struct bill_ask ask = ledger_ask(&biller->account, &biller->hour, biller->shards[i].id);
        if (biller->shards[i].metered > ask.from && closing->shard_count < SHARDS_PER_INSTANCE_MAX)
            closing_add_shard(closing, ask); /* one that sleeps is woken: meta/elastic/sleep.c */
    }
    if (is_final)
        closing_make_final(closing);
}

static bool account_visit(void *context, uint64_t instance, struct bytes row)
{
    struct biller *biller = (struct biller *)context;
    const struct ledger_head *head = &biller->account.head;
    uint64_t now_ms = cluster_clock_ms(&biller->propose->clock);
    struct meta_row found;

    enum status status = store_get(biller->propose->store, store_scratch(biller->propose->store),
        META_TABLE_INSTANCE, instance, 0, &found);
    if (ledger_account_decode(row, &biller->account) != STATUS_OK)
        return true;
    /* By the period's time: its samples go before the hour's end. */
    if (ledger_is_due(head, status != STATUS_NOT_FOUND,
            u64_max(biller->period, u64_min(now_ms, head->start_ms))))
        turn(biller, instance);
    if (head->unsettled_seq < head->open_seq || biller_deletions_have(biller, instance))
        closing_begin(biller, instance, now_ms);
    return biller->command_count < COMMANDS_MAX;
}

static bool count_visit(void *context, uint64_t instance, struct bytes row)
{
    struct reader in = { row };
    struct biller *biller = (struct biller *)context;
    struct ledger_head head;

    (void)instance;
    if (BILL_TAKE(&in, BILL_ACCOUNT, head) != STATUS_OK || head.is_gone != 0)
        return true;
    biller->account_count++;
    biller->oldest_ms =
        head.unsettled_seq < head.open_seq ? 0 : u64_min(biller->oldest_ms, head.start_ms);
    return true;
}

static bool instance_visit(void *context, const struct meta_row *row)
{
    struct biller *biller = (struct biller *)context;
    struct bytes account;

    if (store_item_get(biller->propose->store, store_scratch(biller->propose->store),
            LEDGER_ACCOUNT, row->instance.id.value, &account) == STATUS_NOT_FOUND)
        turn(biller, row->instance.id.value);
    return biller->command_count < COMMANDS_MAX;
}

static MUST_USE enum status look(struct biller *biller)
{
    const struct bill_keys accounts = { LEDGER_ACCOUNT, 0, UINT64_MAX };

    biller->is_due = false;
    biller->looked_ms = env_now_ms(biller->env);
    biller->account_count = 0;
    biller->oldest_ms = biller->period;
    TRY(store_item_each(biller->propose->store, &accounts, count_visit, biller));
    if (biller->oldest_ms != 0 && store_format(biller->propose->store) >= BILL_FORMAT_2)
        biller->unsettled_ms = biller->oldest_ms;
    enum status status = store_item_each(biller->propose->store, &accounts, account_visit, biller);
    shards_forget(biller);
    TRY(status);
    return store_all(biller->propose->store, META_TABLE_INSTANCE, instance_visit, biller);
}

/* It looks only when nothing is in flight: so it reads what its commands did. */
enum status biller_hours_step(struct biller *biller)
{
    uint64_t now_ms = cluster_clock_ms(&biller->propose->clock);
    uint64_t period = now_ms - now_ms % biller->hour_ms % biller->period_ms;
    struct closing *closing, *next;

    if (biller->command_count > 0)
        return STATUS_OK;
    TRY(biller_samples_step(biller, period));
    if (biller->is_due || env_now_ms(biller->env) - biller->looked_ms >= LOOK_MS)
        TRY(look(biller));
    DL_FOREACH_SAFE(biller->closings, closing, next)
    {
        close_if_due(biller, closing);
    }
    return STATUS_OK;
}
