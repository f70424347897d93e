/* See console_access.h. */
#include "meta/console/console_access.h"

#include <strings.h>

#include "base/checksum.h"
#include "base/text.h"
#include "net/hmac.h"

#define HOST_BYTES_MAX 64

/* 127.b.c.d, and no name that begins so. */
static bool is_loopback_v4(const char *text)
{
    unsigned dot_count = 0;

    for (const char *at = text; *at != 0; at++)
        dot_count += *at == '.';
    return strncmp(text, "127.", 4) == 0 && text[strspn(text, "0123456789.")] == 0 &&
           dot_count == 3;
}

static bool is_loopback(const char *address)
{
    return strcmp(address, "::1") == 0 || is_loopback_v4(address) ||
           (strncmp(address, "::ffff:", 7) == 0 && is_loopback_v4(address + 7));
}

/* A local program gets one of these as its source, whichever loopback address it connects to. A
 * proxy that hands on other machines' connections binds another one, as Istio does 127.0.0.6. */
static bool is_default_source(const char *peer)
{
    return strcmp(peer, "127.0.0.1") == 0 || strcmp(peer, "::1") == 0 ||
           strcmp(peer, "::ffff:127.0.0.1") == 0;
}

bool console_access_is_local(const char *peer, const char *host)
{
    char name[HOST_BYTES_MAX];
    uint16_t port;

    if (host == NULL || !is_default_source(peer))
        return false;
    if (text_parse_address(bytes_from_text(host), name, sizeof(name), &port) != STATUS_OK &&
        !text_copy(name, sizeof(name), bytes_from_text(host)))
        return false;
    return strcasecmp(name, "localhost") == 0 || strcmp(name, "[::1]") == 0 || is_loopback(name);
}

bool console_access_is_own_origin(
    const char *origin, const char *fetch_site, const char *host, bool is_secure)
{
    const char *scheme = is_secure ? "https://" : "http://";

    /* "none" is an address that the user has typed. "same-site" may be another port of this host. */
    if (fetch_site != NULL && strcmp(fetch_site, "same-origin") != 0 &&
        strcmp(fetch_site, "none") != 0)
        return false;
    return origin == NULL || (host != NULL && strncmp(origin, scheme, strlen(scheme)) == 0 &&
                                 strcasecmp(origin + strlen(scheme), host) == 0);
}

bool console_access_is_secret(struct bytes wanted, struct bytes given)
{
    uint8_t a[HMAC_SHA256], b[HMAC_SHA256];

    /* Digests have one length. */
    hmac_sha256(BYTES_LITERAL("console"), wanted, a);
    hmac_sha256(BYTES_LITERAL("console"), given, b);
    return hmac_equal(a, b, sizeof(a)) && wanted.size_bytes > 0;
}

void console_access_password(struct bytes file, char out[CONSOLE_PASSWORD_BYTES_MAX + 1])
{
    char text[TEXT_DECODED_BYTES(8 * CONSOLE_PASSWORD_BYTES_MAX)];
    size_t size_bytes = 0;

    out[0] = 0;
    if (file.size_bytes == 0 || TEXT_DECODED_BYTES(file.size_bytes) > sizeof(text) ||
        text_decode(file, text, &size_bytes) != STATUS_OK)
        return;
    while (size_bytes > 0 && text[size_bytes - 1] == '\n')
        size_bytes--;
    struct bytes line = text_trim(bytes_make(text, size_bytes));
    if (line.size_bytes >= CONSOLE_PASSWORD_BYTES_MIN &&
        line.size_bytes <= CONSOLE_PASSWORD_BYTES_MAX &&
        memchr(line.base, '\n', line.size_bytes) == NULL)
        (void)text_copy(out, CONSOLE_PASSWORD_BYTES_MAX + 1, line);
    explicit_bzero(text, sizeof(text));
}

/* When the address's debt is paid off. */
static uint64_t *debt_of(struct console_debts *debts, const char *peer)
{
    uint64_t address = checksum_xxh3_seeded(bytes_from_text(peer), 0);
    uint32_t smallest = 0;

    for (uint32_t i = 0; i < CONSOLE_DEBTORS_MAX; i++) {
        if (debts->debtors[i].address == address)
            return &debts->debtors[i].until_ms;
        if (debts->debtors[i].until_ms < debts->debtors[smallest].until_ms)
            smallest = i;
    }
    debts->debtors[smallest].address = address;
    debts->debtors[smallest].until_ms = 0;
    return &debts->debtors[smallest].until_ms;
}

bool console_access_is_heard(struct console_debts *debts, const char *peer, uint64_t now_ms)
{
    return *debt_of(debts, peer) < now_ms + CONSOLE_DEBT_MS_MAX;
}

void console_access_charge(
    struct console_debts *debts, const char *peer, uint64_t now_ms, uint64_t cost_ms)
{
    uint64_t *until_ms = debt_of(debts, peer);

    *until_ms = u64_max(*until_ms, now_ms) + cost_ms;
}
