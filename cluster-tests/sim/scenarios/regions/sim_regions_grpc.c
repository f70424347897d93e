/* The producer and the gRPC consumers of a run with two regions. No send is repeated, so the source
 * stores a message at most once. See sim_regions_model.h. */
#include <inttypes.h>

#include "cluster-tests/sim/harness/sim_caller.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"

#define SEND_PAUSE_MS 300u

static struct sim_caller *caller_create(struct sim_actor *actor)
{
    return sim_caller_create(
        &actor->program, actor->regions->worlds[actor->regions->side], &actor->prng);
}

/* ---- the producer ---------------------------------------------------------------------------- */

/* Returns the id of the life, or 0 unless all compute nodes know it. A node that is behind would
 * store a message in the deleted topic of that name. */
static uint64_t known_id(struct sim_regions *regions, char letter, uint32_t number)
{
    const struct sim_world *world = regions->worlds[SIM_SOURCE];
    const struct instance_id instance = regions->ops[SIM_SOURCE]->instance;
    const struct sim_regions_name name = sim_regions_name(letter, number);
    uint64_t id = letter == 't' ? regions->topics[number].life.id : regions->groups[number].life.id;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL || !env_sim_node_is_up(node->machine))
            continue;
        const struct view_topic *topic =
            cluster_view_topic(node->compute->view, instance, bytes_from_text(name.text));
        const struct view_group *group =
            cluster_view_group(node->compute->view, instance, bytes_from_text(name.text));

        if ((topic != NULL ? topic->id.value : group != NULL ? group->id.value : 0) != id)
            return 0;
    }
    return id;
}

static bool send(
    struct sim_actor *actor, struct sim_caller *caller, uint32_t value, uint64_t delay_ms)
{
    struct sim_regions_name id = sim_regions_id(value);
    const struct sim_regions *regions = actor->regions;
    struct sim_regions_name name = sim_regions_name('t', regions->sent[value].topic);
    struct sim_regions_name key = sim_regions_name('k', value % 5);
    uint64_t due_ms = env_wall_ms(actor->program.admin->env) + delay_ms;
    Google__Protobuf__Timestamp due = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);

    due.seconds = (int64_t)(due_ms / 1000);
    due.nanos = (int32_t)(due_ms % 1000 * 1000000);
    system.message_id = id.text;
    system.message_type =
        delay_ms != 0 ? V2_ENUM(MESSAGE_TYPE__DELAY) : V2_ENUM(MESSAGE_TYPE__NORMAL);
    system.delivery_timestamp = delay_ms != 0 ? &due : NULL;
    if (regions->topics[regions->sent[value].topic].type == META_TOPIC_FIFO) {
        system.message_type = V2_ENUM(MESSAGE_TYPE__FIFO);
        system.message_group = key.text;
    }
    return sim_caller_send(caller, name.text, &system);
}

void sim_regions_produce(struct sim_program *program)
{
    struct sim_actor *actor = sim_regions_actor(program);
    struct sim_caller *caller = caller_create(actor);
    struct sim_regions *regions = actor->regions;
    struct prng *prng = &actor->prng;

    while (!regions->is_calm && regions->sent_count < SIM_REGIONS_VALUES_MAX) {
        uint32_t number = (uint32_t)prng_below(prng, SIM_REGIONS_TOPICS);
        const struct sim_regions_topic *topic = &regions->topics[number];
        bool is_delayed =
            topic->type == META_TOPIC_DELAY ||
            (topic->type == META_TOPIC_MIXED && sim_regions_has(regions, SIM_REGIONS_DELAY) &&
                prng_chance(prng, 400));
        uint64_t delay_ms = is_delayed ? prng_between(prng, 1, SIM_REGIONS_DELAY_MS_MAX) : 0;
        uint32_t value = regions->sent_count++;
        struct sim_sent *sent = &regions->sent[value];

        sent->topic = number;
        sent->topic_id = known_id(regions, 't', number);
        for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
            sent->group_ids[i] = known_id(regions, 'g', i);
        sent->began_ms = sim_regions_now_ms(regions);
        sent->due_ms = is_delayed ? sent->began_ms + delay_ms : 0;
        if (send(actor, caller, value, delay_ms))
            sent->stored_ms = sim_regions_now_ms(regions);
        sim_world_say(program->world, "message %u to t%u with a delay of %" PRIu64 " ms: %s", value,
            number, delay_ms, sent->stored_ms != 0 ? "stored" : "failed");
        sim_program_sleep(program, prng_below(prng, SEND_PAUSE_MS));
    }
}

