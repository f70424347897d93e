/* See sim_restore.h. One call is in flight at a time. What fails is asked again; in the restore
 * itself from its first step, as a person would run the command again. */
#include "cluster-tests/sim/scenarios/cluster/sim_restore.h"

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_restore.h"
#include "meta/billing/core/ledger.h"
#include "net/proto/backup.h"

#define MS           1000000ull
#define CALL_MS      2000u
#define AGAIN_MS     50u
#define END_MS_MAX   90000u
#define BILLED_MS    12000u
#define ROWS_MAX     2048u
#define STEPS_MAX    4096u
#define SHARDS_MAX   6u
#define ADDED_QUEUES 3u
#define BATCH_BYTES  (64u << 10)
#define KILL_CHANCE  15 /* in 1000, at each step */
#define KILLS_MAX    3u
#define RESTORE_ID   7u

enum phase { PAUSING, BARRIER, CUTTING, GROWING, READING, DELETING, BEGINNING, WRITING, DONE };

struct kept_row {
    struct meta_row row;
    char name[16];
    uint8_t placed[64];
};

struct log {
    uint64_t id, epoch, end;
    uint64_t position; /* read so far */
    uint8_t *blocks;
    size_t used_bytes;
};

/* A command; or, for META_RESTORE_SEGMENT, the blocks of the segment and then its command. */
struct step {
    struct meta_command command;
    struct restore_log end;
    struct bytes blocks;
};

struct sim_restore {
    struct sim_operator *op;
    struct sim_clients *clients;
    struct env *env;
    struct prng prng;
    struct meta_client *meta; /* for a watch of its own */
    struct meta_client_watch_handlers handlers;
    struct rpc_peers *computes;
    struct meta_client_call call;
    struct rpc_call rpc;
    struct env_timer timer;
    enum phase phase;
    bool is_listing, is_closed, is_billed;
    bool grows; /* before the backup, and again in the middle of it */
    uint64_t barrier;
    struct kept_row rows[ROWS_MAX], saved[ROWS_MAX];
    uint32_t row_count, saved_count;
    struct log logs[SHARDS_MAX];
    uint32_t at, replica, kill_count;
    struct restore_size size;
    struct meta_receipt_key recall_key;
    struct step *steps;
    uint32_t step_count;
    struct meta_segment placed; /* of the segment that is being written */
    uint64_t length;            /* that its replica has; UINT64_MAX: not known */
    struct instance_id instance;
    uint64_t first_shard;
    char why[160];
};

static void go_on(struct env_timer *timer);

static void later(struct sim_restore *restore, uint64_t ms)
{
    env_timer_after_ms(restore->env, &restore->timer, ms, go_on);
}

static void enter(struct sim_restore *restore, enum phase phase)
{
    sim_world_say(restore->op->world, "restore: phase %d", (int)phase);
    restore->phase = phase;
    restore->at = restore->replica = 0;
    restore->placed.replica_count = 0;
}

/* ---- the metadata ---------------------------------------------------------------------------- */

static uint64_t key_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_SEGMENT)
        return row->segment.id.shard.value << 32 | row->segment.id.seq;
    if (row->table == META_TABLE_SHARD)
        return row->shard.id.value;
    if (row->table == META_TABLE_TOPIC)
        return row->topic.id.value;
    return row->table == META_TABLE_GROUP ? row->group.id.value : row->instance.id.value;
}

static struct bytes *name_of(struct meta_row *row)
{
    if (row->table == META_TABLE_TOPIC)
        return &row->topic.name;
    if (row->table == META_TABLE_GROUP)
        return &row->group.name;
    return row->table == META_TABLE_INSTANCE ? &row->instance.name : NULL;
}

static void on_row(const struct meta_row *row, void *context)
{
    struct sim_restore *restore = (struct sim_restore *)context;
    struct kept_row *kept = restore->rows, *end = kept + restore->row_count;
    struct env_address address;

    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_COMPUTE &&
        text_parse_address(row->node.rpc, address.host, sizeof(address.host), &address.port) ==
            STATUS_OK)
        rpc_peers_node(restore->computes, row->node.uuid, &address);
    if (row->table < META_TABLE_INSTANCE || row->table > META_TABLE_GROUP)
        return;
    while (kept < end && (kept->row.table != row->table || key_of(&kept->row) != key_of(row)))
        kept++;
    ASSERT(kept < restore->rows + ROWS_MAX);
    restore->row_count += kept == end;
    kept->row = *row;
    if (name_of(&kept->row) != NULL)
        (void)text_copy(kept->name, sizeof(kept->name), *name_of(&kept->row));
    if (row->table == META_TABLE_TOPIC && row->topic.placed_shards.size_bytes > 0) {
        ASSERT(row->topic.placed_shards.size_bytes <= sizeof(kept->placed));
        memcpy(kept->placed, row->topic.placed_shards.base, row->topic.placed_shards.size_bytes);
    }
    if (row->deleted)
        *kept = restore->rows[--restore->row_count];
}

