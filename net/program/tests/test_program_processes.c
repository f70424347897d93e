/* Goal: the setting `processes` gives one process for every two cores, and a process's name leads
 * back to the first one's. cluster-tests/deploy/processes tests the processes themselves. */
#include <criterion/criterion.h>

#include "net/program/program_join.h"
#include "net/proto/process_name.h"

Test(program_processes, the_count)
{
    static const struct {
        const char *text;
        uint32_t core_count, count;
    } rows[] = { { "auto", 1, 1 }, { "auto", 3, 1 }, { "auto", 4, 2 }, { "auto", 16, 8 },
        { "auto", 512, 64 }, { "1", 16, 1 }, { "64", 2, 64 }, { "0", 2, 0 }, { "65", 2, 0 },
        { "-1", 2, 0 }, { "", 2, 0 }, { "2x", 2, 0 }, { "4294967298", 2, 0 } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect_eq(
            program_processes_parse(rows[i].text, rows[i].core_count), rows[i].count, "row %zu", i);
}

Test(program_processes, the_first_name)
{
    static const char *const rows[][2] = { { "compute-1-p12", "compute-1" }, { "a-p2", "a" },
        { "compute-1", "compute-1" }, { "a-p", "a-p" }, { "app2", "app2" }, { "12", "12" },
        { "", "" } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect(bytes_equal_text(process_name_first(bytes_from_text(rows[i][0])), rows[i][1]));
}
