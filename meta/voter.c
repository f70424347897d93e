/* See voter.h: what a node does while it serves, and how it closes. Closing goes the other way than
 * opening: no new calls, what is in the log is answered, raft, state.db, the lock. */
#include "meta/voter.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "meta/voter_private.h"

#define HOUSEKEEPING_MS    500
#define CHECKPOINT_IDLE_NS 10000000000ull

#define MAY_END (SM_TO(VOTER_FAILED) | SM_TO(VOTER_CLOSING))
static const struct sm_state voter_states[VOTER_STATE_COUNT] = {
    [VOTER_MAKING_DIR] = { "making_dir", SM_TO(VOTER_LOCKING) | MAY_END },
    [VOTER_LOCKING] = { "locking", SM_TO(VOTER_MEASURING) | MAY_END },
    [VOTER_MEASURING] = { "measuring", SM_TO(VOTER_READING_ID) | MAY_END },
    [VOTER_READING_ID] = { "reading_id",
        SM_TO(VOTER_LISTING) | SM_TO(VOTER_WIPING) | SM_TO(VOTER_SYNCING_FOUND) | MAY_END },
    [VOTER_LISTING] = { "listing", SM_TO(VOTER_WRITING_NEW_ID) | MAY_END },
    [VOTER_WRITING_NEW_ID] = { "writing_new_id", SM_TO(VOTER_WIPING) | MAY_END },
    [VOTER_WIPING] = { "wiping", SM_TO(VOTER_SYNCING_FOUND) | MAY_END },
    [VOTER_SYNCING_FOUND] = { "syncing_found", SM_TO(VOTER_OPENING_RAFT) | MAY_END },
    [VOTER_OPENING_RAFT] = { "opening_raft", SM_TO(VOTER_SYNCING_DIR) | MAY_END },
    [VOTER_SYNCING_DIR] = { "syncing_dir", SM_TO(VOTER_SYNCING_PARENT) | MAY_END },
    [VOTER_SYNCING_PARENT] = { "syncing_parent", SM_TO(VOTER_WRITING_ID) | MAY_END },
    [VOTER_WRITING_ID] = { "writing_id", SM_TO(VOTER_STARTING_RAFT) | MAY_END },
    [VOTER_STARTING_RAFT] = { "starting_raft",
        SM_TO(VOTER_INTRODUCING) | SM_TO(VOTER_SERVING) | MAY_END },
    [VOTER_INTRODUCING] = { "introducing", SM_TO(VOTER_SERVING) | MAY_END },
    [VOTER_SERVING] = { "serving", MAY_END },
    [VOTER_FAILED] = { "failed", SM_TO(VOTER_CLOSING) },
    [VOTER_CLOSING] = { "closing", 0 },
};

void voter_fail(struct voter *voter, enum status status, const char *format, ...)
{
    va_list args;

    if (voter->sm.now == VOTER_FAILED || voter->sm.now == VOTER_CLOSING)
        return;
    va_start(args, format);
    (void)vsnprintf(voter->reason, sizeof(voter->reason), format, args);
    va_end(args);
    sm_move(&voter->sm, VOTER_FAILED);
    env_timer_stop(voter->env, &voter->timer);
    if (voter->is_open_told) {
        voter->options.on_failed(voter->options.context, voter->reason);
        return;
    }
    voter->is_open_told = true;
    voter->options.on_open(voter->options.context, status, voter->reason);
}

/* ---- what raft calls ------------------------------------------------------------------------- */

enum status voter_apply_begin(void *context)
{
    return store_begin(((struct voter *)context)->store);
}

enum status voter_apply(void *context, uint64_t index, uint64_t term, struct bytes command,
    struct raft_proposal *proposal)
{
    struct voter *voter = (struct voter *)context;
    struct store_changes *changes;
    struct meta_row row;

    (void)term;
    TRY(propose_apply(&voter->propose, index, command, proposal));
    changes = store_changes(voter->store);
    struct reader rows = { bytes_make(changes->bytes, changes->used_bytes) };
    while (reader_left(&rows) > 0) {
        TRY(meta_row_decode(&rows, &row));
        reconcile_on_row(&voter->reconcile, &row);
    }
    watch_publish(voter->watch, index, changes);
    return STATUS_OK;
}

enum status voter_apply_end(void *context, uint64_t index, uint64_t term)
{
    return store_commit(((struct voter *)context)->store, index, term);
}

void voter_on_raft_state(void *context, bool is_leader, uint64_t term)
{
    struct voter *voter = (struct voter *)context;

    (void)term;
    if (voter_is_several(voter))
        voter_leading_on_state(&voter->leading, is_leader);
    else if (!is_leader)
        reconcile_stop(&voter->reconcile);
}

