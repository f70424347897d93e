/* See watch.h.
 *
 *   watcher:  BEGIN -> ROWS (table by table) -> CATCH_UP (ring since BEGIN) -> FOLLOWING
 *             any -> BEGIN when the ring has lost what it needs */
#include "meta/watch.h"

#include "base/assert.h"
#include "base/list.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/meta_scope.h"
#include "net/proto/witness.h"

#define RING_COUNT_MAX 65536u
#define ITEM_BYTES     (64u << 10)
#define ITEMS_PER_TURN 16u /* of changes for each watcher, and of snapshots for all together */
#define ITEM_READS_MAX 1024u /* rows that are read for one item of a snapshot */
#define TIME_MS      500
#define CONGESTED_NS 10000000u
#define NEXT_TURN_NS 1000000u

struct change_row {
    uint32_t size_bytes;
    bool has_secrets, is_for_compute;
};

/* The rows of one index. Their encoded bytes follow the array. */
struct change {
    struct change *prev, *next;
    uint64_t index;
    uint32_t row_count;
    size_t size_bytes;
    struct change_row rows[];
};

enum watcher_state { BEGIN, ROWS, CATCH_UP, FOLLOWING };

struct watcher {
    struct watcher *prev, *next;
    struct watch *watch;
    struct rpc_request *request;
    bool with_secrets;
    struct instance_id instance; /* that its first snapshot is limited to; 0: none */
    bool is_stuck; /* a secret that it needs does not open here */
    enum watcher_state state;
    uint64_t sent_index;   /* CATCH_UP, FOLLOWING: changes up to here were sent */
    enum meta_table table; /* ROWS: the next row is at or behind (a, b) */
    uint64_t a, b;
    uint64_t retry_ns; /* its connection is congested, so nothing is prepared for it until then */
};

struct watch {
    struct watch_options options;
    struct env *env;
    struct change *ring;
    uint64_t ring_bytes;
    uint32_t ring_count;
    uint64_t ring_from; /* changes above this index are in the ring */
    uint64_t index;     /* applied */
    uint64_t history;   /* of this start: see META_WATCH */
    struct watcher *watchers;
    uint32_t count;
    uint64_t snapshot_count;
    bool is_stopped, is_suspended;
    uint64_t time_at_ns; /* when the next TIME item is due */
    struct env_timer timer;
    uint8_t *item; /* ITEM_BYTES and one row */
};

struct item {
    struct writer out;
    uint32_t row_count, read_count;
    struct watcher *watcher;
};

static void on_timer(struct env_timer *timer);
static void watcher_end(struct watcher *watcher, enum status status);

struct watch *watch_create(const struct watch_options *options)
{
    struct watch *watch = (struct watch *)mem_alloc(options->env->mem, sizeof(*watch));

    watch->options = *options;
    watch->env = options->env;
    watch->index = watch->ring_from = store_applied_index(options->store);
    watch->history = env_random(watch->env);
    watch->item = (uint8_t *)mem_alloc(watch->env->mem, ITEM_BYTES + META_ROW_BYTES_MAX);
    return watch;
}

static size_t change_bytes(uint32_t row_count, size_t size_bytes)
{
    return sizeof(struct change) + row_count * sizeof(struct change_row) + size_bytes;
}

static void ring_drop_first(struct watch *watch)
{
    struct change *change = watch->ring;

    DL_DELETE(watch->ring, change);
    watch->ring_from = change->index;
    watch->ring_bytes -= change_bytes(change->row_count, change->size_bytes);
    watch->ring_count--;
    mem_free(watch->env->mem, change);
}

void watch_destroy(struct watch *watch)
{
    ASSERT(watch->watchers == NULL);
    env_timer_stop(watch->env, &watch->timer);
    while (watch->ring != NULL)
        ring_drop_first(watch);
    mem_free(watch->env->mem, watch->item);
    mem_free(watch->env->mem, watch);
}

uint32_t watch_count(const struct watch *watch)
{
    return watch->count;
}

uint64_t watch_snapshot_count(const struct watch *watch)
{
    return watch->snapshot_count;
}

static bool has_secrets(const struct meta_row *row)
{
    return row->table == META_TABLE_USER || row->table == META_TABLE_INSTANCE;
}

