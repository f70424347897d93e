/* Goal: the durable count is that of the ack quorum, never moves back, never beyond what was sent,
 * and never after a stop; unverified replicas count for nothing. Method: tables of events. */
#include <criterion/criterion.h>

#include "compute/shard/log/core/log_tail.h"

struct step {
    struct log_tail_event event;
    uint64_t want;
};

#define ACK(replica, count)                                                                        \
    {                                                                                              \
        LOG_TAIL_ACK, replica, STORAGE_CLEAN, count                                                \
    }
#define SENT(count)                                                                                \
    {                                                                                              \
        LOG_TAIL_SENT, 0, 0, count                                                                 \
    }
#define STOP                                                                                       \
    {                                                                                              \
        LOG_TAIL_STOP, 0, 0, 0                                                                     \
    }

static void run(uint8_t replicas, uint8_t quorum, const struct step *steps, size_t count)
{
    struct log_tail tail;

    log_tail_init(&tail, replicas, quorum);
    for (size_t i = 0; i < count; i++)
        cr_expect_eq(log_tail_step(&tail, &steps[i].event), steps[i].want, "step %zu: %lu", i,
            tail.lac_count);
}

Test(log_tail, three_replicas_two_acks)
{
    static const struct step steps[] = {
        { SENT(10), 0 },
        { ACK(0, 4), 0 },
        { ACK(1, 3), 3 },
        { ACK(2, 9), 4 },
        { ACK(0, 2), 4 },
        { ACK(1, 99), 9 },
        { ACK(0, 10), 10 },
        { SENT(12), 10 },
        { { LOG_TAIL_ACK, 2, STORAGE_LIMBO, 12 }, 10 },
        { { LOG_TAIL_ACK, 1, STORAGE_CORRUPT, 12 }, 10 },
        { ACK(0, 12), 10 },
        { STOP, 10 },
        { ACK(1, 12), 10 },
    };

    run(3, 2, steps, ARRAY_COUNT(steps));
}

Test(log_tail, one_replica)
{
    static const struct step steps[] = {
        { ACK(0, 1), 0 },
        { SENT(1), 0 },
        { ACK(0, 1), 1 },
        { SENT(5), 1 },
        { ACK(0, 4), 4 },
        { STOP, 4 },
        { ACK(0, 5), 4 },
    };

    run(1, 1, steps, ARRAY_COUNT(steps));
}

/* A replica that lost what it had vouched for counts no more: the next entries need two others. */
Test(log_tail, a_lost_replica_is_not_counted)
{
    struct log_tail tail;
    struct log_tail_event event = { .kind = LOG_TAIL_SENT, .count = 10 };

    log_tail_init(&tail, 3, 2);
    (void)log_tail_step(&tail, &event);
    event = (struct log_tail_event){ .kind = LOG_TAIL_ACK, .replica = 0, .count = 8 };
    cr_expect_eq(log_tail_step(&tail, &event), 0);
    event = (struct log_tail_event){ .kind = LOG_TAIL_LOST, .replica = 0 };
    cr_expect_eq(log_tail_step(&tail, &event), 0);
    event = (struct log_tail_event){ .kind = LOG_TAIL_ACK, .replica = 1, .count = 8 };
    cr_expect_eq(log_tail_step(&tail, &event), 0);
    event.replica = 2;
    cr_expect_eq(log_tail_step(&tail, &event), 8);
}
