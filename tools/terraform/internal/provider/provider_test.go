package provider

// These tests cover the decisions that need no cluster.
// cluster-tests/e2e/operations/test_terraform.py runs the provider with OpenTofu.

import (
	"maps"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// object returns values in which the attributes that are not given are null.
func object(list attributes, given record) values {
	result := values{}
	for _, a := range list {
		result[a.name] = a.form.null()
		if text, ok := given[a.name]; ok {
			result[a.name] = a.form.value(text)
		}
	}
	return result
}

// A default that is not canonical would be sent with every creation, and differ from every answer.
func TestPresetsAreCanonical(t *testing.T) {
	for _, kind := range kinds {
		presets := kind.attributes.presets()
		if got := kind.attributes.record(object(kind.attributes, presets)); !maps.Equal(got, presets) {
			t.Errorf("%s: got %v, want %v", kind.name, got, presets)
		}
	}
}

func TestPlan(t *testing.T) {
	prior := object(topicAttributes, record{"type": "fifo", "queues": "8", "retention": "90m", "permission": "read"})
	for _, test := range []struct {
		config     record
		name, want string
	}{
		{record{"type": "FIFO"}, "type", "fifo"},
		{record{"retention": "1h30m"}, "retention", "90m"},
		{record{"retention": "1h31m"}, "retention", "1h31m"},
		{record{"queues": "4"}, "queues", "8"},
		{record{"queues": "16"}, "queues", "16"},
		{record{}, "queues", "8"},
		{record{}, "permission", "read-write"},
	} {
		planned := topicAttributes.plan(object(topicAttributes, test.config), prior)
		if got, _ := spelling(planned[test.name]); got != test.want {
			t.Errorf("%v: %s is %q, want %q", test.config, test.name, got, test.want)
		}
	}
}

// Growth and another spelling are no drift, but another value is.
func TestDrift(t *testing.T) {
	prior := object(topicAttributes, record{"queues": "4", "retention": "1h30m", "permission": "read-write"})
	got := topicAttributes.drifted(prior, record{"queues": "16", "retention": "90m", "permission": "read"})
	if len(got) != 1 || got["permission"] != types.StringValue("read") {
		t.Errorf("got %v", got)
	}
}

func TestShorterRetentionWarns(t *testing.T) {
	for change, want := range map[[2]string]int{{"2h", "1h"}: 1, {"0", "1h"}: 1, {"1h", "2h"}: 0, {"1h", "0"}: 0, {"1h", "1h"}: 0} {
		var diagnostics diag.Diagnostics
		(&managed{kind: topicKind}).warnOfShorterLimits(record{"retention": change[0]}, record{"retention": change[1]}, &diagnostics)
		if diagnostics.WarningsCount() != want {
			t.Errorf("%v: got %v", change, diagnostics)
		}
	}
}

func TestRuleIDs(t *testing.T) {
	for _, id := range []string{"shop/app/allow/topic/orders*", "shop/app/deny/group/*/10.0.0.0/8,fc00::/7"} {
		if rule, err := ruleKind.remote.identify(id); err != nil || ruleID(rule) != id {
			t.Errorf("%s: got %v and %v", id, rule, err)
		}
	}
	for _, id := range []string{"", "shop/app", "shop//allow/topic/a", "shop/app/permit/topic/a", "shop/app/allow/topic/a/b"} {
		if _, err := ruleKind.remote.identify(id); err == nil {
			t.Errorf("%q is accepted", id)
		}
	}
}

// The environment completes the provider block, but adds no second kind of credentials.
func TestEnvironment(t *testing.T) {
	environment := map[string]string{"TIDEMQ_API_ENDPOINT": "https://meta.invalid", "TIDEMQ_API_KEY": "key", "TIDEMQ_API_SECRET_KEY": "secret"}
	config, err := providerModel{AccessKey: types.StringValue("app")}.apiConfig(func(name string) string { return environment[name] })
	if err != nil || config.Endpoint != "https://meta.invalid" || config.APIKey != "" || config.SecretKey != "secret" {
		t.Errorf("got %+v and %v", config, err)
	}
}
