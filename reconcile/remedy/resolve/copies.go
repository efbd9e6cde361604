package resolve

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// guestCopy is a host and a set of disks with which the guest could go on.
type guestCopy struct {
	in *state.Instance // as the record gets it
	// merges has, by their positions in in.Disks, the files that the guest uses and the record can't take over. Each is
	// copied into a new disk, together with its backing files.
	merges map[int]state.Disk
	layers []string           // the overlays of external snapshots that stand on in.Disks
	extras []string           // further disks of the domain
	spoils []state.HostedDisk // the files that no longer hold what they did, if it is kept
	domain *domain            // the one that has these disks, if any

	id, origin, integrity     string
	finishes, stamped, newest bool // see state.Resolve and wire.Copy
	filled                    bool // it is complete, or was when its host last answered
	guessed                   bool // its files may be somebody else's, so they never go to the trash
	doubted                   bool // a disk may lack a layer, have an outdated one, or stand on a file that has changed
}

func isConfigDrive(d state.Disk) bool { return d.Role == string(hypervisor.DiskConfig) }

func holdsData(d state.Disk) bool { return !isConfigDrive(d) && !d.CDROM && !d.Borrowed }

// used returns the instance with the files that the guest opens.
func (c *guestCopy) used() *state.Instance {
	in := *c.in
	in.Disks = slices.Clone(in.Disks)
	for i, d := range c.merges {
		in.Disks[i] = d
	}
	return &in
}

// data returns the files that the guest writes to.
func (c *guestCopy) data() (all []state.HostedDisk) {
	for _, d := range c.used().Disks {
		if holdsData(d) {
			all = append(all, c.in.Hosted(d))
		}
	}
	return all
}

func hasFile(files []state.HostedDisk, f state.HostedDisk) bool {
	return slices.ContainsFunc(files, func(other state.HostedDisk) bool { return other.Key() == f.Key() })
}

func (s *survey) find(id string) *guestCopy {
	if i := slices.IndexFunc(s.copies, func(c *guestCopy) bool { return c.id == id }); i >= 0 {
		return s.copies[i]
	}
	return nil
}

// add adds a copy, and returns it or the earlier one with the same host and files.
func (s *survey) add(c *guestCopy) *guestCopy {
	var files []string
	for _, f := range c.data() {
		files = append(files, f.Disk.Path)
	}
	slices.Sort(files)
	c.id = fmt.Sprintf("%s:%.3x", s.hostName(c.in.Host), sha256.Sum256(fmt.Append(nil, files)))
	if known := s.find(c.id); known != nil {
		return known
	}
	s.copies = append(s.copies, c)
	return c
}

func (s *survey) collectCopies(ctx context.Context) {
	recorded := s.add(&guestCopy{in: s.in, origin: "as recorded", finishes: s.op.Brings()})
	result := s.addResults()
	for _, d := range s.domains {
		seen := s.copyWith(d, d.Disks)
		c := s.add(seen)
		c.domain, c.extras = d, seen.extras
		if seen.stamped || d.hasMemory() {
			c.in, c.stamped, c.finishes = seen.in, seen.stamped, seen.finishes
		}
		s.add(s.copyWith(d, d.nextDisks()))
	}
	s.addCommitted(ctx)
	s.addLayered(ctx)
	if len(s.domains) == 0 && s.unread[s.in.Host] == nil {
		s.addOverlays(ctx)
	}
	s.doubtEmptied()
	if result != nil && result != recorded && !s.prospect.Filled && result.domain == nil && !s.in.NeedsCopy() {
		s.copies = slices.DeleteFunc(s.copies, func(c *guestCopy) bool { return c == result }) // Nothing is there.
	}
	for _, c := range s.copies {
		for i, d := range c.used().Disks {
			s.readFile(ctx, c.in.Hosted(d))
			s.readFile(ctx, c.in.Hosted(c.in.Disks[i]))
			if holdsData(d) && s.isDoomed(c.in.Hosted(d)) {
				c.merge(i, d)
			}
		}
	}
	for _, f := range s.operationFiles() {
		s.readFile(ctx, f)
	}
	s.noteSpoils(ctx)
	for _, c := range s.copies {
		c.integrity = s.integrityOf(c)
		s.doubtReplica(c)
	}
	if !slices.ContainsFunc(s.copies, func(c *guestCopy) bool { return c.integrity == wire.CopyComplete }) {
		s.copies = append(s.copies, &guestCopy{
			in: s.in, id: wire.NoCopy, origin: "go on without any of these", integrity: wire.CopyIncomplete,
		})
	}
}

