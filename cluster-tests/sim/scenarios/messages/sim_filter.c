/* See sim_filter.h. */
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/grpc/grpc.h"

#define SYNC_MS       4000u
#define SYNC_AGAIN_US 3000000u /* an unsubscription whose answer was lost may come late */
#define WARM_UP_MS    3000u
#define START_MS_MAX  30000u
#define REST_MS_MAX   6000u
#define GROWTH_US     70000000u /* the filters still differ when added queues open */
#define POLL_NOTE_US  2000000u  /* between two polls of a consumer in the history */

static const struct {
    const char *text;
    uint32_t skips;
} expressions[SIM_GROUPS_MAX] = {
    { "label > 1 AND absent IS NULL", 0x03 },
    { "label NOT IN ('3', '7') OR absent = 'x'", 0x88 },
    { "NOT (label BETWEEN 2 AND 4)", 0x1C },
    { "label < 6 OR word > 0", 0xC0 },
};

/* Of SIM_FILTERS_ROLLOUT, by sim_process.member. */
enum { MEMBER_TAGS, MEMBER_SQL, MEMBER_LEAVING, MEMBER_NEW };

static const struct {
    const char *text;
    uint32_t skips;
} members[] = {
    [MEMBER_TAGS] = { "0 || 1 || 2 || 3", 0xF0 },
    [MEMBER_SQL] = { "label BETWEEN 3 AND 5", 0xC7 },
    [MEMBER_LEAVING] = { "TAGS IN ('0', '6')", 0xBE },
    [MEMBER_NEW] = { "label < 6", 0xC0 },
};

/* Of SIM_FILTERS_RARE: each group's filter, and the chance in 1000 that a label's value is used. */
static const struct {
    const char *text;
    uint32_t skips;
} rare_filters[SIM_GROUPS_MAX] = { { "7", 0x7F }, { "5 || 7", 0x5F }, { "6", 0xBF },
    { "1 || 7", 0x7D } };
static const uint32_t rare_chances[HISTORY_LABELS] = { 1000, 1000, 1000, 1000, 1000, 300, 0, 120 };

static const char *const labels[HISTORY_LABELS] = { "0", "1", "2", "3", "4", "5", "6", "7" };

static uint64_t mode_of(const struct sim_process *process)
{
    return process->topic < SIM_TOPICS_MAX ? process->clients->world->options.filters : 0;
}

static void *take(struct sim_process *process, size_t size_bytes)
{
    void *taken = arena_alloc(&process->arena, size_bytes);

    ASSERT(taken != NULL);
    return taken;
}

uint8_t sim_filter_topic_type(const struct sim_options *options, uint8_t type)
{
    if (options->filters == SIM_FILTERS_PRIORITY)
        return META_TOPIC_PRIORITY;
    return options->filters == SIM_FILTERS_LITE ? (uint8_t)META_TOPIC_LITE : type;
}

uint32_t sim_filter_skips(const struct sim_options *options, uint32_t group)
{
    bool has_sql = options->filters == SIM_FILTERS_SQL || options->filters == SIM_FILTERS_PRIORITY;

    if (options->filters == SIM_FILTERS_ROLLOUT && group < SIM_GROUPS_MAX)
        return members[MEMBER_NEW].skips;
    if (options->filters == SIM_FILTERS_RARE && group < SIM_GROUPS_MAX)
        return rare_filters[group].skips;
    return has_sql && group < SIM_GROUPS_MAX ? expressions[group].skips : 0;
}

bool sim_filter_may_skip(const struct sim_clients *clients, uint32_t group, uint64_t value)
{
    const struct sim_options *options = &clients->world->options;

    if (options->filters == SIM_FILTERS_ROLLOUT &&
        (clients->filtered_from == 0 || value < clients->filtered_from))
        return true;
    return (sim_filter_skips(options, group) >> (value % HISTORY_LABELS) & 1) != 0;
}

static bool is_rolling_out(const struct sim_process *process)
{
    return mode_of(process) == SIM_FILTERS_ROLLOUT && process->kind == SIM_CONSUMER &&
           process->group < SIM_GROUPS_MAX;
}

static void run_for_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * 1000000u);
}

