/* See port_fixture.h. */
#include "meta/console/tests/port_fixture.h"

#include "base/assert.h"
#include "base/text.h"

struct port_fixture port_fixture;

void http_admin_answer(struct http_admin_request *request, unsigned code, const char *type,
    struct bytes body, const char *const *headers)
{
    char *text = port_fixture.headers;

    (void)text_format(text, sizeof(port_fixture.headers), "Content-Type: %s\n", type);
    for (; *headers != NULL; headers += 2)
        (void)text_format(text + strlen(text), sizeof(port_fixture.headers) - strlen(text),
            "%s: %s\n", headers[0], headers[1]);
    (void)text_copy(port_fixture.body, sizeof(port_fixture.body), body);
    memset(request, 0, sizeof(*request)); /* it may be gone from now on */
    port_fixture.code = code;
    port_fixture.answer_count++;
    if (port_fixture.on_answer != NULL)
        port_fixture.on_answer();
}

const char *http_admin_argument(
    UNUSED const struct http_admin_request *request, UNUSED const char *name)
{
    return NULL;
}

void http_admin_arguments(
    UNUSED const struct http_admin_request *request, http_admin_visit visit, void *context)
{
    for (const char *const *at = port_fixture.query; at != NULL && *at != NULL; at += 2)
        visit(bytes_from_text(at[0]), bytes_from_text(at[1]), context);
}

/* Only a request that waits for an issuer's keys is repeated, and these tests have no issuer. */
void http_admin_repeat(UNUSED struct http_admin_request *request)
{
    ASSERT(false);
}
