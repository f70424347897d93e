/* Answers that need other nodes: an instance's usage from the leader, and its running bill from the
 * owners of its shards. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/billing/core/tallies.h"
#include "meta/console/console_private.h"
#include "meta/console/console_route.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/sleep.h"

#define WAITING_MAX   64u /* requests that wait for other nodes */
#define CALL_NS       UINT64_C(2000000000)
#define UNSETTLED_MAX 4u
#define ARENA_BYTES   (1u << 20)

bool console_wait_admit(
    struct console *console, struct http_admin_request *request, struct instance_id user)
{
    struct fair_use use = fair_ledger_use(&console->waiting, user.value, WAITING_MAX);

    if (user.value != 0)
        console_share_note_request(&console->share, user.value, env_now_ms(console->env));
    if (user.value == 0 ? use.total < use.limit
                        : console_share_admits(&console->share, user.value, use))
        return true;
    console_refuse_crowded(
        console, request, user, CONSOLE_UNAVAILABLE, "too many requests wait for other nodes");
    return false;
}

static void wait_on_cancel(struct http_admin_request *request)
{
    ((struct console_wait *)request->context)->request = NULL;
}

void console_wait_begin(struct console *console, struct http_admin_request *request,
    struct instance_id user, struct console_wait *wait)
{
    *wait = (struct console_wait){ console, request, user };
    request->context = wait;
    request->on_cancel = wait_on_cancel;
    fair_ledger_add(&console->waiting, console->env->mem, user.value, 1);
}

struct http_admin_request *console_wait_end(struct console_wait *wait)
{
    fair_ledger_remove(&wait->console->waiting, wait->console->env->mem, wait->user.value, 1);
    return wait->request;
}

void console_node_call(struct console *console, const struct meta_node *node, struct rpc_call *call,
    uint64_t timeout_ns)
{
    struct rpc_peers *peers = node->role == META_ROLE_META      ? console->voters
                              : node->role == META_ROLE_STORAGE ? console->stores
                                                                : console->owners;
    struct env_address address = { 0 };

    /* Without an address the call ends UNAVAILABLE. */
    if (text_parse_address(node->rpc, address.host, sizeof(address.host), &address.port) ==
        STATUS_OK)
        rpc_peers_node(peers, node->uuid, &address);
    call->deadline_ns = env_now_ns(console->env) + timeout_ns;
    rpc_peers_call(peers, node->uuid, call);
}

/* ---- usage: from the leader's memory; the leader calls itself, as others do ------------------ */

struct usage_request {
    struct console_wait wait;
    struct rpc_call call;
    uint32_t second_count; /* asked for */
    struct json_value *object;
};

static void on_answer(struct rpc_call *call)
{
    struct usage_request *op = CONTAINER_OF(call, struct usage_request, call);
    struct console *console = op->wait.console;
    struct http_admin_request *request = console_wait_end(&op->wait);
    struct quota_usage usage;
    struct arena arena;

    arena_init(&arena, console->env->mem, ARENA_BYTES);
    if (request != NULL && call->status == STATUS_OK &&
        quota_usage_decode(call->answer, &arena, &usage) == STATUS_OK) {
        json_put(op->object, "seconds", api_json_seconds(&usage, op->second_count));
        console_answer(console, request, CONSOLE_OK, op->object);
        op->object = NULL;
    } else if (request != NULL) {
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            call->status == STATUS_DENIED
                ? "the metadata leader runs an earlier version, which does not support the console"
                : "the metadata leader cannot report traffic figures now");
    }
    json_release(op->object);
    arena_deinit(&arena);
    mem_free(console->env->mem, op);
}

void console_usage(struct console *console, struct http_admin_request *request,
    struct instance_id user, const struct meta_instance *instance)
{
    uint8_t payload[16];
    struct writer out = writer_make(payload, sizeof(payload));
    struct meta_row leader;
    uint32_t second_count;

