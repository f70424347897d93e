/* See sim_offsets.h. */
#include "cluster-tests/sim/scenarios/messages/sim_offsets.h"

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "net/grpc/grpc.h"
#include "net/proto/group.h"
#include "net/proto/handled.h"
#include "net/proto/search.h"

#define MS           UINT64_C(1000000)
#define CALL_MS      3000u
#define PAUSE_MS_MAX 500u
#define BACK_MS_MAX  3000u
#define TRIES_MAX    20u
#define ARENA_BYTES  (1u << 20)
#define RESEND_COUNT 8u /* dead letters in one order */
#define PULL_GROUP   "pulls"
#define MODEL_WORDS  64u /* later dead letters are not judged */

/* The first group's dead letters in one shard. */
struct letters_model {
    uint64_t end;                                 /* the letters below it are known to exist */
    uint64_t must[MODEL_WORDS], may[MODEL_WORDS]; /* be handled */
};

/* The longest layout that a compute node has had. */
struct known_topic {
    struct topic_id id;
    struct layout layout;
    uint8_t table[META_PLACED_QUEUES_MAX];
};

struct sim_offsets {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* borrowed */
    struct rpc_peers *peers;
    struct prng prng;
    struct env_timer timer;
    uint64_t lag_count, resent_count;
    struct known_topic topics[SIM_TOPICS_MAX];
    struct group_id groups[SIM_GROUPS_MAX];
    uint64_t next_letters[SHARDS_PER_INSTANCE_MAX]; /* the first that was not resent yet */
    struct letters_model letters[SHARDS_PER_INSTANCE_MAX];
    uint64_t mark_count;
    const char *why; /* the first wrong answer */
    /* the call */
    struct rpc_call call;
    uint64_t invoked_us;
    struct group_reset reset;
    uint8_t reset_topics[SIM_TOPICS_MAX * GROUP_TOPIC_BYTES_MAX];
    struct search_resend resend;
    struct handled_word mark; /* in the shard resend.queue */
    uint32_t group;
    bool is_whole; /* every shard said OK */
    /* the operator's progress */
    bool is_calling, is_stopped, is_closed, is_settled;
};

/* ---- the operator ---------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer);
static bool rows_read(struct sim_offsets *offsets);

static struct history_event *event_add(
    struct sim_offsets *offsets, enum history_kind kind, struct topic_id topic, uint64_t queue)
{
    struct history *history = &offsets->clients->history;
    uint32_t number = 0;
    char name[16];

    while (number < SIM_TOPICS_MAX && offsets->topics[number].id.value != topic.value)
        number++;
    ASSERT(number < SIM_TOPICS_MAX || topic.value == topic_dead(offsets->groups[0]).value);
    uint32_t topic_name = history_name(history, bytes_from_text(sim_operator_topic(number, name)));
    uint32_t group_name =
        history_name(history, bytes_from_text(sim_operator_group(offsets->group, name)));
    struct history_event *event = history_add(history, kind);
    event->topic = topic_name;
    event->group = group_name;
    event->queue = (uint32_t)queue;
    event->invoked_us = offsets->invoked_us;
    event->completed_us = sim_client_now_us(offsets->clients);
    return event;
}

static void note_lag(
    struct sim_offsets *offsets, const struct ask_answer *answer, struct arena *arena)
{
    struct group_lag lag;
    enum status status = group_lag_collect(offsets->groups[offsets->group], answer, 1, arena, &lag);

    ASSERT(status == STATUS_OK);
    for (const struct group_queue *queue = lag.queues; queue < lag.queues + lag.count; queue++) {
        if (queue->queue >= GROUP_LITE_QUEUE)
            continue; /* the sum of resent copies */
        struct history_event *event = event_add(offsets, HISTORY_LAG, queue->topic, queue->queue);
        event->offset = queue->committed;
        event->end = queue->max_offset;
        event->lag = group_queue_lag(queue);
        event->inflight = queue->inflight;
        offsets->lag_count++;
    }
}