static void on_snapshot(void *context)
{
    ((struct sim_restore *)context)->row_count = 0;
    ((struct sim_restore *)context)->is_listing = true;
}

static void on_index(
    UNUSED uint64_t index, UNUSED uint64_t time_ms, bool is_snapshot, void *context)
{
    ((struct sim_restore *)context)->is_listing &= !is_snapshot;
}

static const struct meta_shard *shard_of(const struct sim_restore *restore, uint32_t number)
{
    const struct kept_row *kept = restore->rows;

    while (kept->row.table != META_TABLE_SHARD || kept->row.shard.number != number)
        kept++;
    return &kept->row.shard;
}

/* The last one that begins at or before the position. */
static const struct meta_segment *segment_at(
    const struct sim_restore *restore, const struct log *log)
{
    const struct meta_segment *found = NULL;

    for (uint32_t i = 0; i < restore->row_count; i++) {
        const struct meta_segment *segment = &restore->rows[i].row.segment;

        if (restore->rows[i].row.table == META_TABLE_SEGMENT &&
            segment->id.shard.value == log->id && segment->base <= log->position &&
            (found == NULL || segment->id.seq > found->id.seq))
            found = segment;
    }
    return found;
}

static void ask_meta(struct sim_restore *restore, struct meta_client_call call, meta_client_cb done)
{
    restore->call = call;
    restore->call.deadline_ns = env_now_ns(restore->env) + CALL_MS * MS;
    restore->call.done = done;
    restore->call.context = restore;
    meta_client_call(restore->meta, &restore->call);
}

static void ask_node(struct sim_restore *restore, struct uuid node, uint16_t method,
    struct bytes payload, rpc_call_cb done)
{
    restore->rpc = (struct rpc_call){ .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(restore->env) + CALL_MS * MS,
        .done = done,
        .context = restore };
    rpc_peers_call(
        method == BACKUP_COMMITTED ? restore->computes : restore->op->storage, node, &restore->rpc);
}

/* ---- the backup ------------------------------------------------------------------------------ */

static void on_barrier(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;

    if (call->status == STATUS_OK) {
        restore->barrier = call->barrier_index;
        enter(restore, CUTTING);
    }
    later(restore, AGAIN_MS);
}

static void on_committed(struct rpc_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    struct log *log = &restore->logs[restore->at];
    struct reader in = { call->answer };
    struct backup_committed committed;
    bool is_told = call->status == STATUS_OK && BACKUP_TAKE(&in, committed) == STATUS_OK &&
                   committed.epoch >= log->epoch;

    if (is_told)
        log->end = committed.position;
    if (is_told && ++restore->at == restore->op->world->options.shards)
        enter(restore, restore->grows ? GROWING : READING);
    later(restore, is_told ? 0 : AGAIN_MS);
}

static void cut(struct sim_restore *restore)
{
    const struct meta_shard *shard = shard_of(restore, restore->at);
    struct log *log = &restore->logs[restore->at];

    if (log->id == 0)
        *log = (struct log){ .id = shard->id.value, .epoch = shard->epoch };
    ask_node(restore, shard->owner.node, BACKUP_COMMITTED, BACKUP_BYTES(log->id), on_committed);
}

static struct meta_command one_more_shard(const struct sim_world *world)
{
    return (struct meta_command){ .type = META_INSTANCE_UPDATE,
        .position = META_SETS_SHARDS,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("default"),
                .shard_count = (uint32_t)world->options.shards + 1 } } };
}

/* The new shard came after the cut, so the backup has it with an empty log. */
static void on_grown(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;

    if (call->status == STATUS_OK) {
        restore->size.shard_count = ++restore->op->world->options.shards;
        enter(restore, READING);
    }
    later(restore, AGAIN_MS);
}

