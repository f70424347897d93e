/* See handled_letters.h. */
#include "tools/admin/messages/handled_letters.h"

#include "base/assert.h"
#include "tools/admin/messages/admin_message.h"

int handled_letters_read(struct handled_letters *letters, bool with_words)
{
    const struct handled_question question = { letters->group, with_words };
    const struct ask_request request = { .shard = ASK_EVERY_SHARD,
        .verb = ASK_HANDLED_LIST,
        .bytes = bytes_make(&question, sizeof(question)) };
    struct admin_asked asked;

    ASSERT(letters->asked.count == 0);
    if (!handled_letters_are_kept(letters->meta))
        return ADMIN_DONE;
    ADMIN_TRY(admin_message_ask(letters->meta, request, STATUS_OK, letters->what, &asked));
    letters->asked = asked;
    for (uint32_t i = 0; i < asked.count; i++) {
        const struct ask_answer *answer = &asked.answers[i];

        if (answer->shard >= SHARDS_PER_INSTANCE_MAX ||
            handled_answer_decode(answer->bytes, &letters->queues[answer->shard],
                &letters->words[answer->shard]) != STATUS_OK)
            return admin_fail(letters->meta->admin, ADMIN_FAILED, letters->what, NULL,
                "cannot read the responses of the shards");
    }
    return ADMIN_DONE;
}

void handled_letters_deinit(struct handled_letters *letters)
{
    admin_ask_free(letters->meta, &letters->asked);
}

bool handled_letters_has(const struct handled_letters *letters, uint32_t shard, uint64_t offset)
{
    ASSERT(shard < SHARDS_PER_INSTANCE_MAX);
    uint64_t bits = handled_words_find(letters->words[shard], offset / HANDLED_WORD_BITS);
    return (bits >> offset % HANDLED_WORD_BITS & 1) != 0;
}

uint64_t handled_letters_unhandled_count(const struct handled_letters *letters)
{
    uint64_t count = 0;

    for (uint32_t shard = 0; shard < SHARDS_PER_INSTANCE_MAX; shard++) {
        const struct handled_queue *queue = &letters->queues[shard];

        count += queue->max_offset - queue->min_offset - queue->handled_count;
    }
    return count;
}

int handled_letters_flush(struct handled_letters *letters)
{
    uint8_t bytes[sizeof(letters->group) + sizeof(letters->order)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct admin *admin = letters->meta->admin;
    uint32_t count = letters->order_count;
    struct admin_asked asked;

    letters->order_count = 0;
    if (count == 0 || admin->is_dry_run)
        return ADMIN_DONE;
    writer_u64_le(&out, letters->group.value);
    writer_copy(&out, letters->order, count * sizeof(letters->order[0]));
    ASSERT(!out.failed);
    const struct ask_request request = { .shard = letters->order_shard,
        .verb = ASK_HANDLED_MARK,
        .note = letters->note,
        .bytes = writer_slice(&out) };
    ADMIN_TRY(admin_message_ask(letters->meta, request, STATUS_TOO_LARGE, letters->what, &asked));
    bool is_full = asked.answers[0].status == STATUS_TOO_LARGE;
    admin_ask_free(letters->meta, &asked);
    letters->note.is_sequel = true;
    if (is_full)
        return admin_fail(admin, ADMIN_REFUSED, letters->what,
            "run the command again after the oldest dead letters have expired",
            "shard %u has too many handled dead letters of this group, so some were not marked",
            letters->order_shard);
    return ADMIN_DONE;
}

int handled_letters_mark(struct handled_letters *letters, uint32_t shard, struct handled_word word)
{
    if (word.bits == 0)
        return ADMIN_DONE;
    if (letters->order_count > 0 && shard == letters->order_shard) {
        struct handled_word *last = &letters->order[letters->order_count - 1];

        ASSERT(word.number >= last->number);
        if (word.number == last->number) {
            last->bits |= word.bits;
            return ADMIN_DONE;
        }
    }
    if (shard != letters->order_shard || letters->order_count == HANDLED_WORDS_MAX)
        ADMIN_TRY(handled_letters_flush(letters));
    letters->order_shard = shard;
    letters->order[letters->order_count++] = word;
    return ADMIN_DONE;
}
