/* See remoting_json.h. */
#include "compute/gateway/remoting/message/remoting_json.h"

#include <strings.h>

#include "net/remoting/core/remoting_frame.h"

struct search {
    const char *name, *key;
};

static void visit_member(const char *key, UNUSED const struct json_value *child, void *context)
{
    struct search *search = (struct search *)context;

    if (remoting_name_matches(bytes_from_text(key), search->name))
        search->key = key;
}

/* Returns the object's key for that name. An exact one wins, and otherwise the last match. */
static const char *key_of(const struct json_value *object, const char *name)
{
    struct search search = { name, name };

    if (json_get(object, name) == NULL)
        json_each_member(object, visit_member, &search);
    return search.key;
}

const struct json_value *remoting_json_get(const struct json_value *object, const char *name)
{
    return json_get(object, key_of(object, name));
}

const char *remoting_json_text(const struct json_value *object, const char *name)
{
    return json_get_text(object, key_of(object, name), "");
}

int64_t remoting_json_i64(const struct json_value *object, const char *name, int64_t fallback)
{
    const char *key = key_of(object, name);
    int64_t number;

    if (remoting_parse_i64(bytes_from_text(json_get_text(object, key, "")), &number))
        return number;
    return json_get_i64(object, key, fallback);
}

bool remoting_json_bool(const struct json_value *object, const char *name, bool fallback)
{
    const char *key = key_of(object, name), *text = json_get_text(object, key, "");

    if (strcasecmp(text, "true") == 0)
        return true;
    return strcasecmp(text, "false") != 0 && json_get_bool(object, key, fallback);
}
