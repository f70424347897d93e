/* See apache_tables.h. */
#include "tools/mirror/apache/apache_tables.h"

#include "base/text.h"
#include "net/proto/delay_levels.h"
#include "net/proto/group_defaults.h"
#include "tools/mirror/apache/apache_names.h"

#define PERM_WRITE 2
#define PERM_READ  4

#define QUEUE_COUNT_MAX 65536 /* only a limit on memory; the engine checks the limit of TideMQ */
#define RETRY_COUNT_MAX 999

#define VERSION_4_0_0_SNAPSHOT 212
#define VERSION_HIGHER         612

static uint8_t type_of(struct bytes attributes)
{
    static const char *const names[] = { [META_TOPIC_NORMAL] = "NORMAL",
        [META_TOPIC_FIFO] = "FIFO",
        [META_TOPIC_DELAY] = "DELAY",
        [META_TOPIC_TRANSACTION] = "TRANSACTION",
        [META_TOPIC_LITE] = "LITE",
        [META_TOPIC_PRIORITY] = "PRIORITY" };

    for (size_t type = META_TOPIC_NORMAL; type < ARRAY_COUNT(names); type++) {
        if (apache_json_is(attributes, "message.type", names[type]))
            return (uint8_t)type;
    }
    return META_TOPIC_MIXED;
}

static const char *obstacle_of(struct bytes attributes, uint8_t type)
{
    if (type == META_TOPIC_LITE)
        return "it is a lite topic";
    if (type == META_TOPIC_PRIORITY)
        return "it is a priority topic";
    if (apache_json_is(attributes, "cleanup.policy", "COMPACTION"))
        return "it is compacted, so its offsets have gaps";
    if (apache_json_is(attributes, "queue.type", "BatchCQ"))
        return "it stores whole batches (queue.type=BatchCQ)";
    return NULL;
}

bool apache_tables_topic(struct bytes config, struct apache_topic_row *out)
{
    struct bytes attributes = apache_json_get(config, "attributes");
    int64_t read_count = apache_json_number(config, "readQueueNums", -1);
    int64_t write_count = apache_json_number(config, "writeQueueNums", -1);
    int64_t perm = apache_json_number(config, "perm", -1);

    if (read_count < 0 || write_count < 0 || perm < 0)
        return false;
    *out = (struct apache_topic_row){
        .read_count = (uint32_t)u64_min((uint64_t)read_count, QUEUE_COUNT_MAX),
        .write_count = (uint32_t)u64_min((uint64_t)write_count, QUEUE_COUNT_MAX),
        .permission = (uint8_t)(((perm & PERM_READ) != 0 ? META_PERM_READ : 0) |
                                ((perm & PERM_WRITE) != 0 ? META_PERM_WRITE : 0)),
        .type = type_of(attributes),
    };
    out->obstacle = obstacle_of(attributes, out->type);
    return true;
}

/* Takes a list of intervals. Returns false if it is neither Apache's default nor one interval. */
static bool intervals_take(struct bytes list, struct meta_group *group)
{
    bool is_ladder = true, is_fixed = true;
    int64_t first_ms = 0, count = 0;

    for (struct apache_json_cursor at = apache_json_enter(list); apache_json_next(&at);) {
        int64_t ms;

        if (!apache_json_parse_number(at.value, &ms) || ms <= 0)
            return false;
        if (++count == 1)
            first_ms = ms;
        is_ladder = is_ladder && (uint64_t)ms == delay_levels_ms(NULL, count);
        is_fixed = is_fixed && ms == first_ms;
    }
    if (count == 0 || (is_ladder && count == delay_levels_count(NULL)))
        return true;
    if (is_fixed) {
        group->retry = META_RETRY_FIXED;
        group->retry_fixed_ms = (uint64_t)first_ms;
    }
    return is_fixed;
}

/* Returns false if the policy does not exist here. The group then has the nearest one. */
static bool policy_take(struct bytes policy, struct meta_group *group)
{
    struct bytes growth = apache_json_get(policy, "exponentialRetryPolicy");

    if (!apache_json_is(policy, "type", "EXPONENTIAL"))
        return intervals_take(
            apache_json_get(apache_json_get(policy, "customizedRetryPolicy"), "next"), group);
    group->retry = META_RETRY_EXPONENTIAL;
    return apache_json_number(growth, "initial", 5000) == 5000 &&
           apache_json_number(growth, "max", 7200000) == 7200000 &&
           apache_json_number(growth, "multiplier", 2) == 2;
}

