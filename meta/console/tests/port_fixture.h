/* Takes the place of the console's port: it provides http_admin's functions, and keeps the last
 * answer. */
#pragma once

#include "net/program/http_admin.h"

struct port_fixture {
    const char *const *query; /* in: names and values in turn, then NULL; NULL: there is none */
    void (*on_answer)(void);  /* in: may be NULL */
    unsigned code, answer_count;
    char body[1024], headers[1024];
};

extern struct port_fixture port_fixture;
