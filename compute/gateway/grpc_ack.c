/* AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue: receipts are checked
 * here (ours, of this instance, of the group and topic that the request names), the owner decides
 * the rest, wherever it is. A receipt whose shard does not serve at this moment is held; one whose
 * answer was lost on the way is asked again: acknowledging twice is acknowledging once. Codes
 * matter: clients repeat each second whatever is not INVALID_RECEIPT_HANDLE. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "compute/membership.h"
#include "compute/router/router.h"
#include "compute/shard/core/retry.h"

#define ACK_ENTRIES_MAX  256
#define ACK_ATTEMPTS_MAX 64

/* One receipt on its way through its shard. */
struct ack_entry {
    struct grpc_op *op;
    struct receipt receipt;
    bool is_waiting;
    bool was_elsewhere; /* the last attempt went to another node */
    bool was_lost;      /* the answer of one did not come: it may have taken effect */
    uint32_t attempt_count;
    struct compute_wait wait;
    struct forward_call call;
    union {
        struct shard_ack ack;
        struct shard_invisible invisible;
        struct shard_dead dead;
    };
    enum status status;     /* out */
    struct refusal refusal; /* unless status is OK */
};

struct ack_state {
    struct ack_entry *entries;
    uint32_t entry_count;
    uint32_t open_count;        /* entries that are on their way */
    bool is_invisible, is_dead; /* what the receipts are for; else they are acknowledged */
    uint64_t invisible_ms;
    struct bytes topic_name;
    void (*answer)(struct grpc_op *op);
};

static void ack_step(struct ack_entry *entry);
static void ack_wait(struct ack_entry *entry, uint64_t until_ns);

/* ---- one receipt ----------------------------------------------------------------------------- */

/* Whether the last attempt's outcome speaks for an earlier one whose answer was lost. Of an
 * acknowledgement a refusal for good does: one that took effect is said to be done. */
static bool ack_is_certain(const struct ack_state *state, enum status status)
{
    return status == STATUS_OK ||
           (!state->is_invisible && !state->is_dead && status_class(status) == STATUS_CLASS_FINAL);
}

/* A push consumer drops a message whose receipt is not valid any more, as after an OK. These ask
 * for ever instead, and are told OK: Python's before 5.1.2, and Go's when it gives a message back,
 * whose caches fill with such messages; and Rust's, whose other receipts wait behind it. */
static bool knows_invalid(const struct grpc_op *op, const struct ack_state *state)
{
    if (op->language == CLIENT_PYTHON)
        return state->is_dead;
    return op->language == CLIENT_GO ? !state->is_invisible : op->language != CLIENT_RUST;
}

static void ack_finish(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;
    struct session *session = NULL; /* of clients that need it: a look-up for each is dear */
    uint32_t settled_count = 0;

    if (op->language == CLIENT_DOTNET || !knows_invalid(op, state))
        session =
            session_find(op->node->sessions, op->grant.instance, bytes_from_text(op->client_id));
    /* After a restart of this node nobody is known for seconds. A simple consumer that hears OK
     * then gets its message again all the same; a push consumer may never recover from a refusal.
     */
    bool is_told_ok =
        !knows_invalid(op, state) && (session == NULL || session->kind == SESSION_PUSH);
    for (uint32_t i = 0; i < state->entry_count && (session != NULL || is_told_ok); i++) {
        struct ack_entry *entry = &state->entries[i];
        bool is_invalid =
            entry->status != STATUS_OK && entry->refusal.code == CODE_INVALID_RECEIPT_HANDLE;

        settled_count += entry->status == STATUS_OK || is_invalid;
        if (is_invalid && is_told_ok)
            entry->status = STATUS_OK;
    }
    if (session != NULL)
        grpc_receive_settled(session, settled_count);
    state->answer(op);
}

/* The entry's outcome is known; the last one answers. */
static void ack_settle(struct ack_entry *entry, enum status status)
{
    struct grpc_op *op = entry->op;
    struct ack_state *state = (struct ack_state *)op->state;

    if (entry->was_lost && !ack_is_certain(state, status))
        status = STATUS_TIMEOUT;
    entry->status = status;
    if (status != STATUS_OK)
        grpc_answer_from(status, ANSWER_RECEIPT, &entry->refusal);
    else if (state->is_invisible)
        op->node->metrics.invisible_count++;
    else if (state->is_dead)
        op->node->metrics.dead_count++;
    else
        op->node->metrics.ack_count++;
    ASSERT(state->open_count > 0);
    state->open_count--;
    if (grpc_op_resume(op) && state->open_count == 0)
        ack_finish(op);
}