// isDoomed reports whether a file exists, and a deletion of it may still take effect. After an interrupted resolve, the
// operation that has sent the deletion is no longer open, and is the instance's last.
func (s *survey) isDoomed(f state.HostedDisk) bool {
	at := disk.At(f.Host, f.Pool, f.Disk.Path)
	if s.files[f.Key()].missing {
		return false
	}
	if s.op.ID != "" {
		return slices.Contains(s.prospect.Doomed, at)
	}
	var last state.Operation
	for _, op := range s.st.Operations.All() {
		if op.Instance == s.in.Address && !op.Started.Before(last.Started) {
			last = *op
		}
	}
	return journal.StepsOf(last).MayBeDeleted(at)
}

// addResults adds the copies that the operation has made, and returns the one of its committed steps, or nil.
func (s *survey) addResults() *guestCopy {
	if s.prospect.Result == nil {
		return nil
	}
	origin := fmt.Sprintf("made by operation %s (%s)", s.op.ID, s.op.Intent())
	result := s.add(&guestCopy{in: s.prospect.Result, origin: origin, finishes: true})
	if s.op.Action == state.MoveDisks { // The host may have switched to more copies than the record knows.
		var offered []string
		for _, f := range s.prospect.Files {
			if f.Latest && f.Stage >= journal.Offered {
				offered = append(offered, f.Disk.Path)
			}
		}
		s.add(&guestCopy{in: operation.WithPoolCopies(s.in, offered, s.poolAt), origin: origin, finishes: true})
	}
	return result
}

// addOverlays adds the copy that an external snapshot has left of a guest whose domain is gone.
func (s *survey) addOverlays(ctx context.Context) {
	c := &guestCopy{in: s.in, origin: "with the overlays of an external snapshot"}
	for i, d := range s.in.Disks {
		top, isPulled := s.repair.FindOverlay(ctx, *s.in, d)
		if isPulled {
			s.emptied = append(s.emptied, s.in.Hosted(d))
			c.origin = "with the overlays of a move onto its replica, which are out of date if their merge had ended"
			c.doubted = true
		}
		d.Path, d.Format = top, disk.CopyFormat
		if d.Path != "" {
			c.merge(i, d)
			c.layers = append(c.layers, d.Path)
		}
	}
	s.add(c)
}

func (c *guestCopy) merge(i int, used state.Disk) {
	if c.merges == nil {
		c.merges = map[int]state.Disk{}
	}
	c.merges[i] = used
}

func (s *survey) operationFiles() (all []state.HostedDisk) {
	for _, f := range s.prospect.Files {
		all = append(all, state.HostedDisk{Host: f.Ref.Host, Pool: f.Ref.RecordedPool(), Disk: f.Disk})
	}
	for _, l := range s.in.LayersOn(s.in.Disks) { // An earlier operation has left them.
		all = append(all, s.in.LayerFile(l))
	}
	return all
}

// poolAt returns the pool of a folder, which is shared only if the spec says so.
func (s *survey) poolAt(dir string) state.Pool {
	for _, p := range s.st.Whole().Pools {
		if spec.CanonicalPath(p.Path) == spec.CanonicalPath(dir) {
			return state.NewPool(p)
		}
	}
	return state.Pool{Path: dir}
}

