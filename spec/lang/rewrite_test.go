package lang

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

const untidy, tidy = "locals { a=1 }\n", "locals { a = 1 }\n"

// write makes a file with a mode, whatever the umask.
func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
}

func format(t *testing.T, dir string, opts FormatOptions) []string {
	t.Helper()
	changed, files, diags := FormatFiles([]string{dir}, opts)
	if diags.HasErrors() {
		t.Fatal(diagnosticsText(&Folder{Files: files}, diags))
	}
	var names []string
	for _, f := range changed {
		names = append(names, filepath.Base(f.Path))
	}
	return names
}

func assertContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s holds %q, %v; want %q", path, got, err, want)
	}
}

func TestFormattingKeepsOwnerAndMode(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.np.hcl")
	write(t, path, untidy, 0o664)
	uid, gid := os.Getuid(), os.Getgid()
	if uid == 0 {
		uid, gid = 1000, 1001
		if err := os.Chown(path, uid, gid); err != nil {
			t.Skip("this root can't give files away:", err)
		}
	}
	format(t, dir, FormatOptions{Write: true})
	assertContent(t, path, tidy)
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if is := info.Sys().(*syscall.Stat_t); int(is.Uid) != uid || int(is.Gid) != gid || info.Mode().Perm() != 0o664 {
		t.Errorf("it is of %d:%d with mode %v now", is.Uid, is.Gid, info.Mode())
	}
}

func TestFormattingFollowsLinks(t *testing.T) {
	dir, shared := t.TempDir(), filepath.Join(t.TempDir(), "shared")
	write(t, shared, untidy, 0o600)
	soft, hard := filepath.Join(dir, "soft.np.hcl"), filepath.Join(dir, "hard.np.hcl")
	if err := os.Symlink(shared, soft); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(dir, filepath.Join(dir, "folder.np.hcl")); err != nil {
		t.Fatal(err)
	}
	linked := filepath.Join(t.TempDir(), "linked")
	if err := os.Symlink(dir, linked); err != nil {
		t.Fatal(err)
	}
	for _, root := range []string{dir, linked} {
		if names := format(t, root, FormatOptions{}); len(names) != 1 {
			t.Errorf("-check finds %q in %s", names, root)
		}
	}
	if err := os.Link(shared, hard); err != nil {
		t.Fatal(err)
	}
	format(t, dir, FormatOptions{Write: true})
	for _, path := range []string{shared, soft, hard} {
		assertContent(t, path, tidy)
	}
	if to, err := os.Readlink(soft); err != nil || to != shared {
		t.Errorf("the link leads to %q now, %v", to, err)
	}
	if !sameFile(shared, hard) {
		t.Error("the hard link is a file of its own now")
	}
}

func TestFormattingLeavesWhatIsWriteProtected(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.np.hcl")
	write(t, path, untidy, 0o444)
	changed, _, diags := FormatFiles([]string{dir}, FormatOptions{Write: true})
	if len(changed) > 0 || !diags.HasErrors() || !strings.Contains(diags.Error(), path+": it is write-protected") {
		t.Errorf("changed %v, said %v", changed, diags)
	}
	assertContent(t, path, untidy)
	if names := format(t, dir, FormatOptions{}); len(names) != 1 {
		t.Errorf("-check finds %q", names)
	}
}

func TestFormattingKeepsHowAFileIsSaved(t *testing.T) {
	for name, form := range savedForms {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "a.np.hcl")
			write(t, path, string(form.Encode([]byte(untidy))), 0o600)
			changed, _, diags := FormatFiles([]string{dir}, FormatOptions{Write: true})
			if diags.HasErrors() || len(changed) != 1 ||
				!strings.Contains(changed[0].Diff(), strings.TrimSpace(tidy)) {
				t.Errorf("changed %v, said %v", changed, diags)
			}
			assertContent(t, path, string(form.Encode([]byte(tidy))))
			if names := format(t, dir, FormatOptions{}); len(names) > 0 {
				t.Error("it isn't laid out yet")
			}
		})
	}
	mixed := tidy + "\r\n# a comment\r\n" + tidy
	if out, diags := Format("a", []byte(mixed)); diags.HasErrors() || string(out) != mixed {
		t.Errorf("mixed line ends: %q, %v", out, diags)
	}
}