struct apache_group_row apache_tables_group(struct bytes config)
{
    int64_t retry_count = apache_json_number(config, "retryMaxTimes", GROUP_ATTEMPTS_DEFAULT - 1);
    uint64_t kept_count = retry_count < 0 ? 0 : u64_min((uint64_t)retry_count, RETRY_COUNT_MAX);
    struct apache_group_row row = {
        .settings = { .fifo = apache_json_is(config, "consumeMessageOrderly", "true"),
            .max_attempts = (uint32_t)kept_count + 1,
            .retry = META_RETRY_LADDER,
            .max_renew_ms = GROUP_RENEW_MS_DEFAULT,
            .is_paused = apache_json_is(config, "consumeEnable", "false") },
    };

    row.is_enabled = !row.settings.is_paused;
    row.has_other_retries =
        !policy_take(apache_json_get(config, "groupRetryPolicy"), &row.settings) ||
        retry_count > RETRY_COUNT_MAX;
    return row;
}

bool apache_tables_bounds(const struct apache_json_cursor *at, struct apache_bounds *out)
{
    int64_t queue = apache_json_number(at->key, "queueId", -1);
    int64_t min_offset = apache_json_number(at->value, "minOffset", -1);
    int64_t max_offset = apache_json_number(at->value, "maxOffset", -1);
    int64_t time_ms = apache_json_number(at->value, "lastUpdateTimestamp", 0);

    if (queue < 0 || queue > INT32_MAX || min_offset < 0 || max_offset < min_offset)
        return false;
    *out = (struct apache_bounds){ (uint32_t)queue, (uint64_t)min_offset, (uint64_t)max_offset,
        time_ms < 0 ? 0 : (uint64_t)time_ms };
    return true;
}

bool apache_tables_commit_key(struct bytes key, struct bytes *topic, struct bytes *group)
{
    struct bytes word = apache_json_word(key);
    const uint8_t *mark =
        word.size_bytes == 0 ? NULL : (const uint8_t *)memchr(word.base, '@', word.size_bytes);

    if (mark == NULL)
        return false;
    *topic = bytes_make(word.base, (size_t)(mark - word.base));
    *group = bytes_after(word, topic->size_bytes + 1);
    return true;
}

struct bytes apache_tables_setting(struct bytes lines, const char *key)
{
    while (lines.size_bytes > 0) {
        const uint8_t *end = (const uint8_t *)memchr(lines.base, '\n', lines.size_bytes);
        struct bytes line =
            bytes_make(lines.base, end == NULL ? lines.size_bytes : (size_t)(end - lines.base));

        lines = bytes_after(lines, line.size_bytes + (end != NULL));
        if (apache_names_strip(&line, key) && apache_names_strip(&line, "="))
            return text_trim(line);
    }
    return BYTES_LITERAL("");
}

/* From 4.0.0 on, each release has two numbers, and each digit of a release runs from 0 to 9. */
void apache_tables_version(int64_t number, char out[APACHE_VERSION_BYTES])
{
    if (number < VERSION_4_0_0_SNAPSHOT || number >= VERSION_HIGHER) {
        (void)text_format(out, APACHE_VERSION_BYTES, "unknown");
        return;
    }
    int release = (int)(number - VERSION_4_0_0_SNAPSHOT) / 2;
    (void)text_format(
        out, APACHE_VERSION_BYTES, "%d.%d.%d", 4 + release / 100, release / 10 % 10, release % 10);
}

bool apache_tables_address(struct bytes text, struct env_address *out)
{
    size_t port_at = text.size_bytes;
    uint64_t port;

    while (port_at > 0 && text.base[port_at - 1] != ':')
        port_at--;
    if (port_at < 2 || !text_is_printable_ascii(text) ||
        text_parse_u64(bytes_after(text, port_at), &port) != STATUS_OK || port == 0 ||
        port > UINT16_MAX)
        return false;
    struct bytes host = bytes_make(text.base, port_at - 1);
    if (host.size_bytes > 2 && host.base[0] == '[' && host.base[host.size_bytes - 1] == ']')
        host = bytes_make(host.base + 1, host.size_bytes - 2);
    out->port = (uint16_t)port;
    return text_copy(out->host, sizeof(out->host), host);
}

bool apache_tables_offset(const struct remoting_frame *answer, uint64_t *out)
{
    int64_t number;

    if (!remoting_parse_i64(remoting_frame_field(answer, "offset"), &number))
        return false;
    *out = number < 0 ? 0 : (uint64_t)number; /* a queue that was never written has -1 */
    return true;
}
