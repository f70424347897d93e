/* Renders and compresses /metrics in steps, one scrape after the other, so that a large page does
 * not stall the loop. */
#include "net/program/http_admin_private.h"
#include "net/program/http_gzip.h"

#define ADMIN_SCRAPE_PAUSE_MS 1 /* between two steps: the loop serves others meanwhile */

static void scrape_on_timer(struct env_timer *timer);

/* The text stays with the request until that is completed: a large one is not copied. */
static struct bytes scrape_end(struct http_admin *admin)
{
    struct admin_page *page = admin->scraped;
    size_t size_bytes;

    if (admin->gzip != NULL) {
        mem_free(admin->env->mem, page->text);
        http_gzip_end(admin->gzip, &page->text, &size_bytes);
    } else {
        metrics_page_end(admin->rendered, &page->text, &size_bytes);
    }
    admin->scraped = NULL;
    admin->rendered = NULL;
    admin->gzip = NULL;
    return bytes_make(page->text, size_bytes);
}

static void scrape_begin(struct http_admin *admin, struct admin_page *page)
{
    if (admin->options.on_scrape != NULL)
        admin->options.on_scrape(admin->options.context);
    admin->scraped = page;
    admin->rendered = metrics_page_begin(admin->env->metrics, admin->env->mem);
}

static void scrape_answer(struct admin_page *page, struct bytes text, bool is_gzip)
{
    const char *const headers[] = { MHD_HTTP_HEADER_VARY, MHD_HTTP_HEADER_ACCEPT_ENCODING,
        is_gzip ? MHD_HTTP_HEADER_CONTENT_ENCODING : NULL, "gzip", NULL };

    http_admin_answer(
        &page->request, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", text, headers);
}

static void scrape_step(struct http_admin *admin)
{
    struct admin_page *page = admin->scraped;

    if (admin->gzip == NULL && metrics_page_step(admin->rendered)) {
        struct bytes text = scrape_end(admin);

        admin->gzip = page->accepts_gzip ? http_gzip_begin(admin->env->mem, text) : NULL;
        if (admin->gzip != NULL)
            admin->scraped = page;
        else
            scrape_answer(page, text, false);
    }
    if (admin->gzip != NULL && http_gzip_step(admin->gzip))
        scrape_answer(page, scrape_end(admin), true);
    env_timer_after_ms(admin->env, &admin->scrape_timer, ADMIN_SCRAPE_PAUSE_MS, scrape_on_timer);
}

/* NULL: no scrape waits. */
static struct admin_page *scrape_first_waiting(const struct http_admin *admin)
{
    struct admin_page *page = admin->waiting;

    while (page != NULL && !page->is_scrape)
        page = page->next;
    return page;
}

static void scrape_on_timer(struct env_timer *timer)
{
    struct http_admin *admin = CONTAINER_OF(timer, struct http_admin, scrape_timer);
    struct admin_page *page = scrape_first_waiting(admin);

    if (page == NULL)
        return;
    if (admin->scraped == NULL)
        scrape_begin(admin, page);
    scrape_step(admin);
}

static void scrape_on_cancel(struct http_admin_request *request)
{
    struct admin_page *page = CONTAINER_OF(request, struct admin_page, request);

    if (page->admin->scraped == page)
        (void)scrape_end(page->admin);
}

/* A small page is complete after its first step, and is answered without a wait. */
void http_admin_scrape_ask(struct admin_page *page)
{
    const char *encodings = MHD_lookup_connection_value(
        page->connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT_ENCODING);

    page->is_scrape = true;
    page->accepts_gzip = encodings != NULL && http_gzip_is_accepted(bytes_from_text(encodings));
    page->request.on_cancel = scrape_on_cancel;
    if (scrape_first_waiting(page->admin) != NULL)
        return;
    scrape_begin(page->admin, page);
    scrape_step(page->admin);
}
