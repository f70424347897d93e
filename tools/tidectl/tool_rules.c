/* See tool_rules.h. */
#include "tools/tidectl/tool_rules.h"

#include "base/text.h"

enum rule_kind {
    RULE_NEVER,    /* `text` is the hint */
    RULE_NOT_ZERO, /* on the wire a zero stands for the default */
    RULE_NOT_WITH, /* `text` is the other flag */
    RULE_NEEDS,    /* `text` is the other flag */
    RULE_NO_WORD,  /* `text` is the name of the argument that it does not go with */
    RULE_NOT_JSON, /* for --output; `text` is the hint */
};

struct rule {
    const char *noun, *verb; /* verb NULL: each one */
    const char *flag;
    enum rule_kind kind;
    const char *text;
};

static const struct rule rules[] = {
    { "dev", "up", "dry-run", RULE_NEVER, "`tidectl dev status` shows the running nodes" },
    { "dev", NULL, "tls", RULE_NEVER, "select the cluster with --dir DIR" },
    { "dev", "logs", "output", RULE_NOT_JSON, "log lines consist of key=value pairs" },
    { "completion", NULL, "output", RULE_NOT_JSON, "the output is a script for the shell" },
    { "message", "receive", "dry-run", RULE_NEVER,
        "`tidectl message tail` shows messages and changes nothing" },
    { "message", "recall", "dry-run", RULE_NEEDS, "instance" },
    { "message", "send", "leave-open", RULE_NEEDS, "instance" },
    { "message", "send", "client", RULE_NOT_WITH, "instance" },
    { "message", "recall", "client", RULE_NOT_WITH, "instance" },
    { "instance", "create", "shards", RULE_NOT_ZERO, NULL },
    { "instance", "create", "retention", RULE_NOT_ZERO, NULL },
    { "topic", "create", "queues", RULE_NOT_ZERO, NULL },
    { "topic", "update", "queues", RULE_NOT_ZERO, NULL },
    { "group", "create", "max-attempts", RULE_NOT_ZERO, NULL },
    { "group", "create", "max-renew", RULE_NOT_ZERO, NULL },
    { "group", "update", "max-attempts", RULE_NOT_ZERO, NULL },
    { "group", "update", "max-renew", RULE_NOT_ZERO, NULL },
    { "cluster", "init", "certificate-life", RULE_NOT_ZERO, NULL },
    { "login", NULL, "token-file", RULE_NOT_WITH, "token" },
    { "group", "show", "lag", RULE_NOT_WITH, "settings" },
    { "group", "show", "topic", RULE_NOT_WITH, "settings" },
    { "cluster", "backup", "rate", RULE_NOT_WITH, "verify" },
    { "cluster", "restore", "replicas", RULE_NOT_WITH, "abort" },
    { "cluster", "restore", "retention", RULE_NOT_WITH, "abort" },
    { "cluster", "restore", "rate", RULE_NOT_WITH, "abort" },
    { "cluster", "restore", "accept-loss", RULE_NOT_WITH, "abort" },
    { "cluster", "restore", "new-secrets", RULE_NOT_WITH, "abort" },
    { "mirror", "run", "dry-run", RULE_NEVER,
        "`tidectl mirror plan` shows what would be copied and changes nothing" },
    { "mirror", "run", "rate", RULE_NOT_ZERO, NULL },
    { "storage", "join", "ttl", RULE_NO_WORD, "NODE" },
    { "storage", "join", "uses", RULE_NO_WORD, "NODE" },
};

struct view {
    const char *noun, *verb;
    const char *word; /* if not NULL, only the form with this first argument changes nothing */
};

/* Each refresh runs the command again, so none that changes something may be listed here. */
static const struct view views[] = { { "acl", "list", NULL }, { "bill", "list", NULL },
    { "bill", "show", NULL }, { "cluster", "health", NULL }, { "cluster", "status", NULL },
    { "cluster", "upgrade", "status" }, { "compute", "capacity", NULL },
    { "compute", "list", NULL }, { "dev", "status", NULL }, { "group", "list", NULL },
    { "group", "show", NULL }, { "instance", "capacity", NULL }, { "instance", "endpoints", NULL },
    { "instance", "list", NULL }, { "instance", "show", NULL }, { "instance", "usage", NULL },
    { "message", "dlq", "list" }, { "message", "story", NULL }, { "message", "transactions", NULL },
    { "meta", "list", NULL }, { "mirror", "status", NULL }, { "operator", "list", NULL },
    { "shard", "list", NULL }, { "shard", "show", NULL }, { "storage", "list", NULL },
    { "token", "list", NULL }, { "topic", "list", NULL }, { "topic", "show", NULL },
    { "upgrade", "status", NULL }, { "user", "list", NULL } };

