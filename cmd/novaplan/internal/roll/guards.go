package roll

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
)

// checkCommand refuses, before anything moves, a way of servicing the named hosts that can't work or could reach
// another machine.
func (d *driver) checkCommand(ctx context.Context, hosts []string) error {
	if d.opts.Command == "" && isNullDevice(d.c.In) {
		return errors.New("can't ask when a host is serviced, because there is no input: give a command with -run")
	}
	if !strings.Contains(d.opts.Command, "HOST_ADDRESS") {
		return nil
	}
	status, err := d.session.Status(ctx, wire.StatusRequest{})
	if err != nil {
		return err
	}
	count := map[string]int{}
	for _, h := range status.Hosts {
		count[addressOf(h.URI)]++
	}
	for _, h := range status.Hosts {
		if a := addressOf(h.URI); (a == "" || count[a] > 1) &&
			(slices.Contains(hosts, h.Name) || slices.Contains(hosts, h.Address)) {
			return &wire.Error{Code: wire.CodeInvalid,
				Message: fmt.Sprintf("%s has no HOST_ADDRESS of its own: its URI is %s", h.Name, h.URI),
				Detail: []string{
					"The command could reach another machine. Use $HOST, with an entry in ~/.ssh/config.",
				}}
		}
	}
	return nil
}

// addressOf returns the machine in a URI, or "" if that depends on who connects.
func addressOf(uri string) string {
	u, err := url.Parse(uri)
	if err != nil || u.Hostname() == "localhost" {
		return ""
	}
	if ip, err := netip.ParseAddr(u.Hostname()); err == nil && ip.IsLoopback() {
		return ""
	}
	return u.Hostname()
}

func isNullDevice(in any) bool {
	file, ok := in.(*os.File)
	if !ok {
		return false
	}
	is, err := file.Stat()
	null, nullErr := os.Stat(os.DevNull)
	return err == nil && nullErr == nil && os.SameFile(is, null) && !term.IsTerminal(file.Fd())
}

// lock waits until no other roll of this fleet and user runs on this machine, nor a command that one has left behind.
// Such a command could reboot a host after it has guests again. Each command holds the lock for as long as it runs.
func (d *driver) lock(ctx context.Context) (*os.File, error) {
	dir, err := os.UserCacheDir()
	if err == nil {
		dir = filepath.Join(dir, "novaplan")
		err = platform.MkdirPrivate(dir)
	}
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "roll-"+url.PathEscape(d.session.Peer.Cluster)+".lock")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(d.opts.Timeout); ; {
		if err = platform.TryLock(file); err == nil {
			return file, nil
		}
		d.say("an earlier roll, or its command,", "still runs here and holds "+path)
		if time.Now().After(deadline) || loop.Sleep(ctx, pollInterval) != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", path, err), file.Close())
		}
	}
}
