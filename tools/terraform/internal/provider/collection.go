package provider

// This file is the remote of the kinds that the API creates with POST, and serves at a path with their name.

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"tidemq.internal/terraform/internal/api"
)

const forceAdvice = "To delete it with all its messages, apply force_destroy = true first."

type collection struct {
	noun       string // "instance", "topic", "group" or "user"
	attributes attributes
	query      api.Object // The parameters of a read.

	// amend changes the parameters of an update. It is optional.
	amend func(parameters api.Object, planned record)
}

func (c collection) isInstances() bool { return c.noun == "instance" }

func (c collection) path(object record) string {
	if c.isInstances() {
		return api.Path(object["name"])
	}
	return api.Path(object["instance"], c.noun+"s", object["name"])
}

func (c collection) id(object record) string {
	if c.isInstances() {
		return object["name"]
	}
	return object["instance"] + "/" + object["name"]
}

func (c collection) identify(id string) (record, error) {
	parts := strings.Split(id, "/")
	switch {
	case slices.Contains(parts, ""):
	case c.isInstances() && len(parts) == 1:
		return record{"name": id}, nil
	case !c.isInstances() && len(parts) == 2:
		return record{"instance": parts[0], "name": parts[1]}, nil
	}
	return nil, fmt.Errorf("the id must have the form %s", c.id(record{"instance": "INSTANCE", "name": "NAME"}))
}

// call makes a request to an object's own path.
func (c collection) call(ctx context.Context, client *api.Client, method string, object record, parameters api.Object) (api.Object, error) {
	answer, err := client.Object(ctx, method, c.path(object), parameters)
	if api.HasStatus(err, http.StatusNotFound) {
		return nil, fmt.Errorf("%w: %w", errGone, err)
	}
	return answer, err
}

func (c collection) decode(answer api.Object, object record) record {
	// After a topic has grown, classic clients may still see fewer queues, until more are asked for.
	if classic := answer["classicQueues"]; classic != nil {
		answer["queues"] = classic
	}
	actual := c.attributes.decode(answer)
	actual["id"] = c.id(object)
	return actual
}

func (c collection) read(ctx context.Context, client *api.Client, prior record) (record, error) {
	answer, err := c.call(ctx, client, http.MethodGet, prior, c.query)
	if err != nil {
		return nil, err
	}
	return c.decode(answer, prior), nil
}

// post creates an object. The API's creation is idempotent, so its success may mean that the object existed.
func (c collection) post(ctx context.Context, client *api.Client, planned record, parameters api.Object) (api.Object, error) {
	path := "instances"
	if !c.isInstances() {
		path = api.Path(planned["instance"], c.noun+"s")
	}
	parameters[c.noun] = planned["name"]
	answer, err := client.Object(ctx, http.MethodPost, path, parameters)
	exists := answer["outcome"] == "unchanged"
	if api.HasStatus(err, http.StatusConflict) {
		_, failure := c.read(ctx, client, planned)
		exists = failure == nil
	}
	if exists {
		return nil, fmt.Errorf("%s %s: %w", c.noun, c.id(planned), errExists)
	}
	return answer, err
}

func (c collection) create(ctx context.Context, client *api.Client, planned record) (record, error) {
	answer, err := c.post(ctx, client, planned, c.attributes.changes(planned, c.attributes.presets()))
	if err != nil {
		return nil, err
	}
	return c.decode(answer, planned), nil
}

// update sends only the settings that the plan changes, because an owner may not even name the others.
// It leaves out those that the cluster already satisfies, such as a number of shards that it has outgrown.
func (c collection) update(ctx context.Context, client *api.Client, prior, planned record) (record, error) {
	actual, err := c.read(ctx, client, prior)
	if err != nil {
		return nil, err
	}
	parameters, needed := c.attributes.changes(planned, prior), c.attributes.changes(planned, actual)
	for name := range parameters {
		if needed[name] == nil {
			delete(parameters, name)
		}
	}
	if c.amend != nil {
		c.amend(parameters, planned)
	}
	if len(parameters) > 0 {
		_, err = c.call(ctx, client, http.MethodPatch, prior, parameters)
	}
	return actual, err
}

// isProtected returns true if an object may be deleted only while it is known to have no messages.
func (c collection) isProtected(object record) bool {
	return object[forceAttribute.name] != "true" &&
		slices.ContainsFunc(c.attributes, func(a attribute) bool { return a.name == forceAttribute.name })
}

func (c collection) remove(ctx context.Context, client *api.Client, prior record) error {
	parameters := api.Object{"confirm": prior["name"]}
	if c.isProtected(prior) {
		parameters["ifEmpty"] = true
	}
	_, err := c.call(ctx, client, http.MethodDelete, prior, parameters)
	// The status 503 also has causes that force_destroy does not overcome.
	isUncounted := api.HasStatus(err, http.StatusServiceUnavailable) && strings.Contains(err.Error(), "could not be counted")
	if c.isProtected(prior) && (isUncounted || api.HasStatus(err, http.StatusConflict)) {
		return fmt.Errorf("%w\n%s", err, forceAdvice)
	}
	return err
}
