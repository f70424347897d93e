/* See receive.h. */
#include "compute/broker/consume/receive.h"

#include "base/list.h"
#include "compute/broker/consume/group_filters.h"
#include "compute/broker/consume/renewal.h"
#include "compute/broker/origin.h"
#include "compute/broker/tenant.h"
#include "compute/membership.h"
#include "compute/quota/metering.h"

#define NS_PER_MS         UINT64_C(1000000)
#define HELD_MAX          2048    /* twice the cache that a C# push consumer aims at */
#define HELD_HALF_LIFE_MS 600000u /* for messages whose acknowledgement never reaches this node */

/* An owner of an earlier version could not read the denials. */
static struct bytes denials_of(struct consume_op *poll)
{
    struct receive *receive = CONTAINER_OF(poll, struct receive, poll);

    return broker_has_format(receive->request->broker, FORMAT_CLIENTS)
               ? origin_denials(receive->request, receive->denials)
               : BYTES_NONE;
}

/* The shard has to keep a denied message back, because a delivery would use an attempt. */
static bool watch_origins(struct receive *receive)
{
    struct request *request = receive->request;

    receive->denials = (uint8_t *)request_alloc(request, META_USER_RULES_BYTES_MAX);
    if (receive->denials == NULL)
        return false;
    receive->poll.denials = denials_of;
    return origin_denials(request, receive->denials).size_bytes == 0 ||
           request_has_format(request, FORMAT_CLIENTS,
               "receives of dead letters by a user with a deny rule for a topic");
}

/* A rule may have been added while the shard stored the deliveries. */
static void check_origins(struct receive *receive)
{
    struct broker *broker = receive->request->broker;
    struct consume_op *poll = &receive->poll;

    if (poll->status != STATUS_OK || origin_count_allowed(receive->request, poll->messages,
                                         poll->message_count) == poll->message_count)
        return;
    poll->status = STATUS_DENIED;
    arrivals_end(broker->arrivals, broker->env, &poll->taken, true);
}

bool receive_set_topic(struct receive *receive, const struct view_topic *topic)
{
    struct request *request = receive->request;
    struct consume_op *poll = &receive->poll;

    if (!request_may(request, ACCESS_SUB, ACCESS_TOPIC, bytes_from_text(topic->name)) ||
        !request_may_read(request, topic))
        return false;
    if (origin_matters(topic->id) && !watch_origins(receive))
        return false;
    poll->instance = request->grant.instance;
    poll->topic = topic->id;
    poll->filter.is_by_priority =
        topic->type == META_TOPIC_PRIORITY && broker_has_format(request->broker, FORMAT_TYPES);
    if (topic->type != META_TOPIC_LITE)
        return true;

    /* After a restart, this node learns a client's type only from its next heartbeat. */
    const struct session *session = request_find_session(request);
    if (session != NULL && session->lite == SESSION_NOT_LITE)
        return request_refuse_with(request, CODE_ILLEGAL_CONSUMER_GROUP,
            "topic \"%s\" is of type LITE: read it with a lite consumer", topic->name);
    poll->filter.lite_client = renewal_client(poll->instance, bytes_from_text(request->client_id));
    return request_has_format(request, FORMAT_TYPES, "lite topics");
}

bool receive_check_group(struct request *request, const struct view_group *group)
{
    return !group->fifo || broker_has_format(request->broker, FORMAT_TYPES) ||
           request_refuse_with(request, CODE_UNSUPPORTED,
               "group \"%s\" is ordered: it is served after `tidectl cluster upgrade finalize`",
               group->name);
}

bool receive_set_group(struct receive *receive, const struct view_group *group)
{
    const struct view_instance *instance = request_instance(receive->request);
    struct consume_op *poll = &receive->poll;

    if (!request_may(receive->request, ACCESS_SUB, ACCESS_GROUP, bytes_from_text(group->name)) ||
        !receive_check_group(receive->request, group))
        return false;
    if (instance == NULL || instance->receipt_keys[0].id == 0) {
        request_fail(receive->request, STATUS_UNAVAILABLE, ANSWER_RECEIVE);
        return false;
    }
    poll->group = group->id;
    poll->filter.is_by_priority &= !group->fifo; /* order matters more than priority */
    /* A push consumer works through an answer one by one. A second message group in that answer
     * would wait for the retries of the first. */
    if (group->fifo || poll->filter.lite_client != 0)
        poll->order = SHARD_ORDERED | (receive->is_push ? SHARD_ORDER_ONE_LANE : 0);
    return true;
}

struct session *receive_join(struct receive *receive)
{
    struct env *env = receive->request->broker->env;
    const struct consume_op *poll = &receive->poll;
    struct session *session = tenant_session(receive->request);

    if (session == NULL) {
        tenant_refuse_session(receive->request);
        return NULL;
    }
    if (receive->is_push)
        session->kind = SESSION_PUSH;
    session->group = poll->group;
    session_filters_polled(&session->filters, env->mem, poll->group, poll->topic, &poll->filter,
        env_turn_ns(env) / NS_PER_MS);
    return session;
}

/* A client with an unbounded cache would take a whole backlog from the other members, however slow
 * it is. So this node counts the messages that it holds. Behind an access point it cannot, because
 * the acknowledgements may go to another node. */
