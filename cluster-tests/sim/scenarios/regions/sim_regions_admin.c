/* The source's administrator, who runs random commands of tidectl during the traffic. The ledger
 * gives up a promise before a command begins, and makes a new one only after the command was
 * confirmed, because the source may be lost in between. See sim_regions_model.h. */
#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"
#include "meta/node/metadata_node_private.h"

#define PAUSE_MS_MAX 1200u
#define TIMEOUT_MS   3000u
#define LATE_MS      20000u /* a request that has timed out may still take effect for so long */

#define RUN(admin, ...) sim_regions_insist(admin, SIM_SOURCE, NULL, __VA_ARGS__)

static uint32_t draw(struct sim_actor *admin, uint32_t limit)
{
    return (uint32_t)prng_below(&admin->prng, limit);
}

/* From a partial switch on, the standby's operator owns the topic t0, the group g0 and the user u0.
 * The result is not specified if both sides change one of them. */
static uint32_t draw_row(struct sim_actor *admin, uint32_t count)
{
    uint32_t first = admin->regions->local.is_switching ? 1 : 0;

    return first + draw(admin, count - first);
}

static void life_begin(
    struct sim_actor *admin, struct sim_life *life, enum meta_table table, const char *name)
{
    const struct admin_meta *meta = sim_regions_look(admin, SIM_SOURCE);
    const struct meta_row *row =
        meta != NULL ? admin_view_find(&meta->view, table, meta->instance.id, name) : NULL;

    life->id = row != NULL ? admin_view_key(row) : 0;
    life->since_ms = sim_regions_now_ms(admin->regions);
}

/* ---- topics ---------------------------------------------------------------------------------- */

static void topic_create(struct sim_actor *admin, uint32_t number)
{
    static const struct {
        const char *name;
        enum meta_topic_type type;
    } types[] = { { "mixed", META_TOPIC_MIXED }, { "delay", META_TOPIC_DELAY },
        { "normal", META_TOPIC_NORMAL }, { "fifo", META_TOPIC_FIFO } };
    struct sim_regions_topic *topic = &admin->regions->topics[number];
    uint32_t type = number == 0 ? 0 : draw(admin, ARRAY_COUNT(types));

    if (types[type].type == META_TOPIC_DELAY && !sim_regions_has(admin->regions, SIM_REGIONS_DELAY))
        type = 0;
    topic->type = types[type].type;
    topic->queue_count = 1 + draw(admin, 3);
    topic->life.count++;
    (void)RUN(admin, "topic create t%u --type %s --queues %u", number, types[type].name,
        topic->queue_count);
    life_begin(admin, &topic->life, META_TABLE_TOPIC, sim_regions_name('t', number).text);
}

/* A partial switch needs a second topic that goes on following. */
static bool topic_come_or_go(struct sim_actor *admin)
{
    struct sim_regions *regions = admin->regions;
    uint32_t number = regions->ending == SIM_ENDING_PARTIAL ? 2 : 1 + draw(admin, 2);
    struct sim_life *life = &regions->topics[number].life;
    bool is_deletion = life->id != 0;

    life->id = 0;
    if (life->count > 0)
        (void)RUN(admin, "topic delete t%u", number);
    if (!is_deletion || draw(admin, 2) == 0)
        topic_create(admin, number);
    return true;
}

/* The mirror follows added queues also during and after the topic's switch. */
static bool topic_resize(struct sim_actor *admin)
{
    uint32_t number = draw(admin, SIM_REGIONS_TOPICS);
    struct sim_regions_topic *topic = &admin->regions->topics[number];

    if (topic->life.id == 0 || topic->queue_count == SIM_REGIONS_QUEUES_MAX)
        return false;
    topic->queue_count =
        (uint32_t)u64_min(topic->queue_count + 1 + draw(admin, 2), SIM_REGIONS_QUEUES_MAX);
    return RUN(admin, "topic update t%u --queues %u", number, topic->queue_count) == ADMIN_DONE;
}

/* It is in the memory of the leader's process, and ends with it. */
struct proposal {
    struct env_timer timer;
    struct metadata_node *leader;
    struct propose_command op;
};

static void on_proposed(struct propose_command *op)
{
    struct proposal *proposal = CONTAINER_OF(op, struct proposal, op);

    mem_free(proposal->leader->env->mem, proposal);
}

static void on_proposal_timer(struct env_timer *timer)
{
    struct proposal *proposal = CONTAINER_OF(timer, struct proposal, timer);

    if (metadata_node_not_ready(proposal->leader) == NULL)
        propose_submit(&proposal->leader->propose, NULL, &proposal->op);
    else
        on_proposed(&proposal->op);
}

