/* RocketMQ's classic protocol, as far as programs use it to make topics and groups before they
 * speak gRPC: connections, who asks, and limits. remoting_admin.c has the calls. Every other
 * request is told that it is not supported. */
#pragma once

#include "compute/broker/broker.h"
#include "net/conn.h"

#define REMOTING_REQUESTS_MAX    64u     /* of a connection at once; further ones are not read */
#define REMOTING_CONNECTIONS_MAX 256u    /* of an instance, or an eighth of connection-limit */
#define REMOTING_STRANGER_MAX    100u    /* requests without good credentials on a connection */
#define REMOTING_FRAME_MS        5000u   /* for a frame; between those of a stranger */
#define REMOTING_READ_MS         30000u  /* for a client to take a part of an answer */
#define REMOTING_IDLE_MS         130000u /* clients close theirs after 120 s */
#define REMOTING_CHANGES_BURST   500u    /* of an instance at this node */
#define REMOTING_CHANGES_PER_S   100u

struct remoting;

struct remoting *remoting_create(struct broker *broker);
/* Takes over an open conn; `received` are plain bytes that came already. `closed` fires when the
 * conn is gone. */
void remoting_accept(struct remoting *remoting, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context);
/* Closes the connection of `host` (NULL: any) that was idle for longest, if it was for a while. */
bool remoting_drop_idle(struct remoting *remoting, const char *host);
/* Each connection closes when the requests that it has begun are answered. */
void remoting_drop_all(struct remoting *remoting);
/* What runs is answered, and connections close. `done` comes from the loop; `remoting` is gone. */
void remoting_close(struct remoting *remoting, void (*done)(void *context), void *context);
