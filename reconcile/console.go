package reconcile

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Console copies between rw and the instance's serial port until either closes or ctx ends. If the port is in use it
// returns hypervisor.ErrState, unless force is set, which disconnects the other user.
func (c *Controller) Console(ctx context.Context, address spec.Address, rw io.ReadWriter, force bool) error {
	h, uuid, err := c.hostOf(ctx, address)
	if err != nil {
		return err
	}
	if err := h.OpenConsole(ctx, uuid, rw, force); err != nil {
		return fmt.Errorf("console of %s: %w", address, err)
	}
	return nil
}

// ConsoleLog returns the end of the instance's serial output, at most limit bytes.
func (c *Controller) ConsoleLog(ctx context.Context, address spec.Address, limit int64) ([]byte, error) {
	h, uuid, err := c.hostOf(ctx, address)
	if err != nil {
		return nil, err
	}
	return h.ConsoleLog(ctx, uuid, limit)
}

// Display copies between rw and the instance's VNC server until either ends or ctx does.
func (c *Controller) Display(ctx context.Context, address spec.Address, rw io.ReadWriter) error {
	h, uuid, err := c.hostOf(ctx, address)
	if err != nil {
		return err
	}
	return h.OpenDisplay(ctx, uuid, rw)
}

// hostOf returns the host of an instance and the UUID of its domain there.
func (c *Controller) hostOf(ctx context.Context, address spec.Address) (hypervisor.Host, string, error) {
	inst, ok := c.rec.State().Instances.Get(string(address))
	if !ok {
		return nil, "", fmt.Errorf("%s is not in the record: nothing of that address was created", address)
	}
	h, err := c.hosts.Host(ctx, inst.Host)
	return h, inst.UUID, err
}
