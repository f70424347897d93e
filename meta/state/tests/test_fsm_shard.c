/* Ownership and seals where lives and answers cross: an old life while the new one serves, a seal
 * that is asked for with another length, a segment that is opened long after the last was sealed.
 */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_heard heard; /* of the last command: tests are processes of their own */

static enum status apply(struct fsm_fixture *fixture, struct meta_command command)
{
    enum status status = fsm_fixture_apply(fixture, &command, &heard);

    fsm_fixture_invariants(fixture);
    return status;
}

static struct meta_command of(enum meta_command_type type, uint64_t incarnation, uint64_t epoch)
{
    struct meta_command command = { .type = type, .shard = { 1 }, .epoch = epoch };

    command.owner = (struct owner_id){ meta_fixture_uuid(0x30), incarnation };
    return command;
}

static struct meta_command roll(uint64_t incarnation, uint64_t epoch, struct segment_id segment,
    uint64_t length, bool open_next)
{
    struct meta_command command = of(META_SEGMENT_ROLL, incarnation, 0);

    command.shard.value = 0;
    command.roll.segment = segment;
    command.roll.epoch = epoch;
    command.roll.length = length;
    command.roll.open_next = open_next;
    return command;
}

static void add_storage(struct fsm_fixture *fixture, uint8_t uuid)
{
    (void)apply(fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, uuid, 1));
    cr_assert_eq(apply(fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, uuid, 1)),
        STATUS_OK);
}

/* Storage nodes from 0x20 on, one for each copy, compute node 0x30 in its first life, an instance
 * with one shard. */
static void world(struct fsm_fixture *fixture, uint8_t replicas)
{
    struct meta_command instance = meta_fixture_instance("default", 1);

    instance.row.instance.replicas = replicas;
    instance.row.instance.ack_quorum = (uint8_t)(replicas / 2 + 1);
    memset(fixture, 0, sizeof(*fixture));
    fsm_fixture_init(fixture);
    for (uint8_t i = 0; i < replicas; i++)
        add_storage(fixture, (uint8_t)(0x20 + i));
    (void)apply(fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 0));
    cr_assert_eq(apply(fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 0x30, 1)),
        STATUS_OK);
    cr_assert_eq(apply(fixture, instance), STATUS_OK);
}

/* Goal: when a node has registered a new life, its old one (a process that was paused, and still
 * renews) gets nothing any more, before the new one owns anything and after. */
Test(fsm_shard, an_old_life_is_fenced)
{
    const struct segment_id none = { { 1 }, 0, 0 }, first = { { 1 }, 1, 1 };
    struct fsm_fixture fixture;

    world(&fixture, 1);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, none, 0, true)), STATUS_OK);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 0)),
        STATUS_OK);
    cr_assert_eq(heard.rows[0].node.incarnation, 2);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 0x30, 1)),
        STATUS_FENCED);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_COMPUTE, 0x30, 1)),
        STATUS_FENCED);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 2, 0)), STATUS_OK);
    cr_assert_eq(heard.rows[0].shard.epoch, 2);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, roll(1, 1, first, 5, true)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, roll(1, 2, first, 5, true)), STATUS_FENCED); /* a guessed epoch */
    cr_assert_eq(apply(&fixture, of(META_SHARD_TRIM, 1, 2)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, of(META_SHARD_RELEASE, 1, 2)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, roll(2, 2, first, 5, true)), STATUS_OK);
    fsm_fixture_deinit(&fixture);
}

/* Goal: the first seal decides, whatever comes later; bases are contiguous, however the
 * next segment comes to be opened. */
