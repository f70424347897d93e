/* See repair.h. segment_store_repair.c knows what is missing and proves what comes.
 *
 * A job has one segment, and one piece of it at a time:
 *
 *   IDLE -> READY -> ASKING -> PUTTING -> IDLE
 *             ^________|__________|  another replica
 *
 * If no replica gives an uploaded segment's piece, it is DOWNLOADING from the bucket.
 *
 * Pieces take turns on the link, each at the whole rate: one is asked for when the one before it
 * should have come. So the link stays busy while others are read or written. A piece is written in
 * slices, and appends come between them. */
#include "storage/repair.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/disk.h"
#include "net/proto/format.h"
#include "net/rpc/rpc_peers.h"
#include "storage/cold/cold.h"
#include "storage/cold/cold_read.h"
#include "storage/core/pace.h"
#include "storage/segments/segment_store_cold.h"

#define JOBS            4u
#define LOOK_MS         1000u
#define LOOK_COPIES_MS  100u /* while somebody waits for a copy */
#define AGAIN_MS        2000u /* something here has to end first, or nobody is there */
#define AGAIN_COPY_MS   200u
#define TAKEN_MS        3600000u /* no other job takes the segment */
#define DEADLINE_MS     5000u    /* and the time that the largest block takes */
#define BUCKET_MS       30000u
#define PIECE_MS        16u
#define PIECE_BYTES_MIN KIB(64)
#define SLICE_BYTES     KIB(128)

enum job_state { IDLE, READY, ASKING, DOWNLOADING, PUTTING };

struct job {
    struct repair *repair;
    enum job_state state;
    struct segment_store_missing missing;
    uint8_t replica;     /* that is asked; it stays while that one gives */
    uint8_t tried_count; /* for this piece */
    bool is_asked;       /* one of them was */
    bool tries_bucket;
    bool prefers_bucket;  /* The bucket gave the segment's last piece. */
    uint8_t cold_count;   /* replicas that have no blocks of the segment */
    bool has_holder;      /* one that answered may have some */
    struct rpc_call call;
    struct cold_read download;
    uint64_t rate;
    int64_t delay_ns; /* as pace_on_piece() takes it */
    uint64_t booked_bytes; /* of the link's time */
    uint8_t *blocks;
    size_t size_bytes, got_bytes, put_bytes;
    bool is_garbled;
    struct segment_store_repair put;
    void (*mended)(void *context, enum status status);
    void *mended_context;
};

struct repair {
    struct repair_options options;
    struct env *env;
    struct rpc_peers *peers;
    struct job jobs[JOBS + 1]; /* the last one is repair_mend()'s */
    uint32_t turn;             /* of the jobs that are READY */
    struct pace pace;
    uint64_t next_ns, look_ns; /* of the next piece; for more work */
    struct env_timer timer;
    bool is_closing;
    void (*closed)(void *context);
    void *closed_context;
};

static void on_timer(struct env_timer *timer);
static void on_peers_closed(void *context);
static bool job_find_work(struct job *job);

static void step_at(struct repair *repair, uint64_t at_ns)
{
    env_timer_start(repair->env, &repair->timer, at_ns, on_timer);
}

static void step_soon(struct repair *repair)
{
    step_at(repair, env_now_ns(repair->env));
}

/* The piece has the link for as long as that many bytes take. */
static void job_book(struct job *job, uint64_t size_bytes)
{
    struct repair *repair = job->repair;

    repair->next_ns -= job->booked_bytes * 1000000000u / job->rate;
    repair->next_ns += size_bytes * 1000000000u / job->rate;
    job->booked_bytes = size_bytes;
    step_soon(repair);
}

/* ---- the end of a piece ---------------------------------------------------------------------- */

static void job_ready(struct job *job)
{
    job->state = READY;
    job->tried_count = 0;
    job->tries_bucket = job->missing.is_uploaded;
    job->cold_count = 0;
    job->has_holder = false;
    job->missing.bad_end = 0;
    job->is_asked = job->missing.is_away = job->missing.is_hole = false;
}

