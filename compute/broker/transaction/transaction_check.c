/* Asks producers about transactions that stay open (transaction.h). A shard's owner cannot call
 * producers, so the node that has their connections fetches the checks that are due. A fetch names
 * its producer, and the shard returns that client's checks and those whose sender is gone. About
 * once a second, the node fetches for one producer of each topic, and for each sender that a shard
 * has named (transaction_senders.c). An errand handles one answer of one shard:
 *
 *   WAITING -> FETCHING -> SENDING -> ARRIVING -> COUNTING -> ANSWERING
 *
 * The shard counts a check only after it has arrived. A producer whose checks have not arrived gets
 * no more, and counts as disconnected. A stream can also outlive its producer: Go leaves it open
 * when it stops, and a proxy answers pings for a dead host. So a producer whose heartbeats have
 * stopped counts as disconnected, too. Its heartbeats may just go to other nodes, so it still gets
 * some checks, which do not count.
 *
 * A fetch wakes a sleeping instance, unless the topic had no open transaction a moment before. Each
 * topic of a new producer also gets a tour (transaction_tour.h), which is a chain of errands.
 *
 * For a client with SDK_NEEDS_SERIAL_CHECKS, the errands run one at a time. Each is WAITING for the
 * earlier ones, fetches one check, and is ANSWERING until the client has resolved it. Other nodes
 * do not know about this order. */
#define uthash_malloc(size)    mem_alloc(checks->broker->env->mem, size)
#define uthash_free(ptr, size) mem_free(checks->broker->env->mem, ptr)

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/sm.h"
#include "compute/broker/tenant.h"
#include "compute/broker/transaction/transaction.h"
#include "compute/broker/consume/renewal.h"
#include "compute/router/ask_all.h"
#include "compute/broker/transaction/transaction_tour.h"
#include "compute/broker/transaction/transactions.h"

#define MS              UINT64_C(1000000)
#define FETCH_MS        5000u
#define FETCH_SERIAL_MS 1000u /* the client's other shards wait for it */
#define COUNT_MS        10000u
#define SENDING_MS      5u  /* the first interval for polling whether checks have left */
#define ANSWERING_MS    20u /* the interval for polling whether a serial check was resolved */
#define ANSWER_MS       10000u
#define SILENT_MS       65000u /* the slowest client, Rust, sends a heartbeat every 30 s */
#define SILENT_ROUNDS                                                                              \
    8u /* a silent producer takes part in one of so many, so that others get the checks */
#define TOPICS_MAX    1024u /* of one producer */
#define ERRANDS_MAX   256u  /* of one producer; above it, shards that name it are ignored */
#define ARENA_BYTES   (64u << 20)
#define COUNTED_BYTES 32u /* of a check without its message */

struct named_topic {
    struct bytes name; /* borrowed from behind the struct */
    struct transaction_tour tour;
};

struct transaction_producer {
    struct transaction_checks *checks;
    struct session *session; /* NULL: the producer has ended, and is freed with its last errand */
    const struct transaction_channel *channel;
    void *stream;
    struct access_grant grant;
    struct named_topic **names; /* owned */
    uint32_t name_count;
    uint32_t errand_count, unheard_count;
    uint64_t client;        /* renewal_client() */
    uint64_t serial_client; /* the same, if its errands are serial; else 0 */
    struct transaction_producer *prev, *next;
    struct transaction_producer *older; /* of the same session */
};

struct watched_shard {
    uint64_t clear_ns; /* no transaction was open at this time; 0: unknown */
    uint32_t fetching_count;
    bool is_empty; /* it had no parked one either */
};

/* A topic with transactions that has a producer here. */
struct watch {
    struct topic_id topic;
    struct transaction_producer *chosen; /* in this round; NULL: no producer is ready */
    uint32_t ready_count, errand_count;
    bool is_wanted; /* in this round */
    UT_hash_handle hh;
    uint32_t shard_count;
    struct watched_shard *shards; /* by number */
};

struct transaction_checks {
    struct broker *broker;                  /* borrowed */
    struct transaction_producer *producers; /* newest first */
    struct watch *watches;
    struct errand *serial; /* oldest first */
    struct env_timer timer;
    bool is_timing;
};

