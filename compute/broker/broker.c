/* See broker.h. */
#include "compute/broker/broker.h"

#include "base/assert.h"
#include "compute/broker/clients/recent_sends.h"
#include "compute/broker/clients/session.h"
#include "compute/broker/consume/topic_uses.h"
#include "compute/broker/transaction/transaction.h"
#include "compute/ownership.h"

#define STALE_NS UINT64_C(1000000000) /* to read what has waited during a pause */

void broker_init(struct broker *broker, struct env *env, struct compute_self *self)
{
    ASSERT(broker->env == NULL);
    broker->env = broker->backoffs.env = env;
    broker->backoffs.self = broker->self = self;
    broker->signer.mem = env->mem;
    broker->swept_ns = env_now_ns(env);
    for (uint32_t i = 0; i < BROKER_POLL_TURNS; i++)
        broker->poll_turns[i] = (uint32_t)env_random(env);
    broker->request_limit = BROKER_REQUESTS_MAX;
    broker->sends = (struct recent_sends *)mem_alloc(env->mem, sizeof(*broker->sends));
    transaction_checks_create(broker);
}

static void sweep_shard(struct shard *shard, UNUSED void *context)
{
    shard_lite_sweep(shard);
}

void broker_sweep(struct broker *broker)
{
    uint64_t now_ns = env_now_ns(broker->env);

    if (now_ns > broker->swept_ns + BROKER_PAUSE_NS)
        broker->stale_until_ns = now_ns + STALE_NS;
    broker->swept_ns = now_ns;
    session_sweep(broker->sessions);
    topic_uses_sweep(broker);
    ownership_each_serving(broker->ownership, sweep_shard, NULL);
}

void broker_task_begin(struct broker *broker)
{
    broker->task_count++;
}

static void on_last_task_ended(struct env_req *req)
{
    struct broker *broker = CONTAINER_OF(req, struct broker, stopped);

    ASSERT(broker->task_count == 0);
    broker->on_stopped(broker->stop_context);
}

void broker_task_end(struct broker *broker)
{
    ASSERT(broker->task_count > 0);
    if (--broker->task_count == 0 && broker->on_stopped != NULL)
        env_defer(broker->env, &broker->stopped, on_last_task_ended);
}

void broker_stop(struct broker *broker, void (*done)(void *context), void *context)
{
    ASSERT(broker->self->is_stopping);
    ASSERT(broker->on_stopped == NULL);
    broker->on_stopped = done;
    broker->stop_context = context;
    transaction_checks_stop(broker);
    if (broker->task_count == 0)
        done(context);
}

void broker_deinit(struct broker *broker)
{
    ASSERT(broker->task_count == 0);
    ASSERT(broker->tenants == NULL);
    ASSERT(broker->creators == NULL);
    ASSERT(broker->parked == NULL);
    ASSERT(broker->trials == NULL);
    transaction_checks_destroy(broker);
    topic_uses_destroy(broker);
    mem_free(broker->env->mem, broker->narrowing);
    mem_free(broker->env->mem, broker->sends);
    receipt_signer_deinit(&broker->signer);
}
