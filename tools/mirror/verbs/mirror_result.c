/* See mirror_result.h. */
#include "tools/mirror/verbs/mirror_result.h"

#include <inttypes.h>

#include "base/text.h"
#include "tools/admin/admin_text.h"

const char *mirror_result_size(uint64_t size_bytes, char *out)
{
    static const char *const units[] = { "KiB", "MiB", "GiB", "TiB" };
    unsigned unit = 0;

    while (unit + 1 < ARRAY_COUNT(units) && size_bytes >> (10 * unit + 20) > 0)
        unit++;
    if (size_bytes < 1024)
        (void)text_format(out, MIRROR_RESULT_SIZE_BYTES, "%" PRIu64 " B", size_bytes);
    else
        (void)text_format(out, MIRROR_RESULT_SIZE_BYTES, "%.1f %s",
            (double)(size_bytes >> (10 * unit)) / 1024, units[unit]);
    return out;
}

void mirror_result_put_count(
    struct json_value *object, const char *key, uint64_t count, bool is_known)
{
    if (is_known && count <= INT64_MAX) /* a larger count can only be a peer's error */
        json_put_u64(object, key, count);
    else
        json_put_text(object, key, NULL);
}

void mirror_result_put_time(struct json_value *object, const char *key, uint64_t time_ms)
{
    if (time_ms != 0)
        api_json_put_time(object, key, time_ms);
    else
        json_put_text(object, key, NULL);
}

void mirror_result_put_problem(struct json_value *object, const struct mirror_problem *problem)
{
    mirror_result_put_name(object, "why", bytes_from_text(problem != NULL ? problem->why : ""));
    mirror_result_put_name(object, "hint", bytes_from_text(problem != NULL ? problem->hint : ""));
}

void mirror_result_put_name(struct json_value *object, const char *key, struct bytes name)
{
    char text[MIRROR_RESULT_LINE_BYTES], shown[MIRROR_RESULT_LINE_BYTES];

    if (name.size_bytes == 0) {
        json_put_text(object, key, NULL);
    } else if (text_is_utf8(name)) {
        json_put_bytes(object, key, name);
    } else {
        (void)text_copy(text, sizeof(text), name);
        admin_text_escape(text, false, shown, sizeof(shown));
        json_put_text(object, key, shown);
    }
}

struct json_value *mirror_result_source(const struct mirror_catalog *catalog)
{
    struct json_value *object = json_make_object();

    mirror_result_put_name(object, "identity", catalog->identity);
    mirror_result_put_name(object, "version", catalog->version);
    return object;
}
