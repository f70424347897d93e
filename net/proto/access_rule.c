/* See access_rule.h. A decision walks the encoded rules, so nothing is decoded ahead or cached. */
#include "net/proto/access_rule.h"

#include "base/assert.h"
#include "base/text.h"

#define RULE_HEADER_BYTES 4u
#define FLAG_DENY         1u
#define FLAG_GROUP        2u

static_assert(sizeof(struct network) == 17, "a list of networks is stored as an array");

static const char action_names[][8] = { "pub", "sub", "get", "create", "update", "delete" };

static bool has_prefix(struct bytes text, struct bytes prefix)
{
    return text.size_bytes >= prefix.size_bytes &&
           bytes_equal(bytes_make(text.base, prefix.size_bytes), prefix);
}

static void append(char *out, size_t out_bytes, const char *separator, const char *text)
{
    size_t used = strlen(out);

    (void)text_format(out + used, out_bytes - used, "%s%s", used == 0 ? "" : separator, text);
}

/* ---- sources and networks -------------------------------------------------------------------- */

void access_source_parse(const char *host, struct access_source *out)
{
    struct access_source source = { .is_known = true };
    struct bytes without_zone = bytes_make(host, strcspn(host, "%"));

    if (networks_parse_address(without_zone, source.address) != STATUS_OK)
        memset(&source, 0, sizeof(source));
    *out = source;
}

enum status access_networks_parse(const char *text, struct networks *memory, struct bytes *out)
{
    TRY(networks_parse(text, memory));
    if (memory->count > ACCESS_NETWORKS_MAX)
        return STATUS_TOO_LARGE;
    *out = bytes_make(memory->items, memory->count * sizeof(struct network));
    return STATUS_OK;
}

const struct network *access_networks_next(struct bytes *networks)
{
    const struct network *first = (const struct network *)networks->base;

    if (networks->size_bytes < sizeof(*first))
        return NULL;
    *networks = bytes_after(*networks, sizeof(*first));
    return first;
}

bool access_networks_are_valid(struct bytes networks)
{
    if (networks.size_bytes > ACCESS_NETWORKS_MAX * sizeof(struct network))
        return false;
    for (const struct network *network; (network = access_networks_next(&networks)) != NULL;) {
        if (network->bit_count > 128 || !networks_contains(network, network->address))
            return false;
    }
    return networks.size_bytes == 0;
}

const struct network *access_networks_common(struct bytes a, struct bytes b)
{
    for (const struct network *ours; (ours = access_networks_next(&a)) != NULL;) {
        struct bytes rest = b;

        for (const struct network *theirs; (theirs = access_networks_next(&rest)) != NULL;) {
            if (memcmp(ours, theirs, sizeof(*ours)) == 0)
                return ours;
        }
    }
    return NULL;
}

void access_networks_format(struct bytes networks, char out[ACCESS_NETWORKS_TEXT_BYTES])
{
    out[0] = 0;
    for (const struct network *network; (network = access_networks_next(&networks)) != NULL;) {
        char text[NETWORK_TEXT_BYTES];

        networks_format(network, text);
        append(out, ACCESS_NETWORKS_TEXT_BYTES, ",", text);
    }
}

/* ---- rules ----------------------------------------------------------------------------------- */

enum status access_actions_parse(const char *text, unsigned *out)
{
    unsigned actions = 0;

    for (bool has_more = true; has_more;) {
        size_t size_bytes = strcspn(text, ",");
        struct bytes word = text_trim(bytes_make(text, size_bytes));
        unsigned found = text_equal_any_case(word, "all") ? ACCESS_ALL : 0;

        for (unsigned i = 0; i < ARRAY_COUNT(action_names); i++) {
            if (text_equal_any_case(word, action_names[i]))
                found = 1u << i;
        }
        if (found == 0)
            return STATUS_INVALID;
        actions |= found;
        has_more = text[size_bytes] != 0;
        text += size_bytes + 1;
    }
    *out = actions;
    return STATUS_OK;
}

