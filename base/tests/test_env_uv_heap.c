/* Which part of libc's heap the production backend wants on huge pages, as the kernel tells it. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"
#include "base/tests/env_fixture.h"

#define PAGE_BYTES 4096

static struct fixture fixture;

struct mappings {
    unsigned count;
    size_t advised_bytes;
};

static void setup(void)
{
    fixture_open_uv(&fixture);
}

static void teardown(void)
{
    fixture_close_uv(&fixture);
}

TestSuite(env_uv_heap, .init = setup, .fini = teardown);

static struct mappings heap_mappings(void)
{
    struct mappings found = { 0 };
    FILE *file = fopen("/proc/self/smaps", "r");
    size_t size_bytes = 0;
    char line[512], *rest;

    cr_assert_not_null(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        size_t begin = strtoul(line, &rest, 16);

        if (strstr(line, "[heap]") != NULL) {
            size_bytes = strtoul(rest + 1, NULL, 16) - begin;
            found.count++;
        } else if (strncmp(line, "VmFlags:", 8) == 0) {
            found.advised_bytes += strstr(line, " hg") != NULL ? size_bytes : 0;
            size_bytes = 0;
        }
    }
    cr_assert_eq(fclose(file), 0);
    return found;
}

/* As libc does it, which a sanitizer's allocator would not. */
static void heap_grow(size_t size_bytes)
{
    uint8_t *base = (uint8_t *)sbrk((intptr_t)size_bytes);

    cr_assert_neq((intptr_t)base, -1);
    base[0] = base[size_bytes - 1] = 1;
}

Test(env_uv_heap, only_a_heap_that_has_grown_gets_huge_pages)
{
    bool kernel_has_them = access("/sys/kernel/mm/transparent_hugepage", F_OK) == 0;

    fixture_pause(&fixture);
    cr_assert_eq(heap_mappings().advised_bytes, 0);
    heap_grow(MIB(16));
    fixture_pause(&fixture);
    cr_assert_eq(heap_mappings().advised_bytes >= MIB(14), kernel_has_them);
    cr_assert_leq(heap_mappings().advised_bytes, MIB(16));
}

/* Large messages come and go at the heap's end, while what stays grows slowly. */
Test(env_uv_heap, a_heap_that_grows_and_shrinks_does_not_use_up_the_mappings)
{
    struct env_uv *uv = env_uv_of(fixture.env);

    for (unsigned i = 0; i < 1000; i++) {
        heap_grow(MIB(8));
        env_uv_heap_advise(uv);
        cr_assert_neq((intptr_t)sbrk(PAGE_BYTES - (intptr_t)MIB(8)), -1);
        env_uv_heap_advise(uv);
    }
    cr_assert_lt(heap_mappings().count, 16);
}

#ifndef TIDE_SLOW_CHECKS /* AddressSanitizer replaces libc's allocator. */
static bool is_resident(uintptr_t address)
{
    unsigned char state = 0;

    cr_assert_eq(mincore((void *)(address - address % (uintptr_t)getpagesize()), 1, &state), 0);
    return (state & 1) != 0;
}

Test(env_uv_heap, a_small_heap_gives_back_a_burst_that_lies_below_a_lasting_allocation)
{
    void *buffers[256];

    cr_assert_eq(prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0), 0);
    env_uv_heap_keep_small(fixture.env);
    for (size_t i = 0; i < ARRAY_COUNT(buffers); i++)
        buffers[i] = memset(mem_alloc_aligned(fixture.env->mem, KIB(64), PAGE_BYTES), 1, KIB(64));
    uintptr_t middle = (uintptr_t)buffers[ARRAY_COUNT(buffers) / 2] + KIB(32);
    for (size_t i = 0; i + 1 < ARRAY_COUNT(buffers); i++)
        mem_free(fixture.env->mem, buffers[i]);
    cr_assert(is_resident(middle));
    env_uv_of(fixture.env)->heap_trim_ns = 1;
    fixture_pause(&fixture);
    cr_assert_not(is_resident(middle));
    cr_assert_eq(heap_mappings().advised_bytes, 0);
    mem_free(fixture.env->mem, buffers[ARRAY_COUNT(buffers) - 1]);
}
#endif
