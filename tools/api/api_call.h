/* One request of the console's API while it is served. It calls operations of the admin
 * library. Each int is an enum admin_code, and what is wrong is in `error`. */
#pragma once

#include "net/proto/access_rule.h"
#include "tools/admin/admin_kind.h"
#include "tools/api/api_route.h"

/* The arguments of one operation. They borrow from the request. */
struct api_input {
    const struct admin_command *command;
    struct admin_args args;
    bool is_dry_run;
    char error[ADMIN_ARGS_ERROR_BYTES]; /* of the first value that its flag does not take */
};

struct api_caller {
    bool is_operator; /* it has a role in the cluster, and is no tenant */
    bool is_administrator;
    bool is_owner;  /* an administrator, or an owner that no rule limits */
    bool is_viewer; /* of the cluster or of the instance */
    bool sees_all;  /* no access rule hides anything of the instance */
    struct access_policy policy;
    struct access_source source;
};

struct api_call {
    struct admin *admin;
    struct api_request request;
    const struct api_route *route;
    const char *instance, *subject; /* see api_route.h */
    struct api_caller caller;
    uint64_t search_end_ns; /* the time limit that its searches share; 0: none has begun */

    struct json_value *answer;   /* of the last operation, or NULL */
    const char *type, *filename; /* if set, `download` is the answer */
    struct bytes download;
    const char *error, *hint;
    struct admin_search_rest rest; /* belongs to the error */
};

/* Makes the input that the request gives to an operation: its instance, its subject and
 * its parameters, apart from those that have the trait API_OWN. */
void api_call_input(
    struct api_call *call, const struct admin_command *command, struct api_input *out);
/* Gives a flag its value. Precondition: the operation has that flag. */
void api_call_set(struct api_input *input, const char *flag, const char *text);
/* Runs the operation, and keeps its result as the answer. */
int api_call_run(struct api_call *call, const struct api_input *input);
/* Runs the route's operation with the request's input. */
int api_call_forward(struct api_call *call);
/* Runs `make` in place of the operation, and keeps its bytes as the download. */
int api_call_download(struct api_call *call, const struct api_input *input,
    int (*make)(struct admin *admin, const struct admin_args *args, struct bytes *out));
/* Takes the view that all operations of the request share. */
int api_call_begin(struct api_call *call);
/* Returns the answer, which is the caller's from then on. */
struct json_value *api_call_take(struct api_call *call);
/* Drops the answer, keeps the sentence, and returns `code`. */
int api_call_fail(struct api_call *call, enum admin_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* If a search ran out of time, rewrites the error object to say so and how to continue. Any caller
 * may see these texts. */
void api_call_put_rest(const struct api_call *call, struct json_value *error);
/* Checks that `confirm` repeats the subject, except in a dry run. */
int api_call_confirm(struct api_call *call);
