/* See dev_settings.h. The tables are made from the roles' own config.def, so a name or a value that
 * a node would refuse is refused before anything starts. */
#include "tools/dev/dev_settings.h"

#include <strings.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_file.h"

#define CONFIG_NAME dev_meta_config
#define CONFIG_DEF  "meta/config.def"
#include "base/config/config_table.h"
#define CONFIG_NAME dev_meta_config
#define CONFIG_DEF  "meta/config.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"
#define CONFIG_NAME dev_storage_config
#define CONFIG_DEF  "storage/config.def"
#include "base/config/config_table.h"
#define CONFIG_NAME dev_storage_config
#define CONFIG_DEF  "storage/config.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"
#define CONFIG_NAME dev_compute_config
#define CONFIG_DEF  "compute/config.def"
#include "base/config/config_table.h"
#define CONFIG_NAME dev_compute_config
#define CONFIG_DEF  "compute/config.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"

#define ENTRIES_MAX 128 /* of one role */
#define NAME_BYTES  64
#define LINE_BYTES  (NAME_BYTES + CONFIG_TEXT_BYTES_MAX + 16)

union targets {
    struct dev_meta_config meta;
    struct dev_storage_config storage;
    struct dev_compute_config compute;
};

struct setting {
    char text[LINE_BYTES]; /* "log-level = \"debug\"\n"; empty: not set */
    bool has_role;
};

struct reading {
    struct admin *admin;
    const char *path;
    unsigned line;
    union targets target;
    struct setting settings[META_ROLE_COMPUTE + 1][ENTRIES_MAX];
};

static const struct config_table *const tables[] = { [META_ROLE_META] = &dev_meta_config_table,
    [META_ROLE_STORAGE] = &dev_storage_config_table,
    [META_ROLE_COMPUTE] = &dev_compute_config_table };

/* What `dev up` says on each node's command line, which goes before a file. */
static bool is_managed(const char *name)
{
    static const char *const names[] = { "advertise", "allow-clear", "bootstrap", "cluster", "data",
        "dev-container", "enrol-only", "http", "insecure", "join", "listen", "max-compute",
        "max-storage", "meta", "min-compute", "name", "provisioner", "raft", "rpc", "rpc-advertise",
        "tls", "token", "token-file", "voter", "voters" };

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcmp(name, names[i]) == 0)
            return true;
    }
    return false;
}

/* Some settings matter only for nodes that join by a token or come from `cluster init`, and those
 * of `dev up` do neither. This gives the hint for such a setting, and NULL for all others. */
static const char *instead_of(const char *name)
{
    static const char *const hints[][2] = {
        { "first-instance", "`tidectl instance create` creates more instances" },
        { "first-region", "--region sets the region" },
        { "join-wait", "--timeout limits how long the start may take" },
        { "public-names", "--advertise adds a name to the certificate" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(hints); i++) {
        if (strcmp(name, hints[i][0]) == 0)
            return hints[i][1];
    }
    return NULL;
}

#define REFUSE(reading, hint, why, ...)                                                            \
    admin_fail((reading)->admin, ADMIN_USAGE, (reading)->path, hint, "line %u: " why,              \
        (reading)->line, ##__VA_ARGS__)

static int refuse_unknown(const struct reading *reading, const char *typed)
{
    char nearest[2 * NAME_BYTES] = "", candidate[2 * NAME_BYTES];
    size_t nearest_distance = strlen(typed) / 3 + 2; /* farther is no typing error */

    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        const struct config_table *table = tables[role];

        for (uint32_t i = 0; i < table->count; i++) {
            const char *name = table->entries[i].name;

            if (is_managed(name))
                continue;
            (void)text_format(candidate, sizeof(candidate), "%s%s%s",
                strchr(typed, '.') == NULL ? "" : dev_role_name((enum meta_role)role),
                strchr(typed, '.') == NULL ? "" : ".", name);
            size_t distance = config_distance(bytes_from_text(typed), candidate);
            if (distance < nearest_distance) {
                nearest_distance = distance;
                (void)text_copy(nearest, sizeof(nearest), bytes_from_text(candidate));
            }
        }
    }
    return REFUSE(reading,
        "docs/reference/config.md lists all settings; the prefix meta., storage. or compute. "
        "selects a role",
        "%s: there is no such setting%s%s%s", typed, nearest[0] == 0 ? "" : "; did you mean ",
        nearest, nearest[0] == 0 ? "" : "?");
}

/* The one text that may stand in a file: config.def does not say what is in it. */
static bool is_level(struct bytes value)
{
    static const char *const names[] = { "debug", "info", "warn", "error" };

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (value.size_bytes == strlen(names[i]) &&
            strncasecmp((const char *)value.base, names[i], value.size_bytes) == 0)
            return true;
    }
    return false;
}

