/* The bill's commands: hours turn, take samples and close; prices wait for the next hour. */
#include "meta/billing/core/ledger.h"
#include "meta/state/fsm_call.h"
#include "meta/state/store/store.h"
#include "net/proto/space.h"

#define DROP_MAX 64u /* hours that go with one command */

struct books {
    struct fsm_call *call;
    uint64_t instance;
    struct ledger_account account;
    struct ledger_hour hour;
    struct rate_bill bill;
};

static MUST_USE enum status get(
    struct fsm_call *call, uint64_t kind, uint64_t key, struct bytes *out)
{
    return store_item_get(call->store, call->arena, kind, key, out);
}

/* `row` is empty afterwards; an empty one removes what is there. */
static MUST_USE enum status put(
    struct fsm_call *call, uint64_t kind, uint64_t key, struct bill_buffer *row)
{
    enum status status = store_item_put(call->store, kind, key, bill_buffer_bytes(row));

    bill_buffer_free(row);
    return status;
}

/* NOT_FOUND: it has no account, and *out is an empty one. */
static MUST_USE enum status books_open(struct fsm_call *call, uint64_t instance, struct books **out)
{
    struct books *books = (struct books *)arena_alloc(call->arena, sizeof(*books));
    struct bytes row;

    ASSERT(books != NULL);
    books->call = call;
    books->instance = instance;
    *out = books;
    TRY(get(call, LEDGER_ACCOUNT, instance, &row));
    return ledger_account_decode(row, &books->account);
}

static MUST_USE enum status account_put(struct books *books)
{
    struct bill_buffer row = { .mem = books->call->mem };

    ledger_account_encode(&row, &books->account);
    return put(books->call, LEDGER_ACCOUNT, books->instance, &row);
}

static MUST_USE enum status hour_get(struct books *books, uint64_t seq)
{
    struct bytes row;
    enum status status = get(books->call, LEDGER_HOUR, ledger_key(books->instance, seq), &row);

    TRY(status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status);
    return ledger_hour_decode(row, &books->hour);
}

static MUST_USE enum status hour_put(struct books *books)
{
    struct bill_buffer row = { .mem = books->call->mem };

    ledger_hour_encode(&row, &books->hour);
    return put(books->call, LEDGER_HOUR, ledger_key(books->instance, books->hour.head.seq), &row);
}

/* NOT_FOUND: the instance has no open hour. */
static MUST_USE enum status open_hour(struct fsm_call *call, uint64_t instance, struct books **out)
{
    TRY(books_open(call, instance, out));
    if ((*out)->account.head.is_gone != 0)
        return STATUS_NOT_FOUND;
    return hour_get(*out, (*out)->account.head.open_seq);
}

static enum status refuse_bytes(struct fsm_call *call)
{
    return fsm_call_refuse(call, STATUS_INVALID, "the command cannot be read");
}

/* ---- samples --------------------------------------------------------------------------------- */

/* What the instance holds now, where that is the most of the hour. */
static MUST_USE enum status observe(struct books *books, const struct meta_instance *instance)
{
    struct rate_samples *samples = &books->hour.head.samples;
    uint64_t topics, groups;

    TRY(fsm_call_count(books->call, "topics", books->instance, 0, &topics));
    TRY(fsm_call_count(books->call, "groups", books->instance, 0, &groups));
    samples->resources = u64_max(samples->resources, topics + groups);
    samples->reserved = u64_max(samples->reserved, ledger_reservation(&instance->capacity));
    return hour_put(books);
}

enum status fsm_bill_observe(struct fsm_call *call)
{
    enum meta_command_type type = call->command->type;
    struct reader rows = { bytes_make(call->rows, call->rows_bytes) };
    struct meta_row row;
    struct books *books;
    bool may_add = type == META_INSTANCE_UPDATE || type == META_TOPIC_CREATE ||
                   type == META_GROUP_CREATE || type == META_TOPIC_ENSURE ||
                   type == META_GROUP_ENSURE || type == META_TOPIC_AUTO_CREATE;

