//go:build lab

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// killScenario brings a fleet to the point where one command runs one operation.
type killScenario struct {
	name     string
	sequence string                // as operation-steps.md calls it; empty for a purge or a round, which have no steps
	sample   string                // the moment that CI tries, if any
	from     string                // the first step to kill in, where another scenario does the same until then
	also     []string              // moments within steps, by the beginning of their progress message
	user     habit                 // what happens between the kill and the next apply
	prepare  func(*trial) []string // returns the command to kill
	then     func(*trial)          // uses what the operation has made; may be nil
	inCeph   string                // the pool that is in Ceph, if any

	ontoReplica bool         // the sequence is the variant for a move onto a replica
	afterKill   func(*trial) // comes before the user; may be nil
}

// habit is what the user does with a guest after the kill. It always writes.
type habit int

const (
	leavesItOn      habit = iota // starts it if it is off; with two domains, the old one
	switchesItOff                // the same, and then switches it off, so that only the files tell
	startsNewDomain              // with two domains, starts the one at the destination
)

// afterLastStep is the moment at which the operation is recorded as done, and housekeeping begins.
const afterLastStep = "finished"

// everyStep stands for a trial in which one operation is killed in each of its steps in turn. It costs little more than
// a trial with one kill, but the user starts no guest in between.
const everyStep = "every"

// trial is one scenario with one kill, on a fleet of its own.
type trial struct {
	*fleet
	*hostPair
	user      habit
	fenced    *directHost          // the user leaves its domains alone
	strangers []hostFile           // files that are not novaplan's to delete
	block     int                  // the last one written
	newest    map[string]content   // by disk, what was written last
	approved  map[string][]content // by disk, what may replace it
	replaced  []content            // what must be in the trash
	marked    map[string]content   // what the disks held when a copy was taken
	tpm       []string             // see tpmIdentity
}

func sequenceName(kind, action string) string { return strings.TrimSpace(kind + " " + action) }

// moments returns when the scenario's command is killed: in each step, and after the last.
func (s killScenario) moments() (all []string) {
	for _, seq := range operation.Steps() {
		if sequenceName(string(seq.Kind), string(seq.Action)) == s.sequence && seq.OntoReplica == s.ontoReplica {
			first := slices.IndexFunc(seq.Steps, func(step operation.Step) bool { return step.Name == s.from })
			for _, step := range seq.Steps[max(0, first):] {
				all = append(all, step.Name)
			}
			if all = append(all, afterLastStep); s.from == "" {
				all = append(all, everyStep)
			}
		}
	}
	return append(all, s.also...)
}

// TestKillMatrixIsComplete fails when an operation is added that the matrix doesn't know.
func TestKillMatrixIsComplete(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	unknown, variant := map[string]bool{}, map[bool]string{true: " onto a replica"}
	for name := range touchesNoDisk {
		unknown[name] = true
	}
	for _, s := range killScenarios() {
		unknown[s.sequence+variant[s.ontoReplica]] = s.sequence != ""
		if s.sample != "" && !slices.Contains(s.moments(), s.sample) {
			t.Errorf("%s has no moment %q", s.name, s.sample)
		}
	}
	for _, seq := range operation.Steps() {
		name := sequenceName(string(seq.Kind), string(seq.Action)) + variant[seq.OntoReplica]
		if !unknown[name] {
			t.Errorf("%q needs a scenario in killScenarios, or a reason in touchesNoDisk", name)
		}
		delete(unknown, name)
	}
	for name, listed := range unknown {
		if listed {
			t.Errorf("there is no operation %q", name)
		}
	}
}

// TestKillMatrix kills novaplan with SIGKILL in each step of each operation that writes or deletes disks. The guest is
// then started by hand and writes. After the next apply no write may be lost, and no file left over. The guests don't
// boot: QEMU writes for them. CI runs a sample.
func TestKillMatrix(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	killMatrix(t, killScenarios())
}

