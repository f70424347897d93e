/* The filter of a receive or a pull: it has to be well formed, and every node has to know its
 * kind. */
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"

bool grpc_filter_of(
    struct grpc_op *op, const PB(FilterExpression) * asked, struct filter *out, struct refusal *why)
{
    if (!grpc_check_filter(asked, &op->arena, out, why))
        return false;
    if (out->sql != NULL && *cluster_view_format(op->node->view) < FORMAT_TYPES)
        return grpc_answer_refuse(why, CODE_UNSUPPORTED,
            "SQL92 filters need the cluster's newest format: run `tidectl cluster upgrade "
            "finalize`");
    return true;
}