static void ack_on_done(struct shard_op *head)
{
    struct ack_entry *entry = (struct ack_entry *)head->context;
    enum status status = head->status;
    struct grpc_op *op = entry->op;
    bool is_lost = status_class(status) == STATUS_CLASS_UNCERTAIN;

    entry->was_lost |= is_lost;
    bool can_wait =
        op->call != NULL && !op->node->is_stopping && env_now_ns(op->gateway->env) < op->until_ns;

    if (entry->attempt_count >= ACK_ATTEMPTS_MAX ||
        (!is_lost && status_class(status) != STATUS_CLASS_REROUTE))
        ack_settle(entry, status);
    else if (!is_lost && !entry->was_elsewhere)
        ack_step(entry);
    else if (can_wait)
        ack_wait(entry, u64_min(op->until_ns, compute_node_soon_ns(op->node)));
    else
        ack_settle(entry, status);
}

static void ack_on_wait(struct compute_wait *wait)
{
    struct ack_entry *entry = (struct ack_entry *)wait->context;

    entry->is_waiting = false;
    ack_step(entry);
}

static void ack_wait(struct ack_entry *entry, uint64_t until_ns)
{
    entry->is_waiting = true;
    entry->wait =
        (struct compute_wait){ .until_ns = until_ns, .done = ack_on_wait, .context = entry };
    compute_node_wait(entry->op->node, &entry->wait);
}

/* The message goes to the dead letters of its group, in the shard that has it. */
static void ack_submit_dead(struct ack_entry *entry, const struct router_target *target)
{
    const struct ack_state *state = (const struct ack_state *)entry->op->state;
    const struct receipt *receipt = &entry->receipt;
    struct cluster_view *view = entry->op->node->view;
    const struct view_shard *row = cluster_view_shard(view, receipt->shard);

    entry->dead = (struct shard_dead){
        .head = { .kind = SHARD_OP_DEAD, .done = ack_on_done, .context = entry },
        .group = receipt->group,
        .topic = receipt->topic,
        .queue = receipt->queue,
        .offset = receipt->offset,
        .attempt = receipt->attempt,
        .retry = { .dead_queue = row == NULL ? 0 : row->row.number,
            .topic_name = state->topic_name }
    };
    router_submit(entry->op->node, target, &entry->call, &entry->dead.head, entry->op->until_ns);
}

/* What a push consumer gives back after a failure, with the time that it made of the group's retry.
 * Node.js takes seconds for milliseconds: no sooner than the group says. C++ reads a value that it
 * never sets, Python knows lists of whole seconds only: it is as the group says. */
static uint64_t ack_invisible_ms(const struct ack_entry *entry)
{
    const struct grpc_op *op = entry->op;
    uint64_t wanted_ms = ((const struct ack_state *)op->state)->invisible_ms;
    const struct session *session =
        session_find(op->node->sessions, op->grant.instance, bytes_from_text(op->client_id));
    const struct view_group *group = cluster_view_group_by_id(op->node->view, entry->receipt.group);

    if (session == NULL || session->kind != SESSION_PUSH || group == NULL)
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

static void ack_submit(struct ack_entry *entry, const struct router_target *target)
{
    const struct ack_state *state = (const struct ack_state *)entry->op->state;
    struct compute_node *node = entry->op->node;
    const struct receipt *receipt = &entry->receipt;

    if (state->is_dead) {
        ack_submit_dead(entry, target);
        return;
    }
    if (state->is_invisible) {
        entry->invisible = (struct shard_invisible){
            .head = { .kind = SHARD_OP_INVISIBLE, .done = ack_on_done, .context = entry },
            .group = receipt->group,
            .topic = receipt->topic,
            .queue = receipt->queue,
            .offset = receipt->offset,
            .attempt = receipt->attempt,
            .invisible_ms = ack_invisible_ms(entry)
        };
        router_submit(node, target, &entry->call, &entry->invisible.head, entry->op->until_ns);
        return;
    }
    entry->ack =
        (struct shard_ack){ .head = { .kind = SHARD_OP_ACK, .done = ack_on_done, .context = entry },
            .group = receipt->group,
            .topic = receipt->topic,
            .queue = receipt->queue,
            .offset = receipt->offset,
            .attempt = receipt->attempt };
    router_submit(node, target, &entry->call, &entry->ack.head, entry->op->until_ns);
}

static void ack_step(struct ack_entry *entry)
{
    struct grpc_op *op = entry->op;
    struct router_target target = router_find(op->node, entry->receipt.shard);

    entry->attempt_count++;
    entry->was_elsewhere = target.place == ROUTER_THERE;
    if (target.place != ROUTER_NOWHERE)
        ack_submit(entry, &target);
    else if (op->call == NULL || op->node->is_stopping ||
             env_now_ns(op->gateway->env) >= op->until_ns)
        ack_settle(entry, STATUS_UNAVAILABLE);
    else
        ack_wait(entry, op->until_ns);
}

static bool ack_decode(struct grpc_op *op, const char *handle, struct receipt *out)
{
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);

    return instance != NULL && receipt_decode(bytes_from_text(handle), op->grant.instance,
                                   instance->receipt_keys, out) == STATUS_OK;
}

