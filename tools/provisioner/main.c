/* See provisioner.h: settings, the watch, and the loop. */
#include <curl/curl.h>
#include <signal.h>
#include <unistd.h>

#include "base/text.h"
#include "net/program/program.h"
#include "tools/provisioner/lost_claims.h"
#include "tools/provisioner/provisioner.h"

#define CONFIG_NAME provisioner_config
#define CONFIG_DEF  "tools/provisioner/config.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"
#include "tools/admin/admin_file.h"
#include "tools/admin/admin_text.h"

#define META_TIMEOUT_MS 10000u
#define WATCH_PAUSE_MS  5u
#define REPEAT_MS       60000u /* of a line about something that stays wrong */

enum task { TASK_COMPUTE, TASK_STORAGE, TASK_LOST_CLAIMS, TASK_COUNT };

static void on_snapshot_begin(void *context)
{
    struct provisioner *self = (struct provisioner *)context;

    memset(&self->wish, 0, sizeof(self->wish));
    members_clear(&self->members);
}

static void on_row(const struct meta_row *row, void *context)
{
    struct provisioner *self = (struct provisioner *)context;

    self->is_changed |= wish_take(&self->wish, row);
    if (self->config.release[0] != 0)
        self->is_changed |= members_take(&self->members, row);
}

static void on_index(
    UNUSED uint64_t index, UNUSED uint64_t time_ms, bool is_snapshot, void *context)
{
    struct provisioner *self = (struct provisioner *)context;

    self->wish.is_whole |= is_snapshot;
    if (self->is_changed && self->is_waiting)
        admin_wake(&self->admin);
}

/* It keeps nothing, so it may end anywhere. As process 1 of a container it has to say so. */
static void on_signal(UNUSED int signal)
{
    _exit(0);
}

/* A voter that is cut off tells of the past. By that, two provisioners would undo each other. */
static bool is_current(struct provisioner *self)
{
    uint64_t deadline_ns = admin_deadline_ns(&self->admin);
    struct admin_answer answer;

    arena_reset(&self->meta.arena);
    admin_meta_call(&self->meta, META_BARRIER, BYTES_NONE, deadline_ns, &answer);
    while (answer.status == STATUS_OK) {
        if (self->wish.is_whole &&
            meta_client_watch_index(self->meta.client) >= answer.barrier_index)
            return true;
        if (!admin_pause(&self->admin, WATCH_PAUSE_MS, deadline_ns))
            break;
    }
    return false;
}

static void on_note(const char *text)
{
    char shown[ADMIN_LINE_BYTES];

    admin_text_escape(text, true, shown, sizeof(shown));
    (void)fprintf(stderr, "%s\n", shown);
}

static void on_warning(const struct admin_error *error)
{
    char line[ADMIN_LINE_BYTES];

    admin_error_format(error, line);
    (void)fputs("tidectl: ", stderr);
    on_note(line);
}

static void report(struct provisioner *self, enum task task, const char *why)
{
    static uint64_t quiet_until_ms[TASK_COUNT];
    struct env *env = self->admin.env;

    if (why == NULL || env_now_ms(env) < quiet_until_ms[task])
        return;
    LOG_EVENT(env, LOG_WARN, "provisioner.failed", "reason=\"%s\"", why);
    quiet_until_ms[task] = env_now_ms(env) + REPEAT_MS;
}

static const char *compute_look(struct provisioner *self, enum pool_provisioner kind)
{
    if (kind == POOL_KUBERNETES && self->config.statefulset[0] == 0)
        return NULL;
    if (self->wish.provisioner == POOL_NONE)
        return "the cluster requests no nodes: set `provisioner` on its metadata nodes";
    return kind == POOL_CONTAINER ? container_look(self) : kubernetes_look(self);
}

/* One task's failure stops no other. Claims are expanded even while the cluster is down, because
 * full volumes may be the cause. */
