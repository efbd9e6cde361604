package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Chain returns a backup and its ancestors, ending with a full backup. If it can't be restored, flaw says why, and the
// chain is as long as it is known.
func (st State) Chain(b *Backup) (chain []*Backup, flaw string) {
	var seen map[*Backup]bool
	for {
		if chain = append(chain, b); b.Damage != "" && flaw == "" {
			flaw = fmt.Sprintf("%s is damaged: %s", b.ID, b.Damage)
		}
		if b.Parent == "" {
			return chain, flaw
		}
		parent, _ := st.Backups.Get(b.Parent)
		if seen == nil && parent != nil && !parent.At.Before(b.At) { // Only such a link can close a loop.
			seen = map[*Backup]bool{}
			for _, link := range chain {
				seen[link] = true
			}
		}
		if !b.mayStandOn(parent) || seen[parent] {
			return chain, cmp.Or(flaw, fmt.Sprintf("%s stands on %s, which is missing", b.ID, b.Parent))
		}
		if b = parent; seen != nil {
			seen[b] = true
		}
	}
}

// mayStandOn reports whether parent, which may be nil, belongs to the same instance and stack.
func (b *Backup) mayStandOn(parent *Backup) bool {
	return parent != nil && parent.UUID == b.UUID && parent.Instance.Tenant() == b.Instance.Tenant()
}

// chainLink says of a backup how long its chain is, and whether that is without a flaw.
type chainLink struct {
	depth int
	sound bool
}

// linksOf does the work of Chain for all backups with one UUID at once. The result is by ID.
func linksOf(all []*Backup) map[string]chainLink {
	byID, links := make(map[string]*Backup, len(all)), make(map[string]chainLink, len(all))
	for _, b := range all {
		byID[b.ID] = b
	}
	var linkOf func(*Backup) chainLink
	linkOf = func(b *Backup) chainLink {
		if link, known := links[b.ID]; known {
			return link
		}
		links[b.ID] = chainLink{} // A loop that comes back here is unsound.
		below := chainLink{sound: b.Parent == ""}
		if parent := byID[b.Parent]; b.Parent != "" && b.mayStandOn(parent) {
			below = linkOf(parent)
		}
		links[b.ID] = chainLink{below.depth + 1, below.sound && b.Damage == ""}
		return links[b.ID]
	}
	for _, b := range slices.Backward(all) {
		linkOf(b)
	}
	return links
}

// Dependent returns a backup outside ids whose parent is in ids, or nil.
func (st State) Dependent(ids []string) *Backup {
	st = st.Unabridged()
	index, named, searched := st.indexedBackups(), map[string]bool{}, map[string]bool{}
	for _, id := range ids {
		named[id] = true
	}
	for _, id := range ids {
		parent, ok := st.Backups.Get(id)
		if !ok || searched[parent.UUID] {
			continue
		}
		searched[parent.UUID] = true
		for _, b := range slices.Backward(index.backupsWith(parent.UUID)) {
			if named[b.Parent] && !named[b.ID] {
				return b
			}
		}
	}
	return nil
}

// The limits of a chain; see ChainEnd.
const (
	shortChain   = spec.DefaultFullEvery // no rule but full_every ends a chain that is shorter
	longestChain = 750                   // a month of hourly backups
	monthDays    = 31                    // so that no month has two full copies
	quarterDays  = 92
	// chainFiles limits the manifests and disks of a chain. A guest's chains share a subfolder, of which libvirt lists
	// at most 16,384 files.
	chainFiles = 2000
	// chainCopies limits all files of a chain, in full copies. It matters if some disks were copied in full again.
	chainCopies = 4
)

// ChainEnd returns why a backup that is made now can't add to a result of Chain, or "" if it can.
//
// Without full_every, a chain ends when its increments add up to its full copy, when it is a month old and they add up
// to half of that, or when it is a quarter old.
//
// A tenant's chain grows beyond shortChain only while it takes less room than such a chain could, and the tenant has
// fewer backups than its quota of snapshots would give it in such chains. The quota thus shortens chains, and never
// refuses a backup.
func (st State) ChainEnd(chain []*Backup, rules *spec.Backup, now time.Time) FullReason {
	isOpen := rules.FullEvery == 0
	switch {
	case len(chain) >= longestChain, !isOpen && len(chain) >= rules.ChainLength():
		return FullChain
	case len(chain) < shortChain:
		return ""
	case countFiles(chain) >= chainFiles:
		return FullChain
	}
	size := measureChain(chain)
	if why := size.outgrown(chain, now); isOpen && why != "" {
		return why
	}
	tenant := chain[0].Instance.Tenant()
	if limit, limited := st.QuotaOf(tenant).Limit(spec.QuotaSnapshots); limited && tenant != "" {
		if n, _ := st.indexedBackups().tenants.Get(tenant); int64(n/shortChain) >= limit || size.isBulky() {
			return FullQuota
		}
	}
	return ""
}

// countFiles returns the number of a chain's manifests and parts.
func countFiles(chain []*Backup) (files int) {
	for _, b := range chain {
		files++
		for _, d := range b.Disks {
			files += max(1, len(d.Parts))
		}
	}
	return files
}

// chainSize has the bytes that a chain stores.
type chainSize struct {
	full    float64 // the newest full copy of each disk
	changes float64 // the increments on those
	total   float64 // with the files that those have superseded
}

// The fixed costs of files must not end the chains of blank and tiny disks.
const (
	plainOverhead = 512 << 10 // the header and first tables of a qcow2 file, which only a streamed one compresses
	leastFullCopy = 1 << 20
)

func measureChain(chain []*Backup) (size chainSize) {
	open := slices.Clone(chain[0].Disks) // the disks whose full copy is still to come
	for _, b := range chain {
		for _, d := range b.Disks {
			bytes := float64(d.StoredBytes)
			if d.IsPlain() {
				bytes = max(0, bytes-plainOverhead)
			}
			size.total += bytes
			switch at := slices.IndexFunc(open, d.Continues); {
			case at < 0:
			case d.Incremental:
				size.changes += bytes
			default:
				size.full += bytes
				open = slices.Delete(open, at, at+1)
			}
		}
	}
	size.full = max(size.full, leastFullCopy)
	return size
}

func (size chainSize) isBulky() bool { return size.total >= chainCopies*size.full }

// outgrown applies the rule for chains without full_every.
func (size chainSize) outgrown(chain []*Backup, now time.Time) FullReason {
	first := chain[len(chain)-1]
	stagger := first.stagger()
	stretch := 1 + stagger
	days := math.Round(now.Sub(first.At).Hours() / 24) // A night's backup is a little earlier or later each time.
	switch {
	case len(chain) < int(shortChain*stretch):
		return ""
	case size.changes >= size.full*stretch, size.isBulky():
		return FullChanged
	case int(days) >= int(monthDays*stretch) && 2*size.changes >= size.full*stretch,
		int(days) >= quarterDays-int(monthDays*stagger):
		return FullAge
	}
	return ""
}

// stagger returns by how much the limits of the chain that b begins are shifted, from 0 to below 1.
//
// Guests that began on one night, or were all moved on one day, would have their full copies together for ever. So each
// guest stretches such a chain by its own share, and keeps that distance from then on. Ending chains early would spread
// them too, but cost a second full copy within a month.
func (b *Backup) stagger() float64 {
	if slices.ContainsFunc(b.Disks, func(d BackupDisk) bool { return d.WhyFull == FullAge || d.WhyFull == FullChanged }) {
		return 0
	}
	sum := sha256.Sum256([]byte(b.UUID))
	return float64(binary.BigEndian.Uint16(sum[:])) / (1 << 16)
}
