package replay

// knownGo is the version that the patches were written for. They are tried on all versions of its release.
const knownGo = "go1.27.5"

// patch replaces a text that must occur exactly count times in a file below GOROOT/src. In the replacement, $0 stands
// for that text.
type patch struct {
	file        string
	count       int
	text        string
	replacement string
}

const (
	mapsDir = "internal/runtime/maps/"
	// inlinedHash begins the code by which maps with small keys hash them without typ.Hasher.
	inlinedHash = "if memHashAESImplemented && UseAeshash {"
)

var patches = []patch{
	// The keys of hash functions are fixed, and maps and random numbers follow the seed.
	{"runtime/rand.go", 1, "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{1})"},
	{"runtime/rand.go", 1, "func rand() uint64 {", "$0 if !replay.isOver { return replayMapOrder() };"},
	{"math/rand/rand.go", 1, "runtime_rand runtime.rand", "runtime_rand runtime.replayNumber"},
	{"math/rand/v2/rand.go", 1, "runtime_rand runtime.rand", "runtime_rand runtime.replayNumber"},
	{"os/tempfile.go", 1, "runtime_rand runtime.rand", "runtime_rand runtime.replayNumber"},

	// The seed chooses among the cases of a select, among timers that are due together, and the next goroutine.
	{"runtime/select.go", 1, "cheaprandn(uint32(norder + 1))", "replayChoose(gp) % uint32(norder+1)"},
	{"runtime/time.go", 1, "t.rand = cheaprand()", "t.rand = replayChoose(getg())"},
	{"runtime/proc.go", 1, "func runqput(pp *p, gp *g, next bool) {",
		"$0 next = next && gp.bubble != nil && replayChoose(gp)&1 == 0;"},

	// The runtime's own goroutines would shift the turns of the global run queue, and the overflow of the local one.
	{"runtime/proc.go", 1, "if pp.schedtick%61 == 0 &&", "$0 replay.isOver &&"},
	{"runtime/runtime2.go", 1, "[256]guintptr", "[16384]guintptr"},
	{"runtime/proc.go", 1, "*[256]guintptr", "*[16384]guintptr"},
	{"runtime/proc.go", 1, "if runqputslow(pp, gp, h, t) {", `throw("replay: too many runnable goroutines"); $0`},

	// The machine decides nothing: there are no time slices, no hand-overs in system calls, and no starving mutexes.
	{"runtime/proc.go", 1, "func retake(now int64) uint32 {", "$0 if !replay.isOver { return 0 };"},
	{"runtime/sema.go", 1, "func internal_sync_nanotime() int64 {", "$0 if !replay.isOver { return 1 };"},
	{"runtime/debug.go", 1, "return int(numCPUStartup)", "return 1"},

	// The garbage collector runs only while the whole bubble waits, and doesn't empty pools.
	{"runtime/mgc.go", 1, "func (t gcTrigger) test() bool {",
		"$0 if !replay.isOver && t.kind != gcTriggerCycle { return false };"},
	{"runtime/synctest.go", 1, "waitReasonSynctestRun, traceBlockSynctest, 0)", "$0; replayCollect(gp)"},
	{"runtime/synctest.go", 1, "total := bubble.total", "$0; replay.isOver = true"},
	{"sync/pool.go", 1, "allPools = append(allPools, p)", ""},

	// Addresses order nothing. A select starts the timers of its channels in the order of their locks, and a context
	// keeps its children in a map. A table whose keys all have one hash can't be split, so tables may grow larger,
	// as far as their counters of 16 bits allow.
	{"runtime/chan.go", 1, "\tlock mutex", "$0; serial uintptr"},
	{"runtime/chan.go", 1, "c.dataqsiz = uint(size)", "$0; replay.channels++; c.serial = replay.channels"},
	{"runtime/select.go", 1, "return uintptr(unsafe.Pointer(c))", "return c.serial"},
	{mapsDir + "map.go", 5, " typ.Hasher(", " replayHash(typ, "},
	{mapsDir + "table.go", 4, " typ.Hasher(", " replayHash(typ, "},
	{mapsDir + "runtime.go", 2, " typ.Hasher(", " replayHash(typ, "},
	{mapsDir + "runtime_fast32.go", 3, inlinedHash, "if replayMayHashAddress(typ.Key) { hash = 0 } else $0"},
	{mapsDir + "runtime_fast64.go", 3, inlinedHash, "if replayMayHashAddress(typ.Key) { hash = 0 } else $0"},
	{mapsDir + "table.go", 1, "maxTableCapacity = 1024", "maxTableCapacity = 8192"},
}

// additions holds the code that the patches call, by the file to which it is appended.
var additions = map[string]string{"runtime/rand.go": runtimeAddition, mapsDir + "map.go": mapsAddition}

const runtimeAddition = `
var replay struct {
	seed     uint64
	choices  uint64 // how many the scheduler has made
	numbers  uint64 // how many the program has drawn
	channels uintptr
	isOver   bool // the bubble has ended
}

func ReplaySeed(seed uint64) { replay.seed, replay.numbers = replayValue(0, seed), 0 }

func ReplayChoices() uint64 { return replay.choices }

// replayValue returns the nth value of one of the seed's four streams.
//
//go:nosplit
func replayValue(stream, n uint64) uint64 {
	x := replay.seed + (n<<2|stream)*0x9e3779b97f4a7c15
	hi, lo := bits.Mul64(x, x^0xd1342543de82ef95)
	return hi ^ lo
}

// replayMapOrder advances no stream, so that filling a cache or printing a map doesn't change what happens later.
//
//go:nosplit
func replayMapOrder() uint64 { return replayValue(1, replay.choices) }

//go:linkname replayNumber
func replayNumber() uint64 {
	replay.numbers++
	return replayValue(2, replay.numbers)
}

func replayChoose(gp *g) uint32 {
	if gp.bubble == nil {
		return cheaprand()
	}
	replay.choices++
	return uint32(replayValue(3, replay.choices))
}

// replayCollect takes the root goroutine out of its bubble, so that waiting for the collector costs no choices.
func replayCollect(root *g) {
	if bubble := root.bubble; gcController.heapLive.Load() > gcController.gcPercentHeapGoal.Load() {
		root.bubble = nil
		GC()
		root.bubble = bubble
	}
}
`

const mapsAddition = `
func replayHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	hash := typ.Hasher(key, seed) // It panics if the key isn't comparable.
	if replayMayHashAddress(typ.Key) {
		return 0
	}
	return hash
}

func replayMayHashAddress(t *abi.Type) bool {
	switch {
	case !t.Pointers() || t.Kind() == abi.String:
		return false
	case t.Kind() == abi.Array:
		return replayMayHashAddress(t.Elem())
	case t.Kind() == abi.Struct:
		for _, field := range t.StructType().Fields {
			if replayMayHashAddress(field.Typ) {
				return true
			}
		}
		return false
	}
	return true
}
`
