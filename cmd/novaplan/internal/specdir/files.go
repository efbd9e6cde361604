package specdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// IsSpecFile reports whether lang.Load reads a folder entry of this name. Load itself rejects such entries that are not
// files.
func IsSpecFile(name string) bool {
	for _, suffix := range []string{lang.SpecSuffix, lang.SpecJSONSuffix, lang.VarsSuffix, lang.VarsJSONSuffix} {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

// A one-off event acts on the applied spec. A rebuild is the exception: it configures the new disk from the files, as
// plans advise. An event that the files forbid is refused even if they were not applied yet, unless -as-applied is
// given.

// HasSpec reports whether dir contains spec files.
func HasSpec(dir string) bool {
	files, err := os.ReadDir(dir)
	return err == nil && slices.ContainsFunc(files, func(f os.DirEntry) bool {
		return !f.IsDir() && IsSpecFile(f.Name())
	})
}

// CheckPath returns an error with a hint if dir is a file or an instance address. Other problems are left to the
// evaluation.
func CheckPath(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a file; name the folder it is in", dir)
	}
	if a, wrong := spec.ParseAddress(cli.RequoteKey(dir)); errors.Is(err, fs.ErrNotExist) && wrong == nil &&
		a.Kind() == "instance" {
		return &wire.Error{
			Code: "usage", Message: fmt.Sprintf("%s is no folder but an address", dir),
			Detail: []string{
				fmt.Sprintf("%s is about one instance; %s plans for it alone.",
					advise.Command("explain %s", a), advise.Command("plan -target %s", a)),
			},
		}
	}
	return nil
}
