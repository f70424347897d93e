/* The payload of a tag list, whose checksum is right. A reader moves only forward in it, and stays
 * within the queue. */
#include "base/assert.h"
#include "compute/shard/core/state/runs/tag_list.h"
#include "compute/shard/core/state/shard_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    const struct shard_queue queue = { .topic = { 7 }, .next_offset = 1000 };
    const struct tag_wanted wanted = { 2, { 0x0101, 0x0202 } };
    struct tag_block at = { .position = 10, .offset = 5 };
    struct tag_section section;

    if (tag_list_find((struct reader){ bytes_make(data, size_bytes) }, &queue, at, &wanted,
            &section) != STATUS_OK)
        return 0;
    ASSERT(section.end_offset <= queue.next_offset);
    while (tag_list_next(&section, at.position, &wanted) == STATUS_OK) {
        ASSERT(section.block.position >= at.position);
        ASSERT(section.block.offset < section.end_offset);
        at = section.block;
    }
    return 0;
}
