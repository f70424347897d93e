/* See fsm.h. Remembered answers: kind u8 (0: an answer, 1: an acquired epoch), then status u32 and
 * the payload, or epoch u64. */
#include "meta/state/fsm.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/fsm_tenant.h"
#include "meta/state/fsm_user.h"

#define ARENA_BYTES_MAX (16u << 20)
#define COUNTER_BYTES   48

static_assert(2 * FSM_USERS_MAX * META_ROW_BYTES_MAX <= ARENA_BYTES_MAX,
    "the deletion of an instance copies all its users");

enum remembered_kind { REMEMBERED_ANSWER = 0, REMEMBERED_EPOCH = 1 };

struct fsm {
    struct arena arena;
    struct fsm_call call;
    uint8_t *payload;
    size_t payload_capacity_bytes;
};

struct fsm *fsm_create(struct mem *mem, struct store *store)
{
    struct fsm *fsm = (struct fsm *)mem_alloc(mem, sizeof(*fsm));

    fsm->call = (struct fsm_call){ .store = store, .arena = &fsm->arena, .mem = mem };
    arena_init(&fsm->arena, mem, ARENA_BYTES_MAX);
    return fsm;
}

void fsm_destroy(struct fsm *fsm)
{
    arena_deinit(&fsm->arena);
    mem_free(fsm->call.mem, fsm->call.rows);
    mem_free(fsm->call.mem, fsm->payload);
    mem_free(fsm->call.mem, fsm);
}

void fsm_plant(struct fsm *fsm, const char *bug)
{
    fsm->call.bug = bug;
}

/* ---- what handlers say ----------------------------------------------------------------------- */

enum status fsm_call_refuse(struct fsm_call *call, enum status status, const char *format, ...)
{
    va_list args;

    ASSERT(status != STATUS_OK);
    call->status = status;
    va_start(args, format);
    (void)vsnprintf(call->text, sizeof(call->text), format, args);
    va_end(args);
    return status;
}

static struct bytes counter_name(char *out, const char *what, uint64_t instance)
{
    bool fits = text_format(out, COUNTER_BYTES, "%s/%llu", what, (unsigned long long)instance);

    ASSERT(fits);
    return bytes_from_text(out);
}

enum status fsm_call_count(
    struct fsm_call *call, const char *what, uint64_t instance, uint64_t add, uint64_t *out)
{
    char name[COUNTER_BYTES];

    return store_count(call->store, counter_name(name, what, instance), add, out);
}

enum status fsm_call_one_more(
    struct fsm_call *call, const char *what, struct instance_id instance, uint32_t limit)
{
    uint64_t count;

    TRY(fsm_call_count(call, what, instance.value, 0, &count));
    if (count >= limit)
        return fsm_call_refuse(call, STATUS_TOO_LARGE,
            "the instance has %llu %s, the limit: delete some first", (unsigned long long)count,
            what);
    return fsm_call_count(call, what, instance.value, 1, &count);
}

enum status fsm_call_one_less(struct fsm_call *call, const char *what, struct instance_id instance)
{
    uint64_t count;

    TRY(fsm_call_count(call, what, instance.value, 0, &count));
    if (count == 0)
        return STATUS_OK; /* made before they were counted */
    return fsm_call_count(call, what, instance.value, UINT64_MAX, &count);
}

enum status fsm_call_forget_counts(struct fsm_call *call, struct instance_id instance)
{
    static const char *const whats[] = { "topics", "groups", "users", "queues" };
    char name[COUNTER_BYTES];

    for (unsigned i = 0; i < ARRAY_COUNT(whats); i++)
        TRY(store_count_drop(call->store, counter_name(name, whats[i], instance.value)));
    TRY(fsm_reuse_forget(call, instance));
    TRY(fsm_tenant_forget_caps(call, instance));
    return fsm_number_forget(call, instance);
}

enum status fsm_call_unchanged(struct fsm_call *call, const struct meta_row *row)
{
    if (row != NULL)
        fsm_call_add(call, row);
    (void)text_format(call->text, sizeof(call->text), "unchanged");
    return STATUS_OK;
}

void fsm_call_add(struct fsm_call *call, const struct meta_row *row)
{
    ASSERT(call->row_count < META_ANSWER_ROWS_MAX);
    if (call->rows_capacity_bytes - call->rows_bytes < META_ROW_BYTES_MAX) {
        call->rows_capacity_bytes = (call->rows_capacity_bytes + META_ROW_BYTES_MAX) * 2;
        call->rows = (uint8_t *)mem_realloc(call->mem, call->rows, call->rows_capacity_bytes);
    }
    struct writer out =
        writer_make(call->rows + call->rows_bytes, call->rows_capacity_bytes - call->rows_bytes);
    meta_row_encode(&out, row);
    ASSERT(!out.failed);
    call->rows_bytes += out.used_bytes;
    call->row_count++;
}

