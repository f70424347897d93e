/* The watch of the metadata client. It is one streamed call at a time:
 *
 *   asking --items--> ended --> waiting --> asking the next address
 *
 * It asks from the index reached, in its history, or from nothing. A stream that is silent for
 * WATCH_SILENCE_MS is given up: META_WATCH_TIME comes every 500 ms. */
#include "net/rpc/meta_client_private.h"

#include "base/assert.h"

#define WATCH_BACKOFF_MS 100u
#define WATCH_DOUBLINGS  6u /* of the back-off, while what comes cannot be read */
#define WATCH_SILENCE_MS 3000u
#define WATCH_SAID_NS    60000000000u /* the same reason is said once in that time */

static void watch_ask(struct meta_client *meta);

static void watch_on_timer(struct env_timer *timer)
{
    struct meta_client_watcher *watch = CONTAINER_OF(timer, struct meta_client_watcher, timer);
    struct meta_client *meta = CONTAINER_OF(watch, struct meta_client, watch);

    if (watch->asking) {
        LOG_EVENT(meta->env, LOG_WARN, "meta.watch_silent", "index=%llu",
            (unsigned long long)watch->index);
        rpc_client_cancel(meta->places[watch->target].client, &watch->call);
        watch->asking = false;
        watch->target = meta_client_address_after(meta, watch->target);
    }
    watch_ask(meta);
}

/* The stream has ended or is given up: another voter, a little later. */
void meta_client_watch_retry(struct meta_client *meta)
{
    struct meta_client_watcher *watch = &meta->watch;
    uint64_t ms = WATCH_BACKOFF_MS / 2 + env_random(meta->env) % WATCH_BACKOFF_MS;

    ms <<= u64_min(watch->refused_count, WATCH_DOUBLINGS);
    ASSERT(!watch->asking);
    if (watch->in_snapshot)
        watch->index = 0; /* half a snapshot is nothing to go on from */
    watch->in_snapshot = false;
    watch->target = meta_client_address_after(meta, watch->target);
    env_timer_after_ms(meta->env, &watch->timer, ms, watch_on_timer);
}

static void watch_on_done(struct rpc_call *call)
{
    struct meta_client *meta = (struct meta_client *)call->context;
    struct meta_answer answer;

    meta->watch.asking = false;
    if (meta->closing)
        return;
    if (call->status == STATUS_INVALID) /* a voter of an earlier version knows no scopes */
        meta->watch.scope = (struct meta_scope){ .kind = META_SCOPE_ALL };
    meta_client_watch_retry(meta);
    if (call->status == STATUS_UNAUTHENTICATED && meta->watch.on_revoked != NULL &&
        meta_answer_decode(call->answer, &answer) == STATUS_OK)
        meta->watch.on_revoked(answer.text, meta->watch.handlers->context);
}

/* Bytes of a peer that make no sense here: nothing of its stream is trusted any more. A row of a
 * later version comes again each time, until that version is started here. */
static void watch_refuse(struct meta_client *meta, enum status status)
{
    struct meta_client_watcher *watch = &meta->watch;
    uint64_t now_ns = env_now_ns(meta->env);

    if (status != watch->said || now_ns - watch->said_at_ns >= WATCH_SAID_NS) {
        LOG_EVENT(meta->env, LOG_WARN, "meta.watch_unreadable", "index=%llu reason=\"%s\"",
            (unsigned long long)watch->index,
            status == STATUS_VERSION ? "it is of a later version: start that version here"
                                     : status_text(status));
        watch->said = status;
        watch->said_at_ns = now_ns;
    }
    rpc_client_cancel(meta->places[watch->target].client, &watch->call);
    watch->asking = false;
    watch->in_snapshot = true; /* begin again from nothing */
    meta_client_watch_retry(meta);
    watch->refused_count++;
}

static bool watch_item_fits(const struct meta_client_watcher *watch, const struct meta_watch *item)
{
    if (item->kind != META_WATCH_SNAPSHOT_BEGIN && item->history != watch->history)
        return false;
    switch (item->kind) {
    case META_WATCH_SNAPSHOT_BEGIN: /* in the midst of one too: changes have outrun it */
        return true;
    case META_WATCH_ROWS:
        return watch->in_snapshot || (watch->index > 0 && item->index > watch->index);
    case META_WATCH_SNAPSHOT_END:
        return watch->in_snapshot;
    case META_WATCH_TIME:
        return watch->in_snapshot || (watch->index > 0 && item->index >= watch->index);
    }
    return false;
}