/* An owner gets the segments of its shard when it acquires the shard. From the watch, a compute
 * node needs only those whose replicas have changed (compute/shard/log/log_sets.h). */
static bool is_for_compute(const struct meta_row *row)
{
    return row->table != META_TABLE_SEGMENT || row->deleted || row->segment.set_index != 0;
}

static void change_fill(struct change *change, struct reader rows)
{
    memcpy(&change->rows[change->row_count], rows.rest.base, rows.rest.size_bytes);
    for (uint32_t i = 0; i < change->row_count; i++) {
        size_t left_bytes = reader_left(&rows);
        struct meta_row row;
        enum status status = meta_row_decode(&rows, &row);

        ASSERT(status == STATUS_OK); /* encoded by the store a moment ago */
        change->rows[i] = (struct change_row){ (uint32_t)(left_bytes - reader_left(&rows)),
            has_secrets(&row), is_for_compute(&row) };
    }
}

/* At the end of this turn, or later if that is sooner than what is armed. */
static void pump_soon(struct watch *watch)
{
    if (watch->watchers != NULL)
        env_timer_start(watch->env, &watch->timer, env_now_ns(watch->env), on_timer);
}

uint64_t watch_index(const struct watch *watch)
{
    return watch->index;
}

void watch_publish(struct watch *watch, uint64_t index, const struct store_changes *changes)
{
    ASSERT(index > watch->index);
    watch->index = index;
    if (changes->row_count == 0)
        return;
    struct change *change = (struct change *)mem_alloc(
        watch->env->mem, change_bytes(changes->row_count, changes->used_bytes));
    change->index = index;
    change->row_count = changes->row_count;
    change->size_bytes = changes->used_bytes;
    change_fill(change, (struct reader){ bytes_make(changes->bytes, changes->used_bytes) });
    DL_APPEND(watch->ring, change);
    watch->ring_bytes += change_bytes(change->row_count, change->size_bytes);
    watch->ring_count++;
    while (watch->ring_count > 1 &&
           (watch->ring_bytes > watch->options.ring_bytes || watch->ring_count > RING_COUNT_MAX))
        ring_drop_first(watch);
    pump_soon(watch);
}

void watch_restart(struct watch *watch)
{
    struct watcher *watcher;

    while (watch->ring != NULL)
        ring_drop_first(watch);
    watch->index = watch->ring_from = store_applied_index(watch->options.store);
    DL_FOREACH(watch->watchers, watcher)
    {
        watcher->state = BEGIN;
    }
    pump_soon(watch);
}

/* ---- items ----------------------------------------------------------------------------------- */

static void head_encode(const struct watch *watch, struct writer *out, enum meta_watch_kind kind,
    uint64_t index, uint32_t row_count)
{
    struct meta_watch head = { .kind = kind,
        .index = index,
        .time_ms = watch->options.time_ms(watch->options.context),
        .history = watch->history,
        .row_count = row_count };

    meta_watch_encode_begin(out, &head);
    ASSERT(!out->failed);
}

static bool send_plain(struct watcher *watcher, enum meta_watch_kind kind, uint64_t index)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));

    head_encode(watcher->watch, &out, kind, index, 0);
    return rpc_request_item(watcher->request, writer_slice(&out));
}

/* Its head is written again by item_send(). */
static void item_begin(struct item *item, void *base, size_t size_bytes)
{
    item->out = writer_make(base, size_bytes);
    meta_watch_encode_begin(&item->out, &(struct meta_watch){ .kind = META_WATCH_ROWS });
}

static bool item_send(struct watcher *watcher, struct item *item, uint64_t index)
{
    struct writer head = writer_make(item->out.base, item->out.used_bytes);

    head_encode(watcher->watch, &head, META_WATCH_ROWS, index, item->row_count);
    ASSERT(!item->out.failed);
    return !watcher->is_stuck && rpc_request_item(watcher->request, writer_slice(&item->out));
}

