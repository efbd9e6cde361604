package trash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// errKept marks an expected reason to keep an entry of the trash, which housekeeping doesn't report.
var errKept = errors.New("kept")

// purge deletes entries of the trash, with one look at the hosts for all of them.
type purge struct {
	bin       *Bin
	st        state.State
	entries   []*state.Trash // those whose files can be reached
	abandoned []string       // the IDs of entries whose files nobody will reach again
	files     map[string][]*disk.Target
	hosts     map[*disk.Target]spec.Address
	batch     *disk.Batch
	left      map[string]error // why an entry stays, by ID
	opened    map[hostPool]disk.Viewer
	dead      map[hostPool]bool // pools that have left the spec, and that a host which answers can't open
	held      map[string][]state.HeldSnapshot
	judged    state.State // the record from which objection was made
	objection func(*state.Trash) error
}

type hostPool struct {
	host spec.Address
	pool hypervisor.Pool
}

// preparePurge finds a host through which each entry can be deleted.
func (b *Bin) preparePurge(ctx context.Context, st state.State, due []*state.Trash) *purge {
	p := &purge{
		bin: b, st: st, files: map[string][]*disk.Target{}, hosts: map[*disk.Target]spec.Address{},
		left: map[string]error{}, opened: map[hostPool]disk.Viewer{}, held: st.HeldSnapshots(),
		dead: map[hostPool]bool{}, judged: st, objection: objectionsOf(st),
	}
	var all []*disk.Target
	isDue := func(id string) bool { return slices.ContainsFunc(due, func(t *state.Trash) bool { return t.ID == id }) }
	for _, trash := range due {
		if err := p.objection(trash); err != nil {
			p.left[trash.ID] = err
		} else if err := p.checkSnapshots(trash, isDue); err != nil {
			p.left[trash.ID] = err
		} else if trash.Doubted || trash.Pool.Shared && !reach.IsSurveyed(st) {
			p.left[trash.ID] = fmt.Errorf("%w: it may have come back since the record was archived; "+
				"`novaplan takeover` finds out", errKept)
		} else if err := p.locateFiles(ctx, trash); err != nil && (p.isAbandoned(trash) || p.isLost(trash)) {
			p.abandoned = append(p.abandoned, trash.ID)
		} else if err != nil {
			p.left[trash.ID] = p.adviseOnSilence(trash, err)
		} else {
			p.entries, all = append(p.entries, trash), append(all, p.files[trash.ID]...)
		}
	}
	p.batch = b.Gate(ctx, st).Open(all...)
	return p
}

// objectionsOf returns a function that says why the record needs the files of an entry again, or returns nil.
func objectionsOf(st state.State) func(*state.Trash) error {
	holder, returning := st.Holders(), st.ComesBack()
	return func(trash *state.Trash) error {
		if returning(trash) != nil {
			return fmt.Errorf("%w: it is coming back", errKept)
		}
		if in, ok := st.Instances.Get(string(trash.Instance)); ok && in.Why == state.Unresolved {
			return fmt.Errorf("%w: its guest is frozen; %s", errKept, advise.Resolve(in.Address))
		}
		if other := findNamesake(st, trash); other != nil {
			return fmt.Errorf("%w: its pool is shared now, and %s has the same file for longer", errKept, other.Name())
		}
		if has := holder(trash); has != "" {
			return fmt.Errorf("they are %w again, by %s", disk.ErrInUse, has)
		}
		return nil
	}
}

// findNamesake returns another entry that still keeps a found file of an expired one, or nil. An adopted guest leaves
// files of one name on several hosts, and they become one file when their folder gets shared.
func findNamesake(st state.State, trash *state.Trash) *state.Trash {
	for _, d := range trash.Files() {
		if trash.Purged != nil || !d.Found || !reach.IsShared(st, trash.PoolOf(d)) {
			continue
		}
		for _, other := range st.Trash.All() {
			if other.Host != trash.Host && other.Purged == nil && !other.Over(st.Time) &&
				slices.ContainsFunc(other.Files(), func(o state.Disk) bool { return o.Path == d.Path }) {
				return other
			}
		}
	}
	return nil
}

