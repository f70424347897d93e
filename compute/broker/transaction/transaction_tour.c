/* See transaction_tour.h. */
#include "compute/broker/transaction/transaction_tour.h"

#include "base/assert.h"

#define NS_PER_MS    UINT64_C(1000000)
#define FAILURES_MAX 30u /* at one shard; its transactions then wait for their slow checks */

struct bytes transaction_tour_request(struct transaction_tour *tour, uint64_t now_ns, uint8_t *out)
{
    struct writer writer = writer_make(out, TRANSACTION_GREETING_BYTES);

    tour->greeting.is_patient = tour->patient_until_ns == 0 || now_ns < tour->patient_until_ns;
    transaction_greeting_encode(&writer, &tour->greeting);
    ASSERT(!writer.failed);
    return writer_slice(&writer);
}

void transaction_tour_skip_shard(struct transaction_tour *tour)
{
    tour->shard++;
    tour->failure_count = 0;
    tour->greeting.from = (struct transaction_id){ 0 };
}

/* A sender that has just left counts as gone after one interval and a quarter, at the latest. */
bool transaction_tour_take(
    struct transaction_tour *tour, const struct ask_all *ask, uint64_t interval_ms, uint64_t now_ns)
{
    enum status status = ask_all_status(ask);
    struct reader in = { status == STATUS_OK ? ask->answers[0].bytes : BYTES_NONE };
    struct transaction_check check;
    bool has_moved = false;

    for (; transaction_check_decode(&in, &check) == STATUS_OK; has_moved = true) {
        tour->greeting.from = check.id;
        tour->greeting.from.number++;
    }
    if (status == STATUS_IN_USE && tour->patient_until_ns == 0)
        tour->patient_until_ns = now_ns + interval_ms * NS_PER_MS / 2 * 3;
    if (has_moved || status == STATUS_IN_USE)
        return has_moved;
    if (status != STATUS_NOT_FOUND && ++tour->failure_count < FAILURES_MAX)
        return false;
    transaction_tour_skip_shard(tour);
    return true;
}
