package resolve

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// judge marks the copy that the guest has used last, if that is known, and words the verdict.
func (s *survey) judge(ctx context.Context) {
	if len(s.copies) < 2 || len(s.obstacles) > 0 {
		return
	}
	s.verdict = "It can't be known which copy has the guest's last writes."
	best := slices.DeleteFunc(slices.Clone(s.copies), func(c *guestCopy) bool {
		return !c.domain.hasMemory() || c.domain.isHalfWay() || s.refusalOf(c) != ""
	})
	const diverged = "Each copy may have writes that the other lacks."
	sentence := "The guest is using %s."
	if len(best) > 1 {
		s.verdict = diverged
	} else if len(best) == 0 && s.op.ID != "" {
		// Without an observation, the verdict stays unknown.
		sides, _ := operation.Observe(ctx, s.Env, s.op, slices.Collect(maps.Keys(s.unread))...)
		if slices.ContainsFunc(sides, func(pair operation.Sides) bool { return pair.Judge() == newest.Both }) {
			s.verdict = diverged
		}
		sentence = "%s has the guest's last writes."
		best = slices.DeleteFunc(slices.Clone(s.copies), func(c *guestCopy) bool {
			return len(sides) == 0 || c.integrity == wire.CopyIncomplete ||
				slices.ContainsFunc(sides, func(pair operation.Sides) bool { return !c.hasNewest(pair) })
		})
	} else if len(best) == 0 && len(s.copies) == 2 && s.copies[1].domain != nil && len(s.copies[1].layers) > 0 {
		best = s.copies[1:]
	}
	if len(best) == 1 {
		best[0].newest, s.verdict = true, fmt.Sprintf(sentence, s.nameOf(best[0]))
	}
}

// hasNewest reports whether the copy has the side that counts.
func (c *guestCopy) hasNewest(pair operation.Sides) bool {
	side, known := map[newest.Answer]operation.Side{newest.Old: pair.Old, newest.New: pair.New}[pair.Judge()]
	return known && side.Host == c.in.Host && !slices.ContainsFunc(side.Disks, func(d state.Disk) bool {
		return holdsData(d) && !slices.ContainsFunc(c.in.Disks, func(own state.Disk) bool { return own.Path == d.Path })
	})
}

func (s *survey) nameOf(c *guestCopy) string {
	name := s.hostName(c.in.Host)
	if c.id == wire.NoCopy || name == wire.NoCopy || slices.ContainsFunc(s.copies, func(other *guestCopy) bool {
		return other != c && other.id != wire.NoCopy && other.in.Host == c.in.Host
	}) {
		return c.id
	}
	return name
}

func (s *survey) describe() *wire.Copies {
	all := &wire.Copies{
		Address: string(s.in.Address), Why: s.why(), Operation: s.op.ID, Verdict: s.verdict, Obstacles: s.obstacles,
	}
	// An active guest writes all the time, also to the copies that its host mirrors or shares.
	isWritten := func(f state.HostedDisk) bool {
		return slices.ContainsFunc(s.domains, func(d *domain) bool {
			return d.isActive() && (f.Pool.Shared || d.host == f.Host)
		})
	}
	digest := sha256.New()
	fmt.Fprintln(digest, s.in.UUID, s.in.Generation, s.op.ID)
	for _, c := range s.copies {
		out := wire.Copy{
			Name: s.nameOf(c), ID: c.id, Origin: c.origin, Domain: "none", Integrity: c.integrity, Newest: c.newest,
			Refusal: s.refusalOf(c),
		}
		if c.domain != nil {
			out.Domain = string(c.domain.Power)
		} else if s.unread[c.in.Host] != nil {
			out.Domain = "unknown"
		}
		if out.Refusal == "" && s.st.Site.Holds() && s.startsToMerge(c) {
			out.Refusal = "its guest must run while its disks are copied, and " + state.SiteHeld
		}
		if out.Refusal == "" {
			out.Effects = s.effectsOf(c)
		}
		fmt.Fprintln(digest, out.ID, out.Domain, out.Integrity, out.Effects)
		for _, f := range c.data() {
			seen := s.files[f.Key()]
			file := wire.CopyFile{Role: f.Disk.Role, Path: f.Disk.Path, Missing: seen.missing || s.isLacking(f)}
			if seen.Modified != 0 {
				file.Written = time.Unix(0, seen.Modified).UTC()
			}
			if !isWritten(f) {
				fmt.Fprintln(digest, seen.Modified)
			}
			if c.id != wire.NoCopy {
				out.Host, out.Files = string(c.in.Host), append(out.Files, file)
			}
		}
		all.Copies = append(all.Copies, out)
	}
	all.Digest = fmt.Sprintf("%.16x", digest.Sum(nil))
	return all
}

