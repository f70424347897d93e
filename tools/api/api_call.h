/* One request of the console's API while it is served. Its commands run in this process, with
 * their output captured. Each int is an enum admin_code, and what is wrong is in `error`. */
#pragma once

#include "net/proto/access_rule.h"
#include "tools/admin/admin_kind.h"
#include "tools/api/api_route.h"

#define API_FLAGS_MAX (API_VALUES_MAX + 8)

/* The arguments of one command. Words go after `--`, so no name can become a flag. */
struct api_line {
    char *flags[API_FLAGS_MAX]; /* "--name=value" */
    char *words[ADMIN_WORDS_MAX];
    unsigned flag_count, word_count;
};

struct api_caller {
    bool is_operator;
    bool sees_all; /* no access rule hides anything of the instance */
    struct access_policy policy;
    struct access_source source;
};

struct api_call {
    struct admin *admin;
    struct api_request request;
    const struct api_route *route;
    const char *instance, *subject; /* see api_route.h */
    struct api_caller caller;

    struct json_value *answer;   /* of the last command, or NULL */
    struct bytes printed;        /* what the last command wrote to its standard output */
    const char *type, *filename; /* if set, `printed` is the answer */
    const char *error, *hint;
};

/* Adds --name=text. Precondition: the line is not full. */
void api_call_flag(
    struct api_call *call, struct api_line *line, const char *name, const char *text);
void api_call_word(struct api_call *call, struct api_line *line, const char *text);
/* Makes the line that the route gives the request: its instance, its subject and its parameters,
 * apart from those that have the trait API_OWN. */
void api_call_line(struct api_call *call, struct api_line *out);
/* Runs a command such as "message dlq list". */
int api_call_run(struct api_call *call, const char *command, const struct api_line *line);
/* Runs the route's command with the route's line. */
int api_call_forward(struct api_call *call);
/* Takes the view that all commands of the request share. */
int api_call_begin(struct api_call *call);
/* Returns the answer, which is the caller's from then on. */
struct json_value *api_call_take(struct api_call *call);
/* Drops the answer, keeps the sentence, and returns `code`. */
int api_call_fail(struct api_call *call, enum admin_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Checks that `confirm` repeats the subject, except in a dry run. */
int api_call_confirm(struct api_call *call);
