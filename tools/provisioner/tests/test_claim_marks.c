/* Goal: only a claim that was created after the marking began counts as new. */
#include "tools/provisioner/claim_marks.h"

#include <criterion/criterion.h>

#define CLAIM(name, role, more)                                                                    \
    "{\"metadata\":{\"name\":\"" name "\",\"uid\":\"1-a\",\"labels\":"                             \
    "{\"app.kubernetes.io/component\":\"" role "\"}," more "}}"
#define CREATED(minute) "\"creationTimestamp\":\"2027-01-05T21:" minute ":00Z\""
#define MARKED(minute)                                                                             \
    CREATED("00") ",\"annotations\":{\"tidemq/used-since\":\"2027-01-05T21:" minute ":00.500Z\"}"
#define POD(name, status, more)                                                                    \
    "{\"metadata\":{\"name\":\"" name "\"" more "},\"status\":{\"conditions\":"                    \
    "[{\"type\":\"Initialized\",\"status\":\"True\"},{\"type\":\"Ready\",\"status\":\"" status     \
    "\"}]}}"

/* Returns a letter for each claim: '-' needs nothing, 'o' is old, 'n' is new, 'r' is ready. */
static const char *judge(const char *claims_text, const char *pods_text)
{
    static char letters[16];
    struct json_value *claims, *pods;
    struct claim_mark claim;
    char error[1024];

    cr_assert_eq(json_parse(bytes_from_text(claims_text), &claims, error), STATUS_OK);
    cr_assert_eq(json_parse(bytes_from_text(pods_text), &pods, error), STATUS_OK);
    for (size_t i = 0; i < json_count(claims); i++) {
        if (!claim_marks_read(claims, pods, i, &claim))
            letters[i] = '-';
        else if (claim.is_ready)
            letters[i] = 'r';
        else
            letters[i] = (char)(claim.is_new ? 'n' : 'o');
    }
    letters[json_count(claims)] = 0;
    json_release(claims);
    json_release(pods);
    return letters;
}

Test(claim_marks, a_claim_from_before_the_first_mark_is_old)
{
    cr_expect_str_eq(judge("[" CLAIM("data-a", "meta", CREATED("30")) "]", "[]"), "o");
    cr_expect_str_eq(judge("[" CLAIM("data-a", "meta", MARKED("10")) "," CLAIM("data-b", "storage",
                               CREATED("05")) "," CLAIM("data-c", "storage", CREATED("11")) "]",
                         "[]"),
        "-on");
}

Test(claim_marks, only_a_ready_pod_that_stays_marks_its_claim)
{
    const char *claims = "[" CLAIM("data-a", "meta", CREATED("30")) "]";

    cr_expect_str_eq(judge(claims, "[" POD("b", "False", "") "," POD("a", "True", "") "]"), "r");
    cr_expect_str_eq(judge(claims, "[" POD("b", "True", "") "," POD("a", "False", "") "]"), "o");
    cr_expect_str_eq(judge(claims, "[" POD("a", "True", ",\"deletionTimestamp\":\"x\"") "]"), "o");
}

Test(claim_marks, other_claims_and_malformed_ones_need_nothing)
{
    cr_expect_str_eq(
        judge("[7,{}," CLAIM("mq-mirror", "mirror", CREATED("30")) "," CLAIM("data-a/b", "meta",
                  CREATED("30")) "," CLAIM("data-a", "meta", "\"deletionTimestamp\":\"x\"") "]",
            "{}"),
        "-----");
}
