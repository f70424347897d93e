/* Goal: a directory tells exactly what of it is missing, deletes only its own files, and opens its
 * secrets to the one passphrase. Method: a backup made by hand in /tmp, then hurt. */
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "tools/admin/admin_file.h"
#include "tools/backup/backup_manifest.h"
#include "tools/backup/backup_secrets.h"
#include "tools/backup/backup_survey.h"
#include "tools/backup/tests/backup_fixture.h"

#define BLOCKS "7-2-3.blocks"

static struct backup_fixture fixture;
static struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop } };
static char path[] = "/tmp/tidectl-XXXXXX";
static struct backup_dir dir;
static struct backup_survey survey;

static void put(const char *name, const void *base, size_t size_bytes)
{
    cr_assert_eq(admin_file_replace(name, bytes_make(base, size_bytes), 0600), STATUS_OK);
}

static uint64_t commit(void)
{
    uint64_t dropped_bytes = 0;

    cr_assert_eq(backup_dir_open(&dir, &admin, path, true), ADMIN_DONE);
    cr_assert_eq(backup_dir_commit(&dir, &fixture.catalog, &dropped_bytes), ADMIN_DONE);
    backup_dir_close(&dir);
    return dropped_bytes;
}

static void look(void)
{
    backup_survey_deinit(&survey, admin.mem);
    cr_assert_eq(backup_dir_open(&dir, &admin, path, false), ADMIN_DONE);
    cr_assert_eq(backup_survey_take(&dir, &survey), ADMIN_DONE);
    backup_dir_close(&dir);
}

