/* The bucket's faults and the operator's commands. See sim_cold.h. */
#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_private.h"
#include "tools/admin/cluster/admin_bucket.h"

#define SECOND_US UINT64_C(1000000)
#define KEEP_US   (14 * SECOND_US) /* with --bucket=2: by then, some damage is older than a proof */

void sim_cold_draw(struct sim_options *options)
{
    struct prng prng;

    prng_init(&prng, options->seed ^ 0xc01du);
    options->body_bytes = u64_min(options->body_bytes, 1500);
    options->shards = 1 + options->shards % 2;
    options->topics = u64_min(options->topics, 2);
    options->consumers = 1;
    options->segment_kib = prng_between(&prng, 16, 32) / options->shards;
    options->checkpoint_kib = prng_between(&prng, 32, 256);
    options->cache_kib = 64;
}

void sim_cold_configure(const struct sim_options *options, struct storage_config *config)
{
    if (options->bucket == 0)
        return;
    config->bucket_object_bytes = KIB(4) << options->seed % 3 * 3;
    config->bucket_check_ms = options->seed % 2 == 0 ? 200 : 1000;
    config->bucket_proof_ms = SIM_COLD_PROOF_MS;
    if (options->scrub == 0)
        config->scrub_period_ms = 10000;
}

/* ---- the operator ---------------------------------------------------------------------------- */

static void set_flag(struct admin_args *args, const char *name, const char *value)
{
    char error[ADMIN_ARGS_ERROR_BYTES];

    ASSERT(admin_args_set_at(args, admin_args_index(args, name), value, error) == STATUS_OK);
}

static void run_command(struct sim_program *program)
{
    struct sim_cold *cold = CONTAINER_OF(program, struct sim_cold, tidectl);
    const struct admin_command *command =
        cold->keep_local != NULL ? &admin_bucket_set : &admin_bucket_detach;
    static const struct admin_flag no_flags[] = { { 0 } };
    struct admin *admin = program->admin;
    struct json_value *result = NULL;
    struct bucket_settings settings;
    struct admin_args args;

    admin_args_init(&args, command->flags, no_flags);
    if (cold->keep_local != NULL) {
        static_assert(SIM_COLD_GRACE_MS == 2000, "the flag below");
        args.words[args.word_count++] = SIM_BUCKET_URL;
        set_flag(&args, "credentials-file", SIM_COLD_CREDENTIALS);
        set_flag(&args, "keep-local", cold->keep_local);
        set_flag(&args, "grace", "2s");
    }
    admin->service = sim_program_connect(program, cold->world);
    if (admin_meta_view(admin->service, admin_deadline_ns(admin)) != STATUS_OK)
        return;
    cold->code = admin_command_run(admin, command, &args, &result);
    cold->has_bucket = admin_bucket_settings(&admin->service->view, &settings);
    sim_world_say(
        cold->world, "bucket %s: exit code %d %s", command->verb, cold->code, admin->error.text);
    json_release(result);
    if (cold->code == ADMIN_DONE && cold->world->options.restore != 0)
        sim_cold_restore_set_key(cold, admin);
}

void sim_cold_command(struct sim_cold *cold, const char *keep_local)
{
    sim_program_kill(&cold->tidectl);
    cold->keep_local = keep_local;
    cold->code = ADMIN_UNCERTAIN;
    sim_program_start(&cold->tidectl, run_command);
}

bool sim_cold_is_forgotten(const struct sim_cold *cold)
{
    return cold != NULL && cold->world->options.stale != 0 && cold->ledger.has_drops &&
           !cold->ledger.has_bucket;
}

void sim_cold_set_again(struct sim_cold *cold)
{
    if (sim_cold_is_forgotten(cold) && !sim_program_runs(&cold->tidectl))
        sim_cold_command(cold, "0s");
}

/* The usual draws rarely leave a damaged object beside local copies that are dropped much later. */
static bool drops_late(const struct sim_cold *cold)
{
    return cold->world->options.bucket == 2;
}

static void operate(struct sim_cold *cold, uint64_t now_us)
{
    static const char *const keep_locals[] = { "0s", "0s", "3s", "10s", "1h" };
    bool is_set = cold->keep_local != NULL && cold->code == ADMIN_DONE;

    if (drops_late(cold)) {
        if (!sim_program_runs(&cold->tidectl))
            sim_cold_command(cold, now_us < KEEP_US ? "1h" : "0s");
        return;
    }
    if (sim_program_runs(&cold->tidectl) || (is_set && prng_chance(&cold->prng, 880)))
        return;
    sim_cold_command(
        cold, is_set && cold->world->options.restore == 0 && prng_chance(&cold->prng, 500)
                  ? NULL
                  : keep_locals[prng_below(&cold->prng, ARRAY_COUNT(keep_locals))]);
    if (prng_chance(&cold->prng, 150))
        cold->tidectl.waits_left = (uint32_t)prng_between(&cold->prng, 1, 16);
}

