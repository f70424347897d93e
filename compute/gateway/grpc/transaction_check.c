/* Check-back. Owners cannot call producers, so gateways fetch the checks that are due, which needs
 * nothing of a change of owner. A fetch names its producer, and the shard gives it that client's
 * checks and those whose sender is gone. About once a second, a gateway fetches for one producer of
 * each topic, and for each sender that a shard has named (transaction_senders.c). One errand is one
 * answer of one shard:
 *
 *   FETCHING --> SENDING --> ARRIVING --> COUNTING --> gone, or a next one
 *      |  the commands leave   the producer   the shard is told
 *      '--> gone               answers a PING
 *
 * A producer with checks that have not arrived gets no more, and counts as one without a stream.
 * A stream can outlive its producer: Go leaves it open when it stops, and a proxy answers PINGs for
 * a host that is dead. So a producer whose heartbeats have stopped counts as one without a stream
 * too. Its heartbeats may go to other nodes, so it still gets some checks, which do not count.
 * An instance that sleeps is woken, unless it had no open transaction of the topic a moment before.
 *
 * The C++ client runs its checker on a pool of two threads, and waits there for the answer to its
 * EndTransaction, which needs a thread of that pool. Two checks at once stop all its calls. So the
 * errands of such a client are serial: each is WAITING for those before it, fetches one check, and
 * is ANSWERING until the client has said the outcome. Other nodes know nothing of that turn. */
#define uthash_malloc(size)    mem_alloc(checks->gateway->env->mem, size)
#define uthash_free(ptr, size) mem_free(checks->gateway->env->mem, ptr)

#include <stdlib.h>

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/sm.h"
#include "compute/gateway/grpc/grpc_fit.h"
#include "compute/gateway/grpc/transaction.h"
#include "compute/broker/renewal.h"
#include "compute/router/ask_all.h"
#include "compute/broker/transactions.h"

#define MS            UINT64_C(1000000)
#define FETCH_MS      5000u
#define FETCH_SERIAL_MS 1000u /* the client's other shards wait for it */
#define COUNT_MS      10000u
#define SENDING_MS    5u    /* between looks whether the commands have left; then ever longer */
#define ANSWERING_MS  20u   /* between looks whether it was answered: the client's thread is free */
#define ANSWER_MS     10000u
#define SILENT_MS       65000u /* the slowest client, Rust, sends a heartbeat every 30 s */
#define SILENT_ROUNDS                                                                              \
    8u /* a silent producer takes part in one of so many, so that others get the checks */
#define TOPICS_MAX    1024u /* of one producer */
#define ERRANDS_MAX     256u  /* of one producer; above it, shards that name it are ignored */
#define ARENA_BYTES   (64u << 20)
#define COUNTED_BYTES 32u /* of a check without its message */

struct transaction_producer {
    struct transaction_checks *checks;
    struct grpc_op *op;  /* borrowed; NULL: its stream is over, and it goes with its last errand */
    struct bytes *names; /* owned, with their bytes */
    uint32_t name_count;
    uint32_t errand_count, unheard_count;
    uint64_t client;        /* renewal_client() */
    uint64_t serial_client; /* the same, if its errands are serial; else 0 */
    struct transaction_producer *prev, *next;
};

struct watched_shard {
    uint64_t clear_ns; /* nothing was open then; 0: not known */
    uint32_t fetching_count;
};

/* A topic of type TRANSACTION that has a producer here. */
struct watch {
    struct topic_id topic;
    struct transaction_producer *chosen; /* in this round; NULL: all hang */
    uint32_t ready_count, errand_count;
    bool is_wanted; /* in this round */
    UT_hash_handle hh;
    uint32_t shard_count;
    struct watched_shard shards[];
};

struct transaction_checks {
    struct grpc_gateway *gateway; /* borrowed */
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
    struct grpc_arrival arrival;
    bool is_counted;
    struct errand *prev, *next;    /* of a serial one */
    struct transaction_id awaited; /* the same; topic 0: none, or it was answered */
    uint8_t request[2 * sizeof(uint64_t) + sizeof(uint32_t)];
    struct writer sent; /* the checks that were put into the stream */
    uint8_t sent_bytes[TRANSACTION_CHECKS_MAX * COUNTED_BYTES];
};

static void errand_begin(
    struct transaction_producer *producer, struct watch *watch, uint32_t shard);
static void errand_on_turn(struct env_timer *timer);

/* ---- producers ------------------------------------------------------------------------------- */

