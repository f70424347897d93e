/* The choke point: every SDK's header is taken, everything else refused with
 * one sentence; permissions. Method: signatures computed here by the formula that SDKs use. */
#include "compute/broker/access.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/tests/event_spy.h"
#include "base/env_sim/env_sim.h"
#include "base/text.h"
#include "compute/tests/fake_meta.h"
#include "net/hmac.h"

static struct env_sim_world *world;
static struct env *env;
static struct meta_client *meta;
static struct cluster_view *view;
static struct access *access_;
static char text[ACCESS_TEXT_BYTES];
static struct access_grant grant;
static bool is_unknown;

static void put_user(uint64_t id, const char *ak, const char *sk, bool enabled)
{
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { id },
            .instance = { 9 },
            .access_key = bytes_from_text(ak),
            .secret_key = bytes_from_text(sk),
            .enabled = enabled } };

    fake_meta_put(&row);
}

static void turn(void)
{
    env_sim_run_until(world, env_sim_now_ns(world) + 10000000);
}

static void on_user(struct user_id user, void *context)
{
    (void)context;
    access_forget_user(access_, user);
}

static void make(void)
{
    struct env_sim_options options;
    const struct meta_client_options client = { .env = NULL };
    struct meta_client_options with_env = client;
    const struct cluster_view_handlers handlers = { .on_user = on_user };

    env_sim_options_default(&options, 1);
    world = env_sim_create(&options);
    env = env_sim_node_start(env_sim_node_add(world, "n1"));
    with_env.env = env;
    meta = meta_client_create(&with_env);
    view = cluster_view_create(env, meta, &handlers);
    access_ = access_create(env, view, false, false);
    put_user(1, "AK", "SK", true);
    put_user(2, "OFF", "SK", false);
    put_user(3, "slashless", "s\xc3\xa4\xc3\xa4s", true);
    turn();
}

static void on_closed(void *context)
{
    *(bool *)context = true;
}

static void done(void)
{
    bool is_closed = false;

    meta_client_close(meta, on_closed, &is_closed);
    cr_assert(env_sim_run_while_not(world, &is_closed, 1000000000));
    access_destroy(access_);
    cluster_view_destroy(view);
    env_sim_destroy(world);
}

/* %s of `format` is the signature over `date` with `secret`. */
static enum status authenticate(const char *format, const char *secret, const char *date,
    bool is_lower, bool is_secure, bool is_loopback)
{
    char header[1024], hex[64];
    uint8_t mac[HMAC_SHA1];
    struct hmac_key *key = hmac_key_create(env->mem, HMAC_SHA1, bytes_from_text(secret));

    hmac_sign(key, bytes_from_text(date), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), !is_lower, hex);
    const char *mark = strstr(format, "%s");
    if (mark == NULL)
        snprintf(header, sizeof(header), "%s", format);
    else
        snprintf(header, sizeof(header), "%.*s%s%s", (int)(mark - format), format, hex, mark + 2);
    const struct access_request request = { bytes_from_text(header), bytes_from_text(date),
        is_secure, is_loopback, { { 0 }, false } };
    text[0] = 0;
    return access_authenticate(access_, &request, &grant, &is_unknown, text);
}

Test(access, a_classic_signature_covers_the_fields_and_the_body, .init = make, .fini = done)
{
    /* printf fieldsbody | openssl dgst -sha1 -hmac SK -binary | base64 */
    struct access_classic request = { .access_key = BYTES_LITERAL("AK"),
        .signature = BYTES_LITERAL("RG/yQcA38SfTGH3KaX44Um9/dQ4="),
        .fields = BYTES_LITERAL("fields"),
        .body = BYTES_LITERAL("body"),
        .is_secure = true };

    cr_expect_eq(
        access_authenticate_classic(access_, &request, &grant, &is_unknown, text), STATUS_OK);
    request.body = BYTES_LITERAL("bodY");
    cr_expect_eq(access_authenticate_classic(access_, &request, &grant, &is_unknown, text),
        STATUS_UNAUTHENTICATED);
    request.access_key = BYTES_NONE;
    cr_expect_eq(access_authenticate_classic(access_, &request, &grant, &is_unknown, text),
        STATUS_UNAUTHENTICATED);
    cr_expect(strstr(text, "AclClientRPCHook") != NULL && strstr(text, "--from") != NULL);
}

