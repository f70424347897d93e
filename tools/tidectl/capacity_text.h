/* A capacity as the command line asks for it, and as JSON and tables show it. */
#pragma once

#include "net/proto/capacity.h"
#include "tools/tidectl/tool.h"

#define CAPACITY_TEXT_RATIO_BYTES 8

#define CAPACITY_TEXT_FLAGS                                                                        \
    { "mode", 0, TOOL_FLAG_TEXT, "MODE", "unlimited, cumulative, reserved or dedicated" },         \
        { "policy", 0, TOOL_FLAG_TEXT, "POLICY", "instant (in seconds) or standard (minutes)" },   \
        { "reserved", 0, TOOL_FLAG_NUMBER, "TPS", "reservation of modes reserved and dedicated" }, \
        { "ratio", 0, TOOL_FLAG_TEXT, "R", "the threshold's part for sends, 0.05 to 0.95" },       \
    {                                                                                              \
        "max-tps", 0, TOOL_FLAG_NUMBER, "N", "the threshold never rises above it; 0: no bound"     \
    }

/* What CAPACITY_TEXT_FLAGS ask for; a field whose flag is not given is 0. `no_bound` stands for
 * --max-tps 0. An enum tool_exit: what is wrong was said. */
int capacity_text_wanted(const struct tool_args *args, uint32_t no_bound, struct capacity *out);
/* Is any of them given? */
bool capacity_text_is_asked(const struct tool_args *args);
/* A cap in TPS, with `no_cap` for 0; `out` is untouched without the flag. An enum tool_exit. */
int capacity_text_cap(
    const struct tool_args *args, const char *flag, uint32_t no_cap, uint32_t *out);

/* 0: there is none of that name. */
uint8_t capacity_text_mode(const char *name);
uint8_t capacity_text_policy(const char *name);
/* "0.8", ".8" or "0,8" in thousandths. INVALID also out of range, and for a finer one. */
MUST_USE enum status capacity_text_parse_ratio(const char *text, uint32_t *out);
void capacity_text_ratio(uint32_t thousandths, char *out); /* CAPACITY_TEXT_RATIO_BYTES */

/* Puts mode, policy, reserved, ratio and maxTps into `object`. */
void capacity_text_put(struct json_value *object, const struct capacity *capacity);
/* The reverse; what is missing is 0. INVALID: *bad names a member that is none of its kind. */
MUST_USE enum status capacity_text_get(
    struct mem *mem, const struct json_value *object, struct capacity *out, const char **bad);
/* An entry of a history: an object in `array`, and four cells in `table`. */
void capacity_text_entry(uint64_t at_ms, uint32_t from, uint32_t to, const char *reason,
    struct json_value *array, struct tool_table *table);
/* The same of a change of the threshold. */
void capacity_text_change(
    const struct capacity_change *change, struct json_value *array, struct tool_table *table);
