/* The metadata service; see admin_meta.h. */
#include "tools/admin/admin_meta.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_context.h"
#include "tools/admin/admin_command.h"
#include "tools/admin/admin_file.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/admin_operator.h"

#define ADMIN_META_ARENA_BYTES (256u << 20)

/* ---- opening --------------------------------------------------------------------------------- */

static int load_pem(struct admin_meta *meta, const char *name, struct bytes *out)
{
    char path[ADMIN_PATH_BYTES + 16];
    char *text = NULL;
    size_t text_bytes = 0;

    (void)text_format(path, sizeof(path), "%s/%s", meta->context.tls, name);
    enum status status = admin_file_load(meta->admin, path, &text, &text_bytes);
    if (status != STATUS_OK)
        return admin_fail(meta->admin, status == STATUS_DENIED ? ADMIN_DENIED : ADMIN_FAILED, path,
            "use --tls DIR with the directory of an operator's certificate", "%s",
            status_text(status));
    *out = bytes_make(text, text_bytes);
    return ADMIN_DONE;
}

/* Makes the context, or gives it the files as they are now. */
static int open_tls(struct admin_meta *meta)
{
    struct tls_context_options options = { .verify_internal = true };
    char error[256] = "";
    int code = load_pem(meta, "node.pem", &options.certificate_pem);

    if (code == ADMIN_DONE)
        code = load_pem(meta, "node.key", &options.key_pem);
    if (code == ADMIN_DONE)
        code = load_pem(meta, "ca.pem", &options.ca_pem);
    if (code == ADMIN_DONE &&
        (meta->tls == NULL ? tls_context_create(meta->admin->env, &options, &meta->tls, error)
                           : tls_context_reload(meta->tls, &options, error)) != STATUS_OK)
        code = admin_fail(meta->admin, ADMIN_FAILED, meta->context.tls, NULL, "%s", error);
    mem_free(meta->admin->mem, (void *)options.certificate_pem.base);
    mem_free(meta->admin->mem, (void *)options.key_pem.base);
    mem_free(meta->admin->mem, (void *)options.ca_pem.base);
    return code;
}

void admin_meta_refresh(struct admin_meta *meta)
{
    admin_operator_renew(meta);
    if (open_tls(meta) != ADMIN_DONE)
        admin_warn(meta->admin);
}

static void on_addresses(void *context, const char *addresses)
{
    struct admin_meta *meta = (struct admin_meta *)context;

    admin_context_learn(meta->admin, &meta->context, addresses);
}

/* Nodes let only an operator leave the cluster's id out. The console runs as a voter. */
static struct uuid cluster_to_name(const struct admin_meta *meta)
{
    struct uuid cluster = { 0 };
    struct tls_peer self;

    /* A simulation may run without TLS. */
    if (meta->tls != NULL && tls_context_self(meta->tls, &self) && self.role == TLS_ROLE_META)
        memcpy(cluster.bytes, self.cluster_uuid, sizeof(cluster.bytes));
    return cluster;
}

int admin_meta_open(struct admin *admin, struct admin_meta *meta)
{
    struct meta_client_options options = { .env = admin->env };

    memset(meta, 0, sizeof(*meta));
    meta->admin = admin;
    arena_init(&meta->arena, admin->mem, ADMIN_META_ARENA_BYTES);
    ADMIN_TRY(admin_context_find(admin, &meta->context));
    if (meta->context.meta[0] == 0 || meta->context.tls[0] == 0)
        return admin_fail(admin, ADMIN_USAGE, admin->command->noun,
            "start a local cluster with `tidectl dev up --detach`, or use --meta HOST:PORT --tls "
            "DIR",
            "no cluster is selected: %s/cluster.json does not exist, and no context is selected",
            admin_dir(admin));
    if (meta_client_parse(meta->context.meta, &options) != STATUS_OK)
        return admin_fail(admin, ADMIN_USAGE, "--meta",
            "use HOST:PORT, or at most 8 of them separated by commas",
            "\"%s\" is not a valid address", meta->context.meta);
    ADMIN_TRY(open_tls(meta));
    options.tls = meta->tls;
    options.cluster = cluster_to_name(meta);
    options.on_addresses = on_addresses;
    options.addresses_context = meta;
    meta->client = meta_client_create(&options);
    admin_operator_renew(meta);
    return ADMIN_DONE;
}

