package specdir

import (
	"context"
	"os"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// evaluateInProcess evaluates a folder in this process. An evaluation cannot be stopped from outside, so when it
// exceeds a limit, the process calls report and exits. That is safe because no record is open for writing.
func (l *Loader) evaluateInProcess(
	ctx context.Context, c *cli.Context, dir string, opts lang.Options, report func(*Result),
) (*lang.Folder, hcl.Diagnostics, error) {
	limits, lookup := l.effectiveLimits(), &catalogLookup{fetch: l.Catalog}
	end := func(result *Result) {
		report(result)
		os.Exit(cli.ExitFailure)
	}
	if platform.AddressSpaceLimited() { // Go's runtime crashes when it runs out of address space.
		if failed := tryInChild(ctx, c, dir, opts, limits, lookup); failed != nil {
			end(failed)
		}
		tuning.CollectOften() // The trial only holds for the child's GC setting.
	}
	defer startMonitor(limits, l.Background, end)()
	if l.Catalog != nil {
		opts.Catalog = func() (*spec.Spec, error) { return lookup.get(ctx), nil }
	}
	folder, diags := lang.Load(ctx, dir, opts)
	if folder.Spec.Tenant && lookup.err != nil {
		return nil, nil, lookup.err
	}
	if !diags.HasErrors() {
		l.keep(dir, folder.Spec.Stack, lookup)
	}
	return folder, diags, nil
}

// tryInChild evaluates the folder in a child process and returns the result if that failed, otherwise nil. A folder
// with mistakes must not be evaluated again: the child may have found them with the last of its memory.
func tryInChild(
	ctx context.Context, c *cli.Context, dir string, opts lang.Options, limits Limits, lookup *catalogLookup,
) *Result {
	req, err := newRequest(c, dir, opts, limits)
	if err != nil {
		return nil
	}
	req.Trial, req.Unconfined = true, true
	if result, err := req.runWithCatalog(ctx, lookup); err == nil && result.Diagnostics.ErrorCount > 0 {
		return result
	}
	return nil
}

// isDescriptorPath reports whether a path stands for an open file of this process, which a child doesn't have.
func isDescriptorPath(path string) bool {
	return path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/")
}