/* These runs have too little load for a growth by itself, so the leader is given its command. */
static bool topic_double(struct sim_actor *admin)
{
    struct sim_world *world = admin->regions->worlds[SIM_SOURCE];
    uint32_t number = draw(admin, SIM_REGIONS_TOPICS);
    struct sim_regions_topic *topic = &admin->regions->topics[number];

    if (topic->life.id == 0 || 2 * topic->queue_count > SIM_REGIONS_QUEUES_MAX ||
        RUN(admin, "topic update t%u --growth auto --write-queues all", number) != ADMIN_DONE)
        return false;
    const struct meta_command command = { .type = META_TOPIC_GROW,
        .position = topic->queue_count,
        .epoch = u64_min(2 * admin->regions->ops[SIM_SOURCE]->shard_count,
            sim_regions_max_shards(&world->options)),
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .id = { topic->life.id }, .queue_count = 2 * topic->queue_count } } };

    topic->queue_count *= 2; /* after a refusal, consumers only visit queues that do not exist */
    for (struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_META || node->env == NULL || node->has_stopped ||
            !env_sim_node_is_up(node->machine) || node->voter->raft == NULL ||
            !raft_node_status(node->voter->raft).is_leader)
            continue;
        struct proposal *proposal = (struct proposal *)mem_alloc(node->env->mem, sizeof(*proposal));

        sim_world_say(world, "%s doubles t%u", node->name, number);
        proposal->leader = node->voter;
        proposal->op.command = command;
        proposal->op.done = on_proposed;
        env_timer_after_ms(node->env, &proposal->timer, 0, on_proposal_timer);
    }
    return true;
}

/* A growth usually brings queues at once, so the mirror meets both between two of its looks. */
static bool instance_grow(struct sim_actor *admin)
{
    bool has_grown = sim_regions_add_shards(admin, SIM_SOURCE);

    for (uint32_t left = draw(admin, 4); left > 0; left--)
        (void)topic_resize(admin);
    return has_grown;
}

static bool topic_permit(struct sim_actor *admin)
{
    static const char *const permissions[] = { "read", "write", "read-write", "read-write",
        "read-write" };
    uint32_t number = draw_row(admin, SIM_REGIONS_TOPICS);

    return RUN(admin, "topic update t%u --permission %s", number,
               permissions[draw(admin, ARRAY_COUNT(permissions))]) == ADMIN_DONE;
}

/* ---- groups ---------------------------------------------------------------------------------- */

static void group_create(struct sim_actor *admin, uint32_t number)
{
    struct sim_life *life = &admin->regions->groups[number].life;
    uint32_t attempt_count = 2 + draw(admin, 4);

    life->count++;
    /* This is a conflict if a consumer has created the group first. */
    (void)RUN(admin, "group create g%u --max-attempts %u --order %s", number, attempt_count,
        number == 0 && draw(admin, 4) == 0 ? "fifo" : "concurrent");
    life_begin(admin, life, META_TABLE_GROUP, sim_regions_name('g', number).text);
}

static bool group_come_or_go(struct sim_actor *admin)
{
    uint32_t number = draw(admin, SIM_REGIONS_GROUPS);
    struct sim_life *life = &admin->regions->groups[number].life;
    bool is_deletion = life->id != 0;

    /* After a switch, a group that is created again is a gap: its copy may be in use. */
    if (is_deletion && admin->regions->ending == SIM_ENDING_PARTIAL)
        return false;

    life->id = 0;
    if (is_deletion)
        (void)RUN(admin, "group delete g%u", number);
    if (!is_deletion || draw(admin, 3) != 0)
        group_create(admin, number);
    return true;
}

static bool instance_change(struct sim_actor *admin)
{
    struct meta_command command = { .type = META_INSTANCE_UPDATE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("default"),
                .max_pull_messages = PULL_MESSAGES_DEFAULT * (1 + draw(admin, 3)) } } };
    struct admin_meta *meta = sim_regions_look(admin, SIM_SOURCE);

    command.row.instance.auto_queues = draw(admin, 2) == 0 ? META_SWITCH_ON : META_SWITCH_OFF;
    return meta != NULL &&
           admin_meta_submit(meta, &command, admin_deadline_ns(meta->admin), "instance") == 0;
}

