/* The view: rows by id and name through changes, renames and snapshots; confirmations of what is
 * not there; time that never falls. */
#include "compute/view/cluster_view.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/env_sim/env_sim.h"
#include "compute/tests/fake_meta.h"

static struct env_sim_world *world;
static struct env *env;
static struct meta_client *meta;
static struct cluster_view *view;
static unsigned shard_calls, user_calls, ready_calls;

static void on_shard(const struct view_shard *shard, void *context)
{
    (void)shard;
    (void)context;
    shard_calls++;
}

static void on_user(struct user_id user, void *context)
{
    (void)user;
    (void)context;
    user_calls++;
}

static void on_ready(void *context)
{
    (void)context;
    ready_calls++;
}

static void run_ms(uint64_t ms)
{
    env_sim_run_until(world, env_sim_now_ns(world) + ms * 1000000u);
}

static void make(void)
{
    struct env_sim_options options;
    struct meta_client_options client = { .address_count = 0 };
    const struct cluster_view_handlers handlers = {
        .on_ready = on_ready, .on_shard = on_shard, .on_user = on_user
    };

    shard_calls = user_calls = ready_calls = 0;
    env_sim_options_default(&options, 1);
    world = env_sim_create(&options);
    env = env_sim_node_start(env_sim_node_add(world, "n1"));
    client.env = env;
    meta = meta_client_create(&client);
    view = cluster_view_create(env, meta, &handlers);
}

static void on_closed(void *context)
{
    *(bool *)context = true;
}

static void done(void)
{
    bool is_closed = false;

    meta_client_close(meta, on_closed, &is_closed);
    cr_assert(env_sim_run_while_not(world, &is_closed, 1000000000));
    run_ms(10);
    cluster_view_destroy(view);
    env_sim_destroy(world);
}

static void put_topic(uint64_t id, uint64_t instance, const char *name, bool is_deleted)
{
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .deleted = is_deleted,
        .topic = { .id = { id },
            .instance = { instance },
            .name = bytes_from_text(name),
            .type = 1,
            .permission = 3,
            .queue_count = 8,
            .shard_base = 3 } };

    fake_meta_put(&row);
    run_ms(5);
}

static const struct view_topic *topic(uint64_t instance, const char *name)
{
    return cluster_view_topic(view, (struct instance_id){ instance }, bytes_from_text(name));
}

Test(cluster_view, topics_by_name_and_id, .init = make, .fini = done)
{
    static char long_name[300];

    cr_assert(!cluster_view_is_ready(view));
    put_topic(1, 1, "a", false);
    cr_assert(cluster_view_is_ready(view));
    cr_assert_eq(ready_calls, 1);
    put_topic(2, 2, "a", false);
    cr_assert_eq(topic(1, "a")->id.value, 1);
    cr_assert_eq(topic(2, "a")->id.value, 2);
    cr_assert_null(topic(3, "a"));
    cr_assert_null(topic(1, "A"));
    cr_assert_null(topic(1, ""));
    memset(long_name, 'x', 299);
    cr_assert_null(topic(1, long_name));
    put_topic(1, 1, "renamed", false);
    cr_assert_null(topic(1, "a"));
    cr_assert_eq(topic(1, "renamed")->id.value, 1);
    put_topic(3, 1, "a", false); /* its old name, for another one */
    cr_assert_eq(topic(1, "a")->id.value, 3);
    put_topic(3, 1, "a", true);
    cr_assert_null(topic(1, "a"));
    cr_assert_null(cluster_view_topic_by_id(view, (struct topic_id){ 3 }));
    cr_assert_eq(cluster_view_topic_by_id(view, (struct topic_id){ 1 })->queue_count, 8);
    put_topic(3, 1, "a", true); /* again: nothing happens */
    cr_assert_eq(view_topic_shard(
                     topic(1, "renamed"), &(struct view_instance){ .initial_shard_count = 4 }, 0),
        3);
    cr_assert_eq(view_topic_shard(
                     topic(1, "renamed"), &(struct view_instance){ .initial_shard_count = 4 }, 1),
        0);
    cr_assert_eq(ready_calls, 1);
}

