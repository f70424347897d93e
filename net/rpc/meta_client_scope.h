/* Lets the watch of a metadata client ask for the rows of only one instance. */
#pragma once

#include "net/proto/meta_scope.h"
#include "net/rpc/meta_client.h"

/* The scope's name is borrowed for the life of the watch. A name that no row can have is ignored.
 * Precondition: the watch has not begun. */
void meta_client_scope(struct meta_client *meta, struct meta_scope scope);