enum status fsm_call_put(struct fsm_call *call, const struct meta_row *row)
{
    struct meta_row shown = *row;

    TRY(store_put(call->store, row));
    meta_row_hide_secrets(&shown);
    fsm_call_add(call, &shown);
    return STATUS_OK;
}

enum status fsm_call_flag(struct fsm_call *call, struct instance_id instance, char *out)
{
    struct meta_row row;
    enum status status =
        store_get(call->store, call->arena, META_TABLE_INSTANCE, instance.value, 0, &row);

    out[0] = 0;
    if (status == STATUS_OK && !bytes_equal_text(row.instance.name, "default"))
        (void)text_format(out, FSM_FLAG_BYTES, " --instance %.*s", FSM_NAME(row.instance.name));
    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status fsm_call_get(
    struct fsm_call *call, enum meta_table table, uint64_t id, struct meta_row *out)
{
    enum status status = store_get(call->store, call->arena, table, id, 0, out);

    if (status != STATUS_NOT_FOUND)
        return status;
    if (table == META_TABLE_CLUSTER)
        return fsm_call_refuse(call, status, "there is no cluster yet");
    if (table == META_TABLE_SHARD)
        return fsm_call_refuse(call, status, "no shard has the id %llu", (unsigned long long)id);
    return fsm_call_refuse(call, status, "no such %s", meta_row_table_name(table));
}

enum status fsm_call_find(struct fsm_call *call, enum meta_table table, struct meta_row *out)
{
    const struct meta_row *asked = &call->command->row;
    struct instance_id instance = meta_row_instance(asked);
    struct bytes name = table == META_TABLE_TOPIC ? asked->topic.name : asked->group.name;
    const char *kind = meta_row_table_name(table);
    char flag[FSM_FLAG_BYTES];
    enum status status = STATUS_NOT_FOUND;

    if (asked->table == table)
        status = store_find(call->store, call->arena, table, instance.value, name, out);
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(fsm_call_flag(call, instance, flag));
    return fsm_call_refuse(call, status,
        "there is no %s %.*s in this instance; create it with: tidectl %s create %.*s%s", kind,
        FSM_NAME(name), kind, FSM_NAME(name), flag);
}

/* ---- one command ----------------------------------------------------------------------------- */

/* A refusal ends its handler as a failure does, but it is an answer: the log goes on. */
static MUST_USE enum status unless_refused(const struct fsm_call *call, enum status status)
{
    ASSERT_IF(call->status != STATUS_OK, status == call->status);
    return call->status != STATUS_OK ? STATUS_OK : status;
}

static MUST_USE enum status dispatch(struct fsm_call *call)
{
    switch (call->command->type) {
#define META_COMMAND(number, NAME, name, ...)                                                      \
    case META_##NAME:                                                                              \
        return fsm_##name(call);
#include "net/proto/meta_command.def"
#undef META_COMMAND
    }
    return STATUS_VERSION;
}

static MUST_USE enum status run(struct fsm_call *call)
{
    char why[META_TEXT_BYTES_MAX];
    enum status status = call->format >= FORMAT_TENANTS
                             ? fsm_tenant_check(call->store, call->arena, call->command, why)
                             : STATUS_OK;

    if (status == STATUS_DENIED)
        status = fsm_call_refuse(call, status, "%s", why);
    return unless_refused(call, status == STATUS_OK ? dispatch(call) : status);
}

/* Encodes the call's answer into fsm->payload. */
static struct bytes answer_encode(struct fsm *fsm)
{
    struct fsm_call *call = &fsm->call;
    size_t need = 32 + sizeof(call->text) + call->rows_bytes;