Test(access, an_old_secret_ends_with_its_time, .init = make, .fini = done)
{
    const char *header = "MQv2-HMAC-SHA1 Credential=AK, SignedHeaders=x-mq-date-time, Signature=%s";
    const char *date = "20261125T032618Z";
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .instance = { 9 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = BYTES_LITERAL("new"),
            .old_secret_key = BYTES_LITERAL("SK"),
            .old_until_ms = env_wall_ms(env) + 5000,
            .enabled = true } };

    env->bug = getenv("TIDE_BUG");
    cr_assert_eq(authenticate(header, "SK", date, false, true, false), STATUS_OK);
    const struct access_grant earlier = grant;
    fake_meta_put(&row);
    turn();
    cr_expect(access_holds(access_, &earlier), "an open call continues");
    cr_expect_eq(authenticate(header, "new", date, false, true, false), STATUS_OK);
    cr_expect_eq(access_old_used_ms(access_, row.user.id), 0);
    cr_expect_eq(authenticate(header, "SK", date, false, true, false), STATUS_OK);
    cr_expect_neq(access_old_used_ms(access_, row.user.id), 0);
    cr_expect_eq(authenticate(header, "other", date, false, true, false), STATUS_UNAUTHENTICATED);
    env_sim_run_until(world, env_sim_now_ns(world) + 5000000000);
    cr_expect_eq(authenticate(header, "SK", date, false, true, false), STATUS_UNAUTHENTICATED,
        "a request that is accepted too late");
    cr_expect_not(access_holds(access_, &earlier));
    cr_expect_eq(authenticate(header, "new", date, false, true, false), STATUS_OK);
}

Test(access, header_forms, .init = make, .fini = done)
{
    static const struct {
        const char *header, *secret, *date;
        bool is_lower, is_good;
    } cases[] = {
        /* Java, Node, C#; Go; C++; Python; Rust */
        { "MQv2-HMAC-SHA1 Credential=AK, SignedHeaders=x-mq-date-time, Signature=%s", "SK",
            "20261125T032618Z", false, true },
        { "MQv2-HMAC-SHA1 Credential=AK//Rocketmq, SignedHeaders=x-mq-date-time, Signature=%s",
            "SK", "20261125T112618Z", true, true },
        { "MQv2-HMAC-SHA1 Credential=AK/cn-hangzhou/RocketMQ, SignedHeaders=x-mq-date-time, "
          "Signature=%s",
            "SK", "20261125T032618Z", false, true },
        { "MQv2-HMAC-SHA1 Credential=AK, SignedHeaders=x-mq-date-time, Signature=%s", "SK",
            "20261125T112618Z", true, true },
        { "MQv2-HMAC-SHA1 Credential=AK, SignedHeaders=x-mq-date-time, Signature=%s", "SK",
            "2026-11-25 11:26:18.5 +08:00:00", true, true },
        /* the scheme is not checked, order and spaces are free, the date is any text */
        { "Whatever Signature=%s,Credential=AK", "SK", "yesterday", false, true },
        { "X   Credential=AK ,  Signature=%s ", "SK", "d", false, true },
        { "X Credential=slashless, Signature=%s", "s\xc3\xa4\xc3\xa4s", "d", false, true },
        { "X Credential=AK, Signature=%s", "SK2", "d", false, false },
        { "X Credential=ak, Signature=%s", "SK", "d", false, false },
        { "X Credential=OFF, Signature=%s", "SK", "d", false, false },
        { "X Credential=nobody, Signature=%s", "SK", "d", false, false },
        { "X Credential=/AK, Signature=%s", "SK", "d", false, false },
        { "X Credential=, Signature=%s", "", "d", false, false },
        { "X Signature=%s", "SK", "d", false, false },
        { "X Credential=AK", "SK", "d", false, false },
        { "Credential=AK,Signature=%s", "SK", "d", false, false }, /* no scheme: nothing is left */
        { "X Credential=AK, Signature=%s00", "SK", "d", false, false },
        { "X Credential=AK, Signature=zz", "SK", "d", false, false },
        { "X Credential=AK, Signature=0000000000000000000000000000000000000000", "SK", "d", false,
            false },
        { "   ", "SK", "d", false, false },
        { ",,,,====", "SK", "d", false, false },
        { "X Credential=AK, Signature=%s", "SK", "", false, false },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        enum status status = authenticate(
            cases[i].header, cases[i].secret, cases[i].date, cases[i].is_lower, true, false);

        cr_assert_eq(
            status, cases[i].is_good ? STATUS_OK : STATUS_UNAUTHENTICATED, "case %u: %s", i, text);
        cr_assert_eq(text[0] == 0, cases[i].is_good, "case %u", i);
        if (cases[i].is_good)
            cr_assert_eq(grant.instance.value, 9);
        cr_assert_eq(is_unknown,
            strstr(cases[i].header, "nobody") != NULL || strstr(cases[i].header, "=ak,") != NULL,
            "case %u", i);
    }
}

