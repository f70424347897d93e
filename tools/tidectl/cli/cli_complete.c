/* Reads the table of commands, and the arguments' names in each synopsis; see cli_complete.h. */
#include "tools/tidectl/cli/cli_complete.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/config/flags.h"
#include "base/text.h"
#include "tools/admin/admin_context.h"
#include "tools/admin/admin_meta.h"
#include "tools/tidectl/tool_args.h"
#include "tools/tidectl/tool_commands.h"

#define WORD_BYTES 512
#define ASK_MS     1000u /* for names from the cluster */
#define ALARM_S    2u    /* ends a completion that is blocked, for example on a name lookup */

struct line {
    struct admin *admin;
    const struct admin_command *command;
    struct admin_args args; /* only its flags are used */
    const char *before;     /* the part of the current word that is no value: "" or "--flag=" */
    const char *current;    /* the rest of that word */
    const char *instance;
    unsigned word_count;             /* of the command's arguments before the current word */
    const struct admin_flag *wanted; /* the flag whose value the current word is */
    bool is_terminated;              /* by `--` */
};

/* ---- candidates ------------------------------------------------------------------------------ */

/* `about` may be NULL. Nodes choose their own names, so a word may be anything. */
static void offer(const struct line *line, struct bytes word, const char *about)
{
    size_t current_bytes = strlen(line->current);

    if (word.size_bytes == 0 || word.size_bytes < current_bytes ||
        memcmp(word.base, line->current, current_bytes) != 0 || !text_is_printable_ascii(word))
        return;
    printf("%s%.*s%s%s\n", line->before, ADMIN_TEXT(word), about != NULL ? "\t" : "",
        about != NULL ? about : "");
}

static void offer_choices(const struct line *line, const char *choices)
{
    while (*choices != 0) {
        size_t size_bytes = strcspn(choices, "|");

        offer(line, bytes_make(choices, size_bytes), NULL);
        choices += size_bytes + (choices[size_bytes] == '|');
    }
}

static void offer_nouns(const struct line *line)
{
    const struct tool_command *commands;

    for (unsigned i = 0; (commands = tool_commands_at(i)) != NULL; i++)
        offer(line, bytes_from_text(commands->declared->noun), NULL);
    offer_choices(line, "status|help|version");
}

static void offer_verbs(const struct line *line, const struct tool_command *command)
{
    for (; command != NULL && command->declared != NULL; command++)
        offer(line, bytes_from_text(command->declared->verb), command->declared->about);
}

static const struct admin_flag *flag_find(
    const struct line *line, const struct flags_argument *argument)
{
    for (unsigned i = 0; i < line->args.flag_count; i++) {
        if (flags_match(argument, line->args.flags[i]->name, line->args.flags[i]->letter))
            return line->args.flags[i];
    }
    return NULL;
}

static void offer_flags(const struct line *line)
{
    char word[WORD_BYTES];

    for (unsigned i = 0; i < line->args.flag_count; i++) {
        const struct admin_flag *flag = line->args.flags[i];
        const struct flags_argument same = { .is_flag = true, .name = bytes_from_text(flag->name) };

        (void)text_format(word, sizeof(word), "--%s", flag->name);
        if (flag_find(line, &same) == flag) /* a command's own flag hides a shared one */
            offer(line, bytes_from_text(word), flag->help);
    }
    offer(line, BYTES_LITERAL("--help"), "print the flags and an example");
}

/* ---- names ----------------------------------------------------------------------------------- */

static bool loop_create(struct admin *admin)
{
    admin->timeout_ms = ASK_MS;
    admin->is_dry_run = true; /* config.toml is not updated */
    admin_place_from_environment(admin);
    return tool_commands_start_loop(admin, LOG_ERROR) == ADMIN_DONE;
}

static void offer_contexts(const struct line *line)
{
    char path[ADMIN_PATH_BYTES], name[ADMIN_CONTEXT_NAME_BYTES];
    char *text = NULL;

    if (!loop_create(line->admin) || admin_context_load(line->admin, path, &text) != ADMIN_DONE)
        return;
    for (const char *at = text; admin_context_next(&at, name);)
        offer(line, bytes_from_text(name), NULL);
    mem_free(line->admin->mem, text);
}

