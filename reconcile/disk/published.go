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
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// maxList bounds a list of checksums in bytes.
const maxList = 4 << 20

// listWait is how long the server of a list may take.
const listWait = 15 * time.Second

// Published returns the checksum of an image, as "sha256:<hex>" or "sha512:<hex>", from the list at an address. When
// its server doesn't answer, what it said last counts.
func (s *Store) Published(ctx context.Context, list, location string) (string, error) {
	shown := spec.WithoutLogins(list)
	memory := filepath.Join(s.dir, "published-"+nameFor(shown+"\n"+location)+".json")
	text, err := s.list(ctx, list)
	if err != nil {
		var last string
		if raw, readErr := os.ReadFile(memory); readErr == nil && json.Unmarshal(raw, &last) == nil &&
			isTransient(err) {
			return last, nil
		}
		return "", fmt.Errorf("%s: %w", shown, err)
	}
	sum, err := findChecksum(text, fileNameOf(location))
	if err != nil {
		return "", fmt.Errorf("%s: %w", shown, err)
	}
	if raw, err := json.Marshal(sum); err == nil {
		_ = writeWhole(memory, raw) // which only helps when the server is away
	}
	return sum, nil
}

func (s *Store) list(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listWait, errors.New("the server doesn't answer"))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}
	resp, err := s.opts.Client.Do(req)
	if err != nil {
		return "", transient{stalled(ctx, err)}
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode >= 500:
		return "", transient{fmt.Errorf("server says %s", resp.Status)}
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("server says %s", resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxList+1))
	if err != nil {
		return "", transient{stalled(ctx, err)}
	}
	if len(text) > maxList {
		return "", fmt.Errorf("%w: a list of checksums has at most %d MiB", ErrTooLarge, maxList>>20)
	}
	return string(text), nil
}

func fileNameOf(location string) string {
	if u, err := url.Parse(location); err == nil && u.Host != "" {
		return path.Base(u.Path)
	}
	return path.Base(location)
}

// findChecksum finds a file in a list of checksums, in any of the forms in which they are published: as sha256sum and
// sha512sum write them (Debian, Ubuntu), with the name before the checksum (Fedora, BSD), or the checksum alone. The
// frame of a PGP signature is passed over; the signature isn't checked. Of several algorithms the strongest counts.
func findChecksum(list, name string) (string, error) {
	var found checksum
	var alone []checksum
	lines := bufio.NewScanner(strings.NewReader(list))
	lines.Buffer(nil, maxList)
	for lines.Scan() {
		file, sum, ok := checksumLine(lines.Text())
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

// checksumLine reads a line; file is "" when it names none.
func checksumLine(line string) (file string, sum checksum, ok bool) {
	line = strings.TrimSpace(strings.TrimPrefix(line, "- ")) // dashes are escaped inside of a PGP frame
	if head, digits, tagged := strings.Cut(line, ") = "); tagged {
		algorithm, name, _ := strings.Cut(head, " (")
		sum, ok = hexChecksum(digits)
		return name, sum, ok && strings.EqualFold(algorithm, sum.algorithm)
	}
	digits, name, _ := strings.Cut(line, " ")
	sum, ok = hexChecksum(digits)
	return strings.TrimPrefix(strings.TrimSpace(name), "*"), sum, ok
}

// hexChecksum tells the algorithm by the number of digits.
func hexChecksum(digits string) (checksum, bool) {
	for _, algorithm := range []string{"sha256", "sha512"} {
		if sum, err := parseChecksum(algorithm + ":" + strings.TrimSpace(digits)); err == nil {
			return sum, true
		}
	}
	return checksum{}, false
}
