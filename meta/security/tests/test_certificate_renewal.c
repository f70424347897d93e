/* Goal: no certificate of a running node ends, whatever is lost in the middle of a renewal: the
 * leader, the answer, the power, a write, the right time. Method: three voters and a compute node's
 * renewal, all with the loop of net/program/program_renew.c, on the simulated backend. The small
 * files that the loop writes on its worker are kept in memory here, and can fail. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "meta/tests/meta_fixture.h"
#include "net/program/node_files.h"
#include "net/program/program_private.h"
#include "net/tls_certificate.h"

#define VOTERS    3u
#define HOSTS     (VOTERS + 1)
#define FILES_MAX 48u
#define LIFE_MS   60000u /* so it is due after 40 s */
#define DAY_MS    INT64_C(86400000)
#define META      "m1:9701,m2:9701,m3:9701"

struct host {
    struct program program;
    struct env_sim_node *machine;
    char name[8], directory[16];
    struct meta_config config;
    struct metadata_node *voter;
    bool is_up, is_closed;
    uint32_t stored_count; /* of node.pem */
    uint32_t taken_count;  /* of those, when it last took one up */
    uint64_t idle_count;   /* blocks of memory before anything runs */
};

struct file {
    char path[64], text[NODE_FILES_CONF_BYTES];
    struct tls_certificate certificate; /* if it is one */
};

static struct {
    struct env_sim_world *world;
    struct env *env; /* its clock is right; TLS contexts and texts go with its memory */
    struct env_sim_node *judge;
    char *ca_pem, *ca_key;
    bool is_founded;
    struct host hosts[HOSTS];
    struct file files[FILES_MAX];
    const char *bad_path; /* a write of it fails */
    bool is_renamed;      /* ... behind its rename */
    uint32_t failed_count;
} the;

static struct host *const node = &the.hosts[VOTERS];

/* ---- the disks ------------------------------------------------------------------------------- */

/* An unused one if it is not there. */
static struct file *file_at(const char *path)
{
    struct file *file = the.files;

    while (file->path[0] != 0 && strcmp(file->path, path) != 0)
        file++;
    ASSERT(file + 1 < the.files + FILES_MAX);
    return file;
}

bool env_uv_store_exists(const char *path)
{
    return file_at(path)->path[0] != 0;
}

enum status env_uv_store_directory(UNUSED const char *path)
{
    return STATUS_OK;
}

enum status env_uv_store_read(const char *path, char *out, size_t out_bytes)
{
    cr_assert(text_copy(out, out_bytes, bytes_from_text(file_at(path)->text)));
    return env_uv_store_exists(path) ? STATUS_OK : STATUS_NOT_FOUND;
}

enum status env_uv_store_replace(const char *path, struct bytes text)
{
    struct file *file = file_at(path);
    bool fails = the.bad_path != NULL && strcmp(path, the.bad_path) == 0;

    cr_assert(strstr(path, ".key") == NULL || file->path[0] == 0, "a key is never written again");
    the.failed_count += fails;
    if (fails && !the.is_renamed)
        return STATUS_IO;
    cr_assert(text_copy(file->path, sizeof(file->path), bytes_from_text(path)));
    cr_assert(text_copy(file->text, sizeof(file->text), text));
    (void)!tls_certificate_read(text, &file->certificate);
    for (struct host *host = the.hosts; host < the.hosts + HOSTS; host++) {
        host->stored_count += strncmp(path, host->directory, strlen(host->directory)) == 0 &&
                              strstr(path, "node.pem") != NULL;
    }
    return fails ? STATUS_IO : STATUS_OK;
}

static const char *path_of(const struct host *host, const char *name)
{
    static char path[64];

    (void)text_format(path, sizeof(path), "%s/%s", host->directory, name);
    return path;
}

static struct bytes text_of(const struct host *host, const char *name)
{
    return bytes_from_text(file_at(path_of(host, name))->text);
}

static void put(const char *path, const char *text)
{
    cr_assert_eq(env_uv_store_replace(path, bytes_from_text(text)), STATUS_OK);
}

char *program_load(const struct program *program, const char *name, struct bytes *out)
{
    *out = text_of((const struct host *)program, name);
    return NULL;
}

static struct tls_context_options pair_of(const struct host *host)
{
    return (struct tls_context_options){ text_of(host, "node.pem"), text_of(host, "node.key"),
        text_of(host, "ca.pem"), .verify_internal = true };
}

void tls_files_look(struct tls_files *files)
{
    struct host *host = (struct host *)files;
    const struct tls_context_options options = pair_of(host);
    char error[256];

    if (host->taken_count != host->stored_count &&
        tls_context_reload(host->program.tls, &options, error) == STATUS_OK)
        host->taken_count = host->stored_count;
}

