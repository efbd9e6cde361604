package disk

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// ship gives the workshop's store the parcel of an image as an upload, and returns the image as a server sees it.
func (w *workshop) ship(name string) (image spec.Image, parcel []byte) {
	image = w.image(name)
	var err error
	image.Digest, err = w.store.Digest(w.Context(), image, nil)
	if err != nil {
		w.Fatal(err)
	}
	p, err := OpenParcel(image)
	if err != nil {
		w.Fatal(err)
	}
	defer p.Close()
	path := filepath.Join(w.TempDir(), "sha256-upload")
	if parcel, err = io.ReadAll(p); err != nil || os.WriteFile(path, parcel, 0o600) != nil {
		w.Fatal(err)
	}
	if !w.store.HasLocal(image, p.Size()) || w.store.HasLocal(image, p.Size()+1) {
		w.Error("HasLocal doesn't go by the parcel's size")
	}
	w.store.opts.Uploads = func(context.Context, string) (string, error) { return path, nil }
	image.Location = filepath.Join(w.TempDir(), name)
	return image, parcel
}

func TestParcelsBecomeTheSameDisk(t *testing.T) {
	const flat = "qemu-img convert -f raw -O vmdk -o subformat=monolithicFlat disk.raw esx.vmdk"
	for name, c := range map[string]struct{ file, script, source string }{
		"vmdk":        {plainHref, "", "a.vmdk"},
		"packed":      {plainHref, "gzip -k disk.raw", "disk.raw.gz"},
		"esxi":        {plainHref, flat, "esx.vmdk"},
		"ova":         {plainHref, makeOVA, "a.ova"},
		"misread ova": {plainHref, makeParts + makeOVA, "a.ova"},
		"ovf":         {`href="my%20disk"`, `mv a.vmdk "my disk"`, "a.ovf"},
		"ovf chunks":  {plainHref + ` chunkSize="700"`, makeParts + manifest, "a.ovf"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorkshop(t)
			w.export(c.file)
			w.sh(c.script)
			image, parcel := w.ship(c.source)
			if !IsParcelOf(bytes.NewReader(parcel), int64(len(parcel)), sha256Of(parcel), image.Digest) {
				t.Error("the parcel isn't recognised")
			}
			parcel[tarBlock+1]++
			if IsParcelOf(bytes.NewReader(parcel), int64(len(parcel)), sha256Of(parcel), image.Digest) {
				t.Error("a damaged parcel is recognised")
			}
			if file, err := w.store.Fetch(t.Context(), image, nil); err != nil || file.Digest != image.Digest {
				t.Fatalf("digest %s, want %s: %v", file.Digest, image.Digest, err)
			}
			root, err := w.convert(image)
			if err != nil {
				t.Fatal(err)
			}
			w.sh(fmt.Sprintf("qemu-img compare disk.raw %s", root.Path))
		})
	}
}

func TestParcelKeepsTheManifestOfAnOVF(t *testing.T) {
	w := newWorkshop(t)
	w.export(plainHref)
	w.sh(manifest + "cp b.vmdk a.vmdk")
	image, _ := w.ship("a.ovf")
	if _, err := w.convert(image); !strings.Contains(fmt.Sprint(err), "differs from what the appliance's manifest") {
		t.Error(err)
	}
}

func TestUploadPrevailsOverAnotherFileAtThePath(t *testing.T) {
	w := newWorkshop(t)
	w.sh("echo new > a.raw; truncate -s 1M a.raw")
	image, _ := w.ship("a.raw")
	if err := os.WriteFile(image.Location, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if file, err := w.store.Fetch(t.Context(), image, nil); err != nil || file.Digest != image.Digest {
		t.Errorf("got %s: %v", file.Path, err)
	}
	if w.store.HasLocal(image, 1<<20) {
		t.Error("a file that is known to differ counts as the image")
	}
}
