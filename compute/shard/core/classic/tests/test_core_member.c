/* Goal: members and locks come and go by the rules of core_member.h, and a new
 * owner has them all, also from a checkpoint. Method: a shard core with its log in memory. */
#include <criterion/criterion.h>

#include "base/bug.h"
#include "base/text.h"
#include "compute/shard/core/classic/core_member.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"
#include "net/proto/ids_codec.h"

#define GROUP ((struct group_id){ 3 })
#define TOPIC ((struct topic_id){ 7 })
#define HOME  1
#define SPARE 2

static struct harness h;
static struct arena arena;
static uint32_t format;
static uint8_t buffer[2 * MEMBER_DESCRIPTION_BYTES_MAX];
static struct member_news news;   /* of the last answer */
static struct bytes namespace_v2; /* of the next join */

static void set_up(void)
{
    format = FORMAT_CLASSIC;
    harness_init(&h, &(struct shard_limits){ .checkpoint_part_bytes = 64 });
    h.core.format = &format;
    arena_init(&arena, &h.mem, MIB(16));
}

static void tear_down(void)
{
    arena_deinit(&arena);
    harness_deinit(&h);
}

TestSuite(core_member, .init = set_up, .fini = tear_down);

static void sweep(void)
{
    shard_core_time(&h.core, h.now_ms);
    core_member_sweep(&h.core);
    harness_flush(&h);
}

static void pass(uint32_t seconds)
{
    sweep();
    for (; seconds > 0; seconds--) {
        h.now_ms += 1000;
        sweep();
    }
}

static void take_over(void)
{
    uint64_t memory_bytes = h.core.state.members.memory_bytes;

    harness_flush(&h);
    harness_take_over(&h);
    h.core.format = &format;
    cr_assert_eq(h.core.state.members.memory_bytes, memory_bytes);
}

static enum status ask(uint16_t verb, const struct writer *out)
{
    struct reader in;
    enum status status = harness_ask(&h, verb, writer_slice(out), &in.rest);

    cr_assert_not(out->failed);
    news = (struct member_news){ 0 };
    if (status == STATUS_OK)
        cr_assert_eq(member_news_next(&in, &news), STATUS_OK);
    return status;
}

/* Without a filter it is a leave. */
static enum status change(
    const char *client, uint8_t node, const char *address, const char *filter, bool is_final)
{
    struct writer description = writer_make(buffer, sizeof(buffer) / 2);
    struct writer out = writer_make(buffer + sizeof(buffer) / 2, sizeof(buffer) / 2);

    if (filter != NULL) {
        member_description_encode(&description,
            &(struct member_description){ .version = 479, .namespace_v2 = namespace_v2 });
        member_subscription_encode(&description,
            &(struct member_subscription){ BYTES_LITERAL("t"), false, bytes_from_text(filter) });
    }
    member_change_encode(
        &out, &(struct member_change){ GROUP, { { node } }, bytes_from_text(address),
                  bytes_from_text(client), is_final, writer_slice(&description) });
    return ask(filter != NULL ? ASK_MEMBER_JOIN : ASK_MEMBER_LEAVE, &out);
}

/* These three return true if the members have changed. */
static bool join(const char *client, uint8_t node, const char *filter)
{
    cr_assert_eq(change(client, node, "h:1", filter, false), STATUS_OK);
    return news.flags == MEMBER_NEWS_CHANGED;
}

static bool hang_up(const char *client, uint8_t node)
{
    return join(client, node, NULL);
}

static bool unregister(const char *client)
{
    cr_assert_eq(change(client, HOME, "h:1", NULL, true), STATUS_OK);
    return news.flags == MEMBER_NEWS_CHANGED;
}

static enum status renew(const char *client, uint8_t node, const char *address, uint64_t version)
{
    struct writer out = writer_make(buffer, sizeof(buffer));

