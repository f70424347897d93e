/* Watch through the client: a snapshot and then changes give the state, whatever happens in
 * between: many rows, restarts of the node, a ring too small for who was away, secrets only for who
 * may. */
#include <stdlib.h>

#include "base/text.h"
#include "meta/raft/raft_node_private.h"
#include "meta/tests/meta_fixture.h"
#include "meta/node/metadata_node_private.h"
#include "net/rpc/meta_client_scope.h"

#define TOPICS_MAX 4096

struct follower {
    struct meta_fixture *fixture;
    bool topics[TOPICS_MAX]; /* by number in the name */
    uint32_t topic_count;
    uint32_t row_count;
    uint32_t snapshot_count;
    uint32_t secret_count; /* users with a secret */
    uint32_t key_count;    /* instances with a receipt key */
    uint64_t index;
    uint64_t wanted;
    bool is_there;
};

static void on_begin(void *context)
{
    struct follower *follower = (struct follower *)context;

    memset(follower->topics, 0, sizeof(follower->topics));
    follower->topic_count = 0;
    follower->snapshot_count++;
}

static void on_row(const struct meta_row *row, void *context)
{
    struct follower *follower = (struct follower *)context;
    uint64_t number;

    follower->row_count++;
    follower->secret_count += row->table == META_TABLE_USER && row->user.secret_key.size_bytes > 0;
    follower->key_count += row->table == META_TABLE_INSTANCE &&
                           row->instance.receipt_keys[0].id > 0 &&
                           row->instance.receipt_keys[0].key[0] > 0;
    if (row->table != META_TABLE_TOPIC)
        return;
    struct bytes name = row->topic.name;
    cr_assert_gt(name.size_bytes, 1);
    cr_assert_eq(
        text_parse_u64(bytes_make(name.base + 1, name.size_bytes - 1), &number), STATUS_OK);
    cr_assert_lt(number, TOPICS_MAX);
    if (follower->topics[number] == row->deleted)
        follower->topic_count += row->deleted ? UINT32_MAX : 1;
    follower->topics[number] = !row->deleted;
}

static void on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct follower *follower = (struct follower *)context;

    (void)is_snapshot;
    cr_assert_gt(time_ms, 0);
    cr_assert_geq(index, follower->index);
    follower->index = index;
    follower->is_there = index >= follower->wanted;
}

static struct meta_client_watch_handlers handlers(struct follower *follower)
{
    return (struct meta_client_watch_handlers){ on_begin, on_row, on_index, follower };
}

static void catch_up(struct follower *follower)
{
    struct metadata_node_status status;

    metadata_node_status(follower->fixture->voter, &status);
    follower->wanted = status.raft.applied_index;
    follower->is_there = follower->index >= follower->wanted;
    cr_assert(meta_fixture_wait(follower->fixture, &follower->is_there));
}

static void change(struct meta_fixture *fixture, enum meta_command_type type, unsigned number)
{
    struct meta_fixture_answer answer;
    char name[16];

    (void)text_format(name, sizeof(name), "t%u", number);
    struct meta_command command = meta_fixture_topic(1, name, 1);
    command.type = type;
    meta_fixture_command(fixture, &command, &answer);
    cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
}

static void begin(struct meta_fixture *fixture, uint64_t seed)
{
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 4);
    struct meta_command user = meta_fixture_user(1, "AK");

    meta_fixture_init(fixture, seed);
    fixture->config.create_wait_ms = 0;
    cr_assert(meta_fixture_start(fixture), "%s", fixture->reason);
    meta_fixture_command(fixture, &instance, &answer);
    cr_assert_eq(answer.status, STATUS_OK);
    meta_fixture_command(fixture, &user, &answer);
    cr_assert_eq(answer.status, STATUS_OK);
}

/* Goal: one snapshot, then changes; after a restart of the node one snapshot again, then changes.
 */
