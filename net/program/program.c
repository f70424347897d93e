/* See program.h. tidemq-compute words some refusals in its own way; scripts may look for them. */
#include "net/program/program_private.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/config/flags.h"
#include "net/proto/meta_rpc.h"
#include "net/program/start_refusal.h"

#define DESCRIPTORS_MIN   256
#define CLOCK_EARLIEST_MS 1577836800000u /* 2020: a clock before it was never set */
#define ERROR_BYTES       256
#define TLS_REMEDY                                                                                 \
    "Put a good copy back, or issue the node a new certificate. In a cluster of `tidectl dev`, "   \
    "delete the file and run `dev down` and `dev up`"

static bool is_compute(const struct program *program)
{
    return program->role == TLS_ROLE_COMPUTE;
}

void program_die(const struct program *program, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)fprintf(stderr, "%s: ", program->name);
    (void)vfprintf(stderr, format, arguments);
    (void)fputc('\n', stderr);
    va_end(arguments);
    exit(1);
}

void program_fail(struct program *program, const char *reason)
{
    (void)fprintf(stderr, "%s: %s\n", program->name, reason);
    program->exit_code = 1;
}

/* ---- settings -------------------------------------------------------------------------------- */

static NO_RETURN void config_die(const struct program *program, const char *path, const char *what)
{
    program_die(program, "--config: %s: %s", path, what);
}

/* `text` has TEXT_DECODED_BYTES(PROGRAM_CONFIG_BYTES_MAX). */
static void config_read(const struct program *program, const char *path, char *text)
{
    char raw[PROGRAM_CONFIG_BYTES_MAX];
    FILE *file = fopen(path, "re");

    if (file == NULL)
        config_die(program, path, "it cannot be opened. Check the path and its permissions");
    size_t size_bytes = fread(raw, 1, sizeof(raw), file);
    bool is_bad = ferror(file) != 0 || size_bytes == sizeof(raw) ||
                  text_decode(bytes_make(raw, size_bytes), text, &size_bytes) != STATUS_OK;
    (void)fclose(file);
    if (is_bad)
        config_die(program, path, "it is not a text file of less than 64 KiB. Check the path");
}

/* Returns only if neither --help nor --version is asked for. */
static void answer_questions(
    const struct program *program, const struct config_table *table, int argc, char **argv)
{
    struct flags flags = { .argv = argv, .argc = argc, .next_index = 1 };
    struct flags_argument argument;

    if (is_compute(program) && argc != 2)
        return;
    while (flags_next(&flags, &argument)) {
        if (flags_match_switch(&argument, "help", 'h')) {
            struct mem mem;

            mem_init(&mem, 0);
            (void)printf("%s: %s\n\n%s", program->name, program->usage, config_help(table, &mem));
            mem_release_all(&mem);
            exit(0);
        }
        if (flags_match_switch(&argument, "version", 0)) {
            (void)printf("%s %s\n", program->name, TIDE_VERSION);
            exit(0);
        }
    }
}

void program_sources_read(const struct program *program, const struct config_table *table, int argc,
    char **argv, struct program_sources *out)
{
    struct flags flags = { .argv = argv, .argc = argc, .next_index = 1 };
    struct flags_argument argument;
    const char *path = NULL;
    int count = 0;

    env_uv_process_begin();
    answer_questions(program, table, argc, argv);
    out->arguments[count++] = argv[0];
    while (flags_next(&flags, &argument)) {
        if (flags_match(&argument, "config", 0)) {
            if (path != NULL)
                config_die(program, path, "only one settings file is allowed");
            path = flags_take_value(&flags, &argument);
            if (path == NULL)
                program_die(program, "--config: the file name is missing");
            continue;
        }
        if (count == PROGRAM_ARGUMENTS_MAX)
            program_die(
                program, "too many arguments: put the settings into a file, and use --config");
        out->arguments[count++] = argument.text;
    }
    out->argument_count = count;
    out->text[0] = out->overrides[0] = 0;
    if (path != NULL)
        config_read(program, path, out->text);
}

static const struct config_entry *setting_find(const struct config_table *table, const char *name)
{
    for (uint32_t i = 0; i < table->count; i++) {
        if (strcmp(table->entries[i].name, name) == 0)
            return &table->entries[i];
    }
    return NULL;
}

void *program_setting(const struct program_settings *settings, const char *name)
{
    const struct config_entry *entry = setting_find(settings->table, name);

    return entry == NULL ? NULL : (char *)settings->config + entry->offset;
}

bool program_setting_is_said(const struct program_settings *settings, const char *name)
{
    const struct config_entry *entry = setting_find(settings->table, name);

    return entry != NULL && settings->is_said[entry - settings->table->entries];
}

/* No setting can be given a control character: a text that still is one was not given at all. */
void program_sources_apply(
    struct program_settings *settings, struct program_sources *sources, const char *remembered)
{
    const struct config_table *table = settings->table;
    const uint64_t never = UINT64_MAX; /* likewise for a duration */
    char *config = (char *)settings->config;
    struct config_error error;