/* A kind is a noun such as "topic" or "storage". */
static void offer_names(const struct line *line, const char *kind)
{
    static const struct {
        const char *kind;
        enum meta_table table;
        bool is_of_instance;
    } kinds[] = { { "topic", META_TABLE_TOPIC, true }, { "group", META_TABLE_GROUP, true },
        { "user", META_TABLE_USER, true }, { "instance", META_TABLE_INSTANCE, false },
        { "compute", META_TABLE_NODE, false }, { "storage", META_TABLE_NODE, false },
        { "meta", META_TABLE_NODE, false } };
    struct instance_id instance = { 0 };
    const struct meta_row *row;
    struct admin_meta meta;
    size_t i = 0;

    if (strcmp(kind, "context") == 0)
        offer_contexts(line);
    while (i < ARRAY_COUNT(kinds) && strcmp(kinds[i].kind, kind) != 0)
        i++;
    if (i == ARRAY_COUNT(kinds) || !loop_create(line->admin) ||
        admin_meta_begin(line->admin, &meta) != ADMIN_DONE)
        return;
    if (kinds[i].is_of_instance) {
        row = admin_view_find(&meta.view, META_TABLE_INSTANCE, instance, line->instance);
        if (row == NULL)
            return;
        instance = row->instance.id;
    }
    for (row = NULL;
        (row = admin_view_next_of(&meta.view, kinds[i].table, instance, row)) != NULL;) {
        if (row->table != META_TABLE_NODE ||
            (row->node.state != META_NODE_REMOVED && strcmp(kind, api_json_role(&row->node)) == 0))
            offer(line, meta_row_name(row), NULL);
    }
}

/* ---- values ---------------------------------------------------------------------------------- */

static bool is_path(const char *placeholder)
{
    return strstr(placeholder, "FILE") != NULL || strstr(placeholder, "DIR") != NULL ||
           strstr(placeholder, "PATH") != NULL || strstr(placeholder, ".json") != NULL;
}

static int complete_value(const struct line *line, const struct admin_flag *flag)
{
    if (is_path(flag->value))
        return CLI_COMPLETE_FILES;
    if (flag->choices != NULL)
        offer_choices(line, flag->choices);
    else if (strcmp(flag->name, "from-context") == 0)
        offer_contexts(line);
    else if (flag->kind == ADMIN_FLAG_TEXT)
        offer_names(line, flag->name);
    return ADMIN_DONE;
}

/* Writes what the synopsis calls the current argument, without its brackets; "" if it has none. */
static void placeholder_get(const struct line *line, char *out)
{
    const char *at = line->command->synopsis;

    for (unsigned index = 0;; index++) {
        at += strspn(at, " [");
        if (*at == '-' || *at == 0 || index == line->word_count ||
            strncmp(at + strcspn(at, " ."), "...", 3) == 0) /* it may be repeated */
            break;
        at += strcspn(at, " ");
    }
    (void)text_copy(out, WORD_BYTES, bytes_make(at, *at == '-' ? 0 : strcspn(at, " ]")));
}

static int complete_argument(const struct line *line)
{
    static const char *const kinds[][2] = { { "TOPIC", "topic" }, { "TOPIC...", "topic" },
        { "GROUP", "group" }, { "USER", "user" } };
    const struct admin_command *command = line->command;
    char name[WORD_BYTES];

    placeholder_get(line, name);
    if (is_path(name))
        return CLI_COMPLETE_FILES;
    if (strcmp(command->verb, "dlq") == 0 && line->word_count == 0)
        offer_choices(line, "list|resend"); /* its synopsis has several forms */
    else if (name[0] >= 'a' && name[0] <= 'z')
        offer_choices(line, name);
    else if (strcmp(command->verb, "create") == 0 || strcmp(command->verb, "join") == 0)
        return ADMIN_DONE; /* the name is a new one */
    else if (strcmp(name, "NAME") == 0 || strcmp(name, "ACCESS_KEY") == 0 ||
             strcmp(name, "OLD") == 0 || strcmp(name, "NEW") == 0 || strncmp(name, "NODE", 4) == 0)
        offer_names(line, command->noun);
    for (size_t i = 0; i < ARRAY_COUNT(kinds); i++) {
        if (strcmp(name, kinds[i][0]) == 0)
            offer_names(line, kinds[i][1]);
    }
    return ADMIN_DONE;
}