static void on_read(struct rpc_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    struct log *log = &restore->logs[restore->at];
    struct storage_read_result result = { 0 };
    struct reader in = { call->answer };
    struct block_header header;
    size_t block_bytes;

    if (call->status != STATUS_OK || storage_read_result_decode(&in, &result) != STATUS_OK) {
        restore->replica++;
        later(restore, AGAIN_MS);
        return;
    }
    /* A replica that has not heard of a seal may have more: the next segment begins at the seal. */
    while (!restore->is_listing && log->position < log->end &&
           block_verify(result.blocks, &header, &block_bytes) == STATUS_OK &&
           segment_equal(header.segment, segment_at(restore, log)->id)) {
        log->blocks =
            (uint8_t *)mem_realloc(restore->env->mem, log->blocks, log->used_bytes + block_bytes);
        memcpy(log->blocks + log->used_bytes, result.blocks.base, block_bytes);
        log->used_bytes += block_bytes;
        log->position++;
        result.blocks = bytes_after(result.blocks, block_bytes);
    }
    later(restore, 0);
}

static void take_recall_key(struct sim_restore *restore, struct reader in)
{
    struct bytes secret;
    uint64_t id;

    while (reader_u64_le(&in, &id) == STATUS_OK &&
           reader_blob(&in, NAME_BYTES_MAX, &secret) == STATUS_OK) {
        if (id != (restore->op->instance.value | BACKUP_KEY_BIT) ||
            secret.size_bytes != sizeof(restore->recall_key.key))
            continue;
        restore->recall_key.id = BACKUP_KEY_ID;
        memcpy(restore->recall_key.key, secret.base, secret.size_bytes);
    }
}

static void on_counters(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    struct reader in = { call->result };

    if (call->status == STATUS_OK && !restore->is_listing &&
        BACKUP_TAKE(&in, restore->size.counters) == STATUS_OK) {
        take_recall_key(restore, in);
        memcpy(restore->saved, restore->rows, sizeof(restore->saved));
        restore->saved_count = restore->row_count;
        restore->op->judged = 0;
        restore->op->shard_count = 0;
        enter(restore, DELETING);
    }
    later(restore, AGAIN_MS);
}

static void on_cut_seen(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;

    restore->barrier = call->status == STATUS_OK ? call->barrier_index : 0;
    later(restore, AGAIN_MS);
}

static void read_logs(struct sim_restore *restore)
{
    static const struct backup_ask asks[] = { { BACKUP_NO_SECRETS, 0 }, { BACKUP_ALL_SECRETS, 0 } };
    const struct backup_ask *ask = &asks[restore->op->world->options.delay_ms != 0];
    const struct log *log = &restore->logs[restore->at];
    uint8_t payload[64];
    struct writer out = writer_make(payload, sizeof(payload));

    if (restore->barrier == 0) { /* the segments are taken after the positions */
        ask_meta(restore, (struct meta_client_call){ .method = META_BARRIER }, on_cut_seen);
    } else if (log->position < log->end) {
        const struct meta_segment *segment = segment_at(restore, log);

        storage_read_encode(&out, &(struct storage_read_request){
                                      segment->id, log->position - segment->base, BATCH_BYTES });
        ask_node(restore, segment->replicas[restore->replica % segment->replica_count],
            STORAGE_READ, writer_slice(&out), on_read);
    } else if (restore->at + 1 < restore->op->world->options.shards) {
        restore->at++;
        later(restore, 0);
    } else {
        ask_meta(restore,
            (struct meta_client_call){ .method = BACKUP_META, .payload = BACKUP_BYTES(*ask) },
            on_counters);
    }
}

static void on_deleted(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;

    if (call->status == STATUS_OK || call->status == STATUS_NOT_FOUND)
        enter(restore, BEGINNING);
    later(restore, AGAIN_MS);
}

/* ---- the restore ----------------------------------------------------------------------------- */

static struct step *step_add(struct sim_restore *restore, enum meta_command_type type)
{
    ASSERT(restore->step_count < STEPS_MAX);
    struct step *step = &restore->steps[restore->step_count++];

    step->command = (struct meta_command){ .type = type, .epoch = RESTORE_ID };
    return step;
}

/* Each segment becomes one of the new shard. The usage is that of the last METER record's block,
 * which no checker here needs: it stays 0, and sim_restore_bill() looks at positions. */
