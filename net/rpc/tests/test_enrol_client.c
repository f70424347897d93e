/* Goal: a node stores nothing that would lock it out. Method: grants that are wrong in one thing
 * each. The calls are tried against a real voter in meta/security/tests/test_authority.c. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/text.h"
#include "net/rpc/enrol_client.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"

#define DAY_MS UINT64_C(86400000)

/* The texts go with the simulated node's memory. */
static struct bytes certify(struct tls_ca *ca, struct bytes key_pem, uint8_t node)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));
    const struct tls_issue issue = {
        .role = TLS_ROLE_STORAGE, .node_uuid = { node }, .common_name = "n", .life_ms = 3 * DAY_MS
    };
    char *pem;

    cr_assert_eq(tls_key_public(key_pem, &key), STATUS_OK);
    cr_assert_eq(tls_ca_certify(ca, &issue, writer_slice(&key), &pem), STATUS_OK);
    return bytes_from_text(pem);
}

static struct bytes pem_of(struct tls_ca *ca)
{
    char *pem;

    cr_assert_eq(tls_ca_export(ca, &pem, NULL), STATUS_OK);
    return bytes_from_text(pem);
}

Test(enrol_client, a_grant_is_checked)
{
    struct env_sim_options options;
    struct tls_ca *ca, *other;
    struct tls_certificate read;
    char both[2 * ENROL_PEM_BYTES_MAX];

    env_sim_options_default(&options, 1);
    struct env_sim_world *world = env_sim_create(&options);
    struct env_sim_node *node = env_sim_node_add(world, "n");
    struct env *env = env_sim_node_start(node);
    uint64_t now_ms = env_wall_ms(env);
    cr_assert(tls_ca_create(env, "CA", &ca) == STATUS_OK &&
              tls_ca_create(env, "CA", &other) == STATUS_OK);
    struct bytes key = bytes_from_text(tls_key_create(env->mem));
    const struct enrol_holding holding = {
        .key = key, .certificate = certify(ca, key, 1), .ca = pem_of(ca)
    };
    cr_assert_eq(tls_certificate_read(holding.certificate, &read), STATUS_OK);
    cr_expect_eq(tls_certificate_due_ms(&read), now_ms / 1000 * 1000 + 2 * DAY_MS);

    cr_assert_eq(tls_ca_renew(ca), STATUS_OK);
    const struct enrol_grant good = { .ca = pem_of(ca), .certificate = certify(ca, key, 1) };
    cr_expect_null(enrol_grant_why_not(&good, &holding, now_ms));
    cr_expect_not_null(enrol_grant_why_not(&good, &holding, now_ms + 3 * DAY_MS));
    cr_expect_not_null(enrol_grant_why_not(&good, &holding, now_ms - 3 * DAY_MS));
    (void)text_format(both, sizeof(both), "%s%s", good.ca.base, pem_of(other).base);
    const struct enrol_grant bad[] = {
        { .ca = pem_of(other), .certificate = certify(other, key, 1) },
        { .ca = bytes_from_text(both), .certificate = good.certificate },
        { .ca = good.ca, .certificate = certify(other, key, 1) },
        { .ca = good.ca, .certificate = certify(ca, key, 2) },
        { .ca = good.ca, .certificate = certify(ca, bytes_from_text(tls_key_create(env->mem)), 1) },
        { .ca = good.ca, .public_certificate = good.certificate },
        { .certificate = good.certificate },
    };
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_expect_not_null(enrol_grant_why_not(&bad[i], &holding, now_ms), "%zu", i);
    env_sim_clock_skew(node, (int64_t)(3000 * DAY_MS));
    cr_assert_eq(tls_ca_renew(ca), STATUS_OK);
    cr_expect_not_null(
        enrol_grant_why_not(&(struct enrol_grant){ .ca = pem_of(ca) }, &holding, now_ms));
    tls_ca_destroy(ca);
    tls_ca_destroy(other);
    env_sim_node_kill(node);
    env_sim_destroy(world);
}
