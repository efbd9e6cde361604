package api_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// schema is what the tests read of the schemas in the document of the API.
type schema struct {
	Ref        string `json:"$ref"`
	Type       any
	Properties map[string]*schema
	Required   []string
	Items      *schema
	Enum       []any
}

// described is a route as the document has it.
type describedRoute struct {
	Role        string `json:"x-novaplan-role"`
	RequestBody *struct {
		Content map[string]struct{ Schema *schema }
	}
}

type document struct {
	Paths      map[string]map[string]describedRoute
	Components struct{ Schemas map[string]*schema }
}

func readDocument(t *testing.T) document {
	t.Helper()
	data, err := api.Document("test")
	if err != nil {
		t.Fatal(err)
	}
	var d document
	if err := json.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}
	return d
}

// resolve follows a reference.
func (d *document) resolve(s *schema) *schema {
	for s != nil && s.Ref != "" {
		s = d.Components.Schemas[s.Ref[strings.LastIndex(s.Ref, "/")+1:]]
	}
	return s
}

// sample makes a value with every field that there is.
func (d *document) sample(s *schema, chunks any) any {
	s = d.resolve(s)
	kind := fmt.Sprint(s.Type)
	switch {
	case len(s.Enum) > 0:
		return s.Enum[0]
	case s.Properties["chunks"] != nil:
		return chunks
	case s.Properties != nil:
		object := map[string]any{}
		for name, p := range s.Properties {
			object[name] = d.sample(p, chunks)
		}
		return object
	case strings.Contains(kind, "array"):
		return []any{d.sample(s.Items, chunks)}
	case strings.Contains(kind, "string"):
		return "2026-01-02T03:04:05Z" // also where a time is wanted
	case strings.Contains(kind, "boolean"):
		return false
	case strings.Contains(kind, "object"):
		return map[string]any{}
	}
	return 1
}

// eachCorruption calls use with every way to spoil a body: for each object in it an unknown field, each field in
// capitals, twice and, where it is required, missing.
func (d *document) eachCorruption(
	s *schema, value any, at string, whole func(any) string, use func(what, field, body string),
) {
	s = d.resolve(s)
	if list, ok := value.([]any); ok {
		d.eachCorruption(s.Items, list[0], at+"[0]", func(v any) string { return whole([]any{v}) }, use)
		return
	}
	object, ok := value.(map[string]any)
	if !ok || s.Properties == nil {
		return
	}
	with := func(change func(map[string]any)) string {
		changed := maps.Clone(object)
		change(changed)
		return whole(changed)
	}
	use("unknown", at+".nonsense", with(func(o map[string]any) { o["nonsense"] = map[string]any{"a": []any{1, nil}} }))
	for _, name := range slices.Sorted(maps.Keys(object)) {
		use("in capitals", at+"."+strings.ToUpper(name),
			with(func(o map[string]any) { o[strings.ToUpper(name)] = o[name]; delete(o, name) }))
		twice := with(func(o map[string]any) { o["\x01"] = o[name] })
		use("twice", at+"."+name, strings.Replace(twice, `"\u0001"`, fmt.Sprintf("%q", name), 1))
		if slices.Contains(s.Required, name) {
			use("missing", at+"."+name, with(func(o map[string]any) { delete(o, name) }))
		}
		d.eachCorruption(s.Properties[name], object[name], at+"."+name, func(v any) string {
			return with(func(o map[string]any) { o[name] = v })
		}, use)
	}
}

