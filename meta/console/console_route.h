/* Core. What a path asks for, of those that the node answers itself. tools/console/openapi.json
 * describes the whole API. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define CONSOLE_SINCE_SECONDS_MAX 3600u

enum console_noun {
    CONSOLE_CLUSTER,
    CONSOLE_COMPUTE,
    CONSOLE_HEALTH,
    CONSOLE_SESSION,
    CONSOLE_LOGIN, /* only this one and the next take POST */
    CONSOLE_LOGOUT,
    CONSOLE_INSTANCES,
    CONSOLE_CAPACITY, /* this one and those below are of an instance */
    CONSOLE_USAGE,
    CONSOLE_BILL,
};

struct console_route {
    enum console_noun noun;
    struct bytes instance; /* borrowed from the path; a name as instances may have it */
};

/* NOT_FOUND: the node does not answer this path itself. */
MUST_USE enum status console_route_parse(const char *path, struct console_route *out);
/* Returns true for a path of an instance's figures, also if no instance can have that name. */
bool console_route_is_of_figures(const char *encoded_path);
/* Returns the name of the instance that a request is about: the one in its path, or for a session
 * and the health the `asked` one, which may be NULL. */
struct bytes console_route_instance(const char *path, const char *asked);
/* "90", "90s", "5m" or "1h" in seconds; NULL is all that is kept. INVALID: 0, or more than that. */
MUST_USE enum status console_route_since(const char *text, uint32_t *out);
