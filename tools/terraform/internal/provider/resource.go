package provider

// This file implements Terraform's calls for a resource of any kind, except planning.

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
)

type managed struct {
	kind
	client *api.Client // This is nil while the provider's configuration is unknown.
}

var (
	_ resource.ResourceWithConfigure      = (*managed)(nil)
	_ resource.ResourceWithImportState    = (*managed)(nil)
	_ resource.ResourceWithModifyPlan     = (*managed)(nil)
	_ resource.ResourceWithValidateConfig = (*managed)(nil)
)

// load returns the attributes of a configuration, a plan or a state. A null object has none.
func load(ctx context.Context, source interface {
	Get(context.Context, any) diag.Diagnostics
}, diagnostics *diag.Diagnostics) values {
	var object types.Object
	diagnostics.Append(source.Get(ctx, &object)...)
	return object.Attributes()
}

// store writes attributes into a plan or a state.
func store(ctx context.Context, target interface {
	SetAttribute(context.Context, path.Path, any) diag.Diagnostics
}, given values, diagnostics *diag.Diagnostics) {
	for name, value := range given {
		diagnostics.Append(target.SetAttribute(ctx, path.Root(name), value)...)
	}
}

// showingWarnings returns a context in which each warning of the API becomes one of Terraform. The text
// is the summary, because Terraform shows only the first of the warnings that share a summary.
func showingWarnings(ctx context.Context, diagnostics *diag.Diagnostics) context.Context {
	return api.WithWarnings(ctx, func(warning string) { diagnostics.AddWarning(warning, "") })
}

func (m *managed) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_" + m.name
}

func (m *managed) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{Description: m.description, Attributes: map[string]schema.Attribute{}}
	for _, a := range m.attributes {
		resp.Schema.Attributes[a.name] = a.schema()
	}
}

func (m *managed) Configure(_ context.Context, req resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	m.client, _ = req.ProviderData.(*api.Client)
}

func (m *managed) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	config := load(ctx, req.Config, &resp.Diagnostics)
	for _, a := range m.attributes {
		if spelled, ok := spelling(config[a.name]); ok {
			if _, err := a.form.canonical(spelled); err != nil {
				resp.Diagnostics.AddAttributeError(path.Root(a.name), "Invalid "+a.name, err.Error())
			}
		}
	}
	if m.check != nil && req.Config.Raw.IsFullyKnown() && !resp.Diagnostics.HasError() {
		if err := m.check(m.attributes.record(config)); err != nil {
			resp.Diagnostics.AddError("Invalid "+m.name, err.Error())
		}
	}
}

func (m *managed) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	ctx = showingWarnings(ctx, &resp.Diagnostics)
	planned := load(ctx, req.Plan, &resp.Diagnostics)
	actual, err := m.remote.create(ctx, m.client, m.attributes.record(planned))
	if errors.Is(err, errExists) {
		err = fmt.Errorf("%w. Nothing was changed. To manage it with Terraform, import it", err)
	}
	if err != nil {
		resp.Diagnostics.AddError("Could not create the "+m.name, err.Error())
		return
	}
	store(ctx, &resp.State, m.attributes.completed(planned, actual), &resp.Diagnostics)
}

func (m *managed) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	prior := load(ctx, req.State, &resp.Diagnostics)
	actual, err := record(nil), errNoClient
	if m.client != nil {
		actual, err = m.remote.read(ctx, m.client, m.attributes.record(prior))
	}
	switch {
	case errors.Is(err, errGone):
		resp.State.RemoveResource(ctx)
	case err != nil:
		resp.Diagnostics.AddError("Could not read the "+m.name, err.Error())
	default:
		store(ctx, &resp.State, m.attributes.drifted(prior, actual), &resp.Diagnostics)
	}
}

func (m *managed) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	ctx = showingWarnings(ctx, &resp.Diagnostics)
	prior, planned := load(ctx, req.State, &resp.Diagnostics), load(ctx, req.Plan, &resp.Diagnostics)
	actual, err := m.remote.update(ctx, m.client, m.attributes.record(prior), m.attributes.record(planned))
	if err != nil {
		resp.Diagnostics.AddError("Could not update the "+m.name, err.Error())
		return
	}
	store(ctx, &resp.State, m.attributes.completed(planned, actual), &resp.Diagnostics)
}

func (m *managed) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	ctx = showingWarnings(ctx, &resp.Diagnostics)
	prior := m.attributes.record(load(ctx, req.State, &resp.Diagnostics))
	if err := m.remote.remove(ctx, m.client, prior); err != nil && !errors.Is(err, errGone) {
		resp.Diagnostics.AddError("Could not delete the "+m.name, err.Error())
	}
}

// ImportState stores only the defaults and what identifies the object. Terraform then calls Read.
func (m *managed) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	identity, err := m.remote.identify(req.ID)
	if err != nil {
		resp.Diagnostics.AddError("Invalid id", err.Error())
		return
	}
	store(ctx, &resp.State, m.attributes.drifted(nil, m.attributes.presets()), &resp.Diagnostics)
	store(ctx, &resp.State, m.attributes.drifted(nil, identity), &resp.Diagnostics)
}

// completed returns the plan with actual values in place of the unknown ones.
func (list attributes) completed(planned values, actual record) values {
	result := values{}
	for _, a := range list {
		switch text, ok := actual[a.name]; {
		case !planned[a.name].IsUnknown():
			result[a.name] = planned[a.name]
		case ok:
			result[a.name] = a.form.value(text)
		default:
			result[a.name] = a.form.null()
		}
	}
	return result
}

// drifted returns the attributes whose actual value does not satisfy the state. The others keep their spelling.
func (list attributes) drifted(prior values, actual record) values {
	result, known := values{}, list.record(prior)
	for _, a := range list {
		if text, ok := actual[a.name]; ok && !a.isSatisfied(known, actual) {
			result[a.name] = a.form.value(text)
		}
	}
	return result
}
