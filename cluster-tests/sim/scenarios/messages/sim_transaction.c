/* See sim_transaction.h. What a transaction's producer will decide is drawn when it begins. */
#include "cluster-tests/sim/scenarios/messages/sim_transaction.h"

#include "base/assert.h"
#include "base/text.h"
#include "compute/ownership.h"
#include "compute/router/forward.h"
#include "compute/shard/shard_private.h"
#include "net/grpc/grpc.h"
#include "net/proto/transaction.h"

#define MS             UINT64_C(1000000)
#define CALL_MS        4000u
#define LATE_CHECK_MS  30000u /* behind a short retention */
#define STREAM_MS_MAX  8000u
#define SILENCE_MS_MAX 4000u
#define END_MS_MAX     120000u
#define QUIET_MS       3000u /* no node has had an open one for so long: their gauges are late */
#define SETTLE_MS      500u  /* by then its node has reported a stream to all owners */
#define OTHER_SERVICE  SIM_MACHINES /* the index of its stream */
#define CLIENT_ID      "producer@%llu"
#define NEVER          UINT32_MAX
#define DESERTED_MS    (SIM_SENDER_WAIT_MS + SIM_CHECK_MS)
#define GREETING_MS                                                                                \
    (2 * SIM_CHECK_MS + 2000u) /* with the time to connect, and to wake the shards */

enum resolution { UNKNOWN, COMMIT, ROLLBACK }; /* the protocol's numbers */

struct transaction {
    uint64_t value, hash;
    uint64_t sender;                    /* its client's number */
    char id[TRANSACTION_ID_TEXT_BYTES]; /* empty: nobody has heard it */
    enum resolution decision;
    uint32_t patience; /* so many checks find its producer undecided */
    uint32_t check_count;
    uint32_t first_ms; /* the message's own time; 0: none */
    bool is_known;     /* its outcome */
    bool is_due;       /* an end is to be sent */
    bool is_decided;   /* somebody has wanted to end it */
    bool is_greeted;   /* the last new producer was asked about it */
    enum resolution due;
};

struct stream {
    struct sim_transactions *all;
    struct sim_machine *machine;
    struct grpc_client_call *call; /* NULL: none */
    struct env_timer timer;
    uint64_t until_ns;                /* of the call, or of the silence */
    uint64_t client;                  /* the number in its client id */
    uint32_t compute, compute_starts; /* the node that has the call, and its life */
    bool is_answered;                 /* the node has taken its settings */
    uint64_t usable_us, looked_us;    /* it could take checks between these times; 0: it cannot */
};

struct sim_transactions {
    struct sim_clients *clients;
    struct prng prng;
    struct transaction *list; /* by value */
    uint32_t count;
    struct stream streams[SIM_MACHINES + 1];
    uint64_t client_count;
    uint64_t listen_until_us; /* later, or in a run with other faults, no listen event is written */
    uint32_t current[SIM_PROCESSES_MAX]; /* what each process has a call about, and with what */
    enum resolution asked[SIM_PROCESSES_MAX];
    bool is_ending, is_over;
    bool is_parked_early;           /* one was parked before all its checks had come */
    bool is_deserted, has_newcomer; /* no stream may be open; but for the first, which stays */
};

static struct history_event *event_add(struct sim_clients *clients, enum history_kind kind,
    const struct transaction *transaction, uint64_t invoked_us)
{
    char name[16];
    uint32_t topic = history_name(&clients->history, bytes_from_text(sim_operator_topic(0, name)));
    struct history_event *event = history_add(&clients->history, kind);

    event->topic = topic;
    event->value = transaction->value;
    event->hash = transaction->hash;
    event->invoked_us = invoked_us;
    event->completed_us = sim_client_now_us(clients);
    return event;
}

/* Of the call that has ended. */
static struct history_event *call_add(struct sim_process *process, enum history_kind kind, int code)
{
    struct sim_transactions *all = process->clients->transactions;
    struct history_event *event = event_add(
        process->clients, kind, &all->list[all->current[process->number]], process->invoked_us);

    event->outcome = (uint8_t)sim_client_outcome(process->code, code == 0);
    event->process = process->number;
    event->code = (uint32_t)(process->code != 0 ? process->code : code);
    return event;
}