static void job_free_blocks(struct job *job)
{
    mem_free(job->repair->env->mem, job->blocks);
    job->blocks = NULL;
    job->size_bytes = job->got_bytes = job->put_bytes = 0;
}

/* `status` as repair_mend() tells it. */
static void job_end(struct job *job, enum status status)
{
    struct repair *repair = job->repair;
    struct segment_store *store = repair->options.store;
    bool is_vain = status == STATUS_NOT_FOUND || (status == STATUS_UNAVAILABLE && job->is_asked);
    uint64_t again_ms = store->copies != NULL ? AGAIN_COPY_MS : AGAIN_MS;

    job_free_blocks(job);
    job->state = IDLE;
    step_soon(repair);
    if (job->missing.is_mend) {
        job->mended(job->mended_context, status);
        return;
    }
    segment_store_repair_later(
        store, job->missing.id, status == STATUS_OK || is_vain ? 0 : again_ms);
    if (is_vain)
        segment_store_repair_in_vain(store, &job->missing);
    if (status != STATUS_OK || !job_find_work(job))
        repair->look_ns = 0;
    if (status == STATUS_OK && repair->options.on_stored != NULL)
        repair->options.on_stored(repair->options.context);
}

static void job_pass_on(struct job *job)
{
    job->replica = (uint8_t)((job->replica + 1) % job->missing.replica_count);
    job->tried_count++;
}

static void job_ask_another(struct job *job, enum status status)
{
    bool is_old = job->repair->options.store->format < FORMAT_CUSTODY;
    bool is_cold = status == DISK_PULL_ONLY_COLD || (status == STATUS_NOT_FOUND && is_old);
    bool lacks_it =
        status == STATUS_AGAIN || status == STATUS_NOT_FOUND || status == STATUS_CORRUPT;

    /* Any other answer says nothing about what it has: it is as good as away. */
    job->missing.is_away |= !is_cold && !lacks_it;
    job->has_holder |= !is_cold && (lacks_it || status == STATUS_OVERLOAD);
    job->cold_count += is_cold;
    job->missing.is_hole |= status != STATUS_AGAIN;
    if (job->got_bytes == 0)
        job_book(job, JOURNAL_PAGE_BYTES);
    job_free_blocks(job);
    job_pass_on(job);
    job->state = READY;
    step_soon(job->repair);
}

/* ---- writing --------------------------------------------------------------------------------- */

static void job_put(struct job *job);

static void close_when_idle(struct repair *repair)
{
    for (uint32_t i = 0; i < ARRAY_COUNT(repair->jobs); i++) {
        if (repair->jobs[i].state == PUTTING)
            return;
    }
    rpc_peers_close(repair->peers, on_peers_closed, repair);
}

static void on_put(struct segment_store_repair *put)
{
    struct job *job = (struct job *)put->context;

    if (job->repair->is_closing) {
        job->state = IDLE;
        close_when_idle(job->repair);
    } else if (put->status == STATUS_OK) {
        job->put_bytes += put->blocks.size_bytes;
        job->missing.index += put->count;
        if (job->put_bytes < job->size_bytes && job->missing.index < job->missing.end)
            job_put(job);
        else
            job_end(job, STATUS_OK);
    } else if (put->status == STATUS_CORRUPT || put->status == STATUS_CONFLICT ||
               put->status == STATUS_INVALID) {
        job_ask_another(job, STATUS_CORRUPT);
    } else {
        job_end(job, STATUS_AGAIN);
    }
}

static void job_put(struct job *job)
{
    job->state = PUTTING;
    job->put = (struct segment_store_repair){ .what = job->missing,
        .blocks = bytes_make(job->blocks + job->put_bytes, job->size_bytes - job->put_bytes),
        .bytes_max = SLICE_BYTES,
        .done = on_put,
        .context = job };
    segment_store_repair(job->repair->options.store, &job->put);
}

/* ---- asking ---------------------------------------------------------------------------------- */

