/* See api_request.h. */
#include "tools/api/api_request.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/json.h"

#define PATH_PREFIX   "/api/v1/"
#define KEY_BYTES_MAX 64u
#define REFUSE(...)   ((void)text_format(why, API_REQUEST_WHY_BYTES, __VA_ARGS__), STATUS_INVALID)

char *api_request_format(struct api_request *request, const char *format, ...)
{
    va_list values;

    va_start(values, format);
    int length = vsnprintf(NULL, 0, format, values);
    va_end(values);
    ASSERT(length >= 0);
    char *text = (char *)arena_space(request->arena, (size_t)length + 1);
    ASSERT(text != NULL); /* the arena holds several copies of the largest request */
    va_start(values, format);
    (void)vsnprintf(text, (size_t)length + 1, format, values);
    va_end(values);
    return text;
}

const char *api_request_text(
    const struct api_request *request, const char *name, const char *fallback)
{
    for (unsigned i = 0; i < request->value_count; i++) {
        if (request->values[i].text != NULL && strcmp(request->values[i].name, name) == 0)
            return request->values[i].text;
    }
    return fallback;
}

bool api_request_is_true(const struct api_request *request, const char *name)
{
    return strcmp(api_request_text(request, name, ""), "true") == 0;
}

/* ---- the path -------------------------------------------------------------------------------- */

/* Returns false for a bad escape, a control character, or a segment that is empty or too long. */
static bool segment_decode(struct bytes in, char out[API_SEGMENT_BYTES_MAX + 1])
{
    size_t used = 0;

    for (size_t i = 0; i < in.size_bytes; i++) {
        uint8_t byte = in.base[i];

        if (byte == '%') {
            if (in.size_bytes - i < 3 ||
                text_parse_hex(bytes_make(in.base + i + 1, 2), &byte, 1) != STATUS_OK)
                return false;
            i += 2;
        }
        if (byte < ' ' || used == API_SEGMENT_BYTES_MAX)
            return false;
        out[used++] = (char)byte;
    }
    out[used] = 0;
    return used > 0 && text_is_utf8(bytes_make(out, used));
}

static enum status path_parse(struct api_request *request, const char *path, char *why)
{
    (void)text_format(why, API_REQUEST_WHY_BYTES,
        "there is no such page: /api/v1/openapi.json lists the API's paths");
    if (strncmp(path, PATH_PREFIX, strlen(PATH_PREFIX)) != 0)
        return STATUS_NOT_FOUND;
    for (const char *at = path + strlen(PATH_PREFIX) - 1; *at != 0;) {
        struct bytes segment = bytes_make(at + 1, strcspn(at + 1, "/"));
        char decoded[API_SEGMENT_BYTES_MAX + 1];

        if (request->segment_count == API_SEGMENTS_MAX || segment.size_bytes == 0)
            return STATUS_NOT_FOUND;
        if (!segment_decode(segment, decoded))
            return REFUSE("a name in the path must be percent-encoded text of at most %u bytes",
                API_SEGMENT_BYTES_MAX);
        request->segments[request->segment_count++] = api_request_format(request, "%s", decoded);
        at += 1 + segment.size_bytes;
    }
    return STATUS_OK;
}

/* ---- values ---------------------------------------------------------------------------------- */

struct collecting {
    struct api_request *request;
    const char *name; /* of the member that is being read */
    char *why;
    enum status status;
};

/* `key` is that of a member of an object, or NULL. */
static enum status value_add(
    struct collecting *collecting, const char *key, const struct json_value *scalar)
{
    struct api_request *request = collecting->request;
    const char *text = json_as_text(scalar);
    char *why = collecting->why, *printed = NULL;

    if (json_is_list(scalar) || json_is_map(scalar))
        return REFUSE("%s is nested too deeply", collecting->name);
    if (request->value_count == API_VALUES_MAX)
        return REFUSE("a request has at most %u values", API_VALUES_MAX);
    if (key != NULL && (key[0] == 0 || strchr(key, '=') != NULL))
        return REFUSE("a key in %s is empty or contains =", collecting->name);
    if (text == NULL && scalar != NULL) {
        printed = json_print(request->arena->mem, scalar, JSON_STYLE_WIRE);
        char *point = strchr(printed, '.');

        if (point != NULL && strcmp(point, ".0") == 0) /* JSON Schema calls 8.0 an integer. */
            *point = 0;
        text = strcmp(printed, "null") == 0 ? NULL : printed;
    }
    /* A form sends its empty fields too. In a change, an empty text may be a mistake. */
    if (text != NULL && text[0] == 0 && strcmp(request->method, "GET") == 0)
        text = NULL;
    if (text != NULL)
        text = key == NULL ? api_request_format(request, "%s", text)
                           : api_request_format(request, "%s=%s", key, text);
    request->values[request->value_count++] =
        (struct api_value){ collecting->name, text, key != NULL };
    mem_free(request->arena->mem, printed);
    return STATUS_OK;
}

