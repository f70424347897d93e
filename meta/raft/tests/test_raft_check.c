/* The guards around libraft, each broken on purpose: what must abort aborts, what must be refused
 * is. */
#include <criterion/criterion.h>
#include <criterion/parameterized.h>

#include "meta/raft/tests/raft_check_fixture.h"

/* The right order passes, so that the cases below fail for their own reason. */
Test(raft_check, the_right_order_passes)
{
    struct fixture fixture;
    struct raft_event timeout = { .type = RAFT_TIMEOUT };

    start(&fixture, 2, 1, 1);
    cr_assert_eq(raft_state(&fixture.raft), RAFT_LEADER);
    submit(&fixture, RAFT_COMMAND, 2);
    cr_assert_eq(raft_commit_index(&fixture.raft), 1);
    persisted(&fixture, 3);
    cr_assert_eq(raft_commit_index(&fixture.raft), 3);
    fixture.now_ms += 100;
    step(&fixture, &timeout);
    finish(&fixture);
}

/* ---- each guard, broken on purpose. All but the broken thing is right: `start` passed. ------- */

static void start_wrong(struct fixture *fixture, raft_term term, raft_id vote, raft_index index,
    raft_index snapshot, enum raft_entry_type type, raft_term entry_term)
{
    struct raft_event event = { .type = RAFT_START };
    struct raft_snapshot_metadata metadata = { .index = snapshot };
    struct raft_entry entry = { .term = entry_term, .type = type };

    set_up(fixture);
    entry.buf = fixture->conf;
    entry.batch = entry.buf.base;
    event.start.term = term;
    event.start.voted_for = vote;
    event.start.start_index = index;
    event.start.entries = &entry;
    event.start.n_entries = 1;
    if (snapshot > 0)
        event.start.metadata = &metadata;
    event.time = fixture->now_ms;
    raft_check_before(&fixture->check, &fixture->raft, &event);
}

static void start_twice(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_START };

    start(f, 2, 1, 1);
    event.start.start_index = 1;
    event.start.voted_for = 1;
    step(f, &event);
}

static void t6_index_zero(struct fixture *f)
{
    start_wrong(f, 2, 1, 0, 5, RAFT_COMMAND, 1);
}

static void start_behind_snapshot(struct fixture *f)
{
    start_wrong(f, 2, 1, 7, 5, RAFT_COMMAND, 1);
}

static void start_in_the_midst(struct fixture *f)
{
    start_wrong(f, 2, 1, 2, 0, RAFT_CHANGE, 1);
}

static void start_without_configuration(struct fixture *f)
{
    start_wrong(f, 2, 1, 1, 0, RAFT_COMMAND, 1);
}

static void start_term_zero(struct fixture *f)
{
    start_wrong(f, 2, 1, 1, 0, RAFT_CHANGE, 0);
}

static void start_term_above(struct fixture *f)
{
    set_up(f);
    f->check.is_sole_voter = false; /* T3 would say so too */
    struct raft_event event = { .type = RAFT_START, .time = f->now_ms };
    struct raft_entry entry = { .term = 3, .type = RAFT_CHANGE };
    event.start.term = 2;
    event.start.start_index = 1;
    event.start.entries = &entry;
    event.start.n_entries = 1;
    raft_check_before(&f->check, &f->raft, &event);
}

static void start_terms_fall(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_START };
    struct raft_entry entries[2] = { { .term = 2, .type = RAFT_CHANGE }, { .term = 1 } };

    set_up(f);
    f->check.is_sole_voter = false;
    event.start.term = 2;
    event.start.start_index = 1;
    event.start.entries = entries;
    event.start.n_entries = 2;
    before(f, &event);
}

static void t3_old_term(struct fixture *f)
{
    start_wrong(f, 1, 1, 1, 0, RAFT_CHANGE, 1);
}

static void t3_no_vote(struct fixture *f)
{
    start_wrong(f, 2, 0, 1, 0, RAFT_CHANGE, 1);
}

static void before_start(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_TIMEOUT };

    set_up(f);
    event.time = f->now_ms;
    raft_check_before(&f->check, &f->raft, &event);
}

static void t13_time_falls(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_TIMEOUT };

    start(f, 2, 1, 1);
    f->now_ms--;
    step(f, &event);
}

