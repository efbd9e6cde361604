package tuning

import (
	"os"
	"runtime"
)

// minThreads exceeds the number of large requests that the API computes at once.
const minThreads = 6

// KeepSpareThreads lets a small machine run more threads than it has processors. The kernel favours threads that have
// slept, such as a heartbeat's; Go would queue the heartbeat behind plans and the collector until the leader's lease
// expires. GOMAXPROCS in the environment takes precedence.
func KeepSpareThreads() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < minThreads {
		runtime.GOMAXPROCS(minThreads)
	}
}
