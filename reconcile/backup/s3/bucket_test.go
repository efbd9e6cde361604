package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writing(data []byte) func(io.Writer) error {
	return func(w io.Writer) error { _, err := w.Write(data); return err }
}

// pipes is a listener without a socket.
type pipes chan net.Conn

func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }
func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

const content = "0123456789"

const oldUpload = "<Upload><Key>KEY</Key><Initiated>1999-01-01T00:00:00Z</Initiated></Upload>"

// withServer runs a test in virtual time. The server lists one file, f, and leaves other requests to handle. Like
// MinIO, it lists unfinished uploads only without a prefix.
func withServer(t *testing.T, handle http.HandlerFunc, test func(*testing.T, *Bucket)) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat)); {
			case r.URL.Query().Has("list-type"):
				fmt.Fprint(w, "<ListBucketResult><Contents><Key>f</Key><Size>10</Size></Contents></ListBucketResult>")
			case r.URL.Query().Has("uploads") && r.Method == http.MethodGet && r.URL.Query().Get("prefix") == "":
				fmt.Fprint(w, "<Result>"+strings.ReplaceAll(oldUpload, "KEY", "f")+oldUpload+"</Result>")
			case r.URL.Query().Has("uploads"):
				fmt.Fprint(w, "<Result><UploadId>1</UploadId></Result>")
			default:
				handle(w, r)
			}
		})}
		go func() { _ = server.Serve(listener) }()
		defer server.Close()
		b, err := Open(&spec.Bucket{Endpoint: "http://localhost", Bucket: "test"}, "a", "b")
		must(t, err)
		b.partBytes, b.dial = 4, func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener <- far
			return near, nil
		}
		test(t, b)
		time.Sleep(time.Hour)
	})
}

// sendOneByte answers with the byte at an offset, and stalls.
func sendOneByte(w http.ResponseWriter, r *http.Request, from int) {
	w.Header().Set("Content-Length", fmt.Sprint(len(content)-from))
	w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-9/10", from))
	fmt.Fprint(w, content[from:from+1])
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}

func TestDownloadGoesOnWhileItProgresses(t *testing.T) {
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		from := 0
		_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from)
		sendOneByte(w, r, from)
	}, func(t *testing.T, b *Bucket) {
		var read strings.Builder
		if _, err := b.Get(t.Context(), "f", &read); err != nil || read.String() != content {
			t.Errorf("read %q: %v", &read, err)
		}
	})
}

func TestFailuresAreNeitherMissingFilesNorWrongBytes(t *testing.T) {
	for name, handle := range map[string]http.HandlerFunc{
		"a proxy's 404": http.NotFound,
		"an outage":     func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"no ranges":     func(w http.ResponseWriter, r *http.Request) { sendOneByte(w, r, 0) },
	} {
		withServer(t, handle, func(t *testing.T, b *Bucket) {
			var read strings.Builder
			exists, err := b.Get(t.Context(), "f", &read)
			if !exists || err == nil || errors.Is(err, io.EOF) || !strings.HasPrefix(content, read.String()) {
				t.Errorf("%s: got %v, %q and %v", name, exists, &read, err)
			}
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			if all, err := b.List(ended, ""); err == nil {
				t.Errorf("a cancelled list has %v", all)
			}
		})
	}
}

func TestUploadHoldsItsSourceDuringAnOutage(t *testing.T) {
	var arrived, taken atomic.Int64
	var mended atomic.Bool
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch n, _ := io.Copy(io.Discard, r.Body); {
		case !mended.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Method == http.MethodPut:
			arrived.Add(n)
		default:
			fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>test</Bucket></CompleteMultipartUploadResult>")
		}
	}, func(t *testing.T, b *Bucket) {
		write := func(w io.Writer) (err error) {
			for taken.Store(0); taken.Load() < 100 && err == nil; taken.Add(1) {
				_, err = w.Write([]byte{1})
			}
			return err
		}
		if err := b.Put(t.Context(), "g", write); err == nil || taken.Load() > 4*(partsAtOnce+1)+1 {
			t.Errorf("it took %d bytes, and ended with %v", taken.Load(), err)
		}
		time.AfterFunc(10*time.Minute, func() { mended.Store(true) })
		if must(t, b.Put(t.Context(), "g", write)); arrived.Load() != 100 {
			t.Errorf("%d bytes have arrived", arrived.Load())
		}
	})
}

func TestDeniedDeletionFailsWhileTheFileIsThere(t *testing.T) {
	withServer(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		func(t *testing.T, b *Bucket) {
			if err := b.Delete(t.Context(), "f"); !strings.Contains(fmt.Sprint(err), "rights") {
				t.Errorf("got %v", err)
			}
			must(t, b.Delete(t.Context(), "expired"))
		})
}

func TestUnfinishedUploadsAreFoundWithoutAPrefix(t *testing.T) {
	withServer(t, http.NotFound, func(t *testing.T, b *Bucket) {
		if n, err := b.CountUnfinished(t.Context(), "f", time.Now()); n != 1 || err != nil {
			t.Errorf("%d are found: %v", n, err)
		}
	})
}

func TestAddressing(t *testing.T) {
	for style, want := range map[spec.Addressing]string{
		"": "s3.example.com/test/f", spec.PathAddressing: "s3.example.com/test/f",
		spec.VirtualAddressing: "test.s3.example.com/f",
	} {
		b, err := Open(&spec.Bucket{Endpoint: "https://s3.example.com", Bucket: "test", Addressing: style}, "a", "b")
		must(t, err)
		u, err := b.client.PresignedGetObject(t.Context(), b.name, "f", time.Hour, nil) // It sends no request.
		if must(t, err); u.Host+u.Path != want {
			t.Errorf("%q leads to %s", style, u)
		}
	}
}

func TestOtherAnswersToAWrongChecksumAreNotWaitedOut(t *testing.T) {
	for name, c := range map[string]struct {
		status, failures, wantOffers int
		want                         bool
	}{
		"a server error":  {http.StatusInternalServerError, 1000, 3, false},
		"a proxy's error": {http.StatusBadGateway, 1000, 3, false},
		"another refusal": {http.StatusBadRequest, 1000, 1, false},
		"a passing error": {http.StatusServiceUnavailable, 1, 3, true},
	} {
		var offers atomic.Int32
		withServer(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method != http.MethodPut:
				w.WriteHeader(http.StatusNoContent)
			case int(offers.Add(1)) <= c.failures:
				w.WriteHeader(c.status)
			default:
				http.Error(w, "<Error><Code>BadDigest</Code></Error>", http.StatusBadRequest)
			}
		}, func(t *testing.T, b *Bucket) {
			for range 2 { // The answer is remembered.
				if got, err := b.RefusesWrongChecksums(t.Context()); got != c.want || err != nil ||
					int(offers.Load()) != c.wantOffers {
					t.Errorf("%s: %v and %v after %d offers", name, got, err, offers.Load())
				}
			}
		})
	}
}
