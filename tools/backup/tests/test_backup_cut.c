/* Goal: no cut is kept whose end lies before what a trim rests on, and no backup goes into a
 * cluster that cannot read it. Method: the linker puts a cluster of two shards in the place of the
 * calls to the metadata service and to owners. */
#include <stdlib.h>
#include <unistd.h>

#include "tools/admin/admin_file.h"
#include "tools/backup/backup_copy.h"
#include "tools/backup/backup_restore.h"
#include "tools/backup/tests/backup_fixture.h"

#define BLOCKS "7-2-3.blocks"

enum { CLUSTER, NODE, INSTANCE, SHARD, OTHER_SHARD, SEGMENT, OTHER_SEGMENT, ROW_COUNT };

static struct meta_row rows[ROW_COUNT];
static struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop } };
static struct admin_meta meta;
static struct backup_cut cut;
static unsigned look_count, command_count;
static bool grows; /* OTHER_SHARD joins the instance behind the first marks */

int fake_look(struct admin_meta *, const char *) __asm__("__wrap_admin_meta_look");
void fake_command(struct admin_meta *, const struct meta_command *, uint64_t,
    struct admin_answer *) __asm__("__wrap_admin_meta_command");
enum status fake_call(struct admin_meta *, const struct meta_node *, uint16_t, struct bytes,
    uint64_t, struct bytes *) __asm__("__wrap_admin_meta_call_node");

/* Behind the first marks, SHARD carries its messages forward and is trimmed. */
int fake_look(UNUSED struct admin_meta *of, UNUSED const char *what)
{
    if (++look_count == 2)
        rows[SHARD].shard.trim = 2;
    if (grows) {
        rows[OTHER_SHARD].table = look_count < 2 ? META_TABLE_NODE : META_TABLE_SHARD;
        rows[INSTANCE].instance.shard_count = look_count < 2 ? 1 : 2;
    }
    return ADMIN_DONE;
}

void fake_command(UNUSED struct admin_meta *of, UNUSED const struct meta_command *command,
    UNUSED uint64_t deadline_ns, struct admin_answer *out)
{
    command_count++;
    *out = (struct admin_answer){ .status = STATUS_OK };
}

/* OTHER_SHARD has no owner at first. */
enum status fake_call(UNUSED struct admin_meta *of, UNUSED const struct meta_node *node,
    uint16_t method, struct bytes payload, UNUSED uint64_t timeout_ms, struct bytes *answer)
{
    static struct backup_committed committed;

    cr_assert_eq(method, BACKUP_COMMITTED);
    committed = (struct backup_committed){ 3, look_count < 2 ? 5 : 9 };
    *answer = BACKUP_BYTES(committed);
    return payload.base[0] == 8 && look_count < 2 ? STATUS_UNAVAILABLE : STATUS_OK;
}

static void setup(void)
{
    cr_assert_eq(
        env_uv_create(&(struct env_uv_options){ .log_level = LOG_ERROR }, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    admin.timeout_ms = 3600000;
    rows[CLUSTER] =
        (struct meta_row){ .table = META_TABLE_CLUSTER, .cluster.format = FORMAT_TYPES };
    rows[NODE] = (struct meta_row){ .table = META_TABLE_NODE, .node.state = META_NODE_ACTIVE };
    rows[INSTANCE] = (struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 2 }, .shard_count = 2 } };
    for (uint32_t i = 0; i < 2; i++) {
        rows[SHARD + i] = (struct meta_row){ .table = META_TABLE_SHARD,
            .shard = { .id = { 7 + i }, .instance = { 2 }, .number = i, .epoch = 3 } };
        rows[SEGMENT + i] = (struct meta_row){ .table = META_TABLE_SEGMENT,
            .segment = { .id = { { 7 + i }, 3, 2 }, .state = META_SEGMENT_OPEN } };
    }
    meta.admin = &admin;
    meta.view = (struct admin_view){ .rows = rows, .count = ROW_COUNT };
}

static void teardown(void)
{
    backup_cut_deinit(&cut, admin.mem);
    env_uv_destroy(admin.env);
}

