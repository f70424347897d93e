/* One command is in flight at a time: REGISTER, then ACTIVATE; again when meta does not know this
 * life any more (its silence limit passed, or a voter was restored). */
#include "storage/storage_meta_client.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/rpc/bill_link.h"
#include "net/proto/space.h"
#include "storage/repair.h"
#include "storage/segments/segment_store_cold.h"

#define TIME_LATE_MS 30000 /* no answer is so late */
#define CALL_MS      1000u
#define AGAIN_MS     200u
#define COMPLAIN_MS  5000u
#define COPIED_MS    1000u /* between two commands */
#define WHOLE_MS     2000u /* until a whole copy is reported again */
#define FULL_MS      60000

struct storage_meta_client {
    struct storage_meta_client_options options;
    struct env *env;
    struct meta_client *meta;
    struct repair *repair; /* it needs to know where the others are */
    struct meta_client_watch_handlers handlers;
    struct meta_client_call call, renew_call;
    struct env_timer again_timer, renew_timer, complain_timer;
    uint64_t known_incarnation, known_journal;
    uint64_t incarnation;
    struct bill_link bill;
    struct witness_node witness;
    struct meta_client_call report_call, copied_call, whole_call;
    uint8_t *report; /* in flight */
    uint64_t report_next_ms, copied_next_ms;
    uint64_t row_incarnation;              /* 0: not registered */
    uint64_t moved_bytes, recovered_bytes; /* in earlier lives */
    uint64_t told_bytes;                   /* both, in all lives */
    bool is_telling, is_telling_whole;
    bool is_zone_told;         /* its row has it */
    uint32_t format;           /* the cluster's */
    uint64_t registered_index; /* of this life's first REGISTER */
    const char *rpc, *http;
    uint64_t full_until_ns;
    uint64_t time_ms, time_at_ns; /* cluster time as a leader told it; 0: none has */
    bool is_calling, is_renewing, has_snapshot, is_settled, is_active, is_closing, wants_life;
    void (*closed)(void *context);
    void *closed_context;
};

static void client_register(struct storage_meta_client *client);
static void client_tell_zone(struct storage_meta_client *client);

/* ---- watch ----------------------------------------------------------------------------------- */

static void client_on_begin(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;

    if (client->is_closing)
        return;
    segment_store_names_begin(client->options.store);
    if (client->options.on_begin != NULL)
        client->options.on_begin(client->options.context);
}

/* Empty while the leader may be of a version that cannot read a row with one. */
static struct bytes client_zone(const struct storage_meta_client *client)
{
    return client->options.zone == NULL || client->format < META_ZONE_FORMAT
               ? BYTES_NONE
               : bytes_from_text(client->options.zone);
}

static void client_on_node(struct storage_meta_client *client, const struct meta_row *row)
{
    if (!row->deleted)
        repair_on_node(client->repair, &row->node);
    if (!uuid_equal(row->node.uuid, client->options.node))
        return;
    client->is_zone_told =
        client->options.zone == NULL || bytes_equal_text(row->node.zone, client->options.zone);
    client->known_incarnation = row->deleted ? 0 : row->node.incarnation;
    client->known_journal = row->deleted ? 0 : row->node.journal;
    if (row->node.incarnation == client->incarnation && row->node.state == META_NODE_LOST &&
        client->is_active) {
        LOG_EVENT(client->env, LOG_WARN, "node.lost", "incarnation=%llu",
            (unsigned long long)client->incarnation);
        client->is_active = false; /* it lives: says so again */
        client_register(client);
    }
}

/* Given to this node. If that was before this life, or perhaps, it may have lost what it does not
 * know of it. */
static void client_expect(struct storage_meta_client *client, const struct meta_segment *segment)
{
    const struct segment_store_expected what = { .id = segment->id,
        .base = segment->base,
        .sealed_length = segment->state == META_SEGMENT_SEALED ? segment->length : 0,
        .replica_count = segment->replica_count,
        .replicas = segment->replicas };
    bool is_ours = false;

    for (uint8_t i = 0; i < segment->replica_count && i < REPLICAS_MAX; i++)
        is_ours |= uuid_equal(segment->replicas[i], client->options.node);
    if (!is_ours || segment->replica_count > REPLICAS_MAX)
        return;
    if (!client->is_settled)
        segment_store_unverified_expect(client->options.store, &what);
    segment_store_repair_expect(client->options.store, &what);
}

