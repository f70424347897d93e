/* Charges each message that a shard gives to a receive, a pull or a search. The group's cap and the
 * instance's quota must both admit the message. */
#include "compute/broker/backoff.h"
#include "compute/quota/admission_private.h"

#define MESSAGE_EXTRA_BYTES 256u /* an estimate of what an answer adds to a body */

static void receive_count_throttled(
    struct admission *admission, struct admission_quota *quota, uint32_t units)
{
    struct quota_second *second = admission_tenant_second(admission, quota->tenant);

    count(&second->throttled_received, units);
    if (quota == quota->tenant->receive)
        count(&second->over_received, units);
    admission->options.metrics->throttled_received_units += units;
    observe(admission, ADMISSION_REFUSED, quota, units);
}

/* While a larger share is on its way nothing counts as throttled: it is a delay of milliseconds. */
static void receive_block(
    struct admission *admission, struct shard_op *op, struct admission_quota *quota, uint32_t units)
{
    uint64_t now_ms = admission_now_ms(admission);

    bool is_full = throttle_block(&quota->throttle, units, now_ms);
    op->refusal = throttle_refusal(&quota->throttle, units, now_ms);
    if (!is_full)
        return;
    if (!throttle_is_over(&quota->throttle, now_ms))
        admission_report_soon(admission);
    else if (throttle_count_once(&quota->throttle))
        receive_count_throttled(admission, quota, units);
}

/* The same while the permit for a loan is on its way. */
static void receive_defer(struct admission *admission, struct shard_op *op,
    struct admission_quota *quota, const struct throttle_request *message)
{
    uint64_t now_ms = admission_now_ms(admission);
    bool is_new;

    op->refusal = throttle_defer(&quota->throttle, message, now_ms, &is_new);
    if (throttle_needs_permit(&quota->throttle, now_ms))
        admission_report_soon(admission);
    if (is_new)
        receive_count_throttled(admission, quota, message->units);
}

/* True: the message is charged. Each group waits as one client, and so do all other pulls. */
static bool receive_pass(struct admission *admission, struct shard_op *op,
    struct admission_quota *quotas[2], uint32_t units)
{
    uint64_t group = op->allowance.group.value;
    struct throttle_request message = { .units = units, .key = turns_key(group, 0, units) };
    enum throttle_verdict verdicts[2] = { THROTTLE_ADMIT, THROTTLE_ADMIT };

    message.key.shape = group << 8 | message.key.size_class;
    for (unsigned i = 0; i < 2; i++) {
        if (quotas[i] == NULL)
            continue;
        verdicts[i] =
            throttle_judge_receive(&quotas[i]->throttle, &message, admission_now_ms(admission));
        if (is_admitted(verdicts[i]))
            continue;
        if (verdicts[i] == THROTTLE_WAIT_FOR_LOAN)
            receive_defer(admission, op, quotas[i], &message);
        else
            receive_block(admission, op, quotas[i], units);
        return false;
    }
    admission_charge(admission, quotas, verdicts, &message);
    return true;
}

static bool receive_take(struct shard_op *op, uint8_t type, size_t body_bytes)
{
    const struct shard_allowance *allowance = &op->allowance;
    struct admission *admission = (struct admission *)allowance->context;
    struct admission_tenant *tenant = admission_tenant_find(admission, allowance->instance);
    const struct quota_key cap = { QUOTA_GROUP_RECEIVE, allowance->group.value };
    struct admission_quota *quotas[2];

    /* A paused group is refused like one at its cap, so its commits, resets and renewals continue.
     * It does not count as throttled, because more capacity would not help it. */
    if ((allowance->is_paused ||
            cluster_view_is_paused(admission->options.view, allowance->group)) &&
        !BUG(admission->options.env, paused_group_served)) {
        op->refusal =
            (struct quota_refusal){ .kind = QUOTA_GROUP_RECEIVE, .retry_ms = BACKOFF_PAUSED };
        return false;
    }
    if (tenant == NULL)
        return true;
    uint32_t units = units_of(&tenant->capacity, type, body_bytes);
    if (!admission_find_quotas(admission, tenant, cap, allowance->group_tps, quotas)) {
        op->refusal = (struct quota_refusal){ .kind = QUOTA_GROUP_RECEIVE, .retry_ms = WINDOW_MS };
        ceilings_hit(admission->options.ceilings, tenant->id, CEILING_BUSY,
            "receives wait, because too many of the instance's caps are in use at this node");
        return false;
    }
    if ((quotas[0] != NULL || quotas[1] != NULL) && !receive_pass(admission, op, quotas, units))
        return false;
    count(&admission_tenant_second(admission, tenant)->received, units);
    admission->options.metrics->received_units += units;
    return true;
}

/* An answer that has begun is only cut short, which is no ceiling. */
static bool receive_take_output(struct shard_op *op, uint8_t type, size_t body_bytes)
{
    struct shard_allowance *allowance = &op->allowance;
    const struct admission_options *options = &((struct admission *)allowance->context)->options;
    uint64_t size_bytes = body_bytes + MESSAGE_EXTRA_BYTES;

    if (!output_admits(options->output, allowance->instance, size_bytes)) {
        op->refusal = output_refusal();
        if (allowance->taken_bytes == 0)
            ceilings_hit(options->ceilings, allowance->instance, CEILING_OUTPUT, NULL);
        return false;
    }
    if (!receive_take(op, type, body_bytes))
        return false;
    allowance->taken_bytes += size_bytes;
    sharing_add(&options->output->bytes, allowance->instance, size_bytes);
    return true;
}

static void receive_on_done(struct shard_op *op)
{
    struct shard_allowance *allowance = &op->allowance;
    struct output *output = ((struct admission *)allowance->context)->options.output;

    sharing_remove(&output->bytes, allowance->instance, allowance->taken_bytes);
    allowance->taken_bytes = 0;
    op->done = allowance->done;
    op->done(op);
}

static const struct view_group *receive_group(struct admission *admission, struct shard_op *op)
{
    struct cluster_view *view = admission->options.view;

    if (op->kind == SHARD_OP_RECEIVE)
        return cluster_view_group_by_id(view, ((struct shard_receive *)op)->group);
    if (op->kind == SHARD_OP_PULL && shard_pull_has_group((struct shard_pull *)op))
        return cluster_view_group_by_id(view, ((struct shard_pull *)op)->group);
    return NULL;
}

void admission_receive(struct admission *admission, struct shard_id id, struct shard_op *op)
{
    const struct view_group *group = receive_group(admission, op);

    op->allowance = (struct shard_allowance){ .take = receive_take_output,
        .context = admission,
        .done = op->done,
        .instance = group != NULL ? group->instance : admission_instance_of(admission, id),
        .group = group != NULL ? group->id : (struct group_id){ 0 },
        .group_tps = group != NULL ? group->max_receive_tps : 0,
        .is_paused = group != NULL && group->is_paused };
    op->done = receive_on_done;
}

bool admission_found(struct admission *admission, struct instance_id instance,
    const struct record_message *message, struct quota_refusal *refusal)
{
    struct shard_op op = { .allowance = { .context = admission, .instance = instance } };
    bool is_taken = receive_take(&op, message->message_type, message->body.size_bytes);

    *refusal = op.refusal;
    return is_taken;
}
