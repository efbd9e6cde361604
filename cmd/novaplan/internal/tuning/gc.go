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
	runtime.MemProfileRate = 0 // Only a server can be asked for a heap profile.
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
	runtime.MemProfileRate = heapSampling
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(frugalGC)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(AllowedMemory() / 4 * 3)
	}
}

// heapSampling is Go's default for the bytes between two samples of a heap profile.
const heapSampling = 512 << 10

// The bytes of garbage that a command may accumulate. An apply allocates for minutes, so it collects less often.
const (
	PlanGarbage  = 48 << 20
	ApplyGarbage = 384 << 20

	largeHeapGarbage = 544 << 20
)

// minHeap is the heap that Go's runtime applies GOGC to as long as it has found a smaller one.
const minHeap = 4 << 20

// garbagePolicy chooses the GOGC after each collection.
type garbagePolicy struct {
	allowed  uint64 // bytes of garbage that are always allowed
	peak     uint64 // the largest heap that was allowed so far
	expected uint64 // see ExpectHeap
}

// percent returns the GOGC for a heap with the given live bytes. Garbage may reach allowed, or two thirds of the heap
// up to largeHeapGarbage. It may always reach a third, because collecting would otherwise take most of the time. A heap
// that has shrunk may fill up to its earlier peak, since the process has taken that memory already.
func (p *garbagePolicy) percent(live uint64) int {
	percent := min(400, max(33, 100*(p.raisePeak(live)-live)/max(live, 1)))
	if found := max(live, minHeap); p.expected > found {
		percent = max(percent, 100*(p.expected-found)/found)
	}
	return int(percent)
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
	debug.SetGCPercent(policy.percent(readMetric(liveBytes)))
	runtime.AddCleanup(new(*byte), adjustPercent, policy) // This runs after the next collection.
}

// ExpectHeap announces data that is about to be loaded and will stay in use, so that collections would be in vain.
// There is none until that many bytes, and the usual garbage, have come on top of the present heap. Only the first
// call counts, and only while LimitGarbage is in effect.
func ExpectHeap(bytes uint64) {
	limiter.Lock()
	defer limiter.Unlock()
	if policy := limiter.policy; policy != nil && policy.expected == 0 && bytes > 0 {
		policy.expected = min(readMetric(heapBytes)+bytes+policy.allowed, uint64(AllowedMemory()/4))
		debug.SetGCPercent(policy.percent(readMetric(liveBytes)))
	}
}

// The names of the runtime's metrics.
const (
	liveBytes = "/gc/heap/live:bytes" // as of the last collection
	heapBytes = "/memory/classes/heap/objects:bytes"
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