/* One setting of one role. */
static int take(
    struct reading *reading, enum meta_role role, uint32_t index, struct bytes value, bool has_role)
{
    const struct config_table *table = tables[role];
    const char *name = table->entries[index].name;
    struct setting *setting = &reading->settings[role][index];
    struct config_error error = { "" };
    char line[LINE_BYTES];
    char quote =
        value.size_bytes > 0 && memchr(value.base, '"', value.size_bytes) != NULL ? '\'' : '"';

    if (is_managed(name))
        return REFUSE(reading, "use the flags of `dev up` instead; -h lists them",
            "%s: `dev up` manages this setting", name);
    if (instead_of(name) != NULL)
        return REFUSE(
            reading, instead_of(name), "%s: this setting has no effect under `dev up`", name);
    if (setting->text[0] != 0 && setting->has_role == has_role)
        return REFUSE(reading, NULL, "%s: this setting is given twice", name);
    if (!text_format(line, sizeof(line), "%s = %c%.*s%c\n", name, quote, ADMIN_TEXT(value), quote))
        return REFUSE(reading, NULL, "%s: the value is too long", name);
    config_defaults(table, &reading->target);
    if (config_parse_text(table, &reading->target, line, &error) != STATUS_OK) {
        const char *sentence = strstr(error.text, ": "); /* behind "line 1" */

        return REFUSE(reading, NULL, "%s", sentence == NULL ? error.text : sentence + 2);
    }
    if (strcmp(name, "log-level") == 0 && !is_level(value))
        return REFUSE(reading, NULL, "log-level: the value must be debug, info, warn or error");
    if (setting->text[0] != 0 && !has_role)
        return ADMIN_DONE; /* the role's own line wins, wherever it stands */
    (void)text_copy(setting->text, sizeof(setting->text), bytes_from_text(line));
    setting->has_role = has_role;
    return ADMIN_DONE;
}

/* Storage.Volume_Bytes is storage.volume-bytes. */
static bool name_make(struct bytes typed, char *out)
{
    bool fits = text_copy(out, NAME_BYTES, typed);

    for (; *out != 0; out++) {
        if (*out >= 'A' && *out <= 'Z')
            *out = (char)(*out - 'A' + 'a');
        if (*out == '_')
            *out = '-';
    }
    return fits;
}

static int take_line(struct reading *reading, struct bytes line)
{
    struct bytes typed, value;
    char name[NAME_BYTES];
    bool is_known = false;

    if (config_split_line(line, &typed, &value) != STATUS_OK)
        return REFUSE(
            reading, "for example, storage.volume-bytes = 32MiB", "expected `name = value`");
    if (typed.size_bytes == 0)
        return ADMIN_DONE;
    if (!name_make(typed, name))
        return refuse_unknown(reading, name);
    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        const struct config_table *table = tables[role];
        const char *role_name = dev_role_name((enum meta_role)role);
        size_t role_bytes = strlen(role_name);
        bool has_role = strncmp(name, role_name, role_bytes) == 0 && name[role_bytes] == '.';
        const char *rest = has_role ? name + role_bytes + 1 : name;

        ASSERT(table->count <= ENTRIES_MAX);
        for (uint32_t i = 0; i < table->count; i++) {
            if (strcmp(rest, table->entries[i].name) != 0)
                continue;
            is_known = true;
            ADMIN_TRY(take(reading, (enum meta_role)role, i, value, has_role));
        }
    }
    return is_known ? ADMIN_DONE : refuse_unknown(reading, name);
}

