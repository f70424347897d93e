/* See console_route.h. */
#include "meta/console/console_route.h"

#include "base/text.h"
#include "meta/state/rules/name_rule.h"

static const char OF_INSTANCE[] = "/api/v1/instances/";

/* Those of an instance: what follows its name. */
static const char PATHS[][32] = {
    [CONSOLE_CLUSTER] = "/api/v1/cluster",
    [CONSOLE_COMPUTE] = "/api/v1/compute/capacity",
    [CONSOLE_HEALTH] = "/api/v1/health",
    [CONSOLE_SESSION] = "/api/v1/session",
    [CONSOLE_LOGIN] = "/api/v1/login",
    [CONSOLE_LOGOUT] = "/api/v1/logout",
    [CONSOLE_INSTANCES] = "/api/v1/instances",
    [CONSOLE_CAPACITY] = "/capacity",
    [CONSOLE_USAGE] = "/usage",
    [CONSOLE_BILL] = "/bill",
};

enum status console_route_parse(const char *path, struct console_route *out)
{
    struct bytes name = BYTES_NONE;
    size_t first = 0, end = CONSOLE_CAPACITY;

    if (strncmp(path, OF_INSTANCE, sizeof(OF_INSTANCE) - 1) == 0) {
        path += sizeof(OF_INSTANCE) - 1;
        name = bytes_make(path, strcspn(path, "/"));
        if (name_rule_instance(name) != NULL)
            return STATUS_NOT_FOUND;
        path += name.size_bytes;
        first = CONSOLE_CAPACITY;
        end = ARRAY_COUNT(PATHS);
    }
    for (size_t i = first; i < end; i++) {
        if (strcmp(path, PATHS[i]) == 0) {
            *out = (struct console_route){ (enum console_noun)i, name };
            return STATUS_OK;
        }
    }
    return STATUS_NOT_FOUND;
}

bool console_route_is_of_figures(const char *encoded_path)
{
    if (strncmp(encoded_path, OF_INSTANCE, sizeof(OF_INSTANCE) - 1) != 0)
        return false;
    const char *rest = strchr(encoded_path + sizeof(OF_INSTANCE) - 1, '/');
    for (size_t i = CONSOLE_CAPACITY; rest != NULL && i < ARRAY_COUNT(PATHS); i++) {
        if (strcmp(rest, PATHS[i]) == 0)
            return true;
    }
    return false;
}

struct bytes console_route_instance(const char *path, const char *asked)
{
    if (strncmp(path, OF_INSTANCE, sizeof(OF_INSTANCE) - 1) == 0) {
        path += sizeof(OF_INSTANCE) - 1;
        return bytes_make(path, strcspn(path, "/"));
    }
    bool is_asked =
        strcmp(path, PATHS[CONSOLE_SESSION]) == 0 || strcmp(path, PATHS[CONSOLE_HEALTH]) == 0;
    return is_asked && asked != NULL ? bytes_from_text(asked) : BYTES_NONE;
}

enum status console_route_since(const char *text, uint32_t *out)
{
    uint64_t count, unit_seconds = 0;

    if (text == NULL)
        text = "1h";
    const char *unit = text + strspn(text, "0123456789");
    if (*unit == 0 || strcmp(unit, "s") == 0)
        unit_seconds = 1;
    else if (strcmp(unit, "m") == 0)
        unit_seconds = 60;
    else if (strcmp(unit, "h") == 0)
        unit_seconds = 3600;
    if (unit_seconds == 0 ||
        text_parse_u64(bytes_make(text, (size_t)(unit - text)), &count) != STATUS_OK ||
        count == 0 || count > CONSOLE_SINCE_SECONDS_MAX / unit_seconds)
        return STATUS_INVALID;
    *out = (uint32_t)(count * unit_seconds);
    return STATUS_OK;
}
