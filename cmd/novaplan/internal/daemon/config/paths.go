package config

import (
	"fmt"
	"path/filepath"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec/lang"
)

// ArchiveDir is the name of the archive block's folder in Config.OddPaths.
const ArchiveDir = "dir"

// OddPath is a setting that is taken for a local path, and looks like something else.
type OddPath struct{ Problem, Remedy string }

// Line returns the problem and the remedy as a line of a fitness check. then is what makes an edit take effect.
func (p OddPath) Line(then string) string {
	return p.Problem + "\nin server.hcl, " + p.Remedy + "; then " + then + " the server"
}

// These match the login and the query of a URL, or of user:password@host:path.
var login, query = lazy.Regexp(`^(\w+://)?.*@`), lazy.Regexp(`\?.*`)

// setPath returns a setter for a path, which may be relative to the configuration's folder.
func setPath(field func(*Config) *string) func(*reader, cty.Value) error {
	return func(r *reader, v cty.Value) error {
		*field(r.c) = r.resolvePath(v.AsString())
		r.warnOfOddPath(v.AsString())
		return nil
	}
}

// warnOfOddPath is no error, because earlier releases have started with such a file.
func (r *reader) warnOfOddPath(path string) {
	if _, isOdd := lang.LooksLikeOtherPlace(path); !isOdd {
		return
	}
	path = query().ReplaceAllString(login().ReplaceAllString(path, "${1}***@"), "?***") // Any viewer reads the result.
	plain, _ := lang.LooksLikeOtherPlace(path)
	name, at := r.attribute.Name, r.attribute.Expr.Range()
	label := name
	if name == ArchiveDir {
		label = "the archive block's dir"
	}
	local, _ := filepath.Abs(r.resolvePath(path)) // Without a working directory, the message only lacks the path.
	odd := OddPath{
		Problem: fmt.Sprintf("%s is %q, which is taken for %s on the server itself", label, path, local),
		Remedy: fmt.Sprintf("write a whole local path, such as that of a mounted share, or %q if you do mean this one",
			plain),
	}
	if r.c.OddPaths == nil {
		r.c.OddPaths = map[string]*OddPath{}
	}
	r.c.OddPaths[name] = &odd
	r.diags = append(r.diags, &hcl.Diagnostic{
		Severity: hcl.DiagWarning, Summary: "Taken for a local path", Subject: &at,
		Detail: fmt.Sprintf("Here %s. Instead, %s.", odd.Problem, odd.Remedy),
	})
}

func (r *reader) resolvePath(p string) string {
	if p == "" || filepath.IsAbs(p) {
		return p
	}
	return filepath.Join(r.dir, p)
}
