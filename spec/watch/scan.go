package watch

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/platform"
)

// Sum is the digest of a path: of a file's content, a folder's listing, or the reason why the path is unreadable.
type Sum [sha256.Size]byte

// MarshalText writes a Sum as hexadecimal digits.
func (s Sum) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%x", s[:]), nil }

// UnmarshalText reads what MarshalText wrote.
func (s *Sum) UnmarshalText(text []byte) error {
	if n, err := hex.Decode(s[:], text[:min(len(text), 2*len(s))]); err != nil || n != len(s) || len(text) != 2*len(s) {
		return fmt.Errorf("%q is no digest", text)
	}
	return nil
}

// SumOf returns the Sum of a file's content.
func SumOf(content []byte) Sum { return taggedSum("file", content) }

func taggedSum(kind string, content []byte) Sum {
	h := sha256.New()
	fmt.Fprintf(h, "%s %d\n", kind, len(content))
	h.Write(content)
	return Sum(h.Sum(nil))
}

// SumAt returns the Sum of what is at path now: of a file's content, or of the names below a folder.
func SumAt(path string) Sum {
	content, s, _ := readPath(path)
	if content != nil {
		return SumOf(content)
	}
	return s
}

// scanResult is the result of one scan.
type scanResult struct {
	files       map[string][]byte
	sums        map[string]Sum // by absolute path
	fingerprint string         // see scanner.fingerprint
	torn        bool           // a file changed while it was read
}

// diskScanner implements scanner on the real file system.
type diskScanner struct {
	dir   string
	match func(string) bool
}

// These limits bound a scan. A file too large to be a spec is compared by size and modification time only.
const (
	maxFileBytes = 32 << 20
	maxNames     = 20_000
)

func (ds *diskScanner) scan(included []string) scanResult {
	found := scanResult{files: map[string][]byte{}, sums: map[string]Sum{}, fingerprint: ds.fingerprint(included)}
	entries, err := ds.matchingEntries()
	if err != nil {
		found.sums[ds.dir] = taggedSum("error", []byte(errorText(err)))
	}
	for _, e := range entries {
		name, path := e.Name(), filepath.Join(ds.dir, e.Name())
		content, s, torn := readPath(path)
		if content != nil {
			found.files[name], s = content, SumOf(content)
		}
		found.sums[path], found.torn = s, found.torn || torn
	}
	for _, path := range included {
		if _, known := found.sums[path]; !known {
			found.sums[path] = SumAt(path)
		}
	}
	found.torn = found.torn || ds.fingerprint(included) != found.fingerprint
	return found
}

// matchingEntries lists the folder's entries that match and aren't ignored.
func (ds *diskScanner) matchingEntries() ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(ds.dir)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return isIgnored(e.Name()) || !ds.match(e.Name())
	}), nil
}

// readPath returns the content of a regular file, or the Sum of anything else. It sets torn if the file changed during
// the read.
func readPath(path string) (content []byte, s Sum, torn bool) {
	f, err := platform.OpenNonblocking(path)
	if err != nil {
		return nil, taggedSum("error", []byte(errorText(err))), false
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, taggedSum("error", []byte(errorText(err))), false
	case info.IsDir():
		return nil, taggedSum("folder", listFiles(path)), false
	case !info.Mode().IsRegular():
		return nil, taggedSum("special", []byte(info.Mode().Type().String())), false
	case info.Size() > maxFileBytes:
		return nil, taggedSum("large", fmt.Appendf(nil, "%d %d", info.Size(), info.ModTime().UnixNano())), false
	}
	content = make([]byte, info.Size()+1) // The extra byte detects a file that grew.
	n, err := io.ReadFull(f, content)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, taggedSum("error", []byte(errorText(err))), false
	}
	content = content[:n:n]
	if after, err := f.Stat(); err != nil || after.Size() != int64(len(content)) ||
		!after.ModTime().Equal(info.ModTime()) {
		torn = true
	}
	return content, Sum{}, torn
}

// listFiles returns the names of all files under root, one per line.
func listFiles(root string) []byte {
	var names bytes.Buffer
	left := maxNames
	if real, err := filepath.EvalSymlinks(root); err == nil {
		root = real // WalkDir doesn't follow a link, even at the root.
	}
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if left--; left < 0 {
			return fs.SkipAll
		}
		if err == nil && d.IsDir() && path != root && isIgnored(d.Name()) {
			return fs.SkipDir // such as .novaplan and .git
		}
		if err == nil && !d.IsDir() && !isIgnored(d.Name()) {
			names.WriteString(strings.TrimPrefix(path, root) + "\n")
		}
		return nil // Unreadable entries are left out.
	})
	return names.Bytes()
}

// fingerprint returns the identity, size, time and mode of every watched path. Any save changes it.
func (ds *diskScanner) fingerprint(included []string) string {
	var b strings.Builder
	entries, err := ds.matchingEntries()
	if err != nil {
		b.WriteString(errorText(err))
	}
	note := func(path string) {
		info, err := os.Stat(path)
		if err != nil {
			fmt.Fprintf(&b, "%s %s\n", path, errorText(err))
			return
		}
		id := platform.Identify(path, info)
		fmt.Fprintf(&b, "%s %v %d %d %s\n", path, id, info.Size(), info.ModTime().UnixNano(), info.Mode())
	}
	for _, e := range entries {
		note(filepath.Join(ds.dir, e.Name()))
	}
	for _, path := range slices.Sorted(slices.Values(included)) {
		note(path)
	}
	if info, err := os.Stat(ds.dir); err == nil {
		fmt.Fprintln(&b, platform.Identify(ds.dir, info))
	}
	return b.String()
}

// errorText returns the text of err without the path and the system call, which may vary although nothing changed.
func errorText(err error) string {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err.Error()
	}
	return err.Error()
}
