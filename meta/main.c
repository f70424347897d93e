/* tidemq-meta: parse, make the env, run one metadata node. Start-up errors print one line for a
 * person and exit 1; SIGTERM and SIGINT close in order and exit 0. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/env_uv/env_uv.h"
#include "base/sql.h"
#include "base/text.h"
#include "meta/elastic/autoscaler.h"
#include "meta/console/console.h"
#include "meta/metadata_node.h"
#include "net/http_admin.h"
#include "net/proto/meta_rpc.h"
#include "net/tls_files.h"

#define PEM_BYTES_MAX           (256u << 10)
#define PASSWORD_FILE_BYTES_MAX 4096
#define REASON_BYTES            (CONFIG_TEXT_BYTES_MAX + 64)
#define DESCRIPTORS_MIN         256
#define CLOCK_EARLIEST_MS       1577836800000ull /* 2020-01-01 */

struct meta_main {
    struct meta_config config;
    struct env *env;
    struct metadata_node *voter;
    struct http_admin *admin;
    struct console *console;
    struct http_admin *secure;      /* --https */
    struct tls_context *public_tls; /* it proves a pair before that port gets it; NULL: no port */
    char *public_pem, *public_key;
    struct tls_files *files;
    bool is_closing;
    int exit_code;
};

static NO_RETURN void die(const char *format, ...) PRINTF_LIKE(1, 2);
static NO_RETURN void die(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)fputs("tidemq-meta: ", stderr);
    (void)vfprintf(stderr, format, args);
    (void)fputc('\n', stderr);
    va_end(args);
    exit(1);
}

static void help(void)
{
    struct mem mem;

    mem_init(&mem, 0);
    char *text = config_help(&meta_config_table, &mem);
    (void)printf("tidemq-meta: the metadata node of a TideMQ cluster\n\n"
                 "  tidemq-meta --data DIR --tls DIR [--bootstrap] [--name value ...]\n\n%s",
        text);
    mem_free(&mem, text);
    exit(0);
}

static void parse(struct meta_config *config, int argc, char **argv)
{
    struct config_error error;

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            help();
        if (strcmp(argv[i], "--version") == 0) {
            (void)printf("tidemq-meta %s\n", TIDE_VERSION);
            exit(0);
        }
    }
    config_defaults(&meta_config_table, config);
    if (env_uv_config_parse(&meta_config_table, config, argc, argv, &error) != STATUS_OK)
        die("%s", error.text);
    if (autoscaler_check(config) != NULL)
        die("%s", autoscaler_check(config));
    if (config->data[0] == 0)
        die("%s", "--data: names no directory; see --help");
    if (config->ack_quorum > config->replicas)
        die("--default-ack-quorum: %llu is above --default-replicas %llu",
            (unsigned long long)config->ack_quorum, (unsigned long long)config->replicas);
}

static struct bytes load(struct meta_main *program, const char *name)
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

static struct tls_context *make_context(struct meta_main *program)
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

static void public_keep(struct meta_main *program, struct bytes certificate, struct bytes key)
{
    struct mem *mem = program->env->mem;

    mem_free(mem, program->public_pem);
    mem_free(mem, program->public_key);
    program->public_pem = (char *)mem_alloc(mem, certificate.size_bytes + 1);
    program->public_key = (char *)mem_alloc(mem, key.size_bytes + 1);
    (void)text_copy(program->public_pem, certificate.size_bytes + 1, certificate);
    (void)text_copy(program->public_key, key.size_bytes + 1, key);
}

static void public_load(struct meta_main *program)
{
    struct tls_context_options options = { .certificate_pem = load(program, "public.pem"),
        .key_pem = load(program, "public.key"),
        .is_public_port = true };
    char error[256];

    if (tls_context_create(program->env, &options, &program->public_tls, error) != STATUS_OK)
        die("--https: public.pem, public.key: %s", error);
    public_keep(program, options.certificate_pem, options.key_pem);
    mem_free(program->env->mem, (void *)(uintptr_t)options.certificate_pem.base);
    mem_free(program->env->mem, (void *)(uintptr_t)options.key_pem.base);
}

