/* See sim_move.h. The topics stay empty, so a poll that is served ends without a message. */
#include "cluster-tests/sim/scenarios/tenants/sim_move.h"

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_caller.h"
#include "net/proto/access_rule.h"
#include "tools/admin/tenants/admin_user_move.h"

#define PARKED_MS   2000u
#define EFFECT_MS   500u
#define PAUSE_MS    200u
#define PATIENCE_MS 120000u
#define STEP_NS     UINT64_C(100000000)

static const char *const places[] = { "left", "right" };
static const char *const users[] = { "mover", "parker" };

struct sim_move {
    struct sim_operator *op;
    struct sim_program mover, parker;
    struct prng prng;
    struct instance_id instances[ARRAY_COUNT(places)];
    uint32_t move_count; /* that were confirmed; the users are in places[move_count % 2] */
    uint64_t moved_ms;
    bool is_stopped;
    const char *why;
};

static bool is_served(struct sim_caller *caller, uint32_t place, bool is_denied, uint32_t wait_ms)
{
    char topic[8], groups[][8] = { "open", "denied" };
    struct sim_receive receive;

    (void)text_format(topic, sizeof(topic), "%s", places[place % 2]);
    sim_client_receive_init(&receive, topic, groups[is_denied], 1, (int32_t)(wait_ms % 1000));
    receive.polling.seconds = wait_ms / 1000;
    arena_reset(&caller->arena);
    sim_caller_call(caller, "ReceiveMessage", &receive.request.base,
        &apache__rocketmq__v2__receive_message_response__descriptor);
    for (uint32_t i = 0; i < caller->answer_count; i++) {
        const V2(ReceiveMessageResponse) *answer =
            (const V2(ReceiveMessageResponse) *)caller->answers[i];

        if (answer->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS))
            return answer->status->code == V2_ENUM(CODE__MESSAGE_NOT_FOUND);
    }
    return false;
}

static void park(struct sim_program *program)
{
    struct sim_move *move = CONTAINER_OF(program, struct sim_move, parker);
    struct sim_caller *caller = sim_caller_create(program, program->world, &move->prng);

    caller->access_key = users[1];
    while (!move->is_stopped) {
        uint32_t place = move->move_count;

        if (is_served(caller, place, false, PARKED_MS) && program->world->options.faults == 0 &&
            move->move_count == place + 1 &&
            sim_world_now_ms(program->world) > move->moved_ms + EFFECT_MS)
            move->why = "a parked poll stayed in the old instance after its user had moved";
        sim_program_sleep(program, PAUSE_MS);
    }
}

/* Returns true if the users are at the next place. */
static bool move_once(struct sim_move *move, struct admin_meta *meta)
{
    struct admin_user_move wish = { .source = places[move->move_count % 2],
        .target = places[(move->move_count + 1) % 2],
        .is_forced = true };
    struct json_value *result;

    if (admin_meta_look(meta, "user move") != ADMIN_DONE ||
        admin_user_move_prepare(meta, &wish) != ADMIN_DONE)
        return false;
    if (wish.user_count % ARRAY_COUNT(users) != 0)
        move->why = "only some of the users have moved";
    if (admin_user_move_run(meta, &wish, &result) != ADMIN_DONE)
        return false;
    json_release(result);
    return true;
}

static void operate(struct sim_program *program)
{
    struct sim_move *move = CONTAINER_OF(program, struct sim_move, mover);
    struct sim_caller *caller = sim_caller_create(program, program->world, &move->prng);
    struct admin_meta *meta = sim_program_connect(program, program->world);

    caller->access_key = users[0];
    do {
        sim_program_sleep(program, prng_between(&move->prng, PARKED_MS, PARKED_MS + EFFECT_MS));
        while (!move_once(move, meta)) {
            if (move->is_stopped && meta->view.is_whole &&
                admin_view_format(&meta->view) < FORMAT_GROWTH)
                return;
            sim_program_sleep(program, PAUSE_MS);
        }
        move->move_count++;
        move->moved_ms = sim_world_now_ms(program->world);
        if (program->world->options.faults == 0 &&
            is_served(caller, move->move_count - 1, false, PAUSE_MS))
            move->why = "an open connection still reached the old instance of a moved user";
        while (!is_served(caller, move->move_count, false, PAUSE_MS))
            sim_program_sleep(program, PAUSE_MS);
        if (is_served(caller, move->move_count, true, PAUSE_MS))
            move->why = "a moved user has lost its deny rule";
    } while (!move->is_stopped);
}

