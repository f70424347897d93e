/* Asks Linux for huge pages behind libc's heap. What a request touches is spread over thousands of
 * small pages, and in a virtual machine each that the processor has forgotten costs two walks of
 * page tables.
 *
 * Only whole huge pages that the heap has already grown over are named. So an idle node stays
 * small, and the kernel's own thread gathers them later. The loop waits for a free huge page only
 * where it first writes to a large buffer that was allocated in an earlier turn.
 *
 * It asks only when the heap is larger than ever. A heap that shrinks into what was named and grows
 * again is one mapping more, and a process may have only so many. So what grows back after a burst
 * lies on small pages.
 *
 * A heap that is kept small gets no huge pages, because the kernel would fill its holes again. */
#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"

#define GROWTH_SHARE     32 /* it asks again when the heap has grown by such a part */
#define REUSED_BYTES_MAX (16 << 20)
#define TRIM_NS          UINT64_C(5000000000)

static uintptr_t heap_end(void)
{
    return (uintptr_t)sbrk(0); /* no system call */
}

void env_uv_heap_init(struct env_uv *uv)
{
    /* By default, each worker thread gets its own heap, without huge pages. The blocks that workers
     * load could then not reuse the memory of evicted blocks that the loop has allocated. */
    (void)mallopt(M_ARENA_MAX, 1);
    uv->heap_begin = (uintptr_t)u64_align_up(heap_end(), ENV_UV_HUGE_PAGE_BYTES);
    uv->heap_mark = uv->heap_begin;
}

void env_uv_heap_keep_small(struct env *env)
{
    /* Otherwise libc gives each large read buffer back at once, and the kernel clears new pages
     * for the next read. The regular trim gives them back when the reads have ended. */
    (void)mallopt(M_MMAP_THRESHOLD, REUSED_BYTES_MAX);
    (void)mallopt(M_TRIM_THRESHOLD, 4 * REUSED_BYTES_MAX);
    env_uv_of(env)->heap_trim_ns = env_turn_ns(env) + TRIM_NS;
}

/* By itself, libc gives back only the heap's end. One lasting allocation behind a burst keeps the
 * whole burst resident, so the process would grow with age. */
static void heap_trim(struct env_uv *uv)
{
    uint64_t now_ns = env_turn_ns(&uv->env);

    if (now_ns < uv->heap_trim_ns)
        return;
    uv->heap_trim_ns = now_ns + TRIM_NS;
    (void)malloc_trim(0);
}

void env_uv_heap_advise(struct env_uv *uv)
{
    if (uv->heap_trim_ns != 0) {
        heap_trim(uv);
        return;
    }
    uintptr_t end = heap_end() & ~(uintptr_t)(ENV_UV_HUGE_PAGE_BYTES - 1);

    if (end <= uv->heap_mark)
        return;
    size_t size_bytes = end - uv->heap_begin;
    (void)madvise((void *)uv->heap_begin, size_bytes, MADV_HUGEPAGE); /* a kernel may have none */
    uv->heap_mark = end + size_bytes / GROWTH_SHARE;
}
