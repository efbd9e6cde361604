package fleetconfig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
)

// fleet is a record that all members see at once.
type fleet struct {
	*cluster.Memory
	t       *testing.T
	key     *seal.Key
	isMuted atomic.Bool
	// isBehind is set while the members have not caught up with a leader.
	isBehind atomic.Bool
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{Memory: cluster.NewMemoryFrom(state.State{Level: state.Level}, time.Now), t: t, key: seal.NewKey()}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func (f *fleet) IsCurrent() bool              { return !f.isBehind.Load() }
func (f *fleet) IsAlone(context.Context) bool { return false }

func (f *fleet) Publish(ctx context.Context, c *state.SetConfigBlock) error {
	if f.isMuted.Load() {
		return errors.New("the leader doesn't answer")
	}
	return f.propose(ctx, state.Command{SetConfigBlock: c})
}

func (f *fleet) propose(ctx context.Context, c state.Command) error {
	r, err := f.Propose(ctx, c)
	if r.Refused != nil {
		return r.Refused
	}
	return err
}

type member struct {
	*Keeper
	f         *fleet
	name, dir string
	stop      func()
}

func (f *fleet) start(name, text string, key *seal.Key) *member {
	m := &member{f: f, name: name, dir: f.t.TempDir(), stop: func() {}}
	if err := seal.WriteFile(filepath.Join(m.dir, "secrets.key"), key); err != nil {
		f.t.Fatal(err)
	}
	m.restart(text)
	return m
}

func (m *member) read(text string) *config.Config {
	path := filepath.Join(m.dir, "server.hcl")
	if err := os.WriteFile(path, fmt.Appendf(nil, "name = %q\ndata_dir = \".\"\n%s", m.name, text), 0o600); err != nil {
		m.f.t.Fatal(err)
	}
	c, _, diags := config.Read(path)
	if diags.HasErrors() {
		m.f.t.Fatal(diags)
	}
	return c
}

func (m *member) restart(text string) {
	m.stop()
	file := m.read(text)
	m.Keeper = New(file, Options{
		Cluster: m.f, Receivers: make(chan []notify.Receiver, 1), Log: slog.New(slog.DiscardHandler),
		LoadKey: func() (*seal.Key, error) { return seal.LoadFile(file.SecretsKey) },
	})
	ctx, cancel := context.WithCancel(m.f.t.Context())
	m.stop = func() { cancel(); synctest.Wait() }
	go m.Run(ctx)
	synctest.Wait()
}

func (m *member) reload(text string) {
	m.Reload(m.read(text))
	synctest.Wait()
}

// expect checks the branch that the member follows, and a part of its only problem. Either may be "" for none.
func (m *member) expect(branch, problem string) {
	m.f.t.Helper()
	synctest.Wait()
	now, got := m.InForce(), ""
	if now.Repository != nil {
		got = now.Repository.Name
	}
	if got != branch || len(now.Problems) != min(len(problem), 1) ||
		!strings.Contains(strings.Join(now.Problems, ""), problem) {
		m.f.t.Fatalf("%s follows %q and has the problems %q", m.name, got, now.Problems)
	}
}

func follows(branch string) string {
	return fmt.Sprintf("repository {\nurl = \"/fleet.git\"\nbranch = %q\n}\n", branch)
}

func TestEditsHoldForAllAndOldFilesDont(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		alpha, beta := f.start("alpha", follows("one"), f.key), f.start("beta", "", f.key)
		var followed []string
		go Follow(t.Context(), beta.Keeper, func(f *InForce) *config.Repository { return f.Repository },
			func(_ context.Context, r *config.Repository) { followed = append(followed, r.Name) })
		beta.expect("one", "")
		beta.reload("")
		beta.reload(follows("two"))
		alpha.restart(follows("one"))
		alpha.expect("two", "another block repository than the fleet's, which is from server beta")

		alpha.reload("") // This is the advice.
		alpha.expect("two", "")
		alpha.reload(follows("one"))
		beta.expect("one", "from server alpha")

		alpha.restart("")
		beta.expect("", "was removed from the fleet")
		if !slices.Equal(followed, []string{"one", "two", "one"}) {
			t.Errorf("beta has followed %q", followed)
		}
	})
}