Test(watch, a_snapshot_then_changes)
{
    struct meta_fixture fixture;
    static struct follower follower;
    struct meta_client_watch_handlers hears = handlers(&follower);

    begin(&fixture, 1);
    follower.fixture = &fixture;
    for (unsigned i = 0; i < 20; i++)
        change(&fixture, META_TOPIC_CREATE, i);
    meta_client_watch(fixture.meta, &hears, true);
    catch_up(&follower);
    cr_assert_eq(follower.snapshot_count, 1);
    cr_assert_eq(follower.topic_count, 20);
    cr_assert_eq(follower.secret_count, 1);
    cr_assert_eq(follower.key_count, 1);
    change(&fixture, META_TOPIC_DELETE, 3);
    change(&fixture, META_TOPIC_CREATE, 50);
    catch_up(&follower);
    cr_assert_eq(follower.topic_count, 20);
    cr_assert(!follower.topics[3]);
    cr_assert(follower.topics[50]);
    cr_assert_eq(follower.snapshot_count, 1);
    cr_assert_eq(meta_client_watch_index(fixture.meta), follower.index);

    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    change(&fixture, META_TOPIC_CREATE, 51);
    catch_up(&follower);
    cr_assert(follower.topics[51]);
    cr_assert_eq(follower.topic_count, 21);
    cr_assert_eq(follower.snapshot_count, 2);
    meta_fixture_deinit(&fixture);
}

/* Goal: rows that change while a large snapshot is being read are right at its end. */
Test(watch, changes_during_a_large_snapshot)
{
    struct meta_fixture fixture;
    static struct follower follower;
    struct meta_client_watch_handlers hears = handlers(&follower);

    begin(&fixture, 2);
    follower.fixture = &fixture;
    for (unsigned i = 0; i < 1500; i++)
        change(&fixture, META_TOPIC_CREATE, i);
    meta_client_watch(fixture.meta, &hears, false);
    for (unsigned i = 0; i < 100; i++) {
        change(&fixture, META_TOPIC_DELETE, i * 7);
        change(&fixture, META_TOPIC_CREATE, 2000 + i);
    }
    catch_up(&follower);
    cr_assert_eq(follower.snapshot_count, 1);
    cr_assert_eq(follower.topic_count, 1500);
    for (unsigned i = 0; i < 100; i++) {
        cr_assert(!follower.topics[i * 7]);
        cr_assert(follower.topics[2000 + i]);
    }
    cr_assert_eq(follower.secret_count, 0);
    cr_assert_eq(follower.key_count, 0);
    meta_fixture_deinit(&fixture);
}

static void on_own(struct propose_command *op)
{
    cr_assert_eq(op->status, STATUS_OK);
    ++*(unsigned *)op->context;
}

/* Goal: who was away for longer than the ring goes back gets a snapshot again. Method: a tiny ring;
 * the link is cut while the node changes topics by itself. */
Test(watch, a_ring_that_has_lost_the_rest_means_a_snapshot)
{
    struct meta_fixture fixture;
    static struct follower follower;
    static struct propose_command ops[30];
    static char names[30][8];
    struct meta_client_watch_handlers hears = handlers(&follower);
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 1);
    unsigned done = 0;

    meta_fixture_init(&fixture, 3);
    fixture.config.watch_ring_bytes = 1024;
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_command(&fixture, &instance, &answer);
    follower.fixture = &fixture;
    meta_client_watch(fixture.meta, &hears, false);
    catch_up(&follower);
    cr_assert_eq(follower.snapshot_count, 1);
    env_sim_cut(fixture.node, fixture.client, true);
    for (unsigned i = 0; i < ARRAY_COUNT(ops); i++) {
        (void)text_format(names[i], sizeof(names[i]), "t%u", i);
        ops[i].command = meta_fixture_topic(1, names[i], 1);
        ops[i].done = on_own;
        ops[i].context = &done;
        propose_submit(&fixture.voter->propose, NULL, &ops[i]);
    }
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 5000000000u);
    cr_assert_eq(done, ARRAY_COUNT(ops));
    env_sim_cut(fixture.node, fixture.client, false);
    catch_up(&follower);
    cr_assert_eq(follower.topic_count, 30);
    cr_assert_eq(follower.snapshot_count, 2);
    meta_fixture_deinit(&fixture);
}

#define BULK_MAX 1500

struct bulk {
    struct meta_fixture *fixture;
    struct propose_command ops[BULK_MAX];
    char names[BULK_MAX][256];
    unsigned from, done;
};

/* The node's own commands, some at a time. */
static void bulk_run(
    struct bulk *bulk, struct meta_command (*make)(char *name, unsigned i), unsigned count)
{
    bulk->done = 0;
    for (unsigned i = 0; i < count; i++) {
        bulk->ops[i] = (struct propose_command){ .done = on_own, .context = &bulk->done };
        bulk->ops[i].command = make(bulk->names[i], bulk->from + i);
        propose_submit(&bulk->fixture->voter->propose, NULL, &bulk->ops[i]);
    }
    while (bulk->done < count)
        cr_assert(env_sim_step(bulk->fixture->world));
    bulk->from += count;
}