static bool setting_change(struct sim_actor *admin)
{
    uint32_t topic = draw_row(admin, SIM_REGIONS_TOPICS);
    uint32_t group = draw_row(admin, SIM_REGIONS_GROUPS), number = draw(admin, 4);

    switch (draw(admin, 11)) {
    case 0:
        return RUN(admin, "topic update t%u --max-send-tps %u", topic, 1000 * number) == 0;
    case 1:
        return RUN(admin, "topic update t%u --write-queues %u", topic, 1 + number / 2) == 0;
    case 2:
        return RUN(admin, "topic update t%u --write-queues all", topic) == 0;
    case 3:
        return RUN(admin, "group update g%u --max-attempts %u --retry fixed:%us", group, 2 + number,
                   1 + number) == 0;
    case 4:
        return RUN(admin, "group update g%u --max-receive-tps %u", group, 1000 * number) == 0;
    case 5:
        return RUN(admin, "group pause g%u", group) == 0;
    case 6:
        return instance_change(admin);
    case 7:
        return RUN(admin, "topic update t%u --growth %s", topic, number < 2 ? "auto" : "never") ==
               0;
    case 8:
        return RUN(admin, "topic update t%u --retention %uh", topic, 1 + number) == 0;
    default:
        return RUN(admin, "group resume g%u", group) == 0;
    }
}

/* After a reset, the group is owed the messages again that it had consumed before. */
static void rewind_note(struct sim_regions *regions, uint32_t group, uint32_t topic, uint64_t at_ms)
{
    for (uint32_t value = 0; value < regions->sent_count; value++) {
        struct sim_fate *fate = &regions->sent[value].fates[group];

        if (regions->sent[value].topic != topic || fate->consumed_ms == 0 ||
            fate->consumed_ms + TIMEOUT_MS >= at_ms) /* the acknowledgement may be under way */
            continue;
        fate->consumed_ms = 0;
        fate->rewound_ms = sim_regions_now_ms(regions);
    }
}

static bool group_reset(struct sim_actor *admin)
{
    struct sim_regions *regions = admin->regions;
    uint32_t group = draw(admin, SIM_REGIONS_GROUPS), topic = draw(admin, SIM_REGIONS_TOPICS);
    uint64_t *skipped_ms = &regions->groups[group].skipped_ms[topic];
    uint64_t began_ms = sim_regions_now_ms(regions), earlier_ms = *skipped_ms;
    bool is_rewind = draw(admin, 3) != 0;
    const char *to = is_rewind ? "earliest" : draw(admin, 2) == 0 ? "latest" : "-3s";

    if (!is_rewind)
        *skipped_ms = UINT64_MAX;
    int code = sim_regions_tool(
        admin, SIM_SOURCE, NULL, "group reset g%u --topic t%u --to %s", group, topic, to);

    if (!is_rewind)
        *skipped_ms =
            u64_max(earlier_ms, sim_regions_now_ms(regions) + (code == ADMIN_DONE ? 0 : LATE_MS));
    if (is_rewind && code == ADMIN_DONE)
        rewind_note(regions, group, topic, began_ms);
    return code == ADMIN_DONE;
}

static bool protocol_change(struct sim_actor *admin)
{
    struct sim_regions_group *group = &admin->regions->groups[SIM_REGIONS_GROUPS - 1];

    if (!group->is_classic || draw(admin, 2) == 0)
        return false;
    sim_world_say(admin->program.world, "g%u changes to gRPC", SIM_REGIONS_GROUPS - 1);
    group->is_classic = false;
    return true;
}

/* ---- messages -------------------------------------------------------------------------------- */

static bool letters_resend(struct sim_actor *admin)
{
    struct sim_regions *regions = admin->regions;
    uint32_t group = draw(admin, SIM_REGIONS_GROUPS), counts[SIM_REGIONS_VALUES_MAX];
    bool has_more = false;

    (void)sim_regions_tool(admin, SIM_SOURCE, NULL, "message dlq resend g%u --all", group);
    if (!sim_regions_letters(admin, SIM_SOURCE, group, true, counts))
        return false;
    for (uint32_t value = 0; value < regions->sent_count; value++) {
        struct sim_fate *fate = &regions->sent[value].fates[group];

        if (counts[value] <= fate->resent_count)
            continue;
        sim_world_say(admin->program.world, "message %u was resent to g%u", value, group);
        fate->resent_count = counts[value];
        fate->resent_ms = sim_regions_now_ms(regions);
        has_more = true;
    }
    return has_more;
}

