package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Options shape a World. The zero value makes everything instant and faultless.
type Options struct {
	// Times of work, before TimeScale. Zero is instant.
	Latency  time.Duration // of each call, before it takes effect
	Start    time.Duration // until StartDomain returns; the domain runs from the start of the call
	Boot     time.Duration // until the guest reacts to the power button
	Shutdown time.Duration // from the power button to off
	Freeze   time.Duration // for which a copy keeps a guest's file systems frozen; with zero, guests have no agent

	// MemoryPerGiB is the time for each GiB in a start, a managed save or a hot-plug. In the first two, the domain is
	// paused and locked meanwhile.
	MemoryPerGiB time.Duration

	Switch     time.Duration // of each call to a power switch
	SwitchWait time.Duration // until a call to a silent switch fails

	CephWait    time.Duration // until a call for a Ceph pool that hangs fails
	GroupChange time.Duration // of creating or deleting a logical volume; with zero, no two changes overlap

	// Speeds in bytes/s, before TimeScale. Zero is instant.
	MigrationSpeed int64 // unless the request's bandwidth is lower
	UploadSpeed    int64 // of uploads and downloads

	// TimeScale makes everything this many times faster; 0 is 1.
	TimeScale float64

	// GuestWrites is how many bytes the first boot adds to a writable qcow2 disk, space permitting.
	GuestWrites int64
	// Stride, unless it is 0, is how many blocks go into each part or stride of a disk, and has a merge of copies reach a
	// bookmark after each of them. Real ones are far longer than a simulated disk's data.
	Stride int
	// BlockBytes is how many bytes that can't be compressed each written block adds to a qcow2 file. A world that is
	// kept in a folder must not set it.
	BlockBytes int64

	// SharedPoolBytes is the capacity of each shared pool; 0 is 100 TiB.
	SharedPoolBytes int64
	// Networks exist on every host, in addition to those from World.AddNetworks. If it is nil, any network that a
	// domain names exists.
	Networks []hypervisor.Network
	// KeepContent is how many compressed bytes of an uploaded volume are kept for download; 0 is
	// 64 KiB. Larger ones keep their sizes only.
	KeepContent int

	// Seed seeds the random choices of Fault.Chance.
	Seed uint64
	// Sync makes every answer wait until the journal is on disk. Without it the world survives a
	// killed process but not a power cut.
	Sync bool
}

// Realistic returns times as measured on small real hosts.
func Realistic() Options {
	return Options{
		Start: 300 * time.Millisecond, Boot: 10 * time.Second, Shutdown: 3 * time.Second,
		MigrationSpeed: 1 << 30, UploadSpeed: 330 << 20, GuestWrites: 256 << 20,
	}
}

// The resources of a simulated host whose target doesn't specify them.
const (
	DefaultVCPUs     = 16
	DefaultMemoryMiB = 64 << 10
	DefaultDiskMiB   = 1 << 20

	defaultSharedBytes = 100 << 40
	defaultKeepContent = 64 << 10
)

// World holds simulated hosts and what they share. It implements hypervisor.Driver and is safe for
// concurrent use.
type World struct {
	opts Options

	mu         sync.Mutex
	hosts      map[string]*host
	shared     map[string]*pool // by path
	migrations map[*migration]struct{}
	guests     *guestIndex
	networks   addedNetworks
	schedule   taskQueue
	timer      *time.Timer
	rules      []*faultRule
	triggered  map[FaultKind]int
	calls      int
	random     *rand.Rand
	deletions  []Deletion
	violations []Violation
	journal    *journal  // nil for an in-memory world
	broken     error     // why the journal can't be written
	lastRepair time.Time // time of the last attempt to repair the journal
	lastWrite  int64     // see touch
	exactMarks bool      // see UseExactMarks
	closed     bool

	follower      func(Step) // see Follow
	areGuestsBusy bool       // see SetGuestsBusy
	lastValue     uint32     // that a busy guest has written
}

var _ hypervisor.Driver = (*World)(nil)

// New returns an empty world that exists in memory only.
func New(opts Options) *World {
	if opts.TimeScale <= 0 {
		opts.TimeScale = 1
	}
	if opts.SharedPoolBytes == 0 {
		opts.SharedPoolBytes = defaultSharedBytes
	}
	if opts.KeepContent == 0 {
		opts.KeepContent = defaultKeepContent
	}
	return &World{
		opts:       opts,
		hosts:      map[string]*host{},
		shared:     map[string]*pool{},
		migrations: map[*migration]struct{}{},
		guests:     newGuestIndex(),
		triggered:  map[FaultKind]int{},
		random:     rand.New(rand.NewPCG(opts.Seed, opts.Seed)),
	}
}

// Open returns the world whose journal is in dir, and creates the folder if necessary. It fails if another World has
// the folder open.
func Open(dir string, opts Options) (*World, error) {
	w := New(opts)
	j, err := openJournal(dir, opts)
	if err != nil {
		return nil, fmt.Errorf("simulated hosts in %s: %w", dir, err)
	}
	if err := j.replay(w); err != nil {
		j.close()
		return nil, fmt.Errorf("simulated hosts in %s: %w", dir, err)
	}
	forgetHeldCalls(dir)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resume()
	w.journal = j
	if err := j.compact(w.writeSnapshot); err != nil {
		j.close()
		return nil, fmt.Errorf("simulated hosts in %s: %w", dir, err)
	}
	w.resetTimer()
	return w, nil
}