static void note_reset(
    struct sim_offsets *offsets, const struct ask_answer *answer, struct arena *arena)
{
    struct reader in = { offsets->reset.topics };
    struct topic_id topic;
    struct layout layout;
    struct group_move *moves;
    uint32_t count;
    enum status status = group_moves_collect(answer, 1, arena, &moves, &count);

    ASSERT(status == STATUS_OK);
    for (uint32_t i = 0; i < count; i++) {
        if (moves[i].queue < GROUP_LITE_QUEUE)
            event_add(offsets, HISTORY_RESET, moves[i].topic, moves[i].queue)->offset = moves[i].to;
    }
    while (status_class(answer->status) == STATUS_CLASS_UNCERTAIN &&
           group_topic_decode(&in, offsets->reset.shard_count, &topic, &layout) == STATUS_OK) {
        /* A node extends a reset to the queues that were added meanwhile, in any shard. */
        uint32_t end = offsets->op->growth != NULL ? SIM_GROW_QUEUES_MAX : 0;

        for (uint32_t queue = 0; queue < u32_max(layout.queue_count, end); queue++) {
            if (queue < layout.queue_count && layout_shard(layout, queue) != answer->shard)
                continue;
            struct history_event *event = event_add(offsets, HISTORY_RESET, topic, queue);
            event->outcome = HISTORY_INFO;
            event->offset = offsets->reset.to == GROUP_TO_EARLIEST ? 0 : HISTORY_NO_OFFSET;
        }
    }
}

static void letters_note(struct letters_model *model, struct handled_word word, bool is_done)
{
    if (word.number >= MODEL_WORDS)
        return;
    model->may[word.number] |= word.bits;
    if (is_done)
        model->must[word.number] |= word.bits & handled_bits_between(word.number, 0, model->end);
}

static void note_handled(struct sim_offsets *offsets, const struct ask_answer *answer)
{
    struct letters_model *model = &offsets->letters[answer->shard];
    struct handled_queue queue;
    struct handled_word word;
    struct bytes words;
    uint64_t count = 0;

    if (answer->status != STATUS_OK || offsets->why != NULL)
        return;
    enum status status = handled_answer_decode(answer->bytes, &queue, &words);
    ASSERT(status == STATUS_OK);
    model->end = queue.max_offset;
    for (struct reader in = { words }; reader_copy(&in, &word, sizeof(word)) == STATUS_OK;)
        count += (uint64_t)__builtin_popcountll(word.bits);
    if (count != queue.handled_count)
        offsets->why = "a shard's count of handled dead letters differs from its list";
    for (uint64_t number = 0; number < MODEL_WORDS; number++) {
        uint64_t bits = handled_words_find(words, number);
        uint64_t stored = handled_bits_between(number, queue.min_offset, queue.max_offset);

        if ((model->must[number] & stored & ~bits) != 0)
            offsets->why = "a dead letter that was marked or resent is not handled";
        if ((bits & ~(model->may[number] & stored)) != 0)
            offsets->why = "a dead letter is handled that was neither marked nor resent";
        model->must[number] |= bits;
    }
}

static bool is_for_one_shard(uint16_t verb)
{
    return verb == ASK_RESEND || verb == ASK_HANDLED_MARK;
}

/* An order that has failed may still have resent some of its dead letters. */
static void note_resend(struct sim_offsets *offsets, const struct ask_answer *answer)
{
    const struct search_resend *order = &offsets->resend;
    bool is_ok = answer->status == STATUS_OK;

    ASSERT(!is_ok || answer->bytes.size_bytes == order->count);
    for (uint32_t i = 0; i < order->count; i++) {
        if (is_ok && answer->bytes.base[i] != SEARCH_LETTER_GONE)
            offsets->next_letters[order->queue] = order->offsets[i] + 1;
        if (is_ok && answer->bytes.base[i] != SEARCH_RESENT)
            continue;
        struct history_event *event =
            event_add(offsets, HISTORY_RESEND, topic_dead(order->group), order->queue);
        struct letters_model *model = &offsets->letters[order->queue];
        model->end = u64_max(model->end, is_ok ? order->offsets[i] + 1 : 0);
        letters_note(model,
            (struct handled_word){ order->offsets[i] / HANDLED_WORD_BITS,
                UINT64_C(1) << order->offsets[i] % HANDLED_WORD_BITS },
            is_ok);
        event->offset = order->offsets[i];
        event->outcome = is_ok ? HISTORY_OK : HISTORY_INFO;
        offsets->resent_count += is_ok;
    }
}

