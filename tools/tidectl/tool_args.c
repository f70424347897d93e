/* Looks up what base/config/flags.h parses in the tables of a command; see tool_args.h. */
#include "tools/tidectl/tool_args.h"

#include "base/bytes.h"
#include "base/config/flags.h"
#include "base/text.h"
#include "tools/admin/admin_suggest.h"

/* Records one flag, and takes its value from `flags` if it has one. */
static enum status flag_take(
    struct tool_line *line, struct flags *flags, const struct flags_argument *argument)
{
    struct admin_args *args = &line->args;
    char *error = line->error;
    unsigned index = 0;

    while (index < args->flag_count &&
           !flags_match(argument, args->flags[index]->name, args->flags[index]->letter))
        index++;
    if (index == args->flag_count) {
        (void)text_format(error, ADMIN_ARGS_ERROR_BYTES, "unknown flag %s", argument->text);
        line->unknown = argument->text;
        return STATUS_INVALID;
    }
    const struct admin_flag *flag = args->flags[index];
    if (flag->kind == ADMIN_FLAG_BOOL)
        return admin_args_set_at(
            args, index, argument->value != NULL ? argument->value : "true", error);
    const char *text = flags_take_value(flags, argument);
    if (text == NULL) {
        (void)text_format(
            error, ADMIN_ARGS_ERROR_BYTES, "--%s needs a value (%s)", flag->name, flag->value);
        return STATUS_INVALID;
    }
    return admin_args_set_at(args, index, text, error);
}

enum status tool_args_parse(struct tool_line *line, const struct admin_flag *own,
    const struct admin_flag *global, int argc, char **argv)
{
    struct admin_args *args = &line->args;
    struct flags flags = { .argv = argv, .argc = argc, .has_terminator = true };
    struct flags_argument argument;

    memset(line, 0, sizeof(*line));
    admin_args_init(args, own, global);
    while (flags_next(&flags, &argument)) {
        if (flags_match_switch(&argument, "help", 'h')) {
            line->wants_help = true;
        } else if (argument.is_flag) {
            TRY(flag_take(line, &flags, &argument));
        } else if (args->word_count < ADMIN_WORDS_MAX) {
            args->words[args->word_count++] = argument.text;
        } else {
            (void)text_format(
                line->error, sizeof(line->error), "unexpected argument %s", argument.text);
            return STATUS_INVALID;
        }
    }
    return STATUS_OK;
}

const char *tool_args_take_word(
    const struct admin_flag *global, int *argc, char **argv, const char **stopped)
{
    struct flags flags = { .argv = argv, .argc = *argc };
    struct flags_argument argument;

    *stopped = NULL;
    while (flags_next(&flags, &argument)) {
        const struct admin_flag *flag = global;

        if (!argument.is_flag) {
            for (int i = flags.next_index; i < *argc; i++)
                argv[i - 1] = argv[i];
            (*argc)--;
            return argument.text;
        }
        while (flag->kind != ADMIN_FLAG_END && !flags_match(&argument, flag->name, flag->letter))
            flag++;
        if (flag->kind == ADMIN_FLAG_END) {
            *stopped = argument.text;
            return NULL;
        }
        if (flag->kind != ADMIN_FLAG_BOOL)
            (void)flags_take_value(&flags, &argument);
    }
    return NULL;
}

const char *tool_args_suggest(const struct admin_args *args, const char *typed)
{
    char name[ADMIN_ARGS_ERROR_BYTES];
    struct admin_suggest suggest = { .typed = name };

    typed += strspn(typed, "-");
    (void)text_copy(name, sizeof(name), bytes_make(typed, strcspn(typed, "=")));
    for (unsigned i = 0; i < args->flag_count; i++)
        admin_suggest_offer(&suggest, args->flags[i]->name);
    admin_suggest_offer(&suggest, "help");
    return suggest.nearest;
}
