/* Operations of a shard that may have to wait for a block, or for messages, without a delivery:
 * reads of offsets, pulls, a message that is given up; and what gateways tell of clients. */
#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/core_read.h"
#include "compute/shard/core/core_renew.h"
#include "compute/shard/shard_private.h"

#define PULLS_MAX 1024u /* that wait, per shard */

/* ---- waiting for a block ------------------------------------------------------------- */

static void load_wait(struct shard *shard, struct shard_load *load)
{
    load->is_waiting = true;
    DL_APPEND(shard->loads, load);
    if (load->position != UINT64_MAX)
        shard_load_next(shard);
    shard_turn_later(shard); /* UINT64_MAX: only another turn */
}

static void load_end(struct shard *shard, struct shard_load *load)
{
    if (load->is_waiting)
        DL_DELETE(shard->loads, load);
    load->is_waiting = false;
}

void shard_read_loaded(struct shard *shard, uint64_t position, uint64_t count)
{
    struct shard_load *load, *next, *ready = NULL;

    DL_FOREACH_SAFE(shard->loads, load, next)
    {
        if (load->position - position >= count)
            continue;
        DL_DELETE(shard->loads, load);
        DL_APPEND(ready, load);
    }
    DL_FOREACH_SAFE(ready, load, next)
    {
        DL_DELETE(ready, load);
        load->is_waiting = false;
        load->again(load);
    }
}

/* ---- offsets ------------------------------------------------------------------------- */

static void query_tell(struct shard_waiter *waiter, enum status status)
{
    struct shard_query *op = CONTAINER_OF(waiter, struct shard_query, head.wait);

    if (status != STATUS_OK)
        op->head.status = status;
    op->head.done(&op->head);
}

static void query_step(struct shard_query *op)
{
    struct shard *shard = op->head.shard;
    enum status status = shard_decide_begin(shard);

    if (status == STATUS_OK)
        status = core_read_query(&shard->core, op);
    if (status == STATUS_AGAIN) {
        load_wait(shard, &op->load);
        return;
    }
    op->head.status = status;
    /* That a group has no offset is an answer like others: this owner's, when it is durable. */
    shard_decided(shard, &op->head.wait, status == STATUS_NOT_FOUND ? STATUS_OK : status);
}

static void query_again(struct shard_load *load)
{
    query_step(CONTAINER_OF(load, struct shard_query, load));
}

void shard_read_query(struct shard *shard, struct shard_query *op)
{
    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_READ);
    op->head.wait.tell = query_tell;
    op->load = (struct shard_load){ .again = query_again };
    op->walk_offset = op->walk_position = 0;
    query_step(op);
}

void shard_read_set(struct shard *shard, struct shard_offset_set *op)
{
    enum status status = shard_decide_begin(shard);

    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_PLAIN);
    if (status == STATUS_OK)
        status = core_read_set(&shard->core, op);
    shard_decided(shard, &op->head.wait, status);
}

/* ---- pulls --------------------------------------------------------------------------- */

static void pull_tell(struct shard_waiter *waiter, enum status status)
{
    struct shard_pull *op = CONTAINER_OF(waiter, struct shard_pull, head.wait);
    struct pull_work *work = op->work;
    struct mem *mem = op->head.shard->env->mem;

    op->messages = NULL;
    op->message_count = 0;
    if (status != STATUS_OK)
        op->head.status = status;
    if (work != NULL)
        op->next_offset = work->at;
    if (op->head.status == STATUS_OK)
        op->head.status = core_read_pull_answer(work);
    if (op->head.status != STATUS_OK)
        op->message_count = 0;
    op->work = NULL;
    op->head.done(&op->head);
    if (work != NULL) {
        core_read_pull_deinit(work);
        mem_free(mem, work);
    }
}

static void pull_park(struct shard *shard, struct pull_work *work)
{
    if (shard->pull_count >= PULLS_MAX) {
        shard_decided(shard, &work->op->head.wait, STATUS_OVERLOAD);
        return;
    }
    work->op->head.wait.state = WAITER_LOADING;
    DL_APPEND(shard->pulls, work);
    shard->pull_count++;
}

static void pull_unpark(struct shard *shard, struct pull_work *work)
{
    DL_DELETE(shard->pulls, work);
    shard->pull_count--;
    work->op->head.wait.state = WAITER_NOWHERE;
}

