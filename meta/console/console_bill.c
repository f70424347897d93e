/* The running hour's bill. It is settled on a copy of the ledger's rows, with what the shards'
 * owners say now; hours before it that are not closed yet take their part first. All that is
 * needed of the state is copied at the start, so the sum is of one moment of the ledger. */
#include "meta/billing/core/tallies.h"
#include "meta/console/console_private.h"
#include "meta/state/store_ledger.h"
#include "net/proto/sleep.h"

#define UNSETTLED_MAX 4u
#define ARENA_BYTES   (1u << 20)

struct draft_shard {
    uint64_t metered;
    struct draft *draft;
    uint64_t id;
    struct uuid owner;
    struct meta_node node; /* the owner's row; its role is 0 if there is none that serves */
    struct rpc_call call;
};

struct draft {
    struct console_wait wait;
    struct arena arena;
    struct instance_id instance;
    struct bytes hours[UNSETTLED_MAX];
    uint32_t hour_count, hour_index;
    struct ledger_account account;
    struct ledger_hour hour; /* hours[hour_index] */
    struct tallies seconds;
    struct rate_bill bill;
    uint32_t shard_count, asked_count, silent_count;
    struct draft_shard shards[SHARDS_PER_INSTANCE_MAX];
};

static void draft_step(struct draft *draft);

static void draft_free(struct draft *draft)
{
    struct mem *mem = draft->seconds.mem;

    tallies_clear(&draft->seconds);
    arena_deinit(&draft->arena);
    mem_free(mem, draft);
}

/* ---- asking the owners ----------------------------------------------------------------------- */

static MUST_USE enum status cut_take(struct draft *draft, uint64_t shard, struct reader in)
{
    struct bill_cut cut;

    TRY(BILL_TAKE(&in, BILL_CUT, cut));
    if (cut.shard != shard)
        return STATUS_INVALID;
    draft->account.cuts[draft->account.cut_count++] = cut;
    return tallies_take(&draft->seconds, &in, BILL_SECOND);
}

static void on_cut(struct rpc_call *call)
{
    struct draft_shard *shard = CONTAINER_OF(call, struct draft_shard, call);
    struct draft *draft = shard->draft;

    draft->silent_count += call->status != STATUS_OK ||
                           cut_take(draft, shard->id, (struct reader){ call->answer }) != STATUS_OK;
    if (--draft->asked_count == 0)
        draft_step(draft);
}

static void owners_ask(struct draft *draft)
{
    struct console *console = draft->wait.console;

    draft->account.cut_count = draft->silent_count = 0;
    for (uint32_t i = 0; i < draft->shard_count; i++) {
        struct draft_shard *shard = &draft->shards[i];
        struct bill_ask ask = ledger_ask(&draft->account, &draft->hour, shard->id);
        struct bill_buffer payload = { .mem = console->env->mem };

        if (shard->metered <= ask.from) /* it sleeps, and had no usage since */
            continue;
        if (shard->node.role == 0) {
            draft->silent_count++;
            continue;
        }
        BILL_PUT(&payload, BILL_ASK, ask);
        shard->call = (struct rpc_call){
            .method = BILL_OWNER_CUT, .payload = bill_buffer_bytes(&payload), .done = on_cut
        };
        draft->asked_count++;
        console_call(console, &shard->node, &shard->call);
        bill_buffer_free(&payload);
    }
}

/* The owners have answered for `hour`, or there are none to ask. */
static void draft_step(struct draft *draft)
{
    struct console *console = draft->wait.console;
    enum status status = STATUS_OK;

    while (draft->wait.request != NULL && status == STATUS_OK) {
        if (draft->asked_count > 0)
            return;
        ledger_settle(
            &draft->account, &draft->hour, tallies_highest(&draft->seconds), &draft->bill);
        tallies_clear(&draft->seconds);
        if (++draft->hour_index == draft->hour_count)
            break;
        status = ledger_hour_decode(draft->hours[draft->hour_index], &draft->hour);
        if (status == STATUS_OK)
            owners_ask(draft);
    }
    struct http_admin_request *request = console_call_end(&draft->wait);
    if (request != NULL && status == STATUS_OK)
        console_answer(console, request,
            api_json_bill(&draft->account, &draft->hour, &draft->bill, false, draft->silent_count));
    else if (request != NULL)
        console_refuse_unreadable(console, request);
    draft_free(draft);
}

/* ---- reading the state ----------------------------------------------------------------------- */

static bool shard_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct draft *draft = (struct draft *)context;

    (void)encoded;
    if (row->shard.instance.value == draft->instance.value && row->shard.epoch != 0)
        draft->shards[draft->shard_count++] = (struct draft_shard){ .draft = draft,
            .id = row->shard.id.value,
            .owner = row->shard.owner.node,
            .metered = sleep_metered(&row->shard) };
    return draft->shard_count < SHARDS_PER_INSTANCE_MAX;
}

/* NOT_FOUND: there is no account yet. TOO_LARGE: too many hours wait to be closed. */
static MUST_USE enum status draft_read(struct console *console, struct draft *draft)
{
    struct store_ledger *ledger = store_ledger(console->store);
    const struct ledger_head *head = &draft->account.head;
    struct bytes row;

    TRY(store_ledger_get(ledger, &draft->arena, LEDGER_ACCOUNT, draft->instance.value, &row));
    TRY(ledger_account_decode(row, &draft->account));
    if (head->open_seq - head->unsettled_seq >= UNSETTLED_MAX)
        return STATUS_TOO_LARGE;
    for (uint64_t seq = head->unsettled_seq; seq <= head->open_seq; seq++)
        TRY(store_ledger_get(ledger, &draft->arena, LEDGER_HOUR,
            ledger_key(draft->instance.value, seq), &draft->hours[draft->hour_count++]));
    TRY(console_rows_each(console, META_TABLE_SHARD, shard_visit, draft));
    for (uint32_t i = 0; i < draft->shard_count; i++) {
        struct draft_shard *shard = &draft->shards[i];
        struct meta_row node;

        if (store_find(console->store, &draft->arena, META_TABLE_NODE, 0,
                bytes_make(shard->owner.bytes, sizeof(shard->owner.bytes)), &node) == STATUS_OK &&
            node.node.state < META_NODE_LOST)
            shard->node = node.node;
    }
    return ledger_hour_decode(draft->hours[0], &draft->hour);
}

void console_bill(struct console *console, struct http_admin_request *request,
    const struct meta_instance *instance)
{
    struct mem *mem = console->env->mem;

    if (!console_call_admit(console, request))
        return;
    struct draft *draft = (struct draft *)mem_alloc(mem, sizeof(*draft));
    draft->instance = instance->id;
    draft->seconds = (struct tallies){ .mem = mem, .is_sum = true };
    arena_init(&draft->arena, mem, ARENA_BYTES);
    enum status status = draft_read(console, draft);
    if (status == STATUS_OK) {
        console_call_wait(console, request, &draft->wait);
        owners_ask(draft);
        draft_step(draft);
        return;
    }
    draft_free(draft);
    if (status == STATUS_NOT_FOUND)
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "the bill of this instance has not begun: it does when a compute node runs");
    else if (status == STATUS_TOO_LARGE)
        console_refuse(console, request, CONSOLE_UNAVAILABLE, "earlier hours are not closed yet");
    else
        console_refuse_unreadable(console, request);
}