void access_actions_format(unsigned actions, char out[ACCESS_ACTIONS_TEXT_BYTES])
{
    out[0] = 0;
    for (unsigned i = 0; i < ARRAY_COUNT(action_names); i++) {
        if ((actions >> i & 1) != 0)
            append(out, ACCESS_ACTIONS_TEXT_BYTES, ",", action_names[i]);
    }
}

const char *access_resource_name(enum access_resource resource)
{
    return resource == ACCESS_GROUP ? "group" : "topic";
}

const char *access_role_name(enum access_role role)
{
    return role == ACCESS_ROLE_OWNER ? "owner" : role == ACCESS_ROLE_VIEWER ? "viewer" : NULL;
}

enum access_role access_role_of(struct bytes name)
{
    return bytes_equal_text(name, "owner")    ? ACCESS_ROLE_OWNER
           : bytes_equal_text(name, "viewer") ? ACCESS_ROLE_VIEWER
                                              : ACCESS_ROLE_NONE;
}

/* Returns the size of "%RETRY%" or "%DLQ%" if the topic's name begins with it, or 0. */
static size_t group_prefix_bytes(struct bytes topic)
{
    const struct bytes retry = BYTES_LITERAL("%RETRY%");
    const struct bytes dead = BYTES_LITERAL("%DLQ%");

    if (has_prefix(topic, retry))
        return retry.size_bytes;
    return has_prefix(topic, dead) ? dead.size_bytes : 0;
}

static bool is_name_character(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-' || c == '%' || c == '|';
}

const char *access_pattern_fault(enum access_resource resource, struct bytes pattern)
{
    if (pattern.size_bytes == 0 || pattern.size_bytes > ACCESS_PATTERN_BYTES_MAX)
        return "a pattern has 1 to 255 characters";
    for (size_t i = 0; i < pattern.size_bytes; i++) {
        bool is_final_star = pattern.base[i] == '*' && i + 1 == pattern.size_bytes;

        if (!is_final_star && !is_name_character(pattern.base[i]))
            return "a pattern is a name of letters, digits and _ - % |, and may end in one *";
    }
    if (resource == ACCESS_TOPIC && group_prefix_bytes(pattern) > 0)
        return "retry and dead-letter topics follow the rules of their group: use --group";
    return NULL;
}

size_t access_rule_encode(const struct access_rule *rule, uint8_t out[ACCESS_RULE_BYTES_MAX])
{
    size_t pattern_bytes = rule->pattern.size_bytes;
    size_t networks_bytes = rule->networks.size_bytes;

    ASSERT(pattern_bytes <= ACCESS_PATTERN_BYTES_MAX);
    ASSERT(networks_bytes <= ACCESS_NETWORKS_MAX * sizeof(struct network));
    out[0] = (uint8_t)((rule->is_deny ? FLAG_DENY : 0) |
                       (rule->resource == ACCESS_GROUP ? FLAG_GROUP : 0));
    out[1] = (uint8_t)rule->actions;
    out[2] = (uint8_t)pattern_bytes;
    out[3] = (uint8_t)(networks_bytes / sizeof(struct network));
    if (pattern_bytes > 0)
        memcpy(out + RULE_HEADER_BYTES, rule->pattern.base, pattern_bytes);
    if (networks_bytes > 0)
        memcpy(out + RULE_HEADER_BYTES + pattern_bytes, rule->networks.base, networks_bytes);
    return RULE_HEADER_BYTES + pattern_bytes + networks_bytes;
}

bool access_rule_next(struct bytes *rules, struct access_rule *out)
{
    const uint8_t *header = rules->base;

    if (rules->size_bytes < RULE_HEADER_BYTES)
        return false;
    size_t pattern_bytes = header[2];
    size_t networks_bytes = header[3] * sizeof(struct network);
    size_t size_bytes = RULE_HEADER_BYTES + pattern_bytes + networks_bytes;
    if (size_bytes > rules->size_bytes || header[0] > (FLAG_DENY | FLAG_GROUP) ||
        pattern_bytes == 0)
        return false;
    *out = (struct access_rule){
        .resource = (header[0] & FLAG_GROUP) != 0 ? ACCESS_GROUP : ACCESS_TOPIC,
        .actions = header[1],
        .is_deny = (header[0] & FLAG_DENY) != 0,
        .pattern = bytes_make(header + RULE_HEADER_BYTES, pattern_bytes),
        .networks = bytes_make(header + RULE_HEADER_BYTES + pattern_bytes, networks_bytes),
    };
    *rules = bytes_after(*rules, size_bytes);
    return true;
}

