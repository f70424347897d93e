/* See console.h. Each request passes one check of who asks, and one look-up of its instance. */
#include "meta/console/console.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/console/console_private.h"
#include "meta/console/console_route.h"
#include "net/address.h"
#include "net/proto/access_rule.h"

#define LOOP_PARTS  20u /* one address may use this part of the loop, in the long run */
#define ARENA_BYTES (4u << 20)
#define LOCAL       "@local"    /* the audit's name for who asks on loopback without a login */
#define API         "/api/v1/"
#define HEADERS_MAX 8u

/* Trusted Types make the browser refuse every way in which a script turns text into markup. */
#define POLICY                                                                                     \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "                    \
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "            \
    "require-trusted-types-for 'script'; trusted-types 'none'"

void console_send(struct http_admin_request *request, unsigned code, const char *type,
    struct bytes body, const char *const *headers)
{
    const char *all[2 * HEADERS_MAX + 1] = { "Content-Security-Policy", (POLICY),
        "X-Content-Type-Options", "nosniff", "Referrer-Policy", "no-referrer",
        "Cross-Origin-Resource-Policy", "same-origin" };
    size_t count = 0;

    while (all[count] != NULL)
        count++;
    if (code == CONSOLE_UNAUTHORIZED) {
        all[count++] = "WWW-Authenticate";
        /* The challenge Basic would open a browser's password dialog when a token has expired. */
        all[count++] = request->bearer != NULL ? "Bearer realm=\"TideMQ\""
                                               : "Basic realm=\"TideMQ\", charset=\"UTF-8\"";
    }
    for (; headers != NULL && *headers != NULL; headers++) {
        ASSERT(count + 1 < ARRAY_COUNT(all));
        all[count++] = *headers;
    }
    http_admin_answer(request, code, type, body, all);
}

void console_answer(struct console *console, struct http_admin_request *request,
    enum console_code code, struct json_value *value)
{
    char *text = json_print(console->env->mem, value, JSON_STYLE_WIRE);

    console_send(request, code, "application/json", bytes_from_text(text), NULL);
    mem_free(console->env->mem, text);
    json_release(value);
}

void console_refuse(struct console *console, struct http_admin_request *request,
    enum console_code code, const char *why)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "error", why);
    console_answer(console, request, code, object);
}

void console_refuse_crowded(struct console *console, struct http_admin_request *request,
    struct instance_id user, enum console_code code, const char *why)
{
    uint64_t count = ++console->crowded_count;

