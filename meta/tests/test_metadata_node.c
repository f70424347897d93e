/* The whole node in the simulated backend: opening, refusing what is not its own, a start over the
 * same directory, commands that survive, and what a closed or failed node says. */
#include "meta/tests/meta_fixture.h"
#include "net/program/start_refusal.h"
#include "meta/node/metadata_node_private.h"

#include "base/text.h"

/* Goal: what was answered is there after an orderly stop, a kill and a power cut. Method: a topic,
 * then each kind of stop in turn; the same command again is "unchanged". */
Test(voter, answers_survive_every_kind_of_stop)
{
    struct meta_fixture fixture;
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 4);
    uint64_t term = 0;

    meta_fixture_init(&fixture, 1);
    for (int round = 0; round < 4; round++) {
        struct metadata_node_status status;
        char name[16];

        cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
        metadata_node_status(fixture.voter, &status);
        cr_assert_gt(status.raft.term, term);
        term = status.raft.term;
        cr_assert_eq(
            fixture.voter->id.identity.incarnation, (uint64_t)round + 1); /* counts starts */
        cr_assert(status.raft.is_leader);
        cr_assert_null(metadata_node_not_ready(fixture.voter));
        meta_fixture_command(&fixture, &instance, &answer);
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
        cr_assert_str_eq(answer.text, round == 0 ? "" : "unchanged");
        for (int i = 0; i <= round; i++) {
            (void)text_format(name, sizeof(name), "topic-%d", i);
            struct meta_command topic = meta_fixture_topic(1, name, 8);
            meta_fixture_command(&fixture, &topic, &answer);
            cr_assert_eq(answer.status, STATUS_OK);
            cr_assert_str_eq(answer.text, i == round ? "" : "unchanged");
        }
        if (round == 0)
            meta_fixture_close(&fixture);
        else if (round == 1)
            env_sim_node_kill(fixture.node);
        else
            meta_fixture_crash(&fixture);
        fixture.voter = NULL;
    }
    meta_fixture_deinit(&fixture);
}

/* A recovery from a copy of the directory needs a checkpoint, however young the cluster was. */
Test(voter, the_first_checkpoint_is_not_delayed)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + UINT64_C(1000000000));
    cr_assert_gt(store_durable_index(fixture.voter->store), 0);
    meta_fixture_close(&fixture);
    meta_fixture_deinit(&fixture);
}

/* The refusal says what is wrong, and ends with the remedy for a voter. */
static void expect_reason(const struct meta_fixture *fixture, const char *words)
{
    cr_expect_not_null(strstr(fixture->reason, words), "%s", fixture->reason);
    cr_expect_not_null(strstr(fixture->reason, REFUSAL_VOTER), "%s", fixture->reason);
}

/* Goal: each refusal at start has its sentence and touches nothing. */
Test(voter, refuses_what_is_not_its_own)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 2);
    fixture.config.bootstrap = false;
    cr_assert(!meta_fixture_start(&fixture));
    expect_reason(&fixture, "/meta: no metadata node is here. Create a cluster's first node "
                            "with --bootstrap, or add a node with --join");
    meta_fixture_close(&fixture);

    meta_fixture_file_put(&fixture, "raft.db", "x", 1);
    for (unsigned i = 0; i < 2; i++) {
        fixture.config.bootstrap = i == 1;
        cr_assert(!meta_fixture_start(&fixture));
        expect_reason(&fixture, "/meta: has raft.db but no node.id");
        meta_fixture_close(&fixture);
    }
    env_sim_disk_wipe(fixture.node);

    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_close(&fixture);
    fixture.config.bootstrap = false;
    fixture.cluster = meta_fixture_uuid(0xC2);
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_not_null(strstr(fixture.reason, "this directory belongs to cluster c1c1c1"));
    cr_assert_not_null(strstr(fixture.reason, "not to c2c2c2"));
    meta_fixture_close(&fixture);
    fixture.cluster = meta_fixture_uuid(0xC1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_close(&fixture);

    struct node_identity storage = {
        .role = META_ROLE_STORAGE, .cluster = fixture.cluster, .incarnation = 1
    };
    uint8_t bytes[NODE_IDENTITY_BYTES + 1] = { 0 }; /* a later version is longer */
    node_identity_encode(&storage, bytes);
    meta_fixture_file_put(&fixture, "node.id", bytes, NODE_IDENTITY_BYTES);
    cr_assert(!meta_fixture_start(&fixture));
    expect_reason(&fixture, "/meta: this directory belongs to a storage node");
    meta_fixture_close(&fixture);
    bytes[8] = 9;
    meta_fixture_file_put(&fixture, "node.id", bytes, sizeof(bytes));
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_not_null(strstr(fixture.reason, "node.id is of a later version"));
    meta_fixture_close(&fixture);
    meta_fixture_file_put(&fixture, "node.id", "rubbish", 7);
    cr_assert(!meta_fixture_start(&fixture));
    expect_reason(&fixture, "/meta: node.id is damaged");
    meta_fixture_deinit(&fixture);
}

