/* The operations on messages, and what they share. All of them act as an operator. */
#pragma once

#include "tools/admin/admin_ask.h"
#include "tools/admin/admin_command.h"

#define MESSAGE_LIMIT_DEFAULT 32u
#define MESSAGE_LIMIT_MAX     10000u

/* tidectl acts as a gRPC client with this flag. The operations do not read it. */
#define ADMIN_FLAG_CLIENT(...)                                                                     \
    ADMIN_FLAG(                                                                                    \
        TEXT, "client", "FILE", "client.json file with the endpoint and credentials", __VA_ARGS__)

#define MESSAGE_FLAG_NEWEST ADMIN_FLAG(BOOL, "newest", "", "list the newest first", .is_http = true)
#define MESSAGE_FLAG_BEFORE                                                                        \
    ADMIN_FLAG(TEXT, "before", "CURSOR", "continue a list of the newest with older entries",       \
        .is_http = true)

/* Hides rows from a caller before the limit of a list applies. */
struct message_sieve {
    bool (*keeps)(const void *context, const struct json_value *row); /* NULL: all rows stay */
    const void *context;
};

extern const struct admin_command admin_message_send, admin_message_recall, admin_message_tail,
    admin_message_transactions, admin_message_resolve, admin_message_show, admin_message_query,
    admin_message_story, admin_message_dlq;

/* Returns the decompressed body that `message show --raw [--place]` selects. The caller frees
 * out->base from admin->mem. It is NULL if nothing was found, and may be set after a failure. */
int admin_message_body(struct admin *admin, const struct admin_args *args, struct bytes *out);
/* Returns true if the arguments of `message query` ask for the newest first. */
bool admin_message_query_is_newest(const struct admin_args *args);
/* These two run `message query` and `message transactions` with a sieve. Precondition:
 * admin_kind_begin() was called. */
int admin_message_query_sifted(struct admin *admin, const struct admin_args *args,
    struct message_sieve sieve, struct json_value **out);
int admin_message_transactions_sifted(struct admin *admin, const struct admin_args *args,
    struct message_sieve sieve, struct json_value **out);
/* Runs `message story`. With a result, *why_no_group is the sentence that explains it if its
 * "groups" are empty. */
int admin_message_tell(struct admin *admin, const struct admin_args *args, struct json_value **out,
    const char **why_no_group);
/* Runs `message resolve`, and appends each transaction to the array `ended` when it has ended. */
int admin_message_resolve_into(
    struct admin *admin, const struct admin_args *args, struct json_value *ended);
/* Makes the result of `message recall`. */
struct json_value *admin_message_recalled(const struct admin *admin, const char *id);

int admin_message_require_format(const struct admin_meta *meta, uint32_t format, const char *what);
/* Checks that the cluster has the format for the operator's path. */
int admin_message_check_format(const struct admin_meta *meta, const char *what);
/* Asks shards of meta->instance, and fails unless each answers OK or `fine`. After a success, the
 * caller frees `out` with admin_ask_free(). */
int admin_message_ask(struct admin_meta *meta, struct ask_request request, enum status fine,
    const char *what, struct admin_asked *out);
/* Finds a topic or a group of meta->instance by its name. */
int admin_message_named(const struct admin_meta *meta, enum meta_table table, const char *name,
    const struct meta_row **out);
/* Returns the topic or the group with this id, or NULL if it was deleted. */
const struct meta_row *admin_message_row(
    const struct admin_meta *meta, enum meta_table table, uint64_t id);
/* Parses exactly `count` numbers with dots between them, such as a place. */
bool admin_message_numbers(const char *text, uint64_t *out, size_t count);
