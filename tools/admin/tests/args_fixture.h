/* Makes the arguments of an operation from words such as "orders", "--ack" and "--queues=4". */
#pragma once

#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/admin/admin_command.h"

/* A flag's value may also be the next word. The arguments borrow from the words. */
static inline void args_from(struct admin_args *args, const struct admin_flag *own,
    const struct admin_flag *shared, int count, const char *const *words)
{
    admin_args_init(args, own, shared);
    for (int i = 0; i < count; i++) {
        char name[ADMIN_COMMAND_NAME_BYTES], error[ADMIN_ARGS_ERROR_BYTES] = "";
        const char *value = strchr(words[i], '=');

        if (strncmp(words[i], "--", 2) != 0) {
            args->words[args->word_count++] = words[i];
            continue;
        }
        (void)text_copy(name, sizeof(name), bytes_make(words[i] + 2, strcspn(words[i] + 2, "=")));
        unsigned index = admin_args_index(args, name);
        cr_assert_lt(index, args->flag_count, "%s", words[i]);
        if (value != NULL)
            value++;
        else if (args->flags[index]->kind == ADMIN_FLAG_BOOL)
            value = "true";
        else
            value = ++i < count ? words[i] : "";
        cr_assert_eq(admin_args_set_at(args, index, value, error), STATUS_OK, "%s", error);
    }
}