/* Slices of a decoded row live as long as their payload: one of our own is made for it. */
static MUST_USE enum status row_copy(
    struct admin_meta *meta, const struct meta_row *row, struct meta_row *out)
{
    uint8_t buffer[META_ROW_BYTES_MAX];
    struct writer writer = writer_make(buffer, sizeof(buffer));

    if (row->table == META_TABLE_SEGMENT) { /* it has none, and a drain changes many */
        *out = *row;
        return STATUS_OK;
    }
    meta_row_encode(&writer, row);
    TRY(writer_done(&writer));
    struct reader in = { arena_copy(&meta->arena, writer_slice(&writer)) };
    if (in.rest.base == NULL)
        return STATUS_NO_MEMORY;
    return meta_row_decode(&in, out);
}

/* ---- calls ----------------------------------------------------------------------------------- */

struct waiting {
    struct admin_meta *meta;
    struct admin_answer *out;
    struct meta_client_call call;
    bool is_over;
};

static void answer_keep(
    struct admin_meta *meta, struct meta_answer *answer, struct admin_answer *out)
{
    struct meta_row row, copy;

    (void)text_copy(out->text, sizeof(out->text), answer->text);
    if (answer->row_count > 0 && meta_row_decode(&answer->rows, &row) == STATUS_OK &&
        row_copy(meta, &row, &copy) == STATUS_OK)
        out->row = copy;
}

static void on_done(struct meta_client_call *call)
{
    struct waiting *waiting = (struct waiting *)call->context;

    waiting->out->status = call->status;
    if (call->method == META_COMMAND || call->method == META_TRY || call->status != STATUS_OK)
        answer_keep(waiting->meta, &call->answer, waiting->out);
    else if (call->method == META_STATUS)
        waiting->out->meta = call->status_result;
    else if (call->status == STATUS_OK && call->result.size_bytes > 0) {
        waiting->out->result = arena_copy(&waiting->meta->arena, call->result);
        if (waiting->out->result.base == NULL)
            waiting->out->status = STATUS_NO_MEMORY;
    }
    waiting->is_over = true;
    admin_wake(waiting->meta->admin);
}

static void call_run(struct admin_meta *meta, struct meta_client *client,
    struct meta_client_call call, struct admin_answer *out)
{
    struct waiting waiting = { .meta = meta, .out = out, .call = call };

    memset(out, 0, sizeof(*out));
    waiting.call.deadline_ns = admin_limit_call_ns(meta->admin, call.deadline_ns);
    waiting.call.done = on_done;
    waiting.call.context = &waiting;
    meta_client_call(client, &waiting.call);
    while (!waiting.is_over)
        (void)admin_wait(meta->admin, 0); /* the call has a deadline of its own */
    out->meta.leader_rpc = BYTES_NONE;  /* borrowed from what is gone */
    out->barrier_index = waiting.call.barrier_index;
    if (out->status != STATUS_OK && out->text[0] == 0) /* an expired certificate, say */
        (void)text_copy(
            out->text, sizeof(out->text), bytes_from_text(tls_context_refusal(meta->tls)));
}

static void command_call(struct admin_meta *meta, uint16_t method,
    const struct meta_command *command, uint64_t deadline_ns, struct admin_answer *out)
{
    struct meta_client_call call = {
        .method = method, .command = *command, .deadline_ns = deadline_ns
    };

    if (meta->admin->actor != NULL)
        call.command.actor = bytes_from_text(meta->admin->actor);
    call_run(meta, meta->client, call, out);
}

void admin_meta_command(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct admin_answer *out)
{
    command_call(meta, META_COMMAND, command, deadline_ns, out);
}

void admin_meta_change(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct admin_answer *out)
{
    command_call(
        meta, meta->admin->is_dry_run ? META_TRY : META_COMMAND, command, deadline_ns, out);
    if (!meta->admin->is_dry_run)
        return;
    if (status_class(out->status) == STATUS_CLASS_UNCERTAIN) /* A trial has no effect. */
        out->status = STATUS_UNAVAILABLE;
    if (out->status != STATUS_UNSUPPORTED)
        return;
    if (!meta->is_untried)
        admin_note(meta->admin, "note: the metadata leader runs an earlier version, so this dry "
                                "run cannot predict every refusal");
    meta->is_untried = true;
    *out = (struct admin_answer){ .status = STATUS_OK };
}

int admin_meta_submit(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, const char *what)
{
    struct admin_answer answer;

    admin_meta_change(meta, command, deadline_ns, &answer);
    return admin_meta_report(meta->admin, answer.status, what, answer.text);
}

