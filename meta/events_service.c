/* See events_service.h. */
#include "meta/events_service.h"

#include "base/assert.h"
#include "meta/state/audit.h"

#define NOTES_AT_ONCE 64

/* ---- reading --------------------------------------------------------------------------------- */

struct page {
    struct writer out;
    const struct events_request *asked;
    bool has_more;
};

static bool is_wanted(const struct events_request *asked, const struct events_record *record)
{
    return record->time_ms >= asked->since_ms &&
           (asked->instance.size_bytes == 0 || bytes_equal(record->instance, asked->instance));
}

static bool page_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    struct page *page = (struct page *)context;
    struct events_record record;

    if (events_record_decode(row, &record) == STATUS_OK && !is_wanted(page->asked, &record))
        return true;
    page->has_more = page->out.used_bytes + row.size_bytes + 16 > EVENTS_PAGE_BYTES_MAX;
    if (!page->has_more)
        writer_blob(&page->out, row);
    return !page->has_more;
}

void events_service_on_read(struct rpc_request *request, void *context)
{
    struct events_service *events = (struct events_service *)context;
    struct events_request asked;
    enum status status = events_request_decode(request->payload, &asked);

    if (status == STATUS_OK && store_applied_index(events->store) < asked.index)
        status = STATUS_AGAIN;
    if (status != STATUS_OK) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    const struct bill_keys keys = { audit_ring_kind((enum events_ring)asked.ring), asked.after + 1,
        UINT64_MAX };
    uint8_t *bytes = (uint8_t *)mem_alloc(events->env->mem, EVENTS_PAGE_BYTES_MAX);
    struct page page = { writer_make(bytes, EVENTS_PAGE_BYTES_MAX), &asked, false };

    writer_u8(&page.out, 0);
    status = store_item_each(events->store, &keys, page_visit, &page);
    bytes[0] = page.has_more;
    rpc_request_answer(request, status, status == STATUS_OK ? writer_slice(&page.out) : BYTES_NONE);
    mem_free(events->env->mem, bytes);
}

/* ---- notes ----------------------------------------------------------------------------------- */

static bool may_note(const struct events_service *events)
{
    return events->reconcile->is_leading && !events->reconcile->is_disk_low &&
           store_format(events->store) >= EVENTS_FORMAT && events->inflight_count < NOTES_AT_ONCE;
}

static void note(struct events_service *events, const struct events_record *record, propose_cb done)
{
    uint8_t bytes[EVENTS_RECORD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    events_record_encode(&out, record);
    if (out.failed) /* a name in the settings that no row could hold */
        return;
    struct propose_command *op = (struct propose_command *)propose_create(
        events->propose, sizeof(*op), &events->inflight_count, done, events);
    op->command = (struct meta_command){ .type = META_EVENTS_NOTE, .payload = writer_slice(&out) };
    propose_submit(events->propose, NULL, op);
}

static void leader_on_done(struct propose_command *op)
{
    if (op->status == STATUS_OVERLOAD)
        ((struct events_service *)op->context)->noted_term = 0;
}

/* A sole voter leads whenever it runs: its start says all. */
void events_service_look(struct events_service *events)
{
    const struct events_record record = { .type = EVENTS_LEADER_CHANGED,
        .to = reconcile_term(events->reconcile),
        .subject = bytes_from_text(events->name) };

    if (record.to == events->noted_term || !may_note(events))
        return;
    events->noted_term = record.to;
    if (lease_voter_count(&events->reconcile->lease) > 1)
        note(events, &record, leader_on_done);
}

void events_service_storage_scaled(
    struct events_service *events, uint32_t from_count, uint32_t to_count, const char *reason)
{
    const struct events_record record = { .type = EVENTS_STORAGE_SCALED,
        .from = from_count,
        .to = to_count,
        .detail = bytes_from_text(reason) };

    if (may_note(events))
        note(events, &record, NULL);
}

void events_service_backup(struct events_service *events, struct uuid caller, uint32_t secret_count)
{
    if (!may_note(events))
        return;
    struct propose_command *op = (struct propose_command *)propose_create(
        events->propose, sizeof(*op), &events->inflight_count, NULL, events);
    op->command = (struct meta_command){
        .type = META_CLUSTER_BACKUP, .caller = caller, .position = secret_count
    };
    propose_submit(events->propose, NULL, op);
}

void events_service_refused(
    struct events_service *events, const struct meta_command *command, enum status status)
{
    struct events_record record;
    bool is_final = status_class(status) == STATUS_CLASS_FINAL || status == STATUS_OK;

    if (command->actor.size_bytes > 0 && store_format(events->store) < FORMAT_CONSOLE)
        return; /* an earlier version may not know the ring of such a record */
    if (uuid_is_zero(command->caller) || !is_final || !may_note(events) ||
        audit_describe(events->store, store_scratch(events->store), command, &record) != STATUS_OK)
        return;
    record.status = (uint16_t)status;
    note(events, &record, NULL);
}

void events_service_operated(struct events_service *events, const struct tls_peer *peer,
    uint16_t action, struct uuid subject, enum status status)
{
    const struct meta_row row = { .table = META_TABLE_NODE, .node = { .uuid = subject } };
    struct events_record record = { .type = action, .status = (uint16_t)status };

    memcpy(record.caller.bytes, peer->node_uuid, sizeof(record.caller.bytes));
    if (!uuid_is_zero(record.caller) && may_note(events) &&
        audit_name(events->store, store_scratch(events->store), &row, &record) == STATUS_OK)
        note(events, &record, NULL);
}
