/* See api_call.h. */
#include "tools/tidectl/api/api_call.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/tidectl/tool_commands.h"
#include "tools/tidectl/tool_rules.h"

#define SENTENCE_BYTES 2048
#define FAILURE_PREFIX "tidectl: "
#define HINT_PREFIX    " (hint: "

struct json_value *api_call_take(struct api_call *call)
{
    struct json_value *answer = call->answer;

    call->answer = NULL;
    return answer;
}

int api_call_fail(struct api_call *call, enum tool_exit code, const char *format, ...)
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
        return TOOL_DONE;
    return api_call_fail(call, TOOL_USAGE,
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
    ASSERT(line->word_count < TOOL_WORDS_MAX);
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
    (void)fclose(stdout);
    (void)fclose(stderr);
    stdout = capture->out_before;
    stderr = capture->err_before;
    call->printed = bytes_make(capture->out, capture->out_bytes);
    if (code != TOOL_DONE)
        failure_read(call, capture->err);
    return code;
}

/* ---- running --------------------------------------------------------------------------------- */

int api_call_begin(struct api_call *call)
{
    struct tool *tool = call->tool;
    struct capture capture;

    tool->service = (struct tool_meta *)mem_alloc(tool->mem, sizeof(*tool->service));
    capture_start(&capture);
    int code = tool_meta_open(tool, tool->service);
    if (code == TOOL_DONE)
        code = tool_meta_look(tool->service, "cluster");
    return capture_stop(&capture, call, code);
}

/* *rest is what follows the verb in `name`. Precondition: there is such a command. */
static const struct tool_command *command_find(const char *name, const char **rest)
{
    char noun[TOOL_COMMAND_NAME_BYTES], verb[TOOL_COMMAND_NAME_BYTES];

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
    char *argv[API_FLAGS_MAX + TOOL_WORDS_MAX + 2], error[TOOL_ERROR_BYTES] = "";
    struct tool *tool = call->tool;
    struct tool_args args;
    const char *rest;
    int argc = 0;

    tool->command = command_find(name, &rest);
    for (unsigned i = 0; i < line->flag_count; i++)
        argv[argc++] = line->flags[i];
    argv[argc++] = api_request_format(&call->request, "--");
    if (rest[0] != 0)
        argv[argc++] = api_request_format(&call->request, "%s", rest);
    for (unsigned i = 0; i < line->word_count; i++)
        argv[argc++] = line->words[i];
    if (tool_args_parse(&args, tool->command->flags, tool_global_flags, argc, argv, error) !=
        STATUS_OK)
        return tool_fail(TOOL_USAGE, name, NULL, "%s", error);
    if (args.word_count < tool->command->word_count_min ||
        args.word_count > tool->command->word_count_max)
        return tool_fail(TOOL_USAGE, name, NULL, "wrong number of arguments");
    tool->is_dry_run = tool_args_has(&args, "dry-run");
    int code = tool_rules_check(tool->command, &args);
    if (code == TOOL_DONE && tool->command->kind != NULL)
        code = tool_kind_begin(tool, &args, tool->command->kind);
    return code != TOOL_DONE ? code : tool->command->run(tool, &args);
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
