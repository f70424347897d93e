/* See fake_meta.h. It also stands in for the connections to storage and for the admin pages. */
#include "compute/tests/fake_meta.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/shard/shard.h"
#include "compute/shard/log/storage_link.h"
#include "net/program/http_admin.h"

#define ROWS_MAX  2048
#define NODES_MAX 4
#define ANSWER_MS 2
#define ROW_BYTES META_ROW_BYTES_MAX

struct fake_row {
    uint8_t bytes[ROW_BYTES];
    size_t size_bytes;
    uint64_t index; /* of the change */
    enum meta_table table;
    uint8_t id[16];
};

struct meta_client {
    struct env *env;
    const struct meta_client_watch_handlers *handlers; /* borrowed, as the real one does */
    struct meta_client_call *calls;
    struct env_req deferred, closed_req;
    struct env_timer timer;
    bool is_told, is_due, is_closing;
    uint64_t told_index;
    void (*closed)(void *context);
    void *closed_context;
};

struct fake_meta_script fake_meta;
static struct fake_row rows[ROWS_MAX];
static unsigned row_count;
static uint64_t now_index;
static struct meta_client *clients[NODES_MAX];
static uint64_t next_id;

uint64_t fake_meta_index(void)
{
    return now_index;
}

static void row_id(const struct meta_row *row, uint8_t id[16])
{
    memset(id, 0, 16);
    switch ((int)row->table) {
    case META_TABLE_CLUSTER: /* one row */
        return;
    case META_TABLE_NODE:
        memcpy(id, row->node.uuid.bytes, 16);
        return;
    case META_TABLE_INSTANCE:
        memcpy(id, &row->instance.id, 8);
        return;
    case META_TABLE_SHARD:
        memcpy(id, &row->shard.id, 8);
        return;
    case META_TABLE_TOPIC:
        memcpy(id, &row->topic.id, 8);
        return;
    case META_TABLE_GROUP:
        memcpy(id, &row->group.id, 8);
        return;
    case META_TABLE_USER:
        memcpy(id, &row->user.id, 8);
        return;
    default:
        ASSERT(false && "no such table here");
    }
}

void fake_meta_put(const struct meta_row *row)
{
    uint8_t id[16];
    unsigned i = 0;

    row_id(row, id);
    while (i < row_count && (rows[i].table != row->table || memcmp(rows[i].id, id, 16) != 0))
        i++;
    ASSERT(i < ROWS_MAX);
    if (i == row_count)
        row_count++;
    struct writer out = writer_make(rows[i].bytes, ROW_BYTES);
    meta_row_encode(&out, row);
    ASSERT(writer_done(&out) == STATUS_OK);
    rows[i].size_bytes = out.used_bytes;
    rows[i].table = row->table;
    rows[i].index = ++now_index;
    memcpy(rows[i].id, id, 16);
    fake_meta_tell();
}

static void tell_rows(struct meta_client *client, bool all)
{
    for (unsigned i = 0; i < row_count; i++) {
        struct reader in = { bytes_make(rows[i].bytes, rows[i].size_bytes) };
        struct meta_row row;

        if (!all && rows[i].index <= client->told_index)
            continue;
        ASSERT(meta_row_decode(&in, &row) == STATUS_OK);
        client->handlers->on_row(&row, client->handlers->context);
    }
}

static void on_tell(struct env_req *req)
{
    struct meta_client *client = CONTAINER_OF(req, struct meta_client, deferred);
    bool is_first = !client->is_told;

    client->is_due = false;
    if (client->is_closing || fake_meta.is_watch_held)
        return;
    client->is_told = true;
    if (is_first)
        client->handlers->on_snapshot_begin(client->handlers->context);
    tell_rows(client, is_first);
    client->told_index = now_index;
    client->handlers->on_index(
        now_index, env_wall_ms(client->env), is_first, client->handlers->context);
}

void fake_meta_tell(void)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        struct meta_client *client = clients[i];

        if (client == NULL || client->is_due || client->handlers == NULL ||
            client->handlers->on_row == NULL)
            continue;
        client->is_due = true;
        env_defer(client->env, &client->deferred, on_tell);
    }
}

