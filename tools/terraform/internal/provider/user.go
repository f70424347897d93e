package provider

// This file defines the resource tidemq_user.
//
// The API never returns a stored secret. A changed time of the last rotation therefore shows that the
// secret in the state is stale. The state then gets an empty secret, and the next apply rotates.
// An imported user has a null secret, which causes no rotation.

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"regexp"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
	"tidemq.internal/terraform/internal/canonical"
)

const staleSecret = ""

var userAttributes = attributes{
	idAttribute, instanceAttribute,
	{name: "name", form: text, omitted: isRequired, replaces: true, accepts: hasInstanceSuffix,
		description: "The wanted access key."},
	{name: "access_key", form: text, omitted: isOutput,
		description: "The access key. If a tenant creates the user, it is the name with a suffix."},
	{name: "secret_key", form: text, isSecret: true,
		description: "The secret key, which is generated unless it is given. A change rotates it."},
	{name: "secret_version", form: whole, omitted: staysNull,
		description: "A change of this number rotates a generated secret key."},
	{name: "secret_changed", form: text, omitted: isOutput,
		description: "The time at which the user got its secret key."},
	{name: "keep_old", form: duration, omitted: staysNull,
		description: "How long the previous secret key stays valid after a rotation."},
	{name: "role", parameter: "role", form: form{valueType: types.StringType, canonical: canonical.Word("owner", "viewer", "none"), absent: "none"},
		omitted: takesDefault, preset: "none", description: "The role in the instance: owner, viewer or none."},
	{name: "admin", parameter: "admin", form: boolean, omitted: takesDefault, preset: "false",
		description: "Lets the user's clients create and change topics and groups."},
	{name: "from", parameter: "from", form: networks, omitted: takesDefault,
		description: "The networks in which clients without credentials act as this user."},
}

var userKind = kind{
	name:        "user",
	description: "An access key and a secret key with which clients connect to an instance.",
	attributes:  userAttributes,
	remote:      users{collection{noun: "user", attributes: userAttributes}},
	adjust:      planRotation,
}

var instanceSuffix = regexp.MustCompile(`^I[0-9]+$`)

// hasInstanceSuffix accepts the access key that the API derives from a tenant's name for a user.
func hasInstanceSuffix(wanted, actual string) bool {
	suffix, ok := strings.CutPrefix(actual, wanted)
	return ok && instanceSuffix.MatchString(suffix)
}

func planRotation(config, prior, planned values) {
	isStale := prior["secret_key"].Equal(types.StringValue(staleSecret))
	if config["secret_key"].IsNull() && (isStale || !planned["secret_version"].Equal(prior["secret_version"])) {
		planned["secret_key"] = types.StringUnknown()
	}
	if !planned["secret_key"].Equal(prior["secret_key"]) {
		planned["secret_changed"] = types.StringUnknown()
	}
}

type users struct{ collection }

// byAccessKey returns the record with the name under which the API knows the user.
func byAccessKey(user record) record {
	result := maps.Clone(user)
	result["name"] = cmp.Or(user["access_key"], user["name"])
	return result
}

func (u users) read(ctx context.Context, client *api.Client, prior record) (record, error) {
	prior = byAccessKey(prior)
	answer, err := u.call(ctx, client, http.MethodGet, prior, nil)
	if err != nil {
		return nil, err
	}
	actual := u.decode(answer, prior)
	created, _ := text.decode(answer, "created")
	rotated, _ := text.decode(answer, "rotated")
	actual["access_key"], actual["secret_changed"] = prior["name"], cmp.Or(rotated, created)
	if prior["secret_key"] != "" && prior["secret_changed"] != "" && prior["secret_changed"] != actual["secret_changed"] {
		actual["secret_key"] = staleSecret
	}
	return actual, nil
}

// withSecret returns the user after an answer that has set its secret. A failed read is ignored, because
// an error would lose the secret. The next refresh then adds the time of the change.
func (u users) withSecret(ctx context.Context, client *api.Client, instance string, answer api.Object) record {
	key, _ := text.decode(answer, "accessKey")
	user := record{"instance": instance, "name": key, "access_key": key}
	user["id"] = u.id(user)
	if actual, err := u.read(ctx, client, user); err == nil {
		user = actual
	}
	if secret, ok := text.decode(answer, "secretKey"); ok {
		user["secret_key"] = secret
	}
	return user
}

func (u users) create(ctx context.Context, client *api.Client, planned record) (record, error) {
	parameters := u.attributes.changes(planned, u.attributes.presets())
	if secret, ok := planned["secret_key"]; ok {
		parameters["secretKey"] = secret
	}
	answer, err := u.post(ctx, client, planned, parameters)
	if err != nil {
		return nil, err
	}
	return u.withSecret(ctx, client, planned["instance"], answer), nil
}

// update rotates last, so that no later failure loses the new secret.
func (u users) update(ctx context.Context, client *api.Client, prior, planned record) (record, error) {
	prior = byAccessKey(prior)
	actual, err := u.collection.update(ctx, client, prior, planned)
	// planRotation marks a rotation with an unknown time. The time is also missing if withSecret could not read it.
	_, keepsTime := planned["secret_changed"]
	keepsSecret := planned["secret_key"] != "" && planned["secret_key"] == prior["secret_key"]
	if err != nil || keepsTime || keepsSecret {
		return actual, err
	}
	parameters := api.Object{"confirm": prior["name"]}
	if secret, ok := planned["secret_key"]; ok {
		parameters["secretKey"] = secret
	}
	if keep, ok := planned["keep_old"]; ok && keep != "0" {
		parameters["keepOld"] = keep
	}
	answer, err := client.Object(ctx, http.MethodPost, u.path(prior)+"/rotate", parameters)
	if err != nil {
		return nil, err
	}
	return u.withSecret(ctx, client, prior["instance"], answer), nil
}

func (u users) remove(ctx context.Context, client *api.Client, prior record) error {
	return u.collection.remove(ctx, client, byAccessKey(prior))
}
