/* See access_origin.h. */
#include "net/proto/access_origin.h"

struct bytes access_origin_denials(
    struct bytes rules, const struct access_source *source, uint8_t *memory)
{
    struct writer out = writer_make(memory, rules.size_bytes);

    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        /* A pattern matches itself, so this asks only about the resource and the source. */
        const struct access_question own = { ACCESS_SUB, ACCESS_TOPIC, rule.pattern, *source };
        uint8_t encoded[ACCESS_RULE_BYTES_MAX];

        if (!rule.is_deny || (rule.actions & ACCESS_SUB) == 0 || !access_rule_matches(&rule, &own))
            continue;
        rule.networks = BYTES_NONE;
        writer_copy(&out, encoded, access_rule_encode(&rule, encoded));
    }
    return writer_slice(&out);
}

bool access_origin_is_denied(struct bytes denials, struct bytes topic)
{
    const struct access_question question = { .resource = ACCESS_TOPIC, .name = topic };

    for (struct access_rule rule; access_rule_next(&denials, &rule);) {
        if (access_rule_matches(&rule, &question))
            return true;
    }
    return false;
}

bool access_origin_covers(struct bytes denials, const struct record_message *message)
{
    if (message->origin_topic.size_bytes == 0)
        return denials.size_bytes > 0 && message->classic.origin.value != 0;
    return access_origin_is_denied(denials, message->origin_topic);
}
