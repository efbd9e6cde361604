package seal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
)

// ErrNoKey says that this user has no key of the cluster.
var ErrNoKey = errors.New("no key of this cluster here")

// Path returns where the key of a cluster is kept: novaplan/keys/<id> in the user's configuration folder.
func Path(clusterID string) (string, error) {
	if _, err := uuid.Parse(clusterID); err != nil {
		return "", fmt.Errorf("cluster id %q: %w", clusterID, err)
	}
	config, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("where to keep keys: %w", err)
	}
	return filepath.Join(config, "novaplan", "keys", clusterID), nil
}

// What to do about a file that holds no key.
const (
	adviceUser   = "put a backup in its place, or remove it and run novaplan takeover, which makes a new one"
	adviceServer = "copy it again from another server or a backup, to a name beside it first, then rename it"
)

// Load reads the key of a cluster: ErrNoKey when there is none. A key that others may read is refused.
func Load(clusterID string) (*Key, error) {
	path, err := Path(clusterID)
	if err != nil {
		return nil, err
	}
	return load(path, adviceUser)
}

// LoadFile reads the key in a file, as Load does: of a server, whose configuration names it.
func LoadFile(path string) (*Key, error) { return load(path, adviceServer) }

func load(path, advice string) (*Key, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", path, ErrNoKey)
	}
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if advice, exposed := platform.Exposed(path, info, 0o077); exposed {
		return nil, fmt.Errorf("key %s can be read by others: %s", path, advice)
	}
	text, err := textfile.Read(path) // somebody may have copied it by way of an editor
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	k, err := parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("key %s is damaged (%w): %s", path, err, advice)
	}
	return k, nil
}

// ReplaceFile writes a key in place of the one in a file, whole or not at all, and for good. Who may read the old file
// may read the new one: owner, group and mode stay, and where they can't, nothing is replaced. A link is followed.
func ReplaceFile(path string, k *Key) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	tmp, err := writeBeside(path, k)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if err = platform.CopyAccess(tmp, path); err == nil {
		err = durable.Settle(tmp, path)
	}
	if err != nil {
		discard(tmp)
		return fmt.Errorf("key: %w", err)
	}
	return nil
}

// WriteFile writes a key to a file that isn't there yet, for its owner only: fs.ErrExist when it is.
func WriteFile(path string, k *Key) error {
	if err := writeNew(path, k); err != nil {
		return fmt.Errorf("key %s: %w", path, err)
	}
	return nil
}

// LoadOrCreate is Load, and makes a random key where there is none.
func LoadOrCreate(clusterID string) (*Key, error) {
	path, err := Path(clusterID)
	if err != nil {
		return nil, err
	}
	return loadOrCreate(path, adviceUser)
}

// LoadOrCreateFile is LoadFile, and makes a random key where there is none.
func LoadOrCreateFile(path string) (*Key, error) { return loadOrCreate(path, adviceServer) }

func loadOrCreate(path, advice string) (*Key, error) {
	k, err := load(path, advice)
	if !errors.Is(err, ErrNoKey) {
		return k, err
	}
	if err := platform.MkdirPrivate(filepath.Dir(path)); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if err := writeNew(path, NewKey()); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("key: %w", err)
	}
	return load(path, advice) // of two processes at once, the first one's
}

// writeNew makes the file whole or not at all, and never in place of another.
func writeNew(path string, k *Key) error {
	tmp, err := writeBeside(path, k)
	if err != nil {
		return err
	}
	defer discard(tmp)
	return durable.SettleNew(tmp, path)
}

// writeBeside writes a key to a file of another name in the same folder, with mode 0600.
func writeBeside(path string, k *Key) (*os.File, error) {
	tmp, err := platform.CreatePrivate(filepath.Dir(path), ".new-*")
	if err != nil {
		return nil, err
	}
	if _, err := tmp.WriteString(k.text()); err != nil {
		discard(tmp)
		return nil, err
	}
	return tmp, nil
}

// discard removes a file that has no name of its own.
func discard(tmp *os.File) {
	_ = tmp.Close() // it may be closed already
	_ = os.Remove(tmp.Name())
}
