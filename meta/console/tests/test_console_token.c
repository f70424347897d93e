/* Goal: a token works until it expires or its login's secret changes, and nothing else passes for
 * one. Method: the core with changed inputs, and a console at a simulated metadata node. */
#include "base/text.h"
#include "meta/console/console_private.h"
#include "meta/console/tests/port_fixture.h"
#include "meta/tests/meta_fixture.h"

#define PASSWORD "sixteen bytes or more"
#define SECRET   "0123456789abcdefghijklmnopqrstuv"

Test(console_token, any_change_breaks_the_signature)
{
    const struct console_credential right = { BYTES_LITERAL(SECRET), 7, 100 };
    const struct console_credential others[] = { { BYTES_LITERAL(PASSWORD), 7, 100 },
        { BYTES_LITERAL(SECRET), 8, 100 }, { BYTES_LITERAL(SECRET), 7, 101 },
        { BYTES_LITERAL(""), 7, 100 } };
    const struct seal_key key = { { 1 } }, other_key = { { 2 } };
    struct console_token token = { CONSOLE_SIGNER_CLUSTER, 5000, .login = "AK" }, parsed;
    char text[CONSOLE_TOKEN_TEXT_BYTES];

    console_token_sign(&token, &key, &right);
    console_token_format(&token, text);
    cr_assert_eq(console_token_parse(bytes_from_text(text), &parsed), STATUS_OK);
    cr_expect(console_token_is_signed(&parsed, &key, &right));
    cr_expect_not(console_token_is_signed(&parsed, &other_key, &right));
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        cr_expect_not(console_token_is_signed(&parsed, &key, &others[i]), "%zu", i);
    for (size_t i = 0; text[i] != 0; i++) {
        char digit = text[i];

        text[i] = digit == '2' ? '3' : '2';
        cr_expect(console_token_parse(bytes_from_text(text), &parsed) != STATUS_OK ||
                      !console_token_is_signed(&parsed, &key, &right),
            "digit %zu", i);
        text[i] = digit;
        cr_expect(console_token_parse(bytes_make(text, i), &parsed) != STATUS_OK ||
                      !console_token_is_signed(&parsed, &key, &right),
            "%zu digits", i);
    }
}

Test(console_token, the_longest_login_fits_and_bad_texts_do_not)
{
    struct console_token token = { .signer = CONSOLE_SIGNER_PROCESS }, parsed;
    char text[CONSOLE_TOKEN_TEXT_BYTES + 2];

    memset(token.login, 'z', NAME_BYTES_MAX);
    console_token_sign(&token, &(struct seal_key){ { 1 } },
        &(struct console_credential){ .secret = BYTES_LITERAL(SECRET) });
    console_token_format(&token, text);
    size_t size_bytes = strlen(text);
    cr_assert_eq(console_token_parse(bytes_from_text(text), &parsed), STATUS_OK);
    cr_expect_str_eq(parsed.login, token.login);
    memcpy(text + size_bytes, "7a", 3);
    cr_expect_eq(console_token_parse(bytes_from_text(text), &parsed), STATUS_INVALID);
    memcpy(text + size_bytes - 2, "7A", 3);
    cr_expect_eq(console_token_parse(bytes_from_text(text), &parsed), STATUS_INVALID);
    memcpy(text + size_bytes - 2, "00", 3);
    cr_expect_eq(console_token_parse(bytes_from_text(text), &parsed), STATUS_INVALID);
}

static struct meta_fixture fixture;
static struct console console;
static struct env_ops ops;
static struct env env;
static uint64_t wall_ms = UINT64_C(1800000000000);

static uint64_t read_wall(UNUSED struct env *unused)
{
    return wall_ms;
}

static uint64_t read_clock(UNUSED struct env *unused)
{
    return env_now_ns(fixture.env);
}

/* Leaves a console as a process has it that has just started. */
static void console_begin(void)
{
    env = *fixture.env;
    ops = *env.ops;
    ops.wall_ms = read_wall;
    ops.now_ns = read_clock;
    env.ops = &ops;
    console = (struct console){ .env = &env, .voter = fixture.voter, .config = &fixture.config };
    seal_key_draw(fixture.env, &console.process_key);
    arena_init(&console.arena, env.mem, 1u << 20);
    cr_assert(console_set_password(&console, BYTES_LITERAL(PASSWORD)));
}

