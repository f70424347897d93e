/* See sim_balance.h. */
#include "cluster-tests/sim/scenarios/messages/sim_balance.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/events.h"
#include "net/proto/group.h"
#include "net/proto/loss.h"
#include "net/proto/purge.h"

#define MS            UINT64_C(1000000)
#define RETENTION_MS  UINT64_C(20000)
#define CALL_MS       3000u
#define TICK_MS       500u
#define TRIES_MAX     40u
#define QUIET_MS      10000u /* in which the clients' last calls end */
#define EVENTS_MS_MAX 100000u
#define BACK_MS_MAX   8000u /* of a reset or a purge */
#define REQUEST_MAX   (GROUP_RESET_HEAD_BYTES + GROUP_TOPIC_BYTES_MAX)

/* One group in one shard. */
struct sheet {
    uint64_t stored, maybe_acked, acked_in_time, waiting, dead, lost, lost_exactly;
    uint32_t topics; /* bit t: the shard knows that the group reads topic t */
};

struct sim_balance {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* borrowed */
    struct rpc_peers *peers;
    struct prng prng;
    struct env_timer timer;
    uint64_t episode_end_ms[SIM_GROUPS_MAX];
    struct topic_id topics[SIM_TOPICS_MAX];
    struct group_id groups[SIM_GROUPS_MAX];
    struct rpc_call call;
    bool is_calling, is_closed;
    /* The last answer, if every shard has given one. */
    struct ask_answer answers[SIM_SHARDS_MAX];
    uint32_t answer_count;
    struct arena arena;
    uint64_t *sent_us; /* by value: when it was first sent */
    uint64_t lost_count;
    uint64_t told_count, told_key; /* of the events that were read so far */
    char why[300];
};

void sim_balance_draw(struct sim_options *options)
{
    options->retention_s = RETENTION_MS / 1000;
    options->secrets = options->stays_full = 0;
}

static void run_ms(struct sim_balance *balance, uint64_t ms)
{
    struct sim_world *world = balance->op->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void on_answer(struct rpc_call *call)
{
    struct sim_balance *balance = CONTAINER_OF(call, struct sim_balance, call);
    struct ask_answer answer;
    uint32_t count = 0;

    arena_reset(&balance->arena);
    struct reader in = { call->status == STATUS_OK ? arena_copy(&balance->arena, call->answer)
                                                   : BYTES_NONE };
    while (count < SIM_SHARDS_MAX && ask_answer_next(&in, &answer) == STATUS_OK &&
           answer.status == STATUS_OK)
        balance->answers[count++] = answer;
    balance->answer_count = count == balance->op->world->options.shards ? count : 0;
    balance->is_calling = false;
}

static void call_start(struct sim_balance *balance, enum ask_verb verb, struct bytes request)
{
    struct sim_world *world = balance->op->world;
    uint32_t compute = 1 + (uint32_t)prng_below(&balance->prng, world->options.compute);
    uint8_t bytes[REQUEST_MAX + 512];
    struct writer out = writer_make(bytes, sizeof(bytes));

    ask_request_encode(&out, &(struct ask_request){ .instance = { balance->op->judged },
                                 .shard = ASK_EVERY_SHARD,
                                 .verb = (uint16_t)verb,
                                 .note.subject = BYTES_LITERAL("balance"),
                                 .bytes = request });
    ASSERT(!out.failed);
    balance->is_calling = true;
    balance->call = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(world->operator_env) + CALL_MS * MS,
        .done = on_answer };
    rpc_peers_call(
        balance->peers, sim_world_node(world, SIM_COMPUTE, compute)->uuid, &balance->call);
}

/* Returns false, and says so, if some shard never answers. */
static bool ask(struct sim_balance *balance, enum ask_verb verb, uint64_t first)
{
    const uint64_t request[] = { first, 0 };

    for (uint32_t i = 0; i < TRIES_MAX; i++) {
        call_start(balance, verb,
            bytes_make(request, verb == ASK_GROUP_LOSSES ? sizeof(request) : sizeof(first)));
        while (balance->is_calling)
            run_ms(balance, 1);
        if (balance->answer_count > 0)
            return true;
        sim_operator_replace(balance->op);
        run_ms(balance, TICK_MS);
    }
    (void)text_format(balance->why, sizeof(balance->why), "a shard does not answer after the heal");
    return false;
}

