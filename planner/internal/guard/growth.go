package guard

import (
	"cmp"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Growth is a disk that is to become larger.
type Growth struct {
	Owner  spec.Address
	Source spec.Source
	Host   spec.Address
	Pool   state.Pool
	Path   string
	MiB    int64
}

// RefuseGrowth refuses a growth that the disk's pool can't carry out, unless the disk was seen to be large enough.
func RefuseGrowth(given *input.Given, out *draft.Draft, g Growth) bool {
	sizes := given.Observed.Written // Such a disk takes its whole size.
	if h := given.Observed.Hosts[g.Host]; h != nil && !g.Pool.Shared {
		sizes = h.Written
	}
	if g.Pool.Traits().Grows || sizes[g.Path] >= g.MiB {
		return false
	}
	m := plan.Message{
		Code: plan.CodeUnsupported, Address: g.Owner, Source: g.Source,
		Summary: fmt.Sprintf("%s can't grow to %d MiB: libvirt can't enlarge a disk in a pool of type %q",
			g.Owner, g.MiB, spec.PoolTypeAt(g.Pool.Path)),
	}
	// The new extents hold other guests' data. Only LVM knows for certain where they begin.
	extend := fmt.Sprintf("  old=$(lvs --noheadings --nosuffix --units b -o lv_size %[2]s) && "+
		"lvextend -L %[1]dm %[2]s && blkdiscard -fz -o $old %[2]s", g.MiB, g.Path)
	m.Remedy = plan.Remedy{Kind: plan.RemedyExtend, Host: g.Host, Path: g.Path, MiB: g.MiB}
	switch {
	case path.Dir(g.Path) != g.Pool.Path:
		m.Remedy = plan.Remedy{Kind: plan.RemedyGrowFirst}
		m.Detail = []string{"Apply the new size first, and the new pool afterwards."}
	case g.Pool.Shared:
		m.Remedy.Host = cmp.Or(given.State.ManagerOf(g.Pool.Path).Host, g.Host)
		m.Detail = []string{
			fmt.Sprintf("While no operation is running, run on %s:", given.HostName(m.Remedy.Host)), extend,
			"Then run this on every other host of the pool, and apply again:", "  lvchange --refresh " + g.Path,
		}
	default:
		m.Detail = []string{fmt.Sprintf("Run this on %s, and apply again:", given.HostName(g.Host)), extend}
	}
	out.Fail(m)
	return true
}
