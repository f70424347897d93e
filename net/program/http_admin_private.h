/* What the files behind http_admin.h share: http_admin.c runs the port, http_admin_page.c handles a
 * request, and http_admin_scrape.c renders /metrics in steps. */
#pragma once

#include <microhttpd.h>

#include "net/program/http_admin.h"

/* A request. It lives from its first line until the library says that it is completed. */
struct admin_page {
    struct http_admin_request request;
    struct http_admin *admin;
    struct MHD_Connection *connection;
    struct MHD_Response *response; /* NULL also when it could not be made */
    unsigned code;                 /* 0: not answered yet */
    bool is_waiting;               /* in `waiting`, its connection is suspended */
    bool is_scrape, accepts_gzip;
    char *text; /* of a scrape; the response borrows it */
    bool has_head;
    uint8_t *body;
    size_t body_bytes, capacity_bytes; /* received, also if they were dropped; allocated */
    size_t answer_bytes;               /* that the response has copied */
    unsigned body_refusal;             /* 0, or the code with which the body is refused */
    struct admin_page *prev, *next;
    char encoded_path[];
};

struct http_admin {
    struct admin_page *waiting;
    bool is_secure;
    struct http_admin_options options;
    struct env *env;           /* borrowed */
    struct MHD_Daemon *daemon; /* NULL: off */
    void *poll;                /* NULL: it pauses, until `timer` */
    uint32_t in_vain_count;
    size_t bodies_bytes, answers_bytes; /* allocated */
    struct env_timer timer;
    /* Scrapes are rendered and compressed one after the other, each in steps. */
    struct admin_page *scraped;    /* NULL: none is being rendered */
    struct metrics_page *rendered; /* NULL while it is compressed */
    struct http_gzip *gzip;
    struct env_timer scrape_timer;
};

/* Lets the library run in the next turn of the loop. */
void http_admin_wake(struct http_admin *admin);

/* These are the library's callbacks. Their `context` is the struct http_admin. */
void *http_admin_page_on_begun(void *context, const char *uri, struct MHD_Connection *connection);
enum MHD_Result http_admin_page_on_request(void *context, struct MHD_Connection *connection,
    const char *url, const char *method, const char *version, const char *upload,
    size_t *upload_bytes, void **state);
void http_admin_page_on_completed(void *context, struct MHD_Connection *connection, void **state,
    enum MHD_RequestTerminationCode why);
/* Ends the wait of a request that has got its answer. */
void http_admin_page_resume(struct admin_page *page);

/* Answers a request for /metrics, at once or later. */
void http_admin_scrape_ask(struct admin_page *page);
