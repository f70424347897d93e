/* See cold_layout.h. */
#include "storage/cold/core/cold_layout.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"

#define MARKER_WORD "tidemq "

/* ---- the index ------------------------------------------------------------------------------- */

static bool follows(const struct cold_chunk *before, const struct cold_chunk *chunk)
{
    if (chunk->first <= before->first)
        return false;
    if (chunk->object == before->object)
        return chunk->position == before->position + before->size_bytes;
    return chunk->object == before->object + 1 && chunk->position == 0;
}

bool cold_layout_is_index(const struct upload *upload, struct bytes bytes)
{
    struct reader in = { bytes };
    struct cold_chunk before = { 0 }, chunk;
    uint64_t size_bytes = 0;

    if (bytes.size_bytes != upload->index_bytes ||
        crc32c(0, bytes.base, bytes.size_bytes) != upload->index_crc)
        return false;
    for (; reader_copy(&in, &chunk, sizeof(chunk)) == STATUS_OK; before = chunk) {
        bool is_first = chunk.first == upload->first && chunk.object == 0 && chunk.position == 0;

        if (!(size_bytes == 0 ? is_first : follows(&before, &chunk)) || chunk.size_bytes == 0 ||
            chunk.first >= upload->length ||
            (uint64_t)chunk.position + chunk.size_bytes > COLD_OBJECT_BYTES_MAX)
            return false;
        size_bytes += chunk.size_bytes;
    }
    return reader_left(&in) == 0 && size_bytes > 0 && size_bytes == upload->size_bytes;
}

uint32_t cold_layout_find(struct cold_index index, uint64_t block)
{
    uint32_t low = 0, high = index.count;

    ASSERT(index.count > 0);
    ASSERT(index.chunks[0].first <= block);
    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;

        if (index.chunks[middle].first <= block)
            low = middle;
        else
            high = middle;
    }
    return low;
}

bool cold_layout_has_chunk(const struct cold_chunk *chunk, struct bytes bytes, uint64_t position)
{
    return position + chunk->size_bytes <= bytes.size_bytes &&
           crc32c(0, bytes.base + position, chunk->size_bytes) == chunk->crc;
}

/* ---- keys ------------------------------------------------------------------------------------ */

void cold_layout_cluster_key(struct uuid cluster, char out[COLD_KEY_BYTES])
{
    char hex[TEXT_UUID_BYTES];

    text_hex(cluster.bytes, sizeof(cluster.bytes), false, hex);
    (void)text_format(out, COLD_KEY_BYTES, "%s/", hex);
}

void cold_layout_key(struct uuid cluster, struct cold_key key, char out[COLD_KEY_BYTES])
{
    char object[32] = "";

    if (key.kind == COLD_INDEX)
        (void)text_format(object, sizeof(object), "index");
    else if (key.kind == COLD_TAIL)
        (void)text_format(object, sizeof(object), "tail-%016llx", (unsigned long long)key.number);
    else if (key.kind != COLD_FOLDER)
        (void)text_format(object, sizeof(object), "%s-%012llx",
            key.kind == COLD_DATA ? "data" : "condemned", (unsigned long long)key.number);
    cold_layout_cluster_key(cluster, out);
    size_t used = strlen(out);
    (void)text_format(out + used, COLD_KEY_BYTES - used,
        "%016llx/%08x-%016llx-%016llx-%08x-%016llx/%s", (unsigned long long)key.name.shard,
        key.name.seq, (unsigned long long)key.name.epoch, (unsigned long long)key.name.end,
        key.name.version, (unsigned long long)key.name.id, object);
}

/* Reads up to the next separator. The caller detects invalid digits by formatting the key again. */
static uint64_t take_number(const char **at)
{
    uint64_t number = 0;

    for (; **at != 0 && **at != '/' && **at != '-'; (*at)++)
        number = number << 4 | ((uint64_t)(**at >= 'a' ? **at - 'a' + 10 : **at - '0') & 15);
    *at += **at != 0;
    return number;
}

