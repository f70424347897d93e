/* Opens, reads and closes the credentials file. Opening it each time follows a rename. */
#include "storage/s3/s3_keyring.h"

#include "base/text.h"

#define FILE_BYTES_MAX KIB(256)
#define RETRY_MS       5000u
#define RENEW_MS       900000u /* before the expiry; and the period of credentials without one */

static void take_credentials(struct s3_keyring *keyring, const struct s3_credentials *found)
{
    if (memcmp(found, &keyring->current, sizeof(*found)) == 0)
        return;
    if (keyring->is_accepted) {
        keyring->fallback = keyring->current;
        keyring->fallback_until_ms = env_now_ms(keyring->env) + S3_KEYRING_FALLBACK_MS;
    }
    keyring->current = *found;
    keyring->has_current = true;
    keyring->is_accepted = keyring->is_rejected = false;
    keyring->version++;
}

static void end_read(struct s3_keyring *keyring, const char *problem)
{
    if (!keyring->is_read_stale) {
        if (keyring->problem == NULL && problem != NULL && keyring->has_current)
            LOG_EVENT(
                keyring->env, LOG_WARN, "bucket.credentials_unusable", "reason=\"%s\"", problem);
        keyring->problem = problem;
        keyring->fresh_until_ms = env_now_ms(keyring->env) + S3_KEYRING_REFRESH_MS;
        keyring->read_count++;
    }
    keyring->is_reading = false;
    keyring->on_read(keyring);
}

static void on_issued(struct s3_issuer *issuer)
{
    struct s3_keyring *keyring = CONTAINER_OF(issuer, struct s3_keyring, issuer);
    uint64_t now_ms = env_now_ms(keyring->env), wall_ms = env_wall_ms(keyring->env);
    uint64_t life_ms = issuer->expiry_ms - u64_min(issuer->expiry_ms, wall_ms);

    keyring->renew_ms = keyring->retry_ms = keyring->is_read_stale ? 0 : now_ms + RETRY_MS;
    if (issuer->problem[0] == 0 && !keyring->is_read_stale) {
        take_credentials(keyring, &issuer->credentials);
        keyring->expiry_ms = issuer->expiry_ms == 0 ? 0 : now_ms + life_ms;
        keyring->renew_ms =
            now_ms + (issuer->expiry_ms == 0 ? RENEW_MS : life_ms - u64_min(life_ms / 2, RENEW_MS));
    }
    explicit_bzero(&issuer->credentials, sizeof(issuer->credentials));
    end_read(keyring, issuer->problem[0] != 0 ? issuer->problem : NULL);
}

static void use_source(struct s3_keyring *keyring, const struct s3_source *source)
{
    struct s3_issuer *issuer = &keyring->issuer;
    uint64_t now_ms = env_now_ms(keyring->env);

    if (!keyring->may_name) {
        end_read(keyring, "to name a process or a token, it must be owned by root or the node's "
                          "user, not be world-writable, and be outside the data directory");
    } else if (memcmp(source, &issuer->source, sizeof(*source)) == 0 &&
               now_ms < (keyring->is_rejected ? keyring->retry_ms : keyring->renew_ms)) {
        end_read(keyring, issuer->problem[0] != 0 ? issuer->problem : NULL);
    } else {
        issuer->env = keyring->env;
        issuer->source = *source;
        issuer->done = on_issued;
        keyring->is_rejected = false;
        s3_issuer_start(issuer);
    }
}

static const char *parse(
    const struct s3_keyring *keyring, struct s3_credentials *found, struct s3_source *source)
{
    if (keyring->status == STATUS_NOT_FOUND)
        return "it does not exist";
    if (keyring->status == STATUS_DENIED)
        return "the node's user may not read it, or it is not a file";
    if (keyring->status != STATUS_OK || keyring->is_read_stale)
        return "it cannot be read";
    if (keyring->text_bytes >= FILE_BYTES_MAX)
        return "it must be smaller than 256 KiB";
    return s3_credentials_parse(keyring->env->mem, bytes_make(keyring->text, keyring->text_bytes),
        keyring->settings->profile, found, source);
}

