/* Authenticates the requests at the port with TLS, by a secret, an API key or a token
 * (console_token.h). It also exchanges a secret for a token, and ends a token. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/console/console_private.h"
#include "meta/console/oidc/oidc_token.h"
#include "meta/security/seal_keeper.h"
#include "net/tls_key.h"

#define COMMAND_NS UINT64_C(5000000000)

static const struct console_credential no_credential = { .secret = { (const uint8_t *)"", 0 } };

/* The buffers that a credential points into. The caller must wipe them. */
struct found {
    struct seal_row_scratch scratch;
    struct bytes old_secret; /* empty: none is valid */
};

/* ---- commands to the leader ------------------------------------------------------------------ */

struct leader_command {
    struct console_wait wait; /* of a logout; otherwise only its console is set */
    struct rpc_call call;
    uint8_t bytes[256];
};

/* Returns NULL if no node is known to lead. */
static struct leader_command *command_send(struct console *console, enum meta_command_type type,
    struct bytes payload, void (*done)(struct rpc_call *call))
{
    struct meta_row leader;

    if (console_rows_leader(console, &leader) != STATUS_OK)
        return NULL;
    struct leader_command *op = (struct leader_command *)mem_alloc(console->env->mem, sizeof(*op));
    struct writer out = writer_make(op->bytes, sizeof(op->bytes));
    meta_command_encode(&out, &(struct meta_command){ .type = type, .payload = payload });
    ASSERT(!out.failed);
    op->wait.console = console;
    op->call =
        (struct rpc_call){ .method = META_COMMAND, .payload = writer_slice(&out), .done = done };
    console_node_call(console, &leader.node, &op->call, COMMAND_NS);
    return op;
}

static void on_noted(struct rpc_call *call)
{
    struct leader_command *op = CONTAINER_OF(call, struct leader_command, call);

    op->wait.console->is_noting_old = false;
    mem_free(op->wait.console->env->mem, op);
}

/* ---- credentials ----------------------------------------------------------------------------- */

/* The state's time stands still while no command is applied. */
static uint64_t time_ms(const struct console *console)
{
    return u64_max(env_wall_ms(console->env), store_time_ms(console->store));
}

static void note_old_use(struct console *console, const struct meta_user *user)
{
    const uint64_t pair[] = { user->id.value, time_ms(console) };

    if (!console->is_noting_old && pair[1] >= user->old_used_ms + META_OLD_SECRET_NOTE_MS)
        console->is_noting_old = command_send(console, META_OLD_SECRET_NOTE,
                                     bytes_make(pair, sizeof(pair)), on_noted) != NULL;
}

/* The secret of an API key is its digest. */
static struct console_credential key_find(
    struct console *console, struct bytes name, struct found *found, struct console_login *out)
{
    struct api_key key;
    struct reader in;

    if (store_item_get(console->store, &console->arena, STORE_KIND_API_KEY, api_key_item(name),
            &in.rest) != STATUS_OK ||
        api_key_decode(&in, &key) != STATUS_OK || !bytes_equal(key.name, name) ||
        (key.expires_ms != 0 && key.expires_ms <= time_ms(console)))
        return no_credential;
    out->cluster_role = (enum cluster_role)key.role;
    memcpy(found->scratch.bytes, key.digest, sizeof(key.digest));
    return (struct console_credential){ .secret =
                                            bytes_make(found->scratch.bytes, sizeof(key.digest)) };
}

/* Returns the current credential of the login out->name, and fills in its user or its role. */
static struct console_credential credential_find(
    struct console *console, struct found *found, struct console_login *out)
{
    struct bytes name = bytes_from_text(out->name);
    struct meta_row row;

    found->old_secret = no_credential.secret;
    if (bytes_equal_text(name, CONSOLE_OPERATOR)) {
        out->cluster_role = console->config->console_password_admin ? CLUSTER_ROLE_ADMINISTRATOR
                                                                    : CLUSTER_ROLE_OPERATOR;
        return (struct console_credential){ .secret = bytes_from_text(console->password) };
    }
    /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): `name` is an array */
    if (strncmp(out->name, API_KEY_ACTOR, strlen(API_KEY_ACTOR)) == 0)
        return key_find(console, bytes_after(name, strlen(API_KEY_ACTOR)), found, out);
    if (name.size_bytes == 0 ||
        store_find(console->store, &console->arena, META_TABLE_USER, 0, name, &row) != STATUS_OK ||
        seal_keeper_open(metadata_node_keeper(console->voter), &row, &found->scratch) !=
            STATUS_OK ||
        !row.user.enabled || row.user.instance.value == 0)
        return no_credential;
    if (row.user.old_until_ms > time_ms(console) && row.user.old_secret_key.size_bytes > 0)
        found->old_secret = row.user.old_secret_key;
    out->user = row.user;
    out->user.secret_key = out->user.old_secret_key = BYTES_NONE;
    /* The early end of an old secret also ends the tokens, because it may have got some of them. */
    return (struct console_credential){ row.user.secret_key, row.user.id.value,
        row.user.rotated_ms + row.user.old_until_ms };
}

