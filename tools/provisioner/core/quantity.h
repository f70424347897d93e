/* Core: sizes as Kubernetes writes them, such as 100Gi, 1.5T and 12e9. */
#pragma once

#include <stdint.h>

/* Returns the bytes, rounded to the nearest. 0: the text is no size, or one of 8 EiB or more. */
uint64_t quantity_bytes(const char *text);
