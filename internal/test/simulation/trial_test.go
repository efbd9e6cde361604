package simulation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/test/simulation/replay"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// trial is one run of a scenario, in a process of its own.
type trial struct {
	Scenario string
	Seed     uint64
	Duration time.Duration
	Ordinary bool   // it runs on ordinary Go, and so can't be replayed
	Bug      string // the name of a planted bug
	Verbose  bool   // the process prints its transcript, with debug lines
}

// scenarios holds what a trial can run. Each runs one synctest bubble, and returns the finished simulation.
var scenarios = map[string]func(t *testing.T, seed uint64, d time.Duration) *simulation{
	"faults":              simulate,
	"operations":          simulateEveryOperation,
	"linearizable":        simulateClients,
	"lie":                 simulateLie,
	"blocklist":           simulateCutOffHost,
	"release":             simulatePlainRelease,
	"release of replicas": simulateReleaseOfReplicas,
	"mishap":              simulateMishap,
	"chance":              logChance,
}

// report is what the process of a trial hands back.
type report struct {
	result
	Transcript []string
	History    []byte // only of a seed that has failed

	cpu time.Duration
}

// reportFile is in the working directory of a trial's process.
const reportFile = "report.json"

// watchdog is the real time after which a trial is aborted. A busy loop in a synctest bubble stops virtual time, so no
// timeout inside it would fire. A trial may need two minutes of a core, which it shares with several other tests.
const watchdog = 25 * time.Minute

const logEnv = "NOVAPLAN_TEST_LOG"

var givenTrial = flag.String("trial", "", "run this trial instead of the tests; the tests set it for their processes")

func TestMain(m *testing.M) {
	if flag.Parse(); *givenTrial != "" {
		testing.Main(regexp.MatchString, []testing.InternalTest{{Name: "Trial", F: runGivenTrial}}, nil, nil)
	}
	m.Run()
}