TestSuite(backup_cut, .init = setup, .fini = teardown);

Test(backup_cut, a_shard_that_is_trimmed_while_another_is_awaited_is_asked_again)
{
    cr_assert_eq(backup_cut_take(&meta, &cut), ADMIN_DONE);
    cr_expect(cut.catalog.shards[0].first == 2 && cut.catalog.shards[0].end == 9);
    cr_expect(!cut.is_trimmed[0]);
}

Test(backup_cut, a_shard_that_is_added_during_the_cut_is_saved_empty)
{
    grows = true;
    cr_assert_eq(backup_cut_take(&meta, &cut), ADMIN_DONE);
    cr_assert(cut.catalog.shard_count == 2 && cut.catalog.rows[0].instance.shard_count == 2);
    cr_expect(cut.catalog.shards[1].end == 0 && cut.catalog.shards[1].is_unconfirmed == 0);
    backup_cut_deinit(&cut, admin.mem);
    cr_assert_eq(backup_cut_take(&meta, &cut), ADMIN_DONE);
    cr_expect_eq(cut.catalog.shards[1].end, 9, "the next backup has its log");
}

/* The files are there already, and the last block names a checkpoint above the trim. */
Test(backup_cut, a_trim_behind_the_last_mark_overtakes_where_messages_can_wait)
{
    static struct backup_fixture fixture;
    char path[] = "/tmp/tidectl-XXXXXX";
    struct backup_dir dir;
    uint64_t dropped_bytes = 0;

    cr_assert(mkdtemp(path) != NULL && chdir(path) == 0);
    backup_fixture_init(&fixture);
    fixture.piece.checkpoint = 4;
    cr_assert_eq(admin_file_replace(BLOCKS, bytes_make(fixture.blocks, fixture.piece.bytes), 0600),
        STATUS_OK);
    cr_assert_eq(backup_dir_open(&dir, &admin, path, true), ADMIN_DONE);
    cr_assert_eq(backup_dir_commit(&dir, &fixture.catalog, &dropped_bytes), ADMIN_DONE);
    backup_dir_close(&dir);
    cr_assert_eq(backup_dir_open(&dir, &admin, path, true), ADMIN_DONE);
    rows[OTHER_SHARD].shard.instance.value = 3; /* was deleted */
    rows[OTHER_SEGMENT].segment.state = META_SEGMENT_SEALED;
    for (uint32_t format = FORMAT_TYPES - 1; format <= FORMAT_TYPES; format++) {
        struct backup_copy copy = { .meta = &meta, .dir = &dir, .pace.admin = &admin };

        rows[CLUSTER].cluster.format = format;
        rows[SHARD].shard.trim = look_count = 0;
        cr_assert_eq(backup_cut_take(&meta, &cut), ADMIN_DONE);
        cr_assert_eq(backup_copy_run(&copy, &cut), ADMIN_DONE);
        cr_expect_eq(copy.is_overtaken, format == FORMAT_TYPES, "format %u", format);
        backup_copy_deinit(&copy);
        backup_cut_deinit(&cut, admin.mem);
    }
    backup_dir_close(&dir);
    cr_assert(unlink(BLOCKS) == 0 && unlink("manifest.json") == 0 && unlink("catalog-1") == 0);
    cr_assert_eq(rmdir(path), 0);
}

Test(backup_cut, a_cluster_of_an_earlier_format_takes_no_restore)
{
    rows[CLUSTER].cluster.format = FORMAT_TYPES - 1;
    cr_expect_eq(backup_restore_check(&meta, &(struct catalog){ .head.format = FORMAT_TYPES }),
        ADMIN_CONFLICT);
    cr_expect_not_null(strstr(admin.error.text, "restore: the backup has format "));
    cr_expect_not_null(strstr(admin.error.hint, "upgrade finalize"));
    cr_expect_eq(command_count, 0);
    for (uint32_t format = FORMAT_TYPES - 2; format < FORMAT_TYPES; format++)
        cr_expect_eq(
            backup_restore_check(&meta, &(struct catalog){ .head.format = format }), ADMIN_DONE);
}
