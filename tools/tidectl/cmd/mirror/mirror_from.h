/* The flags that all verbs of `tidectl mirror` share. They name the source and its topics. */
#pragma once

#include "tools/tidectl/mirror/mirror_source.h"
#include "tools/tidectl/tool_kind.h"

#define MIRROR_FROM_SECRET_VARIABLE "TIDEMQ_FROM_SECRET_KEY"
#define MIRROR_FROM_WORDS_BYTES     4096

/* clang-format off */
#define MIRROR_FROM_FLAGS \
    { "from", 0, TOOL_FLAG_TEXT, "NAMESRV", \
        "name servers of an Apache RocketMQ source, as HOST:PORT separated by commas" }, \
    { "from-access-key", 0, TOOL_FLAG_TEXT, "KEY", "access key for that source" }, \
    { "from-secret-file", 0, TOOL_FLAG_TEXT, "FILE", \
        "file with its secret key (default: the value of " MIRROR_FROM_SECRET_VARIABLE ")" }, \
    { "from-tls", 0, TOOL_FLAG_BOOL, "", \
        "connect to that source with TLS; each of the other --from-tls flags implies it" }, \
    { "from-tls-ca", 0, TOOL_FLAG_TEXT, "FILE", \
        "authority that signed its certificates (default: those of the system)" }, \
    { "from-tls-name", 0, TOOL_FLAG_TEXT, "NAME", \
        "name that its certificates must have (default: the host of each address)" }, \
    { "from-tls-cert", 0, TOOL_FLAG_TEXT, "FILE", "client certificate, if the source wants one" }, \
    { "from-tls-key", 0, TOOL_FLAG_TEXT, "FILE", "private key of that client certificate" }, \
    { "from-tls-unverified", 0, TOOL_FLAG_BOOL, "", \
        "accept any certificate, such as those of RocketMQ's test mode" }, \
    { "from-context", 0, TOOL_FLAG_TEXT, "NAME", "a TideMQ source, by its name in config.toml" }, \
    { "from-meta", 0, TOOL_FLAG_TEXT, "HOST:PORT", \
        "a TideMQ source, by its metadata nodes separated by commas" }, \
    { "from-keys", 0, TOOL_FLAG_TEXT, "DIR", \
        "directory with an operator's node.pem, node.key and ca.pem for --from-meta" }, \
    { "from-instance", 0, TOOL_FLAG_TEXT, "NAME", \
        "instance of a TideMQ source (default: the same name as --instance)" }, \
    { "instance", 0, TOOL_FLAG_TEXT, "NAME", "instance that receives the copy (default: default)" }

#define MIRROR_TOPIC_FLAG \
    { "topic", 0, TOOL_FLAG_LIST, "PATTERN", \
        "only topics that match, such as 'orders*'; may be repeated (default: all)" }
/* clang-format on */

struct mirror_from {
    struct mirror_source *source; /* NULL if no flag names one */
    struct tool_meta *cluster;    /* of a TideMQ source, else NULL; it has no view yet */
    /* The source's flags and --instance as they were given, for the commands that hints suggest.
     * Each flag has a space before it. */
    char words[MIRROR_FROM_WORDS_BYTES];
};

/* Checks the flags, connects tool->service to the target's instance, and opens the source. Nothing
 * is sent to the source yet. Returns an enum tool_exit; what is wrong was said.
 * Precondition: the command has MIRROR_FROM_FLAGS, and its `kind` is NULL. */
int mirror_from_open(
    struct tool *tool, const struct tool_args *args, bool needs_source, struct mirror_from *out);
void mirror_from_close(struct mirror_from *from);

/* Returns the selection of --topic, which borrows `args`.
 * Precondition: the command has MIRROR_TOPIC_FLAG. */
struct mirror_selection mirror_from_selection(const struct tool_args *args);
/* Returns a pattern of --topic that matches no topic of the catalog, or NULL. */
const char *mirror_from_unmatched(
    const struct tool_args *args, const struct mirror_catalog *catalog);
/* Appends the flags --topic to the `words` of a struct mirror_from. */
void mirror_from_words_topics(const struct tool_args *args, char *words);
