/* See api_call.h. */
#include "tools/api/api_call.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/rpc/meta_client_scope.h"
#include "tools/admin/admin_text.h"
#include "tools/admin/messages/admin_search.h"

#define SENTENCE_BYTES 2048

struct json_value *api_call_take(struct api_call *call)
{
    struct json_value *answer = call->answer;

    call->answer = NULL;
    return answer;
}

int api_call_fail(struct api_call *call, enum admin_code code, const char *format, ...)
{
    char sentence[SENTENCE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(sentence, sizeof(sentence), format, values);
    va_end(values);
    json_release(api_call_take(call));
    call->error = api_request_format(&call->request, "%s", sentence);
    call->hint = NULL;
    call->rest = (struct admin_search_rest){ 0 };
    return (int)code;
}

/* The command's own hint names flags, and its range may begin at the time of a hidden message. */
void api_call_put_rest(const struct api_call *call, struct json_value *error)
{
    const struct admin_search_rest *rest = &call->rest;

    if (!rest->is_late)
        return;
    if (!call->caller.is_operator)
        json_put_text(error, "error", ADMIN_SEARCH_LATE);
    if (rest->from_ms == 0 && rest->to_ms == 0) {
        json_put_text(
            error, "hint", "use a shorter time range, or tidectl, which has no time limit");
        return;
    }
    struct json_value *parameters = json_make_object();
    const char *name = rest->to_ms != 0 ? "until" : "since";
    char time[TEXT_TIME_BYTES], hint[64 + TEXT_TIME_BYTES];

    text_time(rest->to_ms != 0 ? rest->to_ms : rest->from_ms, time);
    (void)text_format(hint, sizeof(hint), "to continue, repeat the request with %s=%s", name, time);
    json_put_text(error, "hint", hint);
    json_put_text(parameters, name, time);
    json_put(error, "continue", parameters);
}

int api_call_confirm(struct api_call *call)
{
    if (api_request_is_true(&call->request, "dryRun") ||
        strcmp(api_request_text(&call->request, "confirm", ""), call->subject) == 0)
        return ADMIN_DONE;
    return api_call_fail(call, ADMIN_USAGE,
        "this cannot be undone, so the parameter confirm must be \"%s\"; nothing was changed",
        call->subject);
}

/* ---- input ----------------------------------------------------------------------------------- */

void api_call_set(struct api_input *input, const char *flag, const char *text)
{
    if (input->error[0] != 0)
        return;
    enum status status =
        admin_args_set_at(&input->args, admin_args_index(&input->args, flag), text, input->error);
    ASSERT((status == STATUS_OK) == (input->error[0] == 0));
}

static void word_add(struct admin_args *args, const char *text)
{
    ASSERT(args->word_count < ADMIN_WORDS_MAX);
    if (text != NULL)
        args->words[args->word_count++] = text;
}

void api_call_input(
    struct api_call *call, const struct admin_command *command, struct api_input *out)
{
    const struct api_request *request = &call->request;
    struct api_parameters parameters;

    *out = (struct api_input){ .command = command,
        .is_dry_run = api_request_is_true(request, "dryRun") };
    admin_args_init(&out->args, command->flags, NULL);
    if (call->instance != NULL && admin_args_index(&out->args, "instance") < out->args.flag_count)
        api_call_set(out, "instance", call->instance);
    out->args.secret = api_request_text(request, "secretKey", NULL);
    word_add(&out->args, call->route->word);
    word_add(&out->args, call->subject);
    api_route_parameters(call->route, &parameters);
    for (unsigned i = 0; i < request->value_count; i++) {
        const struct api_value *value = &request->values[i];
        unsigned traits = api_route_parameter(&parameters, value->name)->traits;
        char flag[API_NAME_BYTES];

        if (value->text == NULL || value->text == call->subject || (traits & API_OWN) != 0 ||
            strcmp(value->name, "dryRun") == 0)
            continue;
        api_route_flag(value->name, flag);
        if ((traits & API_WORD) != 0)
            word_add(&out->args, value->text);
        else
            api_call_set(out, flag, value->text);
    }
}

/* ---- running --------------------------------------------------------------------------------- */

static const char *escaped(struct api_call *call, const char *text)
{
    char shown[ADMIN_LINE_BYTES];

    admin_text_escape(text, true, shown, sizeof(shown));
    return api_request_format(&call->request, "%s", shown);
}

/* Takes the session's last error, also one after which the operation continued. Returns `code`. */
static int outcome_take(struct api_call *call, int code)
{
    struct admin_error *error = &call->admin->error;

    if (code != ADMIN_DONE) {
        call->error = error->text[0] != 0 ? escaped(call, error->text) : "the command failed";
        call->hint = error->hint[0] != 0 ? escaped(call, error->hint) : NULL;
        call->rest = error->rest;
    }
    *error = (struct admin_error){ .code = ADMIN_DONE };
    return code;
}

/* A user needs only the rows of its own instance, whichever instance the path names. An operator's
 * change may depend on others, because access keys are unique in the whole cluster. */
static struct meta_scope scope_of(const struct api_call *call)
{
    if (call->request.instance[0] != 0)
        return (struct meta_scope){ META_SCOPE_INSTANCE, bytes_from_text(call->request.instance) };
    if (!call->caller.is_operator)
        return (struct meta_scope){ META_SCOPE_USER, bytes_from_text(call->request.user) };
    if (strcmp(call->route->method, "GET") == 0)
        return (struct meta_scope){ META_SCOPE_INSTANCE, bytes_from_text(call->instance) };
    return (struct meta_scope){ .kind = META_SCOPE_ALL };
}

int api_call_begin(struct api_call *call)
{
    struct admin *admin = call->admin;

    ASSERT(admin->service == NULL);
    ASSERT(call->instance != NULL);
    admin->service = (struct admin_meta *)mem_alloc(admin->mem, sizeof(*admin->service));
    int code = admin_meta_open(admin, admin->service);
    if (code != ADMIN_DONE)
        return outcome_take(call, code);
    meta_client_scope(admin->service->client, scope_of(call));
    return outcome_take(call, admin_meta_look(admin->service, "cluster"));
}

static int prepare(struct api_call *call, const struct api_input *input)
{
    char name[ADMIN_COMMAND_NAME_BYTES];

    json_release(api_call_take(call));
    call->admin->command = input->command;
    call->admin->is_dry_run = input->is_dry_run;
    if (input->error[0] == 0)
        return ADMIN_DONE;
    api_route_command(input->command, call->route->word, name);
    return outcome_take(call, admin_fail(call->admin, ADMIN_USAGE, name, NULL, "%s", input->error));
}

int api_call_run(struct api_call *call, const struct api_input *input)
{
    ADMIN_TRY(prepare(call, input));
    return outcome_take(
        call, admin_command_run(call->admin, input->command, &input->args, &call->answer));
}

int api_call_forward(struct api_call *call)
{
    struct api_input input;

    api_call_input(call, call->route->command, &input);
    return api_call_run(call, &input);
}

int api_call_download(struct api_call *call, const struct api_input *input,
    int (*make)(struct admin *admin, const struct admin_args *args, struct bytes *out))
{
    ASSERT(call->type != NULL);
    ADMIN_TRY(prepare(call, input));
    return outcome_take(call, make(call->admin, &input->args, &call->download));
}