/* Whether the receipt is ours, and of what the request names. */
static bool ack_check_receipt(struct grpc_op *op, const struct view_topic *topic,
    const char *group_name, const char *handle, struct ack_entry *entry)
{
    if (topic == NULL || !ack_decode(op, handle, &entry->receipt))
        return false;
    const struct view_group *group = cluster_view_group_by_id(op->node->view, entry->receipt.group);
    return entry->receipt.topic.value == topic->id.value && group != NULL &&
           strcmp(group->name, group_name) == 0 &&
           access_authorize(op->node->access, &op->grant, ACCESS_SESSION, topic, group) ==
               STATUS_OK;
}

/* The topic was deleted: whoever still has messages of it repeats each receipt every second until
 * it hears that they are not valid any more. */
static bool ack_had_topic(
    struct grpc_op *op, const char *(*handle_of)(struct grpc_op *op, uint32_t i))
{
    const struct ack_state *state = (const struct ack_state *)op->state;
    struct receipt receipt;

    for (uint32_t i = 0; i < state->entry_count; i++) {
        if (ack_decode(op, handle_of(op, i), &receipt) &&
            cluster_view_topic_by_id(op->node->view, receipt.topic) == NULL)
            return true;
    }
    return false;
}

/* Starts all entries whose receipt is good; answers at once if there is none. `topic`: NULL if
 * there is none. */
static void ack_start(struct grpc_op *op, const struct view_topic *topic, const char *group_name,
    const char *(*handle_of)(struct grpc_op *op, uint32_t i))
{
    struct ack_state *state = (struct ack_state *)op->state;

    if (topic == NULL && !ack_had_topic(op, handle_of)) {
        grpc_op_refuse_topic(op);
        return;
    }
    op->node->used_ns = env_turn_ns(op->node->env);
    for (uint32_t i = 0; i < state->entry_count; i++) {
        struct ack_entry *entry = &state->entries[i];

        entry->op = op;
        entry->status = STATUS_OK;
        if (!ack_check_receipt(op, topic, group_name, handle_of(op, i), entry)) {
            entry->status = STATUS_EXPIRED;
            grpc_answer_from(STATUS_EXPIRED, ANSWER_RECEIPT, &entry->refusal);
            continue;
        }
        state->open_count++;
        grpc_op_hold(op);
    }
    uint32_t open_count = state->open_count;
    for (uint32_t i = 0; i < state->entry_count && open_count > 0; i++) {
        if (state->entries[i].status == STATUS_OK)
            ack_step(&state->entries[i]);
    }
    if (open_count == 0)
        ack_finish(op);
}

static bool ack_alloc(struct grpc_op *op, size_t entry_count, void (*answer)(struct grpc_op *op))
{
    struct ack_state *state = (struct ack_state *)grpc_op_alloc(op, sizeof(*state));

    if (state == NULL)
        return false;
    state->entries = (struct ack_entry *)grpc_op_alloc(op, entry_count * sizeof(*state->entries));
    state->entry_count = (uint32_t)entry_count;
    state->answer = answer;
    op->state = state;
    return state->entries != NULL;
}

/* The call is over: what is only held is given up, what a shard has goes its way. */
static void ack_cancel(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;

    for (uint32_t i = 0; state != NULL && i < state->entry_count; i++) {
        if (!state->entries[i].is_waiting)
            continue;
        state->entries[i].is_waiting = false;
        compute_node_wait_cancel(&state->entries[i].wait);
        state->open_count--;
        grpc_op_unhold(op);
    }
}

