/* Looks up what base/config/flags.h parses in the tables of a command; see tool_args.h. */
#include "tools/tidectl/tool_args.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/config/config.h"
#include "base/config/flags.h"
#include "base/text.h"
#include "tools/tidectl/tool_suggest.h"

static void table_add(struct tool_args *args, const struct tool_flag *table)
{
    for (; table != NULL && table->kind != TOOL_FLAG_END; table++) {
        ASSERT(args->flag_count < TOOL_FLAGS_MAX);
        args->flags[args->flag_count++] = table;
    }
}

static enum status value_set(
    const struct tool_flag *flag, struct tool_flag_value *value, const char *text, char *error)
{
    enum status status = STATUS_OK;
    const char *expected = "";

    if (value->is_set && flag->kind != TOOL_FLAG_LIST && flag->kind != TOOL_FLAG_BOOL) {
        (void)text_format(error, TOOL_ERROR_BYTES, "--%s is given twice", flag->name);
        return STATUS_INVALID;
    }
    switch (flag->kind) {
    case TOOL_FLAG_NUMBER:
        status = text_parse_u64(bytes_from_text(text), &value->number);
        expected = text[0] == '-' ? "a number of 0 or more" : "a number";
        break;
    case TOOL_FLAG_SIZE:
        status = config_parse_size(text, &value->number);
        expected = "a size like 512, 64KiB or 1GiB";
        break;
    case TOOL_FLAG_DURATION:
        status = config_parse_duration_ms(text, &value->number);
        expected = "a duration like 250ms, 90s, 15m or 72h";
        break;
    case TOOL_FLAG_LIST:
        if (value->list_count == TOOL_REPEAT_MAX) {
            (void)text_format(error, TOOL_ERROR_BYTES, "--%s is given more than %d times",
                flag->name, TOOL_REPEAT_MAX);
            return STATUS_INVALID;
        }
        value->list[value->list_count++] = text;
        break;
    case TOOL_FLAG_TEXT:
    case TOOL_FLAG_BOOL:
    case TOOL_FLAG_END:
        break;
    }
    if (status != STATUS_OK) {
        (void)text_format(error, TOOL_ERROR_BYTES, "--%s: %s is not %s", flag->name,
            text[0] != 0 ? text : "\"\"", expected);
        return STATUS_INVALID;
    }
    value->is_set = true;
    value->text = text;
    return STATUS_OK;
}

/* Records one flag, and takes its value from `flags` if it has one. */
static enum status flag_take(
    struct tool_args *args, struct flags *flags, const struct flags_argument *argument, char *error)
{
    unsigned index = 0;

    while (index < args->flag_count &&
           !flags_match(argument, args->flags[index]->name, args->flags[index]->letter))
        index++;
    if (index == args->flag_count) {
        (void)text_format(error, TOOL_ERROR_BYTES, "unknown flag %s", argument->text);
        args->unknown = argument->text;
        return STATUS_INVALID;
    }
    const struct tool_flag *flag = args->flags[index];
    struct tool_flag_value *value = &args->values[index];
    if (flag->kind == TOOL_FLAG_BOOL) {
        value->is_set = argument->value == NULL || strcmp(argument->value, "true") == 0;
        if (value->is_set || strcmp(argument->value, "false") == 0)
            return STATUS_OK;
        (void)text_format(error, TOOL_ERROR_BYTES, "--%s must be true or false", flag->name);
        return STATUS_INVALID;
    }
    const char *text = flags_take_value(flags, argument);
    if (text == NULL) {
        (void)text_format(
            error, TOOL_ERROR_BYTES, "--%s needs a value (%s)", flag->name, flag->value);
        return STATUS_INVALID;
    }
    return value_set(flag, value, text, error);
}

enum status tool_args_parse(struct tool_args *args, const struct tool_flag *own,
    const struct tool_flag *global, int argc, char **argv, char *error)
{
    struct flags flags = { .argv = argv, .argc = argc, .has_terminator = true };
    struct flags_argument argument;

    memset(args, 0, sizeof(*args));
    table_add(args, own);
    table_add(args, global);
    while (flags_next(&flags, &argument)) {
        if (flags_match_switch(&argument, "help", 'h')) {
            args->wants_help = true;
        } else if (argument.is_flag) {
            TRY(flag_take(args, &flags, &argument, error));
        } else if (args->word_count < TOOL_WORDS_MAX) {
            args->words[args->word_count++] = argument.text;
        } else {
            (void)text_format(error, TOOL_ERROR_BYTES, "unexpected argument %s", argument.text);
            return STATUS_INVALID;
        }
    }
    return STATUS_OK;
}

const char *tool_args_take_word(
    const struct tool_flag *global, int *argc, char **argv, const char **stopped)
{
    struct flags flags = { .argv = argv, .argc = *argc };
    struct flags_argument argument;

    *stopped = NULL;
    while (flags_next(&flags, &argument)) {
        const struct tool_flag *flag = global;

        if (!argument.is_flag) {
            for (int i = flags.next_index; i < *argc; i++)
                argv[i - 1] = argv[i];
            (*argc)--;
            return argument.text;
        }
        while (flag->kind != TOOL_FLAG_END && !flags_match(&argument, flag->name, flag->letter))
            flag++;
        if (flag->kind == TOOL_FLAG_END) {
            *stopped = argument.text;
            return NULL;
        }
        if (flag->kind != TOOL_FLAG_BOOL)
            (void)flags_take_value(&flags, &argument);
    }
    return NULL;
}

const char *tool_args_suggest(const struct tool_args *args, const char *typed)
{
    char name[TOOL_ERROR_BYTES];
    struct tool_suggest suggest = { .typed = name };

    typed += strspn(typed, "-");
    (void)text_copy(name, sizeof(name), bytes_make(typed, strcspn(typed, "=")));
    for (unsigned i = 0; i < args->flag_count; i++)
        tool_suggest_offer(&suggest, args->flags[i]->name);
    tool_suggest_offer(&suggest, "help");
    return suggest.nearest;
}

const struct tool_flag_value *tool_args_value(const struct tool_args *args, const char *name)
{
    for (unsigned i = 0; i < args->flag_count; i++) {
        if (strcmp(args->flags[i]->name, name) == 0)
            return &args->values[i];
    }
    ASSERT(name == NULL); /* no such flag */
    return NULL;
}

bool tool_args_has(const struct tool_args *args, const char *name)
{
    return tool_args_value(args, name)->is_set;
}

const char *tool_args_text(const struct tool_args *args, const char *name, const char *fallback)
{
    const struct tool_flag_value *value = tool_args_value(args, name);

    return value->is_set ? value->text : fallback;
}

uint64_t tool_args_number(const struct tool_args *args, const char *name, uint64_t fallback)
{
    const struct tool_flag_value *value = tool_args_value(args, name);

    return value->is_set ? value->number : fallback;
}
