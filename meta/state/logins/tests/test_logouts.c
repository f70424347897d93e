/* Goal: a token that was logged out never works again, however many follow it, and a dry run leaves
 * nothing behind. Method: commands applied to a store. */
#include "meta/state/logins/fsm_logout.h"
#include "meta/state/tests/fsm_fixture.h"

#define NOW_MS UINT64_C(1800000000000)

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_ROLES);
}

static void end(void)
{
    fsm_fixture_deinit(&fixture);
}

TestSuite(logouts, .init = begin, .fini = end);

static struct meta_command logout_of(const struct logout *token)
{
    return (struct meta_command){
        .type = META_LOGOUT, .time_ms = NOW_MS, .payload = bytes_make(token, sizeof(*token))
    };
}

static bool works(struct logout token)
{
    return fsm_logout_check(fixture.store, store_scratch(fixture.store), &token) == STATUS_OK;
}

Test(logouts, an_ended_token_stays_ended_when_the_list_is_full)
{
    const uint64_t count = (uint64_t)3 * FSM_LOGOUT_TOKENS_MAX;

    for (uint64_t i = 0; i < count; i++) {
        const struct logout token = { 7, NOW_MS + 1000 + i * 37 % count, i + 1 };
        const struct meta_command command = logout_of(&token);

        cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    }
    fsm_fixture_reopen(&fixture);
    for (uint64_t i = 0; i < count; i++)
        cr_expect_not(works((struct logout){ 7, NOW_MS + 1000 + i * 37 % count, i + 1 }));
    cr_expect(works((struct logout){ 7, NOW_MS + 1000 + count, 0 }), "a later token works");
    cr_expect(works((struct logout){ 8, NOW_MS + 1000, 1 }), "another login's token works");
}

Test(logouts, a_dry_run_changes_nothing)
{
    const struct logout token = { 7, NOW_MS + 1000, 1 };
    const struct meta_command command = logout_of(&token);
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct fsm_answer answer;

    meta_command_encode(&out, &command);
    cr_assert_eq(fsm_try(fixture.fsm, writer_slice(&out), &answer), STATUS_OK);
    cr_assert_eq(answer.status, STATUS_OK);
    cr_expect(works(token));
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK);
    fsm_fixture_reopen(&fixture); /* This also verifies the state's hash. */
    cr_expect_not(works(token));
}
