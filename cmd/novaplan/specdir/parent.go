package specdir

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// EvaluateInChild evaluates the folder dir in a child process. What is wrong with the spec is in the evaluation, a
// limit that it exceeds included; an error says that there was no evaluation at all. The returned spec is nil unless
// the folder is without mistakes. Its secrets are plain.
func (f *Loader) EvaluateInChild(ctx context.Context, c *cli.Context, dir string) (*Result, *spec.Spec, error) {
	opts, err := f.langOptions(c)
	if err != nil {
		return nil, nil, err
	}
	req, err := newRequest(c, dir, opts, f.effectiveLimits())
	if err != nil {
		return nil, nil, err
	}
	doc, err := req.runChild(ctx)
	if err != nil || doc.Spec == nil {
		return doc, nil, err
	}
	s, err := api.DecodeSpec(doc.Spec)
	if err != nil {
		return nil, nil, fmt.Errorf("evaluate %s: %w", dir, err)
	}
	mapSecrets(s, restoreSecret)
	return doc, s, nil
}

// newRequest is what a child process needs to know.
func newRequest(c *cli.Context, dir string, opts lang.Options, limits Limits) (*request, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	req := &request{
		Dir: abs, Vars: opts.Vars, Version: opts.Version, Limits: limits,
		Color: c.Palette(c.Err).Enabled(), Width: c.Width(),
	}
	for _, path := range opts.VarFiles { // they are relative to where we are, and the child is elsewhere
		if path, err = filepath.Abs(path); err != nil {
			return nil, err
		}
		req.VarFiles = append(req.VarFiles, path)
	}
	for _, e := range opts.Env {
		if strings.HasPrefix(e, lang.EnvPrefix) {
			req.Env = append(req.Env, e)
		}
	}
	return req, nil
}

// runChild starts the child, feeds it and takes what it says.
func (r *request) runChild(ctx context.Context) (*Result, error) {
	input, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Limits.wallTime())
	defer cancel()
	child := r.command(ctx)
	child.Stdin = bytes.NewReader(input)
	var said prefixBuffer
	child.Stderr = &said
	out, err := child.StdoutPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("evaluate in a child process: %w", err)
	}
	document, readErr := io.ReadAll(io.LimitReader(out, r.Limits.resultBytes()+1))
	if int64(len(document)) > r.Limits.resultBytes() {
		cancel()
		_ = child.Wait()
		return r.exceededResult("its result is limited to %d MiB", r.Limits.resultBytes()>>20), nil
	}
	waitErr := child.Wait()
	if why := r.limitHit(ctx, waitErr, said.String()); why != "" {
		return r.exceededResult("%s", why), nil
	}
	if err := errors.Join(readErr, waitErr); err != nil {
		return nil, fmt.Errorf("evaluate in a child process: %w: %s", err, said.String())
	}
	doc := new(Result)
	if err := json.Unmarshal(document, doc); err != nil || doc.Format != resultFormat {
		return nil, fmt.Errorf("evaluate in a child process: it wrote no %s", resultFormat)
	}
	return doc, nil
}

// command is the child: this program, with nothing of ours around it, and gone when we are.
func (r *request) command(ctx context.Context) *exec.Cmd {
	child := platform.Self(ctx, "evaluate", "-dir", r.Dir)
	child.Args[0] = "novaplan"
	child.Env = []string{"GOTRACEBACK=none", "PATH=/nonexistent"}
	if r.Home != "" {
		child.Env = append(child.Env, "HOME="+r.Home)
	}
	child.Dir = "/"
	return child
}

// limitHit says which limit ended the child; "" when none did.
func (r *request) limitHit(ctx context.Context, err error, said string) string {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return ""
	}
	killed := platform.Killed(exit.ProcessState)
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Sprintf("evaluating the folder is limited to %v in all", r.Limits.wallTime())
	case ctx.Err() != nil:
		return ""
	case exit.ExitCode() == exitCPU, killed && exit.UserTime()+exit.SystemTime() > r.Limits.cpuTime():
		return fmt.Sprintf("evaluating the folder is limited to %d s of CPU time", r.Limits.CPUSeconds)
	case exit.ExitCode() == exitMemory, isOutOfMemory(said), killed: // by the kernel, when the machine has no more
		return fmt.Sprintf("evaluating the folder is limited to %d MiB of memory", r.Limits.MemoryMiB)
	}
	return ""
}

// isOutOfMemory reports whether a process ended because the kernel gave it no more memory, in the words of Go's
// runtime, of the C library, or of the race detector's. Go's garbage collector doesn't look whether it got what it
// asked for: the runtime itself then breaks off, which reads otherwise than a mistake in our code does.
func isOutOfMemory(said string) bool {
	return slices.ContainsFunc([]string{
		"out of memory", "cannot allocate memory", "failed to allocate",
		"pthread_create failed", // no room for another thread's stack
		"SIGSEGV: segmentation violation",
	}, func(words string) bool { return strings.Contains(said, words) })
}

// exceededResult is the evaluation of a folder that goes beyond a limit.
func (r *request) exceededResult(format string, args ...any) *Result {
	limit := fmt.Sprintf(format, args...)
	if r.Trial {
		return limitExceeded("This folder is too large: " + limit + ", and to what ulimit -v allows.\n" +
			"Look for lists, texts or for expressions that are made of each other, or raise the limit\n" +
			"(ulimit -v, -max-memory, -max-cpu).")
	}
	return limitExceeded("To keep a spec from taking the controller down, " + limit + ", and this one goes beyond.")
}

// prefixBuffer keeps the first few lines of what a child says; the rest is nobody's concern.
type prefixBuffer struct{ bytes.Buffer }

func (t *prefixBuffer) Write(p []byte) (int, error) {
	const most = 4 << 10
	if room := most - t.Len(); room > 0 {
		t.Buffer.Write(p[:min(room, len(p))])
	}
	return len(p), nil
}
