/* A stale state is brought up to what the storage nodes hold. The state has one shard with a sealed
 * segment 1 of five blocks and an open segment 2, both of epoch 1, on three of four nodes. */
#include "base/text.h"
#include "meta/state/salvage/salvage.h"
#include "meta/state/store/store_instance.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define NODES 4u
#define OPEN  UINT64_MAX
#define ERA   (UINT64_C(1) << WITNESS_ERA_BITS)

static struct fsm_fixture fixture; /* tests are processes of their own */
static struct fsm_heard heard;
static uint8_t copy_bytes[NODES][2048], row_bytes[2048], order_bytes[16384];
static struct writer copies[NODES], rows;
static struct witness_holdings told; /* by every node, but for the copies */
static uint32_t answering = 0xf;
static uint32_t row_holders = 0xf; /* the other nodes have a later mark, but no rows */
static char said[8192];
static uint32_t absent_count;

static void apply(struct meta_command command)
{
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
}

static struct meta_command of_owner(enum meta_command_type type, struct meta_roll roll)
{
    return (struct meta_command){ .type = type,
        .shard = { 1 },
        .epoch = 1,
        .owner = { meta_fixture_uuid(0x30), 1 },
        .roll = roll };
}

static void add_storage(uint8_t number)
{
    apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20 + number, 1));
    apply(meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 0x20 + number, 1));
}

static struct meta_command orders(uint32_t queue_count)
{
    struct meta_command command = meta_fixture_topic(1, "orders", queue_count);

    command.row.topic.type = META_TOPIC_NORMAL;
    command.row.topic.permission = META_PERM_READ_WRITE;
    return command;
}

static void begin(void)
{
    struct meta_command instance = meta_fixture_instance("shop", 1);

    instance.row.instance.retention_ms = 86400000;
    instance.row.instance.replicas = 3;
    instance.row.instance.ack_quorum = 2;
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_PARTITIONS);
    for (uint8_t i = 0; i < 3; i++)
        add_storage(i);
    apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 0));
    apply(instance);
    apply(orders(2));
    apply(of_owner(META_SHARD_ACQUIRE, (struct meta_roll){ .epoch = 0 }));
    apply(of_owner(META_SEGMENT_ROLL,
        (struct meta_roll){ .segment.shard = { 1 }, .epoch = 1, .open_next = true }));
    apply(of_owner(META_SEGMENT_ROLL,
        (struct meta_roll){
            .segment = { { 1 }, 1, 1 }, .epoch = 1, .length = 5, .open_next = true }));
    add_storage(3);
    for (uint32_t i = 0; i < NODES; i++)
        copies[i] = writer_make(copy_bytes[i], sizeof(copy_bytes[i]));
    rows = writer_make(row_bytes, sizeof(row_bytes));
}

