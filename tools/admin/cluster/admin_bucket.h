/* The operations on the cluster's bucket. Only storage nodes contact the bucket, so these never
 * read the credentials. Each result is that of `bucket status`. */
#pragma once

#include "net/proto/bucket.h"
#include "tools/admin/admin_kind.h"

extern const struct admin_command admin_bucket_set, admin_bucket_status, admin_bucket_detach;

/* The flags that say how to reach a bucket. `where` tells on which hosts their files are. */
#define ADMIN_BUCKET_FLAGS(where)                                                                  \
    ADMIN_FLAG(TEXT, "credentials-file", "FILE", "path of an AWS credentials file on " where),     \
        ADMIN_FLAG(TEXT, "profile", "NAME", "section of that file (default: default)"),            \
        ADMIN_FLAG(TEXT, "region", "NAME", "region of the bucket (default: us-east-1)"),           \
        ADMIN_FLAG(TEXT, "style", "STYLE", "path (the default) or virtual-host",                   \
            .choices = "path|virtual-host"),                                                       \
        ADMIN_FLAG(TEXT, "ca-file", "FILE", "path of a private CA's certificate on " where),       \
        ADMIN_FLAG(TEXT, "proxy", "URL", "HTTP proxy, as http://HOST:PORT; empty for none"),       \
        ADMIN_FLAG(TEXT, "encryption", "KIND",                                                     \
            "server-side encryption: default (the bucket's own), s3 or kms",                       \
            .choices = "default|s3|kms"),                                                          \
        ADMIN_FLAG(TEXT, "kms-key", "ID", "key for --encryption kms")
#define ADMIN_BUCKET_FLAG_COUNT 8u

struct bucket_settings admin_bucket_defaults(void);
/* Changes the settings by the command's URL and those flags, and checks them. */
int admin_bucket_take_flags(struct admin *admin, const struct admin_args *args, const char *what,
    struct bucket_settings *out);
enum admin_code admin_bucket_code_of(enum bucket_fault fault);

/* Returns false if the cluster has no bucket. */
bool admin_bucket_settings(const struct admin_view *view, struct bucket_settings *out);
/* Asks the storage nodes, and returns the status. The caller owns it. */
struct json_value *admin_bucket_json(struct admin_meta *meta);
/* Submits a command unless this is a dry run, and then gives the status. */
int admin_bucket_change(
    struct admin *admin, const struct meta_command *command, struct json_value **out);

/* The words for enum bucket_style and enum bucket_encryption. Each list ends with NULL. */
extern const char *const admin_bucket_styles[], *const admin_bucket_encryptions[];
