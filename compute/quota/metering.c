/* See metering.h. */
#define uthash_malloc(size)    mem_alloc(metering->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(metering->options.env->mem, ptr)

#include "compute/quota/metering.h"

#include "base/checksum.h"
#include "base/hash.h"
#include "base/metrics.h"
#include "base/text.h"
#include "compute/quota/sharing.h"
#include "compute/shard/shard_private.h"
#include "net/proto/networks.h"
#include "net/proto/topic_rates.h"
#include "compute/shard/shard_meter.h"
#include "net/rpc/bill_link.h"
#include "net/grpc/grpc_server.h"
#include "net/rpc/rpc_server.h"

#define CUTS_BYTES  (1u << 20) /* of a report; the rest is asked for again */
#define PEERS_KNOWN 256u
#define DELETED_MAX 1024u /* shards in one report; the others come later */

#define RATES_BYTES_MAX (TOPIC_RATES_HEAD_BYTES + TOPIC_RATES_MAX * TOPIC_RATE_BYTES)
#define RATES_CALL_NS   UINT64_C(1000000000)

#define IDLE_MS_MAX     (UINT64_C(49) * 3600000) /* longer than any window of rates */

#define GROUP_OF_SENDS UINT64_MAX

enum traffic_figure { MESSAGES_IN, BYTES_IN, MESSAGES_OUT, BYTES_OUT };

struct traffic_key {
    uint64_t topic, group;
};

struct traffic_row {
    struct traffic_key key;
    struct instance_id instance;
    uint64_t used_ms; /* the end of the last period with traffic */
    uint64_t message_count, body_bytes;
    /* For the next report of rates. Deliveries are counted in the first of `recent`. */
    uint64_t reported_bytes;
    struct {
        uint32_t count, advanced_count;
    } recent[TOPIC_RATE_SEND_KINDS];
    UT_hash_handle hh;
};

struct outbound {
    struct bill_tally tally; /* since the last report */
    uint64_t told_bytes[2];  /* in `periods` */
    UT_hash_handle hh;
};

struct metering {
    struct metering_options options;
    struct bill_link link;
    struct networks internal;
    enum status networks_status;
    struct traffic_row *traffic;
    struct sharing row_counts;
    uint64_t uncounted_count; /* of messages that found no row */
    bool is_crowded;          /* in this period, a row was refused */
    struct traffic_row *scraped; /* the next row of the family that is being collected */
    struct outbound *outbound; /* by instance */
    uint64_t term;             /* of the leader that was told last */
    uint64_t periods[2];       /* the last one that it was told in, and the one before */
    struct {
        uint64_t connection; /* 1 + its number */
        bool is_internal;
    } peers[PEERS_KNOWN];
    struct env_timer rates_timer;
    struct meta_client_call rates_call;
    uint8_t *rates_payload; /* NULL: no call is in flight */
    uint64_t rates_ms;      /* when the current period began */
};

/* ---- for metrics ----------------------------------------------------------------------------- */

/* Ids are counted up by metadata: no client chooses them. */
static unsigned key_hash(struct traffic_key key)
{
    return (unsigned)((key.topic * 0x9e3779b97f4a7c15u + key.group * 0xc2b2ae3d27d4eb4fu) >> 32);
}

/* Growth depends on a topic's sends, so their row comes before those of its groups. */
static struct traffic_row *row_create(struct metering *metering, struct traffic_key key)
{
    struct cluster_view *view = metering->options.view;
    const struct view_topic *topic = cluster_view_topic_by_id(view, (struct topic_id){ key.topic });
    const struct instance_id instance = topic == NULL ? (struct instance_id){ 0 } : topic->instance;
    const struct fair_use use = sharing_use(&metering->row_counts, instance, TRAFFIC_ROWS_MAX);

