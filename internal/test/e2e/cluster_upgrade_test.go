//go:build lab

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// buildOld builds a novaplan that supports only the first level of the record, to stand in for an old release.
func buildOld(t *testing.T) string {
	t.Helper()
	const level = "../../../cluster/state/level.go"
	text, err := os.ReadFile(level)
	if err != nil {
		t.Fatal(err)
	}
	constant := regexp.MustCompile(`(?m)^const Level uint32 = \d+$`)
	if !constant.Match(text) {
		t.Fatalf("%s has no level", level)
	}
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	here, err := filepath.Abs(level)
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {here: path("level.go")}})
	if err != nil {
		t.Fatal(err)
	}
	old := constant.ReplaceAll(text, fmt.Appendf(nil, "const Level uint32 = %d", state.LevelMain))
	for name, data := range map[string][]byte{"level.go": old, "overlay.json": overlay} {
		if err := os.WriteFile(path(name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command("go", "build", "-overlay", path("overlay.json"), "-ldflags", "-w -X main.version=old",
		"-gcflags=github.com/novaplan/...=-N -l -dwarf=false", // Unoptimised code compiles in half the time.
		"-o", path("novaplan"),
		"github.com/novaplan/novaplan/cmd/novaplan").CombinedOutput()
	if err != nil {
		t.Fatalf("build an old novaplan: %v: %s", err, out)
	}
	return path("novaplan")
}

// upgrade holds three servers on loopback with simulated hosts, and a spec directory to apply.
type upgrade struct {
	t         *testing.T
	dir       string
	addresses []string
	env       []string
	api       *client.Client
	processes map[string]*exec.Cmd
}

var upgraded = []string{"alpha", "beta", "gamma"}

func newUpgrade(t *testing.T, binary string) *upgrade {
	t.Helper()
	u := &upgrade{t: t, dir: t.TempDir(), processes: map[string]*exec.Cmd{}}
	u.env = append(os.Environ(), "HOME="+u.dir, "XDG_CONFIG_HOME="+u.dir, "XDG_CACHE_HOME="+u.dir)
	u.must(u.run(binary, "tls", "ca", "create"))
	u.must(u.run(binary, "tls", "cert", "create", "-client", "alice", "-role", "admin"))
	for range upgraded {
		u.addresses = append(u.addresses, tooltest.ReserveAddress())
	}
	for i, name := range upgraded {
		u.must(u.run(binary, "tls", "cert", "create", "-server", name))
		u.write(name+".hcl", fmt.Sprintf("mode = \"sim\"\ndata_dir = %q\nsim_dir = \"hosts\"\naddress = %q\n"+
			"timeouts = \"wan\"\nbootstrap_expect = 3\nretry_join = [\"%s\"]\n"+
			"tls {\n  ca = \"ca.pem\"\n  cert = \"server-%[4]s.pem\"\n  key = \"server-%[4]s-key.pem\"\n}\n",
			name, u.addresses[i], strings.Join(u.addresses, `", "`), name))
	}
	remote := client.Remote{
		Addresses: u.addresses, CACert: u.path("ca.pem"), ClientCert: u.path("client-alice.pem"),
		ClientKey: u.path("client-alice-key.pem"),
	}
	u.env = append(u.env, "NOVAPLAN_ADDR="+strings.Join(u.addresses, ","), "NOVAPLAN_CACERT="+remote.CACert,
		"NOVAPLAN_CLIENT_CERT="+remote.ClientCert, "NOVAPLAN_CLIENT_KEY="+remote.ClientKey)
	api, err := remote.Open()
	if err != nil {
		t.Fatal(err)
	}
	u.api = api
	t.Cleanup(func() {
		api.Close()
		for name, p := range u.processes {
			_ = p.Process.Kill()
			_ = p.Wait()
			if t.Failed() {
				t.Logf("%s said:\n%s", name, p.Stderr)
			}
		}
	})
	return u
}

func (u *upgrade) path(name string) string { return filepath.Join(u.dir, name) }

func (u *upgrade) write(name, text string) {
	u.t.Helper()
	if err := os.WriteFile(u.path(name), []byte(text), 0o600); err != nil {
		u.t.Fatal(err)
	}
}

// run runs a command of the given binary to completion.
func (u *upgrade) run(binary string, args ...string) (string, error) {
	cmd := exec.CommandContext(within(u.t), binary, args...)
	cmd.Dir, cmd.Env = u.dir, u.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (u *upgrade) must(out string, err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatalf("%v: %s", err, out)
	}
}

// serve starts a member with the given binary.
func (u *upgrade) serve(binary, name string) {
	u.t.Helper()
	p := exec.Command(binary, "server", "-config", name+".hcl")
	p.Dir, p.Env, p.Stderr = u.dir, u.env, &bytes.Buffer{}
	if err := start(p); err != nil {
		u.t.Fatal(err)
	}
	u.processes[name] = p
}

// stop ends a member as systemd does.
func (u *upgrade) stop(name string) {
	u.t.Helper()
	p := u.processes[name]
	delete(u.processes, name)
	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		u.t.Fatal(err)
	}
	if err := p.Wait(); err != nil {
		u.t.Errorf("%s: %v:\n%s", name, err, p.Stderr)
	}
}

// levels waits until all members are healthy and of these levels.
func (u *upgrade) levels(want ...uint32) {
	u.t.Helper()
	u.until(fmt.Sprintf("members of the levels %d", want), func(ctx context.Context) error {
		list, err := u.api.Members(ctx)
		if err != nil {
			return err
		}
		got := make([]uint32, len(want))
		for _, m := range list.Members {
			if i := slices.Index(upgraded, m.ID); i >= 0 && m.Healthy && m.Voter {
				got[i] = m.Level
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%+v", list.Members)
		}
		return nil
	})
}

func (u *upgrade) until(what string, so func(context.Context) error) {
	u.t.Helper()
	ctx := within(u.t)
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()
	for {
		once, cancel := context.WithTimeout(ctx, 3*time.Second)
		err := so(once)
		cancel()
		if err == nil {
			return
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			u.t.Fatalf("not so after %v: %s: %v", patience, what, err)
		}
	}
}

// edits keeps editing and applying the spec in the background. A receive from applied waits until the present apply
// has ended.
func (u *upgrade) edits(binary string) (applied chan struct{}, end func()) {
	var running sync.WaitGroup
	stop, applied := make(chan struct{}), make(chan struct{})
	running.Go(func() {
		for edits := 0; ; edits++ {
			select {
			case <-stop:
				return
			case applied <- struct{}{}:
			default:
			}
			u.write("fleet.np.hcl", fmt.Sprintf(upgradeFleet, 1+edits%4))
			if out, err := u.run(binary, "apply", "-auto-approve"); err != nil {
				u.t.Errorf("apply %d: %v: %s", edits, err, out)
			}
		}
	})
	return applied, func() { close(stop); running.Wait() }
}

const upgradeFleet = `
host "a" { uri = "sim://a" }
host "b" { uri = "sim://b" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
}
image "debian" { source = "https://example.org/debian.qcow2" }
network "lan" { bridge = "br0" }
instance "web" {
  count           = %d
  flavor          = flavor.small
  image           = image.debian
  trash_retention = "0s"
  nic { network = network.lan }
}
`

// TestRollingUpgrade upgrades three servers one at a time while applies continue. Until the last is upgraded, new
// features are rejected with an error that names the old members. A downgrade is not possible.
func TestRollingUpgrade(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	now, err := build()
	if err != nil {
		t.Fatal(err)
	}
	old := buildOld(t)
	u := newUpgrade(t, now.path)
	for _, name := range upgraded {
		u.serve(old, name)
	}
	levels := []uint32{state.LevelMain, state.LevelMain, state.LevelMain}
	u.levels(levels...)
	applied, end := u.edits(now.path)
	for i, name := range upgraded {
		_, err := u.api.CreateToken(t.Context(), wire.TokenRequest{Name: "ci", Role: "viewer"})
		if e := new(wire.Error); !errors.As(err, &e) || e.Code != "old-member" ||
			!strings.Contains(strings.Join(e.Detail, "\n"), name+" (novaplan old, level 1)") {
			t.Errorf("%s is old, and a token: %v %+v", name, err, e)
		}
		u.stop(name)
		u.serve(now.path, name)
		levels[i] = state.Level
		u.levels(levels...)
		<-applied
	}
	u.until("tokens are made", func(ctx context.Context) error {
		_, err := u.api.CreateToken(ctx, wire.TokenRequest{Name: "ci", Role: "viewer"})
		return err
	})
	end()
	if out, err := u.run(now.path, "plan"); err != nil || !strings.Contains(out, "No changes.") {
		t.Errorf("the plan afterwards: %v: %s", err, out)
	}

	u.stop("gamma")
	out, err := u.run(old, "server", "-config", "gamma.hcl")
	if exit := new(exec.ExitError); !errors.As(err, &exit) || !strings.Contains(out, "written by a newer novaplan") {
		t.Errorf("an old novaplan goes on with a new record: %v: %s", err, out)
	}
	u.serve(now.path, "gamma")
	u.levels(levels...)
}