/* Goal: a state.db that is intact, but comes from another cluster, is not served. */
Test(voter, refuses_the_state_of_another_cluster)
{
    struct meta_fixture fixture;
    struct mem mem;
    size_t size_bytes;

    mem_init(&mem, 0);
    meta_fixture_init(&fixture, 6);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_close(&fixture);
    uint8_t *foreign = meta_fixture_file_get(&fixture, &mem, "state.db", &size_bytes);
    env_sim_disk_wipe(fixture.node);
    fixture.cluster = meta_fixture_uuid(0xC2);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_close(&fixture);
    meta_fixture_file_put(&fixture, "state.db", foreign, size_bytes);
    cr_assert(!meta_fixture_start(&fixture));
    expect_reason(&fixture, "/meta: state.db belongs to another cluster");
    mem_free(&mem, foreign);
    meta_fixture_deinit(&fixture);
    mem_deinit(&mem);
}

static void take_nothing(struct env_listener *listener, struct env_stream *stream, void *context)
{
    (void)listener;
    (void)stream;
    (void)context;
}

/* Goal: two nodes in one directory, a port that is taken, a full disk. */
Test(voter, refuses_what_is_taken_or_full)
{
    struct meta_fixture fixture;
    struct env *env;

    meta_fixture_init(&fixture, 3);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    struct metadata_node *first = fixture.voter;
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_str_eq(
        fixture.reason, "/meta: another process is using this directory. Stop it, or check --data");
    meta_fixture_close(&fixture);
    cr_assert_null(fixture.voter);
    (void)first; /* its machine is off now */

    env = env_sim_node_start(fixture.node);
    struct env_listener *listener;
    uint32_t pid;
    struct env_listen_options options = {
        .address = { .host = "m", .port = 9701 }, .backlog = 1, .on_accept = take_nothing
    };
    cr_assert_eq(env_listen(env, &options, &listener, &pid), STATUS_OK);
    fixture.env = env;
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_not_null(strstr(fixture.reason, "--listen: m:9701"), "%s", fixture.reason);
    meta_fixture_close(&fixture);

    env_sim_disk_limit(fixture.node, 4096);
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_not_null(strstr(fixture.reason, "the disk is full"), "%s", fixture.reason);
    meta_fixture_close(&fixture);
    env_sim_disk_limit(fixture.node, 0);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_deinit(&fixture);
}

/* Goal: a database that lost its tail, or an older copy of it, refuses to serve and
 * says the way out; so does one whose head file is gone. */
Test(voter, a_database_behind_its_head_refuses_to_serve)
{
    struct meta_fixture fixture;
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 1);
    struct mem mem;
    size_t old_bytes, new_bytes, head_bytes;

    mem_init(&mem, 0);
    meta_fixture_init(&fixture, 4);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_close(&fixture);
    uint8_t *old = meta_fixture_file_get(&fixture, &mem, "raft.db", &old_bytes);
    cr_assert(meta_fixture_start(&fixture));
    meta_fixture_command(&fixture, &instance, &answer);
    cr_assert_eq(answer.status, STATUS_OK);
    meta_fixture_close(&fixture);
    uint8_t *newer = meta_fixture_file_get(&fixture, &mem, "raft.db", &new_bytes);
    uint8_t *head = meta_fixture_file_get(&fixture, &mem, "head", &head_bytes);

    meta_fixture_file_put(&fixture, "raft.db", old, old_bytes);
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_eq(fixture.status, STATUS_CORRUPT);
    expect_reason(&fixture, "raft.db is behind its head file");
    meta_fixture_close(&fixture);
    meta_fixture_file_put(&fixture, "raft.db", newer, new_bytes);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_close(&fixture);

    head = (uint8_t *)mem_realloc(&mem, head, head_bytes);
    memset(head, 0, head_bytes);
    meta_fixture_file_put(&fixture, "head", head, head_bytes);
    cr_assert(!meta_fixture_start(&fixture));
    cr_assert_not_null(strstr(fixture.reason, "the head file beside raft.db cannot be read"));
    mem_free(&mem, old);
    mem_free(&mem, newer);
    mem_free(&mem, head);
    meta_fixture_deinit(&fixture);
    mem_deinit(&mem);
}

