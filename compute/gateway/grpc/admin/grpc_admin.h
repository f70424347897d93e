/* The service Admin of RocketMQ's gRPC protocol, as the caller's instance sees it. Its lists
 * leave out what the caller has no right to see. grpc_admin.c has the calls about topics, messages
 * and the node, grpc_admin_group.c those about groups. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"

struct Google__Protobuf__Timestamp;

extern const struct grpc_op_rpc grpc_admin_topic_rpc, grpc_admin_route_rpc, grpc_admin_stats_rpc;
extern const struct grpc_op_rpc grpc_admin_send_rpc, grpc_admin_query_rpc;
extern const struct grpc_op_rpc grpc_admin_delete_rpc, grpc_admin_command_rpc;
extern const struct grpc_op_rpc grpc_admin_lag_rpc, grpc_admin_span_rpc, grpc_admin_reset_rpc;
extern const struct grpc_op_rpc grpc_admin_list_rpc, grpc_admin_describe_rpc;
extern const struct grpc_op_rpc grpc_admin_connections_rpc, grpc_admin_running_rpc;

/* ChangeLogLevel: its answer has no status, so gRPC's own refuses it. */
void grpc_admin_on_log_level(struct grpc_call *call, struct bytes message, void *context);

/* Checks the request's deployment_name, and the names of and rights to the resources that are not
 * NULL. False: refused. */
MUST_USE bool grpc_admin_begin(struct grpc_op *op, const char *deployment,
    PB(Resource) *const *group, PB(Resource) *const *topic);
/* What ask_all.h says went wrong. */
void grpc_admin_fail(struct grpc_op *op, enum status status);
/* False: it is absent, before 1970 or no time at all. */
MUST_USE bool grpc_admin_time_ms(const struct Google__Protobuf__Timestamp *time, uint64_t *out);
void grpc_admin_time(uint64_t time_ms, struct Google__Protobuf__Timestamp *out);
