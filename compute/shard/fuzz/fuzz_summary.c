/* Fuzzes the parsers of RUNS records, SUMMARY records and summary pages. The input gets a valid
 * checksum, so that the parsers run. The resulting run directory must be unchanged after a round
 * trip through its encoding. */
#include "base/assert.h"
#include "compute/shard/core/state/runs/hint.h"
#include "compute/shard/core/state/runs/summary.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

#define POSITION (UINT64_C(1) << 40)

static void check_directory(const struct run_directory *directory, struct mem *mem)
{
    struct writer content = run_directory_encode(directory, mem);
    struct run_directory again = { 0 };

    run_directory_fold(&again, mem, writer_slice(&content));
    ASSERT(run_directory_hash(&again, 0) == run_directory_hash(directory, 0));
    for (uint32_t i = 0; i < directory->count; i++) {
        ASSERT(run_directory_find(directory, directory->runs[i].first) == &directory->runs[i]);
        ASSERT(run_directory_bound_below(directory, directory->runs[i].end) ==
               directory->runs[i].first);
    }
    run_directory_deinit(&again, mem);
    mem_free(mem, content.base);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static const struct summary paged = {
        .run_count = 2, .page_count = 3, .runs = { { .end = 1 }, { .first = 1, .end = 2 } }
    };
    struct run_directory directory = { 0 };
    bool may_have[SUMMARY_RUNS_MAX] = { false };
    struct mem mem;

    mem_init(&mem, 0);
    struct writer out = hint_begin(&mem, size_bytes);

    writer_copy(&out, data, size_bytes);
    out = hint_end(out);
    run_directory_fold(&directory, &mem, writer_slice(&out));
    summary_fold(&directory, &mem, writer_slice(&out), POSITION, 0);
    check_directory(&directory, &mem);
    for (uint32_t term = 0; term < UINT32_MAX - UINT32_MAX / 7; term += UINT32_MAX / 7)
        (void)!summary_page_match(&paged, writer_slice(&out), term, may_have);
    run_directory_deinit(&directory, &mem);
    mem_free(&mem, out.base);
    mem_deinit(&mem);
    return 0;
}
