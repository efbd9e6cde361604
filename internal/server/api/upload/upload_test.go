package upload

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

const (
	tarType  = "application/x-tar"
	formType = FormType + "; boundary=B"
)

// archiveOf returns a tar archive whose files consist of the letter x.
func archiveOf(t testing.TB, headers ...tar.Header) string {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, h := range headers {
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(bytes.Repeat([]byte("x"), int(h.Size)))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func zipped(text string) string {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.String()
}

// formOf returns a form, given the disposition and the content of each part.
func formOf(parts ...string) (form string) {
	for i := 0; i < len(parts); i += 2 {
		form += "--B\r\nContent-Disposition: form-data; " + parts[i] + "\r\n\r\n" + parts[i+1] + "\r\n"
	}
	return form + "--B--\r\n"
}

// receive does all that the API does with an upload before it is evaluated.
func receive(body, contentType string, query url.Values) (wire.Written, string, error) {
	form, err := Read(strings.NewReader(body), contentType, query, func(int) error { return nil })
	if err != nil {
		return wire.Written{}, "", err
	}
	written, request, err := form.Request(ApplyFields())
	if err == nil {
		written.Files, err = Files(&written)
	}
	return written, string(request), err
}

func TestEveryFormatGivesTheSameRequest(t *testing.T) {
	archive := archiveOf(t,
		tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "a commit"}},
		tar.Header{Name: "./", Typeflag: tar.TypeDir}, tar.Header{Name: "./a.np.hcl", Size: 1},
		tar.Header{Name: "init/web.yaml", Size: 2})
	query := url.Values{"base": {"7"}, "var": {"n=1", "n=a=b"}, "target": {"x", "y"}, "destroy": {"true"}}
	for name, c := range map[string]struct {
		body, contentType string
		query             url.Values
	}{
		"tar":            {archive, tarType, query},
		"gzipped":        {zipped(archive), "application/gzip", query},
		"archive a part": {formOf(`name="archive"; filename="a.tgz"`, zipped(archive)), formType, query},
		"files and fields": {formOf(`name="file"; filename="a.np.hcl"`, "x", `name="f"; filename="init/web.yaml"`, "xx",
			`name="base"`, "7", `name="var"`, "n=a=b", `name="target"`, "y", `name="destroy"`, "true"),
			formType, url.Values{"target": {"x"}}},
	} {
		written, request, err := receive(c.body, c.contentType, c.query)
		if err != nil || request != `{"base":7,"options":{"destroy":true,"target":["x","y"]}}` ||
			!maps.Equal(written.Files, map[string]string{"a.np.hcl": "x", "init/web.yaml": "xx"}) ||
			!maps.Equal(written.Variables, map[string]string{"n": "a=b"}) {
			t.Errorf("%s: %+v, %s, %v", name, written, request, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	named := func(size int64, names ...string) string {
		var headers []tar.Header
		for _, name := range names {
			headers = append(headers, tar.Header{Name: name, Size: size})
		}
		return archiveOf(t, headers...)
	}
	link := func(kind byte) string { return archiveOf(t, tar.Header{Name: "a", Typeflag: kind, Linkname: "b"}) }
	var many []string
	for i := range maxEntries + 1 {
		many = append(many, fmt.Sprint(i))
	}
	good := named(1, "a", "b")
	for name, c := range map[string]struct{ body, contentType, want string }{
		"up":             {named(1, "a/../../b"), tarType, "inside the folder"},
		"absolute":       {named(1, "/b"), tarType, "inside the folder"},
		"backslash":      {named(1, `..\b`), tarType, "no backslash"},
		"deep":           {named(1, strings.Repeat("a/", maxPathDepth)+"b"), tarType, "8 elements"},
		"file as folder": {named(1, "a", "a/b/c"), tarType, `"a" is a file too`},
		"twice":          {named(1, "a", "./a"), tarType, "twice"},
		"symbolic link":  {link(tar.TypeSymlink), tarType, "is a link"},
		"hard link":      {link(tar.TypeLink), tarType, "is a link"},
		"pipe":           {link(tar.TypeFifo), tarType, "special file"},
		"nothing":        {named(0), tarType, "there are none"},
		"cut at a file":  {good[:1024], tarType, "end mark"},
		"cut gzip":       {strings.TrimSuffix(zipped(good), "\x00"), tarType, "unexpected EOF"},
		"no archive":     {"host {}", tarType, "neither"},
		"large file":     {zipped(named(maxFileBytes+1, "a")), tarType, "8 MiB"},
		"large files":    {zipped(named(7<<20, many[:5]...)), tarType, "32 MiB"},
		"long tail":      {zipped(good + string(make([]byte, maxStreamBytes))), tarType, "40 MiB"},
		"many files":     {named(0, many...), tarType, "2000 files"},
		"up in a form":   {formOf(`name="f"; filename="../a"`, "x"), formType, "inside the folder"},
		"cut form":       {strings.TrimSuffix(formOf(`name="f"; filename="a"`, "x"), "--B--\r\n"), formType, "neither"},
		"cut at a part": {strings.TrimSuffix(formOf(`name="f"; filename="a"`, "x"), "--\r\n") + "\r\n",
			formType, "neither"},
		"misspelt field": {formOf(`name="taget"`, "x"), formType, "target"},
		"no number":      {formOf(`name="base"`, "x"), formType, "whole number"},
		"no boolean":     {formOf(`name="destroy"`, "no"), formType, "true or false"},
		"field twice":    {formOf(`name="base"`, "1", `name="base"`, "1"), formType, "twice"},
		"no value":       {formOf(`name="var"`, "n"), formType, "NAME=VALUE"},
		"large field":    {formOf(`name="var"`, strings.Repeat("x", maxValuesBytes)), formType, "1 MiB"},
	} {
		_, _, err := receive(c.body, c.contentType, nil)
		text := fmt.Sprint(err)
		if p := new(wire.Problem); errors.As(err, &p) {
			text = p.Detail
		}
		if !strings.Contains(text, c.want) {
			t.Errorf("%s: %s, want %q", name, text, c.want)
		}
	}
}

func TestDecompressedBytesAreCharged(t *testing.T) {
	body, full, charged := zipped(archiveOf(t, tar.Header{Name: "a", Size: 4 << 20})), errors.New("full"), 0
	_, err := Read(strings.NewReader(body), tarType, nil, func(n int) error {
		if charged += n; charged > 1<<20 {
			return full
		}
		return nil
	})
	if !errors.Is(err, full) {
		t.Errorf("%d bytes were charged: %v", charged, err)
	}
}

func FuzzRead(f *testing.F) {
	archive := archiveOf(f, tar.Header{Name: "./a/b", Size: 3})
	f.Add(archive, false)
	f.Add(zipped(archive), false)
	f.Add(formOf(`name="f"; filename="a/b"`, "x", `name="var"`, "a=b", `name="archive"`, archive), true)
	f.Add(formOf(`name="f"; filename="./a/b"`, "x", `name="base"`, "1"), true)
	f.Fuzz(func(t *testing.T, body string, isForm bool) {
		written, _, err := receive(body, map[bool]string{true: formType, false: tarType}[isForm], nil)
		if err != nil {
			if !errors.As(err, new(*wire.Error)) && !errors.As(err, new(*wire.Problem)) {
				t.Fatalf("%v would be reported as the server's failure", err)
			}
			return
		}
		for name := range written.Files {
			if !filepath.IsLocal(name) || filepath.Clean(name) != name {
				t.Errorf("%q was accepted", name)
			}
		}
	})
}
