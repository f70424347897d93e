/* Admin pages by libmicrohttpd in its external mode: it owns its sockets and one epoll descriptor;
 * the loop watches that descriptor, and a timer keeps the library's own time-outs. */
#include "net/program/http_admin.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>

#include "base/assert.h"
#include "net/program/http_admin_private.h"

#define ADMIN_CONNECTION_LIMIT        32
#define ADMIN_SECURE_CONNECTION_LIMIT 96 /* browsers keep theirs open */
#define ADMIN_SECURE_PER_IP_LIMIT     24
#define ADMIN_PRIORITIES              "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA"
#define ADMIN_CONNECTION_SECONDS      10
#define ADMIN_CONNECTION_MEMORY_BYTES 16384
#define ADMIN_SECURE_MEMORY_BYTES     65536 /* a proxy's cookies, and a token with many groups */
#define ADMIN_IN_VAIN_MAX             8     /* in a row */
#define ADMIN_PAUSE_MS                100

static void admin_step(struct http_admin *admin);
static void admin_on_timer(struct env_timer *timer);

/* ---- loop ------------------------------------------------------------------------------------ */

/* Without a descriptor for its first connection the library tries again at once, for ever. */
static void admin_on_ready(void *context)
{
    struct http_admin *admin = (struct http_admin *)context;

    admin_step(admin);
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(admin->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS);
    bool is_in_vain = info != NULL && info->num_connections == 0;
    admin->in_vain_count = is_in_vain ? admin->in_vain_count + 1 : 0;
    if (admin->in_vain_count < ADMIN_IN_VAIN_MAX)
        return;
    admin->in_vain_count = 0;
    env_poll_stop(admin->env, admin->poll);
    admin->poll = NULL;
    env_timer_after_ms(admin->env, &admin->timer, ADMIN_PAUSE_MS, admin_on_timer);
}

static void admin_poll(struct http_admin *admin)
{
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(admin->daemon, MHD_DAEMON_INFO_EPOLL_FD);

    ASSERT(info != NULL);
    admin->poll = env_poll_start(admin->env, info->epoll_fd, admin_on_ready, admin);
}

static void admin_on_timer(struct env_timer *timer)
{
    struct http_admin *admin = CONTAINER_OF(timer, struct http_admin, timer);

    if (admin->poll == NULL)
        admin_poll(admin);
    admin_step(admin);
}

static void admin_step(struct http_admin *admin)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;

    (void)MHD_run(admin->daemon);
    if (MHD_get_timeout(admin->daemon, &wait_ms) == MHD_YES)
        env_timer_after_ms(admin->env, &admin->timer, wait_ms, admin_on_timer);
    else
        env_timer_stop(admin->env, &admin->timer);
}

void http_admin_wake(struct http_admin *admin)
{
    env_timer_after_ms(admin->env, &admin->timer, 0, admin_on_timer);
}

/* ---- life ------------------------------------------------------------------------------------ */

union admin_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static bool admin_parse(const struct env_address *address, union admin_address *out)
{
    memset(out, 0, sizeof(*out));
    if (inet_pton(AF_INET, address->host, &out->v4.sin_addr) == 1) {
        out->v4.sin_family = AF_INET;
        out->v4.sin_port = htons(address->port);
        return true;
    }
    if (inet_pton(AF_INET6, address->host, &out->v6.sin6_addr) == 1) {
        out->v6.sin6_family = AF_INET6;
        out->v6.sin6_port = htons(address->port);
        return true;
    }
    return false;
}

