/* The one table from what happened inside to what a client reads. Rules behind it:
 * senders try again on every code, and codes that say "possibly stored" are for uncertainty only;
 * consumers try a receipt again each second for ever, except on INVALID_RECEIPT_HANDLE. */
#include "compute/gateway/grpc_answer.h"

#include <stdio.h>

#include <apache/rocketmq/v2/definition.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/limits.h" /* static_assert */

#define SAME(name) static_assert((int)CODE_##name == (int)APACHE__ROCKETMQ__V2__CODE__##name, "")
SAME(OK);
SAME(MULTIPLE_RESULTS);
SAME(BAD_REQUEST);
SAME(ILLEGAL_ACCESS_POINT);
SAME(ILLEGAL_TOPIC);
SAME(ILLEGAL_CONSUMER_GROUP);
SAME(ILLEGAL_MESSAGE_TAG);
SAME(ILLEGAL_MESSAGE_KEY);
SAME(ILLEGAL_MESSAGE_GROUP);
SAME(ILLEGAL_MESSAGE_PROPERTY_KEY);
SAME(ILLEGAL_MESSAGE_ID);
SAME(ILLEGAL_FILTER_EXPRESSION);
SAME(ILLEGAL_INVISIBLE_TIME);
SAME(INVALID_RECEIPT_HANDLE);
SAME(MESSAGE_PROPERTY_CONFLICT_WITH_TYPE);
SAME(UNRECOGNIZED_CLIENT_TYPE);
SAME(MESSAGE_CORRUPTED);
SAME(CLIENT_ID_REQUIRED);
SAME(INVALID_CLIENT_PROPERTIES);
SAME(UNAUTHORIZED);
SAME(FORBIDDEN);
SAME(MESSAGE_NOT_FOUND);
SAME(TOPIC_NOT_FOUND);
SAME(CONSUMER_GROUP_NOT_FOUND);
SAME(PAYLOAD_TOO_LARGE);
SAME(MESSAGE_BODY_TOO_LARGE);
SAME(MESSAGE_BODY_EMPTY);
SAME(TOO_MANY_REQUESTS);
SAME(MESSAGE_PROPERTIES_TOO_LARGE);
SAME(INTERNAL_SERVER_ERROR);
SAME(PROXY_TIMEOUT);
SAME(MASTER_PERSISTENCE_TIMEOUT);
SAME(UNSUPPORTED);
#undef SAME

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

#define NOBODY   "no node serves this part of the topic at the moment: nothing happened, try again"
#define TOO_MANY "too many requests are in flight here: nothing happened, try again"
#define NO_HANDLE                                                                                  \
    "the receipt handle is not valid any more: its time ran out, or it was never given"
#define SEND_UNCERTAIN                                                                             \
    "not confirmed in time: the message may or may not have been stored, sending it again with "   \
    "the "                                                                                         \
    "same message id is right"
#define RECEIPT_UNCERTAIN "not confirmed in time: it may or may not have been recorded, try again"
#define RECEIVE_UNCERTAIN                                                                          \
    "not confirmed in time: what was given out comes back after its invisible time"

struct answer {
    enum status status;
    struct {
        enum client_code code;
        const char *text;
    } of[3]; /* by enum answer_kind */
};

#define ALL(status, code, text)                                                                    \
    {                                                                                              \
        STATUS_##status,                                                                           \
        {                                                                                          \
            { CODE_##code, text }, { CODE_##code, text },                                          \
            {                                                                                      \
                CODE_##code, text                                                                  \
            }                                                                                      \
        }                                                                                          \
    }
#define UNCERTAIN(status)                                                                          \
    {                                                                                              \
        STATUS_##status,                                                                           \
        {                                                                                          \
            { CODE_MASTER_PERSISTENCE_TIMEOUT, SEND_UNCERTAIN },                                   \
                { CODE_PROXY_TIMEOUT, RECEIVE_UNCERTAIN },                                         \
            {                                                                                      \
                CODE_PROXY_TIMEOUT, RECEIPT_UNCERTAIN                                              \
            }                                                                                      \
        }                                                                                          \
    }

static const struct answer answers[] = {
    ALL(AGAIN, INTERNAL_SERVER_ERROR, NOBODY),
    ALL(OVERLOAD, TOO_MANY_REQUESTS, TOO_MANY),
    ALL(THROTTLED, TOO_MANY_REQUESTS,
        "a limit of this instance is reached: try again a little later"),
    ALL(FULL, INTERNAL_SERVER_ERROR,
        "storage is full: nothing was stored; service returns by itself when there is space again"),
    ALL(UNAVAILABLE, INTERNAL_SERVER_ERROR, NOBODY),
    ALL(NOT_LEADER, INTERNAL_SERVER_ERROR, NOBODY),
    ALL(NOT_OWNER, INTERNAL_SERVER_ERROR, NOBODY),
    ALL(SEALED, INTERNAL_SERVER_ERROR, NOBODY),
    ALL(FENCED, INTERNAL_SERVER_ERROR, NOBODY),
    UNCERTAIN(TIMEOUT),
    UNCERTAIN(DISCONNECTED),
    UNCERTAIN(DEPOSED),
    ALL(INVALID, BAD_REQUEST, "the request is not valid"),
    ALL(TOO_LARGE, PAYLOAD_TOO_LARGE,
        "the messages of one request are larger together than 5 MiB: send fewer in one batch"),
    ALL(DENIED, FORBIDDEN, "not allowed"),
    { STATUS_NOT_FOUND, { { CODE_TOPIC_NOT_FOUND, "the topic is gone" },
                            { CODE_MESSAGE_NOT_FOUND, "no new message" },
                            { CODE_INVALID_RECEIPT_HANDLE, NO_HANDLE } } },
    ALL(EXPIRED, INVALID_RECEIPT_HANDLE, NO_HANDLE),
};

void grpc_answer_from(enum status status, enum answer_kind kind, struct refusal *out)
{
    ASSERT(status != STATUS_OK);
    for (unsigned i = 0; i < ARRAY_COUNT(answers); i++) {
        if (answers[i].status == status) {
            (void)grpc_answer_refuse(out, answers[i].of[kind].code, "%s", answers[i].of[kind].text);
            return;
        }
    }
    (void)grpc_answer_refuse(
        out, CODE_INTERNAL_SERVER_ERROR, "this went wrong: %s", status_text(status));
}
