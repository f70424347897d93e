/* Authenticates a person by a token of the OpenID Connect issuer, and chooses the role in which
 * that person acts. A token with an unknown key waits for one fetch of the issuer's keys. */
#include "base/list.h"
#include "base/text.h"
#include "meta/console/console_private.h"
#include "meta/console/console_route.h"
#include "meta/console/oidc/oidc_roles.h"
#include "meta/console/oidc/oidc_token.h"

#define KEY_WAITS_MAX 32u

struct console_key_wait {
    struct console_key_wait *prev, *next;
    struct console *console;
    struct http_admin_request *request;
    uint64_t begun_count; /* It waits for a later attempt than this one. */
};

/* ---- waiting for keys ------------------------------------------------------------------------ */

static void wait_end(struct console_key_wait *wait)
{
    struct console *console = wait->console;

    DL_DELETE(console->key_waits, wait);
    console->key_wait_count--;
    mem_free(console->env->mem, wait);
}

static void wait_on_cancel(struct http_admin_request *request)
{
    wait_end((struct console_key_wait *)request->context);
}

static void wait_begin(struct console *console, struct http_admin_request *request)
{
    struct console_key_wait *wait =
        (struct console_key_wait *)mem_alloc(console->env->mem, sizeof(*wait));

    *wait = (struct console_key_wait){
        .console = console, .request = request, .begun_count = console->issuer.begun_count
    };
    request->context = wait;
    request->on_cancel = wait_on_cancel;
    DL_APPEND(console->key_waits, wait);
    console->key_wait_count++;
    oidc_keys_want(&console->issuer);
}

void console_person_on_keys(struct oidc_keys *keys)
{
    struct console *console = CONTAINER_OF(keys, struct console, issuer);

    while (console->key_waits != NULL && console->key_waits->begun_count < keys->begun_count) {
        http_admin_repeat(console->key_waits->request);
        wait_end(console->key_waits);
    }
    console_close_step(console);
}

/* ---- roles ----------------------------------------------------------------------------------- */

struct granting {
    struct console *console;
    struct console_login *login;
    struct bytes wanted; /* the instance that the request is about */
};

/* Of several instances, the person acts in the wanted one, or else in the first. */
static void on_grant(const struct oidc_grant *grant, void *context)
{
    struct granting *granting = (struct granting *)context;
    struct console_login *login = granting->login;
    struct store *store = granting->console->store;
    char name[NAME_BYTES_MAX + 1];
    struct meta_row row;

    if (grant->cluster_role > login->cluster_role)
        login->cluster_role = grant->cluster_role;
    (void)text_copy(name, sizeof(name), grant->instance);
    if (grant->role <= access_role_of(bytes_from_text(json_get_text(login->roles, name, ""))) ||
        store_find(store, store_scratch(store), META_TABLE_INSTANCE, 0, grant->instance, &row) !=
            STATUS_OK)
        return;
    json_put_text(login->roles, name, access_role_name(grant->role));
    if (login->instance[0] != 0 && strcmp(login->instance, name) != 0 &&
        !bytes_equal(grant->instance, granting->wanted))
        return;
    memcpy(login->instance, name, sizeof(name));
    login->user = (struct meta_user){ .instance = row.instance.id, .role = (uint8_t)grant->role };
}

static void roles_find(struct console *console, const struct http_admin_request *request,
    const struct json_value *claims, struct console_login *out)
{
    const struct json_value *groups = oidc_token_claim(claims, console->config->oidc_groups_claim);
    struct granting granting = { console, out,
        console_route_instance(request->path, http_admin_argument(request, "instance")) };

    out->roles = json_make_object();
    if (json_as_text(groups) != NULL)
        oidc_roles_each(console->config->oidc_roles, json_as_text(groups), on_grant, &granting);
    for (size_t i = 0; i < json_count(groups); i++)
        oidc_roles_each(
            console->config->oidc_roles, json_at_text(groups, i, ""), on_grant, &granting);
    bool owns_wanted =
        out->user.role == ACCESS_ROLE_OWNER && bytes_equal_text(granting.wanted, out->instance);
    if (out->cluster_role == CLUSTER_ROLE_ADMINISTRATOR ||
        (out->cluster_role == CLUSTER_ROLE_VIEWER && !owns_wanted)) {
        out->user = (struct meta_user){ .enabled = false };
        out->instance[0] = 0;
    }
}

/* ---- the request ----------------------------------------------------------------------------- */

static void refuse(struct console *console, struct http_admin_request *request, const char *who,
    enum console_code code, const char *why)
{
    uint64_t count = ++console->refused_token_count;

    if ((count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(console->env, LOG_WARN, "oidc.token_refused",
            "peer=%s user=%s reason=\"%s\" count=%llu", request->peer, who, why,
            (unsigned long long)count);
    console_refuse(console, request, code, why);
}

static void on_unverified(struct console *console, struct http_admin_request *request,
    enum status status, const char *why)
{
    if (status == STATUS_NOT_FOUND && !request->is_repeated &&
        console->key_wait_count < KEY_WAITS_MAX)
        wait_begin(console, request);
    else if (status == STATUS_NOT_FOUND && (!request->is_repeated || console->issuer.set == NULL))
        refuse(console, request, "-", CONSOLE_UNAVAILABLE,
            "this metadata node cannot get the issuer's keys now, so it cannot check the token");
    else if (status == STATUS_NOT_FOUND && console->issuer.failed_count > 0)
        refuse(console, request, "-", CONSOLE_UNAUTHORIZED,
            "the token is not signed by a known key, and this metadata node cannot get the "
            "issuer's "
            "current keys");
    else
        refuse(console, request, "-", CONSOLE_UNAUTHORIZED, why);
}

bool console_person_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out)
{
    const struct oidc_rules rules = { .issuer = console->config->oidc_issuer,
        .audience = console->config->oidc_audience,
        .keys = json_get(console->issuer.set, "keys"),
        .wall_ms = env_wall_ms(console->env) };
    char name[NAME_BYTES_MAX - sizeof(META_ACTOR_PERSON)];
    struct json_value *claims = NULL;
    const char *why = NULL;
    enum status status =
        oidc_token_verify(console->env->mem, request->bearer, &rules, &claims, &why);

    if (status != STATUS_OK) {
        on_unverified(console, request, status, why);
        return false;
    }
    oidc_token_name(claims, console->config->oidc_name_claim, name, sizeof(name));
    roles_find(console, request, claims, out);
    json_release(claims);
    (void)text_format(out->name, sizeof(out->name), "%s" META_ACTOR_PERSON "%s",
        out->user.instance.value == 0 ? "@" : "", name);
    /* All people behind a login proxy have its address. */
    (void)text_format(out->debtor, sizeof(out->debtor), META_ACTOR_PERSON "%s", name);
    if (out->cluster_role != CLUSTER_ROLE_NONE || out->user.instance.value != 0)
        return true;
    refuse(console, request, name, CONSOLE_FORBIDDEN,
        "none of your groups has a role in this cluster or in one of its instances");
    return false;
}
