package operation

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// stepSendingPrefix is committed with an attempt's token before the hosts may have copiers for it.
const stepSendingPrefix = "sending "

// maxSendingAttempts is how many attempts try the way between the hosts, which may accept connections and then stall.
const maxSendingAttempts = 3

// fillCopy copies the file v of disk i to the migration's destination, and verifies the copy. In a cold migration it
// goes from host to host, or with a warning through this process. A config drive is too small to gain from that.
func (r *Runner) fillCopy(ctx context.Context, i int, from, to disk.Ref, v hypervisor.Volume) error {
	if r.op.Kind == state.Cold && r.inst.Disks[i].Role != string(hypervisor.DiskConfig) && !r.relaying {
		err := r.sendFile(ctx, from, to, v)
		if err != nil {
			r.env.routes.forget(r.hostPair())
		}
		if !errors.Is(err, hypervisor.ErrRefused) { // After any other error, a copier may still write to the file.
			return err
		}
		r.relaying = true
		r.warn(fmt.Sprintf("its disks go through the controller, because %s can't send them to %s: %v",
			r.hostName(from.Host), r.hostName(to.Host), err))
	}
	return r.streamFile(ctx, from, to, v)
}

// sendFile is streamFile on the route of live migrations.
func (r *Runner) sendFile(ctx context.Context, from, to disk.Ref, v hypervisor.Volume) error {
	if earlier := len(r.journal().Attempts()) - 1; earlier >= maxSendingAttempts {
		return fmt.Errorf("%w: %d copies were begun in vain", hypervisor.ErrRefused, earlier)
	}
	req, err := r.sendRequest(ctx, r.hostPair())
	if err != nil {
		return err
	}
	source, err := r.storageHostFor(ctx, from.Host, from.Pool)
	if err != nil {
		return err
	}
	if err := r.commitOnce(ctx, stepSendingPrefix+r.lastAttempt()); err != nil {
		return err
	}
	if backing := r.backing.Path; v.BackingPath != "" && v.BackingPath != backing {
		req.EditHeader = func(head io.Reader) (io.Reader, error) { return disk.Rebase(head, v.BackingPath, backing) }
	}
	return from.Send(ctx, source, r.inst.UUID, to, req, func(now hypervisor.SendProgress) {
		activity := "sending "
		if now.Sampling {
			activity = "comparing samples of "
		} else if now.Comparing {
			activity = "comparing "
		}
		r.transferProgress(activity+v.Name)(now.Done, now.Total)
	})
}

// sendRequest returns the way on which files go between two hosts.
func (r *Runner) sendRequest(ctx context.Context, pair hostPair) (hypervisor.SendRequest, error) {
	route, err := r.findRoute(ctx, pair)
	if err != nil {
		return hypervisor.SendRequest{}, err
	}
	settings := &r.desired.Spec.Migration
	way := RouteRequest(settings, r.desired.Index.Hosts[pair.to])
	return hypervisor.SendRequest{
		Dest: way.Dest, Address: route.Address, Encryption: way.Encryption,
		BandwidthMiBps: int64(settings.BandwidthMiBps),
	}, nil
}

// endSending ends the copiers of an attempt that broke off. They end with their controller's connections, but a host
// can take long to notice a controller that has lost its network, and meanwhile they lock the files.
func (r *Runner) endSending(ctx context.Context) error {
	if len(r.journal().Attempts()) == 0 || !r.isCommitted(stepSendingPrefix+r.lastAttempt()) || r.hasCompleteCopy() {
		return nil
	}
	for _, host := range []spec.Address{r.op.From, r.op.To} {
		if r.isFenced(host) {
			continue
		}
		err := r.changeDomain(ctx, host, func(h hypervisor.Host) error { return h.EndCopy(ctx, r.inst.UUID) })
		if err != nil {
			return err
		}
	}
	return nil
}
