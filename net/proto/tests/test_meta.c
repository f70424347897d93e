/* Rows, commands, answers and watch items as bytes: each drawn value comes back, each cut is
 * refused, rubbish never passes as something that encodes differently. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/prng.h"
#include "net/proto/meta_rpc.h"

#define DRAWS 400

static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789-_%|";

struct draw {
    struct prng prng;
    char texts[16][NAME_BYTES_MAX];
    unsigned text_count;
};

static struct bytes draw_text(struct draw *draw)
{
    char *text = draw->texts[draw->text_count++ % 16];
    size_t size = prng_chance(&draw->prng, 100) ? NAME_BYTES_MAX : prng_below(&draw->prng, 20);

    for (size_t i = 0; i < size; i++)
        text[i] = letters[prng_below(&draw->prng, sizeof(letters) - 1)];
    return bytes_make(text, size);
}

static uint8_t draw_upto(struct draw *draw, unsigned highest)
{
    return (uint8_t)prng_below(&draw->prng, highest + 1u);
}

static void draw_node(struct draw *draw, struct meta_node *node)
{
    prng_fill(&draw->prng, &node->uuid, sizeof(node->uuid));
    node->id = (uint32_t)prng_next(&draw->prng);
    node->role = draw_upto(draw, META_ROLE_COMPUTE);
    node->state = draw_upto(draw, META_NODE_REMOVED);
    node->incarnation = prng_next(&draw->prng);
    node->name = draw_text(draw);
    node->rpc = draw_text(draw);
    node->advertise = draw_text(draw);
    node->http = draw_text(draw);
    node->version = draw_text(draw);
    node->format = prng_chance(&draw->prng, 500) ? (uint32_t)prng_next(&draw->prng) : 0;
}

static void draw_row(struct draw *draw, enum meta_table table, struct meta_row *row)
{
    memset(row, 0, sizeof(*row));
    row->table = table;
    row->deleted = prng_chance(&draw->prng, 200);
    switch (table) {
    case META_TABLE_CLUSTER:
        prng_fill(&draw->prng, &row->cluster.uuid, sizeof(row->cluster.uuid));
        row->cluster.created_ms = prng_next(&draw->prng);
        row->cluster.format = 1;
        return;
    case META_TABLE_NODE:
        draw_node(draw, &row->node);
        return;
    case META_TABLE_INSTANCE:
        row->instance.id.value = prng_next(&draw->prng);
        row->instance.name = draw_text(draw);
        row->instance.shard_count = (uint32_t)prng_next(&draw->prng);
        row->instance.replicas = draw_upto(draw, REPLICAS_MAX);
        row->instance.ack_quorum = draw_upto(draw, REPLICAS_MAX);
        row->instance.route = draw_upto(draw, META_ROUTE_ACCESS_POINT);
        prng_fill(&draw->prng, row->instance.receipt_keys, sizeof(row->instance.receipt_keys));
        return;
    case META_TABLE_SHARD:
        prng_fill(&draw->prng, &row->shard.owner, sizeof(row->shard.owner));
        prng_fill(&draw->prng, &row->shard.desired, sizeof(row->shard.desired));
        row->shard.id.value = prng_next(&draw->prng);
        row->shard.epoch = prng_next(&draw->prng);
        row->shard.trim = prng_next(&draw->prng);
        row->shard.next_seq = (uint32_t)prng_next(&draw->prng);
        return;
    case META_TABLE_SEGMENT:
        row->segment.id.shard.value = prng_next(&draw->prng);
        row->segment.id.epoch = prng_next(&draw->prng);
        row->segment.id.seq = (uint32_t)prng_next(&draw->prng);
        row->segment.base = prng_next(&draw->prng);
        row->segment.state = draw_upto(draw, META_SEGMENT_TRIMMED);
        row->segment.length = prng_next(&draw->prng);
        row->segment.replica_count = draw_upto(draw, REPLICAS_MAX);
        prng_fill(&draw->prng, row->segment.replicas, sizeof(row->segment.replicas));
        return;
    case META_TABLE_TOPIC:
        row->topic.id.value = prng_next(&draw->prng);
        row->topic.name = draw_text(draw);
        row->topic.type = draw_upto(draw, META_TOPIC_PRIORITY);
        row->topic.permission = draw_upto(draw, META_PERM_READ_WRITE);
        row->topic.queue_count = (uint32_t)prng_next(&draw->prng);
        return;
    case META_TABLE_GROUP:
        row->group.name = draw_text(draw);
        row->group.fifo = prng_chance(&draw->prng, 500);
        row->group.retry = draw_upto(draw, META_RETRY_FIXED);
        row->group.max_renew_ms = prng_next(&draw->prng);
        return;
    case META_TABLE_USER:
        row->user.access_key = draw_text(draw);
        row->user.secret_key = draw_text(draw);
        row->user.enabled = prng_chance(&draw->prng, 500);
        return;
    }
}

static enum meta_table draw_table(struct draw *draw)
{
    return (enum meta_table)prng_between(&draw->prng, META_TABLE_CLUSTER, META_TABLE_USER);
}

/* What was decoded encodes to the same bytes. */
static void row_again(const struct meta_row *row, struct bytes encoded)
{
    uint8_t again[META_ROW_BYTES_MAX];
    struct writer out = writer_make(again, sizeof(again));

    meta_row_encode(&out, row);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    cr_assert(bytes_equal(writer_slice(&out), encoded));
}

