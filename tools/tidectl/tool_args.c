/* Parser of command lines; see tool_args.h. */
#include "tools/tidectl/tool_args.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/config.h"
#include "base/text.h"

static void table_add(struct tool_args *args, const struct tool_flag *table)
{
    for (; table != NULL && table->kind != TOOL_FLAG_END; table++) {
        ASSERT(args->flag_count < TOOL_FLAGS_MAX);
        args->flags[args->flag_count++] = table;
    }
}

/* Is `word` --name, --name=VALUE or -n of this flag? */
static bool flag_is(const struct tool_flag *flag, const char *word)
{
    if (word[1] == '-')
        return bytes_equal_text(bytes_make(word + 2, strcspn(word + 2, "=")), flag->name);
    return flag->letter == word[1] && word[2] == 0;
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
        expected = "a number";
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
        (void)text_format(
            error, TOOL_ERROR_BYTES, "--%s: %s is not %s", flag->name, text, expected);
        return STATUS_INVALID;
    }
    value->is_set = true;
    value->text = text;
    return STATUS_OK;
}

/* One word that begins with a dash. *step: how many more words it took. */
static enum status flag_take(
    struct tool_args *args, const char *word, const char *next, int *step, char *error)
{
    const char *equals = word[1] == '-' ? strchr(word, '=') : NULL;
    unsigned index = 0;

    *step = 0;
    if (strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0) {
        args->wants_help = true;
        return STATUS_OK;
    }
    while (index < args->flag_count && !flag_is(args->flags[index], word))
        index++;
    if (index == args->flag_count) {
        (void)text_format(error, TOOL_ERROR_BYTES, "%s is not known here", word);
        return STATUS_INVALID;
    }
    const struct tool_flag *flag = args->flags[index];
    struct tool_flag_value *value = &args->values[index];
    if (flag->kind == TOOL_FLAG_BOOL) {
        if (equals != NULL && strcmp(equals, "=true") != 0 && strcmp(equals, "=false") != 0) {
            (void)text_format(error, TOOL_ERROR_BYTES, "--%s is true or false", flag->name);
            return STATUS_INVALID;
        }
        value->is_set = equals == NULL || strcmp(equals, "=true") == 0;
        return STATUS_OK;
    }
    if (equals != NULL)
        return value_set(flag, value, equals + 1, error);
    if (next == NULL) {
        (void)text_format(
            error, TOOL_ERROR_BYTES, "--%s needs a value (%s)", flag->name, flag->value);
        return STATUS_INVALID;
    }
    *step = 1;
    return value_set(flag, value, next, error);
}

enum status tool_args_parse(struct tool_args *args, const struct tool_flag *own,
    const struct tool_flag *global, int argc, char **argv, char *error)
{
    bool only_words = false;

    memset(args, 0, sizeof(*args));
    table_add(args, own);
    table_add(args, global);
    for (int i = 0; i < argc; i++) {
        int step;

        if (!only_words && strcmp(argv[i], "--") == 0) {
            only_words = true;
            continue;
        }
        if (!only_words && argv[i][0] == '-' && argv[i][1] != 0) {
            TRY(flag_take(args, argv[i], i + 1 < argc ? argv[i + 1] : NULL, &step, error));
            i += step;
            continue;
        }
        if (args->word_count == TOOL_WORDS_MAX) {
            (void)text_format(error, TOOL_ERROR_BYTES, "%s is one word too many", argv[i]);
            return STATUS_INVALID;
        }
        args->words[args->word_count++] = argv[i];
    }
    return STATUS_OK;
}

/* How many words a flag of `table` takes, its own counted; 0: it is none of these. */
static int flag_words(const struct tool_flag *table, const char *word)
{
    for (; table->kind != TOOL_FLAG_END; table++) {
        if (flag_is(table, word))
            return table->kind == TOOL_FLAG_BOOL || strchr(word, '=') != NULL ? 1 : 2;
    }
    return 0;
}

const char *tool_args_take_word(
    const struct tool_flag *global, int *argc, char **argv, const char **stopped)
{
    *stopped = NULL;
    for (int i = 0; i < *argc;) {
        char *word = argv[i];

        if (word[0] == '-' && word[1] != 0) {
            int words = flag_words(global, word);

            if (words == 0) {
                *stopped = word;
                return NULL;
            }
            i += words;
            continue;
        }
        (*argc)--;
        for (; i < *argc; i++)
            argv[i] = argv[i + 1];
        return word;
    }
    return NULL;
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
