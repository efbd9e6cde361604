package restore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/backup"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// restoreCheck looks for what a restore would lack.
type restoreCheck struct {
	st   state.State
	spec *spec.Spec
	seen *observed.Fleet

	poolOf func(*spec.Instance) state.Pool // for a guest that doesn't exist yet
}

// poolNeed is the room that restored disks take in a pool.
type poolNeed struct {
	pool state.Pool
	mib  int64
}

// Problems returns the known reasons why backups of s could not be restored, in spec order.
func Problems(st state.State, s *spec.Spec, seen *observed.Fleet) []backup.Problem {
	always := func(*spec.Instance) bool { return true }
	c := &restoreCheck{st: st, spec: s, seen: seen}
	c.poolOf = func(in *spec.Instance) state.Pool { return c.poolAt(cmp.Or(in.Pool, s.DefaultPool())) }
	return c.run(always, always)
}

// run checks some instances, and for some of those also the place of their backups.
func (c *restoreCheck) run(checks, checksPlace func(*spec.Instance) bool) (all []backup.Problem) {
	for i := range c.spec.Instances {
		in := &c.spec.Instances[i]
		if !in.Backup.HasPlace() || !checks(in) {
			continue
		}
		var host spec.Address
		var whys []string
		disks := []state.Pool{c.poolOf(in)}
		if have, placed := c.st.Instances.Get(string(in.Address)); placed {
			needs := c.measureNeeds(have)
			host, disks, whys = have.Host, nil, []string{c.checkRoom(have.Host, needs), c.checkRefuge(in, have, needs)}
			for _, d := range have.BackedUpDisks() {
				disks = append(disks, have.PoolOf(d.Disk))
			}
		} else if in.Pool == "" && (in.Adopt != nil || in.BootVolume() != "") {
			disks = nil
		}
		if checksPlace(in) {
			whys = append(whys, c.checkPlace(in.Backup, disks))
		}
		for _, why := range whys {
			if why != "" {
				all = append(all, backup.Problem{Instance: in.Address, Host: host, Why: why})
			}
		}
	}
	return all
}

// poolAt returns the pool of a block, or else the hosts' own directory.
func (c *restoreCheck) poolAt(a spec.Address) state.Pool {
	if at := slices.IndexFunc(c.spec.Pools, func(p spec.Pool) bool { return p.Address == a }); at >= 0 {
		return state.NewPool(c.spec.Pools[at])
	}
	return state.Pool{}
}

// measureNeeds estimates the room for all disks of an instance, by what they and their last full copies hold.
func (c *restoreCheck) measureNeeds(have *state.Instance) (needs []poolNeed) {
	add := func(pool state.Pool, mib int64) {
		if at := slices.IndexFunc(needs, func(n poolNeed) bool { return n.pool.Dir() == pool.Dir() }); at >= 0 {
			needs[at].mib += mib
		} else {
			needs = append(needs, poolNeed{pool, mib})
		}
	}
	for _, d := range have.BackedUpDisks() {
		pool, data := have.PoolOf(d.Disk), c.lastFullBytes(have, d.Name)>>20
		if h := c.seen.Hosts[have.Host]; h != nil && pool.Traits().Files {
			data = max(data, h.Written[d.Path], c.seen.Written[d.Path])
		}
		if !pool.Traits().Thin || data > d.Bytes>>20 {
			data = d.Bytes >> 20
		}
		add(pool, data)
	}
	return needs
}

func (c *restoreCheck) lastFullBytes(have *state.Instance, disk string) int64 {
	for _, b := range c.st.BackupsOf(have.UUID) {
		for _, d := range b.Disks {
			if d.Name == disk && !d.Incremental {
				return d.FileBytes
			}
		}
	}
	return 0
}

// findShortage returns a pool that a host was seen to have less room in than needed, and the MiB that it has.
func (c *restoreCheck) findShortage(host spec.Address, needs []poolNeed) (short *poolNeed, free int64) {
	h := c.seen.Hosts[host]
	for i := 0; h != nil && h.Reachable && i < len(needs); i++ {
		for _, p := range h.Inventory.Pools {
			if n := &needs[i]; p.Path == n.pool.Dir() && p.CapacityMiB > 0 && n.mib > p.AvailableMiB &&
				h.PoolProblem(p.Path) == nil {
				return n, p.AvailableMiB
			}
		}
	}
	return nil, 0
}

