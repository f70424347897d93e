/* tidemq-storage: one storage node. SIGTERM and SIGINT close it in order and exit 0. */
#include "base/env_uv/env_uv_command.h"
#include "base/env_uv/env_uv_http.h"
#include "net/program/program.h"
#include "net/proto/meta_rpc.h"
#include "storage/storage_node.h"

struct storage_main {
    struct program program;
    struct storage_config config;
    struct storage_node *node;
    struct http_admin *admin;
};

static const char *waits_for(struct program *program)
{
    return storage_node_waits_for(CONTAINER_OF(program, struct storage_main, program)->node);
}

static void stop(struct program *program)
{
    storage_node_stop(CONTAINER_OF(program, struct storage_main, program)->node);
}

static void on_stopped(void *context, enum status status, const char *reason)
{
    struct storage_main *self = (struct storage_main *)context;

    if (status != STATUS_OK)
        program_fail(&self->program, reason);
    if (status == STATUS_UNAUTHENTICATED) /* removed: a supervisor leaves it down */
        self->program.exit_code = META_DRAINED_EXIT;
    http_admin_close(self->admin);
    self->admin = NULL;
    program_stopped(&self->program);
}

static const char *not_ready(void *context)
{
    return storage_node_not_ready((struct storage_node *)context);
}

static void on_scrape(void *context)
{
    storage_node_on_scrape((struct storage_node *)context);
}

int main(int argc, char **argv)
{
    struct storage_main self = {
        .program = { .name = "tidemq-storage",
            .usage = "a storage node of a TideMQ cluster\n\n"
                     "  tidemq-storage --data DIR --join HOST --token TOKEN --advertise HOST\n"
                     "  tidemq-storage --data DIR\n"
                     "  tidemq-storage --data DIR --tls DIR --meta HOST:PORT [--name value ...]",
            .role = TLS_ROLE_STORAGE,
            .stop = stop }
    };
    struct program *program = &self.program;
    const struct storage_config *config = &self.config;
    char reason[PROGRAM_REASON_BYTES];

    program_parse(program, &storage_config_table, &self.config, argc, argv);
    program_zone(program, self.config.zone);
    if (config->data[0] == 0)
        program_die(program, "--data: specify a data directory; see --help");
    if (config->tls[0] == 0)
        program_die(program, PROGRAM_NO_TLS);
    program_open(
        program, program_log_level(program, config->log_level), config->tls, config->core_dumps);
    env_uv_heap_keep_small(program->env);
    env_uv_http_start(program->env);
    env_uv_command_start(program->env, config->data);
    program_identify(program, "storage");
    env_uv_process_own(program->env, config->data);
    program_watch_files(program);

    const struct storage_node_options options = { .env = program->env,
        .config = config,
        .tls = program->tls,
        .cluster = program->cluster,
        .node = program->node,
        .on_stopped = on_stopped,
        .context = &self,
        .on_meta = program_on_voters,
        .meta_context = program };
    self.node = storage_node_create(&options);
    const struct http_admin_options admin = {
        .not_ready = not_ready, .on_scrape = on_scrape, .context = self.node
    };
    if (!program_open_admin(program, admin, "--http", config->http, &self.admin, reason))
        program_die(program, "%s", reason);
    program->waits_for = waits_for;
    program_run(program);

    storage_node_destroy(self.node);
    tls_context_destroy(program->tls);
    env_uv_command_stop(program->env);
    env_uv_http_stop(program->env);
    env_uv_destroy(program->env);
    return program->exit_code;
}