enum errand_state { WAITING, FETCHING, SENDING, ARRIVING, COUNTING, ANSWERING };

static const struct sm_state errand_states[] = {
    [WAITING] = { "waiting", SM_TO(FETCHING) },
    [FETCHING] = { "fetching", SM_TO(SENDING) },
    [SENDING] = { "sending", SM_TO(ARRIVING) },
    [ARRIVING] = { "arriving", SM_TO(COUNTING) },
    [COUNTING] = { "counting", SM_TO(ANSWERING) },
    [ANSWERING] = { "answering", 0 },
};

struct errand {
    struct transaction_producer *producer;
    struct watch *watch;
    struct sm sm;
    struct ask_all ask;
    uint64_t begun_ns;
    struct env_timer timer;
    bool is_counted, greets_on;
    struct errand *prev, *next;    /* of a serial one */
    struct transaction_id awaited; /* of a serial one; topic 0: none, or resolved */
    struct transaction_tour *tour; /* NULL: it fetches the checks that are due */
    uint8_t request[TRANSACTION_GREETING_BYTES];
    struct writer sent; /* the checks that were put into the stream */
    uint8_t sent_bytes[TRANSACTION_CHECKS_MAX * COUNTED_BYTES];
};

static void errand_begin(struct transaction_producer *producer, struct watch *watch, uint32_t shard,
    struct transaction_tour *tour);
static void greet(
    struct transaction_producer *producer, struct watch *watch, struct transaction_tour *tour);
static void errand_on_turn(struct env_timer *timer);

/* ---- producers ------------------------------------------------------------------------------- */

static void checks_on_round(struct env_timer *timer);

void transaction_checks_start(struct broker *broker)
{
    struct transaction_checks *checks = broker->checks;

    if (checks->is_timing || broker->self->is_stopping)
        return;
    checks->is_timing = true;
    env_timer_after_ms(
        broker->env, &checks->timer, transactions_period_ms(broker->config), checks_on_round);
}

struct transaction_producer *transaction_producer_begin(const struct request *request,
    struct session *session, const struct transaction_channel *channel, void *stream)
{
    struct broker *broker = request->broker;
    struct transaction_producer *producer =
        (struct transaction_producer *)mem_alloc(broker->env->mem, sizeof(*producer));

    producer->checks = broker->checks;
    producer->session = session;
    producer->channel = channel;
    producer->stream = stream;
    producer->grant = request->grant;
    producer->client = renewal_client(session->instance, bytes_from_text(session->client_id));
    producer->serial_client =
        sdk_has(&request->sdk, SDK_NEEDS_SERIAL_CHECKS) ? producer->client : 0;
    LL_PREPEND2(session->producers, producer, older);
    DL_PREPEND(producer->checks->producers, producer);
    transaction_checks_start(broker);
    return producer;
}

/* An unknown name is kept, because the topic may have been created a moment ago. */
void transaction_producer_add(struct transaction_producer *producer, struct bytes name)
{
    const struct broker *broker = producer->checks->broker;
    const struct view_topic *topic =
        cluster_view_topic(broker->view, producer->session->instance, name);
    struct mem *mem = broker->env->mem;

    if ((topic != NULL && !transaction_is_offered(topic)) || name.size_bytes == 0 ||
        name.size_bytes > TOPIC_NAME_BYTES_MAX)
        return;
    for (uint32_t i = 0; i < producer->name_count; i++) {
        if (bytes_equal(producer->names[i]->name, name))
            return;
    }
    if (producer->name_count == TOPICS_MAX)
        return;
    struct named_topic *named =
        (struct named_topic *)mem_alloc(mem, sizeof(*named) + name.size_bytes);
    memcpy(named + 1, name.base, name.size_bytes);
    named->name = bytes_make(named + 1, name.size_bytes);
    producer->names = (struct named_topic **)mem_realloc(
        mem, producer->names, (producer->name_count + 1) * sizeof(named));
    producer->names[producer->name_count++] = named;
}

