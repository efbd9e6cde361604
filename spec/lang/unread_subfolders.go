package lang

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// These limits bound the search of subfolders.
const (
	maxSubfolderDepth = 3
	maxSubfolders     = 100
	maxSubfolderFiles = 100
)

// searchSubfolders finds spec files in subfolders, which Load doesn't read. The user may have sorted the spec into
// folders; that causes no warning until a plan removes the blocks in them. A subfolder with hosts or a record is a
// separate spec and is skipped, and so is a module's.
func (ld *loader) searchSubfolders(f *Folder) {
	folders, files := []string{"."}, 0
	for i := 0; i < len(folders) && i < maxSubfolders; i++ {
		entries, err := os.ReadDir(filepath.Join(ld.dir, folders[i]))
		if err != nil {
			continue
		}
		var found []UnreadFile
		own := ld.sources[filepath.Join(ld.dir, folders[i])] != nil
		for _, e := range entries {
			name := filepath.Join(folders[i], e.Name())
			switch {
			case i > 0 && e.Name() == ".novaplan":
				own = true
			case isIgnoredFile(e.Name()):
			case e.IsDir() && strings.Count(filepath.ToSlash(name), "/") < maxSubfolderDepth &&
				!slices.Contains(excludingWords, strings.ToLower(e.Name())):
				folders = append(folders, name)
			case i > 0 && !e.IsDir() && files < maxSubfolderFiles &&
				(strings.HasSuffix(name, SpecSuffix) || strings.HasSuffix(name, SpecJSONSuffix)):
				files++
				b, host := ld.inspectSubfolderFile(name)
				found, own = append(found, b), own || host
			}
		}
		if !own {
			found = slices.DeleteFunc(found, func(b UnreadFile) bool { return len(b.Blocks) == 0 })
			f.unread = append(f.unread, found...)
		}
	}
}

// inspectSubfolderFile describes a spec file in a subfolder and reports whether it declares its own hosts.
func (ld *loader) inspectSubfolderFile(name string) (b UnreadFile, own bool) {
	b = UnreadFile{File: name, Rename: filepath.Base(name)}
	src, err := readConfined(ld.dir, filepath.Join(ld.dir, name), ld.ev.lim.FileBytes)
	if err == nil {
		src, _, err = textfile.Decode(src)
	}
	if err != nil {
		return b, false
	}
	held, _ := ld.listBlocks(name, src)
	b.Blocks = ld.undeclaredBlocks(held)
	b.Taken = ld.isNameTaken(&misnamedFile{name: name, rename: b.Rename})
	return b, slices.ContainsFunc(held, func(a spec.Address) bool { return a.Kind() == "host" })
}
