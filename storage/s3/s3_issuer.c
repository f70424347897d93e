/* See s3_issuer.h. */
#include "storage/s3/s3_issuer.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/json.h"
#include "storage/s3/s3_request.h"

#define TOKEN_BYTES_MAX  KIB(32)
#define OUTPUT_BYTES_MAX KIB(64)
#define BUFFER_BYTES     (4 * TOKEN_BYTES_MAX + 7 * S3_SOURCE_BYTES)
#define LETTERS          "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* ---- texts ----------------------------------------------------------------------------------- */

static bool take_digits(const char **at, size_t count, const char *separators, uint64_t *out)
{
    if (strspn(*at, "0123456789") != count ||
        text_parse_u64(bytes_make(*at, count), out) != STATUS_OK)
        return false;
    *at += count;
    if (separators[0] == 0)
        return true;
    return **at != 0 && strchr(separators, *(*at)++) != NULL;
}

uint64_t s3_issuer_parse_time(const char *text)
{
    uint64_t year, month, day, hour, minute, second, zone_hour = 0, zone_minute = 0;

    if (!take_digits(&text, 4, "-", &year) || !take_digits(&text, 2, "-", &month) ||
        !take_digits(&text, 2, "Tt ", &day) || !take_digits(&text, 2, ":", &hour) ||
        !take_digits(&text, 2, ":", &minute) || !take_digits(&text, 2, "", &second) ||
        year <= 1970 || month < 1 || month > 12 || day < 1 || day > 31)
        return 0;
    text += text[0] == '.' ? 1 + strspn(text + 1, "0123456789") : 0;
    char sign = text[0];
    if (sign == '+' || sign == '-') {
        text++;
        if (take_digits(&text, 4, "", &zone_minute)) {
            zone_hour = zone_minute / 100;
            zone_minute %= 100;
        } else if (!take_digits(&text, 2, ":", &zone_hour) ||
                   !take_digits(&text, 2, "", &zone_minute)) {
            return 0;
        }
    } else if (sign == 'Z' || sign == 'z') {
        text++;
    }
    year -= month <= 2; /* The year begins in March, so that a leap day is its last. */
    uint64_t days = 365 * year + year / 4 - year / 100 + year / 400 +
                    (153 * ((month + 9) % 12) + 2) / 5 + day - 719469;
    uint64_t minutes = (days * 24 + hour) * 60 + minute, zone = zone_hour * 60 + zone_minute;
    return text[0] != 0 ? 0
                        : ((sign == '-' ? minutes + zone : minutes - zone) * 60 + second) * 1000;
}

bool s3_issuer_split(char *line, char *words[S3_ISSUER_WORDS_MAX + 1])
{
    uint32_t count = 0;

    for (char *at = line + strspn(line, " \t"); *at != 0; at += strspn(at, " \t")) {
        char *out = at, quote = 0;

        if (count == S3_ISSUER_WORDS_MAX)
            return false;
        for (words[count++] = out; *at != 0 && (quote != 0 || strchr(" \t", *at) == NULL); at++) {
            if (at[0] == '\\' && at[1] != 0 && quote != '\'' &&
                (quote == 0 || strchr("\"\\", at[1]) != NULL))
                *out++ = *++at;
            else if (quote == 0 && (*at == '"' || *at == '\''))
                quote = *at;
            else if (*at == quote)
                quote = 0;
            else
                *out++ = *at;
        }
        if (quote != 0)
            return false;
        at += *at != 0;
        *out = 0;
    }
    words[count] = NULL;
    return count > 0;
}

/* ---- results --------------------------------------------------------------------------------- */

static void finish(struct s3_issuer *issuer, const char *problem)
{
    ASSERT(issuer->state != S3_ISSUER_IDLE);
    if (problem != issuer->problem)
        (void)text_format(
            issuer->problem, sizeof(issuer->problem), "%s", problem != NULL ? problem : "");
    env_timer_stop(issuer->env, &issuer->timer);
    explicit_bzero(issuer->buffer, BUFFER_BYTES);
    mem_free(issuer->env->mem, issuer->buffer);
    issuer->state = S3_ISSUER_IDLE;
    issuer->done(issuer);
}