/* ---- episodes -------------------------------------------------------------------------------- */

/* Returns the view of a compute node that is up, or NULL. */
static struct cluster_view *any_view(struct sim_balance *balance)
{
    struct sim_world *world = balance->op->world;

    for (uint32_t i = 1; i <= world->options.compute; i++) {
        const struct sim_node *node = sim_world_node(world, SIM_COMPUTE, i);

        if (node->env != NULL && env_sim_node_is_up(node->machine) && node->compute != NULL)
            return node->compute->view;
    }
    return NULL;
}

static void reset_start(
    struct sim_balance *balance, uint32_t group, uint64_t number, uint64_t to, uint64_t time_ms)
{
    struct cluster_view *view = any_view(balance);
    const struct view_topic *topic =
        view == NULL ? NULL : cluster_view_topic_by_id(view, balance->topics[number]);
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(view, topic->instance);
    uint8_t bytes[REQUEST_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (instance == NULL)
        return;
    group_reset_encode(&out, &(struct group_reset){ balance->groups[group], (uint8_t)to, time_ms,
                                 instance->shard_count, BYTES_NONE });
    group_topic_encode(&out, instance->shard_count, topic->id, view_topic_layout(topic, instance));
    call_start(balance, ASK_GROUP_RESET, writer_slice(&out));
}

static void episode_begin(struct sim_balance *balance, uint32_t group)
{
    uint64_t lot = prng_below(&balance->prng, 10);
    enum sim_conduct *conduct = &balance->clients->conduct[group];

    *conduct = lot < 4 ? SIM_CONDUCT_AWAY : lot < 7 ? SIM_CONDUCT_CRASHES : SIM_CONDUCT_USUAL;
    balance->episode_end_ms[group] =
        sim_world_now_ms(balance->op->world) +
        prng_below(&balance->prng, *conduct == SIM_CONDUCT_USUAL ? 4000 : 3 * RETENTION_MS / 2);
}

static void on_tick(struct env_timer *timer)
{
    struct sim_balance *balance = CONTAINER_OF(timer, struct sim_balance, timer);
    struct sim_world *world = balance->op->world;
    uint64_t time_ms = env_wall_ms(world->operator_env) - prng_below(&balance->prng, BACK_MS_MAX);
    const struct purge_request purge = { balance->topics[0], time_ms - 1000, 0 };
    uint64_t lot = prng_below(&balance->prng, 100);

    for (uint32_t group = 0; group < world->options.groups; group++) {
        if (sim_world_now_ms(world) >= balance->episode_end_ms[group])
            episode_begin(balance, group);
    }
    if (!balance->is_calling && lot < 4) {
        uint64_t topic = prng_below(&balance->prng, world->options.topics);

        reset_start(balance, 0, topic, GROUP_TO_EARLIEST + prng_below(&balance->prng, 3), time_ms);
    } else if (!balance->is_calling && lot == 4) {
        call_start(balance, ASK_TOPIC_PURGE, bytes_make(&purge, sizeof(purge)));
    }
    env_timer_after_ms(world->operator_env, &balance->timer, TICK_MS, on_tick);
}

static bool ids_read(struct sim_balance *balance)
{
    const struct sim_options *options = &balance->op->world->options;
    const struct instance_id instance = { balance->op->judged };
    struct cluster_view *view = any_view(balance);
    char name[16];

    for (uint32_t i = 0; view != NULL && i < options->topics; i++) {
        const struct view_topic *topic =
            cluster_view_topic(view, instance, bytes_from_text(sim_operator_topic(i, name)));

        if (topic == NULL)
            return false;
        balance->topics[i] = topic->id;
    }
    for (uint32_t i = 0; view != NULL && i < options->groups; i++) {
        const struct view_group *group =
            cluster_view_group(view, instance, bytes_from_text(sim_operator_group(i, name)));

        if (group == NULL)
            return false;
        balance->groups[i] = group->id;
    }
    return view != NULL;
}

/* A group is not owed the messages before its first position, but the balance counts from offset 0.
 * So each group gets that position before the first send. */
static void place_group(struct sim_balance *balance, uint32_t group, uint32_t topic)
{
    balance->answer_count = 0;
    for (uint32_t i = 0; balance->answer_count == 0; i++) {
        ASSERT(i < TRIES_MAX); /* no fault has begun */
        reset_start(balance, group, topic, GROUP_TO_EARLIEST, 0);
        do
            run_ms(balance, 20);
        while (balance->is_calling);
    }
}

struct sim_balance *sim_balance_start(struct sim_operator *op, struct sim_clients *clients)
{
    struct sim_world *world = op->world;
    struct env *env = world->operator_env;
    struct sim_balance *balance = (struct sim_balance *)mem_alloc(env->mem, sizeof(*balance));