/* Unknown, disabled and wrong read the same: nobody learns which keys there are. */
Test(access, equal_words, .init = make, .fini = done)
{
    char first[ACCESS_TEXT_BYTES];

    (void)authenticate("X Credential=nobody, Signature=%s", "SK", "d", false, true, false);
    memcpy(first, text, sizeof(first));
    (void)authenticate("X Credential=AK, Signature=%s", "no", "d", false, true, false);
    cr_assert_str_eq(text, first);
    (void)authenticate("X Credential=OFF, Signature=%s", "SK", "d", false, true, false);
    cr_assert_str_eq(text, first);
}

Test(access, clear_text, .init = make, .fini = done)
{
    static const char header[] = "X Credential=AK, Signature=%s";
    const struct access_request none = { .is_secure = true };

    cr_assert_eq(authenticate(header, "SK", "d", false, true, false), STATUS_OK);
    cr_assert_eq(authenticate(header, "SK", "d", false, false, true), STATUS_OK);
    cr_assert_eq(authenticate(header, "no", "d", false, false, false), STATUS_UNAUTHENTICATED);
    cr_assert_not(event_spy_has_seen("access.exposed"), "anybody could have a secret rotated");
    cr_assert_eq(authenticate(header, "SK", "d", false, false, false), STATUS_UNAUTHENTICATED);
    EXPECT_EVENT("access.exposed");
    cr_assert_not_null(strstr(text, "TLS"));
    cr_assert_eq(
        access_authenticate(access_, &none, &grant, &is_unknown, text), STATUS_UNAUTHENTICATED);
    cr_assert_not_null(strstr(text, "no credentials"));
    access_destroy(access_);
    access_ = access_create(env, view, true, false);
    cr_assert_eq(authenticate(header, "SK", "d", false, false, false), STATUS_OK);
}

