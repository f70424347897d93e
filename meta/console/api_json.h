/* The JSON that both the console's API and tidectl print (docs/reference/cli-json.md,
 * tools/console/openapi.json). Its keys and words are a contract with scripts. Each field is put by
 * its name: rows hold secrets. A value that is returned is the caller's. */
#pragma once

#include "meta/billing/core/ledger.h"
#include "net/json.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/quota.h"

#define API_JSON_FORWARDING "relaying" /* the state keeps its former word, for scripts */

/* A metadata node ends the tidectl that serves a request of the API after this time. */
#define API_REQUEST_TIMEOUT_MS 30000u

void api_json_put_time(struct json_value *object, const char *key, uint64_t time_ms);
/* As a text: a script's numbers may not hold 64 bits. */
void api_json_put_id(struct json_value *object, const char *key, uint64_t id);
/* That of a value in a table with gaps, or "unknown": a later version may have more. */
const char *api_json_word(const char *const *words, size_t count, unsigned value);

const char *api_json_role(const struct meta_node *node);
/* "state" as the cluster sees a node, or what `word` says (may be NULL); and "forwarding". */
void api_json_put_state(struct json_value *object, const struct meta_node *node, const char *word);
/* The leader hears it. */
bool api_json_is_running(const struct meta_node *node);
/* A compute node that is given shards. */
bool api_json_is_serving(const struct meta_node *node);
/* How many compute nodes serve and are wanted; and why that changed. */
struct json_value *api_json_pool(const struct meta_cluster *cluster, uint32_t serving_count);
struct json_value *api_json_pool_history(const struct meta_cluster *cluster);

/* What an operator specifies: mode, policy, reserved, ratio and maxTps. */
void api_json_put_wanted(struct json_value *object, const struct capacity *capacity);
/* Adds the instance's settings for classic clients. */
void api_json_put_classic(struct json_value *object, const struct meta_instance *instance);
/* An entry of a threshold's history. */
struct json_value *api_json_change(const struct capacity_change *change);
/* Thresholds and history. `node_count` nodes own its shards. */
struct json_value *api_json_capacity(const struct meta_instance *instance, uint32_t node_count);
/* Its usage, but for "seconds". */
struct json_value *api_json_usage(const struct meta_instance *instance);
/* The last `count` seconds, as far as the leader knows them. Those without traffic are zeroes. */
struct json_value *api_json_seconds(const struct quota_usage *usage, uint64_t count);

struct json_value *api_json_line(const struct rate_line *line);
/* An hour's bill. The owners of `silent_count` shards have not told their usage. */
struct json_value *api_json_bill(const struct ledger_account *account,
    const struct ledger_hour *hour, const struct rate_bill *bill, bool is_closed,
    uint32_t silent_count);
