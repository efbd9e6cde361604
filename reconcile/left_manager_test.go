package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// A volume group takes no changes while one may still take effect on a host that has left the spec.
func TestPoolGoesOnOnceTheBlockOfItsManagerIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "lost", []string{"san"})
		f.startController()
		defer f.kill()
		f.settle("a create with a lost answer")
		f.trouble, f.spec.Instances[0].Host = "none", "host.kvm2"
		f.settle("a move")
		f.passDays(2)

		all := f.spec.Hosts
		f.spec.Hosts = all[1:]
		if warnings := fmt.Sprint(f.plan().Warnings); !strings.Contains(warnings, "put its block back") {
			t.Fatalf("the plan warns %s", warnings)
		}
		f.apply()
		f.volumes(3, 0, 0)
		f.apply()
		if f.rec.State().Volumes.Len() != 1 || !strings.Contains(f.dump(), "put its block back") {
			t.Fatalf("want the second volume refused:\n%s", f.dump())
		}

		f.spec.Hosts = all
		f.apply()
		if f.rec.State().Volumes.Len() != 2 || len(f.plan().Changes) > 0 || f.readAll()[0] != f.data[0] {
			t.Error(f.dump())
		}
	})
}
