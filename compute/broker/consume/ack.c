/* See ack.h. Result codes matter here: clients retry every second after any error except
 * INVALID_RECEIPT_HANDLE. */
#include "compute/broker/consume/ack.h"

#include "compute/broker/consume/receive.h"
#include "compute/broker/validate.h"
#include "compute/membership.h"
#include "compute/shard/core/ops/retry.h"
#include "net/proto/lite.h"

static bool decode(
    const struct ack_batch *batch, const struct view_instance *instance, struct ack_entry *entry)
{
    return instance != NULL &&
           receipt_decode(&batch->request->broker->signer, entry->handle, instance->id,
               instance->receipt_keys, &entry->receipt) == STATUS_OK;
}

/* ---- the result ------------------------------------------------------------------------------ */

/* Returns true if the client will get INVALID_RECEIPT_HANDLE for this entry. */
static bool is_invalid(const struct ack_entry *entry)
{
    return entry->status == STATUS_EXPIRED || entry->status == STATUS_NOT_FOUND;
}

static bool retries_invalid(const struct ack_batch *batch)
{
    return sdk_has(&batch->request->sdk, batch->kind == SHARD_OP_ACK ? SDK_RETRIES_INVALID_ACK
                                         : batch->kind == SHARD_OP_INVISIBLE
                                             ? SDK_RETRIES_INVALID_NACK
                                             : SDK_RETRIES_INVALID_DEAD_LETTER);
}

/* A push consumer that would retry an invalid handle without end gets a success instead. So does a
 * client without a session, as after a restart of this node. If that is a simple consumer, its
 * message is redelivered all the same. */
static void apply_workarounds(struct ack_batch *batch)
{
    struct session *session = request_find_session(batch->request);
    bool hides_invalid =
        retries_invalid(batch) && (session == NULL || session->kind == SESSION_PUSH);
    uint32_t ended_count = 0;

    for (uint32_t i = 0; i < batch->entry_count; i++) {
        struct ack_entry *entry = &batch->entries[i];

        ended_count += entry->status == STATUS_OK || is_invalid(entry);
        if (hides_invalid && is_invalid(entry))
            entry->status = STATUS_OK;
    }
    if (session != NULL)
        receive_uncount(session, ended_count);
}

/* Clients retry a move to the dead letters until it succeeds, and the message group is blocked
 * meanwhile. So the move succeeds whenever nothing is left to do: the message was moved,
 * acknowledged or redelivered, or its topic or group was deleted. Only a forged or misdirected
 * handle fails. */
static void accept_obsolete(struct ack_batch *batch, struct ack_entry *entry)
{
    struct cluster_view *view = batch->request->broker->view;

    if (is_invalid(entry) && decode(batch, request_instance(batch->request), entry) &&
        (entry->batch != NULL || cluster_view_group_by_id(view, entry->receipt.group) == NULL ||
            cluster_view_topic_by_id(view, entry->receipt.topic) == NULL))
        entry->status = STATUS_OK;
}

static void close_one(struct ack_batch *batch)
{
    struct request *request = batch->request;

    ASSERT(batch->open_count > 0);
    if (--batch->open_count > 0 || !request_resume(request))
        return;
    /* Most clients need no workaround, and save the lookup of their session. */
    if (retries_invalid(batch) || sdk_has(&request->sdk, SDK_HAS_UNBOUNDED_CACHE))
        apply_workarounds(batch);
    for (uint32_t i = 0; batch->kind == SHARD_OP_DEAD && i < batch->entry_count; i++)
        accept_obsolete(batch, &batch->entries[i]);
    if (batch->kind == SHARD_OP_ACK)
        metrics_histogram_add(&request->broker->metrics->ack_ns,
            env_now_ns(request->broker->env) - request->begun_ns);
    batch->done(request);
}

enum status ack_new_handle(
    struct ack_batch *batch, struct ack_entry *entry, char out[RECEIPT_TEXT_BYTES])
{
    const struct view_instance *instance = request_instance(batch->request);

