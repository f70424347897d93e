/* See core_tags.h. */
#include "compute/shard/core/runs/core_tags.h"

#include "compute/shard/core/runs/hint.h"
#include "compute/shard/core/runs/tag_list.h"

/* A list may take this part of its run's raw bytes, and a little for each block's header. That is
 * about 1 % of the stored bytes. */
#define LIST_SHARE       256u
#define LIST_BLOCK_BYTES 4u

/* ---- writing --------------------------------------------------------------------------------- */

void core_tags_end_run(struct shard_core *core)
{
    const struct shard_state *state = &core->state;

    if (state->tags.queue_count == 0 || core->is_owner_due || core->is_full)
        return;
    uint64_t size_bytes = (state->raw_bytes - state->index.last_raw_bytes) / LIST_SHARE +
                          (core->next_position - state->tags.first_position) * LIST_BLOCK_BYTES;
    struct writer out =
        hint_begin(core->mem, u64_min(size_bytes, RECORD_PAGES_BYTES_MAX - HINT_HEAD_BYTES));

    if (tag_list_encode(state, &out)) {
        out = hint_end(out);
        shard_core_close(core);
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_TAGS, .pages = writer_slice(&out) });
    }
    mem_free(core->mem, out.base);
}

void core_tags_begin_run(struct shard_core *core)
{
    if (shard_core_format(core) >= FORMAT_READS)
        tag_list_restart(&core->state, shard_core_position(core));
}
