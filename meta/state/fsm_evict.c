/* Makes space in a full ring of events or audit records, from FORMAT_TENANTS on. The instance with
 * the most records loses its oldest, so that it cannot displace those of a quiet instance. Records
 * without an instance count as one more instance. All of this is part of the format (fsm.h). */
#include "base/checksum.h"
#include "base/fair_share.h"
#include "meta/state/fsm_call.h"
#include "net/proto/ask.h"
#include "net/proto/events.h"

/* Finding the largest instance reads the whole ring, so several records are dropped at once. */
#define BATCH_MAX 64u
/* Older records are dropped first, or deleted instances would keep their part of the ring. */
#define AGE_MS_MAX (UINT64_C(90) * 24 * 3600 * 1000)

struct batch {
    uint64_t keys[BATCH_MAX];
    uint32_t count;
};

struct eviction {
    const struct fsm_call *call;
    struct fair_ledger ledger; /* records, by the hash of their instance's name */
    uint64_t largest;
    bool is_for_send;
    struct batch expired, oldest, sends; /* the last two are the largest instance's */
};

static void batch_add(struct batch *batch, uint64_t key)
{
    if (batch->count < BATCH_MAX)
        batch->keys[batch->count++] = key;
}

static bool count_visit(void *context, uint64_t key, struct bytes row)
{
    struct eviction *eviction = (struct eviction *)context;
    struct events_record record;

    if (events_record_decode(row, &record) != STATUS_OK ||
        record.time_ms + AGE_MS_MAX < eviction->call->command->time_ms)
        batch_add(&eviction->expired, key);
    else
        fair_ledger_add(
            &eviction->ledger, eviction->call->mem, checksum_xxh3_seeded(record.instance, 0), 1);
    /* Expired records come first. If there are any, the rest of the ring is not needed. */
    return eviction->expired.count == 0 ||
           (eviction->expired.count < BATCH_MAX && eviction->ledger.total == 0);
}

static bool choose_visit(void *context, uint64_t key, struct bytes row)
{
    struct eviction *eviction = (struct eviction *)context;
    struct events_record record;

    if (events_record_decode(row, &record) != STATUS_OK ||
        checksum_xxh3_seeded(record.instance, 0) != eviction->largest)
        return true;
    batch_add(&eviction->oldest, key);
    if (eviction->is_for_send && record.type == ASK_AUDIT_BASE + ASK_SEND)
        batch_add(&eviction->sends, key);
    return (eviction->is_for_send ? eviction->sends.count : eviction->oldest.count) < BATCH_MAX;
}

enum status fsm_evict_records(struct fsm_call *call, uint64_t kind, bool is_for_send, uint32_t *out)
{
    const struct bill_keys all = { kind, 0, UINT64_MAX };
    struct eviction eviction = { .call = call, .is_for_send = is_for_send };
    enum status status = store_item_each(call->store, &all, count_visit, &eviction);
    const struct fair_account *largest = fair_ledger_largest(&eviction.ledger);
    struct batch *batch = &eviction.expired;

    if (status == STATUS_OK && batch->count == 0 && largest != NULL) {
        eviction.largest = largest->tenant;
        status = store_item_each(call->store, &all, choose_visit, &eviction);
        batch = eviction.sends.count > 0 ? &eviction.sends : &eviction.oldest;
        /* Among many small instances, a whole batch would be all that the largest one has. */
        batch->count = (uint32_t)u64_min(batch->count, (largest->amount + 3) / 4);
    }
    fair_ledger_clear(&eviction.ledger, call->mem);
    TRY(status);
    for (uint32_t i = 0; i < batch->count; i++)
        TRY(store_item_put(call->store, kind, batch->keys[i], BYTES_NONE));
    *out = batch->count;
    return STATUS_OK;
}
