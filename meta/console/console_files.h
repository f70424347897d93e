/* The page's files (tools/console) and its chart library, packed into the program by the build. */
#pragma once

#include "base/bytes.h"

/* False: there is none at that path. */
bool console_files_find(const char *path, const char **type, struct bytes *body);