// why says what there is to resolve, or returns "".
func (s *survey) why() string {
	recorded := s.copies[0]
	switch {
	case s.in.Phase == state.Frozen:
		return "frozen: " + strings.ReplaceAll(s.in.Why, "; "+advise.Resolve(s.in.Address), "")
	case s.op.Action == state.Migrate, s.op.Action == state.MoveDisks, s.op.Action.ExchangesDisks():
		return fmt.Sprintf("operation %s (%s) is unfinished", s.op.ID, s.op.Intent())
	case s.op.ID != "":
		return ""
	case slices.ContainsFunc(s.domains, func(d *domain) bool { return d.host != s.in.Host }):
		return "it has a domain on another host than the recorded one"
	case recorded.stamped:
		return "its domain is newer than the record"
	case len(s.copies) > 1 && s.copies[1].id != wire.NoCopy,
		s.in.Found == nil && recorded.domain != nil && !hasExactly(s.in, recorded.domain.nextDisks()):
		return "it has other disks than recorded"
	case recorded.domain.hasMemory() && slices.ContainsFunc(recorded.data(), s.isShutOut):
		return "its host is blocklisted in Ceph, and still has its memory"
	}
	return ""
}

// hasExactly reports whether files are the disks of an instance, in any order.
func hasExactly(in *state.Instance, files []string) bool {
	return (len(files) == len(in.Disks) || in.Found != nil) &&
		!slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return !d.Borrowed && !slices.Contains(files, d.Path) })
}

// refusalOf says why a copy can't be kept, or returns "".
func (s *survey) refusalOf(c *guestCopy) string {
	switch {
	case c.id == wire.NoCopy:
		return ""
	case slices.ContainsFunc(c.data(), s.isLacking):
		return "it is incomplete, or its storage isn't mounted on " + s.hostName(c.in.Host)
	case c.integrity == wire.CopyIncomplete:
		return "it is incomplete"
	case c.in.Host != s.in.Host && slices.ContainsFunc(c.data(), s.isShutOut):
		return "its host is blocklisted in Ceph"
	case s.st.Desired.Index.Hosts[c.in.Host] == nil && c.in.Host != s.in.Host:
		return "its host is not in the spec"
	}
	for _, d := range c.in.AttachedVolumes() {
		if v, ok := s.st.Volumes.Get(string(d.Volume.Address)); ok && v.Instance != "" && v.Instance != s.in.Address {
			return fmt.Sprintf("its %s belongs to %s now", v.Address, v.Instance)
		}
	}
	return ""
}

// dropsMemory reports whether the domain on a kept copy's host has memory that doesn't fit the copy's disks. That is
// also so if another domain may have written to them.
func (s *survey) dropsMemory(c *guestCopy) bool {
	d := s.domainOn(c.in.Host)
	if !d.hasMemory() || c.id == wire.NoCopy {
		return false
	}
	if d != c.domain || d.isHalfWay() || slices.ContainsFunc(c.data(), s.isShutOut) {
		return true
	}
	return slices.ContainsFunc(s.copies, func(other *guestCopy) bool {
		return other.in.Host != d.host && slices.ContainsFunc(other.data(), func(f state.HostedDisk) bool {
			isWriter := other.domain.isActive() && !other.domain.isHalfWay() && !f.Pool.Traits().Locks
			return hasFile(c.data(), f) && !s.isShutOut(f) && (isWriter || d.Power == hypervisor.PowerSaved)
		})
	})
}

// removes reports whether keeping a copy removes a domain for good.
func (s *survey) removes(c *guestCopy, d *domain) bool {
	isNew := s.op.Action == state.Create || s.in.Abandoned && s.in.Found == nil
	return d.host != c.in.Host || c.id == wire.NoCopy && isNew
}

