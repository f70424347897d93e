/* What must hold after each cut without rot:
 *   acknowledged blocks are there, byte for byte; nothing that was never sent is; lengths are
 * prefixes and the chain holds; fences are not below the highest acknowledged one nor above what
 * was asked; a cut mark stays until the segment is sealed; nothing is CORRUPT. With rot: a block
 * that is not there is reported (CORRUPT, its index below suspect_length); only the last commit may
 * go as a torn tail, and then the mark says so. */
#include <stdio.h>

#include "base/assert.h"
#include "storage/tests/cut_private.h"

static bool is_excused(const struct cut_run *run, const struct model_segment *segment,
    const struct segment *found, uint64_t index)
{
    if (!run->has_rot)
        return false;
    if (found == NULL) /* an open one is known, unverified or as cut: meta names it at the boot */
        return segment->sealed_length != SEGMENT_OPEN &&
               (run->rot_in_tail || run->store->table.is_unverified);
    if (found->health == STORAGE_LIMBO)
        return run->store->table.is_unverified;
    if (found->health == STORAGE_CORRUPT && index < found->suspect_length)
        return true;
    /* A sealed one of several replicas is plainly short: the seal says so to everybody. */
    if (run->rot_in_tail && found->sealed_length != SEGMENT_OPEN && found->replica_count > 1)
        return true;
    return run->rot_in_tail && found->is_cut && !run->is_unreadable; /* that is never cut */
}

static void read_segment(struct cut_run *run, struct model_segment *segment, struct segment *found)
{
    uint64_t index = found->first;
    uint64_t length = segment_effective_length(found);

    while (index < length && !cut_has_failed(run)) {
        struct cut_op *op = cut_op_new(run, OP_READ);

        op->read.request =
            (struct storage_read_request){ segment->id, index, (uint32_t)cut_draw(run, 1, 40000) };
        op->read.may_share = op->read.request.bytes_max % 4 != 0;
        op->read.done = cut_op_on_read;
        op->read.context = op;
        run->is_done = false;
        run->result->reads++;
        segment_store_read(run->store, &op->read);
        if (!cut_wait_done(run))
            return;
        uint32_t count = op->read.result.count;
        enum status status = op->read.status;
        cut_op_free(op);
        if ((status == STATUS_CORRUPT && run->has_rot) ||
            (status == STATUS_IO && run->is_unreadable)) {
            run->result->rots_reported++;
            return;
        }
        if (status != STATUS_OK) {
            cut_fail(run, "read of %llu: %s", (unsigned long long)index, status_name(status));
            return;
        }
        index += count;
    }
}

static void compare_segment(struct cut_run *run, struct model_segment *segment)
{
    struct segment *found = segment_table_find(&run->store->table, segment->id);

    if (segment->is_deleted)
        return;
    if (found == NULL) {
        bool is_gone = segment->trim == segment->acked; /* nothing of it is owed */
        if (segment->is_created && !is_gone && !is_excused(run, segment, NULL, 0))
            cut_fail(run, "segment %u of shard %llu is gone", segment->id.seq,
                (unsigned long long)segment->id.shard.value);
        return;
    }
    segment_invariants(found);
    uint64_t valid = segment_valid_length(found);
    if (valid > segment->made)
        cut_fail(run, "segment has %llu blocks of %llu", (unsigned long long)valid,
            (unsigned long long)segment->made);
    if (valid < segment->acked && !is_excused(run, segment, found, valid))
        cut_fail(run,
            "shard %llu segment %u: %llu of %llu acknowledged blocks, health %d cut %d "
            "suspect %llu",
            (unsigned long long)segment->id.shard.value, segment->id.seq, (unsigned long long)valid,
            (unsigned long long)segment->acked, (int)found->health, found->is_cut,
            (unsigned long long)found->suspect_length);
    if (found->first > segment->trim)
        cut_fail(run, "trimmed to %llu, allowed %llu", (unsigned long long)found->first,
            (unsigned long long)segment->trim);
    if (found->health != STORAGE_CLEAN && !run->has_rot)
        cut_fail(run, "health %d without rot", (int)found->health);
    if (segment->was_cut && segment->sealed_length == SEGMENT_OPEN && !found->is_cut)
        cut_fail(run, "the cut of segment %u is forgotten", segment->id.seq);
    if (found->is_cut && segment->sealed_length == SEGMENT_OPEN)
        segment->was_cut = true;
    if (found->lac < segment->lac_acked && !run->has_rot)
        cut_fail(run, "lac %llu of %llu", (unsigned long long)found->lac,
            (unsigned long long)segment->lac_acked);
    if (valid > segment->acked)
        run->result->kept_unacked++;
    read_segment(run, segment, found);
}

