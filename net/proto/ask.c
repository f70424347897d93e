/* See ask.h. */
#include "net/proto/ask.h"

#define ASK_HEAD_BYTES 64u /* all of a request or an answer but the bytes of its blobs */

static const struct verb {
    uint16_t number;
    enum ask_manner manner;
    const char *name;
} verbs[] = {
#define ASK(number, NAME, name, manner) { number, ASK_##manner, #name },
#include "net/proto/ask.def"
#undef ASK
    { 0, ASK_UNKNOWN, "unknown" },
};

static const struct verb *verb_of(uint16_t number)
{
    const struct verb *verb = verbs;

    while (verb->number != number && verb->number != 0)
        verb++;
    return verb;
}

enum ask_manner ask_manner(uint16_t verb)
{
    return verb_of(verb)->manner;
}

const char *ask_name(uint16_t verb)
{
    return verb_of(verb)->name;
}

size_t ask_request_bytes_max(uint16_t verb)
{
    return verb == ASK_MIRROR_APPEND || verb == ASK_MIRROR_TIMERS_COPY ? ASK_APPEND_BYTES_MAX
                                                                       : ASK_REQUEST_BYTES_MAX;
}

size_t ask_request_bytes(const struct ask_request *request)
{
    return ASK_HEAD_BYTES + request->note.subject.size_bytes + request->note.detail.size_bytes +
           request->bytes.size_bytes + request->actor.size_bytes;
}

void ask_request_encode(struct writer *out, const struct ask_request *request)
{
    writer_u64_le(out, request->instance.value);
    writer_u32_le(out, request->shard);
    writer_u16_le(out, request->verb);
    writer_u8(out, request->note.is_sequel);
    writer_blob(out, request->note.subject);
    writer_blob(out, request->note.detail);
    writer_blob(out, request->bytes);
    if (request->actor.size_bytes > 0)
        writer_blob(out, request->actor);
}

enum status ask_request_decode(struct bytes payload, struct ask_request *out)
{
    struct reader in = { payload };
    struct ask_request request = { .actor = BYTES_NONE };
    uint8_t is_sequel;

    TRY(reader_u64_le(&in, &request.instance.value));
    TRY(reader_u32_le(&in, &request.shard));
    TRY(reader_u16_le(&in, &request.verb));
    TRY(reader_u8(&in, &is_sequel));
    TRY(reader_blob(&in, NAME_BYTES_MAX, &request.note.subject));
    TRY(reader_blob(&in, ASK_DETAIL_BYTES_MAX, &request.note.detail));
    TRY(reader_blob(&in, ask_request_bytes_max(request.verb), &request.bytes));
    if (reader_left(&in) > 0 && (reader_blob(&in, NAME_BYTES_MAX, &request.actor) != STATUS_OK ||
                                    request.actor.size_bytes == 0))
        return STATUS_INVALID;
    if (is_sequel > 1 || reader_left(&in) > 0)
        return STATUS_INVALID;
    request.note.is_sequel = is_sequel == 1;
    *out = request;
    return STATUS_OK;
}

size_t ask_answer_bytes(const struct ask_answer *answer)
{
    return ASK_HEAD_BYTES + answer->bytes.size_bytes;
}

void ask_answer_encode(struct writer *out, const struct ask_answer *answer)
{
    writer_u32_le(out, answer->shard);
    writer_u16_le(out, (uint16_t)answer->status);
    writer_blob(out, answer->bytes);
}

enum status ask_answer_next(struct reader *in, struct ask_answer *out)
{
    struct ask_answer answer;
    uint16_t status;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u32_le(in, &answer.shard));
    TRY(reader_u16_le(in, &status));
    TRY(reader_blob(in, ASK_ANSWER_BYTES_MAX, &answer.bytes));
    if (answer.shard >= SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    answer.status = status_from_u32(status);
    *out = answer;
    return STATUS_OK;
}
