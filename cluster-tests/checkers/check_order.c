/* C7 and C15: numbers that must follow real time. For each queue the offsets of sends, for each
 * shard the epochs of what was answered: what was invoked after another one had completed has a
 * higher offset, and no lower epoch. Exact for logs with unique offsets. */
#include <stdlib.h>

#include "cluster-tests/checkers/check_private.h"

struct order_op {
    uint64_t space;  /* queue or shard; operations of different spaces are not compared */
    uint64_t number; /* offset or epoch */
    uint64_t invoked_us, completed_us;
    uint64_t value;
    uint64_t floor;
};

struct order_event {
    uint64_t space, us;
    bool is_completion; /* at equal times behind the invocations */
    uint32_t op;
};

static int sort_events(const void *left, const void *right)
{
    const struct order_event *a = (const struct order_event *)left;
    const struct order_event *b = (const struct order_event *)right;

    if (a->space != b->space)
        return a->space < b->space ? -1 : 1;
    if (a->us != b->us)
        return a->us < b->us ? -1 : 1;
    if (a->is_completion != b->is_completion)
        return a->is_completion ? 1 : -1;
    return a->op < b->op ? -1 : a->op > b->op;
}

/* The floor of each operation: 1 + the highest number that had completed when it was invoked. */
static void sweep(struct check *check, struct order_op *ops, uint32_t count)
{
    struct mem *mem = check->history->mem;
    struct order_event *events =
        (struct order_event *)mem_alloc(mem, (2u * count + 1u) * sizeof(*events));
    uint32_t used = 0;
    uint64_t floor = 0;

    for (uint32_t i = 0; i < count; i++) {
        events[used++] = (struct order_event){ ops[i].space, ops[i].invoked_us, false, i };
        events[used++] = (struct order_event){ ops[i].space, ops[i].completed_us, true, i };
    }
    qsort(events, used, sizeof(*events), sort_events);
    for (uint32_t i = 0; i < used; i++) {
        struct order_op *op = &ops[events[i].op];

        if (i == 0 || events[i].space != events[i - 1].space)
            floor = 0;
        if (events[i].is_completion)
            floor = u64_max(floor, op->number + 1);
        else
            op->floor = floor;
    }
    mem_free(mem, events);
}

/* Where a send stands; NULL: nowhere, or nobody looked, or its due time has put it there. */
static check_ref stands_at(const struct check *check, check_ref send)
{
    size_t first, end;
    check_ref stands = NULL;

    check_range(&check->values, check_compare_value, send, &first, &end);
    for (size_t i = first; i < end && send->due_us == 0; i++) {
        check_ref found = check->values.at[i];

        if (found->topic != send->topic)
            continue;
        if (send->offset != HISTORY_NO_OFFSET && found->offset != send->offset)
            continue;
        if (stands == NULL || (found->kind == HISTORY_STORED && found->epoch != 0))
            stands = found;
    }
    return stands;
}

/* A value that was tried again may stand where its first try put it. */
static uint64_t first_invoked_us(const struct check *check, check_ref send)
{
    size_t first, end;
    uint64_t us = send->invoked_us;

    check_range(&check->sends, check_compare_value, send, &first, &end);
    for (size_t i = first; i < end; i++)
        us = u64_min(us, check->sends.at[i]->invoked_us);
    return us;
}

static void offsets(struct check *check, struct order_op *ops)
{
    uint32_t count = 0;

    for (size_t i = 0; i < check->sends.count; i++) {
        check_ref send = check->sends.at[i];
        check_ref stands = send->outcome == HISTORY_FAIL ? NULL : stands_at(check, send);

        if (stands == NULL)
            continue;
        ops[count++] = (struct order_op){
            .space = (uint64_t)stands->topic << 32 | stands->queue,
            .number = stands->offset,
            .invoked_us = first_invoked_us(check, send),
            .completed_us = send->outcome == HISTORY_OK ? send->completed_us : UINT64_MAX,
            .value = send->value,
        };
    }
    sweep(check, ops, count);
    for (uint32_t i = 0; i < count; i++) {
        if (ops[i].number < ops[i].floor)
            check_breach(check, 7,
                "value %llu has offset %llu of %s/%u and was sent after offset %llu was answered",
                (unsigned long long)ops[i].value, (unsigned long long)ops[i].number,
                history_name_text(check->history, (uint32_t)(ops[i].space >> 32)),
                (uint32_t)ops[i].space, (unsigned long long)ops[i].floor - 1);
    }
}

static void epochs(struct check *check, struct order_op *ops)
{
    uint32_t count = 0;

    for (size_t i = 0; i < check->sends.count; i++) {
        check_ref send = check->sends.at[i];
        check_ref stands = send->outcome == HISTORY_OK ? stands_at(check, send) : NULL;

        if (stands != NULL && stands->epoch != 0 && stands->shard != 0 &&
            stands->kind == HISTORY_STORED)
            ops[count++] = (struct order_op){ stands->shard, stands->epoch,
                first_invoked_us(check, send), send->completed_us, send->value, 0 };
    }
    for (size_t i = 0; i < check->deliveries.count; i++) {
        check_ref got = check->deliveries.at[i];

        if (got->epoch != 0 && got->shard != 0)
            ops[count++] = (struct order_op){ got->shard, got->epoch, got->invoked_us,
                got->completed_us, got->value, 0 };
    }
    sweep(check, ops, count);
    for (uint32_t i = 0; i < count; i++) {
        if (ops[i].number + 1 < ops[i].floor)
            check_breach(check, 15,
                "shard %llu: value %llu was answered by epoch %llu, asked after an ok of epoch "
                "%llu",
                (unsigned long long)ops[i].space, (unsigned long long)ops[i].value,
                (unsigned long long)ops[i].number, (unsigned long long)ops[i].floor - 1);
    }
}

void check_order_run(struct check *check)
{
    struct mem *mem = check->history->mem;
    struct order_op *ops = (struct order_op *)mem_alloc(
        mem, (check->sends.count + check->deliveries.count + 1) * sizeof(*ops));

    offsets(check, ops);
    epochs(check, ops);
    mem_free(mem, ops);
}
