package disk

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// maxListBytes bounds a list of checksums in bytes.
const maxListBytes = 4 << 20

// listTimeout limits the download of a list of checksums.
const listTimeout = 15 * time.Second

// ErrNoAnswer means that the server of a list of checksums has been waited for in vain.
var ErrNoAnswer = errors.New("the server doesn't answer")

// PublishedChecksum looks up an image in the list of checksums at the URL list, and returns "sha256:<hex>" or
// "sha512:<hex>". If the server is unavailable, it returns the result of the last successful lookup with the error.
func (s *Store) PublishedChecksum(ctx context.Context, list, location string) (string, error) {
	shown, cachePath := spec.WithoutLogins(list), s.publishedPath(list, location)
	text, err := s.fetchChecksumList(ctx, list)
	if err != nil {
		var last string
		if isTransient(err) {
			last = s.LastChecksum(list, location)
		}
		return last, fmt.Errorf("%s: %w", shown, err)
	}
	sum, err := findChecksum(text, fileNameOf(location))
	if err != nil {
		return "", fmt.Errorf("%s: %w", shown, err)
	}
	if raw, err := json.Marshal(sum); err == nil && s.mayRemember(cachePath) {
		_ = writeAtomically(cachePath, raw) // only needed as a fallback
	}
	return sum, nil
}

// LastChecksum returns the result of the last successful PublishedChecksum, or "".
func (s *Store) LastChecksum(list, location string) (sum string) {
	if raw, err := os.ReadFile(s.publishedPath(list, location)); err == nil {
		_ = json.Unmarshal(raw, &sum) // A damaged entry is as good as none.
	}
	return sum
}

func (s *Store) publishedPath(list, location string) string {
	return filepath.Join(s.dir, "published-"+hashedName(spec.WithoutLogins(list)+"\n"+location)+".json")
}

// mayRemember reports whether the answer of a list may be kept at a path. Any plan can ask for one, so a tenant's is
// kept only for an image that is in force, and only the last.
func (s *Store) mayRemember(path string) bool {
	if s.tenant == "" {
		return true
	}
	for _, other := range entriesLike(s.dir, "published-*.json") {
		if other != path {
			_ = os.Remove(other) // The next answer tries again.
		}
	}
	images, _ := s.opts.Tenants.Wanted()
	return slices.ContainsFunc(images, func(image spec.Image) bool {
		image.Checksum = ""
		return s.opts.Tenants.imageFolder(image) == s.dir
	})
}

func (s *Store) fetchChecksumList(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listTimeout, ErrNoAnswer)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}
	resp, err := s.keepingTLS("Write the checksum itself").opts.Client.Do(req)
	if err != nil {
		return "", transientError{requestError(ctx, err)}
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode >= 500:
		return "", transientError{fmt.Errorf("server says %s", resp.Status)}
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("server says %s", resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxListBytes+1))
	if err != nil {
		return "", transientError{requestError(ctx, err)}
	}
	if len(text) > maxListBytes {
		return "", fmt.Errorf("%w: a list of checksums has at most %d MiB", ErrTooLarge, maxListBytes>>20)
	}
	return string(text), nil
}

func fileNameOf(location string) string {
	if u, err := url.Parse(location); err == nil && u.Host != "" {
		return path.Base(u.Path)
	}
	return path.Base(location)
}

// findChecksum finds a file's checksum in a list. It accepts the output of sha256sum and sha512sum (Debian, Ubuntu),
// the tagged form with the name first (Fedora, BSD), and a lone checksum. PGP armour is skipped, and the signature
// isn't verified. If several algorithms are listed, the strongest wins.
func findChecksum(list, name string) (string, error) {
	var found checksum
	var alone []checksum
	lines := bufio.NewScanner(strings.NewReader(list))
	lines.Buffer(nil, maxListBytes)
	for lines.Scan() {
		file, sum, ok := parseChecksumLine(lines.Text())
		switch {
		case !ok:
		case file == "":
			alone = append(alone, sum)
		case path.Base(file) == name && len(sum.hex) >= len(found.hex):
			if found.algorithm == sum.algorithm && found != sum {
				return "", fmt.Errorf("it has two checksums of %s", name)
			}
			found = sum
		}
	}
	if found == (checksum{}) && len(alone) == 1 {
		found = alone[0]
	}
	if found == (checksum{}) {
		return "", fmt.Errorf("it has no SHA-256 or SHA-512 checksum of %s", name)
	}
	return found.String(), lines.Err()
}

// parseChecksumLine parses one line of a list. file is "" if the line has no file name.
func parseChecksumLine(line string) (file string, sum checksum, ok bool) {
	line = strings.TrimSpace(strings.TrimPrefix(line, "- ")) // PGP armour escapes leading dashes
	if head, digits, tagged := strings.Cut(line, ") = "); tagged {
		algorithm, name, _ := strings.Cut(head, " (")
		sum, ok = parseHexChecksum(digits)
		return name, sum, ok && strings.EqualFold(algorithm, sum.algorithm)
	}
	digits, name, _ := strings.Cut(line, " ")
	sum, ok = parseHexChecksum(digits)
	return strings.TrimPrefix(strings.TrimSpace(name), "*"), sum, ok
}

// parseHexChecksum parses a checksum and infers its algorithm from its length.
func parseHexChecksum(digits string) (checksum, bool) {
	for _, algorithm := range []string{"sha256", "sha512"} {
		if sum, err := parseChecksum(algorithm + ":" + strings.TrimSpace(digits)); err == nil {
			return sum, true
		}
	}
	return checksum{}, false
}