static bool is_command(const struct tool_command *command, const char *noun, const char *verb)
{
    return strcmp(command->noun, noun) == 0 && (verb == NULL || strcmp(command->verb, verb) == 0);
}

/* The rule's flag was given. */
static int rule_check(const struct rule *rule, const struct tool_args *args)
{
    char what[64];

    (void)text_format(what, sizeof(what), "--%s", rule->flag);
    switch (rule->kind) {
    case RULE_NEVER:
        return tool_fail(TOOL_USAGE, what, rule->text, "this command does not support it");
    case RULE_NOT_ZERO:
        if (tool_args_number(args, rule->flag, 0) == 0)
            return tool_fail(TOOL_USAGE, what, "-h lists the flags", "the value cannot be 0");
        break;
    case RULE_NOT_WITH:
        if (tool_args_has(args, rule->text))
            return tool_fail(TOOL_USAGE, what, "remove one of them",
                "it has no effect together with --%s", rule->text);
        break;
    case RULE_NEEDS:
        if (!tool_args_has(args, rule->text))
            return tool_fail(TOOL_USAGE, what, "-h lists the flags",
                "this command does not support it without --%s", rule->text);
        break;
    case RULE_NO_WORD:
        if (args->word_count > 0)
            return tool_fail(TOOL_USAGE, what, "remove one of them",
                "it has no effect together with %s", rule->text);
        break;
    case RULE_NOT_JSON:
        if (strcmp(tool_args_text(args, rule->flag, ""), "json") == 0)
            return tool_fail(TOOL_USAGE, what, rule->text, "this command prints no JSON");
        break;
    }
    return TOOL_DONE;
}

static const struct view *view_find(const struct tool_command *command)
{
    for (size_t i = 0; i < ARRAY_COUNT(views); i++) {
        if (is_command(command, views[i].noun, views[i].verb))
            return &views[i];
    }
    return NULL;
}

bool tool_rules_is_view(const struct tool_command *command)
{
    return view_find(command) != NULL;
}

int tool_rules_check_watch(const struct tool_command *command, const struct tool_args *args)
{
    const struct view *view = view_find(command);

    if (view == NULL)
        return TOOL_DONE;
    if (!tool_args_has(args, "watch"))
        return tool_args_has(args, "interval") ? tool_fail(TOOL_USAGE, "--interval", "add --watch",
                                                     "it has no effect without --watch")
                                               : TOOL_DONE;
    if (view->word != NULL && (args->word_count == 0 || strcmp(args->words[0], view->word) != 0))
        return tool_fail(TOOL_USAGE, "--watch", NULL, "only `tidectl %s %s %s` can be watched",
            view->noun, view->verb, view->word);
    return TOOL_DONE;
}

int tool_rules_check(const struct tool_command *command, const struct tool_args *args)
{
    int code = TOOL_DONE;

    if (is_command(command, "dev", "console-api"))
        return TOOL_DONE; /* unlike the other verbs of `dev`, it works on any cluster */
    for (size_t i = 0; i < ARRAY_COUNT(rules) && code == TOOL_DONE; i++) {
        if (is_command(command, rules[i].noun, rules[i].verb) && tool_args_has(args, rules[i].flag))
            code = rule_check(&rules[i], args);
    }
    return code;
}

bool tool_rules_is_limited(const struct tool_command *command)
{
    return !is_command(command, "message", "tail") && !is_command(command, "message", "export") &&
           !is_command(command, "message", "import") && !is_command(command, "cluster", "backup") &&
           !is_command(command, "cluster", "restore") && !is_command(command, "dev", "up") &&
           !is_command(command, "mirror", "run");
}
