/* Goal: a deleted instance leaves no row, another one keeps all of its own, and no command changes
 * more than a bounded number of rows. Method: two instances whose rows alternate, one of them at
 * its limits; then the leader alone, across a power cut. */
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_desk.h"
#include "meta/node/metadata_node_private.h"

#define STEP_ROWS 1025 /* a batch, and the cluster's row */

static struct fsm_heard heard;

static struct meta_command deletion(uint64_t id, const char *name)
{
    return (struct meta_command){ .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = { id }, .name = bytes_from_text(name) } } };
}

static enum status apply(struct fsm_fixture *fixture, struct meta_command wanted)
{
    return fsm_fixture_apply(fixture, &wanted, &heard);
}

static uint64_t make_instance(struct fsm_fixture *fixture, const char *name, uint32_t shards)
{
    struct meta_command wanted = meta_fixture_instance(name, shards);

    wanted.row.instance.replicas = wanted.row.instance.ack_quorum = 1;
    cr_assert_eq(apply(fixture, wanted), STATUS_OK, "%s", heard.text);
    return heard.rows[0].instance.id.value;
}

static bool count_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    (void)row;
    (void)encoded;
    ++*(uint32_t *)context;
    return true;
}

static uint32_t count_rows(struct store *store, enum meta_table table)
{
    uint64_t a = 0, b = 0;
    uint32_t count = 0;
    bool is_done;

    cr_assert_eq(store_each(store, table, &a, &b, count_visit, &count, &is_done), STATUS_OK);
    return count;
}

/* Topic, group and (of the first ids) user `id`, past the commands: they are tens of thousands. */
static void put_named(struct store *store, uint64_t instance, uint64_t id)
{
    char text[TOPIC_NAME_BYTES_MAX + 1];

    (void)text_format(text, sizeof(text), "n%0119llu", (unsigned long long)id);
    struct bytes name = bytes_from_text(text);
    const struct meta_row rows[] = {
        { .table = META_TABLE_TOPIC,
            .topic = { .id = { id }, .instance = { instance }, .name = name } },
        { .table = META_TABLE_GROUP,
            .group = { .id = { id }, .instance = { instance }, .name = name } },
        { .table = META_TABLE_USER,
            .user = { .id = { id },
                .instance = { instance },
                .access_key = name,
                .secret_key = name } },
    };
    for (unsigned i = 0; i < (id <= FSM_USERS_MAX + 10 ? 3u : 2u); i++)
        cr_assert_eq(store_put(store, &rows[i]), STATUS_OK);
}

static void put_segments(struct store *store, uint64_t shard, uint32_t count)
{
    for (uint32_t seq = 1; seq <= count; seq++) {
        const struct meta_row row = { .table = META_TABLE_SEGMENT,
            .segment = { .id = { { shard }, 1, seq }, .state = META_SEGMENT_SEALED } };

        cr_assert_eq(store_put(store, &row), STATUS_OK);
    }
}

/* Instance 1 has shard 1, instance 2 shards 2 to 257, instance 3 shard 258. */
static void fill(struct fsm_fixture *fixture)
{
    cr_assert_eq(make_instance(fixture, "before", 1), 1);
    cr_assert_eq(make_instance(fixture, "large", SHARDS_PER_INSTANCE_MAX), 2);
    cr_assert_eq(make_instance(fixture, "after", 1), 3);
    cr_assert_eq(store_begin(fixture->store), STATUS_OK);
    for (uint64_t id = 1; id <= FSM_TOPICS_MAX + 160; id++)
        put_named(fixture->store, id % 103 == 0 ? 1 + id % 2 * 2 : 2, id);
    for (uint64_t shard = 1; shard <= 258; shard++)
        put_segments(fixture->store, shard, shard <= 2 ? 4096 : 10);
    cr_assert_eq(store_commit(fixture->store, ++fixture->index, 1), STATUS_OK);
}

