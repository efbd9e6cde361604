package disk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// export makes a.vmdk of disk.raw and b.vmdk of data.raw, and a.ovf, in which a boots although it is listed second.
// file holds the attributes of a's file.
func (w *workshop) export(file string) {
	w.sh(makeStream + "echo other > data.raw; truncate -s 2M data.raw; " +
		"qemu-img convert -f raw -O vmdk -o subformat=streamOptimized data.raw b.vmdk")
	description := `<?xml version="1.0" encoding="UTF-8"?>
<Envelope><References><File id="b" href="b.vmdk"/><File id="a" ` + file + `/></References>
<DiskSection><Disk diskId="b" fileRef="b"/><Disk diskId="a" fileRef="a" boot="true" format="vmdk.html"/>
<Disk diskId="scratch" capacity="1073741824"/></DiskSection>
<Config key="firmware" value="efi"/><Config key="uefi.secureBoot.enabled" value="true"/></Envelope>`
	if err := os.WriteFile(filepath.Join(w.dir, "a.ovf"), []byte(description), 0o600); err != nil {
		w.Fatal(err)
	}
}

const (
	plainHref = `href="a.vmdk"`
	makeOVA   = "tar -cf a.ova a.ovf a.vmdk* b.vmdk; "
	makeParts = "split -b 700 -d -a 9 a.vmdk a.vmdk.; rm a.vmdk; "
	manifest  = `for f in *.vmdk*; do echo "SHA256($f)= $(sha256sum < $f | cut -c-64)"; done > a.mf; `
)

func TestEachDiskOfAnApplianceIsTaken(t *testing.T) {
	for name, c := range map[string]struct{ file, script, source string }{
		"ova":        {plainHref, manifest + "touch x.iso; tar -cf a.ova a.ovf a.mf x.iso b.vmdk a.vmdk", "a.ova"},
		"packed ova": {plainHref, makeOVA + "gzip a.ova", "a.ova.gz"},
		"gzip chunks": {plainHref + ` compression="gzip"`,
			"gzip a.vmdk; mv a.vmdk.gz a.vmdk; " + makeParts + makeOVA, "a.ova"},
		"ovf":        {`href="my%20disk"`, `mv a.vmdk "my disk"`, "a.ovf"},
		"ovf chunks": {plainHref + ` chunkSize="700"`, makeParts + manifest, "a.ovf"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorkshop(t)
			w.export(c.file)
			w.sh(c.script)
			image, images := w.image(c.source), &Images{Source: w.store}
			root, err := w.convert(image)
			if err != nil {
				t.Fatal(err)
			}
			data, err := images.FetchDisk(t.Context(), image, "b.vmdk", nil)
			if err != nil {
				t.Fatal(err)
			}
			w.sh(fmt.Sprintf("qemu-img compare disk.raw %s; qemu-img compare data.raw %s", root.Path, data.Path))
			if _, err := images.FetchDisk(t.Context(), image, "3", nil); !errors.Is(err, ErrBlank) {
				t.Errorf("the blank disk: %v", err)
			}
			if a := LocalOrigin(image).Appliance; a == nil || len(a.Disks) != 3 || !a.SecureBoot {
				t.Errorf("its origin: %+v", a)
			}
		})
	}
}

func TestUnusableAppliancesAreRefused(t *testing.T) {
	for says, c := range map[string]struct{ file, script string }{
		"differs from what the appliance's manifest": {plainHref, manifest + "cp b.vmdk a.vmdk"},
		`names the disk "a.vmdk", which isn't`:       {plainHref, "rm a.vmdk"},
		`"/a.vmdk", and no file outside`:             {`href="/a.vmdk"`, ""},
		`"%2e%2e/a.vmdk", and no file outside`:       {`href="%2e%2e/a.vmdk"`, ""},
		"within its folder":                          {plainHref, "mv a.vmdk ..; ln -s ../a.vmdk"},
		"is cut off: it has":                         {`href="disk.raw" size="99999999999"`, ""},
		"is no regular file":                         {plainHref, "rm a.vmdk; mkfifo a.vmdk"},
		`backing file`: {`href="a.qcow2"`,
			"qemu-img create -f qcow2 -F raw -b disk.raw a.qcow2"},
	} {
		w := newWorkshop(t)
		w.export(c.file)
		w.sh(c.script)
		if _, err := w.convert(w.image("a.ovf")); !errors.Is(err, ErrImage) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %s", err, says)
		}
	}
}

// An OVA keeps the digest of its file, so that no instance is rebuilt. That of an OVF changes with its disks.
func TestDigestsOfAppliances(t *testing.T) {
	w := newWorkshop(t)
	w.export(plainHref)
	digest := func(name string) string {
		got, err := w.store.Digest(t.Context(), w.image(name), nil)
		file, errFetch := w.store.Fetch(t.Context(), w.image(name), nil)
		known := w.store.KnownDigest(w.image(name))
		if err != nil || errFetch != nil || got != file.Digest || got != known {
			t.Fatalf("%s: %q, %q and %q: %v, %v", name, got, file.Digest, known, err, errFetch)
		}
		return got
	}
	if w.sh(makeOVA); digest("a.ova") != sha256Of(w.read("a.ova")) {
		t.Error("the OVA has another digest than its file")
	}
	before := digest("a.ovf")
	if w.sh("cp b.vmdk new; mv new a.vmdk"); digest("a.ovf") == before {
		t.Error("the OVF has its digest with another disk")
	}
	if w.sh(makeParts + makeOVA); digest("a.ova") == sha256Of(w.read("a.ova")) {
		t.Error("the OVA has the digest under which pools may hold its second disk")
	}
}