static char *role_text(const struct reading *reading, enum meta_role role)
{
    struct mem *mem = reading->admin->mem;
    char *text = NULL;
    size_t used = 0;

    for (uint32_t i = 0; i < tables[role]->count; i++) {
        const char *line = reading->settings[role][i].text;
        size_t line_bytes = strlen(line);

        if (line_bytes == 0)
            continue;
        text = (char *)mem_realloc(mem, text, used + line_bytes + 1);
        memcpy(text + used, line, line_bytes + 1);
        used += line_bytes;
    }
    return text;
}

int dev_settings_read(struct admin *admin, const struct admin_args *args, struct dev_settings *out)
{
    const char *path = admin_args_text(args, "config", NULL);
    char *text = NULL;
    size_t text_bytes = 0;
    int code = ADMIN_DONE;

    memset(out, 0, sizeof(*out));
    if (path == NULL)
        return ADMIN_DONE;
    enum status status = admin_file_load(admin, path, &text, &text_bytes);
    if (status == STATUS_OK && strlen(text) != text_bytes)
        status = STATUS_INVALID;
    if (status != STATUS_OK) {
        mem_free(admin->mem, text);
        return admin_fail(admin, admin_code_of(status), path,
            "--config must name a file of settings", "%s",
            status == STATUS_INVALID ? "the file is not a text file" : status_text(status));
    }
    struct reading *reading = (struct reading *)mem_alloc(admin->mem, sizeof(*reading));
    reading->admin = admin;
    reading->path = path;
    for (const char *at = text; code == ADMIN_DONE && *at != 0;) {
        size_t line_bytes = strcspn(at, "\n");

        reading->line++;
        code = take_line(reading, bytes_make(at, line_bytes));
        at += line_bytes + (at[line_bytes] == '\n');
    }
    out->is_given = true;
    for (unsigned role = META_ROLE_META; code == ADMIN_DONE && role <= META_ROLE_COMPUTE; role++)
        out->texts[role] = role_text(reading, (enum meta_role)role);
    mem_free(admin->mem, reading);
    mem_free(admin->mem, text);
    return code;
}

bool dev_settings_path(
    const struct dev_cluster *cluster, enum meta_role role, char *out, size_t out_bytes)
{
    dev_path(cluster, out, out_bytes, "%s.conf", dev_role_name(role));
    return access(out, F_OK) == 0;
}

int dev_settings_write(
    struct admin *admin, const struct dev_settings *settings, const struct dev_cluster *cluster)
{
    char path[DEV_PATH_BYTES];
    bool has_ended = false;

    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        const char *text = settings->texts[role];

        (void)dev_settings_path(cluster, (enum meta_role)role, path, sizeof(path));
        if (text == NULL) {
            has_ended = unlink(path) == 0 || has_ended;
            continue;
        }
        enum status status = admin_file_replace(path, bytes_from_text(text), 0600);
        if (status != STATUS_OK)
            return admin_fail(admin, admin_code_of(status), path, NULL, "%s", status_text(status));
    }
    if (has_ended && !settings->is_given)
        admin_note(admin,
            "note: the settings of the last start no longer apply; use --config FILE to apply "
            "them again");
    return ADMIN_DONE;
}

/* The line of a setting; empty: there is none. */
static struct bytes line_of(const char *text, const char *name)
{
    size_t name_bytes = strlen(name);

    while (text != NULL && *text != 0) {
        size_t line_bytes = strcspn(text, "\n");

        if (strncmp(text, name, name_bytes) == 0 && text[name_bytes] == ' ')
            return bytes_make(text, line_bytes);
        text += line_bytes + (text[line_bytes] == '\n');
    }
    return BYTES_NONE;
}

/* Returns false if `text` has no line for that setting. */
static bool value_of(const char *text, const char *name, struct bytes *out)
{
    struct bytes found;

    return config_split_line(line_of(text, name), &found, out) == STATUS_OK && found.size_bytes > 0;
}

