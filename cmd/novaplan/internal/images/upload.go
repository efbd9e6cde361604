package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// CodeUpload is the code of a plan's warning about uploads.
const CodeUpload = "image-upload"

// Uploads is what the servers have of a spec's local images. The zero value is for a controller on this machine.
type Uploads struct {
	server *client.Client
	files  []localFile
}

// localFile is an image whose source is a path.
type localFile struct {
	image spec.Image
	size  int64 // 0 if this machine lacks the file
	wire.UploadState
	needed bool // the plan copies it to a host
}

// isDue reports whether a file is to be uploaded. One in the folder is, even if the servers see it, because checkouts
// come and go.
func (f *localFile) isDue() bool {
	return !f.Kept && f.size > 0 && f.image.Content() != "" &&
		(!f.AtPath || f.image.Written != "" && !platform.Rooted(f.image.Written))
}

// title names the file's block in messages.
func (f *localFile) title() string {
	if f.image.IsOfVolume() {
		return "the source of " + string(f.image.Address)
	}
	return string(f.image.Address)
}

// shownPath names the file to somebody who is to approve its upload. A module can name any file of this machine, so
// only the path of one below the block's own folder is shortened.
func (f *localFile) shownPath() string {
	if written, _, _ := strings.Cut(f.image.Written, "#"); filepath.IsLocal(written) {
		return f.image.FileName()
	}
	return f.image.Location
}

// FindUploads asks the servers about the local images of a spec. For a plan that is limited to some guests, or that
// destroys, it asks only about the images that the plan needs.
func FindUploads(
	ctx context.Context, server *client.Client, s *spec.Spec, opts wire.Options, plan *wire.Plan,
) (Uploads, error) {
	u, needed := Uploads{server: server}, Needed(s, plan)
	whole := !opts.Destroy && len(opts.Target)+len(opts.Exclude)+len(opts.Asks) == 0
	var asked []wire.ImageFile
	for _, image := range Files(s, plan) {
		if !IsLocal(&image) || s.Tenant || !whole && !needed[image.Address] {
			continue
		}
		f := localFile{image: image, needed: needed[image.Address]}
		if parcel, err := disk.OpenParcel(image); err == nil {
			if findPlaceholder(&image) == nil { // A placeholder counts as missing.
				f.size = parcel.Size()
			}
			parcel.Close()
		} else if !errors.Is(err, fs.ErrNotExist) {
			continue // CheckPlan reports it if it matters.
		}
		u.files, asked = append(u.files, f), append(asked, wire.ImageFile{
			Path: image.Location, Written: image.Written, Format: image.Format, Compression: image.Compression,
			Checksum: image.Checksum, Digest: image.Digest, Size: f.size,
		})
	}
	done := 0
	for some := range slices.Chunk(asked, 500) {
		states, err := server.LookUpUploads(ctx, some)
		if err != nil {
			return Uploads{}, fmt.Errorf("ask the servers about the files of images: %w", err)
		}
		for _, state := range states {
			u.files[done].UploadState = state
			done++
		}
	}
	return u, nil
}

// Warnings tells the reader of a plan which files an apply will upload. The sources of volumes share one message.
func (u Uploads) Warnings() (all []wire.Message) {
	told := map[string]bool{} // by digest
	var sources []*localFile
	var first int // the index of their message
	for i := range u.files {
		f := &u.files[i]
		m := wire.Message{
			Address: string(f.image.Address), Source: wire.Source{File: f.image.Source.File, Line: f.image.Source.Line},
		}
		if !f.isDue() || f.Stored || f.image.IsOfVolume() && told[f.image.Content()] {
			continue
		}
		told[f.image.Content()] = true
		m.Code, m.Summary = CodeUpload, fmt.Sprintf("apply will first upload %s to the servers (%s, %s)",
			f.title(), f.shownPath(), phrase.Bytes(f.size))
		if f.image.IsOfVolume() {
			sources = append(sources, f)
			if len(sources) > 1 {
				continue
			}
			first = len(all)
		}
		all = append(all, m)
	}
	if len(sources) > 1 {
		all[first].Summary, all[first].Detail = describeSources(sources)
	}
	return all
}

// describeSources announces the upload of several volumes' sources.
func describeSources(files []*localFile) (summary string, detail []string) {
	var total int64
	for _, f := range files {
		total += f.size
		detail = append(detail, fmt.Sprintf("%s: %s, %s", f.image.Address, f.shownPath(), phrase.Bytes(f.size)))
	}
	return fmt.Sprintf("apply will first upload the sources of %d volumes to the servers (%s)",
		len(files), phrase.Bytes(total)), detail
}

