/* Goal: tokens and stored layouts stay as they are, a slip in a token is noticed, and nothing gets
 * through that a file of settings could not hold. Method: golden bytes, every cut, every letter. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/enrol.h"

static const struct enrol_token token = { ENROL_STORAGE, { { 1 } }, { 2 }, { 3 } };

Test(enrol, a_token_is_read_back_and_each_slip_is_noticed)
{
    char text[ENROL_TOKEN_TEXT_BYTES], padded[2 * ENROL_TOKEN_TEXT_BYTES];
    struct enrol_token read;

    enrol_token_format(&token, text);
    cr_expect_eq(strncmp(text, "tide1.AgEAAAAA", 14), 0, "%s", text);
    (void)text_format(padded, sizeof(padded), " %s\r\n", text);
    cr_assert_eq(enrol_token_parse(bytes_from_text(padded), &read), STATUS_OK);
    cr_expect_eq(memcmp(&read, &token, sizeof(token)), 0);
    for (size_t i = 0; i < strlen(text); i++) {
        enum status wanted = i < 6 ? STATUS_INVALID : STATUS_CORRUPT;
        char kept = text[i];

        cr_expect_eq(enrol_token_parse(bytes_make(text, i), &read), wanted, "cut at %zu", i);
        text[i] = kept == 'x' ? 'y' : 'x';
        cr_expect_eq(enrol_token_parse(bytes_from_text(text), &read), wanted, "letter %zu", i);
        text[i] = kept;
    }
}

Test(enrol, stored_layouts)
{
    uint8_t bytes[ENROL_MEMBER_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    char hex[2 * sizeof(bytes) + 1];

    enrol_ticket_encode(&out, &(struct enrol_ticket){ { 0xAB }, ENROL_COMPUTE, true, 4, 5, 6, 7 });
    cr_assert_eq(out.used_bytes, ENROL_TICKET_BYTES);
    text_hex(bytes + 32, out.used_bytes - 32, false, hex);
    cr_expect_str_eq(hex, "0301040000000500000006000000000000000700000000000000");
    cr_expect_eq(enrol_id(bytes), 0x5580000000000000);

    out = writer_make(bytes, sizeof(bytes));
    enrol_member_encode(
        &out, &(struct enrol_member){ { { 1 } }, ENROL_META, { 2 }, 9, BYTES_LITERAL("m") });
    cr_expect(bytes[0] == 1 && bytes[16] == ENROL_META && bytes[17] == 2);
    text_hex(bytes + 49, out.used_bytes - 49, false, hex);
    cr_expect_str_eq(hex, "0900000000000000016d");
}

static enum status grant_again(const struct enrol_grant *grant, size_t less_bytes)
{
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct enrol_grant read;

    enrol_grant_encode(&out, grant);
    return enrol_grant_decode(bytes_make(bytes, out.used_bytes - less_bytes), &read);
}

Test(enrol, a_grant_brings_no_lines_of_its_own)
{
    struct enrol_grant grant = { .name = BYTES_LITERAL("storage-4"),
        .voters = BYTES_LITERAL("a:1,[::1]:2") };

    cr_expect_eq(grant_again(&grant, 0), STATUS_OK);
    cr_expect_eq(grant_again(&grant, 1), STATUS_INVALID);
    grant.voters = BYTES_LITERAL("a:1\ninsecure = true");
    cr_expect_eq(grant_again(&grant, 0), STATUS_INVALID);
    grant = (struct enrol_grant){ .name = BYTES_LITERAL("a\"b") };
    cr_expect_eq(grant_again(&grant, 0), STATUS_INVALID);
    cr_expect_not(enrol_name_is_good(BYTES_LITERAL("-a")));
}
