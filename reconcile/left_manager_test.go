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
		l := newPoolLab(t, "lost", []string{"san"})
		l.startController()
		defer l.kill()
		l.settle("a create with a lost answer")
		l.trouble, l.spec.Instances[0].Host = "none", "host.kvm2"
		l.settle("a move")
		l.passDays(2)

		all := l.spec.Hosts
		l.spec.Hosts = all[1:]
		if warnings := fmt.Sprint(l.plan().Warnings); !strings.Contains(warnings, "put its block back") {
			t.Fatalf("the plan warns %s", warnings)
		}
		l.apply()
		l.volumes(3, 0, 0)
		l.apply()
		if l.rec.State().Volumes.Len() != 1 || !strings.Contains(l.dump(), "put its block back") {
			t.Fatalf("want the second volume refused:\n%s", l.dump())
		}

		l.spec.Hosts = all
		l.apply()
		if l.rec.State().Volumes.Len() != 2 || len(l.plan().Changes) > 0 || l.readAll()[0] != l.data[0] {
			t.Error(l.dump())
		}
	})
}
