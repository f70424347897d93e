/* The whole node in the simulated room: opening, refusing what is not its own, a start over the
 * same directory, commands that survive, and what a closed or failed node says. */
#include "meta/tests/meta_room.h"
#include "meta/voter_private.h"

#include "base/text.h"

/* Goal: what was answered is there after an orderly stop, a kill and a power cut. Method: a topic,
 * then each kind of stop in turn; the same command again is "unchanged". */
Test(voter, answers_survive_every_kind_of_stop)
{
    struct meta_room room;
    struct meta_room_answer answer;
    struct meta_command instance = meta_room_instance("default", 4);
    uint64_t term = 0;

    meta_room_init(&room, 1);
    for (int round = 0; round < 4; round++) {
        struct voter_status status;
        char name[16];

        cr_assert(meta_room_start(&room), "%s", room.reason);
        voter_status(room.voter, &status);
        cr_assert_gt(status.raft.term, term);
        term = status.raft.term;
        cr_assert_eq(room.voter->id.identity.incarnation, (uint64_t)round + 1); /* counts starts */
        cr_assert(status.raft.is_leader);
        cr_assert_null(voter_not_ready(room.voter));
        meta_room_command(&room, &instance, &answer);
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
        cr_assert_str_eq(answer.text, round == 0 ? "" : "unchanged");
        for (int i = 0; i <= round; i++) {
            (void)text_format(name, sizeof(name), "topic-%d", i);
            struct meta_command topic = meta_room_topic(1, name, 8);
            meta_room_command(&room, &topic, &answer);
            cr_assert_eq(answer.status, STATUS_OK);
            cr_assert_str_eq(answer.text, i == round ? "" : "unchanged");
        }
        if (round == 0)
            meta_room_close(&room);
        else if (round == 1)
            env_sim_node_kill(room.node);
        else
            meta_room_crash(&room);
        room.voter = NULL;
    }
    meta_room_deinit(&room);
}

/* Goal: each refusal at start has its sentence and touches nothing. */
Test(voter, refuses_what_is_not_its_own)
{
    struct meta_room room;

    meta_room_init(&room, 2);
    room.config.bootstrap = false;
    cr_assert(!meta_room_start(&room));
    cr_assert_str_eq(room.reason,
        "/meta: no metadata node is here; make the first one of a cluster with --bootstrap");
    meta_room_close(&room);

    room.config.bootstrap = true;
    meta_room_file_put(&room, "raft.db", "x", 1);
    cr_assert(!meta_room_start(&room));
    cr_assert_str_eq(
        room.reason, "/meta: has raft.db but no node.id: --bootstrap needs an empty directory");
    meta_room_close(&room);
    env_sim_disk_wipe(room.node);

    cr_assert(meta_room_start(&room), "%s", room.reason);
    meta_room_close(&room);
    room.config.bootstrap = false;
    room.cluster = meta_room_uuid(0xC2);
    cr_assert(!meta_room_start(&room));
    cr_assert_not_null(strstr(room.reason, "this directory belongs to cluster c1c1c1"));
    cr_assert_not_null(strstr(room.reason, "not to c2c2c2"));
    meta_room_close(&room);
    room.cluster = meta_room_uuid(0xC1);
    cr_assert(meta_room_start(&room), "%s", room.reason);
    meta_room_close(&room);

    struct node_identity storage = {
        .role = META_ROLE_STORAGE, .cluster = room.cluster, .incarnation = 1
    };
    uint8_t bytes[NODE_IDENTITY_BYTES];
    node_identity_encode(&storage, bytes);
    meta_room_file_put(&room, "node.id", bytes, sizeof(bytes));
    cr_assert(!meta_room_start(&room));
    cr_assert_str_eq(
        room.reason, "/meta: this directory belongs to a storage node, not to a metadata node");
    meta_room_close(&room);
    bytes[8] = 9;
    meta_room_file_put(&room, "node.id", bytes, sizeof(bytes));
    cr_assert(!meta_room_start(&room));
    cr_assert_not_null(strstr(room.reason, "node.id is of a later version"));
    meta_room_close(&room);
    meta_room_file_put(&room, "node.id", "rubbish", 7);
    cr_assert(!meta_room_start(&room));
    cr_assert_not_null(strstr(room.reason, "node.id is damaged"));
    meta_room_deinit(&room);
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
    struct meta_room room;
    struct env *env;

    meta_room_init(&room, 3);
    cr_assert(meta_room_start(&room), "%s", room.reason);
    struct voter *first = room.voter;
    cr_assert(!meta_room_start(&room));
    cr_assert_str_eq(room.reason, "/meta: another process is using this directory");
    meta_room_close(&room);
    cr_assert_null(room.voter);
    (void)first; /* its machine is off now */

    env = env_sim_node_start(room.node);
    struct env_listener *listener;
    uint32_t pid;
    struct env_listen_options options = { .address = { .host = "m", .port = 9701 },
        .backlog = 1,
        .on_accept = take_nothing,
        .inherited_fd = -1 };
    cr_assert_eq(env_listen(env, &options, &listener, &pid), STATUS_OK);
    room.env = env;
    cr_assert(!meta_room_start(&room));
    cr_assert_not_null(strstr(room.reason, "--listen: m:9701"), "%s", room.reason);
    meta_room_close(&room);

    env_sim_disk_limit(room.node, 4096);
    cr_assert(!meta_room_start(&room));
    cr_assert_not_null(strstr(room.reason, "the disk is full"), "%s", room.reason);
    meta_room_close(&room);
    env_sim_disk_limit(room.node, 0);
    cr_assert(meta_room_start(&room), "%s", room.reason);
    meta_room_deinit(&room);
}