    balance->op = op;
    balance->clients = clients;
    arena_init(&balance->arena, env->mem, MIB(1));
    prng_init(&balance->prng, world->options.seed ^ 0xba1a9ceu);
    for (uint32_t i = 0; !ids_read(balance); i++) {
        ASSERT(i < 100); /* no fault has begun */
        run_ms(balance, 100);
    }
    balance->peers = rpc_peers_create(&(struct rpc_peers_options){ .env = env,
        .role = TLS_ROLE_COMPUTE,
        .tls = world->operator_tls,
        .cluster = world->cluster });
    for (uint32_t i = 1; i <= world->options.compute; i++) {
        struct env_address address = { .port = 9721 };

        (void)text_format(address.host, sizeof(address.host), "c%u", i);
        rpc_peers_node(balance->peers, sim_world_node(world, SIM_COMPUTE, i)->uuid, &address);
    }
    for (uint32_t i = 0; i < world->options.groups * world->options.topics; i++)
        place_group(
            balance, i % (uint32_t)world->options.groups, i / (uint32_t)world->options.groups);
    sim_client_start(clients);
    env_timer_after_ms(env, &balance->timer, TICK_MS, on_tick);
    return balance;
}

/* ---- the balance ----------------------------------------------------------------------------- */

static void sends_read(struct sim_balance *balance)
{
    const struct history *history = &balance->clients->history;

    balance->sent_us = (uint64_t *)mem_alloc(
        balance->op->world->operator_env->mem, SIM_VALUES_MAX * sizeof(uint64_t));
    for (size_t i = history->count; i-- > 0;) {
        const struct history_event *event = &history->events[i];

        if (event->kind == HISTORY_SEND && event->value < SIM_VALUES_MAX)
            balance->sent_us[event->value] = event->invoked_us;
    }
}

/* Adds a queue with `end` messages. A message cannot expire within a quarter of its retention. */
static void add_queue(struct sim_balance *balance, struct sheet *sheet,
    const struct history_event *place, uint64_t end)
{
    const struct history *history = &balance->clients->history;
    struct mem *mem = balance->op->world->operator_env->mem;
    uint8_t *marks = (uint8_t *)mem_alloc(mem, end + 1);

    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *ack = &history->events[i];

        if (ack->kind != HISTORY_ACK || ack->outcome == HISTORY_FAIL ||
            ack->group != place->group || ack->topic != place->topic ||
            ack->queue != place->queue || ack->offset >= end || ack->value >= SIM_VALUES_MAX)
            continue;
        bool is_in_time =
            ack->outcome == HISTORY_OK &&
            ack->completed_us < balance->sent_us[ack->value] + RETENTION_MS * 1000 / 4;
        marks[ack->offset] |= is_in_time ? 3 : 1;
    }
    sheet->stored += end;
    for (uint64_t offset = 0; offset < end; offset++) {
        sheet->maybe_acked += marks[offset] != 0;
        sheet->acked_in_time += marks[offset] == 3;
    }
    mem_free(mem, marks);
}