void transaction_note_sender(struct request *request, const struct view_topic *topic)
{
    struct session *session = tenant_session(request);

    if (session == NULL)
        return;
    session->has_sent_half = true;
    transaction_checks_start(request->broker);
    for (struct transaction_producer *at = session->producers; at != NULL; at = at->older)
        transaction_producer_add(at, bytes_from_text(topic->name));
}

static void producer_settle(struct transaction_producer *producer)
{
    struct mem *mem = producer->checks->broker->env->mem;

    if (producer->session != NULL || producer->errand_count > 0)
        return;
    for (uint32_t i = 0; i < producer->name_count; i++)
        mem_free(mem, producer->names[i]);
    mem_free(mem, producer->names);
    mem_free(mem, producer);
}

void transaction_producer_end(struct transaction_producer **of_stream)
{
    struct transaction_producer *producer = *of_stream;

    if (producer == NULL)
        return;
    *of_stream = NULL;
    DL_DELETE(producer->checks->producers, producer);
    LL_DELETE2(producer->session->producers, producer, older);
    producer->session = NULL;
    producer_settle(producer);
}

static bool producer_is_open(const struct transaction_producer *producer)
{
    return producer->session != NULL && producer->channel->is_open(producer->stream) &&
           !producer->checks->broker->self->is_stopping;
}

static bool producer_is_silent(const struct transaction_producer *producer)
{
    return env_now_ns(producer->checks->broker->env) - producer->session->seen_ns > SILENT_MS * MS;
}

static bool producer_is_ready(const struct transaction_producer *producer)
{
    return producer_is_open(producer) && producer->unheard_count == 0 &&
           !producer_is_silent(producer);
}

/* A check shows the message, and its answer needs this right too. */
static bool producer_may(
    const struct transaction_producer *producer, const struct view_topic *topic)
{
    return access_allows(producer->checks->broker->access, &producer->grant, ACCESS_PUB,
        ACCESS_TOPIC, bytes_from_text(topic->name));
}

bool transaction_checks_reach(const struct session *session)
{
    const struct transaction_producer *producer = session->producers;

    while (producer != NULL && !producer_is_ready(producer))
        producer = producer->older;
    return producer != NULL;
}

/* ---- an errand ------------------------------------------------------------------------------- */

/* Returns the oldest serial errand of that producer's client, which is the one that may run. */
static struct errand *serial_first(const struct transaction_producer *producer)
{
    struct errand *errand = producer->checks->serial;

    while (errand != NULL && errand->producer->serial_client != producer->serial_client)
        errand = errand->next;
    return errand;
}

static void errand_end(struct errand *errand)
{
    struct broker *broker = errand->producer->checks->broker;

    if (errand->producer->serial_client != 0) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the list */
        DL_DELETE(broker->checks->serial, errand);
        struct errand *next = serial_first(errand->producer);
        if (next != NULL)
            env_timer_after_ms(broker->env, &next->timer, 0, errand_on_turn);
    }
    if (errand->tour != NULL) {
        errand->tour->is_busy = false;
        if (errand->greets_on && producer_is_open(errand->producer))
            greet(errand->producer, errand->watch, errand->tour);
    }
    errand->watch->errand_count--;
    errand->producer->errand_count--;
    producer_settle(errand->producer);
    mem_free(broker->env->mem, errand);
    broker_task_end(broker);
}

/* The shard may have more checks, so a successful errand starts the next one. */
static void errand_on_done(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    const struct ask_all *ask = &errand->ask;

    if (errand->is_counted && errand->tour == NULL && producer_is_open(errand->producer))
        errand_begin(errand->producer, errand->watch, ask->request.shard, NULL);
    errand_end(errand);
}

static void errand_on_answering(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    struct env *env = errand->producer->checks->broker->env;
    bool is_awaited = errand->awaited.topic.value != 0 && producer_is_open(errand->producer) &&
                      env_now_ns(env) - errand->begun_ns < ANSWER_MS * MS;

    env_timer_after_ms(env, timer, ANSWERING_MS, is_awaited ? errand_on_answering : errand_on_done);
}

