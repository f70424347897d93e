/* See api_call.h. */
#include "tools/api/api_call.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/tidectl/tool_args.h"
#include "tools/tidectl/tool_commands.h"

#define SENTENCE_BYTES 2048
#define FAILURE_PREFIX "tidectl: "
#define HINT_PREFIX    " (hint: "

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
    return (int)code;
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

/* ---- arguments ------------------------------------------------------------------------------- */

void api_call_flag(struct api_call *call, struct api_line *line, const char *name, const char *text)
{
    ASSERT(line->flag_count < API_FLAGS_MAX);
    line->flags[line->flag_count++] = api_request_format(&call->request, "--%s=%s", name, text);
}

void api_call_word(struct api_call *call, struct api_line *line, const char *text)
{
    ASSERT(line->word_count < ADMIN_WORDS_MAX);
    line->words[line->word_count++] = api_request_format(&call->request, "%s", text);
}

void api_call_line(struct api_call *call, struct api_line *out)
{
    const struct api_request *request = &call->request;

    *out = (struct api_line){ .flag_count = 0 };
    if (call->instance != NULL)
        api_call_flag(call, out, "instance", call->instance);
    if (call->subject != NULL)
        api_call_word(call, out, call->subject);
    for (unsigned i = 0; i < request->value_count; i++) {
        const struct api_value *value = &request->values[i];
        unsigned traits = api_route_parameter(call->route, value->name)->traits;
        char flag[API_FLAG_BYTES];

        if (value->text == NULL || value->text == call->subject || (traits & API_OWN) != 0)
            continue;
        api_route_flag(value->name, flag);
        if ((traits & API_WORD) != 0)
            api_call_word(call, out, value->text);
        else
            api_call_flag(call, out, flag, value->text);
    }
}

/* ---- capturing ------------------------------------------------------------------------------- */

/* The C library lets a program assign its standard streams. The buffers end with the process. */
struct capture {
    FILE *out_before, *err_before;
    char *out, *err;
    size_t out_bytes, err_bytes;
};

static void capture_start(struct capture *capture)
{
    *capture = (struct capture){ .out_before = stdout, .err_before = stderr };
    stdout = open_memstream(&capture->out, &capture->out_bytes);
    stderr = open_memstream(&capture->err, &capture->err_bytes);
    ASSERT(stdout != NULL);
    ASSERT(stderr != NULL);
}

/* Finds the last line that tool_fail() wrote, and splits it into the error and the hint. */
static void failure_read(struct api_call *call, char *text)
{
    char *last = NULL;

    for (char *at = text; (at = strstr(at, FAILURE_PREFIX)) != NULL; at++) {
        if (at == text || at[-1] == '\n')
            last = at + strlen(FAILURE_PREFIX);
    }
    call->error = last != NULL ? last : "the command failed";
    call->hint = NULL;
    if (last == NULL)
        return;
    last[strcspn(last, "\n")] = 0;
    char *hint = strstr(last, HINT_PREFIX);
    if (hint == NULL || last[strlen(last) - 1] != ')')
        return;
    last[strlen(last) - 1] = 0;
    *hint = 0;
    call->hint = hint + strlen(HINT_PREFIX);
}

static int capture_stop(struct capture *capture, struct api_call *call, int code)
{
    tool_report(call->admin);
    (void)fclose(stdout);
    (void)fclose(stderr);
    stdout = capture->out_before;
    stderr = capture->err_before;
    call->printed = bytes_make(capture->out, capture->out_bytes);
    if (code != ADMIN_DONE)
        failure_read(call, capture->err);
    return code;
}

/* ---- running --------------------------------------------------------------------------------- */

int api_call_begin(struct api_call *call)
{
    struct admin *admin = call->admin;
    struct capture capture;

    admin->service = (struct admin_meta *)mem_alloc(admin->mem, sizeof(*admin->service));
    capture_start(&capture);
    int code = admin_meta_open(admin, admin->service);
    if (code == ADMIN_DONE)
        code = admin_meta_look(admin->service, "cluster");
    return capture_stop(&capture, call, code);
}

/* *rest is what follows the verb in `name`. Precondition: there is such a command. */
static const struct tool_command *command_find(const char *name, const char **rest)
{
    char noun[ADMIN_COMMAND_NAME_BYTES], verb[ADMIN_COMMAND_NAME_BYTES];

    (void)text_copy(noun, sizeof(noun), bytes_make(name, strcspn(name, " ")));
    name += strlen(noun) + 1;
    (void)text_copy(verb, sizeof(verb), bytes_make(name, strcspn(name, " ")));
    name += strlen(verb);
    *rest = name + (*name == ' ');
    const struct tool_command *found = tool_commands_find(noun, verb);
    ASSERT(found != NULL);
    return found;
}

/* Unlike tool_commands_run(), this keeps the event loop, which the shared view needs. So only the
 * last command of a request may open a connection of its own. */
static int command_run(struct api_call *call, const char *name, const struct api_line *line)
{
    char *argv[API_FLAGS_MAX + ADMIN_WORDS_MAX + 2];
    struct admin *admin = call->admin;
    struct tool_line parsed;
    const char *rest;
    int argc = 0;

    const struct tool_command *entry = command_find(name, &rest);
    admin->command = entry->declared;
    for (unsigned i = 0; i < line->flag_count; i++)
        argv[argc++] = line->flags[i];
    argv[argc++] = api_request_format(&call->request, "--");
    if (rest[0] != 0)
        argv[argc++] = api_request_format(&call->request, "%s", rest);
    for (unsigned i = 0; i < line->word_count; i++)
        argv[argc++] = line->words[i];
    if (tool_args_parse(&parsed, admin->command->flags, tool_global_flags, argc, argv) != STATUS_OK)
        return tool_fail(ADMIN_USAGE, name, NULL, "%s", parsed.error);
    if (parsed.args.word_count < admin->command->word_count_min ||
        parsed.args.word_count > admin->command->word_count_max)
        return tool_fail(ADMIN_USAGE, name, NULL, "wrong number of arguments");
    admin->is_dry_run = admin_args_has(&parsed.args, "dry-run");
    if (admin->command->run != NULL)
        return admin_command_run(admin, admin->command, &parsed.args, &call->answer);
    ADMIN_TRY(admin_command_check(admin, &parsed.args));
    return tool_commands_perform(admin, entry, &parsed.args);
}

int api_call_run(struct api_call *call, const char *command, const struct api_line *line)
{
    struct capture capture;

    json_release(api_call_take(call));
    capture_start(&capture);
    return capture_stop(&capture, call, command_run(call, command, line));
}

int api_call_forward(struct api_call *call)
{
    struct api_line line;

    api_call_line(call, &line);
    return api_call_run(call, call->route->command, &line);
}
