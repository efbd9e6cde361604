package disk

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// signature is the mark of a known file format. It serves to refuse a file and say why, never to choose its format.
type signature struct {
	at    int
	magic string
	kind  string // the value of format or compression that reads it, if there is one
	name  string
}

// signatures are tried in order, so that no file is taken for two formats: pools know it by its digest alone.
var signatures = []signature{
	{0, qcow2.Magic, "qcow2", `qcow2: its format is "qcow2"`},
	{0, "KDMV", "vmdk", `vmdk: its format is "vmdk"`},
	{0, "COWD", "vmdk", "a snapshot of a vmdk"},
	{0, "\xbe\xba\xfe\xca\x00\x00\x00\x00", "vmdk", "a snapshot of a vmdk"},
	{0, descriptorMagic, "vmdk", `the descriptor of a vmdk: its format is "vmdk"`},
	{0, "vhdxfile", "vhdx", `vhdx: its format is "vhdx"`},
	{0, "conectix", "vhd", `vhd: its format is "vhd"`},
	{64, "\x7f\x10\xda\xbe", "vdi", `vdi: its format is "vdi"`},
	{0, "QED\x00", "", "qed"},
	{0, "LUKS\xba\xbe", "", "an encrypted disk (LUKS)"},
	{0, "\x1f\x8b", "gz", `gzip-compressed data: its compression is "gz"`},
	{0, "\xfd7zXZ\x00", "xz", `xz-compressed data: its compression is "xz"`},
	{0, "\x28\xb5\x2f\xfd", "zst", `zstd-compressed data: its compression is "zst"`},
	{0, "\x50\x2a\x4d\x18", "zst", `zstd-compressed data: its compression is "zst"`}, // as pzstd begins it
	{0, "BZh", "bz2", `bzip2-compressed data: its compression is "bz2"`},
	{0, "PK\x03\x04", "", "a zip archive: unpack it"},
	{0, "VMA\x00", "", "a backup of Proxmox: get its disks with vma extract"},
	{257, "ustar", "ova", `a tar archive: unpack it, unless its format is "ova"`},
}

// recognise returns the signature that a file begins with, or the zero value.
func recognise(head []byte) signature {
	for _, s := range signatures {
		if len(head) >= s.at && bytes.HasPrefix(head[s.at:], []byte(s.magic)) {
			return s
		}
	}
	if isWebAnswer(head) {
		return signature{name: "a web page: download the file again, and check its URL and login"}
	}
	return signature{name: string(textfile.FindPlaceholder(head))}
}

// isWebAnswer reports whether a file begins like the page or the error message that a web server sends instead of it.
func isWebAnswer(head []byte) bool {
	text := bytes.ToLower(bytes.TrimLeft(head, "\ufeff \t\r\n"))
	return slices.ContainsFunc([]string{
		"<!doctype", "<html", "<head>", "<!--", "<?xml", `{"`, "404: ", "404 page not found", "not found",
	}, func(start string) bool { return bytes.HasPrefix(text, []byte(start)) })
}

// beginsLikeXML reports whether a file begins with a declaration or a comment, as OVFs and some web answers do.
func beginsLikeXML(head []byte) bool {
	text := bytes.TrimLeft(head, "\ufeff \t\r\n")
	return bytes.HasPrefix(text, []byte("<?xml")) || bytes.HasPrefix(text, []byte("<!--"))
}

// FindPlaceholder returns a textfile.Placeholder if the file of a local image only stands in for it, and otherwise nil.
func FindPlaceholder(image spec.Image) error {
	if _, err := sizeOfFile(image.Location); err != nil { // Opening a pipe would block.
		return nil
	}
	f, err := os.Open(image.Location)
	if err != nil {
		return nil // Whoever needs the file reports that.
	}
	defer f.Close()
	return refusePlaceholder(f)
}

func refusePlaceholder(r io.ReaderAt) error {
	head, _ := readHead(r) // The next reader reports that.
	if placeholder := textfile.FindPlaceholder(head); placeholder != "" {
		return placeholder
	}
	return nil
}

// wrongFormatError returns the error for a file whose first bytes don't match its declared format, which is given as a
// phrase such as "a raw disk".
func wrongFormatError(declared string, head []byte) error {
	switch like := recognise(head).name; {
	case like != "":
		return fmt.Errorf("not %s, it looks like %s", declared, like)
	case len(head) == sector && string(head[sector-2:]) == "\x55\xaa":
		return fmt.Errorf(`not %s, it looks like a disk with a partition table: its format is "raw"`, declared)
	}
	return fmt.Errorf("not %s", declared)
}
