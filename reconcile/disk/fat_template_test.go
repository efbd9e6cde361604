package disk

import (
	"bytes"
	"io"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestAFilledBlankIsTheDriveThatWouldBeBuilt(t *testing.T) {
	for _, kind := range []spec.ConfigDrive{{Type: spec.NoCloud}, {Type: spec.ConfigDrive2}} {
		kind.Format = spec.VFAT
		var images Images
		sizes := []int{0, 1, 128, 129, 5000, spec.MaxUserData / 4}
		for _, name := range []string{"anna", "bert"} {
			for _, size := range sizes {
				c := ConfigDrive{
					ConfigDrive: kind, InstanceID: name, Hostname: name, UserData: bytes.Repeat([]byte(name), size),
				}
				drive, err := images.OpenDrive(c)
				if err != nil {
					t.Fatal(err)
				}
				got, _ := io.ReadAll(drive)
				if want, err := c.Bytes(); err != nil || !bytes.Equal(got, want) {
					t.Errorf("%s of %s with %d bytes of user data differs: %v", kind.Type, name, len(c.UserData), err)
				}
			}
		}
		if n := len(images.templates.byLayout); n != len(sizes) {
			t.Errorf("%s: %d blanks for %d layouts", kind.Type, n, len(sizes))
		}
		for layout, b := range images.templates.byLayout {
			if b == nil || bytes.Contains(b.disk.bytes, []byte("anna")) {
				t.Errorf("%q has no blank, or one with content", layout)
			}
		}
	}
}

func TestAFilledBlankReadsTheSameInAnyPieces(t *testing.T) {
	var images Images
	c := ConfigDrive{InstanceID: "web", Hostname: "web", UserData: bytes.Repeat([]byte("data"), 700)}
	want, err := c.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	for _, piece := range []int{512, 7, 1000, len(want) + 1} { // The first drive is built, and becomes the blank.
		drive, err := images.OpenDrive(c)
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		if _, err := io.CopyBuffer(struct{ io.Writer }{&got}, drive, make([]byte, piece)); err != nil ||
			!bytes.Equal(got.Bytes(), want) {
			t.Errorf("read in pieces of %d bytes, the drive differs: %v", piece, err)
		}
	}
}

func BenchmarkOpenDrive(b *testing.B) {
	var images Images
	b.ReportAllocs()
	for b.Loop() {
		if _, err := images.OpenDrive(ConfigDrive{InstanceID: "web", Hostname: "web"}); err != nil {
			b.Fatal(err)
		}
	}
}