    ASSERT(batch->kind == SHARD_OP_INVISIBLE);
    TRY(entry->status);
    if (instance == NULL)
        return STATUS_UNAVAILABLE;
    entry->receipt.invisible_until_ms = entry->invisible.invisible_until_ms;
    receipt_encode(&batch->request->broker->signer, &entry->receipt, instance->receipt_keys, out);
    return STATUS_OK;
}

/* ---- one entry ------------------------------------------------------------------------------- */

static void settle(struct router_request *route, enum status status)
{
    struct ack_entry *entry = CONTAINER_OF(route, struct ack_entry, route);
    enum shard_op_kind kind = entry->batch->kind;
    struct compute_metrics *metrics = entry->batch->request->broker->metrics;
    /* For an ack, a permanent error is conclusive: a shard reports a repeated ack as a success. */
    bool is_conclusive =
        status == STATUS_OK || (kind == SHARD_OP_ACK && status_class(status) == STATUS_CLASS_FINAL);

    if (entry->batch->is_denied && status == STATUS_OK)
        status = STATUS_EXPIRED;
    entry->status = entry->is_uncertain && !is_conclusive ? STATUS_TIMEOUT : status;
    if (kind == SHARD_OP_INVISIBLE)
        metrics->invisible_count += status == STATUS_OK;
    else if (kind == SHARD_OP_DEAD)
        metrics->dead_count += status == STATUS_OK;
    else
        metrics->ack_count += status == STATUS_OK;
    close_one(entry->batch);
}

static void on_outcome(struct shard_op *head)
{
    struct ack_entry *entry = (struct ack_entry *)head->context;

    entry->is_uncertain |= status_class(head->status) == STATUS_CLASS_UNCERTAIN;
    if (!router_request_retry(&entry->route, head->status))
        settle(&entry->route, head->status);
}

/* A push consumer gives a failed message back with the delay that it has computed from its group's
 * retry policy. Some SDKs compute it wrongly. */
static uint64_t corrected_invisible_ms(const struct ack_entry *entry)
{
    const struct request *request = entry->batch->request;
    uint64_t wanted_ms = entry->batch->invisible_ms;
    const struct session *session = request_find_session(request);
    const struct view_group *group =
        cluster_view_group_by_id(request->broker->view, entry->receipt.group);

    if (session == NULL || session->kind != SESSION_PUSH || group == NULL ||
        entry->receipt.queue >= LITE_QUEUE_FIRST)
        return wanted_ms;
    if (sdk_has(&request->sdk, SDK_IGNORES_RETRY_POLICY))
        return retry_delay_ms(group->retry, group->retry_fixed_ms, entry->receipt.attempt);
    if (!sdk_has(&request->sdk, SDK_NEEDS_EXPONENTIAL_RETRY))
        return wanted_ms;
    return u64_max(wanted_ms,
        retry_delay_ms(group->retry == META_RETRY_LADDER ? META_RETRY_EXPONENTIAL : group->retry,
            group->retry_fixed_ms, entry->receipt.attempt));
}

/* The fields that identify a delivery in all three operations. */
#define DELIVERY(receipt)                                                                          \
    .group = (receipt).group, .topic = (receipt).topic, .queue = (receipt).queue,                  \
    .offset = (receipt).offset, .attempt = (receipt).attempt