static void on_answer(struct rpc_call *call)
{
    struct sim_offsets *offsets = CONTAINER_OF(call, struct sim_offsets, call);
    struct sim_world *world = offsets->op->world;
    uint16_t verb = (uint16_t)(uintptr_t)call->context;
    struct reader in = { call->answer };
    struct arena arena;

    arena_init(&arena, world->operator_env->mem, ARENA_BYTES);
    offsets->is_calling = false;
    offsets->is_whole = true;
    uint64_t shard_count = is_for_one_shard(verb) ? 1 : world->options.shards;
    for (uint32_t shard = 0;
        shard < shard_count || (call->status == STATUS_OK && reader_left(&in) > 0); shard++) {
        /* The node did not know of the latest shards when it was asked. */
        if (call->status == STATUS_OK && reader_left(&in) == 0 && world->options.grow != 0) {
            offsets->is_whole = false;
            break;
        }
        struct ask_answer answer = { shard, call->status, BYTES_NONE };
        enum status status = call->status == STATUS_OK ? ask_answer_next(&in, &answer) : STATUS_OK;

        ASSERT(status == STATUS_OK);
        offsets->is_whole &= answer.status == STATUS_OK;
        if (verb == ASK_GROUP_LAG)
            note_lag(offsets, &answer, &arena);
        if (verb == ASK_RESEND)
            note_resend(offsets, &answer);
        if (verb == ASK_HANDLED_LIST)
            note_handled(offsets, &answer);
        if (verb == ASK_HANDLED_MARK) {
            letters_note(
                &offsets->letters[offsets->resend.queue], offsets->mark, offsets->is_whole);
            offsets->mark_count += offsets->is_whole;
        }
        if (verb != ASK_GROUP_RESET)
            continue;
        sim_world_say(world, "reset of shard %u, kind %u: %s", shard, offsets->reset.to,
            status_name(answer.status));
        note_reset(offsets, &answer, &arena);
    }
    arena_deinit(&arena);
    if (!offsets->is_stopped)
        env_timer_after_ms(world->operator_env, &offsets->timer,
            1 + prng_below(&offsets->prng, PAUSE_MS_MAX), on_timer);
}

static void call_start(struct sim_offsets *offsets, uint16_t verb)
{
    struct sim_world *world = offsets->op->world;
    uint32_t compute = 1 + (uint32_t)prng_below(&offsets->prng, world->options.compute);
    uint8_t inner[GROUP_RESET_HEAD_BYTES + sizeof(offsets->reset_topics) + 10 * RESEND_COUNT];
    uint8_t outer[sizeof(inner) + 512];
    struct writer request = writer_make(inner, sizeof(inner)),
                  out = writer_make(outer, sizeof(outer));

    if (verb == ASK_GROUP_LAG || verb == ASK_HANDLED_LIST || verb == ASK_HANDLED_MARK)
        writer_u64_le(&request, offsets->groups[offsets->group].value);
    else if (verb == ASK_RESEND)
        search_resend_encode(&request, &offsets->resend);
    else
        group_reset_encode(&request, &offsets->reset);
    if (verb == ASK_HANDLED_LIST)
        writer_u64_le(&request, 1);
    if (verb == ASK_HANDLED_MARK)
        writer_copy(&request, &offsets->mark, sizeof(offsets->mark));
    ask_request_encode(
        &out, &(struct ask_request){ .instance = { offsets->op->judged },
                  .shard = is_for_one_shard(verb) ? offsets->resend.queue : ASK_EVERY_SHARD,
                  .verb = verb,
                  .note.subject = BYTES_LITERAL("g0"),
                  .bytes = writer_slice(&request) });
    ASSERT(!out.failed);
    offsets->is_calling = true;
    offsets->invoked_us = sim_client_now_us(offsets->clients);
    offsets->call = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(world->operator_env) + CALL_MS * MS,
        .done = on_answer,
        .context = (void *)(uintptr_t)verb };
    rpc_peers_call(
        offsets->peers, sim_world_node(world, SIM_COMPUTE, compute)->uuid, &offsets->call);
}

