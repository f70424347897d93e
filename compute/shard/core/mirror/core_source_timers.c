/* Core. Answers ASK_MIRROR_TIMERS (net/proto/mirror_timers.h) by reading the log block by block.
 *
 * A timer is reported for each TIMER or CARRY record that is met while it waits. So it is reported
 * at least once, although retention moves it through the log. The scan stops where the log ended
 * when it began. The recall of a reported timer therefore lies behind the scan, and a later scan
 * finds it. */
#include "base/checksum.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/state/timers/timer_page.h"
#include "net/proto/mirror_timers.h"

#define LOADS_MAX        64u
#define RECORDS_PER_COST 8u /* see core_ask_spend() */
#define BLOB_HEAD_BYTES  5u

struct scan {
    struct mirror_timer_span span; /* `end` is the next block to read */
    uint64_t log_end;
    uint32_t load_count;
    uint32_t wish_count;
    struct mirror_timer_wish wishes[]; /* `from` is where the topic's events begin */
};

static uint64_t origin_of(const struct scan *scan, uint64_t number)
{
    return checksum_xxh3_seeded(bytes_make(&number, sizeof(number)), scan->span.shard) | 1ull << 63;
}

static void tell(struct ask_work *work, struct mirror_timer event, struct bytes body)
{
    struct writer *out = core_ask_answer(work, sizeof(event) + BLOB_HEAD_BYTES + body.size_bytes);

    writer_copy(out, &event, sizeof(event));
    writer_blob(out, body);
}

/* Returns the oldest block that may have a waiting timer of the topic, or UINT64_MAX. */
static uint64_t lowest_of(const struct shard_state *state, struct topic_id topic)
{
    uint64_t lowest = UINT64_MAX;

    SHARD_EACH_QUEUE (i, state, topic_timers(topic)) {
        if (state->queues[i]->timers != NULL)
            lowest = u64_min(lowest, timer_page_lowest(state->queues[i]->timers));
    }
    return lowest;
}

static bool is_lost(const struct shard_core *core, const struct mirror_timer_wish *wish)
{
    if (wish->from > core->next_position)
        return true; /* the source was restored from a backup */
    return wish->recalls_from != MIRROR_TIMERS_NONE &&
           (wish->recalls_from < core->state.trim || wish->recalls_from > core->next_position);
}

static enum status scan_begin(struct shard_core *core, struct ask_work *work, struct scan *scan)
{
    struct reader in = { work->request };

    scan->log_end = core->next_position;
    scan->span = (struct mirror_timer_span){ .begin = scan->log_end, .shard = work->shard_number };
    writer_copy(core_ask_answer(work, sizeof(scan->span)), &scan->span, sizeof(scan->span));
    for (; reader_left(&in) > 0; scan->wish_count++) {
        struct mirror_timer_wish wish;

        TRY(reader_copy(&in, &wish, sizeof(wish)));
        if (wish.topic.value == 0 || wish.topic.value >= TOPIC_HALF_BIT ||
            (scan->wish_count > 0 &&
                wish.topic.value <= scan->wishes[scan->wish_count - 1].topic.value))
            return STATUS_INVALID;
        if (is_lost(core, &wish)) {
            tell(work, (struct mirror_timer){ .topic = wish.topic, .kind = MIRROR_TIMER_LOST },
                BYTES_NONE);
            wish.from = UINT64_MAX;
        } else {
            wish.from = u64_max(wish.from, lowest_of(&core->state, wish.topic));
            wish.from = u64_min(u64_max(wish.from, core->state.trim), wish.recalls_from);
        }
        scan->span.begin = u64_min(scan->span.begin, wish.from);
        scan->wishes[scan->wish_count] = wish;
    }
    scan->span.end = scan->span.begin;
    return STATUS_OK;
}