/* Goal: SQLite drops a damaged tail of its WAL without a word; the head tells. Method: kill -9
 * leaves answers in raft.db-wal; bits rot in its last frame. */
Test(voter, a_rotten_tail_of_the_wal_is_found)
{
    struct meta_fixture fixture;
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 1);
    struct mem mem;
    size_t wal_bytes;

    mem_init(&mem, 0);
    meta_fixture_init(&fixture, 5);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_command(&fixture, &instance, &answer);
    cr_assert_eq(answer.status, STATUS_OK);
    meta_fixture_crash(&fixture);
    uint8_t *wal = meta_fixture_file_get(&fixture, &mem, "raft.db-wal", &wal_bytes);
    mem_free(&mem, wal);
    cr_assert_gt(wal_bytes, 8192);
    cr_assert_eq(
        env_sim_disk_rot(fixture.node, META_FIXTURE_DIR "/raft.db-wal", wal_bytes - 2048, 1024, 3),
        STATUS_OK);
    cr_assert(!meta_fixture_start(&fixture), "rot of the tail was not found");
    cr_assert_not_null(
        strstr(fixture.reason, "raft.db is behind its head file"), "%s", fixture.reason);
    meta_fixture_deinit(&fixture);
    mem_deinit(&mem);
}

/* Goal: state.db proves itself by its hash. Method: rot in it after an orderly stop; either the
 * bits meant nothing (and the hash is right), or the node refuses. */
Test(voter, rot_of_the_state_is_found)
{
    struct meta_fixture fixture;
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 256);
    struct metadata_node_status before, after;
    struct mem mem;
    struct prng prng;
    size_t size;
    unsigned refused = 0;

    mem_init(&mem, 0);
    prng_init(&prng, 7);

    for (uint64_t seed = 0; seed < 24; seed++) {
        meta_fixture_init(&fixture, 100 + seed);
        cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
        meta_fixture_command(&fixture, &instance, &answer);
        metadata_node_status(fixture.voter, &before);
        meta_fixture_close(&fixture);
        uint8_t *bytes = meta_fixture_file_get(&fixture, &mem, "state.db", &size);
        for (unsigned i = 0; i < 4; i++) { /* in the pages that hold rows */
            size_t at = 86016 + (size_t)prng_below(&prng, size - 86016);

            bytes[at] ^= (uint8_t)(1u << prng_below(&prng, 8));
        }
        meta_fixture_file_put(&fixture, "state.db", bytes, size);
        mem_free(&mem, bytes);
        if (meta_fixture_start(&fixture)) {
            meta_fixture_command(&fixture, &instance, &answer);
            cr_assert_eq(answer.status, STATUS_OK);
            cr_assert_str_eq(answer.text, "unchanged");
            metadata_node_status(fixture.voter, &after);
            cr_assert_gt(after.raft.applied_index, before.raft.applied_index);
        } else {
            cr_assert_not_null(strstr(fixture.reason, "state.db is damaged"), "%s", fixture.reason);
            refused++;
        }
        meta_fixture_deinit(&fixture);
    }
    cr_assert_gt(refused, 12, "%u of 24", refused);
    mem_deinit(&mem);
}

/* Goal: a disk that fails while serving stops the node with a sentence, and who waited is
 * uncertain.  */
Test(voter, a_failed_disk_stops_the_node)
{
    struct meta_fixture fixture;
    struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("default", 1);

    for (uint32_t nth = 1; nth <= 12; nth++) {
        meta_fixture_init(&fixture, 200 + nth);
        cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
        env_sim_disk_fail(fixture.node, nth);
        meta_fixture_command(&fixture, &instance, &answer);
        if (fixture.is_failed) {
            cr_assert_neq(answer.status, STATUS_OK);
            cr_assert_not_null(strstr(fixture.reason, "the node stops"), "%s", fixture.reason);
            cr_assert_str_eq(metadata_node_not_ready(fixture.voter), "failed");
            meta_fixture_close(&fixture);
            cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
            meta_fixture_command(&fixture, &instance, &answer);
        }
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
        meta_fixture_deinit(&fixture);
    }
}
