/* Samples are taken in periods, sixty an hour; storage in the first of them. Lists (clients,
 * segments) are booked as soon as all nodes have had time to send them, so that they outlive this
 * leader. Outbound bytes are booked at the period's end: nodes tell them to the next leader again,
 * and the account says which periods it has. */
#include "meta/billing/biller_private.h"

#define SAMPLES_MAX 4096u /* of a period: half of `waiting-limit` stays for failovers */
#define LISTS_MS    6000u /* every node reports within 5 s */

struct booking {
    struct biller *biller;
    bool with_outbound;
};

void biller_samples_forget(struct biller *biller)
{
    tallies_clear(&biller->outbound);
    tallies_clear(&biller->clients);
    tallies_clear(&biller->segments);
    tallies_clear(&biller->stored);
    tallies_clear(&biller->deleted);
    tallies_clear(&biller->forgivable);
}

enum deleted_part { DELETED_BYTES, DELETED_LAST_SEQ };

/* A trim lowers the row's figures, while the period's lists may still have the trimmed blocks. So
 * the highest figures of the period count. */
static bool deleted_visit(void *context, const struct meta_row *row)
{
    struct tallies *deleted = &((struct biller *)context)->deleted;
    const struct meta_shard_deleted *now = &row->shard.deleted;
    uint64_t id = row->shard.id.value;

    if (now->stored_bytes == 0)
        return true;
    tallies_add(deleted, (struct bill_tally){ id, DELETED_BYTES, now->stored_bytes });
    tallies_add(deleted, (struct bill_tally){ id, DELETED_LAST_SEQ, now->last_seq });
    return true;
}

bool biller_is_storage_period(const struct biller *biller)
{
    return biller->period % biller->hour_ms == 0;
}

static MUST_USE enum status deleted_read(struct biller *biller)
{
    return store_all(biller->propose->store, META_TABLE_SHARD, deleted_visit, biller);
}

static bool stored_visit(void *context, const struct meta_row *row)
{
    struct biller *biller = (struct biller *)context;
    uint64_t id = row->shard.id.value, instance = row->shard.instance.value;
    const struct meta_shard_deleted deleted = { .stored_bytes = tallies_get(
                                                    &biller->deleted, id, DELETED_BYTES),
        .last_seq = (uint32_t)tallies_get(&biller->deleted, id, DELETED_LAST_SEQ) };

    tallies_add(
        &biller->stored, (struct bill_tally){ instance, 0, tallies_sum(&biller->segments, id) });
    if (deleted.stored_bytes > 0 && !BUG(biller->env, deleted_still_billed))
        tallies_add(&biller->forgivable, (struct bill_tally){ instance, 0,
                                             space_rule_on_disk(&biller->segments, id, &deleted) });
    return true;
}

static uint64_t billed_bytes(struct biller *biller, uint64_t instance)
{
    uint64_t deleted_bytes = tallies_sum(&biller->forgivable, instance);

    return space_counted(tallies_sum(&biller->stored, instance), deleted_bytes,
        deleted_bytes == 0 ? 0 : space_limit(biller->space, (struct instance_id){ instance }));
}

static bool is_new(struct biller *biller, const struct bill_sample *sample, struct bytes account)
{
    const struct rate_samples *booked = &biller->hour.head.samples;

    if (sample->outbound_bytes > 0)
        return true;
    return (sample->clients > 0 || sample->stored_bytes > 0) &&
           ledger_account_decode(account, &biller->account) == STATUS_OK &&
           biller_hour_read(biller, sample->instance, biller->account.head.open_seq) == STATUS_OK &&
           (sample->clients > booked->clients || sample->stored_bytes > booked->stored_bytes);
}

static bool sample_visit(void *context, uint64_t instance, struct bytes row)
{
    const struct booking *booking = (const struct booking *)context;
    struct biller *biller = booking->biller;
    struct bill_buffer groups = { .mem = biller->env->mem };
    struct bill_sample sample = { instance, tallies_sum(&biller->clients, instance),
        booking->with_outbound ? tallies_sum(&biller->outbound, instance) : 0,
        billed_bytes(biller, instance), biller->period };

    if (!is_new(biller, &sample, row))
        return true;
    BILL_PUT(&groups, BILL_SAMPLE, sample);
    biller_submit(biller, META_BILL_SAMPLE, groups);
    return biller->command_count < SAMPLES_MAX;
}

/* Of the instances [first, end). */
static MUST_USE enum status book(
    struct biller *biller, uint64_t first, uint64_t end, bool with_outbound)
{
    const struct bill_keys accounts = { LEDGER_ACCOUNT, first, end };
    struct booking booking = { biller, with_outbound };

    tallies_clear(&biller->stored);
    tallies_clear(&biller->forgivable);
    if (biller_is_storage_period(biller)) {
        TRY(deleted_read(biller));
        TRY(store_all(biller->propose->store, META_TABLE_SHARD, stored_visit, biller));
    }
    return store_item_each(biller->propose->store, &accounts, sample_visit, &booking);
}

enum status biller_samples_step(struct biller *biller, uint64_t period)
{
    uint64_t now_ms = env_now_ms(biller->env);

    if (period == biller->period) {
        if (now_ms < biller->lists_ms)
            return STATUS_OK;
        biller->lists_ms = UINT64_MAX;
        return book(biller, 0, UINT64_MAX, false);
    }
    enum status status = book(biller, 0, UINT64_MAX, true);
    biller_samples_forget(biller);
    biller->period = period;
    biller->lists_ms = now_ms + LISTS_MS;
    biller->is_due = true;
    return status == STATUS_OK && biller_is_storage_period(biller) ? deleted_read(biller) : status;
}

void biller_samples_one(struct biller *biller, uint64_t instance)
{
    enum status status = book(biller, instance, instance + 1, true);

    tallies_zero(&biller->outbound, instance); /* the period may end before the hour does */
    if (status != STATUS_OK)
        LOG_EVENT(biller->env, LOG_WARN, "bill.not_settled", "status=%s", status_name(status));
}

/* One of a later period than ours is passed over: the account would not show it as booked. */
enum status biller_samples_resent(struct biller *biller, struct reader *in)
{
    struct bill_tally told;
    enum status status;

    while ((status = BILL_TAKE(in, BILL_RESENT, told)) == STATUS_OK) {
        struct ledger_head head;
        struct reader row;

        if (told.part <= biller->period &&
            store_item_get(biller->propose->store, store_scratch(biller->propose->store),
                LEDGER_ACCOUNT, told.id, &row.rest) == STATUS_OK &&
            BILL_TAKE(&row, BILL_ACCOUNT, head) == STATUS_OK && told.part > head.sampled_ms)
            tallies_add(&biller->outbound, (struct bill_tally){ told.id, 0, told.value });
    }
    return status == STATUS_END ? STATUS_OK : status;
}
