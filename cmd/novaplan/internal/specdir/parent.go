package specdir

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// EvaluateInChild evaluates dir in a child process. Mistakes in the spec and exceeded limits are diagnostics in the
// Result, and make the spec nil. An error means that no evaluation took place. The spec's secrets are not sealed.
func (l *Loader) EvaluateInChild(ctx context.Context, c *cli.Context, dir string) (*Result, *spec.Spec, error) {
	opts, err := l.langOptions(c)
	if err != nil {
		return nil, nil, err
	}
	req, err := newRequest(c, dir, opts, l.effectiveLimits())
	if err != nil {
		return nil, nil, err
	}
	req.Change, req.Unconfined, req.Commit = l.Change, l.Unconfined, l.Commit
	lookup := &catalogLookup{fetch: l.Catalog}
	result, err := req.runWithCatalog(ctx, lookup)
	if err != nil || result.Spec == nil {
		return result, nil, err
	}
	l.keep(dir, result.Stack.Name, lookup)
	s, err := result.decodeSpec()
	if err != nil {
		return nil, nil, fmt.Errorf("evaluate %s: %w", dir, err)
	}
	return result, s, nil
}

// decodeSpec returns the spec of a valid folder, with its secrets in plain text.
func (r *Result) decodeSpec() (*spec.Spec, error) {
	s, err := api.DecodeSpec(r.Spec)
	if err == nil {
		*s = *s.MapSecrets(restoreSecret)
	}
	return s, err
}

// newRequest builds the input for a child process.
func newRequest(c *cli.Context, dir string, opts lang.Options, limits Limits) (*request, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	req := &request{
		Dir: abs, Vars: opts.Vars, Version: opts.Version, Limits: limits, AllowUnset: opts.AllowUnset,
		Color: c.Palette(c.Err).Enabled(), Width: c.Width(),
	}
	for _, path := range opts.VarFiles { // The child has a different working directory.
		if path, err = filepath.Abs(path); err != nil {
			return nil, err
		}
		req.VarFiles = append(req.VarFiles, path)
		if isDescriptorPath(path) {
			if err := req.carry(path); err != nil {
				return nil, fmt.Errorf("-var-file: %w", err)
			}
		}
	}
	for _, e := range opts.Env {
		if strings.HasPrefix(e, lang.EnvPrefix) {
			req.Env = append(req.Env, e)
		}
	}
	return req, nil
}

// carry puts the content of a file that the child can't open into the request.
func (r *request) carry(path string) (err error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxRequest {
		return fmt.Errorf("%s is no regular file of at most %d MiB", path, maxRequest>>20)
	}
	if r.Overlay == nil {
		r.Overlay = map[string][]byte{}
	}
	r.Overlay[path], err = os.ReadFile(path)
	return err
}

// runWithCatalog runs the child, and once more with the catalog if the folder turns out to need it.
func (r *request) runWithCatalog(ctx context.Context, lookup *catalogLookup) (*Result, error) {
	r.MayAskCatalog = lookup.fetch != nil
	result, err := r.runChild(ctx)
	if err != nil || !result.NeedsCatalog {
		return result, err
	}
	if err := r.setCatalog(lookup.get(ctx)); err != nil {
		return nil, err
	}
	if result, err = r.runChild(ctx); err == nil && result.Stack.Hostless && lookup.err != nil {
		return nil, lookup.err
	}
	return result, err
}

// setCatalog gives the child a catalog. nil means that none is known.
func (r *request) setCatalog(catalog *spec.Spec) (err error) {
	r.MayAskCatalog = false
	if catalog != nil {
		r.Catalog, err = api.EncodeSpec(catalog)
	}
	return err
}

// runChild starts the child, sends it the request and reads its result.
func (r *request) runChild(ctx context.Context) (*Result, error) {
	input, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	if len(input) > maxRequest {
		return r.exceededResult("its variables and the shared blocks are limited to %d MiB", maxRequest>>20), nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Limits.wallTime())
	defer cancel()
	child := r.command(ctx)
	child.Stdin = bytes.NewReader(input)
	var stderr prefixBuffer
	child.Stderr = &stderr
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
	if reason := r.limitHit(ctx, waitErr, stderr.String()); reason != "" {
		return r.exceededResult("%s", reason), nil
	}
	if err := errors.Join(readErr, waitErr); err != nil {
		return nil, fmt.Errorf("evaluate in a child process: %w: %s", err, stderr.String())
	}
	result := new(Result)
	if err := json.Unmarshal(document, result); err != nil || result.Format != resultFormat {
		return nil, fmt.Errorf("evaluate in a child process: it wrote no %s", resultFormat)
	}
	return result, nil
}

// userEnvironment matches the variables that lead to the user's home and cache folders, and to git and its settings.
var userEnvironment = lazy.Regexp(
	`^(?i:HOME|USERPROFILE|LocalAppData|XDG_\w+|PATH|PATHEXT|GIT_CONFIG\w*|SUDO_UID)=`)

// command returns the child process: this binary with an almost empty environment. It ends with its parent.
func (r *request) command(ctx context.Context) *exec.Cmd {
	child := platform.Self(ctx, "evaluate", "-dir", r.Dir)
	child.Args[0] = "novaplan"
	child.Env = []string{"GOTRACEBACK=none", "PATH=/nonexistent"}
	if r.Unconfined { // A later entry wins.
		child.Env = append(child.Env, slices.DeleteFunc(os.Environ(), func(e string) bool {
			return !userEnvironment().MatchString(e)
		})...)
	}
	child.Dir = "/"
	return child
}

// limitHit describes the limit that ended the child, or returns "".
func (r *request) limitHit(ctx context.Context, err error, stderr string) string {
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
	case exit.ExitCode() == exitMemory, isOutOfMemory(stderr), killed:
		// The kernel kills when the machine is out of memory.
		return fmt.Sprintf("evaluating the folder is limited to %d MiB of memory", r.Limits.MemoryMiB)
	}
	return ""
}

// isOutOfMemory reports whether stderr shows a failed allocation in Go's runtime, the C library or the race detector.
// The garbage collector does not check all its allocations and then dies of a raw SIGSEGV, whose message differs from
// that of a panic in our code.
func isOutOfMemory(stderr string) bool {
	return slices.ContainsFunc([]string{
		"out of memory", "cannot allocate memory", "failed to allocate",
		"pthread_create failed", // no room for another thread's stack
		"SIGSEGV: segmentation violation",
	}, func(words string) bool { return strings.Contains(stderr, words) })
}

// exceededResult returns the result for a folder that exceeds the described limit.
func (r *request) exceededResult(format string, args ...any) *Result {
	limit := fmt.Sprintf(format, args...)
	if r.Trial {
		return limitExceeded("This folder is too large: " + limit + ", and to what ulimit -v allows.\n" +
			"Look for lists, texts or for expressions that are made of each other, or raise the limit\n" +
			"(ulimit -v, -max-memory, -max-cpu).")
	}
	return limitExceeded("To keep a spec from taking the controller down, " + limit + ", and this one goes beyond.")
}

// prefixBuffer keeps the first 4 KiB written to it and discards the rest.
type prefixBuffer struct{ bytes.Buffer }

func (b *prefixBuffer) Write(p []byte) (int, error) {
	const most = 4 << 10
	if room := most - b.Len(); room > 0 {
		b.Buffer.Write(p[:min(room, len(p))])
	}
	return len(p), nil
}