    if (call->format < BILL_FORMAT || call->status != STATUS_OK || !may_add ||
        meta_row_decode(&rows, &row) != STATUS_OK)
        return STATUS_OK;
    struct instance_id id =
        row.table == META_TABLE_INSTANCE ? row.instance.id : meta_row_instance(&row);
    enum status status = open_hour(call, id.value, &books);
    if (status == STATUS_OK && call->command->time_ms >= books->hour.head.end_ms)
        return STATUS_OK; /* it is the next hour's, which looks when it begins */
    if (status == STATUS_OK)
        status = store_get(call->store, call->arena, META_TABLE_INSTANCE, id.value, 0, &row);
    if (status == STATUS_OK)
        status = observe(books, &row.instance);
    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status fsm_bill_sample(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct bill_sample sample;
    struct books *books;

    if (BILL_TAKE(&in, BILL_SAMPLE, sample) != STATUS_OK || reader_left(&in) != 0)
        return refuse_bytes(call);
    enum status status = open_hour(call, sample.instance, &books);
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "the instance has no open hour");
    TRY(status);
    struct rate_samples *samples = &books->hour.head.samples;
    samples->clients = u64_max(samples->clients, sample.clients);
    samples->outbound_bytes = rate_add(samples->outbound_bytes, sample.outbound_bytes);
    if (sample.stored_at_ms == books->hour.head.start_ms)
        samples->stored_bytes = u64_max(samples->stored_bytes, sample.stored_bytes);
    if (call->format >= BILL_FORMAT_2 && sample.outbound_bytes > 0 &&
        sample.stored_at_ms > books->account.head.sampled_ms) {
        books->account.head.sampled_ms = sample.stored_at_ms;
        TRY(account_put(books));
    }
    return hour_put(books);
}

/* The hour bills what was stored at its beginning. Bytes that came later were never in the sample,
 * so it is not lowered below what still counts. */
enum status fsm_bill_freed(
    struct fsm_call *call, struct instance_id instance, uint64_t freed_bytes, uint64_t kept_bytes)
{
    struct books *books;
    enum status status = open_hour(call, instance.value, &books);

    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    uint64_t *billed_bytes = &books->hour.head.samples.stored_bytes;
    uint64_t start_ms = books->hour.head.start_ms, end_ms = books->hour.head.end_ms;
    if (*billed_bytes <= kept_bytes || call->command->time_ms >= end_ms)
        return STATUS_OK;
    *billed_bytes -= space_part(u64_min(freed_bytes, *billed_bytes - kept_bytes),
        end_ms - call->command->time_ms, end_ms - start_ms);
    return hour_put(books);
}

/* ---- prices ---------------------------------------------------------------------------------- */

