/* See share_model.h. */
#include "cluster-tests/sim/share_model.h"

#include "base/assert.h"
#include "base/text.h"
#include "compute/quota/admission.h"

#define BEGIN_MS 1100u /* a second can be looked back on */

struct model *model_create(uint64_t seed, enum quota_kind kind, uint32_t limit, uint32_t node_count)
{
    static struct model one; /* too large to be cleared for each load */
    struct model *model = &one;

    ASSERT(model->shares == NULL);
    memset(model, 0, offsetof(struct model, offered));
    mem_init(&model->mem, 0);
    prng_init(&model->prng, seed);
    model->shares = shares_create(&model->mem, NULL);
    model->key = (struct quota_key){ kind, 1 };
    model->limit = limit;
    model->node_count = node_count;
    for (uint32_t i = 0; i < MODEL_CLIENTS_MAX; i++)
        model->clients[i].id = i;
    model->way_ms = (uint32_t)prng_between(&model->prng, 1, 3);
    model->now_ms = BEGIN_MS;
    model->offered[BEGIN_MS] = model->admitted[BEGIN_MS] = model->largest[BEGIN_MS] = 0;
    return model;
}

void model_destroy(struct model *model)
{
    shares_destroy(model->shares);
    model->shares = NULL;
    mem_deinit(&model->mem);
}

uint32_t model_admitted(const struct model *model, uint32_t end_ms)
{
    return model->admitted[end_ms] - model->admitted[end_ms - 1000];
}

static void breach(struct model *model, const char *what, uint32_t units)
{
    if (model->why[0] == 0)
        (void)text_format(model->why, sizeof(model->why), "%s %u of %u units at %u ms", what, units,
            model->limit, model->now_ms);
}

/* ---- a node ---------------------------------------------------------------------------------- */

static struct model_node *node_in_use(struct model *model, uint32_t index)
{
    struct model_node *node = &model->nodes[index];

    if (node->is_used)
        return node;
    throttle_init(&node->throttle, model->key, model->now_ms);
    node->throttle.limit = model->limit;
    node->throttle.weight = 1000 / model->node_count;
    node->throttle.has_loans = true;
    node->is_used = node->is_urgent = true;
    return node;
}

static struct model_send request_of(const struct model *model, uint32_t units)
{
    uint64_t shape = (uint64_t)(model->has_one_topic ? 0 : model->client) << 32 | units;

    return (
        struct model_send){ .request = { .units = units,
                                .key = turns_key(model->clients[model->client].id, shape, units) },
        .client = model->client,
        .at_ms = model->now_ms };
}

static void admit(struct model *model, struct model_node *node, const struct model_send *send,
    enum throttle_verdict verdict)
{
    uint32_t now_ms = model->now_ms, units = send->request.units, largest = 0;

    throttle_charge(&node->throttle, &send->request, verdict, now_ms);
    node->is_urgent |= verdict == THROTTLE_BORROW;
    model->clients[send->client].admitted_count++;
    model->clients[send->client].admitted_ms = now_ms;
    model->admitted[now_ms] += units;
    model->largest[now_ms] = u32_max(model->largest[now_ms], units);
    uint32_t sum = model_admitted(model, now_ms);
    if (sum <= model->limit + model->limit / 50)
        return;
    for (uint32_t ms = now_ms - 999; ms <= now_ms; ms++)
        largest = u32_max(largest, model->largest[ms]);
    if (sum > model->limit + largest)
        breach(model, "admitted", sum);
}

static uint32_t offered_before(const struct model *model, uint32_t ms)
{
    return model->offered[ms] - model->offered[ms - 1010];
}

static void refuse(struct model *model, struct model_node *node, const struct model_send *send)
{
    struct model_client *client = &model->clients[send->client];
    uint32_t now_ms = model->now_ms, offered = offered_before(model, now_ms), limit = model->limit;

    client->retry_at_ms =
        now_ms + throttle_refuse(&node->throttle, &send->request, now_ms).retry_ms;
    client->refused_count++;
    model->refused_count++;
    if (now_ms >= send->at_ms + ADMISSION_HOLD_MS)
        offered = u32_max(offered, offered_before(model, send->at_ms));
    if (model->lent_ms != 0 && now_ms <= model->lent_ms + 1100)
        limit -= quota_repaying_part(limit, UINT32_MAX);
    if (offered * UINT64_C(100) <= limit * UINT64_C(80))
        breach(model, "a send was refused, and offered were", offered);
}

/* Ends the send, unless it has to wait. */
static enum throttle_verdict judge(
    struct model *model, struct model_node *node, const struct model_send *send, bool is_next)
{
    enum throttle_verdict verdict = throttle_judge_send(
        &node->throttle, &send->request, is_next, send->at_ms + ADMISSION_HOLD_MS, model->now_ms);

    node->is_urgent |= throttle_needs_permit(&node->throttle, model->now_ms);
    if (verdict == THROTTLE_WAIT || verdict == THROTTLE_WAIT_FOR_LOAN)
        return verdict;
    model->clients[send->client].open_count--;
    if (verdict == THROTTLE_REFUSE) {
        refuse(model, node, send);
        return verdict;
    }
    admit(model, node, send, verdict);
    model->longest_wait_ms = u32_max(model->longest_wait_ms, model->now_ms - send->at_ms);
    return verdict;
}

