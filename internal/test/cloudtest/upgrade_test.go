//go:build linux && !race

package cloudtest_test

import (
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
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/cloudtest"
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

// upgrade is a cluster whose servers are replaced one at a time.
type upgrade struct {
	*cloudtest.Cluster
	t   *testing.T
	api *client.Client
}

const patience = 2 * time.Minute

var upgraded = []string{"alpha", "beta", "gamma"}

func newUpgrade(t *testing.T, binary string) *upgrade {
	t.Helper()
	c := cloudtest.New(t, binary)
	api, err := client.Remote{
		Addresses: c.URLs, CACert: c.CACert, ClientCert: filepath.Join(c.Dir, "client-root.pem"),
		ClientKey: filepath.Join(c.Dir, "client-root-key.pem"),
	}.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	return &upgrade{Cluster: c, t: t, api: api}
}

func (u *upgrade) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// levels waits until all members are healthy and of these levels.
func (u *upgrade) levels(want ...uint32) {
	u.t.Helper()
	u.until(func(ctx context.Context) error {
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
			return fmt.Errorf("want the levels %d: %+v", want, list.Members)
		}
		return nil
	})
}

// until repeats a request until it succeeds. A request to a member that doesn't answer is given up soon.
func (u *upgrade) until(request func(context.Context) error) {
	u.t.Helper()
	u.must(tooltest.Retry(50*time.Millisecond, patience, func() error {
		ctx, cancel := context.WithTimeout(u.t.Context(), 3*time.Second)
		defer cancel()
		return request(ctx)
	}))
}

// edits keeps editing and applying the spec in the background. A receive from applied waits until the present apply
// has ended.
func (u *upgrade) edits() (applied chan struct{}, end func()) {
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
			if _, err := u.TryApply("fleet", fmt.Sprintf(upgradeFleet, 1+edits%4)); err != nil {
				u.t.Errorf("apply %d: %v", edits, err)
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
	now, err := tooltest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	old := buildOld(t)
	u := newUpgrade(t, now)
	u.ServerBinary = old
	u.must(u.StartServers())
	u.ServerBinary = now
	levels := []uint32{state.LevelMain, state.LevelMain, state.LevelMain}
	u.levels(levels...)
	applied, end := u.edits()
	for i, name := range upgraded {
		_, err := u.api.CreateToken(t.Context(), wire.TokenRequest{Name: "ci", Role: "viewer"})
		if e := new(wire.Error); !errors.As(err, &e) || e.Code != "old-member" ||
			!strings.Contains(strings.Join(e.Detail, "\n"), name+" (novaplan old, level 1)") {
			t.Errorf("%s is old, and a token: %v %+v", name, err, e)
		}
		u.must(u.StopServer(i))
		u.must(u.StartServer(i))
		levels[i] = state.Level
		u.levels(levels...)
		<-applied
	}
	u.until(func(ctx context.Context) error {
		_, err := u.api.CreateToken(ctx, wire.TokenRequest{Name: "ci", Role: "viewer"})
		return err
	})
	end()
	if out, err := u.Try("plan", "fleet"); err != nil || !strings.Contains(out, "No changes.") {
		t.Errorf("the plan afterwards: %v: %s", err, out)
	}

	u.must(u.StopServer(2))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	downgrade := exec.CommandContext(ctx, old, "server", "-config", "gamma.hcl")
	downgrade.Dir, downgrade.Env = u.Dir, []string{"HOME=" + u.Dir}
	out, err := downgrade.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "written by a newer novaplan") {
		t.Errorf("an old novaplan goes on with a new record: %v: %s", err, out)
	}
	u.must(u.StartServer(2))
	u.levels(levels...)
}
