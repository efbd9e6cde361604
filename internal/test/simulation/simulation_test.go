package simulation

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/clustertest"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/simulation/replay"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// simulation holds one cluster, its hosts, and the ledger that they are checked against.
type simulation struct {
	features
	t       testing.TB
	seed    uint64
	random  *rand.Rand
	dir     string
	profile cluster.Profile
	began   time.Time

	network  *clustertest.Network
	members  []*member
	world    *sim.World
	workload *workload

	ledger     ledger
	history    *history
	recorder   *recorder
	remedies   []remedy
	clones     []*clone
	replicas   atomic.Pointer[replicas] // nil unless guests have any
	coverage   coverage
	counted    map[string]bool // the IDs in coverage
	counts     counts
	requests   int
	serves     bool                 // members answer the API
	round      []func()             // the chores that are left of this round
	healed     bool                 // the faults have ended
	calm       bool                 // there are no faults
	keepsLies  bool                 // a host that was fenced by a lie runs on
	unfenced   map[string]time.Time // when each host was last asked to be switched on
	singledOut time.Time            // until when a host is; see singleOut
	newestSeen state.State          // the newest record seen on any member
	term       uint64               // the highest term that has had a leader
	midway     bool                 // the leader was taken away in the middle of an operation

	saved   *driftcontrol.Offer // what the watched folder holds; may be nil
	silence silence

	lastWrites sync.Map          // the data of each judge.DiskID after its last write
	overlays   map[string]string // the latest overlay that an outsider has laid over each file
	givenBack  map[string]bool   // the UUIDs of the guests that were once forgotten
	wiped      string            // the host that was, if any

	unrecorded sync.Map // the paths of volumes that the record may rightly lack

	lateAttachments sync.Map // the attachments that have had no answer
	failedAdoptions sync.Map // by address; the record may drop their operations

	givenUp  []spec.Address // what an old record had, and no host
	archives []archive
	archived time.Duration // when the last archive was saved

	verbose      io.Writer // receives the log; nil unless verbose
	mu           sync.Mutex
	kinds        map[string]state.Kind // by operation ID
	tripwires    []*tripwire
	ambush       *ambush
	trap         *trap
	releaseStall *releaseStall
	fencings     fencingCounts
	unanswered   []*sentCall
	conditions   map[string]sim.Condition // of the last outage, by host
	outSince     map[string]time.Time     // when the outages in conditions began
	keptOff      string                   // the host that is fenced
	pending      []task                   // scheduled ends of faults
	outages      map[string]int           // number of outages, by host
	silenced     int                      // hosts silenced by a tripwire
	observations map[observation]int
	lines        []string // the timestamped transcript
	findings     findings
}

// newSimulation creates a simulation in the working directory. It must be called inside the bubble of a trial.
func newSimulation(t testing.TB, seed uint64, f features) *simulation {
	s := &simulation{
		t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 3)), dir: ".", profile: cluster.WAN, began: time.Now(),
		network: clustertest.New(), kinds: map[string]state.Kind{}, observations: map[observation]int{},
		outages: map[string]int{}, conditions: map[string]sim.Condition{}, outSince: map[string]time.Time{},
		features: f, overlays: map[string]string{}, givenBack: map[string]bool{},
		coverage: coverage{}, counted: map[string]bool{},
		ledger: newLedger(), workload: newWorkload(), unfenced: map[string]time.Time{}, fencings: fencingCounts{},
		world: sim.New(sim.Options{
			Latency: 5 * time.Millisecond, Start: 500 * time.Millisecond, Boot: 10 * time.Second,
			Shutdown: 4 * time.Second, Freeze: 2 * time.Second, Switch: time.Second, SwitchWait: 20 * time.Second,
			CephWait: 30 * time.Second, GroupChange: 300 * time.Millisecond,
			MigrationSpeed: 64 << 20, UploadSpeed: 100 << 20, GuestWrites: 256 << 20, Seed: seed, Stride: f.stride,
		}),
	}
	s.history, s.recorder = newHistory(s.began), newRecorder(s)
	s.world.Follow(s.followWorld)
	s.world.SetGuestsBusy(true)
	if os.Getenv(logEnv) != "" {
		s.verbose = os.Stderr
	}
	s.network.SetDelay(func(from, to string) time.Duration {
		return time.Duration(1+(int(from[len(from)-6])+int(to[len(to)-6]))%5) * time.Millisecond
	})
	s.workload.layout, s.workload.fromNova, s.workload.imports = f.layout, f.isFromNova, f.importsVolume
	s.workload.addFirmware(f)
	if f.hasTenants {
		s.workload.divide()
	}
	s.addMembers(f.memberCount)
	return s
}