    ASSERT(table->count <= ARRAY_COUNT(settings->is_said));
    config_defaults(table, config);
    program_memory_fit(table, config, settings->program->memory_bytes);
    for (uint32_t i = 0; i < table->count; i++) {
        if (table->entries[i].type == CONFIG_TYPE_TEXT)
            config[table->entries[i].offset] = '\n';
        if (table->entries[i].type == CONFIG_TYPE_DURATION)
            memcpy(config + table->entries[i].offset, &never, sizeof(never));
    }
    if (config_parse_text(table, config, remembered, &error) != STATUS_OK) {
        char what[sizeof(error.text) + 32];

        (void)text_format(what, sizeof(what), "is damaged: %s", error.text);
        program_check_refuse_conf(settings->program, settings->data, what);
    }
    if (config_parse_text(table, config, sources->text, &error) != STATUS_OK ||
        config_parse_args(table, config, sources->argument_count, sources->arguments, &error) !=
            STATUS_OK ||
        config_parse_text(table, config, sources->overrides, &error) != STATUS_OK)
        program_die(settings->program, "%s", error.text);
    for (uint32_t i = 0; i < table->count; i++) {
        const struct config_entry *entry = &table->entries[i];
        char *text = config + entry->offset;

        settings->is_said[i] = entry->type == CONFIG_TYPE_TEXT && text[0] != '\n' && text[0] != 0;
        if (entry->type == CONFIG_TYPE_TEXT && text[0] == '\n')
            (void)text_copy(text, CONFIG_TEXT_BYTES_MAX, bytes_from_text(entry->default_text));
        if (entry->type != CONFIG_TYPE_DURATION)
            continue;
        settings->is_said[i] = memcmp(text, &never, sizeof(never)) != 0;
        if (!settings->is_said[i])
            memcpy(text, &entry->default_number, sizeof(never));
    }
}

void program_zone(const struct program *program, char zone[CONFIG_TEXT_BYTES_MAX])
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";

    if (zone[0] == 0) {
        env_uv_process_host(zone, CONFIG_TEXT_BYTES_MAX);
        zone[u64_min(strspn(zone, letters), META_ZONE_BYTES_MAX)] = 0; /* no reason not to start */
    }
    if (zone[strspn(zone, letters)] != 0 || strlen(zone) > META_ZONE_BYTES_MAX)
        program_die(program,
            "--zone: a zone name can have at most %u letters, digits, '.', '-' and '_'",
            META_ZONE_BYTES_MAX);
}

enum log_level program_log_level(const struct program *program, const char *text)
{
    static const char *const names[] = {
        [LOG_DEBUG] = "debug", [LOG_INFO] = "info", [LOG_WARN] = "warn", [LOG_ERROR] = "error"
    };

    for (unsigned level = 0; level < ARRAY_COUNT(names); level++) {
        if (strcasecmp(text, names[level]) == 0)
            return (enum log_level)level;
    }
    if (is_compute(program))
        program_die(program, "--log-level: debug, info, warn or error, not %s", text);
    program_die(program, "--log-level: %s is not debug, info, warn or error", text);
}

/* ---- the start ------------------------------------------------------------------------------- */

void program_open(
    struct program *program, enum log_level level, const char *tls_directory, bool may_dump_core)
{
    const struct env_uv_options options = { .log_level = level };

    tls_process_init();
    if (env_uv_create(&options, &program->env) != STATUS_OK)
        program_die(program, PROGRAM_NO_LOOP);
    if (!may_dump_core)
        env_uv_process_seal();
    if (env_uv_descriptor_limit() < DESCRIPTORS_MIN)
        program_die(program,
            "this process may open fewer than %d descriptors: raise the limit (ulimit -n 1024)",
            DESCRIPTORS_MIN);
    if (env_wall_ms(program->env) < CLOCK_EARLIEST_MS)
        program_die(program,
            "the system clock is set to a time before 2020. Correct it, because %s depend on it",
            is_compute(program) ? "certificates and times" : "certificates");
    if (program->unreachable != NULL)
        LOG_EVENT(program->env, LOG_WARN, "node.unreachable", "setting=%s", program->unreachable);
    program->tls_directory = tls_directory;
    program->tls = program_context(
        program, (struct tls_context_options){ .verify_internal = true }, "node.pem", "node.key");
}

static bool is_in_public_directory(const struct program *program, const char *name)
{
    return program->public_directory != NULL && program->public_directory[0] != 0 &&
           strncmp(name, "public.", strlen("public.")) == 0;
}