static void on_pair(const char *key, const struct json_value *child, void *context)
{
    struct collecting *collecting = (struct collecting *)context;

    if (collecting->status == STATUS_OK)
        collecting->status = value_add(collecting, key, child);
}

static void on_member(const char *key, const struct json_value *child, void *context)
{
    struct collecting *collecting = (struct collecting *)context;
    char *why = collecting->why;

    if (collecting->status != STATUS_OK)
        return;
    if (strlen(key) > KEY_BYTES_MAX) {
        collecting->status = REFUSE("a parameter's name has at most %u bytes", KEY_BYTES_MAX);
        return;
    }
    unsigned count = collecting->request->value_count;
    collecting->name = api_request_format(collecting->request, "%s", key);
    if (!json_is_list(child) && !json_is_map(child))
        on_pair(NULL, child, collecting);
    for (size_t i = 0; i < json_count(child); i++)
        on_pair(NULL, json_at(child, i), collecting);
    json_each_member(child, on_pair, collecting);
    if (collecting->request->value_count == count) /* the name is checked all the same */
        on_pair(NULL, NULL, collecting);
}

static enum status values_collect(
    struct api_request *request, const struct json_value *object, char *why)
{
    struct collecting collecting = { .request = request, .status = STATUS_OK };

    collecting.why = why;
    json_each_member(object, on_member, &collecting);
    return collecting.status;
}

static enum status body_parse(struct api_request *request, struct bytes text, char *why)
{
    char error[JSON_ERROR_BYTES];
    struct json_value *body;

    if (text.size_bytes == 0)
        return STATUS_OK;
    if (strcmp(request->method, "GET") == 0)
        return REFUSE("a GET request has no body");
    if (json_parse(text, &body, error) != STATUS_OK)
        return REFUSE("the body is not valid JSON: %s", error);
    enum status status = values_collect(request, body, why);
    if (!json_is_map(body))
        status = REFUSE("the body must be a JSON object");
    json_release(body);
    return status;
}

/* A head without "user" must not pass for an operator's. */
static enum status head_read(struct api_request *request, const struct json_value *head, char *why)
{
    static const char *const keys[] = { "method", "user", "actor", "peer", "path" };
    const char *path = NULL;
    const char **const fields[] = { &request->method, &request->user, &request->actor,
        &request->peer, &path };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        const char *text = json_get_text(head, keys[i], NULL);

        if (text == NULL)
            return REFUSE("the request's first line lacks the text \"%s\"", keys[i]);
        *fields[i] = api_request_format(request, "%s", text);
    }
    /* A node of an earlier version names no roles. */
    request->role = api_request_format(request, "%s", json_get_text(head, "role", "operator"));
    request->instance = api_request_format(request, "%s", json_get_text(head, "instance", ""));
    TRY(path_parse(request, path, why));
    return values_collect(request, json_get(head, "query"), why);
}

enum status api_request_parse(
    struct arena *arena, struct bytes input, struct api_request *out, char *why)
{
    const uint8_t *end =
        input.size_bytes == 0 ? NULL : (const uint8_t *)memchr(input.base, '\n', input.size_bytes);
    char error[JSON_ERROR_BYTES];
    struct json_value *head;

    *out = (struct api_request){ .arena = arena };
    if (input.size_bytes > API_REQUEST_BYTES_MAX)
        return REFUSE("a request has at most %u MiB", API_REQUEST_BYTES_MAX >> 20);
    if (end == NULL)
        return REFUSE("the request must begin with a line of JSON");
    size_t head_bytes = (size_t)(end - input.base);
    if (json_parse(bytes_make(input.base, head_bytes), &head, error) != STATUS_OK)
        return REFUSE("the request's first line is not valid JSON: %s", error);
    enum status status = head_read(out, head, why);
    json_release(head);
    return status != STATUS_OK ? status : body_parse(out, bytes_after(input, head_bytes + 1), why);
}
