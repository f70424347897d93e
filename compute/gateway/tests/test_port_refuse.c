/* Goal: who speaks plain HTTP on the public port reads why it is refused. */
#include <criterion/criterion.h>

#include "compute/gateway/port_refuse.h"

Test(port_refuse, http)
{
    struct bytes text = port_refuse_http();

    cr_assert_eq(memcmp(text.base, "HTTP/1.1 400 ", 13), 0);
    cr_assert_not_null(memmem(text.base, text.size_bytes, "\r\n\r\nThis port speaks gRPC", 25));
}
