/* Formats that grow: what the first format has keeps its bytes for ever, what came later says so,
 * and a reader that does not know it says "a later version" and never "damaged". */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/meta_rpc.h"

static void check_bytes(const struct writer *out, const char *expected)
{
    char text[2 * 512 + 1];

    cr_assert_leq(out->used_bytes, 512);
    text_hex(out->base, out->used_bytes, false, text);
    cr_assert_str_eq(text, expected);
}

static struct meta_row node_row(void)
{
    struct meta_row row = { .table = META_TABLE_NODE };

    row.node = (struct meta_node){ .id = 3,
        .uuid = { { 1, 2, 3 } },
        .role = META_ROLE_STORAGE,
        .state = META_NODE_ACTIVE,
        .incarnation = 5,
        .disk = { { 9 } },
        .name = BYTES_LITERAL("storage-1"),
        .rpc = BYTES_LITERAL("h:9711"),
        .http = BYTES_LITERAL("h:9712"),
        .version = BYTES_LITERAL("0.1.0") };
    return row;
}

static struct meta_row topic_row(void)
{
    struct meta_row row = { .table = META_TABLE_TOPIC };

    row.topic = (struct meta_topic){ .id = { 7 },
        .instance = { 1 },
        .name = BYTES_LITERAL("orders"),
        .type = META_TOPIC_NORMAL,
        .permission = META_PERM_READ_WRITE,
        .queue_count = 8,
        .shard_base = 2,
        .created_ms = 1700000000000ull };
    return row;
}

/* Goal: logs and states of the first format stay valid, byte for byte. Method: what version 0.1.0
 * wrote for these values. */
Test(format, the_first_one_keeps_its_bytes)
{
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_row row = node_row();

    meta_row_encode(&out, &row);
    check_bytes(&out, "0200030000000102030000000000000000000000000002020500000000000000"
                      "090000000000000000000000000000000973746f726167652d3106683a393731"
                      "310006683a3937313205302e312e30");
    out = writer_make(bytes, sizeof(bytes));
    row = topic_row();
    row.deleted = true;
    meta_row_encode(&out, &row);
    check_bytes(&out, "060107000000000000000100000000000000066f726465727301030800000002"
                      "0000000068e5cf8b010000");
    out = writer_make(bytes, sizeof(bytes));
    struct meta_command command = { .type = META_TOPIC_CREATE,
        .time_ms = 1700000000001ull,
        .request = { 1, 2 },
        .row = topic_row() };
    meta_command_encode(&out, &command);
    check_bytes(&out, "010b020168e5cf8b010000010200000000000000000000000000000000000000"
                      "0000000000000000000000000000000000000000000000000000000000000000"
                      "0000000000000000000000000000000000000000000000000000000600070000"
                      "00000000000100000000000000066f7264657273010308000000020000000068"
                      "e5cf8b010000");
}

/* Goal: a later field marks its row, and only where it is used; the reader that has it gets it. */
Test(format, a_later_field_says_so)
{
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_row row = node_row(), back;

    cr_assert_eq(meta_row_format(&row), 1);
    row.node.format = 7;
    cr_assert_eq(meta_row_format(&row), 2);
    meta_row_encode(&out, &row);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(meta_row_decode(&in, &back), STATUS_OK);
    cr_assert_eq(reader_left(&in), 0);
    cr_assert_eq(back.node.format, 7);
    cr_assert(bytes_equal_text(back.node.version, "0.1.0"));

    meta_row_limit(&row, 1);
    cr_assert_eq(row.node.format, 0);
    cr_assert_eq(meta_row_format(&row), 1);
}

/* Goal: rows and commands of formats to come are "a later version", and their size is known.
 * Method: the format byte of valid ones is raised, and a size that does not fit is refused. */
