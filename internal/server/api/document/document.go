// Package document has the parts of the OpenAPI document that belong to no route. Begin at [Config].
package document

import (
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/internal/server/api/transfer"
)

// Config returns huma's configuration, with the head of the OpenAPI document. The routes add the rest.
func Config(version string, transform huma.Transformer) huma.Config {
	registry := huma.NewMapRegistry("#/components/schemas/", nameSchema)
	// Unmarshal does nothing, because the API decodes requests itself.
	format := huma.Format{Marshal: transfer.MarshalResponse, Unmarshal: func([]byte, any) error { return nil }}
	return huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{
				Title: "novaplan", Version: version,
				License: &huma.License{Name: "Apache-2.0", Identifier: "Apache-2.0"},
				Description: "What the command line uses, and nothing else. " +
					"Errors are problem+json with the diagnostics that " +
					"the command line shows. GET routes wait for news with index= (the X-Novaplan-Index of the " +
					"answer before) and wait=; " +
					"with stale=true any member answers from what it knows, and says how old that may be.",
			},
			Servers:  []*huma.Server{{URL: "/", Description: "The member that serves this document"}},
			Security: Credentials(),
			Components: &huma.Components{
				Schemas: registry,
				SecuritySchemes: map[string]*huma.SecurityScheme{
					"token":       {Type: "http", Scheme: "bearer", BearerFormat: "np_<id>_<secret>"},
					"certificate": {Type: "mutualTLS"},
				},
			},
		},
		Formats:       map[string]huma.Format{"application/json": format, "json": format},
		DefaultFormat: "application/json",
		Transformers:  []huma.Transformer{transform},
	}
}

// nameSchema names the component of a type. An empty struct would otherwise be named after its Go syntax.
func nameSchema(t reflect.Type, hint string) string {
	if t == reflect.TypeFor[struct{}]() {
		return "Empty"
	}
	return huma.DefaultSchemaNamer(t, hint)
}

// Credentials returns the security requirements of a route with a role: one of them must be met.
func Credentials() []map[string][]string {
	return []map[string][]string{{"token": {}}, {"certificate": {}}}
}
