/* See grpc_schemas.h. The build makes the file SCHEMAS, and it is packed into the program. */
#include "net/grpc/grpc_schemas.h"

__asm__(".pushsection .rodata\n"
        "grpc_schemas_begin: .incbin \"" SCHEMAS "\"\n"
        "grpc_schemas_end:\n"
        ".popsection");
__attribute__((visibility("hidden"))) extern const uint8_t grpc_schemas_begin[], grpc_schemas_end[];

struct bytes grpc_schemas(void)
{
    return bytes_make(
        grpc_schemas_begin, (uintptr_t)grpc_schemas_end - (uintptr_t)grpc_schemas_begin);
}
