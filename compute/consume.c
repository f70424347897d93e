/* One poll:
 *
 *   ASKING --messages--> SETTLED
 *     |  ^
 *     |  +--hint, a shard or a queue is new--- PARKED --time is over, cancel--> SETTLED
 *     +--nothing in any shard, time left----->
 *
 * Interests exist only while PARKED, and all of them go with the first hint: a hint wakes one poll
 * of a group, so a poll that is busy must not swallow one. A poll that was throttled is PARKED
 * without interests, which would fire at once, until its timer. */
#include "compute/consume.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/membership.h"
#include "compute/ownership.h"
#include "compute/retry_policy.h"
#include "compute/sleeping.h"

#define CONSUME_ROAM    8 /* one poll in so many begins wherever its first shard is */
#define CONSUME_ASK_MS  1000
#define CONSUME_WAKE_MS 3000u
#define CONSUME_LOOK_MS                                                                            \
    500u /* a poll that waits for a wake notices so soon that its client has gone */

enum consume_state { ASKING, PARKED, SETTLED };

static const struct sm_state consume_states[] = {
    [ASKING] = { "asking", SM_TO(PARKED) | SM_TO(SETTLED) },
    [PARKED] = { "parked", SM_TO(ASKING) | SM_TO(SETTLED) },
    [SETTLED] = { "settled", 0 },
};

struct consume_interest {
    struct forward_interest interest;
    uint32_t number;
    struct consume *op;
};

static void consume_step(struct consume *op);
static void consume_ask_again(struct consume *op);

/* A poll that was told of a message and ends without taking one tells the next of its group. */
static void consume_pass_on(const struct consume *op)
{
    struct consume *other;

    DL_FOREACH(op->node->parked, other)
    {
        if (other->group.value == op->group.value && other->topic.value == op->topic.value) {
            other->first = op->first;
            other->is_told = true;
            consume_ask_again(other);
            return;
        }
    }
}

static void consume_finish(struct consume *op, enum status status)
{
    sm_move(&op->sm, SETTLED);
    env_timer_stop(op->node->env, &op->timer);
    if (op->interests != NULL)
        mem_free(op->node->env->mem, op->interests);
    op->interests = NULL;
    if (op->is_told && status != STATUS_OK)
        consume_pass_on(op);
    op->status = status;
    op->done(op);
}

static void consume_unpark(struct consume *op)
{
    ASSERT(op->sm.now == PARKED);
    env_timer_stop(op->node->env, &op->timer); /* who asks looks at the time himself */
    for (uint32_t i = 0; op->rest.count == NULL && i < op->shard_count; i++)
        forward_interest_remove(&op->interests[i].interest);
    rest_end(&op->rest);
    DL_DELETE(op->node->parked, op);
    op->node->metrics.poll_parked--;
}

static void consume_ask_again(struct consume *op)
{
    consume_unpark(op);
    sm_move(&op->sm, ASKING);
    op->tried = 0;
    op->failure = STATUS_OK;
    op->throttled.kind = 0;
    op->is_throttled_here = false;
    consume_step(op);
}

static void consume_on_ready(struct forward_interest *interest)
{
    struct consume_interest *from = CONTAINER_OF(interest, struct consume_interest, interest);
    struct consume *op = from->op;

    if (interest->is_refused) {
        op->asks_all = true; /* others may have been refused, too */
    } else {
        op->first = from->number;
        op->is_told = true;
    }
    consume_ask_again(op);
}

static void consume_on_timer(struct env_timer *timer)
{
    struct consume *op = CONTAINER_OF(timer, struct consume, timer);

    if (op->rest.count != NULL) {
        consume_ask_again(op);
        return;
    }
    consume_unpark(op);
    consume_finish(op, STATUS_NOT_FOUND);
}

static void consume_wait(struct consume *op, uint64_t until_ns)
{
    sm_move(&op->sm, PARKED);
    DL_APPEND(op->node->parked, op);
    op->node->metrics.poll_parked++;
    env_timer_start(op->node->env, &op->timer, until_ns, consume_on_timer);
}

/* Receives are slowed, never failed. Without interests nobody tells it of other nodes' messages:
 * it asks them all next time. */
