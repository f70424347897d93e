/* Bad input for three voters: emptied and exchanged disks, power cuts while they find each other,
 * frames that are forged, late, repeated or for somebody else, certificates of another node. They
 * are refused with a reason, nobody's term moves, and what was answered stays. */
#include "meta/tests/voters_fixture.h"

#include "base/text.h"

#define SETTLE_NS 60000000000ull

static struct voters_fixture *three(uint64_t seed)
{
    struct voters_fixture *fixture = voters_fixture_create(seed);

    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    return fixture;
}

static void run_for(struct voters_fixture *fixture, uint64_t ms)
{
    uint64_t until_ns = env_sim_now_ns(fixture->world) + ms * 1000000u;

    while (env_sim_now_ns(fixture->world) < until_ns)
        voters_fixture_step(fixture);
}

static void work(struct voters_fixture *fixture, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        voters_fixture_issue(fixture, 1);
        while (fixture->inflight > 0)
            voters_fixture_step(fixture);
    }
}

/* Goal: entries that stand on two disks are not lost when one of them is emptied and the other is
 * away: the emptied voter has no vote, so the third cannot lead with it. */
Test(voters_bad, an_emptied_disk_has_no_vote)
{
    struct voters_fixture *fixture = three(11);
    int leader = voters_fixture_leader(fixture);
    unsigned emptied = ((unsigned)leader + 1) % VOTERS, third = ((unsigned)leader + 2) % VOTERS;

    voters_fixture_kill(fixture, third); /* it misses what comes now */
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    work(fixture, 30);
    uint64_t answered = fixture->answered;
    voters_fixture_kill(fixture, (unsigned)leader);
    voters_fixture_kill(fixture, emptied);
    env_sim_disk_wipe(fixture->ones[emptied].node);
    fixture->ones[emptied].may_fail = true;
    voters_fixture_start(fixture, third);
    voters_fixture_start(fixture, emptied);
    run_for(fixture, 20000);
    cr_assert_eq(voters_fixture_leader(fixture), -1, "two disks of three hold nothing of it");
    cr_assert(fixture->ones[emptied].is_failed);
    cr_assert_not_null(
        strstr(fixture->ones[emptied].reason, "another disk"), "%s", fixture->ones[emptied].reason);
    voters_fixture_kill(fixture, emptied);
    voters_fixture_start(fixture, (unsigned)leader);
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    work(fixture, 10);
    cr_assert_gt(fixture->answered, answered);
    voters_fixture_check_answers(fixture);
    voters_fixture_destroy(fixture);
}

static void on_asked(struct meta_client_call *call)
{
    *(bool *)call->context = true;
}

/* Followers without space for their own sake refuse nothing: the leader has space, and they say who
 * that is. */
Test(voters_bad, a_full_disk_of_a_follower)
{
    struct voters_fixture *fixture = three(12);
    unsigned leader = (unsigned)voters_fixture_leader(fixture);
    bool is_done = false;
    struct meta_client_options options = {
        .env = fixture->client_env, .cluster = fixture->cluster, .address_count = VOTERS
    };
    struct meta_client_call call = { .method = META_COMMAND,
        .command = meta_fixture_instance("default", 4),
        .deadline_ns = env_now_ns(fixture->client_env) + SETTLE_NS,
        .done = on_asked,
        .context = &is_done };

    for (unsigned i = 0; i < VOTERS; i++) { /* the leader is asked last */
        unsigned number = (leader + 1 + i) % VOTERS;

        (void)text_format(
            options.addresses[i].host, sizeof(options.addresses[i].host), "m%u", number + 1);
        options.addresses[i].port = 9701;
        if (number != leader)
            env_sim_disk_limit(fixture->ones[number].node, 40u << 20);
    }
    run_for(fixture, 3000);
    struct meta_client *meta = meta_client_create(&options);
    meta_client_call(meta, &call);
    while (!is_done)
        voters_fixture_step(fixture);
    cr_expect_eq(call.status, STATUS_OK, "%s", status_name(call.status));
    voters_fixture_destroy(fixture);
}

