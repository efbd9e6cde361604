package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// errReplicaBroken matches the error for a replica that has lost a file, or whose file somebody else has written to. By
// then the record has stopped counting on that file.
var errReplicaBroken = errors.New("the replica is broken")

// brokenReplicaError is an errReplicaBroken that says what is wrong.
type brokenReplicaError string

func (e brokenReplicaError) Error() string { return string(e) }

func (e brokenReplicaError) Unwrap() []error {
	return []error{errReplicaBroken, hostwork.ErrInvalid, hypervisor.ErrNotFound}
}

// isWrittenSince reports whether the present fingerprint of a disk's top file shows a write. After an undone failover
// the record has several fingerprints, of which only one can match, because each covers a path.
func isWrittenSince(d state.ReplicaDisk, now string) bool {
	return d.Fingerprint != "" && !slices.Contains(strings.Fields(d.Fingerprint), now)
}

// damage is what is wrong with the files of a disk's copy.
type damage struct {
	why    string // a clause, or "" if nothing is
	isLost bool   // no guest could start on them
}

// checkFiles looks at the files of the copy, and puts back the images that they stand on. A disk that has lost a file
// leaves the copy, and one whose file was written to is in doubt. It then returns errReplicaBroken.
func (rd *round) checkFiles(ctx context.Context) error {
	c := rd.replica.Copy
	kept, lost, why := new(*c), new(*c), ""
	kept.Disks, lost.Disks = nil, nil
	for _, d := range c.Disks {
		found, err := rd.findDamage(ctx, c.Host, d)
		if err != nil {
			return err
		}
		if why = cmp.Or(why, found.why); found.isLost {
			lost.Disks = append(lost.Disks, d)
		} else {
			d.Doubt = cmp.Or(d.Doubt, found.why)
			kept.Disks = append(kept.Disks, d)
		}
	}
	if why == "" {
		return nil
	}
	if len(kept.Disks) == 0 {
		kept = nil
	}
	err := rd.note(ctx, func(n *state.ReplicaNote) {
		n.Copy, n.Lost, n.Event = kept, lost.Files(), "its replica needs a full copy, because "+why
	})
	if err != nil {
		return err
	}
	if kept != nil && rd.use.IsFailover {
		return brokenReplicaError(fmt.Sprintf("its replica isn't used unasked, because %s; %s starts it there",
			why, advise.Command("restore -replica %s", rd.Instance.Address)))
	}
	return brokenReplicaError("its replica can't be used, because " + why)
}

// findDamage returns what is newly wrong with the files of a disk.
func (rd *round) findDamage(ctx context.Context, host spec.Address, d state.ReplicaDisk) (found damage, err error) {
	h, err := rd.StorageHost(ctx, host, disk.HostPool(d.Pool))
	if err != nil {
		return found, err
	}
	for _, file := range slices.Compact([]string{d.Base, cmp.Or(d.Layer, d.Base)}) {
		at := disk.At(host, d.Pool, file)
		now, err := rd.Fingerprint(ctx, at)
		if err == nil && now == "" { // A pool that isn't there shows no files either.
			if _, err = h.EnsurePool(ctx, at.Pool); err == nil {
				now, err = rd.Fingerprint(ctx, at)
			}
		}
		switch {
		case err != nil:
			return found, err
		case now == "":
			return damage{fmt.Sprintf("%s on %s is gone", file, rd.HostName(host)), true}, nil
		case file == cmp.Or(d.Layer, d.Base) && d.Doubt == "" && isWrittenSince(d, now):
			found.why = fmt.Sprintf("%s on %s has another length or mtime than its last round left", file,
				rd.HostName(host))
		}
	}
	if lack, err := rd.checkBacking(ctx, h, disk.At(host, d.Pool, d.Base), d.Of); err != nil || lack != "" {
		return damage{lack, true}, err
	}
	return found, nil
}

// checkBacking puts back the cached image that a base stands on, as one does that was the guest's disk before a move.
// It returns a clause if the base lacks its backing file for good. A failover fails instead, and keeps the replica,
// because that may be the only copy, and a person may still find the file.
func (rd *round) checkBacking(ctx context.Context, h hypervisor.Host, base disk.Ref, of string) (string, error) {
	v, err := base.Get(withoutScan(ctx), h)
	if errors.Is(err, hypervisor.ErrNotFound) { // The pool's last scan may be older than the base.
		v, err = base.Get(ctx, h)
	}
	if err != nil || v.BackingPath == "" {
		return "", err
	}
	present, err := rd.Fingerprint(ctx, base.Backing(v))
	if err != nil {
		return "", err
	}
	if present != "" { // The pool's last scan then tells whether it is complete.
		if image, err := rd.FindLostImage(withoutScan(ctx), base); err != nil || image.Name == "" {
			return "", err
		}
	}
	image, err := rd.FindLostImage(ctx, base)
	lack := fmt.Sprintf("%s, the backing file of %s, is gone from %s", v.BackingPath, base.Name, rd.HostName(base.Host))
	switch n := slices.IndexFunc(rd.Instance.Disks, func(d state.Disk) bool { return d.Path == of }); {
	case err != nil, image.Name == "" && present != "":
		return "", err
	case image.Name != "" && n >= 0:
		err := rd.PutImageBack(ctx, rd.Instance, rd.Instance.Disks[n], image)
		if !errors.Is(err, hostwork.ErrInvalid) || rd.use.IsFailover {
			return "", err
		}
	case rd.use.IsFailover:
		return "", fmt.Errorf("%w: %s: put it back, or %s restores a backup", hostwork.ErrInvalid, lack,
			advise.Command("restore %s", rd.Instance.Address))
	}
	return lack, nil
}

// doubtedFiles returns the files of a copy's disks that are in doubt. c may be nil.
func doubtedFiles(c *state.ReplicaCopy) []state.ReplicaFile {
	if c == nil {
		return nil
	}
	doubted := *c
	doubted.Disks = slices.DeleteFunc(slices.Clone(c.Disks), func(d state.ReplicaDisk) bool { return d.Doubt == "" })
	return doubted.Files()
}