// checkStillDue judges an entry by the record as it is now. Repairs and applies go on while a batch is deleted.
func (p *purge) checkStillDue(trash *state.Trash) error {
	st := p.bin.Record.State()
	now, ok := st.Trash.Get(trash.ID)
	switch {
	case !ok || !now.At.Equal(trash.At):
		return fmt.Errorf("%w: it has left the trash", errKept)
	case now.Doubted, now.Purged == nil && (st.AwaitsHost(now) || !now.Over(st.Time)):
		return fmt.Errorf("%w: it is no longer due", errKept)
	}
	// The search of all instances is repeated only if something that it reads has changed.
	if was := p.judged; st.Instances != was.Instances || st.Operations != was.Operations || st.Volumes != was.Volumes ||
		st.Snapshots != was.Snapshots || st.Shelved != was.Shelved {
		p.judged, p.objection = st, objectionsOf(st)
	}
	return p.objection(now)
}

// isAbandoned reports whether an entry that can't be reached is on a host that has left the fleet for good.
func (p *purge) isAbandoned(trash *state.Trash) bool {
	h, known := p.st.Hosts.Get(string(trash.Host))
	return !reach.IsShared(p.st, trash.Pool) &&
		(p.st.IsRetired(trash.Host) || known && h.Gone && trash.Purged != nil)
}

// adviseOnSilence adds the way out to the error about an entry whose host or pool doesn't answer.
func (p *purge) adviseOnSilence(trash *state.Trash, err error) error {
	if p.isInDeadPool(trash) {
		return fmt.Errorf("%w; if that pool is lost for good, run %s", err,
			advise.Command("trash delete -pool %s", trash.Pool.Dir()))
	}
	if trash.Pool.Shared || !errors.Is(err, hypervisor.ErrUnreachable) ||
		hypervisor.SpeakerOf(err) == hypervisor.SpeakerLibvirt {
		return err
	}
	if p.waitsForRepair(trash) {
		return fmt.Errorf("%w: %w", errKept, err)
	}
	return fmt.Errorf("%w; if it is off for good, run %s and apply", err,
		advise.Command("takeover -host-gone %s", trash.Host))
}

// waitsForRepair reports whether an expired entry is no reason to give up its fenced host: it is only a replica, or
// that host has disks which a revert may still fetch.
func (p *purge) waitsForRepair(trash *state.Trash) bool {
	if trash.Purged != nil || p.st.HostMode(trash.Host) != spec.ModeFenced {
		return false
	}
	for _, other := range p.st.Trash.All() {
		if other.Host == trash.Host && (p.st.AwaitsHost(other) || other.Newer && other.Purged == nil) {
			return true
		}
	}
	return trash.IsReplica()
}

// checkSnapshots keeps an entry whose disk holds an instant snapshot, unless isGone accepts that snapshot's own entry.
func (p *purge) checkSnapshots(trash *state.Trash, isGone func(id string) bool) error {
	for _, d := range trash.Files() {
		for _, s := range p.held[d.Path] {
			if s.Trash == "" || !isGone(s.Trash) {
				return fmt.Errorf("%w: %s is %w: it holds %s; first %s",
					errKept, d.Path, disk.ErrInUse, s.Address, p.adviseOn(s))
			}
		}
	}
	return nil
}

// adviseOn says how to delete a snapshot for good.
func (p *purge) adviseOn(s state.HeldSnapshot) string {
	last := "run " + advise.Command("trash delete %s", s.Address.Local())
	switch {
	case s.Trash != "":
		return last
	case slices.ContainsFunc(p.st.Whole().Snapshots, func(b spec.Snapshot) bool { return b.Address == s.Address }):
		return "remove its block and apply, then " + last
	}
	return fmt.Sprintf("run %s, then %s", advise.Command("snapshot delete %s", s.Address.Local()), last)
}