static void job_take(struct job *job, size_t total_bytes, struct bytes part)
{
    if (job->blocks == NULL) {
        job->size_bytes = total_bytes;
        job->blocks = (uint8_t *)mem_realloc(job->repair->env->mem, NULL, total_bytes);
        job_book(job, total_bytes);
    }
    job->is_garbled |=
        total_bytes != job->size_bytes || part.size_bytes > job->size_bytes - job->got_bytes;
    if (job->is_garbled)
        return;
    memcpy(job->blocks + job->got_bytes, part.base, part.size_bytes);
    job->got_bytes += part.size_bytes;
}

static void on_item(struct rpc_call *call, struct bytes bytes)
{
    struct job *job = (struct job *)call->context;
    struct disk_pull_item item;

    if (disk_pull_item_decode(bytes, &item) != STATUS_OK) {
        job->is_garbled = true;
        return;
    }
    job_take(job, item.total_bytes, item.part);
    int64_t delay_ns = (int64_t)(env_now_ns(job->repair->env) - item.sent_ns);
    if (job->got_bytes * 2 > job->size_bytes && delay_ns < job->delay_ns) /* a queue grows */
        job->delay_ns = delay_ns;
}

static void on_call(struct rpc_call *call)
{
    struct job *job = (struct job *)call->context;
    struct repair *repair = job->repair;
    struct reader in = { call->answer };
    struct storage_read_result result;

    if (call->status == STATUS_OK && call->method == STORAGE_READ &&
        storage_read_result_decode(&in, &result) == STATUS_OK && result.blocks.size_bytes > 0)
        job_take(job, result.blocks.size_bytes, result.blocks);
    if (call->status != STATUS_OK || job->is_garbled || job->got_bytes == 0 ||
        job->got_bytes < job->size_bytes) {
        job_ask_another(job, call->status == STATUS_OK ? STATUS_INVALID : call->status);
        return;
    }
    if (call->method == DISK_PULL)
        pace_on_piece(&repair->pace, job->missing.replicas[job->replica], job->delay_ns,
            env_now_ns(repair->env));
    job_put(job);
}

static void on_downloaded(struct cold_read *read)
{
    struct job *job = CONTAINER_OF(read, struct job, download);

    job->prefers_bucket = read->status == STATUS_OK;
    if (read->status == STATUS_OK) {
        job_take(job, read->result.blocks.size_bytes, read->result.blocks);
        job_put(job);
        return;
    }
    job->missing.is_away |= read->status == STATUS_UNAVAILABLE;
    job->missing.is_hole = true;
    job->missing.bad_end = read->bad_end;
    job->state = READY;
    job_book(job, JOURNAL_PAGE_BYTES);
}

/* Nodes of the version before know only READ. */
static void job_ask(struct job *job, bool downloads, uint64_t now_ns)
{
    struct repair *repair = job->repair;
    const struct segment_store_missing *missing = &job->missing;
    bool is_pull = repair->options.store->format >= DISK_FORMAT;
    uint64_t rate = pace_rate(&repair->pace, now_ns);
    uint64_t piece_bytes = u64_min(u64_max(rate / 1000 * PIECE_MS, PIECE_BYTES_MIN),
        is_pull ? DISK_PULL_BYTES_MAX : COMMIT_BYTES_TARGET);
    const struct disk_pull pull = {
        { missing->id, missing->index,
            missing->end == missing->index + 1 ? 1 : (uint32_t)piece_bytes },
        rate
    };
    uint8_t request[DISK_REQUEST_BYTES];
    struct writer out = writer_make(request, sizeof(request));

    if (is_pull)
        disk_pull_encode(&out, &pull);
    else
        storage_read_encode(&out, &pull.read);
    ASSERT(!out.failed);
    job->state = ASKING;
    job->is_asked = true;
    job->is_garbled = false;
    job->delay_ns = INT64_MAX;
    job->rate = rate;
    job->booked_bytes = 0;
    repair->next_ns = now_ns;
    job_book(job, piece_bytes);
    if (downloads) {
        job->tries_bucket = false;
        job->state = DOWNLOADING;
        job->download =
            (struct cold_read){ .range = pull.read, .wait_ms = BUCKET_MS, .done = on_downloaded };
        cold_read_submit(repair->options.cold, &job->download);
        return;
    }
    job->call = (struct rpc_call){ .method = is_pull ? DISK_PULL : STORAGE_READ,
        .payload = writer_slice(&out),
        .deadline_ns = now_ns + (DEADLINE_MS + BLOCK_BYTES_MAX / (rate / 1000)) * 1000000u,
        .on_item = on_item,
        .done = on_call,
        .context = job };
    rpc_peers_call(repair->peers, missing->replicas[job->replica], &job->call);
}