static void client_on_segment(
    struct storage_meta_client *client, const struct meta_segment *segment)
{
    client_expect(client, segment);
    segment_store_copy_row(client->options.store, segment);
    segment_store_cold_on_row(client->options.store, segment);
    if (uuid_equal(segment->incoming, client->options.node))
        repair_wake(client->repair);
    segment_store_names_segment(client->options.store, segment->id);
    if (segment->state == META_SEGMENT_SEALED)
        segment_store_seal(
            client->options.store, segment->id, segment->length, segment->seal_index);
}

/* REGISTER came behind everything of earlier lives, in meta's log. */
static void client_settle(struct storage_meta_client *client, uint64_t watched_index)
{
    if (client->is_settled || client->registered_index == 0 ||
        watched_index < client->registered_index)
        return;
    client->is_settled = true;
    segment_store_unverified_settle(client->options.store);
}

static void client_on_row(const struct meta_row *row, void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;
    struct segment_store *store = client->options.store;

    if (client->is_closing)
        return;
    if (client->options.on_row != NULL)
        client->options.on_row(client->options.context, row);
    witness_node_on_row(&client->witness, row);
    switch (row->table) {
    case META_TABLE_NODE:
        client_on_node(client, row);
        return;
    case META_TABLE_SHARD:
        if (row->deleted) {
            segment_store_shards_remove(store, row->shard.id);
            return;
        }
        if (!client->is_settled)
            segment_store_raise_epoch(store, row->shard.id, row->shard.epoch, row->shard.owner);
        segment_store_names_shard(store, row->shard.id, row->shard.epoch, row->shard.next_seq);
        segment_store_names_instance(store, row->shard.id, row->shard.instance);
        if (row->shard.trim > 0)
            segment_store_trim(store, row->shard.id, row->shard.trim);
        return;
    case META_TABLE_SEGMENT:
        if (row->deleted || row->segment.state == META_SEGMENT_TRIMMED)
            segment_store_delete(store, row->segment.id);
        else
            client_on_segment(client, &row->segment);
        return;
    case META_TABLE_CLUSTER:
        segment_store_move_hold(store, row->cluster.format == FORMAT_FIRST);
        segment_store_shards_deleted_max(store, row->cluster.deleted_shard_max);
        client->format = store->format = row->cluster.format;
        return;
    case META_TABLE_INSTANCE:
    case META_TABLE_TOPIC:
    case META_TABLE_GROUP:
    case META_TABLE_USER:
        return;
    }
}

static void client_on_proof(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;
    enum witness_node_proof proof = witness_node_proof(&client->witness);

    if (client->has_snapshot || proof == WITNESS_NODE_AWAITED)
        return;
    client->has_snapshot = true;
    env_timer_stop(client->env, &client->complain_timer);
    if (proof == WITNESS_NODE_UNPROVEN)
        segment_store_distrust_tails(client->options.store);
    client->options.on_snapshot(
        client->options.context, client->known_incarnation, client->known_journal);
}

static void client_on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;

    if (client->is_closing)
        return;
    client_settle(client, index);
    witness_node_on_index(&client->witness, index);
    if (client->options.tls != NULL && time_ms > 0)
        tls_context_set_time(client->options.tls, time_ms);
    if (is_snapshot)
        segment_store_names_end(client->options.store);
    segment_store_shards_settle(client->options.store);
    if (client->options.on_index != NULL)
        client->options.on_index(client->options.context);
    client_on_proof(client);
}

static void client_on_revoked(struct bytes why, void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;
    char text[META_TEXT_BYTES_MAX];

    (void)text_format(text, sizeof(text), "meta refused this node: %.*s", (int)why.size_bytes,
        (const char *)why.base);
    if (!client->is_closing)
        client->options.on_refused(client->options.context, STATUS_UNAUTHENTICATED, text);
}

