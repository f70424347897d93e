/* The command-line parser that all programs use. It splits arguments into flags and operands:
 *
 *   --name    --name=value    --name value    -n    -n value    operand
 *
 * The parser has no table of its own. The caller looks each flag up, for example among a program's
 * settings (base/config/config.h), and calls flags_take_value() if that flag has a value. Names are
 * never abbreviated, and short flags are never combined. All results borrow from argv. */
#pragma once

#include "base/bytes.h"

struct flags {
    char **argv; /* borrowed */
    int argc;
    int next_index;      /* of the next argument to read; 1 skips a program's name */
    bool has_terminator; /* `--` ends the flags; otherwise it is a flag without a name */

    /* private */
    bool is_terminated;
};

struct flags_argument {
    char *text;        /* the whole argument */
    bool is_flag;      /* false: an operand, which includes a lone `-` */
    struct bytes name; /* of --name; otherwise empty */
    char letter;       /* of -n; otherwise 0 */
    const char *value; /* of --name=value; otherwise NULL */
};

/* Reads the next argument. Returns false if none is left. */
bool flags_next(struct flags *flags, struct flags_argument *out);
/* Returns the value of the flag that was just read: the text after `=`, or else the next argument,
 * even if that begins with a dash. Returns NULL if there is neither. */
const char *flags_take_value(struct flags *flags, const struct flags_argument *flag);
/* Returns true for --name, --name=value and -letter. A `letter` of 0 means no short form. */
bool flags_match(const struct flags_argument *argument, const char *name, char letter);
/* Like flags_match(), but returns false for --name=value. */
bool flags_match_switch(const struct flags_argument *argument, const char *name, char letter);
