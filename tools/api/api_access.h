/* What the caller of the console's API may see and do.
 *
 * A right is checked by name, before anything is looked up, so a refusal does not say whether the
 * thing exists. Then the topics and groups that a user may not see are removed from the view. For
 * the commands they do not exist, so lists, sums and errors leave them out. Names that come from
 * clients or from the logs are not in the view: api_view.h leaves them out of an answer. */
#pragma once

#include "tools/api/api_call.h"

#define API_SEE_TOPIC ACCESS_USE
#define API_SEE_GROUP ((unsigned)(ACCESS_SUB | ACCESS_GET))

/* Finds the caller and the instance, checks the route's right, and narrows the view. */
int api_access_check(struct api_call *call);
/* Returns true if the route is open to owners, but the parameter only to administrators. */
bool api_access_is_administrators(
    const struct api_route *route, const struct api_parameter *parameter);
/* Returns true if the caller has one of the actions. `name` may be NULL, or stand for a row that is
 * not in the view: only a caller who sees all has a right on those. */
bool api_access_allows(
    const struct api_call *call, enum access_resource resource, const char *name, unsigned actions);
/* The same, with a refusal that names the missing right. */
int api_access_require(
    struct api_call *call, enum access_resource resource, const char *name, unsigned actions);
/* Adds "may" to the answer: the caller's actions on the route's topic or group. */
void api_access_put_rights(struct api_call *call);
