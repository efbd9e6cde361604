package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/connections"
	"github.com/novaplan/novaplan/spec"
)

// The methods in this file tell a member what it would lack as the leader, under the applied spec. They change
// nothing, and work on a follower. Each line that they return has its remedy after a line break.

// CheckOwnFolders returns a line for each folder in which this machine can't make or read backups.
func (c *Controller) CheckOwnFolders(ctx context.Context) (lines []string) {
	st := c.rec.State()
	instances := withBackupFolders(st, nil)
	faults, told := c.findFolderFaults(ctx, st, instances), map[string]bool{}
	for _, in := range instances {
		folder, fault := state.FolderStore(in.Backup.Folder, in.Address.Tenant()).Folder, faults[in.Address]
		if fault != "" && !told[folder] && !told[fault] {
			told[folder], told[fault] = true, true
			lines = append(lines, fault+"\ngive all servers the same storage as backup_dir, and the same access to it")
		}
	}
	return lines
}

// CheckOwnAgents returns what this machine lacks to fence hosts. It contacts no device, because many allow only one
// session, which the leader may need.
func (c *Controller) CheckOwnAgents(ctx context.Context) (lines []string) {
	st := c.rec.State()
	whole := st.Whole()
	if !whole.Fencing.Enabled {
		return nil
	}
	told := map[string]bool{} // by agent
	for i := range whole.Hosts {
		for _, d := range slices.DeleteFunc(st.FenceDevices(&whole.Hosts[i]), state.FenceDevice.IsLease) {
			if told[d.Agent] {
				continue
			}
			if err := c.checkAgent(ctx, &whole.Hosts[i], d); err != nil {
				told[d.Agent], lines = true, append(lines, err.Error())
			}
		}
	}
	return lines
}

func (c *Controller) checkAgent(ctx context.Context, h *spec.Host, d state.FenceDevice) error {
	if err := c.fencer.CheckSettings(ctx, h, d); errors.Is(err, hypervisor.ErrNoAgent) ||
		errors.Is(err, hypervisor.ErrSwitchSettings) {
		return fmt.Errorf("it can't fence: %w\ninstall the same fence agents there as on the other servers", err)
	}
	for name, secret := range d.Options {
		if spec.FenceOptionKey(name) != "identity_file" {
			continue
		}
		if path, err := c.unseal(secret); err == nil && !isReadable(path) { // The path is sealed, so no line names it.
			return fmt.Errorf("it can't read the identity_file of the fence block of %s\n"+
				"copy that file there, for the server's user", h.Address)
		}
	}
	return nil
}

func isReadable(path string) bool {
	f, err := os.Open(path)
	return err == nil && f.Close() == nil
}

// CheckOwnScheduler returns a line if this machine can't connect to the external scheduler. It sends no request.
func (c *Controller) CheckOwnScheduler(ctx context.Context) []string {
	at, err := url.Parse(c.rec.State().Whole().Scheduler.External)
	if err != nil || at.Host == "" {
		return nil
	}
	address := net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), at.Scheme))
	conn, err := (&net.Dialer{Timeout: c.opts.Connect}).DialContext(ctx, "tcp", address)
	if err != nil {
		return []string{"it can't connect to the external scheduler at " + at.Host +
			"\ngive it a route there; a scheduler on loopback has to run on every server"}
	}
	_ = conn.Close() // Nothing was sent.
	return nil
}

// TryLogin fails unless this machine can read a host. It keeps no connection, each of which may cost an ssh process.
func (c *Controller) TryLogin(ctx context.Context, host *spec.Host) error {
	h, err := c.driver.Open(ctx, connections.TargetOf(host))
	if err == nil {
		defer h.Close()
		_, err = timed.Wrap(h, timed.Limits{Call: c.opts.Connect}).GetClaim(ctx)
	}
	if err == nil || errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	return errors.New(hypervisor.UnreachableReason(err))
}
