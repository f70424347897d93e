/* Engine over the table each module makes from its config.def: name, type, default, minimum,
 * maximum, one sentence. It parses `--name value`, `--name=value` and lines `name = value` of a
 * file, where Log-Level and log_level are log-level and a value may stand in quotes, prints --help,
 * and refuses unknown names, duplicates on the command line and values out of range with one
 * sentence that names the knob, the value and what is allowed.
 *
 * A module's config.def has lines
 *     CONFIG_U64(field, "name", default, min, max, "help")     plain number, or 64KiB, 1GiB
 *     CONFIG_DURATION(field, "name", default_ms, min_ms, max_ms, "help")   90s 15m 250ms; in ms
 *     CONFIG_BOOL(field, "name", default, "help")              --name, --name=false
 *     CONFIG_TEXT(field, "name", "default", "help")            at most CONFIG_TEXT_BYTES_MAX
 * and includes base/config/config_table.h to get its struct and its table. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

#define CONFIG_TEXT_BYTES_MAX 1024
/* As the default of a number whose minimum is above 0, this lets the module choose the value. Users
 * see it and write it as "auto". */
#define CONFIG_AUTO 0

enum config_type { CONFIG_TYPE_U64, CONFIG_TYPE_DURATION, CONFIG_TYPE_BOOL, CONFIG_TYPE_TEXT };

struct config_entry {
    const char *name;
    enum config_type type;
    size_t offset; /* of the field in the module's struct: uint64_t, uint64_t, bool, char[] */
    uint64_t default_number;
    uint64_t minimum;
    uint64_t maximum;
    const char *default_text;
    const char *help;
};

struct config_table {
    const struct config_entry *entries;
    uint32_t count;
};

/* Reason of a refusal, for a person: "--port: 70000 is above 65535". */
struct config_error {
    char text[256];
};

void config_defaults(const struct config_table *table, void *target);
/* argv[0] is skipped. INVALID with `error` filled. --config FILE is not known here: program.c
 * takes it out. Parsing on top of what is set already is how arguments win over a file. */
MUST_USE enum status config_parse_args(const struct config_table *table, void *target, int argc,
    char **argv, struct config_error *error);
MUST_USE enum status config_parse_text(
    const struct config_table *table, void *target, const char *text, struct config_error *error);
/* One line of a file that people edit. `name = value`, either of them in quotes, blanks and a
 * comment (`# why`, behind a blank) around them; a spreadsheet may have put the whole line into
 * quotes and the commas of empty cells behind it. Slices of `line`; an empty name: nothing is on
 * it. INVALID: it is no such line, or a quotation mark is not closed. */
MUST_USE enum status config_split_line(struct bytes line, struct bytes *name, struct bytes *value);
/* Letters to insert, delete or replace between what was typed and a name, to find the nearest. */
size_t config_distance(struct bytes typed, const char *name);
/* "64KiB", "1GiB", "4096"; "250ms", "90s", "15m", "72h". */
MUST_USE enum status config_parse_size(const char *text, uint64_t *out);
MUST_USE enum status config_parse_duration_ms(const char *text, uint64_t *out);
/* The shortest text that config_parse_duration_ms() reads as the same value: "72h", "90m", "250ms".
 * Nothing is rounded. `out` has CONFIG_NUMBER_BYTES. */
#define CONFIG_NUMBER_BYTES 32
void config_format_duration_ms(uint64_t duration_ms, char *out);
void config_format_size(uint64_t size_bytes, char *out); /* the same for config_parse_size() */
/* Help text for --help, one entry a line; the caller's to mem_free. */
char *config_help(const struct config_table *table, struct mem *mem);