/* Goal: a database that lost its tail, or an older copy of it, refuses to serve and
 * says the way out; so does one whose head file is gone. */
Test(voter, a_database_behind_its_head_refuses_to_serve)
{
    struct meta_room room;
    struct meta_room_answer answer;
    struct meta_command instance = meta_room_instance("default", 1);
    struct mem mem;
    size_t old_bytes, new_bytes, head_bytes;

    mem_init(&mem, 0);
    meta_room_init(&room, 4);
    cr_assert(meta_room_start(&room), "%s", room.reason);
    meta_room_close(&room);
    uint8_t *old = meta_room_file_get(&room, &mem, "raft.db", &old_bytes);
    cr_assert(meta_room_start(&room));
    meta_room_command(&room, &instance, &answer);
    cr_assert_eq(answer.status, STATUS_OK);
    meta_room_close(&room);
    uint8_t *newer = meta_room_file_get(&room, &mem, "raft.db", &new_bytes);
    uint8_t *head = meta_room_file_get(&room, &mem, "head", &head_bytes);

    meta_room_file_put(&room, "raft.db", old, old_bytes);
    cr_assert(!meta_room_start(&room));
    cr_assert_eq(room.status, STATUS_CORRUPT);
    cr_assert_not_null(strstr(room.reason, "raft.db is behind its head file"), "%s", room.reason);
    cr_assert_not_null(strstr(room.reason, "Restore the whole directory from a backup, or start"
                                           " over with an empty directory and --bootstrap"));
    meta_room_close(&room);
    meta_room_file_put(&room, "raft.db", newer, new_bytes);
    cr_assert(meta_room_start(&room), "%s", room.reason);
    meta_room_close(&room);

    head = (uint8_t *)mem_realloc(&mem, head, head_bytes);
    memset(head, 0, head_bytes);
    meta_room_file_put(&room, "head", head, head_bytes);
    cr_assert(!meta_room_start(&room));
    cr_assert_not_null(strstr(room.reason, "the head file beside raft.db cannot be read"));
    mem_free(&mem, old);
    mem_free(&mem, newer);
    mem_free(&mem, head);
    meta_room_deinit(&room);
    mem_deinit(&mem);
}

/* Goal: SQLite drops a damaged tail of its WAL without a word; the head tells. Method: kill -9
 * leaves answers in raft.db-wal; bits rot in its last frame. */
