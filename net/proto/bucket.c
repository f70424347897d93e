/* Checks and codecs of a bucket's settings. The texts become parts of URLs and HTTP headers, so
 * each has a list of allowed characters. */
#include "net/proto/bucket.h"

#include "base/text.h"
#include "net/proto/format.h"

#define DIGITS       "0123456789"
#define LOWER_CASE   "abcdefghijklmnopqrstuvwxyz"
#define ALPHANUMERIC DIGITS LOWER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define URL_FORM     "http[s]://HOST[:PORT]/BUCKET[/PREFIX]"

/* The texts of the settings, in the order of the wire format. */
static const size_t text_positions[] = {
    offsetof(struct bucket_settings, url),
    offsetof(struct bucket_settings, region),
    offsetof(struct bucket_settings, credentials_file),
    offsetof(struct bucket_settings, profile),
    offsetof(struct bucket_settings, ca_file),
    offsetof(struct bucket_settings, kms_key),
};
static_assert(
    (ARRAY_COUNT(text_positions) + 1) * (BUCKET_TEXT_BYTES + 1) + 2 + 5 * sizeof(uint64_t) <=
        BUCKET_SETTINGS_BYTES,
    "the longest settings fit");

static bool has_only(const char *text, const char *allowed)
{
    return text[strspn(text, allowed)] == 0;
}

/* Returns the size of the bracketed IPv6 address at the start of `text`, or 0. */
static size_t ipv6_size(const char *text)
{
    const char *at = text + 1;
    bool has_gap = strncmp(at, "::", 2) == 0;
    unsigned group_count = 0;

    for (at += has_gap ? 2 : 0; *at != ']'; group_count++) {
        size_t digit_count = strspn(at, DIGITS "abcdefABCDEF");

        if (digit_count == 0 || digit_count > 4)
            return 0;
        at += digit_count;
        if (!has_gap && strncmp(at, "::", 2) == 0) {
            has_gap = true;
            at += 2;
        } else if (at[0] == ':' && at[1] != ']') {
            at++;
        }
    }
    return (has_gap ? group_count < 8 : group_count == 8) ? (size_t)(at + 1 - text) : 0;
}

static const char *authority_parse(const char *text, struct bytes *out)
{
    size_t size_bytes = text[0] == '[' ? ipv6_size(text) : strspn(text, ALPHANUMERIC ".-_");
    uint64_t port = 0;

    if (size_bytes == 0 || strchr(".-", text[0]) != NULL || strchr(":/", text[size_bytes]) == NULL)
        return "the URL's host must be a name, an IPv4 address, or an IPv6 address in brackets";
    if (text[size_bytes] == ':') {
        const char *digits = text + size_bytes + 1;
        size_t digit_count = strcspn(digits, "/");

        if (text_parse_u64(bytes_make(digits, digit_count), &port) != STATUS_OK || port == 0 ||
            port > UINT16_MAX)
            return "the URL's port must be a number from 1 to 65535";
        size_bytes += 1 + digit_count;
    }
    *out = bytes_make(text, size_bytes);
    return NULL;
}

/* `path` is what follows the authority. */
static const char *path_parse(const char *path, struct bucket_url *url)
{
    if (path[0] == 0 || path[1] == 0)
        return "the URL names no bucket; use " URL_FORM ", also for the virtual-host style";
    const char *name = path + 1;
    size_t name_bytes = strcspn(name, "/");
    if (name_bytes == 0 || strspn(name, ALPHANUMERIC ".-_~:") != name_bytes)
        return "a bucket's name may contain only ASCII letters, digits and the characters .-_~:";
    const char *prefix = name + name_bytes + (name[name_bytes] == '/');
    if (!has_only(prefix, ALPHANUMERIC "/.-_="))
        return "the URL's prefix may contain only ASCII letters, digits and the characters /.-_=";
    if (strstr(path, "//") != NULL || strstr(path, "/./") != NULL ||
        strcmp(path + strlen(path) - 2, "/.") == 0)
        return "no part of the URL's prefix may be empty or a single dot";
    url->name = bytes_make(name, name_bytes);
    url->prefix = bytes_from_text(prefix);
    if (prefix[0] != 0 && prefix[url->prefix.size_bytes - 1] == '/')
        url->prefix.size_bytes--;
    return NULL;
}

