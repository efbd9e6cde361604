package disk_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

func TestLoginGoesToItsServerAndNowhereElse(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "canary" || password != "canary/1" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		if r.URL.Path == "/broken" {
			panic(http.ErrAbortHandler)
		}
		_, _ = w.Write(make([]byte, 1024))
	}))
	defer server.Close()
	withLogin := strings.Replace(server.URL, "//", "//canary:canary%2F1@", 1)
	image := func(path, secret string) spec.Image {
		return spec.Image{Location: server.URL + path, Format: "raw", SecretURL: spec.Secret{Sealed: []byte(secret)}}
	}
	dir, open := t.TempDir(), func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
	store, err := disk.NewStore(dir, disk.StoreOptions{Open: open, Attempts: 1})
	if err != nil {
		t.Fatal(err)
	}
	sizer := &disk.Sizer{Dir: dir, Open: open, Wait: time.Minute}
	for want, image := range map[string]spec.Image{
		"<nil>":           image("/os", withLogin+"/os"),
		"401":             image("/none", ""),
		"EOF":             image("/broken", withLogin+"/broken"),
		"another address": image("/other", withLogin+"/os"),
	} {
		_, sizeErr := sizer.SizeOf(t.Context(), image)
		_, fetchErr := store.Fetch(t.Context(), image, nil)
		for _, got := range []string{fmt.Sprint(sizeErr), fmt.Sprint(fetchErr)} {
			if !strings.Contains(got, want) || strings.Contains(got, "canary") {
				t.Errorf("%s: %s, want %s", image.Location, got, want)
			}
		}
	}
	if _, err := store.PublishedChecksum(t.Context(), withLogin+"/broken", "os"); err == nil ||
		strings.Contains(err.Error(), "canary") {
		t.Errorf("a list of checksums: %v", err)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, file := range files {
		if content, _ := os.ReadFile(file); strings.Contains(string(content), "canary") {
			t.Errorf("%s has the login", file)
		}
	}
}