Test(format, later_ones_are_not_damaged)
{
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_command command = { .type = META_CLUSTER_RAISE }, back;
    struct meta_row row = node_row(), read;

    row.node.format = 1;
    meta_row_encode(&out, &row);
    bytes[2] = FORMAT_LAST + 1;
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(meta_row_decode(&in, &read), STATUS_VERSION);
    in.rest = bytes_make(bytes, out.used_bytes - 1);
    cr_assert_eq(meta_row_decode(&in, &read), STATUS_INVALID);
    bytes[2] = 1; /* no row of the first format has this head: one content has one form */
    in.rest = writer_slice(&out);
    cr_assert_neq(meta_row_decode(&in, &read), STATUS_OK);

    out = writer_make(bytes, sizeof(bytes));
    command.row.table = META_TABLE_CLUSTER;
    command.row.cluster.format = 2;
    meta_command_encode(&out, &command);
    in.rest = writer_slice(&out);
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_OK);
    cr_assert_eq(back.row.cluster.format, 2);
    bytes[1] = FORMAT_LAST + 1;
    in.rest = writer_slice(&out);
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_VERSION);
    bytes[1] = 2;
    bytes[6] = 249; /* a kind that nobody knows */
    in.rest = writer_slice(&out);
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_VERSION);
    bytes[0] = 1;
    bytes[1] = 249;
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_VERSION);
}

/* Goal: the table gives each number and each name once, and says which format brought it. */
Test(format, every_command_has_its_own_number_and_name)
{
    static const struct {
        unsigned number;
        const char *name;
        uint32_t since;
    } commands[] = {
#define META_COMMAND(number, NAME, name, since, ...) { number, #name, since },
#include "net/proto/meta_command.def"
#undef META_COMMAND
    };

    for (unsigned i = 0; i < ARRAY_COUNT(commands); i++) {
        const struct meta_command command = { .type = (enum meta_command_type)commands[i].number };

        cr_assert_str_eq(meta_command_name(command.type), commands[i].name);
        cr_assert_eq(meta_command_format(&command), commands[i].since);
        cr_assert_leq(commands[i].since, FORMAT_LAST);
        for (unsigned k = 0; k < i; k++)
            cr_assert_lt(commands[k].number, commands[i].number);
    }
    cr_assert_str_eq(meta_command_name((enum meta_command_type)0), "unknown");
    cr_assert_str_eq(meta_command_name((enum meta_command_type)9999), "unknown");
}

/* Earlier versions know the field, but not this value of it. */
Test(format, a_mixed_topic_needs_the_classic_format)
{
    struct meta_row row = topic_row();

    row.topic.type = META_TOPIC_MIXED;
    cr_expect_eq(meta_row_format(&row), FORMAT_CLASSIC);
}

Test(format, the_longest_user_fits_a_row_and_a_command)
{
    static const uint8_t blob[META_USER_RULES_BYTES_MAX] = { 1 };
    const struct meta_command command = { .type = META_USER_CREATE,
        .caller = { { 1 } },
        .row = { .table = META_TABLE_USER,
            .user = { .access_key = bytes_make(blob, NAME_BYTES_MAX),
                .secret_key = bytes_make(blob, NAME_BYTES_MAX),
                .sealed = bytes_make(blob, META_SEALED_BYTES_MAX),
                .networks = bytes_make(blob, META_USER_NETWORKS_BYTES_MAX),
                .rules = bytes_make(blob, META_USER_RULES_BYTES_MAX),
                .is_restricted = true } } };
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, META_ROW_BYTES_MAX);
    struct meta_command back;

    meta_row_encode(&out, &command.row);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    out = writer_make(bytes, sizeof(bytes));
    meta_command_encode(&out, &command);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_OK);
    cr_expect_eq(meta_command_format(&back), FORMAT_CLASSIC);
    cr_expect(bytes_equal(back.row.user.networks, command.row.user.networks));
    cr_expect(bytes_equal(back.row.user.rules, command.row.user.rules));
    cr_expect(back.row.user.is_restricted);
}