/* ---- faults ---------------------------------------------------------------------------------- */

static void on_object(void *context, struct env *env, enum sim_bucket_event event,
    const struct sim_bucket_object *object)
{
    struct sim_cold *cold = (struct sim_cold *)context;
    struct cold_key key;

    if (cold_layout_parse_key(cold->world->cluster, object->key, &key)) {
        if (event == SIM_BUCKET_DELETE && key.kind != COLD_CONDEMNED)
            sim_cold_points_judge(cold, &key);
        if (!upload_name_is_tails(&key.name))
            sim_cold_ledger_on_object(&cold->ledger, env, event, &key);
    } else if (cold_layout_parse_point_key(cold->world->cluster, object->key) == 0) {
        return;
    } else if (event == SIM_BUCKET_PUT) {
        sim_cold_points_judge(cold, NULL);
        cold->ledger.figures.points++;
    }
    if (event == SIM_BUCKET_PUT && object->size_bytes > 0 &&
        prng_chance(&cold->prng, cold->corrupt_puts))
        sim_bucket_change(cold->bucket, object->key, prng_below(&cold->prng, object->size_bytes));
}

static void damage_object(struct sim_cold *cold)
{
    uint32_t count = sim_bucket_count(cold->bucket);
    char text[COLD_KEY_BYTES];
    struct cold_key key;

    if (count == 0 || cold->damage_count == SIM_COLD_DAMAGES_MAX)
        return;
    const struct sim_bucket_object *object =
        sim_bucket_at(cold->bucket, (uint32_t)prng_below(&cold->prng, count));
    if (!cold_layout_parse_key(cold->world->cluster, object->key, &key) ||
        object->size_bytes == 0 || key.name.id == 0 ||
        sim_cold_ledger_row(&cold->ledger, key.name.id) == NULL)
        return;
    for (uint32_t i = 0; i < cold->damage_count; i++) {
        if (cold->damages[i].key.name.id == key.name.id)
            return;
    }
    uint8_t *intact = (uint8_t *)mem_alloc(cold->world->operator_env->mem, object->size_bytes);
    memcpy(intact, object->data, object->size_bytes);
    uint64_t kind = prng_below(&cold->prng, 7), at = prng_below(&cold->prng, object->size_bytes);
    cold->damages[cold->damage_count++] = (struct sim_cold_damage){ .key = key,
        .intact = intact,
        .size_bytes = object->size_bytes,
        .is_silent = kind > 3,
        .at_ms = sim_world_now_ms(cold->world) };
    cold_layout_key(cold->world->cluster, key, text);
    sim_world_say(cold->world, "the object %s is damaged", text);
    if (kind == 0)
        sim_bucket_delete(cold->bucket, text);
    else if (kind == 1)
        sim_bucket_truncate(cold->bucket, text, at);
    else if (kind == 2)
        sim_bucket_change(cold->bucket, text, at);
    else
        sim_bucket_spoil(cold->bucket, text,
            kind == 3   ? SIM_BUCKET_ARCHIVED
            : kind == 4 ? SIM_BUCKET_UNREADABLE
                        : SIM_BUCKET_ROTTEN);
}

/* In a third of the runs, the nodes get their credentials from a process. */
static struct bytes credentials_file(const struct sim_cold *cold)
{
    return bytes_from_text(
        cold->world->options.seed % 3 == 1 ? SIM_BUCKET_PROCESS : cold->credentials);
}

static void rotate_credentials(struct sim_cold *cold)
{
    unsigned long long number = prng_next(&cold->prng);

    (void)text_format(cold->credentials, sizeof(cold->credentials),
        "[default]\naws_access_key_id = %llx\naws_secret_access_key = %llx\n"
        "aws_session_token = %llx\n",
        number, number * 3, number * 5);
    sim_bucket_set_credentials(cold->bucket, cold->credentials);
    for (uint32_t i = 0; i < cold->world->count; i++) {
        if (cold->world->nodes[i].role == SIM_STORAGE)
            env_sim_disk_provide(
                cold->world->nodes[i].machine, SIM_COLD_CREDENTIALS, credentials_file(cold));
    }
}

