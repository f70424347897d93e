/* See meta_link.h. One command is in flight at a time: REGISTER, then ACTIVATE; again when meta
 * does not know this life any more (its silence limit passed, or a voter was restored). */
#include "storage/meta_link.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/bill_link.h"
#include "storage/repair.h"
#include "storage/stored.h"
#include "storage/stored_link.h"

#define TIME_LATE_MS 30000 /* no answer is so late */
#define CALL_MS      1000u
#define AGAIN_MS     200u
#define COMPLAIN_MS  5000u
#define FULL_MS      60000

struct meta_link {
    struct meta_link_options options;
    struct env *env;
    struct meta_client *client;
    struct repair *repair; /* it needs to know where the others are */
    struct meta_client_watch_handlers handlers;
    struct meta_client_call call, renew_call;
    struct env_timer again_timer, renew_timer, complain_timer;
    uint64_t known_incarnation, known_journal;
    uint64_t incarnation;
    struct bill_link bill;
    struct stored_link stored;
    uint32_t format;           /* the cluster's */
    uint64_t registered_index; /* of this life's first REGISTER */
    uint8_t known_state;       /* enum meta_node_state of this node, by the watch */
    const char *rpc, *http;
    uint64_t full_until_ns;
    uint64_t time_ms, time_at_ns; /* cluster time as a leader told it; 0: none has */
    bool is_calling, is_renewing, has_snapshot, is_settled, is_active, is_closing, wants_life;
    void (*closed)(void *context);
    void *closed_context;
};

static void link_register(struct meta_link *link);

/* ---- watch ----------------------------------------------------------------------------------- */

static void link_on_begin(void *context)
{
    struct meta_link *link = (struct meta_link *)context;

    if (!link->is_closing)
        segment_store_names_begin(link->options.store);
}

static void link_on_node(struct meta_link *link, const struct meta_row *row)
{
    if (!row->deleted)
        repair_on_node(link->repair, &row->node);
    if (!uuid_equal(row->node.uuid, link->options.node))
        return;
    link->known_incarnation = row->deleted ? 0 : row->node.incarnation;
    link->known_journal = row->deleted ? 0 : row->node.journal;
    link->known_state = row->deleted ? META_NODE_REMOVED : row->node.state;
    if (row->node.incarnation == link->incarnation && row->node.state == META_NODE_LOST &&
        link->is_active) {
        LOG_EVENT(link->env, LOG_WARN, "node.lost", "incarnation=%llu",
            (unsigned long long)link->incarnation);
        link->is_active = false; /* it lives: says so again */
        link_register(link);
    }
}

/* Given to this node. If that was before this life, or perhaps, it may have lost what it does not
 * know of it. */
static void link_expect(struct meta_link *link, const struct meta_segment *segment)
{
    const struct segment_store_expected what = { .id = segment->id,
        .base = segment->base,
        .sealed_length = segment->state == META_SEGMENT_SEALED ? segment->length : 0,
        .replica_count = segment->replica_count,
        .replicas = segment->replicas };
    bool is_ours = false;

    for (uint8_t i = 0; i < segment->replica_count && i < REPLICAS_MAX; i++)
        is_ours |= uuid_equal(segment->replicas[i], link->options.node);
    if (!is_ours || segment->replica_count > REPLICAS_MAX)
        return;
    if (!link->is_settled)
        segment_store_unverified_expect(link->options.store, &what);
    segment_store_repair_expect(link->options.store, &what);
}

static void link_on_segment(struct meta_link *link, const struct meta_segment *segment)
{
    link_expect(link, segment);
    segment_store_names_segment(link->options.store, segment->id);
    if (segment->state == META_SEGMENT_SEALED)
        segment_store_seal(link->options.store, segment->id, segment->length, segment->seal_index);
}

/* REGISTER came behind everything of earlier lives, in meta's log. */
static void link_settle(struct meta_link *link, uint64_t watched_index)
{
    if (link->is_settled || link->registered_index == 0 || watched_index < link->registered_index)
        return;
    link->is_settled = true;
    segment_store_unverified_settle(link->options.store);
}