static struct meta_command make_topic(char *name, unsigned i)
{
    (void)text_format(name, 256, "t%u", i);
    return meta_fixture_topic(1, name, 1);
}

static struct meta_command make_group(char *name, unsigned i)
{
    (void)text_format(name, 256, "%0118u", i);
    return meta_fixture_group(1, name);
}

/* Goal: changes that outrun a snapshot begin it again within the stream. Method: a tiny ring, more
 * rows than go in one turn, changes meanwhile. */
Test(watch, a_snapshot_that_is_outrun_begins_again)
{
    struct meta_fixture fixture;
    static struct follower follower;
    static struct bulk bulk;
    struct meta_client_watch_handlers hears = handlers(&follower);
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 1);

    meta_fixture_init(&fixture, 6);
    fixture.config.watch_ring_bytes = 1024;
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_command(&fixture, &instance, &answer);
    follower.fixture = bulk.fixture = &fixture;
    for (unsigned i = 0; i < 10; i++)
        bulk_run(&bulk, make_group, BULK_MAX);
    meta_client_watch(fixture.meta, &hears, false);
    while (follower.snapshot_count == 0)
        cr_assert(env_sim_step(fixture.world));
    bulk.from = 0;
    bulk_run(&bulk, make_topic, 40);
    catch_up(&follower);
    cr_assert_eq(follower.topic_count, 40);
    cr_assert_eq(follower.snapshot_count, 2);
    cr_assert_eq(watch_snapshot_count(fixture.voter->watch), 2, "a beginning was refused");
    meta_fixture_deinit(&fixture);
}

/* Goal: who followed a history that is gone gets all of the one that is. Method: the directory is
 * restored from a backup while the link is cut; the new history passes the index of the old one. */
Test(watch, another_history_is_not_gone_on_from)
{
    static const char *const names[] = { "raft.db", "raft.db-wal", "head", "state.db",
        "state.db-wal", "node.id" };
    struct meta_fixture fixture;
    static struct follower follower;
    struct meta_client_watch_handlers hears = handlers(&follower);
    static struct bulk bulk;
    uint8_t *files[ARRAY_COUNT(names)];
    size_t sizes[ARRAY_COUNT(names)];
    struct mem mem;

    mem_init(&mem, 0);
    begin(&fixture, 7);
    meta_fixture_close(&fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        char path[64];

        sizes[i] = 0;
        files[i] = NULL;
        (void)text_format(path, sizeof(path), META_FIXTURE_DIR "/%s", names[i]);
        enum status status = env_sim_disk_read(fixture.node, path, &mem, &files[i], &sizes[i]);
        cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
    }
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    follower.fixture = bulk.fixture = &fixture;
    bulk_run(&bulk, make_topic, 20); /* t0 to t19, and then never */
    meta_client_watch(fixture.meta, &hears, false);
    catch_up(&follower);
    cr_assert_eq(follower.topic_count, 20);
    env_sim_cut(fixture.node, fixture.client, true);
    meta_fixture_close(&fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        meta_fixture_file_put(
            &fixture, names[i], sizes[i] == 0 ? (const void *)"" : files[i], sizes[i]);
        mem_free(&mem, files[i]);
    }
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    bulk_run(&bulk, make_topic, 40); /* t20 to t59 */
    env_sim_cut(fixture.node, fixture.client, false);
    catch_up(&follower);
    cr_assert_eq(follower.topic_count, 40);
    cr_assert(!follower.topics[0]);
    cr_assert(follower.topics[20]);
    meta_fixture_deinit(&fixture);
    mem_deinit(&mem);
}

/* Goal: a voter that hears of no leader keeps nobody who could hear more elsewhere, also if he came
 * when it had been so for long. Method: its raft is one that never began; each loss of the stream
 * counts. */
Test(watch, who_comes_to_a_voter_that_hears_of_no_leader)
{
    struct meta_fixture fixture;
    struct follower follower = { .fixture = &fixture };
    struct meta_client_watch_handlers to = handlers(&follower);
    struct raft_node *alone = (struct raft_node *)calloc(1, sizeof(*alone));
    bool was_there = false, is_sent_away = false;

    begin(&fixture, 67);
    struct raft_node *raft = fixture.voter->raft;
    fixture.voter->raft = alone;
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 5000000000u);
    meta_client_watch(fixture.meta, &to, true);
    for (unsigned i = 0; i < 1000 && !is_sent_away; i++) {
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 10000000u);
        is_sent_away = was_there && watch_count(fixture.voter->watch) == 0;
        was_there = watch_count(fixture.voter->watch) > 0;
    }
    cr_expect(is_sent_away);
    fixture.voter->raft = raft;
    free(alone);
    meta_fixture_deinit(&fixture);
}