static void consume_rest(struct consume *op)
{
    uint64_t until_ns = rest_begin(&op->rest, op->node, op->instance, &op->throttled, op->begun_ns,
        op->poll_until_ns, op->deadline_ns);

    if (until_ns == 0) {
        consume_finish(op, STATUS_NOT_FOUND);
        return;
    }
    op->asks_all = true;
    consume_wait(op, until_ns);
}

/* The row of the k-th shard of this poll's round; NULL: the view has none. */
static const struct view_shard *consume_row(const struct consume *op, uint32_t k, uint32_t *number)
{
    *number = (op->first + k) % op->shard_count;
    return cluster_view_shard_by_number(op->node->view, op->instance, *number);
}

/* Queues of the topic in shard `number`: first, first + S, ...; false: none. */
static bool consume_queues(
    const struct view_topic *topic, uint32_t shard_count, uint32_t number, uint32_t *first)
{
    *first = (number + shard_count - topic->shard_base % shard_count) % shard_count;
    return *first < topic->queue_count;
}

static void consume_park(struct consume *op, const struct view_topic *topic)
{
    struct env *env = op->node->env;
    uint32_t number, first;

    op->asks_all = false;
    consume_wait(op, op->poll_until_ns);
    if (op->interests == NULL)
        op->interests = (struct consume_interest *)mem_alloc(
            env->mem, op->shard_count * sizeof(*op->interests));
    for (uint32_t k = 0; k < op->shard_count; k++) {
        struct consume_interest *to = &op->interests[k];
        const struct view_shard *row = consume_row(op, k, &number);

        if (row == NULL || !consume_queues(topic, op->shard_count, number, &first))
            continue;
        to->op = op;
        to->number = number;
        to->interest = (struct forward_interest){ .shard = row->row.id,
            .at = { .group = op->group,
                .topic = op->topic,
                .tags = op->tags,
                .tag_count = op->tag_count },
            .ready = consume_on_ready };
        forward_interest_add(op->node->forwarder, &to->interest);
    }
}

static bool may_have_taken(enum status status)
{
    return status == STATUS_OK || status == STATUS_CANCELLED ||
           status_class(status) == STATUS_CLASS_UNCERTAIN;
}

static void consume_on_receive(struct shard_op *head)
{
    const struct shard_receive *receive = (const struct shard_receive *)head;
    struct consume *op = (struct consume *)head->context;

    op->is_asking = false;
    if (head->status != STATUS_OK || op->cancelled)
        arrivals_end(&op->node->arrivals, op->node->env, &op->taken, may_have_taken(head->status));
    if (head->status == STATUS_OK && !op->cancelled) {
        op->epoch = receive->epoch;
        op->messages = receive->messages;
        op->message_count = receive->message_count;
        consume_finish(op, STATUS_OK);
        return;
    }
    if (head->status == STATUS_THROTTLED) {
        if (op->throttled.kind == 0 || head->refusal.retry_ms < op->throttled.retry_ms)
            op->throttled = head->refusal;
        op->is_throttled_here |= ownership_serving(op->node->ownership, op->shard) != NULL;
    } else if (head->status != STATUS_OK && head->status != STATUS_NOT_FOUND) {
        op->failure = head->status;
    }
    consume_step(op);
}

/* Another node's answer is waited for so long: what it gave and nobody heard of is visible again
 * after its invisible time. */
static uint64_t consume_limit_ns(const struct consume *op)
{
    return u64_max(op->poll_until_ns, env_now_ns(op->node->env) + CONSUME_ASK_MS * 1000000u);
}

/* A shard of another node is asked when it said that it has something, when this poll has no time
 * to wait for such a word, and first in some polls: so that what is here never starves it. */
static bool consume_asks_there(const struct consume *op, uint32_t k)
{
    return op->asks_all || (k == 0 && (op->is_told || op->is_roaming));
}

/* Asks the next shard; true: an answer will come. */
static bool consume_ask(
    struct consume *op, const struct view_topic *topic, const struct view_group *group)
{
    uint32_t number, first;

