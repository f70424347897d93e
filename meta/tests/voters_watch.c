/* See voters_watch.h. */
#include "meta/tests/voters_watch.h"

#include "base/text.h"

void voters_watch_open(struct voters_watch *watch, struct voters_fixture *fixture, unsigned number)
{
    struct rpc_client_options options = { .env = fixture->client_env, .address = { .port = 9701 } };

    (void)text_format(options.address.host, sizeof(options.address.host), "m%u", number + 1);
    memcpy(options.cluster_uuid, fixture->cluster.bytes, sizeof(options.cluster_uuid));
    *watch = (struct voters_watch){ .fixture = fixture, .client = rpc_client_create(&options) };
}

static void on_closed(void *context)
{
    ((struct voters_watch *)context)->is_closed = true;
}

void voters_watch_close(struct voters_watch *watch)
{
    rpc_client_close(watch->client, on_closed, watch);
    while (!watch->is_closed)
        voters_fixture_step(watch->fixture);
}

static void on_item(struct rpc_call *call, struct bytes payload)
{
    struct voters_watch *watch = CONTAINER_OF(call, struct voters_watch, call);
    struct meta_watch item;

    cr_assert_eq(meta_watch_decode(payload, &item), STATUS_OK);
    watch->served_count++;
    watch->older_count += item.index < watch->from_index;
    watch->is_asking = false;
    rpc_client_cancel(watch->client, call);
}

static void on_done(struct rpc_call *call)
{
    struct voters_watch *watch = CONTAINER_OF(call, struct voters_watch, call);

    watch->refused_count++;
    watch->is_asking = false;
}

void voters_watch_ask(struct voters_watch *watch, uint64_t from_index)
{
    uint8_t bytes[32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (watch->is_asking)
        return;
    meta_watch_request_encode(&out, &(struct meta_watch_request){ .from_index = from_index });
    watch->from_index = from_index;
    watch->is_asking = true;
    watch->call = (struct rpc_call){
        .method = META_WATCH, .payload = writer_slice(&out), .on_item = on_item, .done = on_done
    };
    rpc_client_call(watch->client, &watch->call);
}
