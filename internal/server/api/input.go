package api

import (
	"context"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/upload"
	"github.com/novaplan/novaplan/internal/server/api/validate"
)

// routeInput describes the query parameters and the body that a route accepts.
type routeInput struct {
	query   []string
	hasBody bool
	limit   int64          // largest body in bytes, or streamedBody
	fields  []upload.Field // the fields of a form or an archive; nil if the route takes neither
}

func routeInputOf(op *huma.Operation) routeInput {
	var names []string
	for _, p := range op.Parameters {
		if p.In == "query" {
			names = append(names, p.Name)
		}
	}
	return routeInput{query: names, hasBody: op.RequestBody != nil, limit: op.MaxBodyBytes, fields: uploadFields(op)}
}

// uploadFields returns the fields of a route that takes its spec as a form or an archive too, and nil for the others.
func uploadFields(op *huma.Operation) []upload.Field {
	switch op.Method + " " + op.Path {
	case "POST /v1/plan":
		return upload.PlanFields()
	case "POST /v1/apply":
		return upload.ApplyFields()
	}
	return nil
}

// receive reads the body of a request and rejects a request that doesn't fit its route.
func (in routeInput) receive(r *http.Request, c *call) error {
	if in.fields != nil && upload.Accepts(r.Header.Get("Content-Type")) {
		return in.receiveUpload(r, c)
	}
	length := r.ContentLength
	if in.limit != streamedBody {
		var err error
		c.body, err = c.upload.ReadAll(r.Context(), c.reserved, length, in.limit)
		if err != nil {
			return err
		}
		length = int64(len(c.body)) // an empty body may come without a length, in chunks or over HTTP/2
	}
	found := validate.Query(r, in.query)
	if !in.hasBody {
		found = append(found, validate.NoBody(c.body)...)
	} else if length == 0 {
		found = append(found, "body: is missing")
	}
	if len(found) > 0 {
		return validate.Reject(found)
	}
	return nil
}

// decodeBody fills the Body field of a route's input, if it has one, and reserves memory for planning a spec in it.
// This isn't left to huma, which accepts field names in any case and copies a body several times.
func (h *Handler) decodeBody(ctx context.Context, decoder *validate.Decoder, input any) error {
	body := reflect.ValueOf(input).Elem().FieldByName("Body")
	if !body.IsValid() {
		return nil
	}
	c := callOf(ctx)
	found := decoder.Decode(c.body, body.Addr().Interface())
	c.body = nil
	if len(found) > 0 {
		return validate.Reject(found)
	}
	if field := reflect.Indirect(body).FieldByName("Written"); field.IsValid() {
		written := field.Addr().Interface().(*wire.Written)
		if c.written.IsSet() {
			*written, c.written = c.written, wire.Written{}
		}
		if written.IsSet() {
			return nil // Its cost is known only when it has been evaluated.
		}
	}
	for _, field := range reflect.Indirect(body).Fields() {
		if field.Type() == reflect.TypeFor[*wire.Spec]() {
			return h.reservePlan(ctx, field.Interface().(*wire.Spec))
		}
	}
	return nil
}

// reservePlan reserves the request's memory for planning s, or a spec from the record if s is nil.
func (h *Handler) reservePlan(ctx context.Context, s *wire.Spec) error {
	return callOf(ctx).reserved.GrowForPlan(ctx, h.Planner.State(), s, h.chunks)
}
