package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
)

// addLayered adds the copies with the layers of a move onto a replica, which a domain may have lost. Without its layer,
// a disk lacks the last writes, or is half merged. If it was written after its layer, the two may not fit any more.
func (s *survey) addLayered(ctx context.Context) {
	for _, bare := range slices.Clone(s.copies) {
		c := &guestCopy{in: bare.in, finishes: bare.finishes, origin: "with the overlays of a move onto its replica"}
		for i, d := range bare.in.Disks {
			for _, l := range s.in.LayersOn([]state.Disk{d}) {
				base, top := bare.in.Hosted(d), bare.in.LayerFile(l)
				s.readFile(ctx, base)
				s.readFile(ctx, top)
				if _, isUsed := bare.merges[i]; !isUsed && s.files[top.Key()].exists {
					used := d
					used.Path = l.Top
					c.merge(i, used)
					c.layers = append(c.layers, l.Top)
					c.doubted = c.doubted || s.files[base.Key()].Modified > s.files[top.Key()].Modified
					bare.doubted = bare.doubted || l.Needed || bare.domain == nil
				}
			}
		}
		if len(c.layers) == 0 {
			continue
		}
		for i, used := range bare.merges {
			c.merge(i, used)
		}
		c.layers = append(c.layers, bare.layers...)
		if c.doubted {
			c.origin += ", which are out of date if the guest has run without them"
		}
		if bare.doubted {
			bare.origin += ", but without an overlay: it may lack the last writes, or be half merged"
		}
		s.add(c)
	}
}

// doubtEmptied doubts the copies that have a disk without the layer that has pulled it in, and may be overwriting it.
func (s *survey) doubtEmptied() {
	for _, c := range s.copies {
		for i, d := range c.in.Disks {
			if _, isMerged := c.merges[i]; !isMerged && !c.doubted && hasFile(s.emptied, c.in.Hosted(d)) {
				c.doubted, c.origin = true, c.origin+", but without an overlay: it may be half merged"
			}
		}
	}
}

// isOnReplica reports whether a copy has a file of the guest's replica, or of one that was given up, although the open
// operation hasn't made that its disk. A definition that arrives late brings that about, and so does a move that has to
// make another round.
func (s *survey) isOnReplica(c *guestCopy) bool {
	r := s.st.ReplicaOf(s.in)
	isMerging := r != nil && r.Copy != nil &&
		slices.ContainsFunc(r.Copy.Disks, func(d state.ReplicaDisk) bool { return d.Layer != "" })
	return (!c.finishes || isMerging) && slices.ContainsFunc(c.data(), func(f state.HostedDisk) bool {
		for _, trash := range s.st.Trash.Prefix(s.in.UUID) {
			if trash.IsReplica() && trash.Host == f.Host &&
				slices.ContainsFunc(trash.Disks, func(d state.Disk) bool { return d.Path == f.Disk.Path }) {
				return true
			}
		}
		return s.isReplicaFile(f)
	})
}

func (s *survey) isReplicaFile(f state.HostedDisk) bool {
	return s.st.ReplicaOf(s.in).Has(f.Host, f.Disk.Path)
}

// doubtReplica says that a copy stands on a replica, and takes back the claim that it is complete: a definition proves
// nothing about files that rounds write to. Only a guest that is active there can still be kept, and counts as a copy
// that may have writes of its own.
func (s *survey) doubtReplica(c *guestCopy) {
	if !s.isOnReplica(c) {
		return
	}
	c.origin = "its replica, which is older than its disks and may be half merged"
	switch {
	case c.integrity == wire.CopyIncomplete:
	case c.domain.hasMemory(), !slices.ContainsFunc(c.data(), s.isReplicaFile): // It may have run there.
		c.integrity = wire.CopyUnknown
	default:
		c.integrity, c.filled = wire.CopyIncomplete, false
	}
}

// staysReplica reports whether a file is the replica's, and part of no copy that the guest can have used.
func (s *survey) staysReplica(f state.HostedDisk) bool {
	return s.isReplicaFile(f) && !slices.ContainsFunc(s.copies, func(c *guestCopy) bool {
		return c.filled && hasFile(c.data(), f)
	})
}

// replicaEffects says what keeping a copy means for the guest's replica.
func (s *survey) replicaEffects(c *guestCopy) []string {
	replica, _ := s.st.StartableReplica(s.in)
	switch {
	case replica == nil || c.finishes && s.op.Action == state.Migrate && !s.op.Kind.FromDead():
		return nil
	case c.in.Host != s.in.Host, len(c.merges) > 0,
		replica.Covers(s.st.KeptInReplica(s.in)) && !replica.Covers(s.st.KeptInReplica(c.in)),
		slices.ContainsFunc(s.unkeptFiles(c), s.isReplicaFile):
		return []string{"Its replica is given up, and has to be made anew."}
	case c.id == wire.NoCopy || s.unread[c.in.Host] != nil:
		return []string{fmt.Sprintf("Its replica on %s keeps the data of %s. Once %s is fenced, %s starts it there.",
			s.hostName(replica.Host), phrase.Time(replica.At), s.hostName(s.in.Host),
			advise.Command("restore -replica %s", s.in.Address))}
	}
	return nil
}