static void plan_log(struct sim_restore *restore, uint32_t number)
{
    struct log *log = &restore->logs[number];
    const struct shard_id id = { restore->first_shard + number };
    struct block_header header;
    struct step *step = NULL;
    uint32_t chain = 0, seq = 0;
    size_t block_bytes;

    for (size_t at = 0; at < log->used_bytes; at += block_bytes) {
        enum status status =
            block_verify(bytes_make(log->blocks + at, log->used_bytes - at), &header, &block_bytes);

        ASSERT(status == STATUS_OK);
        if (header.index == 0 || step == NULL) {
            step = step_add(restore, META_RESTORE_SEGMENT);
            step->command.row = (struct meta_row){ .table = META_TABLE_SEGMENT,
                .segment = { .id = { id, RESTORE_EPOCH, ++seq },
                    .base = header.base,
                    .replica_count = (uint8_t)restore->op->world->options.replicas } };
            step->blocks.base = log->blocks + at;
            chain = 0;
        }
        header.segment = step->command.row.segment.id;
        header.chain = chain = block_chain(chain, &header);
        block_header_encode(&header, log->blocks + at);
        step->blocks.size_bytes += block_bytes;
        step->command.row.segment.length++;
    }
    step = step_add(restore, META_RESTORE_SHARD);
    step->end.position = log->end;
    step->command.payload = BACKUP_BYTES(step->end);
    step->command.row = (struct meta_row){ .table = META_TABLE_SHARD,
        .shard = { .id = id, .instance = restore->instance, .number = number } };
}

static void plan_rows(
    struct sim_restore *restore, enum meta_table table, enum meta_command_type type)
{
    for (struct kept_row *kept = restore->saved; kept < restore->saved + restore->saved_count;
        kept++) {
        if (kept->row.table != table)
            continue;
        struct meta_row *row = &step_add(restore, type)->command.row;
        *row = kept->row;
        struct bytes *name = name_of(row);
        ASSERT(name != NULL);
        *name = bytes_from_text(kept->name);
        if (table == META_TABLE_TOPIC) {
            row->topic.instance = restore->instance;
            row->topic.placed_shards.base = kept->placed;
        } else if (table == META_TABLE_GROUP) {
            row->group.instance = restore->instance;
        } else {
            row->instance.id = restore->instance;
            row->instance.history = BYTES_NONE;
            row->instance.receipt_keys[1] = restore->recall_key;
        }
    }
}

static void on_begun(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    struct meta_row ids;

    later(restore, AGAIN_MS);
    if (call->status != STATUS_OK || meta_row_decode(&call->answer.rows, &ids) != STATUS_OK)
        return;
    enter(restore, WRITING);
    if (restore->step_count > 0)
        return;
    restore->op->instance = restore->instance = ids.shard.instance;
    restore->op->judged = restore->instance.value;
    restore->first_shard = ids.shard.id.value;
    plan_rows(restore, META_TABLE_TOPIC, META_RESTORE_TOPIC);
    plan_rows(restore, META_TABLE_GROUP, META_RESTORE_GROUP);
    for (uint32_t k = 0; k < restore->size.shard_count; k++)
        plan_log(restore, k);
    plan_rows(restore, META_TABLE_INSTANCE, META_RESTORE_INSTANCE);
    step_add(restore, META_USER_CREATE)->command.row = (struct meta_row){ .table = META_TABLE_USER,
        .user = { .instance = restore->instance,
            .access_key = BYTES_LITERAL(SIM_ACCESS_KEY),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY) } };
    (void)step_add(restore, META_RESTORE_END);
}

static void begin_again(struct sim_restore *restore, const char *what, enum status status)
{
    (void)text_format(restore->why, sizeof(restore->why), "%s: %s", what, status_name(status));
    sim_world_say(restore->op->world, "restore: step %u, %s", restore->at, restore->why);
    if (restore->at + 1 < restore->step_count) /* the end may have been applied */
        enter(restore, BEGINNING);
    later(restore, AGAIN_MS);
}

static void finish(struct sim_restore *restore)
{
    enter(restore, DONE);
    restore->op->world->deeds[SIM_DEED_RESTORE]++;
    for (uint32_t i = 0; i < restore->clients->process_count; i++)
        restore->clients->processes[i].tries = 0; /* C9 is about one shard, and these are new */
    restore->op->world->is_pause = false;
}

