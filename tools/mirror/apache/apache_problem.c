/* See apache_problem.h. */
#include "tools/mirror/apache/apache_problem.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/mirror/apache/apache_names.h"

#define REMARK_BYTES_MAX 200u
#define CODE_GO_AWAY     1500

#define HINT_NAME_SERVER                                                                           \
    "--from takes a name server of Apache RocketMQ, not a broker or a proxy; if the source is a "  \
    "TideMQ cluster, use --from-context, or --from-meta with --from-keys"

static void text_tame(char *text)
{
    for (struct bytes rest = bytes_from_text(text); rest.size_bytes > 0;) {
        size_t size_bytes = text_utf8_size(rest);
        bool is_control = rest.base[0] < ' ' || rest.base[0] == 0x7F ||
                          (size_bytes == 2 && rest.base[0] == 0xC2 && rest.base[1] < 0xA0);

        if (size_bytes == 0 || is_control) {
            *text = '?';
            size_bytes = 1;
        }
        text += size_bytes;
        rest = bytes_after(rest, size_bytes);
    }
}

bool apache_problem_set(
    struct mirror_problem *problem, enum admin_code code, const char *hint, const char *format, ...)
{
    va_list arguments;

    problem->code = code;
    va_start(arguments, format);
    (void)vsnprintf(problem->why, sizeof(problem->why), format, arguments);
    va_end(arguments);
    (void)text_copy(problem->hint, sizeof(problem->hint), bytes_from_text(hint));
    text_tame(problem->why);
    text_tame(problem->hint);
    return false;
}

/* Returns words that complete "refused to", and that a subject may follow. */
static const char *action_of(enum apache_request request)
{
    switch (request) {
    case APACHE_PULL:
        return "read topic";
    case APACHE_MAX_OFFSET:
    case APACHE_MIN_OFFSET:
    case APACHE_TOPIC_BOUNDS:
        return "show the offsets of topic";
    case APACHE_TOPIC_GROUPS:
        return "list the groups of topic";
    case APACHE_CONSUMERS:
        return "list the consumers of group";
    case APACHE_TOPICS:
        return "list its topics";
    case APACHE_GROUPS:
        return "list its groups";
    case APACHE_COMMITS:
        return "list the offsets of its groups";
    case APACHE_BROKERS:
        return "list its brokers";
    case APACHE_PRODUCERS:
        return "list its producers";
    case APACHE_DELAY_OFFSETS:
    case APACHE_TIMER_PROGRESS:
    case APACHE_TIMER_COUNTS:
        return "count its delayed messages";
    case APACHE_SETTINGS:
    case APACHE_RUNTIME:
    case APACHE_POP_MODES:
        break;
    }
    return "show its settings";
}

/* ACL 1.0 throws an exception, which arrives as a system error. */
static bool is_denial(const struct remoting_frame *answer)
{
    return answer->code == REMOTING_NO_PERMISSION ||
           apache_names_contain(answer->remark, "AclException");
}

static bool is_about_credentials(struct bytes remark)
{
    static const char *const signs[] = { "ignature", "No acl config", "is not found", "is disabled",
        "No PlainAccessResource" };

    for (size_t i = 0; i < ARRAY_COUNT(signs); i++) {
        if (apache_names_contain(remark, signs[i]))
            return true;
    }
    return false;
}

static void denial_hint(const struct apache_link *link, enum apache_request request,
    struct bytes subject, struct bytes remark, char *out)
{
    const char *key = link->client->access_key;

    if (apache_names_contain(remark, APACHE_REMARK_FOREIGN_RETRIES))
        (void)text_format(out, MIRROR_TEXT_BYTES, "%s", APACHE_HINT_POP_RETRIES);
    else if (apache_names_contain(remark, "pulling message is forbidden") ||
             apache_names_contain(remark, "subscription group no permission"))
        (void)text_format(out, MIRROR_TEXT_BYTES,
            "the broker's brokerPermission and the topic's perm must allow reading, and the group "
            "that it names must have consumeEnable");
    else if (key == NULL)
        (void)text_format(out, MIRROR_TEXT_BYTES,
            "give the source's credentials with --from-access-key and --from-secret-file");
    else if (is_about_credentials(remark))
        (void)text_format(out, MIRROR_TEXT_BYTES,
            "check --from-access-key and its secret: every broker must know this user");
    else if (request == APACHE_PULL && !apache_names_strip(&subject, APACHE_RETRY_PREFIX))
        (void)text_format(out, MIRROR_TEXT_BYTES,
            "at the source, give user %s the right Sub on topic %.*s and on group %s", key,
            ADMIN_TEXT(subject), APACHE_READER_GROUP);
    else
        (void)text_format(out, MIRROR_TEXT_BYTES,
            "at the source, give user %s the rights Get, List and Sub on Topic:* and Group:*, and "
            "Get on the cluster",
            key);
}

/* Version 4 puts the class of its exception before a refusal, and a line of the stack behind it. */
static struct bytes remark_shorten(struct bytes remark)
{
    size_t size_bytes = 0;

    (void)apache_names_strip(&remark, "org.apache.rocketmq.acl.common.AclException: ");
    for (; size_bytes < u64_min(remark.size_bytes, REMARK_BYTES_MAX); size_bytes++) {
        struct bytes rest = bytes_after(remark, size_bytes);

        if (apache_names_strip(&rest, ", org.apache.rocketmq.acl."))
            break;
    }
    return text_trim(bytes_make(remark.base, size_bytes));
}

/* A broker that is starting, stopping or overloaded answers with these. */
static bool is_passing(int32_t code)
{
    return code == REMOTING_SYSTEM_ERROR || code == REMOTING_SYSTEM_BUSY ||
           code == REMOTING_SERVICE_NOT_AVAILABLE || code == REMOTING_FLOW_CONTROL ||
           code == REMOTING_PULL_RETRY_IMMEDIATELY || code == CODE_GO_AWAY;
}

void apache_problem_of_answer(struct mirror_problem *problem, const struct apache_link *link,
    enum apache_request request, struct bytes subject, const struct remoting_frame *answer)
{
    char hint[MIRROR_TEXT_BYTES] = "the log of that server says more";
    struct bytes remark = answer->remark;
    enum admin_code code = ADMIN_FAILED;

    if (request == APACHE_BROKERS && (is_denial(answer) || !is_passing(answer->code))) {
        /* Apache's name servers check no credentials, so this is another kind of server. */
        code = ADMIN_USAGE;
        (void)text_format(hint, sizeof(hint), "%s", HINT_NAME_SERVER);
    } else if (is_denial(answer)) {
        code = ADMIN_DENIED;
        denial_hint(link, request, subject, remark, hint);
    } else if (is_passing(answer->code)) {
        code = ADMIN_UNREACHABLE;
    } else if (answer->code == REMOTING_TOPIC_NOT_EXIST) {
        code = ADMIN_NOT_FOUND;
        (void)text_format(hint, sizeof(hint), "the topic was deleted at this broker");
    }
    remark = remark_shorten(remark);
    apache_problem_set(problem, code, hint, "%s refused to %s%s%.*s: %.*s (code %d)", link->title,
        action_of(request), subject.size_bytes > 0 ? " " : "", ADMIN_TEXT(subject),
        ADMIN_TEXT(remark), answer->code);
}

void apache_problem_malformed(
    struct mirror_problem *problem, const struct apache_link *link, enum apache_request request)
{
    apache_problem_set(problem, ADMIN_FAILED, "check that the source is Apache RocketMQ 4.9 or 5",
        "%s gave a malformed answer to request %d", link->title, (int)request);
}