bool access_rules_are_valid(struct bytes rules)
{
    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        if (rule.actions == 0 || rule.actions > ACCESS_ALL ||
            access_pattern_fault(rule.resource, rule.pattern) != NULL ||
            !access_networks_are_valid(rule.networks))
            return false;
    }
    return rules.size_bytes == 0;
}

static void format_rule(
    const char *verb, const struct access_rule *rule, char out[ACCESS_RULE_TEXT_BYTES])
{
    char actions[ACCESS_ACTIONS_TEXT_BYTES];
    char networks[ACCESS_NETWORKS_TEXT_BYTES];

    access_actions_format(rule->actions, actions);
    access_networks_format(rule->networks, networks);
    (void)text_format(out, ACCESS_RULE_TEXT_BYTES, "%s %s on %s %.*s%s%s", verb, actions,
        access_resource_name(rule->resource), (int)rule->pattern.size_bytes,
        (const char *)rule->pattern.base, networks[0] != 0 ? " from " : "", networks);
}

void access_rule_format(const struct access_rule *rule, char out[ACCESS_RULE_TEXT_BYTES])
{
    format_rule(rule->is_deny ? "deny" : "allow", rule, out);
}

void access_change_format(
    enum access_change change, struct bytes rules, char out[ACCESS_CHANGE_TEXT_BYTES])
{
    out[0] = 0;
    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        char text[ACCESS_RULE_TEXT_BYTES];

        if (change == ACCESS_CHANGE_GRANT)
            access_rule_format(&rule, text);
        else
            format_rule(rule.is_deny ? "revoke deny" : "revoke", &rule, text);
        append(out, ACCESS_CHANGE_TEXT_BYTES, "; ", text);
    }
}

/* ---- the decision ---------------------------------------------------------------------------- */

void access_question_resolve(struct access_question *question)
{
    size_t prefix_bytes =
        question->resource == ACCESS_TOPIC ? group_prefix_bytes(question->name) : 0;

    if (prefix_bytes == 0)
        return;
    question->resource = ACCESS_GROUP;
    question->name = bytes_after(question->name, prefix_bytes);
    if ((question->actions & ACCESS_PUB) != 0)
        question->actions = (question->actions & ~(unsigned)ACCESS_PUB) | ACCESS_SUB;
}

static bool names_resource(const struct access_rule *rule, const struct access_question *question)
{
    size_t last = rule->pattern.size_bytes - 1;

    if (rule->resource != question->resource)
        return false;
    return rule->pattern.base[last] == '*'
               ? has_prefix(question->name, bytes_make(rule->pattern.base, last))
               : bytes_equal(question->name, rule->pattern);
}

static bool holds_for_source(const struct access_rule *rule, const struct access_source *source)
{
    struct bytes rest = rule->networks;

    for (const struct network *network; (network = access_networks_next(&rest)) != NULL;) {
        if (source->is_known && networks_contains(network, source->address))
            return true;
    }
    return rule->networks.size_bytes == 0;
}

bool access_rule_matches(const struct access_rule *rule, const struct access_question *question)
{
    return names_resource(rule, question) && holds_for_source(rule, &question->source);
}

bool access_policy_allows(const struct access_policy *policy, struct access_question question)
{
    struct bytes rest = policy->rules;
    unsigned allowed = 0;
    unsigned denied = 0;

    access_question_resolve(&question);
    if (!policy->is_restricted)
        allowed = policy->is_admin ? ACCESS_USE | ACCESS_CREATE | ACCESS_UPDATE : ACCESS_USE;
    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        if (access_rule_matches(&rule, &question))
            *(rule.is_deny ? &denied : &allowed) |= rule.actions;
    }
    if (policy->role != ACCESS_ROLE_NONE)
        allowed = policy->role == ACCESS_ROLE_OWNER ? ACCESS_ALL : ACCESS_GET;
    /* The unreadable rest of a list might hold a deny rule. */
    return rest.size_bytes == 0 && (allowed & ~denied & question.actions) != 0;
}

