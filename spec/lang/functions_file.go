package lang

import (
	"bytes"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
)

// readLimited reads a regular file of at most limit bytes.
func readLimited(path string, limit int) ([]byte, error) {
	return readFrom(os.Stat, os.Open, path, limit)
}

// readFrom is readLimited with the given stat and open functions.
func readFrom(
	stat func(string) (fs.FileInfo, error), open func(string) (*os.File, error), path string, limit int,
) ([]byte, error) {
	info, err := stat(path)
	if err != nil {
		return nil, unwrapPathError(err)
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("it isn't a regular file")
	}
	f, err := open(path)
	if err != nil {
		return nil, unwrapPathError(err)
	}
	defer f.Close()
	// The size is only a hint, since the file may be growing.
	buf := bytes.NewBuffer(make([]byte, 0, max(0, min(info.Size(), int64(limit)))+bytes.MinRead))
	if _, err := buf.ReadFrom(io.LimitReader(f, int64(limit)+1)); err != nil {
		return nil, unwrapPathError(err)
	}
	src := buf.Bytes()
	if placeholder := textfile.FindPlaceholder(src); placeholder != "" {
		return nil, placeholder
	}
	if len(src) > limit {
		return nil, fmt.Errorf("a file is limited to %s, and it is larger", bytesText(limit))
	}
	return src, nil
}

// bytesText formats a byte limit for a message: "8 MiB".
func bytesText(n int) string {
	if n >= 1<<20 && n%(1<<20) == 0 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d bytes", n)
}

// fileReader reads files for the language's functions. It resolves paths against the folder, enforces the size limit
// and caches the contents.
type fileReader struct {
	ev        *evaluator
	files     map[string][]byte
	templates map[string]hclsyntax.Expression
}

func (r *fileReader) resolve(name string) (string, error) {
	full := expandHome(name)
	if !platform.Rooted(full) {
		full = filepath.Join(r.ev.workDir, full)
	}
	return r.trackPath(name, filepath.Clean(full))
}

// trackPath notes that the spec depends on the path full, and returns its spelling on disk. Errors use name, the path
// as written in the spec.
func (r *fileReader) trackPath(name, full string) (string, error) {
	if _, known := r.ev.reads[full]; !known {
		r.ev.reads[full] = nil
	}
	switch err := r.ev.checkInside(full); {
	case errors.Is(err, errOutside):
		return "", fmt.Errorf("%q is %w", name, err)
	case err != nil:
		return "", fmt.Errorf("%q: %w", name, err)
	}
	if spelled := textfile.Spelled(full); spelled != full {
		return r.trackPath(name, spelled)
	}
	return full, nil
}

func (r *fileReader) read(name string) ([]byte, error) {
	full, err := r.resolve(name)
	if err != nil {
		return nil, err
	}
	if src, ok := r.files[full]; ok {
		return src, nil
	}
	src, err := r.open(full)
	if errors.Is(err, fs.ErrNotExist) && !platform.Rooted(expandHome(name)) {
		owner := "spec"
		if r.ev != r.ev.root {
			owner = "module"
		}
		if r.ev.commit != "" {
			return nil, fmt.Errorf("file %q isn't in the commit. Commit it; paths are relative to the folder of the %s",
				name, owner)
		}
		return nil, fmt.Errorf("file %q: %w in %s; paths are relative to the folder of the %s",
			name, err, r.ev.workDir, owner)
	}
	if err != nil {
		return nil, fmt.Errorf("file %q: %w", name, err)
	}
	r.files[full], r.ev.reads[full] = src, src
	return src, nil
}

func (r *fileReader) open(full string) ([]byte, error) {
	if r.ev.confined {
		return r.ev.readInside(full, r.ev.lim.FileBytes)
	}
	return readLimited(full, r.ev.lim.FileBytes)
}

// fileFunc builds a function that reads a file and passes its bytes to convert.
func (r *fileReader) fileFunc(convert func(src []byte) (string, error)) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{{Name: "path", Type: cty.String}},
		Type:   function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			src, err := r.read(args[0].AsString())
			if err != nil {
				return cty.NilVal, err
			}
			r.noteBOM(args[0].AsString(), src)
			s, err := convert(src)
			if err != nil {
				return cty.NilVal, fmt.Errorf("file %q: %w", args[0].AsString(), err)
			}
			text := cty.StringVal(s)
			r.ev.noteDataFile(args[0].AsString(), text)
			return text, nil
		},
	})
}

