/* The table of workarounds: both sides of each version boundary, and names that it must not
 * match. */
#include "compute/broker/clients/sdk.h"

#include <criterion/criterion.h>

static struct sdk identify(const char *language, const char *version)
{
    struct sdk sdk;

    sdk_identify(&sdk, bytes_from_text(language), bytes_from_text(version));
    return sdk;
}

Test(sdk, a_workaround_ends_at_the_version_that_fixes_it)
{
    static const struct {
        const char *language, *affected, *fixed;
        enum sdk_flag flag;
    } rows[] = {
        { "JAVA", "5.0.0", "5.0.1-rc1", SDK_MISHANDLES_REFUSED_SETTINGS },
        { "GO", "5.1.3", "5.1.4", SDK_LIMITS_FRAMES },
        { "GO", "", "6.0.0.1", SDK_MISHANDLES_REFUSED_SETTINGS },
        { "PYTHON", "5.1.1", "5.1.2", SDK_QUEUES_POLLS },
        { "NODE_JS", "1.0.8", "1.0.10", SDK_MISREADS_SECONDS },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        struct sdk affected = identify(rows[i].language, rows[i].affected);
        struct sdk fixed = identify(rows[i].language, rows[i].fixed);

        cr_expect(sdk_has(&affected, rows[i].flag), "row %u", i);
        cr_expect_not(sdk_has(&fixed, rows[i].flag), "row %u", i);
    }
}

Test(sdk, node_js_calls_itself_http)
{
    struct sdk sdk = identify("HTTP", "1.0.8");

    cr_expect_str_eq(sdk_language_name(&sdk), "NODE_JS");
    cr_expect_eq(sdk.flags, identify("NODE_JS", "1.0.8").flags);
}

Test(sdk, an_unknown_client_has_no_flags)
{
    cr_expect_eq(identify("", "").flags, 0);
    cr_expect_eq(identify("java", "5.0.0").flags, 0);
    cr_expect_eq(identify("JAVA_WITH_A_NAME_THAT_IS_TOO_LONG", "999.999").flags, 0);
}
