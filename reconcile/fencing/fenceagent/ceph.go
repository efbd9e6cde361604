package fenceagent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Ceph implements hypervisor.Blocklist with the programs ceph and rbd of this machine.
type Ceph struct{}

const blockTime = 10 * 365 * 24 * time.Hour

// Ceph's programs exit with Linux's error numbers.
const (
	exitNotFound = 2
	exitDenied   = 13
)

// ListClients implements hypervisor.Blocklist.
func (Ceph) ListClients(
	ctx context.Context, login hypervisor.CephLogin, volume string,
) (clients hypervisor.CephClients, err error) {
	type client struct{ Address string }
	var status struct{ Watchers []client }
	var locks []client
	image := strings.TrimPrefix(volume, spec.RBDPrefix)
	if err = runCeph(ctx, login, &status, "rbd", "status", "--format=json", "--", image); err == nil {
		err = runCeph(ctx, login, &locks, "rbd", "lock", "ls", "--format=json", "--", image)
	}
	for _, c := range status.Watchers {
		clients.Watchers = append(clients.Watchers, ipOf(c.Address))
	}
	for _, c := range locks {
		clients.Lockers = append(clients.Lockers, ipOf(c.Address))
	}
	return clients, err
}

// ipOf returns the IP address in one of Ceph's, such as "v1:10.0.0.1:0/123". Any other text is returned as it is.
func ipOf(entity string) string {
	text, _, _ := strings.Cut(entity, "/")
	for _, kind := range []string{"v1:", "v2:", "any:"} {
		text = strings.TrimPrefix(text, kind)
	}
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at.Addr().String()
	}
	return entity
}

// Block implements hypervisor.Blocklist.
func (Ceph) Block(ctx context.Context, login hypervisor.CephLogin, address string) error {
	entry, until, err := findEntry(ctx, login, address)
	if err != nil || time.Until(until) > blockTime/2 {
		return err
	}
	// Ceph doesn't prolong an entry. This also shows that the user may let the host in again.
	if err := removeEntry(ctx, login, entry); err != nil {
		return err
	}
	return runCeph(ctx, login, nil, "ceph", "osd", "blocklist", "add", entry, strconv.Itoa(int(blockTime.Seconds())))
}

// Unblock implements hypervisor.Blocklist.
func (Ceph) Unblock(ctx context.Context, login hypervisor.CephLogin, address string) error {
	entry, until, err := findEntry(ctx, login, address)
	if err != nil || until.IsZero() {
		return err
	}
	return removeEntry(ctx, login, entry)
}

// CheckAccess implements hypervisor.Blocklist. It removes an entry that no client can have, since its address is
// reserved for documentation. Ceph checks the capability first, and then finds nothing to do.
func (Ceph) CheckAccess(ctx context.Context, login hypervisor.CephLogin) error {
	if _, err := find("rbd"); err != nil {
		return fmt.Errorf("%w (package ceph-common)", err)
	}
	return removeEntry(ctx, login, "192.0.2.0:1/1")
}

func removeEntry(ctx context.Context, login hypervisor.CephLogin, entry string) error {
	err := runCeph(ctx, login, nil, "ceph", "osd", "blocklist", "rm", entry)
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf(`%w; give client.%s the capability mon 'profile rbd, allow command "osd blocklist"'`,
			err, login.User)
	}
	return err
}

// findEntry returns the entry that stands for all clients at an address, and its end, which is zero if it isn't listed.
func findEntry(
	ctx context.Context, login hypervisor.CephLogin, address string,
) (entry string, until time.Time, err error) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return "", until, err
	}
	entry = netip.AddrPortFrom(ip, 0).String() + "/0"
	var list []struct{ Addr, Until string }
	err = runCeph(ctx, login, &list, "ceph", "osd", "blocklist", "ls", "--format=json")
	for _, e := range list {
		if ipOf(e.Addr) == ip.String() && strings.HasSuffix(e.Addr, ":0/0") {
			until, err = time.Parse("2006-01-02T15:04:05Z0700", e.Until)
		}
	}
	return entry, until, err
}

// FindCeph fails unless this machine has the programs that Ceph runs.
func FindCeph() error {
	_, noCeph := find("ceph")
	_, noRBD := find("rbd")
	return errors.Join(noCeph, noRBD)
}

// runCeph runs a program without this machine's configuration, and decodes the first value that it prints into answer,
// unless that is nil. The key is in its environment, which other users can't read.
func runCeph(ctx context.Context, login hypervisor.CephLogin, answer any, program string, args ...string) error {
	path, err := find(program)
	if err != nil {
		return fmt.Errorf("%w (package ceph-common)", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	var stdout strings.Builder
	var stderr output
	cmd := exec.CommandContext(ctx, path, append([]string{
		"--conf", os.DevNull, "--id", login.User, "-m", strings.Join(login.Monitors, ","),
	}, args...)...)
	cmd.Env = append(environment(), "CEPH_ARGS=--keyring="+os.DevNull+" --key="+strings.TrimSpace(login.Key))
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = "/", &stdout, &stderr, pipeDelay
	err = platform.RunTethered(cmd)
	said := strings.TrimSpace(strings.ReplaceAll(stderr.String(), strings.TrimSpace(login.Key), "(key)"))
	said = said[strings.LastIndexByte(said, '\n')+1:]
	switch code := cmd.ProcessState.ExitCode(); {
	case err == nil && answer == nil:
		return nil
	case err == nil:
		return json.NewDecoder(strings.NewReader(stdout.String())).Decode(answer)
	case ctx.Err() != nil:
		return fmt.Errorf("the cluster doesn't answer the controller's %s: %w", program, ctx.Err())
	case code == exitNotFound && program == "rbd":
		err = hypervisor.ErrNotFound
	case code == exitDenied:
		err = os.ErrPermission
	}
	return fmt.Errorf("%s: %w: %s", program, err, said)
}
