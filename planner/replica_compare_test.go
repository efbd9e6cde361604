package planner

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestMoveComparesAReplicaIfThatIsQuickOrOverdue(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		bytes    int64
		age      time.Duration // 0 for never
		skips    bool
		compares bool
		says     string
	}{
		"quick":             {bytes: 1 << 30, age: day, compares: true, says: "compared first, for about 15 s"},
		"long":              {bytes: 4 << 40, age: 59 * day, says: "was last compared on "},
		"overdue":           {bytes: 4 << 40, age: 61 * day, compares: true, says: "for about 11.7 h"},
		"never":             {bytes: 4 << 40, compares: true, says: "With -no-compare"},
		"overdue, but told": {bytes: 4 << 40, skips: true, says: "was never compared"},
	} {
		t.Run(name, func(t *testing.T) {
			w := failoverFleet(t, nil, nil)
			w.alter("instance.a", func(in *state.Instance) { in.Disks[0].Bytes = c.bytes })
			in, _ := w.st.Instances.Get("instance.a")
			if c.age > 0 {
				w.st.ReplicaOf(in).Copy.Disks[0].Compared = w.now().Add(-c.age)
			}
			p := Compute(w.st, w.obs, w.now(),
				plan.Options{NoCompare: c.skips, Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: spec.Address("instance.a")}}})
			if len(p.Operations) != 1 || !p.Operations[0].OntoReplica || p.Operations[0].Compares != c.compares ||
				!strings.Contains(allThatIsSaid(p), c.says) {
				t.Errorf("the operations are %+v, and the plan says %s", p.Operations, allThatIsSaid(p))
			}
			if isLong := c.compares && c.bytes > 1<<40; isLong && p.Summary.Seconds < 11*3600 {
				t.Errorf("the plan is to take %d s", p.Summary.Seconds)
			}
		})
	}
}
