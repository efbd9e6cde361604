package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// SetPassword sets the password of a user of a running guest, through its agent. It is no operation, because the record
// would then have to hold the password. What the guest or its state refuses is a *state.Refusal.
func (c *Controller) SetPassword(ctx context.Context, address spec.Address, user, password string) error {
	refuse := func(format string, args ...any) error {
		return &state.Refusal{Code: state.WrongPhase,
			Message: fmt.Sprintf("%s gets no password: ", address) + fmt.Sprintf(format, args...)}
	}
	st := c.rec.State()
	in, ok := st.Instances.Get(string(address))
	if !ok {
		return refuse("it is on no host")
	}
	if want := st.Desired.Index.Instances[address]; want != nil && want.Locked != "" {
		return refuse("it is locked; remove `locked` from its block, and apply that first")
	}
	if in.Rescued() {
		return refuse("it runs its rescue system; log in there, mount its own disk, and run passwd with chroot")
	}
	h, err := c.fleet.OpenClaimed(ctx, st, in.Host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, in.UUID)
	if err != nil {
		return err
	} else if d.Power != hypervisor.PowerRunning {
		return refuse("it is %s, and only a running guest's agent can set one", d.Power)
	}
	switch err := h.SetPassword(ctx, in.UUID, user, password); {
	case errors.Is(err, hypervisor.ErrAgentLate), errors.Is(err, hypervisor.ErrUnknown):
		return fmt.Errorf("%s may or may not get the new password: %w; try to log in with it, or repeat the command",
			address, err)
	case errors.Is(err, hypervisor.ErrAgentSilent):
		return refuse("%v. %s", err, operation.AdviseRescue(in, "run passwd with chroot"))
	case errors.Is(err, hypervisor.ErrNoChpasswd):
		return refuse("%v; install that in the guest", err)
	case errors.Is(err, hypervisor.ErrNoUser):
		return refuse("%v", err)
	case errors.Is(err, hypervisor.ErrRefused): // Linux's agent doesn't say why chpasswd has failed.
		return refuse("%v; check that it has a user of that name", err)
	default:
		return err
	}
}