static void submit_wrong(struct fixture *f, raft_term term, enum raft_entry_type type, size_t size,
    bool has_batch, unsigned count)
{
    static uint64_t payload[2];
    struct raft_entry entry = { .term = term, .type = type, .buf = { payload, size } };
    struct raft_event event = { .type = RAFT_SUBMIT };

    start(f, 2, 1, 1);
    entry.batch = has_batch ? payload : NULL;
    event.time = f->now_ms;
    event.submit.entries = &entry;
    event.submit.n = count;
    raft_check_before(&f->check, &f->raft, &event);
}

static void submit_nothing(struct fixture *f)
{
    submit_wrong(f, 2, RAFT_COMMAND, 8, true, 0);
}

static void submit_old_term(struct fixture *f)
{
    submit_wrong(f, 1, RAFT_COMMAND, 8, true, 1);
}

static void submit_without_batch(struct fixture *f)
{
    submit_wrong(f, 2, RAFT_COMMAND, 8, false, 1);
}

static void t2_change_not_alone(struct fixture *f)
{
    submit_wrong(f, 2, RAFT_CHANGE, 8, true, 2);
}

static void change(struct fixture *f, const char *before_text, const char *after_text)
{
    struct raft_voters old_voters, new_voters;

    set_up(f);
    cr_assert_eq(raft_voters_parse(bytes_from_text(before_text), &old_voters), STATUS_OK);
    cr_assert_eq(raft_voters_parse(bytes_from_text(after_text), &new_voters), STATUS_OK);
    raft_check_change(&f->check, &old_voters, &new_voters);
}

static void t7_exchanged(struct fixture *f)
{
    change(f, "1@a:1,2@b:1", "1@a:1,3@c:1");
}

static void t8_leader_removed(struct fixture *f)
{
    change(f, "1@a:1,2@b:1", "2@b:1");
}

static void submit_long_barrier(struct fixture *f)
{
    submit_wrong(f, 2, RAFT_BARRIER, 16, true, 1);
}

static void persisted_twice(struct fixture *f)
{
    start(f, 2, 1, 1);
    submit(f, RAFT_COMMAND, 2);
    persisted(f, 3);
    persisted(f, 3);
}

static void persisted_ahead(struct fixture *f)
{
    start(f, 2, 1, 1);
    persisted(f, 2);
}

static void configuration_not_committed(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_CONFIGURATION };

    start(f, 2, 1, 1);
    submit(f, RAFT_COMMAND, 1);
    event.configuration.index = 2;
    event.configuration.conf.n = 1;
    before(f, &event);
}

static void configuration_of_nobody(struct fixture *f)
{
    struct raft_event event = { .type = RAFT_CONFIGURATION };

    start(f, 2, 1, 1);
    event.configuration.index = 1;
    before(f, &event);
}

/* Entries 1 to 3 are committed and durable, 4 is neither. */
static void snapshot_wrong(struct fixture *f, raft_index last, raft_index index, unsigned trailing)
{
    struct raft_event event = { .type = RAFT_SNAPSHOT };

    start(f, 2, 1, 1);
    submit(f, RAFT_COMMAND, 2);
    persisted(f, 3);
    submit(f, RAFT_COMMAND, 1);
    f->check.snapshot = last;
    event.snapshot.metadata.index = index;
    event.snapshot.trailing = trailing;
    before(f, &event);
}

static void t11_trailing(struct fixture *f)
{
    snapshot_wrong(f, 0, 3, 256);
}

static void snapshot_again(struct fixture *f)
{
    snapshot_wrong(f, 3, 3, 257);
}

static void snapshot_not_committed(struct fixture *f)
{
    start(f, 2, 1, 1);
    submit(f, RAFT_COMMAND, 1);
    f->check.persisted = 2; /* durable, and the core was not told */
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    event.snapshot.metadata.index = 2;
    event.snapshot.trailing = 257;
    before(f, &event);
}

static void snapshot_not_durable(struct fixture *f)
{
    start(f, 2, 1, 1);
    submit(f, RAFT_COMMAND, 1);
    persisted(f, 2);
    f->check.persisted = 1;
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    event.snapshot.metadata.index = 2;
    event.snapshot.trailing = 257;
    before(f, &event);
}

static void of_peers(struct fixture *f, enum raft_event_type type)
{
    struct raft_event event = { .type = type };

    start(f, 2, 1, 1);
    before(f, &event);
}

static void received(struct fixture *f)
{
    of_peers(f, RAFT_RECEIVE);
}

