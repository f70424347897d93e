/* A push delivery is renewed for hours while its client lives, so one whose answer was lost would
 * be hidden for hours. A gateway knows which answers arrived: the client answers a PING behind
 * each. Of one that did not arrive, the deliveries keep their invisible time, and nobody renews
 * them any more; a client that has them all the same may still acknowledge them in that time.
 *
 *   SENDING --call ends well--> ARRIVING --PING answered--> gone
 *      |                           |
 *      +--it does not, or messages are missing--> LOST --told to the owner--> gone
 *                                  +--no answer for a third of the invisible time,
 *                                     or the connection ended--> LOST
 *
 * What a node had sent when it was killed is not known to anybody: owners renew only what is known
 * to have arrived (arrivals.h). */
#include "base/assert.h"
#include "base/list.h"
#include "compute/broker/consume/receive.h"
#include "compute/gateway/grpc/grpc_private.h"

#define GIVEN_AGAIN_MS  1000 /* the owner did not take it: it is asked again */
#define GIVEN_TRIES_MAX 60

/* One message on its way back. */
struct given_return {
    struct grpc_given *given;
    struct shard_invisible invisible;
    struct forward_call call;
    bool is_open;
};

struct given_message {
    uint32_t queue, attempt;
    uint64_t offset, visible_at_ms;
};

struct grpc_given {
    struct grpc_gateway *gateway;
    struct shard_id shard;
    struct group_id group;
    struct topic_id topic;
    uint64_t position; /* as shard_op.given, which shows that no reset has ended the receipts */
    uint64_t wait_ms;
    struct arrival receive;
    struct grpc_arrival arrival;
    struct env_timer timer;
    bool is_whole;   /* all of it was put into the answer */
    bool is_awaited; /* `arrival` will come */
    bool is_lost;
    /* Its client may get the same deliveries by its next receive. So they are not given back by
     * their receipts: owners hear that this receive is lost, and know which are still its. */
    bool is_repeatable;
    uint32_t try_count, open_count;
    struct instance_id instance; /* of the client that has them, if they are counted */
    char client_id[NAME_BYTES_MAX + 1];
    uint64_t session_number;      /* 0: they are not */
    struct given_return *returns; /* LOST: one for each message */
    uint32_t count;
    struct given_message messages[];
};

static void given_try(struct grpc_given *given);

static void given_release(struct grpc_given *given)
{
    struct grpc_gateway *gateway = given->gateway;

    ASSERT(!given->is_awaited);
    ASSERT(given->open_count == 0);
    arrivals_end(gateway->broker->arrivals, gateway->env, &given->receive, false);
    env_timer_stop(gateway->env, &given->timer);
    mem_free(gateway->env->mem, given->returns);
    mem_free(gateway->env->mem, given);
    broker_task_end(gateway->broker);
}

static void given_on_timer(struct env_timer *timer)
{
    given_try(CONTAINER_OF(timer, struct grpc_given, timer));
}

/* All that can be said now was: the rest in a while, or nobody waits for it any more. */
static void given_settle(struct grpc_given *given)
{
    bool is_over = true;

    if (given->open_count > 0)
        return;
    for (uint32_t i = 0; i < given->count; i++)
        is_over = is_over && !given->returns[i].is_open;
    /* Renewal of all that was given later waits for this number: not until the client wakes up. */
    arrivals_end(given->gateway->broker->arrivals, given->gateway->env, &given->receive, !is_over);
    if (!is_over && given->try_count < GIVEN_TRIES_MAX &&
        !given->gateway->broker->self->is_stopping) {
        env_timer_after_ms(given->gateway->env, &given->timer, GIVEN_AGAIN_MS, given_on_timer);
        return;
    }
    given->count = 0;
    if (!given->is_awaited)
        given_release(given);
}

static void given_on_returned(struct shard_op *invisible)
{
    struct given_return *from = (struct given_return *)invisible->context;
    enum status_class kind = status_class(invisible->status);

    /* For good: it is as wished, or the client has acknowledged it. */
    if (invisible->status == STATUS_OK || kind == STATUS_CLASS_FINAL)
        from->is_open = false;
    from->given->open_count--;
    given_settle(from->given);
}

