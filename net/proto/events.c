/* See events.h. */
#include "net/proto/events.h"

#include "net/proto/fields.h"
#include "net/proto/ask.h"
#include "net/proto/meta_rpc.h"

static_assert(
    128 + 3 * NAME_BYTES_MAX + EVENTS_DETAIL_BYTES_MAX <= EVENTS_RECORD_BYTES_MAX, "all fit");
static_assert(EVENTS_RECORD_BYTES_MAX <= META_PAYLOAD_BYTES_MAX, "a record travels as a payload");

static const struct {
    const char *name;
    enum events_ring ring;
} types[] = {
#define EVENTS_ROW(number, NAME, name, ring) [number] = { name, EVENTS_##ring },
    EVENTS_LIST(EVENTS_ROW)
#undef EVENTS_ROW
};

static const struct fields_entry record_fields[] = {
    FIXED_FIELD(events_record, key, 8),
    FIXED_FIELD(events_record, time_ms, 8),
    FIXED_FIELD(events_record, index, 8),
    FIXED_FIELD(events_record, type, 2),
    FIXED_FIELD(events_record, status, 2),
    FLAG_FIELD(events_record, is_unchanged),
    FIXED_FIELD(events_record, caller, 16),
    FIXED_FIELD(events_record, from, 8),
    FIXED_FIELD(events_record, to, 8),
    BLOB_FIELD(events_record, subject, NAME_BYTES_MAX),
    BLOB_FIELD(events_record, instance, NAME_BYTES_MAX),
    BLOB_FIELD(events_record, detail, EVENTS_DETAIL_BYTES_MAX),
};

static const struct fields_entry request_fields[] = {
    FIXED_FIELD(events_request, ring, 1),
    FIXED_FIELD(events_request, after, 8),
    FIXED_FIELD(events_request, since_ms, 8),
    FIXED_FIELD(events_request, index, 8),
};

void events_record_encode(struct writer *out, const struct events_record *record)
{
    fields_encode(out, FIELDS(record_fields), record);
    if (record->user.size_bytes > 0)
        writer_blob(out, record->user);
}

enum status events_record_decode(struct bytes in, struct events_record *out)
{
    struct reader reader = { in };
    struct events_record record = { 0 };

    TRY(fields_decode(&reader, FIELDS(record_fields), &record));
    if (reader_left(&reader) > 0 && reader_blob(&reader, NAME_BYTES_MAX, &record.user) != STATUS_OK)
        record.user = BYTES_NONE;
    *out = record;
    return STATUS_OK;
}

void events_request_encode(struct writer *out, const struct events_request *request)
{
    fields_encode(out, FIELDS(request_fields), request);
    if (request->instance.size_bytes > 0)
        writer_blob(out, request->instance);
}

enum status events_request_decode(struct bytes in, struct events_request *out)
{
    struct reader reader = { in };
    struct events_request request = { 0 };

    TRY(fields_decode(&reader, FIELDS(request_fields), &request));
    if (request.ring >= EVENTS_RING_COUNT || request.after == UINT64_MAX)
        return STATUS_INVALID;
    if (reader_left(&reader) > 0 &&
        reader_blob(&reader, NAME_BYTES_MAX, &request.instance) != STATUS_OK)
        request.instance = BYTES_NONE;
    *out = request;
    return STATUS_OK;
}

enum status events_page_next(struct reader *page, struct events_record *out)
{
    struct bytes encoded;

    if (reader_left(page) == 0)
        return STATUS_END;
    TRY(reader_blob(page, EVENTS_PAGE_BYTES_MAX, &encoded));
    return events_record_decode(encoded, out);
}

static bool is_known(uint16_t type)
{
    return type < ARRAY_COUNT(types) && types[type].name != NULL;
}

const char *events_name(uint16_t type)
{
    return is_known(type) ? types[type].name : "unknown";
}

const char *events_command_name(uint16_t type)
{
    static const char *const actions[] = { "meta_promote", "meta_remove", "meta_transfer",
        "meta_snapshot", "meta_recover" };

    if (type >= EVENTS_META_PROMOTE && type <= EVENTS_META_RECOVER)
        return actions[type - EVENTS_META_PROMOTE];
    if (type > ASK_AUDIT_BASE)
        return ask_name((uint16_t)(type - ASK_AUDIT_BASE));
    return meta_command_name((enum meta_command_type)type);
}

enum events_ring events_ring_of(const struct events_record *record)
{
    if (!uuid_is_zero(record->caller))
        return EVENTS_AUDIT;
    if (record->user.size_bytes > 0)
        return EVENTS_USERS;
    if ((record->type == EVENTS_NODE_JOINED || record->type == EVENTS_NODE_REMOVED) &&
        record->to == META_ROLE_COMPUTE) /* they may come and go with the traffic */
        return EVENTS_SCALING;
    return is_known(record->type) ? types[record->type].ring : EVENTS_PASSING;
}

uint32_t events_ring_limit(enum events_ring ring)
{
    static const uint32_t limits[EVENTS_RING_COUNT] = { [EVENTS_AUDIT] = 10000,
        [EVENTS_LASTING] = 2000,
        [EVENTS_PASSING] = 4000,
        [EVENTS_SCALING] = 2000,
        [EVENTS_USERS] = 10000 };

    return limits[ring];
}
