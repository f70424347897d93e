/* cluster_sim: whole clusters under simulated faults.
 *
 *   cluster_sim --seed N [--NAME=VALUE...]       one seed, twice; a failing one is shrunk
 *   cluster_sim --seeds FIRST COUNT [...]        many; stops at the first failure
 *
 *   --once           no second run        --no-shrink    a failing seed is not shrunk
 *   --omit A,B,C-D   without these faults --history FILE the judged history, as JSON lines
 *   --verbose        what happens, when   --jobs N       runs side by side (with --seeds)
 *   --keep-going     after a failure too  --hashes       prints each run's trace and history
 *   --bill-events N  fails unless checked bills saw N each of failovers, hand-overs and new leaders
 *   --bug NAME       with a planted bug, in a build with TIDE_BUGS (cluster-tests/sim/hunt)
 *
 * Each run is a process of its own: an assertion ends that run alone. Exit status: 0 passed, 1
 * usage, 3 no liveness, 4 a wrong answer, 5 not deterministic, 134 an assertion. The last line of a
 * failure repeats the run. */
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_run.h"

#define JOBS_MAX    16
#define SECONDS     30
#define SPEEDS      2000
#define PROGRESS    100 /* seeds between two words about how far it is */
#define CPU_SECONDS 900 /* a run that hangs; a busy machine is no reason */

struct program {
    struct sim_run_options run;
    char arguments[16][64]; /* options given by hand, for the line that repeats the run */
    unsigned argument_count;
    uint64_t first, count, seconds, jobs, bill_events;
    bool is_once, no_shrink, keeps_going, prints_hashes;
    const char *bug;
    uint64_t passed, failed, virtual_ms;
    uint32_t speeds[SPEEDS]; /* how many runs had this speed; the last one: or more */
    struct sim_result sum;
    int exit;
};

NO_RETURN static void usage(const char *what)
{
    (void)fprintf(stderr,
        "cluster_sim: %s\n\n"
        "usage: cluster_sim --seed N | --seeds FIRST COUNT  [--seconds=N] [--once] [--no-shrink]\n"
        "       [--omit A,B,C-D] [--history FILE] [--verbose] [--jobs N] [--keep-going]\n"
        "       [--bill-events N] [--bug NAME] [--hashes]\n\n",
        what);
    sim_options_help(stderr);
    exit(SIM_USAGE);
}

static uint64_t cpu_ms(const struct rusage *used)
{
    return (uint64_t)(used->ru_utime.tv_sec + used->ru_stime.tv_sec) * 1000u +
           (uint64_t)(used->ru_utime.tv_usec + used->ru_stime.tv_usec) / 1000u;
}

/* CPU time of the runs so far: what one core needs, whatever else the machine does. */
static uint64_t spent_ms(void)
{
    struct rusage used;

    (void)getrusage(RUSAGE_CHILDREN, &used);
    return cpu_ms(&used);
}

/* ---- one run in a child ------------------------------------------------------------------------
 */

struct child {
    pid_t pid;
    int pipe;
    uint64_t seed;
    uint64_t spent_ms; /* out: CPU */
};

static void child_start(struct child *child, const struct sim_run_options *run)
{
    int ends[2];

    if (pipe(ends) != 0)
        usage("no pipe");
    (void)fflush(NULL);
    child->seed = run->options.seed;
    child->pid = fork();
    if (child->pid == 0) {
        const struct rlimit limit = { CPU_SECONDS, CPU_SECONDS };
        struct sim_result result;

        (void)close(ends[0]);
        (void)setrlimit(RLIMIT_CPU, &limit);
        sim_run(run, &result);
        bool is_told = write(ends[1], &result, sizeof(result)) == (ssize_t)sizeof(result);
        _exit(is_told ? 0 : SIM_USAGE);
    }
    (void)close(ends[1]);
    child->pipe = ends[0];
}

/* Which one is over first: a long run must not keep a core idle. */
static uint64_t child_next(const struct child *children, uint64_t count)
{
    struct pollfd ends[JOBS_MAX];
    uint64_t next = 0;

    for (uint64_t i = 0; i < count; i++)
        ends[i] = (struct pollfd){ .fd = children[i].pipe, .events = POLLIN };
    if (poll(ends, count, -1) < 1)
        return 0;
    while (ends[next].revents == 0)
        next++;
    return next;
}

