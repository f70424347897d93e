/* See capacity_text.h. */
#include "tools/admin/tenants/capacity_text.h"

#include <inttypes.h>

#include "base/text.h"

static uint8_t mode_of(const char *name)
{
    for (unsigned mode = CAPACITY_UNLIMITED; mode <= CAPACITY_DEDICATED; mode++) {
        if (strcmp(name, capacity_mode_name((enum capacity_mode)mode)) == 0)
            return (uint8_t)mode;
    }
    return 0;
}

static uint8_t policy_of(const char *name)
{
    for (unsigned policy = CAPACITY_INSTANT; policy <= CAPACITY_STANDARD; policy++) {
        if (strcmp(name, capacity_policy_name((enum capacity_policy)policy)) == 0)
            return (uint8_t)policy;
    }
    return 0;
}

enum status capacity_text_parse_ratio(const char *text, uint32_t *out)
{
    uint32_t thousandths = 0, weight = 100;

    text += *text == '0';
    if (*text != '.' && *text != ',')
        return STATUS_INVALID;
    for (text++; *text != 0; text++, weight /= 10) {
        if (*text < '0' || *text > '9' || (weight == 0 && *text != '0'))
            return STATUS_INVALID;
        thousandths += (uint32_t)(*text - '0') * weight;
    }
    if (thousandths < CAPACITY_RATIO_MIN || thousandths > CAPACITY_RATIO_MAX)
        return STATUS_INVALID;
    *out = thousandths;
    return STATUS_OK;
}

/* ---- flags ----------------------------------------------------------------------------------- */

int capacity_text_cap(struct admin *admin, const struct admin_args *args, const char *flag,
    uint32_t no_cap, uint32_t *out)
{
    uint64_t tps = admin_args_number(args, flag, 0);
    char what[32];

    (void)text_format(what, sizeof(what), "--%s", flag);
    if (tps > CAPACITY_TPS_MAX)
        return admin_fail(admin, ADMIN_USAGE, what, NULL,
            "%" PRIu64 " is too large; the maximum is %u", tps, CAPACITY_TPS_MAX);
    if (admin_args_has(args, flag))
        *out = tps == 0 ? no_cap : (uint32_t)tps;
    return ADMIN_DONE;
}

/* The service reads 0 as "as it is", so what would arrive as 0 has to be refused here. */
int capacity_text_wanted(
    struct admin *admin, const struct admin_args *args, uint32_t no_bound, struct capacity *out)
{
    const char *mode = admin_args_text(args, "mode", "");
    const char *policy = admin_args_text(args, "policy", "");
    const char *ratio = admin_args_text(args, "ratio", NULL);
    struct capacity wanted = { .mode = mode_of(mode), .policy = policy_of(policy) };

    if (admin_args_has(args, "mode") && wanted.mode == 0)
        return admin_fail(admin, ADMIN_USAGE, "--mode",
            "use unlimited, cumulative, reserved or dedicated", "unknown mode \"%s\"", mode);
    if (admin_args_has(args, "policy") && wanted.policy == 0)
        return admin_fail(admin, ADMIN_USAGE, "--policy", "use instant or standard",
            "unknown policy \"%s\"", policy);
    if (ratio != NULL && capacity_text_parse_ratio(ratio, &wanted.ratio) != STATUS_OK)
        return admin_fail(admin, ADMIN_USAGE, "--ratio",
            "for example, 0.8 gives 80 % of the threshold to sends",
            "\"%s\" is not a number from 0.05 to 0.95 with at most three decimals", ratio);
    if (admin_args_number(args, "reserved", 1) == 0)
        return admin_fail(admin, ADMIN_USAGE, "--reserved",
            "for a quota without a reservation, use --mode cumulative",
            "the reservation must be 1 TPS or more");
    ADMIN_TRY(capacity_text_cap(admin, args, "reserved", 0, &wanted.reserved));
    ADMIN_TRY(capacity_text_cap(admin, args, "max-tps", no_bound, &wanted.max_tps));
    *out = wanted;
    return ADMIN_DONE;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* Returns 0 if the value is no ratio. */
static uint32_t ratio_of(const struct json_value *value)
{
    double thousandths = json_as_number(value) * 1000 + 0.5;

    if (thousandths < CAPACITY_RATIO_MIN || thousandths >= CAPACITY_RATIO_MAX + 1)
        return 0;
    return (uint32_t)thousandths;
}

enum status capacity_text_get(
    const struct json_value *object, struct capacity *out, const char **bad)
{
    const struct capacity found = { .mode = mode_of(json_get_text(object, "mode", "")),
        .policy = policy_of(json_get_text(object, "policy", "")),
        .ratio = ratio_of(json_get(object, "ratio")),
        .reserved = (uint32_t)json_get_u64(object, "reserved", 0),
        .max_tps = (uint32_t)json_get_u64(object, "maxTps", 0) };
    const struct {
        const char *key;
        bool is_good;
    } members[] = {
        { "mode", found.mode != 0 },
        { "policy", found.policy != 0 },
        { "ratio", found.ratio != 0 },
        { "reserved", json_get_u64(object, "reserved", UINT64_MAX) <= CAPACITY_TPS_MAX },
        { "maxTps", json_get_u64(object, "maxTps", UINT64_MAX) <= CAPACITY_TPS_MAX },
    };

    for (size_t i = 0; i < ARRAY_COUNT(members); i++) {
        if (!members[i].is_good && json_get(object, members[i].key) != NULL) {
            *bad = members[i].key;
            return STATUS_INVALID;
        }
    }
    *out = found;
    return STATUS_OK;
}
