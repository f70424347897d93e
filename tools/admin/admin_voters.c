/* See admin_voters.h. */
#include "tools/admin/admin_voters.h"

#include <inttypes.h>

#include "base/text.h"

#define STANDING_MS 1000u
#define LEADER_NS   3000000000u /* an election is over by then */

enum status admin_voters_get(struct admin_meta *meta, uint64_t deadline_ns, struct voters_list *out)
{
    static const uint8_t leader = 0, any = 1;
    uint64_t now_ns = env_now_ns(meta->admin->env);
    uint64_t left_ns = deadline_ns - u64_min(deadline_ns, now_ns);
    struct admin_answer answer;

    admin_meta_call(meta, VOTERS_LIST, bytes_make(&leader, 1),
        now_ns + u64_min(LEADER_NS, left_ns / 2), &answer);
    if (answer.status != STATUS_OK && status_class(answer.status) != STATUS_CLASS_FINAL)
        admin_meta_call(meta, VOTERS_LIST, bytes_make(&any, 1), deadline_ns, &answer);
    if (status_class(answer.status) == STATUS_CLASS_UNCERTAIN) /* nothing was to happen */
        return STATUS_UNAVAILABLE;
    TRY(answer.status);
    return voters_list_decode(answer.result, out);
}

const char *admin_voters_role(const struct voters_list *list, const struct voters_member *member)
{
    if (member->role == VOTERS_ROLE_VOTER)
        return member->id == list->leader_id ? "leader" : "voter";
    return member->role == VOTERS_ROLE_NON_VOTER ? "non-voter" : "joining";
}

static void put_text(struct json_value *object, const char *key, struct bytes text)
{
    if (text.size_bytes > 0)
        json_put_bytes(object, key, text);
    else
        json_put_text(object, key, NULL);
}

struct json_value *admin_voters_json(
    const struct voters_list *list, const struct voters_member *member)
{
    static const char *const verdicts[] = { "unknown", "same", "differs" };
    struct json_value *object = json_make_object();
    char hash[17];

    (void)text_format(hash, sizeof(hash), "%016" PRIx64, member->state_hash);
    put_text(object, "name", member->name);
    json_put_u64(object, "voter", member->id);
    json_put_text(object, "role", admin_voters_role(list, member));
    json_put_bool(object, "alive", member->is_alive);
    json_put_bool(object, "caughtUp", member->is_caught_up);
    json_put_u64(object, "lag", member->lag);
    json_put_u64(object, "appliedIndex", member->applied_index);
    json_put_text(object, "stateHash", member->applied_index == 0 ? NULL : hash);
    json_put_text(object, "state", verdicts[member->hash]);
    put_text(object, "address", member->rpc);
    put_text(object, "raftAddress", member->raft);
    put_text(object, "zone", member->zone);
    return object;
}

struct admin_voters_count admin_voters_count(const struct voters_list *list)
{
    struct admin_voters_count count = { 0 };

    for (uint32_t i = 0; i < list->count; i++) {
        bool votes = list->members[i].role == VOTERS_ROLE_VOTER;

        count.voters += votes;
        count.alive += votes && list->members[i].is_alive;
    }
    uint32_t majority = count.voters / 2 + 1;
    count.spare = count.alive > majority ? count.alive - majority : 0;
    return count;
}

void admin_voters_standings(
    struct admin_meta *meta, const struct voters_list *list, struct witness_answer *out)
{
    uint8_t bytes[WITNESS_REPORT_BYTES];
    struct writer question = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    witness_report_encode(&question, &(struct witness_report){ .role = 0 });
    for (uint32_t i = 0; i < list->count; i++) {
        const struct voters_member *member = &list->members[i];
        const struct meta_node voter = { .role = META_ROLE_META,
            .uuid = member->node,
            .rpc = member->rpc.size_bytes > 0 ? member->rpc : member->raft };

        out[i].has_answered = admin_meta_call_node(meta, &voter, WITNESS_REPORT,
                                  writer_slice(&question), STANDING_MS, &answer) == STATUS_OK &&
                              witness_standing_decode(answer, &out[i].told) == STATUS_OK;
    }
}
