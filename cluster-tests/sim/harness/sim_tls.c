/* See sim_tls.h. */
#include "cluster-tests/sim/harness/sim_tls.h"

#include <openssl/rand.h>
#include <openssl/ssl.h>

#include "base/assert.h"

#define DAYS 30

/* The one generator of OpenSSL: of the process, seeded at the start of each run. */
static struct prng the_random;

static int random_bytes(unsigned char *out, int size_bytes)
{
    prng_fill(&the_random, out, (size_t)size_bytes);
    return 1;
}

static int random_status(void)
{
    return 1;
}

static void take_random(uint64_t seed)
{
    static const RAND_METHOD method = {
        .bytes = random_bytes, .pseudorand = random_bytes, .status = random_status
    };

    /* Before anything else of OpenSSL: a machine's openssl.cnf would change the run. */
    ASSERT(OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1);
    prng_init(&the_random, seed ^ 0x0fe2551u);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
    ASSERT(RAND_set_rand_method(&method) == 1);
#pragma GCC diagnostic pop
}

bool sim_tls_is_on(const struct sim_world *world)
{
    return world->options.tls == 7 || world->options.joins != 0;
}

static struct tls_context *make(
    struct sim_world *world, struct env *env, const struct tls_issue *issue, bool is_public_port)
{
    char *certificate = NULL, *key = NULL, error[256] = "";
    struct tls_context *context = NULL;

    ASSERT(tls_ca_issue(world->ca, issue, &certificate, &key) == STATUS_OK);
    const struct tls_context_options options = {
        .certificate_pem = bytes_from_text(certificate),
        .key_pem = bytes_from_text(key),
        .ca_pem = is_public_port ? BYTES_NONE : bytes_from_text(world->ca_pem),
        .is_public_port = is_public_port,
        .wants_h2 = is_public_port,
        .verify_internal = !is_public_port,
    };
    ASSERT(tls_context_create(env, &options, &context, error) == STATUS_OK);
    mem_free(world->operator_env->mem, certificate);
    mem_free(world->operator_env->mem, key);
    return context;
}

static struct tls_context *make_internal(
    struct sim_world *world, struct env *env, enum tls_role role, struct uuid uuid)
{
    struct tls_issue issue = { .role = role, .common_name = "a node", .days = DAYS };

    memcpy(issue.cluster_uuid, world->cluster.bytes, sizeof(issue.cluster_uuid));
    memcpy(issue.node_uuid, uuid.bytes, sizeof(issue.node_uuid));
    return make(world, env, &issue, false);
}

struct tls_context *sim_tls_internal(struct sim_node *node)
{
    static const enum tls_role roles[] = { TLS_ROLE_META, TLS_ROLE_STORAGE, TLS_ROLE_COMPUTE };

    if (!sim_tls_is_on(node->world))
        return NULL;
    return make_internal(node->world, node->env, roles[node->role], node->uuid);
}

struct tls_context *sim_tls_other(struct sim_world *world, enum tls_role role, struct uuid uuid)
{
    return sim_tls_is_on(world) ? make_internal(world, world->operator_env, role, uuid) : NULL;
}

struct tls_context *sim_tls_operator(struct sim_world *world, struct env *env)
{
    const struct uuid uuid = { { 0x0C } }; /* sim_secrets.c revokes 0x0E. */

    return sim_tls_is_on(world) ? make_internal(world, env, TLS_ROLE_OPERATOR, uuid) : NULL;
}

struct tls_context *sim_tls_public(struct sim_node *node)
{
    const char *const names[] = { node->name };
    const struct tls_issue issue = { .role = TLS_ROLE_CLIENT_PORT,
        .common_name = "TideMQ",
        .dns_names = names,
        .dns_name_count = 1,
        .days = DAYS };

    return sim_tls_is_on(node->world) ? make(node->world, node->env, &issue, true) : NULL;
}

void sim_tls_open(struct sim_world *world)
{
    const struct uuid operator_uuid = { { 0x0F } };
    char error[256] = "";

    if (!sim_tls_is_on(world))
        return;
    take_random(world->options.seed);
    ASSERT(tls_ca_create(world->operator_env, "TideMQ simulated CA", &world->ca) == STATUS_OK);
    ASSERT(tls_ca_export(world->ca, &world->ca_pem, NULL) == STATUS_OK);
    world->operator_tls =
        make_internal(world, world->operator_env, TLS_ROLE_OPERATOR, operator_uuid);
    for (uint32_t i = 0; i < SIM_MACHINES; i++) {
        const struct tls_context_options options = { .ca_pem = bytes_from_text(world->ca_pem),
            .wants_h2 = true };

        ASSERT(tls_context_create(world->machine_env[i], &options, &world->client_tls[i], error) ==
               STATUS_OK);
    }
}

void sim_tls_close(struct sim_world *world)
{
    if (!sim_tls_is_on(world))
        return;
    for (uint32_t i = 0; i < SIM_MACHINES; i++)
        tls_context_destroy(world->client_tls[i]);
    tls_context_destroy(world->operator_tls);
    tls_ca_destroy(world->ca);
    mem_free(world->operator_env->mem, world->ca_pem);
}