static void child_wait(struct child *child, struct sim_result *out)
{
    struct rusage used = { 0 };
    int status = 0;
    bool is_whole = read(child->pipe, out, sizeof(*out)) == (ssize_t)sizeof(*out);

    (void)close(child->pipe);
    (void)wait4(child->pid, &status, 0, &used);
    child->spent_ms = cpu_ms(&used);
    if (is_whole && WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return;
    memset(out, 0, sizeof(*out));
    out->exit = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
    (void)text_format(out->why, sizeof(out->why), "the run ended by %s %d",
        WIFSIGNALED(status) ? "signal" : "exit status",
        WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

static void run_once(const struct sim_run_options *run, struct sim_result *out)
{
    struct child child;

    child_start(&child, run);
    child_wait(&child, out);
}

/* ---- shrinking ---------------------------------------------------------------------------------
 */

static uint32_t left_of(const struct sim_run_options *run, uint32_t count)
{
    uint32_t left = 0;

    for (uint32_t i = 0; i < count; i++)
        left += !run->is_omitted[i];
    return left;
}

/* Leaves out ever smaller parts of the list as long as the run fails alike. */
static void shrink(struct sim_run_options *run, const struct sim_result *failure, uint32_t count)
{
    for (uint32_t part = count; part > 0; part /= 2) {
        for (uint32_t first = 0; first < count; first += part) {
            struct sim_run_options tried = *run;
            struct sim_result result;

            for (uint32_t i = first; i < first + part && i < count; i++)
                tried.is_omitted[i] = true;
            if (left_of(&tried, count) == left_of(run, count))
                continue;
            tried.is_verbose = false;
            run_once(&tried, &result);
            if (result.exit == failure->exit) {
                memcpy(run->is_omitted, tried.is_omitted, sizeof(run->is_omitted));
                (void)fprintf(
                    stderr, "shrinking: %u faults left: %s\n", left_of(run, count), result.why);
            }
        }
    }
}

static void print_omit(const struct sim_run_options *run, uint32_t count)
{
    const char *comma = " --omit ";

    for (uint32_t i = 0; i < count; i++) {
        uint32_t last = i;

        if (!run->is_omitted[i])
            continue;
        while (last + 1 < count && run->is_omitted[last + 1])
            last++;
        printf(last == i ? "%s%u" : "%s%u-%u", comma, i, last);
        comma = ",";
        i = last;
    }
}

static void print_command(
    const struct program *program, const struct sim_run_options *run, uint32_t count)
{
    printf("repeat: build/bin/cluster_sim --seed %llu --seconds=%llu",
        (unsigned long long)run->options.seed, (unsigned long long)run->options.seconds);
    for (unsigned i = 0; i < program->argument_count; i++)
        printf(" %s", program->arguments[i]);
    if (program->bug != NULL)
        printf(" --bug %s", program->bug);
    print_omit(run, count);
    printf("\n");
}

/* ---- seeds -------------------------------------------------------------------------------------
 */

static void make_run(const struct program *program, uint64_t seed, struct sim_run_options *out)
{
    *out = program->run;
    sim_options_draw(&out->options, seed, program->seconds);
    out->options.bug = program->bug;
    for (unsigned i = 0; i < program->argument_count; i++) {
        if (sim_options_set(&out->options, program->arguments[i]) != STATUS_OK)
            usage(program->arguments[i]);
    }
}

static void print_result(const struct sim_result *result)
{
    printf("calls %llu sends %llu (uncertain %llu) received %llu (again %llu) acks %llu, %u "
           "restarts, "
           "faults:",
        (unsigned long long)result->calls, (unsigned long long)result->sends_ok,
        (unsigned long long)result->uncertain, (unsigned long long)result->got,
        (unsigned long long)result->again, (unsigned long long)result->acks_ok, result->restarts);
    for (unsigned i = 0; i < SIM_FAULT_COUNT; i++) {
        if (result->begun[i] > 0)
            printf(" %s %u", sim_fault_name((enum sim_fault)i), result->begun[i]);
    }
    printf(
        "\n%u runs went on without metadata. At most: %llu ms from heal to settled, %llu ms of a "
        "shard unserved with nothing in the way, %llu ms of cluster time wrong\n",
        result->without_meta, (unsigned long long)result->settled_ms,
        (unsigned long long)result->unserved_ms, (unsigned long long)result->time_apart_ms);
    printf(
        "%llu hours of the bill equal their logs, after %llu failovers, %llu hand-overs and %llu "
        "changes of leader\n",
        (unsigned long long)result->bill.hours, (unsigned long long)result->bill.failovers,
        (unsigned long long)result->bill.handovers,
        (unsigned long long)result->bill.leader_changes);
    if (result->grey_ms > 0)
        printf("At most %llu ms of a shard unserved under a grey failure\n",
            (unsigned long long)result->grey_ms);
    sim_quota_print(&result->quota, stdout);
    sim_grow_model_print(&result->grow, stdout);
    sim_cold_ledger_print(&result->cold, stdout);
    sim_years_print(&result->years, stdout);
    sim_regions_print(&result->regions, stdout);
    sim_survivor_print(&result->survivor, stdout);
}

static void sum_up(struct program *program, const struct sim_result *result)
{
    program->virtual_ms += result->virtual_ms;
    sim_quota_add(&program->sum.quota, &result->quota);
    sim_grow_model_add(&program->sum.grow, &result->grow);
    sim_cold_ledger_add(&program->sum.cold, &result->cold);
    sim_years_add(&program->sum.years, &result->years);
    sim_regions_add(&program->sum.regions, &result->regions);
    sim_survivor_add(&program->sum.survivor, &result->survivor);
    program->sum.bill.hours += result->bill.hours;
    program->sum.bill.failovers += result->bill.failovers;
    program->sum.bill.handovers += result->bill.handovers;
    program->sum.bill.leader_changes += result->bill.leader_changes;
    program->sum.calls += result->calls;
    program->sum.sends_ok += result->sends_ok;
    program->sum.uncertain += result->uncertain;
    program->sum.got += result->got;
    program->sum.again += result->again;
    program->sum.acks_ok += result->acks_ok;
    program->sum.restarts += result->restarts;
    program->sum.without_meta += result->without_meta;
    program->sum.settled_ms = u64_max(program->sum.settled_ms, result->settled_ms);
    program->sum.time_apart_ms = u64_max(program->sum.time_apart_ms, result->time_apart_ms);
    program->sum.unserved_ms = u64_max(program->sum.unserved_ms, result->unserved_ms);
    program->sum.grey_ms = u64_max(program->sum.grey_ms, result->grey_ms);
    for (unsigned i = 0; i < SIM_FAULT_COUNT; i++)
        program->sum.begun[i] += result->begun[i];
}

/* The first run of a seed is over: perhaps a second one, then the verdict. */
static void finish_seed(struct program *program, uint64_t seed, struct sim_result *result)
{
    struct sim_run_options run;
    uint32_t count = result->op_count;

    make_run(program, seed, &run);
    if (result->exit == SIM_PASSED && !program->is_once) {
        struct sim_result second;

        run_once(&run, &second);
        program->virtual_ms += second.virtual_ms;
        if (second.trace != result->trace || second.history_hash != result->history_hash) {
            result->exit = SIM_NOT_DETERMINISTIC;
            (void)text_format(result->why, sizeof(result->why),
                "two runs differ: trace %016llx and %016llx, history %016llx and %016llx",
                (unsigned long long)result->trace, (unsigned long long)second.trace,
                (unsigned long long)result->history_hash, (unsigned long long)second.history_hash);
        }
    }
    if (program->prints_hashes)
        printf("seed %llu: trace %016llx history %016llx\n", (unsigned long long)seed,
            (unsigned long long)result->trace, (unsigned long long)result->history_hash);
    sum_up(program, result);
    if (result->exit == SIM_PASSED) {
        program->passed++;
        return;
    }
    program->failed++;
    program->exit = result->exit;
    printf("seed %llu: exit %d: %s\n", (unsigned long long)seed, result->exit, result->why);
    sim_options_print(&run.options, stdout);
    print_result(result);
    if (count == 0 && result->exit >= 128) /* it did not live to tell */
        count = 256;
    if (!program->no_shrink && result->exit != SIM_NOT_DETERMINISTIC && count > 0)
        shrink(&run, result, count);
    print_command(program, &run, count);
    (void)fflush(stdout);
}

static void run_seeds(struct program *program)
{
    struct child children[JOBS_MAX];
    uint64_t started = 0, running = 0;

    while ((started < program->count && (program->failed == 0 || program->keeps_going)) ||
           running > 0) {
        if (running < program->jobs && started < program->count &&
            (program->failed == 0 || program->keeps_going)) {
            struct sim_run_options run;

            make_run(program, program->first + started++, &run);
            child_start(&children[running++], &run);
            continue;
        }
        uint64_t next = child_next(children, running);
        struct child first = children[next];
        struct sim_result result;
        children[next] = children[--running];
        child_wait(&first, &result);
        program->speeds[u64_min(result.virtual_ms / u64_max(first.spent_ms, 1), SPEEDS - 1)]++;
        finish_seed(program, first.seed, &result);
        if ((program->passed + program->failed) % PROGRESS == 0)
            (void)fprintf(stderr, "%llu of %llu seeds, %llu failed\n",
                (unsigned long long)(program->passed + program->failed),
                (unsigned long long)program->count, (unsigned long long)program->failed);
    }
}

/* ---- arguments ---------------------------------------------------------------------------------
 */

static void parse_omit(struct program *program, const char *text)
{
    while (*text != 0) {
        char *end;
        unsigned long first = strtoul(text, &end, 10), last = first;

        if (end == text)
            usage("--omit takes numbers");
        if (*end == '-')
            last = strtoul(end + 1, &end, 10);
        for (unsigned long i = first; i <= last && i < SIM_OMIT_MAX; i++)
            program->run.is_omitted[i] = true;
        text = *end == ',' ? end + 1 : end;
    }
}

static uint64_t number(const char *text)
{
    uint64_t out;

    if (text == NULL || text_parse_u64(bytes_from_text(text), &out) != STATUS_OK)
        usage("a number is missing");
    return out;
}

static void parse(struct program *program, int argc, char **argv)
{
    struct sim_options probe;

    sim_options_draw(&probe, 1, SECONDS);
    for (int i = 1; i < argc; i++) {
        const char *word = argv[i], *next = i + 1 < argc ? argv[i + 1] : NULL;

        if (strcmp(word, "--seed") == 0) {
            program->first = number(next);
            program->count = 1;
            i++;
        } else if (strcmp(word, "--seeds") == 0) {
            program->first = number(next);
            program->count = number(i + 2 < argc ? argv[i + 2] : NULL);
            i += 2;
        } else if (strcmp(word, "--jobs") == 0) {
            program->jobs = u64_min(u64_max(number(next), 1), JOBS_MAX);
            i++;
        } else if (strcmp(word, "--bill-events") == 0) {
            program->bill_events = number(next);
            i++;
        } else if (strcmp(word, "--omit") == 0 && next != NULL) {
            parse_omit(program, next);
            i++;
        } else if (strcmp(word, "--history") == 0 && next != NULL) {
            program->run.history_path = next;
            i++;
        } else if (BUG_COMPILED && strcmp(word, "--bug") == 0 && next != NULL) {
            program->bug = next;
            i++;
        } else if (strcmp(word, "--once") == 0) {
            program->is_once = true;
        } else if (strcmp(word, "--no-shrink") == 0) {
            program->no_shrink = true;
        } else if (strcmp(word, "--keep-going") == 0) {
            program->keeps_going = true;
        } else if (strcmp(word, "--hashes") == 0) {
            program->prints_hashes = true;
        } else if (strcmp(word, "--verbose") == 0) {
            program->run.is_verbose = true;
        } else if (sim_options_set(&probe, word) == STATUS_OK) {
            program->seconds = probe.seconds;
            if (strncmp(word, "--seconds=", 10) != 0 && program->argument_count < 16)
                (void)text_copy(program->arguments[program->argument_count++],
                    sizeof(program->arguments[0]), bytes_from_text(word));
        } else {
            usage(word);
        }
    }
    if (program->count == 0)
        usage("which seed?");
}

/* Of the first run of each seed. */
static uint64_t median_speed(const struct program *program)
{
    uint64_t count = 0, half = (program->passed + program->failed + 1) / 2;
    uint32_t speed = 0;

    while (speed < SPEEDS - 1 && (count += program->speeds[speed]) < half)
        speed++;
    return speed;
}

static void judge_bill_events(struct program *program)
{
    const struct sim_bill_figures *bill = &program->sum.bill;

    if (program->failed > 0 ||
        u64_min(bill->failovers, u64_min(bill->handovers, bill->leader_changes)) >=
            program->bill_events)
        return;
    printf("too few of these events: %llu of each are wanted; take more seeds\n",
        (unsigned long long)program->bill_events);
    program->failed++;
    program->exit = SIM_USAGE;
}

int main(int argc, char **argv)
{
    static struct program program = { .seconds = SECONDS, .jobs = 1 };

    parse(&program, argc, argv);
    (void)signal(SIGPIPE, SIG_IGN);
    run_seeds(&program);
    print_result(&program.sum);
    uint64_t spent = u64_max(spent_ms(), 1);
    printf("%llu virtual seconds in %llu.%03llu CPU seconds: %llu times real time on one core, "
           "median of the seeds %llu\n",
        (unsigned long long)program.virtual_ms / 1000, (unsigned long long)spent / 1000,
        (unsigned long long)spent % 1000, (unsigned long long)(program.virtual_ms / spent),
        (unsigned long long)median_speed(&program));
    judge_bill_events(&program);
    printf("%llu passed, %llu failed\n", (unsigned long long)program.passed,
        (unsigned long long)program.failed);
    return program.exit;
}