    if (!sharing_admits(view, use, 1) &&
        !(key.group == GROUP_OF_SENDS && fair_share_admits_urgent(use))) {
        metering->is_crowded = true;
        return NULL;
    }
    struct traffic_row *row =
        (struct traffic_row *)mem_alloc(metering->options.env->mem, sizeof(*row));
    row->key = key;
    row->instance = instance;
    sharing_add(&metering->row_counts, instance, 1);
    HASH_ADD_BYHASHVALUE(hh, metering->traffic, key, sizeof(key), key_hash(key), row);
    return row;
}

static void count_at(struct metering *metering, struct traffic_key key, enum topic_rate_kind kind,
    const struct record_message *messages, uint32_t count)
{
    struct traffic_row *row = NULL;

    HASH_FIND_BYHASHVALUE(hh, metering->traffic, &key, sizeof(key), key_hash(key), row);
    if (row == NULL && (row = row_create(metering, key)) == NULL) {
        metering->uncounted_count += count;
        return;
    }
    row->message_count += count;
    row->recent[kind].count += count;
    if (count > 0 && messages->message_type >= CAPACITY_ADVANCED_FIRST &&
        messages->message_type <= CAPACITY_ADVANCED_LAST)
        row->recent[kind].advanced_count += count;
    for (uint32_t i = 0; i < count; i++)
        row->body_bytes += messages[i].body.size_bytes;
}

void metering_sent(struct metering *metering, struct topic_id topic,
    const struct record_message *messages, uint32_t count)
{
    bool is_pinned = messages->message_type == META_TOPIC_FIFO ||
                     messages->message_type == META_TOPIC_LITE ||
                     messages->message_type == META_TOPIC_PRIORITY;

    count_at(metering, (struct traffic_key){ topic.value, GROUP_OF_SENDS },
        is_pinned ? TOPIC_RATE_PINNED : TOPIC_RATE_FREE, messages, count);
}

void metering_sent_classic(struct metering *metering, struct topic_id topic,
    const struct record_message *messages, uint32_t count)
{
    count_at(metering, (struct traffic_key){ topic.value, GROUP_OF_SENDS }, TOPIC_RATE_CLASSIC,
        messages, count);
}

void metering_received(struct metering *metering, struct topic_id topic, struct group_id group,
    const struct record_message *messages, uint32_t count)
{
    count_at(metering, (struct traffic_key){ topic.value, group.value }, TOPIC_RATE_FREE, messages,
        count);
}

uint64_t metering_uncounted(const struct metering *metering)
{
    return metering->uncounted_count;
}

void metering_each_counter(struct metering *metering,
    void (*visit)(const struct metering_counter *counter, void *context), void *context)
{
    struct traffic_row *row, *next;

    HASH_ITER(hh, metering->traffic, row, next)
    {
        bool is_sent = row->key.group == GROUP_OF_SENDS;
        const struct metering_counter counter = { { row->key.topic },
            { is_sent ? 0 : row->key.group }, is_sent, row->message_count, row->body_bytes };

        visit(&counter, context);
    }
}

struct metering_totals metering_totals(struct metering *metering, struct instance_id instance)
{
    struct metering_totals totals = { 0, 0 };
    struct traffic_row *row, *next;

    HASH_ITER(hh, metering->traffic, row, next)
    {
        const struct view_topic *topic =
            cluster_view_topic_by_id(metering->options.view, (struct topic_id){ row->key.topic });

        if (topic == NULL || topic->instance.value != instance.value)
            continue;
        if (row->key.group == GROUP_OF_SENDS)
            totals.sent_count += row->message_count;
        else
            totals.received_count += row->message_count;
    }
    return totals;
}