    writer_uuid(&out, (struct uuid){ { node } });
    member_renewal_encode(&out, &(struct member_renewal){ GROUP, version, 1 });
    member_name_encode(&out, bytes_from_text(client), bytes_from_text(address));
    return ask(ASK_MEMBER_RENEW, &out);
}

static struct member_roster roster(uint8_t detail, const char *topic)
{
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct member_roster result;
    struct bytes answer;

    member_query_encode(&out, &(struct member_query){ GROUP, detail, bytes_from_text(topic) });
    cr_assert_eq(harness_ask(&h, ASK_MEMBER_LIST, writer_slice(&out), &answer), STATUS_OK);
    cr_assert_eq(member_roster_decode(answer, &arena, &result), STATUS_OK);
    return result;
}

/* Returns all ids, one after the other. */
static const char *ids(void)
{
    static char text[256];
    struct member_roster all = roster(MEMBER_DETAIL_IDS, "");
    struct writer out = writer_make(text, sizeof(text));

    for (uint32_t i = 0; i < all.count; i++)
        writer_bytes(&out, all.members[i].client);
    writer_u8(&out, 0);
    return text;
}

/* `queues` has a digit for each. Returns those that were granted, or released. */
static const char *ask_locks(uint16_t verb, const char *client, const char *queues, uint64_t at_ms)
{
    static char done[16];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct bytes answer;
    size_t count = 0;

    member_locks_encode(
        &out, &(struct member_locks){ GROUP, at_ms, bytes_from_text(client), BYTES_NONE });
    for (const char *at = queues; *at != 0; at++)
        member_queue_encode(&out, TOPIC, (uint32_t)(*at - '0'));
    cr_assert_eq(harness_ask(&h, verb, writer_slice(&out), &answer), STATUS_OK);
    cr_assert_eq(answer.size_bytes, strlen(queues));
    for (size_t i = 0; i < answer.size_bytes; i++) {
        if (answer.base[i] == 1)
            done[count++] = queues[i];
    }
    done[count] = 0;
    return done;
}

static const char *lock(const char *client, const char *queues)
{
    return ask_locks(ASK_LOCK_TAKE, client, queues, h.now_ms);
}

static const char *unlock(const char *client, const char *queues)
{
    return ask_locks(ASK_LOCK_RELEASE, client, queues, h.now_ms);
}

static uint32_t count_records(enum record_type type)
{
    uint32_t count = 0;

    for (uint64_t i = 0; i < h.block_count; i++) {
        struct reader in = { bytes_make(h.blocks[i].raw, h.blocks[i].raw_bytes) };
        struct record_frame frame;

        while (record_next(&in, &frame) == STATUS_OK)
            count += frame.type == type;
    }
    return count;
}

static bool is_locked(struct group_id group, struct topic_id topic, uint32_t queue)
{
    return member_set_find(&h.core.state.members,
               &(struct record_claim){ .group = group, .topic = topic, .queue = queue }) != NULL;
}

/* ---- members --------------------------------------------------------------------------------- */

Test(core_member, the_list_is_sorted_and_only_changes_are_written)
{
    cr_assert(join("b", HOME, "*"));
    cr_assert(join("a", HOME, "*"));
    cr_assert_not(join("b", SPARE, "*"));
    cr_assert_not(join("b", HOME, "*"));
    cr_assert_str_eq(ids(), "ab");
    cr_assert_eq(count_records(RECORD_MEMBER), 2);
    cr_assert_eq(roster(MEMBER_DETAIL_ALL, "").members[1].seat_count, 2);

    cr_assert(join("b", HOME, "A"));
    cr_assert(unregister("b"), "although it has another seat");
    cr_assert_not(unregister("b"));
    cr_assert_str_eq(ids(), "a");
    cr_assert_eq(count_records(RECORD_MEMBER), 4);
}

