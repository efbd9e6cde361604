package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"
)

// file is a static file that is ready to be sent.
type file struct {
	contentType string
	digest      string
	plain       []byte
	gzipped     []byte
}

// readFile returns nil if there is no such file. A folder named vendor in a URL is stored as third_party, because Go
// leaves vendor folders out of the module that go install downloads, and noVNC imports from such a folder.
func readFile(static fs.FS, name string) *file {
	plain, err := fs.ReadFile(static, strings.ReplaceAll(name, "vendor/", "third_party/"))
	if err != nil {
		return nil
	}
	var gzipped bytes.Buffer
	w := gzip.NewWriter(&gzipped)
	_, _ = w.Write(plain) // writes to a buffer don't fail
	_ = w.Close()
	sum := sha256.Sum256(plain)
	return &file{
		contentType: contentTypeOf(name), digest: hex.EncodeToString(sum[:12]), plain: plain, gzipped: gzipped.Bytes(),
	}
}

// ServeHTTP sends the file. Browsers revalidate it each time, so that they never mix the modules of two versions.
func (f *file) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	body, tag := f.plain, f.digest
	if len(f.gzipped) < len(f.plain) && acceptsGzip(r) && r.Header.Get("Range") == "" {
		body, tag = f.gzipped, tag+"-gzip"
		h.Set("Content-Encoding", "gzip")
	}
	h.Set("Content-Type", f.contentType)
	h.Set("Cache-Control", "no-cache")
	h.Set("Vary", "Accept-Encoding")
	h.Set("ETag", strconv.Quote(tag))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
}

func acceptsGzip(r *http.Request) bool {
	for offer := range strings.SplitSeq(strings.ReplaceAll(r.Header.Get("Accept-Encoding"), " ", ""), ",") {
		if coding, quality, weighted := strings.Cut(offer, ";q="); strings.EqualFold(coding, "gzip") {
			return !weighted || strings.Trim(quality, "0.") != ""
		}
	}
	return false
}

// contentTypeOf doesn't ask package mime, whose answers depend on the machine: some Windows registries call scripts
// plain text, which browsers refuse to run.
func contentTypeOf(name string) string {
	switch path.Ext(name) {
	case ".html":
		return "text/html; charset=utf-8"
	case ".js", ".mjs":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".json":
		return "application/json"
	case ".svg":
		return "image/svg+xml"
	case ".png":
		return "image/png"
	}
	return "text/plain; charset=utf-8" // licences
}