static void link_on_row(const struct meta_row *row, void *context)
{
    struct meta_link *link = (struct meta_link *)context;
    struct segment_store *store = link->options.store;

    if (link->is_closing)
        return;
    switch (row->table) {
    case META_TABLE_NODE:
        link_on_node(link, row);
        return;
    case META_TABLE_SHARD:
        if (row->deleted) {
            segment_store_shards_remove(store, row->shard.id);
            return;
        }
        if (!link->is_settled)
            segment_store_floor(store, row->shard.id, row->shard.epoch, row->shard.owner);
        segment_store_names_shard(store, row->shard.id, row->shard.epoch, row->shard.next_seq);
        if (row->shard.trim > 0)
            segment_store_trim(store, row->shard.id, row->shard.trim);
        return;
    case META_TABLE_SEGMENT:
        if (row->deleted || row->segment.state == META_SEGMENT_TRIMMED)
            segment_store_delete(store, row->segment.id);
        else
            link_on_segment(link, &row->segment);
        return;
    case META_TABLE_CLUSTER:
        segment_store_move_hold(store, row->cluster.format == FORMAT_FIRST);
        segment_store_shards_deleted_max(store, row->cluster.deleted_shard_max);
        link->format = row->cluster.format;
        return;
    case META_TABLE_INSTANCE:
    case META_TABLE_TOPIC:
    case META_TABLE_GROUP:
    case META_TABLE_USER:
        return;
    }
}

static void link_on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct meta_link *link = (struct meta_link *)context;

    if (link->is_closing)
        return;
    link_settle(link, index);
    if (link->options.tls != NULL && time_ms > 0)
        tls_context_set_time(link->options.tls, time_ms);
    if (is_snapshot)
        segment_store_names_end(link->options.store);
    segment_store_shards_settle(link->options.store);
    if (!is_snapshot || link->has_snapshot)
        return;
    link->has_snapshot = true;
    env_timer_stop(link->env, &link->complain_timer);
    link->options.on_snapshot(link->options.context);
}

static void link_complain(struct env_timer *timer)
{
    struct meta_link *link = CONTAINER_OF(timer, struct meta_link, complain_timer);

    LOG_EVENT(link->env, LOG_WARN, "meta.unreachable", "addresses=%s", link->options.addresses);
    env_timer_after_ms(link->env, &link->complain_timer, COMPLAIN_MS, link_complain);
}

/* ---- renew ----------------------------------------------------------------------------------- */

/* Cluster time goes on where no leader is: the next one asks. 0: none has told it. */
static uint64_t told_ms(const struct meta_link *link)
{
    return link->time_ms == 0
               ? 0
               : link->time_ms + (env_now_ns(link->env) - link->time_at_ns) / 1000000u;
}

/* What is a little earlier is an answer that was late; what is much earlier was set back. */
static void hear_time(struct meta_link *link, uint64_t time_ms)
{
    uint64_t known_ms = told_ms(link);

    if (link->options.tls != NULL)
        tls_context_set_time(link->options.tls, time_ms);
    if (time_ms < known_ms && known_ms - time_ms <= TIME_LATE_MS)
        return;
    link->time_ms = time_ms;
    link->time_at_ns = env_now_ns(link->env);
}

static void link_on_renewed(struct meta_client_call *call)
{
    struct meta_link *link = (struct meta_link *)call->context;

    link->is_renewing = false;
    if (link->is_closing || call->status != STATUS_OK)
        return; /* silent: it goes on */
    if (call->renew_result.time_ms != 0)
        hear_time(link, call->renew_result.time_ms);
    if (!call->renew_result.is_known && link->is_active) {
        link->is_active = false;
        link_register(link);
    }
}

/* It reads still, and nothing new is to be placed on it. Where retention frees space again and
 * again, who is nearly full says so all the time. */
static bool link_drains(struct meta_link *link)
{
    const struct segment_store *store = link->options.store;

    if (segment_store_is_nearly_full(store))
        link->full_until_ns = env_now_ns(link->env) + FULL_MS * UINT64_C(1000000);
    return segment_store_is_failed(store) || segment_store_is_full(store) ||
           segment_store_is_slow(store) || segment_store_is_nearly_crowded(store) ||
           env_now_ns(link->env) < link->full_until_ns;
}

