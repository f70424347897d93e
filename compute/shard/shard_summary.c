/* See shard_summary.h. */
#include "compute/shard/shard_summary.h"

#include "compute/shard/core/admin/core_summary.h"
#include "compute/shard/shard_pace.h"
#include "compute/shard/shard_private.h"

#define NODE_SUMMARIES_MAX 2u         /* summaries in progress; each keeps filters in memory */
#define PENDING_BYTES_MAX  (8u << 20) /* pages wait while more log bytes are not yet durable */
#define TURN_BLOCKS_MAX    4u         /* cached blocks that one turn processes */
#define CROWDED_MS         1000u      /* retry delay when the node is at NODE_SUMMARIES_MAX */
#define RETRY_MS           5000u      /* retry delay after a failed read */
#define COLD_DOUBLINGS_MAX 7u /* of that delay, because each attempt reads the bucket again */

static void on_rested(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, summary.rest);

    shard->summary.is_resting = false;
    shard_turn_later(shard);
}

static void rest(struct shard *shard, uint64_t ms)
{
    shard->summary.is_resting = true;
    env_timer_after_ms(shard->env, &shard->summary.rest, ms, on_rested);
}

static void work_begin(struct shard *shard)
{
    struct shard_summary *summary = &shard->summary;
    struct shard_pace *pace = shard->options.pace;

    if (summary->looked == shard->core.state.index.last || summary->is_resting)
        return;
    struct core_summary *work = core_summary_create(&shard->core);

    if (work == NULL) {
        summary->looked = shard->core.state.index.last;
    } else if (pace != NULL && pace->summary_count >= NODE_SUMMARIES_MAX) {
        core_summary_destroy(work);
        rest(shard, CROWDED_MS);
    } else {
        summary->work = work;
        if (pace != NULL)
            pace->summary_count++;
    }
}

static void work_end(struct shard *shard)
{
    if (shard->summary.work == NULL)
        return;
    core_summary_destroy(shard->summary.work);
    shard->summary.work = NULL;
    if (shard->options.pace != NULL)
        shard->options.pace->summary_count--;
}

static void on_read(struct log_reader *reader)
{
    struct shard *shard = CONTAINER_OF(reader, struct shard, summary.reader.log);
    struct core_summary *work = shard->summary.work;

    shard_turn_later(shard);
    if (work == NULL || core_summary_wanted(work, &shard->core) != reader->position)
        return; /* the shard is closing, or a trim has removed the block */
    if (reader->status == STATUS_OK || reader->status == STATUS_CORRUPT) {
        core_summary_take(
            work, &shard->core, reader->status == STATUS_OK ? reader->blocks[0].block : NULL);
        return;
    }
    /* The failure may be temporary, so retry later. A summary without this block's filter would
     * slow down every search that uses the summary. */
    work_end(shard);
    uint32_t doublings =
        reader->position < shard_fetch_cold_end(shard) ? shard->summary.cold_failure_count++ : 0;
    rest(shard, (uint64_t)RETRY_MS << u64_min(doublings, COLD_DOUBLINGS_MAX));
}

static void read_begin(struct shard *shard, uint64_t position)
{
    struct log_reader *reader = shard_load_use(shard, &shard->summary.reader, on_read);

    reader->bytes_max = 1;
    reader->is_one_block = reader->is_quiet = true;
    reader->position = position;
    log_reader_read(reader);
}

/* Collects the next filters. Returns true if the summary needs no further filter. */
static bool read_step(struct shard *shard)
{
    struct shard_core *core = &shard->core;

    for (uint32_t i = 0; i < TURN_BLOCKS_MAX; i++) {
        uint64_t position = core_summary_wanted(shard->summary.work, core);

        if (position == SHARD_NO_POSITION)
            return true;
        const struct raw_block *block = shard_core_block(core, position);

        if (block == NULL) {
            read_begin(shard, position);
            return false;
        }
        core_summary_take(shard->summary.work, core, block);
    }
    shard_turn_later(shard);
    return false;
}

void shard_summary_turn(struct shard *shard)
{
    struct shard_summary *summary = &shard->summary;

    if (shard->core.is_full) {
        work_end(shard);
        return;
    }
    if (!shard_load_is_idle(&summary->reader))
        return;
    if (summary->work == NULL)
        work_begin(shard);
    if (summary->work == NULL || !read_step(shard) || shard->log.durable < summary->written_end ||
        shard->core.pending_bytes > PENDING_BYTES_MAX)
        return;
    summary->cold_failure_count = 0;
    shard_look_at_time(shard);
    uint64_t count = shard->core.summary_count;

    if (core_summary_write(summary->work, &shard->core))
        work_end(shard);
    summary->written_end = shard->core.next_position;
    if (shard->core.summary_count > count)
        LOG_EVENT(shard->env, LOG_INFO, "summary.written", "shard=%llu position=%llu entries=%u",
            (unsigned long long)shard->options.id.value,
            (unsigned long long)(summary->written_end - 1), shard->core.state.runs.count);
}

void shard_summary_stop(struct shard *shard)
{
    work_end(shard);
    env_timer_stop(shard->env, &shard->summary.rest);
}
