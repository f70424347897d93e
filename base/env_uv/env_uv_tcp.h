/* What env_uv_tcp.c shares with the files that read, connect and listen. */
#pragma once

#include "base/env_uv/env_uv_private.h"

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* Who tells that a stream has something to read: see env_uv_read.c. */
enum stream_watcher { WATCHER_NONE, WATCHER_LIBUV, WATCHER_EDGES };

struct env_stream {
    uv_tcp_t tcp;
    struct env_uv *uv;
    env_read_cb on_read;
    void *context;
    union socket_address peer;
    struct env_req *queue; /* writes not yet taken by the kernel; the head is libuv's */
    struct env_req *close_req;
    uint32_t write_count;     /* not yet completed */
    enum status write_status; /* of the first write that failed: later ones fail alike */
    struct read_order_stream order;
    enum stream_watcher watcher;
    uint32_t prompt_count;    /* of edges that were read at once, since it last waited */
    bool has_more_than_bytes; /* an edge told of an end, an error or urgent data */
    bool is_reading;          /* its owner wants it */
    bool has_timestamps;      /* the kernel notes when its bytes arrive */
    bool is_ended;            /* a read callback said so: no other may follow */
    bool is_closing;
    bool is_closed;
    struct env_stream *prev, *next;
};

/* A literal; INVALID for anything else. */
enum status env_uv_address_parse(const struct env_address *address, union socket_address *out);
/* An IPv4 client of a socket for both families reads as what it is. */
void env_uv_address_text(const union socket_address *address, struct env_address *out);
/* Both as well as it goes. */
void env_uv_socket_option(int descriptor, int level, int name, int value);
void env_uv_socket_keep_alive(int descriptor);

struct env_stream *env_uv_stream_create(struct env_uv *uv);
void env_uv_stream_add(struct env_stream *stream);      /* once it is connected */
void env_uv_stream_free_on_closed(uv_handle_t *handle); /* for uv_close() of one never added */
/* Takes the connected descriptor over; NULL if libuv refuses it (it is closed then). */
struct env_stream *env_uv_stream_adopt(
    struct env_uv *uv, int descriptor, const union socket_address *peer);

void env_uv_read_stop(struct env_stream *stream);
void env_uv_read_ops(struct env_ops *ops);
void env_uv_connect_ops(struct env_ops *ops);
void env_uv_listen_ops(struct env_ops *ops);
void env_uv_listen_close_left(struct env_uv *uv);
