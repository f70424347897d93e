/* Words of a command line: flags by a table per command, the rest in order. `--name value`,
 * `--name=value`, `-n value`; flags and other words may be mixed; after `--` nothing is a flag. */
#pragma once

#include "base/mem.h"
#include "base/status.h"

#define TOOL_FLAGS_MAX   32
#define TOOL_WORDS_MAX   8
#define TOOL_REPEAT_MAX  64
#define TOOL_ERROR_BYTES 512

enum tool_flag_kind {
    TOOL_FLAG_END, /* closes a table */
    TOOL_FLAG_BOOL,
    TOOL_FLAG_TEXT,
    TOOL_FLAG_NUMBER,
    TOOL_FLAG_SIZE,     /* 64KiB 1GiB */
    TOOL_FLAG_DURATION, /* 90s 15m 250ms; in ms */
    TOOL_FLAG_LIST,     /* text, may be repeated */
};

struct tool_flag {
    const char *name; /* "queues" */
    char letter;      /* 0: none */
    enum tool_flag_kind kind;
    const char *value; /* how help calls the value: "N" */
    const char *help;
};

struct tool_flag_value {
    bool is_set;
    const char *text; /* borrowed from argv */
    uint64_t number;
    const char *list[TOOL_REPEAT_MAX];
    unsigned list_count;
};

struct tool_args {
    const struct tool_flag *flags[TOOL_FLAGS_MAX]; /* of the command, then the global ones */
    unsigned flag_count;
    struct tool_flag_value values[TOOL_FLAGS_MAX];
    const char *words[TOOL_WORDS_MAX];
    unsigned word_count;
    bool wants_help;
    const char *unknown; /* borrowed: the flag that no table has, if parsing failed for that */
};

/* Tables are closed by TOOL_FLAG_END; either may be NULL. INVALID with a sentence in `error`
 * (TOOL_ERROR_BYTES). */
MUST_USE enum status tool_args_parse(struct tool_args *args, const struct tool_flag *own,
    const struct tool_flag *global, int argc, char **argv, char *error);

/* Takes the first word out of `argv` that is neither a flag of `global` nor its value: what is left
 * is for tool_args_parse(). NULL: another flag comes first, *stopped (borrowed), or nothing. */
const char *tool_args_take_word(
    const struct tool_flag *global, int *argc, char **argv, const char **stopped);

/* Returns the name of the flag that `typed` ("--queus=8") probably means, or NULL. */
const char *tool_args_suggest(const struct tool_args *args, const char *typed);

/* Asking for a flag that no table has is our mistake. */
bool tool_args_has(const struct tool_args *args, const char *name);
const char *tool_args_text(const struct tool_args *args, const char *name, const char *fallback);
uint64_t tool_args_number(const struct tool_args *args, const char *name, uint64_t fallback);
const struct tool_flag_value *tool_args_value(const struct tool_args *args, const char *name);
