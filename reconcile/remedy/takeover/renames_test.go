package takeover

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestAddressOfAnAttachedVolume(t *testing.T) {
	for name, c := range map[string]struct{ recorded, label, stamp, attached, other, want spec.Address }{
		"old stamp":            {label: "new", stamp: "old", attached: "new", want: "new"},
		"old stamp, no block":  {label: "new", stamp: "old", want: "new"},
		"old label":            {label: "old", stamp: "new", attached: "new", want: "new"},
		"no label":             {stamp: "old", attached: "new", want: "old"},
		"old address reused":   {label: "new", stamp: "old", attached: "old", other: "old", want: "new"},
		"old record":           {recorded: "old", label: "new", stamp: "new", attached: "new", want: "old"},
		"old record, reused":   {recorded: "old", label: "new", stamp: "new", other: "old", want: "new"},
		"label of other stack": {label: "shop/new", stamp: "old", want: "old"},
	} {
		var labelled []spec.Address
		if c.label != "" {
			labelled = append(labelled, c.label)
		}
		x := &takeover{addresses: map[string]spec.Address{"v": c.recorded}}
		block := &spec.Instance{Attach: []spec.Attach{{Volume: c.attached}}}
		choices := map[string][]spec.Address{
			"v": x.rankAddresses(state.Attached{UUID: "v", Address: c.stamp}, labelled, block), "other": {c.other},
		}
		if dropContested(choices); choices["v"][0] != c.want {
			t.Errorf("%s: the address is %s, want %s", name, choices["v"][0], c.want)
		}
	}
}
