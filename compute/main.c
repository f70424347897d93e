/* tidemq-compute: one compute node. SIGTERM and SIGINT stop it in order and exit 0; a node that was
 * drained, or is one too many, says so with its exit code. */
#include "base/env_uv/env_uv_cpu.h"
#include "compute/compute_node.h"
#include "compute/gateway/grpc/grpc_settings.h"
#include "compute/membership.h"
#include "net/program/program.h"

#define DESCRIPTORS_KEPT 256u

struct compute_main {
    struct program program;
    struct compute_config config;
    struct compute_node *node;
};

static uint64_t loop_cpu_ns(UNUSED void *context)
{
    return env_uv_cpu_thread_ns();
}

static const char *waits_for(struct program *program)
{
    const struct compute_node *node = CONTAINER_OF(program, struct compute_main, program)->node;

    return node->self.is_registered ? NULL : "waiting for the metadata service";
}

static void stop(struct program *program)
{
    compute_node_stop(CONTAINER_OF(program, struct compute_main, program)->node);
}

static void on_stopped(struct compute_node *node, enum status reason, const char *text)
{
    struct program *program = &CONTAINER_OF(node->config, struct compute_main, config)->program;

    if (reason != STATUS_OK)
        program_fail(program, text);
    program_stopped(program);
}

static int exit_code_of(const struct compute_node *node)
{
    if (node->stop_reason == STATUS_UNAUTHENTICATED) /* removed: a supervisor leaves it down */
        return META_DRAINED_EXIT;
    if (node->stop_reason != STATUS_OK)
        return 1;
    if (membership_is_drained(node->membership))
        return META_DRAINED_EXIT;
    return membership_is_surplus(node->membership) ? META_SURPLUS_EXIT : 0;
}

/* Clients may not take the descriptors that links to other nodes need to connect again. */
static void connection_limit_fit(struct env *env, struct compute_config *config)
{
    uint64_t descriptors = env_uv_descriptor_limit();
    uint64_t limit = descriptors - u64_min(DESCRIPTORS_KEPT, descriptors / 2);

    if (config->connection_limit <= limit)
        return;
    LOG_EVENT(env, LOG_INFO, "connection.limit_lowered", "from=%llu to=%llu descriptors=%llu",
        (unsigned long long)config->connection_limit, (unsigned long long)limit,
        (unsigned long long)descriptors);
    config->connection_limit = limit;
}

int main(int argc, char **argv)
{
    struct compute_main self = {
        .program = { .name = "tidemq-compute",
            .usage = "a compute node of a TideMQ cluster, which serves RocketMQ clients\n\n"
                     "  tidemq-compute --data DIR --join HOST --token TOKEN --advertise HOST\n"
                     "  tidemq-compute --data DIR\n"
                     "  tidemq-compute --tls DIR --meta 127.0.0.1:9701 --listen 127.0.0.1:8081",
            .role = TLS_ROLE_COMPUTE,
            .stop = stop }
    };
    struct program *program = &self.program;
    const struct compute_config *config = &self.config;
    const struct tls_context_options of_port = { .is_public_port = true, .wants_h2 = true };

    program_parse(program, &compute_config_table, &self.config, argc, argv);
    if (config->client_metrics_collector[0] != 0 &&
        !grpc_settings_is_collector(config->client_metrics_collector))
        program_die(program,
            "--client-metrics-collector must be a HOST:PORT that clients can reach, such as "
            "otel.example.com:4317, not %s",
            config->client_metrics_collector);
    if (config->tls[0] == 0)
        program_die(program, "--tls DIR is needed: node.pem, node.key, ca.pem, public.pem, "
                             "public.key; or --data DIR with --join and --token");
    program_open(
        program, program_log_level(program, config->log_level), config->tls, config->core_dumps);
    program_identify(program, "compute");
    program->public_directory = config->public_tls;
    struct tls_context *tls_public = program_context(program, of_port, "public.pem", "public.key");
    program_watch_files(program);
    program_watch_public(program, tls_public);

    connection_limit_fit(program->env, &self.config);
    const struct compute_node_options options = { .env = program->env,
        .config = config,
        .tls_internal = program->tls,
        .tls_public = tls_public,
        .cluster = program->cluster,
        .uuid = program->node,
        .on_stopped = on_stopped,
        .on_meta = program_on_voters,
        .meta_context = program };
    self.node = compute_node_create(&options);
    membership_set_cpu_clock(self.node->membership, loop_cpu_ns, NULL);
    program->waits_for = waits_for;
    program_run(program);

    int exit_code = exit_code_of(self.node);
    compute_node_destroy(self.node); /* and both contexts */
    env_uv_destroy(program->env);
    return exit_code;
}
