/* See sim_bill.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_bill.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/hash.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "meta/billing/core/recount.h"

#define MS            UINT64_C(1000000)
#define CALL_MS       10000u
#define SETTLE_MS_MAX 60000u

/* A block by (shard, position, 0), or a message by (topic, queue, offset). */
struct seen {
    uint64_t key[3];
    struct recount_block block;
    uint64_t units;
    UT_hash_handle hh;
};

struct sim_bill {
    struct sim_operator *op;
    struct mem *mem;
    struct seen *blocks, *messages;
    struct seen *given; /* `units`: how often */
    uint16_t *units;    /* by value; 0: it was not found */
    uint64_t unit_bytes;
    uint64_t logged; /* units in all blocks */
    uint64_t pulled; /* of these: handed out by pulls, which write no delivery */
    bool is_new;     /* the block that is dumped */

    struct bill_buffer answer;
    struct ledger_account account;
    struct ledger_hour hour;
    struct rate_usage sum;
    struct bill_cut ends[SHARDS_PER_INSTANCE_MAX]; /* of the ranges so far */
    char why[300];
};

struct sim_bill *sim_bill_create(struct sim_operator *op)
{
    struct mem *mem = op->world->operator_env->mem;
    struct sim_bill *bill = (struct sim_bill *)mem_alloc(mem, sizeof(*bill));

    bill->op = op;
    bill->mem = bill->answer.mem = mem;
    bill->units = (uint16_t *)mem_alloc(mem, SIM_VALUES_MAX * sizeof(*bill->units));
    bill->unit_bytes = op->world->nodes[0].meta_config.unit_bytes;
    return bill;
}

static void seen_free(struct mem *mem, struct seen *table)
{
    struct seen *entry = table;

    HASH_CLEAR(hh, table);
    while (entry != NULL) {
        struct seen *next = (struct seen *)entry->hh.next;

        mem_free(mem, entry);
        entry = next;
    }
}

void sim_bill_destroy(struct sim_bill *bill)
{
    seen_free(bill->mem, bill->blocks);
    seen_free(bill->mem, bill->messages);
    bill_buffer_free(&bill->answer);
    seen_free(bill->mem, bill->given);
    mem_free(bill->mem, bill->units);
    mem_free(bill->mem, bill);
}

static bool wrong(struct sim_bill *bill, const char *format, ...) PRINTF_LIKE(2, 3);

static bool wrong(struct sim_bill *bill, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    if (bill->why[0] == 0)
        (void)vsnprintf(bill->why, sizeof(bill->why), format, args);
    va_end(args);
    return false;
}

/* ---- the dump -------------------------------------------------------------------------------- */

static struct seen *seen_find(struct seen *table, uint64_t a, uint64_t b, uint64_t c)
{
    const uint64_t key[] = { a, b, c };
    struct seen *entry;

    HASH_FIND(hh, table, key, sizeof(key), entry);
    return entry;
}

static struct seen *seen_add(
    struct mem *mem, struct seen **table, uint64_t a, uint64_t b, uint64_t c)
{
    struct seen *entry = (struct seen *)mem_alloc(mem, sizeof(*entry));

    entry->key[0] = a;
    entry->key[1] = b;
    entry->key[2] = c;
    HASH_ADD(hh, *table, key, sizeof(entry->key), entry);
    return entry;
}

static uint64_t pulled_units(struct bytes raw)
{
    struct reader in = { raw };
    struct record_frame frame;
    struct record record;
    uint64_t units = 0;

    while (record_next(&in, &frame) == STATUS_OK) {
        if (frame.type == RECORD_METER && record_decode(&frame, &record) == STATUS_OK)
            units += record.meter.pulled.plain;
    }
    return units;
}

