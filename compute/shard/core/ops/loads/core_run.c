/* Core. See core_run.h. */
#include "compute/shard/core/ops/loads/core_run.h"

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/state/runs/hint.h"

enum status core_run_summary(
    const struct run *entry, const struct raw_block *block, struct summary *out)
{
    struct bytes content = hint_find(bytes_make(block->raw, block->raw_bytes), RECORD_SUMMARY);

    TRY(summary_decode(content, block->position, out));
    return out->runs[0].first == entry->first && out->runs[out->run_count - 1].end == entry->end
               ? STATUS_OK
               : STATUS_INVALID;
}

/* The INDEX is the block's first record, or the second behind an OWNER. */
enum status core_run_index(const struct raw_block *block, struct record *out)
{
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;

    for (int i = 0; i < 2 && record_next(&in, &frame) == STATUS_OK; i++) {
        if (frame.type == RECORD_INDEX && record_decode(&frame, out) == STATUS_OK &&
            out->index.previous <= block->position)
            return STATUS_OK;
    }
    return STATUS_INVALID;
}

static enum status find_in_summary(
    struct shard_core *core, const struct run *entry, uint64_t position, struct run *out)
{
    const struct raw_block *block = shard_core_block(core, entry->summary);
    struct summary summary;

    if (block == NULL && shard_core_unreadable(core, entry->summary) == STATUS_AGAIN) {
        *out = *entry;
        return STATUS_AGAIN;
    }
    if (block == NULL || core_run_summary(entry, block, &summary) != STATUS_OK)
        return STATUS_NOT_FOUND;
    *out = summary.runs[run_index_after(summary.runs, summary.run_count, position)];
    core->state.runs.found = *out;
    return STATUS_OK;
}

enum status core_run_find(struct shard_core *core, uint64_t position, struct run *out)
{
    const struct run *entry = &core->state.runs.found;

    if (position < entry->first || position >= entry->end)
        entry = run_directory_find(&core->state.runs, position);
    if (entry == NULL)
        return STATUS_NOT_FOUND;
    if (entry->summary != 0)
        return find_in_summary(core, entry, position, out);
    *out = *entry;
    return STATUS_OK;
}

void core_run_restate(struct shard_core *core)
{
    const struct run_directory *directory = &core->state.runs;
    bool is_checkpoint = core->checkpoint.is_open && core->checkpoint.part_count == 0;

    if (directory->is_on ? !is_checkpoint : shard_core_format(core) < FORMAT_READS)
        return;
    struct writer content = run_directory_encode(directory, core->mem);

    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_RUNS, .pages = writer_slice(&content) });
    mem_free(core->mem, content.base);
}