// A member that restarts has the record only up to the commit index that it stored last.
func TestBlockIsNotTakenForRemovedBeforeTheMemberCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alpha := newFleet(t).start("alpha", follows("one"), seal.NewKey())
		alpha.expect("one", "")
		earlier := newFleet(t)
		earlier.isBehind.Store(true)
		alpha.f = earlier
		alpha.restart(follows("one"))
		alpha.expect("", "")

		earlier.isBehind.Store(false) // The block is really gone.
		time.Sleep(catchUpInterval)
		alpha.expect("", "was removed from the fleet")
	})
}

func TestEditIsPublishedOnceTheLeaderAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		alpha, beta := f.start("alpha", follows("one"), f.key), f.start("beta", "", f.key)
		f.isMuted.Store(true)
		alpha.reload(follows("two"))
		time.Sleep(time.Minute)
		alpha.expect("two", "the leader doesn't answer")
		alpha.restart(follows("two"))
		f.isMuted.Store(false)
		time.Sleep(time.Minute)
		alpha.expect("two", "")
		beta.expect("two", "")
	})
}

func TestMemberWithAnotherKeyFollowsNoOtherBranch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		signed := "repository {\nurl = \"/fleet.git\"\ngpg_home = \"/\"\n}\n"
		f.start("alpha", signed, f.key)
		f.start("beta", signed, seal.NewKey()).expect("main", "goes by its own file")
		f.start("gamma", follows("main"), seal.NewKey()).expect("", "its secrets key doesn't open it")
	})
}

func TestCommandRunsOnlyWhereTheFileNamesIt(t *testing.T) {
	program, _ := os.Executable()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		block := func(arg string) string {
			return fmt.Sprintf("notify \"page\" {\ncommand {\nprogram = %q\nargs = [%q]\n}\n}\n", program, arg)
		}
		f.start("alpha", block("a"), f.key)
		beta := f.start("beta", "", f.key)
		beta.expect("", "copy the block and the program")
		if len(beta.Receivers) > 0 {
			t.Fatalf("beta notifies %+v", <-beta.Receivers)
		}
		beta.reload(block("b"))
		beta.expect("", "")
		if args := (<-beta.Receivers)[0].Transport.(*notify.Command).Args; args[0] != "b" {
			t.Errorf("beta runs it with %q", args)
		}
	})
}

func TestRotationOfTheKeyIsNoEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		alpha, beta := f.start("alpha", follows("one"), f.key), f.start("beta", "", f.key)
		beta.reload(follows("two"))
		install := func(key *seal.Key) {
			for _, m := range []*member{alpha, beta} {
				if err := seal.ReplaceFile(filepath.Join(m.dir, "secrets.key"), key); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Minute)
		}
		key, _ := f.key.WithIndependentNext()
		key, _ = key.WithNextActive()
		install(key)
		for _, c := range secrets.ResealCommands(key, f.State()) {
			if err := f.propose(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		install(key.WithoutOlder())
		alpha.restart(follows("one"))
		alpha.expect("two", "from server beta")
		beta.restart("") // It still knows what it had published.
		alpha.expect("", "was removed")
	})
}

// An attempt that the floor refuses would let another member's blocks enter the record before the leader's.
func TestNothingIsTriedBelowTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		_ = f.Close()
		f.Memory = cluster.NewMemoryFrom(state.State{Level: state.Floor - 1}, time.Now)
		m := f.start("a", "", f.key)
		if synctest.Wait(); m.HasTried() {
			t.Error("it has tried below the floor")
		}
		if err := f.propose(t.Context(), state.Command{RaiseLevel: &state.RaiseLevel{Level: state.Level}}); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); !m.HasTried() {
			t.Error("it hasn't tried after the level has risen")
		}
	})
}
