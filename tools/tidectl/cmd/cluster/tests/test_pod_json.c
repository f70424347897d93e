/* StatefulSets and pods, read from shortened answers of Kubernetes. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/tidectl/cmd/cluster/pod_json.h"

#define SET(role, observed)                                                                        \
    "{'metadata': {'generation': 2, 'labels': {'app.kubernetes.io/component': '" role "'}},"       \
    " 'spec': {'replicas': 3, 'minReadySeconds': 35},"                                             \
    " 'status': {'observedGeneration': " observed ", 'updateRevision': 'new'}}"
#define POD(name, revision, metadata, status)                                                      \
    "{'metadata': {'name': '" name "', 'uid': 'u', 'resourceVersion': '7', " metadata              \
    " 'labels': {'tidemq/set': 'mq-meta', 'controller-revision-hash': '" revision "'}},"           \
    " 'status': {" status "}}"
#define READY(truth)                                                                               \
    "'conditions': [{'type': 'Initialized', 'status': 'True'},"                                    \
    " {'type': 'Ready', 'status': '" truth "', 'lastTransitionTime': 't'}],"
#define RUNS(container)                                                                            \
    "'containerStatuses': [{'name': '" container "', 'state': {'running': {'startedAt': 's'}}}]"

static struct json_value *parse(const char *quoted)
{
    char text[1024], error[JSON_ERROR_BYTES];
    struct json_value *json = NULL;

    cr_assert(text_copy(text, sizeof(text), bytes_from_text(quoted)));
    for (char *quote = strchr(text, '\''); quote != NULL; quote = strchr(quote, '\''))
        *quote = '"';
    cr_assert_eq(json_parse(bytes_from_text(text), &json, error), STATUS_OK, "%s", quoted);
    return json;
}

static bool set_read(const char *text, struct pod_set *out)
{
    struct json_value *json = parse(text);
    bool is_read = pod_json_read_set(json, "mq-meta", out);

    json_release(json);
    return is_read;
}

static bool pod_read(const char *text, struct pod_set *set, struct pod *out)
{
    struct json_value *json = parse(text);
    bool is_read = pod_json_read_pod(json, &(struct pod_view){ .sets = set, .set_count = 1 }, out);

    json_release(json);
    return is_read;
}

Test(pod_json, a_statefulset)
{
    struct pod_set set;

    cr_assert(set_read(SET("meta", "2"), &set));
    cr_assert(set.role == POD_META && set.replica_count == 3 && set.pause_ms == 35000);
    cr_assert_str_eq(set.revision, "new");
    cr_assert(set_read(SET("meta", "1"), &set));
    cr_assert_str_empty(set.revision, "the status is that of the generation before");
    cr_assert_not(set_read(SET("database", "2"), &set));
    cr_assert_not(set_read("[]", &set));
}

Test(pod_json, a_pod)
{
    static const struct {
        const char *text;
        enum pod_state state;
    } cases[] = {
        { POD("p", "old", "", READY("True") RUNS("meta")), POD_READY },
        { POD("p", "old", "", READY("False") RUNS("meta")), POD_UNREADY },
        { POD("p", "old", "", READY("False") RUNS("tidectl")), POD_STOPPED },
        { POD("p", "old", "", ""), POD_STOPPED },
        { POD("p", "old", "'deletionTimestamp': 'd',", READY("True") RUNS("meta")),
            POD_TERMINATING },
    };
    struct pod_set set;
    struct pod pod;

    cr_assert(set_read(SET("meta", "2"), &set));
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert(pod_read(cases[i].text, &set, &pod), "case %zu", i);
        cr_assert(pod.state == cases[i].state && pod.is_outdated, "case %zu", i);
    }
    cr_assert(pod_read(POD("p", "new", "", READY("True") RUNS("meta")), &set, &pod));
    cr_assert_not(pod.is_outdated);
    cr_assert_str_eq(pod.mark, "u t s");
    cr_assert_not(pod_read(POD("../p", "new", "", ""), &set, &pod));
    cr_assert_not(pod_read("{}", &set, &pod));
}
