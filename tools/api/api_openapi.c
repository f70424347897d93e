/* Describes the table of routes as OpenAPI paths. The schemas of the answers are written by hand in
 * tools/console/openapi.json. */
#include "base/text.h"
#include "net/json.h"
#include "net/proto/access_rule.h"
#include "tools/admin/tenants/admin_user.h"
#include "tools/api/api_handlers.h"

#define LINE_BYTES 256

static struct json_value *wrap(const char *key, struct json_value *child)
{
    struct json_value *object = json_make_object();

    json_put(object, key, child);
    return object;
}

static struct json_value *with_text(const char *key, const char *text)
{
    struct json_value *object = json_make_object();

    json_put_text(object, key, text);
    return object;
}

static struct json_value *array_of(struct json_value *items)
{
    struct json_value *schema = with_text("type", "array");

    json_put(schema, "items", items);
    return schema;
}

static struct json_value *reference(const char *name)
{
    char text[LINE_BYTES];

    (void)text_format(text, sizeof(text), "#/components/schemas/%s", name);
    return with_text("$ref", text);
}

#define DURATION_PATTERN "^([0-9]+(\\.[0-9]+)? ?(ms|s|m|h|d))+$"
#define SIZE_PATTERN     "^[0-9]+(\\.[0-9]+)?( ?([kKMGT]i?B?|B))?$"

static void put_range(
    struct json_value *schema, const struct api_parameter *parameter, bool is_positive)
{
    static const struct {
        const char *name;
        uint64_t least, most;
    } ranges[] = { { "replicas", 1, REPLICAS_MAX }, { "shards", 1, SHARDS_PER_INSTANCE_MAX },
        { "reserved", 1, CAPACITY_TPS_MAX }, { "maxPullMessages", 1, PULL_MESSAGES_MAX },
        { "queues", 1, QUEUES_MAX }, { "writeQueues", 1, QUEUES_MAX },
        { "maxTps", 0, CAPACITY_TPS_MAX }, { "maxSendTps", 0, CAPACITY_TPS_MAX },
        { "maxReceiveTps", 0, CAPACITY_TPS_MAX } };

    if ((parameter->traits & API_REAL) != 0) { /* the ratio */
        json_put_real(schema, "minimum", CAPACITY_RATIO_MIN / 1000.0);
        json_put_real(schema, "maximum", CAPACITY_RATIO_MAX / 1000.0);
    }
    if ((parameter->traits & API_NUMBER) == 0)
        return;
    json_put_u64(schema, "minimum", is_positive);
    for (size_t i = 0; i < ARRAY_COUNT(ranges); i++) {
        if (strcmp(ranges[i].name, parameter->name) != 0)
            continue;
        json_put_u64(schema, "minimum", ranges[i].least);
        json_put_u64(schema, "maximum", ranges[i].most);
    }
}

static void put_limits(
    struct json_value *schema, const struct api_parameter *parameter, const struct admin_flag *flag)
{
    put_range(schema, parameter, flag != NULL && flag->is_positive);
    if (flag != NULL && (parameter->traits & (API_NUMBER | API_BOOL | API_REAL)) == 0)
        json_put_u64(schema, "minLength", 1);
    if (strcmp(parameter->name, "secretKey") == 0)
        json_put_text(schema, "pattern", "^[ -~]+$");
    if ((parameter->traits & API_WORD) != 0 || strcmp(parameter->name, "secretKey") == 0) {
        json_put_u64(schema, "minLength",
            (parameter->traits & API_WORD) != 0 ? 1 : ADMIN_USER_SECRET_BYTES_MIN);
        json_put_u64(schema, "maxLength", API_SEGMENT_BYTES_MAX);
    }
    if (flag == NULL || (parameter->traits & (API_NUMBER | API_BOOL)) != 0)
        return;
    if (flag->kind == ADMIN_FLAG_DURATION || flag->kind == ADMIN_FLAG_SIZE)
        json_put_text(
            schema, "pattern", flag->kind == ADMIN_FLAG_SIZE ? SIZE_PATTERN : DURATION_PATTERN);
    if (flag->choices == NULL || flag->has_others)
        return;
    struct json_value *choices = json_make_array();
    for (const char *at = flag->choices; *at != 0; at += *at == '|') {
        json_append_bytes(choices, bytes_make(at, strcspn(at, "|")));
        at += strcspn(at, "|");
    }
    json_put(schema, "enum", choices);
}

