package placement

import (
	"reflect"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/internal/test/filltest"
	"github.com/novaplan/novaplan/spec/hardware"
)

func TestFactsCoverTheRequest(t *testing.T) {
	// These are part of classKey, or matter only for requests with hints, which aren't cached. No filter reads FailsOver.
	exempt := []string{"Instance", "Wanted", "Stack", "Group", "SameHost", "DifferentHost", "Moves", "FailsOver"}
	for f := range reflect.TypeFor[Request]().Fields() {
		if slices.Contains(exempt, f.Name) {
			continue
		}
		r := Request{Instance: "instance.a"}
		before := r.facts()
		filltest.Fill(reflect.ValueOf(&r).Elem().FieldByIndex(f.Index).Addr().Interface())
		if r.Demand != nil {
			r.Demand = NewDemand(&hardware.Needs{}, nil, nil)
		}
		if r.Data != nil {
			r.Data = r.Data.Plus(r.Pool, 1)
		}
		if r.facts() == before {
			t.Errorf("Request.facts lacks %s: requests that differ in it would share cached answers", f.Name)
		}
	}
}