static void errand_on_counted(struct ask_all *ask)
{
    struct errand *errand = CONTAINER_OF(ask, struct errand, ask);

    errand->is_counted = ask_all_status(ask) == STATUS_OK; /* its answers go with this call */
    if (errand->producer->serial_client == 0) {
        errand_on_done(&errand->timer);
        return;
    }
    sm_move(&errand->sm, ANSWERING);
    errand_on_answering(&errand->timer);
}

void transaction_checks_heard(struct broker *broker, const struct transaction_id *id)
{
    for (struct errand *errand = broker->checks->serial; errand != NULL; errand = errand->next) {
        if (errand->awaited.topic.value == id->topic.value && errand->awaited.queue == id->queue &&
            errand->awaited.number == id->number)
            errand->awaited.topic.value = 0;
    }
}

/* Most producers of a MIXED topic have no checker, and must not use up the checks of others. */
static bool errand_may_have_checker(const struct errand *errand)
{
    const struct view_topic *topic =
        cluster_view_topic_by_id(errand->producer->checks->broker->view, errand->watch->topic);

    return errand->producer->session->has_sent_half ||
           (topic != NULL && topic->type == META_TOPIC_TRANSACTION);
}

static void errand_on_arrival(void *context, bool has_arrived)
{
    struct errand *errand = (struct errand *)context;
    struct broker *broker = errand->producer->checks->broker;

    errand->producer->unheard_count--;
    /* The producer may have left the stream meanwhile. */
    if (!has_arrived || !producer_is_open(errand->producer) ||
        producer_is_silent(errand->producer) || !errand_may_have_checker(errand)) {
        errand_end(errand);
        return;
    }
    sm_move(&errand->sm, COUNTING);
    errand->ask.request.verb = ASK_TRANSACTION_CHECKED;
    errand->ask.request.bytes = writer_slice(&errand->sent);
    errand->ask.until_ns = env_now_ns(broker->env) + COUNT_MS * MS;
    errand->ask.done = errand_on_counted;
    ask_all_submit(broker->asker, &errand->ask);
}

/* The proof of arrival could overtake checks that are still queued, so they must leave first. */
static void errand_on_sending(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    struct transaction_producer *producer = errand->producer;
    struct env *env = producer->checks->broker->env;

    if (!producer_is_open(producer)) {
        errand_on_arrival(errand, false);
    } else if (producer->channel->is_flushed(producer->stream)) {
        sm_move(&errand->sm, ARRIVING);
        producer->channel->await_arrival(producer->stream, errand_on_arrival, errand);
    } else {
        env_timer_after_ms(env, &errand->timer,
            u64_min(SENDING_MS + (env_now_ns(env) - errand->begun_ns) / MS, 1000),
            errand_on_sending);
    }
}

static enum status check_send(struct transaction_producer *producer, struct arena *arena,
    const struct view_topic *topic, const struct transaction_check *check)
{
    struct record_message message;

    TRY(record_message_decode(check->message, arena, &message));
    message.delivery_time_ms = 0; /* in a half message, this field times the first check */
    return producer->channel->send(producer->stream, arena, topic, &check->id, &message);
}

/* A check that cannot be sent is due again after its interval. */
static void errand_send(struct errand *errand, struct bytes answer)
{
    const struct broker *broker = errand->producer->checks->broker;
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, errand->watch->topic);
    struct reader in = { answer };
    struct transaction_check check;
    struct arena arena;

    arena_init(&arena, broker->env->mem, ARENA_BYTES);
    for (uint32_t i = 0; i < TRANSACTION_CHECKS_MAX && topic != NULL &&
                         transaction_check_decode(&in, &check) == STATUS_OK;
        i++) {
        if (check_send(errand->producer, &arena, topic, &check) == STATUS_OK) {
            check.message = BYTES_NONE;
            errand->awaited = check.id;
            transaction_check_encode(&errand->sent, &check);
        }
        arena_reset(&arena);
    }
    ASSERT(!errand->sent.failed);
    arena_deinit(&arena);
}