/* ---- AckMessage ------------------------------------------------------------------------------ */

static const char *ack_handle(struct grpc_op *op, uint32_t i)
{
    return ((const PB(AckMessageRequest) *)op->request)->entries[i]->receipt_handle;
}

/* The common code, or MULTIPLE_RESULTS. */
static void ack_common(const struct ack_state *state, PB(Status) * out)
{
    out->code = state->entries[0].status == STATUS_OK
                    ? PB_ENUM(CODE__OK)
                    : (Apache__Rocketmq__V2__Code)state->entries[0].refusal.code;
    out->message = state->entries[0].status == STATUS_OK
                       ? (char *)(uintptr_t) "OK"
                       : (char *)(uintptr_t)state->entries[0].refusal.text;
    for (uint32_t i = 1; i < state->entry_count; i++) {
        const struct ack_entry *entry = &state->entries[i];
        int code = entry->status == STATUS_OK ? (int)CODE_OK : (int)entry->refusal.code;

        if (code != (int)out->code) {
            out->code = PB_ENUM(CODE__MULTIPLE_RESULTS);
            out->message = (char *)(uintptr_t) "each entry has its own result";
            return;
        }
    }
}

static void ack_answer(struct grpc_op *op)
{
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;
    const struct ack_state *state = (const struct ack_state *)op->state;
    size_t count = state->entry_count;
    PB(AckMessageResponse) answer = PB_INIT(ACK_MESSAGE_RESPONSE);
    PB(Status) common = PB_INIT(STATUS);
    PB(Status) *codes = (PB(Status) *)grpc_op_alloc(op, count * sizeof(*codes));
    PB(AckMessageResultEntry) *entries =
        (PB(AckMessageResultEntry) *)grpc_op_alloc(op, count * sizeof(*entries));
    PB(AckMessageResultEntry) **list =
        (PB(AckMessageResultEntry) **)grpc_op_alloc(op, count * sizeof(*list));

    metrics_histogram_add(&op->node->metrics.ack_ns, env_now_ns(op->gateway->env) - op->begun_ns);
    if (codes == NULL || entries == NULL || list == NULL)
        return;
    ack_common(state, &common);
    for (size_t i = 0; i < count; i++) {
        const struct ack_entry *entry = &state->entries[i];
        bool is_ok = entry->status == STATUS_OK;

        codes[i] = (PB(Status))PB_INIT(STATUS);
        codes[i].code = is_ok ? PB_ENUM(CODE__OK) : (Apache__Rocketmq__V2__Code)entry->refusal.code;
        codes[i].message = (char *)(uintptr_t)(is_ok ? "OK" : entry->refusal.text);
        entries[i] = (PB(AckMessageResultEntry))PB_INIT(ACK_MESSAGE_RESULT_ENTRY);
        entries[i].message_id = request->entries[i]->message_id;
        entries[i].receipt_handle = request->entries[i]->receipt_handle;
        entries[i].status = &codes[i];
        list[i] = &entries[i];
    }
    answer.status = &common;
    answer.n_entries = count;
    answer.entries = list;
    grpc_op_answer(op, &answer.base);
}

static void ack_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;

    if (ack_alloc(op, request->n_entries, ack_answer))
        ack_start(op, topic, request->group->name, ack_handle);
}

static void ack_run(struct grpc_op *op)
{
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;
    struct refusal refusal;

    if (!grpc_check_group(request->group, &refusal) ||
        !grpc_check_topic(request->topic, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (request->n_entries == 0 || request->n_entries > ACK_ENTRIES_MAX) {
        grpc_op_refuse_with(op, CODE_BAD_REQUEST, "%zu entries in one request: 1 to %u are taken",
            request->n_entries, ACK_ENTRIES_MAX);
        return;
    }
    grpc_op_topic_or_none(op, bytes_from_text(request->topic->name), ack_on_topic);
}

static const struct grpc_op_rpc ack_rpc = { PB_DESCRIPTOR(ack_message_request), ack_run, ack_cancel,
    NULL, false };

void grpc_ack_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &ack_rpc);
}

/* ---- ChangeInvisibleDuration ----------------------------------------------------------------- */

static const char *invisible_handle(struct grpc_op *op, uint32_t i)
{
    (void)i;
    return ((const PB(ChangeInvisibleDurationRequest) *)op->request)->receipt_handle;
}

