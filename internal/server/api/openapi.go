package api

import (
	"encoding/json"
	"fmt"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/document"
	"github.com/novaplan/novaplan/internal/server/api/upload"
)

// finishDocument adds the error response to every route in the document, and notes which input each route accepts.
func (h *Handler) finishDocument() {
	doc := h.huma.OpenAPI()
	document.AddProblems[wire.Problem](doc)
	for op := range document.Operations(doc) {
		h.inputs[op.Method+" "+op.Path] = routeInputOf(op)
		if h.policies[op.Method+" "+op.Path].stackRole != "" {
			describeStackParameters(op)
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
	h.needRoutes()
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