static void setup(void)
{
    cr_assert_eq(
        env_uv_create(&(struct env_uv_options){ .log_level = LOG_ERROR }, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    cr_assert(mkdtemp(path) != NULL && chdir(path) == 0);
    backup_fixture_init(&fixture);
    put(BLOCKS, fixture.blocks, fixture.piece.bytes);
    (void)commit();
}

static void teardown(void)
{
    static const char *const names[] = { BLOCKS, "manifest.json", "catalog-1", "catalog-2",
        "notes" };

    backup_survey_deinit(&survey, admin.mem);
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        (void)unlink(names[i]);
    cr_assert_eq(rmdir(path), 0);
    env_uv_destroy(admin.env);
}

TestSuite(backup, .init = setup, .fini = teardown);

Test(backup, what_a_killed_run_has_added_is_no_damage)
{
    put(BLOCKS, fixture.blocks, fixture.piece.bytes + 50);
    look();
    cr_expect(survey.damaged_file_count == 0 && survey.broken_count == 0);
    cr_expect(survey.run_count == 1 && survey.runs[0].count == FIXTURE_BLOCKS);
}

Test(backup, damage_is_told_by_the_block)
{
    fixture.blocks[2 * fixture.block_bytes + 20] ^= 1;
    put(BLOCKS, fixture.blocks, fixture.piece.bytes);
    look();
    cr_assert(survey.damaged_block_count == 1 && survey.run_count == 3);
    cr_expect(survey.runs[1].is_damage && survey.runs[1].position == 2);
    cr_expect(survey.runs[2].offset == 3 * fixture.block_bytes && survey.runs[2].count == 2);
    put(BLOCKS, fixture.blocks, fixture.block_bytes);
    look();
    cr_expect_eq(survey.damaged_block_count, FIXTURE_BLOCKS - 1);
    cr_assert_eq(unlink(BLOCKS), 0);
    look();
    cr_expect(survey.damaged_block_count == FIXTURE_BLOCKS && survey.damaged_file_count == 1);
}

Test(backup, blocks_that_were_given_up_are_missing_and_no_damage)
{
    size_t each = fixture.block_bytes;

    memmove(fixture.blocks + each, fixture.blocks + 3 * each, 2 * each);
    fixture.piece.bytes = 3 * each;
    put(BLOCKS, fixture.blocks, fixture.piece.bytes);
    for (uint64_t end = 2; end <= 3; end++) {
        fixture.piece.lost_first = 1;
        fixture.piece.lost_end = end;
        (void)commit();
        look();
        cr_assert(survey.run_count == 3 && survey.runs[1].is_missing && survey.runs[1].count == 2);
        cr_expect_eq(survey.damaged_file_count, end == 2);
    }
}

/* Blocks 0 to 2: a half message each, at 1, 2 and 3 s. Block 3: a checkpoint. Block 4: the commit
 * of the first, at 9 s. */
static void write_transactions(void)
{
    const struct shard_limits limits = shard_core_limits(&(struct shard_limits){ 0 });
    const uint32_t format = FORMAT_TYPES;
    struct raw_block *raws[FIXTURE_BLOCKS];
    struct shard_core core;

    shard_core_init(&core, admin.mem, &limits);
    core.format = &format;
    core_dispatch_start(&core, 0);
    for (unsigned i = 0; i < 3; i++) {
        struct record_message message = { .message_id = bytes_make(&"abc"[i], 1) };

        shard_core_time(&core, 1000 * (i + 1));
        cr_assert_eq(
            core_transaction_send(&core,
                &(struct shard_send){ .topic = { 5 }, .messages = &message, .message_count = 1 }),
            STATUS_OK);
        shard_core_close(&core);
    }
    while (!core_dispatch_checkpoint_step(&core))
        continue;
    shard_core_close(&core);
    shard_core_time(&core, 9000);
    (void)shard_core_write(
        &core, &(struct record){ .type = RECORD_COMMIT,
                   .half.by = TRANSACTION_BY_PRODUCER,
                   .message = {
                       .topic = { 5 }, .message_id = BYTES_LITERAL("a"), .store_time_ms = 9000 } });
    shard_core_close(&core);
    for (unsigned i = 0; i < FIXTURE_BLOCKS; i++)
        raws[i] = shard_core_take(&core);
    backup_fixture_make(&fixture, raws);
    fixture.piece.checkpoint = 1 + 3;
    put(BLOCKS, fixture.blocks, fixture.piece.bytes);
    for (unsigned i = 0; i < FIXTURE_BLOCKS; i++)
        raw_block_unref(raws[i]);
    core_dispatch_deinit(&core);
}

Test(backup, a_transaction_is_a_message_from_its_commit_on)
{
    write_transactions();
    (void)commit();
    look();
    cr_expect(survey.damaged_file_count == 0 && survey.broken_count == 0);
    cr_expect(survey.logs[0].message_count == 1 && survey.logs[0].oldest_ms == 9000);
}

Test(backup, what_waits_below_the_first_block_is_missing)
{
    write_transactions();
    for (uint64_t first = 1; first <= 2; first++) {
        fixture.shard.first = first;
        (void)commit();
        look();
        cr_expect(survey.damaged_file_count == 0 && survey.broken_count == 0);
        cr_expect_eq(survey.lacking_count, first == 2);
    }
}

Test(backup, the_cold_floor_stays_below_what_a_new_owner_needs)
{
    look();
    cr_expect_eq(survey.logs[0].cold_floor, 0, "there is no checkpoint");
    write_transactions();
    (void)commit();
    look();
    cr_expect_eq(survey.logs[0].cold_floor, 1, "the second transaction is open");
    put(BLOCKS, fixture.blocks, fixture.piece.bytes - 1);
    look();
    cr_expect_eq(survey.logs[0].cold_floor, 0, "the replay has a gap");
}

Test(backup, a_commit_deletes_what_is_its_own_and_not_named)
{
    put("1-1-1.blocks", "old", 3);
    put("catalog-2.99.new", "torn", 4);
    put("notes", "mine", 4);
    fixture.catalog.head.generation = 2;
    cr_expect_eq(commit(), 3);
    cr_expect(access("notes", F_OK) == 0 && access(BLOCKS, F_OK) == 0);
    cr_expect(access("catalog-1", F_OK) != 0 && access("catalog-2.99.new", F_OK) != 0);
}

Test(backup, no_flipped_byte_of_a_manifest_passes)
{
    char *text = backup_manifest_encode(admin.mem, &fixture.catalog, 5);
    struct bytes bytes = bytes_from_text(text);
    struct backup_manifest manifest;

    for (size_t i = 0; i < bytes.size_bytes; i++) {
        text[i] ^= 1;
        cr_assert_eq(backup_manifest_decode(bytes, &manifest), STATUS_CORRUPT);
        text[i] ^= 1;
    }
    cr_assert_eq(backup_manifest_decode(bytes, &manifest), STATUS_OK);
    cr_expect(manifest.generation == 1 && manifest.catalog_crc == 5);
    mem_free(admin.mem, text);
}

Test(backup, secrets_open_to_their_passphrase_and_cluster_alone)
{
    static const struct admin_passphrase right = { .text = "twelve letters" },
                                         wrong = { .text = "twelve letter" };
    struct catalog *catalog = &fixture.catalog;
    struct backup_secrets secrets;
    struct meta_receipt_key key;

    catalog->secrets = backup_secrets_seal(
        admin.env, &right, catalog->cluster, BYTES_LITERAL("\4\0\0\0\0\0\0\0\6secret"));
    cr_expect_null(memmem(catalog->secrets.base, catalog->secrets.size_bytes, "secret", 6));
    cr_expect_eq(backup_secrets_open(admin.mem, &wrong, catalog, &secrets), STATUS_DENIED);
    cr_assert_eq(backup_secrets_open(admin.mem, &right, catalog, &secrets), STATUS_OK);
    cr_expect(bytes_equal_text(backup_secrets_find(&secrets, (struct user_id){ 4 }), "secret"));
    cr_expect_eq(backup_secrets_find(&secrets, (struct user_id){ 5 }).size_bytes, 0);
    cr_expect(!backup_secrets_recall_key(&secrets, (struct instance_id){ 4 }, &key));
    backup_secrets_deinit(&secrets, admin.mem);
    catalog->cluster.bytes[0] ^= 1;
    cr_expect_eq(backup_secrets_open(admin.mem, &right, catalog, &secrets), STATUS_CORRUPT);
    mem_free(admin.mem, (void *)(uintptr_t)catalog->secrets.base);
}
