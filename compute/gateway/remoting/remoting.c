/* The life cycle of the classic gateway (remoting.h), and of its parts. */
#include "base/list.h"
#include "compute/gateway/remoting/admin/remoting_spare.h"
#include "compute/gateway/remoting/remoting_address.h"
#include "compute/gateway/remoting/buffer/remoting_buffer.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_mapped.h"
#include "compute/gateway/remoting/transaction/remoting_transaction.h"

struct remoting *remoting_create(struct broker *broker, const struct reach *reach)
{
    struct remoting *remoting = (struct remoting *)mem_alloc(broker->env->mem, sizeof(*remoting));

    remoting->broker = broker;
    remoting->env = broker->env;
    remoting->reach = reach;
    broker->metrics->stable_address = broker->config->remoting_advertise[0] != 0;
    remoting->address = remoting_address_create(remoting);
    remoting->spare_pairs = (struct remoting_spare_pair *)mem_alloc(
        broker->env->mem, REMOTING_SPARE_PAIRS_MAX * sizeof(*remoting->spare_pairs));
    remoting->clients = remoting_clients_create(remoting);
    remoting->buffers = remoting_buffers_create(remoting);
    remoting->checks = remoting_checks_create(remoting);
    remoting->forward = remoting_forward_create(remoting);
    return remoting;
}

struct remoting_host remoting_store_host(const struct remoting_peer *peer)
{
    const char *mapped = remoting_mapped_address(peer);
    struct remoting_host host;

    if (mapped != NULL && remoting_host_parse(bytes_from_text(mapped), &host))
        return host;
    return peer->remoting->store_host;
}

bool remoting_is_resolving(const struct remoting *remoting)
{
    return remoting_address_is_pending(remoting->address);
}

uint64_t remoting_count_clients(const struct remoting *remoting)
{
    return remoting_clients_count(remoting->clients);
}

void remoting_drop_all(struct remoting *remoting)
{
    struct remoting_peer *peer;

    DL_FOREACH(remoting->peers, peer)
    {
        remoting_peer_end(peer);
    }
}

/* ---- closing --------------------------------------------------------------------------------- */

void remoting_task_begin(struct remoting *remoting)
{
    remoting->task_count++;
}

void remoting_task_end(struct remoting *remoting)
{
    ASSERT(remoting->task_count > 0);
    remoting->task_count--;
    remoting_step_close(remoting);
}

static bool is_finished(const struct remoting *remoting)
{
    return remoting->done != NULL && remoting->peers == NULL && remoting->op_count == 0 &&
           remoting->task_count == 0;
}

static void on_finished(struct env_timer *timer)
{
    struct remoting *remoting = CONTAINER_OF(timer, struct remoting, finishing);
    void (*done)(void *context) = remoting->done;
    void *context = remoting->done_context;

    if (!is_finished(remoting)) /* a task has begun meanwhile */
        return;
    ASSERT(remoting->request_bytes == 0);
    ASSERT(remoting->trails.total == 0);
    ASSERT(remoting->input_bytes.total == 0);
    remoting_address_destroy(remoting->address);
    mem_free(remoting->env->mem, remoting->spare_pairs);
    remoting_clients_destroy(remoting->clients);
    remoting_buffers_destroy(remoting->buffers);
    remoting_checks_destroy(remoting->checks);
    remoting_forward_destroy(remoting->forward);
    mem_free(remoting->env->mem, remoting->notes);
    mem_free(remoting->env->mem, remoting->mapped);
    mem_free(remoting->env->mem, remoting);
    done(context);
}

void remoting_step_close(struct remoting *remoting)
{
    if (is_finished(remoting))
        env_timer_after_ms(remoting->env, &remoting->finishing, 0, on_finished);
}

void remoting_close(struct remoting *remoting, void (*done)(void *context), void *context)
{
    ASSERT(remoting->done == NULL);
    remoting->done = done;
    remoting->done_context = context;
    remoting_address_stop(remoting->address);
    remoting_clients_stop(remoting->clients);
    remoting_checks_stop(remoting->checks);
    remoting_forward_stop(remoting->forward);
    remoting_drop_all(remoting);
    remoting_step_close(remoting);
}