static void end(void)
{
    fsm_fixture_invariants(&fixture);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(salvage, .init = begin, .fini = end);

/* The nodes in `holders`, a set of bits, have this copy. */
static void hold(uint32_t holders, struct witness_copy copy)
{
    copy.id.shard.value = u64_max(copy.id.shard.value, 1);
    copy.replica_count = 3;
    for (uint8_t i = 0; i < 3; i++)
        copy.replicas[i] =
            uuid_is_zero(copy.replicas[i]) ? meta_fixture_uuid(0x20 + i) : copy.replicas[i];
    for (uint32_t i = 0; i < NODES; i++) {
        if ((holders >> i & 1) != 0)
            witness_copy_encode(&copies[i], &copy);
    }
}

#define COPY(epoch_, seq_, base_, length_, sealed_, ...)                                           \
    (struct witness_copy)                                                                          \
    {                                                                                              \
        .id = { .epoch = epoch_, .seq = seq_ }, .base = base_, .length = length_, .lac = length_,  \
        .sealed_length = sealed_, __VA_ARGS__                                                      \
    }

static enum status run(uint64_t index)
{
    struct writer order = writer_make(order_bytes, sizeof(order_bytes));
    struct salvage salvage = { .mem = fixture.env->mem, .store = fixture.store };
    struct witness_item item;
    uint8_t bytes[8192];

    for (uint8_t i = 0; i < NODES; i++) {
        struct writer one = writer_make(bytes, sizeof(bytes));

        told.node = meta_fixture_uuid(0x20 + i);
        told.copies = writer_slice(&copies[i]);
        told.rows = (row_holders >> i & 1) != 0 ? writer_slice(&rows) : BYTES_NONE;
        told.mark.term = told.mark.index = (row_holders >> i & 1) != 0 ? 0 : 1;
        witness_holdings_encode(&one, &told);
        if ((answering >> i & 1) != 0)
            writer_blob(&order, writer_slice(&one));
    }
    salvage.holdings = writer_slice(&order);
    cr_assert(index == 0 || store_begin(fixture.store) == STATUS_OK);
    enum status status = salvage_run(&salvage, index);
    cr_assert(index == 0 || store_commit(fixture.store, fixture.index = index, 1) == STATUS_OK);
    said[0] = 0;
    for (struct reader in = { salvage.outcome.items }; reader_left(&in) > 0;) {
        size_t used = strlen(said);

        cr_assert_eq(witness_item_decode(&in, &item), STATUS_OK);
        (void)text_format(said + used, sizeof(said) - used, "%s %.*s: %.*s\n",
            item.kind == WITNESS_GONE   ? "gone"
            : item.kind == WITNESS_NOTE ? "note"
                                        : "recovered",
            (int)item.subject.size_bytes, item.subject.base, (int)item.text.size_bytes,
            item.text.base);
    }
    absent_count = salvage.absent_count;
    salvage_deinit(&salvage);
    return status;
}

static bool segment_visit(void *context, const struct meta_row *row)
{
    const struct meta_segment *segment = &row->segment;
    char *text = (char *)context;
    size_t used = strlen(text);

    (void)text_format(text + used, 256 - used, "%u.%llu@%llu%s%llu%s ", segment->id.seq,
        (unsigned long long)segment->id.epoch, (unsigned long long)segment->base,
        segment->state == META_SEGMENT_OPEN ? "+open" : "+", (unsigned long long)segment->length,
        segment->lost_end != 0 ? "lost" : "");
    return true;
}

/* Each segment as "number.epoch@base+length". */
static void expect_segments(const char *wanted)
{
    char text[256] = "";

    cr_assert_eq(
        store_segments(fixture.store, (struct shard_id){ 1 }, segment_visit, text), STATUS_OK);
    cr_assert_str_eq(text, wanted, "%s", text);
}

static struct meta_row get(enum meta_table table, uint64_t a, uint64_t b)
{
    struct meta_row row;

    cr_assert_eq(
        store_get(fixture.store, store_scratch(fixture.store), table, a, b, &row), STATUS_OK);
    return row;
}

#define EXPECT_SAID(text) cr_assert_not_null(strstr(said, text), "%s", said)

Test(salvage, forgotten_segments_come_back_and_a_dry_run_changes_nothing)
{
    uint64_t hash = store_hash(fixture.store);

    hold(7, COPY(1, 1, 0, 5, 5, .first = 0));
    hold(7, COPY(1, 2, 5, 4, OPEN, .first = 0)); /* its last block was never acknowledged */
    hold(1, (struct witness_copy){
                .id = { .epoch = 2, .seq = 3 }, .base = 8, .length = 1, .sealed_length = OPEN });
    hold(6, COPY(4, 3, 8, 6, OPEN, .first = 0)); /* it took the place of that empty one */
    cr_assert_eq(run(0), STATUS_OK);
    EXPECT_SAID("recovered shop-s0: Segments that are back: 1. Its log ends at position 14");
    cr_assert_eq(store_hash(fixture.store), hash);
    cr_assert_eq(run(ERA), STATUS_OK);
    expect_segments("1.1@0+5 2.1@5+3 3.4@8+open0 ");
    const struct meta_shard shard = get(META_TABLE_SHARD, 1, 0).shard;
    cr_assert(
        shard.epoch == 4 + SALVAGE_MARGIN && shard.next_seq == 4 && uuid_is_zero(shard.owner.node));
    cr_assert_null(strstr(said, "gone shop"), "%s", said);
}

Test(salvage, a_trim_and_a_moved_copy_are_followed)
{
    hold(0xb, COPY(1, 2, 5, 3, 3, .first = 1));
    hold(7, COPY(2, 3, 8, 1, OPEN, .first = 0));
    cr_assert_eq(run(ERA), STATUS_OK);
    expect_segments("2.1@5+3 3.2@8+open0 ");
    cr_assert_eq(get(META_TABLE_SHARD, 1, 0).shard.trim, 6);
    const struct meta_segment moved = get(META_TABLE_SEGMENT, 1, 2).segment;
    cr_assert_geq(meta_segment_place(&moved, meta_fixture_uuid(0x23)), 0);
    cr_assert_lt(meta_segment_place(&moved, meta_fixture_uuid(0x22)), 0);
    cr_assert_eq(moved.set_index, ERA);
}

Test(salvage, blocks_that_no_node_has_are_counted)
{
    hold(7, COPY(1, 1, 0, 5, 5, .first = 0));
    hold(7, COPY(1, 2, 5, 3, 3, .first = 0));
    hold(7, COPY(3, 5, 20, 2, OPEN, .first = 0));
    cr_assert_eq(run(ERA), STATUS_OK);
    expect_segments("1.1@0+5 2.1@5+3 3.1@8+12lost 5.3@20+open0 ");
    EXPECT_SAID("gone shop-s0: No storage node has the 12 blocks from position 8 on");
}

Test(salvage, absent_and_unknown_storage_nodes_are_named)
{
    answering = 0xe;
    hold(7, COPY(1, 1, 0, 5, 5, .first = 0));
    hold(6, COPY(2, 3, 5, 1, OPEN, .replicas = { meta_fixture_uuid(0x29) }));
    cr_assert_eq(run(0), STATUS_OK);
    cr_assert_eq(absent_count, 2, "%s", said);
    EXPECT_SAID("--storage HOST:PORT");
}

Test(salvage, it_is_refused_while_a_storage_node_has_a_leader)
{
    told.has_leader = true;
    cr_assert_eq(run(0), STATUS_CONFLICT);
}

Test(salvage, topics_come_back_and_what_needs_a_secret_is_named)
{
    struct meta_row topic = orders(6).row, user = meta_fixture_user(1, "alice").row;
    struct meta_row instance = meta_fixture_instance("late", 1).row;
    struct witness_copy other = COPY(1, 1, 0, 9, OPEN, .first = 0);
    uint64_t next;

    topic.topic.id.value = 3; /* `orders` was deleted and made again, and topic 2 is unknown */
    user.user.id.value = 1;
    instance.instance.id.value = other.id.shard.value = 2;
    meta_row_encode(&rows, &topic);
    meta_row_encode(&rows, &user);
    meta_row_encode(&rows, &instance);
    const uint64_t highest_ids[] = { 2, 3, 0, 1 };
    memcpy(told.highest_ids, highest_ids, sizeof(told.highest_ids));
    hold(7, other);
    cr_assert_eq(run(ERA), STATUS_OK);
    cr_assert_eq(get(META_TABLE_TOPIC, 3, 0).topic.queue_count, 6);
    EXPECT_SAID("recovered topic orders:");
    EXPECT_SAID("gone topic: 1 more were created");
    EXPECT_SAID("gone user alice:");
    EXPECT_SAID("gone instance late:");
    EXPECT_SAID(
        "gone shard 2: Its instance was created in the forgotten commands. Its log of 9 blocks");
    cr_assert_eq(get(META_TABLE_CLUSTER, 1, 0).cluster.deleted_shard_max, 2);
    cr_assert_eq(store_count_get(fixture.store, BYTES_LITERAL("topic"), &next), STATUS_OK);
    cr_assert_eq(next, 3 + SALVAGE_MARGIN);
}

Test(salvage, a_recovered_topic_keeps_its_number_and_no_other_topic_gets_it)
{
    struct meta_row topic = orders(6).row;
    struct meta_command next = orders(1);

    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    apply((struct meta_command){ .type = META_NUMBER_ASSIGN });
    topic.topic.id.value = told.highest_ids[1] = 3;
    topic.topic.number = 3;
    meta_row_encode(&rows, &topic);
    cr_assert_eq(run(ERA), STATUS_OK);
    cr_expect_eq(get(META_TABLE_TOPIC, 3, 0).topic.number, 3);
    next.row.topic.name = BYTES_LITERAL("next");
    apply(next);
    cr_expect_eq(heard.rows[0].topic.number, 4);
}

Test(salvage, a_topic_comes_back_that_only_a_node_with_an_earlier_mark_has_seen)
{
    struct meta_row topic = orders(3).row;

    topic.topic.id.value = told.highest_ids[1] = 2;
    topic.topic.name = BYTES_LITERAL("late");
    meta_row_encode(&rows, &topic);
    row_holders = 4;
    cr_assert_eq(run(ERA), STATUS_OK);
    cr_expect_eq(get(META_TABLE_TOPIC, 2, 0).topic.queue_count, 3);
    cr_expect_null(strstr(said, "gone topic"), "%s", said);
}

Test(salvage, the_longest_retention_that_anyone_has_seen_applies)
{
    struct meta_command hour = orders(2);
    struct meta_row instance = get(META_TABLE_INSTANCE, 1, 0);
    const uint64_t held_ms = instance.instance.retention_ms;

    instance.instance.retention_ms = 0; /* as an earlier version notes it */
    meta_row_encode(&rows, &instance);
    instance.instance.retention_ms = held_ms / 2;
    meta_row_encode(&rows, &instance);
    cr_assert_eq(run(0), STATUS_OK);
    cr_expect_null(strstr(said, "retention"), "%s", said);

    instance = get(META_TABLE_INSTANCE, 1, 0);
    instance.instance.retention_ms = 10 * held_ms;
    meta_row_encode(&rows, &instance);
    const struct meta_row topic = get(META_TABLE_TOPIC, 1, 0);
    meta_row_encode(&rows, &topic);
    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    hour.type = META_TOPIC_UPDATE;
    hour.row.topic.retention_ms = 3600000;
    apply(hour);
    cr_assert_eq(run(0), STATUS_OK);
    cr_expect_not_null(strstr(said, "recovered instance shop: Its retention is"), "%s", said);
    cr_expect_not_null(strstr(said, "is the instance's instead of 1h"), "%s", said);
    cr_expect_eq(get(META_TABLE_INSTANCE, 1, 0).instance.retention_ms, held_ms);
    cr_assert_eq(run(ERA), STATUS_OK);
    cr_expect_eq(get(META_TABLE_INSTANCE, 1, 0).instance.retention_ms, 10 * held_ms);
    cr_expect_eq(get(META_TABLE_TOPIC, 1, 0).topic.retention_ms, 0);
}

/* The state is a deposed leader's. The majority gave id 1 to `first`, and then made `orders`. */
Test(salvage, an_id_returns_to_the_topic_that_the_storage_nodes_have_seen)
{
    struct meta_row first = orders(3).row, second = orders(2).row;

    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    apply((struct meta_command){ .type = META_NUMBER_ASSIGN });
    first.topic.name = BYTES_LITERAL("first");
    first.topic.id.value = first.topic.number = 1;
    second.topic.id.value = second.topic.number = 2;
    told.highest_ids[1] = 2;
    meta_row_encode(&rows, &first);
    meta_row_encode(&rows, &second);
    cr_assert_eq(run(ERA), STATUS_OK);
    cr_expect(bytes_equal_text(get(META_TABLE_TOPIC, 1, 0).topic.name, "first"));
    cr_expect_eq(get(META_TABLE_TOPIC, 1, 0).topic.number, 1);
    cr_expect(bytes_equal_text(get(META_TABLE_TOPIC, 2, 0).topic.name, "orders"));
    EXPECT_SAID("note topic orders: The id 1 belongs to topic first");
}

/* The same for a segment: the majority opened it on other nodes. */
Test(salvage, an_open_segment_gets_the_replicas_that_its_copies_name)
{
    hold(7, COPY(1, 1, 0, 5, 5, .first = 0));
    hold(0xe, COPY(1, 2, 5, 4, OPEN, .replicas = { meta_fixture_uuid(0x23) }));
    cr_assert_eq(run(ERA), STATUS_OK);
    const struct meta_segment open = get(META_TABLE_SEGMENT, 1, 2).segment;
    cr_expect_eq(meta_segment_place(&open, meta_fixture_uuid(0x23)), 0);
    cr_expect_lt(meta_segment_place(&open, meta_fixture_uuid(0x20)), 0);
}

Test(salvage, a_node_whose_activation_may_be_forgotten_has_to_register_again)
{
    struct meta_row row;

    cr_assert_eq(run(ERA), STATUS_OK);
    cr_assert_eq(
        store_node(fixture.store, store_scratch(fixture.store), meta_fixture_uuid(0x30), &row),
        STATUS_OK);
    cr_expect_eq(row.node.state, META_NODE_LOST);
}

/* ---- growth ---------------------------------------------------------------------------------- */

/* The storage nodes list this shard, and hold `length` blocks of it. */
static void witness(uint64_t id, uint64_t instance, uint8_t number, uint64_t length)
{
    static uint8_t bytes[16 * WITNESS_SHARD_BYTES];
    struct writer out = writer_make(bytes + told.shards.size_bytes, WITNESS_SHARD_BYTES);
    struct witness_copy copy = COPY(1, 1, 0, length, OPEN, .first = 0);

    witness_shard_encode(&out, &(struct witness_shard){ { id }, { instance }, number });
    told.shards = bytes_make(bytes, told.shards.size_bytes + out.used_bytes);
    copy.id.shard.value = id;
    if (length > 0)
        hold(7, copy);
}

/* Returns `orders` with further queues in these shards. */
static struct meta_row placed(const char *table)
{
    struct meta_row row = orders(2 + (uint32_t)strlen(table)).row;

    row.topic.id.value = 1;
    row.topic.placed_first = row.topic.initial_queue_count = 2;
    row.topic.placed_shards = bytes_from_text(table);
    row.topic.grown_ms = 500;
    return row;
}

static void add_shards(uint32_t shard_count)
{
    apply((struct meta_command){ .type = META_INSTANCE_UPDATE,
        .position = META_SETS_SHARDS,
        .epoch = SHARDS_PER_INSTANCE_MAX,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("shop"), .shard_count = shard_count } } });
}

