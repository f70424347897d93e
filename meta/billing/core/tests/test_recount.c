/* Goal: a block is counted from its METER on, and what came late raises no peak. Method: records
 * written by hand. */
#include <criterion/criterion.h>

#include "meta/billing/core/recount.h"
#include "net/proto/record.h"

Test(recount, blocks_and_peaks)
{
    static struct ledger_hour hour = { .head = { .start_ms = 10000, .end_ms = 20000 } };
    const struct record_message message = { .message_type = 2,
        .body = BYTES_LITERAL("seventeen bytes..") };
    const struct ledger_range range = { .peak_from = 5 };
    uint8_t raw[1024];
    struct writer out = writer_make(raw, sizeof(raw));
    struct recount_block block;
    struct recount recount;
    struct rate_bill bill;
    struct mem mem;

    record_message_encode(&out, &message);
    record_encode(&out,
        &(struct record){
            .type = RECORD_METER, .time_ms = 10999, .meter = { { 16, 5 }, 1000, 1000, { 3, 4 } } });
    record_message_encode(&out, &message);
    record_message_encode(&out,
        &(struct record_message){
            .topic = topic_timers(topic_retry((struct group_id){ 3 })), .body = message.body });
    record_encode(&out, &(struct record){ .type = RECORD_DELIVERY, .consume.units = { 2, 10 } });
    cr_assert_eq(recount_block(bytes_make(raw, out.used_bytes - 1), &block), STATUS_INVALID);
    cr_assert_eq(recount_block(writer_slice(&out), &block), STATUS_OK);
    cr_assert(block.second == 10 && block.sent == 2 && block.delivered == 5 && block.load == 24);
    mem_init(&mem, 0);
    rate_example(&hour.prices);
    recount_begin(&recount, &mem, &hour);
    for (uint64_t position = 4; position < 7; position++)
        recount_add(&recount, &range, position, &block);
    recount_add(&recount, &range, 7, &(struct recount_block){ 9, 100, 0, 100 });
    recount_end(&recount, &bill);
    cr_assert(bill.usage.sent == 106 && bill.usage.peak == 48);
    mem_deinit(&mem);
}
