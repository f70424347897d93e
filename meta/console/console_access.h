/* Core. Who may look without a login, whether a secret is the right one, and how much an address
 * may ask. */
#pragma once

#include "base/bytes.h"

#define CONSOLE_PASSWORD_BYTES_MIN 16u
#define CONSOLE_PASSWORD_BYTES_MAX 255u

/* Is it from this machine, and meant for it? A foreign page can make a browser connect to loopback
 * under a name of its own (DNS rebinding), but it cannot make it say a loopback name as Host. */
bool console_access_is_local(const char *peer, const char *host);
/* Returns true unless a browser says that another site has caused the request. `origin` and
 * `fetch_site` are the headers Origin and Sec-Fetch-Site; scripts send neither. */
bool console_access_is_own_origin(
    const char *origin, const char *fetch_site, const char *host, bool is_secure);
/* In a time that does not depend on where they differ. An empty `wanted` fits nothing. */
bool console_access_is_secret(struct bytes wanted, struct bytes given);
/* The password in a file's content, as editors save it; "" if there is none. */
void console_access_password(struct bytes file, char out[CONSOLE_PASSWORD_BYTES_MAX + 1]);

/* Each request adds to its address's debt, which time pays off. With too much it is not heard. */
#define CONSOLE_DEBT_MS_MAX     60000u
#define CONSOLE_REQUEST_MS      50u
#define CONSOLE_FAILED_LOGIN_MS 6000u
#define CONSOLE_DEBTORS_MAX     1024u /* then the smallest debt is forgotten */

struct console_debts {
    struct {
        uint64_t address; /* its hash */
        uint64_t until_ms;
    } debtors[CONSOLE_DEBTORS_MAX];
};

bool console_access_is_heard(struct console_debts *debts, const char *peer, uint64_t now_ms);
void console_access_charge(
    struct console_debts *debts, const char *peer, uint64_t now_ms, uint64_t cost_ms);
