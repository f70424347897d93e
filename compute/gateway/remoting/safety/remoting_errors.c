/* See remoting_errors.h. The table follows the sources of Java 4.5.2, 4.9.8 and 5.5.0, Go 2.1.2
 * and C++ 2. All of them handle a closed connection like a timeout. After a timeout, Java from 4.9
 * on and C++ may close the connection, so an error is the better answer wherever it is safe. */
#include "compute/gateway/remoting/safety/remoting_errors.h"

#include "compute/gateway/remoting/safety/remoting_notes.h"

#define JAVA_5_VERSION 413
#define GUESS_MS       60000u  /* longer than a client needs to time out and to connect again */
#define MISSING_MS     128000u /* Go retries every 8 s, so this allows its default of 16 retries */
#define LOG_PAUSE_MS   10000u  /* between two log lines for one instance and request code */

enum client { JAVA_4, JAVA_5, GO, CPP, CLIENT_COUNT };

enum answer {
    ERROR,  /* the error is sent */
    SILENT, /* the client gets no answer */
    GUARD,  /* the same, and the queue's end is not told to the client afterwards */
};

/* Requests that are not listed come from tools, which report every error. */
static const struct {
    int32_t requests[5];
    enum answer answers[CLIENT_COUNT]; /* for Java 4, Java 5, Go and C++ */
} safe_answers[] = {
    /* Offset query. Java 4 takes every error for "no offset", and starts at the queue's end. C++
     * does so after a timeout too. See remoting_resume.c for the pulls that follow a failure. */
    { { 14 }, { SILENT, ERROR, ERROR, GUARD } },
    /* Send-back. Go takes every answer for a success, and commits past the message. After a
     * failure, Java sends the message to the retry topic itself. If that fails too, all clients
     * keep the message, and try again later. */
    { { 36 }, { ERROR, ERROR, SILENT, ERROR } },
    /* Members. Go takes an error for an empty list, and gives up all its queues. */
    { { 38 }, { ERROR, ERROR, SILENT, ERROR } },
    /* Sends and replies. Clients retry, or report the failure. They take the codes 10 to 12 for a
     * success, so this gateway has no such codes. Go's asynchronous send panics after a timeout. */
    { { 10, 310, 320, 324, 325 }, { ERROR, ERROR, ERROR, ERROR } },
    /* Pulls are repeated at the same offset. Only the codes 0 and 19 to 21 move a consumer. */
    { { 11, 361 }, { ERROR, ERROR, ERROR, ERROR } },
    /* Bounds of a queue. A consumer leaves the queue alone until its next rebalance. */
    { { 29, 30, 31, 32 }, { ERROR, ERROR, ERROR, ERROR } },
    /* Commits, heartbeats, routes and assignments are repeated periodically. Clients keep what
     * they have meanwhile. */
    { { 15, 34, 105, 400 }, { ERROR, ERROR, ERROR, ERROR } },
    /* Locks. Java and C++ consume until their last lock expires, and Go pauses at once. */
    { { 41 }, { ERROR, ERROR, ERROR, ERROR } },
    /* Leaving, unlocking and ending a transaction are not repeated. Members and locks expire, and
     * open transactions are checked. */
    { { 35, 42, 37 }, { ERROR, ERROR, ERROR, ERROR } },
    /* POP. A message comes again after its invisible time. */
    { { 200050, 200051, 200053 }, { ERROR, ERROR, ERROR, ERROR } },
    /* The check of a filter, and a recall. The application gets an exception. */
    { { 46, 370 }, { ERROR, ERROR, ERROR, ERROR } },
};

/* An unknown client is treated like Java 4, the usual model for ports to other languages. */
static enum client client_of(const struct remoting_frame *frame)
{
    if (frame->language == REMOTING_LANGUAGE_GO)
        return GO;
    if (frame->language == REMOTING_LANGUAGE_CPP)
        return CPP;
    return frame->language == REMOTING_LANGUAGE_JAVA && frame->version >= JAVA_5_VERSION ? JAVA_5
                                                                                         : JAVA_4;
}

