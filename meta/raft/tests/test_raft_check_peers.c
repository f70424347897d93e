/* The guards that peers make necessary, each broken on purpose; and a follower whose log is cut. */
#include <criterion/criterion.h>
#include <criterion/parameterized.h>

#include "meta/raft/tests/raft_check_fixture.h"

/* One of three voters, a follower: what peers make possible. */
static void start_of_three(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_START };
    struct raft_entry entry = { .term = 1, .type = RAFT_CHANGE };

    set_up(f);
    raft_free(f->conf.base);
    f->conf = configuration(3);
    f->check.is_sole_voter = false;
    entry.buf = f->conf;
    entry.batch = entry.buf.base;
    event.start.term = 1;
    event.start.start_index = 1;
    event.start.entries = &entry;
    event.start.n_entries = 1;
    step(f, &event);
}

static void receive(struct fixture *f, struct raft_message *message)
{
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { message } };

    message->server_id = message->server_id == 0 ? 2 : message->server_id;
    message->server_address = "c";
    before(f, &event);
}

static void received_from_itself(struct fixture *f)
{
    struct raft_message message = { .type = RAFT_TIMEOUT_NOW, .server_id = 1 };

    start_of_three(f);
    receive(f, &message);
}

static void received_as(struct fixture *f, raft_id server_id, const char *server_address)
{
    struct raft_message message = {
        .type = RAFT_TIMEOUT_NOW, .server_id = server_id, .server_address = server_address
    };
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };

    start_of_three(f);
    before(f, &event);
}

static void received_from_nobody(struct fixture *f)
{
    received_as(f, 0, "c");
}

static void received_from_nowhere(struct fixture *f)
{
    received_as(f, 2, NULL);
}

static void t10_vote_result_of_a_follower(struct fixture *f)
{
    struct raft_message message = { .type = RAFT_REQUEST_VOTE_RESULT };

    start_of_three(f);
    receive(f, &message);
}

static uint64_t payload[2];

/* Two entries of term 2; the second is what differs. */
static void received_entries(
    struct fixture *f, enum raft_entry_type second, void *batch, raft_term term)
{
    struct raft_entry entries[2] = { { .term = 2, .type = RAFT_COMMAND, .batch = payload },
        { .term = term, .type = second, .batch = batch } };
    struct raft_message message = { .type = RAFT_APPEND_ENTRIES };

    start_of_three(f);
    message.append_entries.term = 2;
    message.append_entries.entries = entries;
    message.append_entries.n_entries = 2;
    receive(f, &message);
}

static void t1_change_is_not_first(struct fixture *f)
{
    received_entries(f, RAFT_CHANGE, payload, 2);
}

static void received_without_batch(struct fixture *f)
{
    received_entries(f, RAFT_COMMAND, NULL, 2);
}

static void received_two_batches(struct fixture *f)
{
    received_entries(f, RAFT_COMMAND, &payload[1], 2);
}

static void received_of_a_later_term(struct fixture *f)
{
    received_entries(f, RAFT_COMMAND, payload, 3);
}

static void install_while_installing(struct fixture *f)
{
    struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT };

    start_of_three(f);
    f->check.is_installing = true;
    receive(f, &message);
}

static void persisted_while_installing(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_PERSISTED_ENTRIES };

    start_of_three(f);
    f->check.is_installing = true;
    f->check.persisted = 0;
    event.persisted_entries.index = 1;
    before(f, &event);
}

static void installed_another(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_PERSISTED_SNAPSHOT };

    start_of_three(f);
    f->check.is_installing = true;
    event.persisted_snapshot.last = true;
    event.persisted_snapshot.metadata.index = 7;
    before(f, &event);
}

static void installed_in_part(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_PERSISTED_SNAPSHOT };

    start_of_three(f);
    f->check.is_installing = true;
    before(f, &event);
}

static void entries_after_a_hole(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_ENTRIES };

    start_of_three(f);
    update.entries.index = 3;
    update.entries.n = 1;
    after(f, &update, RAFT_RECEIVE, 0);
}

static void entries_while_installing(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_ENTRIES };

    start_of_three(f);
    f->check.is_installing = true;
    update.entries.index = 1;
    update.entries.n = 1;
    after(f, &update, RAFT_RECEIVE, 0);
}

static void snapshot_wrong(struct fixture *f, bool is_last, raft_index index)
{
    struct raft_update update = { .flags = RAFT_UPDATE_SNAPSHOT };

    start_of_three(f);
    update.snapshot.last = is_last;
    update.snapshot.metadata.index = index;
    after(f, &update, RAFT_RECEIVE, 0);
}

static void snapshot_in_part(struct fixture *f)
{
    snapshot_wrong(f, false, 1);
}

static void snapshot_of_before(struct fixture *f)
{
    snapshot_wrong(f, true, 0);
}

static void snapshot_beyond_the_end(struct fixture *f)
{
    snapshot_wrong(f, true, 7);
}

