/* The declaration of a command, and the arguments of one call.
 *
 * A command is declared once. tidectl's parser, help, completion, man pages and reference, and the
 * parameters of the HTTP API, all come from that declaration:
 *
 *     static const struct admin_flag flags[] = {
 *         ADMIN_FLAG(NUMBER, "queues", "N", "number of queues", .is_http = true),
 *         { 0 },
 *     };
 *     const struct admin_command admin_topic_create = ADMIN_COMMAND("topic", "create",
 *         "NAME [--queues N]", "Create a topic", "tidectl topic create orders", flags, 1, 1,
 *         .run = create); */
#pragma once

#include "tools/admin/admin.h"

#define ADMIN_FLAGS_MAX          32
#define ADMIN_WORDS_MAX          8
#define ADMIN_REPEAT_MAX         64
#define ADMIN_ARGS_ERROR_BYTES   512
#define ADMIN_COMMAND_NAME_BYTES 64
#define ADMIN_CHOICE_BYTES       24

struct admin_kind;

enum admin_flag_kind {
    ADMIN_FLAG_END, /* closes a table */
    ADMIN_FLAG_BOOL,
    ADMIN_FLAG_TEXT,
    ADMIN_FLAG_NUMBER,
    ADMIN_FLAG_SIZE,     /* 64KiB 1GiB */
    ADMIN_FLAG_DURATION, /* 90s 15m 250ms; in ms */
    ADMIN_FLAG_LIST,     /* text, may be repeated */
};

struct admin_flag {
    const char *name; /* "queues" */
    enum admin_flag_kind kind;
    const char *value; /* how help calls the value: "N" */
    const char *help;
    const char *choices; /* the values that completion offers: "read|write"; may be NULL */
    bool has_others;     /* `choices` are only some of the valid values */
    char letter;         /* 0: none */
    /* The HTTP API has it as a parameter. Never set this on a flag that names a file or a
     * cluster. */
    bool is_http;

    /* A flag that the command could not follow is refused, so that no input is ignored. */
    bool is_positive;          /* on the wire, a zero would stand for the default */
    const char *needs;         /* another flag */
    const char *not_with;      /* another flag */
    const char *not_with_word; /* the name of an argument: "NODE" */
};

/* The help may be followed by further members, by name. */
#define ADMIN_FLAG(kind_, name_, value_, ...)                                                      \
    { .name = (name_), .kind = ADMIN_FLAG_##kind_, .value = (value_), .help = __VA_ARGS__ }

struct admin_flag_value {
    bool is_set;
    const char *text;                /* borrowed */
    char choice[ADMIN_CHOICE_BYTES]; /* `text` points here if a choice was spelt in another way */
    uint64_t number;
    const char *list[ADMIN_REPEAT_MAX];
    unsigned list_count;
};

struct admin_args {
    const struct admin_flag *flags[ADMIN_FLAGS_MAX]; /* of the command, then the front end's */
    unsigned flag_count;
    struct admin_flag_value values[ADMIN_FLAGS_MAX];
    const char *words[ADMIN_WORDS_MAX]; /* borrowed; NULL after the last */
    unsigned word_count;
    const char *secret; /* borrowed; a user's secret key, which no command line may carry */
};

struct admin_command {
    const char *noun;     /* "topic" */
    const char *verb;     /* "create"; "": the noun is the whole command */
    const char *synopsis; /* "NAME [--queues N]" */
    const char *about;    /* one sentence */
    const char *example;
    const struct admin_flag *flags; /* may be NULL */
    unsigned word_count_min, word_count_max;
    /* What it is about: then admin_kind_begin() is called before it runs. NULL: it needs no
     * metadata, or checks its flags before it connects. */
    const struct admin_kind *kind;
    /* The operation. The caller owns *out, which starts as NULL. After a failure, *out may hold a
     * partial result. NULL for a command that only tidectl has. */
    int (*run)(struct admin *admin, const struct admin_args *args, struct json_value **out);

    bool is_view;          /* it changes nothing, so --watch may repeat it */
    const char *view_word; /* if not NULL, only the form with this first argument is a view */
    bool is_unlimited;     /* --timeout limits single waits, and not the whole command */
    const char *no_dry_run, *no_json; /* if not NULL, that is refused with this hint */
};

/* The largest number of words may be followed by further members, by name. */
#define ADMIN_COMMAND(noun_, verb_, synopsis_, about_, example_, flags_, word_count_min_, ...)     \
    { .noun = (noun_),                                                                             \
        .verb = (verb_),                                                                           \
        .synopsis = (synopsis_),                                                                   \
        .about = (about_),                                                                         \
        .example = (example_),                                                                     \
        .flags = (flags_),                                                                         \
        .word_count_min = (word_count_min_),                                                       \
        .word_count_max = __VA_ARGS__ }

/* Writes "topic create" or "login" to `out` (ADMIN_COMMAND_NAME_BYTES). */
void admin_command_name(const struct admin_command *command, char *out);
/* Refuses the flags that contradict their declaration. */
int admin_command_check(struct admin *admin, const struct admin_args *args);
/* Checks the arguments, connects if the command has a kind, and runs its operation. `args` began
 * with admin_args_init() for that command. */
int admin_command_run(struct admin *admin, const struct admin_command *command,
    const struct admin_args *args, struct json_value **out);

/* ---- arguments ------------------------------------------------------------------------------- */

/* Begins without values. `shared` has a front end's own flags. Either table may be NULL. */
void admin_args_init(
    struct admin_args *args, const struct admin_flag *own, const struct admin_flag *shared);
/* Gives a value to the flag at `index`. A switch takes "true" or "false". Returns INVALID with a
 * sentence in `error` (ADMIN_ARGS_ERROR_BYTES). */
MUST_USE enum status admin_args_set_at(
    struct admin_args *args, unsigned index, const char *text, char *error);
/* Returns the index of a flag, or args->flag_count if no table has it. */
unsigned admin_args_index(const struct admin_args *args, const char *name);

/* Precondition of these four: a table has the flag. */
bool admin_args_has(const struct admin_args *args, const char *name);
const char *admin_args_text(const struct admin_args *args, const char *name, const char *fallback);
uint64_t admin_args_number(const struct admin_args *args, const char *name, uint64_t fallback);
const struct admin_flag_value *admin_args_value(const struct admin_args *args, const char *name);