// effectsOf says what keeping a copy does.
func (s *survey) effectsOf(c *guestCopy) (all []string) {
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if c.finishes {
		add("Operation %s (%s) counts as done.", s.op.ID, s.op.Intent())
	} else if s.op.ID != "" {
		add("Operation %s (%s) is withdrawn.", s.op.ID, s.op.Intent())
	}
	for _, d := range s.domains {
		if d.hasMemory() && (s.removes(c, d) || s.dropsMemory(c)) {
			add("The guest on %s loses its memory, as in a power cut.", s.hostName(d.host))
		}
		if s.removes(c, d) {
			add("The domain on %s is removed.", s.hostName(d.host))
		}
	}
	for _, i := range slices.Sorted(maps.Keys(c.merges)) {
		add("%s is copied into a new disk, with its backing files. That takes the time and room of a full copy.",
			c.merges[i].Path)
	}
	if s.startsToMerge(c) {
		add("The guest is started for that.")
	}
	all = append(all, s.deletionWarnings(c)...)
	for _, f := range slices.Concat(s.unkeptFiles(c), s.mergedFiles(c)) {
		if holdsData(f.Disk) {
			add("%s on %s goes to the trash.", f.Disk.Path, s.hostName(f.Host))
		}
	}
	for _, other := range s.copies {
		for _, f := range other.data() {
			if s.mayBeAlias(f, c.data()) && !s.isLacking(f) {
				add("%s stays on %s, because it may be the kept file on a share.", f.Disk.Path, s.hostName(f.Host))
			}
		}
	}
	for _, file := range c.extras {
		if c.in.Found == nil {
			add("%s leaves the domain's definition, and stays where it is.", file)
		}
	}
	for _, snapshot := range s.spoiledSnapshots(c) {
		add("%s is deleted, because the guest's writes spoil it.", snapshot)
	}
	all = append(all, s.replicaEffects(c)...)
	switch {
	case c.id == wire.NoCopy && (s.op.Brings() || s.in.Abandoned):
		add("The instance leaves the record, and the next apply begins anew.")
	case c.id == wire.NoCopy:
		add("The record stays as it is. If there is a backup, %s brings the guest back.",
			advise.Command("restore %s", s.in.Address))
	case s.unread[c.in.Host] != nil:
		add("The guest stays off until %s is back, or until it is evacuated or restored.", s.hostName(c.in.Host))
	default:
		all = append(all, s.firmwareEffects(c)...)
	}
	return all
}

// deletionWarnings names the disks of a copy that a deletion may still hit, if its sender died before the answer.
func (s *survey) deletionWarnings(c *guestCopy) (all []string) {
	for i, d := range c.in.Disks {
		if _, isCopied := c.merges[i]; !isCopied && holdsData(d) && c.id != wire.NoCopy &&
			slices.Contains(s.prospect.GivenUp, disk.At(c.in.Host, c.in.PoolOf(d), d.Path)) {
			all = append(all, fmt.Sprintf("%s may have been asked to delete %s. If its storage hung, restart libvirt "+
				"there first, which ends such a call.", s.hostName(c.in.Host), d.Path))
		}
	}
	return all
}

// firmwareEffects says where the TPM and the UEFI variables of a kept copy come from, unless they are plainly its own.
func (s *survey) firmwareEffects(c *guestCopy) (all []string) {
	if s.st.TPMVersion(c.in) != "" && len(s.copies) > 1 {
		all = append(all, fmt.Sprintf("Its TPM has the state that %s has now, which is blank if the guest or its "+
			"state never got there. Other hosts keep theirs.", s.hostName(c.in.Host)))
	}
	d, donor := s.domainOn(c.in.Host), s.donorOf(c)
	switch loses := d == nil || d.Power == hypervisor.PowerSaved && s.dropsMemory(c); {
	case loses && donor != nil && donor.NVRAM != "":
		all = append(all, fmt.Sprintf("Its UEFI variables are copied from %s, unless its host still has them.",
			s.hostName(donor.host)))
	case loses && donor == nil && (d == nil || d.NVRAM != ""):
		all = append(all, "Its domain is defined anew. If it boots with UEFI, its variables may be reset.")
	}
	return all
}

// donorOf returns a domain on another host than that of a copy, or nil.
func (s *survey) donorOf(c *guestCopy) *domain {
	if i := slices.IndexFunc(s.domains, func(d *domain) bool { return d.host != c.in.Host && d.Persistent }); i >= 0 {
		return s.domains[i]
	}
	return nil
}
