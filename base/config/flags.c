/* Splits a command line into flags and operands; see flags.h. */
#include "base/config/flags.h"

#include "base/assert.h"

static char *take(struct flags *flags)
{
    return flags->next_index < flags->argc ? flags->argv[flags->next_index++] : NULL;
}

bool flags_next(struct flags *flags, struct flags_argument *out)
{
    char *text = take(flags);

    if (text != NULL && flags->has_terminator && !flags->is_terminated && strcmp(text, "--") == 0) {
        flags->is_terminated = true;
        text = take(flags);
    }
    if (text == NULL)
        return false;
    *out = (struct flags_argument){ .text = text };
    out->is_flag = !flags->is_terminated && text[0] == '-' && text[1] != 0;
    if (out->is_flag && text[1] == '-') {
        const char *equals = strchr(text, '=');

        out->name = bytes_make(text + 2, strcspn(text + 2, "="));
        out->value = equals != NULL ? equals + 1 : NULL;
    } else if (out->is_flag && text[2] == 0) {
        out->letter = text[1];
    }
    return true;
}

const char *flags_take_value(struct flags *flags, const struct flags_argument *flag)
{
    ASSERT(flag->is_flag);
    return flag->value != NULL ? flag->value : take(flags);
}

bool flags_match(const struct flags_argument *argument, const char *name, char letter)
{
    ASSERT(name[0] != 0);
    return bytes_equal_text(argument->name, name) || (letter != 0 && argument->letter == letter);
}

bool flags_match_switch(const struct flags_argument *argument, const char *name, char letter)
{
    return argument->value == NULL && flags_match(argument, name, letter);
}