Test(cluster_view, other_tables, .init = make, .fini = done)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = 2,
            .receipt_keys = { { .id = 4 } } } };

    fake_meta_put(&row);
    row = (struct meta_row){ .table = META_TABLE_SHARD,
        .shard = { .id = { 9 }, .instance = { 1 }, .number = 1, .epoch = 5 } };
    fake_meta_put(&row);
    run_ms(5);
    row.shard.epoch = 6;
    fake_meta_put(&row);
    row = (struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { 3 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = BYTES_LITERAL("S"),
            .enabled = true } };
    fake_meta_put(&row);
    run_ms(5);
    cr_assert_eq(shard_calls, 2);
    cr_assert_eq(user_calls, 1);
    const struct instance_id one = { 1 };
    cr_assert_eq(cluster_view_shard_by_number(view, one, 1)->row.epoch, 6);
    cr_assert_null(cluster_view_shard_by_number(view, one, 0));
    cr_assert_eq(cluster_view_shard(view, (struct shard_id){ 9 })->row.number, 1);
    cr_assert_eq(cluster_view_instance_by_name(view, BYTES_LITERAL("default"))->id.value, 1);
    cr_assert_eq(cluster_view_instance(view, one)->receipt_keys[0].id, 4);
    cr_assert_str_eq(cluster_view_user(view, BYTES_LITERAL("AK"))->secret_key, "S");
    cr_assert_null(cluster_view_user(view, BYTES_LITERAL("ak")));
}

/* ---- confirmations --------------------------------------------------------------------------- */

static void put_in_zone(uint8_t node, enum meta_node_state state, const char *zone, uint8_t mark)
{
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .id = node, .role = META_ROLE_STORAGE, .state = (uint8_t)state } };

    row.node.zone = bytes_from_text(zone);
    row.node.mark = mark;
    memset(row.node.uuid.bytes, node, sizeof(row.node.uuid.bytes));
    fake_meta_put(&row);
    run_ms(10);
}

static void put_storage(uint8_t node, enum meta_node_state state)
{
    put_in_zone(node, state, "", META_MARK_NONE);
}

/* The first three nodes are the set. A letter is a zone, a blank none; in `states` a node is
 * active, full, lost or drained. */
Test(cluster_view, replicas_that_could_lie_in_a_further_zone, .init = make, .fini = done)
{
    static const struct {
        const char *zones, *states;
        uint32_t misplaced;
    } cases[] = { { "abcde", "aaaaa", 0 }, { "aabab", "aaaaa", 0 }, { "aabbc", "aaaaa", 2 },
        { "abbcd", "aaaaa", 4 }, { "aaabb", "aaaaa", 4 }, { "aaabc", "aaaaa", 6 },
        { "aabcc", "aaafl", 0 }, { "aabcb", "aaada", 0 }, { "aabcc", "faala", 2 },
        { "aabcc", "aalaa", 0 }, { "aabcc", "daaaa", 0 }, { "   ab", "aaaaa", 0 },
        { "aaa  ", "aaaaa", 6 } };
    struct uuid set[3];

    for (uint8_t i = 0; i < 3; i++)
        memset(set[i].bytes, (int)(51 + i), sizeof(set[i].bytes));
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        for (uint8_t k = 0; k < 5; k++) {
            const char zone[] = { cases[i].zones[k], 0 }, state = cases[i].states[k];
            enum meta_node_state there = state == 'f' ? META_NODE_DRAINING : META_NODE_ACTIVE;

            put_in_zone((uint8_t)(51 + k), state == 'l' ? META_NODE_LOST : there,
                zone[0] == ' ' ? "" : zone, state == 'd' ? META_MARK_DRAIN : META_MARK_NONE);
        }
        cr_expect_eq(cluster_view_misplaced(view, set, 3, 0), cases[i].misplaced, "%s %s",
            cases[i].zones, cases[i].states);
    }
    cr_expect_eq(cluster_view_misplaced(view, set, 3, 1), 5, "another shard keeps another one");
}