static void item_add(struct item *item, const struct meta_row *row)
{
    const struct watch_options *options = &item->watcher->watch->options;
    struct meta_row shown = *row;
    struct seal_row_scratch scratch;

    item->row_count++;
    if (!item->watcher->with_secrets)
        meta_row_hide_secrets(&shown);
    else if (meta_row_sealed(row).size_bytes > 0 &&
             options->open(options->context, &shown, &scratch) != STATUS_OK)
        item->watcher->is_stuck = true;
    meta_row_encode(&item->out, &shown);
    explicit_bzero(&scratch, sizeof(scratch));
}

static void item_add_encoded(struct item *item, struct bytes encoded)
{
    item->row_count++;
    writer_bytes(&item->out, encoded);
}

/* Only compute nodes ask for secrets. */
static bool snapshot_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct item *item = (struct item *)context;

    if (has_secrets(row))
        item_add(item, row);
    else if (!item->watcher->with_secrets || is_for_compute(row))
        item_add_encoded(item, encoded);
    return item->out.used_bytes < ITEM_BYTES && ++item->read_count < ITEM_READS_MAX;
}

static void item_add_change(struct item *item, const struct change *change)
{
    const uint8_t *at = (const uint8_t *)&change->rows[change->row_count];

    for (uint32_t i = 0; i < change->row_count; at += change->rows[i++].size_bytes) {
        struct reader in = { bytes_make(at, change->rows[i].size_bytes) };
        struct meta_row row;

        if (change->rows[i].has_secrets) {
            enum status status = meta_row_decode(&in, &row);

            ASSERT(status == STATUS_OK);
            item_add(item, &row); /* hidden or opened, the secrets are never longer */
        } else if (!item->watcher->with_secrets || change->rows[i].is_for_compute) {
            item_add_encoded(item, in.rest);
        }
    }
}

/* ---- one watcher ----------------------------------------------------------------------------- */

static bool send_begin(struct watcher *watcher)
{
    struct watch *watch = watcher->watch;

    if (!send_plain(watcher, META_WATCH_SNAPSHOT_BEGIN, watch->index))
        return false;
    watch->snapshot_count++;
    watcher->sent_index = watch->index;
    watcher->table = META_TABLE_CLUSTER;
    watcher->a = watcher->b = 0;
    watcher->state = ROWS;
    return true;
}

static bool send_rows(struct watcher *watcher)
{
    struct watch *watch = watcher->watch;
    struct item item = { .watcher = watcher };
    uint64_t a = watcher->a, b = watcher->b;
    bool is_done;

    item_begin(&item, watch->item, ITEM_BYTES + META_ROW_BYTES_MAX);
    enum status status = store_instance_each(watch->options.store, watcher->table,
        watcher->instance, &a, &b, snapshot_visit, &item, &is_done);
    if (status != STATUS_OK) { /* state.db cannot be read: the apply path stops the node */
        LOG_EVENT(watch->env, LOG_WARN, "watch.unreadable", "status=%s", status_name(status));
        return false;
    }
    if (item.row_count > 0 && !item_send(watcher, &item, watcher->sent_index))
        return false;
    watcher->a = a;
    watcher->b = b;
    if (!is_done)
        return true;
    watcher->a = watcher->b = 0;
    if (watcher->table == META_TABLE_LAST) {
        watcher->state = CATCH_UP;
        watcher->instance.value = 0; /* by the next snapshot, the name may be another instance's */
    } else {
        watcher->table = (enum meta_table)(watcher->table + 1);
    }
    return true;
}

/* The first change above `index`, or NULL. Watchers are mostly near the end. */
static const struct change *ring_above(const struct watch *watch, uint64_t index)
{
    const struct change *found = NULL;
    const struct change *at = watch->ring == NULL ? NULL : watch->ring->prev; /* the last one */

    while (at != NULL && at->index > index) {
        found = at;
        at = at == watch->ring ? NULL : at->prev;
    }
    return found;
}