static void call_begin(struct sim_process *process, const char *method,
    const ProtobufCMessage *request, sim_message_cb on_message, sim_end_cb on_end)
{
    struct sim_machine *machine = process->machine;
    char of_consumers[sizeof(machine->client_id)];

    process->code = 0;
    process->invoked_us = sim_client_now_us(process->clients);
    /* As in the official clients, a producer has another client id than the consumers. */
    memcpy(of_consumers, machine->client_id, sizeof(of_consumers));
    (void)text_format(machine->client_id, sizeof(machine->client_id), CLIENT_ID,
        (unsigned long long)process->clients->transactions->streams[machine->number].client);
    process->is_busy = sim_client_call(process, method, request, CALL_MS, on_message, on_end);
    memcpy(machine->client_id, of_consumers, sizeof(of_consumers));
    if (!process->is_busy)
        sim_client_next(process, 50);
}

static void end_later(struct transaction *transaction, enum resolution resolution)
{
    transaction->is_decided |= resolution != UNKNOWN;
    transaction->is_due = true;
    transaction->due = resolution;
}

/* ---- the half message ------------------------------------------------------------------------ */

static void half_on_message(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_transactions *all = process->clients->transactions;
    struct transaction *transaction = &all->list[all->current[process->number]];
    ProtobufCMessage *decoded;

    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__send_message_response__descriptor, &process->arena,
            bytes, &decoded) != STATUS_OK)
        return;
    const V2(SendMessageResponse) *answer = (const V2(SendMessageResponse) *)(const void *)decoded;
    process->code = answer->status == NULL ? 0 : (int)answer->status->code;
    if (answer->n_entries == 1)
        (void)text_copy(transaction->id, sizeof(transaction->id),
            bytes_from_text(answer->entries[0]->transaction_id));
}

static void half_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_clients *clients = process->clients;
    struct sim_transactions *all = clients->transactions;
    struct transaction *transaction = &all->list[all->current[process->number]];
    struct history_event *event = call_add(process, HISTORY_HALF, code);
    bool is_ok = event->outcome == HISTORY_OK;

    event->hidden_ms = transaction->first_ms != 0 ? transaction->first_ms : SIM_FIRST_CHECK_MS;
    event->interval_ms = SIM_CHECK_MS;
    event->max = SIM_CHECK_COUNT;
    event->key = transaction->sender;
    process->is_busy = false;
    clients->sends_ok += is_ok;
    clients->calls_failed += !is_ok;
    if (is_ok && transaction->patience == 0 && transaction->first_ms == 0 &&
        prng_chance(&process->prng, 800))
        end_later(transaction, transaction->decision);
    if (!is_ok && prng_chance(&process->prng, 300))
        process->route_count = 0;
    sim_client_next(process, 1 + prng_below(&process->prng, 2 * clients->think_ms));
}

static struct transaction *transaction_draw(struct sim_process *process)
{
    struct sim_transactions *all = process->clients->transactions;
    struct prng *prng = &process->prng;

    all->list = (struct transaction *)mem_realloc(
        all->clients->world->operator_env->mem, all->list, (all->count + 1) * sizeof(*all->list));
    all->current[process->number] = all->count;
    struct transaction *transaction = &all->list[all->count++];
    *transaction = (struct transaction){ .value = all->clients->next_value++ };
    transaction->sender = all->streams[process->machine->number].client;
    transaction->decision = prng_chance(prng, 700) ? COMMIT : ROLLBACK;
    if (prng_chance(prng, 300))
        transaction->patience =
            prng_chance(prng, 400) ? NEVER : (uint32_t)prng_between(prng, 1, SIM_CHECK_COUNT + 1);
    if (prng_chance(prng, 100))
        transaction->first_ms = (uint32_t)prng_between(
            prng, 1, all->clients->world->options.retention_s > 0 ? LATE_CHECK_MS : 5000);
    return transaction;
}