/* False: its topic or group is gone. Names have no character that a label would have to escape. */
static bool labels_of(const struct metering_options *options, struct traffic_key key, char *out)
{
    const char *const types[] = { "normal", "fifo", "delay", "transaction", "lite", "priority" };
    const struct view_topic *topic =
        cluster_view_topic_by_id(options->view, (struct topic_id){ key.topic });
    const struct view_group *group =
        cluster_view_group_by_id(options->view, (struct group_id){ key.group });
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(options->view, topic->instance);
    bool is_in = key.group == GROUP_OF_SENDS;
    char cluster[TEXT_UUID_BYTES];

    if (instance == NULL || (group == NULL && !is_in && key.group != 0))
        return false;
    const char *last = group != NULL ? group->name : "";
    if (is_in && topic->type >= 1 && topic->type <= ARRAY_COUNT(types))
        last = types[topic->type - 1];
    text_hex(options->self->cluster.bytes, sizeof(options->self->cluster.bytes), false, cluster);
    const char *name = options->config->name; /* an operator's, and may have any character */
    return text_format(out, METRICS_FAMILY_LABELS_BYTES_MAX,
        "cluster=\"%s\",node_type=\"broker\",node_id=\"%.*s\",instance_id=\"%s\",topic=\"%s\",%s="
        "\"%s\"",
        cluster, (int)u64_min(strcspn(name, "\"\\\n"), NAME_BYTES_MAX), name, instance->name,
        topic->name, is_in ? "message_type" : "consumer_group", last);
}

static void row_drop(struct metering *metering, struct traffic_row *row)
{
    if (metering->scraped == row)
        metering->scraped = (struct traffic_row *)row->hh.next;
    sharing_remove(&metering->row_counts, row->instance, 1);
    HASH_DEL(metering->traffic, row);
    mem_free(metering->options.env->mem, row);
}

/* A scrape drops the rows of what was deleted. */
static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct metering *metering = (struct metering *)family->context;
    bool is_in = family->index == MESSAGES_IN || family->index == BYTES_IN;
    bool is_bytes = family->index == BYTES_IN || family->index == BYTES_OUT;
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];

    if ((*metrics_cursor(page))++ == 0)
        metering->scraped = metering->traffic;
    while (metering->scraped != NULL && !metrics_must_pause(page)) {
        struct traffic_row *row = metering->scraped;

        metering->scraped = (struct traffic_row *)row->hh.next;
        if ((row->key.group == GROUP_OF_SENDS) != is_in)
            continue;
        if (labels_of(&metering->options, row->key, labels)) {
            metrics_put(page, family, labels, is_bytes ? row->body_bytes : row->message_count);
        } else {
            row_drop(metering, row);
            metrics_spend(page, 1);
        }
    }
}

/* ---- for growth ------------------------------------------------------------------------------ */

static uint64_t recent_count(const struct traffic_row *row)
{
    uint64_t count = 0;

    for (unsigned kind = 0; kind < TOPIC_RATE_SEND_KINDS; kind++)
        count += row->recent[kind].count;
    return count;
}

/* The units are estimated from the mean size, so that a request need not look up its instance. */
static void put_rates(
    const struct metering *metering, const struct traffic_row *row, struct writer *out)
{
    struct cluster_view *view = metering->options.view;
    const struct view_topic *topic =
        cluster_view_topic_by_id(view, (struct topic_id){ row->key.topic });
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(view, topic->instance);
    uint64_t mean_bytes = (row->body_bytes - row->reported_bytes) / recent_count(row);
    bool is_sent = row->key.group == GROUP_OF_SENDS;

    for (uint8_t kind = 0; instance != NULL && kind < TOPIC_RATE_SEND_KINDS; kind++) {
        uint64_t count = row->recent[kind].count;
        uint64_t extra_weight = capacity_weight(&instance->capacity, META_TOPIC_FIFO) - 1;
        uint64_t units = (count + extra_weight * row->recent[kind].advanced_count) *
                         capacity_units(capacity_unit_bytes(&instance->capacity), mean_bytes);

        if (count > 0 && out->used_bytes < RATES_BYTES_MAX)
            topic_rates_add(out,
                &(struct topic_rate){ .instance = instance->id,
                    .topic = topic->id,
                    .group = { is_sent ? 0 : row->key.group },
                    .kind = is_sent ? kind : TOPIC_RATE_DELIVERED,
                    .units = (uint32_t)u64_min(units, UINT32_MAX),
                    .kibibytes = (uint32_t)u64_min(count * mean_bytes / 1024 + 1, UINT32_MAX) });
    }
}

