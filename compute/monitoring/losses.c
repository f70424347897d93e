/* See losses.h. */
#include "compute/monitoring/losses.h"

#include "base/assert.h"
#include "base/metrics.h"
#include "base/text.h"
#include "compute/monitoring/group_metrics.h"
#include "compute/monitoring/sleep_gauges.h"
#include "compute/quota/sharing.h"
#include "compute/shard/shard_unread.h"
#include "net/proto/events.h"

#define TICK_MS       1000u
#define TICKS_PER_AGE 5u /* the shards find the ages of unfinished messages so often */
#define NOTE_NS       UINT64_C(5000000000)
#define SHOWN_PERCENT 25u

enum loss_figure {
#define METRIC(kind, figure, name, help) figure,
#include "compute/monitoring/loss_metrics.def"
#undef METRIC
};

/* One event, about one account and cause in all shards of this node. */
struct news {
    struct topic_id topic;
    struct group_id group;
    enum loss_cause cause;
    uint64_t count; /* 0: there is no event */
    bool is_bound;
    uint32_t shard_count;
    struct {
        struct shard_id id;
        uint64_t count; /* all of its losses, also those of earlier events */
    } shards[SHARDS_PER_INSTANCE_MAX];
};

struct losses {
    const struct monitoring_sources *sources;
    struct meta_client *meta;
    struct env_timer timer;
    uint64_t tick_count;
    struct loss_table table; /* of the last scrape or probe */
    struct news news;
    struct meta_client_call note;
    bool is_noting, is_stopped;
    uint8_t record[EVENTS_RECORD_BYTES_MAX];
};

/* ---- alarms and metrics ---------------------------------------------------------------------- */

static void gather(struct losses *losses)
{
    const struct monitoring_sources *sources = losses->sources;
    struct sleep_gauges_shards list = { 0 };

    loss_table_free(&losses->table, sources->env->mem);
    sleep_gauges_list(sources, &list);
    for (uint32_t i = 0; i < list.count; i++) {
        struct shard *shard = ownership_serving(sources->ownership, list.ids[i]);

        if (shard != NULL)
            shard_unread_rows(shard, &losses->table);
        else
            sleep_gauges_losses(&cluster_view_shard(sources->view, list.ids[i])->row,
                cluster_view_time_ms(sources->view), sources->env->mem, &losses->table);
    }
    sleep_gauges_list_free(sources, &list);
}

static uint64_t shorter(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms == 0 || b_ms == 0 ? a_ms + b_ms : u64_min(a_ms, b_ms);
}

/* Returns an empty alarm if the row's topic or group was deleted. */
static struct loss_alarm alarm_of(const struct losses *losses, const struct loss_row *row)
{
    struct cluster_view *view = losses->sources->view;
    const struct view_topic *topic = cluster_view_topic_by_id(view, row->topic);
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(view, topic->instance);

    if (instance == NULL || cluster_view_group_by_id(view, row->group) == NULL)
        return (struct loss_alarm){ 0 };
    return (struct loss_alarm){ *row,
        shorter(instance->retention_ms, shorter(topic->retention_ms, topic->lite_ttl_ms)) };
}

static bool is_alarm(const struct loss_alarm *alarm)
{
    return loss_is_expiring(alarm) || loss_is_recent(&alarm->row);
}

static struct instance_id instance_of(const struct losses *losses, const struct loss_alarm *alarm)
{
    const struct view_group *group =
        cluster_view_group_by_id(losses->sources->view, alarm->row.group);

    return group == NULL ? (struct instance_id){ 0 } : group->instance;
}

static bool has_space(const struct losses *losses, const struct sharing *listed,
    const struct loss_alarm *alarm, uint64_t limit)
{
    return sharing_admits(
        losses->sources->view, sharing_use(listed, instance_of(losses, alarm), limit), 1);
}

void losses_show(struct losses *losses, struct compute_metrics *metrics)
{
    gather(losses);
    metrics->expiring_count = metrics->losing_count = 0;
    for (uint32_t i = 0; i < losses->table.count; i++) {
        const struct loss_alarm alarm = alarm_of(losses, &losses->table.rows[i]);

        metrics->expiring_count += loss_is_expiring(&alarm);
        metrics->losing_count += loss_is_recent(&alarm.row);
    }
}

