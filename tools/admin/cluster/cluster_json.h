/* Members that many results about the cluster have. */
#pragma once

#include "meta/console/api_json.h"

/* Puts null for an empty name. */
static inline void cluster_json_name(struct json_value *object, const char *key, struct bytes name)
{
    if (name.size_bytes > 0)
        json_put_bytes(object, key, name);
    else
        json_put_text(object, key, NULL);
}

/* Puts null for the time 0. */
static inline void cluster_json_time(struct json_value *object, const char *key, uint64_t time_ms)
{
    if (time_ms != 0)
        api_json_put_time(object, key, time_ms);
    else
        json_put_text(object, key, NULL);
}
