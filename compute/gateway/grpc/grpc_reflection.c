/* Server reflection, v1 and v1alpha, whose messages are alike. The schemas are those that the build
 * has packed into the program. Their names are read at the first request. */
#include <grpc/reflection/v1/reflection.pb-c.h>
#include <tide/outline.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_standard.h"
#include "net/grpc/grpc_schemas.h"

#define FILES_MAX       32u /* sets of files are bits */
#define SERVICES_MAX    8u
#define ARENA_BYTES_MAX (4u << 20)

#define REFLECTION(name)      Grpc__Reflection__V1__##name
#define REFLECTION_INIT(name) GRPC__REFLECTION__V1__##name##__INIT

#define ASKS(name)    GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_##name
#define ANSWERS(name) GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_##name

struct grpc_reflection {
    struct arena arena;
    const Tide__Outline__Set *set;
    const Tide__Outline__File *files[FILES_MAX];
    char services[SERVICES_MAX][128];
    uint32_t service_count;
};

/* The parts of one answer. */
struct answer {
    REFLECTION(ServerReflectionResponse) response;
    REFLECTION(FileDescriptorResponse) files;
    ProtobufCBinaryData file_list[FILES_MAX];
    REFLECTION(ExtensionNumberResponse) extensions;
    REFLECTION(ListServiceResponse) services;
    REFLECTION(ServiceResponse) service_entries[SERVICES_MAX], *service_list[SERVICES_MAX];
    REFLECTION(ErrorResponse) error;
};

/* ---- the schemas ----------------------------------------------------------------------------- */

static const void *outline_of(
    struct grpc_reflection *all, const ProtobufCMessageDescriptor *descriptor, struct bytes packed)
{
    struct ProtobufCMessage *message = NULL;
    enum status status = grpc_unpack(descriptor, &all->arena, packed, &message);

    ASSERT(status == STATUS_OK); /* the build has made these bytes */
    return message;
}

static struct grpc_reflection *reflection_of(struct grpc_gateway *gateway)
{
    struct grpc_reflection *all = gateway->reflection;

    if (all != NULL)
        return all;
    gateway->reflection = all =
        (struct grpc_reflection *)mem_alloc(gateway->env->mem, sizeof(*all));
    arena_init(&all->arena, gateway->env->mem, ARENA_BYTES_MAX);
    all->set = (const Tide__Outline__Set *)outline_of(
        all, &tide__outline__set__descriptor, grpc_schemas());
    ASSERT(all->set->n_files <= FILES_MAX);
    for (size_t i = 0; i < all->set->n_files; i++) {
        const Tide__Outline__File *file =
            (const Tide__Outline__File *)outline_of(all, &tide__outline__file__descriptor,
                bytes_make(all->set->files[i].data, all->set->files[i].len));

        all->files[i] = file;
        for (size_t k = 0; k < file->n_services; k++) {
            ASSERT(all->service_count < SERVICES_MAX);
            (void)text_format(all->services[all->service_count++], sizeof(all->services[0]),
                "%s.%s", file->package, file->services[k]->name);
        }
    }
    return all;
}

bool grpc_reflection_has_service(struct grpc_gateway *gateway, const char *name)
{
    const struct grpc_reflection *all = reflection_of(gateway);

    for (uint32_t i = 0; i < all->service_count; i++) {
        if (strcmp(all->services[i], name) == 0)
            return true;
    }
    return false;
}

void grpc_reflection_destroy(struct grpc_gateway *gateway)
{
    if (gateway->reflection != NULL)
        arena_deinit(&gateway->reflection->arena);
    mem_free(gateway->env->mem, gateway->reflection);
}

/* ---- finding a symbol ------------------------------------------------------------------------ */

/* The rest of "scope.rest", or "" for the scope itself. NULL: the symbol is not in that scope. */
static const char *inside(const char *symbol, const char *scope)
{
    size_t size_bytes = strlen(scope);

    if (strncmp(symbol, scope, size_bytes) != 0)
        return NULL;
    if (symbol[size_bytes] == 0)
        return symbol + size_bytes;
    return symbol[size_bytes] == '.' && symbol[size_bytes + 1] != 0 ? symbol + size_bytes + 1
                                                                    : NULL;
}

