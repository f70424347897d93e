/* The console's API without a cluster: what the parser refuses, that the table of routes fits the
 * commands, and the filter for a group's members, which only real clients could give a cluster. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/api/api_access.h"
#include "tools/api/api_view.h"

#define HEAD(method, path, query)                                                                  \
    "{\"method\":\"" method "\",\"path\":\"/api/v1/instances/shop/" path "\",\"query\":{" query    \
    "},\"user\":\"\",\"actor\":\"a\",\"peer\":\"::1\"}\n"

/* Returns the sentence of the refusal, or "" and the call with its route. */
static const char *refusal(const char *input, struct api_call *call)
{
    static char why[API_REQUEST_WHY_BYTES];
    static struct arena arena;
    static struct mem mem;
    bool has_path;

    if (arena.mem == NULL) {
        mem_init(&mem, 0);
        arena_init(&arena, &mem, API_REQUEST_ARENA_BYTES);
    }
    if (api_request_parse(&arena, bytes_from_text(input), &call->request, why) != STATUS_OK)
        return why;
    call->route = api_route_find(&call->request, &has_path);
    if (call->route == NULL)
        return "no route";
    return api_route_check(call->route, &call->request, why) == STATUS_OK ? "" : why;
}

Test(api, bad_requests_are_refused)
{
    static const char *const cases[][2] = {
        { "", "must begin with a line" },
        { "{\"method\":\"GET\",\"path\":\"/api/v1/nodes\",\"actor\":\"\",\"peer\":\"\"}\n",
            "lacks the text \"user\"" },
        { HEAD("GET", "topics/a%00b", ""), "percent-encoded" },
        { HEAD("GET", "topics/%ff", ""), "percent-encoded" },
        { HEAD("GET", "topics/a%2", ""), "percent-encoded" },
        { HEAD("GET", "topics/", ""), "no such page" },
        { HEAD("GET", "topics/a/b/c", ""), "no route" },
        { HEAD("GET", "topics", "\"instance\":\"other\""), "no parameter \"instance\"" },
        { HEAD("GET", "topics", "\"dryRun\":\"true\""), "no parameter \"dryRun\"" },
        { HEAD("GET", "topics", "") "{}", "has no body" },
        { HEAD("POST", "topics", "") "[]", "must be a JSON object" },
        { HEAD("POST", "topics", "") "{}", "topic is required" },
        { HEAD("POST", "topics", "\"topic\":\"a\"") "{\"topic\":\"b\"}", "only one value" },
        { HEAD("POST", "topics", "") "{\"topic\":\"a\",\"queues\":1.5}", "whole number" },
        { HEAD("POST", "topics", "") "{\"topic\":{\"a\":\"b\"}}", "must not be an object" },
        { HEAD("POST", "topics", "") "{\"topic\":[[\"a\"]]}", "nested too deeply" },
        { HEAD("POST", "users", "") "{\"user\":\"a\",\"secretFile\":[]}", "no parameter" },
        { HEAD("POST", "topics/a/messages", "") "{\"properties\":{\"a=b\":\"c\"}}", "contains =" },
        { HEAD("DELETE", "topics/a", "\"dryRun\":\"yes\""), "true or false" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct api_call call = { .admin = NULL };
        const char *why = refusal(cases[i][0], &call);

        cr_assert_not_null(strstr(why, cases[i][1]), "%s: %s", cases[i][0], why);
    }
}

Test(api, names_are_arguments_and_parameters_are_flags)
{
    struct api_call call = { .admin = NULL };
    struct api_input input;

    cr_assert_str_eq(
        refusal(
            HEAD("PATCH", "groups/--tls%7C%25", "") "{\"maxAttempts\":3,\"retry\":null}", &call),
        "");
    call.instance = api_route_instance(call.route, &call.request);
    call.subject = api_route_subject(call.route, &call.request);
    api_call_input(&call, call.route->command, &input);
    cr_assert_str_eq(admin_args_text(&input.args, "instance", ""), "shop");
    cr_assert_eq(admin_args_number(&input.args, "max-attempts", 0), 3);
    cr_assert_not(admin_args_has(&input.args, "retry"));
    cr_assert_eq(input.args.word_count, 1);
    cr_assert_str_eq(input.args.words[0], "--tls|%");
}

Test(api, every_flag_of_a_route_exists_and_names_no_file)
{
    for (const struct api_route *route = api_route_table; route->method != NULL; route++) {
        bool has_instance = strstr(route->path, "{instance}") != NULL;
        struct api_parameters parameters;

        api_route_parameters(route, &parameters);
        cr_assert_not_null(route->command->run, "%s", route->id);
        cr_assert(has_instance || route->right == API_RIGHT_OPERATOR ||
                      route->right == API_RIGHT_ADMINISTRATOR,
            "%s", route->id);
        cr_assert(!has_instance || api_route_flag_of(route, "instance") != NULL ||
                      strcmp(route->command->noun, "instance") == 0,
            "%s", route->id);
        for (const struct api_parameter *at = parameters.all; at->name[0] != 0; at++) {
            char name[API_NAME_BYTES];

            if ((at->traits & (API_OWN | API_WORD)) != 0 || strcmp(at->name, "dryRun") == 0)
                continue;
            api_route_flag(at->name, name);
            const struct admin_flag *flag = api_route_flag_of(route, at->name);
            cr_assert_not_null(flag, "%s: --%s", route->id, name);
            cr_assert_eq(flag->kind == ADMIN_FLAG_BOOL || strcmp(flag->value, "BOOL") == 0,
                (at->traits & API_BOOL) != 0, "%s", name);
            cr_assert(!strstr(flag->value, "FILE") && !strstr(flag->value, "PATH") &&
                          !strstr(flag->value, "DIR") && strcmp(name, "instance") != 0,
                "%s: --%s", route->id, name);
        }
    }
}

Test(api, members_do_not_show_hidden_topics)
{
    const struct access_rule rule = { .resource = ACCESS_TOPIC,
        .actions = ACCESS_ALL,
        .is_deny = true,
        .pattern = BYTES_LITERAL("secret*") };
    uint8_t rules[ACCESS_RULE_BYTES_MAX];
    char error[JSON_ERROR_BYTES];
    struct api_call call = { .subject = "billing",
        .caller.policy.rules = bytes_make(rules, access_rule_encode(&rule, rules)) };

    cr_assert_eq(
        json_parse(BYTES_LITERAL("{\"members\":[{\"subscriptions\":[{\"topic\":\"secrets\"},"
                                 "{\"topic\":\"orders\"},{\"topic\":null}]}]}"),
            &call.answer, error),
        STATUS_OK);
    api_view_apply(&call, "Group");
    const struct json_value *left =
        json_get(json_at(json_get(call.answer, "members"), 0), "subscriptions");
    cr_assert_eq(json_count(left), 1);
    cr_assert_str_eq(json_get_text(json_at(left, 0), "topic", ""), "orders");
    json_release(call.answer);
}

Test(api, a_field_that_is_not_listed_reaches_no_user)
{
    struct api_call call = { .caller.sees_all = true };
    char error[JSON_ERROR_BYTES];
    struct mem mem;

    mem_init(&mem, 0);
    cr_assert_eq(
        json_parse(
            BYTES_LITERAL(
                "[{\"host\":\"a\",\"topic\":\"t\",\"type\":{\"host\":\"b\"},"
                "\"owners\":[{\"owner\":\"c\",\"queue\":1}],\"groups\":null,\"may\":[\"pub\"]}]"),
            &call.answer, error),
        STATUS_OK);
    api_view_apply(&call, "[]Topic");
    char *text = json_print(&mem, call.answer, JSON_STYLE_WIRE);
    cr_expect_str_eq(text, "[{\"topic\":\"t\",\"type\":{},\"owners\":[{\"queue\":1}],\"groups\":"
                           "null,\"may\":[\"pub\"]}]");
    api_view_apply(&call, "Nodes");
    cr_expect_null(json_get(json_at(call.answer, 0), "topic"), "an unknown schema has no fields");
    mem_free(&mem, text);
    json_release(call.answer);
    mem_deinit(&mem);
}

static void on_scalar(UNUSED const char *key, UNUSED const char *text, void *context)
{
    (*(unsigned *)context)++;
}

Test(api, every_route_of_users_lists_its_fields)
{
    const struct api_call call = { .caller.sees_all = true };
    struct json_value *answer;
    char error[JSON_ERROR_BYTES];

    cr_assert_eq(json_parse(BYTES_LITERAL("{\"outcome\":1,\"instance\":1,\"topic\":1,\"group\":1,"
                                          "\"more\":1,\"messageId\":1,\"open\":1,\"user\":1}"),
                     &answer, error),
        STATUS_OK);
    for (const struct api_route *route = api_route_table; route->method != NULL; route++) {
        if (route->right == API_RIGHT_OPERATOR || route->right == API_RIGHT_ADMINISTRATOR ||
            route->schema == NULL)
            continue;
        struct json_value *kept =
            api_view_of(&call, route->view != NULL ? route->view : route->schema, answer);
        unsigned count = 0;

        json_each_scalar(kept, on_scalar, &count);
        cr_expect_gt(count, 0, "%s", route->id);
        json_release(kept);
    }
    json_release(answer);
}
