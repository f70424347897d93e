/* See sim_sparse.h. */
#include "cluster-tests/sim/scenarios/messages/sim_sparse.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_hints.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"

#define NS_PER_MS        UINT64_C(1000000)
#define TOPIC_QUEUES_MAX 8u
#define OFFSETS_MAX      (1u << 15)
#define PULLERS          2u
#define QUIET_FACTOR     8u
#define SHIFT_MS         2000u /* a consumer works in one shift of SHIFTS */
#define SHIFTS           4u
#define LOOK_MS          100u
#define FINALIZE_MS      1000u
#define PASS_STEPS       6u /* a pass through a queue ends after so many, or at the end */
#define HEALED_PASSES    3u
/* While a replica is missing, the log keeps some MiB in memory, and readers need no hints. */
#define HEALED_MS_MAX 400000u

/* The answers about one offset of a queue. */
struct place {
    uint32_t value;  /* of the message that was returned; 0: none was */
    uint8_t skipped; /* the labels of all filters that passed over it, as bits */
};

struct puller {
    struct sim_classic_link link;
    struct sim_sparse *sparse;
    uint32_t topic, queue;
    uint8_t labels; /* that its filter wants, as bits */
    uint64_t offset;
    uint32_t step_count; /* answers of this pass that made progress */
    uint32_t pass_count; /* passes that have ended */
    bool is_reading, is_busy;
};

struct sim_sparse {
    struct sim_operator *op;
    struct sim_classic_ledger ledger; /* the links need it; it also keeps the first failure */
    struct puller pullers[PULLERS];
    struct env_timer timer;
    struct meta_client_call call;
    bool is_finalized, is_calling;
    uint64_t ends[SIM_TOPICS_MAX][TOPIC_QUEUES_MAX];
    struct place places[SIM_TOPICS_MAX][TOPIC_QUEUES_MAX][OFFSETS_MAX];
};

static const struct {
    const char *text;
    uint8_t labels;
} filters[] = {
    { "7", 0x80 },
    { "7", 0x80 },
    { "5 || 7", 0xA0 },
    { "6", 0x40 },
    { "1 || 7", 0x82 },
    { "*", 0xFF },
};

void sim_sparse_draw(struct sim_options *options)
{
    options->filters = SIM_FILTERS_RARE;
    options->search = 1;
    options->tls = 0;
    options->topics = options->producers = options->groups = 3;
    options->consumers = 1;
    options->shards = 1 + options->shards % 2;
    options->queues = 1 + options->queues % 2;
    options->think_ms = 50;
    options->batch = 4;
    options->body_bytes = 2000;
    options->cache_kib = options->seed % 2 == 0 ? 64 : 256;
    options->checkpoint_kib = 192;
    options->index_entries = 2 + options->seed % 7;
    options->run_terms = 128;
    options->summary_runs = 2 + options->seed % 3;
    options->hints = options->seed % 4 == 0 ? 0 : 200;
    options->retention_s = options->sleep_ms = options->secrets = options->twins = 0;
}

uint64_t sim_sparse_think_ms(const struct sim_process *producer)
{
    const struct sim_clients *clients = producer->clients;
    bool is_quiet = clients->world->options.sparse != 0 && producer->topic > 0;

    return clients->think_ms * (is_quiet ? QUIET_FACTOR * producer->topic : 1);
}

bool sim_sparse_rests(struct sim_process *consumer)
{
    const struct sim_clients *clients = consumer->clients;

    if (clients->world->options.sparse == 0 || clients->only_drain ||
        (sim_world_now_ms(clients->world) / SHIFT_MS + consumer->group) % SHIFTS == 0)
        return false;
    sim_client_next(consumer, LOOK_MS);
    return true;
}

/* ---- classic pulls --------------------------------------------------------------------------- */

static struct place *place_at(struct puller *puller, uint64_t offset)
{
    ASSERT(offset < OFFSETS_MAX);
    return &puller->sparse->places[puller->topic][puller->queue][offset];
}

static void pass_to(struct puller *puller, uint64_t offset)
{
    if (offset < puller->offset || offset >= OFFSETS_MAX) {
        sim_classic_ledger_fail(puller->link.ledger,
            "a pull went from offset %" PRIu64 " to %" PRIu64, puller->offset, offset);
        return;
    }
    for (; puller->offset < offset; puller->offset++)
        place_at(puller, puller->offset)->skipped |= puller->labels;
}

static void take_message(struct puller *puller, const struct sim_classic_message *message)
{
    struct bytes id = sim_classic_ledger_property(message->properties, "UNIQ_KEY");
    uint64_t value = sim_client_value_of(id, BYTES_NONE);

    pass_to(puller, message->offset);
    struct place *place = place_at(puller, puller->offset++);
    if (value == 0 || (puller->labels >> value % HISTORY_LABELS & 1) == 0 ||
        (place->value != 0 && place->value != value))
        sim_classic_ledger_fail(puller->link.ledger,
            "a pull of labels %#x returned value %" PRIu64 " at offset %" PRIu64, puller->labels,
            value, message->offset);
    place->value = (uint32_t)value;
}

