package provider

// This file describes an attribute of a resource, and compares its values.

import (
	"strconv"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
)

// An omission says what it means if the configuration leaves an attribute out.
type omission int

const (
	keepsValue   omission = iota // The cluster chooses the value, and Terraform does not change it.
	takesDefault                 // The attribute has the value of its field preset.
	staysNull
	isRequired
	isOutput // The configuration cannot set the attribute.
)

type attribute struct {
	name        string
	description string
	form        form
	omitted     omission
	preset      string // canonical
	parameter   string // The name in the API, if the attribute is a plain setting.

	replaces  bool // A change replaces the object.
	isSecret  bool
	limitsAge bool // Lowering this duration removes messages. Zero means no limit.

	// accepts says whether an actual value that differs from the wanted one is no drift. It is optional.
	accepts func(wanted, actual string) bool
}

type attributes []attribute

// These attributes are the same in several kinds.
var (
	idAttribute       = attribute{name: "id", description: "The id for an import.", form: text, omitted: isOutput}
	nameAttribute     = attribute{name: "name", description: "The name.", form: text, omitted: isRequired, replaces: true}
	instanceAttribute = attribute{name: "instance", description: "The id of the instance, which is its name.",
		form: text, omitted: isRequired, replaces: true}
	forceAttribute = attribute{name: "force_destroy", description: "Allows deletion and replacement although there are messages.",
		form: boolean, omitted: takesDefault, preset: "false"}
)

// hasGrown accepts more queues or shards than wanted, because the cluster adds them and never removes them.
func hasGrown(wanted, actual string) bool {
	wantedCount, _ := strconv.Atoi(wanted)
	actualCount, _ := strconv.Atoi(actual)
	return actualCount > wantedCount
}

// isSatisfied returns true if both records have the attribute, and its actual value needs no change.
func (a attribute) isSatisfied(wanted, actual record) bool {
	want, isWanted := wanted[a.name]
	have, isPresent := actual[a.name]
	return isWanted && isPresent && (want == have || a.accepts != nil && a.accepts(want, have))
}

func (a attribute) schema() schema.Attribute {
	required := a.omitted == isRequired
	optional := !required && a.omitted != isOutput
	computed := !required && a.omitted != staysNull
	description := a.description
	if a.preset != "" {
		description += " Default: " + a.preset + "."
	}
	switch a.form.valueType {
	case types.BoolType:
		return schema.BoolAttribute{Required: required, Optional: optional, Computed: computed, Description: description}
	case types.Int64Type:
		return schema.Int64Attribute{Required: required, Optional: optional, Computed: computed, Description: description}
	case types.Float64Type:
		return schema.Float64Attribute{Required: required, Optional: optional, Computed: computed, Description: description}
	case types.StringType:
		return schema.StringAttribute{Required: required, Optional: optional, Computed: computed, Description: description, Sensitive: a.isSecret}
	}
	return schema.SetAttribute{Required: required, Optional: optional, Computed: computed, Description: description, ElementType: types.StringType}
}

// record returns the canonical texts of the values that are known and valid.
func (list attributes) record(given values) record {
	result := record{}
	for _, a := range list {
		if spelled, ok := spelling(given[a.name]); ok {
			if text, err := a.form.canonical(spelled); err == nil {
				result[a.name] = text
			}
		}
	}
	return result
}

// decode returns the plain settings in an answer of the API.
func (list attributes) decode(answer api.Object) record {
	result := record{}
	for _, a := range list {
		if a.parameter == "" {
			continue
		}
		if text, ok := a.form.decode(answer, a.parameter); ok {
			result[a.name] = text
		}
	}
	return result
}

// changes returns the parameters that turn the actual settings into the wanted ones.
func (list attributes) changes(wanted, actual record) api.Object {
	parameters := api.Object{}
	for _, a := range list {
		if text, ok := wanted[a.name]; ok && a.parameter != "" && !a.isSatisfied(wanted, actual) {
			parameters[a.parameter] = a.form.encode(text)
		}
	}
	return parameters
}

func (list attributes) presets() record {
	result := record{}
	for _, a := range list {
		if a.omitted == takesDefault {
			result[a.name] = a.preset
		}
	}
	return result
}
