package specdir

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// The evaluation of a large folder takes seconds, and its digest a millisecond. So a command about one guest recalls
// what an earlier command has found out, for as long as the files and variables are the same.

// Fingerprint identifies the files and variables of an evaluation. Nothing is remembered under the zero value.
type Fingerprint struct {
	Digest string   `json:"digest"`
	Reads  []string `json:"reads,omitempty"`
	dir    string
}

// memo is a file in the user's cache.
type memo[T any] struct {
	Fingerprint
	Value T `json:"value"`
}

// Applied says which revision a folder's spec is.
type Applied struct {
	Stack    Stack     `json:"stack"`
	Cluster  string    `json:"cluster"`
	Revision uint64    `json:"revision"`
	At       time.Time `json:"at"` // A restored record gives its numbers out again.
	// Idle lists the instances whose blocks want another state than running.
	Idle []spec.Address `json:"idle,omitempty"`
}

// FingerprintOf returns the fingerprint of a folder that l has just evaluated. It lists folders as they are now, so a
// later call would count a file that the evaluation hasn't seen.
func (l *Loader) FingerprintOf(c *cli.Context, folder *lang.Folder) Fingerprint {
	if len(l.VarFiles)+len(folder.GitModules()) > 0 { // Such a file may be a pipe, and a branch moves unnoticed.
		return Fingerprint{}
	}
	f, sums := Fingerprint{dir: folder.Dir}, map[string]watch.Sum{}
	for name, content := range folder.Saved() {
		if name == filepath.Base(name) {
			sums[name] = watch.SumOf(content)
		}
	}
	for path, content := range folder.Reads() {
		f.Reads, sums[path] = append(f.Reads, path), watch.SumOf(content)
		if content == nil {
			sums[path] = watch.SumAt(path)
		}
	}
	f.Digest = l.digest(c, sums)
	return f
}

// Remember keeps a value that follows from an evaluation. A folder has one for each type. If it can't be kept, a later
// command only takes longer.
func Remember[T any](f Fingerprint, value T) {
	file := memoFile[T](f.dir)
	data, err := json.Marshal(memo[T]{f, value})
	if err == nil && f.Digest != "" && file != "" && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = os.WriteFile(file, data, 0o600) // A reader takes half a file for none.
	}
}

// Recall returns what Remember has kept, if the folder would be evaluated as it was then.
func Recall[T any](l *Loader, c *cli.Context, dir string) (value T, ok bool) {
	var m memo[T]
	data, err := os.ReadFile(memoFile[T](dir))
	if err != nil || json.Unmarshal(data, &m) != nil || len(l.Overlay)+len(l.VarFiles) > 0 {
		return value, false
	}
	files, _ := os.ReadDir(dir) // Without them the digest differs.
	sums := map[string]watch.Sum{}
	for _, f := range files {
		if IsSpecFile(f.Name()) {
			sums[f.Name()] = cli.FromFile(c, filepath.Join(dir, f.Name()), watch.SumAt)
		}
	}
	for _, path := range m.Reads {
		sums[path] = cli.FromFile(c, path, watch.SumAt)
	}
	if l.digest(c, sums) != m.Digest {
		return value, false
	}
	return m.Value, true
}

// digest identifies all that an evaluation depends on.
func (l *Loader) digest(c *cli.Context, sums map[string]watch.Sum) string {
	h := sha256.New()
	env := slices.DeleteFunc(slices.Clone(c.Env), func(v string) bool { return !strings.HasPrefix(v, "NOVAPLAN_VAR_") })
	slices.Sort(env)
	fmt.Fprintf(h, "%q %q %q", c.Build.Version, l.Vars, env)
	for _, path := range slices.Sorted(maps.Keys(sums)) {
		fmt.Fprintf(h, "%q %x", path, sums[path])
	}
	return hex.EncodeToString(h.Sum(nil))
}

// memoFile returns the file of a folder's memo, or "" if it can have none.
func memoFile[T any](dir string) string {
	cache, noCache := os.UserCacheDir()
	dir, err := filepath.Abs(dir)
	if noCache != nil || err != nil {
		return ""
	}
	name := sha256.Sum256([]byte(reflect.TypeFor[T]().String() + " " + dir))
	return filepath.Join(cache, "novaplan", "folders", hex.EncodeToString(name[:16]))
}