static void on_rates_answer(struct meta_client_call *call)
{
    struct metering *metering = (struct metering *)call->context;

    mem_free(metering->options.env->mem, metering->rates_payload);
    metering->rates_payload = NULL;
}

static void report_rates(struct metering *metering, uint64_t period_ms)
{
    struct env *env = metering->options.env;
    size_t rate_count = 0;

    for (const struct traffic_row *row = metering->traffic; row != NULL;
        row = (const struct traffic_row *)row->hh.next)
        rate_count += u64_min(recent_count(row), TOPIC_RATE_SEND_KINDS);
    if (rate_count == 0)
        return;
    size_t size_bytes = TOPIC_RATES_HEAD_BYTES + rate_count * TOPIC_RATE_BYTES;
    metering->rates_payload = (uint8_t *)mem_alloc(env->mem, size_bytes);
    struct writer out = writer_make(metering->rates_payload, size_bytes);
    topic_rates_begin(&out, metering->options.self->uuid, (uint32_t)u64_min(period_ms, UINT32_MAX));
    for (const struct traffic_row *row = metering->traffic; row != NULL;
        row = (const struct traffic_row *)row->hh.next) {
        if (recent_count(row) > 0)
            put_rates(metering, row, &out);
    }
    ASSERT(!out.failed);
    metering->rates_call = (struct meta_client_call){ .method = TOPIC_RATES_REPORT,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(env) + RATES_CALL_NS,
        .done = on_rates_answer,
        .context = metering };
    meta_client_call(metering->options.meta, &metering->rates_call);
}

static bool is_deleted(const struct metering *metering, struct traffic_key key)
{
    struct cluster_view *view = metering->options.view;

    return cluster_view_topic_by_id(view, (struct topic_id){ key.topic }) == NULL ||
           (key.group != GROUP_OF_SENDS && key.group != 0 &&
               cluster_view_group_by_id(view, (struct group_id){ key.group }) == NULL);
}

/* When a row was refused, instances give up idle rows until they hold half of their share. The
 * oldest go first. A row that comes back begins at 0, like a counter after a restart. */
static bool is_dispensable(
    const struct metering *metering, const struct traffic_row *row, uint64_t now_ms)
{
    if (now_ms > row->used_ms + IDLE_MS_MAX)
        return true;
    if (!metering->is_crowded)
        return false;
    const struct fair_use use =
        sharing_use(&metering->row_counts, row->instance, TRAFFIC_ROWS_MAX / 2);
    return is_deleted(metering, row->key) ||
           (row->used_ms != now_ms && !sharing_admits(metering->options.view, use, 1) &&
               use.own * cluster_view_instance_count(metering->options.view) > use.limit / 2);
}

/* A full table is also cleaned here, because a node may never be scraped. */
static void on_rates_timer(struct env_timer *timer)
{
    struct metering *metering = CONTAINER_OF(timer, struct metering, rates_timer);
    uint64_t now_ms = env_now_ms(metering->options.env);
    struct traffic_row *row, *next;

    env_timer_after_ms(metering->options.env, timer, TOPIC_RATES_PERIOD_MS, on_rates_timer);
    if (metering->rates_payload == NULL && *metering->link.format >= FORMAT_GROWTH)
        report_rates(metering, u64_max(now_ms - metering->rates_ms, TOPIC_RATES_PERIOD_MS));
    metering->rates_ms = now_ms;
    HASH_ITER(hh, metering->traffic, row, next)
    {
        if (recent_count(row) > 0 || row->used_ms == 0)
            row->used_ms = now_ms;
        memset(row->recent, 0, sizeof(row->recent));
        row->reported_bytes = row->body_bytes;
        if (is_dispensable(metering, row, now_ms))
            row_drop(metering, row);
    }
    metering->is_crowded = false;
}

/* ---- for the bill ---------------------------------------------------------------------------- */