/* Of `count` topics from `first` on. */
static void reset_start(
    struct sim_offsets *offsets, uint16_t verb, enum group_to to, uint64_t first, uint64_t count)
{
    struct sim_world *world = offsets->op->world;
    struct writer topics = writer_make(offsets->reset_topics, sizeof(offsets->reset_topics));

    for (uint64_t i = first; i < first + count; i++)
        group_topic_encode(&topics, (uint32_t)world->options.shards, offsets->topics[i].id,
            offsets->topics[i].layout);
    ASSERT(!topics.failed);
    offsets->group = 0;
    offsets->reset = (struct group_reset){ offsets->groups[0], (uint8_t)to,
        env_wall_ms(world->operator_env) - prng_below(&offsets->prng, BACK_MS_MAX),
        (uint32_t)world->options.shards, writer_slice(&topics) };
    call_start(offsets, verb);
}

static void resend_start(struct sim_offsets *offsets)
{
    uint32_t shard = (uint32_t)prng_below(&offsets->prng, offsets->op->world->options.shards);

    offsets->group = 0;
    offsets->resend = (struct search_resend){ offsets->groups[0], shard, RESEND_COUNT, { 0 } };
    for (uint32_t i = 0; i < RESEND_COUNT; i++)
        offsets->resend.offsets[i] = offsets->next_letters[shard] + i;
    call_start(offsets, ASK_RESEND);
}

/* The mark is about the letters that the next resend would take, and those around them. */
static void handled_start(struct sim_offsets *offsets, uint16_t verb)
{
    uint32_t shard = (uint32_t)prng_below(&offsets->prng, offsets->op->world->options.shards);

    offsets->group = 0;
    offsets->resend.queue = shard;
    offsets->mark = (struct handled_word){ offsets->next_letters[shard] / HANDLED_WORD_BITS,
        prng_below(&offsets->prng, UINT64_MAX) };
    call_start(offsets, verb);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_offsets *offsets = CONTAINER_OF(timer, struct sim_offsets, timer);
    struct sim_world *world = offsets->op->world;
    uint64_t lot = prng_below(&offsets->prng, 100);
    uint64_t first = prng_below(&offsets->prng, world->options.topics);

    (void)rows_read(offsets);
    if (world->is_pause) {
        env_timer_after_ms(world->operator_env, &offsets->timer, PAUSE_MS_MAX, on_timer);
    } else if (world->options.offsets == 2 && !offsets->is_settled &&
               prng_chance(&offsets->prng, 700)) {
        resend_start(offsets);
    } else if (world->options.offsets == 2 && !offsets->is_settled && lot < 50) {
        handled_start(offsets, lot < 20 ? ASK_HANDLED_MARK : ASK_HANDLED_LIST);
    } else if (lot < 80 || offsets->is_settled) {
        offsets->group =
            lot % 2 == 0 ? 0 : (uint32_t)prng_below(&offsets->prng, world->options.groups);
        call_start(offsets, ASK_GROUP_LAG);
    } else {
        reset_start(offsets, lot < 83 ? ASK_GROUP_PLAN : ASK_GROUP_RESET,
            lot < 87   ? GROUP_TO_LATEST
            : lot < 89 ? GROUP_TO_EARLIEST
                       : GROUP_TO_TIME,
            first, 1 + prng_below(&offsets->prng, world->options.topics - first));
    }
}

static void run_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

static void stop(struct sim_offsets *offsets)
{
    offsets->is_stopped = true;
    env_timer_stop(offsets->op->world->operator_env, &offsets->timer);
    while (offsets->is_calling)
        run_ms(offsets->op->world, 1);
}

static void learn_topic(struct known_topic *known, struct topic_id id, struct layout layout)
{
    if (layout.queue_count <= known->layout.queue_count)
        return;
    known->id = id;
    known->layout = layout;
    known->layout.placed.base = known->table;
    if (layout.placed.size_bytes > 0)
        memcpy(known->table, layout.placed.base, layout.placed.size_bytes);
}