static void pull_step(struct shard_pull *op)
{
    struct shard *shard = op->head.shard;
    enum status status = shard_decide_begin(shard);

    if (status == STATUS_OK && op->is_cancelled)
        status = STATUS_NOT_FOUND;
    else if (status == STATUS_OK)
        status = core_read_pull(&shard->core, op->work);
    op->head.status = status;
    if (status == STATUS_AGAIN)
        load_wait(shard, &op->load);
    else if (status == STATUS_NOT_FOUND && op->is_waiting && !op->is_cancelled)
        pull_park(shard, op->work);
    else /* outside the queue is an answer that waits for this owner's barrier */
        shard_decided(shard, &op->head.wait, status == STATUS_INVALID ? STATUS_OK : status);
}

static void pull_again(struct shard_load *load)
{
    pull_step(CONTAINER_OF(load, struct shard_pull, load));
}

void shard_read_pull(struct shard *shard, struct shard_pull *op)
{
    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_READ);
    op->head.wait.tell = pull_tell;
    op->load = (struct shard_load){ .again = pull_again };
    op->is_cancelled = false;
    op->work = (struct pull_work *)mem_alloc(shard->env->mem, sizeof(*op->work));
    core_read_pull_init(op->work, op, shard->env->mem);
    pull_step(op);
}

void shard_read_pull_cancel(struct shard_pull *op)
{
    if (op->is_cancelled || op->work == NULL)
        return;
    op->is_cancelled = true;
    if (op->head.wait.state != WAITER_LOADING)
        return; /* its answer is on the way */
    pull_unpark(op->head.shard, op->work);
    shard_decided(op->head.shard, &op->head.wait, STATUS_NOT_FOUND);
}

/* ---- a message that is given up ------------------------------------------------------- */

static void dead_step(struct shard_dead *op)
{
    struct shard *shard = op->head.shard;
    enum status status = shard_decide_begin(shard);

    if (status == STATUS_OK)
        status = core_dead(&shard->core, op);
    op->load.position = op->position;
    if (status == STATUS_AGAIN)
        load_wait(shard, &op->load);
    else
        shard_decided_receipt(shard, &op->head.wait, status);
}

static void dead_again(struct shard_load *load)
{
    dead_step(CONTAINER_OF(load, struct shard_dead, load));
}

void shard_read_dead(struct shard *shard, struct shard_dead *op)
{
    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_PLAIN);
    op->load = (struct shard_load){ .again = dead_again };
    dead_step(op);
}

/* ---- turns, the end ------------------------------------------------------------------ */

void shard_read_turn(struct shard *shard)
{
    struct pull_work *work, *next;

    if (!shard_can_decide(shard)) {
        shard_read_fail(shard);
        return;
    }
    shard_read_loaded(shard, UINT64_MAX, 1);
    DL_FOREACH_SAFE(shard->pulls, work, next)
    {
        if (!core_read_pull_is_due(&shard->core, work))
            continue;
        pull_unpark(shard, work);
        pull_step(work->op);
    }
}

void shard_read_fail(struct shard *shard)
{
    struct shard_load *load;
    struct pull_work *work;

    if (shard_can_decide(shard))
        return;
    while ((load = shard->loads) != NULL) {
        load_end(shard, load);
        load->again(load); /* NOT_OWNER */
    }
    while ((work = shard->pulls) != NULL) {
        pull_unpark(shard, work);
        pull_step(work->op);
    }
}

/* ---- what metadata deletes ------------------------------------------------------------ */

void shard_read_each_known(struct shard *shard,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context)
{
    const struct shard_state *state = &shard->core.state;

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (i == 0 || queue->topic.value != state->queues[i - 1]->topic.value)
            visit(queue->topic, (struct group_id){ 0 }, context);
        for (uint32_t k = 0; k < queue->group_count; k++)
            visit((struct topic_id){ 0 }, queue->groups[k]->group, context);
    }
}

void shard_read_forget(struct shard *shard, struct topic_id topic, struct group_id group)
{
    if (shard_decide_unasked(shard) != STATUS_OK)
        return;
    shard_core_forget(&shard->core, topic, group);
    shard_turn_later(shard);
}

/* ---- clients -------------------------------------------------------------------------- */

void shard_read_clients(struct shard *shard, const struct shard_clients *clients)
{
    if (shard_decide_unasked(shard) != STATUS_OK)
        return;
    core_renew_seen(&shard->core, clients);
    shard_turn_later(shard);
}

void shard_read_client_gone(struct shard *shard, const struct shard_clients *clients)
{
    if (shard_decide_unasked(shard) != STATUS_OK)
        return;
    core_renew_gone(&shard->core, clients);
    shard_turn_later(shard);
}