const char *bucket_url_parse(const char *text, struct bucket_url *out)
{
    struct bucket_url url = { .is_tls = strncmp(text, "https://", strlen("https://")) == 0 };

    if (!url.is_tls && strncmp(text, "http://", strlen("http://")) != 0)
        return "the URL must have the form " URL_FORM;
    if (strlen(text) >= BUCKET_TEXT_BYTES)
        return "the URL is longer than 255 bytes";
    if (strchr(text, '@') != NULL)
        return "the URL must not contain a user or a password; put the keys in the credentials "
               "file";
    if (strpbrk(text, "?#") != NULL)
        return "the URL must not have a query or a fragment";
    if (strstr(text, "..") != NULL)
        return "the URL must not contain two dots in a row";
    const char *rest = text + strlen(url.is_tls ? "https://" : "http://");
    const char *problem = authority_parse(rest, &url.authority);
    if (problem == NULL)
        problem = path_parse(rest + url.authority.size_bytes, &url);
    if (problem == NULL)
        *out = url;
    return problem;
}

const char *bucket_proxy_check(const char *text)
{
    const size_t scheme_bytes = strlen("http://");
    struct bytes authority;

    if (strncmp(text, "http://", scheme_bytes) != 0 ||
        authority_parse(text + scheme_bytes, &authority) != NULL)
        return "the proxy must have the form http://HOST:PORT, without a user or a password";
    const char *rest = text + scheme_bytes + authority.size_bytes, *port = strrchr(text, ':');
    if (rest[rest[0] == '/'] != 0 || port < text + scheme_bytes || strchr(port, ']') != NULL)
        return "the proxy must have a port and no path, as in http://proxy.example.com:3128";
    return NULL;
}

/* Returns true if the name follows Amazon's rules. */
static bool has_plain_name(const struct bucket_url *url)
{
    const char *name = (const char *)url->name.base;
    size_t name_bytes = url->name.size_bytes;

    return name_bytes >= 3 && name_bytes <= 63 &&
           strspn(name, LOWER_CASE DIGITS ".-") == name_bytes && strchr(".-", name[0]) == NULL &&
           strchr(".-", name[name_bytes - 1]) == NULL;
}

static bool has_extension(const struct bucket_settings *settings)
{
    return settings->proxy[0] != 0 || settings->within_ms != 0 || settings->upload_rate != 0;
}

uint32_t bucket_settings_format(const struct bucket_settings *settings)
{
    struct bucket_url url;
    bool is_plain = bucket_url_parse(settings->url, &url) == NULL && has_plain_name(&url);

    return is_plain && !has_extension(settings) ? FORMAT_COLD : FORMAT_CUSTODY;
}

void bucket_rules_text(uint64_t expiry_days, uint64_t archive_days, char out[BUCKET_REASON_BYTES])
{
    bool expires = expiry_days != 0 && (archive_days == 0 || expiry_days <= archive_days);

    out[0] = 0;
    if (expiry_days != 0 || archive_days != 0)
        (void)text_format(out, BUCKET_REASON_BYTES,
            BUCKET_RULES_TEXT " %s objects after %llu d. Their messages then %s.",
            expires ? "expires" : "archives",
            (unsigned long long)(expires ? expiry_days : archive_days),
            expires ? "are lost, whatever the retention is" : "cannot be read");
}

static bool is_clean_text(const char *text)
{
    for (size_t i = 0; i < BUCKET_TEXT_BYTES; i++) {
        if (text[i] == 0)
            return text_is_utf8(bytes_make(text, i));
        if ((uint8_t)text[i] < ' ' || text[i] == 0x7F)
            return false;
    }
    return false;
}

const char *bucket_settings_check(const struct bucket_settings *settings)
{
    struct bucket_url url;

    for (size_t i = 0; i < ARRAY_COUNT(text_positions); i++) {
        if (!is_clean_text((const char *)settings + text_positions[i]))
            return "each setting must be at most 255 bytes of UTF-8 without control characters";
    }
    const char *problem = bucket_url_parse(settings->url, &url);
    if (problem == NULL && settings->proxy[0] != 0)
        problem = bucket_proxy_check(is_clean_text(settings->proxy) ? settings->proxy : "");
    if (problem != NULL)
        return problem;
    if (settings->upload_rate != 0 && settings->upload_rate < BUCKET_RATE_MIN)
        return "the upload rate must be at least 64KiB, or 0 for no limit";
    if (settings->style > BUCKET_STYLE_VIRTUAL_HOST)
        return "the addressing style is unknown";
    const char *host = (const char *)url.authority.base;
    bool is_address = host[0] == '[' || strspn(host, DIGITS ".:") == url.authority.size_bytes;
    if (settings->style == BUCKET_STYLE_VIRTUAL_HOST && is_address)
        return "the virtual-host style needs a host name; use the path style with an IP address";
    if (settings->style == BUCKET_STYLE_VIRTUAL_HOST &&
        strspn((const char *)url.name.base, LOWER_CASE DIGITS ".-_") != url.name.size_bytes)
        return "this bucket's name cannot be a part of a host name; use the path style";
    if (settings->region[0] == 0 || !has_only(settings->region, ALPHANUMERIC "-_."))
        return "the region must be a name such as us-east-1";
    if (settings->credentials_file[0] != '/')
        return "the credentials file must have an absolute path";
    if (settings->profile[0] == 0 || strpbrk(settings->profile, "[]") != NULL)
        return "the profile must name a section of the credentials file, without the brackets";
    if (settings->ca_file[0] != 0 && settings->ca_file[0] != '/')
        return "the CA file must have an absolute path";
    if (settings->ca_file[0] != 0 && !url.is_tls)
        return "a CA file needs a URL that begins with https://";
    if (settings->encryption > BUCKET_ENCRYPTION_KMS)
        return "the kind of encryption is unknown";
    if (settings->kms_key[0] != 0 && settings->encryption != BUCKET_ENCRYPTION_KMS)
        return "a KMS key needs KMS encryption";
    if (!has_only(settings->kms_key, ALPHANUMERIC ":/-_."))
        return "the KMS key may contain only ASCII letters, digits and the characters :/-_.";
    return settings->generation == 0 ? "the generation must not be 0" : NULL;
}

