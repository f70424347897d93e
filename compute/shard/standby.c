/* States: standby.h. A round finds the commit position and replays up to it. The segments are asked
 * for once: if the owner rolls meanwhile, the log seems to end, and the shard reads the rest. */
#include "base/assert.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/log/log_command.h"
#include "compute/shard/standby_private.h"

#define ROUNDS_MAX      8u         /* an owner may write faster than this one reads */
#define CAUGHT_UP_BYTES (1u << 20) /* of log in a round: a part of that was written meanwhile */

enum standby_state { ASKING, PROBING, REPLAYING, TELLING, READY };

static const struct sm_state standby_states[] = {
    [ASKING] = { "asking", SM_TO(PROBING) | SM_TO(TELLING) | SM_TO(READY) },
    [PROBING] = { "probing", SM_TO(REPLAYING) | SM_TO(TELLING) },
    [REPLAYING] = { "replaying", SM_TO(PROBING) | SM_TO(TELLING) },
    [TELLING] = { "telling", SM_TO(READY) },
    [READY] = { "ready", 0 },
};

struct standby {
    struct standby_options options;
    struct env *env;
    struct sm sm;
    struct shard_core core; /* its state and cache alone: it decides nothing */
    struct segment_map segments;
    struct log_command command;
    struct log_reader probe;
    struct log_replay replay;
    uint64_t committed; /* log position: all below it is durable on the ack quorum */
    uint64_t started_ns, block_count;
    uint32_t round_count;
    bool is_last_probed; /* in this round */
    bool is_replaying, has_prefix;
    struct env_req deferred;
    void (*closed)(void *context); /* NULL: it is not closing */
    void *closed_context;
};

static void standby_on_closed(struct env_req *req)
{
    struct standby *standby = CONTAINER_OF(req, struct standby, deferred);
    void (*closed)(void *context) = standby->closed;
    void *context = standby->closed_context;

    log_reader_deinit(&standby->probe);
    core_dispatch_deinit(&standby->core);
    segment_map_deinit(&standby->segments);
    mem_free(standby->env->mem, standby);
    closed(context);
}

/* One thing is in flight at a time: when it has come back, a standby that closes ends. */
static bool standby_ends(struct standby *standby)
{
    if (standby->closed != NULL)
        env_defer(standby->env, &standby->deferred, standby_on_closed);
    return standby->closed != NULL;
}

static void command_submit(
    struct standby *standby, enum meta_command_type type, log_command_cb done)
{
    standby->command.command = (struct meta_command){
        .type = type, .owner = standby->options.owner, .shard = standby->options.id
    };
    standby->command.done = done;
    log_command_submit(&standby->command);
}

/* A refusal means that meta has decided without it: the shard's row says what. */
static void standby_on_told(struct log_command *op)
{
    struct standby *standby = CONTAINER_OF(op, struct standby, command);

    if (!standby_ends(standby))
        sm_move(&standby->sm, READY);
}

/* After a failure too: the hand-over goes on without a prefix, and need not wait for that. */
static void tell(struct standby *standby, enum status status)
{
    standby->has_prefix = status == STATUS_OK;
    LOG_EVENT(standby->env, status == STATUS_OK ? LOG_INFO : LOG_WARN, "standby.ready",
        "shard=%llu status=%s position=%llu blocks=%llu rounds=%u follow_us=%llu",
        (unsigned long long)standby->options.id.value, status_name(status),
        (unsigned long long)standby->replay.prefix.end, (unsigned long long)standby->block_count,
        standby->round_count,
        (unsigned long long)(env_now_ns(standby->env) - standby->started_ns) / 1000);
    sm_move(&standby->sm, TELLING);
    command_submit(standby, META_SHARD_READY, standby_on_told);
    standby->options.on_read(standby->options.context);
}

static void probe(struct standby *standby);

static void standby_on_replayed(struct log_replay *replay)
{
    struct standby *standby = CONTAINER_OF(replay, struct standby, replay);
    /* A block is a page of the journal at least. */
    uint64_t log_bytes = u64_max(replay->raw_bytes, replay->block_count * SHARD_BLOCK_LOG_BYTES);

    standby->is_replaying = false;
    if (standby_ends(standby))
        return;
    standby->block_count += replay->block_count;
    if (replay->status != STATUS_OK || replay->gap_count > 0)
        tell(standby, replay->status != STATUS_OK ? replay->status : STATUS_CORRUPT);
    else if (log_bytes <= CAUGHT_UP_BYTES || standby->round_count == ROUNDS_MAX)
        tell(standby, STATUS_OK);
    else
        probe(standby);
}

static void replay(struct standby *standby)
{
    if (standby->committed <= standby->replay.prefix.end) {
        tell(standby, STATUS_OK);
        return;
    }
    sm_move(&standby->sm, REPLAYING);
    standby->is_replaying = true;
    standby->replay.end = standby->committed;
    log_replay_submit(&standby->replay);
}

/* A replica may have blocks that no other has. The header of its last one says how many were
 * committed when that was written: those are inside any seal. */