Test(core_member, a_renewal_reports_another_version_and_creates_no_member)
{
    cr_assert(join("a", HOME, "*"));
    uint64_t version = news.version, log_bytes = h.core.state.raw_bytes;
    cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_NOT_FOUND);
    cr_assert_eq(renew("b", HOME, "h:2", version), STATUS_NOT_FOUND);
    cr_assert_eq(h.core.state.raw_bytes, log_bytes);
    cr_assert_str_eq(ids(), "a");

    cr_assert(join("b", SPARE, "*"));
    uint64_t newer = news.version;
    cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_OK);
    cr_assert(news.version == newer && newer != version);
    take_over();
    cr_assert_eq(renew("a", HOME, "h:1", newer), STATUS_NOT_FOUND);
}

Test(core_member, a_member_leaves_with_its_last_seat)
{
    cr_assert(join("a", HOME, "*"));
    cr_assert_not(join("a", SPARE, "*"));
    cr_assert_not(hang_up("a", HOME));
    cr_assert(hang_up("a", SPARE));

    /* The other seat is at a node that has failed. */
    cr_assert(join("a", HOME, "*"));
    cr_assert_not(join("a", SPARE, "*"));
    pass(5);
    cr_assert_not(hang_up("a", HOME));
    pass(7);
    cr_assert_str_eq(ids(), "a");
    pass(1);
    cr_assert_str_eq(ids(), "");
}

Test(core_member, a_seat_that_is_named_after_a_close_keeps_the_member)
{
    cr_assert(join("a", HOME, "*"));
    cr_assert(join("b", HOME, "*"));
    take_over();
    cr_assert_not(hang_up("a", HOME), "a new owner does not know the other seats yet");
    cr_assert_not(hang_up("b", HOME));
    pass(4);
    (void)renew("a", SPARE, "h:1", 0);
    pass(9);
    cr_assert_str_eq(ids(), "a");
    pass(31);
    cr_assert_str_eq(ids(), "a");
    pass(1);
    cr_assert_str_eq(ids(), "");
    cr_assert_eq(h.core.state.members.memory_bytes, 0);
}

Test(core_member, neither_a_new_owner_nor_a_pause_shortens_the_time)
{
    cr_assert(join("a", HOME, "*"));
    pass(39);
    h.now_ms += 3600000;
    take_over();
    pass(30);
    h.now_ms += 3600000;
    pass(8);
    cr_assert_str_eq(ids(), "a");
    pass(1);
    cr_assert_str_eq(ids(), "");
}

Test(core_member, differing_subscriptions_are_reported_once)
{
    struct member_subscription found;

    cr_assert(join("a", HOME, "A"));
    cr_assert(join("b", HOME, "A"));
    cr_assert(member_subscription_find(
        roster(MEMBER_DETAIL_TOPIC, "t").members[0].description.subscriptions, BYTES_LITERAL("t"),
        &found, NULL));
    cr_assert(bytes_equal_text(found.expression, "A"));
    for (int round = 0; round < 2; round++) {
        cr_assert(join("c", HOME, "B"));
        cr_assert_eq(renew("a", HOME, "h:1", news.version), STATUS_OK);
        cr_assert_eq(news.flags, MEMBER_NEWS_DIFFER);
        cr_assert_eq(renew("a", HOME, "h:1", news.version), STATUS_NOT_FOUND);
        struct member_roster one = roster(MEMBER_DETAIL_TOPIC, "t");
        cr_assert(one.count == 1 && one.members[0].description.subscriptions.size_bytes == 0);
        cr_assert(join("c", HOME, "A"));
        cr_assert_eq(renew("a", HOME, "h:1", news.version), STATUS_NOT_FOUND);
    }
}

