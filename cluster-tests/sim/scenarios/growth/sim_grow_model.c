/* See sim_grow_model.h. The rules of net/proto/growth.h are under test, so it does not use them. */
#include "cluster-tests/sim/scenarios/growth/sim_grow_model.h"

#include <inttypes.h>
#include <stdarg.h>

#include "cluster-tests/sim/harness/sim_watch.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "net/proto/layout.h"

PRINTF_LIKE(2, 3)
static void breach(struct sim_grow_model *model, const char *format, ...)
{
    va_list arguments;

    if (model->why[0] != 0)
        return;
    va_start(arguments, format);
    (void)vsnprintf(model->why, sizeof(model->why), format, arguments);
    va_end(arguments);
    sim_world_say(model->op->world, "grow: %s", model->why);
}

void sim_grow_model_init(struct sim_grow_model *model, struct sim_operator *op)
{
    const struct sim_options *options = &op->world->options;

    memset(model, 0, sizeof(*model));
    model->op = op;
    model->wait_ms = sim_world_node(op->world, SIM_META, 1)->meta_config.growth_wait_ms;
    model->initial_shard_count = (uint32_t)options->shards;
    model->may_grow = options->grow != SIM_GROW_UPGRADED;
    for (uint32_t i = 0; i < SIM_TOPICS_MAX; i++)
        model->topics[i].asked_count = (uint32_t)options->queues;
}

/* ---- rows ------------------------------------------------------------------------------------ */

static bool is_left_out_of_consent(const struct meta_topic *row)
{
    return (row->uses & ~META_USE_PULLED) != 0;
}

uint32_t sim_grow_model_classic_max(const struct sim_grow_model *model, uint32_t number)
{
    const struct sim_grow_topic *topic = &model->topics[number];

    if (topic->has_consent || (model->has_consent && !is_left_out_of_consent(&topic->row)))
        return QUEUES_MAX;
    return u32_max(topic->asked_count, meta_topic_classic_queues(&topic->row));
}

bool sim_grow_model_is_open(const struct sim_grow_model *model)
{
    for (uint32_t i = 0; i < SIM_TOPICS_MAX; i++) {
        const struct meta_topic *row = &model->topics[i].row;
        bool has_consent = row->growth == META_GROWTH_AUTO ||
                           (model->is_consent_stored && !is_left_out_of_consent(row));
        bool is_asked = row->asked_queue_count == 0;
        bool is_free = row->growth == META_GROWTH_DEFAULT && (row->uses & ~META_USE_ORDERED) == 0;

        if (((has_consent || is_asked) && meta_topic_classic_queues(row) < row->queue_count) ||
            (is_free && meta_topic_open_queues(row) < row->queue_count))
            return false;
    }
    return true;
}

/* Returns the earliest time of the history at which the cluster's time may be `time_ms`. */
static uint64_t earliest_us(const struct sim_world *world, uint64_t time_ms)
{
    uint64_t sum_ms = env_sim_now_ns(world->sim) / 1000000 + time_ms;
    uint64_t wall_ms = env_wall_ms(world->operator_env) + SIM_TIME_APART_MS_MAX;

    return (sum_ms - u64_min(sum_ms, wall_ms)) * 1000;
}

static void on_topic(struct sim_grow_model *model, uint32_t number, const struct meta_topic *row)
{
    struct sim_grow_topic *topic = &model->topics[number];
    struct layout layout = layout_of_topic(row, model->initial_shard_count);
    uint32_t known_count = topic->row.queue_count;

    sim_world_say(model->op->world, "grow: t%u has %u queues, %u open, %u classic, and uses %u",
        number, row->queue_count, meta_topic_open_queues(row), meta_topic_classic_queues(row),
        row->uses);
    if (row->queue_count < known_count)
        breach(model, "t%u has %u queues after %u", number, row->queue_count, known_count);
    if (meta_topic_classic_queues(row) > sim_grow_model_classic_max(model, number))
        breach(model, "classic producers get %u queues of t%u without consent",
            meta_topic_classic_queues(row), number);
    for (uint32_t queue = 0; queue < row->queue_count; queue++) {
        uint32_t shard = layout_shard(layout, queue);

        if (queue < known_count && shard != topic->shards[queue])
            breach(model, "t%u/%u has moved from shard %u to shard %u", number, queue,
                topic->shards[queue], shard);
        topic->shards[queue] = (uint8_t)shard;
        /* A snapshot may skip growths, and its time is only that of the last one. */
        bool is_doubled =
            !model->op->is_listing && queue >= u32_max(known_count, meta_topic_asked_queues(row));
        if (is_doubled || queue >= meta_topic_open_queues(row))
            topic->closed_until_us[queue] =
                earliest_us(model->op->world, row->grown_ms + model->wait_ms);
    }
    if (known_count != 0 && row->queue_count > known_count)
        model->figures.queue_count += row->queue_count - known_count;
    model->figures.opened_count += topic->row.open_queue_count != 0 && row->open_queue_count == 0;
    topic->row = *row;
}