func TestOmissions(t *testing.T) {
	w := newWorkshop(t)
	w.export(plainHref)
	image := w.image("a.ovf")
	image.Address = "image.erp"
	s := &spec.Spec{Instances: []spec.Instance{{Image: image.Address}}}
	said := func() string { return fmt.Sprint(LocalOrigin(image).Omissions(s, &image)) }
	for _, want := range []string{
		"volume \"erp_disk2\" {\n  image = image.erp\n  disk  = 2\n  size  = \"2MiB\"\n}", `size  = "1GiB"`,
		`hw_firmware_type = "uefi"`, `os_secure_boot = "required"`,
	} {
		if !strings.Contains(said(), want) {
			t.Errorf("no %s in %s", want, said())
		}
	}
	s.Volumes = []spec.Volume{{Image: image.Address, Disk: "b.vmdk"}, {Image: image.Address, Disk: "3"}}
	image.Properties = map[string]string{"hw_firmware_type": "uefi"}
	s.Instances[0].Properties = map[string]string{"os_secure_boot": "disabled"}
	if said() != "[]" {
		t.Error(said())
	}
}

func TestNewerSnapshotsAreFound(t *testing.T) {
	const linkVDI = "to vdi a.vdi; mkdir Snapshots; to vdi Snapshots/other.vdi; to vdi Snapshots/{1}.vdi; " +
		"dd if=a.vdi of=Snapshots/{1}.vdi bs=1 skip=392 seek=424 count=16 conv=notrunc"
	for _, c := range []struct{ script, source, want string }{
		{makeESXi + "touch a-000001.vmdk a_1-000001.vmdk", "a.vmdk", "a-000001.vmdk"},
		{makeESXi + "touch a-000002-sesparse.vmdk", "a-flat.vmdk", "a-000002-sesparse.vmdk"},
		{"to vmdk a.vmdk; mkdir Snapshots; qemu-img create -f vmdk -F vmdk -b $PWD/a.vmdk Snapshots/b.vmdk", "a.vmdk",
			"Snapshots/b.vmdk"},
		{"to vhdx A.vhdx; touch A_0B1C-77.avhdx A_data_0B1C.avhdx", "A.vhdx", "A_0B1C-77.avhdx"},
		{linkVDI, "a.vdi", "Snapshots/{1}.vdi"},
		{"to qcow2 a.qcow2; to qcow2 b.qcow2; qemu-img create -u -f qcow2 -F qcow2 -b /old/a.qcow2 a.snap 8M",
			"a.qcow2", "a.snap"},
	} {
		w := newWorkshop(t)
		w.sh(c.script)
		if got := LocalOrigin(w.image(c.source)).Newer; !slices.Equal(got, []string{c.want}) {
			t.Errorf("beside %s: %q, want %s", c.source, got, c.want)
		}
	}
}

func TestRemedyOfTheConverterIsPassedOn(t *testing.T) {
	w := newWorkshop(t)
	// This is the form of what qemu-img says of a VHDX with an open log, which it can't make itself.
	w.sh(`to vhdx a.vhdx; printf '%s\n' '#!/bin/sh' 'echo "qemu-img: Could not open $7: a log is open" >&2' \
		'echo "To replay the log, run:" >&2' "echo \"qemu-img check -r all '$PWD/a.vhdx'\" >&2; exit 1" > qemu-img
		chmod +x qemu-img`)
	t.Setenv("PATH", w.dir)
	_, err := w.convert(w.image("a.vhdx"))
	want := "run: qemu-img check -r all '" + w.dir + "/a.vhdx'"
	if err == nil || !strings.HasSuffix(err.Error(), want) || strings.Contains(err.Error(), "json:") {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestUploadedOVAHasOneDisk(t *testing.T) {
	w := newWorkshop(t)
	w.export(plainHref)
	w.sh(makeOVA + "tar -cf one.ova a.vmdk")
	one, two := w.read("one.ova"), w.read("a.ova")
	if size, err := Inspect(bytes.NewReader(one), int64(len(one)), "ova"); size != workshopDisk || err != nil {
		t.Errorf("%d bytes, %v", size, err)
	}
	if _, err := Inspect(bytes.NewReader(two), int64(len(two)), "ova"); !errors.Is(err, ErrFormat) {
		t.Errorf("with further disks: %v", err)
	}
}

func TestSnapshotBesideADiskOfAnOVFIsFound(t *testing.T) {
	w := newWorkshop(t)
	w.export(plainHref)
	w.sh("touch a-000001.vmdk; qemu-img create -f qcow2 -F vmdk -b b.vmdk top.qcow2")
	if got := LocalOrigin(w.image("a.ovf")).Newer; !slices.Equal(got, []string{"a-000001.vmdk", "top.qcow2"}) {
		t.Errorf("newer are %q", got)
	}
}