static void client_complain(struct env_timer *timer)
{
    struct storage_meta_client *client =
        CONTAINER_OF(timer, struct storage_meta_client, complain_timer);

    LOG_EVENT(client->env, LOG_WARN, "meta.unreachable", "addresses=%s", client->options.addresses);
    env_timer_after_ms(client->env, &client->complain_timer, COMPLAIN_MS, client_complain);
}

/* ---- what it holds --------------------------------------------------------------------------- */

static_assert(SEGMENTS_MAX <= BILL_TALLIES_MAX, "all fit into one report");

static void add_cold_bytes(
    const struct segment_store *store, const struct segment *segment, struct space_segment *group)
{
    uint64_t local_bytes = u64_min(segment_local_bytes(segment), group->stored.value);

    group->cached_bytes = segment_store_cold_is_droppable(store, segment) ? local_bytes : 0;
    group->cold_bytes = group->stored.value - local_bytes + group->cached_bytes;
}

/* For the bill and for storage limits: a SEGMENT group for each that has bytes. */
static void put_segments(const struct segment_store *store, bool with_cold, struct bill_buffer *out)
{
    for (const struct segment *segment = store->table.segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next) {
        struct space_segment group = { .stored = { segment->id.shard.value, segment->id.seq,
                                           segment_stored_bytes(segment) } };

        if (segment->is_deleted || group.stored.value == 0)
            continue;
        if (with_cold && segment->cold.upload.id != 0)
            add_cold_bytes(store, segment, &group);
        BILL_PUT(out, BILL_SEGMENT, group);
    }
}

static void report_on_done(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;

    mem_free(client->env->mem, client->report);
    client->report = NULL;
}

/* About one a second. Nothing is kept for one that fails. */
static void report(struct storage_meta_client *client)
{
    const struct segment_table *table = &client->options.store->table;
    struct bill_buffer segments = { .mem = client->env->mem };
    uint64_t free_bytes = segment_store_space_bytes(client->options.store);

    if (client->report != NULL || env_now_ms(client->env) < client->report_next_ms ||
        free_bytes == UINT64_MAX)
        return;
    client->report_next_ms = env_now_ms(client->env) + space_interval_ms(table->segment_count);
    put_segments(client->options.store, true, &segments);
    size_t size_bytes = SPACE_REPORT_BYTES + segments.used_bytes;
    client->report = (uint8_t *)mem_alloc(client->env->mem, size_bytes);
    struct writer out = writer_make(client->report, size_bytes);
    space_report_encode(&out,
        &(struct space_report){ client->options.node, free_bytes, bill_buffer_bytes(&segments),
 client->options.store->volumes.set.bytes });
    ASSERT(!out.failed);
    bill_buffer_free(&segments);
    client->report_call = (struct meta_client_call){ .method = META_SPACE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(client->env) + CALL_MS * 1000000u,
        .done = report_on_done,
        .context = client };
    meta_client_call(client->meta, &client->report_call);
}

static void copied_on_done(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;
    const struct meta_node *told = &call->command.row.node;

    client->is_telling = false;
    if (call->status == STATUS_OK)
        client->told_bytes = told->moved_bytes + told->recovered_bytes;
}

/* What other nodes copied here, for its row. What is not told when the node ends is not counted. */
static void tell_copied(struct storage_meta_client *client)
{
    const struct storage_metrics *stats = &client->options.store->stats;
    uint64_t moved_bytes = client->moved_bytes + stats->moved_bytes;
    uint64_t recovered_bytes = client->recovered_bytes + stats->recovered_bytes;

    if (client->is_telling || client->row_incarnation == 0 ||
        moved_bytes + recovered_bytes == client->told_bytes ||
        env_now_ms(client->env) < client->copied_next_ms)
        return;
    client->is_telling = true;
    client->copied_next_ms = env_now_ms(client->env) + COPIED_MS;
    client->copied_call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_NODE_COPIED,
            .row = { .table = META_TABLE_NODE,
                .node = { .uuid = client->options.node,
                    .role = META_ROLE_STORAGE,
                    .incarnation = client->row_incarnation,
                    .moved_bytes = moved_bytes,
                    .recovered_bytes = recovered_bytes } } },
        .deadline_ns = env_now_ns(client->env) + CALL_MS * 1000000u,
        .done = copied_on_done,
        .context = client };
    meta_client_call(client->meta, &client->copied_call);
}

