/* Writes the cluster's events and its audit (net/proto/events.h), in the transaction of the command
 * that they tell of: a change is never without its record, whoever leads next. No handler does
 * anything for it. Events follow from the rows that are written, the audit from who asked for it.
 *
 * A ring is the items of one kind, by key. The head is an item too: the last key u64, then the
 * count of each ring u32. That of the users' ring, which came later, is a second item. All of it is
 * part of the format (fsm.h). */
#include "base/text.h"
#include "meta/state/audit.h"
#include "meta/state/fsm_call.h"
#include "net/proto/ask.h"
#include "net/proto/enrol.h"
#include "net/proto/fields.h"

#define HEAD_RINGS 4u
#define HEAD_BYTES (8 + 4 * HEAD_RINGS)
#define HEAD_KEY   1
#define USERS_KEY  2

static_assert(STORE_KIND_EVENTS + HEAD_RINGS <= STORE_KIND_EVENTS_HEAD, "a kind for each");

struct head {
    uint64_t key;
    uint32_t counts[HEAD_RINGS];
};

static const struct fields_entry head_fields[] = {
    FIXED_FIELD(head, key, 8),
    FIXED_FIELD(head, counts, 4 * HEAD_RINGS),
};

#define SEND_TYPE (ASK_AUDIT_BASE + ASK_SEND)

/* ---- the rings ------------------------------------------------------------------------------- */

static bool first_visit(void *context, uint64_t key, UNUSED struct bytes row)
{
    *(uint64_t *)context = key;
    return false;
}

static bool send_visit(void *context, uint64_t key, struct bytes row)
{
    struct events_record record;

    if (events_record_decode(row, &record) != STATUS_OK || record.type != SEND_TYPE)
        return true;
    *(uint64_t *)context = key;
    return false;
}

/* Every producer may send messages through the console, so the record of a send replaces that of an
 * earlier send. Otherwise such records could push all changes out of the audit. */
static MUST_USE enum status drop_oldest(struct store *store, uint64_t kind, uint16_t new_type)
{
    const struct bill_keys all = { kind, 0, UINT64_MAX };
    uint64_t key = 0;

    if (new_type == SEND_TYPE)
        TRY(store_item_each(store, &all, send_visit, &key));
    if (key == 0)
        TRY(store_item_each(store, &all, first_visit, &key));
    return store_item_put(store, kind, key, BYTES_NONE);
}

/* Counts one more record of the ring. A full ring first drops some. */
static MUST_USE enum status make_space(
    struct fsm_call *call, enum events_ring ring, uint16_t new_type, uint32_t *count)
{
    bool tenants_fill_it = ring == EVENTS_USERS || ring == EVENTS_PASSING || ring == EVENTS_SCALING;
    uint32_t dropped_count = 0;

    if (*count >= events_ring_limit(ring)) {
        if (call->format < FORMAT_TENANTS || !tenants_fill_it)
            return drop_oldest(call->store, audit_ring_kind(ring), new_type);
        TRY(fsm_evict_records(call, audit_ring_kind(ring), new_type == SEND_TYPE, &dropped_count));
    }
    *count = *count - dropped_count + 1;
    return STATUS_OK;
}

static MUST_USE enum status make_space_for_users(struct fsm_call *call, uint16_t new_type)
{
    uint8_t bytes[4];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct reader stored;
    uint32_t count = 0;
    enum status status =
        store_item_get(call->store, call->arena, STORE_KIND_EVENTS_HEAD, USERS_KEY, &stored.rest);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if (status == STATUS_OK && reader_u32_le(&stored, &count) != STATUS_OK)
        return STATUS_CORRUPT;
    TRY(make_space(call, EVENTS_USERS, new_type, &count));
    writer_u32_le(&out, count);
    return store_item_put(call->store, STORE_KIND_EVENTS_HEAD, USERS_KEY, writer_slice(&out));
}

