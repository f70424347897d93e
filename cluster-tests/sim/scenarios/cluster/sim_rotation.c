/* See sim_rotation.h. A command is repeated with its request id until it is answered. */
#include "cluster-tests/sim/scenarios/cluster/sim_rotation.h"

#include "base/text.h"

#define CALL_NS 1000000000ull
#define KEEP_MS 3600000u
#define USER    "rotated"
#define GIVEN   "later-secret-r" /* sim_secrets.c looks for this beginning in the voters' files. */
#define TRIED   "later-secret-tried"

static void on_timer(struct env_timer *timer);

static void note_user(struct sim_rotation *rotation)
{
    rotation->has_user = true;
    env_timer_after_ms(
        rotation->op->world->operator_env, &rotation->rotators[1].timer, 1, on_timer);
}

static void note_rotation(struct sim_rotation *rotation, const struct meta_user *user)
{
    if (user->old_secret_key.size_bytes == 0 || bytes_equal_text(user->old_secret_key, TRIED))
        rotation->why = "a rotation has kept no secret, or that of a dry run";
    for (uint32_t i = 0; i < rotation->kept_count; i++) {
        if (bytes_equal_text(user->old_secret_key, rotation->kept[i]))
            rotation->why = "two rotations have kept the same secret";
    }
    (void)text_copy(
        rotation->kept[rotation->kept_count++], SIM_ROTATION_BYTES, user->old_secret_key);
    if (user->rotated_ms <= rotation->last_ms)
        return;
    rotation->last_ms = user->rotated_ms;
    (void)text_copy(rotation->current, SIM_ROTATION_BYTES, user->secret_key);
    (void)text_copy(rotation->old, SIM_ROTATION_BYTES, user->old_secret_key);
}

static void on_answer(struct meta_client_call *call)
{
    struct sim_rotator *rotator = (struct sim_rotator *)call->context;
    struct sim_rotation *rotation = rotator->rotation;
    struct meta_row row;

    rotator->is_calling =
        call->status != STATUS_OK && status_class(call->status) != STATUS_CLASS_FINAL;
    if (call->status == STATUS_CANCELLED)
        return;
    if (call->status == STATUS_VERSION || call->status == STATUS_UNSUPPORTED)
        rotation->is_stopped = true; /* The cluster has an earlier format. */
    else if (call->status == STATUS_OK && call->command.type == META_USER_CREATE)
        note_user(rotation);
    else if (call->status == STATUS_OK && call->method == META_COMMAND &&
             meta_row_decode(&call->answer.rows, &row) == STATUS_OK)
        note_rotation(rotation, &row.user);
    else if (!rotator->is_calling && call->status != STATUS_OK && call->status != STATUS_CONFLICT)
        rotation->why = "a rotation was refused";
    env_timer_after_ms(rotation->op->world->operator_env, &rotator->timer,
        prng_between(&rotation->prng, 1, rotation->serial < SIM_ROTATION_COUNT_MAX / 4 ? 4 : 300),
        on_timer);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_rotator *rotator = CONTAINER_OF(timer, struct sim_rotator, timer);
    struct sim_rotation *rotation = rotator->rotation;
    struct meta_client_call call = { .method = rotator->call.method,
        .command = rotator->call.command,
        .deadline_ns = env_now_ns(rotation->op->world->operator_env) + CALL_NS,
        .done = on_answer,
        .context = rotator };

    if (!rotator->is_calling &&
        (rotation->is_stopped || rotation->serial == SIM_ROTATION_COUNT_MAX))
        return;
    if (!rotator->is_calling) {
        bool is_trial = rotation->has_user && prng_below(&rotation->prng, 4) == 0;

        rotation->serial += rotation->has_user;
        (void)text_format(rotator->given, sizeof(rotator->given), GIVEN "%u", rotation->serial);
        call.method = is_trial ? META_TRY : META_COMMAND;
        call.command =
            (struct meta_command){ .type = rotation->has_user ? META_USER_ROTATE : META_USER_CREATE,
                .position = rotation->has_user ? KEEP_MS : 0,
                .row = { .table = META_TABLE_USER,
                    .user = { .instance = { 1 },
                        .access_key = BYTES_LITERAL(USER),
                        .secret_key = bytes_from_text(is_trial ? TRIED : rotator->given) } } };
    }
    rotator->is_calling = true;
    rotator->call = call;
    meta_client_call(rotation->op->meta, &rotator->call);
}

void sim_rotation_begin(struct sim_rotation *rotation, struct sim_operator *op)
{
    rotation->op = op;
    prng_init(&rotation->prng, op->world->options.seed ^ 0x707a7eu);
    for (size_t i = 0; i < ARRAY_COUNT(rotation->rotators); i++)
        rotation->rotators[i].rotation = rotation;
    on_timer(&rotation->rotators[0].timer);
}

bool sim_rotation_stop(struct sim_rotation *rotation)
{
    rotation->is_stopped = true;
    return !rotation->rotators[0].is_calling && !rotation->rotators[1].is_calling;
}

void sim_rotation_check_view(struct sim_rotation *rotation, const struct sim_node *node)
{
    const struct view_user *user = cluster_view_user(node->compute->view, BYTES_LITERAL(USER));

    if (rotation->last_ms != 0 &&
        (user == NULL || strcmp(user->secret_key, rotation->current) != 0 ||
            strcmp(user->old_secret_key, rotation->old) != 0))
        rotation->why = "a compute node does not have the secrets of the last rotation";
}

void sim_rotation_end(struct sim_rotation *rotation)
{
    for (size_t i = 0; i < ARRAY_COUNT(rotation->rotators) && rotation->op != NULL; i++)
        env_timer_stop(rotation->op->world->operator_env, &rotation->rotators[i].timer);
}
