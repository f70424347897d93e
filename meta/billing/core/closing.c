/* See closing.h. */
#include "meta/billing/core/closing.h"

#include "base/assert.h"

#define CUTS_PER_COMMAND 48u

static_assert(
    (CUTS_PER_COMMAND + 1) * (2 + sizeof(struct bill_cut) / 8 * 10) <= BILL_COMMAND_BYTES_MAX,
    "a part fits into a command");

struct closing *closing_create(struct mem *mem, uint64_t instance, uint64_t seq)
{
    struct closing *closing = (struct closing *)mem_alloc(mem, sizeof(*closing));

    closing->instance = instance;
    closing->seq = seq;
    closing->seconds = (struct tallies){ .mem = mem, .is_sum = true };
    return closing;
}

void closing_destroy(struct closing *closing)
{
    struct mem *mem = closing->seconds.mem;

    tallies_clear(&closing->seconds);
    mem_free(mem, closing->shards);
    mem_free(mem, closing);
}

void closing_add_shard(struct closing *closing, struct bill_ask ask)
{
    closing->shards = (struct closing_shard *)mem_realloc(closing->seconds.mem, closing->shards,
        (closing->shard_count + 1) * sizeof(closing->shards[0]));
    closing->shards[closing->shard_count++] = (struct closing_shard){ .ask = ask };
}

void closing_make_final(struct closing *closing)
{
    closing->is_final = true;
    for (uint32_t i = 0; i < closing->shard_count; i++) {
        closing->shards[i].ask.is_final = 1;
        closing->shards[i].ask.end_second += BILL_HOUR_SECONDS; /* it may end meanwhile */
    }
}

struct closing_shard *closing_waits_for(struct closing *closing, uint64_t shard)
{
    for (uint32_t i = 0; i < closing->shard_count; i++) {
        if (closing->shards[i].ask.shard == shard && closing->shards[i].cut.shard == 0)
            return &closing->shards[i];
    }
    return NULL;
}

enum status closing_take(struct closing *closing, struct closing_shard *shard,
    const struct bill_cut *cut, struct reader *in)
{
    struct reader seconds = *in;
    struct bill_tally second;

    TRY(tallies_take(NULL, in, BILL_SECOND));
    while (BILL_TAKE(&seconds, BILL_SECOND, second) == STATUS_OK) {
        if (second.id >= shard->ask.start_second && second.id < shard->ask.end_second)
            tallies_add(&closing->seconds, (struct bill_tally){ second.id, 0, second.value });
    }
    shard->cut = *cut;
    closing->cut_count++;
    return STATUS_OK;
}

bool closing_command(struct closing *closing, uint32_t *done_count, struct bill_buffer *out)
{
    uint32_t first = *done_count,
             end = (uint32_t)u64_min(closing->cut_count, first + CUTS_PER_COMMAND);
    struct bill_close head = { closing->instance, closing->seq, first,
        end == closing->cut_count && !closing->is_final, tallies_highest(&closing->seconds) };

    BILL_PUT(out, BILL_CLOSE, head);
    for (uint32_t i = 0, index = 0; i < closing->shard_count; i++) {
        if (closing->shards[i].cut.shard == 0)
            continue;
        if (index >= first && index < end)
            BILL_PUT(out, BILL_CUT, closing->shards[i].cut);
        index++;
    }
    *done_count = end;
    return end == closing->cut_count;
}