static void tell_whole(struct storage_meta_client *client);

/* Whatever the answer is, the segment's row says what came of it. */
static void whole_on_done(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;

    client->is_telling_whole = false;
    if (client->is_active)
        tell_whole(client);
}

/* A copy for which this node is incoming is whole: it may take the place of the outgoing one. */
static void tell_whole(struct storage_meta_client *client)
{
    struct meta_segment told = { .incoming = client->options.node };

    if (client->is_telling_whole ||
        !segment_store_copy_take_whole(client->options.store, WHOLE_MS, &told.id, &told.set_index))
        return;
    client->is_telling_whole = true;
    client->whole_call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_SEGMENT_COPIED,
            .row = { .table = META_TABLE_SEGMENT, .segment = told } },
        .deadline_ns = env_now_ns(client->env) + CALL_MS * UINT64_C(1000000),
        .done = whole_on_done,
        .context = client };
    meta_client_call(client->meta, &client->whole_call);
}

static void on_stored(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;

    if (client->is_active)
        tell_whole(client);
}

/* ---- renew ----------------------------------------------------------------------------------- */

/* Cluster time goes on where no leader is: the next one asks. 0: none has told it. */
static uint64_t told_ms(const struct storage_meta_client *client)
{
    return client->time_ms == 0
               ? 0
               : client->time_ms + (env_now_ns(client->env) - client->time_at_ns) / 1000000u;
}

/* What is a little earlier is an answer that was late; what is much earlier was set back. */
static void hear_time(struct storage_meta_client *client, uint64_t time_ms)
{
    uint64_t known_ms = told_ms(client);

    if (client->options.tls != NULL)
        tls_context_set_time(client->options.tls, time_ms);
    if (time_ms < known_ms && known_ms - time_ms <= TIME_LATE_MS)
        return;
    client->time_ms = time_ms;
    client->time_at_ns = env_now_ns(client->env);
}

static void client_on_renewed(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;

    client->is_renewing = false;
    if (client->is_closing || call->status != STATUS_OK)
        return; /* silent: it goes on */
    if (call->renew_result.time_ms != 0)
        hear_time(client, call->renew_result.time_ms);
    if (!call->renew_result.is_known && client->is_active) {
        client->is_active = false;
        client_register(client);
    }
}

/* It reads still, and nothing new is to be placed on it. Where retention frees space again and
 * again, who is nearly full says so all the time. */
static bool client_drains(struct storage_meta_client *client)
{
    const struct segment_store *store = client->options.store;

    if (segment_store_is_nearly_full(store))
        client->full_until_ns = env_now_ns(client->env) + FULL_MS * UINT64_C(1000000);
    return store->journal.is_failed || segment_store_is_full(store) ||
           segment_store_is_slow(store) || store->is_nearly_crowded ||
           env_now_ns(client->env) < client->full_until_ns;
}

static void client_renew(struct env_timer *timer)
{
    struct storage_meta_client *client =
        CONTAINER_OF(timer, struct storage_meta_client, renew_timer);
    bool is_draining = client_drains(client);

    env_timer_after_ms(client->env, &client->renew_timer, client->options.renew_ms, client_renew);
    if (client->is_active && client->format >= SPACE_FORMAT) {
        report(client);
        tell_copied(client);
        tell_whole(client);
        client_tell_zone(client);
    }
    if (client->is_renewing || !client->is_active)
        return;
    client->is_renewing = true;
    client->renew_call = (struct meta_client_call){
        .method = META_RENEW,
        .renew = { .node = { client->options.node, client->incarnation },
            .watch_index = meta_client_watch_index(client->meta),
            .wall_ms = env_wall_ms(client->env),
            .format = FORMAT_READ(client->env),
            .time_ms = told_ms(client),
            .journal = segment_store_journal_seq(client->options.store),
            .state = is_draining ? META_NODE_DRAINING : META_NODE_ACTIVE },
        .deadline_ns = env_now_ns(client->env) + CALL_MS * 1000000u,
        .done = client_on_renewed,
        .context = client,
    };
    meta_client_call(client->meta, &client->renew_call);
}

