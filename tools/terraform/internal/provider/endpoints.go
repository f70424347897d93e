package provider

// This file defines the data source tidemq_endpoints.

import (
	"context"
	"net/http"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
)

type endpoints struct{ client *api.Client }

var _ datasource.DataSourceWithConfigure = (*endpoints)(nil)

type endpointsModel struct {
	Instance  string   `tfsdk:"instance" json:"instance"`
	Endpoints []string `tfsdk:"endpoints" json:"endpoints"`
	CA        string   `tfsdk:"ca" json:"ca"`
}

func (*endpoints) Metadata(_ context.Context, req datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_endpoints"
}

func (*endpoints) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema = schema.Schema{
		Description: "What the clients of an instance need to connect.",
		Attributes: map[string]schema.Attribute{
			"instance":  schema.StringAttribute{Required: true, Description: instanceAttribute.description},
			"endpoints": schema.ListAttribute{Computed: true, ElementType: types.StringType, Description: "The addresses, as HOST:PORT."},
			"ca":        schema.StringAttribute{Computed: true, Description: "The CA certificate, in PEM format."},
		},
	}
}

func (e *endpoints) Configure(_ context.Context, req datasource.ConfigureRequest, _ *datasource.ConfigureResponse) {
	e.client, _ = req.ProviderData.(*api.Client)
}

func (e *endpoints) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var model endpointsModel
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("instance"), &model.Instance)...)
	err := errNoClient
	if e.client != nil {
		err = e.client.Call(ctx, http.MethodGet, api.Path(model.Instance, "endpoints"), nil, &model)
	}
	if err != nil {
		resp.Diagnostics.AddError("Could not read the endpoints", err.Error())
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, model)...)
}