static void link_renew(struct env_timer *timer)
{
    struct meta_link *link = CONTAINER_OF(timer, struct meta_link, renew_timer);
    bool is_draining = link_drains(link);

    env_timer_after_ms(link->env, &link->renew_timer, link->options.renew_ms, link_renew);
    if (link->is_active)
        stored_link_step(&link->stored, link->format);
    if (link->is_renewing || !link->is_active)
        return;
    link->is_renewing = true;
    link->renew_call = (struct meta_client_call){
        .method = META_RENEW,
        .renew = { .node = { link->options.node, link->incarnation },
            .watch_index = meta_client_watch_index(link->client),
            .wall_ms = env_wall_ms(link->env),
            .format = FORMAT_READ(link->env),
            .time_ms = told_ms(link),
            .journal = segment_store_journal_seq(link->options.store),
            .state = is_draining ? META_NODE_DRAINING : META_NODE_ACTIVE },
        .deadline_ns = env_now_ns(link->env) + CALL_MS * 1000000u,
        .done = link_on_renewed,
        .context = link,
    };
    meta_client_call(link->client, &link->renew_call);
}

/* ---- register -------------------------------------------------------------------------------- */

static void link_again(struct env_timer *timer)
{
    link_register(CONTAINER_OF(timer, struct meta_link, again_timer));
}

/* True: not OK, and dealt with. */
static bool link_failed(struct meta_link *link, const struct meta_client_call *call)
{
    char text[320];

    link->is_calling = false;
    if (link->is_closing)
        return true;
    if (call->status == STATUS_OK)
        return false;
    if (call->status == STATUS_FENCED || status_class(call->status) == STATUS_CLASS_FINAL) {
        (void)text_format(text, sizeof(text), "meta refused this node: %.*s",
            (int)call->answer.text.size_bytes, (const char *)call->answer.text.base);
        link->wants_life = false;
        link->options.on_refused(link->options.context, call->status, text);
        return true;
    }
    env_timer_after_ms(link->env, &link->again_timer, AGAIN_MS, link_again);
    return true;
}

static void link_command(struct meta_link *link, enum meta_command_type type, meta_client_cb done)
{
    link->is_calling = true;
    link->call = (struct meta_client_call){
        .method = META_COMMAND,
        .command = { .type = type,
            .row = { .table = META_TABLE_NODE,
                .node = { .uuid = link->options.node,
                    .role = META_ROLE_STORAGE,
                    .incarnation = link->incarnation,
                    .disk = link->options.disk,
                    .name = bytes_from_text(link->options.name),
                    .rpc = bytes_from_text(link->rpc),
                    .http = bytes_from_text(link->http),
                    .version = bytes_from_text(TIDE_VERSION),
                    .format = FORMAT_READ(link->env),
                    .journal = segment_store_journal_seq(link->options.store) } } },
        .deadline_ns = env_now_ns(link->env) + CALL_MS * 1000000u,
        .done = done,
        .context = link,
    };
    meta_client_call(link->client, &link->call);
}

static void link_on_activated(struct meta_client_call *call)
{
    struct meta_link *link = (struct meta_link *)call->context;

    if (link_failed(link, call))
        return;
    link->is_active = true;
    link->options.on_serving(link->options.context);
}

static void link_on_registered(struct meta_client_call *call)
{
    struct meta_link *link = (struct meta_link *)call->context;
    struct meta_row row;

    if (link_failed(link, call))
        return;
    if (link->registered_index == 0 && meta_row_decode(&call->answer.rows, &row) == STATUS_OK &&
        row.table == META_TABLE_NODE)
        stored_link_registered(&link->stored, &row.node);
    if (link->registered_index == 0)
        link->registered_index = call->answer.index;
    link_settle(link, meta_client_watch_index(link->client));
    link_command(link, META_NODE_ACTIVATE, link_on_activated);
}

static void link_register(struct meta_link *link)
{
    if (link->is_calling || link->is_closing || link->is_active || !link->wants_life)
        return;
    env_timer_stop(link->env, &link->again_timer);
    link_command(link, META_NODE_REGISTER, link_on_registered);
}

