/* See share_model.h. */
#include "cluster-tests/sim/share_model.h"

#include "base/assert.h"
#include "base/text.h"
#include "compute/admission.h"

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
    node->is_used = node->is_urgent = true;
    return node;
}

static void admit(struct model *model, struct model_node *node, uint32_t units)
{
    uint32_t now_ms = model->now_ms, largest = 0;

    throttle_take(&node->throttle, units, now_ms);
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

static void refuse(struct model *model)
{
    uint32_t offered = model->offered[model->now_ms] - model->offered[model->now_ms - 1010];

    model->refused_count++;
    if (offered * UINT64_C(100) <= model->limit * UINT64_C(80))
        breach(model, "a send was refused, and offered were", offered);
}

/* False: it has to wait. */
static bool judge(
    struct model *model, struct model_node *node, struct model_send send, bool is_first)
{
    uint32_t now_ms = model->now_ms;
    uint64_t ahead = is_first ? 0 : node->throttle.waiting;

    if (is_first && throttle_fits(&node->throttle, send.units, now_ms)) {
        admit(model, node, send.units);
        model->longest_wait_ms = u32_max(model->longest_wait_ms, now_ms - send.at_ms);
    } else if (now_ms < send.at_ms + ADMISSION_HOLD_MS &&
               throttle_may_wait(&node->throttle, ahead, send.units, now_ms)) {
        return false;
    } else {
        refuse(model);
    }
    return true;
}

static void note_first(struct model_node *node)
{
    node->throttle.first =
        node->first == node->end ? 0 : node->waiting[node->first % MODEL_WAITING_MAX].units;
}

static void release(struct model *model, struct model_node *node)
{
    while (node->first < node->end) {
        struct model_send send = node->waiting[node->first % MODEL_WAITING_MAX];

        if (!judge(model, node, send, true))
            return;
        node->throttle.waiting -= send.units;
        node->first++;
        note_first(node);
    }
}

void model_send(struct model *model, uint32_t index, uint32_t units)
{
    struct model_node *node = node_in_use(model, index);
    const struct model_send send = { units, model->now_ms };

    throttle_offer(&node->throttle, units, model->now_ms);
    model->offered[model->now_ms] += units;
    if (judge(model, node, send, node->first == node->end))
        return;
    ASSERT(node->end - node->first < MODEL_WAITING_MAX);
    node->waiting[node->end++ % MODEL_WAITING_MAX] = send;
    node->throttle.waiting += units;
    note_first(node);
    node->is_urgent |= !throttle_is_over(&node->throttle, model->now_ms);
}

bool model_receive(struct model *model, uint32_t index, uint32_t units, uint32_t *rest_ms)
{
    struct model_node *node = node_in_use(model, index);

    if (throttle_fits(&node->throttle, units, model->now_ms)) {
        admit(model, node, units);
        return true;
    }
    node->is_urgent |= throttle_block(&node->throttle, units, model->now_ms) &&
                       !throttle_is_over(&node->throttle, model->now_ms);
    uint32_t retry_ms = throttle_refusal(&node->throttle, units, model->now_ms).retry_ms;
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
            .claims = &node->claim };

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
