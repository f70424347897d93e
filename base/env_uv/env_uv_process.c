/* See env_uv_process.h. */
#include "base/env_uv/env_uv_process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define OTHERS 077u /* rights of the group and of everybody */

void env_uv_process_begin(void)
{
    (void)umask(OTHERS);
    (void)signal(SIGHUP, SIG_IGN);
}

void env_uv_process_seal(void)
{
    const struct rlimit none = { 0, 0 };

    (void)setrlimit(RLIMIT_CORE, &none);
    (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* a core_pattern with a pipe knows no limit */
}

/* 0, or why others keep their rights. */
static int take_rights(int folder, const char *name, int flags, bool *is_folder)
{
    struct stat found;

    *is_folder = false;
    if (fstatat(folder, name, &found, flags) != 0)
        return errno == ENOENT ? 0 : errno;
    *is_folder = S_ISDIR(found.st_mode);
    if ((!S_ISREG(found.st_mode) && !*is_folder) || (found.st_mode & OTHERS) == 0)
        return 0;
    return fchmodat(folder, name, found.st_mode & 07777u & ~OTHERS, 0) == 0 ? 0 : errno;
}

void env_uv_process_own(struct env *env, const char *path)
{
    const struct dirent *entry;
    bool is_folder, is_inner;
    int code = take_rights(AT_FDCWD, path, 0, &is_folder);
    DIR *folder = is_folder ? opendir(path) : NULL;

    while (folder != NULL && code == 0 && (entry = readdir(folder)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            code = take_rights(dirfd(folder), entry->d_name, AT_SYMLINK_NOFOLLOW, &is_inner);
    }
    if (folder != NULL)
        (void)closedir(folder);
    if (code != 0)
        LOG_EVENT(env, LOG_WARN, "files.open_to_others",
            "path=%s reason=\"%s: others may read what is secret here; chmod -R go-rwx as the "
            "owner\"",
            path, strerror(code));
}