/* ---- consumers ------------------------------------------------------------------------------- */

static void settle(struct sim_actor *actor, struct sim_caller *caller, V2(Resource) * group,
    const V2(Message) * message)
{
    enum sim_verdict verdict =
        sim_regions_deliver(actor, bytes_make(message->body.data, message->body.len));
    const V2(SystemProperties) *system = message->system_properties;
    V2(AckMessageEntry) entry = V2_INIT(ACK_MESSAGE_ENTRY), *entries[] = { &entry };
    V2(AckMessageRequest) ack = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(ChangeInvisibleDurationRequest) retry = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    V2(ForwardMessageToDeadLetterQueueRequest)
    dead = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;

    ack.group = retry.group = dead.group = group;
    ack.topic = retry.topic = dead.topic = message->topic;
    entry.message_id = retry.message_id = dead.message_id = system->message_id;
    entry.receipt_handle = retry.receipt_handle = dead.receipt_handle = system->receipt_handle;
    ack.n_entries = 1;
    ack.entries = entries;
    invisible.seconds = (int64_t)prng_between(&actor->prng, 1, 5);
    retry.invisible_duration = &invisible;
    dead.delivery_attempt = dead.max_delivery_attempts = system->delivery_attempt;
    if (verdict == SIM_VERDICT_DONE)
        sim_caller_call(caller, "AckMessage", &ack.base,
            &apache__rocketmq__v2__ack_message_response__descriptor);
    else if (verdict == SIM_VERDICT_RETRY)
        sim_caller_call(caller, "ChangeInvisibleDuration", &retry.base,
            &apache__rocketmq__v2__change_invisible_duration_response__descriptor);
    else
        sim_caller_call(caller, "ForwardMessageToDeadLetterQueue", &dead.base,
            &apache__rocketmq__v2__forward_message_to_dead_letter_queue_response__descriptor);
}

static void receive(struct sim_actor *actor, struct sim_caller *caller, uint32_t number)
{
    struct sim_regions_name topic_name = sim_regions_name('t', number);
    struct sim_regions_name group_name = sim_regions_name('g', actor->group);
    V2(Resource) group = V2_INIT(RESOURCE);
    const V2(Message) * messages[SIM_CALLER_ANSWERS_MAX];
    uint32_t count = sim_caller_receive(caller, topic_name.text, group_name.text, messages);

    group.name = group_name.text;
    for (uint32_t i = 0; i < count; i++)
        settle(actor, caller, &group, messages[i]);
}

/* Each consumer has its own speed at the source, so that some groups have a backlog. */
void sim_regions_consume(struct sim_program *program)
{
    struct sim_actor *consumer = sim_regions_actor(program);
    struct sim_caller *caller = caller_create(consumer);
    struct sim_regions *regions = consumer->regions;
    uint64_t pause_ms = regions->side == SIM_SOURCE ? 300u << prng_below(&consumer->prng, 4) : 300;

    sim_regions_consume_classic(consumer);
    for (uint32_t turn = 0; !regions->is_calm; turn++) {
        if (regions->groups[consumer->group].life.id != 0)
            receive(consumer, caller, turn % SIM_REGIONS_TOPICS);
        sim_program_sleep(program, 1 + prng_below(&consumer->prng, pause_ms));
    }
}
