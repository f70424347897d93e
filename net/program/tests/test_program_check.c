/* Goal: damage in a key or a certificate is found before a start, and is told from an expired or a
 * foreign file. Method: every character of each file is changed in turn; whatever is not reported
 * must still work. cluster-tests/e2e/faults/test_damaged_files.py tries the remedies. */
#include <criterion/criterion.h>

#include "net/program/program_join.h"

enum { CERTIFICATE, KEY, CA, FILE_COUNT };

struct node {
    char *files[FILE_COUNT];
};

static struct env *env_make(void)
{
    struct env *env;

    cr_assert_eq(env_uv_create(&(struct env_uv_options){ LOG_ERROR }, &env), STATUS_OK);
    return env;
}

/* Each call makes a new CA of the same name. */
static struct node node_make(struct env *env, uint8_t id)
{
    const struct tls_issue issue = { .role = TLS_ROLE_STORAGE,
        .node_uuid = { id },
        .common_name = "s",
        .days = 1,
        .now_ms = 1u << 30 };
    struct node node;
    struct tls_ca *ca;

    cr_assert_eq(tls_ca_create(env, "a CA", &ca), STATUS_OK);
    cr_assert_eq(tls_ca_export(ca, &node.files[CA], NULL), STATUS_OK);
    cr_assert_eq(tls_ca_issue(ca, &issue, &node.files[CERTIFICATE], &node.files[KEY]), STATUS_OK);
    tls_ca_destroy(ca);
    return node;
}

static void node_free(struct env *env, struct node *node)
{
    for (unsigned i = 0; i < FILE_COUNT; i++)
        mem_free(env->mem, node->files[i]);
}

static enum tls_flaw flaw_of(const char *certificate, const char *key, const char *ca)
{
    return tls_certificate_flaw(
        bytes_from_text(certificate), bytes_from_text(key), bytes_from_text(ca));
}

Test(program_check, each_flaw_has_its_name)
{
    struct env *env = env_make();
    struct node ours = node_make(env, 1), other = node_make(env, 2);
    const char *pem = ours.files[CERTIFICATE], *key = ours.files[KEY], *ca = ours.files[CA];
    char text[PROGRAM_FLAW_BYTES];

    cr_expect_eq(flaw_of(pem, key, ca), TLS_FLAW_NONE, "an expired certificate is not damaged");
    cr_expect_eq(flaw_of("", key, ca), TLS_FLAW_CERTIFICATE);
    cr_expect_eq(flaw_of(pem, "", ca), TLS_FLAW_KEY);
    cr_expect_eq(flaw_of(pem, key, ""), TLS_FLAW_CA);
    cr_expect_eq(flaw_of(pem, other.files[KEY], ""), TLS_FLAW_PAIR, "a wrong key counts first");
    cr_expect_eq(flaw_of(pem, key, other.files[CA]), TLS_FLAW_SIGNATURE);
    program_check_describe(TLS_FLAW_KEY, "/no/such/place", "node.pem", "node.key", text);
    cr_expect_str_eq(text, "/no/such/place/node.key is missing");
    node_free(env, &ours);
    node_free(env, &other);
    env_uv_destroy(env);
}

/* The key signs, its certificate verifies that, and the CA has signed the certificate. */
static bool works(const struct node *node)
{
    uint8_t public_bytes[TLS_PUBLIC_KEY_BYTES_MAX], signature_bytes[TLS_SIGNATURE_BYTES_MAX];
    struct writer public_key = writer_make(public_bytes, sizeof(public_bytes));
    struct writer signature = writer_make(signature_bytes, sizeof(signature_bytes));
    struct bytes pem = bytes_from_text(node->files[CERTIFICATE]), text = BYTES_LITERAL("text");

    return tls_certificate_key(pem, &public_key) == STATUS_OK &&
           tls_key_sign(bytes_from_text(node->files[KEY]), text, &signature) == STATUS_OK &&
           tls_key_verify(writer_slice(&public_key), text, writer_slice(&signature)) &&
           tls_certificate_is_of(pem, bytes_from_text(node->files[CA]));
}

Test(program_check, no_changed_character_goes_unnoticed)
{
    struct env *env = env_make();
    struct node node = node_make(env, 1);

    for (unsigned i = 0; i < FILE_COUNT; i++) {
        for (char *at = node.files[i]; *at != 0; at++) {
            char before = *at;

            *at = before == 'A' ? 'B' : 'A';
            if (flaw_of(node.files[CERTIFICATE], node.files[KEY], node.files[CA]) == TLS_FLAW_NONE)
                cr_expect(works(&node), "file %u, character %td", i, at - node.files[i]);
            *at = before;
        }
    }
    node_free(env, &node);
    env_uv_destroy(env);
}

Test(program_check, node_conf_names_one_owner)
{
    static struct join join = { .conf = "name = a\n" };
    struct env *env = env_make();

    for (uint8_t id = 1; id <= 2; id++) {
        struct node node = node_make(env, id);
        char wanted[128];

        program_check_sign_conf(&join, bytes_from_text(node.files[CERTIFICATE]));
        (void)text_format(
            wanted, sizeof(wanted), "# This file belongs to node %02x%030d.\nname = a\n", id, 0);
        cr_expect_str_eq(join.conf, wanted);
        node_free(env, &node);
    }
    env_uv_destroy(env);
}
