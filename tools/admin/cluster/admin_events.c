/* See admin_events.h. */
#include "tools/admin/cluster/admin_events.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/config/config.h"
#include "base/text.h"
#include "net/proto/enrol.h"
#include "net/proto/events.h"
#include "tools/admin/admin_meta.h"
#include "tools/admin/cluster/events_text.h"
#include "tools/admin/messages/message_from.h"

#define LIMIT_DEFAULT 100u
#define LEADER_MS     3000u  /* an election fits */
#define RECORDS_MAX   65536u /* more than all rings hold */

#define OPERATORS_MAX 2048u /* as many as have an event */

struct operator_name {
    struct uuid identity;
    char name[ENROL_NAME_BYTES_MAX + 1];
};

struct admin_events {
    struct admin_meta meta; /* not admin->service, because each read empties its arena */
    const char *what;
    const char *instance; /* NULL: the entries of all instances, and of the cluster */
    bool is_audit;        /* else it reads the events */
    uint64_t since_ms;
    uint64_t before; /* the key above all that are wanted */
    uint64_t after[EVENTS_RING_COUNT];
    struct events_record *records; /* RECORDS_MAX; slices are in meta.arena */
    uint32_t count;
    bool is_leaderless, is_cut_off;
    struct operator_name operators[OPERATORS_MAX];
    uint32_t operator_count;
};

/* clang-format off */
#define READING_FLAGS \
    ADMIN_FLAG(BOOL, "follow", "", \
        "keep printing new entries; with -o json, one object per line", .letter = 'f'), \
    ADMIN_FLAG(TEXT, "since", "TIME", \
        "start at this time, such as -15m or 2026-12-18T04:42:00Z", .is_http = true), \
    ADMIN_FLAG(NUMBER, "limit", "N", \
        "print only the newest N entries (default 100; all with --since)", .is_http = true)
/* clang-format on */

static const struct admin_flag events_flags[] = {
    READING_FLAGS,
    { 0 },
};

static const struct admin_flag audit_flags[] = {
    READING_FLAGS,
    ADMIN_FLAG(TEXT, "instance", "NAME", "list only the changes in this instance"),
    ADMIN_FLAG(NUMBER, "before", "ID",
        "list only the entries before the one with this id, which -o json shows", .is_http = true),
    { 0 },
};

static int parse_since(struct admin *admin, const char *text, uint64_t *out)
{
    uint64_t wall_ms = env_wall_ms(admin->env), ago_ms;
    struct message_from from;

    if (message_from_parse(text, wall_ms, &from) == STATUS_OK && from.kind == MESSAGE_FROM_TIME)
        *out = from.value;
    else if (config_parse_duration_ms(text, &ago_ms) == STATUS_OK)
        *out = wall_ms - u64_min(ago_ms, wall_ms);
    else
        return admin_fail(admin, ADMIN_USAGE, "--since",
            "use a relative time such as -15m, or a time such as 2026-12-18T04:42:00Z",
            "\"%s\" is not a valid time", text);
    return ADMIN_DONE;
}

/* Records beyond `index` are left for the next turn: another ring may have older ones by then. */
static MUST_USE enum status read_ring(
    struct admin_events *reading, uint8_t ring, uint64_t since_ms, uint64_t index)
{
    /* The ring that names the operators belongs to no instance. */
    bool is_narrow = reading->instance != NULL && ring != EVENTS_LASTING &&
                     strlen(reading->instance) <= NAME_BYTES_MAX;
    uint8_t has_more = 1;

    while (has_more != 0) {
        const struct events_request request = { ring, reading->after[ring], since_ms, index,
            is_narrow ? bytes_from_text(reading->instance) : BYTES_NONE };
        uint8_t bytes[32 + NAME_BYTES_MAX];
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct events_record record;
        struct admin_answer answer;
        enum status status;

        events_request_encode(&out, &request);
        admin_meta_call(&reading->meta, EVENTS_READ, writer_slice(&out),
            admin_deadline_ns(reading->meta.admin), &answer);
        TRY(answer.status);
        struct reader page = { answer.result };
        TRY(reader_u8(&page, &has_more));
        while ((status = events_page_next(&page, &record)) == STATUS_OK) {
            if (index != 0 && record.index > index)
                return STATUS_OK;
            if (record.key <= reading->after[ring] || reading->count == RECORDS_MAX)
                return STATUS_INVALID;
            reading->after[ring] = record.key;
            reading->records[reading->count++] = record;
        }
        if (status != STATUS_END || (has_more != 0 && reading->after[ring] == request.after))
            return STATUS_INVALID;
    }
    return STATUS_OK;
}

