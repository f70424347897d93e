/* What a failed assertion does, and state tables. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/sm.h"

static const struct sm_state states[] = {
    { "IDLE", SM_TO(1) },
    { "BUSY", SM_TO(0) | SM_TO(2) },
    { "DONE", 0 },
};

Test(assert, a_true_condition_costs_nothing)
{
    int evaluated = 0;

    ASSERT(++evaluated == 1);
    ASSERT_IF(false, false);
    ASSERT_IF(true, true);
    cr_expect_eq(evaluated, 1);
}

/* Goal: the report names the expression and the place, and what was registered is printed before
 * the end. Method: stderr is a file; the registered function reads it and leaves with a code of its
 * own. */
static char report_path[] = "/tmp/test_assert.XXXXXX";

static void leave(void *context)
{
    static char report[16384];
    FILE *file = fopen(report_path, "r");
    size_t size_bytes = file == NULL ? 0 : fread(report, 1, sizeof(report) - 1, file);

    (void)remove(report_path);
    report[size_bytes] = '\0';
    bool is_good = context == report_path &&
                   strstr(report, "assertion failed: report_path[0] == 'x'\n") != NULL &&
                   strstr(report, "test_assert.c:") != NULL && strstr(report, "back trace") != NULL;
    _Exit(is_good ? 7 : 2);
}

Test(assert, a_failure_prints_the_registered_report, .exit_code = 7)
{
    cr_assert_geq(mkstemp(report_path), 0);
    cr_assert_neq(freopen(report_path, "w", stderr), NULL);
    assert_report_with(leave, report_path);
    ASSERT(report_path[0] == 'x');
}

Test(assert, a_failure_aborts, .signal = SIGABRT)
{
    ASSERT_IF(true, states[0].next == 0);
}

/* Goal: who registered for it is asked before anything is written. */
static void leave_early(void)
{
    _Exit(9);
}

Test(assert, a_failure_asks_before_it_writes, .exit_code = 9)
{
    assert_begin_with(leave_early);
    ASSERT(states[0].next == 0);
}

Test(sm, legal_moves_pass)
{
    struct sm sm;

    sm_init(&sm, states, ARRAY_COUNT(states), 0);
    sm_move(&sm, 1);
    sm_move(&sm, 0);
    sm_move(&sm, 1);
    sm_move(&sm, 2);
    cr_expect_str_eq(sm_name(&sm), "DONE");
}

Test(sm, an_illegal_move_aborts, .signal = SIGABRT)
{
    struct sm sm;

    sm_init(&sm, states, ARRAY_COUNT(states), 0);
    sm_move(&sm, 2);
}
