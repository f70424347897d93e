/* One HTTP request, as the metadata node writes it to `tidectl dev console-api`: a line of JSON,
 * and then the HTTP body.
 *
 *   {"method": "POST", "path": "/api/v1/instances/shop/topics", "query": {"dryRun": "true"},
 *    "user": "", "actor": "@operator", "role": "operator", "peer": "192.0.2.7"}
 *   {"topic": "orders", "queues": 4}
 *
 * The parameters of the query and the members of the body become one list of named texts. */
#pragma once

#include "base/arena.h"
#include "base/status.h"

#define API_REQUEST_BYTES_MAX   (8u << 20) /* a message's largest body fits in base64 */
#define API_SEGMENTS_MAX        8u
#define API_SEGMENT_BYTES_MAX   255u
#define API_VALUES_MAX          160u
#define API_REQUEST_WHY_BYTES   512u
#define API_REQUEST_ARENA_BYTES ((size_t)8 * API_REQUEST_BYTES_MAX)

/* An array gives one value for each element, and an object one "KEY=VALUE" for each member. */
struct api_value {
    const char *name;
    const char *text; /* NULL: the request says null, or the list is empty */
    bool is_pair;     /* it is a member of an object */
};

struct api_request {
    struct arena *arena; /* borrowed; it has all texts */
    const char *method;
    const char *user; /* "" for an operator */
    const char *actor, *peer;
    const char *role;     /* of an operator or a person; otherwise the user's row has it */
    const char *instance; /* in which a person has that role; "" for all others */
    const char *segments[API_SEGMENTS_MAX]; /* of the path after /api/v1/, decoded */
    unsigned segment_count;
    struct api_value values[API_VALUES_MAX];
    unsigned value_count;
};

/* Returns INVALID, or NOT_FOUND for a path that no route can have, with a sentence in `why`
 * (API_REQUEST_WHY_BYTES). */
MUST_USE enum status api_request_parse(
    struct arena *arena, struct bytes input, struct api_request *out, char *why);
/* Returns the first text with this name, or `fallback`. */
const char *api_request_text(
    const struct api_request *request, const char *name, const char *fallback);
bool api_request_is_true(const struct api_request *request, const char *name);
/* Returns a text that lives as long as the request. */
char *api_request_format(struct api_request *request, const char *format, ...) PRINTF_LIKE(2, 3);