bool cold_layout_parse_key(struct uuid cluster, const char *text, struct cold_key *out)
{
    char again[COLD_KEY_BYTES];
    const char *at = text;
    struct cold_key key;

    (void)take_number(&at);
    key.name.shard = take_number(&at);
    key.name.seq = (uint32_t)take_number(&at);
    key.name.epoch = take_number(&at);
    key.name.end = take_number(&at);
    key.name.version = (uint32_t)take_number(&at);
    key.name.id = take_number(&at);
    key.kind = *at == 'c'   ? COLD_CONDEMNED
               : *at == 'd' ? COLD_DATA
               : *at == 't' ? COLD_TAIL
                            : COLD_INDEX;
    (void)take_number(&at);
    key.number = take_number(&at);
    cold_layout_key(cluster, key, again);
    if (strcmp(text, again) != 0)
        return false;
    *out = key;
    return true;
}

void cold_layout_point_key(struct uuid cluster, uint64_t index, char out[COLD_KEY_BYTES])
{
    cold_layout_cluster_key(cluster, out);
    size_t used = strlen(out);
    if (index == 0)
        (void)text_format(out + used, COLD_KEY_BYTES - used, "points/");
    else
        (void)text_format(
            out + used, COLD_KEY_BYTES - used, "points/%016llx", (unsigned long long)index);
}

uint64_t cold_layout_parse_point_key(struct uuid cluster, const char *text)
{
    char again[COLD_KEY_BYTES];
    const char *at = text;

    (void)take_number(&at);
    (void)take_number(&at);
    uint64_t index = take_number(&at);
    cold_layout_point_key(cluster, index, again);
    return strcmp(text, again) == 0 ? index : 0;
}

/* ---- the owner marker ------------------------------------------------------------------------ */

struct bytes cold_layout_marker(
    struct uuid cluster, uint64_t generation, char out[COLD_MARKER_BYTES])
{
    char hex[TEXT_UUID_BYTES];

    text_hex(cluster.bytes, sizeof(cluster.bytes), false, hex);
    (void)text_format(
        out, COLD_MARKER_BYTES, MARKER_WORD "%s %016llx\n", hex, (unsigned long long)generation);
    return bytes_from_text(out);
}

bool cold_layout_parse_marker(struct bytes marker, struct uuid *out)
{
    const size_t word_bytes = strlen(MARKER_WORD), hex_bytes = TEXT_UUID_BYTES - 1;

    return marker.size_bytes >= word_bytes + hex_bytes &&
           text_parse_hex(bytes_make(marker.base + word_bytes, hex_bytes), out->bytes,
               sizeof(out->bytes)) == STATUS_OK;
}

void cold_layout_judge_marker(struct uuid cluster, uint64_t generation, const struct bytes *marker,
    struct bucket_outcome *out)
{
    char own[COLD_MARKER_BYTES], hex[TEXT_UUID_BYTES];
    struct uuid owner;

    if (marker == NULL) {
        *out = (struct bucket_outcome){ BUCKET_FAULT_NO_MARKER,
            "the prefix has no object `owner`. Find out what deleted it, such as a lifecycle rule,"
            " and then run `tidectl bucket set` again" };
    } else if (bytes_equal(*marker, cold_layout_marker(cluster, generation, own))) {
        *out = (struct bucket_outcome){ .fault = BUCKET_FAULT_NONE };
    } else if (!cold_layout_parse_marker(*marker, &owner)) {
        *out = (struct bucket_outcome){ BUCKET_FAULT_OTHER_CLUSTER,
            "the object `owner` under the prefix is damaged, or was not written by TideMQ. Delete"
            " it if the prefix is this cluster's, or choose another prefix" };
    } else if (uuid_equal(owner, cluster)) {
        *out = (struct bucket_outcome){ BUCKET_FAULT_OTHER_GENERATION,
            "the owner marker has another generation. A `bucket set` was interrupted or forgotten,"
            " or a copy of this cluster has claimed the prefix. Stop any such copy, and then run"
            " `tidectl bucket set` again" };
    } else {
        out->fault = BUCKET_FAULT_OTHER_CLUSTER;
        text_hex(owner.bytes, sizeof(owner.bytes), false, hex);
        (void)text_format(out->reason, sizeof(out->reason),
            "the prefix belongs to another cluster, %s. Choose another prefix", hex);
    }
}
