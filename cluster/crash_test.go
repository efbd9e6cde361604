package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// childEnv passes the record's directory to a child test process, which proposes until it is killed.
const childEnv = "NOVAPLAN_TEST_CHILD"

// child proposes inventories, each one higher than the last in the record, and prints what was
// acknowledged. If its input holds a number, it kills itself after that many.
func child(dir string) {
	ctx := context.Background()
	n, err := Open(ctx, dir, Options{Create: true})
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	left := -1
	_, _ = fmt.Scan(&left)
	out := bufio.NewWriter(os.Stdout)
	for i := n.State().Hosts.Len(); ; i++ {
		if _, err := n.Propose(ctx, inventory(i)); err != nil {
			fmt.Println("error", err)
			os.Exit(1)
		}
		fmt.Fprintln(out, i)
		out.Flush()
		if left--; left == 0 {
			self, _ := os.FindProcess(os.Getpid())
			_ = self.Kill()
		}
	}
}

func TestKillNineLosesNothingAcknowledged(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	t.Run("between proposals", func(t *testing.T) {
		killRepeatedly(t, 1, func(random *rand.Rand, _ int) killAfter {
			return killAfter{proposals: 1 + random.IntN(120), isExact: true}
		})
	})
	t.Run("at any moment", func(t *testing.T) {
		tier.Of(t, tier.All)
		killRepeatedly(t, rand.Uint64(), func(random *rand.Rand, round int) killAfter {
			kill := killAfter{proposals: random.IntN(120)}
			if round%3 == 0 { // while it opens, bootstraps or has just begun
				kill.time = time.Duration(random.IntN(80)) * time.Millisecond
			}
			return kill
		})
	})
}

func killRepeatedly(t *testing.T, seed uint64, choose func(random *rand.Rand, round int) killAfter) {
	dir := newDir(t)
	rounds := 25
	if testing.Short() {
		rounds = 3
	}
	random := rand.New(rand.NewPCG(seed, 0))
	acknowledged := -1
	for round := range rounds {
		got, err := runChild(t, dir, choose(random, round))
		if err != nil {
			t.Fatalf("round %d, seed %d: %v", round, seed, err)
		}
		acknowledged = max(acknowledged, got)
		st, err := ReadOnly(t.Context(), dir)
		if errors.Is(err, ErrNoRecord) && acknowledged < 0 {
			continue
		}
		if err != nil {
			t.Fatalf("round %d, seed %d: %v", round, seed, err)
		}
		for i := range acknowledged + 1 {
			if _, ok := st.Hosts.Get(fmt.Sprintf("host.h%d", i)); !ok {
				t.Fatalf("round %d, seed %d: %s was acknowledged and is gone (%d of %d)", round, seed,
					spec.NewAddress("host", fmt.Sprintf("h%d", i)), st.Hosts.Len(), acknowledged+1)
			}
		}
	}
	if acknowledged < rounds {
		t.Errorf("only %d proposals in %d rounds: the test tests nothing", acknowledged, rounds)
	}
}

// killAfter specifies when to kill a child: after a number of proposals, or earlier if a nonzero duration elapses.
type killAfter struct {
	proposals int
	time      time.Duration
	isExact   bool // the child kills itself, so that it gets no further
}

// runChild runs a child until it is killed, and returns the last proposal that it acknowledged.
func runChild(t *testing.T, dir string, kill killAfter) (last int, err error) {
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), childEnv+"="+dir)
	if kill.isExact {
		cmd.Stdin = strings.NewReader(strconv.Itoa(kill.proposals))
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if kill.time > 0 {
		timer := time.AfterFunc(kill.time, func() { _ = cmd.Process.Kill() })
		defer timer.Stop()
	}
	last = -1
	lines := bufio.NewScanner(out)
	for n := 0; lines.Scan(); n++ {
		if n == kill.proposals {
			_ = cmd.Process.Kill()
		}
		i, convErr := strconv.Atoi(lines.Text())
		if convErr != nil {
			err = fmt.Errorf("child: %s", lines.Text())
			continue
		}
		last = i
	}
	_ = cmd.Wait()
	return last, err
}