/* Other storage nodes take the places of those that are left: live ones only, and each once. */
Test(cluster_view, replica_sets, .init = make, .fini = done)
{
    struct uuid set[3], out[3];

    for (uint8_t i = 0; i < 3; i++) {
        put_storage((uint8_t)(51 + i), META_NODE_ACTIVE);
        memset(set[i].bytes, (int)(51 + i), sizeof(set[i].bytes));
    }
    cr_expect_not(cluster_view_replace(view, set, 3, 1, 0, out));
    put_storage(54, META_NODE_DRAINING);
    cr_expect_not(cluster_view_replace(view, set, 3, 1, 0, out));
    put_storage(54, META_NODE_ACTIVE);
    cr_expect_not(cluster_view_replace(view, set, 3, 0, 0, out));
    cr_assert(cluster_view_replace(view, set, 3, 6, 7, out)); /* two are left, one is there */
    cr_expect(uuid_equal(out[0], set[0]));
    cr_expect_not(uuid_equal(out[1], set[1]));
    cr_expect(uuid_equal(out[2], set[2]));
    put_storage(55, META_NODE_ACTIVE);
    for (uint64_t spread = 0; spread < 4; spread++) {
        cr_assert(cluster_view_replace(view, set, 3, 6, spread, out));
        cr_expect(uuid_equal(out[0], set[0]));
        cr_expect_not(uuid_equal(out[1], out[2]));
        for (unsigned i = 1; i < 3; i++)
            cr_expect(!uuid_equal(out[i], set[1]) && !uuid_equal(out[i], set[2]));
    }
}

static unsigned confirmed;
static enum status confirm_status;

static void on_confirmed(struct cluster_view_confirm *op)
{
    confirmed++;
    confirm_status = op->status;
}

Test(cluster_view, confirmations, .init = make, .fini = done)
{
    struct cluster_view_confirm ops[3] = { { .done = on_confirmed }, { .done = on_confirmed },
        { .done = on_confirmed } };

    confirmed = 0;
    run_ms(5);
    cluster_view_confirm_submit(view, &ops[0]);
    cluster_view_confirm_submit(view, &ops[1]);
    cr_assert_eq(confirmed, 0, "inside submit");
    run_ms(20);
    cr_assert_eq(confirmed, 2);
    cr_assert_eq(confirm_status, STATUS_OK);
    cr_assert_eq(fake_meta.barrier_count, 1, "coalesced");
    cluster_view_confirm_submit(view, &ops[2]); /* within 100 ms: the barrier still counts */
    cr_assert_eq(confirmed, 2, "inside submit");
    run_ms(1);
    cr_assert_eq(confirmed, 3);
    cr_assert_eq(fake_meta.barrier_count, 1);
    run_ms(150);
    fake_meta.is_silent = true;
    cluster_view_confirm_submit(view, &ops[0]);
    run_ms(1500);
    cr_assert_eq(confirmed, 3);
    run_ms(1000);
    cr_assert_eq(confirmed, 4);
    cr_assert_eq(confirm_status, STATUS_UNAVAILABLE);
}