static uint64_t cache_allowance(const struct request *request, struct session *session)
{
    if (!sdk_has(&request->sdk, SDK_HAS_UNBOUNDED_CACHE) || session->kind != SESSION_PUSH)
        return RECEIVE_MESSAGES_MAX;
    const struct view_instance *instance = request_instance(request);
    uint64_t now_ns = env_now_ns(request->broker->env);

    if (instance == NULL || instance->route == META_ROUTE_ACCESS_POINT)
        return RECEIVE_MESSAGES_MAX;
    if (now_ns - session->held_ns >= HELD_HALF_LIFE_MS * NS_PER_MS) {
        session->held_count /= 2;
        session->held_ns = now_ns;
    }
    return HELD_MAX - u64_min(HELD_MAX, session->held_count);
}

uint32_t receive_allowance(const struct receive *receive, struct session *session)
{
    const struct request *request = receive->request;
    const struct consume_op *poll = &receive->poll;
    /* A consumer that started before its group became ordered handles a batch concurrently. */
    bool is_single = (poll->order & SHARD_ORDER_ONE_LANE) != 0 &&
                     (sdk_has(&request->sdk, SDK_NEEDS_SINGLE_ORDERED) ||
                         (session->is_told_concurrent && poll->filter.lite_client == 0));
    uint64_t count =
        u64_min(cache_allowance(request, session), is_single ? 1 : RECEIVE_MESSAGES_MAX);

    return session->poll_count >= request->broker->config->poll_limit_per_client ? 0
                                                                                 : (uint32_t)count;
}

void receive_submit(struct receive *receive, struct session *session)
{
    ASSERT(receive->session_number == 0);
    DL_APPEND(session->polls, receive);
    session->poll_count++;
    receive->session_number = session->number;
    receive->poll.deadline_ns = receive->request->until_ns;
    if (!receive->poll.is_seeking) /* a repeated batch must stay whole */
        receive->poll.message_max =
            overload_shrink(receive->poll.message_max, receive->request->waited_ns);
    if ((receive->is_push || receive->is_pop) &&
        broker_has_format(receive->request->broker, FORMAT_CUSTODY))
        receive->poll.push_client =
            renewal_client(session->instance, bytes_from_text(session->client_id));
    receive->poll.push_client_id = receive->request->client_id;
    request_hold(receive->request);
    consume_submit(receive->request->broker, &receive->poll);
}

void receive_end_all(struct session *session)
{
    /* A poll never ends inside consume_cancel(), so the list does not change here. */
    for (struct receive *receive = session->polls; receive != NULL; receive = receive->next)
        consume_cancel(&receive->poll);
}

bool receive_finish(struct receive *receive)
{
    struct request *request = receive->request;
    struct broker *broker = request->broker;
    struct consume_op *poll = &receive->poll;
    struct session *session = request_find_session(request);

    /* If the session has ended, its list has gone with it. */
    if (session != NULL && session->number == receive->session_number) {
        DL_DELETE(session->polls, receive);
        session->poll_count--;
    }
    broker->metrics->receive_count++;
    /* A poll that was parked for long has shown its filter to every shard already. */
    if (!poll->has_ended_parked ||
        env_turn_ns(broker->env) < poll->begun_ns + GROUP_FILTERS_LONG_POLL_MS * NS_PER_MS)
        group_filters_polled(broker->filters, poll->group, poll->topic, &poll->filter);
    if (request->is_abandoned)
        arrivals_end(broker->arrivals, broker->env, &poll->taken, true);
    if (!request_resume(request))
        return false;
    if (poll->denials != NULL)
        check_origins(receive);
    if (poll->status == STATUS_OK)
        return true;
    if (poll->status == STATUS_DENIED && poll->denials != NULL)
        origin_refuse(request, NULL);
    else if (poll->status == STATUS_NOT_FOUND && cluster_view_is_paused(broker->view, poll->group))
        request_refuse_with(request, CODE_MESSAGE_NOT_FOUND,
            "no new message: the group is paused until `tidectl group resume`");
    else
        request_fail(request, poll->status == STATUS_CANCELLED ? STATUS_NOT_FOUND : poll->status,
            ANSWER_RECEIVE);
    return false;
}

struct receipt receive_receipt(const struct receive *receive)
{
    const struct consume_op *poll = &receive->poll;

    return (struct receipt){ .instance = poll->instance,
        .group = poll->group,
        .topic = poll->topic,
        .shard = poll->shard,
        .epoch = poll->epoch,
        .given = poll->given };
}

void receive_delivered(const struct receive *receive)
{
    struct broker *broker = receive->request->broker;
    const struct consume_op *poll = &receive->poll;

    ASSERT(poll->message_count >= 1);
    metering_received(
        broker->metering, poll->topic, poll->group, poll->messages, poll->message_count);
    if (poll->client != 0)
        return;
    membership_gave(broker->membership, poll->invisible_ms);

    struct session *session = request_find_session(receive->request);
    if (session != NULL)
        session->busy_until_ns = u64_max(
            session->busy_until_ns, env_turn_ns(broker->env) + poll->invisible_ms * NS_PER_MS);
}