static void restore_from_bucket(struct sim_restore *restore)
{
    const struct sim_cold_restored *restored = sim_cold_restore_step(restore->op->world->cold);

    if (restored == NULL) {
        later(restore, AGAIN_MS);
        return;
    }
    restore->instance = restore->op->instance;
    restore->first_shard = restored->first_shard;
    for (uint32_t i = 0; i < restore->size.shard_count; i++)
        restore->logs[i].end = restored->ends[i];
    finish(restore);
}

static void on_command(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    enum meta_command_type type = call->command.type;
    struct meta_row row;

    if (call->status != STATUS_OK && !(type == META_USER_CREATE && call->status == STATUS_EXISTS) &&
        !(type == META_RESTORE_END && call->status == STATUS_CONFLICT)) {
        begin_again(restore, meta_command_name(type), call->status);
        return;
    }
    restore->placed.replica_count = 0;
    if (type == META_RESTORE_PLACE && meta_row_decode(&call->answer.rows, &row) == STATUS_OK &&
        row.segment.state == META_SEGMENT_OPEN) {
        restore->placed = row.segment;
        restore->replica = 0;
        restore->length = UINT64_MAX;
    } else if (++restore->at == restore->step_count) {
        finish(restore);
        return;
    }
    later(restore, 0);
}

static void on_appended(struct rpc_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    struct storage_append_result result = { .status = call->status };
    struct reader in = { call->answer };
    uint16_t count;

    if (call->status != STATUS_OK || storage_parts_decode_begin(&in, &count) != STATUS_OK ||
        storage_append_result_decode(&in, &result) != STATUS_OK || result.status != STATUS_OK) {
        begin_again(restore, "append", result.status);
        return;
    }
    restore->length = result.durable_length;
    /* A disk that lies keeps no promise; a person would give the restore up, and begin anew. */
    if (restore->length == restore->steps[restore->at].command.row.segment.length ||
        result.health == STORAGE_CORRUPT) {
        restore->replica++;
        restore->length = UINT64_MAX;
    }
    later(restore, 0);
}

/* The next blocks that the replica lacks; none, to hear which these are. */
static void append(struct sim_restore *restore, const struct step *step)
{
    struct storage_append_part part = { .segment = restore->placed.id,
        .owner = backup_restore_owner(),
        .epoch = RESTORE_EPOCH,
        .base = step->command.row.segment.base,
        .replica_count = restore->placed.replica_count };
    struct bytes rest = restore->length == UINT64_MAX ? BYTES_NONE : step->blocks;
    struct block_header header;
    size_t block_bytes;

    memcpy(part.replicas, restore->placed.replicas, sizeof(part.replicas));
    for (; part.blocks.size_bytes < BATCH_BYTES &&
           block_verify(rest, &header, &block_bytes) == STATUS_OK;
        rest = bytes_after(rest, block_bytes)) {
        if (header.index < restore->length) {
            part.first++;
            part.chain_prev = header.chain;
            continue;
        }
        part.blocks = bytes_make(
            part.count++ == 0 ? rest.base : part.blocks.base, part.blocks.size_bytes + block_bytes);
    }
    size_t size_bytes = 2 + STORAGE_APPEND_PART_BYTES + part.blocks.size_bytes;
    struct writer out = writer_make(mem_alloc(restore->env->mem, size_bytes), size_bytes);
    storage_parts_encode_begin(&out, 1);
    storage_append_encode_part(&out, &part);
    ask_node(
        restore, part.replicas[restore->replica], BACKUP_APPEND, writer_slice(&out), on_appended);
    mem_free(restore->env->mem, out.base);
}

static void write_next(struct sim_restore *restore)
{
    const struct step *step = &restore->steps[restore->at];
    struct meta_client_call call = { .method = META_COMMAND, .command = step->command };

    if (restore->kill_count < KILLS_MAX && prng_chance(&restore->prng, KILL_CHANCE)) {
        restore->kill_count++;
        begin_again(restore, "killed", STATUS_CANCELLED);
        return;
    }
    if (call.command.type == META_RESTORE_SEGMENT) {
        if (restore->placed.replica_count == 0) {
            call.command.type = META_RESTORE_PLACE;
        } else if (restore->replica < restore->placed.replica_count) {
            append(restore, step);
            return;
        }
        memcpy(call.command.row.segment.replicas, restore->placed.replicas,
            sizeof(restore->placed.replicas));
    }
    ask_meta(restore, call, on_command);
}

