/* The flags that all verbs of `tidectl mirror` share. They name the source and its topics. */
#pragma once

#include "tools/admin/admin_kind.h"
#include "tools/mirror/mirror_source.h"

#define MIRROR_FROM_SECRET_VARIABLE "TIDEMQ_FROM_SECRET_KEY"
#define MIRROR_FROM_WORDS_BYTES     4096

/* clang-format off */
#define MIRROR_FROM_FLAGS \
    ADMIN_FLAG(TEXT, "from", "NAMESRV", \
        "name servers of an Apache RocketMQ source, as HOST:PORT separated by commas"), \
    ADMIN_FLAG(TEXT, "from-access-key", "KEY", "access key for that source"), \
    ADMIN_FLAG(TEXT, "from-secret-file", "FILE", \
        "file with its secret key (default: the value of " MIRROR_FROM_SECRET_VARIABLE ")"), \
    ADMIN_FLAG(BOOL, "from-tls", "", \
        "connect to that source with TLS; each of the other --from-tls flags implies it"), \
    ADMIN_FLAG(TEXT, "from-tls-ca", "FILE", \
        "authority that signed its certificates (default: those of the system)"), \
    ADMIN_FLAG(TEXT, "from-tls-name", "NAME", \
        "name that its certificates must have (default: the host of each address)"), \
    ADMIN_FLAG(TEXT, "from-tls-cert", "FILE", "client certificate, if the source wants one"), \
    ADMIN_FLAG(TEXT, "from-tls-key", "FILE", "private key of that client certificate"), \
    ADMIN_FLAG(BOOL, "from-tls-unverified", "", \
        "accept any certificate, such as those of RocketMQ's test mode"), \
    ADMIN_FLAG(TEXT, "from-context", "NAME", "a TideMQ source, by its name in config.toml"), \
    ADMIN_FLAG(TEXT, "from-meta", "HOST:PORT", \
        "a TideMQ source, by its metadata nodes separated by commas"), \
    ADMIN_FLAG(TEXT, "from-keys", "DIR", \
        "directory with an operator's node.pem, node.key and ca.pem for --from-meta"), \
    ADMIN_FLAG(TEXT, "from-instance", "NAME", \
        "instance of a TideMQ source (default: the same name as --instance)"), \
    ADMIN_FLAG(TEXT, "instance", "NAME", "instance that receives the copy (default: default)")

#define MIRROR_TOPIC_FLAG \
    ADMIN_FLAG(LIST, "topic", "PATTERN", \
        "only topics that match, such as 'orders*'; may be repeated (default: all)", .is_http = true)
/* clang-format on */

struct mirror_from {
    /* in: what the process has for an Apache source if no flag gives it; both may be NULL */
    const char *secret_key; /* the value of MIRROR_FROM_SECRET_VARIABLE */
    const char *system_ca;  /* the file with the system's authorities */

    /* out; both start as NULL */
    struct mirror_source *source; /* NULL if no flag names one */
    struct admin_meta *cluster;   /* of a TideMQ source, else NULL; it has no view yet */
};

bool mirror_from_is_named(const struct admin_args *args);
/* Checks the flags, connects admin->service to the target's instance, and opens the source. Nothing
 * is sent to the source yet. Returns an enum admin_code.
 * Precondition: the command has MIRROR_FROM_FLAGS, and its `kind` is NULL. */
int mirror_from_open(
    struct admin *admin, const struct admin_args *args, bool needs_source, struct mirror_from *out);
void mirror_from_close(struct mirror_from *from);

/* Returns the names that match a pattern of the list `flag`. The selection borrows `args`. */
struct mirror_selection mirror_from_selection(const struct admin_args *args, const char *flag);
/* Returns a pattern of --topic that matches no topic of the catalog, or NULL. */
const char *mirror_from_unmatched(
    const struct admin_args *args, const struct mirror_catalog *catalog);
/* Writes the given flags that name the two clusters and the topics into `words`
 * (MIRROR_FROM_WORDS_BYTES), each with a space before it, for a command that a hint suggests. */
const char *mirror_from_words(const struct admin_args *args, char *words);