static void attempt(struct router_request *route)
{
    struct ack_entry *entry = CONTAINER_OF(route, struct ack_entry, route);
    const struct ack_batch *batch = entry->batch;

    if (batch->is_denied) {
        entry->invisible = (struct shard_invisible){ DELIVERY(entry->receipt) };
    } else if (batch->kind == SHARD_OP_DEAD) { /* a dead letter stays in its message's shard */
        const struct view_shard *row =
            cluster_view_shard(batch->request->broker->view, route->shard);

        entry->dead = (struct shard_dead){ DELIVERY(entry->receipt),
            .retry = { .dead_queue = row == NULL ? 0 : row->row.number,
                .topic_name = batch->topic_name } };
    } else if (batch->kind == SHARD_OP_INVISIBLE) {
        entry->invisible = (struct shard_invisible){ DELIVERY(entry->receipt),
            .is_suspend = batch->is_suspend && entry->receipt.queue >= LITE_QUEUE_FIRST,
            .invisible_ms = corrected_invisible_ms(entry) };
    } else {
        entry->ack = (struct shard_ack){ DELIVERY(entry->receipt) };
    }
    entry->head.kind = batch->is_denied ? SHARD_OP_INVISIBLE : batch->kind;
    entry->head.given = entry->receipt.given;
    entry->head.done = on_outcome;
    entry->head.context = entry;
    router_request_submit(route, &entry->head, route->until_ns);
}

static const struct router_steps steps = {
    .attempt = attempt, .give_up = settle, .repeats_uncertain = true
};

/* ---- the batch ------------------------------------------------------------------------------- */

/* A consumer that still holds messages of a deleted topic must get INVALID_RECEIPT_HANDLE. After
 * TOPIC_NOT_FOUND it would retry them without end. */
static bool is_of_deleted_topic(struct ack_batch *batch, const struct view_instance *instance)
{
    for (uint32_t i = 0; i < batch->entry_count; i++) {
        struct ack_entry *entry = &batch->entries[i];

        if (decode(batch, instance, entry) &&
            cluster_view_topic_by_id(batch->request->broker->view, entry->receipt.topic) == NULL)
            return true;
    }
    return false;
}

/* Decodes the handles of as many entries from `first` on as can be checked together. */
static void decode_from(struct ack_batch *batch, const struct view_instance *instance,
    uint32_t first, struct receipt_check checks[RECEIPT_MANY_MAX])
{
    size_t count = (size_t)u64_min(batch->entry_count - first, RECEIPT_MANY_MAX);

    for (size_t i = 0; i < count; i++) {
        struct ack_entry *entry = &batch->entries[first + i];

        checks[i] = (struct receipt_check){ .text = entry->handle, .receipt = &entry->receipt };
    }
    receipt_decode_many(
        &batch->request->broker->signer, checks, count, instance->id, instance->receipt_keys);
}

static bool is_for(
    const struct receipt *receipt, const struct view_topic *topic, const struct view_group *group)
{
    return topic != NULL && group != NULL && receipt->topic.value == topic->id.value &&
           receipt->group.value == group->id.value;
}

/* Returns true if one of the first handles names a topic or group that this view lacks. If the view
 * is only behind, INVALID_RECEIPT_HANDLE would make a push consumer drop a delivery that another
 * node keeps renewing. */
static bool may_be_ahead(const struct ack_batch *batch, const struct receipt_check *checks,
    const struct view_topic *topic, const struct view_group *group)
{
    struct cluster_view *view = batch->request->broker->view;

    for (uint32_t i = 0; i < batch->entry_count && i < RECEIPT_MANY_MAX; i++) {
        const struct receipt *receipt = checks[i].receipt;

        if (checks[i].status == STATUS_OK && !is_for(receipt, topic, group) &&
            (cluster_view_topic_by_id(view, receipt->topic) == NULL ||
                cluster_view_group_by_id(view, receipt->group) == NULL))
            return true;
    }
    return false;
}