/* For the audit: the names of those who came by `tidectl login`. */
static MUST_USE enum status read_operators(struct admin_events *reading, uint64_t index)
{
    enum status status = read_ring(reading, EVENTS_LASTING, 0, index);

    for (uint32_t i = 0; i < reading->count && reading->operator_count < OPERATORS_MAX; i++) {
        const struct events_record *record = &reading->records[i];
        struct operator_name *known = &reading->operators[reading->operator_count];

        if (record->type != EVENTS_OPERATOR_JOINED ||
            record->detail.size_bytes != sizeof(struct uuid))
            continue;
        memcpy(known->identity.bytes, record->detail.base, sizeof(struct uuid));
        (void)text_copy(known->name, sizeof(known->name), record->subject);
        reading->operator_count++;
    }
    reading->count = 0;
    return status;
}

static const char *operator_name(const struct admin_events *reading, struct uuid identity)
{
    for (uint32_t i = 0; i < reading->operator_count; i++) {
        if (uuid_equal(reading->operators[i].identity, identity))
            return reading->operators[i].name;
    }
    return NULL;
}

static int by_key(const void *a, const void *b)
{
    uint64_t of_a = ((const struct events_record *)a)->key;
    uint64_t of_b = ((const struct events_record *)b)->key;

    return (of_a > of_b) - (of_a < of_b);
}

/* Commands on shards and segments name nodes, so a tenant does not get them. */
static bool is_hidden(const struct admin *admin, const struct events_record *record)
{
    static const char *const hidden[] = { "shard_", "segment_", "restore" };

    if (admin->actor == NULL || !meta_actor_is_tenant(bytes_from_text(admin->actor)))
        return false;
    for (size_t i = 0; i < ARRAY_COUNT(hidden); i++) {
        if (strncmp(events_command_name(record->type), hidden[i], strlen(hidden[i])) == 0)
            return true;
    }
    return false;
}

/* This comes before the limit, so that only wanted records count toward it. */
static void keep_wanted(struct admin_events *reading)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < reading->count; i++) {
        const struct events_record *record = &reading->records[i];

        if (record->key < reading->before && !is_hidden(reading->meta.admin, record) &&
            (reading->instance == NULL || bytes_equal_text(record->instance, reading->instance)))
            reading->records[kept++] = *record;
    }
    reading->count = kept;
}

/* What has come since the last call. */
static MUST_USE enum status read_all(struct admin_events *reading)
{
    struct admin *admin = reading->meta.admin;
    struct admin_answer barrier;
    enum status status = STATUS_OK;

    arena_reset(&reading->meta.arena);
    reading->count = 0;
    admin_meta_call(&reading->meta, META_BARRIER, BYTES_NONE,
        u64_min(admin_deadline_ns(admin), env_now_ns(admin->env) + LEADER_MS * 1000000ull),
        &barrier);
    bool is_leaderless = barrier.status != STATUS_OK;
    uint64_t index = is_leaderless ? 0 : barrier.barrier_index;
    unsigned first = reading->is_audit ? EVENTS_AUDIT : EVENTS_LASTING;
    unsigned last = reading->is_audit ? EVENTS_AUDIT : EVENTS_SCALING;
    if (reading->is_audit)
        status = read_operators(reading, index);
    for (unsigned ring = first; ring <= last && status == STATUS_OK; ring++)
        status = read_ring(reading, (uint8_t)ring, reading->since_ms, index);
    if (reading->is_audit && status == STATUS_OK) {
        status = read_ring(reading, EVENTS_USERS, reading->since_ms, index);
        if (status == STATUS_INVALID && reading->after[EVENTS_USERS] == 0)
            status = STATUS_OK; /* a voter of a version that has no such ring */
    }
    keep_wanted(reading);
    qsort(reading->records, reading->count, sizeof(reading->records[0]), by_key);
    if (status == STATUS_OK && is_leaderless && !reading->is_leaderless)
        admin_note(admin,
            "no metadata leader responds: these entries are from one voter, and the newest "
            "may be missing");
    reading->is_leaderless = is_leaderless;
    return status;
}