Test(meta, rows_come_back_and_cuts_are_refused)
{
    struct draw draw;
    struct meta_row row, back;
    uint8_t bytes[META_ROW_BYTES_MAX];

    prng_init(&draw.prng, 11);
    for (unsigned i = 0; i < DRAWS; i++) {
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct reader in;

        draw_row(&draw, draw_table(&draw), &row);
        meta_row_encode(&out, &row);
        cr_assert_eq(writer_done(&out), STATUS_OK);
        in.rest = writer_slice(&out);
        cr_assert_eq(meta_row_decode(&in, &back), STATUS_OK);
        cr_assert_eq(reader_left(&in), 0);
        cr_assert_eq(back.table, row.table);
        cr_assert_eq(back.deleted, row.deleted);
        row_again(&back, writer_slice(&out));
        for (size_t cut = 0; cut < out.used_bytes; cut++) {
            struct reader part = { bytes_make(bytes, cut) };

            cr_assert_neq(meta_row_decode(&part, &back), STATUS_OK, "cut at %zu", cut);
            cr_assert_eq(part.rest.size_bytes, cut); /* untouched */
        }
    }
}

Test(meta, rubbish_is_refused_or_means_what_it_says)
{
    struct draw draw;
    struct meta_row row;
    struct meta_command command;
    uint8_t bytes[512];
    unsigned rows = 0, commands = 0;

    prng_init(&draw.prng, 12);
    for (unsigned i = 0; i < 20000; i++) {
        size_t size = prng_below(&draw.prng, sizeof(bytes));

        prng_fill(&draw.prng, bytes, size);
        if (size > 2) { /* let some come far */
            bytes[0] = (uint8_t)prng_below(&draw.prng, 10);
            bytes[1] = (uint8_t)prng_below(&draw.prng, 3);
        }
        struct reader in = { bytes_make(bytes, size) };
        if (meta_row_decode(&in, &row) == STATUS_OK) {
            rows++;
            row_again(&row, bytes_make(bytes, size - reader_left(&in)));
        }
        in.rest = bytes_make(bytes, size);
        bytes[1] = (uint8_t)prng_below(&draw.prng, 24);
        bytes[2] = (uint8_t)prng_below(&draw.prng, 5);
        if (size > 3 && meta_command_decode(&in, &command) == STATUS_OK)
            commands++;
    }
    cr_assert_gt(rows, 100);
    cr_assert_gt(commands, 100);
}

