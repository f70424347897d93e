/* See port_refuse.h. */
#include "compute/gateway/port_refuse.h"

static const char refuse_http[] =
    "HTTP/1.1 400 Bad Request\r\n"
    "Content-Type: text/plain; charset=utf-8\r\n"
    "Connection: close\r\n"
    "\r\n"
    "This port speaks gRPC (HTTP/2) to RocketMQ clients, not HTTP/1.1.\n"
    "Metrics and health are on the node's own HTTP port (--http).\n";

struct bytes port_refuse_http(void)
{
    return bytes_make(refuse_http, sizeof(refuse_http) - 1);
}
