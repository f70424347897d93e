/* See oidc_roles.h. */
#include "meta/console/oidc/oidc_roles.h"

#include "base/text.h"
#include "meta/state/rules/name_rule.h"

struct entry {
    struct bytes prefix, suffix; /* of the group's name, around its * */
    bool has_star;
    struct oidc_grant grant;
};

/* Cuts `text` at its last `mark`. Returns false if it has none. */
static bool cut(struct bytes text, char mark, struct bytes *head, struct bytes *tail)
{
    for (size_t i = text.size_bytes; i-- > 0;) {
        if (text.base[i] != (uint8_t)mark)
            continue;
        *head = bytes_make(text.base, i);
        *tail = bytes_after(text, i + 1);
        return true;
    }
    return false;
}

static bool role_parse(struct bytes text, struct oidc_grant *out)
{
    *out = (struct oidc_grant){ .cluster_role = api_key_role_of(text) };
    if (!cut(text, ':', &out->instance, &text))
        return out->cluster_role == CLUSTER_ROLE_VIEWER ||
               out->cluster_role == CLUSTER_ROLE_ADMINISTRATOR;
    out->instance = text_trim(out->instance);
    out->role = access_role_of(text_trim(text));
    return out->role != ACCESS_ROLE_NONE &&
           (bytes_equal_text(out->instance, "*") || name_rule_instance(out->instance) == NULL);
}

static bool is_ldap_attribute(struct bytes name)
{
    static const char *const attributes[] = { "cn", "ou", "dc", "o", "c", "l", "st", "uid" };

    for (size_t i = 0; i < ARRAY_COUNT(attributes); i++) {
        if (text_equal_any_case(text_trim(name), attributes[i]))
            return true;
    }
    return false;
}

/* A misspelt role or a missing comma must not join two entries into one. So a name with a comma or
 * an equal sign must be one of LDAP. `after` is the text behind the role, because the beginning of
 * "cn=administrator,ou=groups=viewer" is no entry for a group "cn". */
static bool is_group(struct bytes group, const char *after)
{
    struct bytes part, name, value;

    if (is_ldap_attribute(group) && after[0] == ',')
        return !is_ldap_attribute(bytes_make(after + 1, strcspn(after + 1, "=")));
    if (!cut(group, ',', &name, &value) && !cut(group, '=', &name, &value))
        return group.size_bytes > 0;
    for (bool has_more = true; has_more;) {
        has_more = cut(group, ',', &group, &part);
        if (!cut(has_more ? part : group, '=', &name, &value) || !is_ldap_attribute(name))
            return false;
    }
    return true;
}

/* Takes the next entry from *rest. Returns false at the end, and at an invalid entry. */
static bool entry_next(const char **rest, struct entry *out)
{
    struct bytes group, role;

    *rest += strspn(*rest, ", ");
    for (size_t size_bytes = 0; (*rest)[size_bytes] != 0;) {
        size_bytes += 1 + strcspn(*rest + size_bytes + 1, ",");
        if (!cut(bytes_make(*rest, size_bytes), '=', &group, &role) ||
            !role_parse(text_trim(role), &out->grant) ||
            !is_group(text_trim(group), *rest + size_bytes))
            continue;
        out->prefix = text_trim(group);
        out->has_star = cut(out->prefix, '*', &out->prefix, &out->suffix);
        if (out->has_star != bytes_equal_text(out->grant.instance, "*") ||
            memchr(out->prefix.base, '*', out->prefix.size_bytes) != NULL)
            return false;
        *rest += size_bytes;
        return true;
    }
    return false;
}

const char *oidc_roles_fault(const char *mapping)
{
    for (struct entry entry; entry_next(&mapping, &entry);)
        ;
    return mapping[0] == 0 ? NULL : mapping;
}

static bool matches(struct entry *entry, struct bytes group)
{
    if (!entry->has_star)
        return bytes_equal(entry->prefix, group);
    size_t fixed_bytes = entry->prefix.size_bytes + entry->suffix.size_bytes;
    if (group.size_bytes <= fixed_bytes)
        return false;
    entry->grant.instance =
        bytes_make(group.base + entry->prefix.size_bytes, group.size_bytes - fixed_bytes);
    return bytes_equal(bytes_make(group.base, entry->prefix.size_bytes), entry->prefix) &&
           bytes_equal(
               bytes_after(group, group.size_bytes - entry->suffix.size_bytes), entry->suffix) &&
           name_rule_instance(entry->grant.instance) == NULL;
}

void oidc_roles_each(const char *mapping, const char *group,
    void (*visit)(const struct oidc_grant *grant, void *context), void *context)
{
    for (struct entry entry; entry_next(&mapping, &entry);) {
        if (matches(&entry, bytes_from_text(group)))
            visit(&entry.grant, context);
    }
}
