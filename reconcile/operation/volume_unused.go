package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkVolumeUnused fails if a domain has a volume that the record gives to none. Somebody has attached it by hand, or
// an attachment has taken effect late.
func checkVolumeUnused(ctx context.Context, r *Runner) error {
	if _, err := r.claimedHost(ctx, r.op.From); err != nil {
		return err
	}
	file := r.op.Volume.Path
	for _, host := range append([]spec.Address{r.op.From}, r.otherHostsSeenWith(file)...) {
		h, err := r.host(ctx, host)
		if err != nil {
			return err
		}
		domains, err := h.ListDomains(ctx)
		if err != nil {
			return err
		}
		for _, d := range domains {
			if flags := detachFlags(d, file, host == r.op.From); flags != "" {
				return r.volumeInUseError(d.Name, host, flags)
			}
		}
	}
	return nil
}

// volumeInUseError names the command that takes the operation's volume from a domain.
func (r *Runner) volumeInUseError(domain string, host spec.Address, flags string) error {
	then := "apply again"
	if r.op.Action == state.RestoreVolume { // No later plan has it.
		then = "repeat this restore or revert"
	}
	v, name := r.op.Volume, r.hostName(host)
	return fmt.Errorf("%w: domain %s on %s has %s; if its guest doesn't need it, run `virsh detach-disk %s %s%s` on %s, "+
		"and %s", ErrInvalid, domain, name, v.Address, advise.Quote(domain),
		advise.Quote(strings.TrimPrefix(v.Path, spec.RBDPrefix)), flags, name, then)
}

// otherHostsSeenWith returns the hosts besides the operation's on which a domain had a shared file in the last
// observation.
func (r *Runner) otherHostsSeenWith(file string) (hosts []spec.Address) {
	seen := r.env.Writers.LastObservation()
	if seen == nil || !r.op.Volume.Pool.Shared {
		return nil
	}
	has := func(d observed.Domain) bool {
		return slices.Contains(d.Disks, file) || slices.Contains(d.LiveDisks, file)
	}
	for address, o := range seen.Hosts {
		if address != r.op.From && o.Reachable && !r.isFenced(address) && slices.ContainsFunc(o.Domains, has) {
			hosts = append(hosts, address)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// detachFlags returns the flags with which virsh takes a file from a domain, or "" if the domain isn't in the way. An
// outdated definition of novaplan's own is in the way only if it is off on the operation's host. Plans and sweeps
// correct the others.
func detachFlags(d hypervisor.Domain, file string, isOnOwnHost bool) (flags string) {
	defined := d.Disks
	if d.Next != nil {
		defined = d.Next.Disks
	}
	if d.Power.Active() && slices.Contains(d.Disks, file) {
		flags = " --live"
		if d.Stamp != nil && !d.Stamp.Adopted { // The same apply corrects its definition, and --config would then fail.
			return flags
		}
	} else if d.Stamp != nil && (d.Power.Active() || !isOnOwnHost) {
		return ""
	}
	if d.Persistent && slices.Contains(defined, file) {
		flags += " --config"
	}
	return flags
}