static MUST_USE enum status prices_get(struct fsm_call *call, uint64_t key, struct rate_prices *out)
{
    struct reader in;

    TRY(get(call, LEDGER_PRICES, key, &in.rest));
    return rate_prices_decode(&in, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

/* For an hour that begins at `start_ms`. A table that was set before it, or at a time that was
 * taken back since, holds from now on. */
static MUST_USE enum status prices_for(
    struct fsm_call *call, uint64_t start_ms, struct rate_prices *out)
{
    struct bill_buffer row = { .mem = call->mem };
    enum status status = prices_get(call, LEDGER_PRICES_NEXT, out);

    if (status == STATUS_OK &&
        (out->head.set_ms < start_ms || out->head.set_ms > call->command->time_ms)) {
        TRY(put(call, LEDGER_PRICES, LEDGER_PRICES_NEXT, &row));
        rate_prices_encode(&row, out);
        return put(call, LEDGER_PRICES, LEDGER_PRICES_NOW, &row);
    }
    if (status == STATUS_OK || status == STATUS_NOT_FOUND)
        status = prices_get(call, LEDGER_PRICES_NOW, out);
    if (status != STATUS_NOT_FOUND)
        return status;
    rate_example(out);
    return STATUS_OK;
}

enum status fsm_bill_prices(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct bill_buffer row = { .mem = call->mem };
    struct rate_prices prices;

    if (rate_prices_decode(&in, &prices) != STATUS_OK || reader_left(&in) != 0)
        return fsm_call_refuse(call, STATUS_INVALID,
            "a price table has a currency, and for each item tiers that rise from 0");
    prices.head.is_example = 0;
    prices.head.set_ms = call->command->time_ms;
    rate_prices_encode(&row, &prices);
    return put(call, LEDGER_PRICES, LEDGER_PRICES_NEXT, &row);
}

/* ---- hours ----------------------------------------------------------------------------------- */

static MUST_USE enum status drop_hours(struct books *books, uint64_t keep_count)
{
    struct ledger_head *head = &books->account.head;
    struct bill_buffer none = { .mem = books->call->mem };

    for (uint32_t i = 0; i < DROP_MAX && head->unsettled_seq - head->first_seq > keep_count; i++) {
        uint64_t key = ledger_key(books->instance, head->first_seq++);

        TRY(put(books->call, LEDGER_HOUR, key, &none));
        TRY(put(books->call, LEDGER_BILL, key, &none));
    }
    if (head->is_gone != 0 && head->first_seq == head->open_seq)
        return put(books->call, LEDGER_ACCOUNT, books->instance, &none);
    return account_put(books);
}

/* The hour that cluster time is in: those that it leaped over are not billed. */
static MUST_USE enum status hour_begin(
    struct books *books, const struct meta_instance *instance, uint64_t hour_ms)
{
    struct ledger_head *head = &books->account.head;
    uint64_t now_ms = books->call->command->time_ms, start_ms = now_ms - now_ms % hour_ms;

    /* Where hours got another length, they do not overlap. */
    head->start_ms = now_ms >= head->end_ms ? u64_max(start_ms, head->end_ms) : start_ms;
    head->end_ms = start_ms + hour_ms;
    books->account.name = instance->name;
    books->hour.head.seq = head->open_seq;
    books->hour.head.start_ms = head->start_ms;
    books->hour.head.end_ms = head->end_ms;
    TRY(prices_for(books->call, head->start_ms, &books->hour.prices));
    return observe(books, instance);
}

enum status fsm_bill_turn(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct bill_turn turn;
    struct books *books;
    struct meta_row row;

    if (BILL_TAKE(&in, BILL_TURN, turn) != STATUS_OK || reader_left(&in) != 0 ||
        turn.hour_ms == 0 || turn.hour_ms % 1000 != 0 || turn.hour_ms > BILL_HOUR_SECONDS * 1000u ||
        turn.instance > INT32_MAX)
        return refuse_bytes(call);
    enum status status =
        store_get(call->store, call->arena, META_TABLE_INSTANCE, turn.instance, 0, &row);
    bool has_instance = status == STATUS_OK;
    TRY(status == STATUS_NOT_FOUND ? STATUS_OK : status);
    status = books_open(call, turn.instance, &books);
    struct ledger_head *head = &books->account.head;
    if (status == STATUS_NOT_FOUND && !has_instance)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "no such instance");
    if (status == STATUS_NOT_FOUND)
        head->first_seq = head->unsettled_seq = 1;
    else
        TRY(status);
    if (!ledger_is_due(head, has_instance, call->command->time_ms))
        return fsm_call_refuse(call, STATUS_CONFLICT, "the hour is not over");
    if (head->is_gone != 0)
        return drop_hours(books, 0);
    if (status == STATUS_NOT_FOUND)
        TRY(fsm_restore_cursors(call, turn.instance, &books->account));
    head->open_seq++;
    head->is_gone = !has_instance;
    if (has_instance)
        TRY(hour_begin(books, &row.instance, turn.hour_ms));
    return drop_hours(books, turn.keep_count);
}

enum status fsm_bill_close(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct bill_buffer row = { .mem = call->mem };
    struct bill_close close;
    struct books *books;
    uint32_t count;

    if (BILL_TAKE(&in, BILL_CLOSE, close) != STATUS_OK)
        return refuse_bytes(call);
    enum status status = books_open(call, close.instance, &books);
    TRY(status == STATUS_NOT_FOUND ? STATUS_OK : status);
    struct ledger_account *account = &books->account;
    bool is_early = call->format >= BILL_FORMAT_2 && status == STATUS_OK && close.is_last == 0 &&
                    account->head.is_gone == 0;
    if (close.seq != account->head.unsettled_seq ||
        (close.seq >= account->head.open_seq && !is_early) ||
        (close.before_count != 0 && close.before_count != account->cut_count))
        return fsm_call_refuse(call, STATUS_CONFLICT, "this is not the hour that closes next");
    uint32_t before_count = (uint32_t)close.before_count;
    if (is_early)
        account->head.peak = close.peak;
    /* Its shards are gone: what was said before the deletion holds. */
    if (call->format >= BILL_FORMAT_2 && account->head.is_gone != 0 && before_count == 0 &&
        reader_left(&in) == 0) {
        before_count = account->cut_count;
        close.peak = account->head.peak;
    }
    if (bill_take_all(&in, BILL_CUT, account->cuts + before_count, sizeof(account->cuts[0]),
            SHARDS_PER_INSTANCE_MAX - before_count, &count) != STATUS_OK ||
        reader_left(&in) != 0)
        return refuse_bytes(call);
    account->cut_count = before_count + count;
    if (close.is_last != 0) {
        TRY(hour_get(books, close.seq));
        ledger_settle(account, &books->hour, close.peak, &books->bill);
        TRY(hour_put(books));
        ledger_bill_encode(&row, &books->bill);
        TRY(put(call, LEDGER_BILL, ledger_key(close.instance, close.seq), &row));
    }
    return account_put(books);
}
