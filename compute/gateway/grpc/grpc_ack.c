/* AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue: receipts are checked
 * here (ours, of this instance, of the group and topic that the request names), the owner decides
 * the rest, wherever it is. A receipt whose shard does not serve at this moment is held; one whose
 * answer was lost on the way is asked again: acknowledging twice is acknowledging once. Codes
 * matter: clients repeat each second whatever is not INVALID_RECEIPT_HANDLE. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/membership.h"
#include "compute/shard/core/ops/retry.h"
#include "net/proto/lite.h"

#define ACK_ENTRIES_MAX 256

/* One receipt on its way through its shard. */
struct ack_entry {
    struct grpc_op *op;
    const char *handle; /* borrowed from the request */
    struct receipt receipt;
    struct router_request route;
    bool was_lost; /* the answer of an attempt did not come: it may have taken effect */
    union {
        struct shard_op head;
        struct shard_ack ack;
        struct shard_invisible invisible;
        struct shard_dead dead;
    };
    enum status status; /* out */
};

struct ack_state {
    enum shard_op_kind kind; /* ACK, INVISIBLE or DEAD */
    struct bytes group_name, topic_name;
    uint64_t invisible_ms;
    bool is_suspend;
    void (*answer)(struct grpc_op *op);
    uint32_t open_count; /* entries that are on their way; the op is held once for all */
    uint32_t entry_count;
    struct ack_entry entries[];
};

/* ---- one receipt ----------------------------------------------------------------------------- */

/* Clients give up a receipt that ends so. */
static bool ack_is_invalid(const struct ack_entry *entry)
{
    struct refusal refusal;

    if (entry->status == STATUS_OK)
        return false;
    grpc_answer_from(entry->status, ANSWER_RECEIPT, &refusal);
    return refusal.code == CODE_INVALID_RECEIPT_HANDLE;
}

static void ack_refuse(struct grpc_op *op, enum status status)
{
    struct refusal refusal;

    grpc_answer_from(status, ANSWER_RECEIPT, &refusal);
    grpc_op_refuse(op, &refusal);
}

/* Whether the last attempt's outcome speaks for an earlier one whose answer was lost. Of an
 * acknowledgement a refusal for good does: one that took effect is said to be done. */
static bool ack_is_certain(const struct ack_state *state, enum status status)
{
    return status == STATUS_OK ||
           (state->kind == SHARD_OP_ACK && status_class(status) == STATUS_CLASS_FINAL);
}

/* A push consumer drops a message whose receipt is not valid any more, as after an OK. These ask
 * for ever instead, and are told OK: Python's before 5.1.2, and Go's when it gives a message back,
 * whose caches fill with such messages; and Rust's, whose other receipts wait behind it. */
static bool knows_invalid(const struct grpc_op *op, const struct ack_state *state)
{
    if (op->language == CLIENT_PYTHON)
        return state->kind == SHARD_OP_DEAD;
    return op->language == CLIENT_GO ? state->kind != SHARD_OP_INVISIBLE
                                     : op->language != CLIENT_RUST;
}

static void ack_finish(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;
    struct session *session = NULL; /* of clients that need it: a look-up for each is dear */
    uint32_t settled_count = 0;

    if (op->language == CLIENT_DOTNET || !knows_invalid(op, state))
        session = grpc_op_find_session(op);
    /* After a restart of this node nobody is known for seconds. A simple consumer that hears OK
     * then gets its message again all the same; a push consumer may never recover from a refusal.
     */
    bool is_told_ok =
        !knows_invalid(op, state) && (session == NULL || session->kind == SESSION_PUSH);
    for (uint32_t i = 0; i < state->entry_count && (session != NULL || is_told_ok); i++) {
        struct ack_entry *entry = &state->entries[i];
        bool is_invalid = ack_is_invalid(entry);

        settled_count += entry->status == STATUS_OK || is_invalid;
        if (is_invalid && is_told_ok)
            entry->status = STATUS_OK;
    }
    if (session != NULL)
        grpc_given_uncount(session, settled_count);
    state->answer(op);
}

/* The last one answers. */
static void ack_close_one(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;

    ASSERT(state->open_count > 0);
    if (--state->open_count == 0 && grpc_op_resume(op))
        ack_finish(op);
}

/* The entry's outcome is known. */
static void ack_settle(struct router_request *route, enum status status)
{
    struct ack_entry *entry = CONTAINER_OF(route, struct ack_entry, route);
    const struct ack_state *state = (const struct ack_state *)entry->op->state;
    struct compute_metrics *metrics = &entry->op->node->metrics;

    if (entry->was_lost && !ack_is_certain(state, status))
        status = STATUS_TIMEOUT;
    entry->status = status;
    if (state->kind == SHARD_OP_INVISIBLE)
        metrics->invisible_count += status == STATUS_OK;
    else if (state->kind == SHARD_OP_DEAD)
        metrics->dead_count += status == STATUS_OK;
    else
        metrics->ack_count += status == STATUS_OK;
    ack_close_one(entry->op);
}

