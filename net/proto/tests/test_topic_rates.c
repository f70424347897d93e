/* Goal: a report survives its encoding, and a malformed one is refused. */
#include <criterion/criterion.h>

#include "net/proto/topic_rates.h"

static struct bytes encode(uint32_t period_ms, uint8_t kind, uint32_t count)
{
    static uint8_t bytes[TOPIC_RATES_HEAD_BYTES + (TOPIC_RATES_MAX + 1) * TOPIC_RATE_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    topic_rates_begin(&out, (struct uuid){ { 9 } }, period_ms);
    for (; count > 0; count--)
        topic_rates_add(&out, &(struct topic_rate){ { 1 }, { 2 }, { 3 }, kind, 4, 5 });
    cr_assert(!out.failed);
    return writer_slice(&out);
}

Test(topic_rates, round_trip)
{
    struct topic_rates report;
    struct topic_rate rate;

    cr_assert_eq(topic_rates_decode(encode(6000, TOPIC_RATE_DELIVERED, 1), &report), STATUS_OK);
    cr_expect(report.node.bytes[0] == 9 && report.period_ms == 6000);
    struct reader in = { report.rates };
    cr_assert(topic_rates_next(&in, &rate));
    cr_expect(rate.instance.value == 1 && rate.topic.value == 2 && rate.group.value == 3);
    cr_expect(rate.kind == TOPIC_RATE_DELIVERED && rate.units == 4 && rate.kibibytes == 5);
    cr_expect(!topic_rates_next(&in, &rate));
}

Test(topic_rates, malformed)
{
    struct topic_rates report;

    cr_expect_eq(topic_rates_decode(encode(0, 0, 1), &report), STATUS_INVALID);
    cr_expect_eq(topic_rates_decode(encode(6000, 4, 1), &report), STATUS_INVALID);
    cr_expect_eq(topic_rates_decode(encode(6000, 0, TOPIC_RATES_MAX + 1), &report), STATUS_INVALID);
    for (struct bytes cut = encode(6000, 0, 1); cut.size_bytes-- > 0;)
        cr_expect_eq(topic_rates_decode(cut, &report) == STATUS_OK,
            cut.size_bytes == TOPIC_RATES_HEAD_BYTES);
}