struct segment_follower {
    uint32_t segment_count, item_count;
    uint64_t index;
};

static void segments_on_begin(UNUSED void *context)
{
}

static void segments_on_row(const struct meta_row *row, void *context)
{
    ((struct segment_follower *)context)->segment_count += row->table == META_TABLE_SEGMENT;
}

static void segments_on_index(
    uint64_t index, UNUSED uint64_t time_ms, UNUSED bool is_snapshot, void *context)
{
    struct segment_follower *follower = (struct segment_follower *)context;

    follower->item_count += index > follower->index;
    follower->index = index;
}

/* Applies 100 changes, each of one segment. Every tenth of these has had its replicas changed. */
static void put_segments(struct metadata_node *node, uint64_t shard)
{
    for (uint32_t seq = 1; seq <= 100; seq++) {
        uint64_t index = store_applied_index(node->store) + 1;
        const struct meta_row row = { .table = META_TABLE_SEGMENT,
            .segment = { .id = { .shard = { shard }, .epoch = 1, .seq = seq },
                .state = META_SEGMENT_SEALED,
                .replica_count = 1,
                .replicas = { meta_fixture_uuid(1) },
                .set_index = seq % 10 == 1 ? index : 0 } };

        store_changes_reset(node->store);
        cr_assert_eq(store_begin(node->store), STATUS_OK);
        cr_assert_eq(store_put(node->store, &row), STATUS_OK);
        watch_publish(node->watch, index, store_changes(node->store));
        cr_assert_eq(store_commit(node->store, index, 1), STATUS_OK);
    }
}

/* Goal: a compute node gets only the segments whose replicas have changed, in the snapshot and
 * later, and still learns the newest index. The changes of one turn travel in one item. */
Test(watch, a_compute_node_gets_only_moved_segments)
{
    for (uint32_t is_compute = 0; is_compute <= 1; is_compute++) {
        struct meta_fixture fixture;
        struct segment_follower follower = { 0 };
        const struct meta_client_watch_handlers hears = { segments_on_begin, segments_on_row,
            segments_on_index, &follower };

        begin(&fixture, 7);
        put_segments(fixture.voter, 1);
        meta_client_watch(fixture.meta, &hears, is_compute != 0);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 20000000);
        cr_assert_eq(follower.segment_count, is_compute ? 10 : 100);
        put_segments(fixture.voter, 2);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 20000000);
        cr_assert_eq(follower.segment_count, is_compute ? 20 : 200);
        cr_assert_eq(follower.index, store_applied_index(fixture.voter->store));
        cr_assert_eq(follower.item_count, 2);
        meta_fixture_crash(&fixture);
        meta_fixture_deinit(&fixture);
    }
}

/* Returns how many topics a snapshot has. The instance "default" has 3, and "other" has 5. */
static uint32_t topics_in_scope(enum meta_scope_kind kind, const char *name)
{
    static struct meta_fixture fixture;
    static struct meta_fixture_answer answer;
    static struct follower follower;
    struct meta_client_watch_handlers hears = handlers(&follower);
    struct meta_command other = meta_fixture_instance("other", 1);

    begin(&fixture, 1);
    follower = (struct follower){ .fixture = &fixture };
    meta_fixture_command(&fixture, &other, &answer);
    for (unsigned i = 0; i < 8; i++) {
        const char topic[] = { 't', (char)('0' + i), 0 };
        struct meta_command command = meta_fixture_topic(i % 3 == 0 ? 1 : 2, topic, 1);

        meta_fixture_command(&fixture, &command, &answer);
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
    }
    meta_client_scope(fixture.meta, (struct meta_scope){ kind, bytes_from_text(name) });
    meta_client_watch(fixture.meta, &hears, false);
    catch_up(&follower);
    uint32_t count = follower.topic_count;
    change(&fixture, META_TOPIC_CREATE, 50);
    catch_up(&follower);
    cr_assert(follower.topics[50]);
    meta_fixture_deinit(&fixture);
    return count;
}

/* Goal: a scope limits the snapshot, and a name that the voter does not know limits nothing. */
Test(watch, a_snapshot_of_one_instance)
{
    cr_expect_eq(topics_in_scope(META_SCOPE_USER, "AK"), 3);
    cr_expect_eq(topics_in_scope(META_SCOPE_INSTANCE, "other"), 5);
    cr_expect_eq(topics_in_scope(META_SCOPE_INSTANCE, "AK"), 8);
}