static void add_queues(uint32_t queue_count)
{
    apply((struct meta_command){ .type = META_TOPIC_UPDATE, .row = orders(queue_count).row });
}

static bool shard_visit(void *context, const struct meta_row *row)
{
    char *text = (char *)context;

    (void)text_format(text + strlen(text), 32, "%u:%llu%s ", row->shard.number,
        (unsigned long long)row->shard.id.value, row->shard.next_seq > 1 ? "*" : "");
    return true;
}

/* Each shard as "number:id", with a star if it has segments. */
static void expect_shards(uint64_t instance, const char *wanted)
{
    char text[512] = "";

    cr_assert_eq(store_instance_all(fixture.store, META_TABLE_SHARD,
                     (struct instance_id){ instance }, shard_visit, text),
        STATUS_OK);
    cr_expect_str_eq(text, wanted, "%s", text);
}

/* The dry run has to change nothing, and to report the same. */
static void recover(void)
{
    uint64_t hash = store_hash(fixture.store);
    char planned[sizeof(said)];

    cr_assert_eq(run(0), STATUS_OK);
    cr_assert_eq(store_hash(fixture.store), hash);
    memcpy(planned, said, sizeof(said));
    cr_assert_eq(run(fixture.index + ERA), STATUS_OK);
    cr_expect_str_eq(said, planned);
}

