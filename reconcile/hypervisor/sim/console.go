package sim

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// OpenConsole prints a greeting and then echoes its input. It may leave a goroutine blocked in rw.Read.
func (c *conn) OpenConsole(ctx context.Context, uuid string, rw io.ReadWriter, force bool) error {
	const method = "OpenConsole"
	cut := c.cutSignal()
	taken, err := call(ctx, c, method, func(t *txn) (chan struct{}, error) {
		return c.host.acquireConsole(uuid, force)
	})
	if err != nil {
		return err
	}
	defer c.releaseConsole(uuid, taken)
	if _, err := fmt.Fprintf(rw, "\r\nsimulated console of domain %s on %s\r\nlogin: ", uuid, c.name); err != nil {
		return fmt.Errorf("%s: %s: %w", c.name, method, err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := io.Copy(writerOnly{rw}, readerOnly{rw})
		ended <- err
	}()
	select {
	case err := <-ended:
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			return fmt.Errorf("%s: %s: %w", c.name, method, err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s: %s: %w", c.name, method, ctx.Err())
	case <-taken:
		return fmt.Errorf("%s: %s: %w: the guest ended, or another user took over", c.name, method, hypervisor.ErrState)
	case <-cut:
		return c.unknownOutcome(method, "the connection was lost")
	case <-c.closed:
		return nil
	}
}

// ConsoleLog returns one line with the guest's boot count, which is a simulated guest's only output.
func (c *conn) ConsoleLog(ctx context.Context, uuid string, limit int64) ([]byte, error) {
	return call(ctx, c, "ConsoleLog", func(*txn) ([]byte, error) {
		d, err := c.host.findDomain(uuid)
		if err != nil || d.Starts == 0 {
			return nil, err
		}
		text := fmt.Appendf(nil, "simulated guest %s, boot %d\r\n", d.Def.Name, d.Starts)
		def := d.currentDef()
		text = fmt.Appendf(text, "vCPUs: %d\r\nmemory: %d MiB\r\ndisks: %d\r\n",
			def.VCPUs, def.MemoryMiB, len(def.Disks))
		return text[max(0, int64(len(text))-limit):], nil
	})
}

// acquireConsole gives the console to one user. The returned channel is closed when that user is disconnected.
func (h *host) acquireConsole(uuid string, force bool) (chan struct{}, error) {
	d, err := h.findDomain(uuid)
	if err != nil {
		return nil, err
	}
	if err := d.requireGuest(); err != nil {
		return nil, fmt.Errorf("domain %s: %w", d.Def.Name, err)
	}
	if h.consoles[uuid] != nil && !force {
		return nil, fmt.Errorf("domain %s: %w: its console is in use", d.Def.Name, hypervisor.ErrState)
	}
	h.disconnectConsole(uuid)
	if h.consoles == nil {
		h.consoles = map[string]chan struct{}{}
	}
	h.consoles[uuid] = make(chan struct{})
	return h.consoles[uuid], nil
}

// disconnectConsole disconnects the user of a console, if any.
func (h *host) disconnectConsole(uuid string) {
	if user := h.consoles[uuid]; user != nil {
		delete(h.consoles, uuid)
		close(user)
	}
}

func (c *conn) releaseConsole(uuid string, mine chan struct{}) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.host.consoles[uuid] == mine {
		delete(c.host.consoles, uuid)
	}
}

// readerOnly and writerOnly hide what else rw can do, so that io.Copy only reads and writes.
type readerOnly struct{ io.Reader }
type writerOnly struct{ io.Writer }
