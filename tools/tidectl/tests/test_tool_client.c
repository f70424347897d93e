/* What a client of the public port signs and calls its messages. */
#include <criterion/criterion.h>

#include "tools/tidectl/cmd/messages/cmd_message.h"

/* Goal: the header as the SDKs send it; the MAC checked with openssl beside this code:
 * printf %s 20261125T040000Z | openssl dgst -sha1 -hmac sk */
Test(tool_client, signs)
{
    struct mem mem;
    char header[256];

    mem_init(&mem, 0);
    tool_client_sign(&mem, "ak", "sk", "20261125T040000Z", header, sizeof(header));
    cr_assert_str_eq(header, "MQv2-HMAC-SHA1 Credential=ak, SignedHeaders=x-mq-date-time, "
                             "Signature=42DB75047509C7682F76B3D3B7261F45000F9E1C");
    mem_deinit(&mem);
}

Test(tool_client, message_id)
{
    static const uint8_t machine[6] = { 0x56, 0xCF, 0x86, 0x5C, 0x58, 0x8A };
    char id[TOOL_MESSAGE_ID_BYTES];

    tool_client_id_format(machine, 0x0B3A, 0x3F1, 1, id);
    cr_assert_str_eq(id, "0156CF865C588A0B3A000003F100000001");
    cr_assert_eq(strlen(id), 34);
}

/* Goal: each family of codes has its exit code; the ones that say "perhaps" are uncertain. */
Test(tool_client, exits)
{
    static const struct {
        int code;
        enum tool_exit wanted;
    } rows[] = { { 20000, TOOL_DONE }, { 40100, TOOL_DENIED }, { 40300, TOOL_DENIED },
        { 40402, TOOL_NOT_FOUND }, { 42900, TOOL_REFUSED }, { 41301, TOOL_USAGE },
        { 40014, TOOL_USAGE }, { 50401, TOOL_UNCERTAIN }, { 50002, TOOL_UNCERTAIN },
        { 40800, TOOL_UNCERTAIN }, { 50500, TOOL_FAILED }, { 30000, TOOL_FAILED } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect_eq(cmd_message_exit(rows[i].code), rows[i].wanted, "%d", rows[i].code);
}
