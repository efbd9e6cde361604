package disk

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// digester returns the digest of an open file in the state id.
type digester func(f *os.File, id fileVersion) (string, error)

// identify returns the digest by which pools know an image, and a function that fails if its files have changed since.
// The digest is that of its file f, with two exceptions. That of an OVF or a split vmdk covers the files beside it. And
// a local OVA of which earlier versions took the wrong disk has another, because pools may still hold that disk under
// the file's.
func identify(image spec.Image, f *os.File, id fileVersion, digestOf digester) (string, func() error, error) {
	digest, err := digestOf(f, id)
	unchanged := func() error { return id.checkUnchanged(f.Name()) }
	l := sourceLayer(f, id.Size, image)
	if err != nil || !l.isAppliance() || image.IsCompressed() || image.Location != f.Name() || image.Checksum != "" {
		return digest, unchanged, err
	}
	a, err := openAppliance(l)
	if err != nil && l.isFolder() {
		return "", nil, err
	}
	if err != nil {
		return digest, unchanged, nil // It is reported when the content is needed.
	}
	defer a.close()
	if a.folder == nil && !a.wasMisread() {
		return digest, unchanged, nil
	}
	sum, checks := sha256.New(), []func() error{unchanged}
	fmt.Fprintln(sum, "appliance", digest)
	for _, f := range a.diskFiles() {
		id, err := readFileVersion(f)
		if err == nil {
			digest, err = digestOf(f, id)
		}
		if err != nil {
			return "", nil, err
		}
		fmt.Fprintln(sum, digest)
		checks = append(checks, func() error { return id.checkUnchanged(f.Name()) })
	}
	return fmt.Sprintf("sha256:%x", sum.Sum(nil)), func() (err error) {
		for i := 0; i < len(checks) && err == nil; i++ {
			err = checks[i]()
		}
		return err
	}, nil
}

// diskFiles returns the files of the disks beside an OVF, in order.
func (a *appliance) diskFiles() (all []*os.File) {
	for _, d := range a.Disks {
		for _, m := range d.Parts {
			if f := a.files[m.Name]; f != nil && !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	return all
}