static void on_shard(struct sim_grow_model *model, const struct meta_shard *shard)
{
    struct sim_options *options = &model->op->world->options;

    ASSERT(shard->number < SIM_SHARDS_MAX);
    uint64_t *id = &model->shard_ids[shard->number];
    if (*id != 0 && *id != shard->id.value)
        breach(model, "shard %u has the ids %" PRIu64 " and %" PRIu64, shard->number, *id,
            shard->id.value);
    model->figures.shard_count += *id == 0 && shard->number >= model->initial_shard_count;
    if (model->figures.shard_count > 0 && !model->may_grow)
        breach(model, "a shard was added before the upgrade was finalized");
    *id = shard->id.value;
    options->shards = u64_max(options->shards, shard->number + 1);
}

void sim_grow_model_on_row(struct sim_grow_model *model, const struct meta_row *row)
{
    uint64_t judged = model->op->judged;
    char name[16];

    if (row->table == META_TABLE_INSTANCE && row->instance.id.value == judged)
        model->is_consent_stored = row->instance.auto_queues == META_SWITCH_ON;
    if (row->table == META_TABLE_SHARD && row->shard.instance.value == judged)
        on_shard(model, &row->shard);
    if (row->table != META_TABLE_TOPIC || row->topic.instance.value != judged)
        return;
    for (uint32_t i = 0; i < SIM_TOPICS_MAX; i++) {
        if (bytes_equal_text(row->topic.name, sim_operator_topic(i, name)))
            on_topic(model, i, &row->topic);
    }
}

/* ---- the history ----------------------------------------------------------------------------- */

static void judge_place(
    struct sim_grow_model *model, uint32_t number, const struct history_event *event)
{
    const struct sim_grow_topic *topic = &model->topics[number];
    uint32_t shard = topic->shards[event->queue];
    bool has_time = event->kind != HISTORY_STORED;

    if (event->queue >= meta_topic_open_queues(&topic->row) ||
        (has_time && event->completed_us < topic->closed_until_us[event->queue]))
        breach(model, "value %" PRIu64 " is in t%u/%u, which was closed", event->value, number,
            event->queue);
    if (event->kind != HISTORY_SEND && event->shard != model->shard_ids[shard])
        breach(model, "value %" PRIu64 " of t%u/%u is in shard %" PRIu64 ", not in shard %" PRIu64,
            event->value, number, event->queue, event->shard, model->shard_ids[shard]);
    model->figures.message_count += has_time && shard >= model->initial_shard_count;
}

static void judge_topic(struct sim_grow_model *model, uint32_t number, struct history *history)
{
    char text[16];
    uint32_t name = history_name(history, bytes_from_text(sim_operator_topic(number, text)));
    uint64_t homes[HISTORY_LABELS] = { 0 }; /* a value's label names its lite topic */

    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *event = &history->events[i];
        uint64_t *home = &homes[event->value % HISTORY_LABELS];

        if (event->topic != name || (event->kind != HISTORY_GOT && event->kind != HISTORY_STORED &&
                                        event->kind != HISTORY_SEND))
            continue;
        if (event->queue < QUEUES_MAX)
            judge_place(model, number, event);
        if (!event->is_lite)
            continue;
        if (*home != 0 && *home != event->shard)
            breach(model, "a lite topic of t%u is in the shards %" PRIu64 " and %" PRIu64, number,
                *home, event->shard);
        *home = event->shard;
    }
}

const char *sim_grow_model_judge(
    struct sim_grow_model *model, struct history *history, struct sim_grow_figures *out)
{
    if (model == NULL)
        return NULL;
    for (uint32_t i = 0; i < model->op->world->options.topics; i++)
        judge_topic(model, i, history);
    *out = model->figures;
    return model->why[0] != 0 ? model->why : NULL;
}

/* ---- the summary ----------------------------------------------------------------------------- */

void sim_grow_model_add(struct sim_grow_figures *sum, const struct sim_grow_figures *part)
{
    sum->shard_count += part->shard_count;
    sum->queue_count += part->queue_count;
    sum->doubled_count += part->doubled_count;
    sum->opened_count += part->opened_count;
    sum->killed_count += part->killed_count;
    sum->message_count += part->message_count;
}

void sim_grow_model_print(const struct sim_grow_figures *figures, FILE *out)
{
    if (figures->shard_count > 0)
        (void)fprintf(out,
            "growth: %" PRIu64 " shards and %" PRIu64 " queues added, %" PRIu64
            " doublings, %" PRIu64 " openings, %" PRIu64 " leaders killed before one, %" PRIu64
            " messages seen in added shards\n",
            figures->shard_count, figures->queue_count, figures->doubled_count,
            figures->opened_count, figures->killed_count, figures->message_count);
}