void cut_check(struct cut_run *run)
{
    for (unsigned s = 0; s < MODEL_SHARDS && !cut_has_failed(run); s++) {
        struct model_shard *shard = &run->model.shards[s];
        struct fence *fence = segment_table_fence(&run->store->table, shard->id);
        uint64_t epoch = fence == NULL ? 0 : fence->epoch;

        if (epoch < shard->fence_acked || epoch > shard->epoch)
            cut_fail(run, "fence of shard %llu is %llu, acknowledged %llu, asked %llu",
                (unsigned long long)shard->id.value, (unsigned long long)epoch,
                (unsigned long long)shard->fence_acked, (unsigned long long)shard->epoch);
        for (uint32_t i = 0; i < shard->segment_count && !cut_has_failed(run); i++)
            compare_segment(run, &shard->segments[i]);
    }
}

/* ---- rot ------------------------------------------------------------------------------------- */

struct found_commit {
    uint32_t number;
    uint64_t position, size_bytes, seq;
};

/* All commits on the disk, by the bytes alone; *last is the index of the newest. */
static uint32_t list_commits(
    struct cut_run *run, struct found_commit *out, uint32_t limit, uint32_t *last)
{
    uint32_t count = 0;

    *last = 0;
    for (uint32_t number = 1; number < 32; number++) {
        char path[64];
        uint8_t *bytes;
        size_t size_bytes;
        struct journal_head head;

        snprintf(path, sizeof(path), "journal/%08x.vol", number);
        if (env_sim_disk_read(run->node, path, &run->model.mem, &bytes, &size_bytes) != STATUS_OK)
            continue;
        if (journal_format_head_decode(bytes_make(bytes, JOURNAL_PAGE_BYTES), &head) == STATUS_OK) {
            uint32_t seed = journal_format_seed(head.volume, head.generation);
            for (uint64_t at = JOURNAL_PAGE_BYTES; at < size_bytes; at += JOURNAL_PAGE_BYTES) {
                struct journal_commit commit;
                struct bytes entries;

                if (count == limit ||
                    journal_format_commit_decode(bytes_make(bytes + at, size_bytes - at), seed,
                        head.generation, at, &commit, &entries) != STATUS_OK)
                    continue;
                out[count] = (struct found_commit){ number, at,
                    journal_format_commit_bytes(commit.body_bytes), commit.seq };
                if (commit.seq > out[*last].seq)
                    *last = count;
                count++;
            }
        }
        mem_free(&run->model.mem, bytes);
    }
    return count;
}

void cut_rot(struct cut_run *run)
{
    static const uint32_t limit = 4096;
    struct found_commit *commits =
        (struct found_commit *)mem_alloc(&run->model.mem, limit * sizeof(struct found_commit));
    uint32_t last, count = list_commits(run, commits, limit, &last);
    char path[64];

    run->has_rot = count > 0;
    run->rot_in_tail = false;
    if (count > 0) {
        uint32_t victim = cut_chance(run, 100) ? last : (uint32_t)cut_draw(run, 0, count - 1);
        uint64_t from = commits[victim].position, size_bytes = commits[victim].size_bytes;

        if (cut_chance(run, 100)) { /* the head of its volume */
            from = 0;
            size_bytes = JOURNAL_PAGE_BYTES;
        } else {
            run->rot_in_tail = victim == last;
        }
        snprintf(path, sizeof(path), "journal/%08x.vol", commits[victim].number);
        enum status status;
        run->is_unreadable = cut_chance(run, 400);
        if (run->is_unreadable) {
            from += cut_draw(run, 0, size_bytes / JOURNAL_PAGE_BYTES - 1) * JOURNAL_PAGE_BYTES;
            status = env_sim_disk_unreadable(run->node, path, from, JOURNAL_PAGE_BYTES);
        } else {
            status =
                env_sim_disk_rot(run->node, path, from, size_bytes, (uint32_t)cut_draw(run, 1, 3));
        }
        if (status != STATUS_OK)
            cut_fail(run, "no rot in %s", path);
        run->may_refuse = !run->is_unreadable || from == 0;
        run->result->unreadable += run->is_unreadable;
        run->result->rots++;
        run->result->rots_in_tail += run->rot_in_tail;
        if (run->options->is_verbose)
            printf("%s in %s at %llu+%llu (last %d)\n",
                run->is_unreadable ? "unreadable page" : "rot", path, (unsigned long long)from,
                (unsigned long long)size_bytes, run->rot_in_tail);
    }
    mem_free(&run->model.mem, commits);
}
