/* A metadata node's directory: the head file, entries and records of raft.db, the rows of state.db.
 * The same decoders as the node's own; nothing is written. A node that runs holds its databases:
 * stop it. */
#include <stdlib.h>
#include <string.h>

#include "base/sql.h"
#include "base/text.h"
#include "meta/raft/raft_head.h"
#include "meta/raft/raft_record.h"
#include "meta/state/store/store.h"
#include "tools/tidedump/dump.h"

#define PATH_BYTES 4096
#define LINE_BYTES 2048

struct dump {
    FILE *out;
    const char *directory;
    bool only_verify;
    struct mem mem;
    uint64_t row_count;
};

static int fail(struct dump *dump, const char *name, enum status status)
{
    (void)fprintf(dump->out, "%s/%s: %s\n", dump->directory, name,
        status == STATUS_IN_USE ? "in use: stop the node first" : dump_status_text(status));
    return status == STATUS_CORRUPT ? DUMP_CORRUPT : DUMP_FAILED;
}

static int worse(int a, int b)
{
    return a > b ? a : b;
}

/* ---- head ------------------------------------------------------------------------------------ */

static int dump_head(struct dump *dump, struct raft_head *head)
{
    char path[PATH_BYTES];
    uint8_t bytes[RAFT_HEAD_FILE_BYTES];

    (void)text_format(path, sizeof(path), "%s/head", dump->directory);
    FILE *file = fopen(path, "rb");
    if (file == NULL)
        return fail(dump, "head", STATUS_NOT_FOUND);
    size_t size = fread(bytes, 1, sizeof(bytes), file);
    (void)fclose(file);
    enum status status = raft_head_pick(bytes_make(bytes, size), head);
    if (status != STATUS_OK)
        return fail(dump, "head", status);
    (void)fprintf(dump->out, "head generation=%llu term=%llu vote=%llu last=%llu chain=%08x\n",
        (unsigned long long)head->generation, (unsigned long long)head->term,
        (unsigned long long)head->vote, (unsigned long long)head->last_index, head->chain);
    return DUMP_OK;
}

/* ---- raft.db --------------------------------------------------------------------------------- */

static void print_entry(struct dump *dump, const struct raft_record_entry *entry)
{
    struct reader in = { entry->payload };
    struct meta_command command;
    char row[LINE_BYTES] = "";

    (void)fprintf(dump->out, "entry %llu term=%llu", (unsigned long long)entry->index,
        (unsigned long long)entry->term);
    if (entry->type == RAFT_RECORD_BARRIER) {
        (void)fputs(" barrier\n", dump->out);
        return;
    }
    if (entry->type == RAFT_RECORD_CHANGE) {
        (void)fprintf(dump->out, " configuration bytes=%zu\n", entry->payload.size_bytes);
        return;
    }
    if (meta_command_decode(&in, &command) != STATUS_OK) {
        (void)fputs(" command of a later version\n", dump->out);
        return;
    }
    if (command.row.table != (enum meta_table)0)
        meta_row_text(&command.row, row, sizeof(row));
    (void)fprintf(dump->out, " %s time_ms=%llu", meta_command_name(command.type),
        (unsigned long long)command.time_ms);
    if (command.shard.value != 0)
        (void)fprintf(dump->out, " shard=%llu", (unsigned long long)command.shard.value);
    if (command.roll.segment.shard.value != 0)
        (void)fprintf(dump->out, " shard=%llu segment=%llu/%u epoch=%llu length=%llu open_next=%d",
            (unsigned long long)command.roll.segment.shard.value,
            (unsigned long long)command.roll.segment.epoch, command.roll.segment.seq,
            (unsigned long long)command.roll.epoch, (unsigned long long)command.roll.length,
            command.roll.open_next);
    (void)fprintf(dump->out, "%s%s\n", row[0] == 0 ? "" : " ", row);
}

static enum status read_record(struct sql *sql, const char *name, uint8_t *out, size_t *bytes)
{
    struct sql_stmt *stmt = sql_prepare(sql, "SELECT row FROM record WHERE name = ? ORDER BY name");

    sql_bind_text(stmt, 0, bytes_from_text(name));
    enum status status = sql_step(stmt);
    if (status == STATUS_OK) {
        struct bytes row = sql_column_bytes(stmt, 0);

        if (row.size_bytes > RAFT_RECORD_BYTES_MAX) {
            status = STATUS_CORRUPT;
        } else {
            memcpy(out, row.base, row.size_bytes);
            *bytes = row.size_bytes;
        }
    }
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_NOT_FOUND : status;
}

static enum status dump_entries(
    struct dump *dump, struct sql *sql, const struct raft_record_state *state)
{
    struct sql_stmt *stmt = sql_prepare(sql, "SELECT row FROM entry ORDER BY idx");
    uint64_t index = state->base_index;
    uint32_t chain = state->base_chain;
    enum status status;

