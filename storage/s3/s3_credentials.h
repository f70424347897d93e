/* Parses a credentials file in the format of the AWS command line. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"

#define S3_SECRET_BYTES 256u
#define S3_TOKEN_BYTES  8192u

/* The values are printable ASCII. Those that go into headers have no spaces. */
struct s3_credentials {
    char access_key[S3_SECRET_BYTES];
    char secret[S3_SECRET_BYTES];
    char token[S3_TOKEN_BYTES]; /* empty unless the credentials are temporary */
};

#define S3_SOURCE_BYTES 1024u

/* Where a profile without keys gets temporary ones: from a process, or for a web identity token. */
struct s3_source {
    char process[S3_SOURCE_BYTES];
    char token_file[S3_SOURCE_BYTES];
    char role[S3_SOURCE_BYTES], session[S3_SOURCE_BYTES];
    char endpoint[S3_SOURCE_BYTES], proxy[S3_SOURCE_BYTES], ca_file[S3_SOURCE_BYTES];
};

/* Returns NULL, or a constant text that says what is wrong. Either `out` has an access key, or
 * `source` is filled in. Unused bytes of both become zero. */
const char *s3_credentials_parse(struct mem *mem, struct bytes file, const char *profile,
    struct s3_credentials *out, struct s3_source *source);
/* Stores a value under its name in the file. Returns false if it cannot be used in a request. */
bool s3_credentials_set(struct s3_credentials *out, struct bytes name, struct bytes value);