static void on_request(struct rpc_request *request, void *context)
{
    struct losses *losses = (struct losses *)context;
    struct mem *mem = losses->sources->env->mem;
    struct loss_alarm *alarms =
        (struct loss_alarm *)mem_alloc(mem, LOSS_ALARMS_MAX * sizeof(*alarms));
    struct sharing listed = { 0 };

    gather(losses);
    for (uint32_t i = 0; i < losses->table.count; i++) {
        const struct loss_alarm alarm = alarm_of(losses, &losses->table.rows[i]);

        if (!is_alarm(&alarm) || !has_space(losses, &listed, &alarm, LOSS_ALARMS_MAX))
            continue;
        alarms[listed.total] = alarm;
        sharing_add(&listed, instance_of(losses, &alarm), 1);
    }
    rpc_request_answer(request, STATUS_OK, bytes_make(alarms, listed.total * sizeof(*alarms)));
    mem_free(mem, alarms);
}

void losses_serve(struct losses *losses, struct rpc_server *server)
{
    rpc_server_handle(
        server, LOSS_ALARMS, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, losses);
}

/* Returns the number of series that it has put. */
static uint32_t put_series(
    const struct metrics_family *family, struct metrics_page *page, const struct loss_alarm *alarm)
{
    const struct losses *losses = (const struct losses *)family->context;
    const struct loss_row *row = &alarm->row;
    char pair[METRICS_FAMILY_LABELS_BYTES_MAX], labels[METRICS_FAMILY_LABELS_BYTES_MAX];
    bool is_percent = family->index == LOSS_FIGURE_PERCENT;
    uint32_t count = 0;

    if (is_percent ? loss_percent(alarm) < SHOWN_PERCENT : loss_total(row) == 0)
        return 0;
    if (!group_metrics_labels(
            losses->sources, (struct instance_id){ 0 }, row->topic, row->group, pair))
        return 0;
    if (is_percent) {
        metrics_put(page, family, pair, loss_percent(alarm));
        return 1;
    }
    for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
        const struct loss_count *lost = &row->by[cause];
        bool is_count = family->index == LOSS_FIGURE_COUNT;
        const char *bound = lost->is_bound ? ",upper_bound=\"true\"" : ",upper_bound=\"false\"";

        if (lost->count == 0 || !text_format(labels, sizeof(labels), "%s,cause=\"%s\"%s", pair,
                                    loss_cause_name((enum loss_cause)cause), is_count ? bound : ""))
            continue;
        metrics_put(page, family, labels, is_count ? lost->count : lost->age_ms / 1000);
        count++;
    }
    return count;
}

/* A probe may replace the table between two steps of a scrape, so a family never pauses. */
static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    const struct losses *losses = (const struct losses *)family->context;
    struct sharing series = { 0 };

    for (unsigned round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < losses->table.count; i++) {
            const struct loss_alarm alarm = alarm_of(losses, &losses->table.rows[i]);

            if (is_alarm(&alarm) == (round == 0) &&
                has_space(losses, &series, &alarm, LOSSES_SERIES_MAX))
                sharing_add(&series, instance_of(losses, &alarm), put_series(family, page, &alarm));
        }
    }
}

/* ---- events ---------------------------------------------------------------------------------- */

static void news_find(struct shard *shard, void *context)
{
    struct news *news = (struct news *)context;
    const struct account *account = news->topic.value == 0 ? shard_unread_untold(shard) : NULL;

    for (unsigned cause = 0; account != NULL && cause < LOSS_CAUSES; cause++) {
        if (account->by[cause].told < account->by[cause].count)
            *news = (struct news){
                .topic = account->topic, .group = account->group, .cause = (enum loss_cause)cause
            };
    }
}

static void news_add(struct shard *shard, void *context)
{
    struct news *news = (struct news *)context;
    const struct account *account = shard_unread_account(shard, news->topic, news->group);

    if (account == NULL || news->shard_count == ARRAY_COUNT(news->shards))
        return;
    news->count += account->by[news->cause].count - account->by[news->cause].told;
    news->is_bound |= (account->bounds >> news->cause & 1) != 0;
    news->shards[news->shard_count].id = shard_id_of(shard);
    news->shards[news->shard_count++].count = account->by[news->cause].count;
}

