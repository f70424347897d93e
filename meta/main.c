/* tidemq-meta: one metadata node with its console. SIGTERM and SIGINT close it in order; a
 * leader hands over first. */
#include "base/env_uv/env_uv_child.h"
#include "base/env_uv/env_uv_http.h"
#include "base/sql.h"
#include "base/text.h"
#include "meta/elastic/autoscaler.h"
#include "meta/console/console.h"
#include "meta/console/oidc/oidc_keys.h"
#include "meta/console/oidc/oidc_roles.h"
#include "meta/node/metadata_node.h"
#include "meta/security/seal.h"
#include "meta/state/token.h"
#include "meta/upgrade.h"
#include "net/program/program.h"
#include "net/tls_certificate.h"

#define PASSWORD_FILE_BYTES_MAX 4096
#define PASSWORD_LOOK_MS        2000

struct meta_main {
    struct program program;
    struct meta_config config;
    struct metadata_node *node;
    struct http_admin *admin;
    struct console *console;
    struct http_admin *secure;      /* --https */
    struct tls_context *public_tls; /* it proves a pair before that port gets it; NULL: no port */
    char *public_pem, *public_key;
    char *ca_pem, *ca_key; /* of a new cluster, until its state has them */
    struct env_timer password_timer;
    bool is_password_refused; /* and that was logged */
    bool is_closing;
};

/* ---- the console's secrets ------------------------------------------------------------------- */

static void public_keep(struct meta_main *self, struct bytes certificate, struct bytes key)
{
    struct mem *mem = self->program.env->mem;

    mem_free(mem, self->public_pem);
    mem_free(mem, self->public_key);
    self->public_pem = (char *)mem_alloc(mem, certificate.size_bytes + 1);
    self->public_key = (char *)mem_alloc(mem, key.size_bytes + 1);
    (void)text_copy(self->public_pem, certificate.size_bytes + 1, certificate);
    (void)text_copy(self->public_key, key.size_bytes + 1, key);
}

static void public_load(struct meta_main *self)
{
    struct tls_context_options options = { .is_public_port = true };

    self->program.public_directory = self->config.public_tls;
    self->public_tls = program_context(&self->program, options, "public.pem", "public.key");
    self->public_pem = program_load(&self->program, "public.pem", &options.certificate_pem);
    self->public_key = program_load(&self->program, "public.key", &options.key_pem);
}

/* Without a usable password no operator logs in. */
static void password_load(struct meta_main *self, const char *path)
{
    struct env *env = self->program.env;
    char *text = NULL;
    size_t text_bytes = 0;
    enum status status = env_uv_load_file(env, path, PASSWORD_FILE_BYTES_MAX, &text, &text_bytes);
    bool is_usable = console_set_password(self->console, bytes_make(text, text_bytes));
    bool is_refused = !is_usable && status != STATUS_NOT_FOUND;

    if (is_refused && !self->is_password_refused)
        LOG_EVENT(env, LOG_WARN, "console.password_refused", "file=%s reason=\"%s\"", path,
            status != STATUS_OK ? status_text(status) : "it is not one line of 16 to 255 bytes");
    self->is_password_refused = is_refused;
    if (text != NULL)
        explicit_bzero(text, text_bytes);
    mem_free(env->mem, text);
}

/* Kubernetes sends no signal when a mounted Secret changes. */
static void on_password_timer(struct env_timer *timer)
{
    struct meta_main *self = CONTAINER_OF(timer, struct meta_main, password_timer);

    password_load(self, self->config.console_password_file);
    env_timer_after_ms(self->program.env, timer, PASSWORD_LOOK_MS, on_password_timer);
}

