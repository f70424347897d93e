/* Matches a request with the table of routes; see api_route.h. */
#include "tools/api/api_route.h"

#include "base/assert.h"
#include "base/text.h"

#define OF_INSTANCE   "instances/{instance}"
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

static const struct api_parameter *listed(const struct api_parameter *list, const char *name)
{
    for (; list->name[0] != 0; list++) {
        if (strcmp(list->name, name) == 0)
            return list;
    }
    return NULL;
}

const struct api_parameter *api_route_parameter(
    const struct api_parameters *parameters, const char *name)
{
    return listed(parameters->all, name);
}

static void parameter_add(struct api_parameters *parameters, const struct api_parameter *parameter)
{
    ASSERT(parameters->count + 1 < API_PARAMETERS_MAX);
    if (listed(parameters->all, parameter->name) == NULL)
        parameters->all[parameters->count++] = *parameter;
}

/* A value that help calls N is a number, even if tidectl takes a word for it too. */
static struct api_parameter parameter_of(const struct admin_flag *flag)
{
    bool is_bool = flag->kind == ADMIN_FLAG_BOOL || strcmp(flag->value, "BOOL") == 0;
    bool is_number = flag->kind == ADMIN_FLAG_NUMBER || strcmp(flag->value, "N") == 0;
    struct api_parameter out = { .traits = is_bool                         ? API_BOOL
                                           : flag->kind == ADMIN_FLAG_LIST ? API_LIST
                                           : is_number                     ? API_NUMBER
                                                                           : 0 };
    size_t used = 0;

    ASSERT(strlen(flag->name) < API_NAME_BYTES);
    for (const char *at = flag->name; *at != 0; at++)
        out.name[used++] = (char)(*at == '-' ? *++at - 'a' + 'A' : *at);
    return out;
}

void api_route_parameters(const struct api_route *route, struct api_parameters *out)
{
    static const struct api_parameter only_flags[] = { API_FLAGS, { "", 0 } };
    const struct api_parameter *list = route->parameters != NULL ? route->parameters : only_flags;

    *out = (struct api_parameters){ .count = 0 };
    for (const struct api_parameter *at = list; at->name[0] != 0; at++) {
        const struct admin_flag *flag = route->command->flags;

        if (at->name[0] != '*')
            parameter_add(out, at);
        for (; at->name[0] == '*' && flag != NULL && flag->name != NULL; flag++) {
            const struct api_parameter usual = parameter_of(flag), *own = listed(list, usual.name);

            if (flag->is_http)
                parameter_add(out, own != NULL ? own : &usual);
        }
    }
    if (route->is_destructive)
        parameter_add(out, &(const struct api_parameter){ "confirm", API_OWN });
    if (strcmp(route->method, "GET") != 0)
        parameter_add(out, &(const struct api_parameter){ "dryRun", API_BOOL });
}

const struct admin_flag *api_route_flag_of(const struct api_route *route, const char *name)
{
    char wanted[API_NAME_BYTES];

    api_route_flag(name, wanted);
    for (const struct admin_flag *at = route->command->flags; at != NULL && at->name != NULL;
        at++) {
        if (strcmp(at->name, wanted) == 0)
            return at;
    }
    return NULL;
}

void api_route_command(const struct admin_command *command, const char *word, char *out)
{
    (void)text_format(out, ADMIN_COMMAND_NAME_BYTES, "%s %s%s%s", command->noun, command->verb,
        word != NULL ? " " : "", word != NULL ? word : "");
}

static enum status value_check(const struct api_parameters *parameters,
    const struct api_request *request, unsigned index, char *why)
{
    const struct api_value *value = &request->values[index];
    const struct api_parameter *parameter = api_route_parameter(parameters, value->name);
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
    struct api_parameters parameters;

    api_route_parameters(route, &parameters);
    for (unsigned i = 0; i < request->value_count; i++)
        TRY(value_check(&parameters, request, i, why));
    for (const struct api_parameter *at = parameters.all; at->name[0] != 0; at++) {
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
    for (const struct api_parameter *at = route->parameters; at != NULL && at->name[0] != 0; at++) {
        if ((at->traits & API_REQUIRED) != 0 && (at->traits & API_WORD) != 0)
            return api_request_text(request, at->name, NULL);
    }
    return strcmp(route->command->noun, "instance") == 0 ? api_route_instance(route, request)
                                                         : NULL;
}

void api_route_flag(const char *name, char out[API_NAME_BYTES])
{
    size_t used = 0;

    for (; *name != 0 && used + 2 < API_NAME_BYTES; name++) {
        bool is_capital = *name >= 'A' && *name <= 'Z';

        if (is_capital)
            out[used++] = '-';
        out[used++] = (char)(is_capital ? *name - 'A' + 'a' : *name);
    }
    out[used] = 0;
}