/* Returns NULL if this node lacks the cluster's key. */
static const struct seal_key *key_of(struct console *console, enum console_signer signer)
{
    return signer == CONSOLE_SIGNER_PROCESS ? &console->process_key
                                            : seal_keeper_key(metadata_node_keeper(console->voter));
}

static bool api_key_fits(struct console *console, const char *text, struct console_login *out)
{
    struct bytes name = api_key_name_of(text);
    uint8_t digest[TLS_DIGEST_BYTES];
    struct found found;

    (void)text_format(out->name, sizeof(out->name), API_KEY_ACTOR "%.*s", (int)name.size_bytes,
        name.size_bytes > 0 ? (const char *)name.base : "");
    tls_digest(bytes_from_text(text), digest);
    return console_access_is_secret(
        credential_find(console, &found, out).secret, bytes_make(digest, sizeof(digest)));
}

static bool secret_fits(
    struct console *console, const struct http_admin_request *request, struct console_login *out)
{
    struct bytes given = bytes_from_text(request->password);
    struct found found;

    if (strcmp(request->user, CONSOLE_KEY_USER) == 0)
        return api_key_fits(console, request->password, out);
    /* A key's digest is no password. */
    if (!text_copy(out->name, sizeof(out->name), bytes_from_text(request->user)) ||
        strchr(out->name, ':') != NULL)
        out->name[0] = 0;
    bool fits = console_access_is_secret(credential_find(console, &found, out).secret, given);
    bool is_old = console_access_is_secret(found.old_secret, given) && !fits;
    explicit_bzero(&found, sizeof(found));
    if (is_old) {
        out->until_ms = out->user.old_until_ms;
        note_old_use(console, &out->user);
    }
    return fits || is_old;
}

/* ---- admitting ------------------------------------------------------------------------------- */

/* Returns UNAUTHENTICATED for a bad token, and AGAIN while this node cannot check it. */
static MUST_USE enum status token_check(
    struct console *console, const char *text, struct console_login *out)
{
    struct console_token token;
    struct found found;

    if (console_token_parse(bytes_from_text(text), &token) != STATUS_OK ||
        !console_token_is_current(&token, env_wall_ms(console->env)))
        return STATUS_UNAUTHENTICATED;
    const struct seal_key *key = key_of(console, token.signer);
    if (key == NULL)
        return seal_keeper_is_missing(metadata_node_keeper(console->voter))
                   ? STATUS_AGAIN
                   : STATUS_UNAUTHENTICATED;
    memcpy(out->name, token.login, sizeof(out->name));
    const struct console_credential credential = credential_find(console, &found, out);
    bool fits = console_token_is_signed(&token, key, &credential);
    explicit_bzero(&found, sizeof(found));
    out->token =
        (struct logout){ fsm_logout_login(bytes_from_text(token.login)), token.expires_ms, 0 };
    memcpy(&out->token.mark, token.mac, sizeof(out->token.mark));
    return fits ? fsm_logout_check(console->store, &console->arena, &out->token)
                : STATUS_UNAUTHENTICATED;
}

static bool is_heard(
    struct console *console, struct http_admin_request *request, const char *debtor)
{
    if (console_access_is_heard(&console->debts, debtor, env_now_ms(console->env)))
        return true;
    console_refuse(console, request, CONSOLE_TOO_MANY,
        "too many requests or failed logins from this address: wait a few seconds");
    return false;
}

static bool bearer_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out)
{
    bool is_key = api_key_name_of(request->bearer).size_bytes > 0;

    if (!is_key && console->config->oidc_issuer[0] != 0 && oidc_token_is_one(request->bearer))
        return console_person_admit(console, request, out) &&
               is_heard(console, request, out->debtor);
    if (is_key && api_key_fits(console, request->bearer, out))
        return true;
    enum status status = token_check(console, request->bearer, out);
    if (status == STATUS_AGAIN)
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "this metadata node lacks the cluster's seal key, so it cannot check the token");
    else if (status != STATUS_OK)
        console_refuse(console, request, CONSOLE_UNAUTHORIZED,
            is_key ? "the API key is not valid, has expired or was revoked"
                   : "the token is not valid, has expired or was revoked: log in again");
    return status == STATUS_OK;
}

