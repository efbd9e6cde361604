// Command novaplan plans and builds fleets of virtual machines from files.
//
// Each command is in the file of its name. They load a folder (folder.go), reach a controller (session.go), ask
// it through the API client, and write what it says (package render). Everything is wired together here;
// nothing imports this package.
package main

import (
	"context"
	"os"
	"runtime/debug"

	"github.com/novaplan/novaplan/internal/platform"
)

// Set by the linker; see the Makefile.
var (
	version = "dev"
	commit  = ""
)

func main() { os.Exit(realMain()) }

func realMain() int {
	tuneMemory()
	defer platform.EnableEscapes(os.Stdout)()
	defer platform.EnableEscapes(os.Stderr)()
	if version == "dev" {
		version = builtAs(version, debug.ReadBuildInfo)
	}
	return run(context.Background(), os.Args[1:], &cli{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Environ()})
}

// tuneMemory lets a command that lives for a second spend memory instead of time on collecting
// garbage, up to a quarter of what the machine has. GOGC and GOMEMLIMIT in the environment win.
func tuneMemory() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	if total, err := platform.TotalMemory(); err == nil && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(int64(total)/4, 256<<20))
	}
}