void admin_meta_status_of(
    struct admin_meta *meta, struct bytes address, uint64_t deadline_ns, struct admin_answer *out)
{
    admin_meta_call_at(meta, address, META_STATUS, BYTES_NONE, deadline_ns, out);
}

void admin_meta_call_at(struct admin_meta *meta, struct bytes address, uint16_t method,
    struct bytes payload, uint64_t deadline_ns, struct admin_answer *out)
{
    struct meta_client_call call = {
        .method = method, .payload = payload, .deadline_ns = deadline_ns
    };
    struct meta_client_options options = { .env = meta->admin->env,
        .tls = meta->tls,
        .cluster = cluster_to_name(meta),
        .address_count = 1 };

    memset(out, 0, sizeof(*out));
    out->status = text_parse_address(address, options.addresses[0].host,
        sizeof(options.addresses[0].host), &options.addresses[0].port);
    if (out->status != STATUS_OK)
        return;
    call_run(meta, meta_client_create(&options), call, out); /* it ends with the run */
}

void admin_meta_call(struct admin_meta *meta, uint16_t method, struct bytes payload,
    uint64_t deadline_ns, struct admin_answer *out)
{
    struct meta_client_call call = {
        .method = method, .payload = payload, .deadline_ns = deadline_ns
    };

    call_run(meta, meta->client, call, out);
}

void admin_meta_call_id(struct admin_meta *meta, uint16_t method, uint64_t id, uint64_t deadline_ns,
    struct admin_answer *out)
{
    uint8_t request[sizeof(id)];
    struct writer writer = writer_make(request, sizeof(request));

    writer_u64_le(&writer, id);
    admin_meta_call(meta, method, writer_slice(&writer), deadline_ns, out);
}

/* ---- calls to other nodes -------------------------------------------------------------------- */

struct node_call {
    struct admin_meta *meta;
    struct rpc_call call;
    size_t answer_bytes;
    bool is_over;
};

/* One connection to each node, which ends with the run. */
static void peer_on_state(struct rpc_client *client, bool is_up, enum status reason, void *context)
{
    struct admin_meta *meta = (struct admin_meta *)context;

    for (struct admin_peer *peer = meta->peers; peer < meta->peers + meta->peer_count; peer++) {
        if (peer->client == client)
            peer->is_refused = !is_up && reason == STATUS_INVALID;
    }
}

static const struct admin_peer *peer_find(
    const struct admin_meta *meta, const struct meta_node *node)
{
    for (const struct admin_peer *peer = meta->peers; peer < meta->peers + meta->peer_count;
        peer++) {
        if (uuid_equal(peer->node, node->uuid) && bytes_equal(peer->address, node->rpc))
            return peer;
    }
    return NULL;
}

bool admin_meta_is_refused(const struct admin_meta *meta, const struct meta_node *node)
{
    const struct admin_peer *peer = peer_find(meta, node);

    return peer != NULL && peer->is_refused;
}

bool admin_meta_is_accepted(const struct admin_meta *meta, const struct meta_node *node)
{
    const struct admin_peer *peer = peer_find(meta, node);

    return peer != NULL && rpc_client_is_accepted(peer->client);
}

struct rpc_client *admin_meta_connect(
    const struct admin_meta *meta, struct uuid node, struct rpc_client_options options)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    options.env = meta->admin->env;
    options.tls = meta->tls;
    memcpy(options.expected_node, node.bytes, sizeof(options.expected_node));
    if (cluster != NULL)
        memcpy(options.cluster_uuid, cluster->cluster.uuid.bytes, sizeof(options.cluster_uuid));
    return rpc_client_create(&options);
}

static MUST_USE enum status peer_of(
    struct admin_meta *meta, const struct meta_node *node, struct rpc_client **out)
{
    const struct admin_peer *known = peer_find(meta, node);
    struct rpc_client_options options = { .on_state = peer_on_state,
        .context = meta,
        .expected_role = node->role == META_ROLE_STORAGE ? TLS_ROLE_STORAGE
                         : node->role == META_ROLE_META  ? TLS_ROLE_META
                                                         : TLS_ROLE_COMPUTE };

    if (known != NULL) {
        *out = known->client;
        return STATUS_OK;
    }
    TRY(text_parse_address(
        node->rpc, options.address.host, sizeof(options.address.host), &options.address.port));
    *out = admin_meta_connect(meta, node->uuid, options);
    meta->peer_count %= ADMIN_META_PEERS_MAX;
    meta->peers[meta->peer_count++] = (struct admin_peer){ node->uuid, node->rpc, *out, false };
    return STATUS_OK;
}

