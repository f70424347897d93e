/* Explains the refusal of a request code that has no line in remoting_calls.def. */
#pragma once

#include <stdint.h>

/* Returns a sentence that names the tidectl command to use, if there is one. */
const char *remoting_unserved_advice(int32_t code);
