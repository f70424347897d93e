/* What the files of the console share. */
#pragma once

#include "meta/console/api_json.h"
#include "meta/console/console.h"
#include "meta/console/console_access.h"
#include "meta/console/console_share.h"
#include "meta/console/console_token.h"
#include "meta/console/oidc/oidc_keys.h"
#include "meta/state/logins/fsm_logout.h"
#include "meta/state/store/store.h"
#include "net/proto/access_rule.h"
#include "net/proto/api_key.h"
#include "net/rpc/rpc_peers.h"

#define CONSOLE_OPERATOR "@operator" /* no access key has an @ */
#define CONSOLE_KEY_USER "@key"      /* with an API key as its password */

enum console_code {
    CONSOLE_OK = 200,
    CONSOLE_BAD_REQUEST = 400,
    CONSOLE_UNAUTHORIZED = 401,
    CONSOLE_FORBIDDEN = 403,
    CONSOLE_NOT_FOUND = 404,
    CONSOLE_NOT_ALLOWED = 405,
    CONSOLE_CONFLICT = 409,
    CONSOLE_TOO_MANY = 429,
    CONSOLE_BAD_GATEWAY = 502,
    CONSOLE_UNAVAILABLE = 503,
    CONSOLE_TIMEOUT = 504,
};

struct console_health;
struct console_job;
struct console_key_wait;

struct console {
    struct env *env; /* borrowed, as the next two */
    struct metadata_node *voter;
    const struct meta_config *config;
    struct store *store; /* borrowed anew by each request */
    struct arena arena;  /* rows that a request has read, until its handler returns */
    struct rpc_peers *voters, *owners, *stores;
    struct console_health *health; /* NULL until it is first asked for */
    struct console_debts debts;
    uint64_t failed_login_count;
    struct console_share share;
    uint64_t crowded_count;     /* requests that were refused for lack of a slot */
    struct fair_ledger waiting; /* requests that wait for other nodes, by the sender's instance */
    struct child_runner runner;
    struct console_job *jobs; /* requests for a child, running or queued, oldest first */
    uint64_t failed_child_count;
    char password[CONSOLE_PASSWORD_BYTES_MAX + 1];
    struct seal_key process_key; /* see CONSOLE_SIGNER_PROCESS */
    struct oidc_keys issuer;
    struct console_key_wait *key_waits; /* requests that wait for the issuer's keys */
    uint32_t key_wait_count;
    uint64_t refused_token_count;
    bool is_noting_old; /* a command about the use of an old secret is in flight */
    void (*closed)(void *context);
    void *closed_context;
};

/* Ends the request. `headers` are a few more, as in http_admin_answer(); NULL: none. */
void console_send(struct http_admin_request *request, unsigned code, const char *type,
    struct bytes body, const char *const *headers);
/* These end the request too. `value` is released. */
void console_answer(struct console *console, struct http_admin_request *request,
    enum console_code code, struct json_value *value);
void console_refuse(struct console *console, struct http_admin_request *request,
    enum console_code code, const char *why);
/* Refuses a request for which there is no slot, and tells the operator. */
void console_refuse_crowded(struct console *console, struct http_admin_request *request,
    struct instance_id user, enum console_code code, const char *why);
void console_refuse_unreadable(struct console *console, struct http_admin_request *request);

/* The sender of a request. A person who has roles in several places acts in one of them. */
struct console_login {
    char name[NAME_BYTES_MAX + 1];   /* as the audit log shows it */
    char debtor[NAME_BYTES_MAX + 1]; /* who is charged for the request: its address, or a person */
    struct meta_user user;           /* without secrets; all zeros unless it acts in an instance */
    enum cluster_role cluster_role;
    struct logout token;      /* all zeros unless it has shown a token of the console */
    uint64_t until_ms;        /* when the secret that it has shown ends; 0: never */
    struct json_value *roles; /* of a person, by instance; owned. NULL for any other login */
    char instance[NAME_BYTES_MAX + 1]; /* in which a person acts */
};

static inline bool console_login_is_viewer(const struct console_login *login)
{
    return login->user.instance.value != 0 ? login->user.role == ACCESS_ROLE_VIEWER
                                           : login->cluster_role <= CLUSTER_ROLE_VIEWER;
}

/* Returns the name of the role in which it acts, or NULL for a user without one. */
static inline const char *console_login_role(const struct console_login *login)
{
    return login->user.instance.value != 0 ? access_role_name((enum access_role)login->user.role)
                                           : api_key_role_name(login->cluster_role);
}

/* console_login.c. Authenticates a request. Returns false if it has refused the request, or lets it
 * wait. The caller releases out->roles in any case. */
bool console_login_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out);
/* Ends the request with a new token for `login`, which has been admitted. */
void console_login_issue(
    struct console *console, struct http_admin_request *request, const struct console_login *login);
/* Ends the login's token, and then the request. */
void console_login_end(
    struct console *console, struct http_admin_request *request, const struct console_login *login);

/* console_person.c. Does what console_login_admit() does, for a token of the issuer. */
bool console_person_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out);
void console_person_on_keys(struct oidc_keys *keys);

/* console_rows.c: answers from rows alone. `user` is the instance of who asks; 0: an operator.
 * *out is the caller's to release, also after a failure. */
MUST_USE enum status console_rows_each(
    struct console *console, enum meta_table table, store_visit visit, void *context);
/* NOT_FOUND: nobody is known to lead. */
MUST_USE enum status console_rows_leader(struct console *console, struct meta_row *out);
MUST_USE enum status console_rows_cluster(
    struct console *console, struct instance_id user, struct json_value **out);
MUST_USE enum status console_rows_compute(struct console *console, struct json_value **out);
MUST_USE enum status console_rows_instances(
    struct console *console, const struct console_login *login, struct json_value **out);
MUST_USE enum status console_rows_capacity(
    struct console *console, const struct meta_instance *instance, struct json_value **out);

/* console_call.c: answers that need other nodes. */
struct console_wait {
    struct console *console;
    struct http_admin_request *request; /* NULL: its port has closed */
    struct instance_id user;
};
/* False: too many wait, and the request was refused. `user` is 0 for an operator. */
bool console_wait_admit(
    struct console *console, struct http_admin_request *request, struct instance_id user);
void console_wait_begin(struct console *console, struct http_admin_request *request,
    struct instance_id user, struct console_wait *wait);
/* The request, which the caller answers now; NULL: its port has closed. */
struct http_admin_request *console_wait_end(struct console_wait *wait);
/* It sets the deadline. `done` comes once, never inside this call. */
void console_node_call(struct console *console, const struct meta_node *node, struct rpc_call *call,
    uint64_t timeout_ns);
/* These end the request, now or later. The last one is in console_health.c. */
void console_usage(struct console *console, struct http_admin_request *request,
    struct instance_id user, const struct meta_instance *instance);
void console_bill(struct console *console, struct http_admin_request *request,
    struct instance_id user, const struct meta_instance *instance);
void console_health(
    struct console *console, struct http_admin_request *request, struct instance_id user);

/* console_child.c: answers of tidectl. It ends the request, now or later. */
void console_child_ask(
    struct console *console, struct http_admin_request *request, const struct console_login *login);
/* console.c: goes on with console_close(), if that has been called and nothing is left to
 * wait for. */
void console_close_step(struct console *console);

/* console_files.c: a file of the page. False: there is none at that path. */
bool console_files_find(const char *path, const char **type, struct bytes *body);
