/* Rewords the state machine's refusals for display.
 *
 * The state stores the text of a refusal, to answer a retry of the same request. The text is thus
 * part of the state's hash, which voters of different versions compare, and a handler's text must
 * never change. To improve one, add a phrase to the table in fsm_text.c. Keep the phrases that
 * other nodes match, such as VOTERS_REMOVED and "another disk". */
#pragma once

#include "net/proto/meta_rpc.h"

/* Returns the text to show, which borrows from `buffer`. Returns `stored` if the reworded text
 * would be too long. */
struct bytes fsm_text_reword(struct bytes stored, char buffer[META_TEXT_BYTES_MAX]);
