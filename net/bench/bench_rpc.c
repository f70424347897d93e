/* Echo calls over one connection inside one process and loop: what a call costs both ends together,
 * clear and mTLS. --smoke: few of them, so that it does not rot. */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/env_uv/env_uv.h"
#include "net/rpc/rpc_client.h"
#include "net/rpc/rpc_server.h"
#include "net/tls_context.h"

#define BODY_BYTES   1024
#define INFLIGHT_MAX 64
#define METHOD_ECHO  1

struct bench {
    struct env *env;
    struct rpc_server *server;
    struct rpc_client *client;
    struct rpc_call calls[INFLIGHT_MAX];
    uint8_t body[BODY_BYTES];
    uint64_t started, ended, wanted;
    unsigned closing;
};

static void on_echo(struct rpc_request *request, void *context)
{
    (void)context;
    rpc_request_answer(request, STATUS_OK, request->payload);
}

static void on_done(struct rpc_call *call)
{
    struct bench *bench = (struct bench *)call->context;

    ASSERT(call->status == STATUS_OK);
    ASSERT(call->answer.size_bytes == BODY_BYTES);
    bench->ended++;
    if (bench->started < bench->wanted) {
        bench->started++;
        call->payload = bytes_make(bench->body, BODY_BYTES);
        call->deadline_ns = env_now_ns(bench->env) + 5000000000u;
        rpc_client_call(bench->client, call);
    } else if (bench->ended == bench->wanted) {
        env_uv_stop(bench->env);
    }
}

static void on_closed(void *context)
{
    struct bench *bench = (struct bench *)context;

    if (--bench->closing == 0)
        env_uv_stop(bench->env);
}

static struct tls_context *make_tls(struct env *env)
{
    struct tls_issue issue = { .role = TLS_ROLE_STORAGE, .common_name = "bench", .days = 1 };
    struct tls_context_options options = { .verify_internal = true };
    struct tls_context *context = NULL;
    struct tls_ca *ca;
    char *ca_pem, *pem, *key, error[256];

    memset(issue.cluster_uuid, 1, sizeof(issue.cluster_uuid));
    enum status status = tls_ca_create(env, "bench", &ca);
    ASSERT(status == STATUS_OK);
    status = tls_ca_export(ca, &ca_pem, NULL);
    ASSERT(status == STATUS_OK);
    status = tls_ca_issue(ca, &issue, &pem, &key);
    ASSERT(status == STATUS_OK);
    options.certificate_pem = bytes_from_text(pem);
    options.key_pem = bytes_from_text(key);
    options.ca_pem = bytes_from_text(ca_pem);
    status = tls_context_create(env, &options, &context, error);
    ASSERT(status == STATUS_OK);
    tls_ca_destroy(ca);
    mem_free(env->mem, ca_pem);
    mem_free(env->mem, pem);
    mem_free(env->mem, key);
    return context;
}

static void run(struct bench *bench, struct tls_context *tls, unsigned inflight, uint64_t wanted)
{
    struct rpc_server_options server = {
        .env = bench->env, .address = { "127.0.0.1", 0 }, .tls = tls
    };
    struct rpc_client_options client = { .env = bench->env, .tls = tls };
    uint32_t holder_pid;

    enum status status = rpc_server_open(&server, &bench->server, &holder_pid);
    ASSERT(status == STATUS_OK);
    rpc_server_handle(bench->server, METHOD_ECHO, UINT32_MAX, on_echo, bench);
    rpc_server_address(bench->server, &client.address);
    bench->client = rpc_client_create(&client);
    bench->started = bench->ended = 0;
    bench->wanted = wanted;
    uint64_t begin_ns = env_now_ns(bench->env);
    for (unsigned i = 0; i < inflight; i++) {
        bench->calls[i] = (struct rpc_call){ .method = METHOD_ECHO,
            .payload = bytes_make(bench->body, BODY_BYTES),
            .done = on_done,
            .context = bench };
        bench->started++;
        rpc_client_call(bench->client, &bench->calls[i]);
    }
    env_uv_run(bench->env);
    uint64_t spent_ns = env_now_ns(bench->env) - begin_ns;
    printf("%-5s %2u in flight: %8.0f calls/s, %6.2f us/call\n", tls != NULL ? "mTLS" : "clear",
        inflight, (double)wanted * 1e9 / (double)spent_ns, (double)spent_ns / 1e3 / (double)wanted);
    bench->closing = 2;
    rpc_client_close(bench->client, on_closed, bench);
    rpc_server_close(bench->server, on_closed, bench);
    env_uv_run(bench->env);
}

int main(int argc, char **argv)
{
    struct env_uv_options options = { .log_level = LOG_WARN };
    bool is_smoke = argc > 1 && strcmp(argv[1], "--smoke") == 0;
    static const unsigned inflights[] = { 1, 8, INFLIGHT_MAX };
    static struct bench bench;

    tls_process_init();
    enum status status = env_uv_create(&options, &bench.env);
    ASSERT(status == STATUS_OK);
    struct tls_context *tls = make_tls(bench.env);
    for (unsigned i = 0; i < ARRAY_COUNT(inflights); i++) {
        run(&bench, NULL, inflights[i], is_smoke ? 500 : 100000);
        run(&bench, tls, inflights[i], is_smoke ? 500 : 100000);
    }
    tls_context_destroy(tls);
    env_uv_destroy(bench.env);
    return 0;
}
