/* Classifies responses. A server may echo the session token in any part of its response, so its
 * texts pass through quote() on their way into a reason. */
#include "storage/s3/s3_response.h"

#include <strings.h>

#include "base/text.h"

#define TOKEN_HEADER      "x-amz-security-token:"
#define TOKEN_PART_BYTES  6u
#define DAY_MS            86400000u
#define CLOCK_SKEW_MS_MAX 900000 /* S3 refuses requests beyond 15 minutes. */
#define USE_VIRTUAL_HOST  "the server needs the virtual-host style; set the bucket with that style"
#define CHECK_ENCRYPTION  "the server refuses the request; check the encryption settings and the URL"
#define ADD_SPACE         "the bucket is full; raise its quota or add space to its server"

static const char *const advice_by_fault[BUCKET_FAULT_COUNT] = {
    [BUCKET_FAULT_UNREACHABLE] =
        "the bucket is unreachable; check its URL, its server and the network",
    [BUCKET_FAULT_TLS] = "the bucket's certificate cannot be verified; check the CA file, the host "
                         "name and the clock",
    [BUCKET_FAULT_THROTTLED] = "the bucket throttles requests; raise its limits if this lasts",
    [BUCKET_FAULT_SERVER] = "the server sent an error or an invalid response; check its log, and "
                            "that the URL is an S3 endpoint",
    [BUCKET_FAULT_CREDENTIALS] =
        "the credentials are wrong or have expired; put valid ones in the credentials file",
    [BUCKET_FAULT_DENIED] = "access is denied; allow these credentials s3:GetObject, s3:PutObject, "
                            "s3:DeleteObject and s3:ListBucket",
    [BUCKET_FAULT_CLOCK] =
        "this node's clock differs too much from the bucket's; synchronize both clocks",
    [BUCKET_FAULT_REGION] =
        "the bucket is in another region or at another endpoint; correct the region and the URL",
    [BUCKET_FAULT_NO_BUCKET] = "the bucket does not exist; create it, or correct the URL",
    [BUCKET_FAULT_NO_LIBRARY] =
        "a bucket needs libcurl 7.61 or later; install it on each storage node",
};

struct failure {
    const char *code;
    enum bucket_fault fault;
    bool is_temporary;
    const char *advice; /* NULL: that of the fault */
};

static const struct failure known_failures[] = {
    { "SlowDown", BUCKET_FAULT_THROTTLED, true, NULL },
    { "SlowDownRead", BUCKET_FAULT_THROTTLED, true, NULL },
    { "SlowDownWrite", BUCKET_FAULT_THROTTLED, true, NULL },
    { "TooManyRequests", BUCKET_FAULT_THROTTLED, true, NULL },
    { "InternalError", BUCKET_FAULT_SERVER, true, NULL },
    { "ServiceUnavailable", BUCKET_FAULT_SERVER, true, NULL },
    { "RequestTimeout", BUCKET_FAULT_SERVER, true, NULL },
    { "IncompleteBody", BUCKET_FAULT_SERVER, true, NULL },
    { "OperationAborted", BUCKET_FAULT_SERVER, true, NULL },
    { "InvalidAccessKeyId", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "SignatureDoesNotMatch", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "ExpiredToken", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "InvalidToken", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "InvalidTokenId", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "TokenRefreshRequired", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "InvalidSecurityToken", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "SecurityTokenExpired", BUCKET_FAULT_CREDENTIALS, false, NULL },
    { "AccessDenied", BUCKET_FAULT_DENIED, false, NULL },
    { "AllAccessDisabled", BUCKET_FAULT_DENIED, false, NULL },
    { "AccountProblem", BUCKET_FAULT_DENIED, false, NULL },
    { "RequestTimeTooSkewed", BUCKET_FAULT_CLOCK, false, NULL },
    { "AuthorizationHeaderMalformed", BUCKET_FAULT_REGION, false, NULL },
    { "PermanentRedirect", BUCKET_FAULT_REGION, false, NULL },
    { "IllegalLocationConstraintException", BUCKET_FAULT_REGION, false, NULL },
    { "InvalidRegion", BUCKET_FAULT_REGION, false, NULL },
    { "NoSuchBucket", BUCKET_FAULT_NO_BUCKET, false, NULL },
    { "InvalidBucketName", BUCKET_FAULT_NO_BUCKET, false, NULL },
    { "SecondLevelDomainForbidden", BUCKET_FAULT_SERVER, false, USE_VIRTUAL_HOST },
    { "InvalidArgument", BUCKET_FAULT_SERVER, false, CHECK_ENCRYPTION },
    { "InvalidRequest", BUCKET_FAULT_SERVER, false, CHECK_ENCRYPTION },
    { "NotImplemented", BUCKET_FAULT_SERVER, false, CHECK_ENCRYPTION },
    { "QuotaExceeded", BUCKET_FAULT_SERVER, false, ADD_SPACE },
    { "XMinioAdminBucketQuotaExceeded", BUCKET_FAULT_SERVER, false, ADD_SPACE },
    { "XMinioStorageFull", BUCKET_FAULT_SERVER, false, ADD_SPACE },
    { "InvalidObjectState", BUCKET_FAULT_SERVER, false,
        "the object is archived; restore it, and remove the lifecycle rule" },
};