/* Not into the arena: a replay reads whole logs. */
static void on_node_done(struct rpc_call *call)
{
    struct node_call *waiting = CONTAINER_OF(call, struct node_call, call);
    struct admin_meta *meta = waiting->meta;

    if (call->answer.size_bytes > 0) { /* a refusal may carry a sentence */
        waiting->answer_bytes = call->answer.size_bytes;
        meta->peer_answer =
            (uint8_t *)mem_realloc(meta->admin->mem, meta->peer_answer, waiting->answer_bytes);
        memcpy(meta->peer_answer, call->answer.base, waiting->answer_bytes);
    }
    waiting->is_over = true;
    admin_wake(meta->admin);
}

enum status admin_meta_call_node(struct admin_meta *meta, const struct meta_node *node,
    uint16_t method, struct bytes payload, uint64_t timeout_ms, struct bytes *answer)
{
    struct node_call waiting = { .meta = meta,
        .call = { .method = method,
            .payload = payload,
            .deadline_ns = admin_limit_call_ns(
                meta->admin, env_now_ns(meta->admin->env) + timeout_ms * 1000000u),
            .done = on_node_done } };
    struct rpc_client *client;

    TRY(peer_of(meta, node, &client));
    rpc_client_call(client, &waiting.call);
    while (!waiting.is_over)
        (void)admin_wait(meta->admin, 0); /* the call has a deadline of its own */
    *answer = bytes_make(meta->peer_answer, waiting.answer_bytes);
    return waiting.call.status;
}

/* ---- the view -------------------------------------------------------------------------------- */

static void on_snapshot_begin(void *context)
{
    struct admin_view *view = &((struct admin_meta *)context)->view;

    view->count = 0;
    view->is_whole = false;
    memset(view->highest, 0, sizeof(view->highest));
}

static bool is_same_row(const struct meta_row *a, const struct meta_row *b)
{
    return a->table == b->table && admin_view_key(a) == admin_view_key(b) &&
           (a->table != META_TABLE_NODE || uuid_equal(a->node.uuid, b->node.uuid)) &&
           (a->table != META_TABLE_SEGMENT || segment_equal(a->segment.id, b->segment.id));
}

/* Where the row is or will be. A snapshot's rows come table by table and may be repeated by changes
 * that came while it was sent, so each is looked for. But one with a key above all before it is new
 * without a search, which would take seconds in all for an instance at its limits. */
static struct meta_row *row_slot(struct admin_meta *meta, const struct meta_row *row)
{
    struct admin_view *view = &meta->view;
    bool is_new = admin_view_key(row) > view->highest[row->table];

    if (is_new)
        view->highest[row->table] = admin_view_key(row);
    for (unsigned i = is_new ? view->count : 0; i < view->count; i++) {
        if (is_same_row(&view->rows[i], row))
            return &view->rows[i];
    }
    if (view->count == view->limit) {
        view->limit = view->limit == 0 ? 256 : view->limit * 2;
        view->rows = (struct meta_row *)mem_realloc(
            meta->admin->mem, view->rows, view->limit * sizeof(*view->rows));
    }
    return &view->rows[view->count++];
}

static void on_row(const struct meta_row *row, void *context)
{
    struct admin_meta *meta = (struct admin_meta *)context;
    struct admin_view *view = &meta->view;
    struct meta_row *slot = row_slot(meta, row);

    if (row->deleted || (meta->admits != NULL && !meta->admits(row, meta->admits_context))) {
        *slot = view->rows[--view->count];
    } else if (row_copy(meta, row, slot) != STATUS_OK) {
        meta->view_status = STATUS_NO_MEMORY;
        *slot = view->rows[--view->count];
    }
}

void admin_meta_narrow(struct admin_meta *meta,
    bool (*admits)(const struct meta_row *row, const void *context), const void *context)
{
    struct admin_view *view = &meta->view;
    unsigned kept = 0;

    meta->admits = admits;
    meta->admits_context = context;
    for (unsigned i = 0; i < view->count; i++) {
        if (admits(&view->rows[i], context))
            view->rows[kept++] = view->rows[i];
    }
    view->count = kept;
}

