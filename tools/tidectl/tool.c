/* Shared ways of tidectl's commands; see tool.h. */
#include "tools/tidectl/tool.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cli/cli_text.h"
#include "tools/tidectl/tool_limit.h"

#define TOOL_FILE_BYTES_MAX (1u << 20)
#define TOOL_LINE_BYTES     16384 /* of an error or a note */

/* Prints one line on stderr. The line may quote text from users, so it is escaped. */
static void line_print(const char *prefix, const char *text)
{
    char shown[TOOL_LINE_BYTES];

    cli_text_escape(text, true, shown, sizeof(shown));
    cli_terminal_status_erase();
    if (prefix == NULL)
        (void)fprintf(stderr, "%s\n", shown);
    else
        (void)fprintf(stderr, "%s%s%s %s\n", cli_terminal_color_on(stderr, CLI_RED), prefix,
            cli_terminal_color_off(stderr, CLI_RED), shown);
}

int tool_fail(enum tool_exit code, const char *what, const char *hint, const char *why, ...)
{
    char reason[TOOL_LINE_BYTES], line[TOOL_LINE_BYTES];
    va_list values;

    va_start(values, why);
    (void)vsnprintf(reason, sizeof(reason), why, values);
    va_end(values);
    (void)text_format(line, sizeof(line), "%s: %s%s%s%s", what, reason,
        hint != NULL ? " (hint: " : "", hint != NULL ? hint : "", hint != NULL ? ")" : "");
    (void)fflush(stdout);
    line_print("tidectl:", line);
    return (int)code;
}