static void entries_below_the_snapshot(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_ENTRIES };

    start_of_three(f);
    f->check.snapshot = 1;
    update.entries.index = 1;
    update.entries.n = 1;
    after(f, &update, RAFT_RECEIVE, 0);
}

static const struct broken broken[] = {
    { received_from_nobody, "message->server_id > 0" },
    { received_from_itself, "message->server_id != check->id" },
    { received_from_nowhere, "message->server_address != NULL" },
    { t10_vote_result_of_a_follower, "raft->state == RAFT_CANDIDATE" },
    { t1_change_is_not_first, "!(entry->type == RAFT_CHANGE) || (i == 0)" },
    { received_without_batch, "entry->batch != NULL" },
    { received_two_batches, "entry->batch == message->append_entries.entries[0].batch" },
    { received_of_a_later_term, "entry->term <= message->append_entries.term" },
    { install_while_installing, "!check->is_installing" },
    { persisted_while_installing, "!check->is_installing" },
    { installed_in_part, "event->persisted_snapshot.last" },
    { installed_another, "event->persisted_snapshot.metadata.index == check->last" },
    { entries_after_a_hole, "update->entries.index <= check->last + 1" },
    { entries_below_the_snapshot, "update->entries.index > check->snapshot" },
    { entries_while_installing, "!check->is_installing" },
    { snapshot_in_part, "update->snapshot.last" },
    { snapshot_of_before, "update->snapshot.metadata.index > check->snapshot" },
    { snapshot_beyond_the_end, "update->snapshot.metadata.index == last" },
};

ParameterizedTestParameters(raft_check_peers, each_guard_objects)
{
    static unsigned numbers[ARRAY_COUNT(broken)];

    for (unsigned i = 0; i < ARRAY_COUNT(broken); i++)
        numbers[i] = i;
    return cr_make_param_array(unsigned, numbers, ARRAY_COUNT(broken));
}

ParameterizedTest(
    unsigned *number, raft_check_peers, each_guard_objects, .exit_code = BROKEN_SEEN_EXIT)
{
    broken_run(&broken[*number]);
}

/* Goal: one of three that hears nothing elects (T13 kept), cuts what a new leader contradicts, and
 * its reported mark falls back with it. */
Test(raft_check_peers, one_of_three_passes)
{
    static struct fixture fixture;
    struct raft_event timeout = { .type = RAFT_TIMEOUT };
    uint8_t *batch;
    struct raft_entry entry = { .term = 2, .type = RAFT_COMMAND };
    struct raft_message message = {
        .type = RAFT_APPEND_ENTRIES, .server_id = 2, .server_address = "c"
    };
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };

    start_of_three(&fixture);
    for (raft_term term = 2; term <= 3; term++) { /* index 2 twice, by two leaders */
        batch = (uint8_t *)raft_malloc(8);
        entry = (struct raft_entry){
            .term = term, .type = RAFT_COMMAND, .buf = { batch, 8 }, .batch = batch
        };
        message.append_entries = (struct raft_append_entries){
            .term = term, .prev_log_index = 1, .prev_log_term = 1, .entries = &entry, .n_entries = 1
        };
        step(&fixture, &event);
        cr_assert_eq(fixture.update.entries.index, 2);
        raft_free(batch);
        cr_assert_eq(fixture.check.persisted, 1);
        persisted(&fixture, 2);
        cr_assert_eq(fixture.check.persisted, 2);
    }
    fixture.now_ms += 10000;
    step(&fixture, &timeout);
    cr_assert_eq(raft_state(&fixture.raft), RAFT_CANDIDATE);
    finish(&fixture);
}

/* T9, and the refusal that nobody filled in. Both only where they belong. */
Test(raft_check_peers, t9_outgoing)
{
    struct raft_message vote = { .type = RAFT_REQUEST_VOTE_RESULT };
    struct raft_message append = { .type = RAFT_APPEND_ENTRIES_RESULT };

    vote.request_vote_result.term = 3;
    vote.request_vote_result.pre_vote = true;
    raft_check_outgoing(&vote, 7, false);
    cr_assert_eq(vote.request_vote_result.term, 7);
    raft_check_outgoing(&vote, 5, false);
    cr_assert_eq(vote.request_vote_result.term, 7, "never lower");
    vote.request_vote_result.vote_granted = true;
    raft_check_outgoing(&vote, 9, false);
    cr_assert_eq(vote.request_vote_result.term, 7, "a grant is as it is");
    vote.request_vote_result.vote_granted = vote.request_vote_result.pre_vote = false;
    raft_check_outgoing(&vote, 9, false);
    cr_assert_eq(vote.request_vote_result.term, 7, "and so is a real vote's refusal");
    append.append_entries_result.last_log_index = 0xDEAD;
    raft_check_outgoing(&append, 9, false);
    cr_assert_eq(append.append_entries_result.last_log_index, 0xDEAD);
    raft_check_outgoing(&append, 9, true);
    cr_assert_eq(append.append_entries_result.last_log_index, 0);
}
