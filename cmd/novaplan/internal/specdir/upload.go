package specdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// The limits for evaluating an upload, besides its memory. Other uploads wait meanwhile, so the time is short.
const (
	uploadCPUSeconds = 20
	uploadResultMiB  = 32
)

// EvaluateUpload writes the files of an upload to a new folder in scratch, evaluates that in a child process and
// removes it. The child gets no environment and reads nothing outside the folder. The results are those of
// EvaluateInChild, except that an image file inside the folder has a relative Location.
func EvaluateUpload(ctx context.Context, scratch, version string, u api.Upload) (*Result, *spec.Spec, error) {
	dir, err := makeFolderIn(scratch)
	if err != nil {
		return nil, nil, fmt.Errorf("folder for an upload: %w", err)
	}
	defer os.RemoveAll(dir)
	if err := writeFiles(dir, u.Files); err != nil {
		return nil, nil, err
	}
	req := &request{
		Dir: dir, Vars: u.Variables, Version: version, Upload: true,
		Limits: Limits{MemoryMiB: u.MemoryMiB, CPUSeconds: uploadCPUSeconds, ResultMiB: uploadResultMiB},
	}
	result, err := req.runWithCatalog(ctx, &catalogLookup{fetch: u.Catalog})
	if err != nil {
		return nil, nil, err
	}
	result.Inputs.Foreign = true
	hide := strings.NewReplacer(dir+string(filepath.Separator), "", dir, "(upload)")
	for i := range result.Diagnostics.Diagnostics {
		d := &result.Diagnostics.Diagnostics[i]
		d.Detail = hide.Replace(d.Detail)
	}
	if result.Spec == nil {
		return result, nil, nil
	}
	if err := u.Admit(result.Spec); err != nil {
		return nil, nil, err
	}
	s, err := result.decodeSpec()
	if err != nil {
		return nil, nil, err
	}
	for i := range s.Images {
		if image := &s.Images[i]; !spec.IsURL(image.Location) && image.Written != "" {
			image.Location = image.Written
		}
	}
	s.EditVolumeFiles(func(file *spec.Image) bool {
		if !spec.IsURL(file.Location) {
			file.Location = cmp.Or(file.Written, file.Location)
		}
		return true
	})
	return result, s, nil
}

// checkTime limits CheckEvaluated. A million instances take seconds.
const checkTime = time.Minute

// CheckEvaluated implements api.Ports.CheckEvaluated. It needs no child process, because it evaluates no expression.
func CheckEvaluated(ctx context.Context, s, catalog *spec.Spec) []wire.Diagnostic {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	return (&Result{Diagnostics: lang.ToJSON(lang.Check(ctx, s, catalog), nil)}).WireDiagnostics()
}

// makeFolderIn creates a private folder and returns its absolute path.
func makeFolderIn(parent string) (string, error) {
	parent, err := filepath.Abs(parent)
	if err == nil {
		err = os.MkdirAll(parent, 0o700)
	}
	if err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "")
}

// writeFiles creates files in an empty folder. The API has checked their paths; os.Root enforces them again.
func writeFiles(dir string, files map[string]string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fmt.Errorf("folder for an upload: %w", err)
	}
	defer root.Close()
	for name, text := range files {
		if err := writeFile(root, name, text); err != nil {
			if inPath := new(fs.PathError); errors.As(err, &inPath) {
				err = inPath.Err
			}
			return fmt.Errorf("the server can't store %q: %w", name, err)
		}
	}
	return nil
}

// writeFile fails if the file exists, which it may under another spelling on a file system that ignores case.
func writeFile(root *os.Root, name, text string) error {
	if err := root.MkdirAll(path.Dir(name), 0o700); err != nil {
		return err
	}
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}

// WireDiagnostics returns the diagnostics in the form of the API.
func (r *Result) WireDiagnostics() []wire.Diagnostic {
	var all []wire.Diagnostic
	for _, d := range r.Diagnostics.Diagnostics {
		all = append(all, toWire(d))
	}
	return all
}

func toWire(d lang.DiagnosticJSON) wire.Diagnostic {
	out := wire.Diagnostic{Severity: d.Severity, Summary: d.Summary, Detail: d.Detail}
	if d.Range != nil {
		out.File, out.Line, out.Column = d.Range.Filename, d.Range.Start.Line, d.Range.Start.Column
	}
	if d.Snippet != nil {
		out.Snippet = d.Snippet.Code
	}
	return out
}
