package packaging_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	code = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
	link = regexp.MustCompile(`\]\(([^()#\s]+)[^()\s]*\)`)
	page = regexp.MustCompile(`\bdocs/[a-z/-]+\.md`)
)

// checkManual follows the relative links of the manual in doc, and the names of pages in the other files of tree.
func checkManual(t *testing.T, tree, doc string) {
	t.Helper()
	followed := map[string]int{} // by extension
	follow := func(from, target string) {
		followed[filepath.Ext(target)]++
		if _, err := os.Stat(target); err != nil || !strings.HasPrefix(target, doc) {
			t.Errorf("%s refers to %s, which isn't shipped", strings.TrimPrefix(from, tree), target)
		}
	}
	err := filepath.WalkDir(tree, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || entry.Name() == "md5sums" {
			return err
		}
		text, err := os.ReadFile(file)
		if filepath.Ext(file) != ".md" {
			for _, name := range page.FindAll(text, -1) {
				follow(file, filepath.Join(doc, string(name)))
			}
			return err
		}
		for _, match := range link.FindAllSubmatch(code.ReplaceAll(text, nil), -1) {
			if target := string(match[1]); !strings.Contains(target, ":") {
				follow(file, filepath.Join(filepath.Dir(file), target))
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if followed[".md"] < 100 || followed[".png"] == 0 || followed[".svg"] == 0 {
		t.Errorf("links to pages or pictures were lost: %v", followed)
	}
}

func TestArchiveHasTheManual(t *testing.T) {
	if _, err := os.Stat("/etc/debian_version"); err != nil {
		t.Skip("archives are built on Debian")
	}
	platform, out, tree := filepath.Join(t.TempDir(), "linux_amd64"), t.TempDir(), t.TempDir()
	if err := os.Mkdir(platform, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(platform, "novaplan"), []byte(standIn), 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, ".", "./build-release", "v1.2.3", out, platform)
	run(t, tree, "tar", "-xf", filepath.Join(out, "novaplan_1.2.3_linux_amd64.tar.gz"))
	checkManual(t, tree, filepath.Join(tree, "novaplan-manual"))
	if got := strings.Fields(run(t, tree, "env", "LC_ALL=C", "ls")); strings.Join(got, " ") != "LICENSE NOTICE novaplan novaplan-manual" {
		t.Errorf("the archive has %v at its top", got)
	}
}
