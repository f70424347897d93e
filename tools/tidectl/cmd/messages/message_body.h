/* The body of `message send`: an argument, a file, standard input, or made-up bytes.
 *
 * If the command line names no body, standard input is the body when it is a pipe or socket that
 * has data within a second, or a file that is at its beginning. A file that was partly read belongs
 * to a loop such as `while read ...; done <FILE`, and is left alone. Without such input the body is
 * "hello", so scripts under ssh or cron that inherit an idle pipe keep working. */
#pragma once

#include "tools/tidectl/tool.h"

/* `args` has the flags --size and --file, and the body as its second word. `input` is the
 * descriptor of standard input. The caller frees out->base from admin->mem. An enum admin_code. */
int message_body_get(
    struct admin *admin, const struct admin_args *args, int input, struct bytes *out);
