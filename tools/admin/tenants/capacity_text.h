/* A capacity as the command line asks for it, and as JSON and tables show it. */
#pragma once

#include "net/proto/capacity.h"
#include "tools/admin/admin_kind.h"

#define CAPACITY_TEXT_FLAGS                                                                        \
    ADMIN_FLAG(TEXT, "mode", "MODE", "quota mode: unlimited, cumulative, reserved or dedicated",   \
        .choices = "unlimited|cumulative|reserved|dedicated", .is_http = true),                    \
        ADMIN_FLAG(TEXT, "policy", "POLICY",                                                       \
            "scaling speed: instant (seconds) or standard (minutes)",                              \
            .choices = "instant|standard", .is_http = true),                                       \
        ADMIN_FLAG(NUMBER, "reserved", "TPS",                                                      \
            "reserved TPS, for the modes reserved and dedicated", .is_http = true),                \
        ADMIN_FLAG(TEXT, "ratio", "R", "fraction of the threshold for sends, 0.05 to 0.95",        \
            .is_http = true),                                                                      \
        ADMIN_FLAG(NUMBER, "max-tps", "N",                                                         \
            "upper bound on the threshold, in TPS; 0 means no bound", .is_http = true)

/* What CAPACITY_TEXT_FLAGS ask for; a field whose flag is not given is 0. `no_bound` stands for
 * --max-tps 0. */
int capacity_text_wanted(
    struct admin *admin, const struct admin_args *args, uint32_t no_bound, struct capacity *out);
/* A cap in TPS, with `no_cap` for 0; `out` is untouched without the flag. An enum admin_code. */
int capacity_text_cap(struct admin *admin, const struct admin_args *args, const char *flag,
    uint32_t no_cap, uint32_t *out);

/* "0.8", ".8" or "0,8" in thousandths. INVALID also out of range, and for a finer one. */
MUST_USE enum status capacity_text_parse_ratio(const char *text, uint32_t *out);

/* The reverse of api_json_put_wanted(); what is missing is 0. INVALID: *bad names a
 * member that is none of its kind. */
MUST_USE enum status capacity_text_get(
    const struct json_value *object, struct capacity *out, const char **bad);