static void checks_on_round(struct env_timer *timer);

void transaction_checks_start(struct grpc_gateway *gateway)
{
    struct transaction_checks *checks = gateway->checks;

    if (checks->is_timing || gateway->is_stopping)
        return;
    checks->is_timing = true;
    env_timer_after_ms(gateway->env, &checks->timer, transactions_period_ms(gateway->node->config),
        checks_on_round);
}

struct transaction_producer *transaction_producer_begin(struct grpc_op *op)
{
    struct transaction_producer *producer =
        (struct transaction_producer *)mem_alloc(op->gateway->env->mem, sizeof(*producer));

    producer->checks = op->gateway->checks;
    producer->op = op;
    producer->client = renewal_client(op->grant.instance, bytes_from_text(op->client_id));
    producer->serial_client = op->language == CLIENT_CPP ? producer->client : 0;
    DL_PREPEND(producer->checks->producers, producer);
    transaction_checks_start(op->gateway);
    return producer;
}

/* A name that is not known here may be that of a topic which was made a moment ago. */
void transaction_producer_add(struct transaction_producer *producer, struct bytes name)
{
    const struct grpc_op *op = producer->op;
    const struct view_topic *topic = cluster_view_topic(op->node->view, op->grant.instance, name);
    struct mem *mem = op->gateway->env->mem;

    if ((topic != NULL && topic->type != META_TOPIC_TRANSACTION) || name.size_bytes == 0 ||
        name.size_bytes > TOPIC_NAME_BYTES_MAX)
        return;
    for (uint32_t i = 0; i < producer->name_count; i++) {
        if (bytes_equal(producer->names[i], name))
            return;
    }
    if (producer->name_count == TOPICS_MAX)
        return;
    void *copy = mem_alloc(mem, name.size_bytes);
    memcpy(copy, name.base, name.size_bytes);
    producer->names = (struct bytes *)mem_realloc(
        mem, producer->names, (producer->name_count + 1) * sizeof(name));
    producer->names[producer->name_count++] = bytes_make(copy, name.size_bytes);
}

static void producer_settle(struct transaction_producer *producer)
{
    struct mem *mem = producer->checks->gateway->env->mem;

    if (producer->op != NULL || producer->errand_count > 0)
        return;
    for (uint32_t i = 0; i < producer->name_count; i++)
        mem_free(mem, (void *)(uintptr_t)producer->names[i].base);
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
    producer->op = NULL;
    producer_settle(producer);
}

static bool producer_is_there(const struct transaction_producer *producer)
{
    const struct grpc_op *op = producer->op;

    return op != NULL && op->call != NULL && !op->is_answered && !op->node->is_stopping;
}

static bool producer_is_silent(const struct transaction_producer *producer)
{
    const struct session *session = grpc_op_find_session(producer->op);
    struct env *env = producer->checks->gateway->env;

    return session == NULL || env_now_ns(env) - session->seen_ns > SILENT_MS * MS;
}

bool transaction_producer_is_ready(const struct transaction_producer *producer)
{
    return producer_is_there(producer) && producer->unheard_count == 0 &&
           !producer_is_silent(producer);
}

/* ---- an errand ------------------------------------------------------------------------------- */

/* The oldest of that producer's client: the one whose turn it is. */
static struct errand *serial_first(const struct transaction_producer *producer)
{
    struct errand *errand = producer->checks->serial;

    while (errand != NULL && errand->producer->serial_client != producer->serial_client)
        errand = errand->next;
    return errand;
}

static void errand_end(struct errand *errand)
{
    struct grpc_gateway *gateway = errand->producer->checks->gateway;

    if (errand->producer->serial_client != 0) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the list */
        DL_DELETE(gateway->checks->serial, errand);
        struct errand *next = serial_first(errand->producer);
        if (next != NULL)
            env_timer_after_ms(gateway->env, &next->timer, 0, errand_on_turn);
    }
    errand->watch->errand_count--;
    errand->producer->errand_count--;
    producer_settle(errand->producer);
    mem_free(gateway->env->mem, errand);
    gateway->given_count--;
    grpc_gateway_step_stop(gateway);
}

/* There may be more. */
static void errand_on_done(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    const struct ask_all *ask = &errand->ask;

    if (errand->is_counted && producer_is_there(errand->producer))
        errand_begin(errand->producer, errand->watch, ask->request.shard);
    errand_end(errand);
}