// OpenCopy returns an in-memory copy of the world whose journal is in dir. Changes to the copy aren't saved. The folder
// may be read-only, or open in another process.
func OpenCopy(dir string, opts Options) (*World, error) {
	file, err := os.Open(filepath.Join(dir, journalName))
	if err != nil {
		return nil, fmt.Errorf("simulated hosts: %w", err)
	}
	defer file.Close()
	w := New(opts)
	if err := (&journal{file: file}).replay(w); err != nil {
		return nil, fmt.Errorf("simulated hosts in %s: %w", dir, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resume()
	w.resetTimer()
	return w, nil
}

// Close stops the world's clock and closes its journal. Open hosts fail from then on.
func (w *World) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil
	}
	w.closed = true
	if w.timer != nil {
		w.timer.Stop()
	}
	for _, h := range w.hosts {
		h.disconnect()
		for s := range h.subscribers {
			h.unsubscribe(s)
		}
	}
	if w.journal == nil {
		return nil
	}
	if w.broken == nil && w.journal.isSlowToRead() {
		_ = w.journal.compact(w.writeSnapshot) // a failure leaves the journal intact
	}
	return w.journal.close()
}

// Open returns the simulated host that the target's URI names (sim://NAME). The target's resources replace those of an
// earlier Open.
func (w *World) Open(_ context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	return w.OpenAs("", target)
}

// OpenAs is Open for a client that SetCutClients can name.
func (w *World) OpenAs(client string, target hypervisor.Target) (hypervisor.Host, error) {
	name, err := hostName(target.URI)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.host(name)
	h.setTarget(target)
	return &conn{world: w, host: h, name: name, client: client, logins: target.Ceph, closed: make(chan struct{})}, nil
}

// OpenDirect returns a connection that bypasses faults, network cuts and a hung libvirtd; even a host without power
// shows its disks. Tests use it to change a host without the controller's knowledge.
func (w *World) OpenDirect(name string) hypervisor.Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &conn{world: w, host: w.host(name), name: name, direct: true, closed: make(chan struct{})}
}

func hostName(uri string) (string, error) {
	u, err := url.Parse(uri)
	if err != nil {
		return "", fmt.Errorf("simulated host: %w", err)
	}
	if u.Scheme != "sim" || u.Host == "" {
		return "", fmt.Errorf("simulated host: %q is not sim://NAME", uri)
	}
	return u.Host, nil
}

// host returns the host of that name, with default resources when it is new.
func (w *World) host(name string) *host {
	if h := w.hosts[name]; h != nil {
		return h
	}
	h := newHost(name)
	w.hosts[name] = h
	return h
}

// txn is a transaction: one atomic change of the world, which is journalled before its responses and events are sent.
type txn struct {
	w          *World
	now        time.Time
	after      []func()
	sent       time.Time     // when the running call was sent
	replyDelay time.Duration // set by the running call to delay its response

	// These were changed in the present step, if the world is followed.
	domains []domainRef
	files   []file
}

// afterCommit runs f once the transaction is journalled.
func (t *txn) afterCommit(f func()) { t.after = append(t.after, f) }

// transact runs f as one transaction, after all tasks that are due.
func (w *World) transact(f func(*txn)) {
	w.mu.Lock()
	t := &txn{w: w, now: now()}
	w.repairJournal(t.now)
	w.runDueTasks(t)
	if f != nil {
		f(t)
		t.endStep()
	}
	w.runDueTasks(t) // tasks that f scheduled for now
	ticket := w.commit()
	w.resetTimer()
	w.mu.Unlock()
	if w.journal != nil {
		if err := w.journal.awaitSync(ticket); err != nil {
			w.markBroken(err)
		}
	}
	for _, f := range t.after {
		f()
	}
}

// commit writes the transaction's changes and returns a ticket for awaitSync. After a failed write, which may have torn
// a line, nothing is appended; see repairJournal.
func (w *World) commit() int64 {
	if w.journal == nil {
		return 0
	}
	defer w.journal.line.Reset()
	if w.journal.line.Len() == 0 || w.closed || w.broken != nil {
		return 0
	}
	ticket, err := w.journal.appendLine()
	if err == nil && w.journal.needsCompaction() {
		err = w.journal.compact(w.writeSnapshot)
	}
	if err != nil && w.broken == nil {
		w.broken = err
	}
	return ticket
}

// markBroken makes all calls fail, because the world must not acknowledge changes that it can't journal.
func (w *World) markBroken(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken == nil && !w.closed {
		w.broken = err
	}
}

// runDueTasks runs all scheduled tasks that are due.
func (w *World) runDueTasks(t *txn) {
	for {
		due, ok := w.schedule.PopDue(t.now)
		if !ok {
			return
		}
		due(t)
	}
}

// resetTimer sets the timer to the time of the next task.
func (w *World) resetTimer() {
	at, ok := w.schedule.NextTime()
	if !ok || w.closed {
		return
	}
	wait := max(at.Sub(now()), 0)
	if w.timer == nil {
		w.timer = time.AfterFunc(wait, func() { w.transact(nil) })
		return
	}
	w.timer.Reset(wait)
}

// scaled returns how long work of d takes in this world.
func (w *World) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) / w.opts.TimeScale)
}

// transferTime returns how long it takes to move bytes at speed bytes per second. A speed of 0 is instant.
func (w *World) transferTime(bytes, speed int64) time.Duration {
	if speed <= 0 {
		return 0
	}
	return w.scaled(time.Duration(float64(bytes) / float64(speed) * float64(time.Second)))
}

func (w *World) sortedHosts() []*host {
	return slices.SortedFunc(maps.Values(w.hosts), func(a, b *host) int { return strings.Compare(a.name, b.name) })
}

// now returns the wall-clock time without a monotonic reading, so that end times compare across restarts.
func now() time.Time { return time.Now().UTC().Round(0) }

// hostUUID derives a host's UUID from its name, so it is the same in every world, as a real host's is across
// reinstallations of novaplan.
func hostUUID(name string) string {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte("sim://"+name)).String()
}