static void put_description(struct json_value *schema, const struct api_route *route,
    const struct api_parameter *parameter, const struct admin_flag *flag)
{
    char command[ADMIN_COMMAND_NAME_BYTES], text[2 * LINE_BYTES] = "";
    const char *who =
        (parameter->traits & API_OPERATORS) != 0         ? " Only an operator may give it."
        : api_access_is_administrators(route, parameter) ? " Only an administrator may give it."
        : (parameter->traits & API_OWNERS) != 0 ? " Only an owner or an administrator may give it."
                                                : "";

    api_route_command(route->command, route->word, command);
    if (strcmp(parameter->name, "confirm") == 0)
        json_put_text(
            schema, "description", "The last name or id in the path. A dry run ignores it.");
    else if (strcmp(parameter->name, "dryRun") == 0)
        json_put_text(schema, "description", "Check the request and change nothing.");
    else if (strcmp(parameter->name, "secretKey") == 0)
        json_put_text(schema, "description", "Use this secret key instead of generating one.");
    else if (flag != NULL && text_format(text, sizeof(text), "As --%s of tidectl %s: %s.%s",
                                 flag->name, command, flag->help, who))
        json_put_text(schema, "description", text);
}

static struct json_value *parameter_schema(
    const struct api_route *route, const struct api_parameter *parameter)
{
    unsigned traits = parameter->traits;
    const struct admin_flag *flag =
        (traits & (API_OWN | API_WORD)) == 0 ? api_route_flag_of(route, parameter->name) : NULL;
    struct json_value *schema = with_text("type", (traits & API_NUMBER) != 0 ? "integer"
                                                  : (traits & API_REAL) != 0 ? "number"
                                                  : (traits & API_BOOL) != 0 ? "boolean"
                                                  : (traits & API_MAP) != 0  ? "object"
                                                                             : "string");

    put_limits(schema, parameter, flag);
    if ((traits & API_MAP) != 0)
        json_put(schema, "additionalProperties", with_text("type", "string"));
    if ((traits & API_LIST) != 0)
        schema = array_of(schema);
    put_description(schema, route, parameter, flag);
    return schema;
}

static void parameter_append(struct json_value *list, struct bytes name, const char *place,
    bool is_required, struct json_value *schema)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "name", name);
    json_put_text(object, "in", place);
    if (is_required)
        json_put_bool(object, "required", true);
    json_put(object, "schema", schema);
    json_append(list, object);
}

/* POST and PATCH take their parameters in a body. `body` is its schema. */
static void parameter_put(const struct api_route *route, const struct api_parameter *parameter,
    struct json_value *list, struct json_value *body)
{
    bool is_required = (parameter->traits & API_REQUIRED) != 0 ||
                       (route->is_destructive && strcmp(parameter->name, "confirm") == 0);
    struct bytes name = bytes_from_text(parameter->name);

    if (route->method[0] != 'P') {
        parameter_append(list, name, "query", is_required, parameter_schema(route, parameter));
        return;
    }
    json_put(json_get(body, "properties"), parameter->name, parameter_schema(route, parameter));
    if (is_required)
        json_append_bytes(json_get(body, "required"), name);
}

