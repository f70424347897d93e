/* Makes text from users safe and measurable for a terminal. */
#pragma once

#include <stddef.h>

/* Copies `text`, and writes as \xNN or \uNNNN what a terminal would obey instead of showing:
 * control characters, bytes that are not UTF-8, and characters that reorder or break a line. With
 * `keeps_lines`, line feeds and tabs stay. Text that does not fit is cut between two characters. */
void admin_text_escape(const char *text, bool keeps_lines, char *out, size_t out_bytes);
/* Returns the number of terminal columns of escaped text. Most Chinese characters take two. */
unsigned admin_text_width(const char *text);
/* Returns how many bytes of one line fit into `columns`. Colour sequences take no space. */
size_t admin_text_fit(const char *text, size_t text_bytes, unsigned columns);