Test(salvage, added_shards_come_back_also_if_they_are_empty_or_only_a_layout_names_them)
{
    const struct meta_row topic = placed("\1\2\3");

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    meta_row_encode(&rows, &topic);
    witness(2, 1, 1, 4);
    witness(3, 2, 0, 9);
    witness(4, 1, 2, 0);
    recover();
    EXPECT_SAID("recovered instance shop: It has 4 shards again.");
    EXPECT_SAID("recovered shop-s1: Segments that are back: 1.");
    EXPECT_SAID("gone shard 3:");
    cr_expect_null(strstr(said, "gone shard 2"));
    const struct meta_instance shop = get(META_TABLE_INSTANCE, 1, 0).instance;
    cr_expect(shop.shard_count == 4 && shop.initial_shard_count == 1);
    cr_expect_gt(shop.grown_ms, shop.created_ms);
    add_shards(5);
    add_queues(6);
    expect_shards(1, "0:1* 1:2* 2:4 3:1005 4:1006 ");
    cr_expect(bytes_equal_text(get(META_TABLE_TOPIC, 1, 0).topic.placed_shards, "\1\2\3\4"));
}

Test(salvage, a_forgotten_finalization_comes_back_with_the_growth)
{
    const struct meta_row shop = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 }, .shard_count = 2, .initial_shard_count = 1, .grown_ms = 7000 } };

    meta_row_encode(&rows, &shop);
    recover();
    cr_expect_eq(store_format(fixture.store), FORMAT_GROWTH);
    cr_expect_eq(get(META_TABLE_INSTANCE, 1, 0).instance.grown_ms, 7000);
    expect_shards(1, "0:1* 1:1002 ");
}