/* A watch that lags is waited for, but not for ever; each for its own two seconds. */
Test(cluster_view, lagging_watch, .init = make, .fini = done)
{
    struct cluster_view_confirm ops[3] = { { .done = on_confirmed }, { .done = on_confirmed },
        { .done = on_confirmed } };

    confirmed = 0;
    run_ms(5);
    fake_meta.is_watch_held = true;
    put_topic(1, 1, "a", false);
    cluster_view_confirm_submit(view, &ops[0]);
    run_ms(1500);
    cluster_view_confirm_reach(view, &ops[1], fake_meta_index());
    cr_assert_eq(confirmed, 0);
    run_ms(700);
    cr_assert_eq(confirmed, 1);
    cr_assert_eq(confirm_status, STATUS_TIMEOUT);
    fake_meta.is_watch_held = false;
    fake_meta_tell();
    run_ms(5);
    cr_assert_eq(confirmed, 2);
    cr_assert_eq(confirm_status, STATUS_OK);
    cluster_view_confirm_reach(view, &ops[2], fake_meta_index()); /* it is there already */
    cr_assert_eq(confirmed, 2, "inside submit");
    run_ms(1);
    cr_assert_eq(confirmed, 3);
}

Test(cluster_view, time_never_falls, .init = make, .fini = done)
{
    run_ms(5);
    uint64_t first = cluster_view_time_ms(view);
    cluster_view_time_set(view, first + 5000);
    cr_assert_eq(cluster_view_time_ms(view), first + 5000);
    cluster_view_time_set(view, first);
    cr_assert_eq(cluster_view_time_ms(view), first + 5000);
    run_ms(100);
    cr_assert_eq(cluster_view_time_ms(view), first + 5100);
}

static void put_numbered(uint64_t id, const char *name, uint32_t number, bool is_deleted)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .deleted = is_deleted,
        .topic = {
            .id = { id }, .instance = { 1 }, .name = bytes_from_text(name), .number = number } });
    run_ms(5);
}

static void count_topic(UNUSED const struct view_topic *found, void *context)
{
    ++*(unsigned *)context;
}

Test(cluster_view, topics_by_number, .init = make, .fini = done)
{
    const struct instance_id one = { 1 };
    unsigned count = 0;

    put_numbered(1, "a", 0, false);
    cr_assert_null(cluster_view_topic_by_number(view, one, 0));
    put_numbered(1, "a", 7, false);
    cr_assert_eq(cluster_view_topic_by_number(view, one, 7), topic(1, "a"));
    cr_assert_null(cluster_view_topic_by_number(view, (struct instance_id){ 2 }, 7));
    cr_assert_null(cluster_view_group_by_number(view, one, 7));
    cr_assert_eq(cluster_view_shard_count(view), 0);
    /* A snapshot brings the number's next holder before it drops the previous one. */
    put_numbered(2, "b", 7, false);
    put_topic(3, 2, "c", false);
    cluster_view_each_topic(view, one, count_topic, &count);
    cr_assert_eq(count, 2);
    put_numbered(1, "a", 7, true);
    cr_assert_eq(cluster_view_topic_by_number(view, one, 7), topic(1, "b"));
    put_numbered(2, "b", 7, true);
    cr_assert_null(cluster_view_topic_by_number(view, one, 7));
}

Test(cluster_view, a_group_has_a_retry_topic, .init = make, .fini = done)
{
    const struct instance_id one = { 1 };

    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = one, .name = BYTES_LITERAL("shop"), .shard_count = 3 } });
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_GROUP,
        .group = { .id = { 5 }, .instance = one, .name = BYTES_LITERAL("ns%g"), .number = 9 } });
    run_ms(5);
    cr_expect_str_eq(cluster_view_instance(view, one)->broker_name, "shop");
    const struct view_topic *retries = topic(1, "%RETRY%ns%g"), *dead = topic(1, "%DLQ%ns%g");
    const struct view_group *group = cluster_view_group_by_number(view, one, 9);
    cr_assert(retries != NULL && dead != NULL && group != NULL);
    cr_expect_eq(cluster_view_topic_by_id(view, topic_retry(group->id)), retries);
    cr_expect_str_eq(retries->name, "%RETRY%ns%g");
    cr_expect_eq(retries->id.value, topic_retry(group->id).value);
    cr_expect_eq(retries->permission, META_PERM_READ);
    cr_expect_eq(retries->queue_count, 3);
    cr_expect_eq(retries->number, 9);
    cr_expect_eq(dead->id.value, topic_dead(group->id).value);
    cr_expect_eq(dead->number, 9);
    cr_expect_null(topic(1, "%RETRY%"));
    cr_expect_null(topic(1, "%RETRY%other"));
}

