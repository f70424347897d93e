/* Goal: every status has an answer that says what happened, and uncertainty is never told as a
 * definite failure. Method: the whole list of statuses against rules, and a table of those that
 * matter. */
#include "compute/broker/refusal.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <string.h>

Test(grpc_answer, every_status_has_words)
{
    struct refusal refusal;

    for (int status = STATUS_OK + 1; status < STATUS_COUNT; status++) {
        for (int kind = ANSWER_SEND; kind <= ANSWER_RECEIPT; kind++) {
            memset(&refusal, 0, sizeof(refusal));
            refusal_from_status((enum status)status, (enum answer_kind)kind, &refusal);
            cr_assert_gt(strlen(refusal.text), 5, "%s", status_name((enum status)status));
            cr_assert_geq((int)refusal.code, 40000);
            bool is_uncertain = refusal.code == CODE_MASTER_PERSISTENCE_TIMEOUT ||
                                refusal.code == CODE_PROXY_TIMEOUT;
            cr_assert_eq(is_uncertain, status_class((enum status)status) == STATUS_CLASS_UNCERTAIN,
                "%s", status_name((enum status)status));
        }
    }
}

Test(grpc_answer, table)
{
    static const struct {
        enum status status;
        enum answer_kind kind;
        int code;
        const char *words;
    } cases[] = {
        { STATUS_FULL, ANSWER_SEND, 50001, "storage is full" },
        { STATUS_OVERLOAD, ANSWER_SEND, 42900, "try again" },
        { STATUS_THROTTLED, ANSWER_SEND, 42900, "limit" },
        { STATUS_TIMEOUT, ANSWER_SEND, 50401, "may or may not" },
        { STATUS_DEPOSED, ANSWER_SEND, 50401, "may or may not" },
        { STATUS_DISCONNECTED, ANSWER_RECEIPT, 50400, "may or may not" },
        { STATUS_TIMEOUT, ANSWER_RECEIVE, 50400, "redelivered" },
        { STATUS_NOT_OWNER, ANSWER_SEND, 50001, "nothing happened" },
        { STATUS_UNAVAILABLE, ANSWER_RECEIPT, 50001, "nothing happened" },
        { STATUS_TOO_LARGE, ANSWER_SEND, 41300, "too large" },
        { STATUS_NOT_FOUND, ANSWER_SEND, 40402, "topic" },
        { STATUS_NOT_FOUND, ANSWER_RECEIVE, 40401, "no new message" },
        { STATUS_NOT_FOUND, ANSWER_RECEIPT, 40013, "receipt" },
        { STATUS_EXPIRED, ANSWER_RECEIPT, 40013, "receipt" },
        { STATUS_DENIED, ANSWER_SEND, 40300, "not allowed" },
        { STATUS_IO, ANSWER_SEND, 50001, "input or output" },
    };
    struct refusal refusal;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        refusal_from_status(cases[i].status, cases[i].kind, &refusal);
        cr_assert_eq((int)refusal.code, cases[i].code, "case %u: %d", i, (int)refusal.code);
        cr_assert_not_null(strstr(refusal.text, cases[i].words), "case %u: %s", i, refusal.text);
    }
}

Test(grpc_answer, refuse_cuts_long_words)
{
    struct refusal refusal;
    char words[2 * REFUSAL_TEXT_BYTES];

    memset(words, 'w', sizeof(words) - 1);
    words[sizeof(words) - 1] = 0;
    cr_assert(!refusal_set(&refusal, CODE_BAD_REQUEST, "%s", words));
    cr_assert_eq(strlen(refusal.text), REFUSAL_TEXT_BYTES - 1);
    cr_assert_eq((int)refusal.code, 40000);
    for (unsigned i = 0; i + 3 < sizeof(words); i += 3)
        memcpy(words + i, "\xe2\x82\xac", 3); /* never in the middle of a character */
    for (unsigned shift = 0; shift < 3; shift++) {
        (void)refusal_set(&refusal, CODE_BAD_REQUEST, "%.*s%s", (int)shift, "ab", words);
        cr_assert_eq((strlen(refusal.text) - (shift < 2 ? shift : 2)) % 3, 0);
        cr_assert_gt(strlen(refusal.text), REFUSAL_TEXT_BYTES - 5);
    }
}

Test(grpc_answer, ok_is_no_refusal, .signal = SIGABRT)
{
    struct refusal refusal;

    refusal_from_status(STATUS_OK, ANSWER_SEND, &refusal);
}

Test(grpc_answer, a_stale_receipt_is_refused_with_the_words_of_apache)
{
    struct refusal refusal;

    refusal_from_status(STATUS_EXPIRED, ANSWER_RECEIPT, &refusal);
    cr_expect_eq((int)refusal.code, 40013);
    cr_expect_not_null(strstr(refusal.text, "INVALID_RECEIPT_HANDLE"));
}