static bool are_clients_idle(const struct sim_clients *clients)
{
    for (uint32_t i = 0; i < clients->process_count; i++) {
        if (clients->processes[i].is_busy)
            return false;
    }
    return true;
}

static void go_on(struct env_timer *timer)
{
    struct sim_restore *restore = CONTAINER_OF(timer, struct sim_restore, timer);
    struct meta_client_call call = { .method = META_COMMAND };

    restore->op->world->is_pause = true;
    if (restore->phase == PAUSING && are_clients_idle(restore->clients))
        enter(restore, BARRIER);
    if (restore->phase == PAUSING || restore->is_listing ||
        meta_client_watch_index(restore->meta) < restore->barrier) {
        later(restore, AGAIN_MS);
    } else if (restore->op->world->cold != NULL) {
        restore_from_bucket(restore);
    } else if (restore->phase == BARRIER) {
        ask_meta(restore, (struct meta_client_call){ .method = META_BARRIER }, on_barrier);
    } else if (restore->phase == CUTTING) {
        restore->barrier = 0;
        cut(restore);
    } else if (restore->phase == GROWING) {
        call.command = one_more_shard(restore->op->world);
        ask_meta(restore, call, on_grown);
    } else if (restore->phase == READING) {
        read_logs(restore);
    } else if (restore->phase == DELETING) {
        call.command = (struct meta_command){ .type = META_INSTANCE_DELETE,
            .row = { .table = META_TABLE_INSTANCE,
                .instance = { .id = restore->op->instance, .name = BYTES_LITERAL("default") } } };
        ask_meta(restore, call, on_deleted);
    } else if (restore->phase == BEGINNING) {
        call.command = (struct meta_command){
            .type = META_RESTORE_BEGIN, .epoch = RESTORE_ID, .payload = BACKUP_BYTES(restore->size)
        };
        ask_meta(restore, call, on_begun);
    } else {
        write_next(restore);
    }
}

/* ---- the run --------------------------------------------------------------------------------- */

/* Adds a shard, and queues that are placed in it. Returns false if the format is too old. */
static bool grow(struct sim_operator *op)
{
    struct sim_options *options = &op->world->options;
    struct meta_command command = one_more_shard(op->world);
    char name[16];

    if (sim_operator_submit(op, &command) != STATUS_OK)
        return false;
    options->shards++;
    options->queues += ADDED_QUEUES;
    for (uint32_t i = 0; i < options->topics; i++) {
        command = (struct meta_command){ .type = META_TOPIC_UPDATE,
            .row = { .table = META_TABLE_TOPIC,
                .topic = { .instance = op->instance,
                    .name = bytes_from_text(sim_operator_topic(i, name)),
                    .queue_count = (uint32_t)options->queues } } };
        ASSERT(sim_operator_submit(op, &command) == STATUS_OK);
    }
    return true;
}

struct sim_restore *sim_restore_start(struct sim_operator *op, struct sim_clients *clients)
{
    struct sim_world *world = op->world;
    struct env *env = world->operator_env;
    struct meta_client_options meta = {
        .env = env, .tls = world->operator_tls, .cluster = world->cluster
    };

    if (world->options.restore == 0)
        return NULL;
    ASSERT(world->options.shards <= SHARDS_MAX);
    struct sim_restore *restore = (struct sim_restore *)mem_alloc(env->mem, sizeof(*restore));
    restore->op = op;
    restore->clients = clients;
    restore->env = env;
    restore->is_listing = true;
    restore->grows = world->options.seed % 2 == 0 && world->options.years == 0 &&
                     world->options.shards + 2 <= SHARDS_MAX && grow(op);
    restore->size.instance_count = 1;
    restore->size.shard_count = world->options.shards;
    restore->steps = (struct step *)mem_alloc(env->mem, STEPS_MAX * sizeof(restore->steps[0]));
    prng_init(&restore->prng, world->options.seed ^ 0xbac0b5u);
    for (uint32_t i = 0; i < world->options.meta; i++) {
        (void)text_format(meta.addresses[i].host, sizeof(meta.addresses[i].host), "m%u", i + 1);
        meta.addresses[meta.address_count++].port = 9701;
    }
    restore->meta = meta_client_create(&meta);
    restore->computes = rpc_peers_create(&(struct rpc_peers_options){ .env = env,
        .role = TLS_ROLE_COMPUTE,
        .tls = world->operator_tls,
        .cluster = world->cluster });
    restore->handlers = (struct meta_client_watch_handlers){
        .on_snapshot_begin = on_snapshot, .on_row = on_row, .on_index = on_index, .context = restore
    };
    meta_client_watch(restore->meta, &restore->handlers, false);
    later(restore, prng_between(&restore->prng, 1000, 1000 + world->options.seconds * 1000 / 3));
    return restore;
}

