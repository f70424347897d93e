/* --voters and the addresses of a configuration. */
#include <criterion/criterion.h>

#include "meta/raft/raft_private.h"
#include "meta/raft/raft_voters.h"

static enum status parse(const char *text, struct raft_voters *out)
{
    return raft_voters_parse(bytes_from_text(text), out);
}

Test(raft_voters, the_knob)
{
    static const char *const wrong[] = { "1", "@a:1", "1@a", "x@a:1", "0@a:1", "1@a:1,1@b:1",
        "1@a:1,", "1@a:1,,2@b:1", "1@a:99999", "1@a:1 2@b:2",
        "1@a:1,2@a:2,3@a:3,4@a:4,5@a:5,6@a:6,7@a:7,8@a:8" };
    struct raft_voters voters, other;

    cr_assert_eq(parse("", &voters), STATUS_OK);
    cr_assert_eq(voters.count, 0);
    cr_assert_eq(parse("2@b:9700,1@10.0.0.1:9701,30@[::1]:9702", &voters), STATUS_OK);
    cr_assert_eq(voters.count, 3);
    cr_assert_eq(voters.list[0].id, 1); /* by id, however they were given */
    cr_assert_str_eq(voters.list[0].address, "10.0.0.1:9701");
    cr_assert_str_eq(raft_voters_find(&voters, 30)->address, "[::1]:9702");
    cr_assert_null(raft_voters_find(&voters, 3));
    cr_assert_eq(parse("1@10.0.0.1:9701,30@[::1]:9702,2@b:9700", &other), STATUS_OK);
    cr_assert_eq(raft_voters_digest(&voters), raft_voters_digest(&other));
    cr_assert_eq(parse("1@10.0.0.1:9701,30@[::1]:9702,2@b:9701", &other), STATUS_OK);
    cr_assert_neq(raft_voters_digest(&voters), raft_voters_digest(&other));
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        bool is_refused = parse(wrong[i], &other) != STATUS_OK;

        cr_expect(is_refused, "%s", wrong[i]);
    }
}

Test(raft_voters, of_a_configuration)
{
    struct raft_voters voters, back;
    struct raft_configuration conf;
    struct raft_buffer encoded;
    char address[RAFT_VOTERS_ADDRESS_BYTES + 64];

    cr_assert_eq(parse("1@a:1,2@b:2", &voters), STATUS_OK);
    voters.list[0].disk.bytes[3] = 7;
    voters.list[1].disk.bytes[0] = 0xFF;
    raft_configuration_init(&conf);
    for (uint32_t i = 0; i < voters.count; i++) {
        raft_voters_address(&voters.list[i], address, sizeof(address));
        cr_assert_eq(raft_configuration_add(&conf, voters.list[i].id, address, RAFT_VOTER), 0);
    }
    cr_assert_eq(raft_configuration_encode(&conf, &encoded), 0);
    cr_assert_eq(raft_voters_read(bytes_make(encoded.base, encoded.len), &back), STATUS_OK);
    cr_assert_eq(memcmp(&back, &voters, sizeof(back)), 0);
    raft_free(encoded.base);
    cr_assert_eq(raft_configuration_add(&conf, 3, "c:3/notahexnumber", RAFT_VOTER), 0);
    cr_assert_eq(raft_configuration_encode(&conf, &encoded), 0);
    cr_assert_neq(raft_voters_read(bytes_make(encoded.base, encoded.len), &back), STATUS_OK);
    raft_free(encoded.base);
    raft_configuration_close(&conf);
}