/* ---- the hosts ------------------------------------------------------------------------------- */

static void on_open(UNUSED void *context, enum status status, const char *reason)
{
    cr_assert_eq(status, STATUS_OK, "%s", reason);
}

static void on_founded(UNUSED void *context)
{
    the.is_founded = true;
}

static enum status certify(
    struct program *program, struct bytes request, struct writer *out, const char **why)
{
    return metadata_node_certify(((struct host *)program)->voter, request, out, why);
}

static void start(struct host *host)
{
    const struct tls_context_options pair = pair_of(host);
    struct program *program = &host->program;
    char error[256] = "";

    *program = (struct program){ .role = host == node ? TLS_ROLE_COMPUTE : TLS_ROLE_META,
        .env = env_sim_node_start(host->machine),
        .cluster = meta_fixture_uuid(0xC1),
        .files = (struct tls_files *)host,
        .tls_directory = host->directory,
        .certify = host == node ? NULL : certify,
        .data = host->name,
        .meta = META,
        .hosts = "mq.example.com",
        .renews = true };
    host->idle_count = program->env->mem->block_count;
    cr_assert_eq(
        tls_context_create(program->env, &pair, &program->tls, error), STATUS_OK, "%s", error);
    struct metadata_node_options options = { .env = program->env,
        .config = &host->config,
        .tls = program->tls,
        .cluster = program->cluster,
        .node = meta_fixture_uuid((uint8_t)(host - the.hosts + 1)),
        .on_founded = on_founded,
        .on_open = on_open };
    if (!the.is_founded)
        options.founding = (struct enrol_authority){ bytes_from_text(the.ca_pem),
            bytes_from_text(the.ca_key), BYTES_NONE };
    if (host != node)
        host->voter = metadata_node_create(&options);
    program_renew_start(program);
    host->is_up = true;
}

static void crash(struct host *host)
{
    tls_context_destroy(host->program.tls);
    env_sim_node_crash(host->machine);
    host->is_up = false;
}

static void clock_set(struct host *host, int64_t skew_ms)
{
    env_sim_clock_skew(host->machine, skew_ms);
}

static struct tls_certificate certificate_of(const struct host *host, const char *name)
{
    return file_at(path_of(host, name))->certificate;
}

/* What each has on its disk, and what it uses, is good by the clock of the others. */
static void expect_good(void)
{
    uint64_t now_ms = env_wall_ms(the.env);

    for (struct host *host = the.hosts; host < the.hosts + HOSTS; host++) {
        if (!host->is_up)
            continue;
        for (unsigned i = 0; i < 2; i++) {
            struct tls_certificate one = certificate_of(host, i == 0 ? "node.pem" : "public.pem");

            cr_assert(one.begins_ms <= now_ms && now_ms < one.ends_ms, "%s, %u: %ld s are left",
                host->name, i, ((long)one.ends_ms - (long)now_ms) / 1000);
        }
        cr_assert_gt(tls_context_ends_ms(host->program.tls), now_ms, "%s", host->name);
    }
}

/* With the looks that net/tls_files.c takes by itself. */
static void run_seconds(unsigned seconds, bool is_checked)
{
    for (unsigned i = 1; i <= seconds; i++) {
        env_sim_run_until(the.world, env_sim_now_ns(the.world) + 1000000000u);
        for (struct host *host = the.hosts; host < the.hosts + HOSTS && i % 3 == 0; host++) {
            if (host->is_up)
                tls_files_look(host->program.files);
        }
        if (is_checked)
            expect_good();
    }
}

