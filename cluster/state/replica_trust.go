package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// UsableReplica returns the copy on which an instance could start unasked, by what the record knows. Otherwise it
// returns nil, and the reason as a clause. A disk of the copy may be smaller than the guest's has become since.
func (st State) UsableReplica(in *Instance) (c *ReplicaCopy, why string) {
	if c, why = st.StartableReplica(in); why != "" {
		return nil, why
	}
	return c, ""
}

// StartableReplica is UsableReplica, but also returns a copy that lacks some disks or is in doubt, together with that
// flaw. Only a person can start the guest on such a copy.
func (st State) StartableReplica(in *Instance) (c *ReplicaCopy, flaw string) {
	r := st.ReplicaOf(in)
	if r == nil {
		return nil, "it has no replica"
	}
	if r.Copy == nil {
		return nil, "its replica has no complete copy"
	}
	if why := in.WhyNoReplica(); why != "" {
		return nil, why
	}
	host := r.Copy.Host
	switch h, known := st.Hosts.Get(string(host)); {
	case st.HostMode(host) == "":
		return nil, fmt.Sprintf("its replica is on %s, which has left the spec", host)
	case st.HostMode(host) == spec.ModeFenced, known && h.Gone:
		return nil, fmt.Sprintf("its replica is on %s, which is fenced or gone", host)
	case known && h.Unread:
		return nil, fmt.Sprintf("its replica is on %s, which nobody has read since the record was restored", host)
	}
	var lacking, flaws []string
	disks := st.KeptInReplica(in)
	for _, d := range in.ReplicatedDisks() { // A failover takes the copy of a volume that is left out, if there is one.
		isKept := slices.ContainsFunc(disks, func(kept NamedDisk) bool { return kept.Path == d.Path })
		if has := r.Copy.CopyOf(in, d); has == nil && isKept {
			lacking = append(lacking, d.phrase())
		} else if has != nil && has.Doubt != "" {
			flaws = append(flaws, fmt.Sprintf("the replica of %s is in doubt, because %s", d.phrase(), has.Doubt))
		}
	}
	if len(lacking) > 0 {
		flaws = append(flaws, "its replica lacks "+phrase.Join(lacking, "and"))
	}
	if len(lacking) > 0 && len(lacking) == len(disks) {
		return nil, flaws[0]
	}
	return r.Copy, strings.Join(flaws, "; ")
}

// CopyOf returns the copy of an instance's disk that could take its place, or nil.
func (c *ReplicaCopy) CopyOf(in *Instance, d NamedDisk) *ReplicaDisk {
	if has := c.DiskOf(d.Path); has != nil && has.Pool.Dir() == in.PoolOf(d.Disk).Dir() {
		return has
	}
	return nil
}

// IsInDoubt reports whether a disk of the copy has a Doubt. c may be nil.
func (c *ReplicaCopy) IsInDoubt() bool {
	return c != nil && slices.ContainsFunc(c.Disks, func(d ReplicaDisk) bool { return d.Doubt != "" })
}

// ReplicaComparison is a comparison of a disk with its replica that is under way. Each round may add a range to it.
type ReplicaComparison struct {
	Since  time.Time `json:"since"`
	Offset int64     `json:"offset"` // The bytes before it were equal.
}

// ComparedAt returns the oldest Compared of the copy's disks. It is zero if one was never compared.
func (c *ReplicaCopy) ComparedAt() (at time.Time) {
	for i, d := range c.Disks {
		if i == 0 || d.Compared.Before(at) {
			at = d.Compared
		}
	}
	return at
}

// IsComparisonOverdue reports whether a comparison that has begun at some time should have had a successor by now.
// period is spec.Replica.ComparePeriod.
func IsComparisonOverdue(compared time.Time, period time.Duration, now time.Time) bool {
	return now.Sub(compared)/2 > period
}

// IsDueForComparison reports whether the next range of the disk is to be compared. A comparison begins in each period,
// and is spread over half of it, unless it is overdue. A time in the future is a wrong clock's, and delays nothing.
func (d ReplicaDisk) IsDueForComparison(period time.Duration, now time.Time) bool {
	switch since := d.Comparing.Since; {
	case IsComparisonOverdue(d.Compared, period, now), d.Compared.After(now), since.After(now):
		return true
	case since.IsZero():
		return now.Sub(d.Compared) >= period
	default:
		return float64(now.Sub(since))/float64(period/2) >= float64(d.Comparing.Offset)/float64(d.Bytes)
	}
}
