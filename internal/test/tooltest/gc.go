package tooltest

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

// RunWithLessGC runs tests that allocate much and keep little. Benchmarks and a given GOGC are left as they are.
func RunWithLessGC(m *testing.M) {
	flag.Parse()
	if os.Getenv("GOGC") == "" && flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	m.Run()
}
