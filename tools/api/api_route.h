/* The routes of the console's API: which operation answers a path, which parameters pass, and which
 * right the caller needs. tools/console/openapi.json is made from this table. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/api/api_request.h"

struct api_call;
struct json_value;

/* A parameter without traits is a text that becomes a flag: maxAttempts is --max-attempts. */
enum api_trait {
    API_NUMBER = 1,
    API_BOOL = 2,
    API_LIST = 4,  /* it may be repeated */
    API_MAP = 8,   /* an object of texts */
    API_WORD = 16, /* it is an argument of the command, after those of the path */
    API_OWN = 32,  /* the route's handler reads it */
    API_REQUIRED = 64,
    API_OPERATORS = 128, /* a user may not give it */
    API_OWNERS = 256,    /* only an owner or an administrator may give it */
    API_REAL = 512,
};

#define API_NAME_BYTES     32
#define API_PARAMETERS_MAX 24

struct api_parameter {
    char name[API_NAME_BYTES]; /* an empty one closes a list */
    unsigned traits;
};

/* Stands in a route's list for the operation's flags that have `is_http`. If the list names one of
 * them too, it gives that flag other traits. */
#define API_FLAGS { "*", 0 }

struct api_parameters {
    struct api_parameter all[API_PARAMETERS_MAX];
    unsigned count;
};

enum api_right {
    API_RIGHT_OPERATOR, /* the default */
    API_RIGHT_MEMBER,   /* every user of the instance; the answer has what the user may see */
    API_RIGHT_FIGURES,  /* get on the pattern * of topics */
    API_RIGHT_MANAGER,  /* an owner or an admin user whom no rule limits; a viewer may read */
    API_RIGHT_TOPIC,    /* one of `actions` on the topic that is the route's subject */
    API_RIGHT_GROUP,    /* the same on a group */
    API_RIGHT_OWNER,    /* an administrator, or an owner who gives only parameters of API_OWNERS */
    API_RIGHT_ADMINISTRATOR,
};

struct api_route {
    const char *method;
    const char *path; /* after /api/v1/; the names after {instance} are the command's arguments */
    const char *id;   /* OpenAPI's operationId */
    const char *summary;
    const struct admin_command *command;
    const char *word;   /* its first argument, such as "list"; may be NULL */
    const char *schema; /* of the answer, in openapi.json; "[]Topic": an array */
    const char *view;   /* the fields that a user gets (api_view.c); NULL: those of the schema */
    const struct api_parameter *parameters; /* NULL: only API_FLAGS */
    enum api_right right;
    unsigned actions;    /* enum access_action */
    bool is_destructive; /* the parameter `confirm` must repeat the subject */
    bool tells_rights;   /* the answer has "may", so that a page knows which buttons would work */
    /* Answers in place of api_call_forward(). Returns an enum admin_code. May be NULL. */
    int (*handle)(struct api_call *call);
};

extern const struct api_route api_route_table[]; /* closed by a route without a method */

/* Returns NULL if no route fits. *has_path then says whether another method has this path. */
const struct api_route *api_route_find(const struct api_request *request, bool *has_path);
/* Lists the route's parameters, with `confirm` and `dryRun` where they apply. */
void api_route_parameters(const struct api_route *route, struct api_parameters *out);
/* Returns the parameter of that name, or NULL. */
const struct api_parameter *api_route_parameter(
    const struct api_parameters *parameters, const char *name);
/* Returns the operation's flag for a parameter, or NULL. */
const struct admin_flag *api_route_flag_of(const struct api_route *route, const char *name);
/* Writes "message dlq list" to `out` (ADMIN_COMMAND_NAME_BYTES). `word` may be NULL. */
void api_route_command(const struct admin_command *command, const char *word, char *out);
/* Checks the names and kinds of the request's values. INVALID with a sentence in `why`
 * (API_REQUEST_WHY_BYTES). */
MUST_USE enum status api_route_check(
    const struct api_route *route, const struct api_request *request, char *why);
/* Returns the name of the instance in the path, or NULL. */
const char *api_route_instance(const struct api_route *route, const struct api_request *request);
/* Returns the instance, topic, group, user or message that the request is about, or NULL. It is the
 * name after the instance's in the path, or else the required argument. */
const char *api_route_subject(const struct api_route *route, const struct api_request *request);
/* Writes the flag's name for a parameter: "max-attempts" for "maxAttempts". */
void api_route_flag(const char *name, char out[API_NAME_BYTES]);

/* api_openapi.c. Returns the member "paths" of an OpenAPI document for the table. */
struct json_value *api_openapi_paths(void);
