/* See oidc_keys.h. An attempt reads the issuer's discovery document, and then the key set that it
 * names. */
#include "meta/console/oidc/oidc_keys.h"

#include "base/text.h"

#define BODY_BYTES_MAX (256u << 10)

static bool is_https(const char *url)
{
    return strncmp(url, "https://", strlen("https://")) == 0;
}

static bool is_local(const char *url)
{
    static const char *const local[] = { "http://127.0.0.1", "http://localhost", "http://[::1]" };

    for (size_t i = 0; i < ARRAY_COUNT(local); i++) {
        if (strncmp(url, local[i], strlen(local[i])) != 0)
            continue;
        const char *rest = url + strlen(local[i]);
        rest += *rest == ':' ? 1 + strspn(rest + 1, "0123456789") : 0;
        return *rest == 0 || *rest == '/';
    }
    return false;
}

/* An attacker who changes the keys in transit can log in as anyone. So only an issuer on this
 * machine may do without TLS, and only for URLs of this machine. */
static bool is_safe(const struct meta_config *config, const char *url)
{
    return is_https(url) || (is_local(config->oidc_issuer) && is_local(url));
}

const char *oidc_keys_check(const struct meta_config *config)
{
    if (config->oidc_issuer[0] == 0)
        return config->oidc_audience[0] == 0 && config->oidc_roles[0] == 0
                   ? NULL
                   : "--oidc-audience and --oidc-roles need --oidc-issuer";
    if (!is_safe(config, config->oidc_issuer))
        return "--oidc-issuer: the URL must begin with https://, unless its host is localhost";
    if (config->https[0] == 0 || config->oidc_audience[0] == 0 || config->oidc_roles[0] == 0)
        return "--oidc-issuer needs --https, --oidc-audience and --oidc-roles";
    return NULL;
}

static void on_timer(struct env_timer *timer);

/* `why` is NULL after a success. */
static void attempt_end(struct oidc_keys *keys, const char *why)
{
    uint64_t wait_ms = keys->is_wanted ? OIDC_KEYS_PAUSE_MS
                       : why != NULL   ? OIDC_KEYS_RETRY_MS
                                       : OIDC_KEYS_REFRESH_MS;

    if (why == NULL && (keys->begun_count == 1 || keys->failed_count > 0))
        LOG_EVENT(keys->env, LOG_INFO, "oidc.keys_fetched", "failures=%llu",
            (unsigned long long)keys->failed_count);
    uint64_t count = keys->failed_count = why == NULL ? 0 : keys->failed_count + 1;
    if (why != NULL && !keys->is_stopped && (count & (count - 1)) == 0) /* for each doubling */
        LOG_EVENT(keys->env, LOG_WARN, "oidc.keys_failed",
            "reason=\"%s\" known_keys=%zu count=%llu", why, json_count(json_get(keys->set, "keys")),
            (unsigned long long)count);
    keys->is_fetching = false;
    keys->ended_ms = env_now_ms(keys->env);
    if (!keys->is_stopped)
        env_timer_after_ms(keys->env, &keys->timer, wait_ms, on_timer);
    keys->on_fetched(keys);
}

/* Returns the response's JSON, which the caller releases. Otherwise it ends the attempt. */
static struct json_value *response_take(struct oidc_keys *keys)
{
    const struct env_http_response *response = &keys->request.response;
    enum status status = keys->request.req.status;
    struct json_value *value = NULL;
    char error[JSON_ERROR_BYTES];
    const char *why = NULL;

    if (status != STATUS_OK || keys->is_stopped)
        why = status == STATUS_CANCELLED || response->error == NULL
                  ? "the issuer did not answer in time"
                  : response->error;
    else if (response->code != 200)
        why = "the issuer answers with an error or a redirect: check --oidc-issuer";
    else if (json_parse(bytes_make(response->body, response->body_bytes), &value, error) !=
             STATUS_OK)
        why = "the issuer's answer is not JSON";
    mem_free(keys->env->mem, response->body);
    if (why == NULL)
        return value;
    attempt_end(keys, why);
    return NULL;
}

static void get(struct oidc_keys *keys, env_cb done)
{
    keys->request = (struct env_http_request){ .method = "GET",
        .url = keys->url,
        .headers = "accept:application/json\n",
        .ca_file = keys->config->oidc_ca_file,
        .proxy = keys->config->oidc_proxy,
        .body_bytes_max = BODY_BYTES_MAX };
    env_http_submit(keys->env, &keys->request, done);
    env_timer_after_ms(keys->env, &keys->timer, OIDC_KEYS_FETCH_MS, on_timer);
}

static void on_set(struct env_req *req)
{
    struct oidc_keys *keys = CONTAINER_OF(req, struct oidc_keys, request.req);
    struct json_value *set = response_take(keys);

    if (set == NULL)
        return;
    bool is_set = json_is_list(json_get(set, "keys"));
    json_release(is_set ? keys->set : set);
    if (is_set)
        keys->set = set;
    attempt_end(keys, is_set ? NULL : "the issuer's key set has no list of keys");
}

static void on_discovered(struct env_req *req)
{
    struct oidc_keys *keys = CONTAINER_OF(req, struct oidc_keys, request.req);
    struct json_value *document = response_take(keys);

    if (document == NULL)
        return;
    const char *url = json_get_text(document, "jwks_uri", "");
    if (strcmp(json_get_text(document, "issuer", ""), keys->config->oidc_issuer) != 0)
        attempt_end(keys, "--oidc-issuer differs from the issuer in the discovery document");
    else if (!is_safe(keys->config, url) ||
             !text_copy(keys->url, sizeof(keys->url), bytes_from_text(url)))
        attempt_end(keys, "the issuer names no key set with an https URL");
    else
        get(keys, on_set);
    json_release(document);
}

static void on_timer(struct env_timer *timer)
{
    struct oidc_keys *keys = CONTAINER_OF(timer, struct oidc_keys, timer);
    const char *issuer = keys->config->oidc_issuer;

    if (keys->is_fetching) {
        env_http_cancel(keys->env, &keys->request);
        return;
    }
    keys->is_fetching = true;
    keys->is_wanted = false;
    keys->begun_count++;
    (void)text_format(keys->url, sizeof(keys->url), "%s%s.well-known/openid-configuration", issuer,
        issuer[strlen(issuer) - 1] == '/' ? "" : "/");
    get(keys, on_discovered);
}

void oidc_keys_want(struct oidc_keys *keys)
{
    uint64_t now_ms = env_now_ms(keys->env);
    uint64_t due_ms = keys->begun_count == 0 ? now_ms : keys->ended_ms + OIDC_KEYS_PAUSE_MS;

    keys->is_wanted = true;
    if (!keys->is_fetching && !keys->is_stopped)
        env_timer_after_ms(keys->env, &keys->timer, u64_max(due_ms, now_ms) - now_ms, on_timer);
}

void oidc_keys_stop(struct oidc_keys *keys)
{
    keys->is_stopped = true;
    env_timer_stop(keys->env, &keys->timer);
    if (keys->is_fetching)
        env_http_cancel(keys->env, &keys->request);
}
