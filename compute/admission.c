/* See admission.h. A send that is not admitted at once is a struct admission_send:
 *
 *   waiting at the quota that it does not fit --> at the shard
 *                                             \-> ended (its done comes in the next turn)
 *
 * A topic's cap comes first: what it refuses was not offered to the instance, and raises no
 * threshold. Nothing is charged before all quotas admit it. */
#include "compute/admission_private.h"

#include "base/assert.h"
#include "base/list.h"

#define STORE_MS 100u /* of its time are kept for a send that has waited */

struct admission_send {
    struct shard_send *op;
    struct shard_id shard;
    uint64_t until_ms; /* it may wait */
    uint32_t units;
    bool is_offered[2];            /* to the cap, to the instance */
    struct admission_quota *quota; /* where it waits */
    struct admission_send *prev, *next;
};

static void observe(const struct admission *admission, enum admission_event event,
    const struct admission_quota *quota, uint32_t units)
{
    if (admission->observer != NULL)
        admission->observer(
            admission->observer_context, event, quota->throttle.key, quota->throttle.limit, units);
}

static uint32_t units_of(const struct capacity *capacity, uint8_t type, size_t body_bytes)
{
    return capacity_units(capacity_unit_bytes(capacity), body_bytes) *
           capacity_weight(capacity, type);
}

static void count(uint32_t *sum, uint32_t units)
{
    *sum = (uint32_t)u64_min((uint64_t)*sum + units, UINT32_MAX);
}

static struct instance_id instance_of(struct admission *admission, struct shard_id id)
{
    const struct view_shard *row = cluster_view_shard(admission->node->view, id);

    return row == NULL ? (struct instance_id){ 0 } : row->row.instance;
}

/* The cap and the instance's quota, where there is one. False: there is no space to keep it. */
static bool find_quotas(struct admission *admission, struct admission_tenant *tenant,
    struct quota_key cap_key, uint32_t cap, struct admission_quota *out[2])
{
    bool is_send = cap_key.kind == QUOTA_TOPIC_SEND;
    uint32_t limit = is_send ? tenant->send_tps : tenant->receive_tps;
    struct admission_quota **own = is_send ? &tenant->send : &tenant->receive;

    if (limit != 0 && *own == NULL)
        *own = admission_report_quota(admission, tenant,
            (struct quota_key){
                is_send ? QUOTA_INSTANCE_SEND : QUOTA_INSTANCE_RECEIVE, tenant->id.value },
            limit);
    out[0] = cap == 0 ? NULL : admission_report_quota(admission, tenant, cap_key, cap);
    out[1] = limit == 0 ? NULL : *own;
    return (cap == 0 || out[0] != NULL) && (limit == 0 || out[1] != NULL);
}

static void charge(struct admission *admission, struct admission_quota *quotas[2], uint32_t units)
{
    for (unsigned i = 0; i < 2; i++) {
        if (quotas[i] == NULL)
            continue;
        throttle_take(&quotas[i]->throttle, units, admission_now_ms(admission));
        observe(admission, ADMISSION_ADMITTED, quotas[i], units);
    }
}

/* ---- sends ----------------------------------------------------------------------------------- */

static enum status send_refuse(
    struct admission *admission, const struct admission_send *send, struct admission_quota *quota)
{
    struct quota_second *second = admission_report_second(admission, quota->tenant);

    send->op->head.refusal =
        throttle_refusal(&quota->throttle, send->units, admission_now_ms(admission));
    count(&second->throttled_sent, send->units);
    if (quota == quota->tenant->send)
        count(&second->over_sent, send->units);
    admission->node->metrics.throttled_sent_units += send->units;
    observe(admission, ADMISSION_REFUSED, quota, send->units);
    return STATUS_THROTTLED;
}

static bool may_wait(const struct admission *admission, const struct admission_send *send,
    struct admission_quota *quota)
{
    uint64_t now_ms = admission_now_ms(admission);
    uint64_t ahead = quota->waiting == send ? 0 : quota->throttle.waiting;

    if (now_ms >= send->until_ms || BUG(admission->env, refused_unasked))
        return false;
    return throttle_may_wait(&quota->throttle, ahead, send->units, now_ms);
}

/* OK: it is charged. AGAIN: it has to wait at *blocker. */
static enum status send_judge(
    struct admission *admission, struct admission_send *send, struct admission_quota **blocker)
{
    const struct shard_send *op = send->op;
    const struct view_topic *topic = cluster_view_topic_by_id(admission->node->view, op->topic);
    struct admission_tenant *tenant = admission_report_tenant(
        admission, topic != NULL ? topic->instance : instance_of(admission, send->shard));
    uint64_t now_ms = admission_now_ms(admission);
    struct admission_quota *quotas[2];