static void ack_on_outcome(struct shard_op *head)
{
    struct ack_entry *entry = (struct ack_entry *)head->context;

    entry->was_lost |= status_class(head->status) == STATUS_CLASS_UNCERTAIN;
    if (!router_request_retry(&entry->route, head->status))
        ack_settle(&entry->route, head->status);
}

/* What a push consumer gives back after a failure, with the time that it made of the group's retry.
 * Node.js takes seconds for milliseconds: no sooner than the group says. C++ reads a value that it
 * never sets, Python knows lists of whole seconds only: it is as the group says. */
static uint64_t ack_invisible_ms(const struct ack_entry *entry)
{
    const struct grpc_op *op = entry->op;
    uint64_t wanted_ms = ((const struct ack_state *)op->state)->invisible_ms;
    const struct session *session = grpc_op_find_session(op);
    const struct view_group *group = cluster_view_group_by_id(op->node->view, entry->receipt.group);

    if (session == NULL || session->kind != SESSION_PUSH || group == NULL ||
        entry->receipt.queue >= LITE_QUEUE_FIRST)
        return wanted_ms;
    if (op->language == CLIENT_CPP || op->language == CLIENT_PYTHON)
        return retry_delay_ms(group->retry, group->retry_fixed_ms, entry->receipt.attempt);
    if (op->language != CLIENT_NODE_JS)
        return wanted_ms;
    return u64_max(wanted_ms, retry_delay_ms(group->retry == META_RETRY_LADDER
                                                 ? META_RETRY_EXPONENTIAL /* what it was told */
                                                 : group->retry,
                                  group->retry_fixed_ms, entry->receipt.attempt));
}

/* What names a delivery, in the operations of all three kinds. */
#define DELIVERY(receipt)                                                                          \
    .group = (receipt).group, .topic = (receipt).topic, .queue = (receipt).queue,                  \
    .offset = (receipt).offset, .attempt = (receipt).attempt

static void ack_attempt(struct router_request *route)
{
    struct ack_entry *entry = CONTAINER_OF(route, struct ack_entry, route);
    const struct ack_state *state = (const struct ack_state *)entry->op->state;

    if (state->kind == SHARD_OP_DEAD) { /* to its group's dead letters in the shard that has it */
        const struct view_shard *row = cluster_view_shard(entry->op->node->view, route->shard);

        entry->dead = (struct shard_dead){ DELIVERY(entry->receipt),
            .retry = { .dead_queue = row == NULL ? 0 : row->row.number,
                .topic_name = state->topic_name } };
    } else if (state->kind == SHARD_OP_INVISIBLE) {
        entry->invisible = (struct shard_invisible){ DELIVERY(entry->receipt),
            .is_suspend = state->is_suspend && entry->receipt.queue >= LITE_QUEUE_FIRST,
            .invisible_ms = ack_invisible_ms(entry) };
    } else {
        entry->ack = (struct shard_ack){ DELIVERY(entry->receipt) };
    }
    entry->head.kind = state->kind;
    entry->head.given = entry->receipt.given;
    entry->head.done = ack_on_outcome;
    entry->head.context = entry;
    router_request_submit(route, &entry->head, route->until_ns);
}

static const struct router_steps ack_steps = {
    .attempt = ack_attempt, .give_up = ack_settle, .repeats_uncertain = true
};

/* ---- the receipts of a request --------------------------------------------------------------- */

static bool ack_decode(
    struct grpc_op *op, const struct view_instance *instance, struct ack_entry *entry)
{
    return instance != NULL &&
           receipt_decode(&op->gateway->signer, bytes_from_text(entry->handle), instance->id,
               instance->receipt_keys, &entry->receipt) == STATUS_OK;
}

/* The topic was deleted: whoever still has messages of it repeats each receipt every second until
 * it hears that they are not valid any more. */
static bool ack_had_topic(struct grpc_op *op, const struct view_instance *instance)
{
    struct ack_state *state = (struct ack_state *)op->state;

    for (uint32_t i = 0; i < state->entry_count; i++) {
        if (ack_decode(op, instance, &state->entries[i]) &&
            cluster_view_topic_by_id(op->node->view, state->entries[i].receipt.topic) == NULL)
            return true;
    }
    return false;
}

/* Starts all entries whose receipt is ours, and of the topic and group that the request names.
 * `topic`: NULL if there is none. */
