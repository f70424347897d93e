/* See core_stale.h. */
#include "compute/shard/core/custody/core_stale.h"

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/state/order.h"
#include "net/proto/custody.h"

#define RECEIPT_OF(op) { (op)->group, (op)->topic, (op)->queue, (op)->offset, (op)->attempt }

static struct record_receipt receipt_of(const struct shard_op *op)
{
    if (op->wait.kind == SHARD_OP_ACK)
        return (struct record_receipt)RECEIPT_OF((const struct shard_ack *)op);
    if (op->wait.kind == SHARD_OP_INVISIBLE)
        return (struct record_receipt)RECEIPT_OF((const struct shard_invisible *)op);
    return (struct record_receipt)RECEIPT_OF((const struct shard_dead *)op);
}

enum status core_stale_on_receipt(struct shard_core *core, const struct shard_op *op)
{
    const struct record_receipt receipt = receipt_of(op);
    const struct consumption *group =
        shard_state_consumption(&core->state, receipt.group, receipt.topic, receipt.queue);
    const struct unacked *stale =
        group == NULL ? NULL : order_stale_find(group->order, receipt.offset, receipt.attempt);

    if (stale == NULL)
        return STATUS_EXPIRED;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (op->wait.kind != SHARD_OP_INVISIBLE || stale->client != 0) {
        core_custody_write(core, group, stale, CUSTODY_FINISHED, 0);
        core_interest_on_ack(core, receipt.topic, receipt.group, receipt.queue);
        return STATUS_EXPIRED;
    }
    /* A simple consumer has given the message up, or asks for more time, which is refused. */
    uint64_t until_ms = core->now_ms + ((const struct shard_invisible *)op)->invisible_ms;
    core_custody_write(core, group, stale, CUSTODY_RETURNED, u64_min(until_ms, stale->by_time.key));
    return STATUS_EXPIRED;
}

/* ---- ASK_GROUP_STALE ------------------------------------------------------------------------- */

struct listing {
    struct stale_row rows[STALE_ROWS_MAX];
    uint32_t count;
};

static void list_one(struct listing *listing, const struct unacked *stale, uint64_t now_ms)
{
    uint32_t i = 0;

    if (stale->by_time.key <= now_ms)
        return;
    while (i < listing->count && listing->rows[i].receiver != stale->client)
        i++;
    if (i == STALE_ROWS_MAX)
        i--;
    else if (i == listing->count)
        listing->rows[listing->count++].receiver = stale->client;
    listing->rows[i].count++;
    listing->rows[i].left_ms = u64_max(listing->rows[i].left_ms, stale->by_time.key - now_ms);
}

enum status core_ask_group_stale(struct shard_core *core, struct ask_work *work)
{
    struct listing *listing = (struct listing *)core_ask_state(work, sizeof(*listing));
    struct reader in = { work->request };
    struct group_id id;

    TRY(reader_u64_le(&in, &id.value));
    for (uint32_t i = 0; core->state.reset_mark != 0 && i < core->state.queue_count; i++) {
        const struct consumption *group = shard_state_group(core->state.queues[i], id);

        for (uint32_t k = 0; group != NULL && k < order_stale_count(group); k++)
            list_one(listing, order_stale_at(group, k), core->now_ms);
    }
    size_t size_bytes = listing->count * sizeof(listing->rows[0]);
    writer_copy(core_ask_answer(work, size_bytes), listing->rows, size_bytes);
    work->needs_no_proof = work->is_no_use = true;
    return STATUS_OK;
}
