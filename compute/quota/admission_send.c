/* Admits, holds or refuses sends. A send that is not admitted at once is a struct admission_send:
 *
 *   waiting at the quota that it does not fit --> at the shard
 *                                             \-> ended (its done comes in the next turn)
 *
 * A topic's cap comes first. A send that the cap refuses was not offered to the instance, and
 * raises no threshold. Nothing is charged before all quotas admit the send. Sends wait for space in
 * the order of their arrival. Those that wait for a loan have their own list, and hold up no other
 * send. */
#include "base/list.h"
#include "compute/quota/admission_private.h"

#define STORE_MS 100u /* of its time are kept for a send that has waited */

struct admission_send {
    struct shard_send *op;
    struct shard_id shard;
    struct instance_id reply_of; /* it is a reply in this instance, and has no shard; 0: a send */
    uint64_t until_ms;           /* it may wait */
    bool is_hurried;             /* its deadline leaves too little time for a share to arrive */
    uint32_t units;
    bool is_offered[2], has_turn[2]; /* at the cap, at the instance */
    bool is_borrower;                /* it waits for a loan */
    struct admission_quota *quota;   /* where it waits */
    struct admission_send *prev, *next;
};

/* The quota at which a send has to wait. */
struct blocker {
    struct admission_quota *quota;
    bool is_loan;
};

/* `later`: the quota that it would have to pass next, or NULL. The time that the client is told
 * holds for both. */
static enum status send_refuse(struct admission *admission, const struct admission_send *send,
    const struct throttle_request *request, struct admission_quota *quota,
    struct admission_quota *later)
{
    struct quota_second *second = admission_tenant_second(admission, quota->tenant);
    struct quota_refusal *refusal = &send->op->head.refusal;
    uint64_t now_ms = admission_now_ms(admission);

    /* The send has spent its time elsewhere, for example in a failover. That is no proof of too
     * much traffic, so the client must not back off and the threshold must not rise. */
    if (send->is_hurried && !throttle_is_over(&quota->throttle, now_ms) &&
        !(send->units > quota->throttle.limit && throttle_is_lent(&quota->throttle, now_ms))) {
        admission_report_soon(admission);
        return STATUS_UNAVAILABLE;
    }
    *refusal = throttle_refuse(&quota->throttle, request, now_ms);
    if (later != NULL)
        refusal->retry_ms =
            u32_max(refusal->retry_ms, throttle_retry_ms(&later->throttle, request, now_ms));
    count(&second->throttled_sent, send->units);
    if (quota == quota->tenant->send)
        count(&second->over_sent, send->units);
    admission->options.metrics->throttled_sent_units += send->units;
    observe(admission, ADMISSION_REFUSED, quota, send->units);
    return STATUS_THROTTLED;
}

static struct throttle_request send_request(const struct admission_send *send)
{
    const struct shard_send *op = send->op;
    uint64_t shape = op->topic.value << 32;

    for (uint32_t i = 0; i < op->message_count; i++)
        shape += op->messages[i].body.size_bytes;
    return (struct throttle_request){ .units = send->units,
        .key = turns_key(op->messages[0].client, shape, send->units) };
}

/* As send_judge(), for a send with a quota or a cap. */
static enum status send_pass(struct admission *admission, struct admission_send *send,
    struct admission_quota *quotas[2], struct blocker *blocker)
{
    struct throttle_request request = send_request(send);
    uint64_t now_ms = admission_now_ms(admission);
    uint64_t until_ms = BUG(admission->env, refused_unasked) ? 0 : send->until_ms;
    enum throttle_verdict verdicts[2] = { THROTTLE_ADMIT, THROTTLE_ADMIT };

    for (unsigned i = 0; i < 2; i++) {
        struct admission_quota *quota = quotas[i];

        if (quota == NULL)
            continue;
        if (!send->is_offered[i]) {
            throttle_arrive(&quota->throttle, &request, now_ms);
            send->has_turn[i] = request.has_turn;
            observe(admission, ADMISSION_OFFERED, quota, send->units);
        }
        send->is_offered[i] = true;
        request.has_turn = send->has_turn[i];
        verdicts[i] = throttle_judge_send(&quota->throttle, &request,
            quota->waiting == NULL || quota->waiting == send, until_ms, now_ms);
        if (is_admitted(verdicts[i]))
            continue;
        if (verdicts[i] == THROTTLE_REFUSE)
            return send_refuse(admission, send, &request, quota, i == 0 ? quotas[1] : NULL);
        if (throttle_needs_permit(&quota->throttle, now_ms))
            admission_report_soon(admission);
        *blocker = (struct blocker){ quota, verdicts[i] == THROTTLE_WAIT_FOR_LOAN };
        return STATUS_AGAIN;
    }
    admission_charge(admission, quotas, verdicts, &request);
    return STATUS_OK;
}

/* Returns the instance of a send whose topic is not known. */
static struct instance_id payer(struct admission *admission, const struct admission_send *send)
{
    return send->reply_of.value != 0 ? send->reply_of
                                     : admission_instance_of(admission, send->shard);
}

/* OK: it is charged. AGAIN: it has to wait for *blocker. */
static enum status send_judge(
    struct admission *admission, struct admission_send *send, struct blocker *blocker)
{
    const struct shard_send *op = send->op;
    const struct view_topic *topic = cluster_view_topic_by_id(admission->options.view, op->topic);
    struct admission_tenant *tenant =
        admission_tenant_find(admission, topic != NULL ? topic->instance : payer(admission, send));
    struct admission_quota *quotas[2];