bool metering_is_internal(const struct metering *metering, const char *address)
{
    return networks_has(&metering->internal, address);
}

void metering_outbound(struct metering *metering, struct instance_id instance, uint64_t size_bytes)
{
    struct outbound *entry;

    if (instance.value == 0 || *metering->link.format < BILL_FORMAT)
        return;
    HASH_FIND(hh, metering->outbound, &instance.value, sizeof(instance.value), entry);
    if (entry == NULL) {
        entry = (struct outbound *)mem_alloc(metering->options.env->mem, sizeof(*entry));
        entry->tally.id = instance.value;
        HASH_ADD(hh, metering->outbound, tally.id, sizeof(entry->tally.id), entry);
    }
    entry->tally.value += size_bytes;
}

void metering_answered(struct metering *metering, struct instance_id instance,
    const struct grpc_call *call, uint64_t size_bytes)
{
    uint64_t connection = grpc_call_connection(call) + 1, slot = connection % PEERS_KNOWN;

    if (metering->peers[slot].connection != connection) {
        metering->peers[slot].connection = connection;
        metering->peers[slot].is_internal = metering_is_internal(metering, grpc_call_peer(call));
    }
    if (!metering->peers[slot].is_internal)
        metering_outbound(metering, instance, size_bytes);
}

static void outbound_drop(struct metering *metering, struct outbound *entry)
{
    HASH_DELETE(hh, metering->outbound, entry);
    mem_free(metering->options.env->mem, entry);
}

/* The leader before may not have booked it. The ledger knows which periods it has. */
static void outbound_resend(struct metering *metering, struct bill_buffer *out)
{
    struct outbound *entry, *next;

    if (metering->term == metering->link.order.term)
        return;
    metering->term = metering->link.order.term;
    HASH_ITER(hh, metering->outbound, entry, next)
    {
        for (size_t i = 0; i < ARRAY_COUNT(metering->periods); i++) {
            struct bill_tally told = { entry->tally.id, metering->periods[i],
                entry->told_bytes[i] };

            if (told.value > 0)
                BILL_PUT(out, BILL_RESENT, told);
        }
    }
}

static void outbound_tell(struct metering *metering, struct bill_buffer *out)
{
    bool is_new_period = metering->periods[0] != metering->link.order.period;
    struct outbound *entry, *next;

    if (is_new_period) {
        metering->periods[1] = metering->periods[0];
        metering->periods[0] = metering->link.order.period;
    }
    HASH_ITER(hh, metering->outbound, entry, next)
    {
        if (is_new_period) {
            entry->told_bytes[1] = entry->told_bytes[0];
            entry->told_bytes[0] = 0;
        }
        if (entry->tally.value > 0)
            BILL_PUT(out, BILL_OUTBOUND, entry->tally);
        if (*metering->link.format >= BILL_FORMAT_2)
            entry->told_bytes[0] += entry->tally.value;
        entry->tally.value = 0;
        if (entry->told_bytes[0] == 0 && entry->told_bytes[1] == 0)
            outbound_drop(metering, entry);
    }
}

struct client_list {
    struct bill_buffer *out;
    uint32_t count;
};

/* By name, for a client talks to several nodes and counts once. */
static void client_visit(struct session *session, void *context)
{
    struct client_list *list = (struct client_list *)context;
    struct bill_tally tally = { session->instance.value,
        checksum_xxh3(bytes_from_text(session->client_id)), 1 };

    if (session_is_connected(session) && list->count++ < BILL_TALLIES_MAX)
        BILL_PUT(list->out, BILL_CLIENT, tally);
}

static bool put_cut(struct metering *metering, const struct bill_ask *ask, struct bill_buffer *out)
{
    struct shard *shard =
        ownership_serving(metering->options.ownership, (struct shard_id){ ask->shard });

    if (shard != NULL)
        shard_meter_cut(shard, ask, out);
    return shard != NULL;
}