static void ack_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct ack_state *state = (struct ack_state *)op->state;
    struct compute_node *node = op->node;
    const struct view_instance *instance = cluster_view_instance(node->view, op->grant.instance);
    const struct view_group *group =
        cluster_view_group(node->view, op->grant.instance, state->group_name);
    bool is_allowed = topic != NULL && group != NULL &&
                      access_authorize(&op->grant, ACCESS_SESSION, topic, group) == STATUS_OK;
    struct router_target target = { .place = ROUTER_NOWHERE };

    if (state->kind == SHARD_OP_INVISIBLE)
        membership_gave(node->membership, state->invisible_ms);
    if (topic == NULL && !ack_had_topic(op, instance)) {
        grpc_op_refuse_topic(op);
        return;
    }
    node->used_ns = env_turn_ns(node->env);
    state->open_count = 1; /* this loop: an entry may be given up at once */
    grpc_op_hold(op);
    for (uint32_t i = 0; i < state->entry_count; i++) {
        struct ack_entry *entry = &state->entries[i];
        const struct receipt *receipt = &entry->receipt;

        if (!is_allowed || !ack_decode(op, instance, entry) ||
            receipt->topic.value != topic->id.value || receipt->group.value != group->id.value) {
            entry->status = STATUS_EXPIRED;
            continue;
        }
        if (receipt->shard.value != target.id.value) /* those of one receive have one shard */
            target = router_find(node, receipt->shard);
        entry->op = op;
        entry->route.steps = &ack_steps;
        entry->route.shard = receipt->shard;
        entry->route.until_ns = op->until_ns;
        state->open_count++;
        router_request_start(node, &entry->route, &target);
    }
    ack_close_one(op);
}