/* An emptied disk that stands alone finds nobody who could tell it; it does not begin anew. */
Test(voters_bad, an_emptied_disk_alone_waits)
{
    struct voters_fixture *fixture = three(12);

    work(fixture, 5);
    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_kill(fixture, i);
    for (unsigned i = 0; i < 2; i++) {
        env_sim_disk_wipe(fixture->ones[i].node);
        voters_fixture_start(fixture, i); /* the one with the lowest id is among them */
    }
    run_for(fixture, 20000);
    cr_assert_eq(voters_fixture_leader(fixture), -1);
    cr_assert_not(fixture->ones[0].is_open);
    cr_assert_not(fixture->ones[1].is_open);
    fixture->ones[0].may_fail = fixture->ones[1].may_fail = true;
    voters_fixture_start(fixture, 2); /* knows their disks: they are not these */
    run_for(fixture, 5000);
    cr_assert(fixture->ones[0].is_failed);
    cr_assert(fixture->ones[1].is_failed);
    cr_assert_eq(voters_fixture_leader(fixture), -1, "one of three");
    voters_fixture_destroy(fixture);
}

/* Goal: the disk says who a voter is. Its directory under another's id is still itself, so two
 * processes are never one voter. */
Test(voters_bad, a_wrong_id_does_no_harm)
{
    struct voters_fixture *fixture = three(13);
    struct voters_one *one = &fixture->ones[1];

    work(fixture, 5);
    voters_fixture_kill(fixture, 1);
    one->config.voter = 3;
    voters_fixture_start(fixture, 1);
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    cr_assert_eq(raft_node_status(one->voter->raft).id, 2);
    work(fixture, 5);
    voters_fixture_destroy(fixture);
}

/* Method: the power of each voter in turn goes at its n-th disk operation of its first start. */
Test(voters_bad, power_cuts_while_they_find_each_other)
{
    for (uint64_t nth = 1; nth < 60; nth += 2) {
        struct voters_fixture *fixture = voters_fixture_create(1000 + nth);
        unsigned cut = (unsigned)(nth / 2 % VOTERS);

        env_sim_crash_at_disk_op(fixture->ones[cut].node, nth);
        for (unsigned i = 0; i < VOTERS; i++)
            voters_fixture_start(fixture, i);
        run_for(fixture, 700);
        env_sim_crash_at_disk_op(fixture->ones[cut].node, 0);
        if (fixture->ones[cut].voter == NULL)
            voters_fixture_start(fixture, cut);
        cr_assert(voters_fixture_settle(fixture, SETTLE_NS), "cut at %lu", (unsigned long)nth);
        work(fixture, 3);
        voters_fixture_destroy(fixture);
    }
}

/* ---- frames ---------------------------------------------------------------------------------- */

struct shot {
    struct rpc_call call;
    bool is_done;
    enum status status;
    char why[256];
};

static void shot_on_done(struct rpc_call *call)
{
    struct shot *shot = CONTAINER_OF(call, struct shot, call);

    shot->is_done = true;
    shot->status = call->status;
    (void)text_copy(shot->why, sizeof(shot->why), call->answer);
}

static void client_on_closed(void *context)
{
    *(bool *)context = true;
}

static enum status shoot_message(struct voters_fixture *fixture, struct rpc_client *client,
    struct shot *shot, const struct raft_envelope *envelope, const struct raft_message *message)
{
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));

    raft_codec_encode(&out, envelope, message, NULL, NULL, NULL);
    cr_assert(!out.failed);
    memset(shot, 0, sizeof(*shot));
    shot->call = (struct rpc_call){ .method = RAFT_METHOD_MESSAGE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(fixture->client_env) + 1000000000u,
        .done = shot_on_done };
    rpc_client_call(client, &shot->call);
    while (!shot->is_done)
        voters_fixture_step(fixture);
    return shot->status;
}

static enum status shoot(struct voters_fixture *fixture, struct rpc_client *client,
    struct shot *shot, const struct raft_envelope *envelope, uint64_t term)
{
    struct raft_message message = { .type = RAFT_REQUEST_VOTE };