void voter_on_raft_failed(void *context, enum status status, const char *reason)
{
    struct voter *voter = (struct voter *)context;

    if (status == STATUS_VERSION)
        voter_fail(voter, status,
            "%s: the log has a command of a later version: start that version here",
            voter->config->data);
    else
        voter_fail(voter, status, "%s: %s (%s); the node stops, nothing it answered is lost",
            voter->config->data, reason, status_text(status));
}

/* ---- keeping house --------------------------------------------------------------------------- */

/* What is committed becomes durable; then the log below it may go. */
static enum status checkpoint(struct voter *voter)
{
    struct raft_node_status raft;

    TRY(store_checkpoint(voter->store));
    voter->checkpoint_at_ns = env_now_ns(voter->env);
    uint64_t durable = store_durable_index(voter->store);
    raft_node_status(voter->raft, &raft);
    if (durable >= raft.snapshot_index + voter->config->snapshot_entries &&
        durable <= raft.applied_index)
        raft_node_snapshot(voter->raft, durable);
    return STATUS_OK;
}

static void on_space(struct env_req *req)
{
    struct voter *voter = CONTAINER_OF(req, struct voter, space_req);

    voter->has_space_req = false;
    if (voter->sm.now == VOTER_CLOSING) {
        voter_close_step(voter);
        return;
    }
    if (req->status == STATUS_OK && voter->sm.now == VOTER_SERVING)
        service_set_free_bytes(voter->service, voter->space.free_bytes);
}

static void on_housekeeping(struct env_timer *timer)
{
    struct voter *voter = CONTAINER_OF(timer, struct voter, timer);
    uint64_t applied = store_applied_index(voter->store);
    uint64_t durable = store_durable_index(voter->store);
    bool is_idle_long = env_now_ns(voter->env) >= voter->checkpoint_at_ns + CHECKPOINT_IDLE_NS;

    if (applied >= durable + voter->config->checkpoint_entries ||
        (applied > durable && is_idle_long)) {
        enum status status = checkpoint(voter);

        if (status != STATUS_OK) {
            voter_fail(voter, status, "%s: state.db could not be written (%s)", voter->config->data,
                status_text(status));
            return;
        }
    }
    voter_leader_look(voter);
    if (voter->options.tls != NULL)
        tls_context_set_time(voter->options.tls, propose_time_ms(&voter->propose));
    if (!voter->has_space_req) {
        voter->has_space_req = true;
        env_path_space(voter->env, &voter->space_req, voter->config->data, &voter->space, on_space);
    }
    env_timer_after_ms(voter->env, &voter->timer, HOUSEKEEPING_MS, on_housekeeping);
}

static void voter_metrics(struct voter *voter)
{
    struct metrics *metrics = voter->env->metrics;
    struct voter_status *now = &voter->gauges;

#include "meta/metrics.def"
}

void voter_serve(struct voter *voter)
{
    enum status status = STATUS_OK;

    if (!voter_is_several(voter))
        status = reconcile_start(&voter->reconcile);
    if (status != STATUS_OK) {
        voter_fail(voter, status, "%s: state.db could not be read", voter->config->data);
        return;
    }
    sm_move(&voter->sm, VOTER_SERVING);
    voter_metrics(voter);
    voter_instance_metrics(voter);
    voter->checkpoint_at_ns = env_now_ns(voter->env);
    env_timer_after_ms(voter->env, &voter->timer, HOUSEKEEPING_MS, on_housekeeping);
    LOG_EVENT(voter->env, LOG_INFO, "meta.serving", "rpc=%s:%u incarnation=%llu applied=%llu",
        voter->address.host, (unsigned)voter->address.port,
        (unsigned long long)voter->id.identity.incarnation,
        (unsigned long long)store_applied_index(voter->store));
    voter->is_open_told = true;
    voter->options.on_open(voter->options.context, STATUS_OK, "");
}

/* ---- closing --------------------------------------------------------------------------------- */

static void on_lock_closed(struct env_req *req)
{
    struct voter *voter = CONTAINER_OF(req, struct voter, req);
    void (*closed)(void *context) = voter->closed;
    void *context = voter->options.context;

    mem_free(voter->env->mem, voter);
    closed(context);
}

static void close_store(struct voter *voter)
{
    if (voter->service != NULL)
        service_destroy(voter->service);
    if (voter->watch != NULL)
        watch_destroy(voter->watch);
    if (voter->has_reconcile) {
        scaler_destroy(voter->scaler);
        biller_destroy(voter->biller);
        sleep_destroy(voter->sleep);
        reconcile_deinit(&voter->reconcile);
    }
    if (voter->fsm != NULL)
        fsm_destroy(voter->fsm);
    if (voter->store != NULL)
        store_close(voter->store);
    if (voter->lock != NULL)
        env_file_close(voter->env, &voter->req, voter->lock, on_lock_closed);
    else
        env_defer(voter->env, &voter->req, on_lock_closed);
}

