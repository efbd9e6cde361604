// Package upload reads a spec folder from the body of a request, into memory. Read takes a form or a tar archive, and
// Files checks the result or the files of a JSON body. Nothing here touches a disk or evaluates a spec.
package upload

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/validate"
)

// The limits of an upload.
const (
	maxEntries     = 2000     // files, folders and fields
	maxFileBytes   = 8 << 20  // the language reads no larger file
	maxBytes       = 32 << 20 // all files
	maxValuesBytes = 1 << 20  // all variables, or all fields of a form
	maxPathBytes   = 255
	maxPathDepth   = 8
	// maxStreamBytes limits a body, and an archive after decompression. It leaves room for headers and padding.
	maxStreamBytes = maxBytes + 8<<20
)

// maxMistakes is how many mistakes are reported for one upload.
const maxMistakes = 20

// Files returns the files of a written spec, including the one for its blocks. Their paths stay inside a folder and can
// all exist in it together, and they and the variables are within the limits.
func Files(w *wire.Written) (map[string]string, error) {
	files := map[string]string{}
	maps.Copy(files, w.Files)
	var found validate.Mistakes
	if w.Blocks != nil {
		if _, taken := files[wire.BlocksFile]; taken {
			found = append(found, describe(wire.BlocksFile, "is the file name reserved for blocks"))
		}
		files[wire.BlocksFile] = string(w.Blocks)
	}
	if err := checkSizes(files, w.Variables); err != nil {
		return nil, err
	}
	if len(files) == 0 {
		found = append(found, "files: there are none; send the files of the spec, or blocks")
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if mistake := checkPath(name, files); mistake != "" {
			found = append(found, describe(name, mistake))
		}
	}
	if len(found) > 0 {
		return nil, reject(found)
	}
	return files, nil
}

func checkSizes(files, variables map[string]string) error {
	if len(files) > maxEntries {
		return tooManyError()
	}
	total := 0
	for name, text := range files {
		if total += len(text); len(text) > maxFileBytes {
			return tooLargeError(fmt.Sprintf("the file %.80q", name), maxFileBytes)
		}
	}
	if total > maxBytes {
		return tooLargeError("the files of a spec", maxBytes)
	}
	total = 0
	for name, value := range variables {
		total += len(name) + len(value)
	}
	if total > maxValuesBytes {
		return tooLargeError("the variables of a request", maxValuesBytes)
	}
	return nil
}

// checkPath says what is wrong with the path of one of files, or returns "".
func checkPath(name string, files map[string]string) string {
	switch {
	case len(name) > maxPathBytes || strings.Count(name, "/") >= maxPathDepth:
		return fmt.Sprintf("a path may have %d bytes and %d elements at most", maxPathBytes, maxPathDepth)
	case !fs.ValidPath(name) || name == ".":
		return `want a path inside the folder, in UTF-8, without "..", "." or a leading slash`
	case strings.ContainsAny(name, `\:`) || strings.ContainsFunc(name, unicode.IsControl):
		return "a path may have no backslash, colon or control character"
	}
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if _, isFile := files[dir]; isFile {
			return fmt.Sprintf("%q is a file too", dir)
		}
	}
	return ""
}

func describe(name, mistake string) string { return fmt.Sprintf("file %.80q: %s", name, mistake) }

func reject(found validate.Mistakes) error {
	return validate.Reject(found[:min(len(found), maxMistakes)])
}

func tooLargeError(subject string, limit int) error {
	return &wire.Error{Code: wire.CodeTooLarge, Message: fmt.Sprintf("%s may have %d MiB at most", subject, limit>>20)}
}

func tooManyError() error {
	return &wire.Error{
		Code:    wire.CodeTooLarge,
		Message: fmt.Sprintf("an upload may have %d files, folders and fields at most", maxEntries),
		Detail:  []string{"Leave out what the spec doesn't read, such as .git and .novaplan."},
	}
}
