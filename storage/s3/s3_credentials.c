/* Reads the keys of one profile, or their source. Other settings are ignored. */
#include "storage/s3/s3_credentials.h"

#include <strings.h>

#include "base/text.h"
#include "net/proto/bucket.h"

static bool is_named(struct bytes key, const char *name)
{
    return key.size_bytes == strlen(name) &&
           strncasecmp((const char *)key.base, name, key.size_bytes) == 0;
}

/* Removes the blanks, the quotes and the comment around a value. */
static struct bytes value_trim(const char *text)
{
    struct bytes value = text_trim(bytes_from_text(text));

    if (value.size_bytes >= 2 && (value.base[0] == '"' || value.base[0] == '\'')) {
        const uint8_t *end =
            (const uint8_t *)memchr(value.base + 1, value.base[0], value.size_bytes - 1);

        if (end != NULL)
            return bytes_make(value.base + 1, (size_t)(end - value.base - 1));
    }
    for (size_t i = 1; i < value.size_bytes; i++) {
        if (strchr("#;", value.base[i]) != NULL && strchr(" \t", value.base[i - 1]) != NULL)
            return text_trim(bytes_make(value.base, i));
    }
    return value;
}

static bool value_store(struct bytes value, const char *forbidden, char *out, size_t out_bytes)
{
    memset(out, 0, out_bytes);
    return text_is_printable_ascii(value) && text_copy(out, out_bytes, value) &&
           strpbrk(out, forbidden) == NULL;
}

bool s3_credentials_set(struct s3_credentials *out, struct bytes name, struct bytes value)
{
    if (is_named(name, "aws_access_key_id"))
        return value_store(value, " ,", out->access_key, sizeof(out->access_key));
    if (is_named(name, "aws_secret_access_key"))
        return value_store(value, "", out->secret, sizeof(out->secret));
    if (is_named(name, "aws_session_token") || is_named(name, "aws_security_token"))
        return value_store(value, " ", out->token, sizeof(out->token));
    return true;
}

/* Returns false if the line gives a known setting an invalid value. */
static bool line_parse(const char *line, struct s3_credentials *out, struct s3_source *source)
{
    const struct {
        const char *name;
        char *text;
    } settings[] = { { "credential_process", source->process },
        { "web_identity_token_file", source->token_file }, { "role_arn", source->role },
        { "role_session_name", source->session }, { "sts_endpoint", source->endpoint },
        { "sts_proxy", source->proxy }, { "ca_bundle", source->ca_file } };
    size_t key_bytes = strcspn(line, "=:");

    if (line[key_bytes] == 0)
        return true;
    struct bytes key = text_trim(bytes_make(line, key_bytes));
    struct bytes value = value_trim(line + key_bytes + 1);
    for (size_t i = 0; i < ARRAY_COUNT(settings); i++) {
        if (!is_named(key, settings[i].name))
            continue;
        if (settings[i].text == source->process) /* Its quotes belong to its words. */
            value = text_trim(bytes_from_text(line + key_bytes + 1));
        memset(settings[i].text, 0, S3_SOURCE_BYTES);
        if (!text_copy(settings[i].text, S3_SOURCE_BYTES, value))
            settings[i].text[0] = 0;
    }
    return s3_credentials_set(out, key, value);
}

static const char *source_check(const struct s3_source *source)
{
    const char *endpoint = source->endpoint;

    if (source->token_file[0] == 0)
        return source->process[0] != 0 ? NULL
                                       : "the profile has no aws_access_key_id, credential_process "
                                         "or web_identity_token_file";
    if ((strncmp(endpoint, "https://", strlen("https://")) != 0 &&
            strncmp(endpoint, "http://", strlen("http://")) != 0) ||
        !text_is_printable_ascii(bytes_from_text(endpoint)) || strpbrk(endpoint, " @") != NULL)
        return "the profile needs an sts_endpoint, such as https://sts.REGION.amazonaws.com";
    if (source->proxy[0] != 0 && bucket_proxy_check(source->proxy) != NULL)
        return "the profile's sts_proxy must have the form http://HOST:PORT";
    return NULL;
}

/* `header` follows a bracket. The form [profile NAME] of AWS's config file is accepted too. */
static bool section_matches(const char *header, const char *profile)
{
    if (strncmp(header, "profile ", strlen("profile ")) == 0)
        header += strlen("profile ");
    return bytes_equal_text(text_trim(bytes_make(header, strcspn(header, "]"))), profile);
}

static const char *lines_parse(
    char *text, const char *profile, struct s3_credentials *out, struct s3_source *source)
{
    bool is_inside = false, is_found = false;
    char *rest = NULL;

    for (char *line = strtok_r(text, "\n", &rest); line != NULL;
        line = strtok_r(NULL, "\n", &rest)) {
        struct bytes trimmed = text_trim(bytes_from_text(line));

        if (trimmed.size_bytes > 0 && trimmed.base[0] == '[') {
            is_inside = section_matches((const char *)trimmed.base + 1, profile);
            is_found |= is_inside;
        } else if (is_inside && !line_parse(line, out, source)) {
            return "a key or the token is too long, or has an invalid character";
        }
    }
    if (!is_found)
        return "it has no [section] with the name that --profile gives";
    if (out->access_key[0] == 0)
        return source_check(source);
    return out->secret[0] == 0 ? "the profile has no aws_secret_access_key" : NULL;
}

const char *s3_credentials_parse(struct mem *mem, struct bytes file, const char *profile,
    struct s3_credentials *out, struct s3_source *source)
{
    size_t text_bytes = TEXT_DECODED_BYTES(file.size_bytes);
    char *text = (char *)mem_alloc(mem, text_bytes);
    struct s3_credentials credentials = { 0 };
    const char *problem = "it is not a text file";

    memset(source, 0, sizeof(*source));
    if (text_decode(file, text, &text_bytes) == STATUS_OK)
        problem = lines_parse(text, profile, &credentials, source);
    if (problem == NULL)
        *out = credentials;
    explicit_bzero(&credentials, sizeof(credentials));
    explicit_bzero(text, text_bytes);
    mem_free(mem, text);
    return problem;
}
