/* tidebench: load for the public gRPC port, ours or a peer's, or for NATS, and what it cost. Prints
 * one JSON object: messages, rate, quantiles of the latency, server CPU per message of each
 * process. Exit 1 if any call failed. workload/workload.h describes the output of a workload. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "net/tls_context.h"
#include "tools/tidebench/bench_load.h"
#include "tools/tidebench/workload/workload.h"

#define CONFIG_IMPLEMENT
#define CONFIG_NAME bench_config
#define CONFIG_DEF  "tools/tidebench/config.def"
#include "base/config/config_table.h"

#define PIDS_MAX 16

struct program {
    struct env *env;
    struct bench_config config;
    uint32_t pid_count;
    unsigned long pids[PIDS_MAX];
    uint64_t cpu_us[PIDS_MAX], rss_kib[PIDS_MAX];
    FILE *history; /* NULL: not kept */
};

NO_RETURN static void die(const char *what, const char *why)
{
    (void)fprintf(stderr, "tidebench: %s: %s\n", what, why);
    exit(2);
}

/* User + system time of a process in microseconds. */
static uint64_t cpu_of(unsigned long pid)
{
    char path[64];
    unsigned long user = 0, system = 0;

    (void)text_format(path, sizeof(path), "/proc/%lu/stat", pid);
    FILE *stat = fopen(path, "r");
    if (stat == NULL)
        die(path, "no such process");
    if (fscanf(stat, "%*d (%*[^)]) %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu", &user,
            &system) != 2)
        die(path, "cannot be read");
    (void)fclose(stat);
    return (uint64_t)(user + system) * 1000000u / (uint64_t)sysconf(_SC_CLK_TCK);
}

static uint64_t rss_of(unsigned long pid)
{
    char path[64];
    unsigned long pages = 0;

    (void)text_format(path, sizeof(path), "/proc/%lu/statm", pid);
    FILE *statm = fopen(path, "r");
    if (statm == NULL)
        die(path, "no such process");
    if (fscanf(statm, "%*u %lu", &pages) != 1)
        die(path, "cannot be read");
    (void)fclose(statm);
    return pages * (uint64_t)sysconf(_SC_PAGESIZE) / 1024u;
}

static void on_phase(bool is_measuring, void *context)
{
    struct program *program = (struct program *)context;

    for (uint32_t i = 0; i < program->pid_count; i++) {
        uint64_t now_us = cpu_of(program->pids[i]);

        program->cpu_us[i] = is_measuring ? now_us : now_us - program->cpu_us[i];
        program->rss_kib[i] = rss_of(program->pids[i]);
    }
}

/* As the SDKs' loads write it: cluster-tests/chaos/gaps.js reads them all. "doubt" is the
 * former word for an uncertain send. */
static void on_answer(bool is_good, uint64_t waited_ns, void *context)
{
    struct program *program = (struct program *)context;

    (void)fprintf(program->history, "{\"t\":\"%s\",\"at\":%llu,\"waited\":%llu%s}\n",
        is_good ? "sent" : "doubt", (unsigned long long)env_wall_ms(program->env),
        (unsigned long long)(waited_ns / 1000000u), is_good ? "" : ",\"uncertain\":true");
}

static void on_done(void *context)
{
    env_uv_stop(((struct program *)context)->env);
}

static const struct {
    const char *name;
    uint32_t in_100k;
} quantiles[] = { { "p50Us", 50000 }, { "p90Us", 90000 }, { "p99Us", 99000 }, { "p999Us", 99900 },
    { "maxUs", 100000 } };

