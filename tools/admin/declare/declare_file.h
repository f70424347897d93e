/* The file of `tidectl apply` and `tidectl export` (docs/operating/apply.md): the settings, topics,
 * groups and access rules that an instance should have. Reading it needs no cluster. */
#pragma once

#include "base/arena.h"
#include "net/proto/access_rule.h"
#include "tools/admin/tenants/row_settings.h"

#define DECLARE_ERRORS_MAX  20u /* further ones are only counted */
#define DECLARE_ERROR_BYTES 384
#define DECLARE_RULES_TOO_LARGE                                                                    \
    "the rules of user %.64s would take more than %u bytes; replace several names with a prefix "  \
    "that ends in *"

/* A topic or a group. Omitted settings have their defaults, and an omitted queue count is 0. */
struct declare_row {
    struct meta_row row;
    const char *name;
    uint32_t line;
    uint32_t setting_lines[ROW_SETTINGS_MAX]; /* `line` for an omitted one */
    bool is_given[ROW_SETTINGS_MAX];
};

struct declare_rule {
    struct access_rule rule;
    const char *user;
    uint32_t line;
};

struct declare_section {
    bool is_present;
    bool is_blank; /* its heading has nothing below it, not even [] */
    uint32_t line, count;
    struct declare_row *rows;   /* of topics and groups; sorted by name */
    struct declare_rule *rules; /* of rules; sorted by user */
};

struct declare_error {
    uint32_t line; /* 0: it concerns the whole file */
    enum admin_code code;
    char text[DECLARE_ERROR_BYTES];
};

struct declare_file {
    struct mem *mem;
    struct arena arena;
    struct declare_section topics, groups, rules;
    struct declare_row instance; /* an omitted setting is 0, and stays as it is */
    struct declare_error errors[DECLARE_ERRORS_MAX];
    uint32_t error_count;
};

/* The file is valid if out->error_count is 0. The caller frees it in either case. */
void declare_file_read(struct mem *mem, struct bytes text, struct declare_file *out);
void declare_file_free(struct declare_file *file);
void declare_file_refuse(struct declare_file *file, enum admin_code code, uint32_t line,
    const char *format, ...) PRINTF_LIKE(4, 5);
/* Passes the file's errors to the session in the order of their lines, and returns the code of the
 * first. `name` is what the user calls the file. */
int declare_file_report(struct admin *admin, struct declare_file *file, const char *name);

/* Returns the actions of all rules in `rules` that differ from `like` only in their actions and in
 * the order of their networks. There may be several, because `acl grant` tells two orders apart. */
unsigned declare_file_actions_of(struct bytes rules, const struct access_rule *like);
bool declare_file_has_allow_rule(struct bytes rules);
