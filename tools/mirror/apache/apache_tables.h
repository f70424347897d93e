/* Parses the tables that a broker of Apache RocketMQ answers with. */
#pragma once

#include "base/env.h"
#include "net/proto/meta_rpc.h"
#include "net/remoting/core/remoting_frame.h"
#include "tools/mirror/apache/apache_json.h"

/* A topic at one broker. */
struct apache_topic_row {
    struct bytes name;
    uint32_t read_count, write_count; /* of queues */
    uint8_t permission;               /* enum meta_permission, or 0 */
    uint8_t type;                     /* enum meta_topic_type */
    const char *obstacle;             /* why it cannot be mirrored; NULL: it can be */
};

/* A consumer group at one broker. */
struct apache_group_row {
    struct meta_group settings; /* without its name */
    bool is_enabled;            /* after a merge: at some broker, even if another pauses it */
    bool has_other_retries;     /* its number of retries or their intervals do not exist here */
};

/* Reads a TopicConfig, and leaves the name empty. Returns false if it is malformed. */
MUST_USE bool apache_tables_topic(struct bytes config, struct apache_topic_row *out);
/* Reads a SubscriptionGroupConfig. What it lacks has Apache's default. */
struct apache_group_row apache_tables_group(struct bytes config);

struct apache_bounds {
    uint32_t queue;
    uint64_t min_offset, max_offset, last_time_ms;
};

/* Reads the member of a TopicStatsTable at `at`. Returns false if it is malformed. */
MUST_USE bool apache_tables_bounds(const struct apache_json_cursor *at, struct apache_bounds *out);
/* Splits the key "topic@group" of the table of commits. Returns false if it has another form. */
MUST_USE bool apache_tables_commit_key(struct bytes key, struct bytes *topic, struct bytes *group);
/* Returns the value in a broker's configuration, which has lines of "key=value"; or nothing. */
struct bytes apache_tables_setting(struct bytes lines, const char *key);

#define APACHE_VERSION_5_0_0 413
#define APACHE_VERSION_BYTES 24
/* Writes a version number of the protocol as a release, such as "4.9.8". */
void apache_tables_version(int64_t number, char out[APACHE_VERSION_BYTES]);

/* Parses a broker's address. Apache writes an IPv6 address with or without brackets. */
MUST_USE bool apache_tables_address(struct bytes text, struct env_address *out);

/* Reads the answer to a question for one bound of a queue. Returns false if it is malformed. */
MUST_USE bool apache_tables_offset(const struct remoting_frame *answer, uint64_t *out);