void sim_filter_begin(struct sim_clients *clients)
{
    const struct sim_options *options = &clients->world->options;
    uint32_t count = 0;

    if (options->filters != SIM_FILTERS_ROLLOUT)
        return;
    for (uint32_t i = 0; i < clients->process_count; i++) {
        if (is_rolling_out(&clients->processes[i]))
            clients->processes[i].member = count++ % (uint32_t)options->consumers % MEMBER_NEW;
    }
    for (uint32_t ms = 0; clients->sends_ok == 0 && ms < START_MS_MAX; ms += 100)
        run_for_ms(clients->world, 100);
    run_for_ms(clients->world, WARM_UP_MS);
    clients->filtered_from = clients->next_value;
    for (uint32_t i = 0; i < clients->process_count; i++) {
        struct sim_process *process = &clients->processes[i];
        uint64_t faults_us = options->seconds * 1000000u;

        process->rollout_us =
            sim_client_now_us(clients) + faults_us - prng_below(&process->prng, faults_us / 2 + 1);
        if (options->grow != 0)
            process->rollout_us += GROWTH_US;
    }
}

bool sim_filter_rests(struct sim_process *process)
{
    const struct sim_clients *clients = process->clients;

    if (clients->world->options.grow == 0 || !is_rolling_out(process) ||
        process->member != MEMBER_SQL || clients->filtered_from == 0 || clients->only_drain ||
        process->is_repeating || !prng_chance(&process->prng, 300))
        return false;
    sim_client_next(process, prng_between(&process->prng, 1, REST_MS_MAX));
    return true;
}

void sim_filter_polled(struct sim_process *process, uint32_t topic, uint32_t group)
{
    struct sim_clients *clients = process->clients;
    uint64_t now_us = sim_client_now_us(clients);

    if (!is_rolling_out(process) || clients->filtered_from == 0 || now_us < process->poll_at_us)
        return;
    struct history_event *event = history_add(&clients->history, HISTORY_POLL);
    event->process = process->number;
    event->topic = topic;
    event->group = group;
    event->invoked_us = process->invoked_us;
    event->completed_us = now_us;
    event->skips = members[process->member].skips;
    process->poll_at_us = now_us + POLL_NOTE_US;
}

/* A receive with another filter is no repetition, so it gets a new attempt id. */
static void roll_out(struct sim_process *process)
{
    if (process->member == MEMBER_NEW || process->rollout_us == 0 || process->is_repeating ||
        sim_client_now_us(process->clients) < process->rollout_us)
        return;
    process->member = MEMBER_NEW;
    process->is_asked_used = true;
}

static void add_property(
    struct sim_process *process, V2(Message) * message, const char *key, const char *value)
{
    V2(Message__UserPropertiesEntry) *entry =
        (V2(Message__UserPropertiesEntry) *)take(process, sizeof(*entry));
    V2(Message__UserPropertiesEntry) **list = (V2(Message__UserPropertiesEntry) **)take(
        process, (message->n_user_properties + 1) * sizeof(*list));

    *entry = (V2(Message__UserPropertiesEntry))V2_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
    entry->key = (char *)(uintptr_t)key;
    entry->value = (char *)(uintptr_t)value;
    for (size_t i = 0; i < message->n_user_properties; i++)
        list[i] = message->user_properties[i];
    list[message->n_user_properties++] = entry;
    message->user_properties = list;
}

uint64_t sim_filter_next_value(struct sim_process *process)
{
    struct sim_clients *clients = process->clients;

    while (mode_of(process) == SIM_FILTERS_RARE &&
           !prng_chance(&process->prng, rare_chances[clients->next_value % HISTORY_LABELS]))
        clients->next_value++;
    return clients->next_value++;
}

void sim_filter_fill(struct sim_process *process, uint64_t value, V2(Message) * message)
{
    V2(SystemProperties) *system = message->system_properties;
    uint32_t label = (uint32_t)(value % HISTORY_LABELS);

    if (mode_of(process) == 0)
        return;
    add_property(process, message, "word", "no number");
    add_property(process, message, "label", labels[label]);
    if (mode_of(process) == SIM_FILTERS_PRIORITY) {
        system->has_priority_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_PRIORITY_PRIORITY);
        system->priority = (int32_t)u64_min(label, process->clients->world->options.queues - 1);
    } else if (mode_of(process) == SIM_FILTERS_ROLLOUT ||
               (mode_of(process) == SIM_FILTERS_RARE && label != 0)) {
        system->has_tag_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
        system->tag = (char *)(uintptr_t)labels[label];
    } else if (mode_of(process) == SIM_FILTERS_LITE) {
        system->has_lite_topic_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_LITE_TOPIC_LITE_TOPIC);
        system->lite_topic = (char *)(uintptr_t)labels[label];
    }
}

