/* Goal: the console reports an outage, invents none, and tells a user only about their instance.
 * It judges a cluster as `tidectl cluster health` does.
 * Method: rows put into a real store, and nodes' reports made by hand. */
#include "meta/console/console_judge.h"

#include "base/text.h"
#include "meta/tests/meta_fixture.h"

enum { META_1, META_2, META_3, STORAGE_1, STORAGE_2, STORAGE_3, COMPUTE_1, COMPUTE_2, NODE_COUNT };
enum { SHOP = 1, TRIAL = 2 }; /* with three replicas, and with one */

static struct meta_fixture fixture;
static struct store *store;
static struct meta_row nodes[NODE_COUNT], instances[2], shards[2], segment;
static struct health_node reports[NODE_COUNT];
static bool has_leader;

static void make_well(void)
{
    static const char *const names[NODE_COUNT] = { "meta-1", "meta-2", "meta-3", "storage-1",
        "storage-2", "storage-3", "compute-1", "compute-2" };

    for (uint32_t i = 0; i < NODE_COUNT; i++) {
        nodes[i] = (struct meta_row){ .table = META_TABLE_NODE,
            .node = { .id = i + 1,
                .uuid = meta_fixture_uuid((uint8_t)(i + 1)),
                .role = (uint8_t)(META_ROLE_META + i / 3),
                .state = META_NODE_ACTIVE,
                .name = bytes_from_text(names[i]) } };
        reports[i] = (struct health_node){
            .row.uuid = nodes[i].node.uuid, .has_answered = true, .voter_count = i < 3 ? 3 : 0
        };
    }
    for (uint32_t i = 0; i < 2; i++) {
        instances[i] = (struct meta_row){ .table = META_TABLE_INSTANCE,
            .instance = { .id = { i + 1 },
                .name = bytes_from_text(i == 0 ? "shop" : "trial"),
                .shard_count = 1,
                .replicas = i == 0 ? 3 : 1,
                .ack_quorum = i == 0 ? 2 : 1 } };
        shards[i] = (struct meta_row){ .table = META_TABLE_SHARD,
            .shard = { .id = { i + 1 },
                .instance = { i + 1 },
                .epoch = 1,
                .next_seq = 2,
                .desired = nodes[COMPUTE_1].node.uuid } };
    }
    segment = (struct meta_row){ .table = META_TABLE_SEGMENT,
        .segment = { .id = { { TRIAL }, 1, 1 },
            .state = META_SEGMENT_OPEN,
            .replica_count = 1,
            .replicas = { nodes[STORAGE_3].node.uuid } } };
    has_leader = true;
}

static void setup(void)
{
    meta_fixture_init(&fixture, 1);
    const struct store_options options = {
        .mem = fixture.client_env->mem, .vfs = env_sql_vfs(fixture.client_env), .path = "/state.db"
    };
    cr_assert_eq(store_open(&options, &store), STATUS_OK);
    make_well();
}

static void teardown(void)
{
    store_close(store);
    meta_fixture_deinit(&fixture);
}

TestSuite(console_judge, .init = setup, .fini = teardown);

static void rows_put(void)
{
    const struct meta_row cluster = { .table = META_TABLE_CLUSTER,
        .cluster = { .format = FORMAT_LAST } };

    cr_assert_eq(store_begin(store), STATUS_OK);
    cr_assert_eq(store_put(store, &cluster), STATUS_OK);
    cr_assert_eq(store_put(store, &segment), STATUS_OK);
    for (size_t i = 0; i < NODE_COUNT; i++)
        cr_assert_eq(store_put(store, &nodes[i]), STATUS_OK);
    for (size_t i = 0; i < 2; i++) {
        cr_assert_eq(store_put(store, &instances[i]), STATUS_OK);
        cr_assert_eq(store_put(store, &shards[i]), STATUS_OK);
    }
    cr_assert_eq(store_commit(store, store_applied_index(store) + 1, 1), STATUS_OK);
}

static struct json_value *console_findings(uint64_t user)
{
    struct arena arena;
    const struct console_facts facts = { store, &arena, has_leader, reports, NODE_COUNT, 1000 };
    struct json_value *health = NULL;