static void errand_on_fetched(struct ask_all *ask)
{
    struct errand *errand = CONTAINER_OF(ask, struct errand, ask);
    struct watched_shard *shard = &errand->watch->shards[ask->request.shard];
    const struct broker *broker = errand->producer->checks->broker;
    enum status status = ask_all_status(ask);

    if (errand->tour != NULL) {
        errand->greets_on = transaction_tour_take(
            errand->tour, ask, broker->config->transaction_check_ms, env_now_ns(broker->env));
    } else {
        shard->fetching_count--;
        shard->is_empty = status == STATUS_NOT_FOUND;
        shard->clear_ns =
            shard->is_empty || status == TRANSACTION_ONLY_PARKED ? errand->begun_ns : 0;
    }
    if (status == STATUS_OK && producer_is_open(errand->producer))
        errand_send(errand, ask->answers[0].bytes);
    if (errand->sent.used_bytes == 0) {
        errand_end(errand);
        return;
    }
    sm_move(&errand->sm, SENDING);
    errand->producer->unheard_count++;
    env_timer_after_ms(broker->env, &errand->timer, SENDING_MS, errand_on_sending);
}

static void errand_on_turn(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    struct broker *broker = errand->producer->checks->broker;

    if (!producer_is_open(errand->producer)) {
        errand_end(errand);
        return;
    }
    sm_move(&errand->sm, FETCHING);
    errand->begun_ns = env_now_ns(broker->env);
    errand->ask.until_ns =
        errand->begun_ns + (errand->producer->serial_client != 0 ? FETCH_SERIAL_MS : FETCH_MS) * MS;
    errand->watch->shards[errand->ask.request.shard].fetching_count += errand->tour == NULL;
    ask_all_submit(broker->asker, &errand->ask);
}

static bool serial_has_waiting(
    const struct transaction_producer *producer, const struct watch *watch, uint32_t shard)
{
    for (const struct errand *at = producer->checks->serial; at != NULL; at = at->next) {
        if (at->producer->serial_client == producer->serial_client && at->watch == watch &&
            at->ask.request.shard == shard && at->tour == NULL && at->sm.now == WAITING)
            return true;
    }
    return false;
}

static void errand_begin(struct transaction_producer *producer, struct watch *watch, uint32_t shard,
    struct transaction_tour *tour)
{
    if (tour == NULL && producer->serial_client != 0 && serial_has_waiting(producer, watch, shard))
        return;
    struct broker *broker = producer->checks->broker;
    struct errand *errand = (struct errand *)mem_alloc(broker->env->mem, sizeof(*errand));
    struct writer out = writer_make(errand->request, sizeof(errand->request));
    bool names_client = broker_has_format(broker, FORMAT_MESSAGING);

    writer_u64_le(&out, watch->topic.value);
    if (producer->serial_client != 0 || names_client)
        writer_u32_le(&out, producer->serial_client != 0 ? 1 : TRANSACTION_CHECKS_MAX);
    if (names_client)
        writer_u64_le(&out, producer->client);
    if (producer->serial_client != 0)
        DL_APPEND(broker->checks->serial, errand);
    errand->producer = producer;
    errand->watch = watch;
    errand->sent = writer_make(errand->sent_bytes, sizeof(errand->sent_bytes));
    sm_init(&errand->sm, errand_states, ARRAY_COUNT(errand_states), WAITING);
    errand->ask = (struct ask_all){ .request = { .instance = producer->session->instance,
                                        .shard = shard,
                                        .verb = ASK_TRANSACTION_CHECK,
                                        .bytes = writer_slice(&out) },
        .done = errand_on_fetched };
    errand->tour = tour;
    if (tour != NULL) {
        errand->ask.request.verb = ASK_TRANSACTION_GREET;
        errand->ask.request.bytes =
            transaction_tour_request(tour, env_now_ns(broker->env), errand->request);
    }
    watch->errand_count++;
    producer->errand_count++;
    broker_task_begin(broker);
    if (producer->serial_client == 0 || serial_first(producer) == errand)
        errand_on_turn(&errand->timer);
}

