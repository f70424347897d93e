/* See admin.h. */
#include "tools/admin/admin.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_limit.h"

int admin_fail(struct admin *admin, enum admin_code code, const char *what, const char *hint,
    const char *why, ...)
{
    struct admin_error error = { .code = code }; /* the arguments may point into admin->error */
    char reason[ADMIN_LINE_BYTES];
    va_list values;

    ASSERT(code != ADMIN_DONE);
    va_start(values, why);
    (void)vsnprintf(reason, sizeof(reason), why, values);
    va_end(values);
    (void)text_format(error.text, sizeof(error.text), "%s: %s", what, reason);
    (void)text_format(error.hint, sizeof(error.hint), "%s", hint != NULL ? hint : "");
    admin_warn(admin);
    admin->error = error;
    return (int)code;
}

void admin_warn(struct admin *admin)
{
    if (admin->error.code != ADMIN_DONE && admin->host.on_warning != NULL)
        admin->host.on_warning(&admin->error);
    admin->error.code = ADMIN_DONE;
}

void admin_error_format(const struct admin_error *error, char *out)
{
    bool has_hint = error->hint[0] != 0;

    (void)text_format(out, ADMIN_LINE_BYTES, "%s%s%s%s", error->text, has_hint ? " (hint: " : "",
        error->hint, has_hint ? ")" : "");
}

void admin_note(struct admin *admin, const char *format, ...)
{
    char line[ADMIN_LINE_BYTES];
    va_list values;

    if (admin->host.on_note == NULL)
        return;
    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    admin->host.on_note(line);
}

void admin_advise(struct admin *admin, const char *format, ...)
{
    size_t used = strlen(admin->advice);
    va_list values;

    if (used > 0 && used + 1 < sizeof(admin->advice))
        admin->advice[used++] = '\n';
    va_start(values, format);
    (void)vsnprintf(admin->advice + used, sizeof(admin->advice) - used, format, values);
    va_end(values);
}

enum admin_code admin_code_of(enum status status)
{
    switch (status) {
    case STATUS_OK:
        return ADMIN_DONE;
    case STATUS_INVALID:
    case STATUS_TOO_LARGE:
        return ADMIN_USAGE;
    case STATUS_AGAIN:
    case STATUS_UNAVAILABLE:
    case STATUS_NOT_LEADER:
    case STATUS_NOT_OWNER:
    case STATUS_SEALED:
    case STATUS_FENCED:
        return ADMIN_UNREACHABLE;
    case STATUS_NOT_FOUND:
        return ADMIN_NOT_FOUND;
    case STATUS_EXISTS:
    case STATUS_CONFLICT:
    case STATUS_IN_USE:
        return ADMIN_CONFLICT;
    case STATUS_DENIED:
    case STATUS_UNAUTHENTICATED:
        return ADMIN_DENIED;
    case STATUS_OVERLOAD:
    case STATUS_THROTTLED:
    case STATUS_FULL:
        return ADMIN_REFUSED;
    case STATUS_TIMEOUT:
    case STATUS_DISCONNECTED:
    case STATUS_DEPOSED:
        return ADMIN_UNCERTAIN;
    case STATUS_COLLISION:
    case STATUS_GAP:
    case STATUS_EXPIRED:
    case STATUS_CANCELLED:
    case STATUS_UNSUPPORTED:
    case STATUS_VERSION:
    case STATUS_END:
    case STATUS_IO:
    case STATUS_CORRUPT:
    case STATUS_NO_MEMORY:
    case STATUS_COUNT:
        break;
    }
    return ADMIN_FAILED;
}

static void on_timer(struct env_timer *timer)
{
    struct admin *admin = CONTAINER_OF(timer, struct admin, timer);

    admin->timed_out = true;
    admin_wake(admin);
}

bool admin_wait(struct admin *admin, uint64_t until_ns)
{
    ASSERT(!admin->is_waiting);
    admin->is_waiting = true;
    admin->timed_out = false;
    if (until_ns != 0)
        env_timer_start(admin->env, &admin->timer, until_ns, on_timer);
    admin->host.run(admin->env);
    env_timer_stop(admin->env, &admin->timer);
    admin->is_waiting = false;
    return !admin->timed_out;
}

void admin_wake(struct admin *admin)
{
    admin->host.stop(admin->env);
}

uint64_t admin_deadline_ns(struct admin *admin)
{
    return admin_limit_call_ns(admin, env_now_ns(admin->env) + admin->timeout_ms * 1000000u);
}

bool admin_pause(struct admin *admin, uint64_t pause_ms, uint64_t deadline_ns)
{
    uint64_t until_ns = env_now_ns(admin->env) + pause_ms * 1000000u;

    if (until_ns >= u64_min(deadline_ns, admin_limit_end_ns(admin)))
        return false;
    (void)admin_wait(admin, until_ns);
    return true;
}

void admin_secret_draw(struct admin *admin, char *out)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

    for (unsigned i = 0; i + 1 < ADMIN_SECRET_BYTES;) {
        uint8_t byte;

        env_secret(admin->env, &byte, sizeof(byte));
        if (byte < 248) /* 4 x 62: each letter equally often */
            out[i++] = letters[byte % 62];
    }
    out[ADMIN_SECRET_BYTES - 1] = 0;
}

struct uuid admin_secret_uuid(struct admin *admin)
{
    struct uuid out;

    env_secret(admin->env, out.bytes, sizeof(out.bytes));
    return out;
}