bool access_policy_sees_all(const struct access_policy *policy)
{
    struct bytes rest = policy->rules;

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        if (rule.is_deny)
            return false;
    }
    return rest.size_bytes == 0 && (policy->role != ACCESS_ROLE_NONE || !policy->is_restricted);
}

/* Finds the rule that explains a refusal: a deny rule, or else an allow rule for other sources. */
static bool find_cause(
    struct bytes rules, const struct access_question *question, struct access_rule *out)
{
    bool is_found = false;

    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        if ((rule.actions & question->actions) == 0 || !names_resource(&rule, question))
            continue;
        if (rule.is_deny && !holds_for_source(&rule, &question->source))
            continue;
        *out = rule;
        is_found = true;
        if (rule.is_deny)
            break;
    }
    return is_found;
}

void access_policy_explain(const struct access_policy *policy, struct access_question question,
    const char *user, const char *instance, char *text, size_t text_bytes)
{
    char action[ACCESS_ACTIONS_TEXT_BYTES];
    char name[ACCESS_PATTERN_BYTES_MAX + 1];
    char flag[80] = "";
    char from[NETWORK_TEXT_BYTES + 8] = "";
    struct access_rule cause = { .is_deny = false };

    access_question_resolve(&question);
    /* Any one action suffices, so the text names the first. A route serves both kinds of client. */
    const unsigned both = ACCESS_PUB | ACCESS_SUB;
    bool is_route = (question.actions & both) == both && question.resource == ACCESS_TOPIC;
    if (question.resource == ACCESS_GROUP && (question.actions & ACCESS_SUB) != 0)
        question.actions = ACCESS_SUB;
    question.actions = is_route ? both : question.actions & (~question.actions + 1);
    access_actions_format(is_route ? ACCESS_PUB : question.actions, action);
    (void)text_copy(name, sizeof(name), question.name);
    if (strcmp(instance, "default") != 0)
        (void)text_format(flag, sizeof(flag), " --instance %s", instance);
    if (find_cause(policy->rules, &question, &cause) && cause.networks.size_bytes > 0 &&
        question.source.is_known) {
        struct network client = networks_around(question.source.address, 128);

        (void)text_copy(from, sizeof(from), BYTES_LITERAL(" from "));
        networks_format(&client, from + strlen(from));
    }
    const char *resource = access_resource_name(question.resource);
    (void)text_format(text, text_bytes, "user \"%s\" lacks the right %s on %s \"%s\"%s", user,
        is_route ? "pub or sub" : action, resource, name, from);

    size_t used = strlen(text);
    bool is_of_admins = (question.actions & (ACCESS_CREATE | ACCESS_UPDATE)) != 0;
    bool denies_more = (cause.actions & ~question.actions) != 0 && !is_route;
    if (cause.is_deny)
        (void)text_format(text + used, text_bytes - used,
            " because of a deny rule; to remove it: tidectl acl revoke %s --%s '%.*s' --deny%s%s%s",
            user, resource, (int)cause.pattern.size_bytes, (const char *)cause.pattern.base,
            denies_more ? " --actions " : "", denies_more ? action : "", flag);
    else if (policy->role == ACCESS_ROLE_VIEWER)
        (void)text_format(text + used, text_bytes - used, "; a viewer may only look");
    else if (!policy->is_restricted) /* A first allow rule would take the user's other rights. */
        (void)text_format(text + used, text_bytes - used,
            is_of_admins ? "; only admin users may do this: tidectl user update %s --admin%s"
                         : "; only owners may do this: tidectl user update %s --role owner%s",
            user, flag);
    else
        (void)text_format(text + used, text_bytes - used,
            "; to give it%s: tidectl acl grant %s --%s '%s' --actions %s%s",
            is_route ? " (for a consumer, write sub)" : "", user, resource, name, action, flag);
}
