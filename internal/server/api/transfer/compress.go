package transfer

import (
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// compressFrom is the size in bytes from which a response is compressed. Responses that carry a credential are smaller,
// so their length says nothing about it.
const compressFrom = 1 << 10

var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// ServeCompressed calls next, and compresses a large successful JSON response if the client accepts gzip. Streams and
// upgraded connections pass unchanged.
func ServeCompressed(next http.Handler, w http.ResponseWriter, r *http.Request) {
	w.Header().Add("Vary", "Accept-Encoding")
	if !acceptsGzip(r.Header) || r.Header.Get("Upgrade") != "" {
		next.ServeHTTP(w, r)
		return
	}
	c := &compressingWriter{ResponseWriter: w}
	next.ServeHTTP(c, r)
	// This isn't deferred: after a panic, the response must not look complete.
	if c.gzip != nil {
		_ = c.gzip.Close() // fails only if the client has disconnected
		c.gzip.Reset(nil)
		compressors.Put(c.gzip)
	}
}

func acceptsGzip(header http.Header) bool {
	for coding := range strings.SplitSeq(strings.ToLower(strings.Join(header.Values("Accept-Encoding"), ",")), ",") {
		name, quality, weighted := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q=")
		if name == "gzip" {
			q, _ := strconv.ParseFloat(quality, 64) // An invalid weight counts as 0.
			return !weighted || q > 0
		}
	}
	return false
}

// compressingWriter decides at the first write, which for JSON is either the whole response or a piece of PieceSize.
type compressingWriter struct {
	http.ResponseWriter
	decided bool
	gzip    *gzip.Writer // nil if the response isn't compressed
}

func (w *compressingWriter) isJSON() bool {
	return w.Header().Get("Content-Type") == "application/json"
}

// WriteHeader holds back the status of a successful JSON response. The first write implies it.
func (w *compressingWriter) WriteHeader(status int) {
	if status != http.StatusOK || !w.isJSON() {
		w.decided = true
		w.ResponseWriter.WriteHeader(status)
	}
}

// Write sends p, compressed or not.
func (w *compressingWriter) Write(p []byte) (int, error) {
	if !w.decided && len(p) >= compressFrom && w.isJSON() {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Del("Content-Length")
		w.gzip = compressors.Get().(*gzip.Writer)
		w.gzip.Reset(w.ResponseWriter)
	}
	w.decided = true
	if w.gzip != nil {
		return w.gzip.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError sends buffered data. It is called by http.ResponseController.
func (w *compressingWriter) FlushError() error {
	w.decided = true
	if w.gzip != nil {
		if err := w.gzip.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *compressingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
