/* See admin_command.h. */
#include "tools/admin/admin_command.h"

#include "base/assert.h"
#include "base/config/config.h"
#include "base/text.h"
#include "tools/admin/admin_kind.h"

void admin_command_name(const struct admin_command *command, char *out)
{
    (void)text_format(out, ADMIN_COMMAND_NAME_BYTES, "%s%s%s", command->noun,
        command->verb[0] != 0 ? " " : "", command->verb);
}

/* A text flag may take a number or a word, such as "auto". */
static bool is_zero(const struct admin_args *args, const struct admin_flag *flag)
{
    return flag->kind == ADMIN_FLAG_TEXT ? strcmp(admin_args_text(args, flag->name, ""), "0") == 0
                                         : admin_args_number(args, flag->name, 0) == 0;
}

/* Precondition: the flag is given. */
static int flag_check(
    struct admin *admin, const struct admin_args *args, const struct admin_flag *flag)
{
    char what[ADMIN_COMMAND_NAME_BYTES];

    (void)text_format(what, sizeof(what), "--%s", flag->name);
    if (flag->is_positive && is_zero(args, flag))
        return admin_fail(admin, ADMIN_USAGE, what, "-h lists the flags", "the value cannot be 0");
    if (flag->needs != NULL && !admin_args_has(args, flag->needs))
        return admin_fail(admin, ADMIN_USAGE, what, "-h lists the flags",
            "this command does not support it without --%s", flag->needs);
    if (flag->not_with != NULL && admin_args_has(args, flag->not_with))
        return admin_fail(admin, ADMIN_USAGE, what, "remove one of them",
            "it has no effect together with --%s", flag->not_with);
    if (flag->not_with_word != NULL && args->word_count > 0)
        return admin_fail(admin, ADMIN_USAGE, what, "remove one of them",
            "it has no effect together with %s", flag->not_with_word);
    return ADMIN_DONE;
}

int admin_command_check(struct admin *admin, const struct admin_args *args)
{
    for (unsigned i = 0; i < args->flag_count; i++) {
        if (args->values[i].is_set)
            ADMIN_TRY(flag_check(admin, args, args->flags[i]));
    }
    return ADMIN_DONE;
}

int admin_command_run(struct admin *admin, const struct admin_command *command,
    const struct admin_args *args, struct json_value **out)
{
    char name[ADMIN_COMMAND_NAME_BYTES];

    ASSERT(command->run != NULL);
    ASSERT(command->flags == NULL || command->flags == args->flags[0]);
    admin->command = command;
    *out = NULL;
    admin_command_name(command, name);
    if (args->word_count < command->word_count_min || args->word_count > command->word_count_max)
        return admin_fail(admin, ADMIN_USAGE, name, NULL, "wrong number of arguments");
    ADMIN_TRY(admin_command_check(admin, args));
    if (command->kind != NULL)
        ADMIN_TRY(admin_kind_begin(admin, args, command->kind));
    return command->run(admin, args, out);
}

/* ---- arguments ------------------------------------------------------------------------------- */

static void table_add(struct admin_args *args, const struct admin_flag *table)
{
    for (; table != NULL && table->kind != ADMIN_FLAG_END; table++) {
        ASSERT(args->flag_count < ADMIN_FLAGS_MAX);
        args->flags[args->flag_count++] = table;
    }
}

void admin_args_init(
    struct admin_args *args, const struct admin_flag *own, const struct admin_flag *shared)
{
    memset(args, 0, sizeof(*args));
    table_add(args, own);
    table_add(args, shared);
}

/* Returns the choice that `text` means, as "FIFO" or "READ_WRITE" do, or else `text`. */
static const char *choice_of(const struct admin_flag *flag, const char *text, char *memory)
{
    if (flag->choices == NULL || !text_copy(memory, ADMIN_CHOICE_BYTES, bytes_from_text(text)))
        return text;
    for (char *at = memory; (at = strchr(at, '_')) != NULL;)
        *at = '-';
    for (const char *at = flag->choices; *at != 0; at += *at == '|') {
        struct bytes choice = bytes_make(at, strcspn(at, "|"));

        at += choice.size_bytes;
        if (!bytes_equal_text(choice, text) && text_equal_any_case(choice, memory))
            return text_copy(memory, ADMIN_CHOICE_BYTES, choice) ? memory : text;
    }
    return text;
}

enum status admin_args_set_at(
    struct admin_args *args, unsigned index, const char *text, char *error)
{
    ASSERT(index < args->flag_count);
    const struct admin_flag *flag = args->flags[index];
    struct admin_flag_value *value = &args->values[index];
    enum status status = STATUS_OK;
    const char *expected = "";

    if (value->is_set && flag->kind != ADMIN_FLAG_LIST && flag->kind != ADMIN_FLAG_BOOL) {
        (void)text_format(error, ADMIN_ARGS_ERROR_BYTES, "--%s is given twice", flag->name);
        return STATUS_INVALID;
    }
    switch (flag->kind) {
    case ADMIN_FLAG_NUMBER:
        status = text_parse_u64(bytes_from_text(text), &value->number);
        expected = text[0] == '-' ? "a number of 0 or more" : "a number";
        break;
    case ADMIN_FLAG_SIZE:
        status = config_parse_size(text, &value->number);
        expected = "a size like 512, 64KiB or 1GiB";
        break;
    case ADMIN_FLAG_DURATION:
        status = config_parse_duration_ms(text, &value->number);
        expected = "a duration like 250ms, 90s, 15m or 72h";
        break;
    case ADMIN_FLAG_LIST:
        if (value->list_count == ADMIN_REPEAT_MAX) {
            (void)text_format(error, ADMIN_ARGS_ERROR_BYTES, "--%s is given more than %d times",
                flag->name, ADMIN_REPEAT_MAX);
            return STATUS_INVALID;
        }
        value->list[value->list_count++] = text;
        break;
    case ADMIN_FLAG_BOOL:
        value->is_set = strcmp(text, "true") == 0;
        if (value->is_set || strcmp(text, "false") == 0)
            return STATUS_OK;
        (void)text_format(error, ADMIN_ARGS_ERROR_BYTES, "--%s must be true or false", flag->name);
        return STATUS_INVALID;
    case ADMIN_FLAG_TEXT:
        text = choice_of(flag, text, value->choice);
        break;
    case ADMIN_FLAG_END:
        break;
    }
    if (status != STATUS_OK) {
        (void)text_format(error, ADMIN_ARGS_ERROR_BYTES, "--%s: %s is not %s", flag->name,
            text[0] != 0 ? text : "\"\"", expected);
        return STATUS_INVALID;
    }
    value->is_set = true;
    value->text = text;
    return STATUS_OK;
}

unsigned admin_args_index(const struct admin_args *args, const char *name)
{
    unsigned index = 0;

    while (index < args->flag_count && strcmp(args->flags[index]->name, name) != 0)
        index++;
    return index;
}

const struct admin_flag_value *admin_args_value(const struct admin_args *args, const char *name)
{
    unsigned index = admin_args_index(args, name);

    ASSERT(index < args->flag_count);
    return &args->values[index];
}

bool admin_args_has(const struct admin_args *args, const char *name)
{
    return admin_args_value(args, name)->is_set;
}

const char *admin_args_text(const struct admin_args *args, const char *name, const char *fallback)
{
    const struct admin_flag_value *value = admin_args_value(args, name);

    return value->is_set ? value->text : fallback;
}

uint64_t admin_args_number(const struct admin_args *args, const char *name, uint64_t fallback)
{
    const struct admin_flag_value *value = admin_args_value(args, name);

    return value->is_set ? value->number : fallback;
}
