/* See recount.h. */
#include "meta/billing/core/recount.h"

#include "net/proto/record.h"

static enum status count_record(
    const struct record_frame *frame, struct record_rules *rules, struct recount_block *block)
{
    struct record record;

    if (frame->type == RECORD_METER) {
        TRY(record_decode(frame, &record));
        if (rules->unit_bytes == 0)
            block->second = record.time_ms / 1000;
        *rules = record.meter.rules;
        block->delivered += record.meter.pulled.plain;
        block->load += record.meter.pulled.weighted;
    } else if ((frame->type == RECORD_MESSAGE || frame->type == RECORD_TIMER) &&
               rules->unit_bytes != 0) {
        const struct capacity capacity = { .advanced_weight = rules->advanced_weight };

        TRY(record_decode(frame, &record));
        if (topic_is_retry(topic_of_timers(record.message.topic))) /* a retry is not a send */
            return STATUS_OK;
        uint64_t units = capacity_units(rules->unit_bytes, record.message.body.size_bytes);
        block->sent += units;
        block->load += units * capacity_weight(&capacity, record.message.message_type);
    } else if (frame->type == RECORD_DELIVERY && rules->unit_bytes != 0) {
        TRY(record_decode(frame, &record));
        block->delivered += record.consume.units.plain;
        block->load += record.consume.units.weighted;
    }
    return STATUS_OK;
}

enum status recount_block(struct bytes raw, struct recount_block *out)
{
    struct reader in = { raw };
    struct recount_block block = { 0 };
    struct record_rules rules = { 0 };
    struct record_frame frame;
    enum status status;

    while ((status = record_next(&in, &frame)) == STATUS_OK)
        TRY(count_record(&frame, &rules, &block));
    if (status != STATUS_END)
        return status;
    *out = block;
    return STATUS_OK;
}

void recount_begin(struct recount *recount, struct mem *mem, const struct ledger_hour *hour)
{
    *recount = (struct recount){ .hour = hour, .seconds = { .mem = mem, .is_sum = true } };
}

void recount_add(struct recount *recount, const struct ledger_range *range, uint64_t position,
    const struct recount_block *block)
{
    const struct ledger_hour *hour = recount->hour;

    recount->usage.sent = rate_add(recount->usage.sent, block->sent);
    recount->usage.delivered = rate_add(recount->usage.delivered, block->delivered);
    if (position >= range->peak_from && block->second >= hour->head.start_ms / 1000 &&
        block->second < hour->head.end_ms / 1000)
        tallies_add(&recount->seconds, (struct bill_tally){ block->second, 0, block->load });
}

void recount_end(struct recount *recount, struct rate_bill *out)
{
    struct rate_month month = recount->hour->month;

    out->usage = recount->usage;
    out->usage.peak = tallies_highest(&recount->seconds);
    tallies_clear(&recount->seconds);
    rate_hour(&recount->hour->prices, &recount->hour->head.samples, &month, out);
}