static void news_end(struct losses *losses)
{
    const struct news *news = &losses->news;

    for (uint32_t i = 0; i < news->shard_count; i++) {
        struct shard *shard = ownership_serving(losses->sources->ownership, news->shards[i].id);

        if (shard != NULL)
            shard_unread_told(shard, news->topic, news->group, news->cause, news->shards[i].count);
    }
    losses->news = (struct news){ 0 };
}

static void news_tell(struct losses *losses);

static void on_noted(struct meta_client_call *call)
{
    struct losses *losses = (struct losses *)call->context;

    losses->is_noting = false;
    if (losses->is_stopped || call->status != STATUS_OK)
        return;
    news_end(losses);
    news_tell(losses);
}

static void news_tell(struct losses *losses)
{
    const struct monitoring_sources *sources = losses->sources;
    struct writer out = writer_make(losses->record, sizeof(losses->record));
    struct news *news = &losses->news;
    bool is_new = news->count == 0;

    if (is_new)
        ownership_each_serving(sources->ownership, news_find, news);
    if (news->topic.value == 0)
        return;
    if (is_new)
        ownership_each_serving(sources->ownership, news_add, news);
    const struct view_topic *topic = cluster_view_topic_by_id(sources->view, news->topic);
    const struct view_group *group = cluster_view_group_by_id(sources->view, news->group);
    const struct view_instance *instance =
        group == NULL ? NULL : cluster_view_instance(sources->view, group->instance);
    if (topic == NULL || instance == NULL) {
        news_end(losses);
        return;
    }
    if (is_new)
        LOG_EVENT(sources->env, LOG_WARN, "group.messages_lost",
            "instance=%s group=%s topic=%s cause=%s count=%llu upper_bound=%s", instance->name,
            group->name, topic->name, loss_cause_name(news->cause), (unsigned long long)news->count,
            news->is_bound ? "true" : "false");
    events_record_encode(&out, &(struct events_record){ .type = EVENTS_GROUP_MESSAGES_LOST,
                                   .from = 2u * news->cause + news->is_bound,
                                   .to = news->count,
                                   .subject = bytes_from_text(group->name),
                                   .instance = bytes_from_text(instance->name),
                                   .detail = bytes_from_text(topic->name) });
    ASSERT(!out.failed);
    losses->is_noting = true;
    losses->note = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_LOSS_NOTE, .payload = writer_slice(&out) },
        .deadline_ns = env_now_ns(sources->env) + NOTE_NS,
        .done = on_noted,
        .context = losses };
    meta_client_call(losses->meta, &losses->note);
}

/* ---- life ------------------------------------------------------------------------------------ */

static void look_at_shard(struct shard *shard, UNUSED void *context)
{
    shard_unread_look(shard);
}

static void on_tick(struct env_timer *timer)
{
    struct losses *losses = CONTAINER_OF(timer, struct losses, timer);

    if (++losses->tick_count % TICKS_PER_AGE == 0)
        ownership_each_serving(losses->sources->ownership, look_at_shard, NULL);
    if (!losses->is_noting)
        news_tell(losses);
    env_timer_after_ms(losses->sources->env, &losses->timer, TICK_MS, on_tick);
}

struct losses *losses_create(const struct monitoring_sources *sources, struct meta_client *meta)
{
    struct losses *losses = (struct losses *)mem_alloc(sources->env->mem, sizeof(*losses));

    losses->sources = sources;
    losses->meta = meta;
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(sources->env->metrics,                                                 \
        &(struct metrics_family){ text, about, METRIC_##type, collect, losses, figure });
#include "compute/monitoring/loss_metrics.def"
#undef METRIC
    env_timer_after_ms(sources->env, &losses->timer, TICK_MS, on_tick);
    return losses;
}

void losses_stop(struct losses *losses)
{
    losses->is_stopped = true;
    env_timer_stop(losses->sources->env, &losses->timer);
}

void losses_destroy(struct losses *losses)
{
    loss_table_free(&losses->table, losses->sources->env->mem);
    mem_free(losses->sources->env->mem, losses);
}