    message.request_vote = (struct raft_request_vote){ .term = term,
        .candidate_id = envelope->from_id,
        .last_log_index = 1000000,
        .last_log_term = term - 1,
        .disrupt_leader = true };
    return shoot_message(fixture, client, shot, envelope, &message);
}

/* Goal: each field that a liar could set is checked; a vote request that would depose the leader
 * with a term of a million moves nothing. */
Test(voters_bad, frames_of_liars)
{
    struct voters_fixture *fixture = three(21);
    struct raft_node *to = fixture->ones[0].voter->raft;
    struct rpc_client_options options = { .env = fixture->client_env, .address = { "m1", 9700 } };
    struct shot shot;
    bool is_closed = false;

    memcpy(options.cluster_uuid, fixture->cluster.bytes, sizeof(options.cluster_uuid));
    struct rpc_client *client = rpc_client_create(&options);
    run_for(fixture, 300);
    struct raft_envelope right = { .from_id = 2,
        .from_disk = raft_voters_find(&to->voters, 2)->disk,
        .incarnation = fixture->ones[1].voter->id.identity.incarnation,
        .sequence = 1u << 30,
        .to_id = 1,
        .to_disk = to->options.disk };
    struct raft_envelope wrong[8];
    for (unsigned i = 0; i < ARRAY_COUNT(wrong); i++)
        wrong[i] = right;
    wrong[0].to_id = 3;
    wrong[1].to_disk.bytes[0] ^= 1;
    wrong[2].from_id = 4;
    wrong[3].from_id = 1; /* ourselves */
    wrong[4].from_disk.bytes[15] ^= 1;
    wrong[5].from_disk = raft_voters_find(&to->voters, 3)->disk;
    wrong[6].incarnation = 0; /* cannot be read: starts count from 1 */
    wrong[7].sequence = 1;    /* one that was there long ago */
    uint64_t term = to->log.state.term;
    for (unsigned i = 0; i < ARRAY_COUNT(wrong); i++) {
        enum status status = shoot(fixture, client, &shot, &wrong[i], 1000000);

        enum status refusal = i == 2 ? STATUS_NOT_FOUND : STATUS_DENIED; /* who is it? */

        cr_assert_eq(status, i == 6 ? STATUS_INVALID : refusal, "%u: %s", i, status_name(status));
        cr_assert_gt(strlen(shot.why), 10);
        run_for(fixture, 50);
        cr_assert_eq(to->log.state.term, term, "%u", i);
    }
    /* The same frame with nothing wrong in it is heard, so the cases above fail for their reason:
     * a pre-vote of no consequence is taken. */
    cr_assert_eq(shoot(fixture, client, &shot, &right, 2), STATUS_OK, "%s", shot.why);
    cr_assert_eq(shoot(fixture, client, &shot, &right, 2), STATUS_DENIED, "and once only");
    rpc_client_close(client, client_on_closed, &is_closed);
    while (!is_closed)
        voters_fixture_step(fixture);
    voters_fixture_kill(fixture, 1); /* it counts from one again with its next start */
    voters_fixture_start(fixture, 1);
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    work(fixture, 5);
    voters_fixture_destroy(fixture);
}

/* Goal: a follower that refuses below what it has acknowledged in this term lost it: that is said
 * (an ERROR, a promise is broken), and what the leader counts does not change. One that refuses
 * behind it, as a follower does that is behind, says nothing new. */