// TestNoRouteReadsOverAMistake walks every route of the document.
func TestNoRouteReadsOverAMistake(t *testing.T) {
	h := newFixture(t)
	d := readDocument(t)
	encoded := h.encoded(fleet(1, ""))
	var chunks any
	data, _ := json.Marshal(encoded)
	if err := json.Unmarshal(data, &chunks); err != nil {
		t.Fatal(err)
	}
	tried := 0
	refused := func(route, path, what, field, body string) {
		t.Helper()
		method, _, _ := strings.Cut(route, " ")
		status, text := h.raw(state.Admin, method, path, body, nil)
		if tried++; status != http.StatusUnprocessableEntity || !strings.Contains(text, field+":") {
			t.Errorf("%s, %s %s: %d %.300s\n%.300s", route, field, what, status, text, body)
		}
	}
	for path, methods := range d.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			if op.Role == "anyone" || op.Role == "member" {
				continue
			}
			h.server = h.serve(h.ports) // All routes together would exceed one handler's rate limit.
			at := strings.NewReplacer("{id}", "x", "{request}", "x", "{from}", "1", "{to}", "1").Replace(path)
			if op.RequestBody == nil {
				refused(route, at, "where no body is", "body.id", `{"id":"x"}`)
				refused(route, at+"?nonsense=1", "unknown", "query.nonsense", "")
				continue
			}
			refused(route, at+"?nonsense=1", "unknown", "query.nonsense", "{}")
			refused(route, at, "empty", "body", "")
			content, isJSON := op.RequestBody.Content["application/json"]
			if !isJSON {
				continue
			}
			value := d.sample(content.Schema, chunks)
			text := func(v any) string { data, _ := json.Marshal(v); return string(data) }
			if status, answer := h.raw(state.Viewer, "POST", "/v1/plan", text(value), nil); path == "/v1/status" &&
				status != http.StatusOK {
				t.Errorf("the control is refused: %d %.300s", status, answer)
			}
			refused(route, at, "with something after it", "body", text(value)+`{}`)
			refused(route, at, "cut off", "body", strings.TrimSuffix(text(value), "}"))
			d.eachCorruption(content.Schema, value, "body", text, func(what, field, body string) {
				refused(route, at, what, field, body)
			})
		}
	}
	if tried < 200 {
		t.Errorf("only %d requests: the walk is broken", tried)
	}
}

// TestNearestField: the message names the field that was probably meant.
func TestNearestField(t *testing.T) {
	h := newFixture(t)
	for body, want := range map[string]string{
		`{"spec":{"instnaces":{}}}`:             `body.spec.instnaces: there is no such field: there is chunks`,
		`{"spec":{}}`:                           `body.spec.chunks: is missing`,
		`{"spec":{"chunks":[]}}`:                `even a spec without blocks has one`,
		`{"spce":{"chunks":[]}}`:                `did you mean \"spec\"?`,
		`{"Spec":null}`:                         `it is written \"spec\"`,
		`{"options":{"targets":["host.a"]}}`:    `body.options.targets: there is no such field: did you mean \"target\"?`,
		`{"options":{"allowPartial":true}}`:     `it is written \"allow_partial\"`,
		`{"target":["host.a"]}`:                 `it belongs into body.options.target`,
		`{"options":{"destroy":"no"}}`:          `body.options.destroy: is a string, want true or false`,
		`{"from":{"revision":1,"revision":2}}`:  `body.from.revision: is there twice`,
		`{"options":{"asks":[{"action":"x"}]}}`: `body.options.asks[0].instance: is missing`,
		`[]`:                                    `body: is a list, want an object`,
		`{"from":{"revision":"1"}}`:             `body.from.revision: is a string, want a number`,
	} {
		if status, text := h.raw(state.Viewer, "POST", "/v1/plan", body,
			nil); status != http.StatusUnprocessableEntity || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s", body, status, text)
		}
	}
}

// TestChunksAreReadAsStrictly changes the records inside a spec's chunks.
func TestChunksAreReadAsStrictly(t *testing.T) {
	h := newFixture(t)
	for name, c := range map[string]struct {
		change func(block map[string]any)
		want   string
	}{
		"nothing": {func(map[string]any) {}, ""},
		"a misspelling": {func(b map[string]any) {
			b["flavour"] = b["flavor"]
			delete(b, "flavor")
		}, `there is no field \"flavour\": did you mean \"flavor\"?`},
		"letter case": {func(b map[string]any) { b["Flavor"] = b["flavor"]; delete(b, "flavor") },
			`it is written \"flavor\"`},
		"nested": {func(b map[string]any) {
			b["nics"] = []any{map[string]any{"netwrok": "network.lan"}}
		}, `there is no field \"nics[0].netwrok\": did you mean \"network\"?`},
		"no address":   {func(b map[string]any) { delete(b, "address") }, `is not an address`},
		"a second one": {func(b map[string]any) { b["address"] = "host.kvm1" }, `host.kvm1 is there twice`},
	} {
		encoded := h.encoded(fleet(1, ""))
		for i := range encoded.Chunks {
			encoded.Chunks[i] = recoded(t, encoded.Chunks[i], c.change)
		}
		status, text := h.raw(state.Viewer, "POST", "/v1/plan", wire.PlanRequest{Spec: encoded}, nil)
		if want := http.StatusUnprocessableEntity; c.want != "" &&
			(status != want || !strings.Contains(text, c.want)) || c.want == "" && status != http.StatusOK {
			t.Errorf("%s: %d %.400s", name, status, text)
		}
	}
	encoded := h.encoded(fleet(1, ""))
	encoded.Chunks[0].Data = append(slices.Clone(encoded.Chunks[0].Data), 0)
	if status, text := h.raw(state.Viewer, "POST", "/v1/plan", wire.PlanRequest{Spec: encoded},
		nil); status != http.StatusUnprocessableEntity {
		t.Errorf("a damaged chunk: %d %.300s", status, text)
	}
}