    rows_put();
    arena_init(&arena, fixture.client_env->mem, MIB(2));
    cr_assert_eq(console_judge(&facts, (struct instance_id){ user }, &health), STATUS_OK);
    arena_deinit(&arena);
    return health;
}

/* `wanted` is "STATUS ID:SUBJECT ...". */
static void expect(uint64_t user, const char *wanted)
{
    struct json_value *health = console_findings(user);
    char found[1024];

    (void)text_format(found, sizeof(found), "%s", json_get_text(health, "status", ""));
    for (size_t i = 0; i < json_count(json_get(health, "findings")); i++) {
        const struct json_value *finding = json_at(json_get(health, "findings"), i);
        size_t used = strlen(found);

        (void)text_format(found + used, sizeof(found) - used, " %s:%s",
            json_get_text(finding, "id", ""), json_get_text(finding, "subject", ""));
    }
    cr_expect_str_eq(found, wanted, "found \"%s\", not \"%s\"", found, wanted);
    json_release(health);
}

/* `wanted` is "KIND:NAME " for each thing that the operator's finding with this index is about. */
static void expect_about(size_t index, const char *wanted)
{
    struct json_value *health = console_findings(0);
    const struct json_value *about =
        json_get(json_at(json_get(health, "findings"), index), "about");
    char found[256] = "";

    for (size_t i = 0; i < json_count(about); i++)
        (void)text_format(found + strlen(found), sizeof(found) - strlen(found), "%s:%s ",
            json_get_text(json_at(about, i), "kind", ""),
            json_get_text(json_at(about, i), "name", ""));
    cr_expect_str_eq(found, wanted, "found \"%s\", not \"%s\"", found, wanted);
    json_release(health);
}

static void lose(unsigned node)
{
    nodes[node].node.state = META_NODE_LOST;
    reports[node] = (struct health_node){ .row.uuid = nodes[node].node.uuid };
}

Test(console_judge, lost_storage_nodes)
{
    expect(0, "ok");
    lose(STORAGE_1);
    reports[META_1].detects[HEALTH_SHORT] = true;
    expect(0, "warning storage.lost:storage-1");
    expect(SHOP, "ok");
    lose(STORAGE_3);
    expect(0, "critical storage.no_quorum:shop segments.unreadable: storage.lost:storage-1 "
              "storage.lost:storage-3");
    expect_about(0, "instance:shop ");
    expect_about(1, "shard:trial-s0 ");
    expect_about(2, "node:storage-1 ");
    expect(SHOP, "critical storage.no_quorum:shop");
    expect(TRIAL, "ok");
}

Test(console_judge, disks_that_take_nothing)
{
    reports[STORAGE_1].is_full = reports[STORAGE_2].is_hung = true;
    expect(0, "critical storage.no_quorum:shop storage.full:storage-1 storage.disk_hung:storage-2");
}

Test(console_judge, only_an_operator_hears_what_a_mirror_lacks)
{
    struct mirror_state_entry gap = { .subject = BYTES_LITERAL("topic payments") };
    const struct mirror_state state = { .entries = &gap, .entry_count = 1 };
    uint8_t item[MIRROR_STATE_BYTES_MAX];

    cr_assert_eq(store_begin(store), STATUS_OK);
    cr_assert_eq(store_item_put(store, STORE_KIND_MIRROR, (uint64_t)TRIAL * MIRROR_STATES_MAX,
                     mirror_state_encode(fixture.client_env->mem, &state, item)),
        STATUS_OK);
    cr_assert_eq(store_commit(store, store_applied_index(store) + 1, 1), STATUS_OK);
    expect(0, "warning mirror.gap:trial");
    expect_about(0, "instance:trial topic:payments ");
    expect(TRIAL, "ok");
}

Test(console_judge, lost_voters)
{
    lose(META_3);
    expect(0, "critical meta.no_tolerance: meta.voter_lost:meta-3");
    expect_about(0, "metadata: node:meta-3 ");
    has_leader = false;
    reports[META_2].has_answered = false; /* without a leader its row still says that it serves */
    expect(0, "critical meta.no_leader: meta.voter_lost:meta-2 meta.voter_lost:meta-3");
    expect(SHOP, "critical meta.no_leader:");
}

