/* Prepares the text of a YAML or JSON file for the parser. Files that were edited by hand or copied
 * from a web page contain comments in the style of C, special spaces and typographic punctuation.
 * The parser would take these as parts of values, and its errors would not show the cause. */
#pragma once

#include "base/bytes.h"
#include "tools/admin/declare/yaml_tree.h"

/* Removes comments, and turns the special spaces between words into plain ones. Each line keeps its
 * number. The text changes in place, and never grows. INVALID: `error` names a character that
 * cannot be part of a valid file, or a comment without an end. */
MUST_USE enum status yaml_text_clean(char *text, size_t *size_bytes, struct yaml_tree_error *error);

/* Checks a parsed value for the same characters, because JSON can also write them as escapes. */
MUST_USE enum status yaml_text_check_value(
    struct bytes value, uint32_t line, struct yaml_tree_error *error);
