/* Goal: a child gets its input and nothing else of the node, stays within its limits, and leaves no
 * process or descriptor behind. Method: real children, run by sh. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/env_uv/env_uv_child.h"
#include "base/tests/env_fixture.h"
#include "base/text.h"

#define LARGE_BYTES (6u << 20)

static struct fixture fixture;
static struct child child;
static char output[4096];
static bool is_done;
static int first_free;

static int lowest_free_descriptor(void)
{
    int descriptor = dup(STDERR_FILENO);

    cr_assert_eq(close(descriptor), 0);
    return descriptor;
}

static void on_done(struct child *done)
{
    (void)text_copy(output, sizeof(output), done->output);
    is_done = true;
    fixture_wake(&fixture);
}

static void setup(void)
{
    fixture_open_uv(&fixture);
    fixture_pause(&fixture);
    first_free = lowest_free_descriptor();
    child = (struct child){
        .output_bytes_max = 2 * LARGE_BYTES, .timeout_ms = FIXTURE_WAIT_MS, .done = on_done
    };
}

static void teardown(void)
{
    cr_expect(waitpid(-1, NULL, WNOHANG) < 0 && errno == ECHILD, "a child is left");
    cr_expect_eq(lowest_free_descriptor(), first_free);
    fixture_close_uv(&fixture);
}

TestSuite(env_uv_child, .init = setup, .fini = teardown);

static void start(const char *script)
{
    const char *const argv[] = { "sh", "-c", script, NULL };

    is_done = false;
    child.argv = argv;
    cr_assert_eq(env_uv_child_runner().start(fixture.env, &child), STATUS_OK);
    child.argv = NULL;
    cr_assert_not(is_done);
}

static enum status run(const char *script)
{
    start(script);
    fixture_run(&fixture, &is_done);
    return child.status;
}

Test(env_uv_child, large_input_comes_back_with_the_exit_code)
{
    static uint8_t large[LARGE_BYTES];

    memset(large, 'x', sizeof(large));
    child.input[0] = BYTES_LITERAL("head\n");
    child.input[1] = bytes_make(large, sizeof(large));
    cr_assert_eq(run("cat; exit 7"), STATUS_OK);
    cr_expect_eq(child.code, 7);
    cr_expect_eq(child.output.size_bytes, LARGE_BYTES + 5);
    cr_expect_eq(strncmp(output, "head\nxxx", 8), 0);
    cr_expect_gt(child.cpu_ms, 0);
    cr_expect_eq(run("exit 0"), STATUS_OK, "it need not read its input");
}

Test(env_uv_child, it_inherits_no_descriptor_and_no_variable)
{
    cr_assert_eq(dup2(STDERR_FILENO, 200), 200); /* without O_CLOEXEC */
    cr_assert_eq(setenv("TIDEMQ_SECRET", "x", 1), 0);
    cr_assert_eq(run("cat /proc/$$/environ; ls /proc/$$/fd; readlink /proc/$$/fd/2"), STATUS_OK);
    cr_expect_str_eq(output, "0\n1\n2\n/dev/null\n");
    cr_assert_eq(close(200), 0);
}

Test(env_uv_child, limits_and_signals_end_it)
{
    child.output_bytes_max = 1000;
    cr_expect_eq(run("head -c 1000 /dev/zero"), STATUS_OK);
    cr_expect_eq(run("head -c 1001 /dev/zero"), STATUS_TOO_LARGE);
    cr_expect_eq(run("exec yes"), STATUS_TOO_LARGE);
    cr_expect_eq(run("kill -PIPE $$"), STATUS_IO, "the node ignores SIGPIPE, the child does not");
    cr_expect_eq(child.code, SIGPIPE);
    start("exec sleep 1000");
    env_uv_child_runner().kill(&child);
    cr_assert_not(is_done);
    fixture_run(&fixture, &is_done);
    cr_expect_eq(child.status, STATUS_CANCELLED);
    child.timeout_ms = 50;
    cr_expect_eq(run("exec sleep 1000"), STATUS_TIMEOUT);
    cr_expect_eq(run("exec sleep 1000 >&-"), STATUS_TIMEOUT, "also after its output has ended");
}

Test(env_uv_child, a_missing_program_is_not_found)
{
    const char *const argv[] = { "tidemq-no-such-program", NULL };

    child.argv = argv;
    cr_expect_eq(env_uv_child_runner().start(fixture.env, &child), STATUS_NOT_FOUND);
}

/* Criterion runs each test in a process of its own. */
Test(env_uv_child_self, it_yields_to_the_node_and_is_sealed)
{
    int before = getpriority(PRIO_PROCESS, 0), signal_number = 0;
    int score = open("/proc/self/oom_score_adj", O_RDONLY);

    env_uv_child_begin();
    cr_expect_eq(getpriority(PRIO_PROCESS, 0), before + 10 > 19 ? 19 : before + 10);
    cr_expect_gt(read(score, output, sizeof(output) - 1), 0);
    cr_expect_str_eq(output, "1000\n");
    cr_expect(prctl(PR_GET_PDEATHSIG, &signal_number) == 0 && signal_number == SIGKILL);
    cr_expect_eq(prctl(PR_GET_DUMPABLE), 0);
    (void)prctl(PR_SET_DUMPABLE, 1); /* LeakSanitizer needs it at the exit */
    (void)close(score);
}
