/* A compute node (compute_fixture.h) with a connection of the classic protocol. Beside that
 * fixture's users it has the admin BOSS, whose secret is SK. */
#pragma once

#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/tests/classic_client.h"
#include "compute/tests/compute_fixture.h"

struct classic_link {
    struct net_end end;
    size_t read_bytes;
};

struct classic_fixture {
    struct compute_fixture r;
    struct classic_link first;
    struct classic_answer heard; /* the last frame that was read */
    char field[256];
};

extern struct classic_fixture classic;

/* classic_begin() is compute_fixture_config() followed by classic_open(). */
void classic_open(void);
void classic_begin(void);
void classic_end(void);
void classic_connect(struct classic_link *link, uint16_t port, struct tls_context *tls);
void classic_disconnect(struct classic_link *link);
void classic_put_user(uint64_t id, const char *key, bool is_admin);

/* A request with an access key and no secret is signed with SK. */
void classic_write(struct classic_link *link, struct classic_request request);
/* Reads the next frame. Returns its code, or -1 if the connection has closed. */
int classic_hear(struct classic_link *link);
/* Returns true if a whole frame waits to be read. */
bool classic_has_frame(const struct classic_link *link);
/* Writes to the first connection, and reads the answer. */
int classic_call(struct classic_request request);
/* Returns a request whose only field is its topic. */
struct classic_request classic_about(int code, const char *key, const char *topic);

#define CLASSIC_EXPECT_HAS(text)                                                                   \
    cr_expect(classic_has(&classic.heard, text), "%s %.*s", classic.heard.remark,                  \
        (int)u64_min(classic.heard.body.size_bytes, 900), classic.heard.body.base)
#define CLASSIC_EXPECT_FIELD(key, value)                                                           \
    cr_expect_str_eq(classic_field(&classic.heard, key, classic.field), value, "%.*s",             \
        (int)classic.heard.header.size_bytes, classic.heard.header.base)
