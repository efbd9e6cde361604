package specdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// IsSpecFile tells what Load reads in a folder. What has such a name and isn't a file is a mistake, and Load says so.
func IsSpecFile(name string) bool {
	for _, suffix := range []string{lang.SpecSuffix, lang.SpecJSONSuffix, lang.VarsSuffix, lang.VarsJSONSuffix} {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

// A one-off event is about the fleet as it was applied. A rebuild is the exception: its new disk is told what the files
// say, as the plan advises. What the files forbid isn't done either, applied or not, unless somebody says -as-applied.

// HasSpec reports whether a folder has files of a spec.
func HasSpec(dir string) bool {
	files, err := os.ReadDir(dir)
	return err == nil && slices.ContainsFunc(files, func(f os.DirEntry) bool {
		return !f.IsDir() && IsSpecFile(f.Name())
	})
}

// CheckPath says what somebody may have meant who names something else where a folder belongs; nil when there is
// nothing to say.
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
				fmt.Sprintf("novaplan explain '%s' is about one instance; -target '%s' plans for it alone.", a, a),
			},
		}
	}
	return nil
}
