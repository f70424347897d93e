/* The commands of uploads and of the bucket. One shard has a sealed segment of five blocks, on the
 * storage nodes 0x20 to 0x22. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/bucket.h"

#define GENERATION 7u

static struct fsm_fixture fixture;
static struct fsm_heard heard;
static const struct segment_id sealed = { { 1 }, 1, 1 };

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void must(struct meta_command command)
{
    cr_assert_eq(apply(command), STATUS_OK, "%s", heard.text);
}

static struct meta_command of_owner(enum meta_command_type type, uint64_t position)
{
    return (struct meta_command){ .type = type,
        .shard = { 1 },
        .epoch = 1,
        .position = position,
        .owner = { meta_fixture_uuid(0x30), 1 } };
}

static struct meta_command of_replica(enum meta_command_type type, uint8_t node, uint64_t id)
{
    return (struct meta_command){ .type = type,
        .generation = GENERATION,
        .owner.node = meta_fixture_uuid(node),
        .row = { .table = META_TABLE_SEGMENT,
            .segment = { .id = sealed,
                .upload = { .id = id, .version = 1, .length = 5, .index_bytes = 20 } } } };
}

static void set_bucket(uint64_t generation)
{
    const struct bucket_settings settings = { .url = "http://s3.test/cold",
        .region = "here",
        .credentials_file = "/keys",
        .profile = "default",
        .generation = generation };
    uint8_t bytes[BUCKET_SETTINGS_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    bucket_settings_encode(&out, &settings);
    must((struct meta_command){ .type = META_BUCKET_SET,
        .row = { .table = META_TABLE_CLUSTER, .cluster.bucket = writer_slice(&out) } });
}

static uint64_t detach(void)
{
    must((struct meta_command){ .type = META_BUCKET_DETACH });
    return fixture.index;
}

static enum status restored(uint8_t node, uint64_t detach_index)
{
    struct meta_command command = of_replica(META_SEGMENT_RESTORED, node, 1);

    command.row.segment.restored_for = detach_index;
    return apply(command);
}

static bool is_obsolete(uint64_t shard, uint32_t seq, uint32_t version, uint64_t id)
{
    const struct upload_name name = { shard, 1, UINT64_C(5) * seq, id, seq, version };

    must((struct meta_command){ .type = META_UPLOADS_JUDGE,
        .generation = GENERATION,
        .payload = bytes_make(&name, sizeof(name)) });
    return heard.text[0] == UPLOAD_OBSOLETE;
}

static void add_node(enum meta_role role, uint8_t uuid)
{
    must(meta_fixture_node(META_NODE_REGISTER, role, uuid, role == META_ROLE_STORAGE));
    must(meta_fixture_node(META_NODE_ACTIVATE, role, uuid, 1));
}

static void begin(void)
{
    struct meta_command instance = meta_fixture_instance("default", 1);
    struct meta_command roll = of_owner(META_SEGMENT_ROLL, 0);

    instance.row.instance.replicas = 3;
    instance.row.instance.ack_quorum = 2;
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_COLD);
    for (uint8_t uuid = 0x20; uuid <= 0x22; uuid++)
        add_node(META_ROLE_STORAGE, uuid);
    add_node(META_ROLE_COMPUTE, 0x30);
    must(instance);
    must(of_owner(META_SHARD_ACQUIRE, 0));
    roll.roll = (struct meta_roll){ .segment.shard = { 1 }, .epoch = 1, .open_next = true };
    must(roll);
    roll.roll.segment = sealed;
    roll.roll.length = 5;
    must(roll);
    set_bucket(GENERATION);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_upload, .init = begin, .fini = end);

Test(fsm_upload, the_first_commit_wins)
{
    must(of_replica(META_SEGMENT_UPLOADED, 0x20, 1));
    must(of_replica(META_SEGMENT_UPLOADED, 0x21, 2));
    cr_expect_eq(heard.rows[0].segment.upload.id, 1);
    cr_expect_not(is_obsolete(1, 1, 1, 1));
    cr_expect(is_obsolete(1, 1, 1, 2));
}

Test(fsm_upload, a_commit_must_match_the_segment_and_the_bucket)
{
    struct meta_command command = of_replica(META_SEGMENT_UPLOADED, 0x20, 1);

    command.row.segment.upload.length--;
    cr_expect_eq(apply(command), STATUS_INVALID);
    cr_expect_eq(apply(of_replica(META_SEGMENT_UPLOADED, 0x23, 1)), STATUS_CONFLICT);
    set_bucket(GENERATION + 1);
    cr_expect_eq(apply(of_replica(META_SEGMENT_UPLOADED, 0x20, 1)), STATUS_CONFLICT);
}

Test(fsm_upload, a_missing_row_makes_nothing_obsolete)
{
    cr_expect_not(is_obsolete(1, 1, 1, 1));
    cr_expect_not(is_obsolete(1, 9, 1, 1));
    cr_expect_not(is_obsolete(2, 1, 1, 1));
    must(of_replica(META_SEGMENT_UPLOADED, 0x20, 1));
    cr_expect_not(is_obsolete(1, 1, 2, 3));
}

Test(fsm_upload, a_trim_must_pass_the_whole_segment)
{
    must(of_replica(META_SEGMENT_UPLOADED, 0x20, 1));
    must(of_owner(META_SHARD_TRIM, 4));
    cr_expect_not(is_obsolete(1, 1, 1, 1));
    must(of_owner(META_SHARD_TRIM, 5));
    cr_expect(is_obsolete(1, 1, 1, 1));
}

Test(fsm_upload, a_detach_needs_a_new_report_of_every_replica)
{
    const struct meta_command detached = { .type = META_BUCKET_DETACHED };

    must(of_replica(META_SEGMENT_UPLOADED, 0x20, 1));
    uint64_t cancelled = detach();
    cr_expect_eq(restored(0x20, cancelled), STATUS_OK);
    set_bucket(GENERATION);
    uint64_t current = detach();
    cr_expect_eq(restored(0x20, cancelled), STATUS_CONFLICT);
    cr_expect_eq(restored(0x21, current), STATUS_OK);
    cr_expect_eq(restored(0x22, current), STATUS_OK);
    cr_expect_eq(apply(detached), STATUS_CONFLICT);
    cr_expect_eq(restored(0x20, current), STATUS_OK);
    must(detached);
    cr_expect_eq(heard.rows[0].cluster.bucket.size_bytes, 0);
}

static struct meta_point note_point(uint64_t index, uint64_t time_ms)
{
    must((struct meta_command){ .type = META_POINT_NOTE,
        .generation = GENERATION,
        .row = { .table = META_TABLE_CLUSTER,
            .cluster.point = { .index = index, .time_ms = time_ms } } });
    set_bucket(GENERATION);
    return heard.rows[0].cluster.point;
}

Test(fsm_upload, the_two_newest_points_are_recorded)
{
    fsm_fixture_raise(&fixture, FORMAT_CUSTODY);
    cr_expect_eq(note_point(10, 1000).prior_ms, 0);
    cr_expect_eq(note_point(20, 2000).prior_ms, 1000);
    cr_expect_eq(note_point(20, 2000).prior_ms, 1000);
    cr_expect_eq(note_point(15, 1500).time_ms, 2000);
    cr_expect_eq(note_point(0, 0).index, 20);
    set_bucket(GENERATION + 1);
    cr_expect_eq(apply((struct meta_command){ .type = META_POINT_NOTE,
                     .generation = GENERATION,
                     .row = { .table = META_TABLE_CLUSTER, .cluster.point.index = 30 } }),
        STATUS_CONFLICT);
}

static char judge_tails(void)
{
    const struct upload_name name = upload_name_of_tails(1, 1, 1, 0);

    must((struct meta_command){ .type = META_UPLOADS_JUDGE,
        .generation = GENERATION,
        .payload = bytes_make(&name, sizeof(name)) });
    return heard.text[0];
}

Test(fsm_upload, tails_stay_until_their_segment_is_uploaded_or_gone)
{
    fsm_fixture_raise(&fixture, FORMAT_CUSTODY);
    must(of_owner(META_SHARD_TRIM, 4));
    cr_expect_eq(judge_tails(), UPLOAD_KEPT);
    must(of_replica(META_SEGMENT_UPLOADED, 0x20, 1));
    cr_expect_eq(judge_tails(), UPLOAD_OBSOLETE);
    must(of_owner(META_SHARD_TRIM, 5));
    cr_expect_eq(judge_tails(), UPLOAD_EXPIRED);
}
