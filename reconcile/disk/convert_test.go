package disk

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// workshop is a folder with disk.raw, which is mostly empty, and with the files that a test makes of it.
type workshop struct {
	*testing.T
	dir   string
	store *Store
}

const workshopDisk = 8 * mib

func newWorkshop(t *testing.T) *workshop {
	tooltest.Need(t, "qemu-img", "sh", "tar", "gzip", "xz", "zstd", "bzip2")
	w := &workshop{t, t.TempDir(), newStore(t)}
	w.store.opts.MaxBytes = DefaultMaxBytes
	w.store.freeSpace = func(string) (int64, error) { return 1 << 40, nil }
	content := make([]byte, workshopDisk)
	copy(content, "the first sector")
	copy(content[5*mib-100:], testImage()[sector:][:4096])
	copy(content[workshopDisk-8:], "the last")
	if err := os.WriteFile(filepath.Join(w.dir, "disk.raw"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	return w
}

// sh runs a script in which "to FORMAT [OPTIONS] FILE" converts disk.raw.
func (w *workshop) sh(script string) {
	w.Helper()
	cmd := exec.Command("sh", "-ec", `to() { qemu-img convert -f raw disk.raw -O "$@"; }; `+script)
	cmd.Dir = w.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		w.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (w *workshop) read(name string) []byte {
	content, err := os.ReadFile(filepath.Join(w.dir, name))
	if err != nil {
		w.Fatal(err)
	}
	return content
}

// image returns the block for a file, with the format that its name says.
func (w *workshop) image(name string) spec.Image {
	format, compression := spec.FormatOfName(name)
	return spec.Image{Location: filepath.Join(w.dir, name), Format: cmp.Or(format, "qcow2"), Compression: compression}
}

// convert returns the file that pools get of an image.
func (w *workshop) convert(image spec.Image) (File, error) {
	file, err := w.store.Fetch(w.Context(), image, nil)
	if err != nil || file.convert == nil {
		return file, err
	}
	return file.convert(w.Context(), nil)
}

const (
	makeStream = "to vmdk -o subformat=streamOptimized a.vmdk; "
	// makeESXi writes a descriptor as ESXi does.
	makeESXi = `cp disk.raw a-flat.vmdk; printf '# Disk DescriptorFile\nversion=1\nCID=fffffffe\nparentCID=ffffffff\n` +
		`createType="vmfs"\n\nRW 16384 VMFS "a-flat.vmdk"\n' > a.vmdk; `
)

func TestEveryFormatBecomesTheSameDisk(t *testing.T) {
	for name, tc := range map[string]struct{ script, source, digestOf string }{
		"sparse vmdk":  {"to vmdk a.vmdk", "a.vmdk", ""},
		"stream vmdk":  {makeStream, "a.vmdk", ""},
		"ESXi":         {makeESXi, "a.vmdk", "a-flat.vmdk"},
		"flat alone":   {"gzip < disk.raw > a-flat.vmdk.gz", "a-flat.vmdk.gz", ""},
		"vdi":          {"to vdi a.vdi", "a.vdi", ""},
		"vhdx":         {"to vhdx -o block_size=1M a.vhdx", "a.vhdx", ""},
		"dynamic vhd":  {"to vpc -o force_size a.vhd", "a.vhd", ""},
		"fixed vhd":    {"to vpc -o force_size,subformat=fixed a.vhd", "a.vhd", ""},
		"ova":          {makeStream + "touch a.ovf ._a.vmdk; tar -cf a.ova a.ovf ._a.vmdk a.vmdk", "a.ova", ""},
		"packed twice": {makeStream + "gzip a.vmdk; tar -cf a.ova a.vmdk.gz; zstd -q a.ova", "a.ova.zst", ""},
		"raw xz":       {"xz -0 < disk.raw > a.img.xz", "a.img.xz", ""},
		"qcow2 bz2":    {"to qcow2 a.qcow2; bzip2 a.qcow2", "a.qcow2.bz2", ""},
		"odd name":     {`to vdi a.vdi; mv a.vdi './-a",b:c.vdi'`, `-a",b:c.vdi`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorkshop(t)
			w.sh(tc.script)
			image := w.image(tc.source)
			image.Checksum = sha512Of(w.read(cmp.Or(tc.digestOf, tc.source)))
			file, err := w.convert(image)
			if err != nil {
				t.Fatal(err)
			}
			digest := sha256Of(w.read(cmp.Or(tc.digestOf, tc.source)))
			if file.Format != "qcow2" || file.VirtualSize != workshopDisk || file.Size > mib || file.Digest != digest ||
				w.store.KnownDigest(image) != digest {
				t.Errorf("got %+v, want a small qcow2 with the digest %s", file, digest)
			}
			w.sh("qemu-img compare -f raw -F qcow2 disk.raw " + file.Path)
			if again, err := w.convert(image); err != nil || again.Path != file.Path || file.checkUnchanged() != nil {
				t.Errorf("it was converted again: %+v, %v", again, err)
			}
		})
	}
}

func TestUnusableFilesAreRefused(t *testing.T) {
	const cut = "; truncate -s -8192 "
	for name, tc := range map[string]struct{ script, source, says string }{
		"vmdk with a parent": {"to vmdk p.vmdk; qemu-img create -f vmdk -F vmdk -b p.vmdk a.vmdk",
			"a.vmdk", "its parent"},
		"other extent":      {makeESXi + "sed -i s/a-flat.vmdk/disk.raw/ a.vmdk", "a.vmdk", `names "disk.raw"`},
		"two extents":       {makeESXi + `echo 'RW 1 VMFS "disk.raw"' >> a.vmdk`, "a.vmdk", "split"},
		"linked extent":     {makeESXi + "ln -sf disk.raw a-flat.vmdk", "a.vmdk", "is a link"},
		"missing extent":    {makeESXi + "rm a-flat.vmdk", "a.vmdk", "copy a-flat.vmdk"},
		"short extent":      {makeESXi + "true" + cut + "a-flat.vmdk", "a.vmdk", "its descriptor says"},
		"packed descriptor": {makeESXi + "gzip a.vmdk", "a.vmdk.gz", "only a descriptor"},
		"descriptor in ova": {makeESXi + "tar -cf a.ova a.vmdk", "a.ova", "only a descriptor"},
		"split vmdk":        {"to vmdk -o subformat=twoGbMaxExtentSparse a.vmdk", "a-s001.vmdk", "one piece"},
		"no capacity": {"to vmdk a.vmdk; dd if=/dev/zero of=a.vmdk bs=1 seek=12 count=8 conv=notrunc",
			"a.vmdk", "0 bytes"},
		"backing file in ova": {"qemu-img create -f qcow2 -F raw -b $PWD/disk.raw a.qcow2; tar -cf a.ova a.qcow2",
			"a.ova", "backing file"},
		"packed data file": {"qemu-img create -f qcow2 -o data_file=$PWD/data a.qcow2 1M; gzip a.qcow2",
			"a.qcow2.gz", "external file"},
		"link in ova":   {"ln -s disk.raw a.vmdk; tar -cf a.ova a.vmdk", "a.ova", "is a link"},
		"two disks":     {makeStream + "cp a.vmdk b.vmdk; tar -cf a.ova a.vmdk b.vmdk", "a.ova", `["a.vmdk" "b.vmdk"]`},
		"no disk":       {"touch a.ovf; tar -cf a.ova a.ovf", "a.ova", "no file that is named like a disk"},
		"vmdk as vdi":   {"to vmdk a.vdi", "a.vdi", `not a vdi file, it looks like vmdk: its format is "vmdk"`},
		"vdi as packed": {"to vdi a.vdi.xz", "a.vdi.xz", `its compression is "none"`},
		"qcow2 as raw":  {"to qcow2 a.img; gzip a.img", "a.img.gz", `its format is "qcow2"`},
		"ova as flat":   {makeStream + "tar -cf a-flat.vmdk a.vmdk", "a-flat.vmdk", "a tar archive"},
		"cut vmdk":      {"to vmdk a.vmdk" + cut + "a.vmdk", "a.vmdk", "cut off"},
		"cut stream":    {makeStream + "truncate -s 66048 a.vmdk", "a.vmdk", "cut off"},
		"cut vdi":       {"to vdi a.vdi" + cut + "a.vdi", "a.vdi", "cut off"},
		"cut vhd":       {"to vpc a.vhd" + cut + "a.vhd", "a.vhd", "cut off"},
		"cut vhdx":      {"to vhdx -o block_size=1M a.vhdx" + cut + "a.vhdx", "a.vhdx", "can't be converted"},
		"cut ova":       {"to vdi a.vdi; tar -cf a.ova a.vdi; truncate -s 1M a.ova", "a.ova", "cut off"},
		"cut xz":        {"xz -0 < disk.raw > a.raw.xz; truncate -s -40 a.raw.xz", "a.raw.xz", "cut off"},
		"cut gz":        {"gzip < disk.raw > a.raw.gz; truncate -s -40 a.raw.gz", "a.raw.gz", "cut off"},
		"cut zst":       {"zstd < disk.raw > a.raw.zst; truncate -s -40 a.raw.zst", "a.raw.zst", "cut off"},
		"huge window":   {"cat disk.raw | zstd --long=30 > a.raw.zst", "a.raw.zst", "more memory"},
		"huge disk":     {"qemu-img create -f vhdx -o block_size=256M a.vhdx 17T", "a.vhdx", "limit of 16 TiB"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorkshop(t)
			w.sh(tc.script)
			w.wantRefusal(w.image(tc.source), tc.says)
		})
	}
}

// wantRefusal checks that an image is refused for a reason, and that nothing of it stays in the store.
func (w *workshop) wantRefusal(image spec.Image, says string) {
	w.Helper()
	if _, err := w.convert(image); !errors.Is(err, ErrImage) || !strings.Contains(err.Error(), says) {
		w.Errorf("%v, want an ErrImage that says %q", err, says)
	}
	if left, _ := filepath.Glob(filepath.Join(w.store.dir, "converted-*")); len(left) > 0 {
		w.Errorf("left behind: %v", left)
	}
}

// Should a parent ever get past the inspection, qemu-img still doesn't read it.
func TestConverterOpensNoParent(t *testing.T) {
	w := newWorkshop(t)
	w.sh("to vmdk p.vmdk; qemu-img create -f vmdk -F vmdk -b $PWD/p.vmdk a.vmdk")
	f, err := os.Open(filepath.Join(w.dir, "a.vmdk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	l := layer{file: f, size: int64(len(w.read("a.vmdk"))), format: "vmdk"}
	made, err := w.store.toQcow2(t.Context(), l, workshopDisk, w.dir, nil)
	if err != nil || bytes.Contains(w.read(filepath.Base(made)), []byte("the first sector")) {
		t.Errorf("the result has the parent's data, or there is none: %v", err)
	}
}

func TestConversionLimits(t *testing.T) {
	w := newWorkshop(t)
	w.sh("gzip < disk.raw > a.raw.gz; yes | head -c 4194304 > disk.raw; " + makeStream)
	w.store.opts.MaxBytes = 2 * mib
	w.wantRefusal(w.image("a.raw.gz"), "more than the limit of 2 MiB")
	w.wantRefusal(w.image("a.vmdk"), "more than the limit of 2 MiB")
	w.store.opts.MaxBytes = DefaultMaxBytes
	w.store.freeSpace = func(string) (int64, error) { return keepFree - 1, nil }
	w.wantRefusal(w.image("a.raw.gz"), "must stay free")
	t.Setenv("PATH", t.TempDir())
	w.wantRefusal(w.image("a.vmdk"), "install qemu-utils")
}

// A pool knows a converted image by its source, so another controller needs neither the file nor qemu-img.
func TestConvertedDownloadReachesAPool(t *testing.T) {
	w := newWorkshop(t)
	w.sh(makeStream + "xz a.vmdk")
	content := w.read("a.vmdk.xz")
	image := spec.Image{Location: serve(t, content).URL, Format: "vmdk", Compression: "xz", Checksum: sha256Of(content)}
	world := sim.New(sim.Options{})
	defer world.Close()
	host, err := world.Open(t.Context(), hypervisor.Target{URI: "sim://a1"})
	if err != nil {
		t.Fatal(err)
	}
	images := &Images{Source: w.store, Cache: NewCache(CacheOptions{})}
	got, err := images.EnsureImage(t.Context(), host, local, image, nil)
	if err != nil || got.Format != "qcow2" || got.Bytes != workshopDisk || got.Digest != image.Checksum {
		t.Fatalf("got %+v, %v", got, err)
	}
	images.Source = nil
	if again, err := images.EnsureImage(t.Context(), host, local, image, nil); err != nil || again.Path != got.Path {
		t.Errorf("got %+v, %v", again, err)
	}
}
