package operation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// stepCopierPrefix is followed by a UUID and a host, which may have a copier for it that reads or sends a stored file.
const stepCopierPrefix = "copier "

// commitCopier returns the UUID for such copiers. It is the guest's if there is one, because hosts keep a log for each.
func (r *Runner) commitCopier(ctx context.Context, hosts ...spec.Address) (string, error) {
	uuid := state.InstanceUUID(r.cluster, spec.Address(r.op.ID), 0)
	if r.inst != nil {
		uuid = r.inst.UUID
	}
	for _, host := range hosts {
		if err := r.commitOnce(ctx, stepCopierPrefix+uuid+" "+string(host)); err != nil {
			return "", err
		}
	}
	return uuid, nil
}

// endCopiers ends the copiers of commitCopier, and with them their temporary files. It waits for no host.
func (r *Runner) endCopiers(ctx context.Context) {
	for _, text := range r.journal().StepsWith(stepCopierPrefix) {
		uuid, host, _ := strings.Cut(text, " ")
		if r.isFenced(spec.Address(host)) {
			continue
		}
		if h, err := r.claimedHost(ctx, spec.Address(host)); err == nil {
			_ = h.EndCopy(ctx, uuid) // It also ends with its connection, and a later copy sweeps its file.
		}
	}
}

// checksumFile reads a whole file on its host, or with a warning through this process.
func (r *Runner) checksumFile(ctx context.Context, at disk.Ref) (none hypervisor.FileSum, err error) {
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return none, err
	}
	uuid, err := r.commitCopier(ctx, at.Host)
	if err != nil {
		return none, err
	}
	progress := r.transferProgress("verifying " + at.Name)
	read, err := h.ChecksumFile(ctx, uuid, at.Pool, at.Name, r.backupBandwidth(), progress)
	if !errors.Is(err, hypervisor.ErrUnsupported) {
		return read, err
	}
	r.warn(fmt.Sprintf("%s is read through the controller: %v", at.Name, err))
	v, err := at.Get(ctx, h)
	if err != nil {
		return none, err
	}
	sum := hypervisor.NewSummer()
	if err := at.Download(ctx, h, sum, func(n int64) { progress(n, v.FileBytes) }); err != nil {
		return none, err
	}
	if read = sum.Finish(); read.Bytes != v.FileBytes {
		return none, fmt.Errorf("%d of the %d bytes of %s have arrived", read.Bytes, v.FileBytes, at.Name)
	}
	return read, nil
}

// describeFile reads a new qcow2 file for a disk of d.Bytes, and gives d its length and checksum.
func (r *Runner) describeFile(ctx context.Context, at disk.Ref, d *state.BackupDisk) error {
	read, err := r.checksumFile(ctx, at)
	if err != nil {
		return err
	}
	d.FileBytes, d.StoredBytes, d.Digest = read.Bytes, read.Bytes, state.PieceDigestPrefix+read.Sum
	return backup.CheckPlain(at.Name, *d, read)
}

// copyProgress returns a callback for a copy and its comparison. It warns if that covers only samples.
func (r *Runner) copyProgress(verb, name string) func(hypervisor.SendProgress) {
	var warned sync.Once
	return func(now hypervisor.SendProgress) {
		activity := verb
		if now.Comparing {
			activity = "comparing"
		}
		if now.Sampling {
			warned.Do(func() {
				r.warn("only samples of the copy of " + name +
					" are compared, because its host's QEMU can't compare disks")
			})
		}
		r.transferProgress(activity+" "+name)(now.Done, now.Total)
	}
}

// fillFromLayers fills a new volume from checked files in one pool, and verifies it; see hypervisor.VolumeCopy. If no
// host reaches both pools, the files are first sent to temporary ones beside the volume.
func (r *Runner) fillFromLayers(ctx context.Context, layers []disk.Ref, bytes int64, to content) error {
	isApart := areApart(layers[0], to.Ref)
	if isApart {
		defer r.endConversions(ctx)
	} else {
		to.Host = nearTo(to.Ref, layers[0]).Host
	}
	c := hypervisor.VolumeCopy{Bytes: bytes, To: hypervisor.Content{Path: to.Path(), Format: to.format}}
	for _, from := range layers {
		if isApart {
			stage, err := r.createStage(ctx, to.Ref, bytes)
			if err == nil {
				err = r.sendStored(ctx, from, stage.Ref)
			}
			if from = stage.Ref; err != nil {
				return err
			}
		}
		c.Below = append(c.Below, from.Path())
	}
	c.From, c.Below = hypervisor.Content{Path: c.Below[0], Format: disk.CopyFormat}, c.Below[1:]
	h, err := r.storageHostFor(ctx, to.Host, to.Pool)
	if err == nil {
		err = r.commitConversion(ctx, to.Ref)
	}
	if err != nil {
		return err
	}
	return h.CopyVolume(ctx, to.Copier(), c, r.copyProgress("copying", layers[0].Name))
}

// areApart reports whether no host reaches both volumes.
func areApart(a, b disk.Ref) bool { return a.Host != b.Host && !a.Pool.Shared && !b.Pool.Shared }

// nearTo refers to a volume through the host of another, if its pool is shared.
func nearTo(at, other disk.Ref) disk.Ref {
	if at.Pool.Shared {
		at.Host = other.Host
	}
	return at
}

// These steps are followed by the name of a file that sendStored fills, before and after the hosts have tried that.
const (
	stepPassingPrefix = "passing "
	stepPassedPrefix  = "passed "
)

// sendStored copies a file byte for byte to another host, and verifies the copy. It goes on the route of migrations, or
// with a warning through this process.
func (r *Runner) sendStored(ctx context.Context, from, to disk.Ref) error {
	err := r.passStored(ctx, from, to)
	if err == nil {
		return r.commitStep(ctx, stepPassedPrefix+to.Name)
	}
	r.env.routes.forget(hostPair{from.Host, to.Host})
	if !errors.Is(err, hypervisor.ErrRefused) { // After any other error, a copier may still write to the file.
		return err
	}
	r.warn(fmt.Sprintf("%s goes through the controller, because %s can't send it to %s: %v",
		from.Name, r.hostName(from.Host), r.hostName(to.Host), err))
	v, err := r.readFile(ctx, from)
	if err != nil {
		return err
	}
	return r.streamFile(ctx, from, to, v)
}

func (r *Runner) passStored(ctx context.Context, from, to disk.Ref) error {
	failed := len(r.journal().StepsWith(stepPassingPrefix)) - len(r.journal().StepsWith(stepPassedPrefix))
	if failed >= maxSendingAttempts {
		return fmt.Errorf("%w: %d copies were begun in vain", hypervisor.ErrRefused, failed)
	}
	req, err := r.sendRequest(ctx, hostPair{from.Host, to.Host})
	if err != nil {
		return err
	}
	source, err := r.storageHostFor(ctx, from.Host, from.Pool)
	if err != nil {
		return err
	}
	uuid, err := r.commitCopier(ctx, from.Host, to.Host)
	if err == nil {
		err = r.commitStep(ctx, stepPassingPrefix+to.Name)
	}
	req.ReadOnly = true
	if err != nil {
		return err
	}
	return from.Send(ctx, source, uuid, to, req, r.copyProgress("sending", from.Name))
}