static void draw_fault(struct sim_cold *cold)
{
    struct sim_bucket_faults *faults = sim_bucket_faults(cold->bucket);
    uint32_t *const chances[] = { &faults->throttle, &faults->spurious_404, &faults->foreign_404,
        &faults->error_in_200, &faults->lost_response, &faults->cut_transfer, &faults->empty_page,
        &cold->corrupt_puts };
    uint64_t lot = prng_below(&cold->prng, 10);

    faults->is_down = lot == 0;
    faults->is_refusing = lot == 1;
    faults->slow_ms = (uint32_t)prng_below(&cold->prng, lot == 2 ? 1500 : lot == 3 ? 300 : 30);
    faults->ignores_range = prng_chance(&cold->prng, 100);
    faults->process_fails = lot == 4;
    faults->process_hangs = lot == 5 && prng_chance(&cold->prng, 300);
    faults->page_objects_max = (uint32_t)prng_below(&cold->prng, 20);
    for (size_t i = 0; i < ARRAY_COUNT(chances); i++)
        *chances[i] = lot >= 7 && prng_chance(&cold->prng, 400) ? 200 : 0;
    sim_world_say(cold->world, "the bucket is %s, and takes %u ms",
        lot < 2    ? "down or refusing"
        : lot >= 7 ? "unreliable"
                   : "working",
        faults->slow_ms);
    if (drops_late(cold) || prng_chance(&cold->prng, 200))
        damage_object(cold);
    if (prng_chance(&cold->prng, 100))
        rotate_credentials(cold);
}

uint64_t sim_cold_step(struct sim_cold *cold, uint64_t now_us)
{
    if (cold == NULL)
        return UINT64_MAX;
    if (now_us >= cold->command_us) {
        operate(cold, now_us);
        cold->command_us = now_us + prng_between(&cold->prng, 1, 3 * SECOND_US);
    }
    if (now_us >= cold->fault_us) {
        draw_fault(cold);
        cold->fault_us = now_us + prng_between(&cold->prng, 1, 4 * SECOND_US);
    }
    return u64_min(cold->command_us, cold->fault_us);
}

void sim_cold_heal(struct sim_cold *cold)
{
    if (cold == NULL)
        return;
    *sim_bucket_faults(cold->bucket) = (struct sim_bucket_faults){ .page_objects_max = 50 };
    cold->corrupt_puts = 0;
}

/* ---- life ------------------------------------------------------------------------------------ */

void sim_cold_on_start(struct sim_cold *cold, struct sim_node *node)
{
    if (cold == NULL || node->role != SIM_STORAGE || node->env == NULL)
        return;
    env_sim_disk_provide(node->machine, SIM_COLD_CREDENTIALS, credentials_file(cold));
    sim_bucket_attach(cold->bucket, node->env);
}

void sim_cold_look(struct sim_cold *cold)
{
    if (cold == NULL)
        return;
    if (sim_world_now_ms(cold->world) >= cold->ledger.look_ms) {
        sim_cold_copies_look(cold);
        sim_cold_points_look(cold);
    }
    sim_cold_ledger_look(&cold->ledger);
}

struct sim_cold *sim_cold_create(struct sim_operator *op)
{
    struct sim_world *world = op->world;

    if (world->options.bucket == 0)
        return NULL;
    struct sim_cold *cold = (struct sim_cold *)mem_alloc(world->operator_env->mem, sizeof(*cold));
    cold->world = world;
    cold->op = cold->ledger.op = op;
    cold->fault_us = SECOND_US;
    prng_init(&cold->prng, world->options.seed ^ 0xb0c4e7u);
    cold->bucket =
        sim_bucket_create(world->sim, world->options.seed, env_wall_ms(world->operator_env));
    sim_bucket_observe(cold->bucket, on_object, cold);
    sim_program_init(&cold->tidectl, world, "bucketctl");
    sim_program_init(&cold->restorer, world, "restorectl");
    rotate_credentials(cold);
    for (uint32_t i = 0; i < world->count; i++)
        sim_cold_on_start(cold, &world->nodes[i]);
    return cold;
}

void sim_cold_destroy(struct sim_cold *cold, struct sim_cold_figures *out)
{
    if (cold == NULL)
        return;
    struct sim_world *world = cold->world;
    *out = cold->ledger.figures;
    for (uint32_t i = 0; i < world->count; i++)
        sim_world_stop(&world->nodes[i], false);
    for (uint32_t i = 0; i < cold->damage_count; i++)
        mem_free(world->operator_env->mem, cold->damages[i].intact);
    sim_program_deinit(&cold->tidectl);
    sim_program_deinit(&cold->restorer);
    sim_bucket_destroy(cold->bucket);
    world->cold = NULL;
    mem_free(world->operator_env->mem, cold);
}
