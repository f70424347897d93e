/* Sockets, /proc and HTTP; see dev_probe.h. */
#include "tools/dev/dev_probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <glob.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/text.h"
#include "base/writer.h"
#include "tools/admin/admin_http.h"

#define REASON_BYTES 256

/* ---- who has a port -------------------------------------------------------------------------- */

/* Inode of the socket that listens on `port` by one of the kernel's tables; 0: none. */
static unsigned long inode_of(const char *table, uint16_t port)
{
    char line[512];
    unsigned long found = 0;
    FILE *file = fopen(table, "re");

    while (file != NULL && found == 0 && fgets(line, sizeof(line), file) != NULL) {
        unsigned local = 0, state = 0;
        unsigned long inode = 0;

        if (sscanf(line, " %*d: %*[0-9A-Fa-f]:%x %*[0-9A-Fa-f]:%*x %x %*s %*s %*s %*s %*s %lu",
                &local, &state, &inode) == 3 &&
            local == port && state == 0x0A) /* LISTEN */
            found = inode;
    }
    if (file != NULL)
        (void)fclose(file);
    return found;
}

/* Returns the lowest id of the processes that have the listening socket, or 0. */
static int holder_of(uint16_t port)
{
    char wanted[64], link[64];
    long pid = 0;
    glob_t files;
    unsigned long inode = inode_of("/proc/net/tcp", port);

    if (inode == 0)
        inode = inode_of("/proc/net/tcp6", port);
    if (inode == 0 || glob("/proc/[1-9]*/fd/*", GLOB_NOSORT, NULL, &files) != 0)
        return 0;
    (void)text_format(wanted, sizeof(wanted), "socket:[%lu]", inode);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        ssize_t length = readlink(files.gl_pathv[i], link, sizeof(link));
        long owner = strtol(files.gl_pathv[i] + strlen("/proc/"), NULL, 10);

        if (length > 0 && bytes_equal_text(bytes_make(link, (size_t)length), wanted) &&
            (pid == 0 || owner < pid))
            pid = owner;
    }
    globfree(&files);
    return (int)pid;
}

bool dev_probe_port_is_free(const char *address, int *pid)
{
    const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
        .ai_socktype = SOCK_STREAM };
    struct addrinfo *wanted;
    char host[64];
    uint16_t port;
    int yes = 1;

    *pid = 0;
    if (text_parse_address(bytes_from_text(address), host, sizeof(host), &port) != STATUS_OK ||
        getaddrinfo(host, strrchr(address, ':') + 1, &hints, &wanted) != 0)
        return true; /* the node itself will say what is wrong with it */
    int descriptor = socket(wanted->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_free = true;
    if (descriptor >= 0) {
        (void)setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
        is_free = bind(descriptor, wanted->ai_addr, wanted->ai_addrlen) == 0 || errno != EADDRINUSE;
        (void)close(descriptor);
    }
    freeaddrinfo(wanted);
    if (!is_free)
        *pid = holder_of(port);
    return is_free;
}

/* ---- ready ----------------------------------------------------------------------------------- */

static bool on_page(struct bytes part, void *context)
{
    struct writer *page = (struct writer *)context;

    writer_copy(page, part.base, part.size_bytes);
    return !page->failed;
}

bool dev_probe_ready(const char *address, uint64_t timeout_ms, char *reason)
{
    char url[128], page[2048] = "", error[ADMIN_HTTP_ERROR_BYTES];
    struct writer out = writer_make((uint8_t *)page, sizeof(page) - 1);
    const struct admin_http_request request = {
        .method = "GET", .url = url, .timeout_ms = timeout_ms, .on_body = on_page, .context = &out
    };
    uint64_t http_status = 0;

    (void)text_format(reason, REASON_BYTES, "no response from %.200s", address);
    if (!text_format(url, sizeof(url), "http://%s/readyz", address))
        return false;
    enum status status = admin_http_call(&request, &http_status, error);
    if (status == STATUS_OK)
        (void)text_format(reason, REASON_BYTES, "%.*s", (int)strcspn(page, "\r\n"), page);
    else if (status != STATUS_UNAVAILABLE)
        (void)text_copy(reason, REASON_BYTES, bytes_from_text(error));
    return http_status == 200;
}

void dev_probe_own_address(char *out, size_t out_bytes)
{
    struct sockaddr_in own = { .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    struct ifaddrs *all = NULL;

    if (getifaddrs(&all) == 0) {
        for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
            if (at->ifa_addr != NULL && at->ifa_addr->sa_family == AF_INET &&
                (at->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP) {
                memcpy(&own, at->ifa_addr, sizeof(own));
                break;
            }
        }
        freeifaddrs(all);
    }
    (void)inet_ntop(AF_INET, &own.sin_addr, out, (socklen_t)out_bytes);
}