    while ((status = sql_step(stmt)) == STATUS_OK) {
        struct raft_record_entry entry;

        status = raft_record_entry_decode(sql_column_bytes(stmt, 0), chain, &entry);
        if (status != STATUS_OK || entry.index != index + 1) {
            (void)fprintf(dump->out, "entry %llu DAMAGED\n", (unsigned long long)(index + 1));
            return STATUS_CORRUPT;
        }
        index = entry.index;
        chain = entry.chain;
        if (!dump->only_verify)
            print_entry(dump, &entry);
    }
    sql_reset(stmt);
    if (status != STATUS_END)
        return status;
    if (index != state->last_index || chain != state->last_chain) {
        (void)fprintf(dump->out, "entries end at %llu, the state says %llu: DAMAGED\n",
            (unsigned long long)index, (unsigned long long)state->last_index);
        return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

static enum status dump_records(struct dump *dump, struct sql *sql, struct raft_record_state *state)
{
    uint8_t row[RAFT_RECORD_BYTES_MAX];
    size_t bytes = 0;
    struct raft_record_snapshot snapshot;

    TRY(read_record(sql, "state", row, &bytes));
    TRY(raft_record_state_decode(bytes_make(row, bytes), state));
    (void)fprintf(dump->out,
        "raft generation=%llu term=%llu vote=%llu first=%llu last=%llu chain=%08x\n",
        (unsigned long long)state->generation, (unsigned long long)state->term,
        (unsigned long long)state->vote, (unsigned long long)state->base_index + 1,
        (unsigned long long)state->last_index, state->last_chain);
    enum status status = read_record(sql, "snapshot", row, &bytes);
    if (status == STATUS_NOT_FOUND)
        return STATUS_OK;
    TRY(status);
    TRY(raft_record_snapshot_decode(bytes_make(row, bytes), &snapshot));
    (void)fprintf(dump->out, "snapshot index=%llu term=%llu configuration=%llu\n",
        (unsigned long long)snapshot.index, (unsigned long long)snapshot.term,
        (unsigned long long)snapshot.configuration_index);
    return STATUS_OK;
}

static int dump_raft(struct dump *dump, const struct raft_head *head)
{
    struct sql_options options = { .cache_kib = 2048, .read_only = true };
    struct raft_record_state state;
    struct sql *sql;
    char path[PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/raft.db", dump->directory);
    enum status status = sql_open(&dump->mem, path, &options, &sql);
    if (status != STATUS_OK)
        return fail(dump, "raft.db", status);
    status = sql_schema(sql, RAFT_RECORD_SCHEMA); /* else statements of ours would not fit */
    if (status == STATUS_OK)
        status = dump_records(dump, sql, &state);
    if (status == STATUS_OK)
        status = dump_entries(dump, sql, &state);
    sql_close(sql);
    if (status != STATUS_OK)
        return fail(dump, "raft.db", status);
    if (state.generation < head->generation) {
        (void)fprintf(
            dump->out, "raft.db is older than the head file: its latest writes are lost\n");
        return DUMP_CORRUPT;
    }
    if (state.generation == head->generation && state.last_chain != head->chain) {
        (void)fprintf(dump->out, "raft.db does not match the head file\n");
        return DUMP_CORRUPT;
    }
    return DUMP_OK;
}

/* ---- state.db -------------------------------------------------------------------------------- */

static bool row_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct dump *dump = (struct dump *)context;
    char line[LINE_BYTES];

    (void)encoded;
    dump->row_count++;
    if (dump->only_verify)
        return true;
    meta_row_text(row, line, sizeof(line));
    (void)fprintf(dump->out, "%s\n", line);
    return true;
}

static int dump_state(struct dump *dump)
{
    struct store_options options = { .mem = &dump->mem, .read_only = true };
    struct store *store;
    char path[PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/state.db", dump->directory);
    options.path = path;
    enum status status = store_open(&options, &store);
    if (status != STATUS_OK)
        return fail(dump, "state.db", status == STATUS_END ? STATUS_CORRUPT : status);
    for (enum meta_table table = META_TABLE_CLUSTER;
         table <= META_TABLE_LAST && status == STATUS_OK; table = (enum meta_table)(table + 1)) {
        uint64_t a = 0, b = 0;
        bool is_done;

        status = store_each(store, table, &a, &b, row_visit, dump, &is_done);
    }
    (void)fprintf(dump->out, "state applied=%llu hash=%016llx rows=%llu\n",
        (unsigned long long)store_applied_index(store), (unsigned long long)store_hash(store),
        (unsigned long long)dump->row_count);
    store_close(store);
    return status == STATUS_OK ? DUMP_OK : fail(dump, "state.db", status);
}

int dump_meta(const char *directory, bool only_verify, FILE *out)
{
    struct dump dump = { .out = out, .directory = directory, .only_verify = only_verify };
    struct raft_head head = { 0 };

    sql_process_init();
    mem_init(&dump.mem, 0);
    int code = dump_head(&dump, &head);
    code = worse(code, dump_raft(&dump, &head));
    code = worse(code, dump_state(&dump));
    mem_deinit(&dump.mem);
    return code;
}