// isOnlyOnServers reports whether the servers have an image's file, and this machine doesn't.
func (u Uploads) isOnlyOnServers(image spec.Address) bool {
	return slices.ContainsFunc(u.files, func(f localFile) bool {
		return f.image.Address == image && f.size == 0 && (f.Stored || f.AtPath)
	})
}

// IsFoundWithout reports whether a server that lacks an image's file in its folder gets the content all the same. An
// upload is found by the checksum, or else by the digest that the record has for an unchanged block.
func (u Uploads) IsFoundWithout(image *spec.Image, isEdited bool) bool {
	return slices.ContainsFunc(u.files, func(f localFile) bool {
		return f.image.Address == image.Address && (f.Stored && image.Checksum != "" || f.Kept && !isEdited ||
			f.AtPath && platform.Rooted(image.Wording()))
	})
}

// Lacking returns an image that the plan needs, and that neither this machine nor the servers have, or nil.
func (u Uploads) Lacking() *spec.Image {
	for i := range u.files {
		if f := &u.files[i]; f.needed && f.size == 0 && !f.Stored && !f.AtPath {
			return &f.image
		}
	}
	return nil
}

var errChanged = errors.New("has changed since the plan was made; plan again")

// Send uploads the files that the servers lack. It only warns of a failure if the plan can do without the file.
func (u Uploads) Send(ctx context.Context, c *cli.Context) error {
	var sent []spec.Image
	renewed := time.Now()
	renew := func() {
		if time.Since(renewed) > renewAfter {
			u.renew(ctx, c, sent)
			renewed = time.Now()
		}
	}
	for i := range u.files {
		f := &u.files[i]
		if !f.isDue() {
			continue
		}
		switch err := u.send(ctx, c, f, renew); {
		case err == nil:
			sent = append(sent, f.image)
			for k := range u.files { // Two images may have one file.
				u.files[k].Kept = u.files[k].Kept || u.files[k].image.Content() == f.image.Content()
			}
		case ctx.Err() != nil:
			return ctx.Err()
		case f.needed && (!f.AtPath || errors.Is(err, errChanged)):
			failed := wire.Error{Code: wire.CodeFailed, Message: err.Error()}
			if e, ok := errors.AsType[*wire.Error](err); ok {
				failed = *e
			}
			failed.Message = fmt.Sprintf("%s wasn't uploaded, and nothing was done: %s", f.title(), failed.Message)
			return &failed
		default:
			c.Warnf("%s wasn't uploaded, which this plan can do without: %v", f.image.Address, err)
		}
	}
	return nil
}

// renewAfter is well within the day for which the servers keep an upload that no applied spec names.
const renewAfter = 6 * time.Hour

// renew has the servers keep uploaded files for another day, because the next ones may take longer than that. It sends
// only what they lack.
func (u Uploads) renew(ctx context.Context, c *cli.Context, sent []spec.Image) {
	for _, image := range sent {
		parcel, err := disk.OpenParcel(image)
		if err == nil {
			err = u.server.Upload(ctx, image.Content(), parcel.SectionReader, func(int64) {})
			parcel.Close()
		}
		if err != nil && ctx.Err() == nil {
			c.Warnf("the servers may drop the upload of %s before the others are done: %v", image.Location, err)
		}
	}
}

// send uploads one file, and calls meanwhile between its requests.
func (u Uploads) send(ctx context.Context, c *cli.Context, f *localFile, meanwhile func()) error {
	if store := NewIdentifier(c).Store; store != nil { // It remembers digests, so this seldom reads the file.
		progress, done := showProgress(c, "Reading "+f.image.Location+" once, to compute its checksum")
		digest, err := store.Digest(ctx, f.image, progress)
		if done(); err != nil {
			return err
		} else if digest != f.image.Content() {
			return fmt.Errorf("%s %w", f.image.Location, errChanged)
		}
	}
	parcel, err := disk.OpenParcel(f.image)
	if err != nil {
		return err
	}
	defer parcel.Close()
	progress, done := showProgress(c, "Uploading "+f.title())
	told := false
	err = u.server.Upload(ctx, f.image.Content(), parcel.SectionReader, func(sent int64) {
		meanwhile()
		switch {
		case sent < parcel.Size():
			progress(sent, parcel.Size())
		case !told && parcel.Size() > slowToCopy:
			done()
			c.Notef("The servers are checking %s, and copying it to each other.", f.title())
			told = true
		}
	})
	if done(); err == nil && !f.Stored {
		c.Notef("Uploaded %s to the servers (%s).", f.title(), phrase.Bytes(parcel.Size()))
	}
	return err
}

// slowToCopy is the size, in bytes, from which the members need some seconds to copy a file.
const slowToCopy = 256 << 20
