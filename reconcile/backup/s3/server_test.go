package s3

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/novaplan/novaplan/internal/test/s3test"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// badLink passes requests on to a server. While it is broken, each kind of request fails twice: first in the middle of
// its body, and then after it has taken effect. Answers end after 3 MiB.
type badLink struct {
	server      http.Handler
	broken      atomic.Bool
	tries       sync.Map
	pages, sent atomic.Int64
}

func (l *badLink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("continuation-token") {
		l.pages.Add(1)
	}
	if !l.broken.Load() {
		l.server.ServeHTTP(w, r)
		return
	}
	count, _ := l.tries.LoadOrStore(r.Method+r.URL.String(), new(atomic.Int64))
	try, answer := count.(*atomic.Int64).Add(1), httptest.NewRecorder()
	if try == 1 {
		_, _ = io.CopyN(io.Discard, r.Body, r.ContentLength/2)
		panic(http.ErrAbortHandler)
	}
	if l.server.ServeHTTP(answer, r); try == 2 {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	n, _ := w.Write(answer.Body.Next(3 << 20))
	l.sent.Add(int64(n))
}

func TestRealServer(t *testing.T) {
	tier.Of(t, tier.All)
	ctx, client := t.Context(), s3test.Start(t)
	link := &badLink{server: httputil.NewSingleHostReverseProxy(client.EndpointURL())}
	front := httptest.NewTLSServer(link)
	defer front.Close()
	at := spec.Bucket{Endpoint: front.URL, Bucket: s3test.Bucket, Prefix: "site/a",
		CACert: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}))}
	open := func(at spec.Bucket, secret string) *Bucket {
		b, err := Open(&at, s3test.AccessKey, secret)
		must(t, err)
		b.partBytes, b.segmentParts = 5<<20, 2
		return b
	}
	b, data := open(at, s3test.SecretKey), make([]byte, 21<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	count := func() (files, uploads int) {
		all, err := b.List(ctx, "")
		must(t, err)
		page, err := client.ListMultipartUploads(ctx, s3test.Bucket, "", "", "", "", 1000)
		must(t, err)
		return len(all), len(page.Uploads)
	}

	t.Run("lengths and a broken link", func(t *testing.T) {
		defer link.broken.Store(false)
		for _, size := range []int{0, 1, 5 << 20, 5<<20 + 1, 10 << 20, 10<<20 + 1, len(data)} {
			link.broken.Store(size == len(data))
			must(t, b.Put(ctx, "f", writing(data[:size])))
			var read bytes.Buffer
			exists, err := b.Get(ctx, "f", &read)
			if all, _ := b.List(ctx, ""); !exists || err != nil || !bytes.Equal(read.Bytes(), data[:size]) ||
				all["f"] != int64(size) {
				t.Errorf("of %d bytes, %d come back and %v are listed: %v", size, read.Len(), all, err)
			}
			must(t, b.Delete(ctx, "f"))
			if files, uploads := count(); files+uploads > 0 {
				t.Errorf("%d bytes leave %d files and %d uploads", size, files, uploads)
			}
		}
		if n := link.sent.Load(); n > 22<<20 {
			t.Errorf("the broken download took %d bytes", n)
		}
	})
	t.Run("abandoned upload", func(t *testing.T) {
		err := b.Put(ctx, "g", func(w io.Writer) error { return errors.Join(writing(data[:16<<20])(w), io.ErrClosedPipe) })
		if _, uploads := count(); !errors.Is(err, io.ErrClosedPipe) || uploads != 1 {
			t.Fatalf("%d uploads are open after %v", uploads, err)
		}
		must(t, open(at, s3test.SecretKey).Delete(ctx, "g"))
		if files, uploads := count(); files+uploads > 0 {
			t.Errorf("%d files and %d uploads are left", files, uploads)
		}
	})
	t.Run("wrong checksums", func(t *testing.T) {
		if refuses, err := b.RefusesWrongChecksums(ctx); !refuses || err != nil {
			t.Errorf("they aren't refused: %v", err)
		}
		if files, uploads := count(); files+uploads > 0 {
			t.Errorf("%d files and %d uploads are left", files, uploads)
		}
	})
	t.Run("refusals", func(t *testing.T) {
		untrusted, other := at, at
		untrusted.CACert, other.Bucket = "", "other"
		for want, b := range map[string]*Bucket{"secret_key": open(at, "wrong"),
			"ca_cert": open(untrusted, s3test.SecretKey), "create the bucket": open(other, s3test.SecretKey)} {
			if exists, err := b.Get(ctx, "f", io.Discard); !exists || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v and %v, want a hint at %s", exists, err, want)
			}
		}
	})
	t.Run("object lock", func(t *testing.T) {
		locked := at
		locked.Bucket = "locked"
		must(t, client.MakeBucket(ctx, "locked", minio.MakeBucketOptions{ObjectLocking: true}))
		must(t, client.SetObjectLockConfig(ctx, "locked", new(minio.Compliance), new(uint(1)), new(minio.Days)))
		b := open(locked, s3test.SecretKey)
		must(t, b.Put(ctx, "f", writing(data[:11<<20])))
		refusal := b.Delete(ctx, "f")
		if all, err := b.List(ctx, ""); err != nil || (refusal == nil) != (len(all) == 0) {
			t.Errorf("the deletion says %v, and the list %v, %v", refusal, all, err)
		}
	})
	t.Run("stolen key", func(t *testing.T) {
		must(t, client.MakeBucket(ctx, "versioned", minio.MakeBucketOptions{}))
		must(t, client.EnableVersioning(ctx, "versioned"))
		must(t, client.MakeBucket(ctx, "governed", minio.MakeBucketOptions{ObjectLocking: true}))
		must(t, client.SetObjectLockConfig(ctx, "governed", new(minio.Governance), new(uint(1)), new(minio.Days)))
		for name, want := range map[string]bool{s3test.Bucket: false, "versioned": false, "governed": false, "locked": true} {
			other := at
			other.Bucket = name
			if got, err := open(other, s3test.SecretKey).SurvivesTheft(ctx); got != want || err != nil {
				t.Errorf("the bucket %s survives an admin's key: %v, %v", name, got, err)
			}
		}
	})
	t.Run("pages", func(t *testing.T) {
		must(t, b.Put(ctx, "below/f", writing(nil)))
		for n := range 1005 {
			must(t, b.Put(ctx, fmt.Sprint("p", n), writing(nil)))
		}
		if files, _ := count(); files != 1006 || link.pages.Load() == 0 {
			t.Errorf("%d files are listed, with %d further pages", files, link.pages.Load())
		}
	})
}