/* Takes the next step of a tour, unless it is busy or over. */
static void greet(
    struct transaction_producer *producer, struct watch *watch, struct transaction_tour *tour)
{
    struct broker *broker = producer->checks->broker;

    if (tour->is_busy || producer_is_silent(producer) || !broker_has_format(broker, FORMAT_LOSSES))
        return;
    while (tour->shard < watch->shard_count && watch->shards[tour->shard].is_empty)
        transaction_tour_skip_shard(tour);
    if (tour->shard >= watch->shard_count || BUG(broker->env, new_producer_not_asked))
        return;
    tour->is_busy = true;
    tour->greeting.topic = watch->topic;
    tour->greeting.client = producer->client;
    tour->greeting.count_max = producer->serial_client != 0 ? 1 : TRANSACTION_CHECKS_MAX;
    errand_begin(producer, watch, tour->shard, tour);
}

/* ---- a round --------------------------------------------------------------------------------- */

/* Finds or adds the topic's watch, and extends it to the instance's current shards. */
static struct watch *watch_of(struct transaction_checks *checks, const struct view_topic *topic,
    const struct view_instance *instance)
{
    struct mem *mem = checks->broker->env->mem;
    struct watch *watch;

    HASH_FIND(hh, checks->watches, &topic->id, sizeof(topic->id), watch);
    if (watch == NULL) {
        watch = (struct watch *)mem_alloc(mem, sizeof(*watch));
        watch->topic = topic->id;
        HASH_ADD(hh, checks->watches, topic, sizeof(watch->topic), watch);
    }
    if (watch->shard_count < instance->shard_count)
        watch->shards = (struct watched_shard *)mem_realloc(
            mem, watch->shards, instance->shard_count * sizeof(*watch->shards));
    while (watch->shard_count < instance->shard_count)
        watch->shards[watch->shard_count++] = (struct watched_shard){ 0 };
    return watch;
}

/* Each of a topic's producers that are ready is as likely to be chosen. */
static void round_offer(struct transaction_checks *checks, struct transaction_producer *producer,
    struct named_topic *named, const struct view_topic *topic, const struct view_instance *instance)
{
    struct env *env = checks->broker->env;
    struct watch *watch = watch_of(checks, topic, instance);

    watch->is_wanted = true;
    greet(producer, watch, &named->tour);
    if (producer_is_silent(producer) && env_random(env) % SILENT_ROUNDS != 0)
        return;
    if (producer->unheard_count == 0 && env_random(env) % ++watch->ready_count == 0)
        watch->chosen = producer;
}

/* A shard with an open transaction stays awake for TRANSACTION_AWAKE_MS after its last use. */
static void round_fetch(struct broker *broker, struct watch *watch)
{
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, watch->topic);
    const struct layout layout =
        view_topic_layout(topic, cluster_view_instance(broker->view, topic->instance));
    uint64_t now_ns = env_now_ns(broker->env);
    struct layout_shards used;

    layout_used_shards(layout, &used);
    for (uint32_t i = 0; i < used.count; i++) {
        uint32_t number = used.numbers[i];
        const struct view_shard *row =
            cluster_view_shard_by_number(broker->view, topic->instance, number);

        if (row == NULL || number >= watch->shard_count || watch->shards[number].fetching_count > 0)
            continue;
        if (BUG(broker->env, new_shards_unchecked) && number >= layout.span)
            continue;
        struct watched_shard *shard = &watch->shards[number];
        if (row->row.is_asleep && shard->clear_ns != 0 &&
            now_ns - shard->clear_ns < TRANSACTION_AWAKE_MS * MS)
            shard->clear_ns = now_ns;
        else
            errand_begin(watch->chosen, watch, number, NULL);
    }
}

static void watch_drop(struct transaction_checks *checks, struct watch *watch)
{
    ASSERT(watch->errand_count == 0);
    HASH_DELETE(hh, checks->watches, watch);
    mem_free(checks->broker->env->mem, watch->shards);
    mem_free(checks->broker->env->mem, watch);
}