static void half_send(struct sim_process *process)
{
    struct transaction *transaction = transaction_draw(process);
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    Google__Protobuf__Duration first = GOOGLE__PROTOBUF__DURATION__INIT;
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
    V2(Message) message = V2_INIT(MESSAGE), *messages[] = { &message };
    V2(Resource) topic = V2_INIT(RESOURCE);
    char name[16], id[40];

    arena_reset(&process->arena);
    message.body.len = 1 + prng_below(&process->prng, process->clients->world->options.body_bytes);
    message.body.data = (uint8_t *)arena_alloc(&process->arena, message.body.len);
    ASSERT(message.body.data != NULL);
    for (size_t i = 0; i < message.body.len; i += 23)
        message.body.data[i] = (uint8_t)prng_next(&process->prng);
    (void)text_format(id, sizeof(id), "01AABBCCDDEEFF%04X%016llX", process->number,
        (unsigned long long)transaction->value);
    transaction->hash =
        sim_client_hash(bytes_from_text(id), bytes_make(message.body.data, message.body.len));
    topic.name = (char *)(uintptr_t)sim_operator_topic(0, name);
    first.seconds = transaction->first_ms / 1000;
    first.nanos = (int32_t)(transaction->first_ms % 1000) * 1000000;
    system.message_id = id;
    system.message_type = V2_ENUM(MESSAGE_TYPE__TRANSACTION);
    system.body_encoding = V2_ENUM(ENCODING__IDENTITY);
    system.orphaned_transaction_recovery_duration = transaction->first_ms != 0 ? &first : NULL;
    message.topic = &topic;
    message.system_properties = &system;
    request.n_messages = 1;
    request.messages = messages;
    call_begin(process, "SendMessage", &request.base, half_on_message, half_on_end);
}

/* ---- its end --------------------------------------------------------------------------------- */

static void end_on_message(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__end_transaction_response__descriptor, &process->arena,
            bytes, &decoded) != STATUS_OK)
        return;
    const V2(Status) *status = ((const V2(EndTransactionResponse) *)(const void *)decoded)->status;
    process->code = status == NULL ? 0 : (int)status->code;
}

static void end_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_transactions *all = process->clients->transactions;
    struct transaction *transaction = &all->list[all->current[process->number]];
    enum resolution asked = all->asked[process->number];

    process->is_busy = false;
    sim_client_next(process, 1);
    if (asked == UNKNOWN)
        return;
    const struct history_event *event =
        call_add(process, asked == COMMIT ? HISTORY_HALF_COMMIT : HISTORY_HALF_ROLLBACK, code);
    transaction->is_known |= event->outcome == HISTORY_OK || event->code == 40008;
    if (asked == COMMIT && event->outcome == HISTORY_OK)
        sim_client_exists(process->clients, transaction->value);
}

static void end_send(struct sim_process *process, uint32_t index)
{
    struct sim_transactions *all = process->clients->transactions;
    struct transaction *transaction = &all->list[index];
    V2(EndTransactionRequest) request = V2_INIT(END_TRANSACTION_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE);
    char name[16];

    transaction->is_due = false;
    all->current[process->number] = index;
    all->asked[process->number] = transaction->due;
    topic.name = (char *)(uintptr_t)sim_operator_topic(0, name);
    request.topic = &topic;
    request.transaction_id = transaction->id;
    request.resolution = (V2(TransactionResolution))transaction->due;
    call_begin(process, "EndTransaction", &request.base, end_on_message, end_on_end);
}

/* Those that wait for their checks are left to them. */
static void end_again(struct sim_transactions *all, struct prng *prng)
{
    struct transaction *old = &all->list[prng_below(prng, all->count)];
    bool is_other = prng_chance(prng, 300);

    if (old->id[0] != 0 && old->first_ms == 0 && (old->is_known || old->patience == 0))
        end_later(old, (old->decision == COMMIT) != is_other ? COMMIT : ROLLBACK);
}

void sim_transaction_step(struct sim_process *process)
{
    struct sim_transactions *all = process->clients->transactions;
    uint32_t due = 0;

    if (all == NULL || all->is_over || sim_client_link(process) == NULL)
        return;
    while (due < all->count && !all->list[due].is_due)
        due++;
    if (due < all->count) {
        end_send(process, due);
    } else if (all->is_ending) {
        sim_client_next(process, 50);
    } else {
        if (all->count > 0 && prng_chance(&process->prng, 300))
            end_again(all, &process->prng);
        half_send(process);
    }
}

/* ---- checks ---------------------------------------------------------------------------------- */