/* The copies fit, because the old arena had the same limit and held them too. */
void admin_meta_compact(struct admin_meta *meta)
{
    struct meta_row instance = { .table = META_TABLE_INSTANCE, .instance = meta->instance };
    struct arena old = meta->arena;
    enum status status = STATUS_OK;

    arena_init(&meta->arena, meta->admin->mem, ADMIN_META_ARENA_BYTES);
    for (unsigned i = 0; i < meta->view.count && status == STATUS_OK; i++)
        status = row_copy(meta, &meta->view.rows[i], &meta->view.rows[i]);
    if (status == STATUS_OK && meta->instance.id.value != 0)
        status = row_copy(meta, &instance, &instance);
    ASSERT(status == STATUS_OK);
    meta->instance = instance.instance;
    for (uint32_t i = 0; i < meta->peer_count; i++)
        meta->peers[i].address = arena_copy(&meta->arena, meta->peers[i].address);
    arena_deinit(&old);
}

static bool view_is_new(const struct admin_meta *meta)
{
    return meta->view.is_whole && meta->view.index >= meta->barrier;
}

static void on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct admin_meta *meta = (struct admin_meta *)context;

    (void)time_ms;
    meta->view.is_whole = meta->view.is_whole || is_snapshot;
    meta->view.index = index;
    if (meta->is_waiting && view_is_new(meta))
        admin_wake(meta->admin);
}

enum status admin_meta_view(struct admin_meta *meta, uint64_t deadline_ns)
{
    struct admin_answer answer;

    admin_meta_call(meta, META_BARRIER, BYTES_NONE, deadline_ns, &answer);
    TRY(answer.status);
    meta->barrier = answer.barrier_index;
    return admin_meta_view_any(meta, deadline_ns);
}

enum status admin_meta_view_any(struct admin_meta *meta, uint64_t deadline_ns)
{
    if (!meta->is_watching) {
        meta->is_watching = true;
        meta->handlers =
            (struct meta_client_watch_handlers){ on_snapshot_begin, on_row, on_index, meta };
        meta_client_watch(meta->client, &meta->handlers, false);
    }
    meta->is_waiting = true;
    while (!view_is_new(meta) && admin_wait(meta->admin, deadline_ns))
        ;
    meta->is_waiting = false;
    if (!view_is_new(meta))
        return STATUS_UNAVAILABLE;
    return meta->view_status;
}

/* ---- words ----------------------------------------------------------------------------------- */

int admin_meta_report(
    struct admin *admin, enum status status, const char *what, const char *sentence)
{
    enum admin_code code = admin_code_of(status);
    const char *hint = NULL;

    if (code == ADMIN_DONE)
        return ADMIN_DONE;
    if (code == ADMIN_UNREACHABLE)
        hint = "check that the cluster is running; for a local one, use `tidectl dev status` or "
               "`tidectl dev up`";
    else if (code == ADMIN_UNCERTAIN)
        hint = "it may or may not have happened: check before you retry";
    else if (status == STATUS_UNAUTHENTICATED)
        hint = "if this certificate was revoked, ask another operator for a token and log in again";
    return admin_fail(admin, code, what, hint, "%s",
        sentence != NULL && sentence[0] != 0
            ? sentence
            : (code == ADMIN_UNREACHABLE ? "the metadata service is not reachable"
                                         : status_text(status)));
}

/* A connection that was refused says more than that nobody answers: a certificate ended, say. Rows
 * that cannot be read come again until the deadline, after a barrier that was answered. */
int admin_meta_look(struct admin_meta *meta, const char *what)
{
    enum status status = admin_meta_view(meta, admin_deadline_ns(meta->admin));

    if (status == STATUS_UNAVAILABLE && meta->barrier != 0)
        return admin_fail(meta->admin, ADMIN_FAILED, what,
            "if the cluster runs a later version, use the tidectl of that version; -v shows "
            "details",
            "the metadata service answers, but its data cannot be read");
    return admin_meta_report(meta->admin, status, what, tls_context_refusal(meta->tls));
}

int admin_meta_unknown(struct admin *admin, const char *kind, const char *name)
{
    char hint[64];

    (void)text_format(hint, sizeof(hint), "`tidectl %s list` shows the names", kind);
    return admin_fail(admin, ADMIN_NOT_FOUND, kind, hint, "there is no %s %s", kind, name);
}

int admin_meta_begin(struct admin *admin, struct admin_meta *meta)
{
    ADMIN_TRY(admin_meta_open(admin, meta));
    return admin_meta_look(meta, admin->command->noun);
}