// checkRoom names no figure of the instance, so that a full pool is one cause for all its guests.
func (c *restoreCheck) checkRoom(host spec.Address, needs []poolNeed) string {
	short, free := c.findShortage(host, needs)
	if short == nil {
		return ""
	}
	where := short.pool.Dir()
	if !short.pool.Shared {
		where += " on " + string(host)
	}
	return fmt.Sprintf("pool %s has %s left, which is too little room for the restored disks beside the old ones: "+
		"free some, or be ready to restore under a new address with -pool", where, phrase.RoughBytes(free<<20))
}

// checkRefuge says why no other host could restore an instance that is to survive its host so. A host that wasn't seen
// counts as able.
func (c *restoreCheck) checkRefuge(in *spec.Instance, have *state.Instance, needs []poolNeed) string {
	if in.OnHostLoss != spec.LossRestore || !have.NeedsCopy() {
		return ""
	}
	needs = slices.DeleteFunc(slices.Clone(needs), func(n poolNeed) bool { return n.pool.Shared })
	if in.Backup.Pool != "" {
		needs = append(needs, poolNeed{pool: c.poolAt(in.Backup.Pool)})
	}
	why := ""
	for i := range c.spec.Hosts {
		if other := c.spec.Hosts[i].Address; other != have.Host && c.st.ModeOf(&c.spec.Hosts[i]) != spec.ModeFenced {
			lack := c.findLack(other, needs)
			if lack == "" {
				return ""
			}
			why = cmp.Or(why, lack)
		}
	}
	return `on_host_loss = "restore" needs another host, and ` + cmp.Or(why, "there is none: add one")
}

func (c *restoreCheck) findLack(host spec.Address, needs []poolNeed) string {
	h := c.seen.Hosts[host]
	for i := 0; h != nil && h.Reachable && i < len(needs); i++ {
		if p := h.PoolProblem(needs[i].pool.Dir()); p != nil {
			return fmt.Sprintf("none is fit; pool %s on %s %s", p.Path, host, p.Clause())
		}
	}
	if short, _ := c.findShortage(host, needs); short != nil {
		return fmt.Sprintf("none is fit; pool %s on %s has too little room: free some", short.pool.Dir(), host)
	}
	return ""
}

// checkPlace says if one failure would take both the backups and a disk in one of these pools.
func (c *restoreCheck) checkPlace(b *spec.Backup, disks []state.Pool) string {
	const remedy = "give the backup block a folder, a bucket or another shared pool, or add copy_to"
	switch place := c.poolAt(b.Pool); {
	case b.Pool == "" || b.CopyTo != "":
	case slices.ContainsFunc(disks, func(p state.Pool) bool { return p.Dir() == place.Dir() }):
		return fmt.Sprintf("%s holds both disks and their backups, which would be lost together: %s", b.Pool, remedy)
	case !place.Shared && slices.ContainsFunc(disks, func(p state.Pool) bool { return !p.Shared }):
		return fmt.Sprintf("%s isn't shared, so disks and their backups would be lost with their host: %s", b.Pool, remedy)
	}
	return ""
}

// WarnOfProblems adds one warning for each cause among the Problems of the stack's instances, or of those
// that a command backs up. A place may have been chosen on purpose, so only the plan that chooses it warns of it.
func WarnOfProblems(given *input.Given, out *draft.Draft) {
	asks := given.Options.Asks
	checks := func(in *spec.Instance) bool {
		return given.Owns(in.Address) && (len(asks) == 0 || slices.ContainsFunc(asks, func(a plan.Ask) bool {
			return a.Action == plan.AskBackup && (a.Instance == in.Address || a.Instance == in.Address.Block())
		}))
	}
	choosesPlace := func(in *spec.Instance) bool {
		was := given.Base().Index.Instances[in.Address]
		return was == nil || was.Backup == nil || was.Pool != in.Pool || was.Backup.Pool != in.Backup.Pool ||
			was.Backup.CopyTo != in.Backup.CopyTo
	}
	var causes []string
	instances := map[string][]spec.Address{}
	c := &restoreCheck{st: given.State, spec: given.Spec, seen: given.Observed, poolOf: given.PoolOf}
	for _, p := range c.run(checks, choosesPlace) {
		if instances[p.Why] == nil {
			causes = append(causes, p.Why)
		}
		instances[p.Why] = append(instances[p.Why], p.Instance)
	}
	for _, why := range causes {
		first := given.Index.Instances[instances[why][0]]
		out.Warn(plan.Message{Code: plan.CodeRestoreAtRisk, Address: first.Address, Source: first.Source,
			Summary: fmt.Sprintf("a restore of %s may not be possible: %s", phrase.Addresses(instances[why]), why)})
	}
}
