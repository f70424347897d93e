/* Goal: a node takes up renewed certificates while it runs, keeps the old ones when the new cannot
 * be used, and says in time when an end is near.
 * Method: a simulated node whose wall clock is moved by days; files are written under it. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/text.h"
#include "net/tests/net_fixture.h"
#include "net/tls_files.h"

#define DAY_MS  86400000
#define LOOK_MS 7000 /* two looks and a bit */

struct bench {
    struct fixture fixture;
    struct tls_ca *ca, *other;
    struct tls_context *context;
    struct tls_files *files;
    bool is_closed;
};

struct pair {
    char *pem, *key;
};

static struct pair issue(struct tls_ca *ca, uint8_t node, uint32_t days)
{
    struct tls_issue wanted = { .role = TLS_ROLE_STORAGE, .common_name = "s1", .days = days };
    struct pair pair;

    net_uuid(1, wanted.cluster_uuid);
    net_uuid(node, wanted.node_uuid);
    cr_assert_eq(tls_ca_issue(ca, &wanted, &pair.pem, &pair.key), STATUS_OK);
    return pair;
}

static void put(struct bench *bench, const char *path, const char *text, size_t size_bytes)
{
    struct env *env = bench->fixture.env;
    struct env_file *file;
    struct op *op = fixture_op(&bench->fixture);

    SUBMIT(op,
        env_file_open(env, &op->req, path, ENV_FILE_WRITE | ENV_FILE_CREATE, &file, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    op = fixture_op(&bench->fixture);
    SUBMIT(op, env_file_truncate(env, &op->req, file, 0, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    if (size_bytes > 0)
        cr_assert_eq(fixture_write(&bench->fixture, file, text, size_bytes, 0), STATUS_OK);
    fixture_close_file(&bench->fixture, file);
}

static void put_pair(struct bench *bench, struct pair pair)
{
    put(bench, "node.key", pair.key, strlen(pair.key));
    put(bench, "node.pem", pair.pem, strlen(pair.pem));
}

static void pass(struct bench *bench, uint64_t ms)
{
    struct env_sim_world *world = (struct env_sim_world *)bench->fixture.world;

    env_sim_run_until(world, env_sim_now_ns(world) + ms * 1000000u);
}

static struct {
    unsigned count;
    char path[ENV_PATH_BYTES_MAX];
} owned;

static void own(struct env *env, const char *path)
{
    (void)env;
    owned.count++;
    cr_assert(text_copy(owned.path, sizeof(owned.path), bytes_from_text(path)));
}

static void bench_open(struct bench *bench)
{
    struct tls_context_options options = { .verify_internal = true };
    char *ca_pem, error[256] = "";

    memset(bench, 0, sizeof(*bench));
    net_fixture_open_sim_log(&bench->fixture, 1, LOG_WARN);
    struct env *env = bench->fixture.env;
    cr_assert_eq(tls_ca_create(env, "CA", &bench->ca), STATUS_OK);
    cr_assert_eq(tls_ca_create(env, "another CA", &bench->other), STATUS_OK);
    cr_assert_eq(tls_ca_export(bench->ca, &ca_pem, NULL), STATUS_OK);
    struct pair pair = issue(bench->ca, 7, 30);
    put(bench, "ca.pem", ca_pem, strlen(ca_pem));
    put_pair(bench, pair);
    options.certificate_pem = bytes_from_text(pair.pem);
    options.key_pem = bytes_from_text(pair.key);
    options.ca_pem = bytes_from_text(ca_pem);
    cr_assert_eq(tls_context_create(env, &options, &bench->context, error), STATUS_OK, "%s", error);
    bench->files = tls_files_create(env, ".", own);
    tls_files_add(bench->files, "node", bench->context, true);
}

static void on_closed(void *context)
{
    struct bench *bench = (struct bench *)context;

    bench->is_closed = true;
    fixture_wake(&bench->fixture);
}

static void bench_close(struct bench *bench)
{
    tls_files_close(bench->files, on_closed, bench);
    cr_assert(!bench->is_closed, "closed inside the call");
    fixture_run(&bench->fixture, &bench->is_closed);
    tls_files_destroy(bench->files);
    tls_context_destroy(bench->context);
    tls_ca_destroy(bench->ca);
    tls_ca_destroy(bench->other);
    fixture_close_sim(&bench->fixture);
}

static uint64_t warnings(struct bench *bench)
{
    return log_count(bench->fixture.env->log, LOG_WARN);
}

Test(tls_files, a_new_pair_is_taken_up)
{
    static struct bench bench;

    bench_open(&bench);
    uint64_t first_ms = tls_context_ends_ms(bench.context);
    pass(&bench, LOOK_MS);
    cr_assert_eq(tls_context_ends_ms(bench.context), first_ms);
    env_sim_clock_skew(net_fixture_node(0), 20ll * DAY_MS);
    put_pair(&bench, issue(bench.ca, 7, 30));
    pass(&bench, LOOK_MS);
    cr_assert_geq(tls_context_ends_ms(bench.context), first_ms + 20ull * DAY_MS);
    cr_assert_eq(warnings(&bench), 0);
    bench_close(&bench);
}

/* Who renews may leave the key open to others. Each new key is made the owner's alone, once. */
Test(tls_files, a_new_key_is_the_owners_alone)
{
    static struct bench bench;

    bench_open(&bench);
    pass(&bench, LOOK_MS);
    unsigned before = owned.count;
    pass(&bench, 12000);
    cr_assert_eq(owned.count, before, "nothing is new");
    put_pair(&bench, issue(bench.ca, 7, 40));
    pass(&bench, 12000);
    cr_assert_eq(owned.count, before + 1);
    cr_assert_str_eq(owned.path, "./node.key");
    put(&bench, "node.key", "no key", 6); /* refused, and others may read it */
    pass(&bench, 12000);
    cr_assert_eq(owned.count, before + 2);
    bench_close(&bench);
}

/* What would end every new connection stays outside, with one WARN, and what comes right is taken.
 */
Test(tls_files, what_does_not_fit_is_refused)
{
    static struct bench bench;

    bench_open(&bench);
    uint64_t first_ms = tls_context_ends_ms(bench.context);
    struct pair good = issue(bench.ca, 7, 40);
    struct pair stranger = issue(bench.ca, 8, 40);
    struct pair unsigned_one = issue(bench.other, 7, 40);
    struct pair short_one = issue(bench.ca, 7, 1);
    const struct {
        const char *pem, *key;
        size_t pem_bytes;
        int64_t skew_days;
    } cases[] = {
        { good.pem, stranger.key, strlen(good.pem), 0 },
        { good.pem, good.key, strlen(good.pem) / 2, 0 }, { good.pem, good.key, 0, 0 },
        { good.pem, "", strlen(good.pem), 0 },
        { stranger.pem, stranger.key, strlen(stranger.pem), 0 },
        { unsigned_one.pem, unsigned_one.key, strlen(unsigned_one.pem), 0 },
        { short_one.pem, short_one.key, strlen(short_one.pem), 2 },
        { good.pem, good.key, strlen(good.pem), -3 }, /* not valid yet */
    };
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        uint64_t before = warnings(&bench);

        env_sim_clock_skew(net_fixture_node(0), cases[i].skew_days * DAY_MS);
        put(&bench, "node.key", cases[i].key, strlen(cases[i].key));
        put(&bench, "node.pem", cases[i].pem, cases[i].pem_bytes);
        pass(&bench, 5 * LOOK_MS);
        cr_assert_eq(tls_context_ends_ms(bench.context), first_ms, "case %u was taken", i);
        cr_assert_eq(warnings(&bench), before + 1, "case %u: %llu lines", i,
            (unsigned long long)(warnings(&bench) - before));
    }
    env_sim_clock_skew(net_fixture_node(0), 0);
    pass(&bench, LOOK_MS); /* the same bytes, at the right time */
    cr_assert_gt(tls_context_ends_ms(bench.context), first_ms);
    bench_close(&bench);
}

/* A look that meets the half of a renewal says nothing; who asks hears at once, each time. */
Test(tls_files, half_a_renewal)
{
    static struct bench bench;

    bench_open(&bench);
    uint64_t first_ms = tls_context_ends_ms(bench.context);
    struct pair next = issue(bench.ca, 7, 40);
    put(&bench, "node.key", next.key, strlen(next.key));
    pass(&bench, 3100);
    cr_assert_eq(warnings(&bench), 0);
    tls_files_look(bench.files);
    tls_files_look(bench.files); /* while the first one reads */
    pass(&bench, 500);
    cr_assert_eq(warnings(&bench), 2);
    cr_assert_eq(tls_context_ends_ms(bench.context), first_ms);
    put(&bench, "node.pem", next.pem, strlen(next.pem));
    tls_files_look(bench.files);
    pass(&bench, 500);
    cr_assert_gt(tls_context_ends_ms(bench.context), first_ms);
    cr_assert_eq(warnings(&bench), 2);
    bench_close(&bench);
}

/* ---- ends ------------------------------------------------------------------------------------ */

static void shown(struct bench *bench, const char *line)
{
    char *text;
    size_t text_bytes;

    metrics_render(bench->fixture.env->metrics, bench->fixture.env->mem, &text, &text_bytes);
    cr_assert_not_null(strstr(text, line), "%s is not in\n%s", line, text);
    mem_free(bench->fixture.env->mem, text);
}

Test(tls_files, an_end_is_said_in_time)
{
    static struct bench bench;

    bench_open(&bench);
    for (int64_t day = 0; day < 33; day++) {
        env_sim_clock_skew(net_fixture_node(0), day * DAY_MS);
        pass(&bench, 60000);
        /* From the seventh day before the end: one line a day; behind it, ERROR. */
        uint64_t warned = day < 23 ? 0 : (day < 30 ? (uint64_t)day - 22 : 7);
        cr_assert_eq(warnings(&bench), warned, "day %d", (int)day);
        cr_assert_eq(
            log_count(bench.fixture.env->log, LOG_ERROR), day < 30 ? 0 : (uint64_t)day - 29);
    }
    shown(&bench, "tidemq_certificate_expires_seconds{certificate=\"node\"} 0\n");
    shown(&bench, "tidemq_certificate_expires_seconds{certificate=\"ca\"} 3");
    put_pair(&bench, issue(bench.ca, 7, 30));
    pass(&bench, LOOK_MS);
    shown(&bench, "tidemq_certificate_expires_seconds{certificate=\"node\"} 2591");
    bench_close(&bench);
}

Test(tls_files, days)
{
    static const struct {
        int64_t left_ms, days;
    } cases[] = { { 0, 0 }, { 1, 0 }, { DAY_MS - 1, 0 }, { DAY_MS, 1 }, { -1, -1 }, { -DAY_MS, -1 },
        { -DAY_MS - 1, -2 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        cr_assert_eq(
            tls_files_days_left(10ull * DAY_MS, (uint64_t)(10ll * DAY_MS + cases[i].left_ms)),
            cases[i].days, "case %u", i);
}