static uint32_t topic_number(const struct sim_balance *balance, struct topic_id topic)
{
    uint32_t number = 0;

    while (number < SIM_TOPICS_MAX && balance->topics[number].value != topic.value)
        number++;
    return number;
}

/* Adds the last answers, which list the queues of one topic, or of the dead letters. */
static void add_queues(
    struct sim_balance *balance, struct sheet *sheets, uint32_t group, uint32_t topic)
{
    struct history *history = &balance->clients->history;
    struct history_event place = { 0 };
    char name[16];

    place.group = history_name(history, bytes_from_text(sim_operator_group(group, name)));
    if (topic < SIM_TOPICS_MAX)
        place.topic = history_name(history, bytes_from_text(sim_operator_topic(topic, name)));
    for (uint32_t i = 0; i < balance->answer_count; i++) {
        struct reader in = { balance->answers[i].bytes };
        uint64_t first, end;

        while (reader_u32_le(&in, &place.queue) == STATUS_OK &&
               reader_u64_le(&in, &first) == STATUS_OK && reader_u64_le(&in, &end) == STATUS_OK) {
            if (topic == SIM_TOPICS_MAX)
                sheets[i].dead += end;
            else if ((sheets[i].topics >> topic & 1) != 0)
                add_queue(balance, &sheets[i], &place, end);
        }
    }
}

static void add_lag(struct sim_balance *balance, struct sheet *sheets)
{
    for (uint32_t i = 0; i < balance->answer_count; i++) {
        struct reader in = { balance->answers[i].bytes };
        struct group_queue row;

        while (reader_copy(&in, &row, sizeof(row)) == STATUS_OK) {
            if (topic_number(balance, row.topic) < SIM_TOPICS_MAX)
                sheets[i].waiting += group_queue_lag(&row);
        }
    }
}

static void add_losses(struct sim_balance *balance, struct sheet *sheets)
{
    for (uint32_t i = 0; i < balance->answer_count; i++) {
        struct reader in = { balance->answers[i].bytes };
        struct loss_row row;

        while (reader_copy(&in, &row, sizeof(row)) == STATUS_OK) {
            sheets[i].topics |= 1u << topic_number(balance, row.topic);
            sheets[i].lost += loss_total(&row);
            balance->lost_count += loss_total(&row);
            for (unsigned cause = 0; cause < LOSS_CAUSES; cause++)
                sheets[i].lost_exactly += row.by[cause].is_bound ? 0 : row.by[cause].count;
        }
    }
}

/* A message that moves on between two of these questions is seen twice, and never missed. */
static bool group_balances(struct sim_balance *balance, uint32_t group)
{
    const struct sim_options *options = &balance->op->world->options;
    struct sheet sheets[SIM_SHARDS_MAX] = { 0 };

    if (!ask(balance, ASK_GROUP_LAG, balance->groups[group].value))
        return false;
    add_lag(balance, sheets);
    if (!ask(balance, ASK_GROUP_LOSSES, balance->groups[group].value))
        return false;
    add_losses(balance, sheets);
    for (uint32_t topic = 0; topic <= options->topics; topic++) {
        bool is_dead = topic == options->topics;

        if (!ask(balance, ASK_QUEUES,
                (is_dead ? topic_dead(balance->groups[group]) : balance->topics[topic]).value))
            return false;
        add_queues(balance, sheets, group, is_dead ? SIM_TOPICS_MAX : topic);
    }
    for (uint32_t i = 0; i < options->shards; i++) {
        const struct sheet *sheet = &sheets[i];
        bool is_short =
            sheet->maybe_acked + sheet->waiting + sheet->dead + sheet->lost < sheet->stored;
        bool is_over =
            group > 0 && sheet->acked_in_time + sheet->dead + sheet->lost_exactly > sheet->stored;

        (void)text_format(balance->why, sizeof(balance->why),
            "%s: group %u in shard %u has %llu stored, %llu to %llu acknowledged, %llu waiting, "
            "%llu dead and %llu lost",
            is_short  ? "messages have vanished"
            : is_over ? "too many losses are counted"
                      : "the balance holds",
            group, i, (unsigned long long)sheet->stored, (unsigned long long)sheet->acked_in_time,
            (unsigned long long)sheet->maybe_acked, (unsigned long long)sheet->waiting,
            (unsigned long long)sheet->dead, (unsigned long long)sheet->lost);
        if (is_short || is_over)
            return false;
        sim_world_say(balance->op->world, "%s", balance->why);
    }
    return true;
}

