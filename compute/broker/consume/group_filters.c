/* See group_filters.h. */
#include "compute/broker/consume/group_filters.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/quota/sharing.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/shard.h"
#include "net/rpc/meta_client.h"
#include "net/proto/events.h"

#define MS UINT64_C(1000000)

#define TOLD_SLOTS   8192u  /* a filter that has lost its slot is told again sooner */
#define TOLD_WAYS    4u     /* slots in which one filter may be */
#define TELLING_MAX  1024u  /* on their way at once */
#define TELL_WAIT_MS 30000u /* for a shard without an owner */

#define REPORTS_MAX     32u     /* that are remembered; further ones are in the log alone */
#define REPORT_QUIET_MS 600000u /* between two reports about one group and topic */
#define NOTE_MS         5000u

struct told {
    uint64_t key;
    uint64_t again_ns;
};

struct telling {
    struct ask_all ask;
    struct group_filters *filters; /* borrowed */
    uint8_t request[];
};

struct report {
    struct topic_id topic;
    struct group_id group;
    uint32_t filter_count;
    uint64_t quiet_until_ns; /* its place is free from then on, once it is no longer due */
    bool is_due;             /* the cluster's events do not have it yet */
};

struct group_filters {
    struct group_filters_options options;
    struct env_timer timer;
    struct told *told; /* NULL before the first poll */
    struct sharing tellings;
    struct report reports[REPORTS_MAX];
    struct report *noting; /* the one in `note`; NULL: no call is on its way */
    struct meta_client_call note;
    uint8_t record[EVENTS_RECORD_BYTES_MAX];
};

/* ---- telling the shards ---------------------------------------------------------------------- */

/* The slot with this key, or else the one that is best replaced by it. */
static struct told *told_slot(struct group_filters *filters, uint64_t key)
{
    if (filters->told == NULL)
        filters->told =
            (struct told *)mem_alloc(filters->options.env->mem, TOLD_SLOTS * sizeof(struct told));
    struct told *slots = &filters->told[key % (TOLD_SLOTS / TOLD_WAYS) * TOLD_WAYS];
    struct told *oldest = slots;
    for (uint32_t i = 0; i < TOLD_WAYS; i++) {
        if (slots[i].key == key)
            return &slots[i];
        if (slots[i].again_ns < oldest->again_ns)
            oldest = &slots[i];
    }
    return oldest;
}

static void telling_on_done(struct ask_all *ask)
{
    struct telling *telling = CONTAINER_OF(ask, struct telling, ask);

    sharing_remove(&telling->filters->tellings, ask->request.instance, 1);
    mem_free(telling->filters->options.env->mem, telling);
}

/* Returns false if too many are on their way. */
static bool tell(struct group_filters *filters, struct filter_live_poll poll)
{
    const struct group_filters_options *options = &filters->options;
    const struct view_topic *topic = cluster_view_topic_by_id(options->view, poll.topic);
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(options->view, topic->instance);

    if (instance == NULL ||
        !sharing_take(options->view, &filters->tellings, instance->id, TELLING_MAX))
        return false;
    poll.layout = view_topic_layout(topic, instance);
    if (topic->type == META_TOPIC_LITE)
        poll.layout.queue_count = poll.layout.span;
    size_t size_bytes = filter_live_poll_bytes(&poll);
    struct telling *telling =
        (struct telling *)mem_alloc(options->env->mem, sizeof(*telling) + size_bytes);
    struct writer out = writer_make(telling->request, size_bytes);
    filter_live_poll_encode(&out, &poll);
    ASSERT(!out.failed);
    telling->filters = filters;
    telling->ask = (struct ask_all){ .request = { .instance = instance->id,
                                         .shard = ASK_EVERY_SHARD,
                                         .verb = ASK_GROUP_POLLED,
                                         .bytes = writer_slice(&out) },
        .until_ns = env_turn_ns(options->env) + TELL_WAIT_MS * MS,
        .done = telling_on_done };
    ask_all_submit(options->asker, &telling->ask);
    return true;
}

void group_filters_polled(struct group_filters *filters, struct group_id group,
    struct topic_id topic, const struct filter *filter)
{
    const struct group_filters_options *options = &filters->options;
    const uint64_t names[] = { group.value, topic.value, filter_id(filter) };

    if (*cluster_view_format(options->view) < FORMAT_MESSAGING || options->self->is_stopping)
        return;
    uint64_t key = checksum_xxh3(bytes_make(names, sizeof(names)));
    uint64_t now_ns = env_turn_ns(options->env);
    struct told *told = told_slot(filters, key);
    if (told->key == key && now_ns < told->again_ns)
        return;
    if (tell(filters,
            (struct filter_live_poll){ .group = group, .topic = topic, .filter = *filter }))
        *told = (struct told){ key, now_ns + FILTER_LIVE_TELL_MS * MS };
}

static void renew_one(
    struct group_id group_id, struct topic_id topic, const struct filter *filter, void *context)
{
    struct group_filters *filters = (struct group_filters *)context;
    const struct view_group *group = cluster_view_group_by_id(filters->options.view, group_id);
    const struct view_shard *shard =
        group == NULL ? NULL
                      : cluster_view_shard_by_number(filters->options.view, group->instance, 0);