char *program_load(const struct program *program, const char *name, struct bytes *out)
{
    const bool is_apart = is_in_public_directory(program, name);
    char path[PROGRAM_PATH_BYTES];
    char *text = NULL;
    size_t text_bytes = 0;

    (void)text_format(path, sizeof(path), "%s/%s",
        is_apart ? program->public_directory : program->tls_directory, name);
    if (!is_apart && strstr(name, ".key") != NULL)
        env_uv_process_own(program->env, path);
    enum status status = env_uv_load_file(
        program->env, path, is_compute(program) ? KIB(64) : KIB(256), &text, &text_bytes);
    if (status == STATUS_NOT_FOUND && is_apart)
        program_die(program, "%s is missing: check --public-tls", path);
    if (status == STATUS_NOT_FOUND)
        program_die(program, "%s is missing: check --tls. " TLS_REMEDY, path);
    if (status != STATUS_OK)
        program_die(program, "%s: %s", path, refusal_of_file(status));
    *out = bytes_make(text, text_bytes);
    return text;
}

struct tls_context *program_context(const struct program *program,
    struct tls_context_options options, const char *certificate, const char *key)
{
    char *certificate_pem = program_load(program, certificate, &options.certificate_pem);
    char *key_pem = program_load(program, key, &options.key_pem);
    char *ca_pem =
        options.verify_internal ? program_load(program, "ca.pem", &options.ca_pem) : NULL;
    struct tls_context *context = NULL;
    char error[ERROR_BYTES], damage[PROGRAM_FLAW_BYTES];
    enum tls_flaw flaw =
        options.verify_internal
            ? tls_certificate_flaw(options.certificate_pem, options.key_pem, options.ca_pem)
            : tls_certificate_pair_flaw(options.certificate_pem, options.key_pem);
    const bool is_apart = is_in_public_directory(program, certificate);
    const char *directory = is_apart ? program->public_directory : program->tls_directory;
    const char *remedy = is_apart ? "Put a good pair into --public-tls" : TLS_REMEDY;

    if (flaw != TLS_FLAW_NONE) {
        program_check_describe(flaw, directory, certificate, key, damage);
        program_die(program, "%s. %s", damage, remedy);
    }
    if (tls_context_create(program->env, &options, &context, error) != STATUS_OK)
        program_die(program, "%s/%s: %s %s", directory, certificate, error, remedy);
    mem_free(program->env->mem, certificate_pem);
    mem_free(program->env->mem, key_pem);
    mem_free(program->env->mem, ca_pem);
    return context;
}

void program_identify(struct program *program, const char *noun)
{
    struct tls_peer self;

    if (!tls_context_self(program->tls, &self) || self.role != program->role)
        program_die(program,
            "%s/node.pem is not the certificate of a %s node: check --tls. " TLS_REMEDY,
            program->tls_directory, noun);
    memcpy(program->cluster.bytes, self.cluster_uuid, sizeof(self.cluster_uuid));
    memcpy(program->node.bytes, self.node_uuid, sizeof(self.node_uuid));
}

void program_watch_files(struct program *program)
{
    program->files = tls_files_create(program->env, program->tls_directory, env_uv_process_own);
    tls_files_add(program->files, "node", program->tls, true);
}

void program_watch_public(struct program *program, struct tls_context *context)
{
    if (is_in_public_directory(program, "public.pem"))
        tls_files_add_from(program->files, program->public_directory, "public", context);
    else
        tls_files_add(program->files, "public", context, false);
}

bool program_open_admin(const struct program *program, struct http_admin_options options,
    const char *flag, const char *address, struct http_admin **out,
    char reason[PROGRAM_REASON_BYTES])
{
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(bytes_from_text(address), options.address.host,
        sizeof(options.address.host), &options.address.port);

    options.env = program->env;
    if (status == STATUS_OK)
        status = http_admin_open(&options, out, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        (void)text_format(reason, PROGRAM_REASON_BYTES,
            "%s: %s is in use by process %u. " REFUSAL_PORT_IN_USE, flag, address, holder_pid);
    else
        (void)text_format(
            reason, PROGRAM_REASON_BYTES, "%s: %s: %s", flag, address, refusal_of_port(status));
    return status == STATUS_OK;
}

/* ---- running --------------------------------------------------------------------------------- */

static void on_signal(void *context, int signal)
{
    struct program *program = (struct program *)context;

    if (signal != SIGHUP) {
        program_notify_stop(program);
        program->stop(program);
        return;
    }
    tls_files_look(program->files);
    if (program->on_hangup != NULL)
        program->on_hangup(program);
}

void program_run(struct program *program)
{
    env_uv_on_signal(program->env, on_signal, program);
    program_memory_log(program);
    program_notify_start(program);
    program_renew_start(program);
    env_uv_run(program->env);
    env_uv_on_signal(program->env, NULL, NULL); /* the exit status says why the node ended */
    tls_files_destroy(program->files);
}

static void on_files_closed(void *context)
{
    env_uv_stop((struct env *)context);
}

static void on_renewal_closed(struct program *program)
{
    tls_files_close(program->files, on_files_closed, program->env);
}

void program_stopped(struct program *program)
{
    program_notify_stop(program);
    program_renew_close(program, on_renewal_closed);
}