static void wait_ms(struct sim_restore *restore, uint64_t ms)
{
    struct sim_world *world = restore->op->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

const char *sim_restore_end(struct sim_restore *restore)
{
    char last[sizeof(restore->why)];

    if (restore != NULL && restore->phase != DONE)
        sim_cold_mend(restore->op->world->cold);
    for (uint64_t ms = 0; restore != NULL && restore->phase != DONE && ms < END_MS_MAX; ms += 100) {
        wait_ms(restore, 100);
        sim_operator_replace(restore->op);
    }
    if (restore == NULL || restore->phase == DONE)
        return NULL;
    memcpy(last, restore->why, sizeof(last));
    (void)text_format(restore->why, sizeof(restore->why),
        "the restore has not ended after the heal: phase %d, %.80s", (int)restore->phase, last);
    return restore->why;
}

static void on_hours(struct meta_client_call *call)
{
    struct sim_restore *restore = (struct sim_restore *)call->context;
    struct ledger_hour *hour = (struct ledger_hour *)mem_alloc(restore->env->mem, sizeof(*hour));
    struct reader in = { call->status == STATUS_OK ? call->result : BYTES_NONE };
    struct bill_keys keys;
    struct bytes row;

    while (BILL_TAKE(&in, BILL_KEYS, keys) == STATUS_OK &&
           bill_take_text(&in, BILL_ROW_BYTES_MAX, &row) == STATUS_OK &&
           ledger_hour_decode(row, hour) == STATUS_OK) {
        for (const struct ledger_range *range = hour->ranges;
            range < hour->ranges + hour->range_count; range++) {
            restore->is_billed = true;
            if (range->from < restore->logs[range->shard - restore->first_shard].end)
                (void)text_format(restore->why, sizeof(restore->why),
                    "C17: shard %llu is billed from %llu on, which the backup brought",
                    (unsigned long long)range->shard, (unsigned long long)range->from);
        }
    }
    mem_free(restore->env->mem, hour);
}

const char *sim_restore_bill(struct sim_restore *restore)
{
    const struct bill_keys keys = { LEDGER_HOUR, ledger_key(restore->instance.value, 0),
        ledger_key(restore->instance.value + 1, 0) };
    struct bill_buffer request = { .mem = restore->env->mem };

    restore->why[0] = 0;
    BILL_PUT(&request, BILL_KEYS, keys);
    for (uint64_t ms = 0; !restore->is_billed && ms < BILLED_MS; ms += 2 * CALL_MS) {
        ask_meta(restore,
            (struct meta_client_call){
                .method = META_LEDGER, .payload = bill_buffer_bytes(&request) },
            on_hours);
        wait_ms(restore, 2 * CALL_MS);
    }
    bill_buffer_free(&request);
    if (!restore->is_billed)
        return "C17: nothing is billed after the restore";
    return restore->why[0] == 0 ? NULL : restore->why;
}

static void on_closed(void *context)
{
    ((struct sim_restore *)context)->is_closed = true;
}

/* One that has not ended is left to the end of its machine. */
void sim_restore_destroy(struct sim_restore *restore)
{
    if (restore == NULL || restore->phase != DONE)
        return;
    meta_client_close(restore->meta, on_closed, restore);
    while (!restore->is_closed)
        wait_ms(restore, 1);
    restore->is_closed = false;
    rpc_peers_close(restore->computes, on_closed, restore);
    while (!restore->is_closed)
        wait_ms(restore, 1);
    for (uint32_t k = 0; k < SHARDS_MAX; k++)
        mem_free(restore->env->mem, restore->logs[k].blocks);
    mem_free(restore->env->mem, restore->steps);
    mem_free(restore->env->mem, restore);
}