static void on_pulled(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct puller *puller = CONTAINER_OF(link, struct puller, link);
    struct reader in = { answer->body };
    struct sim_classic_message message;
    uint64_t from = puller->offset;

    puller->is_busy = false;
    if (answer->code != 0 && answer->code != 19 && answer->code != 20)
        return;
    while (reader_left(&in) > 0 && link->ledger->why[0] == 0) {
        if (sim_classic_ledger_decode(&in, &message) == STATUS_OK)
            take_message(puller, &message);
        else
            sim_classic_ledger_fail(link->ledger, "an answer has a malformed message");
    }
    uint64_t *end = &puller->sparse->ends[puller->topic][puller->queue];
    pass_to(puller, sim_classic_link_field(link, answer, "nextBeginOffset"));
    *end = u64_max(*end, sim_classic_link_field(link, answer, "maxOffset"));
    puller->step_count += puller->offset > from;
    if (puller->offset < *end && puller->step_count < PASS_STEPS)
        return;
    puller->is_reading = false;
    puller->pass_count++;
}

static void begin_pass(struct puller *puller)
{
    const struct sim_options *options = &puller->sparse->op->world->options;
    struct prng *prng = &puller->link.prng;

    puller->topic = prng_chance(prng, 500) ? 0 : (uint32_t)prng_below(prng, options->topics);
    puller->queue = (uint32_t)prng_below(prng, options->queues);
    puller->offset = prng_below(prng, puller->sparse->ends[puller->topic][puller->queue] + 1);
    puller->labels = filters[prng_below(prng, ARRAY_COUNT(filters))].labels;
    puller->step_count = 0;
    puller->is_reading = true;
}

static void on_tick(struct sim_classic_link *link, UNUSED uint64_t now_ms)
{
    struct puller *puller = CONTAINER_OF(link, struct puller, link);
    size_t filter = 0;
    char topic[16];

    if (puller->is_busy || link->ledger->why[0] != 0 || !prng_chance(&link->prng, 150))
        return;
    if (!puller->is_reading)
        begin_pass(puller);
    while (filters[filter].labels != puller->labels)
        filter++;
    const struct sim_classic_number count = sim_classic_link_text(prng_between(&link->prng, 1, 32));
    const struct sim_classic_number queue = sim_classic_link_text(puller->queue);
    const struct sim_classic_number offset = sim_classic_link_text(puller->offset);
    const struct classic_request request = { .code = 11,
        .fields = { "consumerGroup", "TOOLS_CONSUMER", "maxMsgNums", count.text, "queueId",
            queue.text, "queueOffset", offset.text, "subscription", filters[filter].text, "sysFlag",
            "4", "topic", sim_operator_topic(puller->topic, topic) } };
    puller->is_busy = true;
    sim_classic_link_call(link, request, (struct sim_classic_call){ .done = on_pulled });
}

/* ---- the upgrade ----------------------------------------------------------------------------- */

static void on_finalize_due(struct env_timer *timer);

static void on_finalized(struct meta_client_call *call)
{
    struct sim_sparse *sparse = CONTAINER_OF(call, struct sim_sparse, call);
    struct sim_world *world = sparse->op->world;

    sim_world_say(world, "finalize: %s", status_name(call->status));
    sparse->is_calling = false;
    sparse->is_finalized = call->status == STATUS_OK;
    if (!sparse->is_finalized)
        env_timer_after_ms(world->operator_env, &sparse->timer, LOOK_MS, on_finalize_due);
}

static void on_finalize_due(struct env_timer *timer)
{
    struct sim_sparse *sparse = CONTAINER_OF(timer, struct sim_sparse, timer);

    sparse->is_calling = true;
    sparse->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_CLUSTER_FINALIZE, .row = { .table = META_TABLE_CLUSTER } },
        .deadline_ns = env_now_ns(sparse->op->world->operator_env) + FINALIZE_MS * NS_PER_MS,
        .done = on_finalized };
    meta_client_call(sparse->op->meta, &sparse->call);
}

/* ---- the run --------------------------------------------------------------------------------- */

