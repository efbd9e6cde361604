package operation

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// replugStep follows a new definition: it has the guest's NICs in other networks perhaps. There is nothing to undo, for
// the definition that the guest had is gone by then.
func replugStep() Step {
	return Step{
		Name: "replug", Does: "Plug the NICs of a running guest in where its definition has them. " +
			"What the host refuses comes with the next start.",
		Is: isReplugged, Do: replug,
	}
}

func isReplugged(ctx context.Context, j *Job) (bool, error) {
	wrong, err := j.misplugged(ctx)
	return err == nil && len(wrong) == 0, err
}

// misplugged returns the NICs of a running guest that are plugged into something else than they are to be.
func (j *Job) misplugged(ctx context.Context) ([]hypervisor.NIC, error) {
	d, err := j.here(ctx)
	if err != nil || !d.Power.Active() {
		return nil, err
	}
	want, err := j.nics(j.inst, j.inst.Host)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(want, func(nic hypervisor.NIC) bool {
		i := slices.Index(d.MACs, strings.ToLower(nic.MAC))
		return i < 0 || i >= len(d.Plugs) || d.Plugs[i] == hypervisor.Plug{Kind: nic.Kind, Source: nic.Source}
	}), nil
}

func replug(ctx context.Context, j *Job) error {
	wrong, err := j.misplugged(ctx)
	if err != nil {
		return err
	}
	for _, nic := range wrong {
		err := j.act(ctx, j.inst.Host, func(h hypervisor.Host) error { return h.PlugNIC(ctx, j.inst.UUID, nic) })
		if errors.Is(err, hypervisor.ErrRefused) || errors.Is(err, hypervisor.ErrUnsupported) ||
			errors.Is(err, hypervisor.ErrNotFound) {
			j.log.Info("a NIC is plugged in elsewhere from the next start", "instance", string(j.inst.Address),
				"mac", nic.MAC, "source", nic.Source, "error", err)
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}