Test(core_member, differing_namespaces_are_reported_once_by_each_owner)
{
    namespace_v2 = BYTES_LITERAL("live");
    cr_assert(join("a", HOME, "A"));
    cr_assert(join("b", HOME, "A"));
    cr_assert_eq(renew("a", HOME, "h:1", news.version), STATUS_NOT_FOUND);
    namespace_v2 = BYTES_LITERAL("test");
    cr_assert(join("b", HOME, "A"));
    uint64_t version = news.version;
    for (int owner = 0; owner < 2; owner++) {
        cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_OK);
        cr_assert_eq(news.flags, MEMBER_NEWS_NAMESPACES);
        cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_NOT_FOUND);
        take_over();
    }
    struct member_roster all = roster(MEMBER_DETAIL_ALL, "");
    cr_assert(bytes_equal_text(all.members[1].description.namespace_v2, "test"));
    cr_assert(member_roster_mixes_namespaces(&all) && !member_roster_differs(&all));
}

Test(core_member, an_id_on_two_hosts_is_reported_but_a_move_is_not)
{
    cr_assert(join("a", HOME, "*"));
    uint64_t version = news.version;
    pass(1);
    cr_assert_eq(renew("a", SPARE, "h:2", version), STATUS_NOT_FOUND);
    pass(1);
    cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_NOT_FOUND, "one host, two nodes");
    pass(1);
    cr_assert_eq(renew("a", HOME, "other:1", version), STATUS_NOT_FOUND);
    pass(1);
    cr_assert_eq(renew("a", HOME, "other:1", version), STATUS_NOT_FOUND, "it may have moved");
    cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_OK);
    cr_assert(news.flags == MEMBER_NEWS_DUPLICATE && bytes_equal_text(news.client, "a"));
    cr_assert_eq(renew("a", HOME, "h:1", version), STATUS_NOT_FOUND);
    cr_assert(roster(MEMBER_DETAIL_ALL, "").members[0].is_duplicate);
    pass(12);
    cr_assert_not(roster(MEMBER_DETAIL_ALL, "").members[0].is_duplicate);
}

/* Renews seats of "a" behind a load balancer, one for each letter. Capitals are active, and a space
 * lets 5 s pass. Returns the flags of all news. */
static uint8_t renew_seats(const char *seats, bool has_two_hosts)
{
    uint8_t flags = 0;

    for (; *seats != 0; seats++) {
        struct writer out = writer_make(buffer, sizeof(buffer));
        uint8_t node = (uint8_t)(*seats % 32);

        if (*seats == ' ') {
            pass(5);
            continue;
        }
        writer_uuid(&out, (struct uuid){ { node } });
        member_renewal_encode(&out, &(struct member_renewal){ GROUP, 0, 1 });
        if (*seats < 'a')
            member_active_encode(&out);
        member_name_encode(&out, BYTES_LITERAL("a"),
            bytes_from_text(has_two_hosts && node > SPARE ? "other:1" : "h:1"));
        cr_assert_eq(ask(ASK_MEMBER_RENEW, &out), STATUS_OK);
        flags |= news.flags;
    }
    return flags;
}

Test(core_member, twins_are_told_from_one_client_by_their_activity)
{
    static const struct {
        const char *seats;
        bool has_two_hosts, is_duplicate;
    } cases[] = {
        { "Ab Ab Ab Ab Ab", false, false },             /* a home and a spare */
        { "Ab AB AB aB aB aB", false, false },          /* the home changes */
        { "Ab AB AB aB aB AB Ab Ab Ab", false, false }, /* and changes back */
        { "Ab Ab Abcd abCd abCd abCd", true, false },   /* a restart leaves half-open seats */
        { "AB AB AB", false, true }, { "AB ab ab AB ab ab AB", false, true }, /* only idle pulls */
        { "Ab AbCd AbCd AbCd", true, true },
        { "AbCdEfGhIj AbCdEfGhIj AbCdEfGhIj", false, true }, /* more twins than seats */
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert(join("a", HOME, "*"));
        uint8_t flags = renew_seats(cases[i].seats, cases[i].has_two_hosts);
        cr_expect_eq((flags & MEMBER_NEWS_DUPLICATE) != 0, cases[i].is_duplicate, "case %u", i);
        cr_expect_eq((flags & MEMBER_NEWS_PROBE) != 0, i > 0, "case %u", i);
        cr_expect_eq(roster(MEMBER_DETAIL_ALL, "").members[0].is_duplicate, cases[i].is_duplicate);
        pass(41);
    }
}