// TestKillMatrixOnCeph has Ceph as pool.local, so that moves between pools lead out of it. Some run the other way too.
func TestKillMatrixOnCeph(t *testing.T) {
	tier.Of(t, tier.All)
	var all []killScenario
	for _, s := range killScenarios() {
		s.inCeph, s.sample = "local", ""
		if s.sequence != "" {
			s.also = nil // Nothing is sent from host to host.
		}
		switch {
		case strings.HasSuffix(s.name, "-elsewhere"): // No disk is lost with its host.
		case strings.HasPrefix(s.name, "replica-"): // Only local disks have replicas.
		case strings.HasSuffix(s.name, "-tpm"): // Their guest has no disk in pool.local.
		case s.name == "replicate", s.name == "cold-revert": // Only local disks have such copies.
		case s.name == "evacuate", strings.HasSuffix(s.sequence, "create-volume") && s.then != nil:
			s.inCeph = "shared"
			all = append(all, s)
		case s.sequence == "move-disks":
			all = append(all, s)
			s.name, s.inCeph = s.name+"-in", "shared"
			fallthrough
		default:
			all = append(all, s)
		}
	}
	killMatrix(t, all)
}

func killMatrix(t *testing.T, scenarios []killScenario) {
	t.Parallel()
	const pairs = 3
	f := &fleet{t: t, lab: labtest.Up(t, 2*pairs)}
	image, free := filepath.Join(t.TempDir(), "os.qcow2"), make(chan *hostPair, pairs)
	const makeImage = `qemu-img create -f qcow2 "$0" 4M && qemu-io -c "write -P 255 0 64k" "$0"`
	if out, err := exec.Command("sh", "-c", makeImage, image).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for n := range pairs {
		free <- connectPair(f, n)
	}
	for _, s := range scenarios {
		for _, moment := range s.moments() {
			t.Run(s.name+"/"+moment, func(t *testing.T) {
				if moment != s.sample {
					tier.Of(t, tier.All)
				}
				t.Parallel()
				hosts := <-free
				defer func() { free <- hosts }()
				// A short step can be over, and the command with it, before the signal arrives.
				for tries := 1; !newTrial(f.in(t), hosts, image).play(s, moment); tries++ {
					if tries == 5 {
						t.Fatalf("the command ended %d times before it could be killed", tries)
					}
				}
			})
		}
	}
}

func newTrial(f *fleet, hosts *hostPair, image string) *trial {
	f.dir, f.config = f.t.TempDir(), f.t.TempDir()
	k := &trial{fleet: f, hostPair: hosts, newest: map[string]content{}, approved: map[string][]content{}}
	if k.restartCrashed() { // It fails this trial, and not all that follow.
		f.t.Error("in the last trial on these hosts, libvirtd has crashed without a kill to explain it")
	}
	f.retry(100*time.Millisecond, hosts.wipe)
	a, b := hosts.hosts[0], hosts.hosts[1]
	f.write("hosts.np.hcl", fmt.Sprintf(trialHosts, a.Name, a.URI, b.Name, b.URI, hosts.shared.Inside, image))
	return k
}

// play returns false if the command ended before it was killed.
func (k *trial) play(s killScenario, moment string) bool {
	if s.inCeph == "shared" {
		defer dropPool(k.useCeph("hosts.np.hcl", freshPool()))
	} else if s.inCeph != "" {
		k.ceph = k.lab.Ceph(freshPool())
		defer dropPool(k.ceph)
		k.edit("hosts.np.hcl", `pool "local"`, k.ceph.Block("local")+`pool "own"`)
	}
	defer k.powerOff()
	command := s.prepare(k)
	kill := k.killAt
	switch {
	case strings.HasPrefix(s.name, "replica-") && slices.Contains(roundMoments, moment):
		kill = k.killRound
	case s.sequence == "":
		kill = k.killPurge
	case moment == everyStep:
		kill = k.killInEveryStep
	}
	if !kill(s, moment, command) {
		return false
	}
	k.restartCrashed()
	if s.afterKill != nil {
		s.afterKill(k)
	}
	k.user = s.user
	k.work()
	if s.user == switchesItOff {
		k.powerOff()
	}
	k.resume(s, command)
	if s.then != nil {
		s.then(k)
	}
	k.account(k.compare())
	k.requireReplaced()
	k.settled()
	return true
}

