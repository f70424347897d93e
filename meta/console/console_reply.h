/* Core. Reads what a child has written: one line of JSON with the status, the type and perhaps a
 * file name, and then the body. Names of users' topics end up in the file name, so nothing of that
 * line goes into an HTTP header unchecked. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define CONSOLE_REPLY_HEAD_BYTES_MAX     4096u
#define CONSOLE_REPLY_FILENAME_BYTES_MAX 200u

struct console_reply {
    unsigned code;
    const char *type; /* static; never one that a browser would run */
    char disposition[CONSOLE_REPLY_FILENAME_BYTES_MAX + 32]; /* empty: it is no download */
    struct bytes body;                                       /* borrowed from the output */
};

/* Returns INVALID if the output does not begin with such a line. */
MUST_USE enum status console_reply_parse(struct bytes output, struct console_reply *out);
