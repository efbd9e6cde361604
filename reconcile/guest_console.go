package reconcile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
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
	h, d, err := c.findDomain(ctx, address)
	if err != nil {
		return err
	}
	return h.OpenDisplay(ctx, d.UUID, hypervisor.VNC, rw)
}

// SPICE copies between rw and one channel of the instance's SPICE server until either ends or ctx does.
func (c *Controller) SPICE(ctx context.Context, address spec.Address, rw io.ReadWriter) error {
	h, d, err := c.findDomain(ctx, address)
	if err != nil {
		return err
	}
	if d.Power.Active() && !d.SPICE {
		return fmt.Errorf("%s was started without SPICE: %w: use VNC, or apply display = \"spice\" and run %s",
			address, hypervisor.ErrState, advise.Command("reboot %s", address))
	}
	return h.OpenDisplay(ctx, d.UUID, hypervisor.SPICE, rw)
}

// HasSPICE reports whether the instance's domain has a SPICE server. It asks the host, because an edit of the spec
// applies only from the guest's next start.
func (c *Controller) HasSPICE(ctx context.Context, address spec.Address) (bool, error) {
	h, uuid, err := c.hostOf(ctx, address)
	if err != nil {
		return false, err
	}
	d, err := h.GetDomain(ctx, uuid)
	return d.SPICE, err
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

// domainSearchTimeout limits how long findDomain waits for the other hosts.
const domainSearchTimeout = 10 * time.Second

// findDomain returns an instance's domain and its host. If the recorded host doesn't have it, the other hosts are
// asked: a command without a server reads the record only once, and the guest may have migrated since.
func (c *Controller) findDomain(ctx context.Context, address spec.Address) (hypervisor.Host, hypervisor.Domain, error) {
	h, uuid, err := c.hostOf(ctx, address)
	if err != nil {
		return nil, hypervisor.Domain{}, err
	}
	d, err := h.GetDomain(ctx, uuid)
	if !errors.Is(err, hypervisor.ErrNotFound) {
		return h, d, err
	}
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	var wait sync.WaitGroup
	for host := range c.rec.State().Hosts.All() {
		other, openErr := c.hosts.Host(ctx, spec.Address(host))
		if openErr != nil {
			continue
		}
		wait.Go(func() {
			search, stop := context.WithTimeout(search, hypervisor.Allow(other, domainSearchTimeout))
			defer stop()
			if found, readErr := other.GetDomain(search, uuid); readErr == nil && found.Power.Active() {
				first.Do(func() { h, d, err = other, found, nil })
				cancel()
			}
		})
	}
	wait.Wait()
	return h, d, err
}