/* The state gave the ids 3 to 5 to `shop`. The majority gave 3 to `other`, and 4 to `shop`. */
Test(salvage, a_deposed_leaders_growth_yields_to_the_committed_one)
{
    struct meta_command other = meta_fixture_instance("other", 1);
    const struct meta_row topic = placed("\1\1");

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    other.row.instance.replicas = other.row.instance.ack_quorum = 3;
    apply(other);
    add_shards(4);
    add_queues(8);
    meta_row_encode(&rows, &topic);
    witness(2, 2, 0, 0);
    witness(3, 2, 1, 6);
    witness(4, 1, 1, 7);
    witness(5, 3, 0, 8);
    recover();
    expect_shards(1, "0:1* 1:4* 2:1006 3:1007 ");
    expect_shards(2, "0:2 1:3* ");
    EXPECT_SAID("gone shard 5:");
    cr_expect_eq(get(META_TABLE_CLUSTER, 1, 0).cluster.deleted_shard_max, 5);
    const struct meta_topic found = get(META_TABLE_TOPIC, 1, 0).topic;
    cr_expect(found.queue_count == 4 && bytes_equal_text(found.placed_shards, "\1\1"));
}

Test(salvage, opened_queues_and_uses_come_back_whichever_node_has_seen_them)
{
    struct meta_row topic = placed("\1");

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    add_shards(2);
    add_queues(3);
    cr_assert_eq(get(META_TABLE_TOPIC, 1, 0).topic.open_queue_count, 2);
    meta_row_encode(&rows, &topic);
    topic.topic.open_queue_count = 2;
    topic.topic.uses = META_USE_BROADCAST;
    meta_row_encode(&rows, &topic);
    recover();
    const struct meta_topic found = get(META_TABLE_TOPIC, 1, 0).topic;
    cr_expect(found.open_queue_count == 0 && found.uses == META_USE_BROADCAST);
    expect_shards(1, "0:1* 1:2 ");
}

