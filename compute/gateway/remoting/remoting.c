/* The life cycle of the classic gateway (remoting.h), and of its parts. */
#include "base/list.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_transaction.h"

struct remoting *remoting_create(struct broker *broker, const struct reach *reach)
{
    struct remoting *remoting = (struct remoting *)mem_alloc(broker->env->mem, sizeof(*remoting));

    remoting->broker = broker;
    remoting->env = broker->env;
    remoting->reach = reach;
    remoting->clients = remoting_clients_create(remoting);
    remoting->checks = remoting_checks_create(remoting);
    remoting->forward = remoting_forward_create(remoting);
    return remoting;
}

/* A message id has space only for an IPv4 address. If clients know this node by a name, its
 * internal address is the best guess. */
struct remoting_host remoting_store_host(struct remoting *remoting)
{
    const struct broker *broker = remoting->broker;
    struct remoting_host *host = &remoting->store_host;
    const char *port_text = strrchr(broker->self->advertise, ':');
    const uint32_t loopback = 0x7F000001;
    int64_t port;

    if (host->port != 0 ||
        remoting_host_parse(bytes_from_text(broker->config->remoting_advertise), host) ||
        remoting_host_parse(bytes_from_text(broker->self->advertise), host))
        return *host;
    if (!remoting_host_parse(bytes_from_text(broker->self->rpc), host))
        host->address = loopback;
    if (port_text != NULL && remoting_parse_i64(bytes_from_text(port_text + 1), &port))
        host->port = (uint16_t)port;
    return *host;
}

bool remoting_drop_idle(struct remoting *remoting, const char *host)
{
    return remoting_peer_drop_idle(remoting, host, NULL);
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
    ASSERT(remoting->input_bytes == 0);
    ASSERT(remoting->output_bytes == 0);
    remoting_clients_destroy(remoting->clients);
    remoting_checks_destroy(remoting->checks);
    remoting_forward_destroy(remoting->forward);
    mem_free(remoting->env->mem, remoting->notes);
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
    remoting_clients_stop(remoting->clients);
    remoting_checks_stop(remoting->checks);
    remoting_forward_stop(remoting->forward);
    remoting_drop_all(remoting);
    remoting_step_close(remoting);
}
