package seal

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// must returns a function that fails the test on an error and otherwise returns the key.
func must(t *testing.T) func(*Key, error) *Key {
	return func(k *Key, err error) *Key {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
}

func opens(k *Key, s spec.Secret) bool {
	_, err := k.Open(s)
	return err == nil
}

// TestMembersChangeTheirFiles performs the three rotation steps one member at a time. At every stage, all members can
// open each other's sealed data, and a secret compares as unchanged.
func TestMembersChangeTheirFiles(t *testing.T) {
	first := NewKey()
	members := []*Key{first, first, first}
	sealed := []spec.Secret{first.Seal("hunter2")}
	step := func(name string, file *Key) {
		for i := range members {
			members[i] = file
			for _, sealer := range members {
				sealed = append(sealed, sealer.Seal("hunter2"))
			}
			for who, member := range members {
				for _, s := range sealed {
					if !opens(member, s) || !bytes.Equal(s.HMAC, sealed[0].HMAC) {
						t.Fatalf("%s at member %d: member %d can't open a secret, or it looks changed", name, i, who)
					}
				}
			}
		}
	}
	added := must(t)(first.WithNext())
	step("add", added)
	used := must(t)(added.WithNextActive())
	step("use", used)
	alone := used.WithoutOlder()
	if opens(alone, sealed[0]) || !opens(alone, used.Seal("hunter2")) || opens(first, used.Seal("hunter2")) {
		t.Error("after it was dropped the old key opens something, or the new one doesn't")
	}
	sealed = []spec.Secret{used.Seal("hunter2")}
	step("drop", alone)
}

func TestChangesInTurn(t *testing.T) {
	k := NewKey()
	if _, err := k.WithNextActive(); !errors.Is(err, ErrNotAdded) {
		t.Errorf("used without one added: %v", err)
	}
	k = must(t)(k.WithNext())
	if _, err := k.WithNext(); !errors.Is(err, ErrAdded) {
		t.Errorf("added twice: %v", err)
	}
	if got := k.WithoutOlder(); len(got.Keys()) != 2 {
		t.Errorf("the key that waits went with the older ones: %v", got.Keys())
	}
	k = must(t)(k.WithNextActive())
	k = must(t)(k.WithNext())
	var uses []Use
	ids := map[string]bool{}
	for _, info := range k.Keys() {
		uses, ids[info.ID] = append(uses, info.Use), true
	}
	if diff := cmp.Diff([]Use{Seals, Waits, Opens}, uses); diff != "" || len(ids) != 3 || ids[""] {
		t.Errorf("%v %s", ids, diff)
	}
	if got := k.SealedBy(k.Seal("x")); got != k.Keys()[0].ID {
		t.Errorf("sealed by %q", got)
	}
	if got := k.SealedBy(NewKey().Seal("x")); got != "" {
		t.Errorf("another's secret is sealed by %q", got)
	}
}

// TestNewHMACKey: the old key can no longer be used to test guesses, and every secret appears changed once.
func TestNewHMACKey(t *testing.T) {
	first := NewKey()
	added := must(t)(first.WithIndependentNext())
	if !added.NextChangesComparison() || !bytes.Equal(added.Seal("s").HMAC, first.Seal("s").HMAC) {
		t.Error("secrets look changed before the key is used")
	}
	used := must(t)(added.WithNextActive())
	if bytes.Equal(used.Seal("s").HMAC, first.Seal("s").HMAC) || !opens(used, first.Seal("s")) {
		t.Error("the old key tells what the text is still, or isn't there to open it")
	}
	if kept := must(t)(first.WithNext()); kept.NextChangesComparison() {
		t.Error("secrets would look changed unasked")
	}
}

// TestFilesOfKeys: a key file round-trips, and a truncated or altered one is rejected.
func TestFilesOfKeys(t *testing.T) {
	plain := NewKey()
	added := must(t)(plain.WithIndependentNext())
	used := must(t)(added.WithNextActive())
	again := must(t)(used.WithNext())
	for name, k := range map[string]*Key{
		"one": plain, "added": added, "used": used, "alone": used.WithoutOlder(), "all": again,
		"alone, compared as before": must(t)(must(t)(plain.WithNext()).WithNextActive()).WithoutOlder(),
	} {
		text := k.formatKeyFile()
		back, err := parseKeyFile(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if diff := cmp.Diff(k.Keys(), back.Keys()); diff != "" || back.formatKeyFile() != text {
			t.Errorf("%s: read back as %s", name, diff)
		}
		if !bytes.Equal(k.Seal("s").Sealed, back.Seal("s").Sealed) ||
			!bytes.Equal(k.Seal("s").HMAC, back.Seal("s").HMAC) {
			t.Errorf("%s: it seals otherwise", name)
		}
		whole := strings.TrimSpace(text)
		for n := range len(whole) {
			if _, err := parseKeyFile(whole[:n]); err == nil {
				t.Errorf("%s: its first %d bytes of %d are a key", name, n, len(whole))
			}
		}
		for n := range len(whole) {
			changed := []byte(whole)
			changed[n] ^= 1
			if _, err := parseKeyFile(string(changed)); err == nil && strings.HasPrefix(text, formatHead) {
				t.Errorf("%s: a key with byte %d changed", name, n)
			}
		}
	}
	line := strings.Repeat("ab", KeyBytes)
	for _, body := range []string{
		"", "seal\n", "seal " + line + "\n", "seal " + line + " abcd\n", "open " + line + "\n",
		"wait " + line + " " + line + "\n",
		"seal " + line + " " + line + "\nseal " + line + " " + line + "\n",
		"seal " + line + " " + line + "\nkeep " + line + "\n", "seal x x\n",
	} {
		text := formatHead + "\n" + body
		if _, err := parseKeyFile(text + wordEnd + " " + checksum(text)); err == nil {
			t.Errorf("%q is a key", body)
		}
	}
	for _, text := range []string{"", "\n", "hunter2", "abcd", line + "\n" + line, line + "\ncompare " + line} {
		if _, err := parseKeyFile(text); err == nil {
			t.Errorf("%q is a key", text)
		}
	}
}

// TestDamagedFilesSayWhatToDo: a partly copied file must never lead to discarding a server's key.
func TestDamagedFilesSayWhatToDo(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	if _, err := LoadOrCreate(cluster); err != nil {
		t.Fatal(err)
	}
	own, err := Path(cluster)
	if err != nil {
		t.Fatal(err)
	}
	server := filepath.Join(t.TempDir(), "secrets.key")
	for _, path := range []string{own, server} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := LoadOrCreate(cluster); err == nil || !strings.Contains(err.Error(), "takeover") {
		t.Errorf("a user's: %v", err)
	}
	if _, err := LoadOrCreateFile(server); err == nil || strings.Contains(err.Error(), "takeover") ||
		!strings.Contains(err.Error(), "copy it again") {
		t.Errorf("a server's: %v", err)
	}
}

// TestReplacedFilesKeepTheirOwner: the server's user can still read the key after root rotates it.
func TestReplacedFilesKeepTheirOwner(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "key"), filepath.Join(dir, "link")
	k := NewKey()
	if err := WriteFile(path, k); err != nil {
		t.Fatal(err)
	}
	if err := WriteFile(path, NewKey()); !errors.Is(err, fs.ErrExist) {
		t.Errorf("written over another: %v", err)
	}
	if err := os.Symlink("key", link); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o400); err != nil {
		t.Fatal(err)
	}
	uid := uint32(os.Getuid())
	if uid == 0 { // only root may change a file's owner
		uid = 65534
		if err := os.Chown(path, int(uid), -1); err != nil {
			t.Fatal(err)
		}
	}
	if err := ReplaceFile(link, must(t)(k.WithNext())); err != nil {
		t.Fatal(err)
	}
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Sys().(*syscall.Stat_t).Uid; info.Mode() != 0o400 || got != uid {
		t.Errorf("mode %v, owner %d; want 0400, %d", info.Mode(), got, uid)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		t.Errorf("the link was replaced: %v, %v", info, err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, ".new-*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	if err := ReplaceFile(filepath.Join(dir, "none"), k); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("in place of nothing: %v", err)
	}
}

// TestKeysAsEditorsSaveThem: a key file still holds the same key after another system's editor has saved it.
func TestKeysAsEditorsSaveThem(t *testing.T) {
	k := NewKey()
	saved := map[string]textfile.Form{
		"with a mark": {Mark: true}, "by Windows": {LineEnd: "\r\n"},
		"by PowerShell": {Encoding: textfile.UTF16LE, Mark: true, LineEnd: "\r\n"},
	}
	for name, form := range saved {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, form.Encode([]byte(k.formatKeyFile())), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := LoadFile(path); err != nil || got.formatKeyFile() != k.formatKeyFile() {
			t.Errorf("%s: %v", name, err)
		}
	}
}