    if (console_route_since(http_admin_argument(request, "since"), &second_count) != STATUS_OK) {
        console_refuse(console, request, CONSOLE_BAD_REQUEST,
            "since must be from 1s to 1h, for example 90s or 5m");
        return;
    }
    if (console_rows_leader(console, &leader) != STATUS_OK) {
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "no metadata node leads, and only a leader counts the traffic");
        return;
    }
    if (!console_wait_admit(console, request, user))
        return;
    struct usage_request *op = (struct usage_request *)mem_alloc(console->env->mem, sizeof(*op));
    console_wait_begin(console, request, user, &op->wait);
    op->second_count = second_count;
    op->object = api_json_usage(instance);
    writer_u64_le(&out, instance->id.value);
    writer_u64_le(&out, 0); /* all of them: only the leader knows which second it is */
    op->call =
        (struct rpc_call){ .method = META_USAGE, .payload = writer_slice(&out), .done = on_answer };
    console_node_call(console, &leader.node, &op->call, CALL_NS);
}

/* ---- the bill: asking the owners ------------------------------------------------------------- */

/* It is settled on a copy of the ledger's rows, with what the shards'
 * owners say now; hours before it that are not closed yet take their part first. All that is
 * needed of the state is copied at the start, so the sum is of one moment of the ledger. */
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
        console_node_call(console, &shard->node, &shard->call, CALL_NS);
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
    struct http_admin_request *request = console_wait_end(&draft->wait);
    if (request != NULL && status == STATUS_OK)
        console_answer(console, request, CONSOLE_OK,
            api_json_bill(&draft->account, &draft->hour, &draft->bill, false, draft->silent_count));
    else if (request != NULL)
        console_refuse_unreadable(console, request);
    draft_free(draft);
}

/* ---- the bill: reading the state ------------------------------------------------------------- */

static bool shard_visit(void *context, const struct meta_row *row)
{
    struct draft *draft = (struct draft *)context;

    if (row->shard.epoch != 0)
        draft->shards[draft->shard_count++] = (struct draft_shard){ .draft = draft,
            .id = row->shard.id.value,
            .owner = row->shard.owner.node,
            .metered = sleep_metered(&row->shard) };
    return draft->shard_count < SHARDS_PER_INSTANCE_MAX;
}

/* NOT_FOUND: there is no account yet. TOO_LARGE: too many hours wait to be closed. */
static MUST_USE enum status draft_read(struct console *console, struct draft *draft)
{
    struct store *ledger = console->store;
    const struct ledger_head *head = &draft->account.head;
    struct bytes row;

    TRY(store_item_get(ledger, &draft->arena, LEDGER_ACCOUNT, draft->instance.value, &row));
    TRY(ledger_account_decode(row, &draft->account));
    if (head->open_seq - head->unsettled_seq >= UNSETTLED_MAX)
        return STATUS_TOO_LARGE;
    for (uint64_t seq = head->unsettled_seq; seq <= head->open_seq; seq++)
        TRY(store_item_get(ledger, &draft->arena, LEDGER_HOUR,
            ledger_key(draft->instance.value, seq), &draft->hours[draft->hour_count++]));
    TRY(store_instance_all(ledger, META_TABLE_SHARD, draft->instance, shard_visit, draft));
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
    struct instance_id user, const struct meta_instance *instance)
{
    struct mem *mem = console->env->mem;

    if (!console_wait_admit(console, request, user))
        return;
    struct draft *draft = (struct draft *)mem_alloc(mem, sizeof(*draft));
    draft->instance = instance->id;
    draft->seconds = (struct tallies){ .mem = mem, .is_sum = true };
    arena_init(&draft->arena, mem, ARENA_BYTES);
    enum status status = draft_read(console, draft);
    if (status == STATUS_OK) {
        console_wait_begin(console, request, user, &draft->wait);
        owners_ask(draft);
        draft_step(draft);
        return;
    }
    draft_free(draft);
    if (status == STATUS_NOT_FOUND)
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "billing has not begun for this instance: it begins when a compute node runs");
    else if (status == STATUS_TOO_LARGE)
        console_refuse(console, request, CONSOLE_UNAVAILABLE, "earlier hours are not closed yet");
    else
        console_refuse_unreadable(console, request);
}