static void command_user(enum meta_command_type type)
{
    static struct meta_fixture_answer answer;
    struct meta_command user = meta_fixture_user(1, "AK");

    user.type = type;
    if (type == META_USER_CREATE)
        user.row.user.secret_key = BYTES_LITERAL(SECRET);
    meta_fixture_command(&fixture, &user, &answer);
    cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
}

static void begin(void)
{
    static struct meta_fixture_answer answer;
    struct meta_command instance = meta_fixture_instance("shop", 1);

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture));
    meta_fixture_command(&fixture, &instance, &answer);
    command_user(META_USER_CREATE);
    console_begin();
}

static void end(void)
{
    arena_deinit(&console.arena);
    meta_fixture_deinit(&fixture);
}

static unsigned ask(struct http_admin_request request)
{
    request.is_secure = true;
    request.mark = "1";
    console_on_request(&console, &request);
    return port_fixture.code;
}

static void log_in(const char *user, const char *password, char token[CONSOLE_TOKEN_TEXT_BYTES])
{
    cr_assert_eq(
        ask((struct http_admin_request){
            .method = "POST", .path = "/api/v1/login", .user = user, .password = password }),
        CONSOLE_OK, "%s", port_fixture.body);
    const char *text = strstr(port_fixture.body, "\"token\":\"");
    cr_assert_not_null(text);
    text += strlen("\"token\":\"");
    cr_assert(text_copy(token, CONSOLE_TOKEN_TEXT_BYTES, bytes_make(text, strcspn(text, "\""))));
}

static unsigned use(const char *token)
{
    return ask(
        (struct http_admin_request){ .method = "GET", .path = "/api/v1/session", .bearer = token });
}

Test(console_token, it_expires_and_cannot_be_renewed, .init = begin, .fini = end)
{
    char token[CONSOLE_TOKEN_TEXT_BYTES];
    const uint64_t issued_ms = wall_ms;

    log_in("AK", SECRET, token);
    cr_expect_eq(use(token), CONSOLE_OK);
    cr_expect(strstr(port_fixture.body, "\"user\":\"AK\",\"isOperator\":false") != NULL);
    cr_expect_eq(ask((struct http_admin_request){
                     .method = "POST", .path = "/api/v1/login", .bearer = token }),
        CONSOLE_FORBIDDEN);
    wall_ms = issued_ms - CONSOLE_TOKEN_SKEW_MS;
    cr_expect_eq(use(token), CONSOLE_OK);
    wall_ms--;
    cr_expect_eq(use(token), CONSOLE_UNAUTHORIZED);
    wall_ms = issued_ms + CONSOLE_TOKEN_LIFE_MS - 1;
    cr_expect_eq(use(token), CONSOLE_OK);
    wall_ms++;
    for (unsigned i = 0; i < 50; i++) /* ten wrong secrets would lock the address out */
        cr_expect_eq(use(token), CONSOLE_UNAUTHORIZED);
    log_in("AK", SECRET, token);
}

Test(console_token, a_new_secret_or_a_deletion_revokes_it, .init = begin, .fini = end)
{
    char token[CONSOLE_TOKEN_TEXT_BYTES], of_operator[CONSOLE_TOKEN_TEXT_BYTES];

    log_in("AK", SECRET, token);
    log_in(CONSOLE_OPERATOR, PASSWORD, of_operator);
    command_user(META_USER_DELETE);
    cr_expect_eq(use(token), CONSOLE_UNAUTHORIZED);
    command_user(META_USER_CREATE);
    cr_expect_eq(use(token), CONSOLE_UNAUTHORIZED, "the name and the secret are the same again");
    log_in("AK", SECRET, token);
    command_user(META_USER_ROTATE);
    cr_expect_eq(use(token), CONSOLE_UNAUTHORIZED);
    cr_expect_eq(use(of_operator), CONSOLE_OK);
    cr_assert(console_set_password(&console, BYTES_LITERAL(SECRET)));
    cr_expect_eq(use(of_operator), CONSOLE_UNAUTHORIZED);
    cr_assert_not(console_set_password(&console, BYTES_LITERAL("")));
    cr_expect_eq(use(of_operator), CONSOLE_UNAUTHORIZED);
}

Test(console_token, another_process_accepts_it, .init = begin, .fini = end)
{
    char token[CONSOLE_TOKEN_TEXT_BYTES];

    log_in("AK", SECRET, token);
    arena_deinit(&console.arena);
    console_begin();
    cr_expect_eq(use(token), CONSOLE_OK);
}