    if ((count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(console->env, LOG_INFO, "instance.slowed",
            "budget=console instance=%llu count=%llu", (unsigned long long)user.value,
            (unsigned long long)count);
    console_refuse(console, request, code, why);
}

void console_refuse_unreadable(struct console *console, struct http_admin_request *request)
{
    console_refuse(
        console, request, CONSOLE_UNAVAILABLE, "this metadata node cannot read its state now");
}

/* ---- who asks -------------------------------------------------------------------------------- */

static bool is_open(const struct console *console, const struct http_admin_request *request)
{
    struct env_address asked;

    if (!console->config->console_open || request->is_forwarded)
        return false;
    if (!console->config->dev_container)
        return console_access_is_local(request->peer, request->host);
    /* A request through a mapped port does not come from loopback, so only its Host is checked. */
    return request->host != NULL &&
           address_parse(bytes_from_text(request->host), 1, &asked) == STATUS_OK &&
           address_is_outside_public_dns(asked.host);
}

static const char *why_not_open(const struct console *console)
{
    if (!console->config->console_open)
        return "the console requires a login at the node's --https address";
    if (console->config->dev_container)
        return "open the console without a proxy, at " ADDRESS_OUTSIDE_DNS;
    return "without TLS the console serves only localhost; from other hosts, log in at the "
           "node's --https address";
}

/* Returns NULL if this request's sender may make changes, else the reason. */
static const char *why_no_changes(const struct console *console,
    const struct http_admin_request *request, const struct console_login *login)
{
    if (console_login_is_viewer(login))
        return "this login has the role viewer, which may not change anything";
    if (console->config->console_read_only)
        return "the console is read-only, because the metadata node runs with --console-read-only";
    if (!request->is_secure && !console->config->console_open_changes)
        return "changes require a login at the node's --https address";
    if (store_format(console->store) < FORMAT_CONSOLE)
        return "the audit log cannot name the console's users yet: upgrade every node, then run "
               "`tidectl cluster upgrade finalize`";
    return NULL;
}

static bool is_reading(const struct http_admin_request *request)
{
    return strcmp(request->method, "GET") == 0;
}

/* A foreign page cannot add a header without a preflight request, which the port refuses. Reads of
 * foreign pages are refused too, because they start a process and may wake an instance. A login
 * changes nothing, so its Origin is not compared: it must work behind a proxy that changes Host. */
static const char *why_forged(const struct http_admin_request *request, bool is_login)
{
    if (!console_access_is_own_origin(is_login ? NULL : request->origin, request->fetch_site,
            request->host, request->is_secure))
        return "the request comes from a page of another site";
    if (!is_reading(request) && (request->mark == NULL || strcmp(request->mark, "1") != 0))
        return "a request that is not GET requires the header X-TideMQ-Request: 1";
    return NULL;
}

/* ---- what for -------------------------------------------------------------------------------- */

/* NOT_FOUND also for another tenant's. */
static MUST_USE enum status instance_find(
    struct console *console, struct bytes name, struct instance_id user, struct meta_row *out)
{
    TRY(store_find(console->store, &console->arena, META_TABLE_INSTANCE, 0, name, out));
    return user.value == 0 || user.value == out->instance.id.value ? STATUS_OK : STATUS_NOT_FOUND;
}

/* An instance's figures are sums over all its topics, so they need the right to see all of them.
 * Returns false if the request was refused. */
static bool may_see_figures(struct console *console, struct http_admin_request *request,
    const struct console_login *login, struct bytes instance)
{
    const struct meta_user *user = &login->user;
    const struct access_policy policy = ACCESS_POLICY_OF(user);
    struct access_question question = {
        .actions = ACCESS_GET, .resource = ACCESS_TOPIC, .name = BYTES_LITERAL("*")
    };
    char name[NAME_BYTES_MAX + 1];
    char text[4 * NAME_BYTES_MAX];

    access_source_parse(request->peer, &question.source);
    if (access_policy_allows(&policy, question))
        return true;
    (void)text_copy(name, sizeof(name), instance);
    access_policy_explain(&policy, question, login->name, name, text, sizeof(text));
    console_refuse(console, request, CONSOLE_FORBIDDEN, text);
    return false;
}

static void serve_session(
    struct console *console, struct http_admin_request *request, const struct console_login *login)
{
    struct instance_id user = login->user.instance;
    const char *why = why_no_changes(console, request, login);
    struct meta_row row;

    if (user.value != 0 && store_get(console->store, &console->arena, META_TABLE_INSTANCE,
                               user.value, 0, &row) != STATUS_OK) {
        console_refuse_unreadable(console, request);
        return;
    }
    struct json_value *object = json_make_object();
    json_put_text(object, "user", request->is_secure ? login->name : NULL);
    json_put_bool(object, "isOperator", login->cluster_role != CLUSTER_ROLE_NONE);
    json_put_text(object, "role", console_login_role(login));
    json_put_bool(object, "isPerson", login->roles != NULL);
    if (user.value != 0)
        json_put_bytes(object, "instance", row.instance.name);
    else
        json_put_text(object, "instance", NULL);
    json_put_bool(object, "mayChange", why == NULL);
    json_put_text(object, "why", why);
    console_answer(console, request, CONSOLE_OK, object);
}

static void serve(struct console *console, struct http_admin_request *request,
    const struct console_route *route, const struct console_login *login)
{
    struct instance_id user = login->user.instance;
    struct json_value *value = NULL;
    struct meta_row row;
    enum status status = route->noun < CONSOLE_CAPACITY
                             ? STATUS_OK
                             : instance_find(console, route->instance, user, &row);

    if (status == STATUS_NOT_FOUND) {
        console_refuse(console, request, CONSOLE_NOT_FOUND, "there is no such instance");
        return;
    }
    if (status != STATUS_OK) {
        console_refuse_unreadable(console, request);
        return;
    }
    if (route->noun >= CONSOLE_CAPACITY &&
        !may_see_figures(console, request, login, route->instance))
        return;
    switch (route->noun) {
    case CONSOLE_CLUSTER:
        status = console_rows_cluster(console, user, &value);
        break;
    case CONSOLE_COMPUTE:
        if (user.value != 0) { /* the pool follows the load of all tenants */
            console_refuse(console, request, CONSOLE_FORBIDDEN, "only an operator sees the nodes");
            return;
        }
        status = console_rows_compute(console, &value);
        break;
    case CONSOLE_HEALTH:
        console_health(console, request,
            login->cluster_role != CLUSTER_ROLE_NONE ? (struct instance_id){ 0 } : user);
        return;
    case CONSOLE_SESSION:
        serve_session(console, request, login);
        return;
    case CONSOLE_LOGIN:
        console_login_issue(console, request, login);
        return;
    case CONSOLE_LOGOUT:
        console_login_end(console, request, login);
        return;
    case CONSOLE_INSTANCES:
        status = console_rows_instances(console, login, &value);
        break;
    case CONSOLE_CAPACITY:
        status = console_rows_capacity(console, &row.instance, &value);
        break;
    case CONSOLE_USAGE:
        console_usage(console, request, user, &row.instance);
        return;
    case CONSOLE_BILL:
        console_bill(console, request, user, &row.instance);
        return;
    }
    if (status == STATUS_OK) {
        console_answer(console, request, CONSOLE_OK, value);
        return;
    }
    json_release(value);
    console_refuse_unreadable(console, request);
}

static void serve_child(
    struct console *console, struct http_admin_request *request, const struct console_login *login)
{
    const char *why = is_reading(request) ? NULL : why_no_changes(console, request, login);

    if (why != NULL)
        console_refuse(console, request, CONSOLE_FORBIDDEN, why);
    else
        console_child_ask(console, request, login);
}

/* `route` is NULL for one that a child answers. */
static void serve_any(struct console *console, struct http_admin_request *request,
    const struct console_route *route, const struct console_login *login)
{
    if (route == NULL)
        serve_child(console, request, login);
    else
        serve(console, request, route, login);
}

/* In a large cluster an answer reads many rows, on the loop that Raft needs. */
static void serve_login(
    struct console *console, struct http_admin_request *request, const struct console_route *route)
{
    struct console_login login = { .name = "" };
    uint64_t begun_ns = env_now_ns(console->env);

    if (console_login_admit(console, request, &login)) {
        serve_any(console, request, route, &login);
        console_access_charge(&console->debts, login.debtor, env_now_ms(console->env),
            (env_now_ns(console->env) - begun_ns) * LOOP_PARTS / 1000000u);
    }
    json_release(login.roles);
}

static bool takes_post(const struct console_route *route)
{
    return route->noun == CONSOLE_LOGIN || route->noun == CONSOLE_LOGOUT;
}

static void serve_api(
    struct console *console, struct http_admin_request *request, const struct console_route *route)
{
    bool is_login = route != NULL && takes_post(route);
    /* Before the login: a foreign page must not run up the address's debt. */
    const char *why = route == NULL || is_login ? why_forged(request, is_login) : NULL;

    if (why != NULL)
        console_refuse(console, request, CONSOLE_FORBIDDEN, why);
    else if (console->store == NULL)
        console_refuse_unreadable(console, request);
    else if (request->is_secure)
        serve_login(console, request, route);
    else
        serve_any(console, request, route,
            &(struct console_login){ .name = LOCAL, .cluster_role = CLUSTER_ROLE_OPERATOR });
}

void console_on_request(struct console *console, struct http_admin_request *request)
{
    static const char *const allow[] = { "Allow", "GET, HEAD", NULL };
    static const char *const allow_login[] = { "Allow", "POST", NULL };
    struct console_route route;
    const char *type = NULL;
    struct bytes body = BYTES_NONE;
    bool is_file = console_files_find(request->path, &type, &body);
    bool is_own = console_route_parse(request->path, &route) == STATUS_OK &&
                  (route.noun != CONSOLE_INSTANCES || is_reading(request));
    bool is_login = is_own && takes_post(&route);
    bool is_for_child = !is_file && !is_own && strncmp(request->path, API, strlen(API)) == 0 &&
                        !console_route_is_of_figures(request->encoded_path);

    console->store = metadata_node_store(console->voter);
    if (is_login && strcmp(request->method, "POST") != 0)
        console_send(request, CONSOLE_NOT_ALLOWED, "application/json",
            BYTES_LITERAL("{\"error\":\"this path accepts only POST\"}"), allow_login);
    else if (!is_reading(request) && !is_for_child && !is_login)
        console_send(request, CONSOLE_NOT_ALLOWED, "application/json",
            BYTES_LITERAL("{\"error\":\"this path accepts only GET and HEAD\"}"), allow);
    else if (!request->is_secure && !is_open(console, request))
        console_refuse(console, request, CONSOLE_FORBIDDEN, why_not_open(console));
    else if (is_file)
        console_send(request, CONSOLE_OK, type, body, NULL);
    else if (is_own || is_for_child)
        serve_api(console, request, is_own ? &route : NULL);
    else
        console_refuse(console, request, CONSOLE_NOT_FOUND,
            "there is no such page: /api/v1/openapi.json lists the API's paths");
    arena_reset(&console->arena);
}

/* ---- life ------------------------------------------------------------------------------------ */

/* Nodes come and go: one that is not there is tried again when a request needs it. */
static void peers_on_state(struct uuid node, bool is_up, void *context)
{
    if (!is_up)
        rpc_peers_forget(*(struct rpc_peers **)context, node);
}

static void peers_init(
    struct rpc_peers **peers, const struct metadata_node_options *voter, enum tls_role role)
{
    const struct rpc_peers_options options = { .env = voter->env,
        .tls = voter->tls,
        .role = role,
        .cluster = voter->cluster,
        .on_state = peers_on_state,
        .context = peers };

    *peers = rpc_peers_create(&options);
}

struct console *console_create(struct metadata_node *voter,
    const struct metadata_node_options *options, struct child_runner runner)
{
    struct console *console = (struct console *)mem_alloc(options->env->mem, sizeof(*console));

    console->env = options->env;
    console->voter = voter;
    console->config = options->config;
    console->runner = runner;
    console->share.mem = console->env->mem;
    seal_key_draw(console->env, &console->process_key);
    arena_init(&console->arena, console->env->mem, ARENA_BYTES);
    peers_init(&console->voters, options, TLS_ROLE_META);
    peers_init(&console->owners, options, TLS_ROLE_COMPUTE);
    peers_init(&console->stores, options, TLS_ROLE_STORAGE);
    console->issuer = (struct oidc_keys){
        .env = console->env, .config = console->config, .on_fetched = console_person_on_keys
    };
    if (console->config->oidc_issuer[0] != 0)
        oidc_keys_want(&console->issuer);
    return console;
}

bool console_set_password(struct console *console, struct bytes file)
{
    console_access_password(file, console->password);
    return console->password[0] != 0;
}

static void on_stores_closed(void *context)
{
    struct console *console = (struct console *)context;
    void (*closed)(void *context) = console->closed;
    void *closed_context = console->closed_context;

    ASSERT(console->waiting.total == 0);
    console_share_deinit(&console->share);
    mem_free(console->env->mem, console->health);
    json_release(console->issuer.set);
    arena_deinit(&console->arena);
    explicit_bzero(console->password, sizeof(console->password));
    explicit_bzero(&console->process_key, sizeof(console->process_key));
    mem_free(console->env->mem, console);
    closed(closed_context);
}

static void on_owners_closed(void *context)
{
    struct console *console = (struct console *)context;

    rpc_peers_close(console->stores, on_stores_closed, console);
}

static void on_voters_closed(void *context)
{
    struct console *console = (struct console *)context;

    rpc_peers_close(console->owners, on_owners_closed, console);
}

void console_close_step(struct console *console)
{
    if (console->closed != NULL && console->jobs == NULL && !console->issuer.is_fetching)
        rpc_peers_close(console->voters, on_voters_closed, console);
}

/* The ports have cancelled their requests, so the children that are left have been killed. */
void console_close(struct console *console, void (*closed)(void *context), void *context)
{
    console->closed = closed;
    console->closed_context = context;
    oidc_keys_stop(&console->issuer);
    console_close_step(console);
}
