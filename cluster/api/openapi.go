package api

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/internal/upload"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// finishDocument adds the error response to every route in the document, and notes which input each route accepts.
func (h *Handler) finishDocument() {
	doc := h.huma.OpenAPI()
	problem := doc.Components.Schemas.Schema(reflect.TypeFor[wire.Problem](), true, "Problem")
	content := map[string]*huma.MediaType{"application/problem+json": {Schema: problem}}
	delete(doc.Components.Schemas.Map(), "ErrorModel")
	delete(doc.Components.Schemas.Map(), "ErrorDetail")
	for _, item := range doc.Paths {
		for _, op := range []*huma.Operation{item.Get, item.Put, item.Post, item.Delete, item.Patch} {
			if op != nil {
				h.inputs[op.Method+" "+op.Path] = routeInputOf(op)
				if h.policies[op.Method+" "+op.Path].stackRole != "" {
					describeStackParameters(op)
				}
				op.Responses["4XX"] = &huma.Response{Description: "The request was refused", Content: content}
				op.Responses["default"] = &huma.Response{Description: "What went wrong", Content: content}
			}
		}
	}
	h.acceptUploads(doc.Paths["/v1/plan"].Post, upload.PlanFields())
	h.acceptUploads(doc.Paths["/v1/apply"].Post, upload.ApplyFields())
}

// acceptUploads lets a route take its spec as a form or an archive, with the given fields, and describes that.
func (h *Handler) acceptUploads(op *huma.Operation, fields []upload.Field) {
	in := h.inputs[op.Method+" "+op.Path]
	in.fields = fields
	h.inputs[op.Method+" "+op.Path] = in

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

// OpenAPI returns the OpenAPI 3.1 document, as JSON.
func (h *Handler) OpenAPI() ([]byte, error) {
	data, err := json.MarshalIndent(h.huma.OpenAPI(), "", "  ")
	if err != nil {
		return nil, fmt.Errorf("openapi: %w", err)
	}
	return append(data, '\n'), nil
}

// Document returns the OpenAPI 3.1 document of this version's API, without a controller.
func Document(version string) ([]byte, error) {
	return New(Ports{Planner: emptyPlanner{}, Identity: wire.Identity{Version: version}}).OpenAPI()
}

// emptyPlanner is a Planner with an empty record, for a handler that only describes itself.
type emptyPlanner struct{ Planner }

func (emptyPlanner) State() state.State { return state.State{} }

// schemaOf returns a reference to the schema of v's type, for streamed responses whose type huma can't infer.
func schemaOf(api huma.API, v any) *huma.Schema {
	t := reflect.TypeOf(v)
	return api.OpenAPI().Components.Schemas.Schema(t, true, t.Name())
}
