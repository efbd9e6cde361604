package tooltest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/lockedfile"
)

// PreviousRelease is the commit of the latest release. CONTRIBUTING.md says how a release changes it.
const PreviousRelease = "7f2c0948"

// Release returns the path of the novaplan of an earlier commit. It builds that program from the git history, beside
// the one of Binary, unless it is there already. The build takes minutes, or seconds if Go's build cache has it.
func Release(commit string) (string, error) {
	present, err := Binary()
	if err != nil {
		return "", err
	}
	path := present + "-" + commit
	unlock, err := lockedfile.MutexAt(path + ".lock").Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	source, err := os.MkdirTemp("", "novaplan-release-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	build := exec.Command("sh", "-ec", `git -C "$(git rev-parse --show-toplevel)" archive -o "$1/source.tar" "$2"
		cd "$1" && tar -xf source.tar && go build -trimpath -buildvcs=false -ldflags=-w -o "$3" ./cmd/novaplan`,
		"sh", source, commit, path+".new")
	build.Dir, build.Env = filepath.Dir(present), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s, which needs the whole git history: %w\n%s", commit, err, out)
	}
	return path, os.Rename(path+".new", path)
}
