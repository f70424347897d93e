/* What is said to those who speak plain HTTP/1.1 on the public port, in their own words. */
#pragma once

#include "base/bytes.h"

struct bytes port_refuse_http(void);
