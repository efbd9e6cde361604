package disk

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Parcel is a local image as the one file in which it travels to the servers, which keep it under the image's digest.
// That is the image's own file, the data of an ESXi disk, or an OVA that is made of an OVF and the files beside it. A
// split vmdk is packed like an OVF, and a file with a sparse digest travels without its holes.
type Parcel struct {
	*io.SectionReader
	Close func()
}

// OpenParcel checks the headers of a local image, and opens its parcel. The caller closes it.
func OpenParcel(image spec.Image) (*Parcel, error) {
	if _, err := InspectLocal(image); err != nil {
		return nil, err
	}
	path, err := dataPath(image)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	closeFile := func() { _ = f.Close() } // It was only read.
	id, err := readFileVersion(f)
	l := sourceLayer(f, id.Size, image)
	if err == nil && spec.IsSparseDigest(image.Content()) {
		return &Parcel{withoutHoles(f, id.Size), closeFile}, nil
	}
	if err == nil && !l.isFolder() {
		return &Parcel{io.NewSectionReader(f, 0, id.Size), closeFile}, nil
	}
	var a *appliance
	if err == nil {
		a, err = openAppliance(l)
	}
	if err != nil {
		closeFile()
		return nil, err
	}
	p := &Parcel{Close: func() { a.close(); closeFile() }}
	p.SectionReader, err = a.pack()
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// tarBlock is the unit of a tar archive.
const tarBlock = 512

// pack returns an OVF as an OVA: the description, the manifest if there is one, and the files of diskFiles.
func (a *appliance) pack() (*io.SectionReader, error) {
	name := filepath.Base(a.source.file.Name())
	stem := strings.TrimSuffix(name, filepath.Ext(name))
	names, files := []string{name}, []*os.File{a.source.file}
	if a.source.format == spec.FormatOVF && !strings.EqualFold(filepath.Ext(name), ".ovf") {
		names[0] = stem + ".ovf"
	}
	if f := a.files[stem+".mf"]; f != nil {
		names, files = append(names, stem+".mf"), append(files, f)
	}
	for _, d := range a.Disks {
		for _, m := range d.Parts {
			if f := a.files[m.Name]; f != nil && !slices.Contains(files, f) {
				names, files = append(names, m.Name), append(files, f)
			}
		}
	}
	var parts []*io.SectionReader
	add := func(r io.ReaderAt, n int64) { parts = append(parts, io.NewSectionReader(r, 0, n)) }
	zeros := bytes.NewReader(make([]byte, 2*tarBlock))
	for i, f := range files {
		id, err := readFileVersion(f)
		var head bytes.Buffer
		if err == nil {
			err = tar.NewWriter(&head).WriteHeader(&tar.Header{
				Name: names[i], Size: id.Size, Mode: 0o600, Format: tar.FormatGNU,
			})
		}
		if err != nil {
			return nil, err
		}
		add(bytes.NewReader(head.Bytes()), int64(head.Len()))
		add(f, id.Size)
		add(zeros, -id.Size&(tarBlock-1))
	}
	add(zeros, 2*tarBlock)
	return join(parts), nil
}

// IsParcelOf reports whether a file whose own SHA-256 is own is the parcel of an image with a digest. The two differ
// for a sparse digest, and for some appliances; see identify.
func IsParcelOf(f io.ReaderAt, size int64, own, digest string) bool {
	if spec.IsSparseDigest(digest) {
		return hasSparseDigest(io.NewSectionReader(f, 0, size), digest)
	}
	if own == digest || fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("appliance "+own+"\n"))) == digest {
		return true
	}
	members, sum := tar.NewReader(io.NewSectionReader(f, 0, size)), sha256.New()
	fmt.Fprint(sum, "appliance ")
	for n := 0; ; n++ {
		head, err := members.Next()
		if err != nil || head.Size > size { // A sparse member could be of any size.
			return err == io.EOF && fmt.Sprintf("sha256:%x", sum.Sum(nil)) == digest
		}
		if n == 1 && strings.HasSuffix(head.Name, ".mf") {
			continue
		}
		member := sha256.New()
		if _, err := io.Copy(member, members); err != nil {
			return false
		}
		fmt.Fprintf(sum, "sha256:%x\n", member.Sum(nil))
	}
}

// HasLocal reports whether this machine has a local image at its path, with a parcel of that size unless size is 0. It
// reads only headers, so it notices other content only if it has read the file before.
func (s *Store) HasLocal(image spec.Image, size int64) bool {
	p, err := OpenParcel(image)
	if err != nil {
		return false
	}
	defer p.Close()
	want := image.Content()
	image.Digest, image.Checksum = "", ""
	known := s.rememberedDigest(image, spec.IsSparseDigest(want))
	return (size == 0 || size == p.Size()) && (known == "" || want == "" || known == want)
}

// verifyParcel is verifyFile for the parcel of a local image, at path.
func (s *Store) verifyParcel(
	ctx context.Context, path string, image spec.Image, want checksum, progress Progress,
) (File, error) {
	own, digest, parcel := *s, image.Content(), path
	if spec.IsSparseDigest(digest) {
		var err error
		if path, err = s.withHoles(ctx, parcel, digest, progress); err != nil {
			return File{}, err
		}
	}
	image.Location = image.FileName() // No path, so that nothing beside it is looked at.
	if image.Format == "vmdk" && !image.IsCompressed() {
		withFile(path, func(_ *os.File, r *io.SectionReader) {
			if head, err := readHead(r); err == nil && recognise(head).kind == "ova" { // It was split.
				image.Format = "ova"
			} else if err == nil && recognise(head).kind != "vmdk" {
				image.Location = strings.TrimSuffix(image.Location, filepath.Ext(image.Location)) + "-flat.vmdk"
			}
		})
	}
	if image.IsAppliance() {
		image.Format, own.parcelOf = "ova", digest
	}
	file, err := own.verifyFile(ctx, path, image, want, progress)
	if err == nil && file.Digest != digest {
		if path != parcel {
			_ = os.Remove(path) // Otherwise the next attempt fails too.
		}
		return File{}, damagedUploadError(parcel)
	}
	return file, err
}

func damagedUploadError(path string) error {
	return fmt.Errorf("%w: %s is damaged; remove it, and another server's copy is used", ErrChecksum, path)
}