static const char *check_result(struct s3_issuer *issuer, const char *expiration)
{
    issuer->expiry_ms = expiration[0] != 0 ? s3_issuer_parse_time(expiration) : 0;
    if (issuer->credentials.access_key[0] == 0 || issuer->credentials.secret[0] == 0)
        return "the profile's source has returned no AccessKeyId or no SecretAccessKey";
    if (expiration[0] != 0 && issuer->expiry_ms == 0)
        return "the profile's source has returned an invalid Expiration";
    if (expiration[0] != 0 && issuer->expiry_ms <= env_wall_ms(issuer->env))
        return "the profile's source has returned credentials that have expired";
    return NULL;
}

/* ---- credential_process ---------------------------------------------------------------------- */

static const char *take_output(struct s3_issuer *issuer, struct bytes output)
{
    static const char *const names[][2] = { { "AccessKeyId", "aws_access_key_id" },
        { "SecretAccessKey", "aws_secret_access_key" }, { "SessionToken", "aws_session_token" } };
    char error[JSON_ERROR_BYTES];
    struct json_value *object;

    if (json_parse(output, &object, error) != STATUS_OK)
        return "the output of credential_process is not JSON";
    bool is_valid = json_get_u64(object, "Version", 0) == 1;
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        is_valid &= s3_credentials_set(&issuer->credentials, bytes_from_text(names[i][1]),
            bytes_from_text(json_get_text(object, names[i][0], "")));
    const char *problem =
        is_valid ? check_result(issuer, json_get_text(object, "Expiration", ""))
                 : "the output of credential_process needs Version 1, and printable keys";
    json_release(object);
    return problem;
}

static void on_exit_of_process(struct env_req *req)
{
    struct s3_issuer *issuer = CONTAINER_OF(req, struct s3_issuer, command.req);

    ASSERT(issuer->state == S3_ISSUER_RUNNING);
    finish(issuer, req->status == STATUS_OK
                       ? take_output(issuer, bytes_make(issuer->buffer, req->result))
                   : req->status == STATUS_NOT_FOUND ? "credential_process cannot be started"
                   : req->status == STATUS_CANCELLED ? "credential_process has not ended in 15 s"
                   : req->status == STATUS_TOO_LARGE
                       ? "credential_process has printed too much"
                       : "credential_process has failed: run it as the node's user to see why");
}

static void on_invalid_command(struct env_req *req)
{
    finish(CONTAINER_OF(req, struct s3_issuer, req),
        "credential_process has an unclosed quote, or too many words");
}

/* ---- web identity ---------------------------------------------------------------------------- */

static const char *take_response(struct s3_issuer *issuer)
{
    const struct env_http_response *response = &issuer->http.response;
    struct bytes body = bytes_make(response->body, response->body_bytes);
    char expiration[S3_TIME_BYTES] = "";
    struct s3_error error;

    if (issuer->http.req.status != STATUS_OK) {
        (void)text_format(issuer->problem, sizeof(issuer->problem), "sts_endpoint fails: %s",
            response->error != NULL ? response->error : "it has not responded in 15 s");
        return issuer->problem;
    }
    if (response->code == 200 &&
        s3_xml_credentials(body, &issuer->credentials, expiration) == STATUS_OK)
        return check_result(issuer, expiration);
    /* The server's message may quote the token. */
    bool has_code =
        s3_xml_error(body, &error) == STATUS_OK && error.code[strspn(error.code, LETTERS)] == 0;
    (void)text_format(issuer->problem, sizeof(issuer->problem),
        "sts_endpoint gives no credentials for the token (HTTP %u, %s)", response->code,
        has_code ? error.code : "no error code");
    return issuer->problem;
}

static void on_response(struct env_req *req)
{
    struct s3_issuer *issuer = CONTAINER_OF(req, struct s3_issuer, http.req);
    struct env_http_response *response = &issuer->http.response;
    const char *problem = take_response(issuer);

    ASSERT(issuer->state == S3_ISSUER_ASKING);
    if (response->body != NULL)
        explicit_bzero(response->body, response->body_bytes);
    mem_free(issuer->env->mem, response->body);
    finish(issuer, problem);
}

