/* Authenticates the requests at the port with TLS, by a secret or by a token (console_token.h), and
 * exchanges a secret for a token. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/console/console_private.h"
#include "meta/security/seal_keeper.h"

/* Returns the current credential of a login. Its secret may point into `scratch`. For a user, it
 * also fills in out->user. */
static struct console_credential credential_find(
    struct console *console, struct seal_row_scratch *scratch, struct console_login *out)
{
    struct bytes name = bytes_from_text(out->name);
    struct meta_row row;

    if (bytes_equal_text(name, CONSOLE_OPERATOR))
        return (struct console_credential){ .secret = bytes_from_text(console->password) };
    if (name.size_bytes == 0 ||
        store_find(console->store, &console->arena, META_TABLE_USER, 0, name, &row) != STATUS_OK ||
        seal_keeper_open(metadata_node_keeper(console->voter), &row, scratch) != STATUS_OK ||
        !row.user.enabled || row.user.instance.value == 0)
        return (struct console_credential){ .secret = bytes_from_text("") };
    out->user = row.user;
    out->user.secret_key = BYTES_NONE;
    return (
        struct console_credential){ row.user.secret_key, row.user.id.value, row.user.rotated_ms };
}

/* Returns NULL if this node lacks the cluster's key. */
static const struct seal_key *key_of(struct console *console, enum console_signer signer)
{
    return signer == CONSOLE_SIGNER_PROCESS ? &console->process_key
                                            : seal_keeper_key(metadata_node_keeper(console->voter));
}

static bool secret_fits(
    struct console *console, const struct http_admin_request *request, struct console_login *out)
{
    struct seal_row_scratch scratch;

    if (!text_copy(out->name, sizeof(out->name), bytes_from_text(request->user)))
        out->name[0] = 0;
    bool fits = console_access_is_secret(
        credential_find(console, &scratch, out).secret, bytes_from_text(request->password));
    explicit_bzero(&scratch, sizeof(scratch));
    return fits;
}

/* Returns UNAUTHENTICATED for a bad token, and AGAIN while this node cannot check it. */
static MUST_USE enum status token_check(
    struct console *console, const char *text, struct console_login *out)
{
    struct seal_row_scratch scratch;
    struct console_token token;

    if (console_token_parse(bytes_from_text(text), &token) != STATUS_OK ||
        !console_token_is_current(&token, env_wall_ms(console->env)))
        return STATUS_UNAUTHENTICATED;
    const struct seal_key *key = key_of(console, token.signer);
    if (key == NULL)
        return seal_keeper_is_missing(metadata_node_keeper(console->voter))
                   ? STATUS_AGAIN
                   : STATUS_UNAUTHENTICATED;
    memcpy(out->name, token.login, sizeof(out->name));
    const struct console_credential credential = credential_find(console, &scratch, out);
    bool fits = console_token_is_signed(&token, key, &credential);
    explicit_bzero(&scratch, sizeof(scratch));
    return fits ? STATUS_OK : STATUS_UNAUTHENTICATED;
}

/* A bad token is no guess of a secret, so it costs no more than any request. Otherwise the parallel
 * requests of a page whose token has expired would lock its user out. */
static bool token_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out)
{
    enum status status = token_check(console, request->bearer, out);

    console_access_charge(
        &console->debts, request->peer, env_now_ms(console->env), CONSOLE_REQUEST_MS);
    if (status == STATUS_AGAIN)
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "this metadata node lacks the cluster's seal key, so it cannot check the token");
    else if (status != STATUS_OK)
        console_refuse(console, request, CONSOLE_UNAUTHORIZED,
            "the token is not valid, has expired or was revoked: log in again");
    return status == STATUS_OK;
}

bool console_login_admit(
    struct console *console, struct http_admin_request *request, struct console_login *out)
{
    uint64_t now_ms = env_now_ms(console->env);
    bool has_login = request->user != NULL && request->password != NULL;

    ASSERT(request->is_secure);
    if (!console_access_is_heard(&console->debts, request->peer, now_ms)) {
        console_refuse(console, request, CONSOLE_TOO_MANY,
            "too many requests or failed logins from this address: wait a few seconds");
        return false;
    }
    if (request->bearer != NULL)
        return token_admit(console, request, out);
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

void console_login_issue(
    struct console *console, struct http_admin_request *request, const struct console_login *login)
{
    struct console_login again = *login;
    struct console_token token = { .signer = CONSOLE_SIGNER_CLUSTER,
        .expires_ms = env_wall_ms(console->env) + CONSOLE_TOKEN_LIFE_MS };
    struct seal_row_scratch scratch;
    char text[CONSOLE_TOKEN_TEXT_BYTES];

    if (!request->is_secure || request->bearer != NULL) {
        console_refuse(console, request, CONSOLE_FORBIDDEN,
            request->is_secure ? "a token cannot be renewed: log in with the secret"
                               : "this port has no logins: log in at the node's --https address");
        return;
    }
    const struct console_credential credential = credential_find(console, &scratch, &again);
    if (credential.secret.size_bytes == 0) {
        console_refuse_unreadable(console, request);
        return;
    }
    if (key_of(console, token.signer) == NULL)
        token.signer = CONSOLE_SIGNER_PROCESS;
    memcpy(token.login, login->name, sizeof(token.login));
    console_token_sign(&token, key_of(console, token.signer), &credential);
    explicit_bzero(&scratch, sizeof(scratch));
    console_token_format(&token, text);
    struct json_value *object = json_make_object();
    json_put_text(object, "token", text);
    api_json_put_time(object, "expires", token.expires_ms);
    console_answer(console, request, CONSOLE_OK, object);
}
