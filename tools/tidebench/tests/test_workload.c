/* Goal: a workload has the promised mix of messages, and its ledger notices every wrong delivery.
 * Method: a small plan, whose deliveries the test makes itself; malformed lines of a plan. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "tools/tidebench/workload/workload_ledger.h"

#define WINDOW_COUNT 1000

static struct mem mem;
static struct workload_plan plan;
static struct workload_ledger ledger;
static char body[WORKLOAD_BODY_BYTES_MAX];

static void set_up(void)
{
    static const char *const lines[] = { "topic busy 8 90 normal\n", "topic quiet 4 10 delay\n",
        "group all 1 steady\n", "reads busy * all\n", "reads quiet * all\n", "group some 1 late\n",
        "reads busy paid||disputed 3" };

    for (size_t i = 0; i < ARRAY_COUNT(lines); i++)
        cr_assert_eq(workload_plan_add(&plan, lines[i]), STATUS_OK, "%s", lines[i]);
    mem_init(&mem, 0);
    ledger = (struct workload_ledger){ .plan = &plan, .seed = 7, .window_count = WINDOW_COUNT };
    workload_ledger_init(&ledger, &mem);
}

static void tear_down(void)
{
    workload_ledger_deinit(&ledger, &mem);
}

static enum workload_verdict deliver_body(uint32_t group_index, size_t size_bytes)
{
    const struct workload_topic *topic;
    uint64_t number;

    return workload_ledger_deliver(
        &ledger, &plan.groups[group_index], bytes_make(body, size_bytes), &number, &topic);
}

static enum workload_verdict deliver(uint32_t group_index, const struct workload_message *message)
{
    workload_ledger_body(&ledger, message, body);
    return deliver_body(group_index, message->body_bytes);
}

static int compare_hashes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

TestSuite(workload, .init = set_up, .fini = tear_down);

Test(workload, messages_follow_the_weights_and_no_body_repeats)
{
    static uint64_t hashes[10000];
    size_t quiet_count = 0, disputed_count = 0, total_bytes = 0;

    for (size_t i = 0; i < ARRAY_COUNT(hashes); i++) {
        struct workload_message message = workload_ledger_next(&ledger);

        cr_assert(message.body_bytes >= 200 && message.body_bytes <= 16384);
        workload_ledger_body(&ledger, &message, body);
        hashes[i] = checksum_xxh3(bytes_make(body + 64, 136)); /* without the message's number */
        quiet_count += message.topic->is_delayed;
        disputed_count += strcmp(message.tag, "disputed") == 0;
        total_bytes += message.body_bytes;
    }
    cr_assert(quiet_count > 900 && quiet_count < 1100);
    cr_assert(disputed_count > 70 && disputed_count < 130);
    cr_assert(total_bytes > 13000000 && total_bytes < 14500000);
    qsort(hashes, ARRAY_COUNT(hashes), sizeof(hashes[0]), compare_hashes);
    for (size_t i = 1; i < ARRAY_COUNT(hashes); i++)
        cr_assert_neq(hashes[i - 1], hashes[i]);
}

Test(workload, each_group_awaits_exactly_the_messages_of_its_filter)
{
    for (int i = 0; i < 3 * WINDOW_COUNT; i++) {
        struct workload_message message = workload_ledger_next(&ledger);
        bool matches = !message.topic->is_delayed && message.queue == 3 &&
                       (strcmp(message.tag, "paid") == 0 || strcmp(message.tag, "disputed") == 0);

        cr_assert_eq(ledger.awaited_count, matches ? 2 : 1);
        cr_assert_eq(deliver(0, &message), WORKLOAD_FIRST);
        cr_assert_eq(deliver(0, &message), WORKLOAD_DUPLICATE);
        cr_assert_eq(deliver(1, &message), matches ? WORKLOAD_FIRST : WORKLOAD_UNEXPECTED);
    }
    cr_assert_eq(ledger.awaited_count, 0);
}

Test(workload, a_failed_delivery_is_awaited_again)
{
    struct workload_message message = workload_ledger_next(&ledger);
    uint64_t awaited_count = ledger.awaited_count;

    ledger.retry_percent = 100;
    cr_assert_eq(deliver(0, &message), WORKLOAD_TO_RETRY);
    cr_assert(ledger.awaited_count == awaited_count && ledger.retrying_count == 1);
    cr_assert_eq(deliver(0, &message), WORKLOAD_RETRIED);
    cr_assert(ledger.awaited_count == awaited_count - 1 && ledger.retrying_count == 0);
}

Test(workload, a_damaged_or_foreign_body_is_no_delivery)
{
    struct workload_message message = workload_ledger_next(&ledger), unsent = message;

    workload_ledger_body(&ledger, &message, body);
    cr_assert_eq(deliver_body(0, 0), WORKLOAD_UNEXPECTED);
    cr_assert_eq(deliver_body(0, message.body_bytes - 1), WORKLOAD_UNEXPECTED);
    for (size_t i = 0; i < message.body_bytes; i++) {
        body[i] ^= 1;
        cr_assert_geq(deliver_body(0, message.body_bytes), WORKLOAD_STALE, "byte %zu", i);
        body[i] ^= 1;
    }
    unsent.number++;
    cr_assert_eq(deliver(0, &unsent), WORKLOAD_UNEXPECTED);
    cr_assert_eq(deliver(0, &message), WORKLOAD_FIRST);
}

Test(workload, a_delivery_stays_missing_when_its_message_leaves_the_window)
{
    struct workload_message lost = workload_ledger_next(&ledger);
    uint64_t awaited_count = ledger.awaited_count;

    for (int i = 0; i < WINDOW_COUNT; i++)
        workload_ledger_cancel(&ledger, workload_ledger_next(&ledger).number);
    cr_assert_eq(deliver(0, &lost), WORKLOAD_STALE);
    cr_assert(awaited_count > 0 && ledger.awaited_count == awaited_count);
}

Test(workload, a_malformed_line_is_refused)
{
    static const char *const lines[] = { "", "topic t 8 1", "topic t 0 1 normal",
        "topic t 129 1 normal", "topic t 8 0 normal", "topic t 8 1 fifo", "topic t 8 1 normal x",
        "group g x steady", "group g 1 early", "reads absent * all", "reads quiet unknown all",
        "reads quiet | all", "reads quiet * 4", "reads busy * all" };

    for (size_t i = 0; i < ARRAY_COUNT(lines); i++)
        cr_assert_eq(workload_plan_add(&plan, lines[i]), STATUS_INVALID, "%s", lines[i]);
    cr_assert(plan.topic_count == 2 && plan.group_count == 2 && plan.topics[1].reader_count == 1);
}