static void on_token_closed(struct env_req *req)
{
    struct s3_issuer *issuer = CONTAINER_OF(req, struct s3_issuer, req);
    const struct s3_source *source = &issuer->source;
    struct writer form =
        writer_make(issuer->buffer + TOKEN_BYTES_MAX, BUFFER_BYTES - TOKEN_BYTES_MAX);
    char *token = (char *)issuer->buffer;

    ASSERT(issuer->state == S3_ISSUER_READING);
    if (issuer->is_cancelled || issuer->token_bytes == 0 ||
        issuer->token_bytes == TOKEN_BYTES_MAX) {
        finish(issuer, "web_identity_token_file cannot be read, is empty or is too large");
        return;
    }
    token[strcspn(token, " \r\n")] = 0;
    writer_bytes(&form, BYTES_LITERAL("Action=AssumeRoleWithWebIdentity&Version=2011-06-15"));
    if (source->role[0] != 0) /* MinIO can take the policy from the token. */
        writer_bytes(&form, BYTES_LITERAL("&RoleArn="));
    s3_request_encode(&form, source->role, false);
    writer_bytes(&form, BYTES_LITERAL("&RoleSessionName="));
    s3_request_encode(&form, source->session[0] != 0 ? source->session : "tidemq", false);
    writer_bytes(&form, BYTES_LITERAL("&WebIdentityToken="));
    s3_request_encode(&form, token, false);
    issuer->state = S3_ISSUER_ASKING;
    issuer->http = (struct env_http_request){ .method = "POST",
        .url = source->endpoint,
        .headers = "content-type:application/x-www-form-urlencoded\n",
        .ca_file = source->ca_file,
        .proxy = source->proxy,
        .body = writer_slice(&form),
        .body_bytes_max = OUTPUT_BYTES_MAX };
    env_http_submit(issuer->env, &issuer->http, on_response);
}

static void on_token_read(struct env_req *req)
{
    struct s3_issuer *issuer = CONTAINER_OF(req, struct s3_issuer, req);

    issuer->token_bytes = req->status == STATUS_OK ? req->result : 0;
    env_file_close(issuer->env, req, issuer->file, on_token_closed);
}

static void on_token_opened(struct env_req *req)
{
    struct s3_issuer *issuer = CONTAINER_OF(req, struct s3_issuer, req);

    if (req->status == STATUS_OK)
        env_file_read(
            issuer->env, req, issuer->file, issuer->buffer, TOKEN_BYTES_MAX, 0, on_token_read);
    else
        on_token_closed(req);
}

/* ---- life ------------------------------------------------------------------------------------ */

void s3_issuer_cancel(struct s3_issuer *issuer)
{
    issuer->is_cancelled = true;
    if (issuer->state == S3_ISSUER_RUNNING)
        env_command_cancel(issuer->env, &issuer->command);
    if (issuer->state == S3_ISSUER_ASKING)
        env_http_cancel(issuer->env, &issuer->http);
}

static void on_timeout(struct env_timer *timer)
{
    s3_issuer_cancel(CONTAINER_OF(timer, struct s3_issuer, timer));
}

void s3_issuer_start(struct s3_issuer *issuer)
{
    struct env *env = issuer->env;

    ASSERT(issuer->state == S3_ISSUER_IDLE);
    memset(&issuer->credentials, 0, sizeof(issuer->credentials));
    memcpy(issuer->line, issuer->source.process, sizeof(issuer->line));
    issuer->buffer = (uint8_t *)mem_alloc(env->mem, BUFFER_BYTES);
    issuer->token_bytes = 0;
    issuer->is_cancelled = false;
    issuer->state = S3_ISSUER_READING;
    env_timer_after_ms(env, &issuer->timer, S3_ISSUER_TIMEOUT_MS, on_timeout);
    if (issuer->source.token_file[0] != 0) {
        env_file_open(env, &issuer->req, issuer->source.token_file, ENV_FILE_READ, &issuer->file,
            on_token_opened);
    } else if (s3_issuer_split(issuer->line, issuer->words)) {
        issuer->state = S3_ISSUER_RUNNING;
        issuer->command = (struct env_command_request){
            .words = issuer->words, .output = issuer->buffer, .output_bytes = OUTPUT_BYTES_MAX
        };
        env_command_submit(env, &issuer->command, on_exit_of_process);
    } else {
        env_defer(env, &issuer->req, on_invalid_command);
    }
}