Test(core_member, a_twin_stays_when_the_other_unregisters)
{
    cr_assert(join("a", HOME, "*"));
    (void)renew_seats("AB AB AB", false);
    cr_expect_eq(renew_seats(" Ab Ab aB", false), 0, "known twins need no probe");
    cr_assert_not(unregister("a"));
    cr_assert_not(unregister("a"), "a client unregisters at each broker");
    cr_expect_eq(renew_seats(" B B B B", false), 0);
    cr_expect_not(roster(MEMBER_DETAIL_ALL, "").members[0].is_duplicate);
    cr_assert_eq(change("a", SPARE, "h:1", NULL, true), STATUS_OK);
    cr_expect_eq(roster(MEMBER_DETAIL_ALL, "").count, 0);
}

Test(core_member, seats_and_memory_are_limited)
{
    static char filter[60000];
    char client[16];
    uint32_t count = 0;

    for (uint8_t node = 1; node <= MEMBER_SEATS_MAX + 2; node++)
        (void)join("a", node, "*");
    struct member_line line = roster(MEMBER_DETAIL_ALL, "").members[0];
    cr_assert_eq(line.seat_count, MEMBER_SEATS_MAX);
    cr_assert_eq(line.seats[0].node.bytes[0], MEMBER_SEATS_MAX + 2);

    h.core.restriction = SHARD_NO_GROWTH;
    memset(filter, 'x', sizeof(filter) - 1);
    do
        (void)text_format(client, sizeof(client), "c%u", ++count);
    while (count < 100 && change(client, HOME, "h:1", filter, false) == STATUS_OK);
    cr_assert_eq(change(client, HOME, "h:1", filter, false), STATUS_TOO_LARGE);
    cr_assert_leq(h.core.state.members.memory_bytes, CORE_MEMBER_RESTRICTED_BYTES_MAX);
    cr_assert_not(join("c1", HOME, filter), "a heartbeat of a member still works");
}

Test(core_member, an_older_format_and_invalid_requests_write_no_claim)
{
    struct bytes answer;

    for (int verb = ASK_MEMBER_JOIN; verb <= ASK_LOCK_LIST; verb++)
        cr_assert_eq(
            harness_ask(&h, (uint16_t)verb, BYTES_LITERAL("short"), &answer), STATUS_INVALID);
    cr_assert_eq(change("", HOME, "h:1", "*", false), STATUS_INVALID);
    format = FORMAT_CLASSIC - 1;
    cr_assert_eq(change("a", HOME, "h:1", "*", false), STATUS_VERSION);
    cr_assert_eq(harness_ask(&h, ASK_LOCK_TAKE, BYTES_NONE, &answer), STATUS_VERSION);
    cr_assert_eq(count_records(RECORD_MEMBER) + count_records(RECORD_LOCK), 0);
}

/* ---- locks ----------------------------------------------------------------------------------- */

Test(core_member, a_queue_has_one_holder)
{
    struct member_lock_line line;
    struct reader in;

    cr_assert_str_eq(lock("a", "01"), "01");
    cr_assert_str_eq(lock("b", "12"), "2");
    cr_assert_str_eq(lock("a", "01"), "01");
    cr_assert_eq(count_records(RECORD_LOCK), 3, "a renewal writes no LOCK");
    cr_assert(is_locked(GROUP, TOPIC, 1));
    cr_assert_not(is_locked((struct group_id){ 4 }, TOPIC, 1));
    cr_assert_str_eq(unlock("b", "1"), "");
    cr_assert_str_eq(unlock("a", "123"), "1");
    cr_assert_not(is_locked(GROUP, TOPIC, 1));
    cr_assert_str_eq(lock("b", "01"), "1");
    cr_assert_str_eq(ids(), "", "a lock is no member");

    pass(10);
    cr_assert_eq(harness_ask(&h, ASK_LOCK_LIST, bytes_make(&GROUP, 8), &in.rest), STATUS_OK);
    for (uint32_t queue = 0; queue < 3; queue++) {
        cr_assert_eq(member_lock_line_next(&in, &line), STATUS_OK);
        cr_assert(line.queue == queue && line.left_ms == MEMBER_LOCK_MS - 10000);
        cr_assert(bytes_equal_text(line.client, queue == 0 ? "a" : "b"));
    }
    cr_assert_eq(member_lock_line_next(&in, &line), STATUS_END);
}

