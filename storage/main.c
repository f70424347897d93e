/* tidemq-storage: parse, make the env, run one storage node. Start-up errors print one line for a
 * person and exit 1; SIGTERM and SIGINT close in order and exit 0. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "net/http_admin.h"
#include "net/tls_files.h"
#include "storage/storage_node.h"

#define PEM_BYTES_MAX     (256u << 10)
#define DESCRIPTORS_MIN   256
#define CLOCK_EARLIEST_MS 1577836800000ull /* 2020-01-01 */

struct storage_main {
    struct storage_config config;
    struct env *env;
    struct storage_node *node;
    struct http_admin *admin;
    struct tls_files *files;
    int exit_code;
};

static NO_RETURN void die(const char *format, ...) PRINTF_LIKE(1, 2);
static NO_RETURN void die(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)fputs("tidemq-storage: ", stderr);
    (void)vfprintf(stderr, format, args);
    (void)fputc('\n', stderr);
    va_end(args);
    exit(1);
}

static void help(void)
{
    struct mem mem;

    mem_init(&mem, 0);
    char *text = config_help(&storage_config_table, &mem);
    (void)printf("tidemq-storage: a storage node of a TideMQ cluster\n\n"
                 "  tidemq-storage --data DIR --tls DIR --meta HOST:PORT [--name value ...]\n\n%s",
        text);
    mem_free(&mem, text);
    exit(0);
}

static void parse(struct storage_config *config, int argc, char **argv)
{
    struct config_error error;

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            help();
        if (strcmp(argv[i], "--version") == 0) {
            (void)printf("tidemq-storage %s\n", TIDE_VERSION);
            exit(0);
        }
    }
    config_defaults(&storage_config_table, config);
    if (env_uv_config_parse(&storage_config_table, config, argc, argv, &error) != STATUS_OK)
        die("%s", error.text);
    if (config->data[0] == 0)
        die("%s", "--data: names no directory; see --help");
    if (config->tls[0] == 0)
        die("%s", "--tls: names no directory with node.pem, node.key and ca.pem; see --help");
}

static struct bytes load(struct storage_main *program, const char *name)
{
    char path[ENV_PATH_BYTES_MAX + CONFIG_TEXT_BYTES_MAX];
    char *text = NULL;
    size_t text_bytes = 0;

    (void)text_format(path, sizeof(path), "%s/%s", program->config.tls, name);
    if (strstr(name, ".key") != NULL)
        env_uv_process_own(program->env, path);
    enum status status = env_uv_load_file(program->env, path, PEM_BYTES_MAX, &text, &text_bytes);
    if (status != STATUS_OK)
        die("--tls: %s: %s", path, status_text(status));
    return bytes_make(text, text_bytes);
}

static struct tls_context *make_context(struct storage_main *program)
{
    struct tls_context_options options = {
        .certificate_pem = load(program, "node.pem"),
        .key_pem = load(program, "node.key"),
        .ca_pem = load(program, "ca.pem"),
        .verify_internal = true,
    };
    struct tls_context *context = NULL;
    char error[256];
    enum status status = tls_context_create(program->env, &options, &context, error);

    mem_free(program->env->mem, (void *)(uintptr_t)options.certificate_pem.base);
    mem_free(program->env->mem, (void *)(uintptr_t)options.key_pem.base);
    mem_free(program->env->mem, (void *)(uintptr_t)options.ca_pem.base);
    if (status != STATUS_OK)
        die("--tls: %s", error);
    return context;
}

static enum log_level level_of(const char *text)
{
    static const char *const names[] = { "debug", "info", "warn", "error" };
    static const enum log_level levels[] = { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcasecmp(text, names[i]) == 0)
            return levels[i];
    }
    die("--log-level: %s is not debug, info, warn or error", text);
}

/* ---- the node -------------------------------------------------------------------------------- */

static void on_files_closed(void *context)
{
    env_uv_stop(((struct storage_main *)context)->env);
}

static void on_stopped(void *context, enum status status, const char *reason)
{
    struct storage_main *program = (struct storage_main *)context;

    if (status != STATUS_OK) {
        (void)fprintf(stderr, "tidemq-storage: %s\n", reason);
        program->exit_code = 1;
    }
    if (program->admin != NULL)
        http_admin_close(program->admin);
    program->admin = NULL;
    tls_files_close(program->files, on_files_closed, program);
}

static void on_signal(void *context, int signal)
{
    struct storage_main *program = (struct storage_main *)context;

    if (signal == SIGHUP)
        tls_files_look(program->files);
    else
        storage_node_stop(program->node);
}

static const char *not_ready(void *context)
{
    return storage_node_not_ready(((struct storage_main *)context)->node);
}

static void on_scrape(void *context)
{
    storage_node_on_scrape(((struct storage_main *)context)->node);
}

static void admin_open(struct storage_main *program)
{
    struct http_admin_options options = {
        .env = program->env, .not_ready = not_ready, .on_scrape = on_scrape, .context = program
    };
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(bytes_from_text(program->config.http),
        options.address.host, sizeof(options.address.host), &options.address.port);

    if (status == STATUS_OK && options.address.port == 0)
        return;
    if (status == STATUS_OK)
        status = http_admin_open(&options, &program->admin, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        die("--http: %s is in use by process %u", program->config.http, holder_pid);
    if (status != STATUS_OK)
        die("--http: %s: %s", program->config.http, status_text(status));
}

int main(int argc, char **argv)
{
    struct storage_main program = { 0 };
    struct env_uv_options options = { .log_level = LOG_INFO };
    struct tls_peer self;

    env_uv_process_begin();
    parse(&program.config, argc, argv);
    options.log_level = level_of(program.config.log_level);
    tls_process_init();
    if (env_uv_create(&options, &program.env) != STATUS_OK)
        die("%s", "the event loop could not be made: too few descriptors or too little memory");
    if (!program.config.core_dumps)
        env_uv_process_seal();
    if (env_uv_descriptor_limit() < DESCRIPTORS_MIN)
        die("fewer than %d descriptors are allowed here: raise the limit (ulimit -n 1024)",
            DESCRIPTORS_MIN);
    if (env_wall_ms(program.env) < CLOCK_EARLIEST_MS)
        die("%s", "the clock says it is before 2020: set it first, certificates depend on it");
    struct storage_node_options node = { .env = program.env,
        .config = &program.config,
        .tls = make_context(&program),
        .on_stopped = on_stopped,
        .context = &program };
    if (!tls_context_self(node.tls, &self) || self.role != TLS_ROLE_STORAGE)
        die("%s", "--tls: node.pem is not the certificate of a storage node");
    memcpy(node.cluster.bytes, self.cluster_uuid, sizeof(self.cluster_uuid));
    memcpy(node.node.bytes, self.node_uuid, sizeof(self.node_uuid));
    env_uv_process_own(program.env, program.config.data);
    program.files = tls_files_create(program.env, program.config.tls, env_uv_process_own);
    tls_files_add(program.files, "node", node.tls, true);
    program.node = storage_node_create(&node);
    admin_open(&program);
    env_uv_on_signal(program.env, on_signal, &program);
    env_uv_run(program.env);
    tls_files_destroy(program.files);
    storage_node_destroy(program.node);
    tls_context_destroy(node.tls);
    env_uv_destroy(program.env);
    return program.exit_code;
}