static void checks_on_round(struct env_timer *timer)
{
    struct transaction_checks *checks = CONTAINER_OF(timer, struct transaction_checks, timer);
    struct broker *broker = checks->broker;
    struct transaction_producer *producer;
    struct watch *watch, *next;

    checks->is_timing = false;
    DL_FOREACH(checks->producers, producer)
    {
        const struct view_instance *instance =
            cluster_view_instance(broker->view, producer->session->instance);

        if (instance == NULL || !producer_is_open(producer) ||
            !broker_has_format(broker, FORMAT_TYPES))
            continue;
        for (uint32_t i = 0; i < producer->name_count; i++) {
            const struct view_topic *topic =
                cluster_view_topic(broker->view, instance->id, producer->names[i]->name);

            if (topic != NULL && transaction_is_offered(topic) && producer_may(producer, topic))
                round_offer(checks, producer, producer->names[i], topic, instance);
        }
    }
    HASH_ITER(hh, checks->watches, watch, next)
    {
        bool is_wanted = watch->is_wanted;

        if (watch->chosen != NULL)
            round_fetch(broker, watch);
        watch->chosen = NULL;
        watch->ready_count = 0;
        watch->is_wanted = false;
        if (!is_wanted && watch->errand_count == 0)
            watch_drop(checks, watch);
    }
    transaction_senders_report(checks->broker);
    if (session_count(broker->sessions) > 0 || checks->watches != NULL)
        transaction_checks_start(checks->broker);
}

/* ---- senders that a shard has named ---------------------------------------------------------- */

static int due_compare(const void *left, const void *right)
{
    const struct transaction_due *a = (const struct transaction_due *)left;
    const struct transaction_due *b = (const struct transaction_due *)right;

    if (a->client != b->client)
        return a->client < b->client ? -1 : 1;
    return (a->topic.value > b->topic.value) - (a->topic.value < b->topic.value);
}

/* Returns the index of the first entry whose client is not below `client`. */
static uint32_t due_index(const struct transaction_due *dues, uint32_t count, uint64_t client)
{
    uint32_t low = 0;

    while (low < count) {
        uint32_t middle = low + (count - low) / 2;

        if (dues[middle].client < client)
            low = middle + 1;
        else
            count = middle;
    }
    return low;
}

void transaction_checks_fetch(struct broker *broker, struct instance_id id, uint32_t shard,
    struct transaction_due *dues, uint32_t count)
{
    const struct view_instance *instance = cluster_view_instance(broker->view, id);
    struct transaction_producer *producer;

    if (instance == NULL || shard >= instance->shard_count ||
        (BUG(broker->env, new_shards_unchecked) && shard >= instance->initial_shard_count))
        return;
    qsort(dues, count, sizeof(*dues), due_compare);
    DL_FOREACH(broker->checks->producers, producer)
    {
        if (!producer_is_ready(producer) || producer->errand_count >= ERRANDS_MAX ||
            producer->session->instance.value != id.value)
            continue;
        for (uint32_t i = due_index(dues, count, producer->client);
            i < count && dues[i].client == producer->client; i++) {
            const struct view_topic *topic = cluster_view_topic_by_id(broker->view, dues[i].topic);

            dues[i].topic.value = 0; /* the client's older streams need not fetch it again */
            if (topic != NULL && topic->instance.value == id.value && producer_may(producer, topic))
                errand_begin(producer, watch_of(broker->checks, topic, instance), shard, NULL);
        }
    }
}

/* ---- life ------------------------------------------------------------------------------------ */

void transaction_checks_create(struct broker *broker)
{
    broker->checks =
        (struct transaction_checks *)mem_alloc(broker->env->mem, sizeof(*broker->checks));
    broker->checks->broker = broker;
}

void transaction_checks_stop(struct broker *broker)
{
    env_timer_stop(broker->env, &broker->checks->timer);
}

void transaction_checks_destroy(struct broker *broker)
{
    struct transaction_checks *checks = broker->checks;

    ASSERT(checks->producers == NULL);
    transaction_senders_destroy(broker);
    while (checks->watches != NULL)
        watch_drop(checks, checks->watches);
    mem_free(broker->env->mem, checks);
}
