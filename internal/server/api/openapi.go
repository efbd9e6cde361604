package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
	"github.com/novaplan/novaplan/internal/server/api/upload"
)

// finishDocument describes what the types of the routes don't show: errors, the choice of a stack, and uploads.
func (h *Handler) finishDocument() {
	doc := h.document.OpenAPI()
	addProblems(doc)
	for op := range documentedOperations(doc) {
		if h.policies[op.Method+" "+op.Path].stackRole != "" {
			describeStackParameters(op)
		}
		if fields := uploadFields(op); fields != nil {
			describeUploads(op, fields)
		}
	}
}

// describeUploads says that a route takes its spec as a form or an archive, with the given fields.
func describeUploads(op *huma.Operation, fields []upload.Field) {
	form := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{
		"file": {
			Type: huma.TypeArray, Items: &huma.Schema{Type: huma.TypeString, Format: "binary"},
			Description: "the files of the spec; the filename of each is its path in the folder",
		},
		upload.ArchiveField: {Type: huma.TypeString, Format: "binary", Description: "a tar archive, gzipped or not"},
	}}
	for _, f := range fields {
		schema := &huma.Schema{Type: f.Type, Description: f.Doc}
		if f.Type == huma.TypeArray {
			schema.Items = &huma.Schema{Type: huma.TypeString}
		}
		form.Properties[f.Name] = schema
		op.Parameters = append(op.Parameters, &huma.Param{
			Name: f.Name, In: "query", Description: "only with an archive or a form: " + f.Doc, Schema: schema,
		})
	}
	op.RequestBody.Content[upload.FormType] = &huma.MediaType{Schema: form}
	for _, media := range upload.ArchiveTypes() {
		op.RequestBody.Content[media] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}
	}
}

// OpenAPI returns the OpenAPI 3.1 document, as JSON. The caller must not change it.
func (h *Handler) OpenAPI() ([]byte, error) { return h.openAPI() }

// Document returns the OpenAPI 3.1 document of this version's API, without a controller.
func Document(version string) ([]byte, error) {
	h := New(Ports{Planner: emptyPlanner{}, Identity: wire.Identity{Version: version}})
	h.document = h.newAPI(h.mux)
	h.registerRoutes()
	h.finishDocument()
	data, err := json.MarshalIndent(h.document.OpenAPI(), "", "  ")
	if err != nil {
		return nil, fmt.Errorf("openapi: %w", err)
	}
	return append(data, '\n'), nil
}

// newAPI returns an API without routes, which adds them to mux.
func (h *Handler) newAPI(mux *http.ServeMux) huma.API {
	return humago.New(mux, documentConfig(h.Identity.Version, transformHumaError))
}

// Routes returns the API's routes as patterns of [http.ServeMux].
func Routes() []string {
	h := New(Ports{Planner: emptyPlanner{}})
	h.needRoutes()
	return slices.Sorted(maps.Keys(h.routes))
}

// emptyPlanner is a Planner with an empty record, for a handler that only describes itself.
type emptyPlanner struct{ Planner }

func (emptyPlanner) State() state.State { return state.State{} }

// documentConfig returns huma's configuration, with the head of the OpenAPI document. The routes add the rest.
func documentConfig(version string, transform huma.Transformer) huma.Config {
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
			Security: securityRequirements(),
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

// nameSchema names the component of a type. An empty struct would otherwise be named after its Go syntax. Renamed
// types keep their first names, which generated clients use.
func nameSchema(t reflect.Type, hint string) string {
	if t == reflect.TypeFor[struct{}]() {
		return "Empty"
	}
	name := huma.DefaultSchemaNamer(t, hint)
	first := map[string]string{
		"TrashItem": "Waste", "DriftStatus": "Keeping", "OverriddenSetting": "Unheeded",
	}
	return cmp.Or(first[name], name)
}

// securityRequirements returns the security requirements of a route with a role: one of them must be met.
func securityRequirements() []map[string][]string {
	return []map[string][]string{{"token": {}}, {"certificate": {}}}
}

// documentedOperations yields the routes of a document.
func documentedOperations(doc *huma.OpenAPI) iter.Seq[*huma.Operation] {
	return func(yield func(*huma.Operation) bool) {
		for _, item := range doc.Paths {
			for _, op := range []*huma.Operation{item.Get, item.Put, item.Post, item.Delete, item.Patch} {
				if op != nil && !yield(op) {
					return
				}
			}
		}
	}
}

// addProblems describes the errors of every route as a Problem, instead of huma's own model.
func addProblems(doc *huma.OpenAPI) {
	problem := doc.Components.Schemas.Schema(reflect.TypeFor[wire.Problem](), true, "Problem")
	content := map[string]*huma.MediaType{"application/problem+json": {Schema: problem}}
	delete(doc.Components.Schemas.Map(), "ErrorModel")
	delete(doc.Components.Schemas.Map(), "ErrorDetail")
	for op := range documentedOperations(doc) {
		op.Responses["4XX"] = &huma.Response{Description: "The request was refused", Content: content}
		op.Responses["default"] = &huma.Response{Description: "What went wrong", Content: content}
	}
}

// schemaOf returns a reference to the schema of v's type, for streamed responses whose type huma can't infer.
// Only the document needs it.
func (h *Handler) schemaOf(v any) *huma.Schema {
	if h.document == nil {
		return nil
	}
	t := reflect.TypeOf(v)
	return h.document.OpenAPI().Components.Schemas.Schema(t, true, t.Name())
}