Test(meta, unknown_numbers_and_long_texts_are_refused)
{
    struct meta_row row = { .table = META_TABLE_TOPIC };
    uint8_t bytes[META_ROW_BYTES_MAX], text[NAME_BYTES_MAX + 1] = { 0 };
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct reader in;

    row.topic.type = META_TOPIC_MIXED + 1;
    meta_row_encode(&out, &row);
    in.rest = writer_slice(&out);
    cr_assert_eq(meta_row_decode(&in, &row), STATUS_VERSION);

    out = writer_make(bytes, sizeof(bytes));
    row.topic.type = META_TOPIC_NORMAL;
    row.topic.name = bytes_make(text, sizeof(text));
    meta_row_encode(&out, &row);
    cr_assert_eq(writer_done(&out), STATUS_TOO_LARGE);

    for (unsigned table = 0; table < 256; table++) {
        memset(bytes, 0, sizeof(bytes));
        bytes[0] = (uint8_t)table;
        in.rest = bytes_make(bytes, sizeof(bytes));
        bool is_known = table >= META_TABLE_CLUSTER && table <= META_TABLE_USER;
        cr_assert_eq(meta_row_decode(&in, &row), is_known ? STATUS_OK : STATUS_VERSION);
    }
    bytes[0] = META_TABLE_USER;
    bytes[1] = 2;
    in.rest = bytes_make(bytes, sizeof(bytes));
    cr_assert_eq(meta_row_decode(&in, &row), STATUS_VERSION);
}

static const enum meta_command_type types[] = {
#define META_COMMAND(number, NAME, ...) META_##NAME,
#include "net/proto/meta_command.def"
#undef META_COMMAND
};

static void draw_command(struct draw *draw, struct meta_command *command)
{
    memset(command, 0, sizeof(*command));
    command->type = types[prng_below(&draw->prng, ARRAY_COUNT(types))];
    command->time_ms = prng_next(&draw->prng);
    prng_fill(&draw->prng, command->request, sizeof(command->request));
    prng_fill(&draw->prng, &command->owner, sizeof(command->owner));
    command->shard.value = prng_next(&draw->prng);
    command->epoch = prng_next(&draw->prng);
    command->position = prng_next(&draw->prng);
    prng_fill(&draw->prng, &command->desired, sizeof(command->desired));
    if (prng_chance(&draw->prng, 500)) {
        command->roll.segment.shard.value = prng_next(&draw->prng) | 1;
        command->roll.segment.epoch = prng_next(&draw->prng);
        command->roll.segment.seq = (uint32_t)prng_next(&draw->prng);
        command->roll.length = prng_next(&draw->prng);
        command->roll.open_next = prng_chance(&draw->prng, 500);
        command->roll.replica_count = draw_upto(draw, REPLICAS_MAX);
        prng_fill(&draw->prng, command->roll.replicas, sizeof(command->roll.replicas));
    }
    if (prng_chance(&draw->prng, 500))
        draw_row(draw, draw_table(draw), &command->row);
}

Test(meta, commands_come_back_and_cuts_are_refused)
{
    struct draw draw;
    struct meta_command command, back;
    uint8_t bytes[META_COMMAND_BYTES_MAX], again[META_COMMAND_BYTES_MAX];

    prng_init(&draw.prng, 13);
    for (unsigned i = 0; i < DRAWS; i++) {
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct writer copy = writer_make(again, sizeof(again));

        draw_command(&draw, &command);
        meta_command_encode(&out, &command);
        cr_assert_eq(writer_done(&out), STATUS_OK);
        struct reader in = { writer_slice(&out) };
        cr_assert_eq(meta_command_decode(&in, &back), STATUS_OK);
        cr_assert_eq(reader_left(&in), 0);
        cr_assert_eq(back.type, command.type);
        cr_assert_eq(back.position, command.position);
        meta_command_encode(&copy, &back);
        cr_assert(bytes_equal(writer_slice(&copy), writer_slice(&out)));
        cr_assert_str_neq(meta_command_name(command.type), "unknown");
        for (size_t cut = 0; cut < out.used_bytes; cut++) {
            struct reader part = { bytes_make(bytes, cut) };

            cr_assert_neq(meta_command_decode(&part, &back), STATUS_OK);
        }
    }
    bytes[0] = 3; /* a head of a later version */
    struct reader in = { bytes_make(bytes, sizeof(bytes)) };
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_VERSION);
}