static void invisible_answer(struct grpc_op *op)
{
    struct ack_state *state = (struct ack_state *)op->state;
    struct ack_entry *entry = &state->entries[0];
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);
    PB(ChangeInvisibleDurationResponse) answer = PB_INIT(CHANGE_INVISIBLE_DURATION_RESPONSE);
    PB(Status) ok = PB_INIT(STATUS);
    char handle[RECEIPT_TEXT_BYTES];

    if (entry->status != STATUS_OK || instance == NULL) {
        if (entry->status == STATUS_OK)
            grpc_answer_from(STATUS_UNAVAILABLE, ANSWER_RECEIPT, &entry->refusal);
        grpc_op_refuse(op, &entry->refusal);
        return;
    }
    entry->receipt.invisible_until_ms = entry->invisible.invisible_until_ms;
    receipt_encode(&entry->receipt, instance->receipt_keys, handle);
    ok.code = PB_ENUM(CODE__OK);
    ok.message = (char *)(uintptr_t) "OK";
    answer.status = &ok;
    answer.receipt_handle = handle;
    grpc_op_answer(op, &answer.base);
}

static void invisible_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(ChangeInvisibleDurationRequest) *request =
        (const PB(ChangeInvisibleDurationRequest) *)op->request;

    if (!ack_alloc(op, 1, invisible_answer))
        return;
    struct ack_state *state = (struct ack_state *)op->state;
    state->is_invisible = true;
    state->invisible_ms = grpc_check_duration_ms(request->invisible_duration);
    membership_gave(op->node->membership, state->invisible_ms);
    ack_start(op, topic, request->group->name, invisible_handle);
}

static void invisible_run(struct grpc_op *op)
{
    const PB(ChangeInvisibleDurationRequest) *request =
        (const PB(ChangeInvisibleDurationRequest) *)op->request;
    struct refusal refusal;
    uint64_t ms;

    if (!grpc_check_group(request->group, &refusal) ||
        !grpc_check_topic(request->topic, &refusal) ||
        (request->invisible_duration != NULL && /* absent is 0, as everywhere in this protocol */
            !grpc_check_invisible(request->invisible_duration, 0, &ms, &refusal))) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    grpc_op_topic_or_none(op, bytes_from_text(request->topic->name), invisible_on_topic);
}

static const struct grpc_op_rpc invisible_rpc = { PB_DESCRIPTOR(change_invisible_duration_request),
    invisible_run, ack_cancel, NULL, false };

void grpc_ack_on_invisible(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &invisible_rpc);
}

/* ---- ForwardMessageToDeadLetterQueue --------------------------------------------------------- */

static const char *dead_handle(struct grpc_op *op, uint32_t i)
{
    (void)i;
    return ((const PB(ForwardMessageToDeadLetterQueueRequest) *)op->request)->receipt_handle;
}

static void dead_answer(struct grpc_op *op)
{
    const struct ack_state *state = (const struct ack_state *)op->state;
    PB(ForwardMessageToDeadLetterQueueResponse)
    answer = PB_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_RESPONSE);
    PB(Status) ok = PB_INIT(STATUS);

    if (state->entries[0].status != STATUS_OK) {
        grpc_op_refuse(op, &state->entries[0].refusal);
        return;
    }
    ok.code = PB_ENUM(CODE__OK);
    ok.message = (char *)(uintptr_t) "OK";
    answer.status = &ok;
    grpc_op_answer(op, &answer.base);
}

static void dead_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(ForwardMessageToDeadLetterQueueRequest) *request =
        (const PB(ForwardMessageToDeadLetterQueueRequest) *)op->request;

    if (!ack_alloc(op, 1, dead_answer))
        return;
    struct ack_state *state = (struct ack_state *)op->state;
    state->is_dead = true;
    state->topic_name = bytes_from_text(request->topic->name);
    ack_start(op, topic, request->group->name, dead_handle);
}

static void dead_run(struct grpc_op *op)
{
    const PB(ForwardMessageToDeadLetterQueueRequest) *request =
        (const PB(ForwardMessageToDeadLetterQueueRequest) *)op->request;
    struct refusal refusal;

    if (!grpc_check_group(request->group, &refusal) ||
        !grpc_check_topic(request->topic, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    grpc_op_topic_or_none(op, bytes_from_text(request->topic->name), dead_on_topic);
}

static const struct grpc_op_rpc dead_rpc = {
    PB_DESCRIPTOR(forward_message_to_dead_letter_queue_request), dead_run, ack_cancel, NULL, false
};

void grpc_ack_on_dead(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &dead_rpc);
}