static void check_take(struct stream *stream, const V2(RecoverOrphanedTransactionCommand) * command)
{
    struct sim_transactions *all = stream->all;
    const V2(Message) *message = command->message;
    struct bytes id = bytes_from_text(message->system_properties->message_id);
    const struct transaction heard = { .value = sim_client_value_of(id, BYTES_NONE),
        .hash = sim_client_hash(id, bytes_make(message->body.data, message->body.len)) };

    event_add(all->clients, HISTORY_CHECK, &heard, sim_client_now_us(all->clients))->key =
        stream->client;
    for (struct transaction *at = all->list; at < all->list + all->count; at++) {
        if (at->value != heard.value)
            continue;
        (void)text_copy(at->id, sizeof(at->id), bytes_from_text(command->transaction_id));
        at->is_greeted = all->has_newcomer;
        if (stream == &all->streams[OTHER_SERVICE])
            end_later(at, ROLLBACK);
        else if (at->check_count++ >= at->patience)
            end_later(at, at->decision);
        else if (prng_chance(&all->prng, 500)) /* Go says so, Java says nothing */
            end_later(at, UNKNOWN);
    }
}

struct reaching {
    struct sim_world *world;
    struct compute_node *from;
    bool is_reached;
};

static void reach_shard(const struct view_shard *shard, void *context)
{
    struct reaching *reaching = (struct reaching *)context;
    const struct sim_world *world = reaching->world;
    struct compute_node *from = reaching->from;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL ||
            ownership_serving(node->compute->ownership, shard->row.id) == NULL)
            continue;
        const struct view_node *row = cluster_view_node(from->view, node->uuid);
        reaching->is_reached &=
            !shard->row.is_asleep &&
            (node->compute == from ||
                (uuid_equal(shard->row.owner.node, node->uuid) && row != NULL &&
                    row->incarnation == shard->row.owner.incarnation &&
                    (row->state == META_NODE_ACTIVE || row->state == META_NODE_DRAINING) &&
                    forward_is_up(from->forwarder, node->uuid)));
    }
}

/* The stream is open, and its node knows and reaches the owner of each shard that is served. Links
 * are believed, which is right only in runs without faults of the network. */
static bool stream_is_usable(const struct stream *stream)
{
    struct sim_clients *clients = stream->all->clients;

    if (stream->call == NULL || !stream->is_answered ||
        sim_client_now_us(clients) >= stream->all->listen_until_us)
        return false;
    const struct sim_node *node = sim_world_node(clients->world, SIM_COMPUTE, stream->compute);
    if (node->env == NULL || node->starts != stream->compute_starts ||
        node->compute->self.is_stopping)
        return false;
    struct reaching reaching = { clients->world, node->compute, true };
    cluster_view_shards(node->compute->view, reach_shard, &reaching);
    return reaching.is_reached;
}

/* Writes a listen event when a time in which the stream was usable has ended. */
static void stream_look(struct stream *stream)
{
    struct sim_clients *clients = stream->all->clients;
    uint64_t from_us = stream->usable_us + SETTLE_MS * 1000u;

    if (stream_is_usable(stream)) {
        stream->looked_us = sim_client_now_us(clients);
        stream->usable_us = stream->usable_us != 0 ? stream->usable_us : stream->looked_us;
        return;
    }
    if (stream->usable_us != 0 && from_us < stream->looked_us) {
        struct history_event *event = history_add(&clients->history, HISTORY_LISTEN);

        event->key = stream->client;
        event->invoked_us = from_us;
        event->completed_us = stream->looked_us;
    }
    stream->usable_us = 0;
}

static void stream_on_message(
    UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct stream *stream = (struct stream *)context;
    ProtobufCMessage *decoded;
    struct arena arena;

    arena_init(&arena, stream->machine->env->mem, 8u << 20);
    if (grpc_unpack(&apache__rocketmq__v2__telemetry_command__descriptor, &arena, bytes,
            &decoded) == STATUS_OK) {
        const V2(TelemetryCommand) *command = (const V2(TelemetryCommand) *)(const void *)decoded;

        if (command->command_case ==
            V2_ENUM(TELEMETRY_COMMAND__COMMAND_RECOVER_ORPHANED_TRANSACTION_COMMAND))
            check_take(stream, command->recover_orphaned_transaction_command);
        stream->is_answered |=
            command->command_case == V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    }
    arena_deinit(&arena);
}

static void stream_on_end(
    UNUSED struct grpc_client_call *call, UNUSED int code, UNUSED struct bytes text, void *context)
{
    struct stream *stream = (struct stream *)context;

    stream->call = NULL;
    stream_look(stream);
    if (prng_chance(&stream->all->prng, 200))
        stream->client = ++stream->all->client_count; /* the producer is restarted */
    stream->until_ns =
        env_now_ns(stream->machine->env) + prng_below(&stream->all->prng, SILENCE_MS_MAX) * MS;
}