static struct failure failure_find(uint32_t http_code, const char *code)
{
    struct failure failure = { .fault = BUCKET_FAULT_SERVER };

    for (size_t i = 0; i < ARRAY_COUNT(known_failures); i++) {
        if (strcmp(code, known_failures[i].code) == 0)
            return known_failures[i];
    }
    if (strncasecmp(code, "kms", strlen("kms")) == 0)
        failure.advice = CHECK_ENCRYPTION;
    if (http_code / 100 == 3)
        failure.fault = BUCKET_FAULT_REGION;
    else if (http_code == 401)
        failure.fault = BUCKET_FAULT_CREDENTIALS;
    else if (http_code == 403)
        failure.fault = BUCKET_FAULT_DENIED;
    else if (http_code == 429)
        failure.fault = BUCKET_FAULT_THROTTLED;
    failure.is_temporary = http_code < 300 || http_code == 408 || http_code == 429 ||
                           (http_code >= 500 && http_code != 501);
    return failure;
}

static bool has_part(const char *word, size_t word_bytes, struct bytes token)
{
    for (size_t i = 0; i + TOKEN_PART_BYTES <= word_bytes; i++) {
        for (size_t k = 0; k + TOKEN_PART_BYTES <= token.size_bytes; k++) {
            if (memcmp(word + i, token.base + k, TOKEN_PART_BYTES) == 0)
                return true;
        }
    }
    return false;
}

/* Makes a server's text printable, and masks each word that has a part of the request's token. */
static void quote(const struct s3_request *request, char *text)
{
    const char *header = strstr(request->headers, TOKEN_HEADER);
    const char *token = header != NULL ? header + strlen(TOKEN_HEADER) : "";

    for (char *at = text; *at != 0; at++) {
        uint8_t byte = (uint8_t)*at;

        *at = (char)(byte <= ' ' ? ' ' : byte > '~' || byte == '"' || byte == '\\' ? '?' : byte);
    }
    for (char *word = text; *word != 0; word += strspn(word, " ")) {
        size_t word_bytes = strcspn(word, " ");

        if (has_part(word, word_bytes, bytes_make(token, strcspn(token, "\n"))))
            memset(word, '*', word_bytes);
        word += word_bytes;
    }
}

static enum s3_verdict judge_error(
    const struct s3_request *request, struct s3_error *error, struct s3_call *call)
{
    uint32_t http_code = request->http.response.code;
    struct failure failure = failure_find(http_code, error->code);
    bool is_skewed = call->ahead_ms > CLOCK_SKEW_MS_MAX || call->ahead_ms < -CLOCK_SKEW_MS_MAX;

    if (failure.fault == BUCKET_FAULT_DENIED && is_skewed) /* Not every server names the cause. */
        failure.fault = BUCKET_FAULT_CLOCK;
    call->outcome.fault = failure.fault;
    quote(request, error->code);
    quote(request, error->message);
    (void)text_format(call->outcome.reason, BUCKET_REASON_BYTES, "%s (HTTP %u, %s%s%s)",
        failure.advice != NULL ? failure.advice : advice_by_fault[failure.fault], http_code,
        error->code[0] != 0 ? error->code : "no S3 error code", error->message[0] != 0 ? ": " : "",
        error->message);
    return failure.is_temporary ? S3_VERDICT_RETRY : S3_VERDICT_REFUSED;
}

static enum s3_verdict judge_transport(
    const struct env_http_request *http, struct bucket_outcome *out)
{
    out->fault = BUCKET_FAULT_UNREACHABLE;
    if (http->req.status == STATUS_UNAUTHENTICATED)
        out->fault = BUCKET_FAULT_TLS;
    if (http->req.status == STATUS_UNSUPPORTED)
        out->fault = BUCKET_FAULT_NO_LIBRARY;
    (void)text_format(out->reason, sizeof(out->reason), "%s (%s)", advice_by_fault[out->fault],
        http->response.error);
    return out->fault == BUCKET_FAULT_UNREACHABLE ? S3_VERDICT_RETRY : S3_VERDICT_REFUSED;
}