// resume applies. The operation may give up because the guest was started behind its back, and must then succeed
// when it is asked for again.
func (k *trial) resume(s killScenario, command []string) {
	next := k.run("apply", "-auto-approve", "-json")
	for line := range strings.Lines(next.stdout) {
		var e wire.Event
		if decode(k.t, line, &e); s.matches(afterLastStep, e) && e.Operation.Phase != "done" {
			k.t.Logf("the operation gave up: %s", e.Operation.Error)
			runs(command...)(k)
			return
		}
	}
	next.ok()
}

// matches reports whether an event is the given moment of the scenario's operation.
func (s killScenario) matches(moment string, e wire.Event) bool {
	switch {
	case e.Operation == nil || sequenceName(e.Operation.Kind, e.Operation.Action) != s.sequence:
		return false
	case e.Type == wire.EventFinished:
		return moment == afterLastStep
	}
	return e.Step == moment || slices.Contains(s.also, moment) && strings.HasPrefix(e.Step, moment)
}

func (k *trial) killAt(s killScenario, moment string, command []string) bool {
	p := k.begin(append(command, "-auto-approve", "-json")...)
	if !p.until(func(e wire.Event) bool { return s.matches(moment, e) }) {
		r := p.wait().ok()
		if !slices.Contains(s.also, moment) { // Those may be over before their progress is polled.
			k.t.Fatalf("%s never came to %s of %s:\n%s%s", r.command, moment, s.sequence, r.stdout, r.stderr)
		}
		return false
	}
	p.signal(syscall.SIGKILL)
	last := moment
	p.until(func(e wire.Event) bool {
		if e.Operation != nil {
			last = e.Step
		}
		return false
	})
	k.t.Logf("killed; the last step that it reported is %q", last)
	return p.wait().code == -1
}

// killInEveryStep kills the command and each apply after it, in the first step that none was killed in yet.
func (k *trial) killInEveryStep(s killScenario, _ string, command []string) bool {
	var killed []string
	for left := s.moments(); slices.Contains(left, afterLastStep); command = []string{"apply"} {
		p, at := k.begin(append(command, "-auto-approve", "-json")...), -1
		if !p.until(func(e wire.Event) bool {
			if s.matches(afterLastStep, e) && e.Operation.Phase != "done" {
				k.t.Errorf("after kills in %q the operation failed: %s", killed, e.Operation.Error)
			}
			at = slices.IndexFunc(left, func(moment string) bool { return s.matches(moment, e) })
			return at >= 0
		}) {
			p.wait().ok()
			break
		}
		p.signal(syscall.SIGKILL)
		if r := p.wait(); r.code == -1 {
			killed = append(killed, left[at])
			k.restartCrashed()
		} else {
			r.ok()
		}
		left = slices.Delete(left, at, at+1)
	}
	k.t.Logf("killed in %q", killed)
	return len(killed) > 0
}

// killPurge kills the command once it has deleted as many files as the moment says. The command is stopped during
// each listing, which in Ceph takes longer than the rest of a purge.
func (k *trial) killPurge(s killScenario, moment string, command []string) bool {
	left := len(k.stored()) - 1 - slices.Index(s.also, moment)
	runsFor := 200 * time.Microsecond
	if k.ceph != nil {
		runsFor, k.patience = 5*time.Millisecond, 5*patience
	}
	p := k.begin(command...)
	k.retry(runsFor, func() error {
		p.signal(syscall.SIGSTOP)
		if files := k.stored(); len(files) > left {
			p.signal(syscall.SIGCONT)
			return fmt.Errorf("the purge has left %v: %s", files, p.stderr.String())
		}
		return nil
	})
	p.signal(syscall.SIGKILL)
	return p.wait().code == -1
}