bool dev_settings_choose_ports(struct admin *admin, const struct dev_cluster *cluster)
{
    char path[DEV_PATH_BYTES], *text = NULL;
    size_t text_bytes;
    struct bytes value;
    bool is_chosen = dev_settings_path(cluster, META_ROLE_COMPUTE, path, sizeof(path)) &&
                     admin_file_load(admin, path, &text, &text_bytes) == STATUS_OK &&
                     value_of(text, "remoting-ports", &value) && !bytes_equal_text(value, "auto");

    mem_free(admin->mem, text);
    return is_chosen;
}

uint64_t dev_settings_number(
    const struct dev_settings *settings, enum meta_role role, const char *name)
{
    struct bytes value;
    char text[CONFIG_NUMBER_BYTES];
    uint64_t number;

    if (!value_of(settings->texts[role], name, &value) || !text_copy(text, sizeof(text), value) ||
        config_parse_size(text, &number) != STATUS_OK)
        return 0;
    return number;
}

/* 64MiB is 67108864, INFO is info, and a default that is written down is the default. */
static bool is_same(
    const struct config_entry *entry, const union targets *some, const union targets *others)
{
    const char *a = (const char *)some + entry->offset, *b = (const char *)others + entry->offset;

    switch (entry->type) {
    case CONFIG_TYPE_U64:
    case CONFIG_TYPE_DURATION:
        return memcmp(a, b, sizeof(uint64_t)) == 0;
    case CONFIG_TYPE_BOOL:
        return *a == *b;
    case CONFIG_TYPE_TEXT:
        break;
    }
    return strcasecmp(a, b) == 0;
}

/* Every difference is said. */
static int compare_role(
    struct admin *admin, enum meta_role role, const char *asked, const char *running)
{
    const struct config_table *table = tables[role];
    union targets *targets = (union targets *)mem_alloc(admin->mem, 2 * sizeof(*targets));
    const char *const texts[] = { asked, running };
    struct config_error error = { "" };
    int code = ADMIN_DONE;

    for (unsigned i = 0; i < ARRAY_COUNT(texts); i++) {
        config_defaults(table, &targets[i]);
        if (texts[i] != NULL &&
            config_parse_text(table, &targets[i], texts[i], &error) != STATUS_OK)
            code = admin_fail(admin, ADMIN_CONFLICT, "--config", DEV_HINT_DOWN,
                "%s.conf in the cluster's directory: %s", dev_role_name(role), error.text);
    }
    for (uint32_t i = 0; i < table->count; i++) {
        if (is_same(&table->entries[i], &targets[0], &targets[1]))
            continue;
        struct bytes line = line_of(asked, table->entries[i].name);
        bool is_asked = line.size_bytes > 0;
        if (!is_asked)
            line = line_of(running, table->entries[i].name);
        code = admin_fail(admin, ADMIN_CONFLICT, "--config", DEV_HINT_DOWN,
            "the cluster runs with%s %s.%.*s", is_asked ? "out" : "", dev_role_name(role),
            ADMIN_TEXT(line));
    }
    mem_free(admin->mem, targets);
    return code;
}

int dev_settings_compare(
    struct admin *admin, const struct dev_settings *settings, const struct dev_cluster *cluster)
{
    char path[DEV_PATH_BYTES];
    int code = ADMIN_DONE;

    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        char *running = NULL;
        size_t running_bytes;

        (void)dev_settings_path(cluster, (enum meta_role)role, path, sizeof(path));
        enum status status = admin_file_load(admin, path, &running, &running_bytes);
        if (status != STATUS_OK && status != STATUS_NOT_FOUND)
            return admin_fail(admin, admin_code_of(status), path, NULL, "%s", status_text(status));
        if (compare_role(admin, (enum meta_role)role, settings->texts[role], running) != ADMIN_DONE)
            code = ADMIN_CONFLICT;
        mem_free(admin->mem, running);
    }
    return code;
}