Test(voter, a_rotten_tail_of_the_wal_is_found)
{
    struct meta_room room;
    struct meta_room_answer answer;
    struct meta_command instance = meta_room_instance("default", 1);
    struct mem mem;
    size_t wal_bytes;

    mem_init(&mem, 0);
    meta_room_init(&room, 5);
    cr_assert(meta_room_start(&room), "%s", room.reason);
    meta_room_command(&room, &instance, &answer);
    cr_assert_eq(answer.status, STATUS_OK);
    meta_room_crash(&room);
    uint8_t *wal = meta_room_file_get(&room, &mem, "raft.db-wal", &wal_bytes);
    mem_free(&mem, wal);
    cr_assert_gt(wal_bytes, 8192);
    cr_assert_eq(
        env_sim_disk_rot(room.node, META_ROOM_DIR "/raft.db-wal", wal_bytes - 2048, 1024, 3),
        STATUS_OK);
    cr_assert(!meta_room_start(&room), "rot of the tail was not found");
    cr_assert_not_null(strstr(room.reason, "raft.db is behind its head file"), "%s", room.reason);
    meta_room_deinit(&room);
    mem_deinit(&mem);
}

/* Goal: state.db proves itself by its hash. Method: rot in it after an orderly stop; either the
 * bits meant nothing (and the hash is right), or the node refuses. */
Test(voter, rot_of_the_state_is_found)
{
    struct meta_room room;
    struct meta_room_answer answer;
    struct meta_command instance = meta_room_instance("default", 256);
    struct voter_status before, after;
    struct mem mem;
    struct prng prng;
    size_t size;
    unsigned refused = 0;

    mem_init(&mem, 0);
    prng_init(&prng, 7);

    for (uint64_t seed = 0; seed < 24; seed++) {
        meta_room_init(&room, 100 + seed);
        cr_assert(meta_room_start(&room), "%s", room.reason);
        meta_room_command(&room, &instance, &answer);
        voter_status(room.voter, &before);
        meta_room_close(&room);
        uint8_t *bytes = meta_room_file_get(&room, &mem, "state.db", &size);
        for (unsigned i = 0; i < 4; i++) { /* in the pages that hold rows */
            size_t at = 86016 + (size_t)prng_below(&prng, size - 86016);

            bytes[at] ^= (uint8_t)(1u << prng_below(&prng, 8));
        }
        meta_room_file_put(&room, "state.db", bytes, size);
        mem_free(&mem, bytes);
        if (meta_room_start(&room)) {
            meta_room_command(&room, &instance, &answer);
            cr_assert_eq(answer.status, STATUS_OK);
            cr_assert_str_eq(answer.text, "unchanged");
            voter_status(room.voter, &after);
            cr_assert_gt(after.raft.applied_index, before.raft.applied_index);
        } else {
            cr_assert_not_null(strstr(room.reason, "state.db is damaged"), "%s", room.reason);
            refused++;
        }
        meta_room_deinit(&room);
    }
    cr_assert_gt(refused, 12, "%u of 24", refused);
    mem_deinit(&mem);
}

/* Goal: a disk that fails while serving stops the node with a sentence, and who waited is in doubt.
 */
Test(voter, a_failed_disk_stops_the_node)
{
    struct meta_room room;
    struct meta_room_answer answer;
    struct meta_command instance = meta_room_instance("default", 1);

    for (uint32_t nth = 1; nth <= 12; nth++) {
        meta_room_init(&room, 200 + nth);
        cr_assert(meta_room_start(&room), "%s", room.reason);
        env_sim_disk_fail(room.node, nth);
        meta_room_command(&room, &instance, &answer);
        if (room.is_failed) {
            cr_assert_neq(answer.status, STATUS_OK);
            cr_assert_not_null(strstr(room.reason, "the node stops"), "%s", room.reason);
            cr_assert_str_eq(voter_not_ready(room.voter), "failed");
            meta_room_close(&room);
            cr_assert(meta_room_start(&room), "%s", room.reason);
            meta_room_command(&room, &instance, &answer);
        }
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
        meta_room_deinit(&room);
    }
}