Test(voters_bad, a_follower_that_forgot)
{
    struct voters_fixture *fixture = three(23);
    int leader = voters_fixture_leader(fixture);
    unsigned other = ((unsigned)leader + 1) % VOTERS;
    struct raft_node *to = fixture->ones[leader].voter->raft;
    struct rpc_client_options options = { .env = fixture->client_env };
    struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };
    struct shot shot;
    bool is_closed = false;
    raft_index before = 0, after = 0;

    work(fixture, 10);
    run_for(fixture, 500);
    (void)text_format(
        options.address.host, sizeof(options.address.host), "m%u", (unsigned)leader + 1);
    options.address.port = 9700;
    memcpy(options.cluster_uuid, fixture->cluster.bytes, sizeof(options.cluster_uuid));
    struct rpc_client *client = rpc_client_create(&options);
    struct raft_envelope envelope = { .from_id = other + 1,
        .from_disk = raft_voters_find(&to->voters, other + 1)->disk,
        .incarnation = fixture->ones[other].voter->id.identity.incarnation,
        .sequence = 1u << 30,
        .to_id = (uint64_t)leader + 1,
        .to_disk = to->options.disk };
    cr_assert_eq(raft_match_index(&to->raft, other + 1, &before), 0);
    cr_assert_gt(before, 3);
    message.append_entries_result = (struct raft_append_entries_result){
        .term = to->log.state.term, .rejected = before + 5, .last_log_index = before
    };
    cr_assert_eq(shoot_message(fixture, client, &shot, &envelope, &message), STATUS_OK);
    run_for(fixture, 20);
    cr_assert_eq(env_sim_log_errors(fixture->world), 0, "that is no more than late");
    message.append_entries_result.rejected = 5;
    message.append_entries_result.last_log_index = 3;
    envelope.sequence++;
    cr_assert_eq(shoot_message(fixture, client, &shot, &envelope, &message), STATUS_OK);
    run_for(fixture, 20);
    cr_assert_eq(env_sim_log_errors(fixture->world), 1);
    cr_assert_eq(raft_match_index(&to->raft, other + 1, &after), 0);
    cr_assert_eq(after, before);
    for (unsigned i = 0; i < 60; i++) { /* at each heartbeat, until a person stops it */
        envelope.sequence++;
        cr_assert_eq(shoot_message(fixture, client, &shot, &envelope, &message), STATUS_OK);
    }
    run_for(fixture, 20);
    cr_expect_leq(env_sim_log_errors(fixture->world), 7);
    rpc_client_close(client, client_on_closed, &is_closed);
    while (!is_closed)
        voters_fixture_step(fixture);
    voters_fixture_destroy(fixture);
}

/* Goal: the certificate's node and the disk's must be one, and its start not an old one. */
Test(voters_bad, certificates_of_others)
{
    struct voters_fixture *fixture = three(22);
    struct metadata_node *voter = fixture->ones[0].voter;
    struct tls_peer peer = { .role = TLS_ROLE_META };
    struct raft_envelope envelope = { .from_id = 2, .incarnation = 1 };

    envelope.from_disk = raft_voters_find(&voter->raft->voters, 2)->disk;
    memset(peer.node_uuid, 0xA1, sizeof(peer.node_uuid)); /* voter 2's */
    cr_assert_null(leader_lookup_why_not(voter, &peer, &envelope));
    envelope.incarnation = 7; /* a start that has not registered yet */
    cr_assert_null(leader_lookup_why_not(voter, &peer, &envelope));
    memset(peer.node_uuid, 0xA2, sizeof(peer.node_uuid)); /* voter 3's, for voter 2's disk */
    cr_assert_not_null(leader_lookup_why_not(voter, &peer, &envelope));
    voters_fixture_kill(fixture, 1);
    voters_fixture_start(fixture, 1); /* its second start registers */
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    run_for(fixture, 1000);
    memset(peer.node_uuid, 0xA1, sizeof(peer.node_uuid));
    envelope.incarnation = 1;
    const char *why = leader_lookup_why_not(voter, &peer, &envelope);
    cr_assert_not_null(why);
    cr_assert_not_null(strstr(why, "restored disk"));
    voters_fixture_destroy(fixture);
}

/* Goal: the very first leader has its duties although the command that makes the cluster's row was
 * refused. Method: just then there is no space for one more proposal. */
Test(voters_bad, a_refused_first_command)
{
    struct voters_fixture *fixture = voters_fixture_create(23);
    struct metadata_node *voter = NULL;

    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    while (voter == NULL) {
        voters_fixture_step(fixture);
        for (unsigned i = 0; i < VOTERS; i++) {
            if (fixture->ones[i].voter != NULL && fixture->ones[i].voter->duties.is_busy)
                voter = fixture->ones[i].voter;
        }
    }
    uint32_t limit = voter->raft->options.waiting_limit;
    uint64_t term = raft_current_term(&voter->raft->raft);
    voter->raft->options.waiting_limit = 0;
    run_for(fixture, 100);
    voter->raft->options.waiting_limit = limit;
    run_for(fixture, 1000);
    cr_expect(voter->reconcile.is_leading);
    cr_expect_eq(raft_current_term(&voter->raft->raft), term);
    voters_fixture_destroy(fixture);
}