Test(fsm_shard, a_seal_is_decided_once_and_the_next_begins_at_its_end)
{
    const struct segment_id none = { { 1 }, 0, 0 }, first = { { 1 }, 1, 1 };
    struct fsm_fixture fixture;

    world(&fixture, 1);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, none, 0, true)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, first, 40, false)), STATUS_OK);
    for (uint64_t length = 39; length <= 41; length += 2) {
        cr_assert_eq(apply(&fixture, roll(1, 1, first, length, false)), STATUS_CONFLICT);
        cr_assert_eq(apply(&fixture, roll(1, 1, first, length, true)), STATUS_CONFLICT);
    }
    cr_assert_eq(apply(&fixture, roll(1, 1, none, 7, true)), STATUS_OK); /* the length of nothing */
    cr_assert_eq(heard.rows[2].segment.base, 40);
    cr_assert_eq(heard.rows[2].segment.id.seq, 2);
    fsm_fixture_deinit(&fixture);
}

static bool has_replica(const struct meta_segment *segment, uint8_t uuid)
{
    bool has = false;

    for (uint8_t i = 0; i < segment->replica_count; i++)
        has |= uuid_equal(segment->replicas[i], meta_fixture_uuid(uuid));
    return has;
}

/* Goal: a storage node that was lost with its disk is given up for ever, but none that serves; the
 * others go on with a copy less until a new one is there. */
Test(fsm_shard, a_lost_storage_node_is_removed)
{
    const struct segment_id none = { { 1 }, 0, 0 }, first = { { 1 }, 1, 1 };
    const struct meta_command back =
        meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x22, 2);
    const struct meta_command lost = meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x22, 1);
    const struct meta_command gone =
        meta_fixture_node(META_NODE_REMOVE, META_ROLE_STORAGE, 0x22, 0);
    struct fsm_fixture fixture;

    world(&fixture, 3);
    cr_assert_eq(apply(&fixture, gone), STATUS_CONFLICT);
    cr_assert_not_null(strstr(heard.text, "stop it first"));
    cr_assert_eq(apply(&fixture, lost), STATUS_OK);
    cr_assert_eq(apply(&fixture, gone), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_REMOVED);
    cr_assert_eq(apply(&fixture, gone), STATUS_OK);
    cr_assert_eq(apply(&fixture, back), STATUS_CONFLICT);
    cr_assert_not_null(strstr(heard.text, "was removed"));
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REMOVE, META_ROLE_STORAGE, 0x77, 0)),
        STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REMOVE, META_ROLE_COMPUTE, 0x30, 0)),
        STATUS_INVALID);

    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, none, 0, true)), STATUS_OK);
    cr_assert(has_replica(&heard.rows[1].segment, 0x20));
    cr_assert(has_replica(&heard.rows[1].segment, 0x21));
    add_storage(&fixture, 0x23);
    cr_assert_eq(apply(&fixture, roll(1, 1, first, 5, true)), STATUS_OK);
    cr_assert(has_replica(&heard.rows[2].segment, 0x23));
    cr_assert(!has_replica(&heard.rows[2].segment, 0x22));
    fsm_fixture_deinit(&fixture);
}

static struct meta_command roll_instead(
    uint64_t epoch, struct segment_id segment, const struct meta_segment *empty)
{
    struct meta_command command = roll(1, epoch, segment, 0, true);

    command.roll.replica_count = empty->replica_count;
    memcpy(command.roll.replicas, empty->replicas, sizeof(command.roll.replicas));
    return command;
}

/* Goal: owners that come and go add no segments to a shard that nobody writes to, whether they gave
 * it back or were lost; what has one entry stays, and so does what the same owner has just opened.
 */