/* A node that was absent from the first recovery still has the shard 2, and queues in it. */
Test(salvage, a_growth_that_an_earlier_recovery_gave_up_yields_to_its_successor)
{
    struct meta_row earlier = placed("\1\1\1"), later = placed("\2");

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    recover();
    later.topic.grown_ms++;
    meta_row_encode(&rows, &earlier);
    meta_row_encode(&rows, &later);
    witness(2, 1, 1, 0);
    witness(1002, 1, 1, 3);
    witness(1003, 1, 2, 3);
    recover();
    expect_shards(1, "0:1* 1:1002* 2:1003* ");
    cr_expect(bytes_equal_text(get(META_TABLE_TOPIC, 1, 0).topic.placed_shards, "\2"));
}

Test(salvage, an_invalid_layout_or_list_changes_no_shard)
{
    struct meta_row topic = placed("\1");

    topic.topic.shard_span = SHARDS_PER_INSTANCE_MAX + 2;
    meta_row_encode(&rows, &topic);
    witness(1, 1, 1, 0); /* this shard has served under another number */
    recover();
    expect_shards(1, "0:1* ");
    cr_expect_eq(get(META_TABLE_TOPIC, 1, 0).topic.queue_count, 2);
    told.shards.size_bytes--;
    cr_expect_neq(run(0), STATUS_OK);
}