void sim_bill_block(struct sim_bill *bill, const struct block_header *header, struct bytes raw)
{
    uint64_t shard = header->segment.shard.value, position = header->base + header->index;

    bill->is_new = seen_find(bill->blocks, shard, position, 0) == NULL;
    if (!bill->is_new)
        return;
    struct seen *entry = seen_add(bill->mem, &bill->blocks, shard, position, 0);
    if (recount_block(raw, &entry->block) != STATUS_OK)
        (void)wrong(
            bill, "C17: block %" PRIu64 " of shard %" PRIu64 " cannot be counted", position, shard);
    bill->logged += entry->block.sent + entry->block.delivered;
    bill->pulled += pulled_units(raw);
}

void sim_bill_message(struct sim_bill *bill, uint64_t value, const struct record_message *message)
{
    uint64_t units =
        u64_max(1, (message->body.size_bytes + bill->unit_bytes - 1) / bill->unit_bytes);

    if (value < SIM_VALUES_MAX)
        bill->units[value] = (uint16_t)units;
    if (bill->is_new)
        seen_add(bill->mem, &bill->messages, message->topic.value, message->queue, message->offset)
            ->units = units;
}

/* Segments come in any order: its messages may not be known yet. */
void sim_bill_delivery(struct sim_bill *bill, const struct record_consume *delivery)
{
    for (uint32_t i = 0; bill->is_new && i < delivery->count; i++) {
        uint64_t topic = delivery->topic.value, offset = delivery->entries[i].offset;
        struct seen *entry = seen_find(bill->given, topic, delivery->queue, offset);

        if (entry == NULL)
            entry = seen_add(bill->mem, &bill->given, topic, delivery->queue, offset);
        entry->units++;
    }
}

/* ---- the ledger ------------------------------------------------------------------------------ */

static void on_row(struct meta_client_call *call)
{
    struct sim_bill *bill = (struct sim_bill *)call->context;
    struct reader in = { call->result };
    struct bill_keys keys;
    struct bytes row = BYTES_NONE;

    bill->op->status = call->status;
    if (call->status == STATUS_OK &&
        (BILL_TAKE(&in, BILL_KEYS, keys) != STATUS_OK ||
            bill_take_text(&in, BILL_ROW_BYTES_MAX, &row) != STATUS_OK))
        bill->op->status = STATUS_NOT_FOUND;
    bill->answer.used_bytes = 0;
    bill_put_text(&bill->answer, row);
    bill->op->is_done = true;
}

/* Empty: there is none. */
static struct bytes row_get(struct sim_bill *bill, uint64_t kind, uint64_t key)
{
    struct sim_operator *op = bill->op;
    struct bill_buffer request = { .mem = bill->mem };
    struct bill_keys keys = { kind, key, key + 1 };
    struct bytes row;

    BILL_PUT(&request, BILL_KEYS, keys);
    op->is_done = false;
    op->call = (struct meta_client_call){ .method = META_LEDGER,
        .payload = bill_buffer_bytes(&request),
        .deadline_ns = env_now_ns(op->world->operator_env) + CALL_MS * MS,
        .done = on_row,
        .context = bill };
    meta_client_call(op->meta, &op->call);
    while (!op->is_done)
        sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + MS);
    bill_buffer_free(&request);
    struct reader in = { bill_buffer_bytes(&bill->answer) };
    return bill_take_text(&in, BILL_ROW_BYTES_MAX, &row) == STATUS_OK ? row : BYTES_NONE;
}

/* Until the cursors have passed `wanted` units. */
static bool settle(struct sim_bill *bill, uint64_t wanted, uint64_t delivered_min)
{
    struct sim_world *world = bill->op->world;
    uint64_t until_ms = sim_world_now_ms(world) + SETTLE_MS_MAX, settled = 0;

    for (; sim_world_now_ms(world) < until_ms;
         sim_world_run_until(world, env_sim_now_ns(world->sim) + 250 * MS)) {
        if (ledger_account_decode(row_get(bill, LEDGER_ACCOUNT, bill->op->instance.value),
                &bill->account) != STATUS_OK)
            continue;
        uint64_t delivered = 0;

        settled = 0;
        for (uint32_t i = 0; i < bill->account.cursor_count; i++) {
            settled += bill->account.cursors[i].sent + bill->account.cursors[i].delivered;
            delivered += bill->account.cursors[i].delivered;
        }
        /* Stored sends of unknown outcome can complete the sum before the last deliveries do. */
        if (settled >= wanted && delivered >= delivered_min)
            return true;
    }
    return wrong(
        bill, "C17: %" PRIu64 " units are settled, %" PRIu64 " were used", settled, wanted);
}