static void on_finished(struct env_req *req)
{
    struct s3_keyring *keyring = CONTAINER_OF(req, struct s3_keyring, req);
    struct s3_credentials found = { .access_key = "" };
    struct s3_source source;
    const char *problem = parse(keyring, &found, &source);
    bool has_keys = found.access_key[0] != 0;

    explicit_bzero(keyring->text, keyring->text_bytes);
    mem_free(keyring->env->mem, keyring->text);
    if (has_keys) {
        take_credentials(keyring, &found);
        keyring->renew_ms = keyring->retry_ms = keyring->expiry_ms = 0;
    }
    explicit_bzero(&found, sizeof(found));
    if (problem != NULL || has_keys)
        end_read(keyring, problem);
    else
        use_source(keyring, &source);
}

static void on_text(struct env_req *req)
{
    struct s3_keyring *keyring = CONTAINER_OF(req, struct s3_keyring, req);

    keyring->status = req->status;
    keyring->text_bytes = req->status == STATUS_OK ? req->result : 0;
    keyring->may_name =
        env_command_may_name(keyring->env, keyring->file, keyring->settings->credentials_file);
    env_file_close(keyring->env, req, keyring->file, on_finished);
}

static void on_opened(struct env_req *req)
{
    struct s3_keyring *keyring = CONTAINER_OF(req, struct s3_keyring, req);

    keyring->status = req->status;
    if (req->status == STATUS_OK)
        env_file_read(keyring->env, req, keyring->file, keyring->text, FILE_BYTES_MAX, 0, on_text);
    else
        on_finished(req);
}

void s3_keyring_read(struct s3_keyring *keyring)
{
    if (keyring->is_reading)
        return;
    keyring->is_reading = true;
    keyring->is_read_stale = false;
    keyring->text = (uint8_t *)mem_realloc(keyring->env->mem, NULL, FILE_BYTES_MAX);
    keyring->text_bytes = 0;
    env_file_open(keyring->env, &keyring->req, keyring->settings->credentials_file, ENV_FILE_READ,
        &keyring->file, on_opened);
}

bool s3_keyring_expire(struct s3_keyring *keyring)
{
    if (keyring->expiry_ms == 0 || env_now_ms(keyring->env) < keyring->expiry_ms)
        return false;
    explicit_bzero(&keyring->current, sizeof(keyring->current));
    keyring->has_current = keyring->is_accepted = false;
    keyring->expiry_ms = 0;
    keyring->version++;
    return true;
}

void s3_keyring_clear(struct s3_keyring *keyring)
{
    explicit_bzero(&keyring->current, sizeof(keyring->current));
    explicit_bzero(&keyring->fallback, sizeof(keyring->fallback));
    keyring->has_current = false;
    keyring->is_accepted = false;
    keyring->fallback_until_ms = 0;
    keyring->problem = NULL;
    keyring->renew_ms = keyring->retry_ms = keyring->expiry_ms = 0;
    keyring->version++;
    s3_keyring_cancel(keyring);
}

void s3_keyring_cancel(struct s3_keyring *keyring)
{
    keyring->is_read_stale = true;
    s3_issuer_cancel(&keyring->issuer);
}

void s3_keyring_explain(const struct s3_keyring *keyring, struct bucket_outcome *out)
{
    out->fault = BUCKET_FAULT_CREDENTIALS_FILE;
    (void)text_format(out->reason, sizeof(out->reason),
        "the credentials file %.110s (profile %.30s) is unusable: %s; "
        "provide a valid file on each storage node",
        keyring->settings->credentials_file, keyring->settings->profile, keyring->problem);
    for (char *at = out->reason; *at != 0; at++) {
        if ((uint8_t)*at > '~')
            *at = '?';
    }
}