static void report(const struct program *program, const struct bench_result *result)
{
    const struct bench_histogram *latency = &result->latency;
    uint64_t cpu_us = 0;
    double seconds = (double)result->measured_ns / 1e9;
    double messages = (double)(result->message_count == 0 ? 1 : result->message_count);

    printf("{ \"endpoint\": \"%s\", \"connections\": %llu, \"inflight\": %llu, \"batch\": %llu, "
           "\"size\": "
           "%llu, \"rate\": %llu, \"messages\": %llu, \"all\": %llu, \"failed\": %llu, "
           "\"seconds\": %.3f, "
           "\"perSecond\": %.0f",
        program->config.endpoint, (unsigned long long)program->config.connections,
        (unsigned long long)program->config.inflight, (unsigned long long)program->config.batch,
        (unsigned long long)program->config.size, (unsigned long long)program->config.rate,
        (unsigned long long)result->message_count, (unsigned long long)result->total_count,
        (unsigned long long)result->failed_count, seconds,
        seconds > 0 ? (double)result->message_count / seconds : 0);
    for (unsigned i = 0; latency->count > 0 && i < ARRAY_COUNT(quantiles); i++)
        printf(", \"%s\": %llu", quantiles[i].name,
            (unsigned long long)bench_histogram_quantile_us(latency, quantiles[i].in_100k));
    if (result->late.count > 0)
        printf(", \"early\": %llu, \"lateP50Ms\": %llu, \"lateP99Ms\": %llu, \"lateMaxMs\": %llu",
            (unsigned long long)result->early_count,
            (unsigned long long)bench_histogram_quantile_us(&result->late, 50000) / 1000,
            (unsigned long long)bench_histogram_quantile_us(&result->late, 99000) / 1000,
            (unsigned long long)result->late.max_us / 1000);
    printf(", \"processes\": [");
    for (uint32_t i = 0; i < program->pid_count; i++) {
        cpu_us += program->cpu_us[i];
        printf("%s{ \"pid\": %lu, \"cpuUsPerMessage\": %.2f, \"rssKiB\": %llu }",
            i == 0 ? "" : ", ", program->pids[i], (double)program->cpu_us[i] / messages,
            (unsigned long long)program->rss_kib[i]);
    }
    printf("], \"cpuUsPerMessage\": %.2f", (double)cpu_us / messages);
    if (result->failed_count > 0) {
        printf(", \"firstFailure\": \"");
        for (const char *at = result->first_failure; *at != 0; at++) {
            if (*at == '"' || *at == '\\')
                putchar('\\');
            putchar((unsigned char)*at < ' ' ? ' ' : *at);
        }
        putchar('"');
    }
    printf(" }\n");
}

static enum bench_kind kind_of(const struct bench_config *config)
{
    if (strcmp(config->mode, "send") == 0)
        return BENCH_SEND;
    if (strcmp(config->mode, "receive") == 0)
        return BENCH_RECEIVE;
    if (config->topics != 0)
        die("--topics", "this flag requires --mode send or --mode receive");
    if (strcmp(config->mode, "producer") == 0 && config->connections == 1)
        return BENCH_PRODUCER;
    if (strcmp(config->mode, "classic-pull") == 0 && !config->tls)
        return BENCH_CLASSIC_PULL;
    if (strcmp(config->mode, "nats") != 0 && strcmp(config->mode, "classic-send") != 0 &&
        strcmp(config->mode, "classic-pull") != 0)
        die("--mode", "the mode must be send, receive, classic-send, classic-pull, nats, workload, "
                      "classic-workload or producer; producer requires --connections 1");
    if (config->batch != 1 || config->tls)
        die("--mode", "this mode cannot be combined with --batch or --tls");
    return strcmp(config->mode, "nats") == 0 ? BENCH_NATS : BENCH_CLASSIC_SEND;
}

static bool is_workload(const struct bench_config *config)
{
    return strcmp(config->mode, "workload") == 0 || strcmp(config->mode, "classic-workload") == 0;
}

