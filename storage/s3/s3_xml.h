/* Parses the XML documents that the client receives: errors, listings, rules and credentials. */
#pragma once

#include "storage/s3/s3_client.h"
#include "storage/s3/s3_credentials.h"

#define S3_PAGE_OBJECTS_MAX 1000u
#define S3_CURSOR_BYTES     2048u

struct s3_error {
    char code[64];
    char message[160]; /* its beginning */
};

struct s3_page {
    struct s3_object objects[S3_PAGE_OBJECTS_MAX]; /* ascending */
    uint32_t object_count;
    bool is_truncated;
    char cursor[S3_CURSOR_BYTES]; /* NextContinuationToken, or empty */
};

/* INVALID unless `xml` is a complete error document. */
MUST_USE enum status s3_xml_error(struct bytes xml, struct s3_error *out);
/* Removes `prefix` from the keys, and omits keys that are too long or that the call has not asked
 * for. INVALID unless `xml` is a complete page. `out` is overwritten after a failure too. */
MUST_USE enum status s3_xml_page(
    struct bytes xml, const char *prefix, const struct s3_call *call, struct s3_page *out);
/* Finds the earliest enabled rules that can apply to objects under `prefix`. */
MUST_USE enum status s3_xml_rules(struct bytes xml, const char *prefix, struct s3_rules *out);
#define S3_TIME_BYTES 64u
/* Reads the response to AssumeRoleWithWebIdentity. Values that it lacks stay as they are. */
MUST_USE enum status s3_xml_credentials(
    struct bytes xml, struct s3_credentials *out, char expiration[S3_TIME_BYTES]);
/* Decodes a percent-encoded text in place. Returns false for an invalid escape or a NUL. */
bool s3_xml_unescape(char *text);
