/* Builds the signed HTTP request for one attempt of a call. */
#pragma once

#include "base/env_http.h"
#include "storage/s3/s3_credentials.h"
#include "storage/s3/s3_xml.h"

/* It holds copies of the settings that it needs, because they may change during the attempt. */
struct s3_request {
    struct env_http_request http;
    char cursor[S3_CURSOR_BYTES];   /* in, LIST: the continuation token, or empty */
    char prefix[BUCKET_TEXT_BYTES]; /* of all keys: empty, or ending with a slash */
    char ca_file[BUCKET_TEXT_BYTES], proxy[BUCKET_TEXT_BYTES];
    char url[3 * (S3_CURSOR_BYTES + 3 * BUCKET_TEXT_BYTES + S3_KEY_BYTES)];
    char headers[S3_TOKEN_BYTES + 2048];
};

/* Appends a text with percent-encoding. A path keeps its slashes. */
void s3_request_encode(struct writer *out, const char *text, bool is_path);
void s3_request_build(struct s3_request *request, const struct s3_call *call,
    const struct bucket_settings *settings, const struct s3_credentials *credentials,
    uint64_t wall_ms);
