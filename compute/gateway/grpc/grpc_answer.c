/* The one table from what happened inside to what a client reads. Rules behind it:
 * senders try again on every code, and codes that say "possibly stored" are for uncertainty only;
 * consumers retry a receipt each second without a limit, except on INVALID_RECEIPT_HANDLE.
 * Texts in parentheses are those of Apache's proxy, which programs match on. */
#include "compute/gateway/grpc/grpc_answer.h"

#include <stdio.h>

#include <apache/rocketmq/v2/definition.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/limits.h" /* static_assert */

#define CODE(name, number) static_assert(APACHE__ROCKETMQ__V2__CODE__##name == (number), #name);
#include "compute/gateway/grpc/client_codes.def"
#undef CODE

/* A text that was cut ends with a whole character: clients refuse strings that are not UTF-8. */
static void answer_trim(char *text)
{
    size_t size_bytes = strlen(text);

    while (size_bytes > 0 && !text_is_utf8(bytes_make(text, size_bytes)))
        size_bytes--;
    text[size_bytes] = 0;
}

void grpc_answer_refuse_with(
    struct refusal *out, enum client_code code, const char *format, va_list arguments)
{
    out->code = code;
    (void)vsnprintf(out->text, sizeof(out->text), format, arguments);
    answer_trim(out->text);
}

bool grpc_answer_refuse(struct refusal *out, enum client_code code, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    grpc_answer_refuse_with(out, code, format, arguments);
    va_end(arguments);
    return false;
}

#define ANY (-1) /* kind of request */

#define NOBODY "no node serves this part of the topic at the moment: nothing happened, try again"
#define NO_HANDLE                                                                                  \
    "the receipt handle is not valid any more: its time ran out, or it was never given "           \
    "(INVALID_RECEIPT_HANDLE: receipt handle is expired)"

/* TIMEOUT stands for all uncertain outcomes, UNAVAILABLE for all that say "not here". */
static const struct {
    enum status status;
    int kind; /* enum answer_kind, or ANY */
    enum client_code code;
    const char *text;
} answers[] = {
    { STATUS_AGAIN, ANY, CODE_INTERNAL_SERVER_ERROR, NOBODY },
    { STATUS_UNAVAILABLE, ANY, CODE_INTERNAL_SERVER_ERROR, NOBODY },
    { STATUS_OVERLOAD, ANY, CODE_TOO_MANY_REQUESTS,
        "too many requests are in flight here: nothing happened, try again (flow limit)" },
    { STATUS_THROTTLED, ANY, CODE_TOO_MANY_REQUESTS,
        "a limit of this instance is reached: try again a little later" },
    { STATUS_FULL, ANY, CODE_INTERNAL_SERVER_ERROR,
        "storage is full: nothing was stored; service returns by itself when there is space "
        "again" },
    { STATUS_TIMEOUT, ANSWER_SEND, CODE_MASTER_PERSISTENCE_TIMEOUT,
        "not confirmed in time: the message may or may not have been stored, sending it again with "
        "the same message id is right" },
    { STATUS_TIMEOUT, ANSWER_RECEIVE, CODE_PROXY_TIMEOUT,
        "not confirmed in time: what was given out comes back after its invisible time" },
    { STATUS_TIMEOUT, ANSWER_RECEIPT, CODE_PROXY_TIMEOUT,
        "not confirmed in time: it may or may not have been recorded, try again" },
    { STATUS_INVALID, ANY, CODE_BAD_REQUEST, "the request is not valid" },
    { STATUS_TOO_LARGE, ANY, CODE_PAYLOAD_TOO_LARGE,
        "the messages of one request are larger together than 5 MiB: send fewer in one batch" },
    { STATUS_DENIED, ANY, CODE_FORBIDDEN, "not allowed" },
    { STATUS_NOT_FOUND, ANSWER_SEND, CODE_TOPIC_NOT_FOUND, "the topic is gone" },
    { STATUS_NOT_FOUND, ANSWER_RECEIVE, CODE_MESSAGE_NOT_FOUND, "no new message" },
    { STATUS_NOT_FOUND, ANSWER_RECEIPT, CODE_INVALID_RECEIPT_HANDLE, NO_HANDLE },
    { STATUS_EXPIRED, ANY, CODE_INVALID_RECEIPT_HANDLE, NO_HANDLE },
};

void grpc_answer_from(enum status status, enum answer_kind kind, struct refusal *out)
{
    ASSERT(status != STATUS_OK);
    if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        status = STATUS_TIMEOUT;
    else if (status_class(status) == STATUS_CLASS_REROUTE)
        status = STATUS_UNAVAILABLE;
    for (unsigned i = 0; i < ARRAY_COUNT(answers); i++) {
        if (answers[i].status == status &&
            (answers[i].kind == ANY || answers[i].kind == (int)kind)) {
            (void)grpc_answer_refuse(out, answers[i].code, "%s", answers[i].text);
            return;
        }
    }
    (void)grpc_answer_refuse(
        out, CODE_INTERNAL_SERVER_ERROR, "this went wrong: %s", status_text(status));
}
