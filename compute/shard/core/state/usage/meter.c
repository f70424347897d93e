/* See meter.h. */
#include "compute/shard/core/state/usage/meter.h"

#define CAPACITY_FIRST 8u
#define LOAD_GAP       UINT64_MAX /* of an overdue second: it and some behind it were left out */

uint64_t meter_load(const struct meter *meter, uint64_t second)
{
    for (uint32_t i = meter->end; i > meter->begin && meter->seconds[i - 1].second >= second; i--) {
        if (meter->seconds[i - 1].second == second)
            return meter->seconds[i - 1].load;
    }
    return 0;
}

void meter_deinit(struct meter *meter, struct mem *mem)
{
    mem_free(mem, meter->seconds);
    *meter = (struct meter){ 0 };
}

static void second_add(struct meter *meter, struct mem *mem, const struct meter_second *second)
{
    if (meter->end == meter->capacity) {
        uint32_t count = meter->end - meter->overdue;

        if (meter->overdue > 0)
            memmove(meter->seconds, meter->seconds + meter->overdue, count * sizeof(*second));
        meter->begin -= meter->overdue;
        meter->overdue = 0;
        meter->end = count;
        meter->capacity = count + count / 4 + CAPACITY_FIRST;
        meter->seconds = (struct meter_second *)mem_realloc(
            mem, meter->seconds, meter->capacity * sizeof(*second));
    }
    meter->seconds[meter->end++] = *second;
}

/* Of too many the oldest stay, for their hours close first; while nobody has said which hours are
 * open, the newest. */
static void overdue_trim(struct meter *meter)
{
    while (meter->overdue < meter->begin &&
           meter->seconds[meter->overdue].second < meter->unsettled_second)
        meter->overdue++;
    if (meter->begin - meter->overdue <= METER_OVERDUE_MAX)
        return;
    if (meter->unsettled_second == 0) {
        meter->overdue = meter->begin - METER_OVERDUE_MAX;
        return;
    }
    uint32_t begin = meter->overdue + METER_OVERDUE_MAX;
    meter->seconds[begin - 1].load = LOAD_GAP;
    memmove(meter->seconds + begin, meter->seconds + meter->begin,
        (meter->end - meter->begin) * sizeof(meter->seconds[0]));
    meter->end -= meter->begin - begin;
    meter->begin = begin;
}

void meter_settled(struct meter *meter, uint64_t second)
{
    meter->unsettled_second = second;
    overdue_trim(meter);
}

bool meter_fold(struct meter *meter, struct mem *mem, const struct record_meter *record,
    uint64_t time_ms, uint64_t position)
{
    bool agrees = record->sent == meter->sent && record->delivered == meter->delivered;
    uint64_t second = time_ms / 1000;

    meter->rules = record->rules;
    meter->sent = record->sent;
    meter->delivered = record->delivered;
    if (meter->block == 0)
        meter->first = position;
    if (meter->block == 0 || (!meter_has_block(meter, position) && second != meter_second(meter))) {
        if (meter->block != 0 && second < meter_second(meter))
            meter->overdue = meter->begin = meter->end; /* time was set back */
        while (meter->begin < meter->end &&
               meter->seconds[meter->begin].second + METER_SECONDS_KEPT <= second)
            meter->begin++;
        overdue_trim(meter);
        second_add(meter, mem,
            &(struct meter_second){ second, position, meter->sent, meter->delivered, 0 });
    }
    meter->block = position + 1;
    meter_count(meter, &meter->delivered, record->pulled);
    return agrees;
}

/* Where second `index` begins; `end`: behind the last one. */
static struct meter_second boundary(const struct meter *meter, uint32_t index)
{
    if (index < meter->end)
        return meter->seconds[index];
    return (struct meter_second){ 0, meter->block, meter->sent, meter->delivered, 0 };
}

void meter_cut(const struct meter *meter, const struct bill_ask *ask, uint64_t epoch,
    uint64_t durable, struct bill_buffer *out)
{
    struct bill_cut cut = { .shard = ask->shard, .epoch = epoch };
    uint32_t first = meter->overdue, end = meter->end;

    while (end > first && (meter->seconds[end - 1].second >= ask->end_second ||
                              boundary(meter, end).position > durable))
        end--;
    while (first < end && (meter->seconds[first].second < ask->start_second ||
                              meter->seconds[first].position < ask->from))
        first++;
    for (uint32_t i = first; i < end && i < meter->begin; i++) {
        if (meter->seconds[i].load == LOAD_GAP)
            first = i + 1;
    }
    struct meter_second at = boundary(meter, end);
    if (at.position > durable) { /* nothing is known to be durable: no step forward */
        BILL_PUT(out, BILL_CUT, cut);
        return;
    }
    cut.position = at.position;
    cut.sent = at.sent;
    cut.delivered = at.delivered;
    cut.first = meter->first;
    cut.peak_from = boundary(meter, first).position;
    BILL_PUT(out, BILL_CUT, cut);
    for (uint32_t i = first; i < end; i++) {
        struct bill_tally tally = { meter->seconds[i].second, 0, meter->seconds[i].load };

        BILL_PUT(out, BILL_SECOND, tally);
    }
}

size_t meter_bytes(const struct meter *meter)
{
    return 70 + 50 * (size_t)(meter->end - meter->begin);
}

void meter_encode(struct writer *out, const struct meter *meter)
{
    struct meter_second before = { 0 };

    writer_varint(out, meter->rules.unit_bytes);
    writer_varint(out, meter->rules.advanced_weight);
    writer_varint(out, meter->first);
    writer_varint(out, meter->block);
    writer_varint(out, meter->sent);
    writer_varint(out, meter->delivered);
    writer_varint(out, meter->end - meter->begin);
    for (uint32_t i = meter->begin; i < meter->end; i++) {
        const struct meter_second *second = &meter->seconds[i];

        writer_varint(out, second->second - before.second);
        writer_varint(out, second->position - before.position);
        writer_varint(out, second->sent - before.sent);
        writer_varint(out, second->delivered - before.delivered);
        writer_varint(out, second->load);
        before = *second;
    }
}

static enum status read_step(struct reader *in, uint64_t *value)
{
    uint64_t step;

    TRY(reader_varint(in, &step));
    *value += step;
    return STATUS_OK;
}

enum status meter_decode(struct bytes bytes, struct mem *mem, struct meter *meter)
{
    struct reader in = { bytes };
    struct meter_second second = { 0 };
    uint64_t block, count;

    TRY(record_rules_decode(&in, &meter->rules));
    TRY(reader_varint(&in, &meter->first));
    TRY(reader_varint(&in, &block));
    TRY(reader_varint(&in, &meter->sent));
    TRY(reader_varint(&in, &meter->delivered));
    TRY(reader_varint(&in, &count));
    if (block == 0 || count == 0 || count > METER_SECONDS_KEPT)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t before = second.second;

        TRY(read_step(&in, &second.second));
        TRY(read_step(&in, &second.position));
        TRY(read_step(&in, &second.sent));
        TRY(read_step(&in, &second.delivered));
        TRY(reader_varint(&in, &second.load));
        if ((i > 0 && second.second <= before) || second.second > UINT64_MAX / 1000)
            return STATUS_INVALID;
        second_add(meter, mem, &second);
    }
    if (second.second - meter->seconds[0].second >= METER_SECONDS_KEPT || reader_left(&in) != 0)
        return STATUS_INVALID;
    meter->block = block;
    return STATUS_OK;
}