static void errand_on_answering(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    struct env *env = errand->producer->checks->gateway->env;
    bool is_awaited = errand->awaited.topic.value != 0 && producer_is_there(errand->producer) &&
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

void transaction_checks_heard(struct grpc_gateway *gateway, const struct transaction_id *id)
{
    for (struct errand *errand = gateway->checks->serial; errand != NULL; errand = errand->next) {
        if (errand->awaited.topic.value == id->topic.value && errand->awaited.queue == id->queue &&
            errand->awaited.number == id->number)
            errand->awaited.topic.value = 0;
    }
}

static void errand_on_arrival(struct grpc_arrival *arrival, bool has_arrived)
{
    struct errand *errand = CONTAINER_OF(arrival, struct errand, arrival);
    struct compute_node *node = errand->producer->checks->gateway->node;

    errand->producer->unheard_count--;
    /* The producer may have left the stream meanwhile. */
    if (!has_arrived || !producer_is_there(errand->producer) ||
        producer_is_silent(errand->producer)) {
        errand_end(errand);
        return;
    }
    sm_move(&errand->sm, COUNTING);
    errand->ask.request.verb = ASK_TRANSACTION_CHECKED;
    errand->ask.request.bytes = writer_slice(&errand->sent);
    errand->ask.until_ns = env_now_ns(node->env) + COUNT_MS * MS;
    errand->ask.done = errand_on_counted;
    ask_all_submit(node, &errand->ask);
}

/* A PING overtakes what waits in a stream. */
static void errand_on_sending(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    struct transaction_producer *producer = errand->producer;
    struct env *env = producer->checks->gateway->env;

    if (!producer_is_there(producer)) {
        errand_on_arrival(&errand->arrival, false);
    } else if (grpc_call_is_sent(producer->op->call)) {
        sm_move(&errand->sm, ARRIVING);
        errand->arrival.done = errand_on_arrival;
        grpc_call_await_arrival(producer->op->call, &errand->arrival);
    } else {
        env_timer_after_ms(env, &errand->timer,
            u64_min(SENDING_MS + (env_now_ns(env) - errand->begun_ns) / MS, 1000),
            errand_on_sending);
    }
}

static enum status check_send(struct grpc_op *op, struct arena *arena,
    const struct view_topic *topic, const struct transaction_check *check)
{
    PB(RecoverOrphanedTransactionCommand) recover = PB_INIT(RECOVER_ORPHANED_TRANSACTION_COMMAND);
    PB(TelemetryCommand) command = PB_INIT(TELEMETRY_COMMAND);
    PB(Resource) resource = PB_INIT(RESOURCE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    const struct ProtobufCMessage *frame = &command.base;
    char id[TRANSACTION_ID_TEXT_BYTES];
    struct record_message message;

    TRY(record_message_decode(check->message, arena, &message));
    message.delivery_time_ms = 0; /* it said when the first check is due */
    resource.name = (char *)(uintptr_t)topic->name;
    if (!grpc_fit_check(op, arena, &resource, &message))
        return STATUS_TOO_LARGE;
    recover.message = grpc_messages_make(op, arena, &message);
    if (recover.message == NULL)
        return STATUS_TOO_LARGE;
    recover.message->topic = &resource;
    transaction_id_format(&check->id, id);
    recover.transaction_id = id;
    command.status = &ok;
    command.command_case = PB_ENUM(TELEMETRY_COMMAND__COMMAND_RECOVER_ORPHANED_TRANSACTION_COMMAND);
    command.recover_orphaned_transaction_command = &recover;
    return grpc_op_send_all(op, &frame, 1) ? STATUS_OK : STATUS_OVERLOAD;
}

/* What cannot be sent comes again after its interval. */
static void errand_send(struct errand *errand, struct bytes answer)
{
    struct grpc_op *op = errand->producer->op;
    const struct view_topic *topic = cluster_view_topic_by_id(op->node->view, errand->watch->topic);
    struct reader in = { answer };
    struct transaction_check check;
    struct arena arena;

    arena_init(&arena, op->gateway->env->mem, ARENA_BYTES);
    for (uint32_t i = 0; i < TRANSACTION_CHECKS_MAX && topic != NULL &&
                         transaction_check_decode(&in, &check) == STATUS_OK;
         i++) {
        if (check_send(op, &arena, topic, &check) == STATUS_OK) {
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
    enum status status = ask_all_status(ask);

    shard->fetching_count--;
    shard->clear_ns = status == STATUS_NOT_FOUND ? errand->begun_ns : 0;
    if (status == STATUS_OK && producer_is_there(errand->producer))
        errand_send(errand, ask->answers[0].bytes);
    if (errand->sent.used_bytes == 0) {
        errand_end(errand);
        return;
    }
    sm_move(&errand->sm, SENDING);
    errand->producer->unheard_count++;
    env_timer_after_ms(
        errand->producer->checks->gateway->env, &errand->timer, SENDING_MS, errand_on_sending);
}

static void errand_on_turn(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);
    struct grpc_gateway *gateway = errand->producer->checks->gateway;

    if (!producer_is_there(errand->producer)) {
        errand_end(errand);
        return;
    }
    sm_move(&errand->sm, FETCHING);
    errand->begun_ns = env_now_ns(gateway->env);
    errand->ask.until_ns =
        errand->begun_ns + (errand->producer->serial_client != 0 ? FETCH_SERIAL_MS : FETCH_MS) * MS;
    errand->watch->shards[errand->ask.request.shard].fetching_count++;
    ask_all_submit(gateway->node, &errand->ask);
}

static bool serial_has_waiting(
    const struct transaction_producer *producer, const struct watch *watch, uint32_t shard)
{
    for (const struct errand *at = producer->checks->serial; at != NULL; at = at->next) {
        if (at->producer->serial_client == producer->serial_client && at->watch == watch &&
            at->ask.request.shard == shard && at->sm.now == WAITING)
            return true;
    }
    return false;
}

static void errand_begin(struct transaction_producer *producer, struct watch *watch, uint32_t shard)
{
    if (producer->serial_client != 0 && serial_has_waiting(producer, watch, shard))
        return;
    struct grpc_gateway *gateway = producer->checks->gateway;
    struct errand *errand = (struct errand *)mem_alloc(gateway->env->mem, sizeof(*errand));
    struct writer out = writer_make(errand->request, sizeof(errand->request));
    bool names_client = *cluster_view_format(gateway->node->view) >= FORMAT_MESSAGING;

    writer_u64_le(&out, watch->topic.value);
    if (producer->serial_client != 0 || names_client)
        writer_u32_le(&out, producer->serial_client != 0 ? 1 : TRANSACTION_CHECKS_MAX);
    if (names_client)
        writer_u64_le(&out, producer->client);
    if (producer->serial_client != 0)
        DL_APPEND(gateway->checks->serial, errand);
    errand->producer = producer;
    errand->watch = watch;
    errand->sent = writer_make(errand->sent_bytes, sizeof(errand->sent_bytes));
    sm_init(&errand->sm, errand_states, ARRAY_COUNT(errand_states), WAITING);
    errand->ask = (struct ask_all){ .request = { .instance = producer->op->grant.instance,
                                        .shard = shard,
                                        .verb = ASK_TRANSACTION_CHECK,
                                        .bytes = writer_slice(&out) },
        .done = errand_on_fetched };
    watch->errand_count++;
    producer->errand_count++;
    gateway->given_count++;
    if (producer->serial_client == 0 || serial_first(producer) == errand)
        errand_on_turn(&errand->timer);
}

/* ---- a round --------------------------------------------------------------------------------- */

static struct watch *watch_of(
    struct transaction_checks *checks, const struct view_topic *topic, uint32_t shard_count)
{
    struct watch *watch;

    HASH_FIND(hh, checks->watches, &topic->id, sizeof(topic->id), watch);
    if (watch != NULL)
        return watch;
    watch = (struct watch *)mem_alloc(
        checks->gateway->env->mem, sizeof(*watch) + shard_count * sizeof(watch->shards[0]));
    watch->topic = topic->id;
    watch->shard_count = shard_count;
    HASH_ADD(hh, checks->watches, topic, sizeof(watch->topic), watch);
    return watch;
}

/* Each of a topic's producers that are ready is as likely to be chosen. */
static void round_offer(struct transaction_checks *checks, struct transaction_producer *producer,
    const struct view_topic *topic, uint32_t shard_count)
{
    struct env *env = checks->gateway->env;
    struct watch *watch = watch_of(checks, topic, shard_count);

    watch->is_wanted = true;
    if (producer_is_silent(producer) && env_random(env) % SILENT_ROUNDS != 0)
        return;
    if (producer->unheard_count == 0 && env_random(env) % ++watch->ready_count == 0)
        watch->chosen = producer;
}

/* A shard with an open transaction stays awake for TRANSACTION_AWAKE_MS after its last use. */
static void round_fetch(struct compute_node *node, struct watch *watch)
{
    const struct view_topic *topic = cluster_view_topic_by_id(node->view, watch->topic);
    uint64_t now_ns = env_now_ns(node->env);

    for (uint32_t queue = 0; queue < u64_min(topic->queue_count, watch->shard_count); queue++) {
        uint32_t number = cluster_view_shard_number(topic, watch->shard_count, queue);
        const struct view_shard *row =
            cluster_view_shard_by_number(node->view, topic->instance, number);
        struct watched_shard *shard = &watch->shards[number];

        if (row == NULL || shard->fetching_count > 0)
            continue;
        if (row->row.is_asleep && shard->clear_ns != 0 &&
            now_ns - shard->clear_ns < TRANSACTION_AWAKE_MS * MS)
            shard->clear_ns = now_ns;
        else
            errand_begin(watch->chosen, watch, number);
    }
}

static void watch_drop(struct transaction_checks *checks, struct watch *watch)
{
    ASSERT(watch->errand_count == 0);
    HASH_DELETE(hh, checks->watches, watch);
    mem_free(checks->gateway->env->mem, watch);
}

static void checks_on_round(struct env_timer *timer)
{
    struct transaction_checks *checks = CONTAINER_OF(timer, struct transaction_checks, timer);
    struct compute_node *node = checks->gateway->node;
    struct transaction_producer *producer;
    struct watch *watch, *next;

    checks->is_timing = false;
    DL_FOREACH(checks->producers, producer)
    {
        const struct view_instance *instance = grpc_op_instance(producer->op);

        if (instance == NULL || !producer_is_there(producer) ||
            *cluster_view_format(node->view) < FORMAT_TYPES)
            continue;
        for (uint32_t i = 0; i < producer->name_count; i++) {
            const struct view_topic *topic =
                cluster_view_topic(node->view, instance->id, producer->names[i]);

            if (topic != NULL && topic->type == META_TOPIC_TRANSACTION)
                round_offer(checks, producer, topic, instance->shard_count);
        }
    }
    HASH_ITER(hh, checks->watches, watch, next)
    {
        bool is_wanted = watch->is_wanted;

        if (watch->chosen != NULL)
            round_fetch(node, watch);
        watch->chosen = NULL;
        watch->ready_count = 0;
        watch->is_wanted = false;
        if (!is_wanted && watch->errand_count == 0)
            watch_drop(checks, watch);
    }
    transaction_senders_report(checks->gateway);
    if (session_count(node->sessions) > 0 || checks->watches != NULL)
        transaction_checks_start(checks->gateway);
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

/* The index of the first one whose client is not below `client`. */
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

void transaction_checks_fetch(struct grpc_gateway *gateway, struct instance_id id, uint32_t shard,
    struct transaction_due *dues, uint32_t count)
{
    const struct view_instance *instance = cluster_view_instance(gateway->node->view, id);
    struct transaction_producer *producer;

    if (instance == NULL || shard >= instance->shard_count)
        return;
    qsort(dues, count, sizeof(*dues), due_compare);
    DL_FOREACH(gateway->checks->producers, producer)
    {
        if (!transaction_producer_is_ready(producer) || producer->errand_count >= ERRANDS_MAX ||
            producer->op->grant.instance.value != id.value)
            continue;
        for (uint32_t i = due_index(dues, count, producer->client);
             i < count && dues[i].client == producer->client; i++) {
            const struct view_topic *topic =
                cluster_view_topic_by_id(gateway->node->view, dues[i].topic);

            dues[i].topic.value = 0; /* the client's older streams need not fetch it again */
            if (topic != NULL && topic->instance.value == id.value)
                errand_begin(
                    producer, watch_of(gateway->checks, topic, instance->shard_count), shard);
        }
    }
}

/* ---- life ------------------------------------------------------------------------------------ */

void transaction_checks_create(struct grpc_gateway *gateway)
{
    gateway->checks =
        (struct transaction_checks *)mem_alloc(gateway->env->mem, sizeof(*gateway->checks));
    gateway->checks->gateway = gateway;
}

void transaction_checks_stop(struct grpc_gateway *gateway)
{
    env_timer_stop(gateway->env, &gateway->checks->timer);
}

void transaction_checks_destroy(struct grpc_gateway *gateway)
{
    struct transaction_checks *checks = gateway->checks;

    ASSERT(checks->producers == NULL);
    transaction_senders_destroy(gateway);
    while (checks->watches != NULL)
        watch_drop(checks, checks->watches);
    mem_free(gateway->env->mem, checks);
}
