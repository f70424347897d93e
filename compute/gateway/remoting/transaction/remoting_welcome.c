/* See remoting_welcome.h. */
#include "compute/gateway/remoting/transaction/remoting_welcome.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/broker/transaction/transaction_tour.h"
#include "compute/gateway/remoting/transaction/remoting_transaction.h"
#include "compute/router/ask_all.h"

#define ASK_NS     UINT64_C(5000000000)
#define GROUPS_MAX 256u /* of a connection; further groups get only the slow checks */

struct remoting_welcome {
    struct remoting *remoting;
    struct remoting_welcome **list;
    struct instance_id instance;
    struct transaction_tour tour;
    struct ask_all ask;
    uint8_t request[TRANSACTION_GREETING_BYTES];
    struct remoting_welcome *prev, *next;
};

static void drop(struct remoting_welcome *welcome)
{
    ASSERT(!welcome->tour.is_busy);
    DL_DELETE(*welcome->list, welcome);
    mem_free(welcome->remoting->env->mem, welcome);
}

static void on_fetched(struct ask_all *ask);

static void step(struct remoting_welcome *welcome)
{
    struct remoting *remoting = welcome->remoting;
    struct transaction_tour *tour = &welcome->tour;
    const struct view_instance *instance =
        cluster_view_instance(remoting->broker->view, welcome->instance);
    uint32_t shard_count = instance == NULL ? 0 : instance->shard_count;
    uint64_t now_ns = env_now_ns(remoting->env);

    while (tour->shard < shard_count &&
           !remoting_checks_may_have_parked(remoting->checks, welcome->instance, tour->shard))
        transaction_tour_skip_shard(tour);
    if (tour->shard >= shard_count) {
        drop(welcome);
        return;
    }
    tour->is_busy = true;
    welcome->ask =
        (struct ask_all){ .request = { .instance = welcome->instance,
                              .shard = tour->shard,
                              .verb = ASK_TRANSACTION_GREET,
                              .bytes = transaction_tour_request(tour, now_ns, welcome->request) },
            .until_ns = now_ns + ASK_NS,
            .done = on_fetched };
    remoting_task_begin(remoting);
    ask_all_submit(remoting->broker->asker, &welcome->ask);
}

/* A producer that cannot keep up gets the next checks a period later. */
static void on_fetched(struct ask_all *ask)
{
    struct remoting_welcome *welcome = CONTAINER_OF(ask, struct remoting_welcome, ask);
    struct remoting *remoting = welcome->remoting;
    uint64_t connection = welcome->tour.greeting.client;
    struct remoting_peer *peer = NULL;

    welcome->tour.is_busy = false;
    if (ask_all_status(ask) != STATUS_NOT_FOUND)
        DL_SEARCH_SCALAR(remoting->peers, peer, id, connection);
    if (ask_all_status(ask) != STATUS_NOT_FOUND && peer == NULL) {
        drop(welcome);
    } else if (peer == NULL || !remoting_peer_is_congested(peer)) {
        if (ask_all_status(ask) == STATUS_OK)
            (void)remoting_checks_send(
                remoting, welcome->instance, connection, ask->answers[0].bytes);
        if (transaction_tour_take(&welcome->tour, ask,
                remoting->broker->config->transaction_check_ms, env_now_ns(remoting->env)))
            step(welcome);
    }
    remoting_task_end(remoting);
}

/* Returns false if the connection's group has had its tour. */
static bool note_group(struct remoting_peer *peer, uint64_t group)
{
    for (uint32_t i = 0; i < peer->welcomed_count; i++) {
        if (peer->welcomed_groups[i] == group)
            return false;
    }
    if (peer->welcomed_count == GROUPS_MAX)
        return false;
    peer->welcomed_groups = (uint64_t *)mem_realloc(peer->remoting->env->mem, peer->welcomed_groups,
        (peer->welcomed_count + 1) * sizeof(group));
    peer->welcomed_groups[peer->welcomed_count++] = group;
    return true;
}

void remoting_welcome_if_new(
    struct remoting_welcome **list, struct remoting_peer *peer, uint64_t group)
{
    if (!broker_has_format(peer->remoting->broker, FORMAT_LOSSES) || !note_group(peer, group))
        return;
    struct remoting_welcome *welcome =
        (struct remoting_welcome *)mem_alloc(peer->remoting->env->mem, sizeof(*welcome));
    welcome->remoting = peer->remoting;
    welcome->list = list;
    welcome->instance = peer->grant.instance;
    welcome->tour.greeting = (struct transaction_greeting){
        .count_max = TRANSACTION_CHECKS_MAX, .client = peer->id, .group = group
    };
    DL_APPEND(*list, welcome);
}

void remoting_welcome_step_all(struct remoting_welcome **list)
{
    for (struct remoting_welcome *welcome = *list, *next; welcome != NULL; welcome = next) {
        next = welcome->next;
        if (!welcome->tour.is_busy)
            step(welcome);
    }
}

void remoting_welcome_drop_all(struct remoting_welcome **list)
{
    for (struct remoting_welcome *welcome = *list, *next; welcome != NULL; welcome = next) {
        next = welcome->next;
        drop(welcome);
    }
}