void tool_say(const char *format, ...)
{
    char line[TOOL_LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    line_print(NULL, line);
}

enum tool_exit tool_exit_of(enum status status)
{
    switch (status) {
    case STATUS_OK:
        return TOOL_DONE;
    case STATUS_INVALID:
    case STATUS_TOO_LARGE:
        return TOOL_USAGE;
    case STATUS_AGAIN:
    case STATUS_UNAVAILABLE:
    case STATUS_NOT_LEADER:
    case STATUS_NOT_OWNER:
    case STATUS_SEALED:
    case STATUS_FENCED:
        return TOOL_UNREACHABLE;
    case STATUS_NOT_FOUND:
        return TOOL_NOT_FOUND;
    case STATUS_EXISTS:
    case STATUS_CONFLICT:
    case STATUS_IN_USE:
        return TOOL_CONFLICT;
    case STATUS_DENIED:
    case STATUS_UNAUTHENTICATED:
        return TOOL_DENIED;
    case STATUS_OVERLOAD:
    case STATUS_THROTTLED:
    case STATUS_FULL:
        return TOOL_REFUSED;
    case STATUS_TIMEOUT:
    case STATUS_DISCONNECTED:
    case STATUS_DEPOSED:
        return TOOL_UNCERTAIN;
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
    return TOOL_FAILED;
}

static void wait_on_timer(struct env_timer *timer)
{
    struct tool *tool = CONTAINER_OF(timer, struct tool, timer);

    tool->timed_out = true;
    env_uv_stop(tool->env);
}

bool tool_wait(struct tool *tool, uint64_t until_ns)
{
    tool->timed_out = false;
    if (until_ns != 0)
        env_timer_start(tool->env, &tool->timer, until_ns, wait_on_timer);
    env_uv_run(tool->env);
    env_timer_stop(tool->env, &tool->timer);
    return !tool->timed_out;
}

void tool_wake(struct tool *tool)
{
    env_uv_stop(tool->env);
}

uint64_t tool_deadline_ns(struct tool *tool)
{
    return tool_limit_call_ns(tool, env_now_ns(tool->env) + tool->timeout_ms * 1000000u);
}

bool tool_pause(struct tool *tool, uint64_t pause_ms, uint64_t deadline_ns)
{
    uint64_t until_ns = env_now_ns(tool->env) + pause_ms * 1000000u;

    if (until_ns >= u64_min(deadline_ns, tool_limit_end_ns(tool)))
        return false;
    (void)tool_wait(tool, until_ns);
    return true;
}

int tool_confirm(const struct tool_args *args, const char *what, const char *hint, const char *loss,
    const char *question)
{
    char answer[8] = "", shown[TOOL_LINE_BYTES];

    if (tool_args_has(args, "yes"))
        return TOOL_DONE;
    if (!isatty(STDIN_FILENO))
        return tool_fail(
            TOOL_USAGE, what, hint, "%s. This cannot be undone: add --yes to confirm", loss);
    cli_text_escape(question, true, shown, sizeof(shown));
    (void)fprintf(stderr, "%s? This cannot be undone. [y/N] ", shown);
    if (fgets(answer, sizeof(answer), stdin) == NULL || (answer[0] != 'y' && answer[0] != 'Y'))
        return tool_fail(TOOL_FAILED, what, NULL, "nothing was changed");
    return TOOL_DONE;
}

void tool_secret_draw(struct tool *tool, char *out)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

    for (unsigned i = 0; i + 1 < TOOL_SECRET_BYTES;) {
        uint8_t byte;

        env_secret(tool->env, &byte, sizeof(byte));
        if (byte < 248) /* 4 x 62: each letter equally often */
            out[i++] = letters[byte % 62];
    }
    out[TOOL_SECRET_BYTES - 1] = 0;
}

struct uuid tool_secret_uuid(struct tool *tool)
{
    struct uuid out;

    env_secret(tool->env, out.bytes, sizeof(out.bytes));
    return out;
}

/* ---- files ----------------------------------------------------------------------------------- */

enum status tool_file_load(struct tool *tool, const char *path, char **out, size_t *out_bytes)
{
    return env_uv_load_file(tool->env, path, TOOL_FILE_BYTES_MAX, out, out_bytes);
}

enum status tool_file_json(
    struct tool *tool, const char *path, struct json_value **out, char *error)
{
    char *text;
    size_t text_bytes;

    TRY(tool_file_load(tool, path, &text, &text_bytes));
    enum status status = json_parse(bytes_make(text, text_bytes), out, error);
    mem_free(tool->mem, text);
    return status;
}

static enum status status_of_errno(int code)
{
    switch (code) {
    case ENOENT:
    case ENOTDIR:
        return STATUS_NOT_FOUND;
    case EACCES:
    case EPERM:
    case EROFS:
        return STATUS_DENIED;
    case ENOSPC:
    case EDQUOT:
        return STATUS_FULL;
    default:
        return STATUS_IO;
    }
}

static enum status descriptor_write(int descriptor, struct bytes text)
{
    while (text.size_bytes > 0) {
        ssize_t written = write(descriptor, text.base, text.size_bytes);

        if (written < 0 && errno == EINTR)
            continue;
        if (written < 0)
            return status_of_errno(errno);
        text.base += written;
        text.size_bytes -= (size_t)written;
    }
    return fsync(descriptor) == 0 ? STATUS_OK : status_of_errno(errno);
}

enum status tool_file_replace(const char *path, struct bytes text, unsigned mode)
{
    char beside[TOOL_PATH_BYTES + 32];

    if (!text_format(beside, sizeof(beside), "%s.%d.new", path, (int)getpid()))
        return STATUS_TOO_LARGE;
    (void)unlink(beside); /* of a process that had this pid before, or a link */
    int descriptor =
        open(beside, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, (mode_t)mode);
    if (descriptor < 0)
        return status_of_errno(errno);
    enum status status = descriptor_write(descriptor, text);
    if (close(descriptor) != 0 && status == STATUS_OK)
        status = status_of_errno(errno);
    if (status == STATUS_OK && rename(beside, path) != 0)
        status = status_of_errno(errno);
    if (status != STATUS_OK)
        (void)unlink(beside);
    return status;
}

static bool owner_is_fine(const struct stat *found)
{
    return found->st_uid == geteuid() || found->st_uid == 0;
}

struct tool_contents tool_dir_contents(const char *dir)
{
    struct tool_contents out = { false };
    DIR *folder = opendir(dir);
    const struct dirent *entry;
    struct stat found;

    while (folder != NULL && (entry = readdir(folder)) != NULL) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        out.has_some = true;
        out.has_lock = out.has_lock || strcmp(entry->d_name, "tidemq.lock") == 0;
        out.has_cluster =
            out.has_cluster || out.has_lock || strcmp(entry->d_name, "cluster.json") == 0;
        out.has_strangers =
            out.has_strangers ||
            fstatat(dirfd(folder), entry->d_name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
            !owner_is_fine(&found);
    }
    if (folder != NULL)
        (void)closedir(folder);
    return out;
}

int tool_dir_check(const char *dir)
{
    struct stat link, found;

    if (lstat(dir, &link) != 0 || stat(dir, &found) != 0)
        return TOOL_DONE; /* whoever opens it says why */
    if (!owner_is_fine(&link) || !owner_is_fine(&found))
        return tool_fail(TOOL_DENIED, dir,
            "select your own cluster with --dir or --context, or run tidectl as the owner",
            "it belongs to another user (%u) and is not trusted",
            owner_is_fine(&link) ? found.st_uid : link.st_uid);
    if ((found.st_mode & (S_IWGRP | S_IWOTH)) == 0)
        return TOOL_DONE;
    struct tool_contents contents = tool_dir_contents(dir);
    if (contents.has_some && !contents.has_cluster)
        return TOOL_DONE; /* /tmp, say: no cluster, and nothing that is ours to change */
    if (found.st_uid != geteuid() || (found.st_mode & S_ISVTX) != 0 || contents.has_strangers)
        return tool_fail(TOOL_DENIED, dir,
            "if you trust its contents, run chmod go-w and chown on it",
            "other users can write to this directory, so it is not trusted");
    /* Some file systems have no modes: then there is nothing to take away. */
    if (chmod(dir, found.st_mode & 07777 & ~(mode_t)(S_IWGRP | S_IWOTH)) == 0)
        tool_say("note: other users could write to %s; their write permission was removed", dir);
    return TOOL_DONE;
}

static const char *environment(const char *variable)
{
    const char *value = getenv(variable);

    return value != NULL && value[0] != 0 ? value : NULL;
}

const char *tool_dir(const struct tool *tool)
{
    return tool->dir != NULL ? tool->dir : ".tidemq";
}

void tool_place_from_environment(struct tool *tool)
{
    tool->is_place_said = tool->dir != NULL || tool->context != NULL;
    if (tool->is_place_said)
        return;
    if (tool->meta == NULL)
        tool->meta = environment("TIDEMQ_META");
    if (tool->tls == NULL)
        tool->tls = environment("TIDEMQ_TLS");
    tool->context = environment("TIDEMQ_CONTEXT");
    tool->dir = environment("TIDEMQ_DIR");
}