static void copy_user(const struct view_user *user, void *context)
{
    *(struct view_user *)context = *user;
}

Test(cluster_view, a_user_keeps_copies_of_its_networks_and_rules, .init = make, .fini = done)
{
    struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .access_key = BYTES_LITERAL("AK"),
            .networks = BYTES_LITERAL("networks"),
            .rules = BYTES_LITERAL("rules"),
            .is_restricted = true } };
    struct view_user user = { .is_restricted = false };

    fake_meta_put(&row);
    run_ms(5);
    cluster_view_each_user(view, copy_user, &user);
    cr_expect(user.is_restricted);
    cr_expect(bytes_equal_text(user.networks, "networks"));
    cr_expect(bytes_equal_text(user.rules, "rules"));
    row.user.networks = BYTES_NONE;
    fake_meta_put(&row);
    run_ms(5);
    cluster_view_each_user(view, copy_user, &user);
    cr_expect_eq(user.networks.size_bytes, 0);
    cr_expect(bytes_equal_text(user.rules, "rules"));
}

static void put_shard(uint64_t id, uint8_t desired, uint8_t owner, bool is_deleted)
{
    const struct meta_row row = { .table = META_TABLE_SHARD,
        .deleted = is_deleted,
        .shard = { .id = { id },
            .instance = { 1 },
            .number = (uint32_t)id,
            .desired = { { desired } },
            .owner = { .node = { { owner } } } } };

    fake_meta_put(&row);
    run_ms(5);
}

static void note_shard(const struct view_shard *shard, void *context)
{
    *(uint64_t *)context = *(uint64_t *)context * 10 + shard->row.id.value;
}

static void note_topic(const struct view_topic *visited, void *context)
{
    *(uint64_t *)context = *(uint64_t *)context * 10 + visited->id.value;
}

/* Returns the ids of the visited shards, as the digits of one number. */
static uint64_t desired_at(uint8_t node)
{
    uint64_t digits = 0;

    cluster_view_shards_desired_at(view, (struct uuid){ { node } }, note_shard, &digits);
    return digits;
}

/* A walk visits only the rows of its node or instance, also after they have moved or gone. */
Test(cluster_view, lists_follow_their_rows, .init = make, .fini = done)
{
    const struct uuid first = { { 1 } }, second = { { 2 } };
    uint64_t of_instance = 0, of_type = 0;

    put_shard(1, 1, 1, false);
    put_shard(2, 1, 0, false);
    put_shard(3, 2, 1, false);
    cr_expect_eq(desired_at(1), 12);
    cr_expect_eq(desired_at(2), 3);
    cr_expect_not(cluster_view_owns_shards(view, second));
    cr_assert(
        cluster_view_adopt(view, (struct shard_id){ 1 }, 5, (struct owner_id){ .node = second }));
    cr_expect_eq(desired_at(1), 2);
    cr_expect_eq(desired_at(2), 31);
    cr_expect(cluster_view_owns_shards(view, first));
    cr_expect(cluster_view_owns_shards(view, second));
    put_shard(3, 2, 1, true);
    cr_expect_eq(desired_at(2), 1);
    cr_expect_not(cluster_view_owns_shards(view, first));

    for (uint64_t id = 1; id <= 4; id++)
        put_topic(id, 1 + id % 2, id <= 2 ? "a" : "b", false);
    put_topic(1, 2, "a", true);
    cluster_view_each_topic(view, (struct instance_id){ 1 }, note_topic, &of_instance);
    cluster_view_each_topic_of_type(view, META_TOPIC_NORMAL, note_topic, &of_type);
    cr_expect_eq(of_instance, 24);
    cr_expect_eq(of_type, 234);
}
