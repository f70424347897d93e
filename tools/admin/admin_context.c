/* Contexts; see admin_context.h. The file's form is the part of TOML that is one `key = "value"` a
 * line under [contexts.NAME]; other lines are kept as they are. */
#include "tools/admin/admin_context.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/config.h"
#include "base/text.h"
#include "net/json.h"
#include "tools/admin/admin_file.h"

/* The next line without its newline. */
static bool line_next(const char **text, struct bytes *out)
{
    const char *end = strchrnul(*text, '\n');

    if (**text == 0)
        return false;
    *out = bytes_make(*text, (size_t)(end - *text));
    *text = *end == '\n' ? end + 1 : end;
    return true;
}

static bool line_is_section(struct bytes line)
{
    line = text_trim(line);
    return line.size_bytes > 0 && line.base[0] == '[';
}

/* Reads the name of [contexts.dev], also written as [ contexts."dev" ] # why. */
static bool line_context_name(struct bytes line, char *out)
{
    static const char before[] = "[contexts.";
    char found[sizeof(before) + ADMIN_CONTEXT_NAME_BYTES];
    size_t used = 0;

    for (size_t i = 0; i < line.size_bytes && used + 1 < sizeof(found); i++) {
        if (strchr(" \t\"'", line.base[i]) == NULL)
            found[used++] = (char)line.base[i];
        if (line.base[i] == ']')
            break;
    }
    return used >= sizeof(before) && strncasecmp(found, before, sizeof(before) - 1) == 0 &&
           found[used - 1] == ']' &&
           text_copy(out, ADMIN_CONTEXT_NAME_BYTES,
               bytes_make(found + sizeof(before) - 1, used - sizeof(before)));
}

static bool line_is_context(struct bytes line, const char *name)
{
    char found[ADMIN_CONTEXT_NAME_BYTES];

    return line_context_name(line, found) && strcmp(found, name) == 0;
}

bool admin_context_next(const char **text, char *name)
{
    struct bytes line;

    while (line_next(text, &line)) {
        if (line_context_name(text_trim(line), name))
            return true;
    }
    return false;
}

bool admin_context_read(
    const char *text, const char *name, const char *key, char *out, size_t out_bytes)
{
    bool is_inside = name == NULL;
    struct bytes line, found, value;
    uint64_t number; /* a number is no text: TOML has both */

    while (line_next(&text, &line)) {
        if (line_is_section(line)) {
            is_inside = name != NULL && line_is_context(text_trim(line), name);
            continue;
        }
        if (is_inside && config_split_line(line, &found, &value) == STATUS_OK &&
            found.size_bytes == strlen(key) &&
            strncasecmp((const char *)found.base, key, found.size_bytes) == 0)
            return text_parse_u64(value, &number) != STATUS_OK && text_copy(out, out_bytes, value);
    }
    return false;
}

static void text_add(struct mem *mem, char **text, size_t *text_bytes, struct bytes more)
{
    *text = (char *)mem_realloc(mem, *text, *text_bytes + more.size_bytes + 1);
    if (more.size_bytes > 0)
        memcpy(*text + *text_bytes, more.base, more.size_bytes);
    *text_bytes += more.size_bytes;
    (*text)[*text_bytes] = 0;
}

char *admin_context_edit(
    struct mem *mem, const char *text, const char *name, const struct admin_context *context)
{
    char current[256];
    char block[3 * ADMIN_PATH_BYTES + 512];
    char *out = NULL;
    size_t out_bytes = 0;
    struct bytes line;
    bool is_old = false; /* inside the section that is replaced */

    (void)text_format(block, sizeof(block),
        "[contexts.%s]\nmeta = \"%s\"\ntls = \"%s\"\nclient = \"%s\"\n", name, context->meta,
        context->tls, context->client);
    text_add(mem, &out, &out_bytes, BYTES_NONE);
    if (!admin_context_read(text, NULL, "current", current, sizeof(current))) {
        (void)text_format(current, sizeof(current), "current = \"%s\"\n", name);
        text_add(mem, &out, &out_bytes, bytes_from_text(current));
    }
    while (line_next(&text, &line)) {
        if (line_is_section(line))
            is_old = line_is_context(text_trim(line), name);
        if (is_old)
            continue;
        text_add(mem, &out, &out_bytes, line);
        text_add(mem, &out, &out_bytes, BYTES_LITERAL("\n"));
    }
    text_add(mem, &out, &out_bytes, bytes_from_text(block));
    return out;
}