Test(console_judge, lost_compute_nodes)
{
    lose(COMPUTE_2);
    expect(0, "warning compute.lost:compute-2");
    nodes[COMPUTE_2].node.mark = META_MARK_DRAIN;
    expect(0, "ok");
    lose(COMPUTE_1);
    expect(0, "critical compute.none: compute.lost:compute-1");
    expect(SHOP, "critical compute.none:");
}

Test(console_judge, shards)
{
    shards[0].shard.desired = (struct uuid){ { 0 } };
    expect(0, "critical shard.no_owner:shop");
    expect(TRIAL, "ok");
    shards[0].shard.is_asleep = true;
    expect(0, "ok");
    shards[0].shard.is_asleep = false;
    shards[0].shard.desired = nodes[COMPUTE_1].node.uuid;
    reports[COMPUTE_1].detects[HEALTH_SHARD_CLOSED] = true;
    expect(0, "critical shard.closed:compute-1");
    expect(SHOP, "critical shard.closed:shop");
    expect(TRIAL, "ok");
}

Test(console_judge, a_full_instance_and_a_node_that_was_not_checked)
{
    instances[1].instance.is_full = true;
    reports[STORAGE_2].has_answered = false;
    expect(0, "critical instance.full:trial node.unchecked:storage-2");
    expect(SHOP, "ok");
}

Test(console_judge, reads_the_gauges)
{
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct health_node report = { 0 };
    struct probe probe;

    writer_u64_le(&out, 1);
    probe_gauge_encode(&out, "tidemq_certificate_expires_seconds", "certificate=\"ca\"", 0);
    probe_gauge_encode(&out, "tidemq_storage_write_pending_seconds", NULL, 1);
    probe_gauge_encode(&out, "tidemq_storage_disk_failed", NULL, 1);
    cr_assert_eq(probe_decode(writer_slice(&out), &probe), STATUS_OK);
    health_node_read(&probe, &report);
    cr_expect(report.has_answered && health_is_expired(&report, HEALTH_OF_CA) && report.is_failed);
    cr_expect_not(report.is_hung || report.is_full || report.detects[HEALTH_STALE]);
}

Test(console_judge, a_nearly_full_disk_is_left_to_the_list_of_nodes)
{
    nodes[STORAGE_1].node.state = META_NODE_DRAINING;
    expect(0, "ok");
}

Test(console_judge, an_unverified_voter_counts_if_it_stops_the_service)
{
    reports[META_1].is_unverified = true;
    expect(0, "ok");
    reports[META_1].voter_count = 1;
    expect(0, "critical meta.unverified:meta-1");
}

/* ---- the console against tidectl ------------------------------------------------------------- */

/* The findings that both judge from the same facts. For the others, tidectl asks the voters or the
 * shards. */
static const enum health_kind common_kinds[] = { HEALTH_VOTER_LOST, HEALTH_NO_TOLERANCE,
    HEALTH_META_FULL, HEALTH_META_HUNG, HEALTH_UNCHECKED, HEALTH_NO_QUORUM, HEALTH_DISK_FAILED,
    HEALTH_DISK_HUNG, HEALTH_STORAGE_LOST, HEALTH_STORAGE_FULL, HEALTH_BLOCKS_LOST,
    HEALTH_UNREADABLE, HEALTH_NO_COMPUTE, HEALTH_COMPUTE_LOST, HEALTH_NO_OWNER,
    HEALTH_INSTANCE_FULL, HEALTH_EXPIRED };

enum { FAULT_COUNT = 19 };