static void stream_open(struct stream *stream, const struct sim_link *link)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    V2(Settings) settings;
    V2(Publishing) publishing = V2_INIT(PUBLISHING);
    V2(Resource) topic = V2_INIT(RESOURCE), *topics[] = { &topic };
    char name[16], client_id[32];
    uint8_t packed[128];

    topic.name = (char *)(uintptr_t)sim_operator_topic(0, name);
    apache__rocketmq__v2__settings__init(&settings);
    publishing.n_topics = 1;
    publishing.topics = topics;
    settings.has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
    settings.publishing = &publishing;
    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    ASSERT(grpc_packed_bytes(&command.base) <= sizeof(packed));
    grpc_pack(&command.base, packed);
    (void)text_format(client_id, sizeof(client_id), CLIENT_ID, (unsigned long long)stream->client);
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(client_id) },
        { BYTES_LITERAL("x-mq-date-time"), BYTES_LITERAL(SIM_DATE) },
        { BYTES_LITERAL("authorization"), bytes_from_text(stream->machine->authorization) },
    };
    stream->compute = link->compute;
    stream->compute_starts =
        sim_world_node(stream->all->clients->world, SIM_COMPUTE, link->compute)->starts;
    stream->is_answered = false;
    stream->call = grpc_client_start(link->grpc,
        &(struct grpc_client_request){ .path = "/apache.rocketmq.v2.MessagingService/Telemetry",
            .metadata = metadata,
            .metadata_count = ARRAY_COUNT(metadata),
            .message = bytes_make(packed, grpc_packed_bytes(&command.base)),
            .keep_open = true,
            .on_message = stream_on_message,
            .on_end = stream_on_end,
            .context = stream });
    stream->until_ns =
        env_now_ns(stream->machine->env) + prng_below(&stream->all->prng, STREAM_MS_MAX) * MS;
}

static void look_at_parked(struct shard *shard, void *context)
{
    struct sim_transactions *all = (struct sim_transactions *)context;
    const struct shard_state *state = &shard->core.state;

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct half_set *set = state->queues[i]->halves;

        for (uint32_t k = 0; set != NULL && k < set->parked.count; k++) {
            const struct half *half = &set->parked.at[k];
            uint64_t value = sim_client_value_of(bytes_make(half->id, half->id_bytes), BYTES_NONE);

            for (const struct transaction *at = all->list; at < all->list + all->count; at++)
                all->is_parked_early |=
                    at->value == value && !at->is_decided && at->check_count < SIM_CHECK_COUNT;
        }
    }
}

/* Clients cannot tell when a transaction is parked, so this looks into the shards. */
static void look_at_shards(struct sim_transactions *all)
{
    const struct sim_world *world = all->clients->world;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role == SIM_COMPUTE && node->env != NULL && node->compute->ownership != NULL)
            ownership_each_serving(node->compute->ownership, look_at_parked, all);
    }
}

/* While clients pause no check is answered, so none is taken: the instance sleeps on open ones. */
static void stream_on_timer(struct env_timer *timer)
{
    struct stream *stream = CONTAINER_OF(timer, struct stream, timer);
    struct sim_world *world = stream->all->clients->world;
    bool stays = stream->all->has_newcomer && stream == stream->all->streams;
    bool is_away = world->is_pause || stream->all->is_over || (stream->all->is_deserted && !stays);
    bool is_time = env_now_ns(stream->machine->env) >= stream->until_ns;
    const struct sim_link *link =
        &stream->machine->links[prng_below(&stream->all->prng, world->options.compute)];

    stream_look(stream);
    if (stream == stream->all->streams)
        look_at_shards(stream->all);
    if (stream->call != NULL && ((is_time && !stays) || is_away))
        grpc_client_cancel(stream->call);
    else if (stream->call == NULL && is_time && !is_away && link->is_open)
        stream_open(stream, link);
    env_timer_after_ms(stream->machine->env, timer, 100, stream_on_timer);
}

/* ---- the run --------------------------------------------------------------------------------- */