// integrityOf says whether a copy has all of its data, and sets c.filled.
func (s *survey) integrityOf(c *guestCopy) string {
	data := c.data()
	isMissing := func(f state.HostedDisk) bool { return s.files[f.Key()].missing }
	isUnseen := func(f state.HostedDisk) bool { return !s.files[f.Key()].exists && !s.isShutOut(f) }
	isUnproven := c.finishes && !s.prospect.Filled && (s.in.NeedsCopy() || s.op.Brings()) || s.in.Abandoned ||
		c.in.Host != s.in.Host && !c.finishes && s.in.NeedsCopy()
	switch source := s.domainOn(s.op.From); {
	case len(c.in.Disks) == 0 && c.in.Found == nil, slices.ContainsFunc(data, isMissing):
		return wire.CopyIncomplete
	case c.guessed:
		return wire.CopyUnknown
	case !isUnproven, c.domain != nil && !c.domain.isHalfWay(): // A host gets a definition only for complete disks.
	case s.op.Kind == state.Live && (source == nil || source.isHalfWay() || !source.isActive() && isUnseen(data[0])):
		return wire.CopyUnknown
	case c.domain == nil && s.domainOn(c.in.Host) != nil && !c.finishes: // It is the definition of a running domain.
		return wire.CopyUnknown
	default:
		return wire.CopyIncomplete
	}
	if c.doubted {
		return wire.CopyUnknown
	}
	c.filled = true
	if slices.ContainsFunc(data, isUnseen) {
		return wire.CopyUnknown
	}
	return wire.CopyComplete
}

// baseOf returns the known instance that a domain with some files is closest to: the operation's result, a stamp that
// is newer than the record, or the recorded instance.
func (s *survey) baseOf(d *domain, files []string) *guestCopy {
	c := &guestCopy{in: new(*s.in), origin: "as its domain there has it"}
	stamped := s.in
	if d.Stamp != nil {
		decoded, _ := operation.DecodeStamp(*d.Stamp) // Without a readable stamp, the record describes the guest.
		stamped = cmp.Or(decoded, s.in)
	}
	switch {
	case s.hasResult(d, files) && stamped.Generation <= s.prospect.Result.Generation:
		c.in, c.finishes = new(*s.prospect.Result), true
	case s.in.Abandoned, stamped.Generation > s.in.Generation &&
		!planner.LeftByAbandonedMigration(s.st, s.in, d.host, stamped.Generation):
		c.in, c.stamped, c.finishes = s.withRecordedNames(*stamped), true, s.op.Brings()
	case d.host != s.in.Host:
		c.in.SetAssignments(stamped.Assignments())
	}
	c.in.Host, c.in.Disks = d.host, slices.Clone(c.in.Disks)
	c.in, c.finishes = operation.WithPoolCopies(c.in, files, s.poolAt), c.finishes || s.op.Brings()
	return c
}

// withRecordedNames gives an instance from a stamp what may have been renamed since, and what a stamp leaves out.
func (s *survey) withRecordedNames(in state.Instance) *state.Instance {
	in.Address, in.Stack, in.Found, in.Disks = s.in.Address, s.in.Stack, s.in.Found, slices.Clone(in.Disks)
	for _, v := range s.st.Volumes.All() {
		if i := slices.IndexFunc(in.Disks, func(d state.Disk) bool { return d.Volume.UUID == v.UUID }); i >= 0 {
			in.Disks[i].Volume.Address = v.Address
		}
	}
	return &in
}

// hasResult reports whether a domain with some files is as the operation was to leave it.
func (s *survey) hasResult(d *domain, files []string) bool {
	result := s.prospect.Result
	if result == nil || result.Host != d.host {
		return false
	}
	if size := result.Nominal(); s.op.Action == state.Resize && (d.VCPUs != size.VCPUs || d.MemoryMiB != size.MemoryMiB) {
		return false
	}
	has := func(own state.Disk) bool {
		return slices.ContainsFunc(files, func(file string) bool {
			return file == own.Path || slices.Contains(d.definedDisk(file).Backing, own.Path) ||
				disk.IsTopOf(file, result, slices.IndexFunc(result.Disks, func(d state.Disk) bool { return d.Path == own.Path }))
		})
	}
	if s.op.Action == state.Unrescue {
		return !slices.ContainsFunc(s.in.Disks, func(own state.Disk) bool { return own.Role == state.DiskRescue && has(own) })
	}
	return !slices.ContainsFunc(result.Disks, func(own state.Disk) bool { return holdsData(own) && !has(own) })
}

