package lang

import (
	"cmp"
	"encoding/hex"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// readImageSource validates and normalises an image's source. For a file, Location becomes the absolute path and
// Written keeps the path as written. Written is relative if the file is inside the folder, so that moving the folder
// doesn't change the image.
func (a *arg) readImageSource(i *spec.Image) {
	s := strings.TrimSpace(i.Location)
	i.SecretURL, i.Digest = spec.Secret{}, ""
	u, err := url.Parse(s)
	switch {
	case s == "":
		a.invalid("The source of %s can't be empty.", a.blockKind())
	case strings.HasPrefix(s, spec.UploadPrefix+"sha"):
		i.Location, i.Written, i.Digest = s, "", spec.UploadDigest(s)
		if i.Digest == "" {
			a.invalid("The source of an uploaded image is \"upload:sha256:<64 hex digits>\", this is %q.", s)
		}
		return
	case suggestIPv6Brackets(s) != "":
		a.invalid("An IPv6 address in a URL stands in brackets, or its end would be the port: %q.",
			suggestIPv6Brackets(s))
	case err == nil && (u.Scheme == "http" || u.Scheme == "https"):
		if u.Host == "" {
			a.invalid("%q has no host name.", s)
		}
		u.Host = strings.ToLower(u.Host)
		i.SetURL(u.String())
		return
	case err == nil && u.Scheme == "file":
		s = u.Path
		if rest := strings.TrimPrefix(s, "/"); filepath.VolumeName(rest) != "" { // file:///C:/images
			s = rest
		}
	case strings.Contains(s, "://"):
		a.invalid("The source of %s is an http or https URL or the path of a file, this is %q.", a.blockKind(), s)
	}
	a.checkTenantImage(s)
	i.Location, i.Written = filepath.Clean(s), filepath.Clean(s)
	if !platform.Rooted(s) {
		i.Location = filepath.Join(a.ev.workDir, s)
	}
	if inside, err := filepath.Rel(a.ev.workDir, i.Location); err == nil && filepath.IsLocal(inside) {
		i.Written = inside // for a module that lies outside the folder
	}
	if inside, err := filepath.Rel(a.ev.dir, i.Location); err == nil && filepath.IsLocal(inside) {
		i.Written, i.Location = inside, textfile.Spelled(i.Location)
	}
	a.checkCommitImage(s, i.Location)
	// The record is shared between operating systems, and a backslash would look like a changed source on the others.
	i.Location, i.Written = filepath.ToSlash(i.Location), filepath.ToSlash(i.Written)
	if i.Written == i.Location {
		i.Written = ""
	}
}

// blockKind returns "an image" or "a volume" for the block whose source is being read.
func (a *arg) blockKind() string { return withArticle(a.scope.block.kind.name()) }

// checkCommitImage keeps the image of a followed commit from reaching other files by a relative path or a link. An
// absolute path names a file on the servers, and one that leads to nothing may stand for an upload.
func (a *arg) checkCommitImage(source, location string) {
	if a.ev.commit == "" {
		return
	}
	err := a.ev.checkInside(location)
	// The commit's folder lies beside the repository that it was taken from.
	rel, _ := filepath.Rel(filepath.Dir(a.ev.commit), location)
	if _, missing := os.Stat(location); err != nil && missing == nil &&
		(!platform.Rooted(source) || filepath.IsLocal(rel)) {
		a.invalid("%q is %s. Make the image's source a URL with a checksum.", source, err)
	}
}

// defaultImageFormat takes the format and the compression that a block doesn't state from the name of its file.
func (ev *evaluator) defaultImageFormat(i *spec.Image) {
	format, compression := spec.FormatOfName(i.FileName())
	if i.Format == "" && format != "qcow2" && format+compression != "" && ev.isQcow2(i.Location) {
		format, compression = "", ""
	}
	setFormat(i, format, compression)
}

// setFormat gives an image the format and the compression of its file's name, unless its block states them.
func setFormat(i *spec.Image, format, compression string) {
	i.Format, i.Compression = cmp.Or(i.Format, format, "qcow2"), cmp.Or(i.Compression, compression)
	if compression == "" && !i.IsCompressed() {
		i.Compression = ""
	}
}

// isQcow2 reports whether a local file begins as qcow2 does. That was the default for every name at first, and specs
// from then must go on working.
func (ev *evaluator) isQcow2(file string) bool {
	if ev.checkInside(file) != nil {
		return false
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	var magic [4]byte
	_, err = io.ReadFull(f, magic[:])
	return err == nil && string(magic[:]) == "QFI\xfb"
}

// checksumDigits maps the supported checksum algorithms to their number of hex digits.
var checksumDigits = map[string]int{"sha256": 64, "sha512": 128}

// readChecksum validates and normalises a checksum. The URL of a checksum list is kept; the caller of Load fetches it
// once the folder is known to be valid.
func (a *arg) readChecksum(i *spec.Image) {
	s := strings.TrimSpace(i.Checksum)
	if spec.IsURL(s) {
		if u, err := url.Parse(s); err != nil || u.Host == "" {
			a.invalid("%q has no host name.", s)
		}
		i.Checksum = s
		return
	}
	algorithm, digits, named := strings.Cut(strings.ToLower(s), ":")
	if !named { // the output of sha256sum, possibly with a file name
		digits, _, _ = strings.Cut(algorithm, " ")
		for name, size := range checksumDigits {
			if len(digits) == size {
				algorithm = name
			}
		}
	}
	size := checksumDigits[algorithm]
	i.Checksum = algorithm + ":" + digits
	switch _, err := hex.DecodeString(digits); {
	case size == 0:
		a.invalid("A checksum is \"sha256:<64 hex digits>\", \"sha512:<128 hex digits>\" or the address of a "+
			"published SHA256SUMS file, this is %q.", s)
	case strings.HasSuffix(digits, "..."):
		a.ev.warnf(a.expr.Range(), "Abbreviated checksum",
			"%q is a placeholder: no image will match it. Write all %d digits before you apply.", s, size)
	case err != nil || len(digits) != size:
		a.invalid("A %s checksum has %d hex digits, this has %d characters.", algorithm, size, len(digits))
	}
}