/* ---- meta_client
 * ------------------------------------------------------------------------------- */

enum status meta_client_parse(const char *text, struct meta_client_options *options)
{
    struct env_address *first = &options->addresses[0];

    if (strstr(text, ",,") != NULL)
        return STATUS_INVALID;
    options->address_count = 1;
    return text_parse_address(
        bytes_make(text, strcspn(text, ",")), first->host, sizeof(first->host), &first->port);
}

struct meta_client *meta_client_create(const struct meta_client_options *options)
{
    struct meta_client *client =
        (struct meta_client *)mem_alloc(options->env->mem, sizeof(*client));

    unsigned i = 0;

    client->env = options->env;
    if (clients[0] == NULL) { /* the first node's: everything begins */
        fake_meta = (struct fake_meta_script){ .group_status = STATUS_OK };
        row_count = 0;
        now_index = 1;
        next_id = 1000;
    }
    while (i < NODES_MAX && clients[i] != NULL)
        i++;
    ASSERT(i < NODES_MAX);
    clients[i] = client;
    return client;
}

void meta_client_watch_revoked(
    UNUSED struct meta_client *client, UNUSED void (*on_revoked)(struct bytes why, void *context))
{
}

void meta_client_watch(struct meta_client *client,
    const struct meta_client_watch_handlers *handlers, bool with_secrets)
{
    ASSERT(with_secrets);
    client->handlers = handlers;
    fake_meta_tell();
}

struct rpc_client *meta_client_place(UNUSED const struct meta_client *client, UNUSED uint32_t place)
{
    return NULL;
}

struct uuid meta_client_place_node(UNUSED const struct meta_client *client, UNUSED uint32_t place)
{
    return (struct uuid){ { 0 } };
}

uint64_t meta_client_watch_index(const struct meta_client *client)
{
    return client->told_index;
}