char *admin_context_with_current(struct mem *mem, const char *text, const char *name)
{
    char current[ADMIN_CONTEXT_NAME_BYTES + 16];
    char *out = NULL;
    size_t out_bytes = 0;
    struct bytes line, key, value;
    const char *start = text, *end = text; /* of the line that is replaced; none: at the top */

    for (const char *at = text; line_next(&at, &line) && !line_is_section(line);) {
        if (config_split_line(line, &key, &value) == STATUS_OK && key.size_bytes == strlen("current") &&
            strncasecmp((const char *)key.base, "current", key.size_bytes) == 0) {
            start = (const char *)line.base;
            end = at;
            break;
        }
    }
    (void)text_format(current, sizeof(current), "current = \"%s\"\n", name);
    text_add(mem, &out, &out_bytes, bytes_make(text, (size_t)(start - text)));
    text_add(mem, &out, &out_bytes, bytes_from_text(current));
    text_add(mem, &out, &out_bytes, bytes_from_text(end));
    return out;
}

static bool config_path(char *out, size_t out_bytes, bool make)
{
    const char *file = getenv("TIDEMQ_CONFIG");
    const char *config = getenv("XDG_CONFIG_HOME");
    const char *home = getenv("HOME");
    char folder[ADMIN_PATH_BYTES];

    if (file != NULL && file[0] != 0)
        return text_copy(out, out_bytes, bytes_from_text(file));
    if (config != NULL && config[0] == '/')
        (void)text_copy(folder, sizeof(folder), bytes_from_text(config));
    else if (home != NULL && home[0] == '/')
        (void)text_format(folder, sizeof(folder), "%s/.config", home);
    else
        return false;
    if (make)
        (void)mkdir(folder, 0700);
    if (!text_format(out, out_bytes, "%s/tidemq", folder))
        return false;
    if (make)
        (void)mkdir(out, 0700);
    return text_format(out, out_bytes, "%s/tidemq/config.toml", folder);
}

void admin_context_write(struct admin *admin, const char *name, const struct admin_context *context)
{
    char path[ADMIN_PATH_BYTES];
    char *text = NULL;
    size_t text_bytes;

    if (!config_path(path, sizeof(path), true))
        return;
    enum status status = admin_file_load(admin, path, &text, &text_bytes);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return;
    char *edited = admin_context_edit(admin->mem, text == NULL ? "" : text, name, context);
    if (text == NULL || strcmp(text, edited) != 0) {
        status = admin_file_replace(path, bytes_from_text(edited), 0600);
        if (status != STATUS_OK)
            admin_note(admin, "note: %s could not be written: %s", path, status_text(status));
    }
    mem_free(admin->mem, text);
    mem_free(admin->mem, edited);
}

bool admin_context_path(char *out, size_t out_bytes)
{
    return config_path(out, out_bytes, false);
}

int admin_context_load(struct admin *admin, char *path, char **text)
{
    size_t text_bytes;

    if (!config_path(path, ADMIN_PATH_BYTES, false))
        return admin_fail(admin, ADMIN_USAGE, "config.toml", "set HOME or TIDEMQ_CONFIG",
            "there is no home directory");
    enum status status = admin_file_load(admin, path, text, &text_bytes);
    if (status == STATUS_NOT_FOUND)
        *text = mem_copy_text(admin->mem, "");
    else if (status != STATUS_OK)
        return admin_fail(admin, admin_code_of(status), path, NULL, "%s", status_text(status));
    return ADMIN_DONE;
}

enum status admin_context_select(struct admin *admin, const struct admin_context *context)
{
    char path[ADMIN_PATH_BYTES], before[ADMIN_PATH_BYTES];
    char *text = NULL, *kept = NULL;
    size_t text_bytes, kept_bytes = 0;
    struct bytes line, name, value;
    bool is_top = true;