static void received_alone(struct fixture *f)
{
    struct raft_message message = {
        .type = RAFT_TIMEOUT_NOW, .server_id = 2, .server_address = "c"
    };
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };

    start(f, 2, 1, 1);
    before(f, &event);
}

static void transferred(struct fixture *f)
{
    of_peers(f, RAFT_TRANSFER);
}

static void caught_up(struct fixture *f)
{
    of_peers(f, RAFT_CATCH_UP);
}

static void installed(struct fixture *f)
{
    of_peers(f, RAFT_PERSISTED_SNAPSHOT);
}

static void refused_a_timeout(struct fixture *f)
{
    start(f, 2, 1, 1);
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, RAFT_NOTLEADER);
}

static void term_falls(struct fixture *f)
{
    start(f, 2, 1, 1);
    f->check.term = 3;
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, 0);
}

static void commit_falls(struct fixture *f)
{
    start(f, 2, 1, 1);
    f->check.commit = 2;
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, 0);
}

static void commit_beyond_the_end(struct fixture *f)
{
    start(f, 2, 1, 1);
    f->raft.commit_index = 2;
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, 0);
}

static void leader_to_candidate(struct fixture *f)
{
    start(f, 2, 1, 1);
    f->raft.state = RAFT_CANDIDATE;
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, 0);
}

static void entries_none(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_ENTRIES };

    start(f, 2, 1, 1);
    update.entries.index = 2; /* and so it would end at the last one */
    after(f, &update, RAFT_SUBMIT, 0);
}

static void entries_cut(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_ENTRIES };

    start(f, 2, 1, 1);
    update.entries.index = 1;
    update.entries.n = 1;
    after(f, &update, RAFT_SUBMIT, 0);
}

static void entries_beyond_the_end(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_ENTRIES };

    start(f, 2, 1, 1);
    update.entries.index = 2;
    update.entries.n = 1;
    after(f, &update, RAFT_SUBMIT, 0);
}

static void log_grows_unsaid(struct fixture *f)
{
    start(f, 2, 1, 1);
    f->check.last = 0;
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, 0);
}

static void snapshot_comes(struct fixture *f)
{
    start(f, 2, 1, 1);
    after(f, &(struct raft_update){ .flags = RAFT_UPDATE_SNAPSHOT }, RAFT_TIMEOUT, 0);
}

static void message_leaves(struct fixture *f)
{
    struct raft_update update = { .flags = RAFT_UPDATE_MESSAGES };

    start(f, 2, 1, 1);
    update.messages.n = 1;
    after(f, &update, RAFT_TIMEOUT, 0);
}

static void vote_for_another(struct fixture *f)
{
    start(f, 2, 1, 1);
    f->raft.voted_for = 2;
    after(f, &(struct raft_update){ .flags = 0 }, RAFT_TIMEOUT, 0);
}