    if (shard != NULL && !shard->row.is_asleep)
        group_filters_polled(filters, group_id, topic, filter);
}

void group_filters_renew(struct group_filters *filters, const struct session_filters *of_consumer)
{
    struct env *env = filters->options.env;

    session_filters_each_paused(of_consumer, env->mem, env_turn_ns(env) / MS, renew_one, filters);
}

/* ---- reporting filters that differ ----------------------------------------------------------- */

/* Each of the node's shards finds the same, so a report is remembered for a while. */
static void on_differ(
    struct topic_id topic_id, struct group_id group_id, uint32_t count, void *context)
{
    struct group_filters *filters = (struct group_filters *)context;
    const struct group_filters_options *options = &filters->options;
    const struct view_topic *topic = cluster_view_topic_by_id(options->view, topic_id);
    const struct view_group *group = cluster_view_group_by_id(options->view, group_id);
    uint64_t now_ns = env_now_ns(options->env);
    struct report *place = NULL;

    if (topic == NULL || group == NULL)
        return;
    for (uint32_t i = 0; i < REPORTS_MAX; i++) {
        struct report *report = &filters->reports[i];

        if (!report->is_due && report->quiet_until_ns <= now_ns)
            place = report;
        else if (report->topic.value == topic_id.value && report->group.value == group_id.value)
            return;
    }
    LOG_EVENT(options->env, LOG_WARN, "group.filters_differ",
        "instance=%llu group=%s topic=%s filters=%u", (unsigned long long)group->instance.value,
        group->name, topic->name, count);
    if (place != NULL)
        *place = (struct report){ topic_id, group_id, count, now_ns + REPORT_QUIET_MS * MS, true };
}

static void on_noted(struct meta_client_call *call)
{
    struct group_filters *filters = (struct group_filters *)call->context;

    if (call->status == STATUS_OK || status_class(call->status) == STATUS_CLASS_FINAL)
        filters->noting->is_due = false;
    filters->noting = NULL;
}

static void note(struct group_filters *filters, struct report *report)
{
    const struct group_filters_options *options = &filters->options;
    const struct view_topic *topic = cluster_view_topic_by_id(options->view, report->topic);
    const struct view_group *group = cluster_view_group_by_id(options->view, report->group);
    const struct view_instance *instance =
        group == NULL ? NULL : cluster_view_instance(options->view, group->instance);
    struct writer out = writer_make(filters->record, sizeof(filters->record));

    if (topic == NULL || instance == NULL) {
        report->is_due = false;
        return;
    }
    events_record_encode(&out, &(struct events_record){ .type = EVENTS_GROUP_FILTERS_DIFFER,
                                   .to = report->filter_count,
                                   .subject = bytes_from_text(group->name),
                                   .instance = bytes_from_text(instance->name),
                                   .detail = bytes_from_text(topic->name) });
    ASSERT(!out.failed);
    filters->noting = report;
    filters->note = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_GROUP_NOTE, .payload = writer_slice(&out) },
        .deadline_ns = env_now_ns(options->env) + NOTE_MS * MS,
        .done = on_noted,
        .context = filters };
    meta_client_call(options->meta, &filters->note);
}

/* ---- the sweep ------------------------------------------------------------------------------- */

static bool is_concurrent(struct group_id id, void *context)
{
    const struct group_filters *filters = (const struct group_filters *)context;
    const struct view_group *group = cluster_view_group_by_id(filters->options.view, id);

    return group != NULL && !group->fifo;
}

static void sweep_shard(struct shard *shard, void *context)
{
    shard_filter_sweep(shard, &(struct core_filter_hooks){ on_differ, is_concurrent, context });
}

static void on_time(struct env_timer *timer)
{
    struct group_filters *filters = CONTAINER_OF(timer, struct group_filters, timer);

    env_timer_after_ms(filters->options.env, timer, CORE_FILTER_SWEEP_MS, on_time);
    ownership_each_serving(filters->options.ownership, sweep_shard, filters);
    for (uint32_t i = 0; i < REPORTS_MAX && filters->noting == NULL; i++) {
        if (filters->reports[i].is_due)
            note(filters, &filters->reports[i]);
    }
}

struct group_filters *group_filters_create(const struct group_filters_options *options)
{
    struct group_filters *filters =
        (struct group_filters *)mem_alloc(options->env->mem, sizeof(*filters));

    filters->options = *options;
    env_timer_after_ms(options->env, &filters->timer, CORE_FILTER_SWEEP_MS, on_time);
    return filters;
}

void group_filters_stop(struct group_filters *filters)
{
    env_timer_stop(filters->options.env, &filters->timer);
}

void group_filters_destroy(struct group_filters *filters)
{
    struct mem *mem = filters->options.env->mem;

    ASSERT(filters->tellings.total == 0);
    mem_free(mem, filters->told);
    mem_free(mem, filters);
}