// simulate runs a cluster for d of virtual time and returns the finished simulation.
func simulate(t *testing.T, seed uint64, d time.Duration) (s *simulation) {
	synctest.Test(t, func(t *testing.T) {
		s = newSimulation(t, seed, drawFeatures(seed))
		s.begin()
		for s.elapsed() < d && !s.failed() {
			s.step()
		}
		s.tally(d.Hours())
		if !s.failed() {
			s.heal()
			s.leaveAlone()
		}
		if !s.failed() {
			s.converge()
			s.stopWatching()
		}
		if !s.failed() {
			s.checkHostLoss()
		}
		if !s.failed() && s.drillsSilentSwitch() {
			s.checkSilentSwitch()
		}
		if !s.failed() {
			s.checkDriftRepair()
		}
		if !s.failed() {
			s.checkOldRestore()
		}
		s.shutDown()
	})
	return s
}

// begin starts the cluster and applies the workload for the first time.
func (s *simulation) begin() {
	s.log("the features are %+v", s.features)
	if s.hasHardware {
		s.workload.addHardware()
	}
	s.startForeignGuests()
	s.addFencing()
	if s.chorePercent > 0 {
		s.workload.addStorage(s.fullEvery)
	}
	if s.hasReplicas {
		s.addReplicas()
	}
	if s.hasAutostart {
		s.workload.addAutostart()
	}
	if s.chorePercent > 0 {
		for range legacyGuests {
			s.defineLegacyGuest()
		}
	}
	for _, m := range s.members {
		m.start()
	}
	s.awaitLeader()
	if s.repairsAll {
		s.allowAllRepairs()
	}
	s.apply(time.Minute, plan.Options{AllowPartial: true})
}

// shutDown kills the remaining members and waits for calls in flight, because the bubble's clock stops once its first
// goroutine returns.
func (s *simulation) shutDown() {
	s.log("the record ends with the digest %s", state.Digest(s.newestRecord()))
	for _, m := range s.members {
		m.gate.release()
		m.kill()
	}
	_ = s.world.Close()
	time.Sleep(time.Minute)
	s.checkHistoryIsWhole()
	s.reportVerdict()
}

func (s *simulation) elapsed() time.Duration { return time.Since(s.began) }

func (s *simulation) failed() bool {
	s.reportVerdict()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.findings, finding.fails)
}

// step performs a random action, injects faults, advances time, and checks all invariants.
func (s *simulation) step() {
	s.reseed(forWorkload)
	s.runDueTasks()
	switch n := s.random.IntN(100); {
	case n < s.editPercent:
		s.log("wanted: %s", s.editWorkload())
		s.publish(s.randomDuration(time.Second, 40*time.Second))
	case n < 45:
		s.apply(s.randomDuration(time.Second, 40*time.Second), plan.Options{AllowPartial: true})
	case n < 48:
		s.proposeInvalidSpec()
	case n < 56:
		s.runHousekeeping()
	case n < 59:
		s.rebuildOrRevert()
	case n < 60:
		s.purge()
	}
	if s.reseed(forChores); s.random.IntN(100) < s.chorePercent && s.newestRecord().Desired != nil {
		s.doChore()
	}
	if s.reseed(forSnapshots); s.random.IntN(100) < s.snapshotPercent {
		s.churnSnapshots()
	}
	if s.reseed(forFaults); !s.calm && !s.sparesReplicas() {
		s.injectFaults()
		s.reseed(forFencing)
		s.injectFencingFault()
		s.reseed(forPools)
		s.injectPoolFault()
		s.injectHang()
		s.injectBackupFault()
		s.reseed(forFeatures)
		s.injectPoolTrouble()
		s.deafenGuests()
		s.injectWipe()
		s.injectClockJump()
	}
	if s.reseed(forReplicas); s.replicas.Load() != nil && s.newestRecord().Desired != nil {
		if s.doReplicaChore(); !s.calm {
			s.injectReplicaFault()
		}
	}
	s.reseed(forTime)
	time.Sleep(s.randomDuration(100*time.Millisecond, 14*time.Second))
	s.countLeaders()
	s.counts.Steps++
	s.check()
	s.saveArchive()
}

