package spec_test

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestIsPlainURL(t *testing.T) {
	for url, want := range map[string]bool{
		"http://a.invalid/i": true, "https://a.invalid/i": false, "/images/i": false,
		"http://127.0.0.2:80/i": false, "http://[::1]/i": false, "http://[::1]:80": false,
		"http://u:p@localhost":       false,
		"http://localhost@a.invalid": true, "http://localhost:80@a.invalid": true, "http://127.0.0.1.invalid": true,
		"http://a.invalid/@localhost": true, "http://a.invalid?@localhost": true, "http://[2001:db8::1]": true,
	} {
		if spec.IsPlainURL(url) != want {
			t.Errorf("%s: want %v", url, want)
		}
	}
}
