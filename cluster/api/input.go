package api

import (
	"bytes"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// input is what a route takes beside its path and headers.
type input struct {
	query bodyFields
	body  bool
	limit int64 // of the body, in bytes
}

func inputOf(op *huma.Operation) input {
	var names []string
	for _, p := range op.Parameters {
		if p.In == "query" {
			names = append(names, p.Name)
		}
	}
	return input{query: namedFields(names), body: op.RequestBody != nil, limit: op.MaxBodyBytes}
}

// receive reads the body of a request, and refuses a request that doesn't fit its route.
func (in input) receive(r *http.Request, c *call) error {
	length := r.ContentLength
	if in.limit != streamedBody {
		if err := c.readBody(r.Context(), length, in.limit); err != nil {
			return err
		}
		length = int64(len(c.body)) // an empty body may come without a length, in chunks or over HTTP/2
	}
	found := in.misfits(r)
	if !in.body {
		found = append(found, misfitsOfNone(c.body)...)
	} else if length == 0 {
		found = append(found, "body: is missing")
	}
	if len(found) > 0 {
		return unfit(found)
	}
	return nil
}

// staleQuery is sent with every GET of who asks whichever member there is.
const staleQuery = "stale"

// misfits lists the parameters of a request that its route doesn't know. A misspelt id would hand leadership to
// whoever is best.
func (in input) misfits(r *http.Request) misfits {
	var found misfits
	query := r.URL.Query()
	for name, values := range query {
		_, known := in.query.byName(name)
		switch {
		case !known && (name != staleQuery || r.Method != http.MethodGet):
			found = append(found,
				printablePlace("query."+name)+": there is no such parameter"+in.query.advice(name, "query"))
		case len(values) > 1:
			found = append(found, printablePlace("query."+name)+": is there twice")
		}
	}
	slices.Sort(found)
	return found
}

// misfitsOfNone looks at a body that nobody asked for. Some programs always send an empty one.
func misfitsOfNone(data []byte) misfits {
	if data = bytes.TrimSpace(data); len(data) == 0 || string(data) == "null" {
		return nil
	}
	return misfitsOf(data, reflect.TypeFor[struct{}]())
}

// unfit refuses a request that says something which its route doesn't know, or lacks what it needs.
func unfit(found misfits) error {
	return wire.ProblemOf(&wire.Error{Code: CodeInvalid, Message: unfitMessage, Detail: found},
		http.StatusUnprocessableEntity, "")
}

// unfitMessage is what huma says too.
const unfitMessage = "validation failed"