static enum answer safe_answer(const struct remoting_frame *frame)
{
    for (size_t i = 0; i < ARRAY_COUNT(safe_answers) && frame->code != 0; i++) {
        for (size_t k = 0; k < ARRAY_COUNT(safe_answers[i].requests); k++) {
            if (safe_answers[i].requests[k] == frame->code)
                return safe_answers[i].answers[client_of(frame)];
        }
    }
    return ERROR;
}

/* The client connects again after a timeout, so the note belongs to its host. */
static uint64_t guess_key(const struct remoting_op *op)
{
    return remoting_notes_key(
        op, op->origin->host_hash, (const char *const[]){ "topic", "queueId", NULL });
}

static void report(struct remoting_op *op, const char *cause)
{
    uint64_t instance = op->base.grant.instance.value;
    uint64_t key = remoting_notes_key(
        op, instance << 32 | (uint32_t)op->frame.code, (const char *const[]){ NULL });
    uint64_t count = ++op->base.broker->metrics->remoting_withheld_count;
    struct bytes group = remoting_op_field(op, op->frame.code == 36 ? "group" : "consumerGroup");

    if (remoting_notes_age_ms(op->remoting, key) < LOG_PAUSE_MS)
        return;
    remoting_notes_put(op->remoting, key);
    LOG_EVENT(op->remoting->env, LOG_WARN, "request.unanswered",
        "instance=%llu request=%d client=%s language=%s count=%llu group=\"%.*s\" cause=\"%s\"",
        (unsigned long long)instance, (int)op->frame.code, op->origin->address,
        remoting_language_name(op->frame.language), (unsigned long long)count, REMOTING_TEXT(group),
        cause);
}

bool remoting_errors_are_withheld(const struct remoting_op *op)
{
    return safe_answer(&op->frame) != ERROR;
}

bool remoting_errors_withhold(struct remoting_op *op, enum remoting_code *code, const char *cause)
{
    enum answer answer = safe_answer(&op->frame);
    bool is_offset_query = op->frame.code == 14;

    ASSERT(*code != REMOTING_SUCCESS);
    if (answer == ERROR || (is_offset_query && BUG(op->remoting->env, offset_error_answered)) ||
        (op->frame.code == 36 && BUG(op->remoting->env, send_back_error_answered)))
        return false;
    /* A deleted topic has no offsets. Timeouts for its queues would delay every rebalance. */
    if (is_offset_query && *code == REMOTING_TOPIC_NOT_EXIST)
        *code = REMOTING_QUERY_NOT_FOUND;
    if (op->is_error_safe || (is_offset_query && *code == REMOTING_QUERY_NOT_FOUND))
        return false;
    if (answer == GUARD && !op->is_stranger)
        remoting_notes_put(op->remoting, guess_key(op));
    report(op, cause);
    return true;
}

bool remoting_errors_is_guessing(struct remoting_op *op)
{
    return client_of(&op->frame) == CPP && !BUG(op->remoting->env, end_told_after_failed_query) &&
           remoting_notes_age_ms(op->remoting, guess_key(op)) < GUESS_MS;
}

void remoting_errors_on_offset(struct remoting_op *op)
{
    if (client_of(&op->frame) == CPP)
        remoting_notes_drop(op->remoting, guess_key(op));
}

void remoting_errors_on_missing(struct remoting_op *op)
{
    if (!remoting_errors_are_withheld(op))
        return;
    uint64_t key =
        remoting_notes_key(op, op->origin->id, (const char *const[]){ "group", "offset", NULL });
    uint64_t age_ms = remoting_notes_age_ms(op->remoting, key);

    if (age_ms == REMOTING_NO_NOTE)
        remoting_notes_put(op->remoting, key);
    else
        op->is_error_safe = age_ms >= MISSING_MS;
}
