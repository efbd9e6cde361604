package state

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Replacement pairs a disk in a backup with the disk of an instance that it replaces.
type Replacement struct {
	From BackupDisk
	To   NamedDisk
}

// DiskChoice names a disk of a backup, and optionally the instance's disk that it is to replace.
type DiskChoice struct{ From, To string }

// ParseDiskChoices reads a list such as `root,data1=data2`. The keys of volumes may contain both signs.
func ParseDiskChoices(list string) (all []DiskChoice) {
	for _, one := range splitOutsideQuotes(list, ',') {
		if sides := splitOutsideQuotes(one, '='); len(sides) == 2 {
			all = append(all, DiskChoice{sides[0], sides[1]})
		} else {
			all = append(all, DiskChoice{From: one})
		}
	}
	return all
}

func splitOutsideQuotes(text string, separator byte) (parts []string) {
	if text == "" {
		return nil
	}
	begin, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == separator && !quoted:
			parts, begin = append(parts, strings.TrimSpace(text[begin:i])), i+1
		}
	}
	return append(parts, strings.TrimSpace(text[begin:]))
}

// Replacements decides which disks of an instance a restore replaces. only, unless it is "", lists the disks to
// restore; see ParseDiskChoices. The error completes "it can't be restored: ".
func (b *Backup) Replacements(in *Instance, only string) (all []Replacement, err error) {
	chosen := ParseDiskChoices(only)
	pairs, err := b.pair(in, chosen)
	if err != nil {
		return nil, err
	}
	for _, r := range pairs {
		switch {
		case only != "" && !slices.ContainsFunc(chosen, func(c DiskChoice) bool { return c.From == r.From.Name }):
		case r.To.Name == "":
			return nil, unpairedError(in, pairs, r.From.Name)
		case !r.From.Fits(r.To.Bytes) && !r.isOfSameDisk(b.UUID != "" && b.UUID == in.UUID):
			return nil, fmt.Errorf("%s has %d MiB in the backup, and its %s only %d: make that larger first",
				r.From.Name, (r.From.Bytes+1<<20-1)>>20, r.To.Name, r.To.Bytes>>20)
		default:
			all = append(all, r)
		}
	}
	return all, nil
}

// isOfSameDisk reports whether the copy was taken of the disk that it replaces. It then comes back with the size that
// the disk really had, which exceeds the recorded one if somebody has grown it by hand.
func (r Replacement) isOfSameDisk(isOfSameGuest bool) bool {
	if r.From.Volume != "" {
		return r.From.Volume == r.To.Volume.UUID
	}
	return isOfSameGuest && r.From.Name == r.To.Name
}

// FitsVolume reports whether the copy can replace the file of a volume. One of the volume itself always can.
func (d BackupDisk) FitsVolume(v *Volume) bool {
	return d.Fits(v.Bytes) || d.Volume != "" && d.Volume == v.UUID
}

// Fits reports whether the copy can replace a disk of a recorded size. The record doesn't count what LVM adds to fill
// an extent, which stays when a disk leaves its volume group.
func (d BackupDisk) Fits(bytes int64) bool {
	const usualExtent, largeExtent = 4 << 20, 128 << 20
	largest := int64(usualExtent)
	if !spec.PoolTypeAt(path.Dir(d.Path)).Traits().Thin {
		largest = largeExtent
	}
	for extent := int64(usualExtent); extent <= largest; extent *= 2 {
		if d.Bytes == (bytes+extent-1)/extent*extent {
			return true
		}
	}
	return d.Bytes <= bytes
}

// unpairedError lists the choices for a disk of a backup that no disk of the instance is known to stand for.
func unpairedError(in *Instance, pairs []Replacement, name string) error {
	var others, choices []string
	for _, r := range pairs {
		if r.To.Name != "" {
			others = append(others, r.From.Name)
		}
	}
	for _, d := range in.BackedUpDisks() {
		if !slices.ContainsFunc(pairs, func(r Replacement) bool { return r.To.Name == d.Name }) {
			choices = append(choices, fmt.Sprintf("-disk %s=%s replaces %s", name, d.Name, cmp.Or(d.Path, "that")))
		}
	}
	if len(choices) == 0 {
		choices = append(choices, "give it one")
	}
	if len(others) > 0 {
		choices = append(choices, "-disk "+strings.Join(others, ",")+" restores the others")
	}
	return fmt.Errorf("it has no disk for %s: %s", name, strings.Join(choices, "; "))
}

// pairing holds the disks of a backup, and the instance's disks that are still unmatched.
type pairing struct {
	pairs []Replacement
	free  []NamedDisk
}

// match gives each unpaired disk of the backup the first free disk that fits.
func (p *pairing) match(fits func(BackupDisk, NamedDisk) bool) {
	for i := range p.pairs {
		r := &p.pairs[i]
		at := slices.IndexFunc(p.free, func(to NamedDisk) bool { return fits(r.From, to) })
		if r.To.Name == "" && at >= 0 {
			r.To = p.free[at]
			p.free = slices.Delete(p.free, at, at+1)
		}
	}
}

