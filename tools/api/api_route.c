/* Matches a request with the table of routes; see api_route.h. */
#include "tools/api/api_route.h"

#include "base/text.h"

#define OF_INSTANCE   "instances/{instance}/"
#define SUBJECT_INDEX 3u /* instances/I/topics/SUBJECT */
#define REFUSE(...)   ((void)text_format(why, API_REQUEST_WHY_BYTES, __VA_ARGS__), STATUS_INVALID)

static bool has_same_path(const struct api_route *route, const struct api_request *request)
{
    const char *at = route->path;

    for (unsigned i = 0; i < request->segment_count; i++) {
        struct bytes part = bytes_make(at, strcspn(at, "/"));

        if (*at == 0 || (*at != '{' && !bytes_equal_text(part, request->segments[i])))
            return false;
        at += part.size_bytes + (at[part.size_bytes] == '/');
    }
    return *at == 0;
}

const struct api_route *api_route_find(const struct api_request *request, bool *has_path)
{
    *has_path = false;
    for (const struct api_route *route = api_route_table; route->method != NULL; route++) {
        if (!has_same_path(route, request))
            continue;
        *has_path = true;
        if (strcmp(route->method, request->method) == 0)
            return route;
    }
    return NULL;
}

const struct api_parameter *api_route_parameter(const struct api_route *route, const char *name)
{
    static const struct api_parameter dry_run = { "dryRun", API_BOOL };
    static const struct api_parameter confirm = { "confirm", API_OWN };

    for (const struct api_parameter *at = route->parameters; at != NULL && at->name != NULL; at++) {
        if (strcmp(at->name, name) == 0)
            return at;
    }
    if (strcmp(name, dry_run.name) == 0 && strcmp(route->method, "GET") != 0)
        return &dry_run;
    return strcmp(name, confirm.name) == 0 && route->is_destructive ? &confirm : NULL;
}

static enum status value_check(
    const struct api_route *route, const struct api_request *request, unsigned index, char *why)
{
    const struct api_value *value = &request->values[index];
    const struct api_parameter *parameter = api_route_parameter(route, value->name);
    uint64_t number;

    if (parameter == NULL)
        return REFUSE("this route has no parameter \"%s\"", value->name);
    if (value->text == NULL)
        return STATUS_OK;
    unsigned traits = parameter->traits;
    if (value->is_pair != ((traits & API_MAP) != 0))
        return REFUSE("%s must %sbe an object", value->name, value->is_pair ? "not " : "");
    if ((traits & (API_LIST | API_MAP)) == 0 &&
        api_request_text(request, value->name, NULL) != value->text)
        return REFUSE("%s takes only one value", value->name);
    if ((traits & API_BOOL) != 0 && strcmp(value->text, "true") != 0 &&
        strcmp(value->text, "false") != 0)
        return REFUSE("%s must be true or false", value->name);
    if ((traits & API_NUMBER) != 0 &&
        text_parse_u64(bytes_from_text(value->text), &number) != STATUS_OK)
        return REFUSE("%s must be a whole number of 0 or more", value->name);
    if ((traits & API_WORD) != 0 &&
        (value->text[0] == 0 || strlen(value->text) > API_SEGMENT_BYTES_MAX))
        return REFUSE("%s must have 1 to %u bytes", value->name, API_SEGMENT_BYTES_MAX);
    return STATUS_OK;
}

enum status api_route_check(
    const struct api_route *route, const struct api_request *request, char *why)
{
    for (unsigned i = 0; i < request->value_count; i++)
        TRY(value_check(route, request, i, why));
    for (const struct api_parameter *at = route->parameters; at != NULL && at->name != NULL; at++) {
        if ((at->traits & API_REQUIRED) != 0 && api_request_text(request, at->name, NULL) == NULL)
            return REFUSE("the parameter %s is required", at->name);
    }
    return STATUS_OK;
}

const char *api_route_instance(const struct api_route *route, const struct api_request *request)
{
    return strncmp(route->path, OF_INSTANCE, strlen(OF_INSTANCE)) == 0 ? request->segments[1]
                                                                       : NULL;
}

const char *api_route_subject(const struct api_route *route, const struct api_request *request)
{
    if (request->segment_count > SUBJECT_INDEX)
        return request->segments[SUBJECT_INDEX];
    for (const struct api_parameter *at = route->parameters; at != NULL && at->name != NULL; at++) {
        if ((at->traits & API_REQUIRED) != 0 && (at->traits & API_WORD) != 0)
            return api_request_text(request, at->name, NULL);
    }
    return NULL;
}

void api_route_flag(const char *name, char out[API_FLAG_BYTES])
{
    size_t used = 0;

    for (; *name != 0 && used + 2 < API_FLAG_BYTES; name++) {
        bool is_capital = *name >= 'A' && *name <= 'Z';

        if (is_capital)
            out[used++] = '-';
        out[used++] = (char)(is_capital ? *name - 'A' + 'a' : *name);
    }
    out[used] = 0;
}