    while (op->tried < op->shard_count) {
        uint32_t k = op->tried++;
        const struct view_shard *row = consume_row(op, k, &number);

        if (row == NULL || !consume_queues(topic, op->shard_count, number, &first))
            continue;
        struct router_target target = router_find(op->node, row->row.id);
        if (target.place == ROUTER_NOWHERE ||
            (target.place == ROUTER_HERE && op->is_throttled_here) ||
            (target.place == ROUTER_THERE && !consume_asks_there(op, k)))
            continue;
        op->shard = row->row.id;
        op->receive = (struct shard_receive){
            .head = { .kind = SHARD_OP_RECEIVE, .done = consume_on_receive, .context = op },
            .group = op->group,
            .topic = op->topic,
            .queue_count = topic->queue_count,
            .queue_first = first,
            .queue_step = op->shard_count,
            .message_max = op->message_max,
            .invisible_ms = op->invisible_ms,
            .tags = op->tags,
            .tag_count = op->tag_count,
            .retry = retry_policy(group, topic, number),
            .client = op->client,
            .renew_ms_max = retry_policy_renew_ms(group),
            .group_created_ms = group_start_time_ms(op->node->starts, group, op->topic)
        };
        (void)text_copy(op->topic_name, sizeof(op->topic_name), op->receive.retry.topic_name);
        op->receive.retry.topic_name = bytes_from_text(op->topic_name);
        if (op->client != 0 && *cluster_view_format(op->node->view) >= 4)
            arrivals_begin(&op->node->arrivals, op->node->env, &op->taken);
        op->receive.receive = op->taken.number;
        op->is_asking = true;
        router_submit(op->node, &target, &op->call, &op->receive.head, consume_limit_ns(op));
        return true;
    }
    return false;
}

/* The shard moves, or its node went away: a parked poll finds it again. What was taken and lost on
 * the way is visible again after its invisible time. */
static bool consume_can_wait(enum status status)
{
    return status_class(status) == STATUS_CLASS_REROUTE ||
           status_class(status) == STATUS_CLASS_UNCERTAIN;
}

static void consume_step(struct consume *op)
{
    const struct view_topic *topic = cluster_view_topic_by_id(op->node->view, op->topic);
    const struct view_group *group = cluster_view_group_by_id(op->node->view, op->group);

    ASSERT(op->sm.now == ASKING);
    if (op->cancelled) {
        consume_finish(op, STATUS_CANCELLED);
        return;
    }
    if (topic == NULL || group == NULL || (topic->permission & META_PERM_READ) == 0) {
        consume_finish(op, STATUS_CANCELLED); /* deleted or closed meanwhile */
        return;
    }
    if (consume_ask(op, topic, group))
        return;
    bool is_over = op->poll_until_ns <= env_now_ns(op->node->env);
    if (op->failure != STATUS_OK && !consume_can_wait(op->failure)) {
        consume_finish(op, op->failure);
        return;
    }
    if (op->throttled.kind != 0) {
        consume_rest(op);
        return;
    }
    if (is_over && !op->asks_all) { /* nobody will say anything any more: ask the others */
        op->asks_all = true;
        op->tried = 0;
        if (consume_ask(op, topic, group))
            return;
    }
    if (is_over)
        consume_finish(op, STATUS_NOT_FOUND);
    else
        consume_park(op, topic);
}

static void consume_on_begun(struct group_start_wait *wait)
{
    consume_step(CONTAINER_OF(wait, struct consume, begin));
}

static void consume_begin(struct consume *op);

static void consume_on_waited(struct compute_wait *wait)
{
    consume_begin(CONTAINER_OF(wait, struct consume, wait));
}

/* However short a poll is, it does not hear "no message" because its instance sleeps. */
static bool consume_waits_for_wake(struct consume *op)
{
    if (op->cancelled || !sleeping_is_waking(op->node->sleeping, op->instance))
        return false;
    uint64_t now_ns = env_now_ns(op->node->env);
    uint64_t until_ns = u64_max(op->poll_until_ns,
        u64_min(op->deadline_ns, op->begun_ns + CONSUME_WAKE_MS * UINT64_C(1000000)));
    if (now_ns >= until_ns)
        return false;
    op->wait = (struct compute_wait){ .done = consume_on_waited,
        .until_ns = u64_min(until_ns, now_ns + CONSUME_LOOK_MS * UINT64_C(1000000)) };
    compute_node_wait(op->node, &op->wait);
    return true;
}

