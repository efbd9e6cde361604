package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/charmbracelet/x/term"
	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// Whoever reads a folder finds out what its images are: a controller may be on another machine, and sees neither the
// files nor what was downloaded here.

// contents finds out the content of images.
type contents struct {
	store *disk.Store // nil: there is no place to remember anything
	// reading returns what is told while a file is read or fetched, and what ends that; nil: nobody looks.
	reading func(what string) (disk.Progress, func())
	warn    func(about spec.Address, err error) // of what couldn't be fetched; nil: nobody wants to know
}

func (c *cli) contents() *contents {
	found := &contents{
		reading: func(label string) (disk.Progress, func()) { return c.reading(label) },
		warn:    func(image spec.Address, err error) { c.warn("%s: %v", image, err) },
	}
	if dir, err := imageFolder(); err == nil {
		found.store, _ = disk.NewStore(dir, disk.StoreOptions{}) // apply says what is wrong with it
	}
	return found
}

// identify puts the content of the images into s, as far as it can be had without fetching any, and the checksums that
// are published in lists. What can't be had is left open; only a list that can't be read is a mistake, by the image's
// address.
func (f *contents) identify(ctx context.Context, s *spec.Spec, mode state.Mode) map[spec.Address]error {
	wrong := map[spec.Address]error{}
	for i := range s.Images {
		image := &s.Images[i]
		if spec.IsURL(image.Checksum) {
			if err := f.publish(ctx, image, mode); err != nil {
				wrong[image.Address] = err
				continue
			}
		}
		if f.store == nil || image.Content() != "" {
			continue
		}
		if image.Digest = f.store.Known(*image); image.Digest == "" && !spec.IsURL(image.Location) {
			progress, done := f.progress(fmt.Sprintf("Reading %s once, to know it by its content", image.Location))
			// one that is wrong or missing is said where it is needed
			image.Digest, _ = f.store.Digest(ctx, *image, progress)
			done()
		}
	}
	return wrong
}

// identifyAll is identify for who has no files to show.
func (f *contents) identifyAll(ctx context.Context, s *spec.Spec, mode state.Mode) error {
	wrong := f.identify(ctx, s, mode)
	for i := range s.Images {
		if err := wrong[s.Images[i].Address]; err != nil {
			return fmt.Errorf("%s: %w", s.Images[i].Address, err)
		}
	}
	return ctx.Err()
}

// publish takes an image's checksum from a published list. Simulated images have none.
func (f *contents) publish(ctx context.Context, image *spec.Image, mode state.Mode) error {
	list := image.Checksum
	image.Written, image.Checksum = image.Wording(), ""
	if mode == state.Sim {
		return nil
	}
	if f.store == nil {
		return errors.New("there is no folder to keep checksums in: set HOME or XDG_CACHE_HOME")
	}
	sum, err := f.store.Published(ctx, list, image.Location)
	image.Checksum = sum
	return err
}

func (f *contents) progress(what string) (disk.Progress, func()) {
	if f.reading == nil {
		return nil, func() {}
	}
	return f.reading(what)
}

// readingShown is how long something is read before anybody is told.
const readingShown = time.Second

// reading tells on a terminal how far a file was read.
func (c *cli) reading(what string) (disk.Progress, func()) {
	begun, told, width := time.Now(), time.Time{}, 0
	f, ok := escape.Raw(c.Err).(interface{ Fd() uintptr })
	tty := ok && term.IsTerminal(f.Fd())
	return func(done, total int64) {
			now := time.Now()
			switch {
			case now.Sub(begun) < readingShown || now.Sub(told) < readingShown/4:
			case !tty && told.IsZero():
				told = now
				c.note("%s.", what)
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

// identify finds out what the images of a folder are and says at its line which list of checksums can't be used.
func (c *cli) identify(ctx context.Context, folder *lang.Folder, s *spec.Spec, mode state.Mode) error {
	wrong := c.contents().identify(ctx, s, mode)
	var diags hcl.Diagnostics
	for i := range s.Images {
		if err := wrong[s.Images[i].Address]; err != nil {
			diags = diags.Append(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: "No checksum to be had",
				Detail: errorOf(err).Error() + ".", Subject: folder.Locate(s.Images[i].Address, "checksum")})
		}
	}
	return errors.Join(ctx.Err(), c.diagnose(folder, diags))
}

// fetchUnknown fetches the images of which a plan couldn't tell whether they are what instances were built from, and
// reports whether it found out anything. What is fetched stays for the apply. unsealed are the images of s as they were
// read, with their logins.
func (f *contents) fetchUnknown(ctx context.Context, s *spec.Spec, unsealed []spec.Image, plan *wire.Plan) bool {
	found := false
	for i := range s.Images {
		image := &s.Images[i]
		if f.store == nil || !spec.IsURL(image.Location) || image.Content() != "" || !saysUnknown(plan, image.Address) {
			continue
		}
		progress, done := f.progress("Fetching " + spec.WithoutLogins(image.Location) + " to compare it")
		file, err := f.store.Fetch(ctx, unsealed[i], progress)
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

func saysUnknown(plan *wire.Plan, image spec.Address) bool {
	for _, m := range plan.Errors {
		if m.Code == planner.CodeImageUnknown && m.Address == string(image) {
			return true
		}
	}
	return false
}
