/* See sdk.h. */
#include "compute/broker/clients/sdk.h"

#include "base/text.h"

#define VERSION(major, minor, patch) ((uint32_t)(major) << 16 | (uint32_t)(minor) << 8 | (patch))
#define ALL_VERSIONS                 0, UINT32_MAX
#define BEFORE(major, minor, patch)  0, VERSION(major, minor, patch)

/* A client gets the flags of all rows that match it. A client that names no version has version
 * 0. */
static const struct {
    const char *language;
    uint32_t first_version, fixed_version;
    uint32_t flags;
} workarounds[] = {
    { "JAVA", ALL_VERSIONS, SDK_USES_ROUTES | SDK_KEEPS_ACCESS_POINT },
    { "JAVA", VERSION(5, 0, 0), VERSION(5, 0, 1), SDK_MISHANDLES_REFUSED_SETTINGS },

    { "GO", ALL_VERSIONS,
        SDK_USES_ROUTES | SDK_KEEPS_ACCESS_POINT | SDK_NEEDS_ADDRESS_LISTS |
            SDK_HIDES_PUSH_CONSUMER | SDK_NEEDS_SINGLE_ORDERED | SDK_BACKS_OFF_IF_THROTTLED |
            SDK_RETRIES_INVALID_NACK | SDK_IGNORES_ACK_CODE },
    /* Up to 5.1.3, Go reports its version as 5.0.1 or lower. */
    { "GO", BEFORE(5, 1, 4),
        SDK_MISHANDLES_REFUSED_SETTINGS | SDK_LIMITS_FRAMES | SDK_ACKS_FAILED_DEAD_LETTER },

    { "CPP", ALL_VERSIONS,
        SDK_USES_ROUTES | SDK_KEEPS_FIRST_ROUTE | SDK_HAS_ONE_ADDRESS_LIST |
            SDK_NEEDS_IPV6_BRACKETS | SDK_MISHANDLES_REFUSED_SETTINGS | SDK_REUSES_MESSAGE_IDS |
            SDK_NEEDS_SERIAL_CHECKS | SDK_NEEDS_SINGLE_ORDERED | SDK_IGNORES_RETRY_POLICY },

    { "DOTNET", ALL_VERSIONS,
        SDK_USES_ROUTES | SDK_NEEDS_IPV6_BRACKETS | SDK_MISHANDLES_REFUSED_SETTINGS |
            SDK_LIMITS_FRAMES | SDK_HAS_UNBOUNDED_CACHE | SDK_NEEDS_SINGLE_ORDERED },

    /* The flags for threads and invalid handles are needed only before 5.1.2, but do no harm. */
    { "PYTHON", ALL_VERSIONS,
        SDK_USES_ROUTES | SDK_KEEPS_ACCESS_POINT | SDK_NEEDS_IPV6_BRACKETS |
            SDK_HAS_FEW_POLL_THREADS | SDK_RETRIES_INVALID_ACK | SDK_RETRIES_INVALID_NACK |
            SDK_IGNORES_RETRY_POLICY },
    { "PYTHON", BEFORE(5, 1, 2), SDK_MISHANDLES_REFUSED_SETTINGS | SDK_QUEUES_POLLS },

    { "RUST", ALL_VERSIONS,
        SDK_USES_ROUTES | SDK_KEEPS_FIRST_ROUTE | SDK_USES_ACCESS_POINTS_ONLY |
            SDK_NEEDS_IPV6_BRACKETS | SDK_LIMITS_FRAMES | SDK_LACKS_GZIP | SDK_WAITS_FOR_POLLS |
            SDK_NEEDS_SINGLE_ORDERED | SDK_NEVER_BACKS_OFF | SDK_RETRIES_INVALID_ACK |
            SDK_RETRIES_INVALID_NACK | SDK_RETRIES_INVALID_DEAD_LETTER | SDK_IGNORES_RETRY_POLICY },

    { "NODE_JS", ALL_VERSIONS,
        SDK_USES_ROUTES | SDK_KEEPS_FIRST_ROUTE | SDK_NEEDS_IPV6_BRACKETS |
            SDK_MISSES_FIRST_SETTINGS | SDK_NEEDS_EXPONENTIAL_RETRY | SDK_LIMITS_FRAMES },
    /* 1.0.8 is the newest version that was checked. */
    { "NODE_JS", VERSION(0, 0, 1), VERSION(1, 0, 9), SDK_MISREADS_SECONDS },
};

/* Reads up to three numbers and ignores the rest, as in "5.0.1-rc1" or "5.0.1.1". */
static uint32_t parse_version(struct bytes text)
{
    uint32_t parts[3] = { 0 }, count = 0;

    for (size_t i = 0; i < text.size_bytes && count < 3; i++) {
        if (text.base[i] == '.') {
            count++;
            continue;
        }
        if (text.base[i] < '0' || text.base[i] > '9')
            break;
        parts[count] = parts[count] * 10 + (uint32_t)(text.base[i] - '0');
        if (parts[count] > 255)
            return 0;
    }
    return VERSION(parts[0], parts[1], parts[2]);
}

const char *sdk_language_name(const struct sdk *sdk)
{
    /* The Node.js client calls itself HTTP in its request headers. */
    return strcmp(sdk->language, "HTTP") == 0 ? "NODE_JS" : sdk->language;
}

void sdk_identify(struct sdk *sdk, struct bytes language, struct bytes version)
{
    uint32_t number = parse_version(version);
    bool is_whole = text_copy(sdk->language, sizeof(sdk->language), language);

    (void)text_copy(sdk->version, sizeof(sdk->version), version);
    sdk->flags = 0;
    for (unsigned i = 0; is_whole && i < ARRAY_COUNT(workarounds); i++) {
        if (strcmp(workarounds[i].language, sdk_language_name(sdk)) == 0 &&
            number >= workarounds[i].first_version && number < workarounds[i].fixed_version)
            sdk->flags |= workarounds[i].flags;
    }
}