/* Starts the entries whose handles belong to the topic and group that the request names. */
static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct ack_batch *batch = (struct ack_batch *)request->state;
    struct broker *broker = request->broker;
    const struct view_instance *instance = request_instance(request);
    const struct view_group *group =
        cluster_view_group(broker->view, request->grant.instance, batch->group_name);
    bool is_known = instance != NULL && topic != NULL && group != NULL;
    struct receipt_check checks[RECEIPT_MANY_MAX];
    struct router_target target = { .place = ROUTER_NOWHERE };

    if (instance != NULL) {
        decode_from(batch, instance, 0, checks);
        if (may_be_ahead(batch, checks, topic, group) && request_confirm_strictly(request))
            return;
    }
    if (batch->kind == SHARD_OP_INVISIBLE && !batch->is_denied)
        membership_gave(broker->membership, batch->invisible_ms);
    if (topic == NULL && !batch->is_denied && !is_of_deleted_topic(batch, instance)) {
        request_refuse_missing(request, CODE_TOPIC_NOT_FOUND, "topic");
        return;
    }
    broker_mark_used(broker);
    batch->open_count = 1; /* keeps the batch open in this loop, where an entry can end at once */
    request_hold(request);
    for (uint32_t i = 0; i < batch->entry_count; i++) {
        struct ack_entry *entry = &batch->entries[i];
        const struct receipt *receipt = &entry->receipt;

        if (is_known && i > 0 && i % RECEIPT_MANY_MAX == 0)
            decode_from(batch, instance, i, checks);
        if (!is_known || checks[i % RECEIPT_MANY_MAX].status != STATUS_OK ||
            !is_for(receipt, topic, group)) {
            entry->status = STATUS_EXPIRED;
            continue;
        }
        if (receipt->shard.value != target.id.value) /* most batches have a single shard */
            target = router_find(broker->router, receipt->shard);
        entry->batch = batch;
        entry->route.steps = &steps;
        entry->route.shard = receipt->shard;
        entry->route.until_ns = request->until_ns;
        batch->open_count++;
        router_request_start(broker->router, &entry->route, &target);
    }
    close_one(batch);
}

/* A push consumer that has lost its right to a topic would retry FORBIDDEN without end. Meanwhile
 * its messages could be renewed for hours, and each retry can block a thread that its other topics
 * need. So its deliveries end unacknowledged, and their handles count as expired. */
static bool may_give_back(struct request *request)
{
    const struct session *session = request_find_session(request);

    return session != NULL && session->kind == SESSION_PUSH;
}

struct ack_batch *ack_create(struct request *request, enum shard_op_kind kind,
    struct bytes group_name, struct bytes topic_name, size_t entry_count)
{
    struct refusal refusal;

    ASSERT(kind == SHARD_OP_ACK || kind == SHARD_OP_INVISIBLE || kind == SHARD_OP_DEAD);
    if (!validate_group(group_name, &refusal) || !validate_topic(topic_name, &refusal)) {
        request_refuse(request, &refusal);
        return NULL;
    }
    bool is_denied = !request_is_allowed(request, ACCESS_SUB, ACCESS_TOPIC, topic_name);
    if (is_denied && !may_give_back(request) &&
        !request_may(request, ACCESS_SUB, ACCESS_TOPIC, topic_name))
        return NULL;
    if (!request_may(request, ACCESS_SUB, ACCESS_GROUP, group_name))
        return NULL;
    if (entry_count == 0 || entry_count > ACK_ENTRIES_MAX) {
        request_refuse_with(request, CODE_BAD_REQUEST,
            "%zu entries in one request: 1 to %u are allowed", entry_count, ACK_ENTRIES_MAX);
        return NULL;
    }
    struct ack_batch *batch = (struct ack_batch *)request_alloc(
        request, sizeof(*batch) + entry_count * sizeof(batch->entries[0]));
    if (batch == NULL)
        return NULL;
    batch->request = request;
    batch->kind = kind;
    batch->is_denied = is_denied;
    batch->group_name = group_name;
    batch->topic_name = topic_name;
    batch->entry_count = (uint32_t)entry_count;
    request->state = batch;
    return batch;
}

void ack_submit(struct ack_batch *batch, request_next done)
{
    batch->done = done;
    request_find_optional_topic(batch->request, batch->topic_name, on_topic);
}

void ack_cancel(struct request *request)
{
    struct ack_batch *batch = (struct ack_batch *)request->state;

    for (uint32_t i = 0; batch != NULL && i < batch->entry_count; i++) {
        if (router_request_cancel(&batch->entries[i].route) && --batch->open_count == 0)
            request_unhold(request);
    }
}
