/* tidemq-compute: parse, make the env, run one node. Errors at start print one sentence and exit
 * 1; SIGTERM and SIGINT stop in order and exit 0. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "compute/compute_node.h"
#include "compute/membership.h"
#include "net/tls_context.h"
#include "net/tls_files.h"

#define PEM_BYTES_MAX     (64u << 10)
#define DESCRIPTORS_MIN   256
#define CLOCK_EARLIEST_MS 1577836800000u /* 2020: a clock before it was never set */

struct compute_main {
    struct env *env;
    struct compute_config config;
    struct compute_node *node;
    struct tls_files *files;
    int exit_code;
};

/* One sentence: what, and perhaps a detail. */
NO_RETURN static void die(const char *what, const char *detail)
{
    (void)fprintf(stderr, "tidemq-compute: %s%s\n", what, detail);
    exit(1);
}

static void parse(struct compute_config *config, int argc, char **argv)
{
    struct config_error error;

    config_defaults(&compute_config_table, config);
    if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        struct mem mem;

        mem_init(&mem, 0);
        char *help = config_help(&compute_config_table, &mem);
        printf(
            "tidemq-compute: serves RocketMQ clients; keeps no data of its own\n\n"
            "example: tidemq-compute --tls DIR --meta 127.0.0.1:9701 --listen 127.0.0.1:8081\n\n%s",
            help);
        mem_free(&mem, help);
        mem_deinit(&mem);
        exit(0);
    }
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        printf("tidemq-compute %s\n", TIDE_VERSION);
        exit(0);
    }
    if (env_uv_config_parse(&compute_config_table, config, argc, argv, &error) != STATUS_OK)
        die("", error.text);
    if (config->tls[0] == 0)
        die("--tls DIR is needed: node.pem, node.key, ca.pem, public.pem, public.key", "");
}

static struct bytes load(struct compute_main *program, const char *name)
{
    char path[ENV_PATH_BYTES_MAX + CONFIG_TEXT_BYTES_MAX];
    char detail[sizeof(path) + 64];
    char *text = NULL;
    size_t text_bytes = 0;

    (void)text_format(path, sizeof(path), "%s/%s", program->config.tls, name);
    if (strstr(name, ".key") != NULL)
        env_uv_process_own(program->env, path);
    enum status status = env_uv_load_file(program->env, path, PEM_BYTES_MAX, &text, &text_bytes);
    if (status != STATUS_OK) {
        (void)text_format(detail, sizeof(detail), "%s: %s", path, status_text(status));
        die("", detail);
    }
    return bytes_make(text, text_bytes);
}

static struct tls_context *make_context(
    struct compute_main *program, const char *certificate, const char *key, bool is_public)
{
    struct tls_context_options options = {
        .certificate_pem = load(program, certificate),
        .key_pem = load(program, key),
        .ca_pem = is_public ? BYTES_NONE : load(program, "ca.pem"),
        .is_public_port = is_public,
        .wants_h2 = is_public,
        .verify_internal = !is_public,
    };
    struct tls_context *context = NULL;
    char error[256];
    enum status status = tls_context_create(program->env, &options, &context, error);

    mem_free(program->env->mem, (void *)(uintptr_t)options.certificate_pem.base);
    mem_free(program->env->mem, (void *)(uintptr_t)options.key_pem.base);
    if (!is_public)
        mem_free(program->env->mem, (void *)(uintptr_t)options.ca_pem.base);
    if (status != STATUS_OK)
        die("--tls: ", error);
    return context;
}

static void on_files_closed(void *context)
{
    env_uv_stop(((struct compute_main *)context)->env);
}

static void on_stopped(struct compute_node *node, enum status reason, const char *text)
{
    struct compute_main *program = CONTAINER_OF(node->config, struct compute_main, config);

    if (reason != STATUS_OK)
        (void)fprintf(stderr, "tidemq-compute: %s\n", text);
    tls_files_close(program->files, on_files_closed, program);
}

static void on_signal(void *context, int signal)
{
    struct compute_main *program = (struct compute_main *)context;

    if (signal == SIGHUP)
        tls_files_look(program->files);
    else
        compute_node_stop(program->node);
}

static enum log_level level_of(const char *text)
{
    static const char *const names[] = { "debug", "info", "warn", "error" };
    static const enum log_level levels[] = { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcasecmp(text, names[i]) == 0)
            return levels[i];
    }
    die("--log-level: debug, info, warn or error, not ", text);
}

int main(int argc, char **argv)
{
    struct compute_main program = { .env = NULL };
    struct tls_peer self;

    env_uv_process_begin();
    parse(&program.config, argc, argv);
    const struct env_uv_options env_options = { .log_level = level_of(program.config.log_level) };
    tls_process_init();
    if (env_uv_create(&env_options, &program.env) != STATUS_OK)
        die("the event loop could not be made: too few descriptors or too little memory", "");
    if (!program.config.core_dumps)
        env_uv_process_seal();
    if (env_uv_descriptor_limit() < DESCRIPTORS_MIN)
        die("fewer than 256 descriptors are allowed here: raise the limit (ulimit -n 1024)", "");
    if (env_wall_ms(program.env) < CLOCK_EARLIEST_MS)
        die("the clock says it is before 2020: set it first, certificates and times depend on it",
            "");
    struct compute_node_options options = {
        .env = program.env,
        .config = &program.config,
        .tls_internal = make_context(&program, "node.pem", "node.key", false),
        .tls_public = make_context(&program, "public.pem", "public.key", true),
        .on_stopped = on_stopped,
    };
    if (!tls_context_self(options.tls_internal, &self) || self.role != TLS_ROLE_COMPUTE)
        die("--tls: node.pem is not the certificate of a compute node", "");
    memcpy(options.cluster.bytes, self.cluster_uuid, sizeof(self.cluster_uuid));
    memcpy(options.uuid.bytes, self.node_uuid, sizeof(self.node_uuid));
    program.files = tls_files_create(program.env, program.config.tls, env_uv_process_own);
    tls_files_add(program.files, "node", options.tls_internal, true);
    tls_files_add(program.files, "public", options.tls_public, false);
    program.node = compute_node_create(&options);
    env_uv_on_signal(program.env, on_signal, &program);
    env_uv_run(program.env);
    program.exit_code = program.node->stop_reason == STATUS_OK ? 0 : 1;
    if (program.exit_code == 0 && membership_is_drained(program.node->membership))
        program.exit_code = META_DRAINED_EXIT;
    if (program.exit_code == 0 && membership_is_surplus(program.node->membership))
        program.exit_code = META_SURPLUS_EXIT;
    tls_files_destroy(program.files);
    compute_node_destroy(program.node);
    env_uv_destroy(program.env);
    return program.exit_code;
}