/* The subject of a revocation is the operator's id, because several may have one name. */
static void put_revoked_name(const struct admin_events *reading, const struct events_record *record,
    struct json_value *entry)
{
    char details[ENROL_NAME_BYTES_MAX + 8];
    struct uuid identity;

    if (!reading->is_audit || record->type != META_OPERATOR_REVOKE ||
        text_parse_hex(record->subject, identity.bytes, sizeof(identity.bytes)) != STATUS_OK ||
        operator_name(reading, identity) == NULL)
        return;
    (void)text_format(details, sizeof(details), "name=%s", operator_name(reading, identity));
    json_put_text(entry, "details", details);
}

/* Returns the newest `limit` records of the last read. */
static struct json_value *entries_json(const struct admin_events *reading, uint64_t limit)
{
    struct json_value *array = json_make_array();

    for (uint32_t i = reading->count - (uint32_t)u64_min(limit, reading->count); i < reading->count;
        i++) {
        const struct events_record *record = &reading->records[i];
        struct json_value *entry = events_text_json(record, operator_name(reading, record->caller));

        put_revoked_name(reading, record, entry);
        json_append(array, entry);
    }
    return array;
}

int admin_events_next(struct admin_events *reading, struct json_value **out)
{
    struct admin *admin = reading->meta.admin;
    enum status status = read_all(reading);

    *out = entries_json(reading, UINT64_MAX);
    if (status_class(status) == STATUS_CLASS_FINAL)
        return admin_meta_report(admin, status, reading->what, NULL);
    if (status != STATUS_OK && !reading->is_cut_off)
        admin_advise(admin, "the metadata service is not reachable: retrying");
    reading->is_cut_off = status != STATUS_OK;
    return ADMIN_DONE;
}

int admin_events_begin(struct admin *admin, const struct admin_args *args,
    struct admin_events **out_reading, struct json_value **out)
{
    struct admin_events *reading = (struct admin_events *)mem_alloc(admin->mem, sizeof(*reading));
    const char *since = admin_args_text(args, "since", NULL);
    bool is_audit = admin->command == &admin_audit_list;

    ASSERT(is_audit || admin->command == &admin_cluster_events);

    ADMIN_TRY(since == NULL ? ADMIN_DONE : parse_since(admin, since, &reading->since_ms));
    ADMIN_TRY(admin_meta_open(admin, &reading->meta));
    reading->what = is_audit ? "audit" : "events";
    reading->instance = is_audit ? admin_args_text(args, "instance", NULL) : NULL;
    reading->is_audit = is_audit;
    reading->before = is_audit ? admin_args_number(args, "before", UINT64_MAX) : UINT64_MAX;
    reading->records =
        (struct events_record *)mem_alloc(admin->mem, RECORDS_MAX * sizeof(reading->records[0]));
    enum status status = read_all(reading);
    if (status == STATUS_UNSUPPORTED)
        return admin_fail(admin, ADMIN_FAILED, reading->what, "tidectl cluster upgrade status",
            "the metadata service runs an older version that does not record these entries");
    if (status != STATUS_OK)
        return admin_meta_report(admin, status, reading->what, NULL);
    if (reading->count == 0 && since == NULL && reading->instance == NULL &&
        reading->before == UINT64_MAX)
        admin_note(admin,
            "nothing is recorded yet; an upgraded cluster starts recording after `tidectl "
            "upgrade finalize`");
    *out = entries_json(
        reading, admin_args_number(args, "limit", since == NULL ? LIMIT_DEFAULT : UINT64_MAX));
    *out_reading = reading;
    return ADMIN_DONE;
}

static int list(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_events *reading;

    return admin_events_begin(admin, args, &reading, out);
}

const struct admin_command admin_cluster_events =
    ADMIN_COMMAND("cluster", "events", "[-f] [--since TIME] [--limit N]",
        "List cluster events, such as node failures, leader changes, upgrades and scaling",
        "tidectl cluster events --since -2h", events_flags, 0, 0, .run = list);
const struct admin_command admin_audit_list =
    ADMIN_COMMAND("audit", "list", "[-f] [--since TIME] [--limit N]",
        "List the changes that operators and admin users made, with their outcomes",
        "tidectl audit list --since -24h", audit_flags, 0, 0, .run = list);