static void watch_take(struct meta_client *meta, const struct meta_watch *item)
{
    struct meta_client_watcher *watch = &meta->watch;
    const struct meta_client_watch_handlers *handlers = watch->handlers;
    struct reader rows = item->rows;
    bool is_end = item->kind == META_WATCH_SNAPSHOT_END;

    if (item->kind == META_WATCH_SNAPSHOT_BEGIN) {
        watch->in_snapshot = true;
        watch->history = item->history;
        handlers->on_snapshot_begin(handlers->context);
        return;
    }
    for (uint32_t i = 0; i < item->row_count; i++) {
        struct meta_row row;
        enum status status = meta_row_decode(&rows, &row);

        ASSERT(status == STATUS_OK); /* meta_watch_decode() has checked them */
        if (row.table == META_TABLE_NODE && !row.deleted)
            meta_client_places_on_node(meta, &row.node);
        handlers->on_row(&row, handlers->context);
    }
    if (watch->in_snapshot && !is_end)
        return;
    watch->in_snapshot = false;
    watch->refused_count = 0;
    watch->index = watch->whole_index = item->index;
    if (meta->has_news)
        meta_client_places_tell(meta);
    handlers->on_index(item->index, item->time_ms, is_end, handlers->context);
}

/* The decoder has read every row; this node may be one of the version before (simulation). */
static MUST_USE enum status watch_read(
    const struct meta_client *meta, struct bytes payload, struct meta_watch *out)
{
    TRY(meta_watch_decode(payload, out));
    struct reader rows = out->rows;
    for (uint32_t i = 0; FORMAT_READ(meta->env) < FORMAT_LAST && i < out->row_count; i++) {
        struct meta_row row;

        TRY(meta_row_decode(&rows, &row));
        if (meta_row_format(&row) > FORMAT_READ(meta->env))
            return STATUS_VERSION;
    }
    return watch_item_fits(&meta->watch, out) ? STATUS_OK : STATUS_INVALID;
}

static void watch_on_item(struct rpc_call *call, struct bytes payload)
{
    struct meta_client *meta = (struct meta_client *)call->context;
    struct meta_watch item;

    enum status status = watch_read(meta, payload, &item);
    if (status != STATUS_OK) {
        watch_refuse(meta, status);
        return;
    }
    env_timer_after_ms(meta->env, &meta->watch.timer, WATCH_SILENCE_MS, watch_on_timer);
    watch_take(meta, &item);
}

static void watch_ask(struct meta_client *meta)
{
    struct meta_client_watcher *watch = &meta->watch;
    struct meta_watch_request request = { watch->index, watch->with_secrets, watch->history };
    uint8_t payload[32 + META_SCOPE_BYTES_MAX];
    struct writer out = writer_make(payload, sizeof(payload));

    if (meta->closing)
        return;
    if (watch->in_snapshot)
        watch->index = 0;
    /* A history that nobody has brings a snapshot, and the index keeps a voter that is cut off from
     * giving an older one: what that lacks would be taken for deleted. */
    if (watch->index == 0)
        request = (struct meta_watch_request){ watch->whole_index, watch->with_secrets, 0 };
    watch->in_snapshot = false;
    meta_watch_request_encode(&out, &request);
    meta_scope_encode(&out, &watch->scope);
    ASSERT(!out.failed);
    memset(&watch->call, 0, sizeof(watch->call));
    watch->call.method = META_WATCH;
    watch->call.payload = writer_slice(&out);
    watch->call.on_item = watch_on_item;
    watch->call.done = watch_on_done;
    watch->call.context = meta;
    watch->asking = true;
    env_timer_after_ms(meta->env, &watch->timer, WATCH_SILENCE_MS, watch_on_timer);
    rpc_client_call(meta->places[watch->target].client, &watch->call);
}

void meta_client_watch(
    struct meta_client *meta, const struct meta_client_watch_handlers *handlers, bool with_secrets)
{
    ASSERT(meta->watch.handlers == NULL);
    meta->watch.handlers = handlers;
    meta->watch.with_secrets = with_secrets;
    if (!place_is_asked(&meta->places[meta->watch.target]))
        meta->watch.target = meta->leader;
    watch_ask(meta);
}

void meta_client_scope(struct meta_client *meta, struct meta_scope scope)
{
    ASSERT(meta->watch.handlers == NULL);
    if (scope.name.size_bytes > 0 && scope.name.size_bytes <= NAME_BYTES_MAX)
        meta->watch.scope = scope;
}

void meta_client_watch_revoked(
    struct meta_client *meta, void (*on_revoked)(struct bytes why, void *context))
{
    meta->watch.on_revoked = on_revoked;
}

uint64_t meta_client_watch_index(const struct meta_client *meta)
{
    return meta->watch.in_snapshot ? 0 : meta->watch.index;
}