/* Sends `first` and as many later changes as fit, in one item. */
static bool send_changes(struct watcher *watcher, const struct change *first)
{
    struct watch *watch = watcher->watch;
    struct item item = { .watcher = watcher };
    const struct change *last = first;
    size_t size_bytes = 64 + first->size_bytes;

    while (last->next != NULL && size_bytes + last->next->size_bytes <= ITEM_BYTES) {
        last = last->next;
        size_bytes += last->size_bytes;
    }
    uint8_t *bytes = (uint8_t *)mem_alloc(watch->env->mem, size_bytes);
    item_begin(&item, bytes, size_bytes);
    for (const struct change *change = first; change != last->next; change = change->next)
        item_add_change(&item, change);
    bool is_sent = item_send(watcher, &item, last->index);
    mem_free(watch->env->mem, bytes);
    if (is_sent)
        watcher->sent_index = last->index;
    return is_sent;
}

/* One item; *is_idle: there is nothing to send now. false: congested. */
static bool watcher_step(struct watcher *watcher, bool *is_idle)
{
    struct watch *watch = watcher->watch;

    *is_idle = false;
    if (watcher->state == BEGIN)
        return send_begin(watcher);
    if (watcher->state == ROWS)
        return send_rows(watcher);
    if (watcher->sent_index < watch->ring_from) {
        watcher->state = BEGIN; /* the ring has lost what it needs */
        return true;
    }
    const struct change *change = ring_above(watch, watcher->sent_index);
    if (change != NULL)
        return send_changes(watcher, change);
    if (watcher->state == CATCH_UP) {
        if (!send_plain(watcher, META_WATCH_SNAPSHOT_END, watch->index))
            return false;
        watcher->sent_index = watch->index;
        watcher->state = FOLLOWING;
    }
    *is_idle = true;
    return true;
}

/* Returns when the watcher wants its next turn, or UINT64_MAX if it has everything. A returning
 * zone asks for many snapshots at once. `snapshot_items` keeps them from blocking the loop. */
static uint64_t watcher_pump(struct watcher *watcher, bool is_time, uint32_t *snapshot_items)
{
    uint64_t now_ns = env_now_ns(watcher->watch->env);
    bool is_idle = false;

    if (now_ns < watcher->retry_ns)
        return watcher->retry_ns;
    for (uint32_t i = 0; !is_idle; i++) {
        bool is_snapshot = watcher->state == ROWS;

        if (i == ITEMS_PER_TURN || (is_snapshot && *snapshot_items == ITEMS_PER_TURN))
            return now_ns + NEXT_TURN_NS;
        if (!watcher_step(watcher, &is_idle)) {
            watcher->retry_ns = now_ns + CONGESTED_NS;
            return watcher->retry_ns;
        }
        *snapshot_items += is_snapshot;
    }
    if (is_time && send_plain(watcher, META_WATCH_TIME, watcher->watch->index))
        watcher->sent_index = watcher->watch->index;
    return UINT64_MAX;
}

static void on_timer(struct env_timer *timer)
{
    struct watch *watch = CONTAINER_OF(timer, struct watch, timer);
    struct watcher *watcher, *next;
    uint64_t now_ns = env_now_ns(watch->env);
    bool is_time = now_ns >= watch->time_at_ns;
    uint64_t at_ns = UINT64_MAX;
    uint32_t snapshot_items = 0;

    if (is_time)
        watch->time_at_ns = now_ns + (uint64_t)TIME_MS * 1000000u;
    DL_FOREACH_SAFE(watch->watchers, watcher, next)
    {
        at_ns = u64_min(at_ns, watcher_pump(watcher, is_time, &snapshot_items));
        if (watcher->is_stuck)
            watcher_end(watcher, STATUS_UNAVAILABLE);
    }
    if (watch->watchers != NULL)
        env_timer_start(watch->env, &watch->timer, u64_min(at_ns, watch->time_at_ns), on_timer);
}

/* ---- coming and going ------------------------------------------------------------------------ */

static void watcher_end(struct watcher *watcher, enum status status)
{
    struct watch *watch = watcher->watch;
    struct rpc_request *request = watcher->request;

    DL_DELETE(watch->watchers, watcher);
    watch->count--;
    if (watch->watchers == NULL)
        env_timer_stop(watch->env, &watch->timer);
    mem_free(watch->env->mem, watcher);
    rpc_request_answer(request, status, BYTES_NONE);
}

static void on_cancel(struct rpc_request *request)
{
    watcher_end((struct watcher *)request->context, STATUS_CANCELLED);
}

