package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func (rd *round) runInOperation(ctx context.Context) error {
	if rd.replica == nil {
		return fmt.Errorf("%w: %s has no replica any more", hostwork.ErrInvalid, rd.Instance.Address)
	}
	return rd.run(ctx)
}

// Settle makes the bases alone the disks of the replica, and returns them. It needs only their host, and may be
// repeated. The bases lose their fingerprints, because the operation is about to write to them.
func (w Work) Settle(ctx context.Context) (*state.ReplicaCopy, error) {
	rd := w.newRound()
	if rd.replica == nil || rd.replica.Copy == nil {
		return nil, brokenReplicaError("the replica has no copy of the disks")
	}
	if rd.replica.Copy.IsInDoubt() && !rd.use.AcceptsDoubt {
		return nil, brokenReplicaError("the replica is in doubt")
	}
	host := rd.replica.Copy.Host
	err := rd.endCopier(ctx, host)
	if err == nil {
		err = rd.checkFiles(ctx)
	}
	if err == nil {
		err = rd.merge(ctx)
	}
	if err == nil {
		err = rd.note(ctx, func(n *state.ReplicaNote) {
			rd.spendNext(n)
			for i := range n.Copy.Disks {
				n.Copy.Disks[i].Fingerprint = ""
			}
		})
	}
	if err == nil {
		err = rd.deleteSpent(ctx, host)
	}
	if errors.Is(err, hypervisor.ErrNotFound) && !errors.Is(err, errReplicaBroken) { // It may be a pool that is missing.
		return nil, errors.New(err.Error())
	}
	if err != nil {
		return nil, err
	}
	return rd.replica.Copy, nil
}

// isUnsettled reports whether a disk's base is yet to get its layer or its fingerprint.
func isUnsettled(d state.ReplicaDisk) bool { return d.Layer != "" || d.Fingerprint == "" }

// fingerprintTop returns the present value for ReplicaDisk.Fingerprint, and fails if the file is missing.
func (rd *round) fingerprintTop(ctx context.Context, host spec.Address, d state.ReplicaDisk) (string, error) {
	top := disk.At(host, d.Pool, cmp.Or(d.Layer, d.Base))
	fingerprint, err := rd.Fingerprint(ctx, top)
	if err == nil && fingerprint == "" {
		err = fmt.Errorf("%s on %s has vanished", top.Path(), rd.HostName(host))
	}
	return fingerprint, err
}

// merge writes the layers of the copy into their bases, notes that, and deletes them. The layers of earlier rounds are
// deleted first, so that a late merge of one finds nothing to put over newer data.
func (rd *round) merge(ctx context.Context) error {
	c := rd.replica.Copy
	// Files in doubt stay as they are, unless a person wants the guest on them.
	needsMerge := func(d state.ReplicaDisk) bool { return isUnsettled(d) && (d.Doubt == "" || rd.use.AcceptsDoubt) }
	if !slices.ContainsFunc(c.Disks, needsMerge) {
		return nil
	}
	if err := rd.deleteSpent(ctx, c.Host); err != nil {
		return err
	}
	merged := slices.Clone(c.Disks)
	var spent []state.ReplicaFile
	for i, d := range c.Disks {
		if !needsMerge(d) {
			continue
		}
		var err error
		if d.Layer != "" {
			err = rd.inTurn(ctx, turnKey{to: c.Host}, func(ctx context.Context) error { return rd.mergeDisk(ctx, c.Host, d) })
			spent = append(spent, state.ReplicaFile{Host: c.Host, Pool: d.Pool, Path: d.Layer})
		}
		if err == nil {
			merged[i].Layer = ""
			merged[i].Fingerprint, err = rd.fingerprintTop(ctx, c.Host, merged[i])
		}
		if err != nil {
			return err
		}
	}
	var next *state.ReplicaRound
	if rd.hasCopied && rd.scheduler != nil && rd.scheduler.keepsOn && !rd.isOff { // This saves the next round a note.
		rd.slot.unused = hostwork.NewToken()
		next = rd.nameRound(rd.slot.unused)
	}
	err := rd.note(ctx, func(n *state.ReplicaNote) {
		n.Copy.Disks, n.Spent, n.Next = merged, append(n.Spent, spent...), cmp.Or(next, n.Next)
	})
	if err != nil {
		return err
	}
	return rd.deleteSpent(ctx, c.Host)
}

// mergeDisk merges one layer, unless a domain has one of the two files.
func (rd *round) mergeDisk(ctx context.Context, host spec.Address, d state.ReplicaDisk) error {
	rd.DoubtClaims()
	h, err := rd.StorageHost(ctx, host, disk.HostPool(d.Pool))
	if err != nil {
		return err
	}
	domains, err := h.ListDomains(hypervisor.WithMaxAge(ctx, time.Minute))
	if err != nil {
		return err
	}
	for _, domain := range domains {
		files := slices.Concat(domain.Disks, domain.PatchedDisks)
		if domain.Next != nil {
			files = append(files, domain.Next.Disks...)
		}
		if slices.Contains(files, d.Base) || slices.Contains(files, d.Layer) {
			return fmt.Errorf("domain %s on %s has the replica's %s as a disk: `virsh undefine` removes it",
				domain.Name, rd.HostName(host), disk.NameOf(d.Base))
		}
	}
	if err := cmp.Or(rd.endCopier(ctx, host), rd.CheckLeader()); err != nil || mutant.SkipMerge {
		return err
	}
	return h.MergeLayer(ctx, rd.roundCopierUUID(), hypervisor.Layer{Base: d.Base, Top: d.Layer},
		func(now hypervisor.JobProgress) { rd.ReportBytes("merging "+disk.NameOf(d.Of), now) })
}

// endCopier ends the sending or the merge that an earlier round may have left on a host.
func (rd *round) endCopier(ctx context.Context, host spec.Address) error {
	if rd.hasCopied {
		return nil
	}
	h, err := rd.ClaimedHost(ctx, host)
	if err != nil {
		return err
	}
	return h.EndCopy(ctx, rd.roundCopierUUID())
}

// deleteSpent deletes the spent files on a host. A former base that a domain uses stays, and holds nothing up.
func (rd *round) deleteSpent(ctx context.Context, host spec.Address) error {
	files := slices.DeleteFunc(rd.undeleted(rd.replica.Spent), func(f state.ReplicaFile) bool { return f.Host != host })
	if len(files) == 0 {
		return nil
	}
	if err := rd.endCopier(ctx, host); err != nil {
		return err
	}
	for _, f := range files {
		if err := rd.deleteReplicaFile(ctx, f); errors.Is(err, disk.ErrInUse) {
			rd.Log.Debug("a file that the replica no longer needs stays", "error", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// deleteReplicaFile deletes a file. Unless the round has just used its pool, it verifies that: the answer for a missing
// pool is that for a missing file.
func (rd *round) deleteReplicaFile(ctx context.Context, f state.ReplicaFile) error {
	at := disk.At(f.Host, f.Pool, f.Path)
	h, err := rd.StorageHost(ctx, at.Host, at.Pool)
	if err == nil {
		err = disk.Delete(ctx, h, at.Pool, at.Name)
	}
	if err == nil && !rd.hasCopied {
		rd.DoubtPool(at.Host, at.Pool)
		var exists bool
		if exists, err = rd.FileExists(ctx, at); exists {
			err = fmt.Errorf("%s on %s is still there after its deletion", f.Path, rd.HostName(f.Host))
		}
	}
	if err == nil {
		rd.slot.gone = append(rd.slot.gone, f)
	}
	return err
}