static bool is_wanted(const struct scan *scan, struct topic_id topic)
{
    for (uint32_t low = 0, high = scan->wish_count; low < high;) {
        uint32_t middle = low + (high - low) / 2;

        if (scan->wishes[middle].topic.value == topic.value)
            return scan->wishes[middle].from <= scan->span.end;
        if (scan->wishes[middle].topic.value < topic.value)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

static enum status scan_record(const struct shard_state *state, struct ask_work *work,
    const struct scan *scan, const struct record_frame *frame)
{
    struct record record;
    struct bytes body;

    TRY(record_decode(frame, &record));
    if (record.type == RECORD_RECALL) {
        if (is_wanted(scan, record.timer_end.topic))
            tell(work,
                (struct mirror_timer){ .topic = record.timer_end.topic,
                    .origin = origin_of(scan, record.timer_end.number),
                    .due_ms = record.timer_end.due_ms,
                    .kind = MIRROR_TIMER_RECALLED },
                BYTES_NONE);
        return STATUS_OK;
    }
    const struct record_message *message = &record.message;
    const struct topic_id topic = topic_of_timers(message->topic);
    const struct shard_queue *page = shard_state_queue(state, message->topic, message->queue);
    if (!is_wanted(scan, topic) || page == NULL || page->timers == NULL ||
        !timer_page_is_waiting(page->timers, message->offset))
        return STATUS_OK;
    const struct shard_queue *queue = shard_state_queue(state, topic, record.timer.queue);
    TRY(record_message_body(frame, &body));
    tell(work,
        (struct mirror_timer){ .topic = topic,
            .origin = origin_of(scan, message->offset),
            .due_ms = message->delivery_time_ms,
            .queue_end = queue == NULL ? 0 : queue->next_offset,
            .queue = record.timer.queue,
            .kind = MIRROR_TIMER_WAITS },
        body);
    return STATUS_OK;
}

static enum status scan_block(const struct shard_state *state, struct ask_work *work,
    const struct scan *scan, const struct raw_block *block)
{
    struct record_frame frame;

    for (struct reader in = { bytes_make(block->raw, block->raw_bytes) }; reader_left(&in) > 0;) {
        TRY(record_next(&in, &frame));
        if (frame.type == RECORD_TIMER || frame.type == RECORD_CARRY || frame.type == RECORD_RECALL)
            TRY(scan_record(state, work, scan, &frame));
    }
    return STATUS_OK;
}

/* Returns OK if the answer is complete. */
static enum status scan_on(struct shard_core *core, struct ask_work *work, struct scan *scan)
{
    for (; scan->span.end < scan->log_end; scan->span.end++) {
        const struct raw_block *block = shard_core_block(core, scan->span.end);
        bool has_moved = scan->span.end > scan->span.begin;
        size_t used_bytes = core_ask_answer(work, 0)->used_bytes;

        if (scan->span.end < core->state.trim)
            break; /* retention has overtaken the scan, and the next one will say so */
        if (block == NULL) {
            if (has_moved && (scan->load_count >= LOADS_MAX ||
                                 shard_core_unreadable(core, scan->span.end) != STATUS_AGAIN))
                break;
            scan->load_count++;
            return core_ask_load(core, work, scan->span.end);
        }
        if (used_bytes > sizeof(scan->span) && has_moved &&
            used_bytes + block->raw_bytes > MIRROR_TIMERS_BYTES)
            break;
        if (!core_ask_spend(work, 1 + block->record_count / RECORDS_PER_COST))
            return STATUS_AGAIN;
        TRY(scan_block(&core->state, work, scan, block));
    }
    return STATUS_OK;
}

enum status core_ask_mirror_timers(struct shard_core *core, struct ask_work *work)
{
    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    if (work->request.size_bytes > MIRROR_TIMERS_TOPICS_MAX * sizeof(struct mirror_timer_wish))
        return STATUS_INVALID;
    struct scan *scan =
        (struct scan *)core_ask_state(work, sizeof(*scan) + work->request.size_bytes);
    if (core_ask_answer(work, 0)->used_bytes == 0)
        TRY(scan_begin(core, work, scan));
    TRY(scan_on(core, work, scan));
    scan->span.has_more = scan->span.end < scan->log_end;
    memcpy(core_ask_answer(work, 0)->base, &scan->span, sizeof(scan->span));
    return STATUS_OK;
}
