/* A request of the console's API, from its bytes to the arguments of its command. Whatever the
 * names in it are, only the route's own parameters may become flags. */
#include "base/assert.h"
#include "tools/api/api_call.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static bool is_listed(const struct api_route *route, const char *flag)
{
    struct api_parameters parameters;

    api_route_parameters(route, &parameters);
    for (unsigned i = 0; i < parameters.count; i++) {
        char name[API_NAME_BYTES];

        api_route_flag(parameters.all[i].name, name);
        if (strcmp(flag, name) == 0)
            return true;
    }
    return strcmp(flag, "instance") == 0;
}

static void try_input(struct api_call *call)
{
    struct api_input input;

    call->instance = api_route_instance(call->route, &call->request);
    call->subject = api_route_subject(call->route, &call->request);
    ASSERT(call->subject != NULL || !call->route->is_destructive);
    api_call_input(call, call->route->command, &input);
    for (unsigned i = 0; i < input.args.flag_count; i++)
        ASSERT(!input.args.values[i].is_set || is_listed(call->route, input.args.flags[i]->name));
    for (unsigned i = 0; i < input.args.word_count; i++)
        ASSERT(strlen(input.args.words[i]) <= API_SEGMENT_BYTES_MAX);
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
        try_input(&call);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
