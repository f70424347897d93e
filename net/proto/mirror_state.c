/* Encodes, decodes and searches the states of mirrors. See mirror_state.h. */
#include "net/proto/mirror_state.h"

#include "base/assert.h"
#include "base/compress.h"

#define RAW_BYTES_MAX    (256u << 10)
#define TEXT_BYTES_MAX   768u /* a longer text is cut */
#define ENTRY_BYTES_MIN  6u
#define ENTRIES_KEPT_MIN 2u /* topics are left out before fewer entries are kept */

/* ---- encoding -------------------------------------------------------------------------------- */

static void text_encode(struct writer *out, struct bytes text)
{
    writer_blob(out, bytes_make(text.base, u64_min(text.size_bytes, TEXT_BYTES_MAX)));
}

static void body_encode(struct writer *out, const struct mirror_state *state)
{
    uint64_t id = 0;

    text_encode(out, state->source);
    text_encode(out, state->selection);
    writer_varint(out, state->topic_count);
    for (uint32_t i = 0; i < state->topic_count; i++) {
        ASSERT(state->topics[i].id.value > id);
        writer_varint(out, 2 * (state->topics[i].id.value - id) + state->topics[i].is_complete);
        id = state->topics[i].id.value;
    }
    writer_varint(out, state->entry_count);
    for (uint32_t i = 0; i < state->entry_count; i++) {
        const struct mirror_state_entry *entry = &state->entries[i];

        ASSERT(i == 0 || state->entries[i - 1].kind <= entry->kind);
        writer_u8(out, (uint8_t)entry->kind);
        writer_varint(out, entry->since_ms);
        writer_varint(out, entry->left_count);
        text_encode(out, entry->subject);
        text_encode(out, entry->why);
        text_encode(out, entry->hint);
    }
}

static void shrink(struct mirror_state *state)
{
    if (state->entry_count > ENTRIES_KEPT_MIN || state->topic_count == 0) {
        ASSERT(state->entry_count > 0); /* the source and the selection alone always fit */
        state->entry_count = state->entry_count * 3 / 4;
    } else {
        state->topic_count = state->topic_count * 3 / 4;
    }
}

struct bytes mirror_state_encode(struct mem *mem, const struct mirror_state *state, uint8_t *out)
{
    struct compress *compress = compress_create(mem);
    uint8_t *body = (uint8_t *)mem_realloc(mem, NULL, RAW_BYTES_MAX);
    struct mirror_state kept = *state;
    size_t frame_bytes;

    for (;; shrink(&kept)) {
        struct writer raw = writer_make(body, RAW_BYTES_MAX);

        body_encode(&raw, &kept);
        kept.head.body_bytes = (uint32_t)raw.used_bytes;
        frame_bytes = MIRROR_STATE_BYTES_MAX - sizeof(kept.head);
        if (!raw.failed && compress_encode(compress, writer_slice(&raw), out + sizeof(kept.head),
                               &frame_bytes) == STATUS_OK)
            break;
    }
    for (uint32_t i = 0; i < state->entry_count; i++) {
        kept.head.gap_count += state->entries[i].kind == MIRROR_STATE_GAP;
        kept.head.omitted_count +=
            i >= kept.entry_count && mirror_state_is_missing(state->entries[i].kind);
    }
    memcpy(out, &kept.head, sizeof(kept.head));
    mem_free(mem, body);
    compress_destroy(compress);
    return bytes_make(out, sizeof(kept.head) + frame_bytes);
}

void mirror_states_encode(struct writer *out, const struct mirror_states *states)
{
    ASSERT(states->count <= MIRROR_STATES_MAX);
    writer_u64_le(out, states->now_ms);
    writer_u64_le(out, states->instance.value);
    for (uint32_t i = 0; i < states->count; i++) {
        writer_u8(out, states->all[i].is_active);
        writer_blob(out, states->all[i].encoded);
    }
}

/* ---- decoding -------------------------------------------------------------------------------- */

/* Precondition: the reader's bytes are the decoder's own copy. */
static MUST_USE enum status text_decode(struct reader *in, struct bytes *out)
{
    TRY(reader_blob(in, TEXT_BYTES_MAX, out));
    for (size_t i = 0; i < out->size_bytes; i++) {
        if (out->base[i] < ' ' || out->base[i] > '~')
            ((uint8_t *)out->base)[i] = '?';
    }
    return STATUS_OK;
}

static MUST_USE enum status topics_decode(
    struct reader *in, struct arena *arena, struct mirror_state *state)
{
    uint64_t count, value, id = 0;

    TRY(reader_varint(in, &count));
    if (count > reader_left(in))
        return STATUS_INVALID;
    state->topic_count = (uint32_t)count;
    state->topics =
        (struct mirror_state_topic *)arena_alloc(arena, (count + 1) * sizeof(*state->topics));
    if (state->topics == NULL)
        return STATUS_NO_MEMORY;
    for (uint32_t i = 0; i < count; i++) {
        TRY(reader_varint(in, &value));
        if (value < 2 || value / 2 > INT64_MAX - id)
            return STATUS_INVALID;
        id += value / 2;
        state->topics[i] = (struct mirror_state_topic){ { id }, value % 2 != 0 };
    }
    return STATUS_OK;
}

static MUST_USE enum status entries_decode(
    struct reader *in, struct arena *arena, struct mirror_state *state)
{
    uint64_t count;
    uint8_t kind;