/* The library says nothing of why it did not start but errno. */
static enum status admin_start(struct http_admin *admin, const union admin_address *address)
{
    const struct http_admin_options *options = &admin->options;
    unsigned flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME;
    struct MHD_OptionItem of_clear[] = {
        { MHD_OPTION_CONNECTION_LIMIT, ADMIN_CONNECTION_LIMIT, NULL },
        { MHD_OPTION_END, 0, NULL },
    };
    struct MHD_OptionItem of_secure[] = {
        { MHD_OPTION_CONNECTION_LIMIT, ADMIN_SECURE_CONNECTION_LIMIT, NULL },
        { MHD_OPTION_PER_IP_CONNECTION_LIMIT, ADMIN_SECURE_PER_IP_LIMIT, NULL },
        { MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)(uintptr_t)options->certificate_pem },
        { MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)(uintptr_t)options->key_pem },
        { MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t)ADMIN_PRIORITIES },
        { MHD_OPTION_END, 0, NULL },
    };

    if (address->any.sa_family == AF_INET6)
        flags |= MHD_USE_DUAL_STACK; /* "::" is for both families, as at the other ports */
    if (admin->is_secure)
        flags |= MHD_USE_TLS;
    errno = 0;
    admin->daemon =
        MHD_start_daemon(flags, options->address.port, NULL, NULL, http_admin_page_on_request,
            admin, MHD_OPTION_SOCK_ADDR, &address->any, MHD_OPTION_CONNECTION_TIMEOUT,
            (unsigned)ADMIN_CONNECTION_SECONDS, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
            (size_t)(admin->is_secure ? ADMIN_SECURE_MEMORY_BYTES : ADMIN_CONNECTION_MEMORY_BYTES),
            MHD_OPTION_NOTIFY_COMPLETED, http_admin_page_on_completed, admin,
            MHD_OPTION_URI_LOG_CALLBACK, http_admin_page_on_begun, admin, MHD_OPTION_ARRAY,
            admin->is_secure ? of_secure : of_clear, MHD_OPTION_END);
    if (admin->daemon != NULL)
        return STATUS_OK;
    switch (errno) {
    case EADDRINUSE:
        return STATUS_IN_USE;
    case EACCES:
        return STATUS_DENIED;
    case EADDRNOTAVAIL:
        return STATUS_INVALID;
    default:
        return STATUS_IO;
    }
}

struct admin_question {
    struct env *env;
    struct env_req req;
};

static void admin_on_asked(struct env_req *req)
{
    struct admin_question *question = CONTAINER_OF(req, struct admin_question, req);

    mem_free(question->env->mem, question);
}

static void admin_on_accept(
    UNUSED struct env_listener *listener, UNUSED struct env_stream *stream, UNUSED void *context)
{
    ASSERT(false && "it is closed in the turn in which it was opened");
}

/* Tries the address through the env, which names the cause and the holder of the port.
 * libmicrohttpd 1.0.1 overwrites errno after a failed bind. If the address works by now, `assumed`
 * is returned. */
static enum status admin_diagnose(
    struct env *env, const struct env_address *address, enum status assumed, uint32_t *holder_pid)
{
    struct env_listen_options options = {
        .address = *address,
        .backlog = 1,
        .on_accept = admin_on_accept,
    };
    struct env_listener *listener;

    TRY(env_listen(env, &options, &listener, holder_pid));
    struct admin_question *question =
        (struct admin_question *)mem_alloc(env->mem, sizeof(*question));
    question->env = env;
    *holder_pid = 0;
    env_listener_close(env, &question->req, listener, admin_on_asked);
    return assumed;
}

enum status http_admin_open(
    const struct http_admin_options *options, struct http_admin **out, uint32_t *holder_pid)
{
    struct env *env = options->env;
    union admin_address address;

    *holder_pid = 0;
    struct http_admin *admin = (struct http_admin *)mem_alloc(env->mem, sizeof(*admin));
    admin->env = env;
    admin->options = *options;
    admin->is_secure = options->certificate_pem != NULL;
    if (options->address.port == 0) {
        *out = admin;
        return STATUS_OK;
    }
    enum status status = STATUS_INVALID;
    if (admin_parse(&options->address, &address))
        status = admin_start(admin, &address);
    if (status != STATUS_OK) {
        if (status == STATUS_IN_USE || status == STATUS_IO)
            status = admin_diagnose(env, &options->address, status, holder_pid);
        mem_free(env->mem, admin);
        return status;
    }
    admin_poll(admin);
    admin_step(admin);
    *out = admin;
    return STATUS_OK;
}

void http_admin_close(struct http_admin *admin)
{
    if (admin == NULL)
        return;
    while (admin->waiting != NULL) {
        struct admin_page *page = admin->waiting;

        page->request.on_cancel(&page->request);
        page->code = MHD_HTTP_SERVICE_UNAVAILABLE;
        http_admin_page_resume(page);
    }
    if (admin->daemon != NULL) {
        if (admin->poll != NULL)
            env_poll_stop(admin->env, admin->poll);
        env_timer_stop(admin->env, &admin->timer);
        env_timer_stop(admin->env, &admin->scrape_timer);
        MHD_stop_daemon(admin->daemon);
    }
    mem_free(admin->env->mem, admin);
}
