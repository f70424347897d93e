/* What a client of the public port signs and calls its messages. */
#include <criterion/criterion.h>

#include "tools/admin/admin_client.h"

#include "tools/admin/admin.h"

/* Goal: the header as the SDKs send it; the MAC checked with openssl beside this code:
 * printf %s 20261125T040000Z | openssl dgst -sha1 -hmac sk */
Test(admin_client, signs)
{
    struct mem mem;
    char header[256];

    mem_init(&mem, 0);
    admin_client_sign(&mem, "ak", "sk", "20261125T040000Z", header, sizeof(header));
    cr_assert_str_eq(header, "MQv2-HMAC-SHA1 Credential=ak, SignedHeaders=x-mq-date-time, "
                             "Signature=42DB75047509C7682F76B3D3B7261F45000F9E1C");
    mem_deinit(&mem);
}

Test(admin_client, message_id)
{
    static const uint8_t machine[6] = { 0x56, 0xCF, 0x86, 0x5C, 0x58, 0x8A };
    char id[ADMIN_MESSAGE_ID_BYTES];

    admin_client_id_format(machine, 0x0B3A, 0x3F1, 1, id);
    cr_assert_str_eq(id, "0156CF865C588A0B3A000003F100000001");
    cr_assert_eq(strlen(id), 34);
}

/* Goal: each family of codes has its exit code; the ones that say "perhaps" are uncertain. */
Test(admin_client, exits)
{
    static const struct {
        int code;
        enum admin_code wanted;
    } rows[] = { { 20000, ADMIN_DONE }, { 40100, ADMIN_DENIED }, { 40300, ADMIN_DENIED },
        { 40402, ADMIN_NOT_FOUND }, { 42900, ADMIN_REFUSED }, { 41301, ADMIN_USAGE },
        { 40014, ADMIN_USAGE }, { 50401, ADMIN_UNCERTAIN }, { 50002, ADMIN_UNCERTAIN },
        { 40800, ADMIN_UNCERTAIN }, { 50500, ADMIN_FAILED }, { 30000, ADMIN_FAILED } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect_eq(admin_client_code(rows[i].code), rows[i].wanted, "%d", rows[i].code);
}
