/* What single sign-on reads, as a token, a key set, claims and the setting oidc-roles: no token
 * passes with claims that were not signed, a name is safe to log, and a role is a legal one. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/console/oidc/oidc_roles.h"
#include "meta/console/oidc/oidc_token.h"
#include "meta/console/tests/oidc_fixture.h"
#include "meta/state/rules/name_rule.h"

/* Its modulus has 2,064 bits, which are all set. It has signed nothing. */
#define ONES "___________________________________________"
#define RSA_KEY                                                                                    \
    "{\"kty\":\"RSA\",\"e\":\"AQAB\",\"n\":\"" ONES ONES ONES ONES ONES ONES ONES ONES "\"}"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void token_check(struct mem *mem, const char *token, struct bytes keys)
{
    const size_t signed_bytes =
        strlen(OIDC_FIXTURE_TOKEN) - strlen(strrchr(OIDC_FIXTURE_TOKEN, '.'));
    struct json_value *list = NULL, *claims = NULL;
    char error[JSON_ERROR_BYTES];
    const char *why = NULL;

    if (json_parse(keys, &list, error) != STATUS_OK)
        return;
    const struct oidc_rules rules = { "I", "A", list, OIDC_FIXTURE_WALL_MS };
    if (oidc_token_verify(mem, token, &rules, &claims, &why) == STATUS_OK)
        ASSERT(strncmp(token, OIDC_FIXTURE_TOKEN, signed_bytes + 1) == 0);
    else
        ASSERT(why != NULL);
    json_release(claims);
    json_release(list);
}

static void name_check(struct bytes text)
{
    struct json_value *claims = NULL;
    char error[JSON_ERROR_BYTES], name[32];

    if (json_parse(text, &claims, error) != STATUS_OK)
        return;
    oidc_token_name(claims, json_get_text(claims, "claim", "email"), name, sizeof(name));
    ASSERT(text_is_utf8(bytes_from_text(name)));
    ASSERT(strpbrk(name, " \"\\\r\n\x1b") == NULL);
    json_release(claims);
}

static void on_grant(const struct oidc_grant *grant, UNUSED void *context)
{
    ASSERT(grant->cluster_role != CLUSTER_ROLE_OPERATOR);
    ASSERT((grant->cluster_role == CLUSTER_ROLE_NONE) != (grant->role == ACCESS_ROLE_NONE));
    if (grant->role != ACCESS_ROLE_NONE)
        ASSERT(name_rule_instance(grant->instance) == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct bytes in = bytes_make(data, size_bytes);
    struct mem mem;

    mem_init(&mem, 0);
    char *text = (char *)mem_alloc(&mem, size_bytes + 1);
    (void)text_copy(text, size_bytes + 1, in);
    token_check(&mem, text, BYTES_LITERAL("[" OIDC_FIXTURE_KEY "]"));
    token_check(&mem, text, BYTES_LITERAL("[" RSA_KEY "]"));
    token_check(&mem, OIDC_FIXTURE_TOKEN, in);
    name_check(in);
    char *group = strchr(text, '\n'); /* The first line is the setting. */
    if (group != NULL) {
        *group++ = 0;
        (void)oidc_roles_fault(text);
        oidc_roles_each(text, group, on_grant, NULL);
    }
    mem_free(&mem, text);
    mem_deinit(&mem);
    return 0;
}
