/* Checks how the test binaries are linked. The reason is at tide_test_start in tide.cmake. */
#include <criterion/criterion.h>
#include <stdint.h>
#include <unistd.h>

#define CRITERION_ARENA_MIN 0x200000000000u

Test(runner, criterion_cannot_map_its_arena_over_the_program)
{
    static char data;

    cr_assert_lt((uintptr_t)&data, CRITERION_ARENA_MIN);
    cr_assert_lt((uintptr_t)sbrk(0), CRITERION_ARENA_MIN);
}