void bucket_settings_encode(struct writer *out, const struct bucket_settings *settings)
{
    for (size_t i = 0; i < ARRAY_COUNT(text_positions); i++)
        writer_blob(out, bytes_from_text((const char *)settings + text_positions[i]));
    writer_u8(out, settings->style);
    writer_u8(out, settings->encryption);
    writer_u64_le(out, settings->keep_local_ms);
    writer_u64_le(out, settings->grace_ms);
    writer_u64_le(out, settings->generation);
    if (!has_extension(settings))
        return;
    writer_blob(out, bytes_from_text(settings->proxy));
    writer_u64_le(out, settings->within_ms);
    writer_u64_le(out, settings->upload_rate);
}

static enum status read_text(struct reader *in, char *out, size_t out_bytes)
{
    struct bytes text;

    TRY(reader_blob(in, out_bytes - 1, &text));
    (void)text_copy(out, out_bytes, text);
    return strlen(out) == text.size_bytes ? STATUS_OK : STATUS_INVALID;
}

enum status bucket_settings_decode(struct bytes in, struct bucket_settings *out)
{
    struct reader reader = { in };
    struct bucket_settings settings;

    memset(&settings, 0, sizeof(settings));
    for (size_t i = 0; i < ARRAY_COUNT(text_positions); i++)
        TRY(read_text(&reader, (char *)&settings + text_positions[i], BUCKET_TEXT_BYTES));
    TRY(reader_u8(&reader, &settings.style));
    TRY(reader_u8(&reader, &settings.encryption));
    TRY(reader_u64_le(&reader, &settings.keep_local_ms));
    TRY(reader_u64_le(&reader, &settings.grace_ms));
    TRY(reader_u64_le(&reader, &settings.generation));
    if (reader_left(&reader) != 0) {
        TRY(read_text(&reader, settings.proxy, sizeof(settings.proxy)));
        TRY(reader_u64_le(&reader, &settings.within_ms));
        TRY(reader_u64_le(&reader, &settings.upload_rate));
        if (!has_extension(&settings))
            return STATUS_INVALID;
    }
    if (reader_left(&reader) != 0 || bucket_settings_check(&settings) != NULL)
        return STATUS_INVALID;
    memcpy(out, &settings, sizeof(settings));
    return STATUS_OK;
}

const char *bucket_fault_name(enum bucket_fault fault)
{
    static const char *const names[] = {
#define X(NAME, name) name,
        BUCKET_FAULTS(X)
#undef X
    };

    return fault < BUCKET_FAULT_COUNT ? names[fault] : "unknown";
}

void bucket_outcome_encode(struct writer *out, const struct bucket_outcome *outcome)
{
    writer_u8(out, (uint8_t)outcome->fault);
    writer_blob(out, bytes_from_text(outcome->reason));
}

enum status bucket_outcome_decode(struct bytes in, struct bucket_outcome *out)
{
    struct reader reader = { in };
    struct bucket_outcome outcome = { .fault = BUCKET_FAULT_NONE };
    uint8_t fault;

    TRY(reader_u8(&reader, &fault));
    TRY(read_text(&reader, outcome.reason, sizeof(outcome.reason)));
    if (fault >= BUCKET_FAULT_COUNT || reader_left(&reader) != 0 ||
        !text_is_printable_ascii(bytes_from_text(outcome.reason)))
        return STATUS_INVALID;
    outcome.fault = (enum bucket_fault)fault;
    *out = outcome;
    return STATUS_OK;
}