/* Dead letters are history: who reads them wants all. */
static void consume_begin(struct consume *op)
{
    if (consume_waits_for_wake(op))
        return;
    op->begin.done = consume_on_begun;
    if (op->cancelled || topic_is_dead(op->topic) ||
        !group_start_submit(op->node->starts, op->group, op->topic, &op->begin))
        consume_step(op);
}

static void consume_on_deferred(struct env_req *req)
{
    consume_begin(CONTAINER_OF(req, struct consume, deferred));
}

static bool consume_is_here(const struct consume *op, uint32_t number)
{
    const struct view_shard *row =
        cluster_view_shard_by_number(op->node->view, op->instance, number);

    return row != NULL && router_find(op->node, row->row.id).place == ROUTER_HERE;
}

/* Each group and topic begins at this node's shards in turns, whatever others poll for beside, and
 * whichever shard a client names: what is asked first by every poll would starve the others. */
static void consume_take_turn(struct consume *op)
{
    uint32_t slot = (uint32_t)(op->group.value * 31 + op->topic.value) % CONSUME_TURNS;
    uint32_t turn = op->node->consume_turns[slot]++;
    uint32_t here_count = 0;

    op->is_roaming = turn % CONSUME_ROAM == CONSUME_ROAM - 1;
    op->first = op->shard_count == 0 ? 0 : turn / CONSUME_ROAM % op->shard_count;
    if (op->is_roaming)
        return;
    for (uint32_t number = 0; number < op->shard_count; number++)
        here_count += consume_is_here(op, number);
    if (here_count == 0)
        return;
    uint32_t left = (turn - turn / CONSUME_ROAM) % here_count;
    for (op->first = 0; !consume_is_here(op, op->first) || left-- > 0;)
        op->first++;
}

void consume_submit(struct compute_node *node, struct consume *op)
{
    const struct view_instance *instance = cluster_view_instance(node->view, op->instance);

    ASSERT(op->message_max >= 1);
    ASSERT(op->message_max <= RECEIVE_MESSAGES_MAX);
    node->used_ns = env_turn_ns(node->env);
    op->node = node;
    op->interests = NULL;
    op->taken.number = 0;
    op->shard_count = instance == NULL ? 0 : instance->shard_count;
    consume_take_turn(op);
    op->asks_all = false;
    op->is_asking = false;
    op->is_told = op->is_throttled_here = false;
    op->rest.count = NULL;
    op->throttled.kind = 0;
    op->begun_ns = env_turn_ns(node->env);
    op->tried = 0;
    op->cancelled = false;
    op->failure = STATUS_OK;
    op->messages = NULL;
    op->message_count = 0;
    memset(&op->timer, 0, sizeof(op->timer));
    sm_init(&op->sm, consume_states, ARRAY_COUNT(consume_states), ASKING);
    env_defer(node->env, &op->deferred, consume_on_deferred);
}

void consume_cancel(struct consume *op)
{
    if (op->cancelled || op->sm.now == SETTLED)
        return;
    op->cancelled = true;
    if (op->sm.now == PARKED) {
        consume_unpark(op);
        sm_move(&op->sm, ASKING);
        env_defer(op->node->env, &op->deferred, consume_on_deferred);
        return;
    }
    if (op->is_asking)
        router_cancel(op->node, &op->call, &op->receive.head);
}

void consume_look_again(struct compute_node *node, struct topic_id topic)
{
    /* Each parked poll once, from the head: those that stay or park again are appended behind. */
    for (uint64_t count = node->metrics.poll_parked; count > 0 && node->parked != NULL; count--) {
        struct consume *op = node->parked;

        if (topic.value == 0 || op->topic.value == topic.value) {
            consume_ask_again(op);
            continue;
        }
        DL_DELETE(node->parked, op);
        DL_APPEND(node->parked, op);
    }
}