static void standby_on_probed(struct log_reader *reader)
{
    struct standby *standby = (struct standby *)reader->context;
    const struct meta_segment *open = &segment_map_last(&standby->segments)->row;

    if (standby_ends(standby))
        return;
    if (reader->status != STATUS_OK || reader->is_lost) { /* mostly: nothing is there yet */
        replay(standby);
        return;
    }
    const struct block_header *header = &reader->blocks[0].header;
    standby->committed =
        u64_max(standby->committed, open->base + u64_min(header->lac, header->index));
    if (standby->is_last_probed || reader->durable_length <= header->index + 1 ||
        reader->durable_length > UINT64_MAX - open->base) {
        replay(standby);
        return;
    }
    standby->is_last_probed = true;
    reader->position = open->base + reader->durable_length - 1;
    log_reader_read(reader);
}

static void probe(struct standby *standby)
{
    const struct meta_segment *last = &segment_map_last(&standby->segments)->row;

    sm_move(&standby->sm, PROBING);
    standby->round_count++;
    if (last->state != META_SEGMENT_OPEN) {
        standby->committed = last->base + last->length;
        replay(standby);
        return;
    }
    standby->committed = u64_max(standby->committed, last->base);
    standby->is_last_probed = false;
    standby->probe.position = standby->committed;
    standby->probe.attempt_max = last->replica_count;
    log_reader_read(&standby->probe);
}

static MUST_USE enum status take_segments(struct standby *standby, const struct meta_answer *answer)
{
    struct reader rows = answer->rows;

    for (uint32_t i = 0; i < answer->row_count; i++) {
        struct meta_row row;

        TRY(meta_row_decode(&rows, &row));
        if (row.table == META_TABLE_SEGMENT &&
            row.segment.id.shard.value == standby->options.id.value)
            TRY(segment_map_put(&standby->segments, &row.segment));
    }
    return STATUS_OK;
}

static void standby_on_asked(struct log_command *op)
{
    struct standby *standby = CONTAINER_OF(op, struct standby, command);

    if (standby_ends(standby))
        return;
    if (op->status == STATUS_NOT_OWNER) { /* meta has decided without it */
        sm_move(&standby->sm, READY);
        standby->options.on_read(standby->options.context);
        return;
    }
    enum status status = op->status == STATUS_OK ? take_segments(standby, op->answer) : op->status;
    if (status != STATUS_OK || standby->segments.count == 0)
        tell(standby, status);
    else
        probe(standby);
}

struct standby *standby_create(const struct standby_options *options)
{
    struct env *env = options->env;
    struct standby *standby = (struct standby *)mem_alloc(env->mem, sizeof(*standby));
    const struct shard_limits wanted = { .cache_bytes_max = options->cache_bytes_max };
    const struct shard_limits limits = shard_core_limits(&wanted);

    standby->options = *options;
    standby->env = env;
    standby->started_ns = env_now_ns(env);
    sm_init(&standby->sm, standby_states, ARRAY_COUNT(standby_states), ASKING);
    shard_core_init(&standby->core, env->mem, &limits);
    standby->core.bug = env->bug;
    segment_map_init(&standby->segments, env->mem);
    standby->command.env = env;
    standby->command.meta = options->meta;
    log_command_init(&standby->command);
    standby->probe = (struct log_reader){ .env = env,
        .link = options->link,
        .segments = &standby->segments,
        .inline_bytes = limits.compress_inline_bytes,
        .bytes_max = 1, /* one block is answered all the same */
        .is_quiet = true,
        .done = standby_on_probed,
        .context = standby };
    log_reader_init(&standby->probe);
    standby->replay = (struct log_replay){ .env = env,
        .link = options->link,
        .segments = &standby->segments,
        .core = &standby->core,
        .inline_bytes = limits.compress_inline_bytes,
        .is_prefix = !BUG(env, standby_ignores_trim),
        .is_quiet = true,
        .done = standby_on_replayed };
    command_submit(standby, META_SHARD_FOLLOW, standby_on_asked);
    return standby;
}

void standby_give(struct standby *standby, struct shard_core *core, struct log_prefix *out)
{
    const struct shard_state state = core->state;
    const struct raw_cache cache = core->cache;

    if (!standby->has_prefix)
        return;
    standby->has_prefix = false;
    core->state = standby->core.state;
    core->cache = standby->core.cache;
    standby->core.state = state;
    standby->core.cache = cache;
    raw_cache_limit(&core->cache, core->limits.cache_bytes_max);
    *out = standby->replay.prefix;
}

void standby_close(struct standby *standby, void (*closed)(void *context), void *context)
{
    ASSERT(standby->closed == NULL);
    standby->closed = closed;
    standby->closed_context = context;
    log_command_cancel(&standby->command);
    log_reader_cancel(&standby->probe);
    if (standby->is_replaying)
        log_replay_cancel(&standby->replay);
    if (standby->sm.now == READY)
        (void)standby_ends(standby);
}