/* The rows as a compute node has them; false: not yet. */
static bool rows_read(struct sim_offsets *offsets)
{
    struct sim_world *world = offsets->op->world;
    const struct sim_node *node = sim_world_node(world, SIM_COMPUTE, 1);
    const struct instance_id instance = { offsets->op->judged };
    char name[16];

    if (node->env == NULL || !env_sim_node_is_up(node->machine))
        return false;
    const struct view_instance *row = cluster_view_instance(node->compute->view, instance);
    for (uint32_t i = 0; i < world->options.topics; i++) {
        const struct view_topic *topic = cluster_view_topic(
            node->compute->view, instance, bytes_from_text(sim_operator_topic(i, name)));

        if (topic == NULL || row == NULL)
            return false;
        learn_topic(&offsets->topics[i], topic->id, view_topic_layout(topic, row));
    }
    for (uint32_t i = 0; i < world->options.groups; i++) {
        const struct view_group *group = cluster_view_group(
            node->compute->view, instance, bytes_from_text(sim_operator_group(i, name)));

        if (group == NULL)
            return false;
        offsets->groups[i] = group->id;
    }
    return true;
}

struct sim_offsets *sim_offsets_start(struct sim_operator *op, struct sim_clients *clients)
{
    struct sim_world *world = op->world;
    struct env *env = world->operator_env;

    if (world->options.offsets == 0)
        return NULL;
    struct sim_offsets *offsets = (struct sim_offsets *)mem_alloc(env->mem, sizeof(*offsets));
    offsets->op = op;
    offsets->clients = clients;
    prng_init(&offsets->prng, world->options.seed ^ 0x0ff5e75u);
    for (uint32_t i = 0; !rows_read(offsets); i++) {
        ASSERT(i < 100); /* no fault has begun */
        run_ms(world, 100);
    }
    offsets->peers = rpc_peers_create(&(struct rpc_peers_options){ .env = env,
        .role = TLS_ROLE_COMPUTE,
        .tls = world->operator_tls,
        .cluster = world->cluster });
    for (uint32_t i = 1; i <= world->options.compute; i++) {
        struct env_address address = { .port = 9721 };

        (void)text_format(address.host, sizeof(address.host), "c%u", i);
        rpc_peers_node(offsets->peers, sim_world_node(world, SIM_COMPUTE, i)->uuid, &address);
    }
    for (uint32_t i = 0; i < SIM_MACHINES; i++)
        sim_client_add(clients, SIM_COMMITTER, 0, 0);
    clients->offsets = offsets;
    env_timer_after_ms(env, &offsets->timer, PAUSE_MS_MAX, on_timer);
    return offsets;
}

const char *sim_offsets_settle(struct sim_offsets *offsets)
{
    if (offsets == NULL)
        return NULL;
    struct sim_world *world = offsets->op->world;
    stop(offsets);
    run_ms(world, CALL_MS); /* a reset that a node still holds takes effect, or is given up */
    (void)rows_read(offsets);
    offsets->is_whole = false;
    for (uint32_t i = 0; i < TRIES_MAX && !offsets->is_whole; i++) {
        reset_start(offsets, ASK_GROUP_RESET, GROUP_TO_EARLIEST, 0, world->options.topics);
        stop(offsets);
        run_ms(world, 100);
    }
    bool is_whole = offsets->is_whole;
    if (world->options.offsets == 2) {
        handled_start(offsets, ASK_HANDLED_LIST);
        stop(offsets);
    }
    offsets->is_stopped = false;
    offsets->is_settled = true;
    on_timer(&offsets->timer);
    return is_whole ? offsets->why : "no reset was answered by all shards after the heal";
}

static void on_closed(void *context)
{
    ((struct sim_offsets *)context)->is_closed = true;
}

void sim_offsets_end(struct sim_offsets *offsets)
{
    if (offsets == NULL)
        return;
    stop(offsets);
    sim_world_say(offsets->op->world,
        "the lag of %llu queues was told, %llu dead letters were resent, and %llu orders marked "
        "some",
        (unsigned long long)offsets->lag_count, (unsigned long long)offsets->resent_count,
        (unsigned long long)offsets->mark_count);
    rpc_peers_close(offsets->peers, on_closed, offsets);
    while (!offsets->is_closed)
        run_ms(offsets->op->world, 1);
}

