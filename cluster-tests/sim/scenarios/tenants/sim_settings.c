/* See sim_settings.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_settings.h"

#include <inttypes.h>

#include "base/text.h"

#define NS_PER_MS      UINT64_C(1000000)
#define BEFORE_MS_MAX  2000u /* some groups are paused before their first read */
#define SPREAD_MS      1000u /* a node that restarts must not find a voter without the change */
#define LEVELS         "4s,5s,10s,30s"
#define PULL_LIMIT_MIN 33u

static void wait_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * NS_PER_MS);
}

static const char *refused(struct sim_settings *settings)
{
    (void)text_format(
        settings->text, sizeof(settings->text), "a setting was refused: %s", settings->op->text);
    return settings->text;
}

/* A classic group exists only after its first heartbeat. */
static bool set_paused(struct sim_settings *settings, bool is_paused)
{
    settings->group.group.is_paused = is_paused;
    enum status status = sim_operator_command(settings->op, &settings->group, META_GROUP_CREATE);

    return (status == STATUS_OK || status == STATUS_CONFLICT) &&
           sim_operator_command(settings->op, &settings->group, META_GROUP_UPDATE) == STATUS_OK;
}

const char *sim_settings_begin(struct sim_settings *settings, struct sim_operator *op,
    const struct sim_clients *clients, const char *group)
{
    const struct sim_options *options = &op->world->options;
    struct prng prng;
    char topic_name[16];

    if (options->settings == 0)
        return NULL;
    prng_init(&prng, options->seed ^ 0x5e771265u);
    settings->op = op;
    settings->group = sim_operator_group_row(op, 0, settings->group_name);
    if (group != NULL)
        settings->group.group.name = bytes_from_text(group);
    settings->write_queue_count = (uint32_t)prng_between(&prng, 1, (options->queues + 1) / 2);
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = bytes_from_text(sim_operator_topic(0, topic_name)),
            .write_queue_count = settings->write_queue_count } };
    const struct meta_row instance = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"),
            .delay_levels = BYTES_LITERAL(LEVELS),
            .max_pull_messages = (uint32_t)prng_between(&prng, PULL_LIMIT_MIN, 300) } };

    wait_ms(op->world, prng_chance(&prng, 300) ? 0 : prng_below(&prng, BEFORE_MS_MAX));
    if (!set_paused(settings, true) ||
        sim_operator_command(op, &topic, META_TOPIC_UPDATE) != STATUS_OK ||
        sim_operator_command(op, &instance, META_INSTANCE_UPDATE) != STATUS_OK)
        return refused(settings);
    wait_ms(op->world, SPREAD_MS);
    settings->since_us = sim_client_now_us(clients);
    return NULL;
}

/* Returns a flag for each value whose first send began after the settings. The caller frees it. */
static bool *find_later_values(const struct sim_settings *settings, const struct history *history)
{
    bool *is_later = (bool *)mem_alloc(history->mem, SIM_VALUES_MAX * sizeof(*is_later));

    for (size_t i = history->count; i-- > 0;) {
        const struct history_event *event = &history->events[i];

        if (event->kind == HISTORY_SEND && event->value < SIM_VALUES_MAX)
            is_later[event->value] = event->invoked_us > settings->since_us;
    }
    return is_later;
}

/* Returns the first event about such a value for which `is_wrong` holds, or NULL. */
static const struct history_event *find_wrong(const struct sim_settings *settings,
    const struct history *history, uint32_t name,
    bool (*is_wrong)(const struct sim_settings *, const struct history_event *, uint32_t name))
{
    bool *is_later = find_later_values(settings, history);
    const struct history_event *found = NULL;

    for (size_t i = 0; i < history->count && found == NULL; i++) {
        const struct history_event *event = &history->events[i];

        if (event->value < SIM_VALUES_MAX && is_later[event->value] &&
            is_wrong(settings, event, name))
            found = event;
    }
    mem_free(history->mem, is_later);
    return found;
}

static bool is_received(
    UNUSED const struct sim_settings *settings, const struct history_event *event, uint32_t group)
{
    return event->kind == HISTORY_GOT && event->group == group;
}

static bool is_in_drained_queue(
    const struct sim_settings *settings, const struct history_event *event, uint32_t topic)
{
    return event->kind == HISTORY_STORED && event->topic == topic &&
           event->queue >= settings->write_queue_count;
}

const char *sim_settings_resume(struct sim_settings *settings, struct sim_clients *clients)
{
    if (settings->op == NULL)
        return NULL;
    uint32_t group = history_name(&clients->history, settings->group.group.name);
    const struct history_event *got = find_wrong(settings, &clients->history, group, is_received);
    if (got != NULL)
        (void)text_format(settings->text, sizeof(settings->text),
            "the paused group has received value %" PRIu64, got->value);
    if (!set_paused(settings, false))
        return refused(settings);
    return got != NULL ? settings->text : NULL;
}

const char *sim_settings_judge(struct sim_settings *settings, struct sim_clients *clients)
{
    char name[16];

    if (settings->op == NULL)
        return NULL;
    uint32_t topic = history_name(&clients->history, bytes_from_text(sim_operator_topic(0, name)));
    const struct history_event *stored =
        find_wrong(settings, &clients->history, topic, is_in_drained_queue);
    if (stored == NULL)
        return NULL;
    (void)text_format(settings->text, sizeof(settings->text),
        "value %" PRIu64 " is stored in queue %u, but the topic has %u write queues", stored->value,
        stored->queue, settings->write_queue_count);
    return settings->text;
}
