/* See api_serve.h. */
#include "tools/api/api_serve.h"

#include <stdio.h>

#include "base/env_uv/env_uv.h"
#include "base/env_uv/env_uv_child.h"
#include "base/text.h"
#include "tools/api/api_access.h"
#include "tools/api/api_view.h"

#define HTTP_OK          200u
#define HTTP_NOT_ALLOWED 405u
#define HTTP_FAILED      500u
#define READ_BYTES_FIRST 4096u

static unsigned http_status(int code)
{
    static const unsigned statuses[] = { [ADMIN_DONE] = HTTP_OK,
        [ADMIN_FAILED] = HTTP_FAILED,
        [ADMIN_USAGE] = 400,
        [ADMIN_UNREACHABLE] = 503,
        [ADMIN_NOT_FOUND] = 404,
        [ADMIN_CONFLICT] = 409,
        [ADMIN_DENIED] = 403,
        [ADMIN_REFUSED] = 429,
        [ADMIN_UNCERTAIN] = 504 };

    return (unsigned)code < ARRAY_COUNT(statuses) ? statuses[code] : HTTP_FAILED;
}

/* Stops soon after the limit, so that the parser can refuse the request. */
static struct bytes input_read(struct mem *mem)
{
    size_t used = 0, capacity = 0;
    uint8_t *base = NULL;

    while (used == capacity && used <= API_REQUEST_BYTES_MAX) {
        capacity = u64_min(u64_max(READ_BYTES_FIRST, 4 * capacity), API_REQUEST_BYTES_MAX + 1);
        base = (uint8_t *)mem_realloc(mem, base, capacity);
        used += fread(base + used, 1, capacity - used, stdin);
    }
    return bytes_make(base, used);
}

/* The causes of a failure in the cluster name nodes, which a user may not see. */
static void failure_hide(struct api_call *call, int code)
{
    if (call->caller.is_operator || http_status(code) < HTTP_FAILED)
        return;
    call->hint = "if this continues, ask an operator";
    call->error = code == ADMIN_UNCERTAIN     ? "the change may or may not have happened"
                  : code == ADMIN_UNREACHABLE ? "a part of the cluster did not answer in time"
                                              : "the request failed in the cluster";
}

/* Returns the HTTP status. */
static unsigned serve(struct api_call *call, struct arena *arena)
{
    char why[API_REQUEST_WHY_BYTES];
    bool has_path = false;
    enum status status =
        api_request_parse(arena, input_read(call->admin->mem), &call->request, why);

    if (status != STATUS_OK)
        return http_status(api_call_fail(call, admin_code_of(status), "%s", why));
    const struct api_route *route = call->route = api_route_find(&call->request, &has_path);
    if (route == NULL) {
        call->error = has_path
                          ? "this path does not take this method"
                          : "there is no such page: /api/v1/openapi.json lists the API's paths";
        return has_path ? HTTP_NOT_ALLOWED : http_status(ADMIN_NOT_FOUND);
    }
    if (api_route_check(route, &call->request, why) != STATUS_OK)
        return http_status(api_call_fail(call, ADMIN_USAGE, "%s", why));
    call->instance = api_route_instance(route, &call->request);
    call->subject = api_route_subject(route, &call->request);
    call->admin->actor = call->request.actor;
    int code = api_access_check(call);
    if (code == ADMIN_DONE && route->is_destructive)
        code = api_call_confirm(call);
    if (code == ADMIN_DONE)
        code = route->handle != NULL ? route->handle(call) : api_call_forward(call);
    if (call->answer != NULL && route->tells_rights)
        api_access_put_rights(call);
    if (route->schema == NULL) /* a download has no partial answer */
        json_release(api_call_take(call));
    api_view_apply(call, route->view != NULL ? route->view : route->schema);
    if (code == ADMIN_DONE && call->answer == NULL && call->type == NULL)
        code = api_call_fail(call, ADMIN_FAILED, "the command gave no answer");
    failure_hide(call, code);
    return http_status(code);
}

/* A sentence may repeat a long name that was cut within a character. */
static void put_sentence(
    struct api_call *call, struct json_value *object, const char *key, const char *sentence)
{
    char *text = api_request_format(&call->request, "%s", sentence);

    for (struct bytes rest = bytes_from_text(text); rest.size_bytes > 0;) {
        size_t size_bytes = text_utf8_size(rest);

        if (size_bytes == 0)
            text[rest.base - (const uint8_t *)text] = '?';
        rest = bytes_after(rest, u64_max(size_bytes, 1));
    }
    json_put_text(object, key, text);
}

static struct json_value *error_json(struct api_call *call)
{
    struct json_value *object = json_make_object();

    put_sentence(call, object, "error", call->error);
    if (call->hint != NULL)
        put_sentence(call, object, "hint", call->hint);
    api_call_put_rest(call, object);
    if (call->answer != NULL)
        json_put(object, "partial", api_call_take(call));
    return object;
}

static void line_print(struct mem *mem, struct json_value *value)
{
    char *text = json_print(mem, value, JSON_STYLE_WIRE);

    (void)puts(text);
    mem_free(mem, text);
    json_release(value);
}

/* Clients choose message ids, and a file's name goes into a header. */
static const char *filename_clean(struct api_call *call)
{
    static const char safe[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.";
    char *name = api_request_format(&call->request, "%s", call->filename);

    for (char *at = name; *(at += strspn(at, safe)) != 0;)
        *at = '_';
    return name;
}

static void respond(struct api_call *call, unsigned status)
{
    struct json_value *head = json_make_object();
    bool is_download = status == HTTP_OK && call->type != NULL;

    json_put_u64(head, "status", status);
    json_put_text(head, "type", is_download ? call->type : "application/json");
    if (is_download)
        json_put_text(head, "filename", filename_clean(call));
    line_print(call->admin->mem, head);
    if (is_download)
        (void)fwrite(call->download.base, 1, call->download.size_bytes, stdout);
    else
        line_print(call->admin->mem, status == HTTP_OK ? api_call_take(call) : error_json(call));
}

void api_serve(const struct admin *caller)
{
    /* Notes and warnings are for a terminal, so the API drops them. */
    struct admin admin = *caller;
    struct api_call call = { .admin = &admin };
    struct arena arena;

    admin.host = (struct admin_host){
        .run = env_uv_run, .stop = env_uv_stop, .on_limit = caller->host.on_limit
    };
    env_uv_child_begin();
    arena_init(&arena, admin.mem, API_REQUEST_ARENA_BYTES);
    respond(&call, serve(&call, &arena));
    arena_deinit(&arena);
}