Test(meta, answers_and_items_hold_exactly_their_rows)
{
    struct draw draw;
    struct meta_row row;
    uint8_t bytes[16 * META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_answer answer;
    struct meta_watch item = {
        .kind = META_WATCH_ROWS, .index = 7, .time_ms = 9, .history = 8, .row_count = 3
    };

    prng_init(&draw.prng, 14);
    meta_answer_encode_begin(&out, 42, BYTES_LITERAL("no such topic"), 3);
    for (unsigned i = 0; i < 3; i++) {
        draw_row(&draw, draw_table(&draw), &row);
        meta_row_encode(&out, &row);
    }
    cr_assert_eq(meta_answer_decode(writer_slice(&out), &answer), STATUS_OK);
    cr_assert_eq(answer.index, 42);
    cr_assert(bytes_equal_text(answer.text, "no such topic"));
    cr_assert_eq(answer.row_count, 3);
    for (unsigned i = 0; i < 3; i++)
        cr_assert_eq(meta_row_decode(&answer.rows, &row), STATUS_OK);
    cr_assert_eq(reader_left(&answer.rows), 0);
    for (size_t cut = 0; cut < out.used_bytes; cut++)
        cr_assert_neq(meta_answer_decode(bytes_make(bytes, cut), &answer), STATUS_OK);
    writer_u8(&out, 0);
    cr_assert_eq(meta_answer_decode(writer_slice(&out), &answer), STATUS_INVALID);

    out = writer_make(bytes, sizeof(bytes));
    meta_watch_encode_begin(&out, &item);
    for (unsigned i = 0; i < 3; i++) {
        draw_row(&draw, draw_table(&draw), &row);
        meta_row_encode(&out, &row);
    }
    cr_assert_eq(meta_watch_decode(writer_slice(&out), &item), STATUS_OK);
    cr_assert_eq(item.row_count, 3);
    cr_assert_eq(item.index, 7);
    cr_assert_eq(item.history, 8);
    for (size_t cut = 0; cut < out.used_bytes; cut++)
        cr_assert_neq(meta_watch_decode(bytes_make(bytes, cut), &item), STATUS_OK);
    bytes[0] = META_WATCH_TIME; /* a kind that has no rows */
    cr_assert_eq(meta_watch_decode(writer_slice(&out), &item), STATUS_INVALID);
    bytes[0] = 0;
    cr_assert_eq(meta_watch_decode(writer_slice(&out), &item), STATUS_INVALID);
}

Test(meta, small_messages_come_back_and_cuts_are_refused)
{
    struct meta_renew renew = { .node = { { { 1, 2, 3 } }, 7 },
        .watch_index = 8,
        .state = META_NODE_DRAINING,
        .rss_bytes = 9,
        .tps = 10,
        .cpu_in_thousand = 11,
        .format = 2,
        .time_ms = 5,
        .wall_ms = 16,
        .has_uses = true,
        .uses = { { 1, 2, 3, 1000 } },
        .links = { .is_known = true, .peer_cut_count = 2, .cut_peer_ids = { 4, 70000 } } };
    const size_t links_bytes = 9 + sizeof(renew.links.cut_peer_ids);
    struct meta_renew_result result = { 12, 13, true, true };
    struct meta_status_result status = { .node_id = 1,
        .leader_id = 2,
        .term = 3,
        .commit_index = 4,
        .applied_index = 5,
        .state_hash = 6,
        .leader_rpc = BYTES_LITERAL("m:9701") };
    struct meta_watch_request request = { 14, true, 15 };
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct reader in;

    meta_renew_encode(&out, &renew);
    size_t renew_bytes = out.used_bytes;
    meta_renew_result_encode(&out, &result);
    size_t result_bytes = out.used_bytes - renew_bytes;
    meta_status_encode(&out, &status);
    size_t status_bytes = out.used_bytes - renew_bytes - result_bytes;
    meta_watch_request_encode(&out, &request);
    in.rest = writer_slice(&out);
    memset(&renew, 0, sizeof(renew));
    memset(&result, 0, sizeof(result));
    memset(&status, 0, sizeof(status));
    memset(&request, 0, sizeof(request));
    cr_assert_eq(meta_renew_decode(&in, &renew), STATUS_OK);
    cr_assert_eq(meta_renew_result_decode(&in, &result), STATUS_OK);
    cr_assert_eq(meta_status_decode(&in, &status), STATUS_OK);
    cr_assert_eq(meta_watch_request_decode(&in, &request), STATUS_OK);
    cr_assert_eq(reader_left(&in), 0);
    cr_assert_eq(renew.node.incarnation, 7);
    cr_assert_eq(renew.cpu_in_thousand, 11);
    cr_assert_eq(renew.uses.in_thousand[3], 1000);
    cr_assert(result.is_known);
    cr_assert(result.is_excluded);
    cr_assert_eq(renew.links.cut_peer_ids[1], 70000);
    cr_assert_eq(result.index, 13);
    cr_assert_eq(status.state_hash, 6);
    cr_assert(bytes_equal_text(status.leader_rpc, "m:9701"));
    cr_assert(request.with_secrets);
    cr_assert_eq(request.history, 15);
    for (size_t cut = 0; cut < renew_bytes; cut++) {
        in.rest = bytes_make(bytes, cut);
        size_t without_uses = renew_bytes - 1 - sizeof(renew.uses);
        size_t older = without_uses - links_bytes;
        if (cut == without_uses) {
            cr_assert_eq(meta_renew_decode(&in, &renew), STATUS_OK);
            cr_assert(renew.links.is_known && !renew.has_uses);
            continue;
        }
        if (cut == older - 20 || cut == older - 16 || cut == older - 8 || cut == older) {
            cr_assert_eq(meta_renew_decode(&in, &renew), STATUS_OK, "as an earlier version has it");
            cr_assert_eq(renew.format == 0, cut == older - 20);
            cr_assert_eq(renew.time_ms == 0, cut <= older - 16);
            cr_assert_not(renew.links.is_known);
            cr_assert_eq(renew.journal, 0);
            continue;
        }
        cr_assert_neq(meta_renew_decode(&in, &renew), STATUS_OK);
    }
    for (size_t cut = 0; cut < result_bytes; cut++) {
        in.rest = bytes_make(bytes + renew_bytes, cut);
        bool is_older = cut == result_bytes - 1; /* it has no is_excluded */
        cr_assert_eq(meta_renew_result_decode(&in, &result) == STATUS_OK, is_older);
    }
    for (size_t cut = 0; cut < status_bytes; cut++) {
        if (cut == status_bytes - sizeof(status.time_ms) - sizeof(status.apart_ms))
            continue; /* as formats 1 and 2 have it */
        in.rest = bytes_make(bytes + renew_bytes + result_bytes, cut);
        cr_assert_neq(meta_status_decode(&in, &status), STATUS_OK);
    }
}

Test(meta, printed_rows_hide_secrets_and_stay_in_their_space)
{
    struct meta_row row = { .table = META_TABLE_USER };
    char text[256], small[8];

    row.user.access_key = BYTES_LITERAL("AK1");
    row.user.secret_key = BYTES_LITERAL("very-secret");
    meta_row_text(&row, text, sizeof(text));
    cr_assert_not_null(strstr(text, "user id=0"));
    cr_assert_not_null(strstr(text, "access_key=AK1"));
    cr_assert_null(strstr(text, "very-secret"));
    meta_row_text(&row, small, sizeof(small));
    cr_assert_lt(strlen(small), sizeof(small));
    meta_row_hide_secrets(&row);
    cr_assert_eq(row.user.secret_key.size_bytes, 0);
    row.table = META_TABLE_INSTANCE;
    memset(row.instance.receipt_keys, 1, sizeof(row.instance.receipt_keys));
    meta_row_hide_secrets(&row);
    cr_assert_eq(row.instance.receipt_keys[0].key[0], 0);
    cr_assert_str_eq(meta_row_table_name((enum meta_table)99), "none");
}