// copyWith returns the copy that a domain has with some files.
func (s *survey) copyWith(d *domain, files []string) *guestCopy {
	c := s.baseOf(d, files)
	c.extras = slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		return strings.EqualFold(path.Ext(file), ".iso") ||
			slices.ContainsFunc(c.in.Disks, func(own state.Disk) bool { return own.Path == file })
	})
	var unpaired []int
	for i, own := range c.in.Disks {
		if slices.Contains(files, own.Path) || !holdsData(own) && !isConfigDrive(own) {
			continue
		}
		standsFor := func(file string) bool { return s.standsFor(d, file, own) || disk.IsTopOf(file, c.in, i) }
		if at := slices.IndexFunc(c.extras, standsFor); at >= 0 {
			s.replaceDisk(c, d, i, c.extras[at])
			c.extras = slices.Delete(c.extras, at, at+1)
		} else if holdsData(own) {
			unpaired = append(unpaired, i)
		}
	}
	if len(unpaired) == len(c.extras) && (c.in.Found != nil || !slices.ContainsFunc(c.extras, c.in.IsOwnFile)) {
		for n, i := range unpaired {
			s.replaceDisk(c, d, i, c.extras[n])
		}
		c.extras = nil
	}
	return c
}

// standsFor reports whether a file of a domain is an overlay on a disk, or is named like another file of that disk.
func (s *survey) standsFor(d *domain, file string, own state.Disk) bool {
	name := disk.NameOf(file)
	return slices.Contains(d.definedDisk(file).Backing, own.Path) || file == own.FirstPath ||
		strings.HasPrefix(name, disk.TrimExtension(disk.NameOf(own.Path))+".") ||
		strings.HasPrefix(name, "np-"+cmp.Or(own.Volume.UUID, s.in.UUID)+"-"+own.Role+"-") ||
		disk.IsOverlayName(file) && s.in.Hosted(state.Disk{Path: file}).Lineage() == s.in.Hosted(own).Lineage() ||
		own.IsVolume() && strings.HasPrefix(name, "np-"+own.Volume.UUID+"-")
}

// replaceDisk gives disk i of a copy the file that a domain has instead.
func (s *survey) replaceDisk(c *guestCopy, d *domain, i int, file string) {
	own, found := c.in.Disks[i], d.definedDisk(file)
	used := own
	if pool := s.poolAt(disk.PoolPathOf(file)); disk.PoolPathOf(file) != disk.PoolPathOf(own.Path) {
		used.Format = state.FormatAfterMove(own, c.in.PoolOf(own), pool)
		if own.IsVolume() {
			used.Volume.Pool = pool
		} else {
			used.Pool = pool
		}
	}
	used.Path, used.Format, used.Bytes = file, cmp.Or(found.Format, used.Format), cmp.Or(found.Bytes, own.Bytes)
	depth := slices.Index(found.Backing, own.Path)
	if depth >= 0 {
		c.layers = slices.Concat(c.layers, []string{file}, found.Backing[:depth])
		c.origin = "with the overlays of an external snapshot"
	}
	isTop := disk.IsTopOf(file, c.in, i)
	if isTop && depth < 0 {
		c.layers, c.origin = append(c.layers, file), "with the overlays of a move onto its replica"
		s.emptied = append(s.emptied, c.in.Hosted(own))
	}
	// The record follows the definition of an adopted guest, except for its volumes and our own layers.
	isFollowed := c.in.Found != nil && !own.IsVolume() && !isTop &&
		(found.Path != "" || s.st.FormerDisk(s.in, []state.Disk{used}) != "")
	switch isOwn := c.in.IsOwnFile(file) && depth < 0 && !isTop; {
	case isOwn || isFollowed:
		used.Found = !isOwn
		c.in.Disks[i] = used
	case holdsData(own):
		c.merge(i, used)
	}
}