// decodeText decodes a file to the form that guests expect: UTF-8 with Unix line endings and no byte-order mark.
func decodeText(src []byte) (string, error) {
	text, _, err := textfile.Decode(src)
	if err != nil {
		return "", fmt.Errorf("%w. If it isn't meant to be text, filebase64 reads any file", err)
	}
	return string(text), nil
}

func hexHash(make func() hash.Hash) func([]byte) (string, error) {
	return func(src []byte) (string, error) {
		h := make()
		h.Write(src)
		return hex.EncodeToString(h.Sum(nil)), nil
	}
}

func base64Hash(make func() hash.Hash) func([]byte) (string, error) {
	return func(src []byte) (string, error) {
		h := make()
		h.Write(src)
		return base64.StdEncoding.EncodeToString(h.Sum(nil)), nil
	}
}

func (ev *evaluator) fileFunctions() map[string]function.Function {
	r := &fileReader{ev: ev, files: map[string][]byte{}, templates: map[string]hclsyntax.Expression{}}
	return map[string]function.Function{
		"file": r.fileFunc(decodeText),
		"filebase64": r.fileFunc(func(src []byte) (string, error) {
			return base64.StdEncoding.EncodeToString(src), nil
		}),
		"filemd5":    r.fileFunc(hexHash(md5.New)),
		"filesha1":   r.fileFunc(hexHash(sha1.New)),
		"filesha256": r.fileFunc(hexHash(sha256.New)),
		"filesha512": r.fileFunc(hexHash(sha512.New)),

		"filebase64sha256": r.fileFunc(base64Hash(sha256.New)),
		"filebase64sha512": r.fileFunc(base64Hash(sha512.New)),
		"basename":         pathFunc(filepath.Base),
		"dirname":          pathFunc(filepath.Dir),
		"pathexpand":       pathFunc(expandHome),
		"fileexists": function.New(&function.Spec{
			Params: []function.Parameter{{Name: "path", Type: cty.String}},
			Type:   function.StaticReturnType(cty.Bool),
			Impl:   r.exists,
		}),
		"fileset": function.New(&function.Spec{
			Params: []function.Parameter{{Name: "path", Type: cty.String}, {Name: "pattern", Type: cty.String}},
			Type:   function.StaticReturnType(cty.Set(cty.String)),
			Impl:   r.fileSet,
		}),
		"templatefile": function.New(&function.Spec{
			Params: []function.Parameter{{Name: "path", Type: cty.String}, {Name: "vars", Type: cty.DynamicPseudoType}},
			Type:   function.StaticReturnType(cty.DynamicPseudoType),
			Impl:   r.templateFile,
		}),
		"templatestring": function.New(&function.Spec{
			Params: []function.Parameter{
				{Name: "template", Type: cty.String}, {Name: "vars", Type: cty.DynamicPseudoType},
			},
			Type: function.StaticReturnType(cty.DynamicPseudoType),
			Impl: r.templateString,
		}),
	}
}

func (r *fileReader) exists(args []cty.Value, _ cty.Type) (cty.Value, error) {
	full, err := r.resolve(args[0].AsString())
	if err != nil {
		return cty.NilVal, err
	}
	info, err := os.Stat(full)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return cty.False, nil
	case err != nil:
		return cty.NilVal, unwrapPathError(err)
	case info.IsDir(): // Docker creates a folder when it mounts a missing file.
		return cty.NilVal, fmt.Errorf("%q is a folder, not a file", args[0].AsString())
	case !info.Mode().IsRegular():
		return cty.NilVal, fmt.Errorf("%q isn't a regular file", args[0].AsString())
	}
	return cty.True, nil
}

// expandHome replaces ~/ by the home folder.
func expandHome(name string) string {
	rest, ok := strings.CutPrefix(filepath.ToSlash(name), "~/")
	if home, err := os.UserHomeDir(); ok && err == nil {
		return filepath.Join(home, rest)
	}
	return name
}

func pathFunc(f func(string) string) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{{Name: "path", Type: cty.String}},
		Type:   function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			// Slashes make the result equal on every system.
			return cty.StringVal(filepath.ToSlash(f(args[0].AsString()))), nil
		},
	})
}
