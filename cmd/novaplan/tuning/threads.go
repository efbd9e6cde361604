package tuning

import (
	"os"
	"runtime"
)

// minThreads is more than the large requests that the API computes at once.
const minThreads = 6

// KeepSpareThreads lets a small machine run more threads than it has processors. The kernel prefers a thread that has
// slept, as that of a heartbeat has; Go would queue it behind plans and the garbage collector until the leader's lease
// is over. GOMAXPROCS in the environment wins.
func KeepSpareThreads() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < minThreads {
		runtime.GOMAXPROCS(minThreads)
	}
}