static void check_range(
    struct sim_bill *bill, const struct ledger_range *range, struct recount *recount)
{
    struct bill_cut *end = bill->ends;

    while (end->shard != 0 && end->shard != range->shard)
        end++;
    if (end->shard != 0 && end->position != range->from)
        (void)wrong(bill,
            "C17: shard %" PRIu64 " was settled up to %" PRIu64 " and goes on at %" PRIu64,
            range->shard, end->position, range->from);
    *end = (struct bill_cut){ .shard = range->shard, .position = range->to };
    for (uint64_t position = range->from; position < range->to && bill->blocks != NULL;
         position++) {
        const struct seen *entry = seen_find(bill->blocks, range->shard, position, 0);

        if (entry != NULL)
            recount_add(recount, range, position, &entry->block);
    }
}

static bool check_hour(struct sim_bill *bill, uint64_t seq)
{
    uint64_t key = ledger_key(bill->op->instance.value, seq);
    struct rate_bill booked, again;
    struct recount recount;

    if (ledger_hour_decode(row_get(bill, LEDGER_HOUR, key), &bill->hour) != STATUS_OK ||
        ledger_bill_decode(row_get(bill, LEDGER_BILL, key), &booked) != STATUS_OK)
        return wrong(bill, "C17: hour %" PRIu64 " is not in the ledger", seq);
    recount_begin(&recount, bill->mem, &bill->hour);
    for (uint32_t i = 0; i < bill->hour.range_count; i++)
        check_range(bill, &bill->hour.ranges[i], &recount);
    recount_end(&recount, &again);
    bill->sum.sent += booked.usage.sent;
    bill->sum.delivered += booked.usage.delivered;
    return bill->blocks == NULL || rate_is_same(&booked, &again) ||
           wrong(bill,
               "C17: hour %" PRIu64 ", ledger/logs: sent %" PRIu64 "/%" PRIu64
               ", delivered %" PRIu64 "/%" PRIu64 ", peak %" PRIu64 "/%" PRIu64,
               seq, booked.usage.sent, again.usage.sent, booked.usage.delivered,
               again.usage.delivered, booked.usage.peak, again.usage.peak);
}

/* ---- the clients ----------------------------------------------------------------------------- */

struct bounds {
    uint64_t sent_min, sent_max, got;
};

/* A value that is in no dump has one unit at least, and those of the largest body at most. */
static struct bounds bounds_of(struct sim_bill *bill, const struct history *history)
{
    uint64_t units_max = bill->op->world->options.body_bytes / bill->unit_bytes + 1;
    uint8_t *is_counted = (uint8_t *)mem_alloc(bill->mem, SIM_VALUES_MAX);
    struct bounds bounds = { 0 };

    for (const struct history_event *event = history->events;
         event < history->events + history->count; event++) {
        if ((event->kind != HISTORY_SEND && event->kind != HISTORY_HALF &&
                event->kind != HISTORY_GOT) ||
            event->value >= SIM_VALUES_MAX)
            continue;
        uint64_t units = bill->units[event->value];
        if (event->kind == HISTORY_GOT)
            bounds.got += u64_max(units, 1);
        else if (event->outcome != HISTORY_FAIL)
            bounds.sent_max += units == 0 ? units_max : units;
        if (event->outcome == HISTORY_OK && is_counted[event->value] == 0) {
            bounds.sent_min += u64_max(units, 1);
            is_counted[event->value] = 1;
        }
    }
    mem_free(bill->mem, is_counted);
    return bounds;
}

