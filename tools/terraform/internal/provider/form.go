package provider

// This file converts a value between Terraform's types, its canonical text and the API's JSON.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"tidemq.internal/terraform/internal/api"
	"tidemq.internal/terraform/internal/canonical"
)

// A form is the type of an attribute.
type form struct {
	valueType attr.Type
	canonical canonical.Func
	suffix    string // An answer adds this to the parameter's name, as in retentionMs.
	unit      string // This is the unit of the number in an answer.
	absent    string // This is the value of a field that is null or missing in an answer, if it has one.
}

var (
	text     = form{valueType: types.StringType, canonical: canonical.Text}
	boolean  = form{valueType: types.BoolType, canonical: canonical.Text}
	count    = form{valueType: types.Int64Type, canonical: canonical.AtLeast(1)}
	whole    = form{valueType: types.Int64Type, canonical: canonical.AtLeast(0)}
	decimal  = form{valueType: types.Float64Type, canonical: canonical.Decimal}
	duration = form{valueType: types.StringType, canonical: canonical.Duration, suffix: "Ms", unit: "ms", absent: "0"}
	size     = form{valueType: types.StringType, canonical: canonical.Size, suffix: "Bytes", absent: "0"}
	actions  = form{valueType: stringSet, canonical: canonical.Actions}
	networks = form{valueType: stringSet, canonical: canonical.Networks}

	stringSet = types.SetType{ElemType: types.StringType}
)

func word(words ...string) form {
	return form{valueType: types.StringType, canonical: canonical.Word(words...)}
}

// spelling returns a value as the user wrote it, or false if it is null or not fully known.
func spelling(value attr.Value) (string, bool) {
	if value == nil || value.IsNull() || value.IsUnknown() {
		return "", false
	}
	switch value := value.(type) {
	case types.String:
		return value.ValueString(), true
	case types.Float64:
		return fmt.Sprint(value.ValueFloat64()), true
	case types.Set:
		var members []string
		for _, element := range value.Elements() {
			if element.IsUnknown() {
				return "", false
			}
			// An empty variable must not turn into the empty set, which means every network.
			member, _ := spelling(element)
			members = append(members, cmp.Or(member, "(empty)"))
		}
		return strings.Join(members, ","), true
	}
	return value.String(), true
}

// value converts a canonical text for Terraform.
func (f form) value(text string) attr.Value {
	switch f.valueType {
	case types.StringType:
		return types.StringValue(text)
	case types.BoolType:
		return types.BoolValue(text == "true")
	case types.Int64Type:
		number, _ := strconv.ParseInt(text, 10, 64)
		return types.Int64Value(number)
	case types.Float64Type:
		number, _ := strconv.ParseFloat(text, 64)
		return types.Float64Value(number)
	}
	elements := []attr.Value{}
	for _, member := range canonical.Members(text) {
		elements = append(elements, types.StringValue(member))
	}
	return types.SetValueMust(types.StringType, elements)
}

func (f form) null() attr.Value    { return f.placeholder(nil) }
func (f form) unknown() attr.Value { return f.placeholder(tftypes.UnknownValue) }

func (f form) placeholder(content any) attr.Value {
	ctx := context.Background()
	value, _ := f.valueType.ValueFromTerraform(ctx, tftypes.NewValue(f.valueType.TerraformType(ctx), content))
	return value
}

// encode converts a canonical text into a parameter of the API.
func (f form) encode(text string) any {
	switch f.valueType {
	case types.StringType:
		return text
	case types.BoolType:
		return text == "true"
	case types.Int64Type, types.Float64Type:
		return json.Number(text)
	}
	return cmp.Or(text, "none")
}

// decode returns the canonical text of a parameter's field in an answer, or false if it has no value.
func (f form) decode(answer api.Object, parameter string) (string, bool) {
	var spelled string
	switch field := answer[parameter+f.suffix].(type) {
	case nil:
		return f.absent, f.absent != ""
	case []any:
		members := make([]string, len(field))
		for i, member := range field {
			members[i] = fmt.Sprint(member)
		}
		spelled = strings.Join(members, ",")
	default:
		spelled = fmt.Sprint(field) + f.unit
	}
	if text, err := f.canonical(spelled); err == nil {
		return text, true
	}
	return spelled, true // A later version of the cluster may know more words.
}