static MUST_USE enum status add(struct fsm_call *call, struct events_record record)
{
    enum events_ring ring = events_ring_of(&record);
    uint8_t bytes[EVENTS_RECORD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct head head = { 0 };
    struct reader stored;
    enum status status =
        store_item_get(call->store, call->arena, STORE_KIND_EVENTS_HEAD, HEAD_KEY, &stored.rest);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if (status == STATUS_OK && fields_decode(&stored, FIELDS(head_fields), &head) != STATUS_OK)
        return STATUS_CORRUPT;
    if (ring == EVENTS_USERS)
        TRY(make_space_for_users(call, record.type));
    else
        TRY(make_space(call, ring, record.type, &head.counts[ring]));
    record.key = ++head.key;
    record.time_ms = call->command->time_ms;
    record.index = call->index;
    events_record_encode(&out, &record);
    ASSERT(!out.failed); /* each slice was decoded with the limit that it has here */
    TRY(store_item_put(call->store, audit_ring_kind(ring), record.key, writer_slice(&out)));
    out = writer_make(bytes, HEAD_BYTES);
    fields_encode(&out, FIELDS(head_fields), &head);
    return store_item_put(call->store, STORE_KIND_EVENTS_HEAD, HEAD_KEY, writer_slice(&out));
}

/* A compute node may write only the event that its command is for. */
static MUST_USE enum status add_of_compute(struct fsm_call *call, uint16_t type, const char *of)
{
    struct events_record record;

    if (events_record_decode(call->command->payload, &record) != STATUS_OK || record.type != type ||
        !uuid_is_zero(record.caller))
        return fsm_call_refuse(call, STATUS_INVALID, "that is no event of a %s", of);
    return add(call, record);
}

enum status fsm_transaction_note(struct fsm_call *call)
{
    return add_of_compute(call, EVENTS_TRANSACTION_GIVEN_UP, "transaction");
}

enum status fsm_group_note(struct fsm_call *call)
{
    return add_of_compute(call, EVENTS_GROUP_FILTERS_DIFFER, "group");
}

enum status fsm_loss_note(struct fsm_call *call)
{
    struct events_record record;
    bool is_transaction = events_record_decode(call->command->payload, &record) == STATUS_OK &&
                          record.type == EVENTS_TRANSACTION_EXPIRED;

    return add_of_compute(
        call, is_transaction ? EVENTS_TRANSACTION_EXPIRED : EVENTS_GROUP_MESSAGES_LOST, "loss");
}

enum status fsm_events_note(struct fsm_call *call)
{
    struct events_record record;

    if (events_record_decode(call->command->payload, &record) != STATUS_OK)
        return fsm_call_refuse(call, STATUS_INVALID, "the record cannot be read");
    return add(call, record);
}

/* Which verbs there are is not looked at: a later version has more. */
enum status fsm_order_note(struct fsm_call *call)
{
    struct events_record record;

    if (events_record_decode(call->command->payload, &record) != STATUS_OK ||
        record.type <= ASK_AUDIT_BASE ||
        (uuid_is_zero(record.caller) && record.user.size_bytes == 0))
        return fsm_call_refuse(call, STATUS_INVALID, "that is no record of an order");
    return add(call, record);
}

/* ---- events: what changes in a row ----------------------------------------------------------- */

/* 0: none. A start is told when the node registers, not once more when it serves. */
static uint16_t state_event(const struct meta_node *before, const struct meta_node *now)
{
    bool was_leaving = before->surplus != META_SURPLUS_NONE;

    if (now->state == META_NODE_REMOVED)
        return before->state != META_NODE_REMOVED ? EVENTS_NODE_REMOVED : 0;
    if (before->state == META_NODE_LOST)
        return now->state != META_NODE_LOST ? EVENTS_NODE_BACK : 0;
    if (now->incarnation != before->incarnation)
        return EVENTS_NODE_RESTARTED;
    if (now->state == before->state)
        return 0;
    if (now->state == META_NODE_LOST)
        return was_leaving ? EVENTS_NODE_STOPPED : EVENTS_NODE_LOST;
    if (now->state == META_NODE_DRAINING)
        return now->surplus != META_SURPLUS_NONE ? EVENTS_NODE_SURPLUS : EVENTS_NODE_DRAINS;
    return before->state == META_NODE_DRAINING && now->state == META_NODE_ACTIVE
               ? EVENTS_NODE_TAKES_AGAIN
               : 0;
}

static uint16_t mark_event(const struct meta_node *before, const struct meta_node *now)
{
    if (now->mark == before->mark)
        return 0;
    if (now->mark == META_MARK_NONE)
        return EVENTS_NODE_UNCORDONED;
    return now->mark == META_MARK_CORDON ? EVENTS_NODE_CORDONED : EVENTS_NODE_DRAIN_ASKED;
}

static MUST_USE enum status add_of_node(
    struct fsm_call *call, uint16_t type, const struct meta_node *node, struct bytes detail)
{
    const struct events_record record = {
        .type = type, .to = node->role, .subject = node->name, .detail = detail
    };

    return type == 0 ? STATUS_OK : add(call, record);
}

static MUST_USE enum status on_node(
    struct fsm_call *call, const struct meta_node *before, const struct meta_node *now)
{
    char versions[2 * NAME_BYTES_MAX + 8];

    TRY(add_of_node(call, mark_event(before, now), now, BYTES_NONE));
    TRY(add_of_node(call, state_event(before, now), now, now->version));
    if (bytes_equal(before->version, now->version))
        return STATUS_OK;
    (void)text_format(versions, sizeof(versions), "%.*s to %.*s", FSM_NAME(before->version),
        FSM_NAME(now->version));
    return add_of_node(call, EVENTS_NODE_VERSION, now, bytes_from_text(versions));
}

static MUST_USE enum status add_if_changed(
    struct fsm_call *call, uint16_t type, struct bytes instance, uint64_t from, uint64_t to)
{
    const struct events_record record = {
        .type = type, .from = from, .to = to, .subject = instance, .instance = instance
    };

    return from == to ? STATUS_OK : add(call, record);
}

static uint16_t bucket_event(const struct meta_cluster *cluster)
{
    if (cluster->bucket.size_bytes == 0)
        return EVENTS_BUCKET_DETACHED;
    return cluster->detach_index != 0 ? EVENTS_BUCKET_DETACHING : EVENTS_BUCKET_ATTACHED;
}

static MUST_USE enum status on_cluster(
    struct fsm_call *call, const struct meta_cluster *before, const struct meta_cluster *now)
{
    TRY(add_if_changed(call, EVENTS_CLUSTER_FORMAT, BYTES_NONE, before->format, now->format));
    if (bucket_event(before) != bucket_event(now))
        TRY(add(call, (struct events_record){ .type = bucket_event(now) }));
    return add_if_changed(call, EVENTS_COMPUTE_SCALED, BYTES_NONE,
        meta_cluster_nodes_wanted(before), meta_cluster_nodes_wanted(now));
}

static MUST_USE enum status on_instance(
    struct fsm_call *call, const struct meta_instance *before, const struct meta_instance *now)
{
    TRY(add_if_changed(call, now->is_full ? EVENTS_INSTANCE_FULL : EVENTS_INSTANCE_NOT_FULL,
        now->name, before->is_full, now->is_full));
    TRY(add_if_changed(
        call, EVENTS_INSTANCE_GROWN, now->name, before->shard_count, now->shard_count));
    return add_if_changed(call, EVENTS_INSTANCE_SCALED, now->name, before->capacity.threshold,
        now->capacity.threshold);
}

static MUST_USE enum status on_topic(
    struct fsm_call *call, const struct meta_topic *before, const struct meta_row *row)
{
    struct events_record record = {
        .type = EVENTS_TOPIC_GROWN, .from = before->queue_count, .to = row->topic.queue_count
    };

    if (call->command->type == META_TOPIC_OPEN) {
        record.type = EVENTS_TOPIC_OPENED;
        record.from =
            before->open_queue_count != 0 ? before->open_queue_count : before->classic_queue_count;
    }
    if (record.from == record.to)
        return STATUS_OK;
    TRY(audit_name(call->store, call->arena, row, &record));
    return add(call, record);
}

/* Other commands write many topics at once, and the call's arena could not hold them all. */
static bool can_add_queues(const struct fsm_call *call)
{
    enum meta_command_type type = call->command->type;

    return call->format >= FORMAT_GROWTH &&
           (type == META_TOPIC_UPDATE || type == META_TOPIC_ENSURE || type == META_TOPIC_MIRROR ||
               type == META_TOPIC_GROW || type == META_TOPIC_OPEN);
}

static enum status on_row(void *context, const struct meta_row *row)
{
    struct fsm_call *call = (struct fsm_call *)context;
    struct meta_row before;
    uint64_t id = 1;

    if (row->table == META_TABLE_NODE)
        id = row->node.id;
    else if (row->table == META_TABLE_INSTANCE)
        id = row->instance.id.value;
    else if (row->table == META_TABLE_TOPIC && can_add_queues(call))
        id = row->topic.id.value;
    else if (row->table != META_TABLE_CLUSTER)
        return STATUS_OK;
    if (row->deleted)
        return STATUS_OK;
    enum status status = store_get(call->store, call->arena, row->table, id, 0, &before);
    if (status == STATUS_NOT_FOUND && row->table == META_TABLE_NODE)
        return add_of_node(call, EVENTS_NODE_JOINED, &row->node, row->node.version);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    if (row->table == META_TABLE_NODE)
        return on_node(call, &before.node, &row->node);
    if (row->table == META_TABLE_INSTANCE)
        return on_instance(call, &before.instance, &row->instance);
    if (row->table == META_TABLE_TOPIC)
        return on_topic(call, &before.topic, row);
    return on_cluster(call, &before.cluster, &row->cluster);
}

/* ---- one command ----------------------------------------------------------------------------- */

#define BRIEF_TOKEN_MS 60000u

/* A provisioner makes one for each start, and one that keeps failing would flush the audit. */
static bool is_brief_token(const struct meta_command *command)
{
    struct reader in = { command->payload };
    struct enrol_ticket ticket;

    return command->type == META_TOKEN_CREATE && enrol_ticket_decode(&in, &ticket) == STATUS_OK &&
           ticket.role == ENROL_COMPUTE && ticket.uses == 1 &&
           ticket.expires_ms - ticket.created_ms <= BRIEF_TOKEN_MS;
}

/* What may be asked again is recorded when it is answered for good. */
static MUST_USE enum status add_audit(struct fsm_call *call, struct events_record *record)
{
    enum status_class outcome = status_class(call->status);
    struct reader rows = { bytes_make(call->rows, call->rows_bytes) };
    struct meta_row answered;

    if (call->is_read || (outcome != STATUS_CLASS_OK && outcome != STATUS_CLASS_FINAL))
        return STATUS_OK;
    if (call->status == STATUS_OK && is_brief_token(call->command))
        return add(call, (struct events_record){ .type = EVENTS_TOKEN_CREATED,
                             .subject = record->subject,
                             .detail = bytes_make(record->caller.bytes, sizeof(struct uuid)) });
    if (record->subject.size_bytes == 0 && meta_row_decode(&rows, &answered) == STATUS_OK)
        TRY(audit_name(call->store, call->arena, &answered, record));
    record->status = (uint16_t)call->status;
    record->is_unchanged = call->status == STATUS_OK && strcmp(call->text, "unchanged") == 0;
    return add(call, *record);
}

static MUST_USE enum status add_loss(struct fsm_call *call)
{
    struct events_record record = { .type = EVENTS_LOSS_ACCEPTED };

    TRY(audit_name(call->store, call->arena, &call->command->row, &record));
    return add(call, record);
}

/* An operator has no row. This ties its identity to its name and to the token that let it in. */
static MUST_USE enum status add_operator(struct fsm_call *call)
{
    struct enrol_member member;

    if (enrol_member_decode(call->command->payload, &member) != STATUS_OK ||
        member.role != ENROL_OPERATOR)
        return STATUS_OK;
    return add(call, (struct events_record){ .type = EVENTS_OPERATOR_JOINED,
                         .from = enrol_id(member.hash),
                         .subject = bytes_make(call->text, strnlen(call->text, NAME_BYTES_MAX)),
                         .detail = bytes_make(member.node.bytes, sizeof(member.node.bytes)) });
}

/* Of a restore the audit keeps its beginning, its instances and its end: the steps between would
 * push all else out of the ring. */
static bool is_restore_step(enum meta_command_type type)
{
    return type >= META_RESTORE_TOPIC && type <= META_RESTORE_SHARD;
}

enum status fsm_events_around(struct fsm_call *call, enum status (*run)(struct fsm_call *call))
{
    const struct meta_command *command = call->command;
    bool is_audited = (!uuid_is_zero(command->caller) && !is_restore_step(command->type)) ||
                      audit_user(command).size_bytes > 0;
    struct events_record audit;

    if (call->format < EVENTS_FORMAT && command->type != META_CLUSTER_FINALIZE)
        return run(call);
    if (is_audited)
        TRY(audit_describe(call->store, call->arena, command, &audit));
    store_observe(call->store, on_row, call);
    enum status status = run(call);
    store_observe(call->store, NULL, NULL);
    TRY(status);
    if (is_audited)
        TRY(add_audit(call, &audit));
    if (command->type == META_SHARD_ACCEPT_LOSS && store_changes(call->store)->row_count > 0)
        return add_loss(call);
    return command->type == META_TOKEN_USE && call->status == STATUS_OK ? add_operator(call)
                                                                        : STATUS_OK;
}