static bool members_have(Tide__Outline__Member *const *members, size_t count, const char *symbol)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(members[i]->name, symbol) == 0)
            return true;
    }
    return false;
}

/* The values of an enum are also symbols of the scope that the enum is in. */
static bool groups_have(
    Tide__Outline__Group *const *groups, size_t count, bool are_enums, const char *symbol)
{
    for (size_t i = 0; i < count; i++) {
        const char *rest = inside(symbol, groups[i]->name);

        if ((rest != NULL &&
                (rest[0] == 0 || members_have(groups[i]->members, groups[i]->n_members, rest))) ||
            (are_enums && members_have(groups[i]->members, groups[i]->n_members, symbol)))
            return true;
    }
    return false;
}

static bool types_have(Tide__Outline__Type *const *types, size_t count, const char *symbol)
{
    for (size_t i = 0; i < count; i++) {
        const Tide__Outline__Type *type = types[i];
        const char *rest = inside(symbol, type->name);

        if (rest != NULL)
            return rest[0] == 0 || members_have(type->fields, type->n_fields, rest) ||
                   groups_have(type->enums, type->n_enums, true, rest) ||
                   types_have(type->types, type->n_types, rest);
    }
    return false;
}

/* These two return the index of the file, or FILES_MAX. */
static size_t file_with_symbol(const struct grpc_reflection *all, const char *symbol)
{
    for (size_t i = 0; i < all->set->n_files; i++) {
        const Tide__Outline__File *file = all->files[i];
        const char *rest = inside(symbol, file->package);

        if (rest != NULL && (types_have(file->types, file->n_types, rest) ||
                                groups_have(file->enums, file->n_enums, true, rest) ||
                                groups_have(file->services, file->n_services, false, rest)))
            return i;
    }
    return FILES_MAX;
}

static size_t file_named(const struct grpc_reflection *all, const char *name)
{
    for (size_t i = 0; i < all->set->n_files; i++) {
        if (strcmp(all->files[i]->name, name) == 0)
            return i;
    }
    return FILES_MAX;
}

/* ---- answers --------------------------------------------------------------------------------- */

static void answer_error(struct answer *answer, enum grpc_code code, const char *text)
{
    answer->error = (REFLECTION(ErrorResponse))REFLECTION_INIT(ERROR_RESPONSE);
    answer->error.error_code = (int32_t)code;
    answer->error.error_message = (char *)(uintptr_t)text;
    answer->response.message_response_case = ANSWERS(ERROR_RESPONSE);
    answer->response.error_response = &answer->error;
}

/* The file comes first, and then all that it imports, which stand before it in the set. */
static void answer_file(const struct grpc_reflection *all, struct answer *answer, size_t index)
{
    if (index == FILES_MAX) {
        answer_error(answer, GRPC_NOT_FOUND, "this server has no such file or symbol");
        return;
    }
    uint64_t wanted = UINT64_C(1) << index;
    answer->files = (REFLECTION(FileDescriptorResponse))REFLECTION_INIT(FILE_DESCRIPTOR_RESPONSE);
    answer->files.file_descriptor_proto = answer->file_list;
    for (size_t i = index + 1; i-- > 0;) {
        if ((wanted >> i & 1) == 0)
            continue;
        answer->file_list[answer->files.n_file_descriptor_proto++] = all->set->files[i];
        for (size_t k = 0; k < all->files[i]->n_imports; k++)
            wanted |= UINT64_C(1) << file_named(all, all->files[i]->imports[k]);
    }
    answer->response.message_response_case = ANSWERS(FILE_DESCRIPTOR_RESPONSE);
    answer->response.file_descriptor_response = &answer->files;
}