/* By the sizes of the messages that deliveries name, not by what they say of them. */
static uint64_t given_units(const struct sim_bill *bill)
{
    uint64_t sum = bill->pulled;

    for (const struct seen *given = bill->given; given != NULL;
         given = (const struct seen *)given->hh.next) {
        const struct seen *message =
            seen_find(bill->messages, given->key[0], given->key[1], given->key[2]);

        sum += message == NULL ? 0 : given->units * message->units;
    }
    return sum;
}

const char *sim_bill_check(struct sim_bill *bill, const struct history *history)
{
    struct bounds bounds = bounds_of(bill, history);
    const struct ledger_head *head = &bill->account.head;
    const struct rate_usage *sum = &bill->sum;

    if (!settle(bill, u64_max(bill->logged, bounds.sent_min + bounds.got), bounds.got))
        return bill->why;
    for (uint64_t seq = head->first_seq; seq < head->unsettled_seq; seq++) {
        if (!check_hour(bill, seq))
            return bill->why;
    }
    if (head->first_seq > 1) /* the first hours are not kept any more: the cursors have their sum */
        bill->sum = (struct rate_usage){ 0 };
    for (uint32_t i = 0; head->first_seq > 1 && i < bill->account.cursor_count; i++) {
        bill->sum.sent += bill->account.cursors[i].sent;
        bill->sum.delivered += bill->account.cursors[i].delivered;
    }
    if (sum->sent < bounds.sent_min || sum->sent > bounds.sent_max)
        (void)wrong(bill,
            "C17: %" PRIu64 " units are billed as sent; acknowledged were %" PRIu64
            ", with those of unknown outcome %" PRIu64,
            sum->sent, bounds.sent_min, bounds.sent_max);
    if (sum->delivered < bounds.got ||
        (bill->blocks != NULL && sum->delivered != given_units(bill)))
        (void)wrong(bill,
            "C17: %" PRIu64 " units are billed as delivered; clients got %" PRIu64
            ", the logs gave %" PRIu64,
            sum->delivered, bounds.got, given_units(bill));
    return bill->why[0] == 0 ? NULL : bill->why;
}

uint64_t sim_bill_hours(const struct sim_bill *bill)
{
    const struct ledger_head *head = &bill->account.head;

    return bill->blocks == NULL ? 0 : head->unsettled_seq - head->first_seq;
}

const char *sim_bill_deleted(struct sim_bill *bill, struct instance_id instance,
    const struct history *history, uint64_t billed_until_us, uint64_t deleted_us)
{
    struct sim_world *world = bill->op->world;
    const struct ledger_head *head = &bill->account.head;
    uint64_t until_ms = sim_world_now_ms(world) + SETTLE_MS_MAX, sent = 0;
    struct history before = *history;

    while (before.count > 0 && (before.events[before.count - 1].kind != HISTORY_SEND ||
                                   before.events[before.count - 1].completed_us > billed_until_us))
        before.count--;
    uint64_t sent_min = bounds_of(bill, &before).sent_min;
    uint64_t sent_max = bounds_of(bill, history).sent_max;
    /* The deletion ends what waits with 40100, also a send that its shard has stored. */
    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *event = &history->events[i];

        if (event->kind == HISTORY_SEND && event->code == 40100 && event->invoked_us < deleted_us)
            sent_max += world->options.body_bytes / bill->unit_bytes + 1;
    }
    while (ledger_account_decode(row_get(bill, LEDGER_ACCOUNT, instance.value), &bill->account) !=
               STATUS_OK ||
           head->is_gone == 0 || head->unsettled_seq < head->open_seq) {
        if (sim_world_now_ms(world) >= until_ms)
            return "C17: the last hour of the deleted instance does not close";
        sim_world_run_until(world, env_sim_now_ns(world->sim) + 250 * MS);
    }
    for (uint32_t i = 0; i < bill->account.cursor_count; i++)
        sent += bill->account.cursors[i].sent;
    if (sent >= sent_min && sent <= sent_max)
        return NULL;
    (void)wrong(bill,
        "C17: the deleted instance is billed %" PRIu64 " units as sent, not %" PRIu64
        " to %" PRIu64,
        sent, sent_min, sent_max);
    return bill->why;
}