static uint32_t skips_of(const struct sim_process *process)
{
    const struct sim_options *options = &process->clients->world->options;

    if (is_rolling_out(process))
        return members[process->member].skips;
    if (mode_of(process) != SIM_FILTERS_LITE)
        return mode_of(process) == 0 ? 0 : sim_filter_skips(options, process->group);
    if (options->consumers == 1 || process->group >= SIM_GROUPS_MAX)
        return 0;
    return process->machine->number == 0 ? 0xAA : 0x54;
}

V2(FilterExpression) * sim_filter_expression(struct sim_process *process)
{
    if (mode_of(process) == SIM_FILTERS_LITE || skips_of(process) == 0)
        return NULL;
    arena_reset(&process->arena);
    V2(FilterExpression) *filter = (V2(FilterExpression) *)take(process, sizeof(*filter));
    *filter = (V2(FilterExpression))V2_INIT(FILTER_EXPRESSION);
    filter->type = V2_ENUM(FILTER_TYPE__SQL);
    filter->expression = (char *)(uintptr_t)expressions[process->group].text;
    if (mode_of(process) == SIM_FILTERS_RARE) {
        filter->type = V2_ENUM(FILTER_TYPE__TAG);
        filter->expression = (char *)(uintptr_t)rare_filters[process->group].text;
    }
    if (!is_rolling_out(process))
        return filter;
    roll_out(process);
    if (process->member == MEMBER_TAGS)
        filter->type = V2_ENUM(FILTER_TYPE__TAG);
    filter->expression = (char *)(uintptr_t)members[process->member].text;
    return filter;
}

void sim_filter_got(const struct sim_process *process, const V2(SystemProperties) * system,
    struct history_event *event)
{
    event->skips = skips_of(process);
    if (mode_of(process) == SIM_FILTERS_PRIORITY)
        event->rank = (uint32_t)system->priority + 1;
    event->is_lite = mode_of(process) == SIM_FILTERS_LITE;
}

/* ---- subscriptions --------------------------------------------------------------------------- */

static void sync_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__sync_lite_subscription_response__descriptor,
            &process->arena, bytes, &decoded) != STATUS_OK)
        return;
    const V2(Status) *status = ((const V2(SyncLiteSubscriptionResponse) *)(void *)decoded)->status;
    process->code = status == NULL ? 0 : (int)status->code;
}

static void sync_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;

    (void)call;
    (void)text;
    process->is_busy = false;
    if (code != 0 || process->code != SIM_CODE_OK)
        process->route_count = 0;
    sim_client_next(process, 1 + prng_below(&process->prng, 50));
}

bool sim_filter_sync(struct sim_process *process)
{
    V2(SyncLiteSubscriptionRequest) request = V2_INIT(SYNC_LITE_SUBSCRIPTION_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    char *names[HISTORY_LABELS], topic_name[16], group_name[16];
    uint64_t now_us = sim_client_now_us(process->clients);

    if (mode_of(process) != SIM_FILTERS_LITE)
        return false;
    bool is_due = now_us >= process->sync_at_us;
    if (!is_due && (process->clients->only_drain || !prng_chance(&process->prng, 100)))
        return false;
    for (uint32_t label = 0; label < HISTORY_LABELS; label++) {
        if ((skips_of(process) >> label & 1) == 0 && (is_due || prng_chance(&process->prng, 400)))
            names[request.n_lite_topic_set++] = (char *)(uintptr_t)labels[label];
    }
    request.action = is_due ? V2_ENUM(LITE_SUBSCRIPTION_ACTION__COMPLETE_ADD)
                            : (V2(LiteSubscriptionAction))prng_below(&process->prng, 4);
    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, topic_name);
    group.name = (char *)(uintptr_t)sim_operator_group(process->group, group_name);
    request.topic = &topic;
    request.group = &group;
    request.lite_topic_set = names;
    process->code = 0;
    process->is_busy = sim_client_call(
        process, "SyncLiteSubscription", &request.base, SYNC_MS, sync_on_message, sync_on_end);
    if (process->is_busy && is_due)
        process->sync_at_us = now_us + SYNC_AGAIN_US;
    if (!process->is_busy)
        sim_client_next(process, 50);
    return true;
}