    if (tenant == NULL)
        return STATUS_OK;
    if (!find_quotas(admission, tenant, (struct quota_key){ QUOTA_TOPIC_SEND, op->topic.value },
            topic == NULL ? 0 : topic->max_send_tps, quotas))
        return STATUS_OVERLOAD;
    for (uint32_t i = 0; send->quota == NULL && i < op->message_count; i++)
        count(&send->units, units_of(&tenant->capacity, op->messages[i].message_type,
                                op->messages[i].body.size_bytes));
    for (unsigned i = 0; i < 2; i++) {
        struct admission_quota *quota = *blocker = quotas[i];

        if (quota == NULL)
            continue;
        if (!send->is_offered[i]) {
            throttle_offer(&quota->throttle, send->units, now_ms);
            observe(admission, ADMISSION_OFFERED, quota, send->units);
        }
        send->is_offered[i] = true;
        if ((quota->waiting == NULL || quota->waiting == send) &&
            throttle_fits(&quota->throttle, send->units, now_ms))
            continue;
        return may_wait(admission, send, quota) ? STATUS_AGAIN
                                                : send_refuse(admission, send, quota);
    }
    charge(admission, quotas, send->units);
    count(&admission_report_second(admission, tenant)->sent, send->units);
    admission->node->metrics.sent_units += send->units;
    return STATUS_OK;
}

static void on_ending(struct env_req *req)
{
    struct admission *admission = CONTAINER_OF(req, struct admission, ending);
    struct admission_send *send, *next, *ended = admission->ended;
    struct mem *mem = admission->env->mem;

    admission->is_ending = false;
    admission->ended = NULL;
    DL_FOREACH_SAFE(ended, send, next)
    {
        struct shard_op *op = &send->op->head;

        mem_free(mem, send);
        op->done(op);
    }
}

static void send_end(struct admission *admission, struct admission_send *send, enum status status)
{
    send->op->head.status = status;
    DL_APPEND(admission->ended, send);
    if (!admission->is_ending)
        env_defer(admission->env, &admission->ending, on_ending);
    admission->is_ending = true;
}

static void on_waiting_timer(struct env_timer *timer)
{
    admission_release(CONTAINER_OF(timer, struct admission, waiting_timer));
}

static void send_wait(
    struct admission *admission, struct admission_send *send, struct admission_quota *quota)
{
    send->quota = quota;
    send->op->head.waiting = send;
    quota->throttle.waiting += send->units;
    DL_APPEND(quota->waiting, send);
    quota->throttle.first = quota->waiting->units;
    if (admission->waiting_count++ == 0)
        env_timer_after_ms(
            admission->env, &admission->waiting_timer, WINDOW_SLOT_MS, on_waiting_timer);
    if (!throttle_is_over(&quota->throttle, admission_now_ms(admission)))
        admission_report_soon(admission);
}

static void send_unwait(struct admission *admission, struct admission_send *send)
{
    struct admission_quota *quota = send->quota;

    send->op->head.waiting = NULL;
    quota->throttle.waiting -= send->units;
    DL_DELETE(quota->waiting, send);
    quota->throttle.first = quota->waiting == NULL ? 0 : quota->waiting->units;
    admission->waiting_count--;
}

/* A client that times out sends again at once, and may so store its message twice. It has to hear
 * the refusal instead, or there has to be time left to store. */
static uint64_t send_until_ms(const struct admission *admission, uint64_t deadline_ns)
{
    uint64_t until_ms = admission_now_ms(admission) + ADMISSION_HOLD_MS;

    return deadline_ns == 0
               ? until_ms
               : u64_min(until_ms, u64_max(deadline_ns / 1000000u, STORE_MS) - STORE_MS);
}

bool admission_send(
    struct admission *admission, struct shard_id id, struct shard_send *op, uint64_t deadline_ns)
{
    struct admission_send first = {
        .op = op, .shard = id, .until_ms = send_until_ms(admission, deadline_ns)
    };
    struct admission_quota *blocker = NULL;
    enum status status =
        admission->is_stopped ? STATUS_NOT_OWNER : send_judge(admission, &first, &blocker);

    op->head.waiting = NULL;
    if (status == STATUS_OK)
        return true;
    struct admission_send *send =
        (struct admission_send *)mem_alloc(admission->env->mem, sizeof(*send));
    *send = first;
    admission->node->metrics.send_held_count += status == STATUS_AGAIN;
    if (status == STATUS_AGAIN)
        send_wait(admission, send, blocker);
    else
        send_end(admission, send, status);
    return false;
}

/* The first one that waits at its quota. False: it still does. */
static bool send_release(struct admission *admission, struct admission_send *send)
{
    struct shard *shard = compute_node_shard(admission->node, send->shard);
    struct shard_send *op = send->op;
    struct admission_quota *blocker = NULL;
    enum status status = shard == NULL || admission->is_stopped
                             ? STATUS_NOT_OWNER
                             : send_judge(admission, send, &blocker);

    if (status == STATUS_AGAIN && blocker == send->quota)
        return false;
    send_unwait(admission, send);
    if (status == STATUS_AGAIN) {
        send_wait(admission, send, blocker);
    } else if (status != STATUS_OK) {
        send_end(admission, send, status);
    } else {
        mem_free(admission->env->mem, send);
        shard_send_submit(shard, op);
    }
    return true;
}

