/* See sim_cold_restore.h. */
#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_watch.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_private.h"
#include "meta/security/seal.h"
#include "tools/backup/backup_bucket.h"
#include "tools/backup/backup_restore.h"

#define OLD        "old/"
#define KILL_COUNT 2u

static const struct admin_passphrase passphrase = { .text = "a simulated passphrase" };

void sim_cold_restore_set_key(struct sim_cold *cold, struct admin *admin)
{
    const struct meta_row *row = admin_view_next(&admin->service->view, META_TABLE_CLUSTER, NULL);
    static struct seal_salted key; /* Deriving it is slow, and gives the same key in each run. */
    static bool has_key;
    uint8_t settings[BUCKET_SETTINGS_BYTES];

    if (row == NULL || row->cluster.has_point_key)
        return;
    if (!has_key)
        seal_key_derive(bytes_from_text(passphrase.text), key.salt, &key.key);
    has_key = true;
    memcpy(settings, row->cluster.bucket.base, row->cluster.bucket.size_bytes);
    const struct meta_command command = { .type = META_BUCKET_SET,
        .payload = bytes_make(&key, sizeof(key)),
        .row = { .table = META_TABLE_CLUSTER,
            .cluster.bucket = bytes_make(settings, row->cluster.bucket.size_bytes) } };
    cold->code = ADMIN_UNCERTAIN; /* The program may be killed. */
    cold->code = admin_meta_submit(admin->service, &command, admin_deadline_ns(admin), "bucket");
}

static void put_old(struct sim_cold *cold, const char *key, struct bytes data)
{
    char old[2 * COLD_KEY_BYTES];

    (void)text_format(old, sizeof(old), OLD "%s", key);
    sim_bucket_put(cold->bucket, old, data);
}

/* The copy has no damaged uploads. Half of the runs find a damaged manifest after the newest. */
static void copy_bucket(struct sim_cold *cold)
{
    char key[COLD_KEY_BYTES];

    for (uint32_t i = 0; strncmp(sim_bucket_at(cold->bucket, i)->key, "o", 1) < 0; i++) {
        const struct sim_bucket_object object = *sim_bucket_at(cold->bucket, i);

        put_old(cold, object.key, bytes_make(object.data, object.size_bytes));
    }
    for (uint32_t i = 0; i < cold->damage_count; i++) {
        cold_layout_key(cold->world->cluster, cold->damages[i].key, key);
        put_old(cold, key, bytes_make(cold->damages[i].intact, cold->damages[i].size_bytes));
    }
    cold_layout_point_key(cold->world->cluster, UINT64_MAX, key);
    if (cold->world->options.seed % 2 == 0)
        put_old(cold, key, BYTES_LITERAL("TMQP, and then nothing"));
}

static int lose_instance(struct sim_cold *cold, struct admin_meta *meta)
{
    const struct meta_row *row = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    const struct meta_command command = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = cold->op->instance, .name = BYTES_LITERAL("default") } } };
    struct admin_answer answer;

    if (cold->point_ms == 0) {
        if (row == NULL || !row->cluster.point.has_secrets ||
            row->cluster.point.time_ms <= cold->paused_ms + SIM_TIME_APART_MS_MAX)
            return ADMIN_UNCERTAIN;
        cold->point_ms = row->cluster.point.time_ms;
        copy_bucket(cold);
        cold->op->judged = 0;
        cold->op->shard_count = 0;
    }
    admin_meta_command(meta, &command, admin_deadline_ns(meta->admin), &answer);
    cold->is_lost = answer.status == STATUS_OK || answer.status == STATUS_NOT_FOUND;
    return cold->is_lost ? ADMIN_DONE : ADMIN_UNCERTAIN;
}

static int write_all(struct sim_cold *cold, struct backup_restore *restore)
{
    const struct catalog *catalog = &restore->dir->catalog;

    /* The end of an earlier run may have been applied. */
    if (cold->is_written) {
        int code = backup_restore_check(restore->meta, catalog);

        if (code != ADMIN_DONE)
            return code == ADMIN_CONFLICT ? ADMIN_DONE : code;
    }
    ADMIN_TRY(backup_restore_begin(restore));
    cold->op->instance.value = cold->op->judged = restore->first_instance;
    cold->restored.first_shard = restore->first_shard;
    for (uint32_t i = 0; i < catalog->shard_count; i++)
        cold->restored.ends[i] = catalog->shards[i].end;
    ADMIN_TRY(backup_restore_write(restore));
    cold->is_written = true;
    return backup_restore_end(restore);
}

static int restore_point(struct sim_cold *cold, struct admin *admin, struct backup_bucket *bucket)
{
    struct backup_secrets secrets;
    struct backup_survey survey;

    /* Only a bucket that hides objects can make it choose an older point, or find damage. */
    if (bucket->dir.catalog.head.begun_ms < cold->point_ms)
        return ADMIN_UNCERTAIN;
    ADMIN_TRY(backup_survey_take(&bucket->dir, &survey));
    if (survey.damaged_block_count + survey.broken_count + survey.lacking_count > 0)
        return admin_fail(admin, ADMIN_CHECK_FAILED, "restore", NULL, "the point is damaged");
    ASSERT(
        backup_secrets_open(admin->mem, &passphrase, &bucket->dir.catalog, &secrets) == STATUS_OK);
    struct backup_restore restore = { .meta = admin->service,
        .dir = &bucket->dir,
        .survey = &survey,
        .secrets = &secrets,
        .pace.admin = admin,
        .takes_keys = true };
    return write_all(cold, &restore);
}

static void run(struct sim_program *program)
{
    struct sim_cold *cold = CONTAINER_OF(program, struct sim_cold, restorer);
    struct bucket_settings settings = sim_bucket_settings(SIM_COLD_CREDENTIALS);
    struct admin *admin = program->admin;
    struct backup_bucket bucket;

    (void)text_format(settings.url, sizeof(settings.url), SIM_BUCKET_URL "/" OLD);
    env_sim_disk_provide(
        program->machine, SIM_COLD_CREDENTIALS, bytes_from_text(SIM_BUCKET_PROCESS));
    sim_bucket_attach(cold->bucket, admin->env);
    admin->service = sim_program_connect(program, cold->world);
    while (admin_meta_view(admin->service, admin_deadline_ns(admin)) != STATUS_OK ||
           (!cold->is_lost && lose_instance(cold, admin->service) != ADMIN_DONE))
        sim_program_sleep(program, 100);
    if (cold->kill_count < KILL_COUNT && prng_chance(&cold->prng, 400)) {
        cold->kill_count++;
        program->waits_left = (uint32_t)prng_between(&cold->prng, 1, 120);
    }
    int code = backup_bucket_open(&bucket, admin, &settings, false);
    if (code == ADMIN_DONE)
        code = restore_point(cold, admin, &bucket);
    sim_world_say(cold->world, "cluster restore: exit code %d %s", code, admin->error.text);
    cold->is_restored = code == ADMIN_DONE;
}

const struct sim_cold_restored *sim_cold_restore_step(struct sim_cold *cold)
{
    if (cold->paused_ms == 0)
        cold->paused_ms = env_wall_ms(cold->world->operator_env);
    if (!cold->is_restored && !sim_program_runs(&cold->restorer))
        sim_program_start(&cold->restorer, run);
    return cold->is_restored ? &cold->restored : NULL;
}