// recoded changes the instances in a chunk.
func recoded(t *testing.T, c wire.Chunk, change func(map[string]any)) wire.Chunk {
	t.Helper()
	zr, _ := zstd.NewReader(nil)
	defer zr.Close()
	raw, err := zr.DecodeAll(c.Data, nil)
	if err != nil {
		t.Fatal(err)
	}
	var out []byte
	for len(raw) > 0 {
		var record map[string]cbor.RawMessage
		if raw, err = cbor.UnmarshalFirst(raw, &record); err != nil {
			t.Fatal(err)
		}
		var kind string
		if _ = cbor.Unmarshal(record["k"], &kind); kind == "instance" {
			var block map[string]any
			if err := cbor.Unmarshal(record["w"], &block); err != nil {
				t.Fatal(err)
			}
			change(block)
			record["w"], _ = cbor.Marshal(block)
		}
		data, err := cbor.Marshal(record)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, data...)
	}
	zw, _ := zstd.NewWriter(nil)
	defer zw.Close()
	return chunkOf(zw.EncodeAll(out, nil))
}

// TestASpecWithoutBlocks ends nothing, by whichever way it comes.
func TestASpecWithoutBlocks(t *testing.T) {
	h := newFixture(t)
	operator := h.as(state.Operator)
	full := h.encoded(fleet(2, ""))
	h.apply(operator, full, "r1")
	empty := h.encoded(&spec.Spec{Fleet: "default", Stack: "default", Removed: []spec.Removed{{From: "instance.vm"}}})
	p, err := operator.Plan(t.Context(), wire.PlanRequest{Options: wire.Options{Destroy: true}})
	if err != nil || p.Summary.Terminate != 2 {
		t.Fatalf("destroy: %+v, %v", p, err)
	}
	for name, ask := range map[string]struct {
		path string
		body any
	}{
		"plan":         {"/v1/plan", wire.PlanRequest{Spec: empty}},
		"partial plan": {"/v1/plan", wire.PlanRequest{Spec: empty, Options: wire.Options{AllowPartial: true}}},
		"apply":        {"/v1/apply", wire.ApplyRequest{Spec: empty, Base: p.Base, Digest: p.Digest}},
		"submit":       {"/v1/plans", wire.SubmitRequest{Spec: empty, Base: p.Base, Digest: p.Digest, Why: []string{}}},
	} {
		status, text := h.raw(state.Operator, "POST", ask.path, ask.body, nil)
		if status != http.StatusUnprocessableEntity ||
			!strings.Contains(text, "only novaplan destroy ends everything") {
			t.Errorf("%s: %d %.300s", name, status, text)
		}
	}
	if p = h.plan(full); !p.Empty() {
		t.Errorf("something changed: %+v", p.Changes)
	}
	// What destroy left is a revision without blocks: nobody goes back to it.
	h.destroy(operator)
	before := h.rec.State().Revision
	h.apply(operator, full, "r3")
	if status, text := h.raw(state.Operator, "POST", "/v1/plan", wire.PlanRequest{From: wire.From{Revision: before}},
		nil); status != http.StatusUnprocessableEntity {
		t.Errorf("rollback to revision %d: %d %.300s", before, status, text)
	}
}
