package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/charmbracelet/x/term"
	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// Whoever reads a folder finds out what its images are: a controller may be on another machine, and sees neither the
// files nor what was downloaded here.

// Identifier finds out the content of images.
type Identifier struct {
	Store *disk.Store // nil: there is no place to remember anything
	// newProgress returns what is told while a file is read or fetched, and what ends that; nil: nobody looks.
	newProgress func(what string) (disk.Progress, func())
	warn        func(about spec.Address, err error) // of what couldn't be fetched; nil: nobody wants to know
}

func NewIdentifier(c *cli.Context) *Identifier {
	found := &Identifier{
		newProgress: func(label string) (disk.Progress, func()) { return showProgress(c, label) },
		warn:        func(image spec.Address, err error) { c.Warnf("%s: %v", image, err) },
	}
	if dir, err := CacheDir(); err == nil {
		found.Store, _ = disk.NewStore(dir, disk.StoreOptions{}) // apply says what is wrong with it
	}
	return found
}

// identifyEach puts the content of the images into s, as far as it can be had without fetching any, and the checksums
// that are published in lists. What can't be had is left open; only a list that can't be read is a mistake, by the
// image's address.
func (f *Identifier) identifyEach(ctx context.Context, s *spec.Spec, mode state.Mode) map[spec.Address]error {
	wrong := map[spec.Address]error{}
	for i := range s.Images {
		image := &s.Images[i]
		if spec.IsURL(image.Checksum) {
			if err := f.resolveChecksum(ctx, image, mode); err != nil {
				wrong[image.Address] = err
				continue
			}
		}
		if f.Store == nil || image.Content() != "" {
			continue
		}
		if image.Digest = f.Store.Known(*image); image.Digest == "" && !spec.IsURL(image.Location) {
			progress, done := f.startProgress(fmt.Sprintf("Reading %s once, to know it by its content", image.Location))
			// one that is wrong or missing is said where it is needed
			image.Digest, _ = f.Store.Digest(ctx, *image, progress)
			done()
		}
	}
	return wrong
}

// Identify is identify for who has no files to show.
func (f *Identifier) Identify(ctx context.Context, s *spec.Spec, mode state.Mode) error {
	wrong := f.identifyEach(ctx, s, mode)
	for i := range s.Images {
		if err := wrong[s.Images[i].Address]; err != nil {
			return fmt.Errorf("%s: %w", s.Images[i].Address, err)
		}
	}
	return ctx.Err()
}

// resolveChecksum takes an image's checksum from a published list. Simulated images have none.
func (f *Identifier) resolveChecksum(ctx context.Context, image *spec.Image, mode state.Mode) error {
	list := image.Checksum
	image.Written, image.Checksum = image.Wording(), ""
	if mode == state.Sim {
		return nil
	}
	if f.Store == nil {
		return errors.New("there is no folder to keep checksums in: set HOME or XDG_CACHE_HOME")
	}
	sum, err := f.Store.Published(ctx, list, image.Location)
	image.Checksum = sum
	return err
}

func (f *Identifier) startProgress(what string) (disk.Progress, func()) {
	if f.newProgress == nil {
		return nil, func() {}
	}
	return f.newProgress(what)
}

// progressDelay is how long something is read before anybody is told.
const progressDelay = time.Second

// showProgress tells on a terminal how far a file was read.
func showProgress(c *cli.Context, what string) (disk.Progress, func()) {
	begun, told, width := time.Now(), time.Time{}, 0
	f, ok := escape.Raw(c.Err).(interface{ Fd() uintptr })
	tty := ok && term.IsTerminal(f.Fd())
	return func(done, total int64) {
			now := time.Now()
			switch {
			case now.Sub(begun) < progressDelay || now.Sub(told) < progressDelay/4:
			case !tty && told.IsZero():
				told = now
				c.Notef("%s.", what)
			case tty && total > 0:
				told = now
				line := fmt.Sprintf("%s: %d %%", escape.Line(what), done*100/total)
				width = max(width, len(line))
				fmt.Fprintf(escape.Raw(c.Err), "\r%s", line)
			}
		}, func() {
			if width > 0 {
				fmt.Fprintf(escape.Raw(c.Err), "\r%s\r", strings.Repeat(" ", width))
			}
		}
}

// IdentifyFolder finds out what the images of a folder are and says at its line which list of checksums can't be used.
func IdentifyFolder(ctx context.Context, c *cli.Context, folder *lang.Folder, s *spec.Spec, mode state.Mode) error {
	wrong := NewIdentifier(c).identifyEach(ctx, s, mode)
	var diags hcl.Diagnostics
	for i := range s.Images {
		if err := wrong[s.Images[i].Address]; err != nil {
			diags = diags.Append(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: "No checksum to be had",
				Detail: render.WithoutPath(err).Error() + ".", Subject: folder.Locate(s.Images[i].Address, "checksum")})
		}
	}
	return errors.Join(ctx.Err(), c.PrintDiagnostics(folder, diags))
}

// FetchUnknown fetches the images of which a plan couldn't tell whether they are what instances were built from, and
// reports whether it found out anything. What is fetched stays for the apply. unsealed are the images of s as they were
// read, with their logins.
func (f *Identifier) FetchUnknown(ctx context.Context, s *spec.Spec, unsealed []spec.Image, plan *wire.Plan) bool {
	found := false
	for i := range s.Images {
		image := &s.Images[i]
		if f.Store == nil || !spec.IsURL(image.Location) || image.Content() != "" ||
			!reportsUnknown(plan, image.Address) {
			continue
		}
		progress, done := f.startProgress("Fetching " + spec.WithoutLogins(image.Location) + " to compare it")
		file, err := f.Store.Fetch(ctx, unsealed[i], progress)
		done()
		switch {
		case err == nil:
			image.Digest, found = file.Digest, true
		case f.warn != nil:
			f.warn(image.Address, err)
		}
	}
	return found
}

func reportsUnknown(plan *wire.Plan, image spec.Address) bool {
	for _, m := range plan.Errors {
		if m.Code == planner.CodeImageUnknown && m.Address == string(image) {
			return true
		}
	}
	return false
}

// CacheDir keeps images where a user's other caches are: several folders share them.
func CacheDir() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("image cache: %w (set XDG_CACHE_HOME)", err)
	}
	return filepath.Join(cache, "novaplan", "images"), nil
}
