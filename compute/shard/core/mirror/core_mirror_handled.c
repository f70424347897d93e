/* Core. The verb ASK_MIRROR_HANDLED (net/proto/handled.h). The copy of a letter in its lane's run
 * has a known offset. Any other copy has only a name (net/proto/mirror_retries.h), so the shard
 * reads its unhandled letters to find it. */
#include <stdlib.h>

#include "base/assert.h"
#include "compute/shard/core/admin/core_handled.h"
#include "compute/shard/core/admin/resent_trace.h"
#include "compute/shard/core/mirror/core_mirror.h"

#define SKIPS_PER_COST 16u /* see core_ask_spend() */

struct copying {
    struct handled_copy head;
    struct handled_copied answer;
    bool is_begun;
    struct handled_word found; /* these marks are not written yet */

    uint64_t *names; /* sorted; in the work's arena */
    uint32_t name_count, left_count;
    struct resent_trace trace; /* at the next letter that may have one of the names */
};

static int name_compare(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;

    return (a > b) - (a < b);
}

static enum status found_write(
    struct shard_core *core, const struct shard_queue *letters, struct copying *copying)
{
    if (copying->head.is_question == 0 && !core_handled_mark(core, letters, copying->found))
        return STATUS_TOO_LARGE;
    copying->found.bits = 0;
    return STATUS_OK;
}

static enum status found_add(struct shard_core *core, const struct shard_queue *letters,
    struct copying *copying, uint64_t offset)
{
    if (offset < letters->min_offset || core_handled_has(letters, offset))
        return STATUS_OK;
    if (offset_set_word(offset) != copying->found.number)
        TRY(found_write(core, letters, copying));
    copying->found.number = offset_set_word(offset);
    copying->found.bits |= offset_set_bit(offset);
    copying->answer.count++;
    return STATUS_OK;
}

/* Marks the letters of the lane's run, and lists the names of the others. */
static enum status run_mark(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *letters, struct copying *copying, struct reader words)
{
    const struct lane *lane = core_mirror_lane(core, &copying->head.lane);
    size_t name_max = reader_left(&words) / sizeof(struct handled_word) * HANDLED_WORD_BITS;
    struct handled_word word;

    if (lane == NULL)
        return STATUS_OK;
    const struct record_cursor cursor = lane->cursor;
    copying->answer.next = cursor.next;
    copying->names = (uint64_t *)arena_alloc(&work->arena, (name_max + 1) * sizeof(uint64_t));
    if (copying->names == NULL)
        return STATUS_OVERLOAD;
    while (reader_copy(&words, &word, sizeof(word)) == STATUS_OK) {
        word.bits &= handled_bits_between(word.number, 0, cursor.next);
        for (; word.bits != 0; word.bits &= word.bits - 1) {
            uint64_t offset = offset_set_lowest(word.number, word.bits);

            if (offset >= cursor.run_first && offset < cursor.run_end)
                TRY(found_add(
                    core, letters, copying, cursor.run_target + offset - cursor.run_first));
            else
                copying->names[copying->name_count++] = mirror_letter_name(
                    (uint32_t)copying->head.source_group.value, cursor.key, offset);
        }
    }
    ASSERT(copying->name_count <= name_max);
    qsort(copying->names, copying->name_count, sizeof(uint64_t), name_compare);
    copying->left_count = copying->name_count;
    return STATUS_OK;
}

static enum status names_mark(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *letters, struct copying *copying)
{
    struct search_place *at = &copying->trace.at;

    *at = (struct search_place){ letters->topic, letters->queue,
        u64_max(at->offset, letters->min_offset) };
    for (; copying->left_count > 0 && at->offset < letters->next_offset; at->offset++) {
        struct message_cursor cursor = { 0 };
        struct record letter = { .type = RECORD_BARRIER };

        if (!core_ask_spend(work, at->offset % SKIPS_PER_COST == 0))
            return STATUS_AGAIN;
        if (core_handled_has(letters, at->offset))
            continue;
        enum status status = resent_trace_read(core, work, &copying->trace, &cursor, &letter);
        if (status == STATUS_NOT_FOUND)
            continue;
        TRY(status);
        if (letter.type != RECORD_MOVE ||
            bsearch(&letter.move.offset, copying->names, copying->name_count, sizeof(uint64_t),
                name_compare) == NULL)
            continue;
        TRY(found_add(core, letters, copying, at->offset));
        copying->left_count--;
    }
    return STATUS_OK;
}

enum status core_ask_mirror_handled(struct shard_core *core, struct ask_work *work)
{
    struct copying *copying = (struct copying *)core_ask_state(work, sizeof(*copying));
    const struct mirror_lane *lane = &copying->head.lane;
    struct reader in = { work->request };

    if (shard_core_format(core) < HANDLED_FORMAT)
        return STATUS_VERSION;
    TRY(reader_copy(&in, &copying->head, sizeof(copying->head)));
    TRY(handled_words_check(in.rest, HANDLED_WORDS_MAX));
    if (!topic_is_dead(lane->topic) || lane->shard != work->shard_number)
        return STATUS_INVALID;
    const struct shard_queue *letters = shard_state_queue(&core->state, lane->topic, lane->queue);
    if (letters != NULL) {
        if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
            return STATUS_OVERLOAD;
        if (!copying->is_begun)
            TRY(run_mark(core, work, letters, copying, in));
        copying->is_begun = true;
        TRY(names_mark(core, work, letters, copying));
        TRY(found_write(core, letters, copying));
    }
    writer_copy(
        core_ask_answer(work, sizeof(copying->answer)), &copying->answer, sizeof(copying->answer));
    return STATUS_OK;
}
