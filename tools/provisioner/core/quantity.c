/* See quantity.h. */
#include "tools/provisioner/core/quantity.h"

#include "base/text.h"

#define EXPONENT_MAX 30u

static double power(double base, uint64_t exponent)
{
    double product = 1;

    while (exponent-- > 0)
        product *= base;
    return product;
}

/* Returns 0 for an unknown suffix. */
static double factor_of(const char *suffix)
{
    static const char decimal[] = "kMGTPE", binary[] = "KMGTPE";
    uint64_t exponent = 0;

    if (suffix[0] == 0)
        return 1;
    if (strcmp(suffix, "m") == 0) /* The API server writes 1.1Gi as 1181116006400m. */
        return 0.001;
    for (uint32_t i = 0; decimal[i] != 0; i++) {
        if (suffix[0] == decimal[i] && suffix[1] == 0)
            return power(1000, i + 1);
        if (suffix[0] == binary[i] && strcmp(suffix + 1, "i") == 0)
            return power(1024, i + 1);
    }
    if ((suffix[0] != 'e' && suffix[0] != 'E') ||
        text_parse_u64(bytes_from_text(suffix + 1 + (suffix[1] == '+')), &exponent) != STATUS_OK ||
        exponent > EXPONENT_MAX)
        return 0;
    return power(10, exponent);
}

uint64_t quantity_bytes(const char *text)
{
    double digits = 0, divisor = 1;
    bool is_fraction = false;

    for (; (*text >= '0' && *text <= '9') || (*text == '.' && !is_fraction); text++) {
        if (*text == '.') {
            is_fraction = true;
            continue;
        }
        digits = 10 * digits + (*text - '0');
        divisor *= is_fraction ? 10 : 1;
    }
    double size_bytes = digits * factor_of(text) / divisor + 0.5;
    return size_bytes < (double)INT64_MAX ? (uint64_t)size_bytes : 0;
}