    if (!config_path(path, sizeof(path), true))
        return STATUS_NOT_FOUND;
    enum status status = admin_file_load(admin, path, &text, &text_bytes);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    text_add(admin->mem, &kept, &kept_bytes, BYTES_NONE);
    for (const char *at = text == NULL ? "" : text; line_next(&at, &line);) {
        is_top = is_top && !line_is_section(line);
        if (is_top && config_split_line(line, &name, &value) == STATUS_OK &&
            bytes_equal_text(name, "current"))
            continue;
        text_add(admin->mem, &kept, &kept_bytes, line);
        text_add(admin->mem, &kept, &kept_bytes, BYTES_LITERAL("\n"));
    }
    if (admin_context_read(kept, context->name, "tls", before, sizeof(before)) &&
        strcmp(before, context->tls) != 0)
        admin_note(admin,
            "note: context %s referred to another cluster; the keys for that cluster remain in %s",
            context->name, before);
    char *edited = admin_context_edit(admin->mem, kept, context->name, context);
    status = admin_file_replace(path, bytes_from_text(edited), 0600);
    mem_free(admin->mem, text);
    mem_free(admin->mem, kept);
    mem_free(admin->mem, edited);
    return status;
}

static bool context_named(const char *text, const char *name, struct admin_context *out)
{
    bool has_meta = admin_context_read(text, name, "meta", out->meta, sizeof(out->meta));
    bool has_tls = admin_context_read(text, name, "tls", out->tls, sizeof(out->tls));
    bool has_client = admin_context_read(text, name, "client", out->client, sizeof(out->client));

    return has_meta || has_tls || has_client;
}

/* What cluster.json says of the metadata service: "host:port[,host:port]". */
static void meta_addresses(const struct json_value *cluster, char *out, size_t out_bytes)
{
    const struct json_value *meta = json_get(cluster, "meta");
    size_t used = 0;

    out[0] = 0;
    for (size_t i = 0; i < json_count(meta); i++) {
        (void)text_format(
            out + used, out_bytes - used, "%s%s", used == 0 ? "" : ",", json_at_text(meta, i, ""));
        used = strlen(out);
    }
}

/* A directory that `dev up` made. NOT_FOUND: there is no cluster in it. */
static MUST_USE enum status context_of_dir(
    struct admin *admin, struct admin_context *out, char *error)
{
    char path[ADMIN_PATH_BYTES];
    struct json_value *cluster = NULL;

    if (!text_format(path, sizeof(path), "%s/cluster.json", admin_dir(admin)))
        return STATUS_TOO_LARGE;
    TRY(admin_file_json(admin, path, &cluster, error));
    meta_addresses(cluster, out->meta, sizeof(out->meta));
    json_release(cluster);
    (void)text_format(out->tls, sizeof(out->tls), "%.900s/operator", admin_dir(admin));
    (void)text_format(out->client, sizeof(out->client), "%.900s/client.json", admin_dir(admin));
    if (out->meta[0] != 0)
        return STATUS_OK;
    (void)text_format(error, JSON_ERROR_BYTES, "it lists no metadata node");
    return STATUS_INVALID;
}

/* `name`, or the selected context when it is NULL. Nothing selected: *out stays empty. */
static int from_file(struct admin *admin, const char *name, struct admin_context *out)
{
    char path[ADMIN_PATH_BYTES] = "config.toml", selected[128];
    char *text = NULL;
    size_t text_bytes;
    bool is_found = false;
    enum status status = STATUS_NOT_FOUND;

    if (config_path(path, sizeof(path), false))
        status = admin_file_load(admin, path, &text, &text_bytes);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return admin_fail(admin, admin_code_of(status), path, NULL, "%s", status_text(status));
    if (text != NULL && name == NULL &&
        admin_context_read(text, NULL, "current", selected, sizeof(selected)))
        name = selected;
    if (text != NULL && name != NULL)
        is_found = context_named(text, name, out);
    if (is_found && admin->place.meta == NULL && admin->place.tls == NULL &&
        !text_copy(out->name, sizeof(out->name), bytes_from_text(name)))
        out->name[0] = 0;
    mem_free(admin->mem, text);
    if (name == NULL || is_found)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_USAGE, name == selected ? path : "--context",
        "`tidectl login` creates a context, and `tidectl dev up` creates one named dev",
        "there is no context %s%s%s", name, name == selected ? "" : " in ",
        name == selected ? ", although this file selects it" : path);
}

/* The cluster that is named first, as admin_context.h says. One that is named and is not there ends
 * the search: the next place would have another cluster. */