/* The console's key is a secret also while no port uses it. */
static void public_own(struct meta_main *program)
{
    char path[ENV_PATH_BYTES_MAX + CONFIG_TEXT_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/public.key", program->config.tls);
    env_uv_process_own(program->env, path);
}

/* Without a usable file no operator logs in. */
static void password_load(struct meta_main *program)
{
    char path[ENV_PATH_BYTES_MAX + CONFIG_TEXT_BYTES_MAX];
    char *text = NULL;
    size_t text_bytes = 0;

    if (program->public_tls == NULL || program->console == NULL)
        return;
    (void)text_format(path, sizeof(path), "%s/console.password", program->config.tls);
    env_uv_process_own(program->env, path);
    enum status status =
        env_uv_load_file(program->env, path, PASSWORD_FILE_BYTES_MAX, &text, &text_bytes);
    bool is_usable = console_set_password(program->console, bytes_make(text, text_bytes));
    if (!is_usable && status != STATUS_NOT_FOUND)
        LOG_EVENT(program->env, LOG_WARN, "console.password_refused", "file=%s reason=\"%s\"", path,
            status != STATUS_OK ? status_text(status) : "it is not one line of 16 to 255 bytes");
    if (text != NULL)
        explicit_bzero(text, text_bytes);
    mem_free(program->env->mem, text);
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

/* ---- the node's callbacks -------------------------------------------------------------------- */

static void on_files_closed(void *context)
{
    env_uv_stop(((struct meta_main *)context)->env);
}

static void on_closed(void *context)
{
    struct meta_main *program = (struct meta_main *)context;

    program->voter = NULL;
    tls_files_close(program->files, on_files_closed, program);
}

static void on_console_closed(void *context)
{
    metadata_node_close(((struct meta_main *)context)->voter, on_closed);
}

static void close_all(struct meta_main *program)
{
    if (program->is_closing)
        return;
    program->is_closing = true;
    http_admin_close(program->admin);
    http_admin_close(program->secure);
    program->admin = program->secure = NULL;
    console_close(program->console, on_console_closed, program);
    program->console = NULL;
}

static void say_and_close(struct meta_main *program, const char *reason)
{
    (void)fprintf(stderr, "tidemq-meta: %s\n", reason);
    program->exit_code = 1;
    close_all(program);
}

static const char *not_ready(void *context)
{
    return metadata_node_not_ready(((struct meta_main *)context)->voter);
}

static void on_scrape(void *context)
{
    metadata_node_on_scrape(((struct meta_main *)context)->voter);
}

static void on_request(struct http_admin_request *request, void *context)
{
    console_on_request(((struct meta_main *)context)->console, request);
}

/* False: `reason` says why not. */
static bool port_open(struct meta_main *program, bool is_secure, char reason[REASON_BYTES])
{
    struct http_admin_options options = { .env = program->env,
        .not_ready = not_ready,
        .on_scrape = on_scrape,
        .on_request = on_request,
        .context = program,
        .certificate_pem = is_secure ? program->public_pem : NULL,
        .key_pem = is_secure ? program->public_key : NULL };
    const char *flag = is_secure ? "--https" : "--http";
    const char *address = is_secure ? program->config.https : program->config.http;
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(bytes_from_text(address), options.address.host,
        sizeof(options.address.host), &options.address.port);

    if (status == STATUS_OK)
        status =
            http_admin_open(&options, is_secure ? &program->secure : &program->admin, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        (void)text_format(
            reason, REASON_BYTES, "%s: %s is in use by process %u", flag, address, holder_pid);
    else
        (void)text_format(reason, REASON_BYTES, "%s: %s: %s", flag, address, status_text(status));
    return status == STATUS_OK;
}

static void on_open(void *context, enum status status, const char *reason)
{
    struct meta_main *program = (struct meta_main *)context;
    char why[REASON_BYTES];

    if (program->is_closing)
        return;
    if (status != STATUS_OK)
        say_and_close(program, reason);
    else if (!port_open(program, false, why) ||
             (program->public_tls != NULL && !port_open(program, true, why)))
        say_and_close(program, why);
}

/* The library takes a pair when a port opens. A console that stays shut does not end a voter. */
static void on_pair(void *context, const char *name, struct bytes certificate, struct bytes key)
{
    struct meta_main *program = (struct meta_main *)context;
    char why[REASON_BYTES];

    if (strcmp(name, "public") != 0 || program->is_closing ||
        (program->secure != NULL && bytes_equal_text(certificate, program->public_pem)))
        return;
    public_keep(program, certificate, key);
    if (program->admin == NULL) /* on_open is still to come */
        return;
    http_admin_close(program->secure);
    program->secure = NULL;
    if (!port_open(program, true, why))
        LOG_EVENT(program->env, LOG_ERROR, "console.not_open", "reason=\"%s\"", why);
}

static void on_failed(void *context, const char *reason)
{
    say_and_close((struct meta_main *)context, reason);
}

static void on_signal(void *context, int signal)
{
    struct meta_main *program = (struct meta_main *)context;

    if (signal != SIGHUP) {
        close_all(program);
        return;
    }
    tls_files_look(program->files);
    public_own(program);
    password_load(program);
}

/* Who we are comes from the certificate; --cluster may only agree with it. */
static void identify(struct meta_main *program, struct metadata_node_options *options)
{
    struct tls_peer self;
    struct uuid wanted;

    if (!tls_context_self(options->tls, &self) || self.role != TLS_ROLE_META)
        die("%s", "--tls: node.pem is not the certificate of a metadata node");
    memcpy(options->cluster.bytes, self.cluster_uuid, sizeof(self.cluster_uuid));
    memcpy(options->node.bytes, self.node_uuid, sizeof(self.node_uuid));
    if (program->config.cluster[0] == 0)
        return;
    if (text_parse_hex(bytes_from_text(program->config.cluster), wanted.bytes,
            sizeof(wanted.bytes)) != STATUS_OK)
        die("--cluster: %s is not 32 hex digits", program->config.cluster);
    if (!uuid_equal(wanted, options->cluster))
        die("--cluster: the certificate in --tls is of another cluster than %s",
            program->config.cluster);
}

int main(int argc, char **argv)
{
    struct meta_main program = { 0 };
    struct env_uv_options options = { .log_level = LOG_INFO };

    env_uv_process_begin();
    parse(&program.config, argc, argv);
    options.log_level = level_of(program.config.log_level);
    if (program.config.tls[0] == 0)
        die("%s", "--tls: names no directory with node.pem, node.key and ca.pem; see --help");
    sql_process_init();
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
    struct metadata_node_options voter = { .env = program.env,
        .config = &program.config,
        .tls = make_context(&program),
        .on_open = on_open,
        .on_failed = on_failed,
        .context = &program };
    identify(&program, &voter);
    env_uv_process_own(program.env, program.config.data);
    program.files = tls_files_create(program.env, program.config.tls, env_uv_process_own);
    tls_files_add(program.files, "node", voter.tls, true);
    if (program.config.https[0] != 0) {
        public_load(&program);
        tls_files_add(program.files, "public", program.public_tls, false);
        tls_files_observe(program.files, on_pair, &program);
    }
    program.voter = metadata_node_create(&voter);
    program.console = console_create(program.voter, &voter);
    public_own(&program);
    password_load(&program);
    env_uv_on_signal(program.env, on_signal, &program);
    env_uv_run(program.env);
    tls_files_destroy(program.files);
    tls_context_destroy(voter.tls);
    tls_context_destroy(program.public_tls);
    mem_free(program.env->mem, program.public_pem);
    mem_free(program.env->mem, program.public_key);
    env_uv_destroy(program.env);
    return program.exit_code;
}