/* ---- register -------------------------------------------------------------------------------- */

static void client_again(struct env_timer *timer)
{
    client_register(CONTAINER_OF(timer, struct storage_meta_client, again_timer));
}

/* True: not OK, and dealt with. */
static bool client_failed(struct storage_meta_client *client, const struct meta_client_call *call)
{
    char text[320];

    client->is_calling = false;
    if (client->is_closing)
        return true;
    if (call->status == STATUS_OK)
        return false;
    if (call->status == STATUS_FENCED || status_class(call->status) == STATUS_CLASS_FINAL) {
        (void)text_format(text, sizeof(text), "meta refused this node: %.*s",
            (int)call->answer.text.size_bytes, (const char *)call->answer.text.base);
        client->wants_life = false;
        client->options.on_refused(client->options.context, call->status, text);
        return true;
    }
    env_timer_after_ms(client->env, &client->again_timer, AGAIN_MS, client_again);
    return true;
}

static void client_command(
    struct storage_meta_client *client, enum meta_command_type type, meta_client_cb done)
{
    client->is_calling = true;
    client->call = (struct meta_client_call){
        .method = META_COMMAND,
        .command = { .type = type,
            .row = { .table = META_TABLE_NODE,
                .node = { .uuid = client->options.node,
                    .role = META_ROLE_STORAGE,
                    .incarnation = client->incarnation,
                    .disk = client->options.disk,
                    .name = bytes_from_text(client->options.name),
                    .rpc = bytes_from_text(client->rpc),
                    .http = bytes_from_text(client->http),
                    .version = bytes_from_text(TIDE_VERSION),
                    .zone = client_zone(client),
                    .format = FORMAT_READ(client->env),
                    .journal = segment_store_journal_seq(client->options.store) } } },
        .deadline_ns = env_now_ns(client->env) + CALL_MS * 1000000u,
        .done = done,
        .context = client,
    };
    meta_client_call(client->meta, &client->call);
}

static void client_on_zone_told(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;

    client->is_calling = false;
    client->is_zone_told = call->status == STATUS_OK;
    client_register(client); /* if it was given up meanwhile */
}

/* It registered before the cluster had the format. */
static void client_tell_zone(struct storage_meta_client *client)
{
    if (!client->is_zone_told && !client->is_calling && client_zone(client).size_bytes > 0)
        client_command(client, META_NODE_ZONE, client_on_zone_told);
}

static void client_on_activated(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;

    if (client_failed(client, call))
        return;
    client->is_active = true;
    /* A new leader waits for the nodes' clocks. */
    env_timer_after_ms(client->env, &client->renew_timer, 0, client_renew);
    client->options.on_serving(client->options.context);
}

static void client_on_registered(struct meta_client_call *call)
{
    struct storage_meta_client *client = (struct storage_meta_client *)call->context;
    struct meta_row row;

    if (client_failed(client, call))
        return;
    if (client->registered_index == 0 && meta_row_decode(&call->answer.rows, &row) == STATUS_OK &&
        row.table == META_TABLE_NODE) { /* no earlier life changes the row after this */
        client->row_incarnation = row.node.incarnation;
        client->moved_bytes = row.node.moved_bytes;
        client->recovered_bytes = row.node.recovered_bytes;
        client->told_bytes = row.node.moved_bytes + row.node.recovered_bytes;
    }
    if (client->registered_index == 0)
        client->registered_index = call->answer.index;
    client_settle(client, meta_client_watch_index(client->meta));
    client_command(client, META_NODE_ACTIVATE, client_on_activated);
}

static void client_register(struct storage_meta_client *client)
{
    if (client->is_calling || client->is_closing || client->is_active || !client->wants_life)
        return;
    env_timer_stop(client->env, &client->again_timer);
    client_command(client, META_NODE_REGISTER, client_on_registered);
}

