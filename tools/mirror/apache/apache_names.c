/* See apache_names.h. */
#include "tools/mirror/apache/apache_names.h"

bool apache_names_strip(struct bytes *name, const char *prefix)
{
    size_t prefix_bytes = strlen(prefix);

    if (name->size_bytes < prefix_bytes || memcmp(name->base, prefix, prefix_bytes) != 0)
        return false;
    *name = bytes_after(*name, prefix_bytes);
    return true;
}

bool apache_names_contain(struct bytes text, const char *part)
{
    for (; text.size_bytes > 0; text = bytes_after(text, 1)) {
        if (apache_names_strip(&text, part))
            return true;
    }
    return false;
}

static bool is_among(struct bytes name, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal_text(name, names[i]))
            return true;
    }
    return false;
}

bool apache_names_is_system_topic(struct bytes name)
{
    static const char *const names[] = { "TBW102", "SCHEDULE_TOPIC_XXXX", "BenchmarkTest",
        "TRANS_CHECK_MAX_TIME_TOPIC", "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT", "CHECKPOINT_TOPIC",
        "DefaultHeartBeatSyncerTopic" };

    return is_among(name, names, ARRAY_COUNT(names)) || apache_names_strip(&name, "rmq_sys_") ||
           apache_names_strip(&name, "RMQ_SYS_") || apache_names_strip(&name, "%LMQ%");
}

bool apache_names_is_system_group(struct bytes name)
{
    static const char *const names[] = { APACHE_READER_GROUP, "SCHEDULE_CONSUMER",
        "FILTERSRV_CONSUMER", "__MONITOR_CONSUMER", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY",
        "CID_ONSAPI_PERMISSION", "CID_ONSAPI_OWNER", "CID_ONSAPI_PULL",
        "CID_DefaultHeartBeatSyncerTopic" };

    return is_among(name, names, ARRAY_COUNT(names)) || apache_names_strip(&name, "CID_RMQ_SYS_") ||
           apache_names_strip(&name, "CID_SYS_RMQ_") || apache_names_strip(&name, "%LMQ%");
}