/* NULL: refused. The caller puts the handles in, and looks up the topic. */
static struct ack_state *ack_begin(struct grpc_op *op, enum shard_op_kind kind,
    const PB(Resource) * group, const PB(Resource) * topic, size_t entry_count)
{
    struct refusal refusal;

    if (!grpc_check_group(group, &refusal) || !grpc_check_topic(topic, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return NULL;
    }
    if (entry_count == 0 || entry_count > ACK_ENTRIES_MAX) {
        grpc_op_refuse_with(op, CODE_BAD_REQUEST, "%zu entries in one request: 1 to %u are taken",
            entry_count, ACK_ENTRIES_MAX);
        return NULL;
    }
    struct ack_state *state = (struct ack_state *)grpc_op_alloc(
        op, sizeof(*state) + entry_count * sizeof(state->entries[0]));
    if (state == NULL)
        return NULL;
    state->kind = kind;
    state->group_name = bytes_from_text(group->name);
    state->topic_name = bytes_from_text(topic->name);
    state->entry_count = (uint32_t)entry_count;
    op->state = state;
    return state;
}

/* The call is over: what is only held is given up, what a shard has goes its way. */
static void ack_cancel(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;

    for (uint32_t i = 0; state != NULL && i < state->entry_count; i++) {
        if (router_request_cancel(&state->entries[i].route) && --state->open_count == 0)
            grpc_op_unhold(op);
    }
}

/* ---- AckMessage ------------------------------------------------------------------------------ */

static void ack_answer(struct grpc_op *op)
{
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;
    const struct ack_state *state = (const struct ack_state *)op->state;
    size_t count = state->entry_count;
    PB(AckMessageResponse) answer = PB_INIT(ACK_MESSAGE_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    PB(Status)
    mixed =
        grpc_op_status(CODE_MULTIPLE_RESULTS, "each entry has its own result (MULTIPLE_RESULTS)");
    PB(Status) *codes = (PB(Status) *)grpc_op_alloc(op, count * sizeof(*codes));
    PB(AckMessageResultEntry) *entries =
        (PB(AckMessageResultEntry) *)grpc_op_alloc(op, count * sizeof(*entries));
    PB(AckMessageResultEntry) **list =
        (PB(AckMessageResultEntry) **)grpc_op_alloc(op, count * sizeof(*list));

    metrics_histogram_add(&op->node->metrics.ack_ns, env_now_ns(op->gateway->env) - op->begun_ns);
    if (codes == NULL || entries == NULL || list == NULL)
        return;
    answer.status = &codes[0];
    for (size_t i = 0; i < count; i++) {
        const struct ack_entry *entry = &state->entries[i];

        codes[i] = ok;
        if (entry->status != STATUS_OK) {
            struct refusal *refusal = (struct refusal *)grpc_op_alloc(op, sizeof(*refusal));

            if (refusal == NULL)
                return;
            grpc_answer_from(entry->status, ANSWER_RECEIPT, refusal);
            codes[i] = grpc_op_status(refusal->code, refusal->text);
        }
        if (codes[i].code != codes[0].code)
            answer.status = &mixed;
        entries[i] = (PB(AckMessageResultEntry))PB_INIT(ACK_MESSAGE_RESULT_ENTRY);
        entries[i].message_id = request->entries[i]->message_id;
        entries[i].receipt_handle = request->entries[i]->receipt_handle;
        entries[i].status = &codes[i];
        list[i] = &entries[i];
    }
    answer.n_entries = count;
    answer.entries = list;
    grpc_op_answer(op, &answer.base);
}

static void ack_run(struct grpc_op *op)
{
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;
    struct ack_state *state =
        ack_begin(op, SHARD_OP_ACK, request->group, request->topic, request->n_entries);

    if (state == NULL)
        return;
    for (size_t i = 0; i < request->n_entries; i++)
        state->entries[i].handle = request->entries[i]->receipt_handle;
    state->answer = ack_answer;
    grpc_op_topic(op, state->topic_name, ack_on_topic);
}

const struct grpc_op_rpc grpc_ack_rpc = { .request = PB_DESCRIPTOR(ack_message_request),
    .run = ack_run,
    .cancel = ack_cancel,
    .is_preferred = true,
    .takes_no_topic = true };

/* ---- ChangeInvisibleDuration ----------------------------------------------------------------- */

static void invisible_answer(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;
    struct ack_entry *entry = &state->entries[0];
    const struct view_instance *instance = grpc_op_instance(op);
    PB(ChangeInvisibleDurationResponse) answer = PB_INIT(CHANGE_INVISIBLE_DURATION_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    char handle[RECEIPT_TEXT_BYTES];

    if (entry->status != STATUS_OK || instance == NULL) {
        ack_refuse(op, entry->status == STATUS_OK ? STATUS_UNAVAILABLE : entry->status);
        return;
    }
    entry->receipt.invisible_until_ms = entry->invisible.invisible_until_ms;
    receipt_encode(&op->gateway->signer, &entry->receipt, instance->receipt_keys, handle);
    answer.status = &ok;
    answer.receipt_handle = handle;
    grpc_op_answer(op, &answer.base);
}

static void invisible_run(struct grpc_op *op)
{
    const PB(ChangeInvisibleDurationRequest) *request =
        (const PB(ChangeInvisibleDurationRequest) *)op->request;
    struct ack_state *state = ack_begin(op, SHARD_OP_INVISIBLE, request->group, request->topic, 1);
    struct refusal refusal;

    if (state == NULL)
        return;
    if (request->invisible_duration != NULL && /* absent is 0, as everywhere in this protocol */
        !grpc_check_invisible(request->invisible_duration, 0, &state->invisible_ms, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    state->entries[0].handle = request->receipt_handle;
    state->is_suspend = request->has_suspend_case != 0 && request->suspend;
    state->answer = invisible_answer;
    grpc_op_topic(op, state->topic_name, ack_on_topic);
}

const struct grpc_op_rpc grpc_ack_invisible_rpc = { .request = PB_DESCRIPTOR(
                                                        change_invisible_duration_request),
    .run = invisible_run,
    .cancel = ack_cancel,
    .is_preferred = true,
    .takes_no_topic = true };

/* ---- ForwardMessageToDeadLetterQueue --------------------------------------------------------- */

/* Clients repeat this call until they hear OK, and the message group stands still meanwhile. So it
 * is OK whenever nothing is left to do: the message was moved before, is done, is another's by now,
 * or has gone with its topic or group. Only a receipt that never was one is refused. */
static void dead_answer(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;
    struct ack_entry *entry = &state->entries[0];
    struct cluster_view *view = op->node->view;
    bool is_over =
        ack_is_invalid(entry) && ack_decode(op, grpc_op_instance(op), entry) &&
        (entry->op != NULL || cluster_view_group_by_id(view, entry->receipt.group) == NULL ||
            cluster_view_topic_by_id(view, entry->receipt.topic) == NULL);

    if (entry->status == STATUS_OK || is_over)
        grpc_op_answer_ok(op);
    else
        ack_refuse(op, entry->status);
}

static void dead_run(struct grpc_op *op)
{
    const PB(ForwardMessageToDeadLetterQueueRequest) *request =
        (const PB(ForwardMessageToDeadLetterQueueRequest) *)op->request;
    struct ack_state *state = ack_begin(op, SHARD_OP_DEAD, request->group, request->topic, 1);

    if (state == NULL)
        return;
    state->entries[0].handle = request->receipt_handle;
    state->answer = dead_answer;
    grpc_op_topic(op, state->topic_name, ack_on_topic);
}

const struct grpc_op_rpc grpc_ack_dead_rpc = { .request = PB_DESCRIPTOR(
                                                   forward_message_to_dead_letter_queue_request),
    .run = dead_run,
    .cancel = ack_cancel,
    .is_preferred = true,
    .takes_no_topic = true };