/* Goes on to the next replica that is there. False: none is left. */
static bool job_find_replica(struct job *job)
{
    struct repair *repair = job->repair;
    struct segment_store_missing *missing = &job->missing;

    for (; job->tried_count < missing->replica_count; job_pass_on(job)) {
        struct uuid node = missing->replicas[job->replica];

        if (uuid_equal(node, repair->options.node))
            continue;
        if (rpc_peers_is_up(repair->peers, node))
            return true;
        missing->is_away |= !rpc_peers_is_removed(repair->peers, node) &&
                            (missing->given_up >> job->replica & 1) == 0;
    }
    return false;
}

/* Returns true if the segment may stay in the bucket, because no replica has any of it. */
static bool job_stays_cold(const struct job *job)
{
    enum cold_peers peers = job->has_holder         ? COLD_PEERS_UNKNOWN
                            : !job->missing.is_away ? COLD_PEERS_EMPTY
                            : job->cold_count > 0   ? COLD_PEERS_SOME_AWAY
                                                    : COLD_PEERS_AWAY;

    return job->missing.is_uploaded && !job->missing.is_mend &&
           segment_store_cold_on_peers(job->repair->options.store, job->missing.id, peers);
}

/* During an outage only one job waits for the bucket, so that the others can copy from disks. */
static bool job_may_download(struct job *job)
{
    struct repair *repair = job->repair;

    if (job->tries_bucket && job != repair->jobs && !job->missing.is_mend &&
        cold_is_failing(repair->options.cold)) {
        job->tries_bucket = job->prefers_bucket = false;
        job->missing.is_away = job->missing.is_hole = true;
    }
    return job->tries_bucket;
}

/* ---- the jobs -------------------------------------------------------------------------------- */

/* Its own segment first. A new one begins at any replica: so all of them give. */
static bool job_find_work(struct job *job)
{
    struct repair *repair = job->repair;
    struct segment_id before = job->missing.id;

    if (!segment_store_repair_next(repair->options.store, &job->missing))
        return false;
    segment_store_repair_later(repair->options.store, job->missing.id, TAKEN_MS);
    job->prefers_bucket &= segment_equal(before, job->missing.id);
    if (!segment_equal(before, job->missing.id) || job->replica >= job->missing.replica_count)
        job->replica = (uint8_t)(env_random(repair->env) % job->missing.replica_count);
    job_ready(job);
    return true;
}

static void look(struct repair *repair, uint64_t now_ns)
{
    struct segment_store *store = repair->options.store;

    repair->look_ns =
        now_ns + (store->copies != NULL ? LOOK_COPIES_MS : LOOK_MS) * UINT64_C(1000000);
    segment_store_copy_begin(store);
    for (uint32_t i = 0; i < JOBS; i++) {
        if (repair->jobs[i].state == IDLE && !job_find_work(&repair->jobs[i]))
            return;
    }
}

static void on_timer(struct env_timer *timer)
{
    struct repair *repair = CONTAINER_OF(timer, struct repair, timer);
    uint64_t now_ns = env_now_ns(repair->env);
    bool is_waiting = false;

    if (now_ns >= repair->look_ns)
        look(repair, now_ns);
    for (uint32_t i = 0, first = repair->turn; i < ARRAY_COUNT(repair->jobs); i++) {
        uint32_t turn = (first + i) % (uint32_t)ARRAY_COUNT(repair->jobs);
        struct job *job = &repair->jobs[turn];

        if (job->state != READY)
            continue;
        bool downloads = (job->prefers_bucket && job->tries_bucket) || !job_find_replica(job);
        if (downloads && !job->prefers_bucket && job->tries_bucket && job_stays_cold(job)) {
            job_end(job, STATUS_AGAIN);
            return;
        }
        if (downloads && !job_may_download(job)) {
            job_end(job, job->missing.is_away ? STATUS_UNAVAILABLE : STATUS_NOT_FOUND);
            return; /* it comes again at once */
        }
        is_waiting |= now_ns < repair->next_ns;
        if (now_ns >= repair->next_ns) {
            repair->turn = turn + 1;
            job_ask(job, downloads, now_ns);
        }
    }
    step_at(repair, is_waiting ? u64_min(repair->next_ns, repair->look_ns) : repair->look_ns);
}