/* A leader of format 7 does not say which hours are closed. */
static void settled_visit(struct shard *shard, void *context)
{
    const struct bill_link *link = (const struct bill_link *)context;

    shard_meter_settled(
        shard, *link->format < BILL_FORMAT_2 ? UINT64_MAX : link->order.unsettled_ms / 1000);
}

struct deleted_list {
    const struct metering_options *options;
    struct bill_buffer *out;
    uint32_t count;
};

static void deleted_visit(const struct view_shard *view, void *context)
{
    struct deleted_list *list = (struct deleted_list *)context;
    struct shard *shard = uuid_equal(view->row.owner.node, list->options->self->uuid)
                              ? ownership_serving(list->options->ownership, view->row.id)
                              : NULL;
    struct space_deleted deleted;

    if (shard != NULL && shard_retention_deleted(shard, &view->row, &deleted) &&
        list->count++ < DELETED_MAX)
        BILL_PUT(list->out, BILL_DELETED, deleted);
}

static void fill(struct bill_link *link, struct reader asks, struct bill_buffer *out)
{
    struct metering *metering = (struct metering *)link->context;
    struct client_list clients = { out, 0 };
    struct bill_ask ask;

    if (link->order.period != 0) {
        outbound_resend(metering, out);
        outbound_tell(metering, out);
    }
    if (*link->format < BILL_FORMAT_2 || link->order.unsettled_ms != 0)
        ownership_each_serving(metering->options.ownership, settled_visit, link);
    if (link->order.wants_lists != 0)
        session_each(metering->options.sessions, client_visit, &clients);
    cluster_view_shards_desired_at(metering->options.view, metering->options.self->uuid,
        deleted_visit,
        &(struct deleted_list){ &metering->options, out, 0 });
    size_t end_bytes = out->used_bytes + CUTS_BYTES;
    while (out->used_bytes < end_bytes && BILL_TAKE(&asks, BILL_ASK, ask) == STATUS_OK)
        (void)put_cut(metering, &ask, out);
}

static void on_cut(struct rpc_request *request, void *context)
{
    struct metering *metering = (struct metering *)context;
    struct bill_buffer out = { .mem = metering->options.env->mem };
    struct reader in = { request->payload };
    enum status status = STATUS_INVALID;
    struct bill_ask ask;

    if (BILL_TAKE(&in, BILL_ASK, ask) == STATUS_OK)
        status = put_cut(metering, &ask, &out) ? STATUS_OK : STATUS_NOT_OWNER;
    rpc_request_answer(request, status, bill_buffer_bytes(&out));
    bill_buffer_free(&out);
}

void metering_serve(struct metering *metering, struct rpc_server *server)
{
    rpc_server_handle(
        server, BILL_OWNER_CUT, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_cut, metering);
}

struct metering *metering_create(const struct metering_options *options)
{
    struct metering *metering = (struct metering *)mem_alloc(options->env->mem, sizeof(*metering));

    metering->options = *options;
    metering->networks_status =
        networks_parse(options->config->internal_networks, &metering->internal);
    metering->link = (struct bill_link){ .env = options->env,
        .meta = options->meta,
        .node = options->self->uuid,
        .format = cluster_view_format(options->view),
        .fill = fill,
        .context = metering };
    bill_link_start(&metering->link);
    on_rates_timer(&metering->rates_timer);
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(options->env->metrics,                                                 \
        &(struct metrics_family){ text, about, METRIC_##type, collect, metering, figure });
#include "compute/quota/traffic_metrics.def"
#undef METRIC
    return metering;
}

enum status metering_networks_status(const struct metering *metering)
{
    return metering->networks_status;
}

void metering_stop(struct metering *metering)
{
    bill_link_stop(&metering->link);
    env_timer_stop(metering->options.env, &metering->rates_timer);
}

void metering_destroy(struct metering *metering)
{
    while (metering->traffic != NULL)
        row_drop(metering, metering->traffic);
    while (metering->outbound != NULL)
        outbound_drop(metering, metering->outbound);
    mem_free(metering->options.env->mem, metering);
}