static void on_raft_closed(void *context)
{
    struct voter *voter = (struct voter *)context;

    voter->raft = NULL;
    voter->is_raft_closed = true;
    voter_close_step(voter);
}

static void on_server_closed(void *context)
{
    struct voter *voter = (struct voter *)context;

    voter->server = NULL;
    voter_close_step(voter);
}

static void on_introduce_closed(void *context)
{
    struct voter *voter = (struct voter *)context;

    voter->is_introduce_closing = false;
    voter_close_step(voter);
}

/* Called again whenever something ended; goes on when nothing is in flight. */
void voter_close_step(struct voter *voter)
{
    ASSERT(voter->sm.now == VOTER_CLOSING);
    if (voter->server != NULL || voter->has_req || voter->has_space_req ||
        voter->is_introduce_closing)
        return;
    if (voter->raft != NULL) {
        struct raft_node *raft = voter->raft;

        if (voter->is_raft_closed)
            return; /* on its way */
        voter->is_raft_closed = true;
        voter->propose.raft = raft; /* who is still in it is told by it */
        raft_node_close(raft, on_raft_closed);
        return;
    }
    if (voter->has_intro || !voter_leading_is_idle(&voter->leading))
        return;
    close_store(voter);
}

void voter_close(struct voter *voter, void (*closed)(void *context))
{
    ASSERT(voter->sm.now != VOTER_CLOSING);
    sm_move(&voter->sm, VOTER_CLOSING);
    voter->closed = closed;
    env_timer_stop(voter->env, &voter->timer);
    if (voter->has_reconcile) {
        scaler_stop(voter->scaler);
        biller_stop(voter->biller);
        sleep_stop(voter->sleep);
        voter_leading_stop(&voter->leading);
        reconcile_stop(&voter->reconcile);
    }
    if (voter->introduce != NULL) {
        voter->is_introduce_closing = true;
        voter_introduce_close(voter->introduce, on_introduce_closed);
        voter->introduce = NULL;
    }
    if (voter->service != NULL)
        service_stop(voter->service);
    if (voter->watch != NULL)
        watch_stop(voter->watch);
    if (voter->server != NULL)
        rpc_server_close(voter->server, on_server_closed, voter);
    else
        voter_close_step(voter);
}

/* ---- what others ask ------------------------------------------------------------------------- */

struct voter *voter_create(const struct voter_options *options)
{
    struct voter *voter = (struct voter *)mem_alloc(options->env->mem, sizeof(*voter));

    voter->options = *options;
    voter->config = options->config;
    voter->env = options->env;
    sm_init(&voter->sm, voter_states, VOTER_STATE_COUNT, VOTER_MAKING_DIR);
    voter_open_begin(voter);
    return voter;
}

void voter_status(const struct voter *voter, struct voter_status *out)
{
    memset(out, 0, sizeof(*out));
    if (voter->raft != NULL)
        raft_node_status(voter->raft, &out->raft);
    out->leads = out->raft.is_leader;
    if (voter->store != NULL) {
        out->state_hash = store_hash(voter->store);
        out->durable_index = store_durable_index(voter->store);
    }
    if (voter->watch != NULL)
        out->watch_count = watch_count(voter->watch);
}

void voter_address(const struct voter *voter, struct env_address *out)
{
    *out = voter->address;
}

const char *voter_not_ready(const struct voter *voter)
{
    if (voter->sm.now == VOTER_FAILED)
        return "failed";
    if (voter->sm.now == VOTER_CLOSING)
        return "closing";
    if (voter->sm.now == VOTER_STARTING_RAFT)
        return "waiting for the other voters";
    if (voter->sm.now != VOTER_SERVING)
        return "opening";
    if (voter->introduce != NULL && !voter_introduce_is_known(voter->introduce))
        return "no leader has registered this node yet";
    if (voter_leader_is_missing(voter))
        return "nobody leads: are two of three voters there?";
    return NULL;
}

struct store *voter_store(const struct voter *voter)
{
    return voter->sm.now == VOTER_SERVING ? voter->store : NULL;
}

bool voter_leader_address(struct voter *voter, char *out, size_t out_bytes)
{
    return voter_leader_rpc(voter, out, out_bytes);
}

void voter_on_scrape(struct voter *voter)
{
    voter_status(voter, &voter->gauges);
}
