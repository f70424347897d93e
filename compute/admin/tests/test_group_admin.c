/* Goal: a gateway learns a group's lag and members from all nodes, and its reset is in the audit
 * with the user. Method: two compute nodes over shards of the tests' own. */
#include "compute/admin/group_admin.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static unsigned done_count;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_format(ASK_FORMAT);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, 12, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
}

static enum status on_ask(struct shard_id shard, struct shard_ask *op)
{
    static struct group_queue queues[CR_SHARDS];
    struct group_reset reset;

    cr_assert_eq(op->shard_number, shard.value - 11);
    if (op->verb == ASK_GROUP_RESET) {
        cr_assert_eq(group_reset_decode(op->request, &reset), STATUS_OK);
        cr_expect(reset.group.value == 201 && reset.time_ms == 5 && reset.shard_count == CR_SHARDS);
        return STATUS_OK;
    }
    queues[op->shard_number] =
        (struct group_queue){ .topic = { 101 }, .queue = 3 - op->shard_number, .has_position = 1 };
    op->answer = bytes_make(&queues[op->shard_number], sizeof(queues[0]));
    return STATUS_OK;
}

static void on_lag(struct group_admin_lag *op)
{
    cr_assert(op->status == STATUS_OK && op->lag.count == CR_SHARDS);
    for (uint32_t i = 0; i < CR_SHARDS; i++)
        cr_expect_eq(op->lag.queues[i].queue, i);
    done_count++;
}

static void on_reset(struct group_admin_reset *op)
{
    cr_expect_eq(op->status, STATUS_OK);
    cr_expect_str_eq(op->detail, "topic=orders to=1970-01-01T00:00:00.005Z");
    done_count++;
}

Test(group_admin, lag_and_reset_reach_all_shards, .init = open_fixture)
{
    uint64_t until_ns = env_now_ns(r.node->env) + 1000000000u;
    struct group_admin_lag lag = {
        .instance = { 1 }, .group = { 201 }, .until_ns = until_ns, .done = on_lag
    };
    struct group_admin_reset reset = { .group = cluster_view_group_by_id(r.node->view, lag.group),
        .topic = cluster_view_topic_by_id(r.node->view, (struct topic_id){ 101 }),
        .user = "AK",
        .to = GROUP_TO_TIME,
        .time_ms = 5,
        .until_ns = until_ns,
        .done = on_reset };

    fake_reads.on_ask = on_ask;
    group_admin_lag_submit(&r.node->group_admin, &lag);
    group_admin_reset_submit(&r.node->group_admin, &reset);
    compute_fixture_run_ms(&r, 500);
    cr_expect(done_count == 2 && fake_reads.ask_count == 2 * CR_SHARDS);
    cr_expect(fake_meta.note_count == 1 && fake_meta.note.user.size_bytes == strlen("AK"));
    compute_fixture_close(&r);
}

static void on_members(struct group_admin_members *op)
{
    const struct group_member *members = op->members.members;

    cr_assert(op->members.count == 2 && op->silent_count == 0);
    cr_expect(
        bytes_equal_text(members[0].client_id, "client-1") && members[0].address.size_bytes > 0);
    cr_expect(bytes_equal_text(members[0].language, "GOLANG") &&
              bytes_equal_text(members[0].version, "5.1.4"));
    cr_expect(bytes_equal_text(members[1].client_id, "far") && !members[1].is_connected);
    done_count++;
}

Test(group_admin, members_are_those_of_all_nodes, .init = open_fixture)
{
    struct group_admin_members op = { .instance = { 1 }, .group = { 201 }, .done = on_members };
    struct session_table *there = r.second.node->sessions;
    struct asked asked;

    (void)send_one(&r, "one", "x");
    ask_start(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base,
        &(struct caller){ .language = "GOLANG", .version = "5.1.4" }, 5000);
    ask_wait(&asked);
    session_touch(there, op.instance, BYTES_LITERAL("far"))->group = op.group;
    session_touch(there, op.instance, BYTES_LITERAL("of another group"))->group.value = 202;
    session_touch(there, (struct instance_id){ 2 }, BYTES_LITERAL("of another instance"))->group =
        op.group;
    group_admin_members_submit(&r.node->group_admin, &op);
    compute_fixture_run_ms(&r, 500);
    cr_expect_eq(done_count, 1);
    compute_fixture_close(&r);
}