void admission_release(struct admission *admission)
{
    for (struct admission_quota *quota = admission->quotas;
         quota != NULL && admission->waiting_count > 0;
         quota = (struct admission_quota *)quota->hh.next) {
        while (quota->waiting != NULL && send_release(admission, quota->waiting))
            continue;
    }
    if (admission->waiting_count > 0)
        env_timer_after_ms(
            admission->env, &admission->waiting_timer, WINDOW_SLOT_MS, on_waiting_timer);
    else
        env_timer_stop(admission->env, &admission->waiting_timer);
}

void admission_cancel(struct admission *admission, struct shard_op *op)
{
    struct admission_send *send = op->waiting;

    if (send == NULL)
        return;
    send_unwait(admission, send);
    send_end(admission, send, STATUS_CANCELLED);
}

/* ---- receives -------------------------------------------------------------------------------- */

/* While a larger share is on its way nothing counts as throttled: it is a delay of milliseconds. */
static void receive_block(
    struct admission *admission, struct shard_op *op, struct admission_quota *quota, uint32_t units)
{
    uint64_t now_ms = admission_now_ms(admission);

    bool is_full = throttle_block(&quota->throttle, units, now_ms);
    op->refusal = throttle_refusal(&quota->throttle, units, now_ms);
    if (!is_full)
        return;
    if (!throttle_is_over(&quota->throttle, now_ms)) {
        admission_report_soon(admission);
        return;
    }
    if (!throttle_count_once(&quota->throttle))
        return;
    struct quota_second *second = admission_report_second(admission, quota->tenant);
    count(&second->throttled_received, units);
    if (quota == quota->tenant->receive)
        count(&second->over_received, units);
    admission->node->metrics.throttled_received_units += units;
    observe(admission, ADMISSION_REFUSED, quota, units);
}

static bool receive_take(struct shard_op *op, uint8_t type, size_t body_bytes)
{
    const struct shard_allowance *allowance = &op->allowance;
    struct admission *admission = (struct admission *)allowance->context;
    struct admission_tenant *tenant = admission_report_tenant(admission, allowance->instance);
    const struct quota_key cap = { QUOTA_GROUP_RECEIVE, allowance->group.value };
    struct admission_quota *quotas[2];

    if (tenant == NULL)
        return true;
    uint32_t units = units_of(&tenant->capacity, type, body_bytes);
    if (!find_quotas(admission, tenant, cap, allowance->group_tps, quotas)) {
        op->refusal = (struct quota_refusal){ .kind = QUOTA_GROUP_RECEIVE, .retry_ms = WINDOW_MS };
        return false;
    }
    for (unsigned i = 0; i < 2; i++) {
        if (quotas[i] != NULL &&
            !throttle_fits(&quotas[i]->throttle, units, admission_now_ms(admission))) {
            receive_block(admission, op, quotas[i], units);
            return false;
        }
    }
    charge(admission, quotas, units);
    count(&admission_report_second(admission, tenant)->received, units);
    admission->node->metrics.received_units += units;
    return true;
}

void admission_receive(struct admission *admission, struct shard_id id, struct shard_op *op)
{
    const struct view_group *group =
        op->kind != SHARD_OP_RECEIVE
            ? NULL
            : cluster_view_group_by_id(admission->node->view, ((struct shard_receive *)op)->group);

    op->allowance = (struct shard_allowance){ .take = receive_take,
        .context = admission,
        .instance = group != NULL ? group->instance : instance_of(admission, id),
        .group = group != NULL ? group->id : (struct group_id){ 0 },
        .group_tps = group != NULL ? group->max_receive_tps : 0 };
}

/* ---- life ------------------------------------------------------------------------------------ */

struct admission *admission_create(struct compute_node *node)
{
    struct admission *admission = (struct admission *)mem_alloc(node->env->mem, sizeof(*admission));

    admission->node = node;
    admission->env = node->env;
    return admission;
}

void admission_on_instance(struct admission *admission, const struct view_instance *instance)
{
    struct admission_tenant *tenant;

    HASH_FIND(hh, admission->tenants, &instance->id, sizeof(instance->id), tenant);
    if (tenant == NULL)
        return;
    admission_report_capacity(tenant, &instance->capacity);
    if (tenant->quota_count > 0)
        admission_report_soon(admission);
}

void admission_observe(struct admission *admission, admission_observer observer, void *context)
{
    admission->observer = observer;
    admission->observer_context = context;
}

void admission_stop(struct admission *admission)
{
    admission->is_stopped = true;
    admission_release(admission);
}

void admission_destroy(struct admission *admission)
{
    ASSERT(admission->waiting_count == 0);
    ASSERT(!admission->is_ending);
    admission_report_deinit(admission);
    mem_free(admission->env->mem, admission);
}

void admission_close(struct admission *admission, void (*closed)(void *context), void *context)
{
    admission_report_close(admission, closed, context);
}