static void note_first(struct model_node *node)
{
    const struct throttle_request *first = &node->waiting[node->first % MODEL_WAITING_MAX].request;

    node->throttle.first = node->first == node->end ? 0 : first->units;
    node->throttle.is_owed = node->first != node->end && first->has_turn;
}

/* Puts the send where the verdict says, if anywhere. */
static void hold(struct model *model, struct model_node *node, struct model_send send,
    enum throttle_verdict verdict)
{
    if (verdict == THROTTLE_WAIT_FOR_LOAN) {
        ASSERT(node->borrower_count < MODEL_BORROWERS_MAX);
        node->borrowers[node->borrower_count++] = send;
    } else if (verdict == THROTTLE_WAIT) {
        ASSERT(node->end - node->first < MODEL_WAITING_MAX);
        node->waiting[node->end++ % MODEL_WAITING_MAX] = send;
        node->throttle.waiting += send.request.units;
        note_first(node);
        node->is_urgent |= !throttle_is_over(&node->throttle, model->now_ms);
    }
}

static void release(struct model *model, struct model_node *node)
{
    while (node->first < node->end) {
        struct model_send send = node->waiting[node->first % MODEL_WAITING_MAX];
        enum throttle_verdict verdict = judge(model, node, &send, true);

        if (verdict == THROTTLE_WAIT)
            break;
        node->throttle.waiting -= send.request.units;
        node->first++;
        note_first(node);
        hold(model, node, send, verdict);
    }
    uint32_t count = node->borrower_count;
    node->borrower_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct model_send send = node->borrowers[i];

        hold(model, node, send, judge(model, node, &send, node->first == node->end));
    }
}

void model_send(struct model *model, uint32_t index, uint32_t units)
{
    struct model_node *node = node_in_use(model, index);
    struct model_send send = request_of(model, units);

    throttle_arrive(&node->throttle, &send.request, model->now_ms);
    model->offered[model->now_ms] += units;
    model->clients[send.client].open_count++;
    hold(model, node, send, judge(model, node, &send, node->first == node->end));
}

bool model_receive(struct model *model, uint32_t index, uint32_t units, uint32_t *rest_ms)
{
    struct model_node *node = node_in_use(model, index);
    struct throttle *throttle = &node->throttle;
    const struct model_send message = request_of(model, units);
    enum throttle_verdict verdict =
        throttle_judge_receive(throttle, &message.request, model->now_ms);
    uint32_t retry_ms;
    bool is_new;

    if (verdict == THROTTLE_ADMIT || verdict == THROTTLE_BORROW) {
        admit(model, node, &message, verdict);
        return true;
    }
    if (verdict == THROTTLE_WAIT_FOR_LOAN) {
        retry_ms = throttle_defer(throttle, &message.request, model->now_ms, &is_new).retry_ms;
        node->is_urgent |= throttle_needs_permit(throttle, model->now_ms);
    } else {
        node->is_urgent |= throttle_block(throttle, units, model->now_ms) &&
                           !throttle_is_over(throttle, model->now_ms);
        retry_ms = throttle_refusal(throttle, units, model->now_ms).retry_ms;
    }
    *rest_ms = (uint32_t)u64_min(u32_max(retry_ms, 4), 50); /* as a throttled poll */
    return false;
}

/* ---- reports --------------------------------------------------------------------------------- */

static uint32_t after_way(struct model *model)
{
    return model->now_ms + (uint32_t)prng_between(&model->prng, 1, model->way_ms);
}

static void node_step(struct model *model, uint32_t index)
{
    struct model_node *node = &model->nodes[index];
    uint32_t now_ms = model->now_ms;

    if (node->arrives_ms == now_ms) {
        const struct quota_report report = { .node.incarnation = index + 1,
            .serial = ++node->serial,
            .claim_count = 1,
            .claims = &node->claim,
            .has_loans = true };

        node->answer = (struct quota_answer){ .grants = &node->grant, .has_excess = true };
        (void)shares_report(model->shares, &report, true, now_ms, &node->answer);
        node->answered_ms = after_way(model);
    } else if (node->answered_ms == now_ms) {
        throttle_grant(&node->throttle, &node->grant, node->reported_ms, now_ms);
        node->is_pressed = node->answer.is_pressed;
        node->arrives_ms = node->answered_ms = 0;
        release(model, node);
    } else if ((now_ms + index) % WINDOW_SLOT_MS ==
               0) { /* now and then missed, as a timer is late */
        release(model, node);
    }
    uint32_t after_ms = node->is_urgent ? 4 : node->is_pressed ? 10 : 50;
    if (node->arrives_ms != 0 || now_ms < node->reported_ms + after_ms)
        return;
    node->claim = throttle_claim(&node->throttle, now_ms);
    model->lent_ms = node->claim.loan.units > 0 ? now_ms : model->lent_ms;
    node->reported_ms = now_ms;
    node->is_urgent = false;
    node->arrives_ms = after_way(model);
}

void model_step(struct model *model)
{
    uint32_t now_ms = ++model->now_ms;

    ASSERT(now_ms < MODEL_MS_MAX);
    model->offered[now_ms] = model->offered[now_ms - 1];
    model->admitted[now_ms] = model->admitted[now_ms - 1];
    model->largest[now_ms] = 0;
    for (uint32_t i = 0; i < model->node_count; i++) {
        if (model->nodes[i].is_used)
            node_step(model, i);
    }
}