bool console_login_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out)
{
    uint64_t now_ms = env_now_ms(console->env);
    bool has_login = request->user != NULL && request->password != NULL;

    ASSERT(request->is_secure);
    (void)text_copy(out->debtor, sizeof(out->debtor), bytes_from_text(request->peer));
    if (!is_heard(console, request, out->debtor))
        return false;
    /* A bad token is no guess of a secret, so it costs no more than any request. Otherwise the
     * parallel requests of a page whose token has expired would lock its user out. */
    if (request->bearer != NULL) {
        bool is_admitted = bearer_admit(console, request, out);

        /* A person whose requests are refused for their number must be able to recover. */
        if (console_access_is_heard(&console->debts, out->debtor, now_ms))
            console_access_charge(&console->debts, out->debtor, now_ms, CONSOLE_REQUEST_MS);
        return is_admitted;
    }
    bool fits = has_login && secret_fits(console, request, out);
    console_access_charge(&console->debts, request->peer, now_ms,
        has_login && !fits ? CONSOLE_FAILED_LOGIN_MS : CONSOLE_REQUEST_MS);
    if (fits)
        return true;
    uint64_t count = has_login ? ++console->failed_login_count : 0;
    if (count != 0 && (count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(console->env, LOG_WARN, "console.login_refused", "peer=%s count=%llu",
            request->peer, (unsigned long long)count);
    console_refuse(console, request, CONSOLE_UNAUTHORIZED,
        has_login ? "the access key or the secret is wrong"
                  : "log in with an access key and its secret, or as " CONSOLE_OPERATOR);
    return false;
}

/* ---- a token's beginning and end ------------------------------------------------------------- */

void console_login_issue(
    struct console *console, struct http_admin_request *request, const struct console_login *login)
{
    struct console_login again = *login;
    struct console_token token = { .signer = CONSOLE_SIGNER_CLUSTER,
        .expires_ms = env_wall_ms(console->env) + CONSOLE_TOKEN_LIFE_MS };
    struct found found;
    char text[CONSOLE_TOKEN_TEXT_BYTES];

    if (!request->is_secure || request->bearer != NULL) {
        console_refuse(console, request, CONSOLE_FORBIDDEN,
            request->is_secure ? "a token cannot be renewed: log in with the secret, or as the "
                                 "user " CONSOLE_KEY_USER " with an API key"
                               : "this port has no logins: log in at the node's --https address");
        return;
    }
    const struct console_credential credential = credential_find(console, &found, &again);
    if (credential.secret.size_bytes == 0) {
        console_refuse_unreadable(console, request);
        return;
    }
    if (key_of(console, token.signer) == NULL)
        token.signer = CONSOLE_SIGNER_PROCESS;
    if (login->until_ms != 0)
        token.expires_ms = u64_min(token.expires_ms, login->until_ms);
    memcpy(token.login, login->name, sizeof(token.login));
    console_token_sign(&token, key_of(console, token.signer), &credential);
    explicit_bzero(&found, sizeof(found));
    console_token_format(&token, text);
    struct json_value *object = json_make_object();
    json_put_text(object, "token", text);
    api_json_put_time(object, "expires", token.expires_ms);
    console_answer(console, request, CONSOLE_OK, object);
}

static void end_answer(
    struct console *console, struct http_admin_request *request, enum status status)
{
    if (status == STATUS_VERSION) {
        console_refuse(console, request, CONSOLE_CONFLICT,
            "the token stays valid, because the cluster cannot store a logout yet: upgrade every "
            "node, then run `tidectl cluster upgrade finalize`");
    } else if (status != STATUS_OK) {
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "the token may still be valid, because the metadata leader did not answer: try again");
    } else {
        struct json_value *object = json_make_object();

        json_put_text(object, "outcome", "logged out");
        console_answer(console, request, CONSOLE_OK, object);
    }
}

static void on_ended(struct rpc_call *call)
{
    struct leader_command *op = CONTAINER_OF(call, struct leader_command, call);
    struct console *console = op->wait.console;
    struct http_admin_request *request = console_wait_end(&op->wait);

    if (request != NULL)
        end_answer(console, request, call->status);
    mem_free(console->env->mem, op);
}

void console_login_end(
    struct console *console, struct http_admin_request *request, const struct console_login *login)
{
    if (http_admin_argument(request, "dryRun") != NULL) {
        console_refuse(
            console, request, CONSOLE_BAD_REQUEST, "this route has no parameter \"dryRun\"");
        return;
    }
    if (login->token.expires_ms == 0) {
        console_refuse(console, request, CONSOLE_BAD_REQUEST,
            "only a token from POST /login can be ended here; send it as the bearer token");
        return;
    }
    if (store_format(console->store) < FORMAT_ROLES) {
        end_answer(console, request, STATUS_VERSION);
        return;
    }
    if (!console_wait_admit(console, request, login->user.instance))
        return;
    struct leader_command *op = command_send(
        console, META_LOGOUT, bytes_make(&login->token, sizeof(login->token)), on_ended);
    if (op == NULL)
        end_answer(console, request, STATUS_UNAVAILABLE);
    else
        console_wait_begin(console, request, login->user.instance, &op->wait);
}
