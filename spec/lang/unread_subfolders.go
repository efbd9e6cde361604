package lang

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// How far and how long folders below are looked through.
const (
	deepestBelow     = 3
	mostFoldersBelow = 100
	mostFilesBelow   = 100
)

// lookBelow finds spec files in folders below, where nothing is read. Somebody may have sorted the spec into folders:
// that isn't worth a word until a plan removes what they hold. A folder that has hosts or a record is a spec of its
// own.
func (ld *loader) lookBelow(f *Folder) {
	folders, files := []string{"."}, 0
	for i := 0; i < len(folders) && i < mostFoldersBelow; i++ {
		entries, err := os.ReadDir(filepath.Join(ld.dir, folders[i]))
		if err != nil {
			continue
		}
		var found []Beside
		own := false
		for _, e := range entries {
			name := filepath.Join(folders[i], e.Name())
			switch {
			case i > 0 && e.Name() == ".novaplan":
				own = true
			case ignoredFile(e.Name()):
			case e.IsDir() && strings.Count(filepath.ToSlash(name), "/") < deepestBelow &&
				!slices.Contains(asideWords, strings.ToLower(e.Name())):
				folders = append(folders, name)
			case i > 0 && !e.IsDir() && files < mostFilesBelow &&
				(strings.HasSuffix(name, SpecSuffix) || strings.HasSuffix(name, SpecJSONSuffix)):
				files++
				b, host := ld.below(name)
				found, own = append(found, b), own || host
			}
		}
		if !own {
			f.beside = append(f.beside, slices.DeleteFunc(found, func(b Beside) bool { return len(b.Blocks) == 0 })...)
		}
	}
}

// below returns what a file in a folder below holds, and whether that is a spec with its own hosts.
func (ld *loader) below(name string) (b Beside, own bool) {
	b = Beside{File: name, Rename: filepath.Base(name)}
	src, err := readConfined(ld.dir, filepath.Join(ld.dir, name), ld.ev.lim.FileBytes)
	if err == nil {
		src, _, err = textfile.Decode(src)
	}
	if err != nil {
		return b, false
	}
	held, _ := ld.blocksOf(name, src)
	b.Blocks = ld.missingOf(held)
	b.Taken = ld.taken(&nearby{name: name, rename: b.Rename})
	return b, slices.ContainsFunc(held, func(a spec.Address) bool { return a.Kind() == "host" })
}