    TRY(reader_varint(in, &count));
    if (count > reader_left(in) / ENTRY_BYTES_MIN)
        return STATUS_INVALID;
    state->entry_count = (uint32_t)count;
    state->entries =
        (struct mirror_state_entry *)arena_alloc(arena, (count + 1) * sizeof(*state->entries));
    if (state->entries == NULL)
        return STATUS_NO_MEMORY;
    for (struct mirror_state_entry *entry = state->entries; entry < state->entries + count;
        entry++) {
        TRY(reader_u8(in, &kind));
        if (kind >= MIRROR_STATE_KINDS || (entry > state->entries && kind < entry[-1].kind))
            return STATUS_INVALID;
        entry->kind = (enum mirror_state_kind)kind;
        TRY(reader_varint(in, &entry->since_ms));
        TRY(reader_varint(in, &entry->left_count));
        TRY(text_decode(in, &entry->subject));
        TRY(text_decode(in, &entry->why));
        TRY(text_decode(in, &entry->hint));
    }
    return STATUS_OK;
}

enum status mirror_state_decode(struct bytes in, struct arena *arena, struct mirror_state *out)
{
    struct mirror_state state = { .encoded = arena_copy(arena, in) };
    struct reader frame = { in };

    TRY(reader_copy(&frame, &state.head, sizeof(state.head)));
    if (state.head.body_bytes > RAW_BYTES_MAX || in.size_bytes > MIRROR_STATE_BYTES_MAX)
        return STATUS_INVALID;
    void *raw = arena_alloc(arena, state.head.body_bytes + 1);
    if (raw == NULL || state.encoded.base == NULL)
        return STATUS_NO_MEMORY;
    struct compress *compress = compress_create(arena->mem);
    enum status status = compress_decode(compress, frame.rest, raw, state.head.body_bytes);
    struct reader body = { bytes_make(raw, state.head.body_bytes) };

    compress_destroy(compress);
    TRY(status);
    TRY(text_decode(&body, &state.source));
    TRY(text_decode(&body, &state.selection));
    TRY(topics_decode(&body, arena, &state));
    TRY(entries_decode(&body, arena, &state));
    *out = state;
    return STATUS_OK;
}

enum status mirror_states_decode(struct bytes in, struct arena *arena, struct mirror_states *out)
{
    struct mirror_states states = { .all = (struct mirror_state *)arena_alloc(
                                        arena, MIRROR_STATES_MAX * sizeof(*states.all)) };
    struct reader reader = { in };
    struct bytes encoded;
    uint8_t is_active;

    if (states.all == NULL)
        return STATUS_NO_MEMORY;
    TRY(reader_u64_le(&reader, &states.now_ms));
    TRY(reader_u64_le(&reader, &states.instance.value));
    while (reader_left(&reader) > 0) {
        if (states.count == MIRROR_STATES_MAX)
            return STATUS_INVALID;
        TRY(reader_u8(&reader, &is_active));
        TRY(reader_blob(&reader, MIRROR_STATE_BYTES_MAX, &encoded));
        TRY(mirror_state_decode(encoded, arena, &states.all[states.count]));
        states.all[states.count++].is_active = is_active != 0;
    }
    *out = states;
    return STATUS_OK;
}

/* ---- questions ------------------------------------------------------------------------------- */

/* Returns what follows the prefix, or an empty slice if the subject does not begin with it. */
static struct bytes name_after(struct bytes subject, struct bytes prefix)
{
    struct reader in = { subject };
    struct bytes start;

    return reader_bytes(&in, prefix.size_bytes, &start) == STATUS_OK && bytes_equal(start, prefix)
               ? in.rest
               : BYTES_NONE;
}

struct bytes mirror_state_topic_name(const struct mirror_state_entry *entry)
{
    return name_after(entry->subject, BYTES_LITERAL("topic "));
}

bool mirror_state_has_amount(struct bytes subject)
{
    return name_after(subject, BYTES_LITERAL("user ")).size_bytes == 0 &&
           name_after(subject, BYTES_LITERAL("instance ")).size_bytes == 0;
}

const struct mirror_state_topic *mirror_state_topic(
    const struct mirror_state *state, struct topic_id id)
{
    uint32_t low = 0, high = state->topic_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (state->topics[middle].id.value < id.value)
            low = middle + 1;
        else
            high = middle;
    }
    return low < state->topic_count && state->topics[low].id.value == id.value ? &state->topics[low]
                                                                               : NULL;
}

const struct mirror_state *mirror_states_find(
    const struct mirror_states *states, struct topic_id id)
{
    const struct mirror_state *newest = NULL;

    for (uint32_t i = 0; i < states->count; i++) {
        const struct mirror_state *state = &states->all[i];

        if ((newest == NULL || state->head.written_ms > newest->head.written_ms) &&
            mirror_state_topic(state, id) != NULL)
            newest = state;
    }
    return newest;
}

/* A state from the future shows that an operator has set the cluster time back. */
uint64_t mirror_state_lag_ms(const struct mirror_state *state, uint64_t now_ms)
{
    const struct mirror_state_head *head = &state->head;

    return head->complete_ms == 0 || u64_max(head->complete_ms, head->written_ms) > now_ms
               ? MIRROR_STATE_UNKNOWN
               : now_ms - head->complete_ms;
}

uint64_t mirror_state_behind_ms(const struct mirror_state *state, uint64_t now_ms)
{
    uint64_t since_ms = state->head.written_ms;

    if (state->head.complete_ms != 0)
        since_ms = u64_min(since_ms, state->head.complete_ms);
    for (uint32_t i = 0; i < state->entry_count; i++) {
        const struct mirror_state_entry *entry = &state->entries[i];

        if (entry->kind == MIRROR_STATE_UNFINISHED || entry->kind == MIRROR_STATE_OUTAGE)
            since_ms = u64_min(since_ms, entry->since_ms);
    }
    return now_ms - u64_min(since_ms, now_ms);
}