struct sim_sparse *sim_sparse_start(struct sim_operator *op, struct sim_clients *clients)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };
    struct sim_world *world = op->world;
    const struct meta_row user = { .table = META_TABLE_USER,
        .user = { .instance = op->instance,
            .access_key = BYTES_LITERAL(SIM_CLASSIC_KEY),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
            .is_admin = true } };

    if (world->options.sparse == 0)
        return NULL;
    ASSERT(world->options.queues <= TOPIC_QUEUES_MAX);
    struct sim_sparse *sparse =
        (struct sim_sparse *)mem_alloc(world->operator_env->mem, sizeof(*sparse));
    sparse->op = op;
    sparse->ledger.world = world;
    sparse->ledger.clients = clients;
    if (sim_operator_command(op, &user, META_USER_CREATE) != STATUS_OK)
        sim_classic_ledger_fail(&sparse->ledger, "the user could not be created: %.200s", op->text);
    for (uint32_t i = 0; i < PULLERS; i++) {
        sparse->pullers[i].sparse = sparse;
        sim_classic_link_start(&sparse->pullers[i].link, &sparse->ledger, i, &handlers);
    }
    env_timer_after_ms(
        world->operator_env, &sparse->timer, world->options.seconds * 1000 / 4, on_finalize_due);
    return sparse;
}

static const char *const count_names[SIM_HINTS_COUNT] = { "index pages", "tag lists", "summaries",
    "summary pages", "list reads", "lost or damaged hints" };

/* Returns what the run has yet to see, or NULL. */
static const char *missing(const struct sim_sparse *sparse)
{
    if (!sparse->is_finalized)
        return "finalized upgrade";
    for (uint32_t i = 0; i < PULLERS; i++) {
        if (sparse->pullers[i].pass_count < HEALED_PASSES)
            return "classic pulls that make progress";
    }
    for (uint32_t i = 0; i < SIM_HINTS_COUNT; i++) {
        if (sim_hints_count((enum sim_hints_count)i) == 0 &&
            (i != SIM_HINTS_HURT || sparse->op->world->options.hints != 0))
            return count_names[i];
    }
    return NULL;
}

static void wait_a_moment(struct sim_world *world)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + LOOK_MS * NS_PER_MS);
}

static const char *failure(const struct sim_sparse *sparse)
{
    return sparse->ledger.why[0] != 0 ? sparse->ledger.why : NULL;
}

const char *sim_sparse_end(struct sim_sparse *sparse)
{
    if (sparse == NULL)
        return NULL;
    struct sim_world *world = sparse->op->world;
    for (uint32_t i = 0; i < PULLERS; i++)
        sparse->pullers[i].pass_count = 0;
    for (uint64_t ms = 0; missing(sparse) != NULL && failure(sparse) == NULL; ms += LOOK_MS) {
        if (ms >= HEALED_MS_MAX)
            sim_classic_ledger_fail(
                &sparse->ledger, "after the heal, the run has no %s", missing(sparse));
        sim_operator_replace(sparse->op); /* A node that has lost its disk blocks the upgrade. */
        wait_a_moment(world);
    }
    for (uint32_t i = 0; i < PULLERS; i++)
        sim_classic_link_stop(&sparse->pullers[i].link);
    while (sparse->is_calling)
        wait_a_moment(world);
    env_timer_stop(world->operator_env, &sparse->timer);
    for (uint32_t i = 0; i < SIM_HINTS_COUNT; i++)
        sim_world_say(world, "sparse: %" PRIu64 " %s", sim_hints_count((enum sim_hints_count)i),
            count_names[i]);
    return failure(sparse);
}

static void judge_stored(
    struct sim_sparse *sparse, uint32_t topic, const struct history_event *stored)
{
    const struct place *place = &sparse->places[topic][stored->queue][stored->offset];
    bool is_skipped = (place->skipped >> stored->value % HISTORY_LABELS & 1) != 0;

    if (is_skipped || (place->value != 0 && place->value != stored->value))
        sim_classic_ledger_fail(&sparse->ledger,
            "a pull has %s value %" PRIu64 " at offset %" PRIu64 " of queue %u of topic %u",
            is_skipped ? "skipped the matching" : "returned another message than", stored->value,
            stored->offset, stored->queue, topic);
}

const char *sim_sparse_judge(struct sim_sparse *sparse)
{
    char text[16];

    if (sparse == NULL)
        return NULL;
    struct history *history = &sparse->ledger.clients->history;
    for (uint32_t topic = 0; topic < sparse->op->world->options.topics; topic++) {
        uint32_t name = history_name(history, bytes_from_text(sim_operator_topic(topic, text)));

        for (size_t i = 0; i < history->count; i++) {
            const struct history_event *event = &history->events[i];

            if (event->kind == HISTORY_STORED && event->topic == name &&
                event->queue < TOPIC_QUEUES_MAX && event->offset < OFFSETS_MAX)
                judge_stored(sparse, topic, event);
        }
    }
    return failure(sparse);
}

void sim_sparse_destroy(struct sim_sparse *sparse)
{
    if (sparse != NULL)
        mem_free(sparse->op->world->operator_env->mem, sparse);
}
