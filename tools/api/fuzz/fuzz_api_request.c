/* A request of the console's API, from its bytes to the arguments of its command. Whatever the
 * names in it are, only the route's own parameters may become flags. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/api/api_call.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static bool is_listed(const struct api_route *route, struct bytes flag)
{
    for (const struct api_parameter *at = route->parameters; at != NULL && at->name != NULL; at++) {
        char name[API_FLAG_BYTES];

        api_route_flag(at->name, name);
        if (bytes_equal_text(flag, name))
            return true;
    }
    return bytes_equal_text(flag, "dry-run");
}

static void try_line(struct api_call *call)
{
    struct api_line line;

    call->instance = api_route_instance(call->route, &call->request);
    call->subject = api_route_subject(call->route, &call->request);
    ASSERT(call->subject != NULL || !call->route->is_destructive);
    api_call_line(call, &line);
    for (unsigned i = call->instance != NULL ? 1 : 0; i < line.flag_count; i++)
        ASSERT(
            is_listed(call->route, bytes_make(line.flags[i] + 2, strcspn(line.flags[i] + 2, "="))));
    for (unsigned i = 0; i < line.word_count; i++)
        ASSERT(strlen(line.words[i]) <= API_SEGMENT_BYTES_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct api_call call = { .admin = NULL };
    char why[API_REQUEST_WHY_BYTES];
    struct arena arena;
    struct mem mem;
    bool has_path;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, API_REQUEST_ARENA_BYTES);
    if (api_request_parse(&arena, bytes_make(data, size_bytes), &call.request, why) == STATUS_OK)
        call.route = api_route_find(&call.request, &has_path);
    if (call.route != NULL && api_route_check(call.route, &call.request, why) == STATUS_OK)
        try_line(&call);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
