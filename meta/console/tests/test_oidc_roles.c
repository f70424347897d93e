/* Goal: a group gets exactly the roles that oidc-roles gives it, and a mistake in that setting is
 * reported instead of being read as something else. Method: tables of settings and groups. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "meta/console/oidc/oidc_roles.h"

#define GRANTS_BYTES 128

static void on_grant(const struct oidc_grant *grant, void *context)
{
    char *text = (char *)context, instance[GRANTS_BYTES];
    size_t used_bytes = strlen(text);

    (void)text_copy(instance, sizeof(instance), grant->instance);
    (void)text_format(text + used_bytes, GRANTS_BYTES - used_bytes, "%s:%s ", instance,
        grant->cluster_role != CLUSTER_ROLE_NONE ? api_key_role_name(grant->cluster_role)
                                                 : access_role_name(grant->role));
}

Test(oidc_roles, a_group_gets_each_entry_that_matches)
{
    static const struct {
        const char *mapping, *group, *grants;
    } cases[] = {
        { "", "a", "" },
        { "a=administrator", "a", ":administrator " },
        { "a=administrator", "A", "" },
        { "a=administrator", "ab", "" },
        { "a=administrator", "", "" },
        { " a = viewer ,, b=viewer, a=shop:owner,", "a", ":viewer shop:owner " },
        { "Domain Admins=administrator", "Domain Admins", ":administrator " },
        { "org:team=shop:viewer", "org:team", "shop:viewer " },
        { "a=viewer,CN=b,dc=c=shop:owner", "CN=b,dc=c", "shop:owner " },
        { "cn=administrator,ou=groups=viewer", "cn=administrator,ou=groups", ":viewer " },
        { "cn=administrator,ou=groups=viewer", "cn", "" },
        { "cn=administrator,ou=groups=viewer", "ou=groups", "" },
        { "cn=a,ou=viewer,dc=b=viewer", "cn=a,ou=viewer,dc=b", ":viewer " },
        { "dc=viewer,a=administrator", "dc", ":viewer " },
        { "mq-*-owners=*:owner", "mq-shop-owners", "shop:owner " },
        { "mq-*-owners=*:owner", "mq--owners", "" },
        { "mq-*-owners=*:owner", "mq-owners", "" },
        { "mq-*-owners=*:owner", "mq-*-owners", "" },
        { "mq-*-owners=*:owner", "mq-a/b-owners", "" },
        { "Team * Owners=*:owner", "Team shop Owners", "shop:owner " },
        { "Team * Owners=*:owner", "TeamshopOwners", "" },
        { "cn=*,ou=mq=*:viewer", "cn=shop,ou=mq", "shop:viewer " },
        { "*=*:viewer", "shop", "shop:viewer " },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        char grants[GRANTS_BYTES] = "";

        cr_expect_null(oidc_roles_fault(cases[i].mapping), "%s", cases[i].mapping);
        oidc_roles_each(cases[i].mapping, cases[i].group, on_grant, grants);
        cr_expect_str_eq(grants, cases[i].grants, "%zu: \"%s\"", i, grants);
    }
}

Test(oidc_roles, a_mistake_is_reported_from_its_entry_on)
{
    static const char *const mistakes[] = { "a", "a=", "=viewer", "a=owner", "a=operator",
        "a=admin,b=viewer", "a=administrator b=viewer", "a=administrator;b=viewer", "a,b=viewer",
        "a=:owner", "a=shop:administrator", "a=a b:owner", "*=viewer", "a*=shop:owner", "a=*:owner",
        "*-*=*:owner" };
    char mapping[64];

    for (size_t i = 0; i < ARRAY_COUNT(mistakes); i++) {
        (void)text_format(mapping, sizeof(mapping), "good=viewer, %s", mistakes[i]);
        const char *fault = oidc_roles_fault(mapping);
        cr_expect_str_eq(fault == NULL ? "" : fault, mistakes[i]);
    }
}
