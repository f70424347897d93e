/* The fields of a finding that `tidectl cluster health` and the console's own checks share. */
#pragma once

#include "meta/health/core/health.h"
#include "net/json.h"

static inline void finding_json_name(struct json_value *object, const char *key, struct bytes name)
{
    if (name.size_bytes > 0)
        json_put_bytes(object, key, name);
    else
        json_put_text(object, key, NULL);
}

static inline void finding_json_append(const struct health_named *named, void *list)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "kind", named->kind);
    finding_json_name(object, "name", named->name);
    finding_json_name(object, "instance", named->instance);
    json_append((struct json_value *)list, object);
}

/* Returns an object with id, severity, subject, problem, title and about. */
static inline struct json_value *finding_json(enum health_kind kind, struct bytes subject,
    const struct health_about *about, const char *problem)
{
    struct json_value *object = json_make_object(), *list = json_make_array();

    json_put_text(object, "id", health_rules[kind].id);
    json_put_text(object, "severity", health_severities[health_rules[kind].severity]);
    finding_json_name(object, "subject", subject);
    json_put_text(object, "problem", problem);
    json_put_text(object, "title", health_rules[kind].title);
    health_about_each(about, subject, finding_json_append, list);
    json_put(object, "about", list);
    return object;
}
