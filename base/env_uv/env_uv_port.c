/* Who holds a port. Before a port is bound its holder binds the abstract socket "\0tidemq-port-N"
 * and listens on it: it goes away with the process, whatever way that ends, and a second process
 * learns the holder's pid by connecting to it (SO_PEERCRED). For a holder that is no TideMQ we look
 * into /proc, as far as our rights reach. */
#include "base/env_uv/env_uv_private.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text.h"

#define LOCK_BACKLOG     1024 /* questions a holder answers without ever accepting */
#define TCP_STATE_LISTEN 0x0A
#define LINK_BYTES       64
#define PROC_PATH_BYTES  300

struct env_uv_port_lock {
    uint16_t port;
    int descriptor;
    uint32_t reference_count; /* listeners of this process on the port: one per address family */
    struct env_uv_port_lock *prev, *next;
};

static socklen_t lock_address(uint16_t port, struct sockaddr_un *out)
{
    memset(out, 0, sizeof(*out));
    out->sun_family = AF_UNIX;
    int text_bytes =
        snprintf(out->sun_path + 1, sizeof(out->sun_path) - 1, "tidemq-port-%u", (unsigned)port);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)text_bytes);
}

enum status env_uv_port_lock(struct env_uv *uv, uint16_t port, struct env_uv_port_lock **out)
{
    struct env_uv_port_lock *lock;
    struct sockaddr_un address;

    DL_FOREACH(uv->port_locks, lock)
    {
        if (lock->port != port)
            continue;
        lock->reference_count++;
        *out = lock;
        return STATUS_OK;
    }
    int descriptor = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0)
        return env_uv_status(errno);
    socklen_t size_bytes = lock_address(port, &address);
    if (bind(descriptor, (struct sockaddr *)&address, size_bytes) != 0 ||
        listen(descriptor, LOCK_BACKLOG) != 0) {
        enum status status = env_uv_status(errno);
        close(descriptor);
        return status;
    }
    lock = (struct env_uv_port_lock *)mem_alloc(&uv->mem, sizeof(*lock));
    lock->port = port;
    lock->descriptor = descriptor;
    lock->reference_count = 1;
    DL_APPEND(uv->port_locks, lock);
    *out = lock;
    return STATUS_OK;
}

void env_uv_port_unlock(struct env_uv *uv, struct env_uv_port_lock *lock)
{
    if (lock == NULL || --lock->reference_count > 0)
        return;
    DL_DELETE(uv->port_locks, lock);
    close(lock->descriptor);
    mem_free(&uv->mem, lock);
}

/* ---- the holder ------------------------------------------------------------------------------ */

static uint32_t holder_by_lock(uint16_t port)
{
    struct sockaddr_un address;
    struct ucred peer = { 0, 0, 0 };
    socklen_t peer_bytes = sizeof(peer);
    int descriptor = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (descriptor < 0)
        return 0;
    socklen_t size_bytes = lock_address(port, &address);
    if (connect(descriptor, (struct sockaddr *)&address, size_bytes) != 0 ||
        getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &peer_bytes) != 0)
        peer.pid = 0;
    close(descriptor);
    return (uint32_t)peer.pid;
}

/* The inode of a socket that listens on the port, 0 if there is none. */
static uint64_t inode_of_port(const char *table, uint16_t port)
{
    FILE *file = fopen(table, "re");
    char line[512];
    uint64_t found = 0;

    if (file == NULL)
        return 0;
    while (found == 0 && fgets(line, sizeof(line), file) != NULL) {
        unsigned local_port = 0;
        unsigned state = 0;
        uint64_t inode = 0;
        /* sl local:port remote:port state tx:rx tr:when retransmits uid timeout inode */
        int fields = sscanf(line,
            "%*d: %*[0-9A-Fa-f]:%x %*[0-9A-Fa-f]:%*x %x %*x:%*x %*x:%*x "
            "%*x %*u %*u %" SCNu64,
            &local_port, &state, &inode);
        if (fields == 3 && local_port == port && state == TCP_STATE_LISTEN)
            found = inode;
    }
    fclose(file);
    return found;
}

static bool process_has_inode(uint32_t pid, uint64_t inode)
{
    char path[PROC_PATH_BYTES];
    char wanted[LINK_BYTES];
    char link[LINK_BYTES];
    bool is_found = false;

    (void)text_format(path, sizeof(path), "/proc/%" PRIu32 "/fd", pid);
    (void)text_format(wanted, sizeof(wanted), "socket:[%" PRIu64 "]", inode);
    DIR *folder = opendir(path);
    if (folder == NULL)
        return false;
    struct dirent *entry;
    while (!is_found && (entry = readdir(folder)) != NULL) {
        ssize_t size_bytes = readlinkat(dirfd(folder), entry->d_name, link, sizeof(link) - 1);
        if (size_bytes <= 0)
            continue;
        link[size_bytes] = '\0';
        is_found = strcmp(link, wanted) == 0;
    }
    closedir(folder);
    return is_found;
}

static uint32_t holder_by_proc(uint16_t port)
{
    uint32_t holder = 0;
    uint64_t inode = inode_of_port("/proc/net/tcp", port);

    if (inode == 0)
        inode = inode_of_port("/proc/net/tcp6", port);
    DIR *folder = inode == 0 ? NULL : opendir("/proc");
    if (folder == NULL)
        return 0;
    struct dirent *entry;
    while (holder == 0 && (entry = readdir(folder)) != NULL) {
        uint64_t pid = 0;
        if (text_parse_u64(bytes_from_text(entry->d_name), &pid) == STATUS_OK &&
            process_has_inode((uint32_t)pid, inode))
            holder = (uint32_t)pid;
    }
    closedir(folder);
    return holder;
}

uint32_t env_uv_port_holder(uint16_t port)
{
    uint32_t holder = holder_by_lock(port);

    return holder != 0 ? holder : holder_by_proc(port);
}
