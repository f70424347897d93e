/* See address.h. */
#include "net/address.h"

#include "base/text.h"

enum status address_parse(struct bytes text, uint16_t port, struct env_address *out)
{
    char whole[ADDRESS_TEXT_BYTES + 2];
    struct env_address address;

    text = text_trim(text);
    if (text.size_bytes == 0 || text.size_bytes >= ADDRESS_TEXT_BYTES ||
        memchr(text.base, 0, text.size_bytes) != NULL)
        return STATUS_INVALID;
    if (text_parse_address(text, address.host, sizeof(address.host), &address.port) != STATUS_OK) {
        const uint8_t *colon = (const uint8_t *)memchr(text.base, ':', text.size_bytes);
        bool is_bare = text.base[0] != '[' && colon != NULL &&
                       colon != (const uint8_t *)memrchr(text.base, ':', text.size_bytes);

        if (!text_format(whole, sizeof(whole), is_bare ? "[%.*s]:%u" : "%.*s:%u",
                (int)text.size_bytes, (const char *)text.base, (unsigned)port))
            return STATUS_INVALID;
        TRY(text_parse_address(
            bytes_from_text(whole), address.host, sizeof(address.host), &address.port));
    }
    *out = address;
    return STATUS_OK;
}

enum status address_parse_list(
    struct bytes text, uint16_t port, struct env_address *out, uint32_t limit, uint32_t *count)
{
    uint32_t found = 0;

    while (text.size_bytes > 0) {
        const uint8_t *comma = (const uint8_t *)memchr(text.base, ',', text.size_bytes);
        size_t size_bytes = comma == NULL ? text.size_bytes : (size_t)(comma - text.base);

        if (found == limit)
            return STATUS_INVALID;
        TRY(address_parse(bytes_make(text.base, size_bytes), port, &out[found++]));
        text = bytes_after(text, size_bytes + (comma != NULL));
    }
    if (found == 0)
        return STATUS_INVALID;
    *count = found;
    return STATUS_OK;
}

void address_format(const struct env_address *address, char *out, size_t out_bytes)
{
    (void)text_format(out, out_bytes, strchr(address->host, ':') != NULL ? "[%s]:%u" : "%s:%u",
        address->host, (unsigned)address->port);
}

bool address_is_loopback(const char *host)
{
    return (strncmp(host, "127.", 4) == 0 && host[strspn(host, "0123456789.")] == 0) ||
           strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

bool address_is_wildcard(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

bool address_is_outside_public_dns(const char *host)
{
    const char *last_dot = strrchr(host, '.');

    if (host[0] == 0 || !text_is_printable_ascii(bytes_from_text(host)))
        return false;
    return last_dot == NULL || strcmp(last_dot, ".internal") == 0 ||
           host[strspn(host, "0123456789.")] == 0;
}

struct env_address address_to_listen(const struct env_address *advertised, bool has_ipv6)
{
    struct env_address out = *advertised;
    bool is_v4 = out.host[strspn(out.host, "0123456789.")] == 0;

    if (!address_is_loopback(out.host))
        (void)text_format(out.host, sizeof(out.host), "%s", has_ipv6 && !is_v4 ? "::" : "0.0.0.0");
    return out;
}