/* Returns 0 for a name that is not found, because this voter may be behind. */
static struct instance_id instance_of(struct store *store, const struct meta_scope *scope)
{
    enum meta_table table = scope->kind == META_SCOPE_USER ? META_TABLE_USER : META_TABLE_INSTANCE;
    struct meta_row row;

    if (scope->kind == META_SCOPE_ALL ||
        store_find(store, store_scratch(store), table, 0, scope->name, &row) != STATUS_OK)
        return (struct instance_id){ 0 };
    return table == META_TABLE_USER ? row.user.instance : row.instance.id;
}

bool watch_is_behind(const struct watch *watch, const struct rpc_request *request)
{
    struct meta_watch_request wanted;
    struct reader in = { request->payload };

    return meta_watch_request_decode(&in, &wanted) == STATUS_OK && wanted.from_index > watch->index;
}

void watch_begin(struct watch *watch, struct rpc_request *request, bool is_current)
{
    struct meta_watch_request wanted;
    struct meta_scope scope;
    struct reader in = { request->payload };

    if (meta_watch_request_decode(&in, &wanted) != STATUS_OK ||
        meta_scope_decode(in.rest, &scope) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    bool is_compute = request->peer.role == TLS_ROLE_COMPUTE || request->peer.role == TLS_ROLE_NONE;
    if (wanted.with_secrets && !is_compute) {
        rpc_request_answer(request, STATUS_DENIED, BYTES_NONE);
        return;
    }
    if (watch->is_stopped || watch->count == WATCH_WATCHERS_MAX) {
        rpc_request_answer(
            request, watch->is_stopped ? STATUS_UNAVAILABLE : STATUS_OVERLOAD, BYTES_NONE);
        return;
    }
    /* A watcher that is ahead would go back in time. That is right only after a restore. */
    bool is_behind = wanted.from_index > watch->index && !is_current;
    /* A voter that a recovery has left behind may still lead its old majority. */
    is_behind |= witness_era(wanted.from_index) > witness_era(watch->index);
    /* A recovery needs storage nodes and operators, so they may begin with a stale state. A compute
     * node, which alone asks for secrets, would serve clients with credentials that may have been
     * revoked. */
    is_behind |= (wanted.from_index > 0 || wanted.with_secrets) &&
                 watch->options.is_trusted != NULL &&
                 !watch->options.is_trusted(watch->options.context, wanted.from_index > 0);
    if (watch->index == 0 || is_behind ||
        watch->is_suspended) { /* 0: nothing was ever decided here */
        rpc_request_answer(request, STATUS_UNAVAILABLE, BYTES_NONE);
        return;
    }
    bool is_known = wanted.from_index >= watch->ring_from && wanted.from_index <= watch->index &&
                    wanted.from_index > 0 && wanted.history == watch->history;
    /* Where nobody leads, nodes go from one voter to the next. Who has a state would load it again
     * from each of them, and none is newer. */
    if (wanted.from_index > 0 && !is_known && watch->options.is_alone(watch->options.context)) {
        rpc_request_answer(request, STATUS_UNAVAILABLE, BYTES_NONE);
        return;
    }
    struct watcher *watcher = (struct watcher *)mem_alloc(watch->env->mem, sizeof(*watcher));
    watcher->watch = watch;
    watcher->request = request;
    watcher->with_secrets = wanted.with_secrets;
    watcher->instance = instance_of(watch->options.store, &scope);
    request->context = watcher;
    request->on_cancel = on_cancel;
    watcher->state = is_known ? FOLLOWING : BEGIN;
    watcher->sent_index = is_known ? wanted.from_index : 0;
    DL_APPEND(watch->watchers, watcher);
    watch->count++;
    pump_soon(watch);
}

void watch_send_away(struct watch *watch)
{
    while (watch->watchers != NULL)
        watcher_end(watch->watchers, STATUS_UNAVAILABLE);
}

void watch_suspend(struct watch *watch, bool is_suspended)
{
    watch->is_suspended = is_suspended;
    if (is_suspended)
        watch_send_away(watch);
}

void watch_stop(struct watch *watch)
{
    watch->is_stopped = true;
    watch_send_away(watch);
}
