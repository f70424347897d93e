package provider

// This file defines the resource tidemq_rule. The cluster merges rules that differ only in their
// actions, so all other attributes together identify a rule.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"tidemq.internal/terraform/internal/api"
	"tidemq.internal/terraform/internal/canonical"
)

var ruleKind = kind{
	name:        "rule",
	description: "An access rule of a user. With its first allow rule, a user has only the rights that its rules give.",
	attributes: attributes{
		idAttribute, instanceAttribute,
		{name: "user", form: text, omitted: isRequired, replaces: true, description: "The user's access key."},
		{name: "topic", form: text, omitted: staysNull, replaces: true, description: "A topic's name, or a prefix that ends in *."},
		{name: "group", form: text, omitted: staysNull, replaces: true, description: "A group's name, or a prefix that ends in *."},
		{name: "actions", form: actions, omitted: isRequired, description: "Any of pub, sub, get, create, update and delete, or all."},
		{name: "deny", form: boolean, omitted: takesDefault, preset: "false", replaces: true, description: "Forbids the actions."},
		{name: "from", form: networks, omitted: takesDefault, replaces: true, description: "Limits the rule to clients in these networks."},
	},
	remote: &rules{},
	check: func(wanted record) error {
		if (wanted["topic"] == "") == (wanted["group"] == "") {
			return errors.New("give either topic or group")
		}
		return nil
	},
}

type rules struct {
	// Changes run one at a time, because a revocation can fail if the user's rules change meanwhile.
	changing sync.Mutex
}

func resourceOf(rule record) string {
	if rule["topic"] != "" {
		return "topic"
	}
	return "group"
}

func effectOf(rule record) string {
	if rule["deny"] == "true" {
		return "deny"
	}
	return "allow"
}

func ruleID(rule record) string {
	parts := []string{rule["instance"], rule["user"], effectOf(rule), resourceOf(rule), rule[resourceOf(rule)]}
	if rule["from"] != "" {
		parts = append(parts, rule["from"])
	}
	return strings.Join(parts, "/")
}

func (*rules) identify(id string) (record, error) {
	parts := strings.SplitN(id, "/", 6)
	if len(parts) < 5 || slices.Contains(parts, "") ||
		(parts[2] != "allow" && parts[2] != "deny") || (parts[3] != "topic" && parts[3] != "group") {
		return nil, errors.New("the id must have the form INSTANCE/USER/allow|deny/topic|group/PATTERN[/NETWORK,...]")
	}
	from, err := canonical.Networks(strings.Join(parts[5:], ""))
	return record{"instance": parts[0], "user": parts[1], "deny": fmt.Sprint(parts[2] == "deny"), parts[3]: parts[4], "from": from}, err
}

func (*rules) read(ctx context.Context, client *api.Client, prior record) (record, error) {
	var listed []api.Object
	err := client.Call(ctx, http.MethodGet, api.Path(prior["instance"], "rules"), api.Object{"user": prior["user"]}, &listed)
	if err != nil && !api.HasStatus(err, http.StatusNotFound) {
		return nil, err
	}
	// Several rules match if their networks differ only in order.
	var found []string
	for _, rule := range listed {
		from, _ := networks.decode(rule, "from")
		if rule["effect"] == effectOf(prior) && rule["resource"] == resourceOf(prior) &&
			rule["pattern"] == prior[resourceOf(prior)] && from == prior["from"] {
			granted, _ := actions.decode(rule, "actions")
			found = append(found, granted)
		}
	}
	if len(found) == 0 {
		return nil, errGone
	}
	granted, err := canonical.Actions(strings.Join(found, ","))
	return record{"id": ruleID(prior), "actions": granted}, err
}

// changeRule grants the actions with POST, or revokes them with DELETE. A revocation names the effect
// and the networks, because otherwise it would also match other rules with this pattern.
func changeRule(ctx context.Context, client *api.Client, method string, rule record, actions string) error {
	if actions == "" {
		return nil
	}
	parameters := api.Object{resourceOf(rule): rule[resourceOf(rule)], "actions": actions}
	if method == http.MethodDelete || rule["deny"] == "true" {
		parameters[effectOf(rule)] = true
	}
	if method == http.MethodDelete || rule["from"] != "" {
		parameters["from"] = networks.encode(rule["from"])
	}
	_, err := client.Object(ctx, method, api.Path(rule["instance"], "users", rule["user"], "rules"), parameters)
	return err
}

func (r *rules) create(ctx context.Context, client *api.Client, planned record) (record, error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	if _, err := r.read(ctx, client, planned); err == nil {
		return nil, fmt.Errorf("rule %s: %w", ruleID(planned), errExists)
	} else if !errors.Is(err, errGone) {
		return nil, err
	}
	return record{"id": ruleID(planned)}, changeRule(ctx, client, http.MethodPost, planned, planned["actions"])
}

// update grants before it revokes, so that the actions that stay are never interrupted.
func (r *rules) update(ctx context.Context, client *api.Client, prior, planned record) (record, error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	if err := changeRule(ctx, client, http.MethodPost, planned, planned["actions"]); err != nil {
		return nil, err
	}
	kept := canonical.Members(planned["actions"])
	dropped := slices.DeleteFunc(canonical.Members(prior["actions"]), func(action string) bool { return slices.Contains(kept, action) })
	return nil, changeRule(ctx, client, http.MethodDelete, planned, strings.Join(dropped, ","))
}

func (r *rules) remove(ctx context.Context, client *api.Client, prior record) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	err := changeRule(ctx, client, http.MethodDelete, prior, "all")
	if api.HasStatus(err, http.StatusNotFound) {
		return errGone
	}
	return err
}