// choose pairs the disks as the user has said.
func (p *pairing) choose(chosen []DiskChoice) error {
	var sources, targets []string
	for _, r := range p.pairs {
		sources = append(sources, r.From.Name)
	}
	for _, d := range p.free {
		targets = append(targets, d.Name)
	}
	for i, c := range chosen {
		switch {
		case !slices.Contains(sources, c.From):
			return fmt.Errorf("the backup has no disk %q, but %s", c.From, strings.Join(sources, ", "))
		case c.To != "" && !slices.Contains(targets, c.To):
			return fmt.Errorf("it has no disk %q, but %s", c.To, strings.Join(targets, ", "))
		case slices.ContainsFunc(chosen[:i], func(o DiskChoice) bool {
			return o != c && (o.From == c.From || o.To == c.To && c.To != "")
		}):
			return fmt.Errorf("-disk gives %s two meanings", cmp.Or(c.To, c.From))
		}
		p.match(func(from BackupDisk, to NamedDisk) bool { return c == DiskChoice{from.Name, to.Name} })
	}
	return nil
}

// pair matches each disk of the backup to a disk of the instance: by volume or file, or else by name. A data disk's
// name is its position, and counts only if no disk has come or gone. Another instance's remaining data disks are
// taken in their order, if it has as many. Volumes never are, since their names differ.
func (b *Backup) pair(in *Instance, chosen []DiskChoice) ([]Replacement, error) {
	p := pairing{free: in.BackedUpDisks()}
	for _, d := range b.Disks {
		p.pairs = append(p.pairs, Replacement{From: d})
	}
	if err := p.choose(chosen); err != nil {
		return nil, err
	}
	same := b.UUID == in.UUID
	p.match(func(from BackupDisk, to NamedDisk) bool { return from.Volume != "" && from.Volume == to.Volume.UUID })
	p.match(func(from BackupDisk, to NamedDisk) bool {
		return same && (from.Path == to.Path || cmp.Or(from.FirstPath, from.Path) == to.lineage())
	})
	if !same && b.isDeclaredIn(p.free) {
		p.match(b.isDeclaredAs)
	}
	p.match(func(from BackupDisk, to NamedDisk) bool { return from.Name == to.Name && to.Role != DiskData })
	if same {
		if p.isInOrder() {
			p.match(func(from BackupDisk, to NamedDisk) bool {
				return from.Name == to.Name && to.mayHaveBeen(from.Path)
			})
		}
		return p.pairs, nil
	}
	p.match(func(from BackupDisk, to NamedDisk) bool { return from.Serial != "" && from.Serial == to.Volume.Serial })
	if p.hasEquallyManyLeft() {
		p.match(func(from BackupDisk, to NamedDisk) bool {
			return strings.HasPrefix(from.Name, DiskData) && to.Role == DiskData
		})
	}
	return p.pairs, nil
}

// DeclaredVolumeSuffix ends the label of the volume that a restore declares for the n-th disk of a backup.
func DeclaredVolumeSuffix(n int) string { return "-disk" + strconv.Itoa(n) }

func (b *Backup) isDeclaredAs(from BackupDisk, to NamedDisk) bool {
	n := slices.IndexFunc(b.Disks, func(d BackupDisk) bool { return d.Name == from.Name })
	return isFurther(from.Name) && to.IsVolume() && strings.HasSuffix(to.Volume.Address.Label(), DeclaredVolumeSuffix(n))
}

// isDeclaredIn reports whether disks have a declared volume for each volume and data disk of the backup.
func (b *Backup) isDeclaredIn(disks []NamedDisk) bool {
	return !slices.ContainsFunc(b.Disks, func(from BackupDisk) bool {
		return isFurther(from.Name) &&
			!slices.ContainsFunc(disks, func(to NamedDisk) bool { return b.isDeclaredAs(from, to) })
	})
}

// isFurther reports whether name denotes a volume or a data disk.
func isFurther(name string) bool { return name != "root" && name != "ephemeral" }

// hasEquallyManyLeft reports whether as many volumes and data disks are unpaired as are free.
func (p *pairing) hasEquallyManyLeft() bool {
	surplus := 0
	for _, r := range p.pairs {
		if r.To.Name == "" && isFurther(r.From.Name) {
			surplus++
		}
	}
	for _, d := range p.free {
		if isFurther(d.Name) {
			surplus--
		}
	}
	return surplus == 0
}

// isInOrder reports whether nothing shows that the data disks have changed their positions since the backup.
func (p *pairing) isInOrder() bool {
	surplus := 0
	for _, r := range p.pairs {
		switch {
		case r.From.Volume != "":
		case r.To.Name == "":
			surplus++
		case r.To.Name != r.From.Name:
			return false
		}
	}
	for _, d := range p.free {
		if d.Role == DiskData {
			surplus--
		}
	}
	return surplus == 0
}

// lineage returns the path that identifies an adopted guest's disk through restores and moves.
func (d *Disk) lineage() string { return cmp.Or(d.FirstPath, d.Path) }

// mayHaveBeen reports whether the disk may have had another path before FirstPath was recorded. It then has a name that
// novaplan gave it, or the same name in another folder.
func (d *Disk) mayHaveBeen(file string) bool {
	name := path.Base(d.lineage())
	return strings.HasPrefix(name, "np-") || name == path.Base(file)
}

// withFirstPaths returns an operation's record of an adopted guest, with FirstPath set on disks whose path changed.
func (t *transition) withFirstPaths(op *Operation, found *Instance) *Instance {
	old, ok := t.Instances.Get(string(op.Instance))
	if t.Level < levelIdentity || !ok || found == nil || old.Found == nil || len(old.Disks) != len(found.Disks) {
		return found
	}
	next := *found
	next.Disks = slices.Clone(found.Disks)
	for i, was := range old.Disks {
		if d := &next.Disks[i]; d.Path != was.Path && !d.IsVolume() && d.Role == was.Role {
			d.FirstPath = cmp.Or(d.FirstPath, was.lineage())
		}
	}
	return &next
}
