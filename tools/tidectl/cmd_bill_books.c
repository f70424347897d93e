/* Reads an instance's books from the metadata leader. An hour that is not closed is settled here,
 * on a copy, with what the shards' owners say now. */
#include "base/text.h"
#include "meta/billing/core/tallies.h"
#include "net/proto/sleep.h"
#include "net/tls_context.h"
#include "tools/tidectl/cmd_bill.h"
#include "tools/tidectl/cmd_instance.h"

#define CALL_MS  3000u
#define AGAIN_MS 200u

struct waiting {
    struct tool_meta *meta;
    struct bill_buffer *copy;
    struct bytes answer;
    bool is_over;
};

int cmd_bill_unreadable(enum status status)
{
    if (status == STATUS_VERSION)
        return tool_fail(TOOL_FAILED, "bill", "take the tidectl of that version",
            "a later version wrote the ledger");
    return tool_fail(
        TOOL_FAILED, "bill", NULL, "the ledger cannot be read: %s", status_text(status));
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void on_rows(struct meta_client_call *call)
{
    struct waiting *waiting = (struct waiting *)call->context;

    if (call->status == STATUS_OK && call->result.size_bytes > 0) {
        waiting->answer = arena_copy(&waiting->meta->arena, call->result);
        if (waiting->answer.base == NULL)
            call->status = STATUS_NO_MEMORY;
    }
    waiting->is_over = true;
    tool_wake(waiting->meta->tool);
}

int cmd_bill_rows(struct tool_meta *meta, struct bill_keys keys,
    void (*visit)(void *context, uint64_t key, struct bytes row), void *context)
{
    const struct meta_row *cluster = tool_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    if (cluster != NULL && cluster->cluster.format < BILL_FORMAT)
        return tool_fail(TOOL_FAILED, "bill",
            "it rises by itself when every node runs this version",
            "billing needs format %u and the cluster is at %u", BILL_FORMAT,
            cluster->cluster.format);
    while (keys.first < keys.end) {
        struct bill_buffer request = { .mem = meta->tool->mem };
        struct waiting waiting = { .meta = meta };
        struct bill_keys found;
        struct bytes row;

        BILL_PUT(&request, BILL_KEYS, keys);
        struct meta_client_call call = { .method = META_LEDGER,
            .payload = bill_buffer_bytes(&request),
            .deadline_ns = tool_deadline_ns(meta->tool),
            .done = on_rows,
            .context = &waiting };
        meta_client_call(meta->client, &call);
        while (!waiting.is_over)
            (void)tool_wait(meta->tool, 0); /* the call has a deadline of its own */
        bill_buffer_free(&request);
        if (call.status != STATUS_OK || waiting.answer.size_bytes == 0)
            return tool_meta_report(call.status, "bill", "");
        for (struct reader in = { waiting.answer }; reader_left(&in) > 0;
             keys.first = found.first + 1) {
            if (BILL_TAKE(&in, BILL_KEYS, found) != STATUS_OK || found.first < keys.first ||
                found.first >= keys.end ||
                bill_take_text(&in, BILL_ROW_BYTES_MAX, &row) != STATUS_OK)
                return cmd_bill_unreadable(STATUS_INVALID);
            visit(context, found.first, row);
        }
    }
    return TOOL_DONE;
}

/* One connection to each node, which ends with the run. NULL: there is no such node. */
static struct rpc_client *client_of(struct cmd_bill *bill, struct uuid uuid)
{
    const struct tool_view *view = &bill->meta.view;
    const struct meta_row *cluster = tool_view_next(view, META_TABLE_CLUSTER, NULL), *row = NULL;
    struct rpc_client_options options = { .env = bill->meta.tool->env, .tls = bill->meta.tls };

    for (uint32_t i = 0; i < bill->peer_count; i++) {
        if (uuid_equal(bill->peers[i].node, uuid))
            return bill->peers[i].client;
    }
    do
        row = tool_view_next(view, META_TABLE_NODE, row);
    while (row != NULL && !uuid_equal(row->node.uuid, uuid));
    if (row == NULL || cluster == NULL || row->node.state >= META_NODE_LOST ||
        text_parse_address(row->node.rpc, options.address.host, sizeof(options.address.host),
            &options.address.port) != STATUS_OK)
        return NULL;
    options.expected_role =
        row->node.role == META_ROLE_STORAGE ? TLS_ROLE_STORAGE : TLS_ROLE_COMPUTE;
    memcpy(options.expected_node, uuid.bytes, sizeof(options.expected_node));
    memcpy(options.cluster_uuid, cluster->cluster.uuid.bytes, sizeof(options.cluster_uuid));
    bill->peer_count %= BILL_PEERS_MAX;
    bill->peers[bill->peer_count].node = uuid;
    return bill->peers[bill->peer_count++].client = rpc_client_create(&options);
}

static void on_answer(struct rpc_call *call)
{
    struct waiting *waiting = (struct waiting *)call->context;

    waiting->copy->used_bytes = 0;
    bill_put_text(waiting->copy, call->status == STATUS_OK ? call->answer : BYTES_NONE);
    waiting->is_over = true;
    tool_wake(waiting->meta->tool);
}

enum status cmd_bill_call(struct cmd_bill *bill, struct uuid node, uint16_t method,
    struct bytes payload, struct bytes *answer)
{
    struct rpc_client *client = client_of(bill, node);
    struct waiting waiting = { .meta = &bill->meta, .copy = &bill->answer };
    struct rpc_call call = { .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(bill->meta.tool->env) + CALL_MS * UINT64_C(1000000),
        .done = on_answer,
        .context = &waiting };

    if (client == NULL)
        return STATUS_UNAVAILABLE;
    rpc_client_call(client, &call);
    while (!waiting.is_over)
        (void)tool_wait(bill->meta.tool, 0);
    TRY(call.status);
    return bill_take_text(&(struct reader){ bill_buffer_bytes(&bill->answer) }, SIZE_MAX, answer);
}

/* ---- the books ------------------------------------------------------------------------------- */

struct search {
    struct cmd_bill *bill;
    const char *name;
    struct bytes row;
};

/* The last one of that name. */
static void account_visit(void *context, uint64_t key, struct bytes row)
{
    struct search *search = (struct search *)context;

    if (ledger_account_decode(row, &search->bill->account) == STATUS_OK &&
        !bytes_equal_text(search->bill->account.name, search->name))
        return;
    search->bill->instance = key;
    search->row = row;
}

/* Hours that began after the account was read are left out. */
static void hour_visit(void *context, uint64_t key, struct bytes row)
{
    struct cmd_bill *bill = (struct cmd_bill *)context;

    (void)key;
    if (bill->hour_count < ARRAY_COUNT(bill->hours))
        bill->hours[bill->hour_count++] = row;
}

/* A new instance gets its account within a moment. */
static int account_find(struct cmd_bill *bill, const char *name)
{
    struct tool *tool = bill->meta.tool;
    const struct meta_row *live =
        tool_view_find(&bill->meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name);
    struct bill_keys keys = { LEDGER_ACCOUNT, 0, UINT64_MAX };
    struct search search = { bill, name, BYTES_NONE };
    uint64_t until_ns = tool_deadline_ns(tool);
    bool is_live = live != NULL;

    if (is_live)
        keys = (struct bill_keys){ LEDGER_ACCOUNT, live->instance.id.value,
            live->instance.id.value + 1 };
    for (;;) {
        int code = cmd_bill_rows(&bill->meta, keys, account_visit, &search);
        uint64_t again_ns = env_now_ns(tool->env) + AGAIN_MS * UINT64_C(1000000);

        if (code != TOOL_DONE)
            return code;
        if (search.row.size_bytes > 0)
            break;
        if (!is_live)
            return tool_fail(TOOL_NOT_FOUND, "instance", "tidectl instance list shows all",
                "there is no instance %s", name);
        if (again_ns >= until_ns)
            return tool_fail(TOOL_NOT_FOUND, "bill",
                "it begins when a compute node runs: tidectl cluster status",
                "the bill of instance %s has not begun", name);
        (void)tool_wait(tool, again_ns);
    }
    enum status status = ledger_account_decode(search.row, &bill->account);
    return status == STATUS_OK ? TOOL_DONE : cmd_bill_unreadable(status);
}

int cmd_bill_open(struct tool *tool, const struct tool_args *args, struct cmd_bill **out)
{
    struct cmd_bill *bill = (struct cmd_bill *)mem_alloc(tool->mem, sizeof(*bill));
    const struct ledger_head *head = &bill->account.head;
    int code = tool_meta_open(tool, &bill->meta);

    bill->answer.mem = tool->mem;
    *out = bill;
    if (code == TOOL_DONE)
        code = tool_meta_look(&bill->meta, "bill");
    if (code == TOOL_DONE)
        code = account_find(bill, tool_args_text(args, "instance", "default"));
    if (code != TOOL_DONE)
        return code;
    uint64_t end = head->open_seq + 1;
    struct bill_keys keys = { LEDGER_HOUR,
        ledger_key(bill->instance, end - u64_min(end, ARRAY_COUNT(bill->hours))),
        ledger_key(bill->instance, end) };
    code = cmd_bill_rows(&bill->meta, keys, hour_visit, bill);
    return code == TOOL_DONE && bill->hour_count == 0 ? cmd_bill_unreadable(STATUS_NOT_FOUND)
                                                      : code;
}

static enum status ask_owner(struct cmd_bill *bill, const struct meta_shard *shard,
    struct ledger_account *account, struct tallies *seconds)
{
    struct bill_ask ask = ledger_ask(account, &bill->hour, shard->id.value);
    struct bill_buffer request = { .mem = bill->meta.tool->mem };
    struct reader in;

    BILL_PUT(&request, BILL_ASK, ask);
    enum status status = cmd_bill_call(
        bill, shard->owner.node, BILL_OWNER_CUT, bill_buffer_bytes(&request), &in.rest);
    bill_buffer_free(&request);
    TRY(status);
    TRY(BILL_TAKE(&in, BILL_CUT, account->cuts[account->cut_count]));
    account->cut_count++;
    return tallies_take(seconds, &in, BILL_SECOND);
}

/* Of the instance, and it may have usage that is not settled. */
static bool is_asked(
    const struct cmd_bill *bill, const struct ledger_account *account, const struct meta_row *row)
{
    return row->table == META_TABLE_SHARD && row->shard.instance.value == bill->instance &&
           row->shard.epoch != 0 &&
           sleep_metered(&row->shard) > ledger_ask(account, &bill->hour, row->shard.id.value).from;
}

/* One that does not wake in time has silent shards. */
static void wake_if_asked(struct cmd_bill *bill, const struct ledger_account *account)
{
    uint64_t deadline_ns = env_now_ns(bill->meta.tool->env) + CALL_MS * UINT64_C(1000000);
    const struct meta_row *row = NULL;

    do
        row = tool_view_next(&bill->meta.view, META_TABLE_SHARD, row);
    while (row != NULL && !(row->shard.is_asleep && is_asked(bill, account, row)));
    if (row != NULL &&
        cmd_instance_wake_up(&bill->meta, row->shard.instance, deadline_ns) != STATUS_OK)
        tool_say("the instance sleeps, and did not wake in time");
}

static void draft(struct cmd_bill *bill, struct ledger_account *account)
{
    struct tallies seconds = { .mem = bill->meta.tool->mem, .is_sum = true };

    wake_if_asked(bill, account);
    account->cut_count = bill->silent_count = 0;
    for (unsigned i = 0; i < bill->meta.view.count && account->cut_count < SHARDS_PER_INSTANCE_MAX;
         i++) {
        const struct meta_row row = bill->meta.view.rows[i];

        if (is_asked(bill, account, &row))
            bill->silent_count += ask_owner(bill, &row.shard, account, &seconds) != STATUS_OK;
    }
    ledger_settle(account, &bill->hour, tallies_highest(&seconds), &bill->draft);
    tallies_clear(&seconds);
}

int cmd_bill_look(struct cmd_bill *bill, uint32_t index)
{
    struct ledger_account account = bill->account;
    enum status status = ledger_hour_decode(bill->hours[index], &bill->hour);

    bill->is_closed = bill->hour.head.seq < account.head.unsettled_seq;
    bill->silent_count = 0;
    if (status != STATUS_OK || bill->is_closed)
        return status == STATUS_OK ? TOOL_DONE : cmd_bill_unreadable(status);
    /* Those before it that have ended take their part first. */
    for (uint32_t i =
             index - (uint32_t)u64_min(index, bill->hour.head.seq - account.head.unsettled_seq);
         i <= index; i++) {
        status = ledger_hour_decode(bill->hours[i], &bill->hour);
        if (status != STATUS_OK)
            return cmd_bill_unreadable(status);
        draft(bill, &account);
    }
    return TOOL_DONE;
}

static void keep_visit(void *context, uint64_t key, struct bytes row)
{
    (void)key;
    *(struct bytes *)context = row;
}

int cmd_bill_booked(struct cmd_bill *bill, struct rate_bill *out)
{
    uint64_t key = ledger_key(bill->instance, bill->hour.head.seq);
    struct bytes row = BYTES_NONE;

    if (!bill->is_closed) {
        *out = bill->draft;
        return TOOL_DONE;
    }
    int code = cmd_bill_rows(
        &bill->meta, (struct bill_keys){ LEDGER_BILL, key, key + 1 }, keep_visit, &row);
    if (code != TOOL_DONE)
        return code;
    enum status status = ledger_bill_decode(row, out);
    return status == STATUS_OK ? TOOL_DONE : cmd_bill_unreadable(status);
}