    if (fsm->payload_capacity_bytes < need) {
        fsm->payload = (uint8_t *)mem_realloc(fsm->call.mem, fsm->payload, need);
        fsm->payload_capacity_bytes = need;
    }
    struct writer out = writer_make(fsm->payload, fsm->payload_capacity_bytes);
    meta_answer_encode_begin(&out, call->index, bytes_from_text(call->text), call->row_count);
    writer_copy(&out, call->rows, call->rows_bytes);
    ASSERT(!out.failed);
    return writer_slice(&out);
}

static MUST_USE enum status remember(struct fsm *fsm, struct bytes payload)
{
    struct fsm_call *call = &fsm->call;
    uint8_t bytes[STORE_ANSWER_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_row row;

    if (call->is_acquire && call->status == STATUS_OK) {
        struct reader rows = { bytes_make(call->rows, call->rows_bytes) };

        enum status status = meta_row_decode(&rows, &row);
        ASSERT(status == STATUS_OK);
        writer_u8(&out, REMEMBERED_EPOCH);
        writer_u64_le(&out, row.shard.epoch);
    } else {
        writer_u8(&out, REMEMBERED_ANSWER);
        writer_u32_le(&out, (uint32_t)call->status);
        writer_bytes(&out, payload);
    }
    ASSERT(!out.failed); /* every answer but ACQUIRE's has a few rows */
    return store_request_put(call->store, call->command->request, call->index, writer_slice(&out));
}

/* The answer that the command got when it was applied first. */
static MUST_USE enum status repeat(struct fsm *fsm, struct bytes remembered, struct fsm_answer *out)
{
    struct reader in = { remembered };
    uint64_t epoch;
    uint32_t status;
    uint8_t kind;

    if (reader_u8(&in, &kind) != STATUS_OK)
        return STATUS_CORRUPT;
    if (kind == REMEMBERED_EPOCH) {
        if (reader_u64_le(&in, &epoch) != STATUS_OK)
            return STATUS_CORRUPT;
        TRY(unless_refused(&fsm->call, fsm_shard_acquired(&fsm->call, epoch)));
        out->payload = answer_encode(fsm);
        out->status = fsm->call.status;
        return STATUS_OK;
    }
    if (reader_u32_le(&in, &status) != STATUS_OK || status >= STATUS_COUNT)
        return STATUS_CORRUPT;
    out->status = (enum status)status;
    out->payload = in.rest;
    return STATUS_OK;
}

struct bytes fsm_remembered_payload(struct bytes remembered)
{
    struct reader in = { remembered };
    uint32_t status;
    uint8_t kind;

    return reader_u8(&in, &kind) == STATUS_OK && kind == REMEMBERED_ANSWER &&
                   reader_u32_le(&in, &status) == STATUS_OK
               ? in.rest
               : BYTES_NONE;
}

static bool is_remembered(enum status status)
{
    enum status_class class_ = status_class(status);

    return class_ == STATUS_CLASS_OK || class_ == STATUS_CLASS_FINAL;
}

static void call_begin(struct fsm *fsm, uint64_t index, const struct meta_command *command)
{
    struct fsm_call *call = &fsm->call;

    call->command = command;
    call->index = index;
    call->format = store_format(fsm->call.store);
    call->status = STATUS_OK;
    call->text[0] = 0;
    call->rows_bytes = 0;
    call->row_count = 0;
    call->is_acquire = call->is_read = false;
}

enum status fsm_apply(struct fsm *fsm, uint64_t index, struct bytes entry, struct fsm_answer *out)
{
    static const uint8_t none[sizeof(((struct meta_command *)NULL)->request)] = { 0 };
    struct reader in = { entry };
    struct meta_command command;
    struct bytes remembered;

    enum status status = meta_command_decode(&in, &command);
    if (status == STATUS_VERSION)
        return status;
    if (status != STATUS_OK || reader_left(&in) != 0)
        return STATUS_CORRUPT;
    if (meta_command_format(&command) > FORMAT_READ(&fsm->call))
        return STATUS_VERSION;
    bool has_request = memcmp(command.request, none, sizeof(none)) != 0;
    arena_reset(&fsm->arena);
    store_changes_reset(fsm->call.store);
    call_begin(fsm, index, &command);
    if (has_request) {
        status = store_request_get(fsm->call.store, &fsm->arena, command.request, &remembered);
        if (status == STATUS_OK)
            return repeat(fsm, remembered, out);
        if (status != STATUS_NOT_FOUND)
            return status;
    }
    /* Who leads and has not yet applied all stamps no time, or one that is past. A cluster's time
     * begins with one clock; that of a voter who begins it once more does not count. */
    uint64_t time_ms = store_time_ms(fsm->call.store);
    if (command.type == META_CLUSTER_TIME)
        time_ms = command.time_ms;
    else if (time_ms == 0 || command.type != META_CLUSTER_INIT)
        time_ms = u64_max(time_ms, command.time_ms);
    command.time_ms = time_ms;
    store_set_time_ms(fsm->call.store, time_ms);
    TRY(fsm_events_around(&fsm->call, run));
    TRY(fsm_bill_observe(&fsm->call));
    TRY(fsm_deleted_observe(&fsm->call));
    TRY(fsm_user_mirror_observe(&fsm->call));
    /* A refusal changes nothing, or it would not be one. */
    ASSERT_IF(fsm->call.status != STATUS_OK, store_changes(fsm->call.store)->row_count == 0);
    out->status = fsm->call.status;
    out->payload = answer_encode(fsm);
    if (has_request && !fsm->call.is_read && is_remembered(out->status))
        TRY(remember(fsm, out->payload));
    return STATUS_OK;
}

enum status fsm_try(struct fsm *fsm, struct bytes entry, struct fsm_answer *out)
{
    struct store *store = fsm->call.store;
    uint64_t index = store_applied_index(store);

    TRY(store_trial_begin(store));
    return store_trial_end(store, fsm_apply(fsm, index + 1, entry, out));
}