Test(core_member, a_lock_lasts_from_its_renewal_or_from_the_start_of_the_owner)
{
    cr_assert_str_eq(lock("a", "01"), "01");
    pass(30);
    cr_assert_str_eq(lock("a", "1"), "1");
    pass(30);
    cr_assert_str_eq(lock("b", "01"), "");
    pass(1);
    cr_assert_str_eq(lock("b", "01"), "0");
    take_over();
    pass(60);
    cr_assert_str_eq(lock("b", "1"), "");
    pass(1);
    cr_assert_str_eq(lock("b", "1"), "1");
}

Test(core_member, a_late_release_does_not_end_a_newer_lock)
{
    uint64_t released_ms = h.now_ms;

    pass(1);
    cr_assert_str_eq(lock("a", "0"), "0");
    cr_assert_str_eq(ask_locks(ASK_LOCK_RELEASE, "a", "0", released_ms), "");
    cr_assert_str_eq(unlock("a", "0"), "0");
}

Test(core_member, a_release_wakes_a_parked_receive)
{
    struct shard_interest interest = { .group = GROUP, .topic = TOPIC };

    (void)harness_send(&h, TOPIC.value, 0, "m", NULL);
    struct shard_queue *queue = shard_state_queue(&h.core.state, TOPIC, 0);
    (void)shard_state_consumption_make(&h.core.state, queue, GROUP);
    cr_assert_str_eq(lock("a", "0"), "0");
    core_interest_add(&h.core, &interest);
    cr_assert_str_eq(unlock("a", "0"), "0");
    cr_assert_eq(core_interest_take(&h.core), &interest);
}

/* ---- a new owner ----------------------------------------------------------------------------- */

Test(core_member, claims_come_and_go_while_a_checkpoint_is_written)
{
    for (char id[] = "c"; id[0] <= 'n'; id[0]++)
        cr_assert(join(id, HOME, "*"));
    cr_assert_str_eq(lock("c", "0123"), "0123");
    for (int round = 0; round < 2; round++) {
        for (int step = 0; !core_dispatch_checkpoint_step(&h.core); step++) {
            if (round > 0 || step != 2)
                continue;
            cr_assert(h.core.state.members.is_restating);
            cr_assert(join("a", HOME, "*") && join("z", HOME, "*"));
            cr_assert(unregister("c") && unregister("d") && unregister("m"));
            cr_assert_str_eq(unlock("c", "2"), "2");
        }
        h.checkpoint = 1 + h.core.checkpoint_begin;
        cr_assert_gt(h.core.checkpoint_begin, 10);
        take_over();
        cr_assert_str_eq(ids(), "aefghijklnz");
        cr_assert_str_eq(lock("a", "013"), "");
        cr_assert_not(is_locked(GROUP, TOPIC, 2));
    }
}

Test(core_member, a_new_owner_has_members_and_locks_unless_a_bug_is_planted)
{
    cr_assert(join("a", HOME, "*"));
    cr_assert_str_eq(lock("a", "0"), "0");
    take_over();
    cr_assert_str_eq(ids(), "a");
    cr_assert_str_eq(lock("b", "0"), "");
    h.core.bug = "members_lost_at_failover";
    cr_assert_str_eq(ids(), BUG_COMPILED ? "" : "a");
    h.core.bug = "locks_lost_at_failover";
    cr_assert_str_eq(lock("b", "0"), BUG_COMPILED ? "0" : "");
}
