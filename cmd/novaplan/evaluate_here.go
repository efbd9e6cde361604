package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec/lang"
)

// loadFolder evaluates a folder in this process, within the limits that a watched one has. What goes beyond them can't
// be stopped from outside, so the process ends after a call of report: nothing was begun yet.
func (c *cli) loadFolder(
	ctx context.Context, dir string, opts lang.Options, limits evaluationLimits, report func(*evaluation),
) (*lang.Folder, hcl.Diagnostics) {
	end := func(doc *evaluation) {
		report(doc)
		os.Exit(exitError)
	}
	if platform.AddressSpaceLimited() { // When none is left, Go's runtime ends the process without asking.
		if failed := c.tryApart(ctx, dir, opts, limits); failed != nil {
			end(failed)
		}
		collectOften() // What fitted into the child fits here only with as little garbage.
	}
	defer stayBelow(int64(limits.MemoryMiB) << 20)()
	done := make(chan struct{})
	defer close(done)
	go endBeyond(limits, done, end)
	return lang.Load(ctx, dir, opts)
}

// tryApart evaluates the folder in a child process and returns the result if that failed, otherwise nil. A folder with
// mistakes must not be evaluated again: the child may have found them with the last of its memory.
func (c *cli) tryApart(ctx context.Context, dir string, opts lang.Options, limits evaluationLimits) *evaluation {
	req, err := c.evaluationOf(dir, opts, limits)
	if err != nil || slices.ContainsFunc(req.VarFiles, namesDescriptor) {
		return nil
	}
	req.Trial = true
	req.Home, _ = os.UserHomeDir() // Without one, ~ stays as it is in both processes.
	if doc, err := req.runChild(ctx); err == nil && doc.Diagnostics.ErrorCount > 0 {
		return doc
	}
	return nil
}

// namesDescriptor reports whether a path stands for an open file of this process, which a child doesn't have.
func namesDescriptor(path string) bool {
	return path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/")
}

// print writes the diagnostics as text.
func (e *evaluation) print(w io.Writer) { fmt.Fprint(w, escape.Trust(e.Text)) }

// endBeyond calls end when the process uses more than the limits allow before done is closed.
func endBeyond(limits evaluationLimits, done <-chan struct{}, end func(*evaluation)) {
	memory := newMemoryMeter()
	began, look := platform.CPUTime(), time.NewTicker(lookAtMemory)
	defer look.Stop()
	for {
		select {
		case <-done:
			return
		case <-look.C:
		}
		why := ""
		switch {
		case memory.used() > uint64(limits.MemoryMiB)<<20:
			why = fmt.Sprintf("%d MiB of memory", limits.MemoryMiB)
		case platform.CPUTime()-began > limits.cpu():
			why = fmt.Sprintf("%d s of processor time", limits.CPUSeconds)
		}
		if why != "" {
			end(limitExceeded("Evaluating a folder is limited to " + why + ", and this one goes beyond. " +
				"Look for lists, texts or\nfor expressions that are made of each other. " +
				"A folder that is as large as that takes -max-memory or -max-cpu."))
		}
	}
}

// memoryMeter reads how much memory Go has from the system.
type memoryMeter []metrics.Sample

func newMemoryMeter() memoryMeter {
	return memoryMeter{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
}

func (m memoryMeter) used() uint64 {
	metrics.Read(m)
	return m[0].Value.Uint64() - m[1].Value.Uint64()
}