static bool all_balance(struct sim_balance *balance)
{
    for (uint32_t group = 0; group < SIM_GROUPS_MAX; group++)
        balance->clients->conduct[group] = SIM_CONDUCT_AWAY;
    run_ms(balance, QUIET_MS);
    balance->lost_count = 0;
    if (balance->sent_us == NULL)
        sends_read(balance);
    for (uint32_t group = 0; group < balance->op->world->options.groups; group++) {
        if (!group_balances(balance, group))
            return false;
    }
    return true;
}

static void on_events(struct meta_client_call *call)
{
    struct sim_balance *balance = (struct sim_balance *)call->context;
    struct reader page = { call->result };
    struct events_record record;
    uint8_t has_more;

    balance->is_calling = false;
    if (call->status != STATUS_OK || reader_u8(&page, &has_more) != STATUS_OK)
        return;
    while (events_page_next(&page, &record) == STATUS_OK) {
        balance->told_key = record.key;
        balance->told_count += record.type == EVENTS_GROUP_MESSAGES_LOST ? record.to : 0;
    }
}

/* A group that goes on losing messages has an event only once a minute. */
static bool events_have_losses(struct sim_balance *balance)
{
    for (uint64_t waited_ms = 0; waited_ms < EVENTS_MS_MAX; waited_ms += QUIET_MS) {
        uint8_t request[64];
        struct writer out = writer_make(request, sizeof(request));

        events_request_encode(
            &out, &(struct events_request){ .ring = EVENTS_PASSING, .after = balance->told_key });
        struct meta_client_call call = { .method = EVENTS_READ,
            .payload = writer_slice(&out),
            .deadline_ns = env_now_ns(balance->op->world->operator_env) + CALL_MS * MS,
            .done = on_events,
            .context = balance };
        balance->is_calling = true;
        meta_client_call(balance->op->meta, &call);
        while (balance->is_calling)
            run_ms(balance, 1);
        if (balance->told_count >= balance->lost_count)
            return true;
        run_ms(balance, QUIET_MS);
    }
    (void)text_format(balance->why, sizeof(balance->why),
        "the cluster's events have only %llu of %llu lost messages",
        (unsigned long long)balance->told_count, (unsigned long long)balance->lost_count);
    return false;
}

const char *sim_balance_judge(struct sim_balance *balance)
{
    struct sim_world *world = balance->op->world;

    env_timer_stop(world->operator_env, &balance->timer);
    balance->clients->only_drain = true;
    while (balance->is_calling)
        run_ms(balance, 1);
    if (!all_balance(balance))
        return balance->why;
    for (uint32_t group = 0; group < world->options.groups; group++)
        episode_begin(balance, group);
    run_ms(balance, 2 * RETENTION_MS);
    if (!all_balance(balance))
        return balance->why;
    return events_have_losses(balance) ? NULL : balance->why;
}

static void on_closed(void *context)
{
    ((struct sim_balance *)context)->is_closed = true;
}

void sim_balance_destroy(struct sim_balance *balance)
{
    struct mem *mem = balance->op->world->operator_env->mem;

    rpc_peers_close(balance->peers, on_closed, balance);
    while (!balance->is_closed)
        run_ms(balance, 1);
    arena_deinit(&balance->arena);
    mem_free(mem, balance->sent_us);
    mem_free(mem, balance);
}
