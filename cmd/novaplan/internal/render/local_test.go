package render

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestLocalText(t *testing.T) {
	for text, want := range map[string]string{
		"shop/instance.web[0]":                     "instance.web[0]",
		"from shop/volume.a to 'shop/volume.b'":    "from volume.a to 'volume.b'",
		`shop/flavor["m1.small"]`:                  `flavor["m1.small"]`,
		"lab/instance.web, workshop/instance.web":  "lab/instance.web, workshop/instance.web",
		"https://example.org/shop/image.qcow2":     "https://example.org/shop/image.qcow2",
		"saved in shop/main.np.hcl, my-shop/image": "saved in shop/main.np.hcl, my-shop/image",
	} {
		if got := LocalText("shop", text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

func TestLocalPlan(t *testing.T) {
	p := &wire.Plan{Changes: []wire.Change{{
		Address:    "shop/instance.web",
		Reason:     wire.Reason{Message: "moved {\nshop/instance.a >shop/instance.b"},
		Attributes: []wire.Attribute{{Name: "flavor", Old: "flavor.small", New: "shop/flavor.small"}},
	}}}
	got := LocalPlan("shop", p).Changes[0]
	if got.Address != "instance.web" || got.Reason.Message != "moved {\ninstance.a >instance.b" ||
		got.Attributes[0].New != "shop/flavor.small" {
		t.Errorf("the local change is %+v", got)
	}
	if p.Changes[0].Address != "shop/instance.web" {
		t.Error("the plan itself was changed")
	}
}