static const struct broken broken[] = {
    { start_twice, "!check->is_started" },
    { t6_index_zero, "index >= 1" },
    { start_behind_snapshot, "index <= snapshot->index + 1" },
    { start_in_the_midst, "index == 1" },
    { start_without_configuration, "event->start.entries[0].type == RAFT_CHANGE" },
    { start_term_zero, "event->start.entries[i].term >= 1" },
    { start_term_above, "event->start.entries[i].term <= event->start.term" },
    { start_terms_fall, "event->start.entries[i].term >= event->start.entries[i - 1].term" },
    { t3_old_term,
        "!(check->is_sole_voter) || (event->start.entries[i].term < event->start.term)" },
    { t3_no_vote, "!(check->is_sole_voter) || (event->start.voted_for == check->id)" },
    { before_start, "check->is_started" },
    { t13_time_falls, "event->time >= check->time_ms" },
    { submit_nothing, "event->submit.n > 0" },
    { submit_old_term, "entry->term == raft_current_term(raft)" },
    { submit_without_batch, "entry->batch != NULL" },
    { t2_change_not_alone, "!(entry->type == RAFT_CHANGE) || (event->submit.n == 1)" },
    { t7_exchanged, "before->count - kept + after->count - kept + promoted == 1" },
    { t8_leader_removed, "is_leader_kept" },
    { submit_long_barrier, "!(entry->type == RAFT_BARRIER) || (entry->buf.len == 8)" },
    { persisted_twice, "event->persisted_entries.index > check->persisted" },
    { persisted_ahead, "event->persisted_entries.index <= raft_last_index(raft)" },
    { configuration_not_committed, "event->configuration.index <= raft_commit_index(raft)" },
    { configuration_of_nobody, "event->configuration.conf.n > 0" },
    { t11_trailing, "event->snapshot.trailing > check->inflight_max" },
    { snapshot_again, "event->snapshot.metadata.index > check->snapshot" },
    { snapshot_not_committed, "event->snapshot.metadata.index <= raft_commit_index(raft)" },
    { snapshot_not_durable, "event->snapshot.metadata.index <= check->persisted" },
    { received, "message != NULL" },
    { received_alone, "!check->is_sole_voter" },
    { transferred, "event->transfer.server_id != 0" },
    { caught_up, "false && \"an event that nobody makes\"" },
    { installed, "check->is_installing" },
    { refused_a_timeout, "!(code == RAFT_NOTLEADER || code == RAFT_NOSPACE || code == "
                         "RAFT_CANTCHANGE) || (event->type == RAFT_SUBMIT)" },
    { term_falls, "raft_current_term(raft) >= check->term" },
    { commit_falls, "raft_commit_index(raft) >= check->commit" },
    { commit_beyond_the_end, "!(!check->is_installing) || (raft_commit_index(raft) <= last)" },
    { leader_to_candidate, "state_may_follow(check->state, (enum raft_state)raft_state(raft))" },
    { entries_none, "update->entries.n > 0" },
    { entries_cut, "!(check->is_sole_voter) || (update->entries.index == check->last + 1)" },
    { entries_beyond_the_end, "update->entries.index + update->entries.n - 1 == last" },
    { log_grows_unsaid, "last == check->last" },
    { snapshot_comes, "event->type == RAFT_RECEIVE" },
    { message_leaves, "!(check->is_sole_voter) || ((update->flags & (1 << 4)) == 0)" },
    { vote_for_another, "!(check->is_sole_voter) || (raft_voted_for(raft) == check->id)" },
};

ParameterizedTestParameters(raft_check, each_guard_objects)
{
    static unsigned numbers[ARRAY_COUNT(broken)];

    for (unsigned i = 0; i < ARRAY_COUNT(broken); i++)
        numbers[i] = i;
    return cr_make_param_array(unsigned, numbers, ARRAY_COUNT(broken));
}

ParameterizedTest(unsigned *number, raft_check, each_guard_objects, .exit_code = BROKEN_SEEN_EXIT)
{
    broken_run(&broken[*number]);
}

Test(raft_check, t12_configurations_are_checked_before_they_are_decoded)
{
    struct raft_buffer good = configuration(3);
    uint8_t *bytes = (uint8_t *)good.base;
    struct bytes whole = bytes_make(good.base, good.len);

    cr_assert_eq(raft_check_configuration(whole), STATUS_OK);
    for (size_t cut = 0; cut + 8 < good.len; cut++)
        cr_assert_eq(raft_check_configuration(bytes_make(bytes, cut)), STATUS_CORRUPT);
    bytes[0] = 9; /* format */
    cr_assert_eq(raft_check_configuration(whole), STATUS_CORRUPT);
    bytes[0] = 1;
    for (unsigned count = 0; count < 256; count++) { /* a count that lies */
        bytes[1] = (uint8_t)count;
        if (count != 3)
            cr_assert_eq(raft_check_configuration(whole), STATUS_CORRUPT, "count %u", count);
    }
    bytes[1] = 3;
    bytes[9] = 2; /* id 1 becomes 2: twice */
    cr_assert_eq(raft_check_configuration(whole), STATUS_CORRUPT);
    bytes[9] = 0;
    cr_assert_eq(raft_check_configuration(whole), STATUS_CORRUPT);
    bytes[9] = 1;
    bytes[19] = 7; /* role */
    cr_assert_eq(raft_check_configuration(whole), STATUS_CORRUPT);
    bytes[19] = RAFT_VOTER;
    cr_assert_eq(raft_check_configuration(whole), STATUS_OK);
    raft_free(good.base);
}

Test(raft_check, t4_a_leader_does_not_wake_in_the_past)
{
    cr_assert_eq(raft_check_wake_ms(RAFT_LEADER, 900, 1000, 50), 1025);
    cr_assert_eq(raft_check_wake_ms(RAFT_LEADER, 1050, 1000, 50), 1050);
    cr_assert_eq(raft_check_wake_ms(RAFT_FOLLOWER, 900, 1000, 50), 1001);
    cr_assert_eq(raft_check_wake_ms(RAFT_FOLLOWER, 1300, 1000, 50), 1300);
}
