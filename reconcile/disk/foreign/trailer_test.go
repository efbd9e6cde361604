package foreign

import (
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"testing"
)

// packedDisks has the text "disk" in each compression.
var packedDisks = map[string]string{
	"gz":  "H4sIAAAAAAAAA0vJLM4GAALddAwEAAAA",
	"bz2": "QlpoOTFBWSZTWblmUuYAAAABgAQoCAAgACGaaDNNMLxdyRThQkLlmUuY",
	"xz":  "/Td6WFoAAATm1rRGAgAhARYAAAB0L+WjAQADZGlzawA5ynnXZ0jNlgABHARvLJzBH7bzfQEAAAAABFla",
	"zst": "KLUv/QRYIQAAZGlza1rKvZ8=",
}

func packedDisk(compression string) string {
	packed, _ := base64.StdEncoding.DecodeString(packedDisks[compression])
	return string(packed)
}

func unpackText(packed, compression string) (string, error) {
	r, err := Decompress(strings.NewReader(packed), compression)
	if err != nil {
		return "", err
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	return string(content), err
}

func TestWhatFollowsCompressedData(t *testing.T) {
	padding, metadata := strings.Repeat("\x00", 2<<20), "\x00\x00{\"version\": 1}\nFWx0"
	for compression, trailers := range map[string][]string{
		"gz": {"", "\n", padding, metadata}, "bz2": {"", "\n", padding, metadata}, "xz": {"", padding}, "zst": {""},
	} {
		one := packedDisk(compression)
		for _, trailer := range trailers {
			if got, err := unpackText(one+one+trailer, compression); err != nil || got != "diskdisk" {
				t.Errorf("%s with %.20q: got %q, %v", compression, trailer, got, err)
			}
		}
		for name, damaged := range map[string]string{
			"cut off":                  one[:len(one)-5],
			"second part cut off":      one + one[:4],
			"wrong checksum":           one[:len(one)-3] + "???" + metadata,
			"damaged second header":    one + "?" + one[1:],
			"zeroed header in between": one + "\x00\x00\x00\x00" + one[4:] + one,
			"long trailer":             one + strings.Repeat("?", 2<<20),
		} {
			if got, err := unpackText(damaged, compression); !errors.Is(err, ErrUnpack) {
				t.Errorf("%s, %s: got %q, %v", compression, name, got, err)
			}
		}
	}
}

func FuzzTrailer(f *testing.F) {
	f.Add("FWx0")
	f.Fuzz(func(t *testing.T, trailer string) {
		for _, compression := range []string{"gz", "bz2"} {
			if got, err := unpackText(packedDisk(compression)+trailer, compression); !strings.HasPrefix(got, "disk") {
				t.Errorf("%s: got %q, %v", compression, got, err)
			}
		}
	})
}