static void put_parameters(struct json_value *operation, const struct api_route *route)
{
    struct json_value *list = json_make_array(), *body = with_text("type", "object");
    struct api_parameters parameters;

    json_put(body, "required", json_make_array());
    json_put_bool(body, "additionalProperties", false);
    json_put(body, "properties", json_make_object());
    for (const char *at = route->path; (at = strchr(at, '{')) != NULL; at++)
        parameter_append(list, bytes_make(at + 1, strcspn(at + 1, "}")), "path", true,
            with_text("type", "string"));
    api_route_parameters(route, &parameters);
    for (unsigned i = 0; i < parameters.count; i++)
        parameter_put(route, &parameters.all[i], list, body);
    if (strcmp(route->method, "GET") != 0)
        json_append(list, with_text("$ref", "#/components/parameters/change"));
    json_put(operation, "parameters", list);
    if (route->method[0] != 'P') {
        json_release(body);
        return;
    }
    struct json_value *request = wrap("content", wrap("application/json", wrap("schema", body)));
    if (json_count(json_get(body, "required")) > 0)
        json_put_bool(request, "required", true);
    json_put(operation, "requestBody", request);
}

/* A dry run has no row to show, so these changes then give another answer. */
static struct json_value *answer_schema(const struct api_route *route)
{
    static const char *const of_rows[] = { "Instance", "Topic", "Group", "User", "Secret", "Sent",
        "Resent", "Handled" };

    if (route->schema[0] == '[')
        return array_of(reference(route->schema + 2));
    for (size_t i = 0; i < ARRAY_COUNT(of_rows) && strcmp(route->method, "GET") != 0; i++) {
        if (strcmp(route->schema, of_rows[i]) != 0)
            continue;
        struct json_value *either = json_make_array();
        json_append(either, reference(route->schema));
        json_append(either, reference("DryRun"));
        return wrap("anyOf", either);
    }
    return reference(route->schema);
}

static struct json_value *responses_json(const struct api_route *route)
{
    struct json_value *done = with_text("description", "OK"), *content = json_make_object();

    if (route->schema == NULL)
        json_put(content, "application/octet-stream", json_make_object());
    else
        json_put(content, "application/json", wrap("schema", answer_schema(route)));
    if (route->handle == api_reports_bills)
        json_put(content, "text/csv", json_make_object());
    json_put(done, "content", content);
    struct json_value *responses = wrap("200", done);
    json_put(responses, "default", with_text("$ref", "#/components/responses/refusal"));
    return responses;
}

static struct json_value *operation_json(const struct api_route *route)
{
    static const char *const rights[] = { [API_RIGHT_OPERATOR] = "operator",
        [API_RIGHT_MEMBER] = "member",
        [API_RIGHT_FIGURES] = "figures",
        [API_RIGHT_MANAGER] = "manager",
        [API_RIGHT_TOPIC] = "topic",
        [API_RIGHT_GROUP] = "group",
        [API_RIGHT_OWNER] = "owner",
        [API_RIGHT_ADMINISTRATOR] = "administrator" };
    struct json_value *operation = with_text("operationId", route->id);
    char actions[ACCESS_ACTIONS_TEXT_BYTES], command[ADMIN_COMMAND_NAME_BYTES];

    api_route_command(route->command, route->word, command);
    json_put_text(operation, "summary", route->summary);
    json_put_text(operation, "x-command", command);
    json_put_text(operation, "x-right", rights[route->right]);
    if (route->actions != 0) {
        access_actions_format(route->actions, actions);
        json_put_text(operation, "x-actions", actions);
    }
    if (route->is_destructive)
        json_put_bool(operation, "x-destructive", true);
    put_parameters(operation, route);
    json_put(operation, "responses", responses_json(route));
    return operation;
}

struct json_value *api_openapi_paths(void)
{
    struct json_value *paths = json_make_object();

    for (const struct api_route *route = api_route_table; route->method != NULL; route++) {
        char path[LINE_BYTES], method[8] = "";

        (void)text_format(path, sizeof(path), "/%s", route->path);
        for (size_t i = 0; route->method[i] != 0 && i + 1 < sizeof(method); i++)
            method[i] = (char)(route->method[i] - 'A' + 'a');
        if (json_get(paths, path) == NULL)
            json_put(paths, path, json_make_object());
        json_put(json_get(paths, path), method, operation_json(route));
    }
    return paths;
}