func runGivenTrial(t *testing.T) {
	var tr trial
	if err := json.Unmarshal([]byte(*givenTrial), &tr); err != nil {
		t.Fatal(err)
	}
	if replay.Seed(tr.Seed); !tr.Ordinary {
		cryptotest.SetGlobalRandom(t, tr.Seed)
	}
	s := scenarios[tr.Scenario](t, tr.Seed, tr.Duration)
	r := report{result: s.result(), Transcript: s.lines}
	var unwritten error
	if r.failed() {
		r.History, unwritten = s.history.encode()
	}
	data, err := json.Marshal(r)
	if err := errors.Join(unwritten, err, os.WriteFile(reportFile, data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// These build the package's tests with the patched Go and with ordinary Go. Bugs can be planted in both.
var (
	replayBinary   = sync.OnceValues(func() (string, error) { return buildWithBugs(replay.Build, "replay") })
	ordinaryBinary = sync.OnceValues(func() (string, error) { return buildWithBugs(replay.BuildOrdinary, "mutants") })
)

// canReplay reports whether the installed Go can be patched. If not, it logs why.
func canReplay(t *testing.T) bool {
	_, err := replayBinary()
	if errors.Is(err, replay.ErrUnknownGo) {
		t.Log(err)
	} else if err != nil {
		t.Fatal(err)
	}
	return err == nil
}

// needReplay skips a test that can't use the patched Go.
func needReplay(t *testing.T) {
	tier.Require(t, tier.CI, "the patched Go")
	if testing.Short() {
		t.Skip("-short is for the race detector, which the patched Go is built without")
	}
	if !canReplay(t) {
		t.SkipNow()
	}
}

func (tr trial) binary() (string, error) {
	switch {
	case !tr.Ordinary:
		return replayBinary()
	case tr.Bug != "":
		return ordinaryBinary()
	}
	return os.Executable()
}

// environment returns all variables of the trial's process. On Linux, PWD gives every trial's folder the same path.
func (tr trial) environment() []string {
	env := []string{
		"GOGC=400", "TZ=UTC", "PWD=/proc/self/cwd", "TMPDIR=.", "GORACE=" + os.Getenv("GORACE"), bugEnv + "=" + tr.Bug,
	}
	if !tr.Ordinary {
		env = append(env, "GOMAXPROCS=1")
	}
	if tr.Verbose || os.Getenv(logEnv) != "" {
		env = append(env, logEnv+"=1")
	}
	return env
}

// run runs the trial in an empty folder. An error means that there is no report, as after a panic.
func (tr trial) run(ctx context.Context) (r report, err error) {
	binary, err := tr.binary()
	if err != nil {
		return r, err
	}
	dir, err := fastDir()
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	argument, _ := json.Marshal(tr)
	var output strings.Builder
	cmd := exec.CommandContext(ctx, binary, "-trial", string(argument))
	cmd.Dir, cmd.Env, cmd.Stdout = dir, tr.environment(), &output
	if os.Getenv(logEnv) != "" {
		cmd.Stdout = io.MultiWriter(&output, os.Stderr)
	}
	cmd.Stderr = cmd.Stdout
	dog := time.AfterFunc(watchdog, func() {
		if cmd.Process.Signal(syscall.SIGQUIT) != nil { // It makes Go print all goroutines.
			_ = cmd.Process.Kill()
		}
	})
	if err = platform.RunTethered(cmd); !dog.Stop() && err != nil {
		err = fmt.Errorf("it took more than %s of real time: %w", watchdog, err)
	}
	if err != nil {
		return r, fmt.Errorf("%w\n%s", err, &output)
	}
	data, err := os.ReadFile(filepath.Join(dir, reportFile))
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return r, err
}

// check runs the trial, and fails the test if that fails.
func (tr trial) check(t *testing.T) report {
	t.Helper()
	r, err := tr.run(t.Context())
	if err != nil {
		f := finding{Class: harness, Text: "the process has no report: " + err.Error()}
		if _, crashed := errors.AsType[*exec.ExitError](err); crashed {
			f.Class = stuck
		}
		t.Errorf("seed %d: %s\n%s", tr.Seed, f, tr.advice(t))
		return report{result: result{Seed: tr.Seed, Findings: findings{f}}}
	}
	t.Logf("seed %d: transcript %s, %.1f s of processor time", tr.Seed, r.hash(), r.cpu.Seconds())
	if r.failed() {
		t.Errorf("seed %d broke:\n%s\n%s\nwhat happened is in %s\njudge it again with: make judge HISTORY=%s",
			tr.Seed, r.Findings, tr.advice(t), r.writeTranscript(), r.writeFile("history", r.History))
	} else if len(r.Findings) > 0 {
		t.Log(r.Findings)
	}
	return r
}

// name returns the name of the trial's subtest.
func (tr trial) name() string {
	if tr.Ordinary {
		return fmt.Sprint("ordinary-", tr.Seed)
	}
	return fmt.Sprint("replay-", tr.Seed)
}

// advice names the command that runs the trial again.
func (tr trial) advice(t *testing.T) string {
	command := fmt.Sprintf("make sim SEED=%d HOURS=%g", tr.Seed, tr.Duration.Hours())
	if tr.Scenario != "faults" {
		command = fmt.Sprintf("go test ./internal/test/simulation -count 1 -run '%s$' -seed %d", t.Name(), tr.Seed)
	} else if tr.Ordinary {
		command += " ORDINARY=1"
	}
	if tr.Ordinary {
		return "it ran on ordinary Go, so it may take several tries of: " + command
	}
	return "replay it with: " + command
}

func (r report) text() []byte { return []byte(strings.Join(r.Transcript, "\n") + "\n") }

func (r report) hash() string { return fmt.Sprintf("%.6x", sha256.Sum256(r.text())) }

func (r report) writeTranscript() string { return r.writeFile("log", r.text()) }

// writeFile writes a file about the trial and returns its path. On ordinary Go a failure may not come again, so the name
// has the transcript's hash.
func (r report) writeFile(extension string, content []byte) string {
	name := filepath.Join(os.TempDir(), fmt.Sprintf("novaplan-simulation-seed-%d-%s.%s", r.Seed, r.hash(), extension))
	if err := os.WriteFile(name, content, 0o600); err != nil {
		return err.Error()
	}
	return name
}