// These are the purposes of a step's random streams.
const (
	forWorkload = iota
	forFaults
	forTime
	forChores
	forFencing
	forPools
	forReplicas
	forFeatures
	forSnapshots
)

// reseed starts a new random stream for this step and purpose. The number of earlier draws depends on which member led,
// so a single stream would make runs of the same seed diverge.
func (s *simulation) reseed(purpose uint64) {
	s.random = rand.New(rand.NewPCG(s.seed, uint64(s.counts.Steps)<<8|purpose<<4|3))
}

// countLeaders counts a change of the leader once another leads.
func (s *simulation) countLeaders() {
	m := s.leader()
	if m == nil {
		return
	}
	if _, term := m.controller(); term > s.term {
		if s.term > 0 {
			s.counts.Leaders++
			if s.midway {
				s.counts.Midway++
			}
		}
		s.term, s.midway = term, false
	}
}

// awaitLeader waits until a member leads.
func (s *simulation) awaitLeader() {
	for range 600 {
		if s.leader() != nil {
			return
		}
		time.Sleep(time.Second)
	}
	s.stuckf("nobody leads after ten minutes without trouble")
}

// converge lets the operator follow novaplan's advice once the faults have healed. Then it checks that the fleet has
// converged, the next plan is empty (I6), and all members have the same record.
func (s *simulation) converge() {
	s.workload.activateAll()
	s.workload.endSchedules()
	s.awaitLeader()
	for round := range int(maxLateDelay/time.Minute) + 1 { // The last apply comes after every late call.
		if round >= 3 {
			s.resolveWhere(isFrozen)
			s.resolveWhere(s.isSentToResolve)
			s.takeOverRestamped()
			s.detachLateVolumes()
			s.recoverWiped()
		}
		if round >= 5 {
			s.giveUpWiped()
		}
		s.mendHosts() // A command to switch one off may have been on its way.
		s.endRoll()
		s.deleteServers()
		s.dismissOutsiders()
		s.confirmResizes()
		s.endBlockingStops()
		s.putBackManager()
		s.resolveWhere(s.hasFormerDisk)
		s.applyAndWait()
		if round >= 3 {
			s.followReturnAdvice()
		}
		time.Sleep(time.Minute)
		s.runHousekeeping()
		s.endShutOutGuests()
		s.check()
	}
	time.Sleep(10 * time.Second)
	s.checkConverged()
	s.checkLeaks()
	s.checkReplicasCatchUp()
	s.checkReplicaLeaks()
	s.judgeRemedies()
}

// applyAndWait applies the workload and waits for its operations.
func (s *simulation) applyAndWait() {
	ids, _ := s.apply(time.Minute, plan.Options{AllowPartial: true})
	s.awaitOperations(ids)
}

func (s *simulation) awaitOperations(ids []string) {
	if _, c := s.pickController(); c != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		_ = c.AwaitOperations(ctx, ids)
	}
}

// log adds a line to the transcript. On the patched Go, it ends with the number of the scheduler's choices so far.
func (s *simulation) log(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	line := fmt.Sprintf("%s ", time.Since(s.began).Round(time.Millisecond)) + fmt.Sprintf(format, args...)
	if n := replay.Choices(); n > 0 {
		line += fmt.Sprintf(" #%d", n)
	}
	s.lines = append(s.lines, line)
	if s.verbose != nil {
		fmt.Fprintln(s.verbose, "###", line)
	}
}

// failf notes a violated invariant.
func (s *simulation) failf(format string, args ...any) { s.notef(safety, format, args...) }

// stuckf notes that something which should have ended or converged has not.
func (s *simulation) stuckf(format string, args ...any) { s.notef(stuck, format, args...) }

// harnessf notes that the simulation itself can't do what it meant to.
func (s *simulation) harnessf(format string, args ...any) { s.notef(harness, format, args...) }

// notef notes a finding.
func (s *simulation) notef(c class, format string, args ...any) {
	s.note(finding{Class: c, At: s.elapsed().Round(time.Millisecond), Text: fmt.Sprintf(format, args...)})
}

func (s *simulation) note(f finding) {
	s.log("FOUND [%s] %s", f.Class, f.Text)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.findings = append(s.findings, f)
}