Test(fsm_shard, an_empty_segment_gives_its_place_to_the_next_epoch)
{
    const struct segment_id none = { { 1 }, 0, 0 };
    struct meta_segment open;
    struct fsm_fixture fixture;

    world(&fixture, 3);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, none, 0, true)), STATUS_OK);
    cr_assert_eq(
        apply(&fixture, roll(1, 1, (struct segment_id){ { 1 }, 1, 1 }, 40, true)), STATUS_OK);
    open = heard.rows[2].segment;
    fsm_fixture_raise(&fixture, 2);
    for (uint64_t epoch = 2; epoch < 40; epoch++) {
        const struct segment_id empty = open.id;
        bool is_released = epoch % 2 == 0;

        if (is_released)
            cr_assert_eq(apply(&fixture, roll(1, epoch - 1, empty, 0, false)), STATUS_OK);
        cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_OK);
        cr_assert_eq(heard.row_count, 3, "epoch %lu: %u", epoch, heard.row_count);
        const struct meta_command again = roll_instead(epoch, is_released ? none : empty, &open);
        cr_assert_eq(apply(&fixture, again), STATUS_OK, "%s", heard.text);
        cr_assert_eq(heard.row_count, 3);
        cr_expect(heard.rows[1].deleted);
        cr_expect(segment_equal(heard.rows[1].segment.id, empty));
        open = heard.rows[2].segment;
        cr_expect_eq(open.id.epoch, epoch);
        cr_expect_eq(open.id.seq, 2);
        cr_expect_eq(open.base, 40);
        cr_assert_eq(
            apply(&fixture, again), STATUS_OK, "forgotten, and asked again: %s", heard.text);
        cr_expect(segment_equal(heard.rows[heard.row_count - 1].segment.id, open.id));
    }
    /* Its own: another id is wanted, or late appends would be taken for those of the next. */
    cr_assert_eq(apply(&fixture, roll_instead(39, open.id, &open)), STATUS_OK);
    cr_expect_eq(heard.rows[2].segment.id.seq, 3);
    cr_expect_not(heard.rows[1].deleted, "an earlier version would keep it");
    fsm_fixture_raise(&fixture, 6);
    open = heard.rows[2].segment;
    for (uint32_t i = 0; i < META_ANSWER_ROWS_MAX; i++) { /* more than a shard may have */
        const struct meta_command next = roll(1, 39, open.id, 0, true);

        for (uint32_t again = 0; again < 2; again++) {
            cr_assert_eq(apply(&fixture, next), STATUS_OK, "%s", heard.text);
            cr_assert_eq(heard.row_count, 3);
            cr_assert(heard.rows[1].deleted);
            cr_assert(segment_equal(heard.rows[1].segment.id, open.id));
        }
        cr_assert_eq(heard.rows[2].segment.id.seq, open.id.seq + 1);
        cr_assert_eq(heard.rows[2].segment.base, 40);
        open = heard.rows[2].segment;
    }
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

/* Goal: a shard that has as many segments as it may is no dead end. Method: its owner, which cannot
 * open the next, trims, then opens. */
Test(fsm_shard, who_cannot_open_can_trim, .timeout = 120)
{
    struct segment_id last = { { 1 }, 1, 1 };
    struct meta_command trim;
    struct fsm_fixture fixture;
    uint32_t count = 1;

    world(&fixture, 1);
    cr_assert_eq(apply(&fixture, of(META_SHARD_ACQUIRE, 1, 0)), STATUS_OK);
    cr_assert_eq(
        apply(&fixture, roll(1, 1, (struct segment_id){ { 1 }, 0, 0 }, 0, true)), STATUS_OK);
    while (count < META_ANSWER_ROWS_MAX) {
        const struct meta_command next = roll(1, 1, last, 1, true);

        if (fsm_fixture_apply(&fixture, &next, &heard) != STATUS_OK)
            break;
        count++;
        last.seq++;
    }
    cr_assert_eq(count, META_ANSWER_ROWS_MAX - 1);
    cr_assert_eq(heard.status, STATUS_UNAVAILABLE);
    cr_assert_not_null(strstr(heard.text, "the limit"), "%s", heard.text);
    trim = of(META_SHARD_TRIM, 1, 1);
    trim.position = 1;
    cr_assert_eq(apply(&fixture, trim), STATUS_OK, "%s", heard.text);
    cr_assert_eq(apply(&fixture, roll(1, 1, last, 1, true)), STATUS_OK, "%s", heard.text);
    fsm_fixture_deinit(&fixture);
}