static void given_return(struct grpc_given *given, uint32_t i, const struct router_target *target)
{
    struct given_return *to = &given->returns[i];
    const struct given_message *message = &given->messages[i];
    struct broker *broker = given->gateway->broker;
    uint64_t now_ms = cluster_view_time_ms(broker->view);

    to->invisible = (struct shard_invisible){
        .head = { .kind = SHARD_OP_INVISIBLE,
            .done = given_on_returned,
            .context = to,
            .given = given->position },
        .group = given->group,
        .topic = given->topic,
        .queue = message->queue,
        .offset = message->offset,
        .attempt = message->attempt,
        .is_return = broker_has_format(broker, FORMAT_CUSTODY),
        .invisible_ms = message->visible_at_ms > now_ms ? message->visible_at_ms - now_ms : 0
    };
    router_submit(broker->router, target, &to->call, &to->invisible.head,
        env_now_ns(given->gateway->env) + GIVEN_AGAIN_MS * UINT64_C(1000000));
}

/* What did not reach the client is no reason to give it fewer messages. */
static void given_uncount(struct grpc_given *given)
{
    struct session *session = session_find(
        given->gateway->broker->sessions, given->instance, bytes_from_text(given->client_id));

    if (session != NULL && session->number == given->session_number)
        receive_uncount(session, given->count);
}

static void given_try(struct grpc_given *given)
{
    struct broker *broker = given->gateway->broker;

    env_timer_stop(given->gateway->env, &given->timer); /* the connection ended before */
    if (!given->is_lost) {                              /* the PING is not answered */
        given->is_lost = true;
        given_uncount(given);
        given->returns = (struct given_return *)mem_alloc(
            given->gateway->env->mem, given->count * sizeof(*given->returns));
        for (uint32_t i = 0; i < given->count; i++) {
            given->returns[i].given = given;
            given->returns[i].is_open = true;
        }
    }
    given->try_count = given->is_repeatable ? GIVEN_TRIES_MAX : given->try_count + 1;
    struct router_target target = router_find(broker->router, given->shard);
    given->open_count = 1; /* this one */
    for (uint32_t i = 0; i < given->count && !broker->self->is_stopping && !given->is_repeatable;
         i++) {
        if (!given->returns[i].is_open || target.place == ROUTER_NOWHERE)
            continue;
        given->open_count++;
        given_return(given, i, &target);
    }
    given->open_count--;
    given_settle(given);
}

static void given_on_arrival(struct grpc_arrival *arrival, bool has_arrived)
{
    struct grpc_given *given = CONTAINER_OF(arrival, struct grpc_given, arrival);

    given->is_awaited = false;
    if (given->is_lost && given->count > 0)
        return; /* it is on its way back already */
    if (has_arrived || given->count == 0)
        given_release(given);
    else
        given_try(given);
}

struct grpc_given *grpc_given_create(struct grpc_op *op, struct consume_op *poll)
{
    struct grpc_gateway *gateway = op->gateway;
    struct grpc_given *given = (struct grpc_given *)mem_alloc(
        gateway->env->mem, sizeof(*given) + poll->message_count * sizeof(given->messages[0]));

    uint64_t due_ms = cluster_view_time_ms(op->base.broker->view) + poll->invisible_ms;
    given->gateway = gateway;
    given->shard = poll->shard;
    given->group = poll->group;
    given->topic = poll->topic;
    given->position = poll->given;
    given->is_repeatable = poll->attempt_id != 0;
    given->wait_ms = poll->invisible_ms / 3;
    given->count = poll->message_count;
    for (uint32_t i = 0; i < given->count; i++) {
        const struct record_message *message = &poll->messages[i];

        given->messages[i] = (struct given_message){ .queue = message->queue,
            .attempt = message->attempt,
            .offset = message->offset,
            /* Nobody failed on it: it does not wait as long as after a failure. */
            .visible_at_ms = u64_min(message->invisible_until_ms, due_ms) };
    }
    arrivals_move(gateway->broker->arrivals, &poll->taken, &given->receive);
    broker_task_begin(gateway->broker);
    return given;
}

void grpc_given_sent(struct grpc_op *op)
{
    struct grpc_given *given = op->given;
    struct session *session = request_find_session(&op->base);

    given->is_whole = true;
    if (session == NULL)
        return;
    session->held_count += given->count;
    given->instance = session->instance;
    memcpy(given->client_id, session->client_id, sizeof(given->client_id));
    given->session_number = session->number;
}

void grpc_given_end(struct grpc_given *given, struct grpc_call *call, enum status reason)
{
    if (reason != STATUS_OK || !given->is_whole) {
        given_try(given);
        return;
    }
    env_timer_after_ms(given->gateway->env, &given->timer, given->wait_ms, given_on_timer);
    given->is_awaited = true;
    given->arrival.done = given_on_arrival;
    grpc_call_await_arrival(call, &given->arrival);
}
