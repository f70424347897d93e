/* The judge, by a table: a cluster that is well, one fault, and all that is found then. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/format.h"
#include "meta/health/core/health.h"

enum { M1, M2, M3, S1, S2, S3, C1, C2, S4, NODES_MAX };

/* Three hosts a, b and c with a voter and a storage node each; instance `shop` with one shard, a
 * sealed and an open segment. S4 is a spare that does not count until a fault says so. */
static struct health_node nodes[NODES_MAX];
static struct voters_member members[4];
static struct witness_answer standings[4];
static struct meta_instance shop;
static struct health_shard shards[HEALTH_FINDINGS_MAX + 50];
static struct meta_segment segments[2];
static const struct health_mirror behind = {
    .instance = &shop, .topic_count = 2, .topic = { (const uint8_t *)"orders", 6 }, .lag_ms = 61500
};
static struct mirror_state_entry lack;
static struct mirror_state state = { .entries = &lack, .entry_count = 1, .is_active = true };
static const struct health_mirror lacking = { .instance = &shop,
    .states = { .all = &state, .count = 1 } };
static struct health_facts facts;
static struct health_report report;

static void stop_scaling(const char *gauge)
{
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));

    probe_gauge_encode(&out, "tidemq_meta_storage_max", NULL, 4);
    probe_gauge_encode(&out, gauge, NULL, 1);
    health_node_read(&(struct probe){ .gauges = writer_slice(&out) }, &nodes[M2]);
}

/* The alarm takes the way from the leader to the tool. */
static void foresee(enum forecast_kind kind, uint64_t id)
{
    const struct forecast forecast = { .alarms = { { kind, id, 20000, false } }, .alarm_count = 1 };
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));

    forecast_put_alarms(&forecast, &out);
    facts.alarm_count =
        forecast_read_alarms(&(struct probe){ .gauges = writer_slice(&out) }, facts.alarms);
    cr_assert_eq(facts.alarms[0].seconds, 20000);
}

static void hold(enum growth_hold why, uint8_t type, uint8_t growth)
{
    static struct meta_topic topic;
    struct growth_alarms alarms = { .all = { { { 7 }, why, 3 } }, .count = 1 };
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));

    growth_alarms_put(&alarms, &out);
    memset(&alarms, 0, sizeof(alarms));
    growth_alarms_read(&(struct probe){ .gauges = writer_slice(&out) }, &alarms);
    cr_assert_eq(alarms.all[0].topic.value, 7);
    topic = (struct meta_topic){
        .name = BYTES_LITERAL("t"), .type = type, .queue_count = 8, .growth = growth
    };
    facts.held[0] =
        (struct health_held){ &shop, &topic, alarms.all[0].hold, alarms.all[0].shard_number };
    facts.held_count = alarms.count;
}

/* The pool of `instance` has one node, and needs four. */
static void lack_nodes(enum shortage_cause cause, uint64_t instance)
{
    const struct shortages shortages = { .count = 1,
        .all = { { { instance }, cause, POOL_CONNECTIONS, 4, 1, { 9 } } } };
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));

    shop.id.value = 9;
    shortage_put_all(&shortages, &out);
    shortage_read_all(&(struct probe){ .gauges = writer_slice(&out) }, &facts.shortages);
}

static void hit_ceiling(enum ceiling which, const char *instance, uint64_t group)
{
    static struct health_ceiling ceiling;

    ceiling = (struct health_ceiling){ .hit = { .ceiling = which,
                                           .group = { group },
                                           .count = 7,
                                           .lasting_ms = 31000,
                                           .text = "full" },
        .instance = bytes_from_text(instance),
        .group = BYTES_LITERAL("g"),
        .topic = "t",
        .nodes = "c1" };
    facts.ceilings = &ceiling;
    facts.ceiling_count = 1;
}

static void make_well(void)
{
    static const char *const names[] = { "m1", "m2", "m3", "s1", "s2", "s3", "c1", "c2", "s4" };
    static const char *const addresses[] = { "a:1", "b:1", "c:1" };

    for (unsigned i = 0; i < NODES_MAX; i++) {
        uint8_t role = names[i][0] == 'm'   ? META_ROLE_META
                       : names[i][0] == 's' ? META_ROLE_STORAGE
                                            : META_ROLE_COMPUTE;

        nodes[i] = (struct health_node){ .row = { .uuid = { { (uint8_t)(i + 1) } },
                                             .role = role,
                                             .state = META_NODE_ACTIVE,
                                             .format = FORMAT_PARTITIONS,
                                             .name = bytes_from_text(names[i]),
                                             .rpc = bytes_from_text(addresses[i % 3]) },
            .has_answered = true,
            .has_clock = true,
            .has_certificate = { true, false, true },
            .seconds_left = { 7 * 86400, 0, 1u << 30 } };
    }
    for (unsigned i = 0; i < ARRAY_COUNT(members); i++)
        members[i] = (struct voters_member){ .role = VOTERS_ROLE_VOTER,
            .is_alive = true,
            .is_caught_up = true,
            .node = i < 3 ? nodes[i].row.uuid : (struct uuid){ { 0 } },
            .name = i < 3 ? nodes[i].row.name : BYTES_LITERAL("m4"),
            .rpc = i < 3 ? nodes[i].row.rpc : BYTES_LITERAL("d:1") };
    for (unsigned i = 0; i < ARRAY_COUNT(standings); i++)
        standings[i] = (struct witness_answer){ .has_answered = true };
    shop = (struct meta_instance){ .name = BYTES_LITERAL("shop"), .replicas = 3, .ack_quorum = 2 };
    shards[0] = (struct health_shard){ .row = { .id = { 1 }, .desired = nodes[C1].row.uuid },
        .instance = &shop };
    for (unsigned i = 0; i < 2; i++)
        segments[i] = (struct meta_segment){ .id = { .shard = { 1 } },
            .state = i == 0 ? META_SEGMENT_SEALED : META_SEGMENT_OPEN,
            .length = i == 0 ? 10 : 0,
            .replica_count = 3,
            .replicas = { nodes[S1].row.uuid, nodes[S2].row.uuid, nodes[S3].row.uuid } };
    facts = (struct health_facts){ .has_leader = true,
        .refusal = "",
        .members = members,
        .member_count = 3,
        .standings = standings,
        .cluster = { .format = 9 },
        .nodes = nodes,
        .node_count = S4,
        .instances = &shop,
        .instance_count = 1,
        .shards = shards,
        .shard_count = 1,
        .segments = segments,
        .segment_count = 2,
        .newest_format = 9 };
}