void sim_transaction_start(struct sim_clients *clients)
{
    const struct sim_options *options = &clients->world->options;

    if (options->transactions == 0)
        return;
    struct sim_transactions *all =
        (struct sim_transactions *)mem_alloc(clients->world->operator_env->mem, sizeof(*all));
    clients->transactions = all;
    all->clients = clients;
    clients->history.keeps_parked = options->retention_s == 0 && options->years == 0;
    prng_init(&all->prng, options->seed ^ 0x72a45ac7u);
    if ((options->faults & ~(UINT64_C(1) << SIM_FAULT_KILL)) == 0 && options->grey == 0 &&
        options->stale == 0)
        all->listen_until_us = sim_client_now_us(clients) + options->seconds * 1000000u;
    for (uint32_t i = 0; i < ARRAY_COUNT(all->streams); i++) {
        all->streams[i] = (struct stream){ .all = all,
            .machine = &clients->machines[i % SIM_MACHINES],
            .client = ++all->client_count };
        stream_on_timer(&all->streams[i].timer);
    }
}

/* As the owners say. */
static bool is_some_open(struct sim_transactions *all)
{
    const struct sim_world *world = all->clients->world;
    uint64_t served_count = 0;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL)
            continue;
        if (node->compute->metrics.transaction_open_count > 0)
            return true;
        served_count += ownership_serving_count(node->compute->ownership);
    }
    return served_count < world->options.shards;
}

/* Those of which the id is known and the outcome is not get a commit, which tells it. */
static bool is_some_unknown(struct sim_transactions *all)
{
    bool is_found = false;

    for (struct transaction *at = all->list; at < all->list + all->count; at++) {
        if (at->id[0] != 0 && !at->is_known)
            end_later(at, COMMIT);
        is_found |= at->is_due;
    }
    return is_found;
}

static bool is_some_busy(struct sim_transactions *all)
{
    for (uint32_t i = 0; i < all->clients->process_count; i++) {
        const struct sim_process *process = &all->clients->processes[i];

        if (process->kind == SIM_PRODUCER && process->topic == 0 && process->is_busy)
            return true;
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(all->streams); i++) {
        if (all->streams[i].call != NULL)
            return true;
    }
    return false;
}

/* False: it went on for too long. */
static bool wait_while(
    struct sim_transactions *all, bool (*is_on)(struct sim_transactions *all), uint64_t quiet_ms)
{
    struct sim_world *world = all->clients->world;

    for (uint64_t ms = 0, over_ms = 0; ms < END_MS_MAX; ms += 100) {
        over_ms = is_on(all) ? 0 : over_ms + 100;
        if (over_ms > quiet_ms)
            return true;
        sim_world_run_until(world, env_sim_now_ns(world->sim) + 100 * MS);
    }
    return false;
}

/* All producers leave, and a new one comes. It must be asked about each parked transaction. */
static bool is_newcomer_asked(struct sim_transactions *all)
{
    struct sim_world *world = all->clients->world;
    bool is_asked = true;

    if (!all->clients->history.keeps_parked)
        return true;
    all->is_deserted = true;
    sim_world_run_until(world, env_sim_now_ns(world->sim) + DESERTED_MS * MS);
    all->streams[0].client = ++all->client_count;
    all->streams[0].until_ns = 0;
    all->has_newcomer = true;
    sim_world_run_until(world, env_sim_now_ns(world->sim) + GREETING_MS * MS);
    for (const struct transaction *at = all->list; at < all->list + all->count; at++)
        is_asked &= at->check_count == 0 || at->is_decided || at->is_greeted;
    all->is_deserted = all->has_newcomer = false;
    return is_asked;
}

const char *sim_transaction_end(struct sim_clients *clients)
{
    struct sim_transactions *all = clients->transactions;
    struct mem *mem = clients->world->operator_env->mem;

    if (all == NULL)
        return NULL;
    all->is_ending = true;
    const char *wrong = !wait_while(all, is_some_open, QUIET_MS) ? "C10: transactions stay open"
                        : !is_newcomer_asked(all)
                            ? "C10: a new producer is not asked about a parked transaction"
                        : !wait_while(all, is_some_unknown, 0) ? "C10: outcomes are not told"
                                                               : NULL;
    if (wrong == NULL && all->is_parked_early)
        wrong = "C10: a transaction was parked before all its checks had come";
    all->is_over = true;
    bool is_quiet = wait_while(all, is_some_busy, 0);
    ASSERT(is_quiet); /* each call has a deadline */
    for (uint32_t i = 0; i < ARRAY_COUNT(all->streams); i++)
        env_timer_stop(all->streams[i].machine->env, &all->streams[i].timer);
    mem_free(mem, all->list);
    mem_free(mem, all);
    clients->transactions = NULL;
    return wrong;
}