static void answer_row(struct meta_client_call *call, const struct meta_row *row)
{
    static uint8_t bytes[ROW_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_row_encode(&out, row);
    call->answer.row_count = 1;
    call->answer.rows = (struct reader){ writer_slice(&out) };
}

static void answer_register(struct meta_client_call *call)
{
    struct meta_row row = call->command.row;

    fake_meta.register_count++;
    if (fake_meta.refuses_register) {
        call->status = STATUS_DENIED;
        call->answer.text = BYTES_LITERAL("not you");
        return;
    }
    if (fake_meta.has_later_life && row.node.incarnation != 0) {
        call->status = STATUS_FENCED;
        return;
    }
    if (row.node.incarnation == 0)
        row.node.incarnation = fake_meta.register_count;
    row.node.state = META_NODE_JOINING;
    fake_meta_put(&row);
    answer_row(call, &row);
}

static bool find_group(const struct meta_group *asked, struct meta_row *out)
{
    for (unsigned i = 0; i < row_count; i++) {
        struct reader in = { bytes_make(rows[i].bytes, rows[i].size_bytes) };

        if (rows[i].table != META_TABLE_GROUP || meta_row_decode(&in, out) != STATUS_OK)
            continue;
        if (out->group.instance.value == asked->instance.value &&
            bytes_equal(out->group.name, asked->name))
            return true;
    }
    return false;
}

static void answer_group(struct meta_client_call *call)
{
    struct meta_row row = call->command.row;
    struct meta_row before;

    fake_meta.group_count++;
    if (fake_meta.refuses_groups) {
        call->status = STATUS_INVALID;
        call->answer.text = BYTES_LITERAL("no such name");
        return;
    }
    if (find_group(&row.group, &before)) { /* unchanged */
        answer_row(call, &before);
        return;
    }
    row.group.id.value = ++next_id;
    row.group.created_ms = 1;
    fake_meta_put(&row);
    answer_row(call, &row);
    call->status = fake_meta.group_status;
}

/* Each claim gets `share_percent` of its limit. */
static void answer_shares(struct meta_client *client, struct meta_client_call *call)
{
    static uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct quota_grant grants[16];
    struct quota_answer answer = { .grants = grants };
    struct quota_report report;
    struct arena arena;

    arena_init(&arena, client->env->mem, 1u << 20);
    call->status = quota_report_decode(call->payload, &arena, &report);
    ASSERT(call->status == STATUS_OK);
    ASSERT(report.claim_count <= ARRAY_COUNT(grants));
    fake_meta.report_count++;
    fake_meta.claim_count = answer.grant_count = report.claim_count;
    for (uint32_t i = 0; i < report.claim_count; i++) {
        const struct quota_claim *claim = &report.claims[i];

        grants[i] = (struct quota_grant){ claim->key, claim->limit * fake_meta.share_percent / 100,
            claim->wanted, claim->wanted > claim->limit, false, { 0 } };
    }
    for (uint32_t i = 0; i < report.second_count; i++) {
        fake_meta.usage.second = report.seconds[i].second;
        fake_meta.usage.sent += report.seconds[i].sent;
        fake_meta.usage.received += report.seconds[i].received;
        fake_meta.usage.throttled_sent += report.seconds[i].throttled_sent;
        fake_meta.usage.over_sent += report.seconds[i].over_sent;
        fake_meta.usage.over_received += report.seconds[i].over_received;
    }
    arena_deinit(&arena);
    quota_answer_encode(&out, &answer);
    call->result = writer_slice(&out);
}

/* A new row each time. */
static void answer_ensure(struct meta_client_call *call)
{
    struct meta_row row = call->command.row;
    uint64_t id = 9000 + ++fake_meta.ensure_count;

    fake_meta.ensure_named = call->command.epoch;
    fake_meta.ensure_user = call->command.position;
    call->status = fake_meta.ensure_status;
    if (row.table == META_TABLE_TOPIC)
        row.topic.id.value = id;
    else
        row.group.id.value = id;
    if (call->status == STATUS_OK)
        fake_meta_put(&row);
}

static void answer_drop(struct meta_client_call *call)
{
    const struct meta_row *asked = &call->command.row;

    fake_meta.ensure_user = call->command.position;
    call->status = STATUS_NOT_FOUND;
    for (unsigned i = 0; i < row_count && call->status != STATUS_OK; i++) {
        struct reader in = { bytes_make(rows[i].bytes, rows[i].size_bytes) };
        struct meta_row row;

        ASSERT(meta_row_decode(&in, &row) == STATUS_OK);
        if (row.table != asked->table || row.deleted ||
            meta_row_instance(&row).value != meta_row_instance(asked).value ||
            !bytes_equal(meta_row_name(&row), meta_row_name(asked)))
            continue;
        /* The stored bytes are about to be overwritten, so the name must not point into them. */
        *(row.table == META_TABLE_TOPIC ? &row.topic.name : &row.group.name) = meta_row_name(asked);
        row.deleted = true;
        fake_meta_put(&row);
        call->status = STATUS_OK;
    }
}

static void answer_call(struct meta_client *client, struct meta_client_call *call)
{
    call->status = STATUS_OK;
    if (call->method == META_BARRIER) {
        fake_meta.barrier_count++;
        call->barrier_index = now_index;
    } else if (call->method == META_RENEW) {
        call->renew_result =
            (struct meta_renew_result){ env_wall_ms(client->env) + fake_meta.ahead_ms, now_index,
                !fake_meta.forgets_node && !uuid_equal(call->renew.node.node, fake_meta.forgotten),
                uuid_equal(call->renew.node.node, fake_meta.excluded) };
    } else if (call->method == META_METER && fake_meta.on_meter != NULL) {
        call->result = fake_meta.on_meter(call->payload);
    } else if (call->method == META_WAKE) {
        fake_meta.wake_count++;
        call->status = fake_meta.wake_status;
    } else if (call->method == META_SHARES) {
        answer_shares(client, call);
    } else if (call->command.type == META_ORDER_NOTE || call->command.type == META_GROUP_NOTE ||
               call->command.type == META_TRANSACTION_NOTE) {
        fake_meta.note_count++;
        call->status = events_record_decode(call->command.payload, &fake_meta.note);
        (void)text_copy(fake_meta.note_user, sizeof(fake_meta.note_user), fake_meta.note.user);
    } else if (call->command.type == META_NODE_REGISTER) {
        answer_register(call);
    } else if (call->command.type == META_NODE_ACTIVATE) {
        struct meta_row row = call->command.row;

        if (row.node.state != META_NODE_DRAINING)
            row.node.state = META_NODE_ACTIVE;
        fake_meta_put(&row);
    } else if (call->command.type == META_GROUP_CREATE) {
        answer_group(call);
    } else if (call->command.type == META_TOPIC_ENSURE || call->command.type == META_GROUP_ENSURE) {
        answer_ensure(call);
    } else if (call->command.type == META_TOPIC_AUTO_CREATE) {
        call->command.row.topic.type = META_TOPIC_MIXED;
        call->command.row.topic.permission = META_PERM_READ_WRITE;
        answer_ensure(call);
    } else if (call->command.type == META_TOPIC_DROP || call->command.type == META_GROUP_DROP) {
        answer_drop(call);
    } else {
        call->status = STATUS_UNSUPPORTED;
    }
    call->answer.index = now_index;
}

static void on_answer(struct env_timer *timer)
{
    struct meta_client *client = CONTAINER_OF(timer, struct meta_client, timer);
    struct meta_client_call *call, *next, *due = client->calls;
    uint64_t now_ns = env_now_ns(client->env);

    client->calls = NULL;
    DL_FOREACH_SAFE(due, call, next)
    {
        DL_DELETE(due, call);
        if (client->is_closing) {
            call->status = STATUS_CANCELLED;
        } else if (fake_meta.is_silent || client->env == fake_meta.unheard) {
            if (now_ns < call->deadline_ns) {
                DL_APPEND(client->calls, call);
                continue;
            }
            call->status = STATUS_TIMEOUT;
        } else {
            answer_call(client, call);
        }
        call->done(call);
    }
    if (client->calls != NULL && !client->is_closing)
        env_timer_after_ms(client->env, &client->timer, ANSWER_MS, on_answer);
}

void meta_client_call(struct meta_client *client, struct meta_client_call *call)
{
    ASSERT(!client->is_closing);
    ASSERT(call->deadline_ns > 0);
    DL_APPEND(client->calls, call);
    env_timer_after_ms(client->env, &client->timer, ANSWER_MS, on_answer);
}

static void on_closed(struct env_req *req)
{
    struct meta_client *client = CONTAINER_OF(req, struct meta_client, closed_req);
    void (*closed)(void *context) = client->closed;
    void *context = client->closed_context;

    on_answer(&client->timer);
    env_timer_stop(client->env, &client->timer);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (clients[i] == client)
            clients[i] = NULL;
    }
    mem_free(client->env->mem, client);
    closed(context);
}

void meta_client_close(struct meta_client *client, void (*closed)(void *context), void *context)
{
    client->is_closing = true;
    client->closed = closed;
    client->closed_context = context;
    env_defer(client->env, &client->closed_req, on_closed);
}

/* ---- storage, admin -------------------------------------------------------------------------- */

struct storage_link *storage_link_create(struct env *env, struct rpc_peers *storage)
{
    struct storage_link *link = (struct storage_link *)mem_alloc(env->mem, sizeof(*link));

    ASSERT(storage != NULL);
    link->env = env;
    link->peers = storage;
    return link;
}

void storage_link_note_silent(UNUSED struct storage_link *link, UNUSED struct uuid node)
{
}

void storage_link_destroy(struct storage_link *link)
{
    mem_free(link->env->mem, link);
}

enum status http_admin_open(
    const struct http_admin_options *options, struct http_admin **out, uint32_t *holder_pid)
{
    (void)options;
    (void)out;
    *holder_pid = 77;
    return STATUS_IN_USE;
}

void http_admin_close(struct http_admin *admin)
{
    (void)admin;
}