static void link_fill_bill(struct bill_link *bill, struct reader asks, struct bill_buffer *out)
{
    const struct meta_link *link = (const struct meta_link *)bill->context;

    (void)asks;
    if (bill->order.wants_lists != 0 && link->is_active)
        stored_put_all(segment_store_table(link->options.store), out);
}

void meta_link_register(
    struct meta_link *link, uint64_t incarnation, const char *rpc, const char *http)
{
    ASSERT(!link->wants_life);
    link->wants_life = true;
    link->incarnation = incarnation;
    link->rpc = rpc;
    link->http = http;
    link_register(link);
    link_renew(&link->renew_timer);
}

/* ---- life ------------------------------------------------------------------------------------ */

static MUST_USE enum status link_parse(const char *text, struct meta_client_options *out)
{
    while (*text != 0) {
        size_t size_bytes = strcspn(text, ",");
        struct env_address *address = &out->addresses[out->address_count];

        if (out->address_count == META_CLIENT_ADDRESSES_MAX)
            return STATUS_TOO_LARGE;
        TRY(text_parse_address(
            bytes_make(text, size_bytes), address->host, sizeof(address->host), &address->port));
        out->address_count++;
        text += size_bytes + (text[size_bytes] == ',' ? 1 : 0);
    }
    return out->address_count == 0 ? STATUS_INVALID : STATUS_OK;
}

enum status meta_link_create(const struct meta_link_options *options, struct meta_link **out)
{
    struct meta_client_options client = {
        .env = options->env,
        .tls = options->tls,
        .cluster = options->cluster,
    };

    TRY(link_parse(options->addresses, &client));
    struct meta_link *link =
        (struct meta_link *)mem_alloc(options->env->mem, sizeof(struct meta_link));
    link->options = *options;
    link->env = options->env;
    link->handlers = (struct meta_client_watch_handlers){
        .on_snapshot_begin = link_on_begin,
        .on_row = link_on_row,
        .on_index = link_on_index,
        .context = link,
    };
    const struct repair_options repair = { .env = options->env,
        .tls = options->tls,
        .cluster = options->cluster,
        .node = options->node,
        .store = options->store };
    link->repair = repair_create(&repair);
    segment_store_move_hold(options->store, true); /* until the cluster's row has come */
    link->client = meta_client_create(&client);
    meta_client_watch(link->client, &link->handlers, false);
    link->bill = (struct bill_link){ .env = link->env,
        .meta = link->client,
        .node = options->node,
        .format = &link->format,
        .fill = link_fill_bill,
        .context = link };
    bill_link_start(&link->bill);
    link->stored = (struct stored_link){
        .env = link->env, .meta = link->client, .store = options->store, .node = options->node
    };
    env_timer_after_ms(link->env, &link->complain_timer, COMPLAIN_MS, link_complain);
    *out = link;
    return STATUS_OK;
}

static void link_on_closed(void *context)
{
    struct meta_link *link = (struct meta_link *)context;
    void (*closed)(void *) = link->closed;
    void *closed_context = link->closed_context;

    mem_free(link->env->mem, link);
    closed(closed_context);
}

static void link_on_repair_closed(void *context)
{
    struct meta_link *link = (struct meta_link *)context;

    meta_client_close(link->client, link_on_closed, link);
}

void meta_link_close(struct meta_link *link, void (*closed)(void *context), void *context)
{
    ASSERT(!link->is_closing);
    link->is_closing = true;
    link->is_active = false;
    link->closed = closed;
    link->closed_context = context;
    env_timer_stop(link->env, &link->again_timer);
    env_timer_stop(link->env, &link->renew_timer);
    env_timer_stop(link->env, &link->complain_timer);
    bill_link_stop(&link->bill);
    repair_close(link->repair, link_on_repair_closed, link);
}

uint64_t meta_link_known_incarnation(const struct meta_link *link)
{
    return link->known_incarnation;
}

uint64_t meta_link_known_journal(const struct meta_link *link)
{
    return link->known_journal;
}

bool meta_link_is_active(const struct meta_link *link)
{
    return link->is_active;
}