static void client_fill_bill(struct bill_link *bill, struct reader asks, struct bill_buffer *out)
{
    const struct storage_meta_client *client = (const struct storage_meta_client *)bill->context;

    (void)asks;
    if (bill->order.wants_lists != 0 && client->is_active)
        put_segments(client->options.store, false, out);
}

void storage_meta_client_register(
    struct storage_meta_client *client, uint64_t incarnation, const char *rpc, const char *http)
{
    ASSERT(!client->wants_life);
    client->wants_life = true;
    client->incarnation = incarnation;
    client->rpc = rpc;
    client->http = http;
    client_register(client);
    client_renew(&client->renew_timer);
}

/* ---- life ------------------------------------------------------------------------------------ */

static void client_on_witness_open(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;

    meta_client_watch(client->meta, &client->handlers, false);
    meta_client_watch_revoked(client->meta, client_on_revoked);
}

enum status storage_meta_client_create(
    const struct storage_meta_client_options *options, struct storage_meta_client **out)
{
    struct meta_client_options meta = {
        .on_addresses = options->on_meta,
        .addresses_context = options->meta_context,
        .env = options->env,
        .tls = options->tls,
        .cluster = options->cluster,
    };

    TRY(meta_client_parse(options->addresses, &meta));
    struct storage_meta_client *client = (struct storage_meta_client *)mem_alloc(
        options->env->mem, sizeof(struct storage_meta_client));
    client->options = *options;
    client->env = options->env;
    client->handlers = (struct meta_client_watch_handlers){
        .on_snapshot_begin = client_on_begin,
        .on_row = client_on_row,
        .on_index = client_on_index,
        .context = client,
    };
    const struct repair_options repair = { .env = options->env,
        .tls = options->tls,
        .cluster = options->cluster,
        .node = options->node,
        .store = options->store,
        .cold = options->cold,
        .rate = options->repair_rate,
        .on_stored = on_stored,
        .context = client };
    client->repair = repair_create(&repair);
    segment_store_move_hold(options->store, true); /* until the cluster's row has come */
    client->meta = meta_client_create(&meta);
    client->witness = (struct witness_node){ .store = options->store,
        .on_proof = client_on_proof,
        .link = { .env = client->env, .meta = client->meta, .report.node = options->node } };
    witness_node_open(&client->witness, options->data, client_on_witness_open, client);
    client->bill = (struct bill_link){ .env = client->env,
        .meta = client->meta,
        .node = options->node,
        .format = &client->format,
        .fill = client_fill_bill,
        .context = client };
    bill_link_start(&client->bill);
    env_timer_after_ms(client->env, &client->complain_timer, COMPLAIN_MS, client_complain);
    *out = client;
    return STATUS_OK;
}

static void client_on_closed(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;
    void (*closed)(void *) = client->closed;
    void *closed_context = client->closed_context;

    mem_free(client->env->mem, client);
    closed(closed_context);
}

static void client_on_witness_closed(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;

    meta_client_close(client->meta, client_on_closed, client);
}

static void client_on_repair_closed(void *context)
{
    struct storage_meta_client *client = (struct storage_meta_client *)context;

    witness_node_close(&client->witness, client_on_witness_closed);
}

void storage_meta_client_close(
    struct storage_meta_client *client, void (*closed)(void *context), void *context)
{
    ASSERT(!client->is_closing);
    client->is_closing = true;
    client->is_active = false;
    client->closed = closed;
    client->closed_context = context;
    env_timer_stop(client->env, &client->again_timer);
    env_timer_stop(client->env, &client->renew_timer);
    env_timer_stop(client->env, &client->complain_timer);
    bill_link_stop(&client->bill);
    witness_link_stop(&client->witness.link);
    repair_close(client->repair, client_on_repair_closed, client);
}

bool storage_meta_client_is_active(const struct storage_meta_client *client)
{
    return client->is_active;
}

uint64_t storage_meta_client_time_ms(const struct storage_meta_client *client)
{
    return told_ms(client);
}

struct repair *storage_meta_client_repair(struct storage_meta_client *client)
{
    return client->repair;
}

struct witness_node *storage_meta_client_witness(struct storage_meta_client *client)
{
    return &client->witness;
}