func (p *purge) locateFiles(ctx context.Context, trash *state.Trash) error {
	for _, d := range trash.Files() {
		if hypervisor.IsCinderFile(d.Path) { // It is Cinder's to delete.
			continue
		}
		pool := trash.PoolOf(d)
		f := &disk.Target{Pool: disk.HostPool(pool), Name: disk.NameOf(d.Path), Shared: reach.IsShared(p.st, pool)}
		f.Abandoned, f.IsBase = d.Role == "scratch", trash.Seal != ""
		if d.Found && !mutant.TrustLocalPool {
			f.IsSame = func(now hypervisor.FileInfo) bool { return isStillGivenUp(trash, d.Path, now) }
		} else if trash.MayBeOthers() {
			f.IsSame = func(now hypervisor.FileInfo) bool { return isStillBase(p.st, trash, now) }
		}
		var first error
		for _, address := range p.bin.HostsReaching(p.st, trash.Host, pool) {
			f.Through, p.hosts[f] = p.open(ctx, hostPool{address, f.Pool}), address
			if f.Through.Err == nil {
				break
			}
			if first == nil {
				first = f.Through.Err
			}
		}
		if f.Through.Err != nil && len(trash.Disks) == 1 && d.Role == string(hypervisor.DiskConfig) &&
			planner.WrittenOff(p.st, trash.Host) { // Each evacuation from a pool without files leaves one.
			return fmt.Errorf("%w: %w", errKept, first)
		}
		if f.Through.Err != nil {
			return first
		}
		at := len(p.files[trash.ID])
		if disk.RoleOf(f.Name) == disk.RoleTop { // A layer must go before the disk below it.
			at = 0
		}
		p.files[trash.ID] = slices.Insert(p.files[trash.ID], at, f)
	}
	return nil
}

// open returns one of our hosts with an active pool. An unmounted share would make the files look deleted.
func (p *purge) open(ctx context.Context, at hostPool) disk.Viewer {
	v, known := p.opened[at]
	if !known {
		h, err := p.bin.OpenClaimed(ctx, p.st, at.host)
		if err == nil {
			err = p.ensurePool(ctx, h, at)
		}
		v = disk.Viewer{Name: reach.HostName(p.st, at.host), Host: h, Err: err}
		p.opened[at] = v
	}
	return v
}

