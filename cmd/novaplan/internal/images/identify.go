package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/term"
	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/throughput"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// Identifier determines the digests and checksums of images. The zero value works without a store.
type Identifier struct {
	Store *disk.Store // remembers digests; may be nil
	// newProgress returns a progress callback for one file, and a function that ends the display. It may be nil.
	newProgress func(what string) (disk.Progress, func())
	// Warn reports a problem that the plan may do without. It may be nil.
	Warn func(about spec.Address, err error)
	// InForce returns the images of the applied spec, whose checksums serve if a list fails. It may be nil.
	InForce func(context.Context) ([]spec.Image, error)
	// Level returns the feature level of the record. If it is nil, no new file gets a sparse digest.
	Level func(context.Context) (uint32, error)
	// KeepChecksums prefers those checksums to the lists.
	KeepChecksums bool
}

// NewIdentifier returns an identifier that uses the user's image cache, and prints progress and warnings.
func NewIdentifier(c *cli.Context) *Identifier {
	result := &Identifier{
		newProgress: func(label string) (disk.Progress, func()) { return showProgress(c, label) },
		Warn:        func(image spec.Address, err error) { c.Warnf("%s: %v", image, err) },
	}
	if dir, err := CacheDir(); err == nil {
		result.Store, _ = disk.NewStore(dir, disk.StoreOptions{}) // Apply reports a broken store.
	}
	return result
}

// IdentifyEach fills in the digests that need no image download, and resolves checksums from published lists. An
// unknown digest stays empty. The only errors are unusable lists of images that have no checksum in force, returned by
// image address.
func (id *Identifier) IdentifyEach(ctx context.Context, s *spec.Spec, mode state.Mode) map[spec.Address]error {
	errs, lists := map[spec.Address]error{}, id.newListReader(ctx)
	for i := range s.Images {
		image := &s.Images[i]
		if spec.IsURL(image.Checksum) {
			if err := lists.resolve(ctx, image, mode); err != nil {
				errs[image.Address] = err
				continue
			}
		}
		if err := findPlaceholder(image); err != nil { // It counts as missing, so that the record's digest serves.
			id.warn(image.Address, fmt.Errorf("%s: %w", image.Location, err))
			continue
		}
		if id.Store == nil || image.Digest != "" {
			continue
		}
		// With a new checksum, a sparse digest still shows that the guests were built from this file.
		isSparse := lists.wantsSparseDigest(ctx, s, image)
		if !isSparse && image.Content() == "" {
			image.Digest = id.Store.KnownDigest(*image)
		}
		if isSparse || image.Content() == "" && !spec.IsURL(image.Location) {
			// A broken or missing file is reported when a plan needs it.
			image.Digest, _ = id.digestOf(ctx, *image, isSparse)
		}
	}
	return errs
}

// Identify fills in the digests and checksums that can be determined without downloading images. It returns the first
// error; IdentifyFolder reports all of them with their source lines.
func (id *Identifier) Identify(ctx context.Context, s *spec.Spec, mode state.Mode) error {
	errs := id.IdentifyEach(ctx, s, mode)
	for i := range s.Images {
		if err := errs[s.Images[i].Address]; err != nil {
			return fmt.Errorf("%s: %w", s.Images[i].Address, err)
		}
	}
	return ctx.Err()
}

func (id *Identifier) warn(about spec.Address, err error) {
	if id.Warn != nil {
		id.Warn(about, err)
	}
}

func (id *Identifier) startProgress(label string) (disk.Progress, func()) {
	if id.newProgress == nil {
		return nil, func() {}
	}
	return id.newProgress(label)
}

// progressDelay is how long a file is read before progress is shown.
const progressDelay = time.Second

// showProgress returns a callback that shows bytes, rate and time left, in place on a terminal and now and then in a
// log, and a function that clears them.
func showProgress(c *cli.Context, label string) (disk.Progress, func()) {
	begun, shown, width := time.Now(), time.Time{}, 0
	f, ok := escape.Raw(c.Err).(interface{ Fd() uintptr })
	tty := ok && term.IsTerminal(f.Fd())
	var meter throughput.Meter
	return func(done, total int64) {
			now, remaining := time.Now(), max(0, total-done)
			rate, left := meter.Add(throughput.Sample{At: now, Done: done, Remaining: remaining})
			t := &wire.Transfer{Done: done, Remaining: remaining, Rate: rate, SecondsLeft: int64(left.Seconds())}
			switch {
			case now.Sub(begun) < progressDelay || now.Sub(shown) < progressDelay/4:
			case tty:
				shown = now
				line := escape.Line(label) + ": " + render.Transfer(t)
				width = max(width, len(line))
				fmt.Fprintf(escape.Raw(c.Err), "\r%-*s", width, line)
			case shown.IsZero():
				shown = now
				c.Notef("%s.", label)
			case render.IsTransferDue(begun, shown, now):
				shown = now
				c.Notef("%s: %s.", label, render.Transfer(t))
			}
		}, func() {
			if width > 0 {
				fmt.Fprintf(escape.Raw(c.Err), "\r%s\r", strings.Repeat(" ", width))
			}
		}
}

// IdentifyFolder identifies the images of a folder, and prints a diagnostic for each unusable checksum list.
func (id *Identifier) IdentifyFolder(ctx context.Context, c *cli.Context, folder *lang.Folder, mode state.Mode) error {
	s := folder.Spec
	errs := id.IdentifyEach(ctx, s, mode)
	var diags hcl.Diagnostics
	for i := range s.Images {
		if err := errs[s.Images[i].Address]; err != nil {
			diags = diags.Append(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: "Checksum not available",
				Detail: render.WithoutPath(err).Error() + ".", Subject: folder.Locate(s.Images[i].Address, "checksum")})
		}
	}
	return errors.Join(ctx.Err(), c.PrintDiagnostics(folder, diags))
}

// FetchUnknown downloads the images that the plan could not compare with those of existing instances, and reports
// whether it learned a digest. Downloads are kept for the apply. unsealed holds the images of s with their logins in
// plain text.
func (id *Identifier) FetchUnknown(ctx context.Context, s *spec.Spec, unsealed []spec.Image, p *wire.Plan) bool {
	result := false
	for i := range s.Images {
		image := &s.Images[i]
		isSparse := reports(p, plan.CodeImageSparse, image.Address)
		if id.Store == nil || !spec.IsURL(image.Location) ||
			!isSparse && (image.Content() != "" || !reports(p, plan.CodeImageUnknown, image.Address)) {
			continue
		}
		fetch := id.Store.FetchDigest
		if isSparse {
			fetch = id.Store.FetchSparseDigest
		}
		progress, done := id.startProgress("Fetching " + spec.WithoutLogins(image.Location) + " to compare it")
		digest, err := fetch(ctx, unsealed[i], progress)
		done()
		if err != nil {
			id.warn(image.Address, err)
			continue
		}
		image.Digest, result = digest, true
	}
	return result
}

func reports(p *wire.Plan, code string, image spec.Address) bool {
	return slices.ContainsFunc(p.Errors, func(m wire.Message) bool {
		return m.Code == code && m.Address == string(image)
	})
}

// CacheDir returns the image store in the user's cache folder, which all spec folders share.
func CacheDir() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("image cache: %w (set XDG_CACHE_HOME)", err)
	}
	return filepath.Join(cache, "novaplan", "images"), nil
}
