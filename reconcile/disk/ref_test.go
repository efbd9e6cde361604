package disk

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func TestPathChoosesTheBackend(t *testing.T) {
	for dir, kind := range map[string]spec.PoolType{
		"/p": spec.PoolDir, "rbd:p": spec.PoolRBD, "/dev/p": spec.PoolLogical,
	} {
		at := At("host.a", state.Pool{Path: dir}, dir+"/v.img")
		if at.Path() != dir+"/v.img" || TraitsOf(at.Pool) != kind.Traits() || !TraitsOf(at.stage().Pool).Files {
			t.Errorf("type %q: %v has the traits %+v", kind, at, TraitsOf(at.Pool))
		}
	}
}

func TestBackingFileKeepsItsPool(t *testing.T) {
	at := At("host.a", state.Pool{Path: "/p/", Shared: true}, "/p/top")
	for file, want := range map[string]hypervisor.Pool{"/p/base": at.Pool, "/p/q/base": {Path: "/p/q"}} {
		if got := at.Backing(hypervisor.Volume{BackingPath: file}); got != Named("host.a", want, "base") {
			t.Errorf("%s is at %v, want pool %v", file, got, want)
		}
	}
}
