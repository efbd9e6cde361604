package disk

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"
)

// makeSplit divides disk.raw at 5 MiB, where it has data, into pieces like those of VMware Workstation.
const makeSplit = `head -c 5M disk.raw > 1; tail -c 3M disk.raw > 2
for n in 1 2; do
  qemu-img convert -f raw -O vmdk -o subformat=twoGbMaxExtentSparse $n p$n.vmdk; mv p$n-s001.vmdk a-s00$n.vmdk
done
printf '# Disk DescriptorFile\r\nparentCID=ffffffff\r\ncreateType="twoGbMaxExtentSparse"\r\n' > a.vmdk
printf 'RW 10240 SPARSE "a-s001.vmdk"\r\nRW 6144 SPARSE "a-s002.vmdk"\r\n' >> a.vmdk
`

func TestASplitVMDKIsOneDisk(t *testing.T) {
	for name, script := range map[string]string{
		"two pieces": makeSplit,
		"one piece":  "to vmdk -o subformat=twoGbMaxExtentSparse a.vmdk",
		"flat":       "to vmdk -o subformat=twoGbMaxExtentFlat a.vmdk",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorkshop(t)
			w.sh(script + "\nprintf 'sata0:0.present=true\\nsata0:0.fileName=a.vmdk' > a.vmx")
			a, problems := ReadMachine(filepath.Join(w.dir, "a.vmx"))
			if a == nil || a.Disks[0].Capacity != workshopDisk {
				t.Fatalf("%+v: %q", a, problems)
			}
			if size, err := new(Sizer).SizeOf(t.Context(), w.image("a.vmdk")); size < 64<<10 {
				t.Errorf("its files have %d bytes: %v", size, err)
			}
			here, err := w.convert(w.image("a.vmdk"))
			if err != nil {
				t.Fatal(err)
			}
			w.sh("qemu-img compare disk.raw " + here.Path)

			image, parcel := w.ship("a.vmdk")
			if !IsParcelOf(bytes.NewReader(parcel), int64(len(parcel)), sha256Of(parcel), image.Digest) {
				t.Error("the parcel isn't recognised")
			}
			there, err := w.convert(image)
			if err != nil || there.Digest != here.Digest {
				t.Fatalf("a server gets %+v: %v", there, err)
			}
			w.sh("qemu-img compare disk.raw " + there.Path)
		})
	}
}

func TestTheDigestOfASplitVMDKCoversItsPieces(t *testing.T) {
	w := newWorkshop(t)
	w.sh(makeSplit)
	image := w.image("a.vmdk")
	before, err := w.store.Digest(t.Context(), image, nil)
	w.sh("echo >> a-s002.vmdk")
	if after, _ := w.store.Digest(t.Context(), image, nil); err != nil || after == before {
		t.Errorf("it stays %s: %v", before, err)
	}
	image.Checksum = sha256Of(w.read("a.vmdk"))
	w.wantRefusal(image, "remove checksum")
}

func TestUnusableSplitVMDKsAreRefused(t *testing.T) {
	for n, c := range [][2]string{
		{"rm a-s002.vmdk", `"a-s002.vmdk", which isn't with it`},
		{"truncate -s -8192 a-s002.vmdk", "cut off"},
		{"cp a-s001.vmdk a-s002.vmdk", "isn't the piece"},
		{`echo 'RW 16384 FLAT "disk.raw" 0' >> a.vmdk`, `names "disk.raw"`},
		{"mkdir in; mv a-s002.vmdk in; sed -i s,a-s002,in/a-s002, a.vmdk", "named after it"},
		{"mv a-s002.vmdk ..; ln -s ../a-s002.vmdk .", "can't be opened within"},
		{"sed -i s/ffffffff/12345678/ a.vmdk", "its parent"},
	} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			w := newWorkshop(t)
			w.sh(makeSplit + c[0])
			w.wantRefusal(w.image("a.vmdk"), c[1])
		})
	}
}