/* No schema has extensions. */
static void answer_extensions(const struct grpc_reflection *all, struct answer *answer, char *type)
{
    if (file_with_symbol(all, type) == FILES_MAX) {
        answer_error(answer, GRPC_NOT_FOUND, "this server has no such type");
        return;
    }
    answer->extensions =
        (REFLECTION(ExtensionNumberResponse))REFLECTION_INIT(EXTENSION_NUMBER_RESPONSE);
    answer->extensions.base_type_name = type;
    answer->response.message_response_case = ANSWERS(ALL_EXTENSION_NUMBERS_RESPONSE);
    answer->response.all_extension_numbers_response = &answer->extensions;
}

static void answer_services(struct grpc_reflection *all, struct answer *answer)
{
    for (uint32_t i = 0; i < all->service_count; i++) {
        answer->service_entries[i] = (REFLECTION(ServiceResponse))REFLECTION_INIT(SERVICE_RESPONSE);
        answer->service_entries[i].name = all->services[i];
        answer->service_list[i] = &answer->service_entries[i];
    }
    answer->services = (REFLECTION(ListServiceResponse))REFLECTION_INIT(LIST_SERVICE_RESPONSE);
    answer->services.service = answer->service_list;
    answer->services.n_service = all->service_count;
    answer->response.message_response_case = ANSWERS(LIST_SERVICES_RESPONSE);
    answer->response.list_services_response = &answer->services;
}

static void answer_request(struct grpc_reflection *all, struct grpc_call *call,
    REFLECTION(ServerReflectionRequest) * request)
{
    struct answer answer = { .response = REFLECTION_INIT(SERVER_REFLECTION_RESPONSE) };
    const struct ProtobufCMessage *frame = &answer.response.base;
    size_t size_bytes;

    answer.response.valid_host = request->host;
    answer.response.original_request = request;
    if (request->message_request_case == ASKS(FILE_BY_FILENAME))
        answer_file(all, &answer, file_named(all, request->file_by_filename));
    else if (request->message_request_case == ASKS(FILE_CONTAINING_SYMBOL))
        answer_file(all, &answer, file_with_symbol(all, request->file_containing_symbol));
    else if (request->message_request_case == ASKS(FILE_CONTAINING_EXTENSION))
        answer_error(&answer, GRPC_NOT_FOUND, "this server has no extensions");
    else if (request->message_request_case == ASKS(ALL_EXTENSION_NUMBERS_OF_TYPE))
        answer_extensions(all, &answer, request->all_extension_numbers_of_type);
    else if (request->message_request_case == ASKS(LIST_SERVICES))
        answer_services(all, &answer);
    else
        answer_error(&answer, GRPC_INVALID_ARGUMENT, "the request asks for nothing");
    if (!grpc_call_send_all(call, &frame, 1, &size_bytes))
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
}

/* ---- the stream ------------------------------------------------------------------------------ */

static void reflection_on_end(struct grpc_call *call, UNUSED enum status reason)
{
    ((struct grpc_gateway *)call->context)->standard_count--;
}

void grpc_reflection_on_open(struct grpc_call *call, void *context)
{
    if (!grpc_standard_admit((struct grpc_gateway *)context, call))
        return;
    call->context = context;
    call->on_end = reflection_on_end;
}

void grpc_reflection_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    struct grpc_gateway *gateway = (struct grpc_gateway *)context;
    struct ProtobufCMessage *request;
    struct arena arena;

    arena_init(&arena, gateway->env->mem, ARENA_BYTES_MAX);
    if (!grpc_call_is_writable(call))
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "read the answers before you ask for more");
    else if (message.size_bytes > GRPC_STANDARD_REQUEST_BYTES_MAX ||
             grpc_unpack(&grpc__reflection__v1__server_reflection_request__descriptor, &arena,
                 message, &request) != STATUS_OK)
        grpc_call_finish(
            call, GRPC_INVALID_ARGUMENT, "the request is not a ServerReflectionRequest");
    else
        answer_request(
            reflection_of(gateway), call, (REFLECTION(ServerReflectionRequest) *)request);
    arena_deinit(&arena);
}