/* At the start and at each SIGHUP. The console's key is a secret also while no port uses it. */
static void secrets_load(struct program *program)
{
    struct meta_main *self = CONTAINER_OF(program, struct meta_main, program);
    char path[PROGRAM_PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/public.key", self->config.tls);
    env_uv_process_own(program->env, path);
    if (self->public_tls == NULL || self->is_closing)
        return;
    self->is_password_refused = false;
    if (self->config.console_password_file[0] != 0) {
        env_timer_stop(program->env, &self->password_timer);
        on_password_timer(&self->password_timer);
        return;
    }
    (void)text_format(path, sizeof(path), "%s/console.password", self->config.tls);
    env_uv_process_own(program->env, path);
    password_load(self, path);
}

/* ---- the cluster's CA ------------------------------------------------------------------------ */

/* The key that `tidectl cluster init` has left says that a cluster is to be made here. */
static struct enrol_authority founding_load(struct meta_main *self)
{
    struct enrol_authority founding = { .key = BYTES_NONE };
    char path[PROGRAM_PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/ca.key", self->config.tls);
    if (self->program.data == NULL || !env_uv_store_exists(path))
        return founding;
    self->ca_key = program_load(&self->program, "ca.key", &founding.key);
    self->ca_pem = program_load(&self->program, "ca.pem", &founding.certificate);
    if (tls_certificate_pair_flaw(founding.certificate, founding.key) != TLS_FLAW_NONE)
        program_die(&self->program,
            "%s is damaged: it is not the key of ca.pem. If the node has never served, empty %s "
            "and run `tidectl cluster init` again. Otherwise delete the file",
            path, self->config.data);
    self->config.bootstrap = true;
    self->config.join[0] = 0; /* all voters may share one file of settings */
    return founding;
}

static void on_founded(void *context)
{
    struct meta_main *self = (struct meta_main *)context;
    char path[PROGRAM_PATH_BYTES];

    explicit_bzero(self->ca_key, strlen(self->ca_key));
    (void)text_format(path, sizeof(path), "%s/ca.key", self->config.tls);
    enum status status = env_uv_store_remove(path);
    if (status != STATUS_OK)
        LOG_EVENT(self->program.env, LOG_WARN, "authority.key_left", "path=%s reason=\"%s\"", path,
            status_text(status));
}

static MUST_USE enum status seal_file_load(const struct meta_config *config, struct seal_file *out)
{
    char path[PROGRAM_PATH_BYTES], text[SEAL_FILE_BYTES_MAX + 1];

    if (config->seal_key[0] != 0)
        (void)text_format(path, sizeof(path), "%s", config->seal_key);
    else
        (void)text_format(path, sizeof(path), "%s/" SEAL_FILE_NAME, config->data);
    TRY(env_uv_store_read(path, text, sizeof(text)));
    enum status status = seal_file_decode(bytes_from_text(text), out);
    explicit_bzero(text, sizeof(text));
    return status;
}

static MUST_USE enum status ca_unseal(
    struct env *env, struct store *store, const struct seal_file *keys, struct tls_ca **out)
{
    uint8_t bytes[ENROL_PEM_BYTES_MAX];
    struct writer clear = writer_make(bytes, sizeof(bytes));
    struct enrol_authority stored;

    TRY(token_authority(store, store_scratch(store), &stored));
    const struct seal_key *key = seal_file_find(keys, seal_fingerprint(stored.key));
    if (key == NULL)
        return STATUS_NOT_FOUND;
    TRY(seal_unwrap(key, BYTES_LITERAL("authority"), stored.key, &clear)); /* see authority.c */
    enum status status = tls_ca_load(env, stored.certificate, writer_slice(&clear), out);
    explicit_bzero(bytes, sizeof(bytes));
    return status;
}

/* For a voter whose certificates are damaged. The node cannot open without them, so the state is
 * read here. */
static enum status open_ca(struct program *program, struct env *env, struct tls_ca **out)
{
    const struct meta_config *config = &CONTAINER_OF(program, struct meta_main, program)->config;
    char path[PROGRAM_PATH_BYTES];
    const struct store_options options = { .mem = env->mem, .path = path, .read_only = true };
    struct seal_file keys;
    struct store *store;

    (void)text_format(path, sizeof(path), "%s/state.db", config->data);
    TRY(store_open(&options, &store));
    enum status status = seal_file_load(config, &keys);
    if (status == STATUS_OK)
        status = ca_unseal(env, store, &keys, out);
    explicit_bzero(&keys, sizeof(keys));
    store_close(store);
    return status;
}

static enum status certify(
    struct program *program, struct bytes request, struct writer *out, const char **why)
{
    struct meta_main *self = CONTAINER_OF(program, struct meta_main, program);

    return self->is_closing ? STATUS_AGAIN : metadata_node_certify(self->node, request, out, why);
}

/* ---- the node's callbacks -------------------------------------------------------------------- */

static void on_closed(void *context)
{
    struct meta_main *self = (struct meta_main *)context;

    self->node = NULL;
    program_stopped(&self->program);
}

static void on_console_closed(void *context)
{
    metadata_node_close(((struct meta_main *)context)->node, on_closed);
}

static const char *waits_for(struct program *program)
{
    return metadata_node_waits_for(CONTAINER_OF(program, struct meta_main, program)->node);
}

static void on_left(void *context)
{
    struct meta_main *self = (struct meta_main *)context;

    console_close(self->console, on_console_closed, self);
    self->console = NULL;
}

static void stop(struct program *program)
{
    struct meta_main *self = CONTAINER_OF(program, struct meta_main, program);

    if (self->is_closing)
        return;
    self->is_closing = true;
    env_timer_stop(program->env, &self->password_timer);
    http_admin_close(self->admin);
    http_admin_close(self->secure);
    self->admin = self->secure = NULL;
    metadata_node_leave(self->node, on_left);
}

static void on_failed(void *context, const char *reason)
{
    struct program *program = &((struct meta_main *)context)->program;

    program_fail(program, reason);
    if (metadata_node_is_removed(((struct meta_main *)context)->node))
        program->exit_code = META_DRAINED_EXIT; /* a supervisor leaves it down */
    stop(program);
}

static const char *not_ready(void *context)
{
    return metadata_node_not_ready(((struct meta_main *)context)->node);
}

static void on_scrape(void *context)
{
    metadata_node_on_scrape(((struct meta_main *)context)->node);
}

static void on_request(struct http_admin_request *request, void *context)
{
    console_on_request(((struct meta_main *)context)->console, request);
}

/* False: `reason` says why not. */
static bool port_open(struct meta_main *self, bool is_secure, char reason[PROGRAM_REASON_BYTES])
{
    struct http_admin_options options = { .not_ready = not_ready,
        .on_scrape = on_scrape,
        .on_request = on_request,
        .context = self,
        .takes_changes = true };

    if (!is_secure)
        return program_open_admin(
            &self->program, options, "--http", self->config.http, &self->admin, reason);
    options.certificate_pem = self->public_pem;
    options.key_pem = self->public_key;
    return program_open_admin(
        &self->program, options, "--https", self->config.https, &self->secure, reason);
}

static void on_open(void *context, enum status status, const char *reason)
{
    struct meta_main *self = (struct meta_main *)context;
    char why[PROGRAM_REASON_BYTES];

    if (self->is_closing)
        return;
    if (status != STATUS_OK)
        on_failed(self, reason);
    else if (!port_open(self, false, why) ||
             (self->public_tls != NULL && !port_open(self, true, why)))
        on_failed(self, why);
}

/* The library takes a pair when a port opens. A console that stays shut does not end a voter. */
static void on_pair(void *context, const char *name, struct bytes certificate, struct bytes key)
{
    struct meta_main *self = (struct meta_main *)context;
    char why[PROGRAM_REASON_BYTES];

    if (strcmp(name, "public") != 0 || self->is_closing ||
        (self->secure != NULL && bytes_equal_text(certificate, self->public_pem)))
        return;
    public_keep(self, certificate, key);
    if (self->admin == NULL) /* on_open is still to come */
        return;
    http_admin_close(self->secure);
    self->secure = NULL;
    if (!port_open(self, true, why))
        LOG_EVENT(self->program.env, LOG_ERROR, "console.not_open", "reason=\"%s\"", why);
}

/* ---- the start ------------------------------------------------------------------------------- */

static void config_check(const struct program *program, const struct meta_config *config)
{
    if (autoscaler_check(config) != NULL)
        program_die(program, "%s", autoscaler_check(config));
    if (upgrade_check(config->finalize) != NULL)
        program_die(program, "%s", upgrade_check(config->finalize));
    if (oidc_keys_check(config) != NULL)
        program_die(program, "%s", oidc_keys_check(config));
    if (oidc_roles_fault(config->oidc_roles) != NULL)
        program_die(program,
            "--oidc-roles: \"%s\" does not begin with GROUP=ROLE. A role is administrator, viewer, "
            "INSTANCE:owner or INSTANCE:viewer",
            oidc_roles_fault(config->oidc_roles));
    if (config->data[0] == 0)
        program_die(program, "--data: names no directory; see --help");
    if (config->ack_quorum > config->replicas)
        program_die(program, "--default-ack-quorum: %llu is above --default-replicas %llu",
            (unsigned long long)config->ack_quorum, (unsigned long long)config->replicas);
}

/* --cluster may only agree with the certificate. */
static void cluster_check(const struct program *program, const char *cluster)
{
    struct uuid wanted;

    if (cluster[0] == 0)
        return;
    if (text_parse_hex(bytes_from_text(cluster), wanted.bytes, sizeof(wanted.bytes)) != STATUS_OK)
        program_die(program, "--cluster: %s is not 32 hex digits", cluster);
    if (!uuid_equal(wanted, program->cluster))
        program_die(program,
            "--cluster: %s/node.pem is of another cluster than %s. Put this node's own certificate "
            "back, or correct --cluster",
            program->tls_directory, cluster);
}

int main(int argc, char **argv)
{
    struct meta_main self = {
        .program = { .name = "tidemq-meta",
            .usage = "the metadata node of a TideMQ cluster\n\n"
                     "  tidemq-meta --data DIR --join HOST --token TOKEN --advertise HOST\n"
                     "  tidemq-meta --data DIR            (also after tidectl cluster init)\n"
                     "  tidemq-meta --data DIR --tls DIR [--bootstrap] [--name value ...]",
            .role = TLS_ROLE_META,
            .stop = stop,
            .certify = certify,
            .open_ca = open_ca,
            .on_hangup = secrets_load }
    };
    struct program *program = &self.program;
    const struct meta_config *config = &self.config;

    sql_process_init();
    program_parse(program, &meta_config_table, &self.config, argc, argv);
    program_zone(program, self.config.zone);
    config_check(program, config);
    enum log_level level = program_log_level(program, config->log_level);
    if (config->tls[0] == 0)
        program_die(program, PROGRAM_NO_TLS);
    program_open(program, level, config->tls, config->core_dumps);
    env_uv_heap_keep_small(program->env);
    program_identify(program, "metadata");
    cluster_check(program, config->cluster);
    env_uv_process_own(program->env, config->data);
    if (config->seal_key[0] != 0)
        env_uv_process_own(program->env, config->seal_key);
    program_watch_files(program);
    if (config->https[0] != 0) {
        public_load(&self);
        program_watch_public(program, self.public_tls);
        tls_files_observe(program->files, on_pair, &self);
    }

    const struct metadata_node_options options = { .env = program->env,
        .config = config,
        .tls = program->tls,
        .cluster = program->cluster,
        .node = program->node,
        .founding = founding_load(&self),
        .on_founded = on_founded,
        .on_open = on_open,
        .on_failed = on_failed,
        .context = &self };
    self.node = metadata_node_create(&options);
    env_uv_http_start(program->env);
    self.console = console_create(self.node, &options, env_uv_child_runner());
    secrets_load(program);
    program->waits_for = waits_for;
    program_run(program);

    env_uv_http_stop(program->env);
    tls_context_destroy(program->tls);
    tls_context_destroy(self.public_tls);
    mem_free(program->env->mem, self.public_pem);
    mem_free(program->env->mem, self.public_key);
    mem_free(program->env->mem, self.ca_pem);
    tls_key_free(program->env->mem, self.ca_key);
    env_uv_destroy(program->env);
    return program->exit_code;
}
