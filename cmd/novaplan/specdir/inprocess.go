package specdir

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/tuning"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec/lang"
)

// evaluateInProcess evaluates a folder in this process, within the limits that a watched one has. What goes beyond them
// can't be stopped from outside, so the process ends after a call of report: nothing was begun yet.
func evaluateInProcess(
	ctx context.Context, c *cli.Context, dir string, opts lang.Options, limits Limits, report func(*Result),
) (*lang.Folder, hcl.Diagnostics) {
	end := func(doc *Result) {
		report(doc)
		os.Exit(cli.ExitFailure)
	}
	if platform.AddressSpaceLimited() { // When none is left, Go's runtime ends the process without asking.
		if failed := tryInChild(ctx, c, dir, opts, limits); failed != nil {
			end(failed)
		}
		tuning.CollectOften() // What fitted into the child fits here only with as little garbage.
	}
	defer tuning.StayBelow(int64(limits.MemoryMiB) << 20)()
	done := make(chan struct{})
	defer close(done)
	go monitorLimits(limits, done, end)
	return lang.Load(ctx, dir, opts)
}

// tryInChild evaluates the folder in a child process and returns the result if that failed, otherwise nil. A folder
// with mistakes must not be evaluated again: the child may have found them with the last of its memory.
func tryInChild(ctx context.Context, c *cli.Context, dir string, opts lang.Options, limits Limits) *Result {
	req, err := newRequest(c, dir, opts, limits)
	if err != nil || slices.ContainsFunc(req.VarFiles, isDescriptorPath) {
		return nil
	}
	req.Trial = true
	req.Home, _ = os.UserHomeDir() // Without one, ~ stays as it is in both processes.
	if doc, err := req.runChild(ctx); err == nil && doc.Diagnostics.ErrorCount > 0 {
		return doc
	}
	return nil
}

// isDescriptorPath reports whether a path stands for an open file of this process, which a child doesn't have.
func isDescriptorPath(path string) bool {
	return path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/")
}

// monitorLimits calls end when the process uses more than the limits allow before done is closed.
func monitorLimits(limits Limits, done <-chan struct{}, end func(*Result)) {
	memory := tuning.NewMemoryMeter()
	began, look := platform.CPUTime(), time.NewTicker(pollInterval)
	defer look.Stop()
	for {
		select {
		case <-done:
			return
		case <-look.C:
		}
		why := ""
		switch {
		case memory.Used() > uint64(limits.MemoryMiB)<<20:
			why = fmt.Sprintf("%d MiB of memory", limits.MemoryMiB)
		case platform.CPUTime()-began > limits.cpuTime():
			why = fmt.Sprintf("%d s of processor time", limits.CPUSeconds)
		}
		if why != "" {
			end(limitExceeded("Evaluating a folder is limited to " + why + ", and this one goes beyond. " +
				"Look for lists, texts or\nfor expressions that are made of each other. " +
				"A folder that is as large as that takes -max-memory or -max-cpu."))
		}
	}
}