static int find(struct admin *admin, struct admin_context *out)
{
    char error[JSON_ERROR_BYTES] = "";

    memset(out, 0, sizeof(*out));
    if (admin->place.context != NULL)
        return from_file(admin, admin->place.context, out);
    ADMIN_TRY(admin_dir_check(admin, admin_dir(admin)));
    enum status status = context_of_dir(admin, out, error);
    if (status == STATUS_OK)
        return ADMIN_DONE;
    if (status == STATUS_NOT_FOUND && admin->place.dir == NULL)
        return from_file(admin, NULL, out);
    if (status == STATUS_NOT_FOUND)
        return admin_fail(admin, ADMIN_NOT_FOUND, admin_dir(admin),
            "create one with `tidectl dev up`, or select another directory with --dir or "
            "TIDEMQ_DIR",
            "this directory contains no cluster");
    return admin_fail(admin, admin_code_of(status), admin_dir(admin),
        "select another cluster with --dir", "cluster.json cannot be used: %s",
        error[0] != 0 ? error : status_text(status));
}

int admin_context_find(struct admin *admin, struct admin_context *out)
{
    bool is_whole = admin->place.meta != NULL && admin->place.tls != NULL;
    int code = ADMIN_DONE;

    memset(out, 0, sizeof(*out));
    if (!is_whole || admin->place.is_said)
        code = find(admin, out);
    if (code != ADMIN_DONE)
        return code;
    if (admin->place.meta != NULL)
        (void)text_copy(out->meta, sizeof(out->meta), bytes_from_text(admin->place.meta));
    if (admin->place.tls != NULL)
        (void)text_copy(out->tls, sizeof(out->tls), bytes_from_text(admin->place.tls));
    return ADMIN_DONE;
}

/* Both names of the loopback host are one: of them only ":port" is compared. */
static struct bytes address_key(const char *text)
{
    static const char *const names[] = { "localhost:", "127.0.0.1:" };
    size_t length = strcspn(text, ",");

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        size_t skipped = strlen(names[i]) - 1;

        if (strncmp(text, names[i], skipped + 1) == 0)
            return bytes_make(text + skipped, length - skipped);
    }
    return bytes_make(text, length);
}

static const char *address_next(const char *text)
{
    text += strcspn(text, ",");
    return text + (*text == ',');
}

/* Is an address of `some` among those of `all`? */
static bool addresses_meet(const char *some, const char *all)
{
    for (; *some != 0; some = address_next(some)) {
        for (const char *at = all; *at != 0; at = address_next(at)) {
            if (bytes_equal(address_key(some), address_key(at)))
                return true;
        }
    }
    return false;
}

/* Is each address of `some` among those of `all`? */
static bool addresses_are_among(const char *some, const char *all)
{
    char one[ADMIN_PATH_BYTES];

    for (; *some != 0; some = address_next(some)) {
        (void)text_copy(one, sizeof(one), bytes_make(some, strcspn(some, ",")));
        if (!addresses_meet(one, all))
            return false;
    }
    return true;
}

void admin_context_learn(struct admin *admin, struct admin_context *context, const char *addresses)
{
    if (context->name[0] == 0 || admin->is_dry_run ||
        (addresses_are_among(context->meta, addresses) &&
            addresses_are_among(addresses, context->meta)))
        return;
    (void)text_copy(context->meta, sizeof(context->meta), bytes_from_text(addresses));
    admin_context_write(admin, context->name, context);
}

int admin_context_client(struct admin *admin, struct admin_context *out)
{
    int code = find(admin, out);

    if (code != ADMIN_DONE || admin->place.meta == NULL ||
        addresses_meet(admin->place.meta, out->meta))
        return code;
    return admin_fail(admin, ADMIN_USAGE, "--meta",
        "give that cluster's client.json with --client FILE, or select the cluster with --context "
        "or --dir",
        "%s does not specify the endpoint for clients", admin->place.meta);
}

bool admin_context_can_save(const struct admin_context *context)
{
    return context->tls[0] != 0 &&
           strncmp(context->client, context->tls, strlen(context->tls)) == 0;
}

const char *admin_context_client_remedy(const struct admin_context *context)
{
    if (admin_context_can_save(context))
        return "write the file with `tidectl user create app --save`, or send as an operator with "
               "`tidectl message send --instance NAME`";
    return "send as an operator with `tidectl message send --instance NAME`, or put a user's "
           "accessKey and secretKey into the file";
}