void repair_wake(struct repair *repair)
{
    if (repair->is_closing)
        return;
    repair->look_ns = 0;
    step_soon(repair);
}

uint64_t repair_rate(const struct repair *repair)
{
    for (uint32_t i = 0; i < JOBS; i++) {
        if (repair->jobs[i].state != IDLE)
            return repair->pace.rate;
    }
    return 0;
}

void repair_mend(struct repair *repair, const struct segment *segment, uint64_t index,
    void (*done)(void *context, enum status status), void *context)
{
    struct job *job = &repair->jobs[JOBS];

    ASSERT(job->state == IDLE);
    ASSERT(!repair->is_closing);
    job->missing = (struct segment_store_missing){ .id = segment->id,
        .index = index,
        .end = index + 1,
        .replica_count = segment->replica_count,
        .is_uploaded = segment->cold.upload.id != 0,
        .is_mend = true };
    memcpy(job->missing.replicas, segment->replicas, sizeof(segment->replicas));
    job->replica = 0;
    job->prefers_bucket = false;
    job->mended = done;
    job->mended_context = context;
    job_ready(job);
    step_soon(repair);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct repair *repair_create(const struct repair_options *options)
{
    struct repair *repair = (struct repair *)mem_alloc(options->env->mem, sizeof(struct repair));
    const struct rpc_peers_options peers = { .env = options->env,
        .role = TLS_ROLE_STORAGE,
        .tls = options->tls,
        .cluster = options->cluster };

    ASSERT(options->rate >= DISK_PULL_RATE_MIN);
    repair->options = *options;
    repair->env = options->env;
    repair->pace.rate_max = options->rate;
    repair->peers = rpc_peers_create(&peers);
    for (uint32_t i = 0; i < ARRAY_COUNT(repair->jobs); i++)
        repair->jobs[i].repair = repair;
    env_timer_after_ms(repair->env, &repair->timer, LOOK_MS, on_timer);
    return repair;
}

void repair_on_node(struct repair *repair, const struct meta_node *row)
{
    struct env_address address;

    if (repair->is_closing || row->role != META_ROLE_STORAGE ||
        uuid_equal(row->uuid, repair->options.node))
        return;
    if (text_parse_address(row->rpc, address.host, sizeof(address.host), &address.port) ==
        STATUS_OK)
        rpc_peers_node(repair->peers, row->uuid, &address);
    if (row->state == META_NODE_REMOVED)
        rpc_peers_remove(repair->peers, row->uuid);
}

static void on_peers_closed(void *context)
{
    struct repair *repair = (struct repair *)context;
    void (*closed)(void *) = repair->closed;
    void *closed_context = repair->closed_context;

    for (uint32_t i = 0; i < ARRAY_COUNT(repair->jobs); i++)
        job_free_blocks(&repair->jobs[i]);
    mem_free(repair->env->mem, repair);
    closed(closed_context);
}

void repair_close(struct repair *repair, void (*closed)(void *context), void *context)
{
    ASSERT(!repair->is_closing);
    repair->is_closing = true;
    repair->closed = closed;
    repair->closed_context = context;
    env_timer_stop(repair->env, &repair->timer);
    for (uint32_t i = 0; i < ARRAY_COUNT(repair->jobs); i++) {
        if (repair->jobs[i].state == ASKING)
            rpc_peers_cancel(repair->peers, &repair->jobs[i].call);
        if (repair->jobs[i].state == DOWNLOADING)
            cold_read_cancel(&repair->jobs[i].download);
    }
    close_when_idle(repair);
}