/* ---- the line -------------------------------------------------------------------------------- */

static void place_note(struct line *line, const char *flag, const char *value)
{
    const struct {
        const char *flag;
        const char **value;
    } places[] = { { "dir", &line->admin->place.dir }, { "context", &line->admin->place.context },
        { "meta", &line->admin->place.meta }, { "tls", &line->admin->place.tls },
        { "instance", &line->instance } };

    for (size_t i = 0; i < ARRAY_COUNT(places); i++) {
        if (strcmp(flag, places[i].flag) == 0)
            *places[i].value = value;
    }
}

/* Reads the complete words. Unlike the real parser, it skips what it does not know. */
static void words_read(struct line *line, int argc, char **argv)
{
    struct flags flags = { .argv = argv, .argc = argc, .has_terminator = true };
    struct flags_argument argument;

    while (flags_next(&flags, &argument)) {
        const struct admin_flag *flag = argument.is_flag ? flag_find(line, &argument) : NULL;

        line->word_count += !argument.is_flag;
        if (flag == NULL || flag->kind == ADMIN_FLAG_BOOL)
            continue;
        const char *value = flags_take_value(&flags, &argument);
        if (value == NULL)
            line->wanted = flag;
        else
            place_note(line, flag->name, value);
    }
    line->is_terminated = flags.is_terminated;
}

/* Completes --flag=VALUE. */
static int complete_joined(struct line line, char *word)
{
    struct flags flags = { .argv = &word, .argc = 1 };
    struct flags_argument argument;
    char before[WORD_BYTES];

    if (!flags_next(&flags, &argument) || argument.value == NULL)
        return ADMIN_DONE;
    const struct admin_flag *flag = flag_find(&line, &argument);
    (void)text_copy(before, sizeof(before), bytes_make(word, (size_t)(argument.value - word)));
    line.before = before;
    line.current = argument.value;
    return flag != NULL ? complete_value(&line, flag) : ADMIN_DONE;
}

static int complete(struct admin *admin, int argc, char **argv, char *current)
{
    struct line line = { .admin = admin, .before = "", .current = current, .instance = "default" };
    const char *stopped, *verb = NULL;
    const char *noun = tool_args_take_word(tool_global_flags, &argc, argv, &stopped);
    const struct tool_command *found = noun != NULL ? tool_commands_find_verbless(noun) : NULL;

    if (noun != NULL && found == NULL)
        verb = tool_args_take_word(tool_global_flags, &argc, argv, &stopped);
    if (verb != NULL)
        found = tool_commands_find(noun, verb);
    admin->command = line.command = found != NULL ? found->declared : NULL;
    admin_args_init(&line.args, found != NULL ? line.command->flags : NULL,
        found != NULL ? tool_commands_shared_flags(line.command) : tool_global_flags);
    words_read(&line, argc, argv);
    if (line.wanted != NULL)
        return complete_value(&line, line.wanted);
    bool is_flag = current[0] == '-' && !line.is_terminated;
    if (is_flag && strchr(current, '=') != NULL)
        return complete_joined(line, current);
    if (is_flag)
        offer_flags(&line);
    else if (line.command != NULL)
        return complete_argument(&line);
    else if (noun == NULL || (strcmp(noun, "help") == 0 && verb == NULL))
        offer_nouns(&line);
    else if (verb == NULL)
        offer_verbs(&line, tool_commands_of(noun));
    return ADMIN_DONE;
}

/* A shell would report a process that the signal itself had ended. */
static void on_alarm(UNUSED int number)
{
    _exit(ADMIN_DONE);
}

int cli_complete_run(struct admin *admin, int argc, char **argv)
{
    int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);

    if (nowhere >= 0)
        (void)dup2(nowhere, STDERR_FILENO);
    (void)signal(SIGALRM, on_alarm);
    (void)alarm(ALARM_S);
    return argc > 0 ? complete(admin, argc - 1, argv, argv[argc - 1]) : ADMIN_DONE;
}