static void add_fault(unsigned fault)
{
    switch (fault) {
    case 0:
        lose(META_3);
        break;
    case 1:
        lose(STORAGE_1);
        break;
    case 2:
        lose(STORAGE_3);
        break;
    case 3:
        lose(COMPUTE_1);
        break;
    case 4:
        lose(COMPUTE_2);
        break;
    case 5:
        nodes[COMPUTE_2].node.mark = META_MARK_DRAIN;
        break;
    case 6:
        nodes[STORAGE_3].node.state = META_NODE_REMOVED;
        break;
    case 7:
        reports[META_1].is_full = true;
        break;
    case 8:
        reports[META_2].is_hung = true;
        break;
    case 9:
        reports[STORAGE_2].is_full = true;
        break;
    case 10:
        reports[STORAGE_2].is_failed = true;
        break;
    case 11:
        reports[STORAGE_2].is_hung = true;
        break;
    case 12:
        reports[STORAGE_2].lost_blocks = 1;
        break;
    case 13:
        reports[META_2].has_certificate[HEALTH_OF_CA] = true;
        break;
    case 14:
        reports[STORAGE_1].has_answered = false;
        break;
    case 15:
        nodes[STORAGE_1].node.role = META_ROLE_COMPUTE; /* too few for three replicas */
        break;
    case 16:
        instances[1].instance.is_full = true;
        break;
    case 17:
        nodes[COMPUTE_2].node.name = nodes[COMPUTE_1].node.name;
        break;
    default:
        segment.segment.state = META_SEGMENT_SEALED;
    }
}

/* Judges the same rows and reports as tidectl does. */
static void tool_findings(struct health_report *out)
{
    struct health_node known[NODE_COUNT];
    struct voters_member members[3];
    const struct meta_instance both[] = { instances[0].instance, instances[1].instance };
    const struct health_shard owned[] = { { .row = shards[0].shard, .instance = &both[0] },
        { .row = shards[1].shard, .instance = &both[1] } };
    struct health_facts facts = { .has_leader = true,
        .refusal = "",
        .members = members,
        .nodes = known,
        .instances = both,
        .instance_count = 2,
        .shards = owned,
        .shard_count = 2,
        .segments = &segment.segment,
        .segment_count = 1 };

    for (unsigned i = 0; i < NODE_COUNT; i++) {
        const struct meta_node *row = &nodes[i].node;

        if (row->state == META_NODE_REMOVED) {
            facts.removed_storage_count++;
            continue;
        }
        struct health_node *node = &known[facts.node_count++];
        *node = reports[i];
        node->row = *row;
        node->is_silent = !node->has_answered;
        if (row->role == META_ROLE_META)
            members[facts.member_count++] = (struct voters_member){ .role = VOTERS_ROLE_VOTER,
                .node = row->uuid,
                .name = row->name,
                .is_alive = row->state != META_NODE_LOST };
    }
    health_judge(&facts, out);
}

/* Returns true if both have found that kind. */
static bool expect_same(enum health_kind kind, const struct json_value *console,
    const struct health_report *tool, const char *state)
{
    const struct health_rule *rule = &health_rules[kind];
    bool is_in_console = false, is_in_tool = false;

    for (size_t i = 0; i < json_count(console); i++) {
        if (strcmp(json_get_text(json_at(console, i), "id", ""), rule->id) != 0)
            continue;
        is_in_console = true;
        cr_expect_str_eq(
            json_get_text(json_at(console, i), "severity", ""), health_severities[rule->severity]);
    }
    for (uint32_t i = 0; i < tool->count; i++)
        is_in_tool |= tool->findings[i].kind == kind;
    cr_expect_eq(is_in_console, is_in_tool, "%s: only %s finds %s", state,
        is_in_tool ? "tidectl" : "the console", rule->id);
    return is_in_console && is_in_tool;
}

Test(console_judge, agrees_with_tidectl_on_each_pair_of_faults)
{
    static struct health_report tool;
    bool is_seen[ARRAY_COUNT(common_kinds)] = { false };
    char state[32];

    for (unsigned first = 0; first < FAULT_COUNT; first++) {
        for (unsigned second = first; second < FAULT_COUNT; second++) {
            make_well();
            add_fault(first);
            add_fault(second);
            reports[META_1].detects[HEALTH_SHORT] = true; /* the console then reads the segments */
            (void)text_format(state, sizeof(state), "faults %u and %u", first, second);
            tool_findings(&tool);
            struct json_value *console = console_findings(0);
            for (size_t i = 0; i < ARRAY_COUNT(common_kinds); i++)
                is_seen[i] |=
                    expect_same(common_kinds[i], json_get(console, "findings"), &tool, state);
            json_release(console);
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(common_kinds); i++)
        cr_expect(is_seen[i], "no fault shows %s", health_rules[common_kinds[i]].id);
}
