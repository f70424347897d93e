/* See node_files.h. */
#include "net/program/node_files.h"

#include "base/text.h"
#include "net/tls_certificate.h"

/* Kept in `failed`, for the case that it is. */
static const char *path_of(struct node_files *files, const char *name)
{
    if (!text_format(files->failed, sizeof(files->failed), "%s/%s", files->directory, name))
        return ""; /* which nothing opens */
    return files->failed;
}

static MUST_USE enum status read_one(struct node_files *files, const char *name, char *out)
{
    enum status status = env_uv_store_read(path_of(files, name), out, ENROL_PEM_BYTES_MAX);

    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status node_files_load(struct node_files *files)
{
    files->public_key[0] = files->public_certificate[0] = 0;
    TRY(read_one(files, "node.key", files->key));
    TRY(read_one(files, "node.pem", files->certificate));
    TRY(read_one(files, "ca.pem", files->ca));
    if (!files->has_public)
        return STATUS_OK;
    enum status status = read_one(files, "public.pem", files->public_certificate);
    if (status != STATUS_TOO_LARGE) /* a chain, and none of ours */
        TRY(status);
    if (status == STATUS_OK && (files->public_certificate[0] == 0 ||
                                   tls_certificate_is_of(bytes_from_text(files->public_certificate),
                                       bytes_from_text(files->ca))))
        return read_one(files, "public.key", files->public_key);
    files->public_certificate[0] = 0;
    return STATUS_OK;
}

static MUST_USE enum status key_make(struct node_files *files, struct mem *mem, const char *name)
{
    if (env_uv_store_exists(path_of(files, name)))
        return STATUS_OK;
    char *key = tls_key_create(mem);
    enum status status = env_uv_store_replace(path_of(files, name), bytes_from_text(key));
    tls_key_free(mem, key);
    return status;
}

enum status node_files_prepare(struct node_files *files, struct mem *mem)
{
    (void)path_of(files, "");
    TRY(env_uv_store_directory(files->directory));
    TRY(key_make(files, mem, "node.key"));
    if (files->has_public)
        TRY(key_make(files, mem, "public.key"));
    return node_files_load(files);
}

static MUST_USE enum status store_one(
    struct node_files *files, const char *name, const char *before, struct bytes text)
{
    if (text.size_bytes == 0 || bytes_equal_text(text, before))
        return STATUS_OK;
    return env_uv_store_replace(path_of(files, name), text);
}

enum status node_files_store(struct node_files *files, const struct enrol_grant *grant)
{
    TRY(store_one(files, "ca.pem", files->ca, grant->ca));
    TRY(store_one(files, "public.pem", files->public_certificate, grant->public_certificate));
    return store_one(files, "node.pem", files->certificate, grant->certificate);
}

struct enrol_holding node_files_holding(const struct node_files *files, const char *hosts)
{
    return (struct enrol_holding){ .key = bytes_from_text(files->key),
        .certificate = bytes_from_text(files->certificate),
        .ca = bytes_from_text(files->ca),
        .public_key = bytes_from_text(files->public_key),
        .public_certificate = bytes_from_text(files->public_certificate),
        .hosts = bytes_from_text(hosts) };
}

void node_files_wipe(struct node_files *files)
{
    explicit_bzero(files->key, sizeof(files->key));
    explicit_bzero(files->public_key, sizeof(files->public_key));
}

bool node_files_set(char text[NODE_FILES_CONF_BYTES], const char *name, struct bytes value)
{
    char edited[NODE_FILES_CONF_BYTES];
    struct writer out = writer_make(edited, sizeof(edited) - 1);
    struct bytes found, before;

    if (value.size_bytes == 0)
        return true;
    for (size_t i = 0; i < value.size_bytes; i++) {
        if (value.base[i] < ' ' || value.base[i] == '"')
            return false;
    }
    for (const char *at = text; *at != 0;) {
        struct bytes line = bytes_make(at, strcspn(at, "\n"));

        at += line.size_bytes + (at[line.size_bytes] == '\n');
        if (config_split_line(line, &found, &before) == STATUS_OK &&
            bytes_equal_text(found, name)) {
            if (bytes_equal(before, value))
                return true;
            continue;
        }
        writer_bytes(&out, line);
        writer_u8(&out, '\n');
    }
    writer_bytes(&out, bytes_from_text(name));
    writer_bytes(&out, BYTES_LITERAL(" = \""));
    writer_bytes(&out, value);
    writer_bytes(&out, BYTES_LITERAL("\"\n"));
    return !out.failed && value.size_bytes < CONFIG_TEXT_BYTES_MAX &&
           text_copy(text, NODE_FILES_CONF_BYTES, writer_slice(&out));
}