Test(access, insecure_is_default, .init = make, .fini = done)
{
    const struct access_request none = { .is_secure = false };
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { 4 }, .name = BYTES_LITERAL("default"), .shard_count = 1 } };

    access_destroy(access_);
    access_ = access_create(env, view, false, true);
    cr_assert_eq(
        access_authenticate(access_, &none, &grant, &is_unknown, text), STATUS_UNAUTHENTICATED);
    fake_meta_put(&row);
    turn();
    cr_assert_eq(access_authenticate(access_, &none, &grant, &is_unknown, text), STATUS_OK);
    cr_assert_eq(grant.instance.value, 4);
    cr_assert(access_holds(access_, &grant));
    /* Credentials that are sent count: another tenant stays what it is. */
    static const char header[] = "X Credential=AK, Signature=%s";
    cr_assert_eq(authenticate(header, "SK", "d", false, false, true), STATUS_OK);
    cr_assert_eq(grant.instance.value, 9);
    cr_assert_eq(authenticate(header, "no", "d", false, false, true), STATUS_UNAUTHENTICATED);
    cr_assert_eq(authenticate("X Credential=nobody, Signature=%s", "SK", "d", false, false, true),
        STATUS_OK, "made up, as in many programs");
    cr_assert_eq(grant.instance.value, 4);
    cr_assert_eq(authenticate("X Credential=, Signature=%s", "", "d", false, false, true),
        STATUS_OK, "a client that was given none");
    cr_assert_eq(grant.instance.value, 4);
}

/* Prepared keys go with their user's row. */
Test(access, rotated_and_removed, .init = make, .fini = done)
{
    static const char header[] = "X Credential=AK, Signature=%s";
    struct meta_row gone = { .table = META_TABLE_USER,
        .deleted = true,
        .user = { .id = { 1 }, .access_key = BYTES_LITERAL("AK") } };

    cr_assert_eq(authenticate(header, "SK", "d", false, true, false), STATUS_OK);
    struct access_grant first = grant;
    put_user(1, "AK", "SK", true); /* the same again, as in a snapshot */
    turn();
    cr_assert(access_holds(access_, &first));
    put_user(1, "AK", "SK-new", true);
    turn();
    cr_assert(!access_holds(access_, &first));
    cr_assert_eq(authenticate(header, "SK", "d", false, true, false), STATUS_UNAUTHENTICATED);
    cr_assert_eq(authenticate(header, "SK-new", "d", false, true, false), STATUS_OK);
    first = grant;
    cr_assert(access_holds(access_, &first));
    fake_meta_put(&gone);
    turn();
    cr_assert(!access_holds(access_, &first));
    cr_assert_eq(authenticate(header, "SK-new", "d", false, true, false), STATUS_UNAUTHENTICATED);
    cr_assert(is_unknown);
}

Test(access, permissions, .init = make, .fini = done)
{
    static const struct {
        uint64_t instance;
        uint8_t permission;
        enum access_use action;
        enum status status;
    } cases[] = {
        { 9, META_PERM_READ_WRITE, ACCESS_PUBLISH, STATUS_OK },
        { 9, META_PERM_READ_WRITE, ACCESS_SUBSCRIBE, STATUS_OK },
        { 9, META_PERM_READ, ACCESS_PUBLISH, STATUS_DENIED },
        { 9, META_PERM_READ, ACCESS_SUBSCRIBE, STATUS_OK },
        { 9, META_PERM_WRITE, ACCESS_SUBSCRIBE, STATUS_DENIED },
        { 9, META_PERM_WRITE, ACCESS_ROUTE, STATUS_OK },
        { 8, META_PERM_READ_WRITE, ACCESS_PUBLISH, STATUS_DENIED },
        { 8, META_PERM_READ_WRITE, ACCESS_ROUTE, STATUS_DENIED },
    };
    const struct access_grant mine = { .instance = { 9 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct view_topic topic = { .instance = { cases[i].instance },
            .permission = cases[i].permission };
        const struct view_group group = { .instance = { cases[i].instance } };

        cr_assert_eq(
            access_authorize(&mine, cases[i].action, &topic, NULL), cases[i].status, "case %u", i);
        cr_assert_eq(access_authorize(&mine, ACCESS_SESSION, NULL, &group),
            cases[i].instance == 9 ? STATUS_OK : STATUS_DENIED);
    }
}