#define UNTIL(condition)                                                                           \
    for (uint64_t end_ns = env_sim_now_ns(the.world) + LIFE_MS * UINT64_C(1000000); !(condition);) \
        if (!env_sim_step(the.world) || env_sim_now_ns(the.world) > end_ns)                        \
    cr_assert_fail("not in time: " #condition)

static struct host *leader_or_none(void)
{
    for (struct host *host = the.hosts; host < node; host++) {
        if (host->is_up && host->voter->sm.now == NODE_SERVING &&
            authority_leads(&host->voter->authority) == STATUS_OK)
            return host;
    }
    return NULL;
}

static struct host *leader(void)
{
    struct host *host;

    UNTIL((host = leader_or_none()) != NULL);
    return host;
}

static void until_nearly_due(void)
{
    uint64_t due_ms = certificate_of(node, "node.pem").ends_ms - LIFE_MS / 3;

    UNTIL(env_wall_ms(the.env) + 1000 >= due_ms);
}

/* Until the leader has issued the node's next certificate, and its answer is on the way. The
 * voters' own are due at other times. */
static struct host *until_issued(void)
{
    struct host *first = leader();

    until_nearly_due();
    uint64_t issued_count = first->voter->authority.issued_count;
    uint32_t stored_count = node->stored_count;
    UNTIL(first->voter->authority.issued_count > issued_count);
    cr_assert_eq(node->stored_count, stored_count);
    return first;
}

static void host_make(struct host *host, struct tls_ca *ca)
{
    unsigned number = (unsigned)(host - the.hosts) + 1;
    struct tls_issue issue = { .role = host == node ? TLS_ROLE_COMPUTE : TLS_ROLE_META,
        .common_name = "n",
        .life_ms = host == node ? LIFE_MS : LIFE_MS * 3 / 4 };
    struct config_error error;
    char text[256], *pem, *key;

    (void)text_format(host->name, sizeof(host->name), host == node ? "c" : "m%u", number);
    (void)text_format(host->directory, sizeof(host->directory), "%s/tls", host->name);
    host->machine = env_sim_node_add(the.world, host->name);
    (void)text_format(text, sizeof(text),
        "data=/m\nname=m%u\nvoter=%u\nlisten=m%u:9701\nraft=m%u:9700\nbootstrap=true\n"
        "voters=1@m1:9700,2@m2:9700,3@m3:9700\ncertificate-life=%ums",
        number, number, number, number, LIFE_MS);
    config_defaults(&meta_config_table, &host->config);
    cr_assert_eq(config_parse_text(&meta_config_table, &host->config, text, &error), STATUS_OK);
    memset(issue.cluster_uuid, 0xC1, sizeof(issue.cluster_uuid));
    memset(issue.node_uuid, (int)number, sizeof(issue.node_uuid));
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(tls_ca_issue(ca, &issue, &pem, &key), STATUS_OK);
        put(path_of(host, i == 0 ? "node.pem" : "public.pem"), pem);
        put(path_of(host, i == 0 ? "node.key" : "public.key"), key);
        issue.role = TLS_ROLE_CLIENT_PORT;
        issue.hosts = BYTES_LITERAL("mq.example.com");
    }
    put(path_of(host, "ca.pem"), the.ca_pem);
}

static void on_applied(struct propose_command *op)
{
    cr_assert_eq(op->status, STATUS_OK);
}

static void begin(void)
{
    static struct propose_command op;
    const char *seed = getenv("TIDE_SEED");
    struct env_sim_options options;
    struct tls_ca *ca;

    sql_process_init();
    env_sim_options_default(&options, seed == NULL ? 1 : strtoull(seed, NULL, 10));
    options.log_level = seed == NULL ? LOG_ERROR : LOG_INFO;
    the.world = env_sim_create(&options);
    the.judge = env_sim_node_add(the.world, "judge");
    the.env = env_sim_node_start(the.judge);
    cr_assert_eq(tls_ca_create(the.env, "CA", &ca), STATUS_OK);
    cr_assert_eq(tls_ca_export(ca, &the.ca_pem, &the.ca_key), STATUS_OK);
    for (unsigned i = 0; i < HOSTS; i++)
        host_make(&the.hosts[i], ca);
    tls_ca_destroy(ca);
    put("c/node.conf", "meta = \"" META "\"\n");
    for (unsigned i = 0; i < HOSTS; i++) {
        the.hosts[i].stored_count = 0;
        start(&the.hosts[i]);
    }
    UNTIL(the.is_founded);
    op = (struct propose_command){ .done = on_applied,
        .command = meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, HOSTS, 1) };
    propose_submit(&leader()->voter->propose, NULL, &op);
    run_seconds(5, true);
}

static void on_renewal_closed(struct program *program)
{
    ((struct host *)program)->is_closed = true;
}

static void on_closed(UNUSED void *context)
{
    the.is_founded = false;
}

static void end(void)
{
    for (struct host *host = the.hosts; host < the.hosts + HOSTS; host++) {
        if (!host->is_up)
            continue;
        program_renew_close(&host->program, on_renewal_closed);
        UNTIL(host->is_closed);
        the.is_founded = host != node;
        if (host != node)
            metadata_node_close(host->voter, on_closed);
        UNTIL(!the.is_founded);
        crash(host);
    }
    env_sim_node_kill(the.judge);
    env_sim_destroy(the.world);
}

TestSuite(certificate_renewal, .init = begin, .fini = end);

/* ---- tests ----------------------------------------------------------------------------------- */

Test(certificate_renewal, each_is_renewed_when_it_is_due_and_no_sooner)
{
    run_seconds(125, true);
    for (unsigned i = 0; i < HOSTS; i++)
        cr_expect_eq(the.hosts[i].stored_count, 3, "%u: %u", i, the.hosts[i].stored_count);
}