static void look(struct provisioner *self, enum pool_provisioner kind)
{
    struct release *release = &self->release;
    const bool has_release = self->config.release[0] != 0;
    const bool is_read = has_release && release_read(release);

    if (is_read) {
        volumes_look(self);
        storage_pods_read(self);
    } else if (has_release) {
        report(self, TASK_STORAGE, self->api.why);
    }
    admin_meta_refresh(&self->meta);
    if (!is_current(self)) {
        report(self, TASK_COMPUTE, "the metadata service does not respond");
        return;
    }
    report(self, TASK_COMPUTE, compute_look(self, kind));
    if (is_read)
        report(self, TASK_STORAGE, storage_pods_look(self));
    if (has_release)
        report(self, TASK_LOST_CLAIMS,
            lost_claims_look(&self->meta, &self->api, release->namespace_name, release->name));
}

static NO_RETURN void run(struct provisioner *self, enum pool_provisioner kind)
{
    const struct meta_client_watch_handlers handlers = { on_snapshot_begin, on_row, on_index,
        self };
    struct env *env = self->admin.env;

    meta_client_watch(self->meta.client, &handlers, false);
    for (;;) {
        look(self, kind);
        admin_warn(&self->admin);
        self->is_waiting = true;
        if (!self->is_changed)
            (void)admin_wait(&self->admin, env_now_ns(env) + self->config.look_ms * 1000000u);
        self->is_waiting = self->is_changed = false;
    }
}

int main(int argc, char **argv)
{
    static struct provisioner self;
    const struct provisioner_config *config = &self.config;
    struct program program = { .name = "tidemq-provisioner",
        .usage = "start the compute nodes that a TideMQ cluster requests\n\n  tidemq-provisioner "
                 "--with container --template FILE [--name value ...]\n  tidemq-provisioner --with "
                 "kubernetes --statefulset NAMESPACE/NAME" };
    const struct env_uv_options options = { .log_level = LOG_INFO };
    enum pool_provisioner kind = POOL_NONE;

    program_parse(&program, &provisioner_config_table, &self.config, argc, argv);
    if (!pool_provisioner_parse(config->with, &kind) || kind < POOL_CONTAINER)
        program_die(&program, "--with: the value must be container or kubernetes; see --help");
    if (kind == POOL_CONTAINER && config->statefulset[0] != 0)
        program_die(&program, "--statefulset: this flag requires --with kubernetes");
    if (kind == POOL_CONTAINER && config->release[0] != 0)
        program_die(&program, "--release: this flag requires --with kubernetes");
    if (config->release[0] == 0 && (config->storage_sets[0] != 0 || config->meta_sets[0] != 0))
        program_die(&program, "--storage-sets and --meta-sets require --release");
    if (kind == POOL_KUBERNETES && config->template_file[0] != 0)
        program_die(&program, "--template: this flag requires --with container");
    if (config->api[0] != 0 && api_check(config->api) != NULL)
        program_die(&program, "--api: %s", api_check(config->api));
    tls_process_init();
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK ||
        env_uv_create(&options, &self.admin.env) != STATUS_OK)
        program_die(&program, "cannot start: too few file descriptors or too little memory");
    env_uv_process_seal();
    (void)signal(SIGTERM, on_signal);
    (void)signal(SIGINT, on_signal);
    self.admin.mem = self.members.mem = self.admin.env->mem;
    self.admin.host = (struct admin_host){
        .run = env_uv_run, .stop = env_uv_stop, .on_note = on_note, .on_warning = on_warning
    };
    self.admin.timeout_ms = META_TIMEOUT_MS;
    self.admin.place.meta = config->meta[0] != 0 ? config->meta : NULL;
    self.admin.place.tls = config->tls[0] != 0 ? config->tls : NULL;
    admin_place_from_environment(&self.admin);
    self.api = (struct api){ .admin = &self.admin,
        .ca_file = config->api_ca,
        .token_file = config->api_token_file,
        .certificate_file = config->api_certificate,
        .timeout_ms = config->api_timeout_ms };
    (void)text_copy(self.api.url, sizeof(self.api.url), bytes_from_text(config->api));

    const char *why = kind == POOL_CONTAINER ? container_open(&self) : kubernetes_open(&self);
    if (why != NULL)
        program_die(&program, "%s", why);
    while (admin_meta_open(&self.admin, &self.meta) != ADMIN_DONE) {
        admin_warn(&self.admin);
        if (!config->tls_wait)
            return 1;
        (void)admin_wait(&self.admin, env_now_ns(self.admin.env) + config->look_ms * 1000000u);
    }
    run(&self, kind);
}
