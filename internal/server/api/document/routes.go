package document

import (
	"iter"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
)

// Operations yields the routes of a document.
func Operations(doc *huma.OpenAPI) iter.Seq[*huma.Operation] {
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

// AddProblems describes the errors of every route as a Problem, instead of huma's own model.
func AddProblems[Problem any](doc *huma.OpenAPI) {
	problem := doc.Components.Schemas.Schema(reflect.TypeFor[Problem](), true, "Problem")
	content := map[string]*huma.MediaType{"application/problem+json": {Schema: problem}}
	delete(doc.Components.Schemas.Map(), "ErrorModel")
	delete(doc.Components.Schemas.Map(), "ErrorDetail")
	for op := range Operations(doc) {
		op.Responses["4XX"] = &huma.Response{Description: "The request was refused", Content: content}
		op.Responses["default"] = &huma.Response{Description: "What went wrong", Content: content}
	}
}

// SchemaOf returns a reference to the schema of v's type, for streamed responses whose type huma can't infer.
func SchemaOf(api huma.API, v any) *huma.Schema {
	t := reflect.TypeOf(v)
	return api.OpenAPI().Components.Schemas.Schema(t, true, t.Name())
}