/* Leaves the operator with its own instance. Returns the instance that the command has made. */
static struct instance_id submit(
    struct sim_move *move, enum meta_command_type type, struct meta_row row)
{
    struct instance_id own = move->op->instance;
    enum status status = sim_operator_command(move->op, &row, type);
    struct instance_id made = move->op->instance;

    if (status != STATUS_OK && (type != META_INSTANCE_DELETE || status != STATUS_NOT_FOUND))
        move->why = "the instances of the moving users cannot be created or deleted";
    move->op->instance = own;
    return made;
}

struct sim_move *sim_move_start(struct sim_operator *op)
{
    struct sim_move *move =
        (struct sim_move *)mem_alloc(op->world->operator_env->mem, sizeof(*move));
    const struct access_rule rule = { .resource = ACCESS_GROUP,
        .actions = ACCESS_SUB,
        .is_deny = true,
        .pattern = BYTES_LITERAL("denied") };
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];

    move->op = op;
    prng_init(&move->prng, op->world->options.seed ^ 0x30FE);
    for (size_t i = 0; i < ARRAY_COUNT(places); i++) {
        move->instances[i] = submit(move, META_INSTANCE_CREATE,
            (struct meta_row){ .table = META_TABLE_INSTANCE,
                .instance = { .name = bytes_from_text(places[i]), .shard_count = 1 } });
        (void)submit(move, META_TOPIC_CREATE,
            (struct meta_row){ .table = META_TABLE_TOPIC,
                .topic = { .instance = move->instances[i],
                    .name = bytes_from_text(places[i]),
                    .type = META_TOPIC_NORMAL,
                    .permission = META_PERM_READ_WRITE,
                    .queue_count = 1 } });
    }
    for (size_t i = 0; i < ARRAY_COUNT(users); i++)
        (void)submit(move, META_USER_CREATE,
            (struct meta_row){ .table = META_TABLE_USER,
                .user = { .instance = move->instances[0],
                    .access_key = bytes_from_text(users[i]),
                    .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
                    .rules = bytes_make(encoded, access_rule_encode(&rule, encoded)) } });
    sim_program_init(&move->mover, op->world, users[0]);
    sim_program_init(&move->parker, op->world, users[1]);
    sim_program_start(&move->mover, operate);
    sim_program_start(&move->parker, park);
    return move;
}

const char *sim_move_end(struct sim_move *move)
{
    struct sim_world *world = move->op->world;
    uint64_t until_ms = sim_world_now_ms(world) + PATIENCE_MS;

    move->is_stopped = true;
    while (sim_program_runs(&move->mover) && sim_world_now_ms(world) < until_ms)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + STEP_NS);
    if (sim_program_runs(&move->mover))
        move->why = "the keys of a moved user do not reach its new instance";
    sim_program_deinit(&move->mover);
    sim_program_deinit(&move->parker);
    sim_world_say(world, "users moved %u times", move->move_count);
    for (size_t i = 0; i < ARRAY_COUNT(places); i++)
        (void)submit(move, META_INSTANCE_DELETE,
            (struct meta_row){ .table = META_TABLE_INSTANCE,
                .instance = { .id = move->instances[i], .name = bytes_from_text(places[i]) } });
    const char *why = move->why;
    mem_free(world->operator_env->mem, move);
    return why;
}
