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

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// sparseSource writes a raw disk that has a few bytes at its beginning, across a block in its middle, and near its end.
func sparseSource(t *testing.T, size int64) spec.Image {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "disk.raw"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, at := range []int64{0, size/2/sparseBlock*sparseBlock - 3, size - 100_000} {
		if _, err := f.WriteAt([]byte("some data"), at); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	if begin, _ := platform.NextData(f, size/4, size); begin == size/4 {
		t.Skip("this file system tells no holes")
	}
	return spec.Image{Address: "volume.v", Location: f.Name(), Format: "raw"}
}

func storeOfLargeFiles(t *testing.T, uploads Uploads) *Store {
	t.Helper()
	s, err := NewStore(filepath.Join(t.TempDir(), "images"), StoreOptions{Uploads: uploads})
	if err != nil {
		t.Fatal(err)
	}
	s.freeSpace = func(string) (int64, error) { return 1 << 40, nil }
	return s
}

// TestDigestsDependOnlyOnContent: both kinds are the same whether holes are skipped or read, and are stored formats.
func TestDigestsDependOnlyOnContent(t *testing.T) {
	image, s := sparseSource(t, 3*mib+512), storeOfLargeFiles(t, nil)
	content, err := os.ReadFile(image.Location)
	if err != nil {
		t.Fatal(err)
	}
	const want = "sha256:a0e680a105a20cc539285dea4a03e313e5ecd21990965ff67cae000000005ba5"
	sum := NewDigester(want)
	sum.Write(content)
	sparse, err := s.SparseDigest(t.Context(), image, nil)
	if read := fmt.Sprintf("sha256:%x", sum.Sum(nil)); err != nil || sparse != want || read != want {
		t.Errorf("the sparse digest is %s, and %s if the holes are read: %v", sparse, read, err)
	}
	if plain, err := s.Digest(t.Context(), image, nil); err != nil || plain != sha256Of(content) {
		t.Errorf("the SHA-256 is %s: %v", plain, err)
	}
	for _, other := range [][]byte{content[:len(content)-1], append(make([]byte, sparseBlock), content[:3*mib]...)} {
		sum.Reset()
		if sum.Write(other); fmt.Sprintf("sha256:%x", sum.Sum(nil)) == want {
			t.Error("other content has the same digest")
		}
	}
	for checksum, kind := range map[string]error{
		sha256Of(content): nil, sha512Of(content): nil, want: nil,
		sha256Of(nil): ErrChecksum, "sha256:0" + want[8:]: ErrChecksum,
	} {
		image.Checksum = checksum
		got, err := s.SparseDigest(t.Context(), image, nil)
		if wantKind(t, checksum, err, kind); err == nil && got != want {
			t.Errorf("with the checksum %s, the digest is %s", checksum, got)
		}
	}
}

// TestSourceKeepsTheDigestOfItsPlan: an earlier release may have made that.
func TestSourceKeepsTheDigestOfItsPlan(t *testing.T) {
	image, s := sparseSource(t, leastHolesOfSource+mib), storeOfLargeFiles(t, nil)
	file, err := s.Fetch(t.Context(), image, nil)
	if err != nil || !spec.IsSparseDigest(file.Digest) {
		t.Errorf("a new source has the digest %s: %v", file.Digest, err)
	}
	image.Digest, err = s.Digest(t.Context(), image, nil)
	if err != nil || spec.IsSparseDigest(image.Digest) {
		t.Fatal(image.Digest, err)
	}
	if file, err = s.Fetch(t.Context(), image, nil); err != nil || file.Digest != image.Digest {
		t.Errorf("a planned source has the digest %s: %v", file.Digest, err)
	}
}

// TestParcelLacksTheHoles takes a disk of 1 TiB to a server. It would not end if the holes were read.
func TestParcelLacksTheHoles(t *testing.T) {
	image := sparseSource(t, 1<<40)
	var err error
	image.Digest, err = storeOfLargeFiles(t, nil).SparseDigest(t.Context(), image, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := OpenParcel(image)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	parcel, err := io.ReadAll(io.LimitReader(p, mib))
	if err != nil || len(parcel) == mib {
		t.Fatalf("the parcel has %d bytes: %v", p.Size(), err)
	}
	image.Location += ".elsewhere"
	for name, sent := range map[string][]byte{
		"whole": parcel, "cut": parcel[:len(parcel)-16], "longer": append(bytes.Clone(parcel), 0),
		"changed": bytes.Replace(parcel, []byte("data"), []byte("date"), 1),
		"moved":   append(append(bytes.Clone(parcel[:7]), 1), parcel[8:]...),
	} {
		got := IsParcelOf(bytes.NewReader(sent), int64(len(sent)), sha256Of(sent), image.Digest)
		if got != (name == "whole") {
			t.Errorf("a parcel that is %s passes: %v", name, got)
		}
		kept := filepath.Join(t.TempDir(), "upload")
		if err := os.WriteFile(kept, sent, 0o600); err != nil {
			t.Fatal(err)
		}
		server := storeOfLargeFiles(t, func(context.Context, string) (string, error) { return kept, nil })
		file, err := server.Fetch(t.Context(), image, nil)
		if name == "whole" && (err != nil || file.Digest != image.Digest || file.VirtualSize != 1<<40) ||
			name != "whole" && !strings.Contains(fmt.Sprint(err), kept+" is damaged") {
			t.Errorf("from a parcel that is %s, the server makes %+v: %v", name, file, err)
		}
	}
}