/* ---- clients that commit --------------------------------------------------------------------- */

/* Their `serial` is the highest offset that was taken. */

/* UpdateOffset's answer is that of GetOffset without an offset. */
static void commit_on_message(
    UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__get_offset_response__descriptor, &process->arena, bytes,
            &decoded) != STATUS_OK)
        return;
    const V2(GetOffsetResponse) *answer = (const V2(GetOffsetResponse) *)(const void *)decoded;
    process->code = answer->status == NULL ? 0 : (int)answer->status->code;
    if (process->pending.kind == HISTORY_POSITION)
        process->pending.offset = (uint64_t)answer->offset;
}

static void commit_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct history_event *event = &process->pending;

    process->is_busy = false;
    event->outcome = (uint8_t)sim_client_outcome(process->code, code == 0);
    event->completed_us = sim_client_now_us(process->clients);
    event->code = (uint32_t)process->code;
    if (event->kind == HISTORY_POSITION && process->code == V2_ENUM(CODE__OFFSET_NOT_FOUND))
        event->outcome = HISTORY_OK; /* at 0 */
    else if (event->kind == HISTORY_POSITION && process->code == V2_ENUM(CODE__BAD_REQUEST))
        process->clients->offsets->why = "a node has denied that a queue exists";
    if (event->outcome == HISTORY_OK)
        process->serial = u64_max(process->serial, event->offset);
    if (event->outcome == HISTORY_OK || event->kind == HISTORY_COMMIT)
        *history_add(&process->clients->history, (enum history_kind)event->kind) = *event;
    sim_client_next(process, 1 + prng_below(&process->prng, PAUSE_MS_MAX));
}

void sim_offsets_step(struct sim_process *process)
{
    const struct sim_options *options = &process->clients->world->options;
    struct history *history = &process->clients->history;
    V2(UpdateOffsetRequest) update = V2_INIT(UPDATE_OFFSET_REQUEST);
    V2(GetOffsetRequest) get = V2_INIT(GET_OFFSET_REQUEST);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(Broker) broker = V2_INIT(BROKER);
    char topic_name[16], group_name[] = PULL_GROUP, broker_name[32];

    if (sim_client_link(process) == NULL)
        return;
    uint64_t number = prng_below(&process->prng, u64_min(options->queues, 2));
    struct layout layout = process->clients->offsets->topics[0].layout;
    if (options->grow != 0 && prng_chance(&process->prng, 500))
        number = layout.queue_count - 1;
    bool is_commit = prng_chance(&process->prng, 400);
    (void)text_format(
        broker_name, sizeof(broker_name), "default-s%u", layout_shard(layout, (uint32_t)number));
    topic.name = (char *)(uintptr_t)sim_operator_topic(0, topic_name);
    group.name = group_name;
    broker.name = broker_name;
    queue.topic = &topic;
    queue.broker = &broker;
    queue.id = (int32_t)layout_rank(layout, (uint32_t)number);
    update.message_queue = get.message_queue = &queue;
    update.group = get.group = &group;
    update.offset = is_commit ? (int64_t)prng_below(&process->prng, 2 * process->serial + 3) : 0;
    process->pending =
        (struct history_event){ .kind = is_commit ? HISTORY_COMMIT : HISTORY_POSITION,
            .process = process->number,
            .queue = (uint32_t)number,
            .offset = (uint64_t)update.offset,
            .invoked_us = sim_client_now_us(process->clients) };
    process->pending.topic = history_name(history, bytes_from_text(topic.name));
    process->pending.group = history_name(history, bytes_from_text(group.name));
    process->code = 0;
    process->is_busy = sim_client_call(process, is_commit ? "UpdateOffset" : "GetOffset",
        is_commit ? &update.base : &get.base, CALL_MS, commit_on_message, commit_on_end);
    if (!process->is_busy)
        sim_client_next(process, 50);
}