static bool message_recall(struct sim_actor *admin)
{
    struct sim_regions *regions = admin->regions;

    for (uint32_t tries = 0; tries < 20 && regions->sent_count > 0; tries++) {
        uint32_t value = draw(admin, regions->sent_count);
        struct sim_sent *sent = &regions->sent[value];

        if (sent->due_ms < sim_regions_now_ms(regions) || sent->is_recall_tried)
            continue;
        sent->is_recall_tried = true;
        sim_world_say(admin->program.world, "message %u is recalled", value);
        if (sim_regions_tool(admin, SIM_SOURCE, NULL, "message recall t%u %s --instance default",
                sent->topic, sim_regions_id(value).text) != ADMIN_DONE)
            return false;
        sent->recalled_ms = sim_regions_now_ms(regions);
        return true;
    }
    return false;
}

/* ---- users ----------------------------------------------------------------------------------- */

/* Two networks for three users, so that a network moves from one user to another. */
static bool user_change(struct sim_actor *admin)
{
    static const char *const networks[] = { "none", "10.1.0.0/16", "10.2.0.0/16" };
    uint32_t user = draw_row(admin, SIM_REGIONS_USERS), number = draw(admin, 3);

    switch (draw(admin, 9)) {
    case 0:
        (void)RUN(admin, "user delete u%u", user);
        return number == 0 || RUN(admin, "user create u%u", user) == 0;
    case 1:
    case 2:
        return RUN(admin, "user create u%u", user) == 0;
    case 3:
        return RUN(admin, "user rotate u%u", user) == 0;
    case 4:
        return RUN(admin, "user update u%u --%sadmin", user, number == 0 ? "no-" : "") == 0;
    case 5:
        return RUN(admin, "user update u%u --from %s", user, networks[number]) == 0;
    case 6:
        return RUN(admin, "acl grant u%u --topic t%u --actions pub,sub", user, number) == 0;
    case 7:
        return RUN(admin, "acl grant u%u --topic t%u --actions pub --deny", user, number) == 0;
    default:
        return RUN(admin, "acl revoke u%u --topic t%u", user, number) == 0;
    }
}

/* ---- the programs ---------------------------------------------------------------------------- */

/* The last topic and the last group may appear only while the mirror runs. */
void sim_regions_prepare(struct sim_program *program)
{
    struct sim_actor *admin = sim_regions_actor(program);
    struct sim_regions *regions = admin->regions;

    for (uint32_t i = 0; i < SIM_REGIONS_TOPICS; i++) {
        if (i < 2 || !sim_regions_has(regions, SIM_REGIONS_TOPIC) || draw(admin, 2) == 0)
            topic_create(admin, i);
    }
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++) {
        regions->groups[i].is_classic = i != 0;
        if (i < 2 || !sim_regions_has(regions, SIM_REGIONS_GROUP) || draw(admin, 2) == 0)
            group_create(admin, i);
    }
    for (uint32_t i = 0; i + 1 < SIM_REGIONS_USERS; i++)
        (void)RUN(admin, "user create u%u", i);
}

void sim_regions_administer(struct sim_program *program)
{
    static const struct {
        enum sim_regions_kind kind;
        uint32_t weight;
        bool (*run)(struct sim_actor *admin); /* returns true if it has changed something */
    } deeds[] = { { SIM_REGIONS_DELAY, 4, message_recall },
        { SIM_REGIONS_RESEND, 5, letters_resend }, { SIM_REGIONS_PROTOCOL, 1, protocol_change },
        { SIM_REGIONS_RESET, 2, group_reset }, { SIM_REGIONS_SETTING, 4, setting_change },
        { SIM_REGIONS_PERMIT, 2, topic_permit }, { SIM_REGIONS_RESIZE, 2, topic_resize },
        { SIM_REGIONS_TOPIC, 2, topic_come_or_go }, { SIM_REGIONS_GROUP, 1, group_come_or_go },
        { SIM_REGIONS_USER, 6, user_change }, { SIM_REGIONS_GROW, 2, instance_grow },
        { SIM_REGIONS_GROW, 2, topic_double } };
    struct sim_actor *admin = sim_regions_actor(program);
    uint32_t weights[ARRAY_COUNT(deeds)], weight_sum = 0;

    program->admin->timeout_ms = TIMEOUT_MS;
    for (size_t i = 0; i < ARRAY_COUNT(deeds); i++) {
        weights[i] = sim_regions_has(admin->regions, deeds[i].kind) ? deeds[i].weight : 0;
        weight_sum += weights[i];
    }
    while (weight_sum > 0 && !admin->regions->is_calm) {
        size_t index = 0;

        for (uint32_t lot = draw(admin, weight_sum); lot >= weights[index]; index++)
            lot -= weights[index];
        ASSERT(index < ARRAY_COUNT(deeds));
        if (deeds[index].run(admin))
            admin->regions->figures.kinds[deeds[index].kind]++;
        sim_program_sleep(program, draw(admin, PAUSE_MS_MAX));
    }
}