static void refuse_ignored(const struct bench_config *config)
{
    bool receives =
        strcmp(config->mode, "receive") == 0 || strcmp(config->mode, "classic-pull") == 0;
    bool is_delayed = config->delay_ms != 0 || config->due_at_ms != 0;

    if (is_workload(config) != (config->plan[0] != 0))
        die("--plan", "the modes workload and classic-workload require this flag, and no other "
                      "mode accepts it");
    if (config->replay && (!is_workload(config) || config->messages == 0))
        die("--replay", "this flag requires --plan and --messages");
    if (is_workload(config) && (config->tls || config->batch != 1 || config->pids[0] != 0))
        die("--plan", "a workload cannot be combined with --tls, --batch or --pids");
    if (config->push && !receives)
        die("--push", "this flag requires --mode receive");
    if (config->spread_ms != 0 && !is_delayed)
        die("--spread", "this flag requires --delay or --due-at");
    if ((is_delayed || config->message_groups != 0) &&
        (receives || strcmp(config->mode, "nats") == 0 ||
            strcmp(config->mode, "classic-send") == 0))
        die("--delay, --due-at, --message-groups",
            "these flags require --mode send or --mode producer");
}

static void help(void)
{
    struct mem mem;

    mem_init(&mem, 0);
    char *text = config_help(&bench_config_table, &mem);
    (void)printf("tidebench: generate load on a RocketMQ 5 or NATS server, and measure throughput, "
                 "latency and CPU time\n\nexample: tidebench --endpoint 127.0.0.1:8081 --tls "
                 "--topic demo --access-key K --secret-key S\n\n%s",
        text);
    mem_free(&mem, text);
    exit(0);
}

static void parse(struct program *program, int argc, char **argv)
{
    struct config_error error;
    char *rest;

    if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0))
        help();

    config_defaults(&bench_config_table, &program->config);
    enum status status =
        config_parse_args(&bench_config_table, &program->config, argc, argv, &error);
    if (status == STATUS_OK && program->config.smoke) { /* other defaults: what is given wins */
        program->config.warmup_ms = 100;
        program->config.seconds = 900;
        status = config_parse_args(&bench_config_table, &program->config, argc, argv, &error);
    }
    if (status != STATUS_OK)
        die("arguments", error.text);
    refuse_ignored(&program->config);
    for (rest = program->config.pids; *rest != 0 && program->pid_count < PIDS_MAX;) {
        program->pids[program->pid_count++] = strtoul(rest, &rest, 10);
        rest += *rest == ',';
    }
}

int main(int argc, char **argv)
{
    static struct program program;
    struct bench_load_options options = { 0 };
    const struct tls_context_options any = { .wants_h2 = true };
    char text[256];

    parse(&program, argc, argv);
    const struct env_uv_options env_options = { .log_level = LOG_WARN };
    tls_process_init();
    if (env_uv_create(&env_options, &program.env) != STATUS_OK)
        die("event loop", "cannot be created");
    options.env = program.env;
    if (text_parse_address(bytes_from_text(program.config.endpoint), options.address.host,
            sizeof(options.address.host), &options.address.port) != STATUS_OK)
        die("--endpoint", "the value must have the form HOST:PORT");
    if (is_workload(&program.config)) {
        int status = workload_run(program.env, &program.config, &options.address);

        env_uv_destroy(program.env);
        return status;
    }
    if (program.config.tls &&
        tls_context_create(program.env, &any, &options.tls, text) != STATUS_OK)
        die("--tls", text);
    options.config = &program.config;
    options.kind = kind_of(&program.config);
    options.on_phase = on_phase;
    options.on_done = on_done;
    if (program.config.history[0] != 0) {
        program.history = fopen(program.config.history, "w");
        if (program.history == NULL)
            die(program.config.history, "cannot be written");
        options.on_answer = on_answer;
    }
    options.context = &program;
    struct bench_load *load = bench_load_start(&options);
    env_uv_run(program.env);
    report(&program, &load->result);
    int failed = load->result.failed_count > 0;
    failed |= program.history != NULL && fclose(program.history) != 0;
    bench_load_destroy(load);
    tls_context_destroy(options.tls);
    env_uv_destroy(program.env);
    return failed;
}
