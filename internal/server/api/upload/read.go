package upload

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/validate"
)

// FormType is the media type of a form.
const FormType = "multipart/form-data"

// ArchiveTypes returns the media types of a tar archive. Whether it is compressed is told from its content.
func ArchiveTypes() []string { return []string{"application/x-tar", "application/gzip"} }

// ArchiveField is the field of a form that holds a tar archive. Any other field with a file name holds one file.
const ArchiveField = "archive"

// Accepts reports whether Read is for a body with this Content-Type.
func Accepts(contentType string) bool {
	media, _, _ := mime.ParseMediaType(contentType)
	return media == FormType || slices.Contains(ArchiveTypes(), media)
}

// Form is the content of an upload. Its paths are unchecked until they have passed Files.
type Form struct {
	Files  map[string]string
	Fields url.Values // query parameters, then form fields
}

// Read reads a form or an archive. It calls charge for all bytes that it receives or decompresses, and stops if that
// fails.
func Read(body io.Reader, contentType string, query url.Values, charge func(bytes int) error) (*Form, error) {
	r := &formReader{Form: Form{Files: map[string]string{}, Fields: url.Values{}}, charge: charge}
	for name, values := range query {
		r.Fields[name] = slices.Clone(values)
	}
	body = &meter{Reader: body, form: r, count: &r.received}
	var err error
	if media, params, _ := mime.ParseMediaType(contentType); media == FormType {
		err = r.readParts(body, params["boundary"])
	} else {
		err = r.readArchive(body)
	}
	var refusal *wire.Error
	switch {
	case r.stopped != nil: // The parsers may have replaced this error with one of their own.
		return nil, r.stopped
	case errors.As(err, &refusal):
		return nil, refusal
	case err != nil:
		r.found = append(r.found, "body: is neither a complete form nor a tar archive: "+brief(err))
	}
	if len(r.found) > 0 {
		return nil, reject(r.found)
	}
	return &r.Form, nil
}

// brief shortens the message of a parser, which may quote a long part of the body.
func brief(err error) string {
	return strings.ToValidUTF8(err.Error()[:min(len(err.Error()), 100)], "")
}

type formReader struct {
	Form
	charge  func(bytes int) error
	found   validate.Mistakes
	stopped error // a limit or the budget ended reading

	entries, fileBytes, fieldBytes int
	received, expanded             int // bytes before and after decompression
}

// meter counts the bytes of a stream against maxStreamBytes.
type meter struct {
	io.Reader
	form  *formReader
	count *int
}

// Read implements io.Reader.
func (m *meter) Read(p []byte) (int, error) {
	if m.form.stopped != nil {
		return 0, m.form.stopped
	}
	n, err := m.Reader.Read(p)
	*m.count += n
	if *m.count > maxStreamBytes {
		m.form.stopped = tooLargeError("an upload, compressed or not,", maxStreamBytes)
	} else if refused := m.form.charge(n); refused != nil {
		m.form.stopped = refused
	}
	return n, err
}

func (r *formReader) readParts(body io.Reader, boundary string) error {
	tail := &tailReader{Reader: body}
	parts := multipart.NewReader(tail, boundary)
	for {
		part, err := parts.NextPart()
		switch {
		case err == io.EOF && !bytes.Contains(tail.last, []byte("--"+boundary+"--")):
			return errNoEndMark
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
		r.entries++
		if r.entries > maxEntries {
			return tooManyError()
		}
		// Part.FileName would drop the folders of a path.
		_, params, _ := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
		switch name, isFile := params["filename"]; {
		case params["name"] == ArchiveField:
			err = r.readArchive(part)
		case isFile:
			err = r.readFile(name, part)
		default:
			err = r.readField(params["name"], part)
		}
		if err != nil {
			return err
		}
	}
}

func (r *formReader) readField(name string, content io.Reader) error {
	value, err := io.ReadAll(io.LimitReader(content, maxValuesBytes+1))
	r.fieldBytes += len(name) + len(value)
	if r.fieldBytes > maxValuesBytes {
		return tooLargeError("the fields of a form", maxValuesBytes)
	}
	r.Fields.Add(name, string(value))
	return err
}

func (r *formReader) readFile(name string, content io.Reader) error {
	name = strings.TrimPrefix(name, "./")
	text, err := io.ReadAll(io.LimitReader(content, maxFileBytes+1))
	r.fileBytes += len(text)
	switch {
	case len(text) > maxFileBytes:
		return tooLargeError("each file of a spec", maxFileBytes)
	case r.fileBytes > maxBytes:
		return tooLargeError("the files of a spec", maxBytes)
	}
	if _, twice := r.Files[name]; twice {
		r.found = append(r.found, describe(name, "is there twice"))
	}
	r.Files[name] = string(text)
	return err
}

const gzipMagic = "\x1f\x8b"

func (r *formReader) readArchive(content io.Reader) error {
	buffered := bufio.NewReader(content)
	content = buffered
	if head, _ := buffered.Peek(len(gzipMagic)); string(head) == gzipMagic {
		unzipped, err := gzip.NewReader(buffered)
		if err != nil {
			return err
		}
		content = &meter{Reader: unzipped, form: r, count: &r.expanded}
	}
	tail := &tailReader{Reader: content}
	archive := tar.NewReader(tail)
	for {
		tail.last = tail.last[:0]
		header, err := archive.Next()
		switch {
		case err == io.EOF && !bytes.HasSuffix(tail.last, make([]byte, endMarkBytes)):
			return errNoEndMark
		case err == io.EOF:
			_, err = io.Copy(io.Discard, content) // The checksum of gzip comes last.
			return err
		case err != nil:
			return err
		}
		if err := r.readEntry(header, archive); err != nil {
			return err
		}
	}
}

func (r *formReader) readEntry(header *tar.Header, content io.Reader) error {
	r.entries++
	if r.entries > maxEntries {
		return tooManyError()
	}
	switch header.Typeflag {
	case tar.TypeDir, tar.TypeXGlobalHeader: // git archive writes the latter
		return nil
	case tar.TypeReg:
		if err := r.charge(int(min(header.Size, maxFileBytes))); err != nil { // A sparse file exceeds its stream.
			r.stopped = err
			return err
		}
		return r.readFile(header.Name, content)
	}
	r.found = append(r.found,
		describe(header.Name, "is a link or a special file; tar -h --hard-dereference copies links"))
	return nil
}

// errNoEndMark refuses a body that stops between two files. Packages tar and multipart accept that, but the content of
// the missing files would be planned for removal.
var errNoEndMark = errors.New("it lacks its end mark")

const (
	endMarkBytes = 1024    // the zeros that end a tar archive
	tailBytes    = 8 << 10 // more than package multipart reads ahead
)

// tailReader keeps at least the last tailBytes that were read through it.
type tailReader struct {
	io.Reader
	last []byte
}

// Read implements io.Reader.
func (t *tailReader) Read(p []byte) (int, error) {
	n, err := t.Reader.Read(p)
	if len(t.last) > 2*tailBytes {
		t.last = append(t.last[:0], t.last[len(t.last)-tailBytes:]...)
	}
	t.last = append(t.last, p[max(0, n-tailBytes):n]...)
	return n, err
}
