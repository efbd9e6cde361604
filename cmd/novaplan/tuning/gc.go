package tuning

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/novaplan/novaplan/internal/platform"
)

// ForCommand tunes a short-lived command, which spends memory to save collection time, up to a quarter of the
// machine's. GOGC and GOMEMLIMIT in the environment take precedence.
func ForCommand() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	if total, err := platform.TotalMemory(); err == nil && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(int64(total)/4, 256<<20))
	}
}

// ForServer replaces the settings of ForCommand: a server keeps little garbage, and collects it before the kernel would
// kill the process. GOGC and GOMEMLIMIT in the environment take precedence.
func ForServer() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(frugalGC)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(AllowedMemory() / 4 * 3)
	}
}

// The bytes of garbage that a command may accumulate. An apply allocates for minutes, so it collects less often.
const (
	PlanGarbage  = 48 << 20
	ApplyGarbage = 384 << 20

	largeHeapGarbage = 544 << 20
)

// garbagePolicy chooses the GOGC after each collection.
type garbagePolicy struct {
	allowed uint64 // bytes of garbage that are always allowed
	peak    uint64 // the largest heap that was allowed so far
}

// percent returns the GOGC for a heap with the given live bytes. Garbage may reach allowed, or two thirds of the heap
// up to largeHeapGarbage. It may always reach a third, because collecting would otherwise take most of the time. A heap
// that has shrunk may fill up to its earlier peak, since the process has taken that memory already.
func (p *garbagePolicy) percent(live uint64) int {
	return int(min(400, max(33, 100*(p.raisePeak(live)-live)/max(live, 1))))
}

// raisePeak returns the size up to which a heap with the given live bytes may grow.
func (p *garbagePolicy) raisePeak(live uint64) uint64 {
	p.peak = max(p.peak, live+max(p.allowed, min(live/3*2, largeHeapGarbage)))
	return p.peak
}

// limiter is the state of LimitGarbage. A process has one collector, so it has one limiter.
var limiter struct {
	sync.Mutex
	policy *garbagePolicy // nil unless LimitGarbage is in effect
	load   uint64         // number of the last collection by ExpectLiveData, which sets GOGC itself after that one
}

// LimitGarbage adjusts GOGC after each collection, until stop is called. It is for commands that run long enough to
// fill all the room that ForCommand allows. It does nothing if GOGC is set in the environment, or under ulimit -v,
// where CollectOften applies.
func LimitGarbage(allowed uint64) (stop func()) {
	if os.Getenv("GOGC") != "" || platform.AddressSpaceLimited() {
		return func() {}
	}
	policy := &garbagePolicy{allowed: allowed}
	setPolicy(policy)
	adjustPercent(policy)
	return func() { setPolicy(nil) }
}

func setPolicy(policy *garbagePolicy) {
	limiter.Lock()
	defer limiter.Unlock()
	limiter.policy = policy
}

// adjustPercent sets GOGC now and after each collection, for as long as policy is in effect.
func adjustPercent(policy *garbagePolicy) {
	limiter.Lock()
	defer limiter.Unlock()
	if limiter.policy != policy {
		return
	}
	if limiter.load == 0 || limiter.load != readMetric(collections) {
		debug.SetGCPercent(policy.percent(readMetric(liveBytes)))
	}
	runtime.AddCleanup(new(*byte), adjustPercent, policy) // This runs after the next collection.
}

// ExpectHeap announces that the heap is going to reach that many bytes, so that garbage may fill them until then. It
// does nothing unless LimitGarbage is in effect.
func ExpectHeap(bytes uint64) {
	limiter.Lock()
	defer limiter.Unlock()
	if policy := limiter.policy; policy != nil {
		policy.peak = max(policy.peak, min(bytes, uint64(AllowedMemory()/4)))
	}
}

// loadGrowth is by what factor the heap may grow while data loads. A record and its simulated hosts take about ten
// times as much as their spec. There must be a bound, because replaying a long log does make garbage.
const loadGrowth = 14

// ExpectLiveData announces that most of what is allocated until done is called stays in use, so that collections would
// be in vain. It collects once, while that is cheap, and then not until the usual garbage has come on top of the data.
// It does nothing unless LimitGarbage is in effect.
func ExpectLiveData() (done func()) {
	limiter.Lock()
	defer limiter.Unlock()
	policy := limiter.policy
	if policy == nil {
		return func() {}
	}
	runtime.GC()
	load, found := readMetric(collections), max(readMetric(liveBytes), 1)
	limiter.load = load
	// GOGC refers to what the last collection found.
	collectAt := func(heap uint64) { debug.SetGCPercent(int(100 * (heap - found) / found)) }
	collectAt(max(policy.raisePeak(found), min(loadGrowth*found, uint64(AllowedMemory()/4))))
	return func() {
		limiter.Lock()
		defer limiter.Unlock()
		if readMetric(collections) == load {
			collectAt(policy.raisePeak(max(found, readMetric(heapBytes))))
		}
	}
}

// The names of the runtime's metrics.
const (
	collections = "/gc/cycles/total:gc-cycles"
	liveBytes   = "/gc/heap/live:bytes" // as of the last collection
	heapBytes   = "/memory/classes/heap/objects:bytes"
)

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// frugalGC is the GOGC of a process that must keep little garbage.
const frugalGC = 100

// CollectOften trades CPU time for memory, whatever GOGC is set to in the environment.
func CollectOften() { debug.SetGCPercent(frugalGC) }

// ForChild tunes a child process that is killed when it uses more than limit bytes.
func ForChild(limit int64) {
	CollectOften()
	debug.SetMemoryLimit(softLimit(limit))
}

// StayBelow makes the collector work harder as the process approaches limit bytes, until restore is called.
// A lower limit that is already set stays in effect.
func StayBelow(limit int64) (restore func()) {
	before := debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(before, softLimit(limit)))
	return func() { debug.SetMemoryLimit(before) }
}

// softLimit leaves the collector room to react before a hard limit is hit.
func softLimit(hard int64) int64 { return hard / 10 * 9 }

// StopGrowing makes a large process collect garbage rather than take more memory, until restore is called. It does
// nothing if GOMEMLIMIT is set in the environment.
func StopGrowing() (restore func()) {
	const large = 1 << 30
	before := debug.SetMemoryLimit(-1)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(min(before, max(large, int64(readMetric("/memory/classes/total:bytes")))))
	}
	return func() { debug.SetMemoryLimit(before) }
}