/* Returns true if the body begins at the wanted position, and is short only at the object's end. */
static bool has_wanted_range(const struct env_http_response *response, const struct s3_call *call)
{
    bool is_short = response->body_bytes < call->size_bytes;
    unsigned long long first = call->position, end = first + response->body_bytes;
    char expected[sizeof(response->content_range)];

    /* Alibaba OSS sends the whole object if the range passes its end. The ETag distinguishes an
     * object from an error that has the code 200. */
    if (response->code == 200 && (response->content_range[0] == 0 || first == 0))
        return response->has_etag && (!is_short || response->is_whole);
    /* Some servers send the right range with the code 200. */
    if ((response->code != 206 && response->code != 200) || response->body_bytes == 0)
        return false;
    (void)text_format(expected, sizeof(expected), "bytes %llu-%llu/%llu", first, end - 1, end);
    return strncmp(response->content_range, expected,
               is_short ? sizeof(expected) : strcspn(expected, "/") + 1) == 0;
}

/* Returns true, and sets the call's results, if the response is a valid success. */
static bool accept_success(
    const struct s3_request *request, struct s3_call *call, struct s3_page *page)
{
    const struct env_http_response *response = &request->http.response;
    struct bytes body = bytes_make(response->body, response->body_bytes);

    switch (call->method) {
    case S3_GET:
        if (!has_wanted_range(response, call))
            return false;
        call->data = bytes_make(body.base, u64_min(body.size_bytes, call->size_bytes));
        return true;
    case S3_PUT:
        return response->code == 200 && response->has_etag && body.size_bytes == 0;
    case S3_DELETE:
        return (response->code == 200 || response->code == 204) && body.size_bytes == 0;
    case S3_LIST:
        if (response->code != 200 || s3_xml_page(body, request->prefix, call, page) != STATUS_OK)
            return false;
        /* Only a new continuation token leads past an empty page. */
        if (page->is_truncated && page->object_count == 0 &&
            (page->cursor[0] == 0 || strcmp(page->cursor, request->cursor) == 0))
            return false;
        call->objects = page->objects;
        call->object_count = page->object_count;
        call->has_more = page->is_truncated;
        return true;
    }
    return false;
}

/* Servers round an object's expiry up to the next midnight. */
static uint32_t announced_days(const struct env_http_response *response)
{
    uint64_t stored_ms = response->modified_ms != 0 ? response->modified_ms : response->date_ms;

    if (response->expiry_ms == 0 || stored_ms == 0)
        return response->expiry_ms != 0;
    return (uint32_t)u64_max(
        (response->expiry_ms - u64_min(response->expiry_ms, stored_ms)) / DAY_MS, 1);
}

enum s3_verdict s3_response_judge(
    const struct s3_request *request, struct s3_call *call, struct s3_page *page)
{
    const struct env_http_response *response = &request->http.response;
    struct s3_error error = { 0 };
    struct bytes body = bytes_make(response->body, response->body_bytes);

    call->outcome = (struct bucket_outcome){ .fault = BUCKET_FAULT_NONE };
    if (request->http.req.status != STATUS_OK)
        return judge_transport(&request->http, &call->outcome);
    if (call->is_lifecycle) {
        bool is_refused = response->code == 501 || (response->code < 500 && response->code != 429);

        if (s3_xml_rules(body, request->prefix, &call->rules) == STATUS_OK && response->code == 200)
            return S3_VERDICT_OK;
        if (is_refused)
            return S3_VERDICT_OK;
    } else if (accept_success(request, call, page)) {
        call->rules.expiry_days = announced_days(response);
        return S3_VERDICT_OK;
    }
    if (call->method == S3_GET && response->code == 416) /* The object ends before the range. */
        return S3_VERDICT_OK;
    if (s3_xml_error(body, &error) != STATUS_OK)
        return judge_error(request, &error, call);
    bool is_missing = response->code == 404 && strcmp(error.code, "NoSuchKey") == 0;
    if (is_missing && call->method == S3_GET)
        return S3_VERDICT_NO_KEY;
    if (is_missing && call->method == S3_DELETE)
        return S3_VERDICT_OK;
    return judge_error(request, &error, call);
}