    if (tenant == NULL || topic_owner_group(op->topic).value != 0)
        return STATUS_OK; /* what a consumer sends back is free */
    if (!admission_find_quotas(admission, tenant,
            (struct quota_key){ QUOTA_TOPIC_SEND, op->topic.value },
            topic == NULL ? 0 : topic->max_send_tps, quotas))
        return STATUS_OVERLOAD;
    for (uint32_t i = 0; send->quota == NULL && i < op->message_count; i++)
        count(&send->units, units_of(&tenant->capacity, op->messages[i].message_type,
                                op->messages[i].body.size_bytes));
    if (quotas[0] != NULL || quotas[1] != NULL)
        TRY(send_pass(admission, send, quotas, blocker));
    count(&admission_tenant_second(admission, tenant)->sent, send->units);
    admission->options.metrics->sent_units += send->units;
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

/* Space becomes free when a slot of the window begins. A timer that drifted would skip some slots,
 * and the sends of two slots would then be admitted together in every later second. */
static void wake_at_next_slot(struct admission *admission)
{
    uint64_t at_ms = (admission_now_ms(admission) / WINDOW_SLOT_MS + 1) * WINDOW_SLOT_MS;

    env_timer_start(admission->env, &admission->waiting_timer, at_ms * 1000000u, on_waiting_timer);
}

static void note_first(struct admission_quota *quota)
{
    const struct admission_send *first = quota->waiting;

    quota->throttle.first = first == NULL ? 0 : first->units;
    quota->throttle.is_owed = first != NULL && first->has_turn[quota == quota->tenant->send];
}

static void send_wait(
    struct admission *admission, struct admission_send *send, struct blocker blocker)
{
    struct admission_quota *quota = blocker.quota;

    ASSERT(quota != NULL);
    send->quota = quota;
    send->is_borrower = blocker.is_loan;
    send->op->head.waiting = send;
    if (admission->waiting_count++ == 0)
        wake_at_next_slot(admission);
    if (send->is_borrower) {
        DL_APPEND(quota->borrowers, send);
        return;
    }
    quota->throttle.waiting += send->units;
    DL_APPEND(quota->waiting, send);
    note_first(quota);
    if (!throttle_is_over(&quota->throttle, admission_now_ms(admission)))
        admission_report_soon(admission);
}

static void send_unwait(struct admission *admission, struct admission_send *send)
{
    struct admission_quota *quota = send->quota;

    send->op->head.waiting = NULL;
    admission->waiting_count--;
    if (send->is_borrower) {
        DL_DELETE(quota->borrowers, send);
        return;
    }
    quota->throttle.waiting -= send->units;
    DL_DELETE(quota->waiting, send);
    note_first(quota);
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
    struct blocker blocker = { 0 };

    first.is_hurried = first.until_ms < admission_now_ms(admission) + THROTTLE_ALONE_MS;
    enum status status =
        admission->is_stopped ? STATUS_NOT_OWNER : send_judge(admission, &first, &blocker);

    op->head.waiting = NULL;
    if (status == STATUS_OK)
        return true;
    struct admission_send *send =
        (struct admission_send *)mem_alloc(admission->env->mem, sizeof(*send));
    *send = first;
    admission->options.metrics->send_held_count += status == STATUS_AGAIN;
    if (status == STATUS_AGAIN)
        send_wait(admission, send, blocker);
    else
        send_end(admission, send, status);
    return false;
}

void admission_reply(struct admission *admission, struct instance_id instance,
    struct shard_send *op, uint64_t deadline_ns)
{
    struct admission_send *send =
        (struct admission_send *)mem_alloc(admission->env->mem, sizeof(*send));
    struct blocker blocker = { 0 };

    send->op = op;
    send->reply_of = instance;
    send->until_ms = send_until_ms(admission, deadline_ns);
    enum status status =
        admission->is_stopped ? STATUS_NOT_OWNER : send_judge(admission, send, &blocker);
    if (status == STATUS_AGAIN)
        send_wait(admission, send, blocker);
    else
        send_end(admission, send, status);
}

/* One that waits for a loan, or the first that waits for space. False: it still does. */
static bool send_release(struct admission *admission, struct admission_send *send)
{
    struct shard *shard = ownership_serving(admission->options.ownership, send->shard);
    struct shard_send *op = send->op;
    struct blocker blocker = { 0 };
    bool is_reply = send->reply_of.value != 0;
    enum status status = (shard == NULL && !is_reply) || admission->is_stopped
                             ? STATUS_NOT_OWNER
                             : send_judge(admission, send, &blocker);

    if (status == STATUS_AGAIN && blocker.quota == send->quota &&
        blocker.is_loan == send->is_borrower)
        return false;
    send_unwait(admission, send);
    if (status == STATUS_AGAIN) {
        send_wait(admission, send, blocker);
    } else if (status != STATUS_OK || is_reply) {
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
        struct admission_send *send, *next;

        while (quota->waiting != NULL && send_release(admission, quota->waiting))
            continue;
        DL_FOREACH_SAFE(quota->borrowers, send, next)
        {
            (void)send_release(admission, send);
        }
    }
    if (admission->waiting_count > 0)
        wake_at_next_slot(admission);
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