Test(fsm_instance_delete, at_its_limits, .timeout = 300)
{
    struct fsm_fixture fixture = { 0 };
    uint32_t steps = 0;

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, 7);
    fill(&fixture);
    cr_assert_eq(apply(&fixture, deletion(2, "large")), STATUS_OK, "%s", heard.text);
    cr_assert_eq(heard.rows[1].cluster.deleted_shard_max, 257);
    cr_assert_leq(store_changes(fixture.store)->row_count,
        1 + FSM_USERS_MAX + SHARDS_PER_INSTANCE_MAX + STEP_ROWS);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_SHARD), 2);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_USER), 10);
    fsm_fixture_reopen(&fixture);
    uint64_t topic_count;
    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    cr_assert_eq(store_count(fixture.store, BYTES_LITERAL("topics/2"), 0, &topic_count), STATUS_OK);
    cr_assert_eq(topic_count, 0, "its counters went with it");
    cr_assert_eq(store_commit(fixture.store, ++fixture.index, 1), STATUS_OK);
    struct meta_command late = meta_fixture_group(2, "late");
    late.row.group.max_attempts = 1;
    late.row.group.max_renew_ms = 3600000;
    cr_assert_eq(apply(&fixture, late), STATUS_NOT_FOUND, "%s", heard.text);
    cr_assert_eq(
        make_instance(&fixture, "large", 1), 4, "the name is free before the rest is gone");
    do {
        cr_assert_eq(apply(&fixture, deletion(0, "")), STATUS_OK, "%s", heard.text);
        cr_assert_leq(store_changes(fixture.store)->row_count, STEP_ROWS);
        cr_assert_lt(++steps, 60);
    } while (heard.rows[0].cluster.sweep_table != 0);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_INSTANCE), 3);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_SHARD), 3);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_SEGMENT), 4096 + 10);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_TOPIC), 160);
    cr_assert_eq(count_rows(fixture.store, META_TABLE_GROUP), 160);
    cr_assert_eq(apply(&fixture, deletion(0, "")), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm_instance_delete, only_the_one_that_was_meant)
{
    struct fsm_fixture fixture = { 0 };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, 7);
    cr_assert_eq(make_instance(&fixture, "one", 2), 1);
    cr_assert_eq(make_instance(&fixture, "two", 2), 2);
    cr_assert_eq(apply(&fixture, deletion(1, "two")), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, deletion(0, "two")), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, deletion(2, "")), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, deletion(2, "two")), STATUS_OK);
    cr_assert_eq(heard.rows[1].cluster.sweep_table, 0, "a small cluster needs one command");
    cr_assert_eq(make_instance(&fixture, "two", 2), 3);
    cr_assert_eq(apply(&fixture, deletion(2, "two")), STATUS_NOT_FOUND, "it came late");
    cr_assert_eq(apply(&fixture, deletion(1, "one")), STATUS_OK);
    cr_assert_eq(heard.rows[1].cluster.deleted_shard_max, 4, "it never falls");
    cr_assert_eq(count_rows(fixture.store, META_TABLE_SHARD), 2);
    fsm_fixture_deinit(&fixture);
}

Test(fsm_instance_delete, the_leader_goes_on_with_it, .timeout = 300)
{
    struct meta_fixture fixture;
    char name[16];

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("shop", 1)), STATUS_OK);
    for (uint32_t i = 0; i < 2100; i++) {
        (void)text_format(name, sizeof(name), "g%u", i);
        cr_assert_eq(command(&fixture, meta_fixture_group(1, name)), STATUS_OK);
    }
    cr_assert_eq(command(&fixture, deletion(1, "shop")), STATUS_OK, "%s", answer.text);
    cr_assert_gt(count_rows(fixture.voter->store, META_TABLE_GROUP), 0);
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    run_ms(&fixture, 1000);
    cr_assert_eq(count_rows(fixture.voter->store, META_TABLE_GROUP), 0);
    uint64_t index = store_applied_index(fixture.voter->store);
    run_ms(&fixture, 1000);
    cr_assert_eq(store_applied_index(fixture.voter->store), index, "and then it rests");
    meta_fixture_deinit(&fixture);
}
