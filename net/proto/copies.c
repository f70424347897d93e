/* See copies.h. */
#include "net/proto/copies.h"

#define FLAG_SETTLED    1u
#define FLAG_REBALANCES 2u

void copies_encode_begin(struct writer *out, const struct copies *copies)
{
    writer_u8(out, (uint8_t)((copies->is_settled ? FLAG_SETTLED : 0) |
                             (copies->rebalances ? FLAG_REBALANCES : 0)));
    writer_u64_le(out, copies->blocked_count);
    writer_u32_le(out, copies->node_count);
}

void copies_node_encode(struct writer *out, const struct copies_node *node)
{
    writer_copy(out, node->uuid.bytes, sizeof(node->uuid.bytes));
    writer_u64_le(out, node->used_bytes);
    writer_u64_le(out, node->free_bytes);
}

enum status copies_decode(struct bytes in, struct copies *out)
{
    struct reader reader = { in };
    struct copies copies = { 0 };
    uint8_t flags;

    TRY(reader_u8(&reader, &flags));
    TRY(reader_u64_le(&reader, &copies.blocked_count));
    TRY(reader_u32_le(&reader, &copies.node_count));
    if (copies.node_count > reader_left(&reader) / COPIES_NODE_BYTES)
        return STATUS_INVALID;
    copies.is_settled = (flags & FLAG_SETTLED) != 0;
    copies.rebalances = (flags & FLAG_REBALANCES) != 0;
    TRY(reader_bytes(&reader, (size_t)copies.node_count * COPIES_NODE_BYTES, &copies.nodes));
    if (copies.node_count <= reader_left(&reader) / sizeof(uint64_t))
        copies.files = reader.rest;
    *out = copies;
    return STATUS_OK;
}

bool copies_node_find(const struct copies *copies, struct uuid uuid, struct copies_node *out)
{
    struct reader in = { copies->nodes }, files = { copies->files };
    struct copies_node node;

    while (reader_copy(&in, node.uuid.bytes, sizeof(node.uuid.bytes)) == STATUS_OK &&
           reader_u64_le(&in, &node.used_bytes) == STATUS_OK &&
           reader_u64_le(&in, &node.free_bytes) == STATUS_OK) {
        if (reader_u64_le(&files, &node.file_bytes) != STATUS_OK)
            node.file_bytes = 0;
        if (uuid_equal(node.uuid, uuid)) {
            *out = node;
            return true;
        }
    }
    return false;
}
