// Package provider implements the provider tidemq.
//
// All resources share one implementation, in resource.go and plan.go. A kind of object, such as a
// topic, adds a table of its attributes and a remote, which makes the API calls.
package provider

import (
	"context"
	"errors"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
)

type tidemq struct{}

// New returns the provider.
func New() provider.Provider { return tidemq{} }

type providerModel struct {
	Endpoint  types.String `tfsdk:"endpoint"`
	APIKey    types.String `tfsdk:"api_key"`
	AccessKey types.String `tfsdk:"access_key"`
	SecretKey types.String `tfsdk:"secret_key"`
	CAFile    types.String `tfsdk:"ca_file"`
	CAPEM     types.String `tfsdk:"ca_pem"`
}

func (tidemq) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName = "tidemq"
}

func (tidemq) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	setting := func(description, variable string, isSecret bool) schema.Attribute {
		return schema.StringAttribute{Optional: true, Sensitive: isSecret, Description: description + " Default: $" + variable + "."}
	}
	resp.Schema.Attributes = map[string]schema.Attribute{
		"endpoint":   setting("The URL of the console, such as https://meta-1:9703.", "TIDEMQ_API_ENDPOINT", false),
		"api_key":    setting("A key from `tidectl api-key create`.", "TIDEMQ_API_KEY", true),
		"access_key": setting("The access key of a user, instead of an API key.", "TIDEMQ_API_ACCESS_KEY", false),
		"secret_key": setting("The secret key of that user.", "TIDEMQ_API_SECRET_KEY", true),
		"ca_file":    setting("The file with the console's CA certificate.", "TIDEMQ_API_CA_FILE", false),
		"ca_pem":     setting("The console's CA certificate, instead of a file.", "TIDEMQ_API_CA_PEM", false),
	}
}

// apiConfig completes the provider block from the environment. If the block has any credentials, or
// any CA, the variables of that kind are ignored, so that they cannot conflict with it.
func (m providerModel) apiConfig(getenv func(string) string) (api.Config, error) {
	value := func(given types.String, variable string, alternatives ...types.String) string {
		for _, other := range append(alternatives, given) {
			if !other.IsNull() {
				return given.ValueString()
			}
		}
		return getenv(variable)
	}
	config := api.Config{
		Endpoint:  value(m.Endpoint, "TIDEMQ_API_ENDPOINT"),
		APIKey:    value(m.APIKey, "TIDEMQ_API_KEY", m.AccessKey, m.SecretKey),
		AccessKey: value(m.AccessKey, "TIDEMQ_API_ACCESS_KEY", m.APIKey),
		SecretKey: value(m.SecretKey, "TIDEMQ_API_SECRET_KEY", m.APIKey),
	}
	var err error
	switch file, pem := value(m.CAFile, "TIDEMQ_API_CA_FILE", m.CAPEM), value(m.CAPEM, "TIDEMQ_API_CA_PEM", m.CAFile); {
	case file != "" && pem != "":
		err = errors.New("give either ca_file or ca_pem")
	case file != "":
		config.CA, err = os.ReadFile(file)
	case pem != "":
		config.CA = []byte(pem)
	}
	return config, err
}

func (tidemq) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	// The credentials may come from a resource that does not exist yet. Planning a creation needs no client.
	if !req.Config.Raw.IsFullyKnown() {
		return
	}
	var model providerModel
	if resp.Diagnostics.Append(req.Config.Get(ctx, &model)...); resp.Diagnostics.HasError() {
		return
	}
	var client *api.Client
	config, err := model.apiConfig(os.Getenv)
	if err == nil {
		client, err = api.New(config)
	}
	if err != nil {
		resp.Diagnostics.AddError("Invalid provider configuration", err.Error())
		return
	}
	resp.ResourceData, resp.DataSourceData = client, client
}

var errNoClient = errors.New("the provider's configuration is not known yet: first apply what it depends on, with -target")

func (tidemq) Resources(context.Context) []func() resource.Resource {
	var resources []func() resource.Resource
	for _, kind := range kinds {
		resources = append(resources, func() resource.Resource { return &managed{kind: kind} })
	}
	return resources
}

func (tidemq) DataSources(context.Context) []func() datasource.DataSource {
	return []func() datasource.DataSource{func() datasource.DataSource { return &endpoints{} }}
}