Test(certificate_renewal, the_leader_is_lost_with_its_answer)
{
    struct host *first = until_issued();

    env_sim_cut(first->machine, node->machine, true); /* no word of its end comes */
    crash(first);
    run_seconds(70, true);
    env_sim_cut(first->machine, node->machine, false);
    start(first); /* its own has ended meanwhile */
    run_seconds(3, false);
    run_seconds(3, true);
    UNTIL(metadata_node_not_ready(first->voter) == NULL);
}

Test(certificate_renewal, the_answer_is_lost)
{
    struct host *first = until_issued();
    uint32_t stored_count = node->stored_count;

    env_sim_cut(first->machine, node->machine, true);
    run_seconds(8, true);
    cr_assert_eq(node->stored_count, stored_count);
    env_sim_reset(first->machine, node->machine);
    env_sim_cut(first->machine, node->machine, false);
    run_seconds(30, true);
}

Test(certificate_renewal, the_power_fails_at_each_write)
{
    for (unsigned i = 0; i < 4; i++) {
        the.bad_path = i / 2 == 0 ? "c/tls/public.pem" : "c/tls/node.pem";
        the.is_renamed = i % 2 == 1;
        the.failed_count = 0;
        UNTIL(the.failed_count > 0);
        crash(node);
        the.bad_path = NULL;
        start(node); /* which proves that certificate and key fit */
        run_seconds(25, true);
    }
}

Test(certificate_renewal, a_disk_that_is_full_for_a_while)
{
    the.bad_path = "c/tls/node.pem";
    UNTIL(the.failed_count > 0);
    run_seconds(15, true);
    the.bad_path = NULL;
    run_seconds(15, true);
}

Test(certificate_renewal, a_node_conf_that_cannot_be_written_stops_none)
{
    the.bad_path = "c/node.conf";
    program_on_voters(&node->program, "m3:9701,m2:9701,m1:9701");
    run_seconds(70, true);
    cr_expect_gt(the.failed_count, 0);
    the.bad_path = NULL;
    run_seconds(45, true);
    cr_expect_not_null(strstr(file_at("c/node.conf")->text, "m3:9701,m2"));
}

Test(certificate_renewal, the_clock_of_a_node_steps)
{
    static const int64_t steps_ms[] = { 3 * DAY_MS, -3 * DAY_MS, 4000 * DAY_MS };

    for (size_t i = 0; i < ARRAY_COUNT(steps_ms); i++) {
        (void)until_issued();
        clock_set(node, steps_ms[i]);
        run_seconds(10, true);
        clock_set(node, 0);
        run_seconds(15, true);
    }
}

/* A follower dates its own certificate by its own clock. */
Test(certificate_renewal, the_clock_of_a_voter_steps)
{
    static const int64_t steps_ms[] = { 3 * DAY_MS, DAY_MS };
    struct host *host = &the.hosts[(leader() - the.hosts + 1) % VOTERS];

    for (size_t i = 0; i < ARRAY_COUNT(steps_ms); i++) {
        uint32_t stored_count = host->stored_count;

        clock_set(host, steps_ms[i]);
        UNTIL(host->stored_count > stored_count);
        run_seconds(1, false);
        clock_set(host, 0);
        run_seconds(3, false);
        run_seconds(10, true);
    }
}

Test(certificate_renewal, the_clock_of_the_leader_steps)
{
    struct host *first = leader();

    until_nearly_due();
    clock_set(first, 3 * DAY_MS);
    run_seconds(30, true);
}

/* As a cluster that was suspended sees it: its timers have stood still. */
Test(certificate_renewal, all_clocks_step_to_just_before_the_end)
{
    for (unsigned i = 0; i < VOTERS; i++)
        the.hosts[i].config.certificate_life_ms = 30 * DAY_MS;
    run_seconds(45, true);
    env_sim_clock_skew(the.judge, 29 * DAY_MS);
    for (unsigned i = 0; i < HOSTS; i++)
        clock_set(&the.hosts[i], 29 * DAY_MS);
    run_seconds(65, true);
    for (unsigned i = 0; i < HOSTS; i++)
        cr_expect_gt(tls_context_ends_ms(the.hosts[i].program.tls),
            env_wall_ms(the.env) + 29 * DAY_MS, "%u", i);
}

Test(certificate_renewal, it_is_stopped_with_a_call_in_flight)
{
    env_sim_cut(until_issued()->machine, node->machine, true);
    program_renew_close(&node->program, on_renewal_closed);
    UNTIL(node->is_closed);
    tls_context_destroy(node->program.tls);
    cr_expect_eq(node->program.env->mem->block_count, node->idle_count);
    env_sim_node_kill(node->machine);
    node->is_up = false;
}