static void on_watch_begin(void *context)
{
    (*(unsigned *)context)++;
}

static void on_watch_row(const struct meta_row *row, void *context)
{
    (void)row;
    (void)context;
}

static void on_watch_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    (void)index;
    (void)time_ms;
    (void)is_snapshot;
    (void)context;
}

/* Goal: where nobody leads, a node does not load the state again and again from one voter after the
 * other; when somebody does, it hears of that soon. Method: one voter is dead and two do not reach
 * each other for ten minutes. */
Test(voters_bad, nobody_leads_for_long)
{
    struct voters_fixture *fixture = three(24);
    unsigned snapshots = 0;
    const struct meta_client_watch_handlers hears = { on_watch_begin, on_watch_row, on_watch_index,
        &snapshots };

    meta_client_watch(fixture->meta, &hears, true);
    run_for(fixture, 1000);
    cr_assert_eq(snapshots, 1);
    voters_fixture_kill(fixture, 0);
    env_sim_cut(fixture->ones[1].node, fixture->ones[2].node, true);
    env_sim_cut(fixture->ones[2].node, fixture->ones[1].node, true);
    run_for(fixture, 600000);
    cr_expect_eq(voters_fixture_leader(fixture), -1);
    cr_expect_leq(snapshots, 4, "%u", snapshots);
    voters_fixture_heal(fixture);
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    work(fixture, 3);
    run_for(fixture, 1000);
    cr_expect_geq(meta_client_watch_index(fixture->meta), fixture->answered);
    voters_fixture_destroy(fixture);
}

/* Goal: one voter forgot, and was told of for a while; then the other one forgets, too. That is
 * news, and the worse: two of three are a quorum. */
Test(voters_bad, the_second_that_forgot_is_told)
{
    struct voters_fixture *fixture = three(24);
    int leader = voters_fixture_leader(fixture);
    struct raft_node *to = fixture->ones[leader].voter->raft;
    struct rpc_client_options options = { .env = fixture->client_env };
    struct shot shot;
    uint64_t told = 0;
    bool is_closed = false;

    work(fixture, 10);
    run_for(fixture, 500);
    (void)text_format(
        options.address.host, sizeof(options.address.host), "m%u", (unsigned)leader + 1);
    options.address.port = 9700;
    memcpy(options.cluster_uuid, fixture->cluster.bytes, sizeof(options.cluster_uuid));
    struct rpc_client *client = rpc_client_create(&options);
    for (unsigned i = 1; i < VOTERS; i++) {
        unsigned other = ((unsigned)leader + i) % VOTERS;
        struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };
        struct raft_envelope envelope = { .from_id = other + 1,
            .from_disk = raft_voters_find(&to->voters, other + 1)->disk,
            .incarnation = fixture->ones[other].voter->id.identity.incarnation,
            .sequence = 1u << 30,
            .to_id = (uint64_t)leader + 1,
            .to_disk = to->options.disk };

        message.append_entries_result = (struct raft_append_entries_result){
            .term = to->log.state.term, .rejected = 5, .last_log_index = 3
        };
        told = env_sim_log_errors(fixture->world);
        for (unsigned tick = 0; tick < (i == 1 ? 300 : 200); tick++) { /* 15 s and 10 s */
            envelope.sequence++;
            cr_assert_eq(shoot_message(fixture, client, &shot, &envelope, &message), STATUS_OK);
        }
        run_for(fixture, 20);
        cr_expect_gt(env_sim_log_errors(fixture->world), told, "voter %u", other + 1);
    }
    rpc_client_close(client, client_on_closed, &is_closed);
    while (!is_closed)
        voters_fixture_step(fixture);
    voters_fixture_destroy(fixture);
}