// check returns the reason why the gate would keep an entry. A file that was replaced is none: the entry ends, and
// leaves that file alone.
func (p *purge) check(ctx context.Context, trash *state.Trash) error {
	for _, f := range p.files[trash.ID] {
		err := p.batch.Check(ctx, f)
		if errors.Is(err, disk.ErrReplaced) {
			err = p.checkOwnerLetGo(ctx, trash, f.Path())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkOwnerLetGo fails if an adopted guest's domain still names a file that it has given up. Only the trash entry
// keeps the record from following that definition, which would drop the guest's current disks.
func (p *purge) checkOwnerLetGo(ctx context.Context, trash *state.Trash, file string) error {
	for _, in := range p.st.Instances.All() {
		if in.UUID != trash.UUID || p.st.FormerDisk(in, []state.Disk{{Path: file}}) == "" {
			continue
		}
		var d hypervisor.Domain
		h, err := p.bin.OpenClaimed(ctx, p.st, in.Host)
		if err == nil {
			d, err = h.GetDomain(ctx, in.UUID)
		}
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return fmt.Errorf("%s: %w: %w", file, disk.ErrUnread, err)
		}
		if slices.Contains(d.Disks, file) || d.Next != nil && slices.Contains(d.Next.Disks, file) {
			return fmt.Errorf("%s is %w by the domain of %s; %s",
				file, disk.ErrInUse, in.Address, advise.Resolve(in.Address))
		}
	}
	return nil
}

// run deletes the entries, and returns an error for each one that remains or has left a file, by ID. An entry that
// backs another entry's overlay is tried again after the others.
func (p *purge) run(ctx context.Context) map[string]error {
	for _, id := range p.abandoned {
		forget := &state.Purge{Trash: []string{id}, Abandoned: true}
		if err := commit.One(ctx, p.bin.Record, state.Command{Purge: forget}); err != nil {
			p.left[id] = err
		}
	}
	for waiting, before := p.entries, 0; len(waiting) != before; {
		before = len(waiting)
		waiting = slices.DeleteFunc(slices.Clone(waiting), func(trash *state.Trash) bool {
			err := p.deleteEntry(ctx, trash)
			if delete(p.left, trash.ID); err != nil {
				p.left[trash.ID] = err
			}
			return !errors.Is(err, disk.ErrInUse)
		})
	}
	return p.left
}

// deleteEntry deletes the files of one entry, and then removes it from the record.
func (p *purge) deleteEntry(ctx context.Context, trash *state.Trash) error {
	if err := p.check(ctx, trash); err != nil {
		return err
	}
	isDeleted := func(id string) bool {
		_, kept := p.bin.Record.State().Trash.Get(id)
		return !kept
	}
	if err := p.checkSnapshots(trash, isDeleted); err != nil {
		return err
	}
	done := &state.Purge{Trash: []string{trash.ID}}
	var spared error
	for _, f := range p.files[trash.ID] {
		switch err := p.deleteFile(ctx, trash, f); {
		case errors.Is(err, disk.ErrReplaced):
			spared = errors.Join(spared, fmt.Errorf(
				"%w, so it is left alone and no longer in the trash; delete it by hand if nothing needs it", err))
			done.Spared = append(done.Spared, f.Path())
		case err != nil:
			return err
		}
	}
	p.deleteTPM(ctx, trash)
	return errors.Join(spared, commit.One(ctx, p.bin.Record, state.Command{Purge: done}))
}

// deleteTPM deletes the state of a terminated guest's TPM from every host that answers, since each that it has been on
// has one.
func (p *purge) deleteTPM(ctx context.Context, trash *state.Trash) {
	version, seen, st := trash.Was.TPM().Version, p.bin.LastObservation(), p.bin.Record.State()
	if version == "" || trash.ID != trash.UUID || seen == nil {
		return
	}
	if now, ok := st.Trash.Get(trash.ID); !ok || !now.At.Equal(trash.At) || st.ComesBack()(now) != nil {
		return
	}
	for _, address := range reach.KnownHosts(st) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable || !o.Claimed {
			continue
		}
		var content []byte
		h, err := p.bin.OpenClaimed(ctx, st, address)
		if err == nil {
			content, err = h.ReadTPM(ctx, trash.UUID, version)
		}
		if err == nil && len(content) > 0 {
			if _, err = h.GetDomain(ctx, trash.UUID); errors.Is(err, hypervisor.ErrNotFound) {
				err = h.SwapTPM(ctx, trash.UUID, version, content, nil)
			}
		}
		if err != nil {
			p.bin.Log.Warn("a TPM's state may be left behind",
				"uuid", trash.UUID, "host", string(address), "error", err)
		}
	}
}

func (p *purge) deleteFile(ctx context.Context, trash *state.Trash, f *disk.Target) error {
	// A batch may take long, in which the host may be taken over or the file brought back.
	if _, err := p.bin.OpenClaimed(ctx, p.st, p.hosts[f]); err != nil {
		return err
	}
	if err := p.checkStillDue(trash); err != nil {
		return err
	}
	if trash.Seal != "" {
		if err := disk.Unseal(ctx, f.Through.Host, disk.Ref{Pool: f.Pool, Name: f.Name}); err != nil {
			return err
		}
	}
	if disk.MayBeLabelled(f.Name) || trash.Seal != "" {
		if err := disk.DropLabels(ctx, f.Through.Host, f.Pool, f.Name); err != nil {
			return err
		}
	}
	err := p.sendDeletion(ctx, f)
	if err == nil {
		p.bin.Log.Info("deleted from the trash", "instance", string(trash.Instance), "path", f.Path(),
			"kept", time.Since(trash.At).Round(time.Second))
	}
	return err
}

// sendDeletion deletes a file. The record knows beforehand if its name is an adopted guest's, which may come back.
func (p *purge) sendDeletion(ctx context.Context, f *disk.Target) error {
	sent, st := state.Deletion{Host: p.hosts[f], Path: f.Path()}, p.bin.Record.State()
	isFirst := f.IsSame != nil && !st.MayBeDeleted(sent.Host, sent.Path)
	if isFirst {
		if err := commit.One(ctx, p.bin.Record, state.Command{Deletion: &sent}); err != nil {
			return err
		}
	}
	err := p.batch.Delete(ctx, f)
	isAnswered := err == nil || errors.Is(err, disk.ErrInUse) || errors.Is(err, disk.ErrReplaced)
	if answered := sent; isFirst && isAnswered {
		answered.Answered = true
		err = errors.Join(err, commit.One(ctx, p.bin.Record, state.Command{Deletion: &answered}))
	}
	return err
}
