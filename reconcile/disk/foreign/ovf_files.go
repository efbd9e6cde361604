package foreign

import (
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"net/url"
	"path"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// Member is a file of an appliance: a range of an OVA, or a whole file in the folder of an OVF.
type Member struct {
	Name         string
	Offset, Size int64
	Checksum     Checksum
}

// Files finds a file of an appliance by a name for which fs.ValidPath holds, or returns fs.ErrNotExist.
type Files func(name string) (Member, error)

// Checksum is an entry of a manifest. The zero value stands for none.
type Checksum struct{ Algorithm, Hex string }

// NewHash returns the hash function of the checksum, or nil if there is no checksum.
func (c Checksum) NewHash() hash.Hash {
	switch c.Algorithm {
	case "1":
		return sha1.New()
	case "256":
		return sha256.New()
	case "512":
		return sha512.New()
	}
	return nil
}

var manifestLine = lazy.Regexp(`(?im)^SHA(?:2?-)?(1|256|512)\s*\((.+)\)\s*=\s*([0-9a-f]+)\s*$`)

// parseManifest returns the checksums of a .mf file by name.
func parseManifest(text string) map[string]Checksum {
	sums := map[string]Checksum{}
	for _, m := range manifestLine().FindAllStringSubmatch(text, -1) {
		sums[path.Clean(m[2])] = Checksum{m[1], strings.ToLower(m[3])}
	}
	return sums
}

// Locate finds the files of the disks, and gives them the checksums of the manifest, which may be nil.
func (a *Appliance) Locate(find Files, manifest []byte) error {
	text, err := readText(manifest)
	if err != nil {
		return fmt.Errorf("its manifest: %w", err)
	}
	sums := parseManifest(text)
	for i := range a.Disks {
		d := &a.Disks[i]
		if d.Name == "" {
			continue
		}
		if err := d.locate(find); err != nil {
			return err
		}
		if d.Format == "" || d.Format == "ova" || d.Format == "ovf" {
			return fmt.Errorf("neither the OVF nor the name says which format %.80q has", d.Name)
		}
		for n := range d.Parts {
			d.Parts[n].Checksum = sums[d.Parts[n].Name]
		}
		if d.Parts[0].Name != d.Name {
			d.Checksum = sums[d.Name]
		}
	}
	return nil
}

// locate sets Parts, and Name to the spelling that was found. An href is a URI, but not every product encodes it.
func (d *Disk) locate(find Files) error {
	href, names := d.Name, []string{d.Name}
	if decoded, err := url.PathUnescape(href); err == nil && decoded != href {
		names = []string{decoded, href}
	}
	for _, name := range names {
		d.Name = path.Clean(name)
		if !fs.ValidPath(d.Name) || strings.Contains(name, `\`) || hasScheme(name) {
			return fmt.Errorf("the OVF names %.80q, and no file outside its own folder or archive is opened: "+
				"put the file there, and its bare name into the OVF", href)
		}
		whole, err := find(d.Name)
		d.Parts = []Member{whole}
		if errors.Is(err, fs.ErrNotExist) {
			err = d.locateChunks(find)
		} else if err == nil && whole.Size < d.size {
			return fmt.Errorf("%.80q is cut off: it has %d bytes, and the OVF says %d; copy or download it again, "+
				"or correct ovf:size if the file was changed on purpose", d.Name, whole.Size, d.size)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fmt.Errorf("the OVF names the disk %.80q, which %w", href, errMissing)
}

// errMissing means that a file which an OVF names is not with it.
var errMissing = errors.New("isn't with it: copy or export all files again")

func hasScheme(name string) bool {
	first, _, _ := strings.Cut(name, "/")
	return strings.HasSuffix(first, ":") || strings.HasPrefix(strings.ToLower(first), "file:")
}

// locateChunks finds NAME.000000000 and the following chunks. It returns fs.ErrNotExist if there is no chunk.
func (d *Disk) locateChunks(find Files) error {
	chunk := func(n int) string { return fmt.Sprintf("%s.%09d", d.Name, n) }
	var total int64
	for d.Parts = nil; len(d.Parts) < maxMembers; {
		m, err := find(chunk(len(d.Parts)))
		if errors.Is(err, fs.ErrNotExist) {
			_, errNext := find(chunk(len(d.Parts) + 1))
			if errNext == nil || total > 0 && total < d.size {
				return fmt.Errorf("the OVF's disk has a chunk %.80q, which %w", chunk(len(d.Parts)), errMissing)
			}
			if len(d.Parts) > 0 {
				return nil
			}
		}
		if err != nil {
			return err
		}
		if d.chunkSize > 0 && total != int64(len(d.Parts))*d.chunkSize {
			return fmt.Errorf("the chunk before %.80q is cut off; copy or download it again", m.Name)
		}
		d.Parts, total = append(d.Parts, m), total+m.Size
	}
	return fmt.Errorf("%.80q has more than the limit of %d chunks", d.Name, maxMembers)
}