static void use_bucket(uint64_t detach_index, struct health_bucket of_s2)
{
    facts.cluster.bucket = BYTES_LITERAL("settings");
    facts.cluster.detach_index = detach_index;
    segments[0].upload.id = 1;
    nodes[S2].bucket = of_s2;
    nodes[S2].bucket.has_free_bytes = true;
    nodes[S2].bucket.free_bytes = 600;
    nodes[S2].bucket.segment_limit = 100;
}

static void age_point(uint64_t index, uint64_t age_ms)
{
    static uint8_t bytes[BUCKET_SETTINGS_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    bucket_settings_encode(&out, &(struct bucket_settings){ .url = "http://s3/cold",
                                     .region = "r",
                                     .credentials_file = "/keys",
                                     .profile = "p",
                                     .generation = 1,
                                     .within_ms = 60000 });
    facts.cluster.bucket = writer_slice(&out);
    facts.cluster.format = facts.newest_format = FORMAT_CUSTODY;
    facts.cluster.point = (struct meta_point){ .index = index, .time_ms = 5, .due_ms = 5 };
    facts.time_ms = 5 + age_ms;
}

#define UPLOAD(...) use_bucket(0, (struct health_bucket){ __VA_ARGS__ })
#define DETACH(...) use_bucket(1, (struct health_bucket){ __VA_ARGS__ })
#define LOSE(node)                                                                                 \
    (nodes[node].row.state = META_NODE_LOST,                                                       \
        nodes[node].has_answered = nodes[node].has_clock = false)
#define STOP(i)         (members[i].is_alive = standings[i].has_answered = false, LOSE(i))
#define CUT(node, peer) (nodes[node].cuts[nodes[node].cut_count++] = nodes[peer].row.uuid)
#define LACK(voter)     (standings[voter].told.is_lacking = true)
#define GONE            ((struct uuid){ { 99 } }) /* a node that was removed */
#define PAUSE                                                                                      \
    (paused = (struct meta_group){ .instance = shop.id, .name = BYTES_LITERAL("a|b") },            \
        facts.paused_groups = &paused, facts.paused_count = 1)
static struct meta_group paused;
#define UNREAD(age_ms, lost_ms)                                                                    \
    (loss = (struct health_loss){ shop.name, BYTES_LITERAL("g"), "orders", false,                  \
         { { .unread_ms = (age_ms), .by[LOSS_RETENTION] = { 3, 0, lost_ms } }, 60000 } },          \
        facts.losses = &loss, facts.loss_count = 1)
static struct health_loss loss;
#define NO_SPARE                                                                                   \
    (shop.spare_broker = META_SPARE_OFF, nodes[C2].row.advertise = BYTES_LITERAL("b:2"))

/* X(name, fault, ids and subjects of all findings but those of zones, the first one's command) */
#define FAULTS(X)                                                                                  \
    X(well, (void)0, "", "")                                                                       \
    X(no_majority, (facts.has_leader = false, STOP(0), STOP(2)),                                   \
        "meta.no_leader meta.voter_lost:m1 meta.voter_lost:m3", "a$ systemctl start tidemq-meta")  \
    X(stale, (facts.has_leader = false, LACK(0), LACK(1), STOP(2)), "meta.stale",                  \
        "c$ systemctl start tidemq-meta")                                                          \
    X(stale_leader, (LACK(0), standings[0].told.is_leader = true), "meta.stale",                   \
        "$ tidectl meta recover --dry-run")                                                        \
    X(old_voter, facts.old_voters[facts.old_voter_count++] = BYTES_LITERAL("m4"),                  \
        "meta.old_voter", "$ tidectl token create --role meta")                                    \
    X(followers_lag, (LACK(1), LACK(2)), "", "")                                                   \
    X(unverified, (facts.member_count = 1, standings[0].told.is_waiting = true),                   \
        "meta.unverified", "$ systemctl start tidemq-storage")                                     \
    X(voter_restored, (LACK(1), standings[0].told.is_restored = true), "meta.voter_restored:m2",   \
        "$ tidectl meta transfer")                                                                 \
    X(voter_forked, standings[1].told.is_forked = true, "meta.voter_restored:m2",                  \
        "$ tidectl meta remove m2")                                                                \
    X(leader_clock,                                                                                \
        (facts.has_leader = false, STOP(0),                                                        \
            nodes[M1].is_refusing = standings[1].told.has_leader = true),                          \
        "meta.leader_unreachable:m1 clock.apart:m1", "a$ journalctl -u tidemq-meta -n 100")        \
    X(paused_group, PAUSE, "group.paused:shop", "$ tidectl group resume 'a|b' --instance shop")    \
    X(refused_instance, hit_ceiling(CEILING_CLIENTS, "shop", 0), "instance.refused:shop",          \
        "$ tidectl compute capacity")                                                              \
    X(full_port, hit_ceiling(CEILING_PORT, "", 0), "instance.refused",                             \
        "$ tidectl compute capacity")                                                              \
    X(starved, hit_ceiling(CEILING_UNACKED, "shop", 5), "group.starved:shop",                      \
        "$ tidectl group show 'g' --instance shop")                                                \
    X(old_loss, UNREAD(29999, LOSS_RECENT_MS), "", "")                                             \
    X(expiring, UNREAD(30000, LOSS_RECENT_MS), "group.messages_expiring:shop",                     \
        "$ tidectl group show 'g' --instance shop")                                                \
    X(losing, UNREAD(0, 1000), "group.messages_lost:shop",                                         \
        "$ tidectl group show 'g' --instance shop")                                                \
    X(parked, nodes[C2].detects[HEALTH_PARKED] = true, "transaction.parked:c2",                    \
        "$ tidectl cluster events")                                                                \
    X(no_spare, NO_SPARE, "instance.no_spare_broker:shop",                                         \
        "$ tidectl instance update shop --spare-broker true")                                      \
    X(has_spare, (NO_SPARE, shop.spare_broker = META_SPARE_ON), "", "")                            \
    X(no_spare_at_one_address, (NO_SPARE, nodes[C1].row.advertise = BYTES_LITERAL("b:2")), "", "") \
    X(no_spare_at_a_stable_address,                                                                \
        (NO_SPARE, nodes[C1].has_stable_address = nodes[C2].has_stable_address = true), "", "")    \
    X(voter_hung, nodes[M2].is_hung = true, "meta.disk_hung:m2", "b$ dmesg --ctime | tail -n 50")  \
    X(one_link, CUT(C1, S2), "link.cut:c1", "a$ ping -c 3 -M do -s 1472 b")                        \
    X(link_to_a_dead_node, (LOSE(C2), CUT(C1, C2)), "compute.lost:c2",                             \
        "b$ systemctl start tidemq-compute")                                                       \
    X(owner_cut, (CUT(C1, S1), CUT(C1, S2), shards[0].is_stalled = true),                          \
        "shard.stalled:shop-s0 link.cut:c1", "a$ journalctl -u tidemq-compute -n 100")             \
    X(storage_unheard, (nodes[S1].row.state = nodes[S2].row.state = META_NODE_LOST),               \
        "link.cut:s1 link.cut:s2", "a$ ping -c 3 -M do -s 1472 a")                                 \
    X(storage_unheard_beside_an_old_owner,                                                         \
        (nodes[S1].row.state = nodes[S2].row.state = META_NODE_LOST, nodes[C1].row.format = 11),   \
        "storage.no_quorum link.cut:s1 link.cut:s2", "b$ journalctl -u tidemq-storage -n 100")     \
    X(one_disk_hangs, (nodes[S1].is_hung = true, nodes[S1].row.state = META_NODE_DRAINING),        \
        "storage.disk_hung:s1", "a$ dmesg --ctime | tail -n 50")                                   \
    X(two_disks_hang, nodes[S1].is_hung = nodes[S2].is_hung = true,                                \
        "storage.no_quorum storage.disk_hung:s1 storage.disk_hung:s2",                             \
        "b$ journalctl -u tidemq-storage -n 100")                                                  \
    X(storage_blocked, (LOSE(S1), nodes[S1].is_blocked = true), "storage.lost:s1 segments.short",  \
        "a$ ps -C tidemq-storage -o pid,stat,wchan,args")                                          \
    X(stale_copy, nodes[S1].limbo_segments = 1, "storage.stale_copy:s1",                           \
        "a$ journalctl -u tidemq-storage -n 100")                                                  \
    X(no_election, facts.has_leader = false, "meta.no_leader",                                     \
        "a$ journalctl -u tidemq-meta -n 100")                                                     \
    X(refused, (facts.has_leader = members[0].is_alive = false, facts.refusal = "expired"),        \
        "meta.no_leader", "$ tidectl cluster status -v")                                           \
    X(voter_lost, STOP(1), "meta.no_tolerance meta.voter_lost:m2",                                 \
        "b$ systemctl start tidemq-meta")                                                          \
    X(voter_behind, members[1].is_caught_up = false, "meta.voter_behind:m2",                       \
        "b$ journalctl -u tidemq-meta -n 100")                                                     \
    X(state_differs, members[2].hash = VOTERS_HASH_DIFFERS, "meta.state_differs:m3",               \
        "$ tidectl meta list")                                                                     \
    X(sole, facts.member_count = 1, "meta.sole_voter", "$ tidectl token create --role meta")       \
    X(even, facts.member_count = 4, "meta.even_voters", "$ tidectl token create --role meta")      \
    X(even_with_spare, members[2].role = VOTERS_ROLE_NON_VOTER, "meta.even_voters",                \
        "$ tidectl meta promote m3")                                                               \
    X(spare, (facts.member_count = 4, members[3].role = VOTERS_ROLE_NON_VOTER), "", "")            \
    X(voter_joins,                                                                                 \
        (facts.member_count = 4, members[3].role = VOTERS_ROLE_JOINING,                            \
            members[3].is_alive = false),                                                          \
        "node.join_unfinished:m4", "$ tidectl meta remove m4")                                     \
    X(meta_full, nodes[M2].is_full = true, "meta.disk_full:m2", "b$ df -h")                        \
    X(key, nodes[M1].lacks_key = true, "meta.key_missing:m1",                                      \
        "a$ journalctl -u tidemq-meta -n 100")                                                     \
    X(joins, nodes[C2].row.state = META_NODE_JOINING, "node.join_unfinished:c2",                   \
        "b$ journalctl -u tidemq-compute -n 100")                                                  \
    X(silent, nodes[S1].is_silent = true, "node.unchecked:s1", "$ tidectl cluster health")         \
    X(storage_lost, LOSE(S2), "storage.lost:s2 segments.short",                                    \
        "b$ systemctl start tidemq-storage")                                                       \
    X(under_dev, (LOSE(S2), facts.is_dev = true), "storage.lost:s2 segments.short",                \
        "$ tidectl dev start s2")                                                                  \
    X(two_lost, (LOSE(S2), LOSE(S3)),                                                              \
        "storage.no_quorum storage.lost:s2 storage.lost:s3 segments.short",                        \
        "b$ systemctl start tidemq-storage")                                                       \
    X(full, nodes[S1].is_full = true, "storage.full:s1", "$ tidectl token create --role storage")  \
    X(two_full, nodes[S1].is_full = nodes[S2].is_full = true,                                      \
        "storage.no_quorum storage.full:s1 storage.full:s2",                                       \
        "$ tidectl token create --role storage")                                                   \
    X(failed, nodes[S3].is_failed = true, "storage.failed:s3",                                     \
        "c$ systemctl restart tidemq-storage")                                                     \
    X(bad_blocks, nodes[S3].bad_segments = 1, "storage.bad_blocks:s3",                             \
        "$ tidectl storage scrub s3")                                                              \
    X(bad_pages, nodes[S3].unreadable_pages = 1, "storage.bad_blocks:s3",                          \
        "$ tidectl storage drain s3")                                                              \
    X(blocks_lost, nodes[S3].bad_segments = nodes[S3].lost_blocks = 1, "storage.blocks_lost:s3",   \
        "c$ journalctl -u tidemq-storage -n 100")                                                  \
    X(one_way_dropped, nodes[C1].one_way.expired_count = 3, "one_way.dropped:c1",                  \
        "a$ journalctl -u tidemq-compute -n 100")                                                  \
    X(one_way_late, nodes[C1].one_way.late_count = 1, "one_way.late:c1",                           \
        "$ tidectl instance list")                                                                 \
    X(disks_filling, foresee(FORECAST_DISKS, 0), "storage.filling",                                \
        "$ tidectl token create --role storage")                                                   \
    X(disks_filling_while_storage_scales,                                                          \
        (foresee(FORECAST_DISKS, 0), nodes[0].storage_max_count = 9), "storage.filling",           \
        "$ tidectl storage list")                                                                  \
    X(storage_at_limit, stop_scaling("tidemq_meta_storage_limited"), "storage.at_limit",           \
        "$ tidectl storage list")                                                                  \
    X(storage_late, stop_scaling("tidemq_meta_storage_late"), "storage.not_started",               \
        "$ tidectl token create --role storage")                                                   \
    X(storage_waits, stop_scaling("tidemq_meta_storage_waiting"), "storage.scaling_waits",         \
        "$ tidectl storage list")                                                                  \
    X(instance_filling, foresee(FORECAST_INSTANCE, 0), "instance.filling:shop",                    \
        "$ tidectl instance show shop")                                                            \
    X(shard_filling, foresee(FORECAST_SHARD, 1), "shard.filling:shop-s0",                          \
        "$ tidectl shard show shop-s0")                                                            \
    X(deleted_shard_filling, foresee(FORECAST_SHARD, 2), "", "")                                   \
    X(fixed_topic, hold(GROWTH_HOLD_BAR, META_TOPIC_NORMAL, META_GROWTH_FIXED),                    \
        "topic.cannot_grow:shop", "$ tidectl topic update 't' --instance shop --queues auto")      \
    X(ordered_topic, hold(GROWTH_HOLD_BAR, META_TOPIC_FIFO, META_GROWTH_FIXED),                    \
        "topic.cannot_grow:shop", "$ tidectl topic show 't' --instance shop")                      \
    X(no_consent, hold(GROWTH_HOLD_CONSENT, META_TOPIC_NORMAL, META_GROWTH_DEFAULT),               \
        "topic.cannot_grow:shop", "$ tidectl topic update 't' --instance shop --queues auto")      \
    X(late_consent, hold(GROWTH_HOLD_CONSENT, META_TOPIC_NORMAL, META_GROWTH_AUTO), "", "")        \
    X(at_max_shards, hold(GROWTH_HOLD_MAX_SHARDS, META_TOPIC_NORMAL, META_GROWTH_AUTO),            \
        "topic.cannot_grow:shop", "$ tidectl topic show 't' --instance shop")                      \
    X(no_node_to_grow, hold(GROWTH_HOLD_NODES, META_TOPIC_NORMAL, META_GROWTH_AUTO),               \
        "topic.cannot_grow:shop", "$ tidectl compute capacity")                                    \
    X(hot_key, hold(GROWTH_HOLD_UNEVEN, META_TOPIC_FIFO, META_GROWTH_FIXED),                       \
        "shard.overloaded:shop", "$ tidectl topic show 't' --instance shop")                       \
    X(costly, hold(GROWTH_HOLD_COSTLY, META_TOPIC_NORMAL, META_GROWTH_AUTO),                       \
        "shard.overloaded:shop", "$ tidectl topic show 't' --instance shop")                       \
    X(no_provisioner, lack_nodes(SHORTAGE_NO_PROVISIONER, 0), "compute.too_few",                   \
        "$ tidectl token create --role compute")                                                   \
    X(at_max_compute, lack_nodes(SHORTAGE_MAX_COMPUTE, 0), "compute.too_few",                      \
        "$ tidectl compute capacity")                                                              \
    X(not_started, lack_nodes(SHORTAGE_NOT_STARTED, 0), "compute.too_few",                         \
        "$ tidectl compute capacity")                                                              \
    X(late, (lack_nodes(SHORTAGE_NOT_STARTED, 0), facts.is_provisioner_late = true),               \
        "compute.provisioner_fails", "$ tidectl compute list")                                     \
    X(no_own_node, lack_nodes(SHORTAGE_MAX_COMPUTE, 9), "compute.too_few:shop",                    \
        "$ tidectl compute capacity")                                                              \
    X(deleted_dedicated, lack_nodes(SHORTAGE_MAX_COMPUTE, 8), "", "")                              \
    X(later_cause, lack_nodes((enum shortage_cause)(SHORTAGE_NOT_STARTED + 1), 0), "", "")         \
    X(bucket_works, UPLOAD(.left_seconds = 5, .waiting_bytes = 100, .segment_count = 60), "", "")  \
    X(bucket_fails, UPLOAD(.failing_seconds = 1, .waiting_bytes = 101), "bucket.failing:s2",       \
        "$ tidectl bucket status")                                                                 \
    X(bucket_urgent, UPLOAD(.failing_seconds = 1, .left_seconds = 3599),                           \
        "bucket.disk_filling:s2 bucket.failing:s2", "$ tidectl token create --role storage")       \
    X(bucket_rule, UPLOAD(.expiry_seconds = 86400), "bucket.lifecycle_rule",                       \
        "$ tidectl storage scrub --all")                                                           \
    X(old_point, age_point(1, 60001), "bucket.restore_point_old", "$ tidectl bucket status")       \
    X(no_point, age_point(0, 60001), "bucket.restore_point_old", "$ tidectl bucket status")        \
    X(bucket_behind, UPLOAD(.waiting_bytes = 101), "bucket.behind:s2", "$ tidectl bucket status")  \
    X(many_segments, UPLOAD(.segment_count = 61), "storage.many_segments:s2",                      \
        "$ tidectl token create --role storage")                                                   \
    X(damage_accepted, (UPLOAD(0), segments[0].damaged_end = 2, segments[0].lost_end = 2), "", "") \
    X(only_in_bucket, (UPLOAD(0), segments[0].replica_count = 1, segments[0].replicas[0] = GONE),  \
        "segments.unreadable", "$ tidectl storage list")                                           \
    X(detaching, DETACH(.absent_bytes = 600), "bucket.detaching", "$ tidectl bucket status")       \
    X(detach_lacks_space, DETACH(.absent_bytes = 600, .droppable_bytes = 1),                       \
        "bucket.detach_stuck", "$ tidectl bucket status")                                          \
    X(detach_lacks_node, (DETACH(0), LOSE(S3)),                                                    \
        "bucket.detach_stuck storage.lost:s3 segments.short", "$ tidectl bucket status")           \
    X(detach_damaged, (DETACH(0), segments[0].damaged_end = 2),                                    \
        "bucket.damaged bucket.detach_stuck", "$ tidectl bucket status")                           \
    X(scrub_late, nodes[S2].scrub_overdue_seconds = 86399, "", "")                                 \
    X(scrub_overdue, nodes[S2].scrub_overdue_seconds = 86400, "storage.scrub_overdue:s2",          \
        "$ tidectl storage scrub s2")                                                              \
    X(drained, nodes[S3].row.mark = META_MARK_DRAIN, "storage.too_few segments.repair_blocked",    \
        "$ tidectl token create --role storage")                                                   \
    X(drain_lacks_space,                                                                           \
        (facts.node_count++, nodes[S3].row.mark = META_MARK_DRAIN,                                 \
            nodes[0].has_blocked_moves = true),                                                    \
        "segments.repair_blocked", "$ tidectl token create --role storage")                        \
    X(never_enough, shop.replicas = 4, "storage.no_quorum storage.too_few",                        \
        "$ tidectl token create --role storage")                                                   \
    X(once_enough, (shop.replicas = 4, facts.removed_storage_count = 1), "storage.too_few",        \
        "$ tidectl token create --role storage")                                                   \
    X(repairs, segments[0].replicas[1] = GONE, "segments.short", "$ tidectl storage list")         \
    X(repair_too_early,                                                                            \
        (segments[0].replicas[1] = GONE, facts.cluster.format = facts.newest_format = 8),          \
        "segments.repair_blocked", "$ tidectl cluster upgrade status")                             \
    X(nobody_takes, (segments[0].replicas[1] = GONE, nodes[S2].is_full = true),                    \
        "storage.full:s2 segments.repair_blocked", "$ tidectl token create --role storage")        \
    X(only_copy_away,                                                                              \
        (segments[0].replica_count = 1, facts.node_count++, LOSE(S4),                              \
            segments[0].replicas[0] = nodes[S4].row.uuid),                                         \
        "segments.unreadable storage.lost:s4", "c$ systemctl start tidemq-storage")                \
    X(only_copy_gone, (segments[0].replica_count = 1, segments[0].replicas[0] = GONE),             \
        "segments.unreadable", "$ tidectl shard accept-loss 1 --dry-run")                          \
    X(given_up,                                                                                    \
        (segments[0].replica_count = 1, segments[0].replicas[0] = GONE,                            \
            segments[0].lost_end = 10),                                                            \
        "", "")                                                                                    \
    X(compute_lost, LOSE(C2), "compute.lost:c2", "b$ systemctl start tidemq-compute")              \
    X(compute_drained, (LOSE(C2), nodes[C2].row.mark = META_MARK_DRAIN), "", "")                   \
    X(compute_provisioned, (LOSE(C2), facts.cluster.provisioner = POOL_PROCESS), "", "")           \
    X(no_compute, (LOSE(C1), LOSE(C2)), "compute.none compute.lost:c1 compute.lost:c2",            \
        "b$ systemctl start tidemq-compute")                                                       \
    X(provisioner, facts.is_provisioner_late = true, "compute.provisioner_fails",                  \
        "$ tidectl compute list")                                                                  \
    X(no_owner, shards[0].row.desired = GONE, "shard.no_owner:shop-s0", "$ tidectl compute list")  \
    X(not_taken_over, (LOSE(C2), shards[0].row.owner.node = nodes[C2].row.uuid),                   \
        "shard.closed:shop-s0 compute.lost:c2", "a$ journalctl -u tidemq-compute -n 100")          \
    X(asleep, (shards[0].row.desired = GONE, shards[0].row.is_asleep = true), "", "")              \
    X(closed, shards[0].state = SHARD_REPORT_OPENS, "shard.closed:shop-s0",                        \
        "a$ journalctl -u tidemq-compute -n 100")                                                  \
    X(waits, (shards[0].state = SHARD_REPORT_WAITS, shards[0].awaited = nodes[S3].row.uuid),       \
        "shard.waits:shop-s0", "c$ systemctl start tidemq-storage")                                \
    X(loss, shards[0].state = SHARD_REPORT_LOST, "shard.data_lost:shop-s0",                        \
        "$ tidectl shard accept-loss shop-s0 --dry-run")                                           \
    X(unread_loss, shards[0].has_lost_blocks = shards[0].row.is_asleep = true,                     \
        "shard.blocks_lost:shop-s0", "$ tidectl shard accept-loss shop-s0 --dry-run")              \
    X(one_loss, (shards[0].has_lost_blocks = true, shards[0].state = SHARD_REPORT_LOST),           \
        "shard.data_lost:shop-s0", "$ tidectl shard accept-loss shop-s0 --dry-run")                \
    X(differs, shards[0].state = SHARD_REPORT_DIFFERS, "shard.replicas_differ:shop-s0",            \
        "$ tidectl shard accept-loss shop-s0 --dry-run")                                           \
    X(instance_full, (shop.is_full = true, shop.max_storage_bytes = 5u << 20),                     \
        "instance.full:shop", "$ tidectl instance update shop --max-storage 10MiB")                \
    X(mirror_lag, (facts.mirrors = &behind, facts.mirror_count = 1), "mirror.lag:shop",            \
        "$ tidectl mirror status --instance shop")                                                 \
    X(mirror_gap, (facts.mirrors = &lacking, facts.mirror_count = 1), "mirror.gap:shop",           \
        "$ tidectl mirror status --instance shop")                                                 \
    X(mirror_shards,                                                                               \
        (facts.mirrors = &lacking, facts.mirror_count = 1, lack.kind = MIRROR_STATE_SHARDS),       \
        "mirror.shards:shop", "$ tidectl mirror status --instance shop")                           \
    X(restore, facts.is_restoring = true, "restore.unfinished",                                    \
        "$ tidectl cluster restore DIR_OR_URL")                                                    \
    X(expires, nodes[C1].seconds_left[HEALTH_OF_NODE]--, "certificate.expires:c1",                 \
        "a$ journalctl -u tidemq-compute -n 100")                                                  \
    X(lives_briefly,                                                                               \
        (nodes[C1].seconds_left[HEALTH_OF_NODE] = 25, facts.certificate_life_ms = 100000), "", "") \
    X(expired, nodes[C1].has_certificate[HEALTH_OF_PUBLIC] = true, "certificate.expired:c1",       \
        "a$ journalctl -u tidemq-compute -n 100")                                                  \
    X(clock, nodes[M1].clock_ahead_ms = -5001, "clock.apart:m1", "a$ timedatectl set-ntp true")    \
    X(slow_answer, (nodes[M1].clock_ahead_ms = 5500, nodes[M1].clock_error_ms = 900), "", "")      \
    X(time_waits, facts.time_apart_ms = -60001, "clock.time_waits",                                \
        "$ tidectl cluster time accept")                                                           \
    X(mixed, (facts.has_mixed_versions = true, facts.newest_format = 10),                          \
        "upgrade.mixed_versions", "$ tidectl cluster upgrade status")                              \
    X(not_finalized, facts.newest_format = 10, "upgrade.not_finalized",                            \
        "$ tidectl cluster upgrade finalize")

static bool is_seen[HEALTH_KIND_COUNT];

static void add_named(const struct health_named *named, void *text)
{
    size_t used = strlen((char *)text);
    bool is_nameless = strcmp(named->kind, "cluster") == 0 || strcmp(named->kind, "metadata") == 0;

    cr_expect_eq(named->name.size_bytes == 0, is_nameless, "%s", named->kind);
    (void)text_format((char *)text + used, 512 - used, "%s(%.*s,%.*s)", named->kind,
        (int)named->name.size_bytes, is_nameless ? "" : (const char *)named->name.base,
        (int)named->instance.size_bytes,
        named->instance.size_bytes == 0 ? "" : (const char *)named->instance.base);
}

/* Returns "KIND(NAME,INSTANCE)" for each thing that the finding is about. */
static const char *about(const struct health_finding *finding)
{
    static char text[512];

    text[0] = 0;
    health_about_each(&finding->about, bytes_from_text(finding->subject), add_named, text);
    return text;
}

/* The kind of a subject must be true, because the console chooses a link by it. */
static void expect_subject(const struct health_finding *finding)
{
    bool is_node = false;

    for (uint32_t i = 0; i < facts.node_count; i++)
        is_node |= bytes_equal_text(facts.nodes[i].row.name, finding->subject);
    for (uint32_t i = 0; i < facts.member_count; i++)
        is_node |= bytes_equal_text(facts.members[i].name, finding->subject);
    cr_expect_str_not_empty(about(finding));
    cr_expect_eq(finding->about.kind == HEALTH_ABOUT_NODE, is_node, "%s", about(finding));
    cr_expect_eq(finding->about.kind < HEALTH_ABOUT_ZONE, finding->subject[0] == 0);
    cr_expect_eq(
        finding->about.kind == HEALTH_ABOUT_SHARD, strstr(finding->subject, "p-s") != NULL);
}

static void expect(const char *name, const char *wanted, const char *command)
{
    char found[512] = "", first[2048] = "";

    health_judge(&facts, &report);
    for (const struct health_finding *one = report.findings; one < report.findings + report.count;
        one++) {
        size_t used = strlen(found);

        is_seen[one->kind] = true;
        expect_subject(one);
        cr_expect(one->problem[0] != 0 && one->advice[0] != 0 && one->command[0] != 0, "%s", name);
        if (one->kind == HEALTH_ZONE)
            continue;
        (void)text_format(found + used, sizeof(found) - used, "%s%s%s%s", used == 0 ? "" : " ",
            health_rules[one->kind].id, one->subject[0] != 0 ? ":" : "", one->subject);
        if (used == 0)
            (void)text_format(first, sizeof(first), "%s$ %s", one->host, one->command);
    }
    cr_expect_str_eq(found, wanted, "%s: %s", name, found);
    cr_expect_str_eq(first, command, "%s: %s", name, first);
}

Test(health, each_fault_and_its_command)
{
#define CASE(name, fault, wanted, command)                                                         \
    make_well();                                                                                   \
    fault;                                                                                         \
    expect(#name, wanted, command);
    FAULTS(CASE)
#undef CASE
    for (unsigned kind = 0; kind < HEALTH_KIND_COUNT; kind++)
        cr_expect(is_seen[kind], "no case finds %s", health_rules[kind].id);
}

Test(health, a_finding_names_further_things_with_their_instance)
{
    struct health_finding finding = { .subject = "eu-shop",
        .about = { HEALTH_ABOUT_INSTANCE, HEALTH_ABOUT_GROUP, "a, b, ..." } };

    cr_expect_str_eq(about(&finding), "instance(eu-shop,eu-shop)group(a,eu-shop)group(b,eu-shop)");
    finding = (struct health_finding){ .about = { HEALTH_ABOUT_CLUSTER, HEALTH_ABOUT_SHARD,
                                           "eu-shop-s12" } };
    cr_expect_str_eq(about(&finding), "shard(eu-shop-s12,eu-shop)");
    finding.about.named[0] = 0;
    cr_expect_str_eq(about(&finding), "cluster(,)");
}

static void expect_problem(const char *part)
{
    health_judge(&facts, &report);
    cr_expect(strstr(report.findings[0].problem, part) != NULL, "%s", report.findings[0].problem);
}

Test(health, a_ceiling_is_named_with_its_topic_shard_and_cause)
{
    make_well();
    hold(GROWTH_HOLD_UNEVEN, META_TOPIC_FIFO, META_GROWTH_FIXED);
    expect_problem(
        "Shard shop-s3 has more load than one compute node carries, mainly from topic t");
    hold(GROWTH_HOLD_BAR, META_TOPIC_FIFO, META_GROWTH_FIXED);
    expect_problem("too much for shard shop-s3. It cannot grow by itself, because its type");
    facts.held[0].shard_number = GROWTH_SHARD_UNKNOWN;
    expect_problem("for its traffic. It cannot");
    lack_nodes(SHORTAGE_MAX_COMPUTE, 0);
    expect_problem("needs 4 (decided by connection-limit) and has 1, because max-compute");
    cr_expect_str_eq(about(&report.findings[0]), "instance(shop,shop)");
}

Test(health, a_refusal_is_named_with_its_instance_cause_and_remedy)
{
    make_well();
    hit_ceiling(CEILING_CLIENTS, "shop", 0);
    expect_problem("For 31 s, requests of instance shop have been refused 7 times at c1, because "
                   "the instance has used its share of client-limit. The last error was: full");
    cr_expect_not_null(strstr(report.findings[0].advice, "Raise client-limit"));
    hit_ceiling(CEILING_COUNT, "shop", 0);
    expect_problem("because a limit of the node"); /* a later version has added it */
    hit_ceiling(CEILING_FILTERS, "shop", 5);
    expect_problem("Group g of instance shop has got no new messages from a queue of topic t");
}

Test(health, a_full_instance_is_told_its_purged_bytes)
{
    make_well();
    facts.cluster.format = facts.newest_format = FORMAT_TENANTS;
    shop.is_full = true;
    shop.retention_ms = 7200000;
    expect_problem("none of its bytes are purged.");
    shop.purged_bytes = MIB(50) - 1;
    expect_problem("about 50MiB are purged or deleted, of which those above half of the limit");
    shop.max_storage_bytes = MIB(48);
    expect_problem("of which 2048KiB count: older messages in the same shards keep them on disk, "
                   "at most for the retention of 2h.");
    shop.max_storage_bytes = MIB(50);
    expect_problem("of which none count");
    facts.cluster.format = facts.newest_format = FORMAT_CUSTODY;
    expect_problem("so its sends are refused.");
}

static const char *zones(void)
{
    static char text[1024];

    text[0] = 0;
    health_judge(&facts, &report);
    for (uint32_t i = 0; i < report.count; i++) {
        size_t used = strlen(text);

        if (report.findings[i].kind == HEALTH_ZONE)
            (void)text_format(text + used, sizeof(text) - used, "%s: %s ",
                report.findings[i].subject, strstr(report.findings[i].problem, "stop ") + 5);
    }
    return text;
}

Test(health, what_the_loss_of_a_zone_closes)
{
    make_well();
    cr_assert_str_eq(zones(), "");
    nodes[S1].row.zone = nodes[S2].row.zone = BYTES_LITERAL("rack");
    cr_assert_str_eq(zones(), "rack: the shards of these instances: shop. ");
    cr_assert_eq(health_worst(&report), HEALTH_INFO);
    cr_assert_str_eq(report.findings[0].command, "tidectl token create --role storage");
    facts.is_dev = true; /* Another node would run on the same host. */
    (void)zones();
    cr_assert_str_eq(report.findings[0].command, "tidectl dev status");
    members[0].zone = members[2].zone = BYTES_LITERAL("rack");
    cr_assert_str_eq(
        zones(), "rack: the metadata service, and the shards of these instances: shop. ");
    make_well();
    LOSE(S3); /* what is lost already counts */
    cr_assert_str_eq(zones(),
        "a: the shards of these instances: shop. b: the shards of these instances: shop. ");
    segments[1].state = META_SEGMENT_SEALED;
    cr_assert_str_eq(zones(), "");
}

Test(health, a_mirror_that_is_behind_or_has_stopped)
{
    struct health_mirror mirror = behind;
    const struct health_finding *finding = &report.findings[0];

    make_well();
    facts.mirrors = &mirror;
    facts.mirror_count = 1;
    health_judge(&facts, &report);
    cr_assert_eq(health_worst(&report), HEALTH_WARNING);
    cr_assert_not_null(strstr(finding->problem, "topic orders is 61 s behind its source. "));
    cr_assert_not_null(strstr(finding->advice, "--rate"));
    mirror.is_stopped = true;
    health_judge(&facts, &report);
    cr_assert_not_null(strstr(finding->problem, "no mirror reports on it"));
    cr_assert_not_null(strstr(finding->advice, "start it again"));
}

Test(health, a_mirror_whose_state_was_not_read_does_not_count_as_well)
{
    const struct health_mirror mirror = { .instance = &shop, .is_unread = true };

    make_well();
    facts.mirrors = &mirror;
    facts.mirror_count = 1;
    health_judge(&facts, &report);
    cr_assert_eq(health_worst(&report), HEALTH_WARNING);
    cr_assert_not_null(strstr(report.findings[0].problem, "its lag and its gaps are unknown"));
}

Test(health, what_passes_counts_only_if_it_is_seen_twice)
{
    static struct health_report first;

    make_well();
    LOSE(C2);
    health_judge(&facts, &first);
    cr_assert(health_may_pass(&first));
    shards[0].state = SHARD_REPORT_OPENS;
    nodes[S1].is_failed = true;
    health_judge(&facts, &report);
    cr_assert_eq(health_worst(&report), HEALTH_CRITICAL);
    health_confirm(&first, &report);
    cr_assert_eq(report.count, 2);
    cr_assert_eq(report.findings[0].kind, HEALTH_DISK_FAILED);
    cr_assert_eq(report.findings[1].kind, HEALTH_COMPUTE_LOST);
}

Test(health, a_fault_that_begins_between_two_looks_needs_a_third)
{
    static struct health_report first, second;

    make_well();
    nodes[S1].is_silent = true;
    health_judge(&facts, &first);
    cr_assert(health_may_pass(&first));
    nodes[S2].is_silent = true;
    health_judge(&facts, &second);
    cr_assert_not(health_has_new_fault(&first, &second), "a new remark needs no action");
    shards[0].state = SHARD_REPORT_OPENS;
    health_judge(&facts, &second);
    cr_assert(health_has_new_fault(&first, &second));
    health_judge(&facts, &report);
    cr_assert_not(health_has_new_fault(&second, &report));
    health_confirm(&second, &report);
    cr_assert_eq(health_worst(&report), HEALTH_CRITICAL);
}

Test(health, a_shard_that_is_closed_after_no_compute_node_served_counts)
{
    static struct health_report first;

    make_well();
    LOSE(C1);
    LOSE(C2);
    health_judge(&facts, &first);
    make_well();
    shards[0].state = SHARD_REPORT_OPENS;
    health_judge(&facts, &report);
    health_confirm(&first, &report);
    cr_assert_eq(report.count, 1);
    cr_assert_eq(report.findings[0].kind, HEALTH_SHARD_CLOSED);
}

Test(health, a_pod_gets_the_commands_of_kubernetes)
{
    const struct bytes pod = BYTES_LITERAL("mq-storage-1.mq-storage.shop.svc.cluster.local:9711");

    make_well();
    nodes[S2].row.rpc = pod;
    nodes[S2].limbo_segments = 1;
    expect("log", "storage.stale_copy:s2", "$ kubectl -n shop logs mq-storage-1 --tail 100");
    make_well();
    nodes[S2].row.rpc = pod;
    LOSE(S2);
    expect("lost", "storage.lost:s2 segments.short", "$ kubectl -n shop describe pod mq-storage-1");
    nodes[S2].row.rpc = BYTES_LITERAL("b.dc.example.com:1");
    expect("host", "storage.lost:s2 segments.short",
        "b.dc.example.com$ systemctl start tidemq-storage");
    make_well();
    members[0].rpc = BYTES_LITERAL("mq-meta-0.mq-meta.shop.svc:9701");
    nodes[S1].is_full = true;
    expect("full", "storage.full:s1",
        "$ helm -n shop upgrade RELEASE CHART --reuse-values --set storage.replicas=N");
}

Test(health, at_the_limit_the_least_severe_are_left_out)
{
    make_well();
    LOSE(C2);
    facts.has_mixed_versions = true;
    facts.shard_count = ARRAY_COUNT(shards);
    for (uint32_t i = 0; i < facts.shard_count; i++)
        shards[i] = (struct health_shard){ .row = { .id = { i + 1 } }, .instance = &shop };
    health_judge(&facts, &report);
    cr_assert_eq(report.count, HEALTH_FINDINGS_MAX);
    cr_assert_eq(report.omitted_count, 52);
    cr_assert_eq(report.findings[HEALTH_FINDINGS_MAX - 1].kind, HEALTH_NO_OWNER);
}

Test(health, a_failing_bucket_has_its_cause_and_the_time_left)
{
    const struct bucket_outcome failure = { BUCKET_FAULT_CLOCK, "set the clock" };

    make_well();
    UPLOAD(.failing_seconds = 9, .left_seconds = 20000, .failure = &failure);
    expect("outage", "bucket.failing:s2", "$ tidectl bucket status");
    cr_expect(strstr(report.findings[0].problem, "9 s (wrong-clock)") != NULL);
    cr_expect(strstr(report.findings[0].problem, "will last about 5 hours") != NULL);
    cr_expect(strstr(report.findings[0].advice, failure.reason) != NULL);
}
