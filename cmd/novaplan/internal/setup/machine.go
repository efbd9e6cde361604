package setup

import (
	"cmp"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
)

// serviceUser runs the packaged service.
const serviceUser = "novaplan"

// The files in the folder of the configuration, and those in the data folder. The packaged service can write only to
// the latter, so the certificate is there.
const (
	authorityFile = "ca.pem"
	secretsFile   = "secrets.key"

	certFile = "tls/server.pem"
	keyFile  = "tls/server-key.pem"
	lockFile = "setup.lock"
)

// Machine is where a server keeps its files: in those of the package, or below one folder.
type Machine struct {
	ConfigFile string
	DataDir    string

	service *user.User // nil without the package
	draft   *config.Draft
	lock    *os.File
	made    []string // the folders that Open has created, each before its parent
}

// Open finds and locks the files below dir, or those of the package if dir is empty. The caller must call Close.
func Open(dir string) (_ *Machine, err error) {
	m, data := &Machine{ConfigFile: filepath.Join(dir, "server.hcl")}, "data"
	if dir == "" {
		m.ConfigFile, data = config.DefaultPath, config.DefaultDataDir
		m.service, err = findServiceUser()
		if err != nil {
			return nil, err
		}
	}
	m.draft, err = config.ReadDraft(m.ConfigFile)
	if err != nil {
		return nil, err
	}
	m.DataDir = cmp.Or(m.draft.Text("data_dir"), data)
	if !filepath.IsAbs(m.DataDir) {
		m.DataDir = m.configPath(m.DataDir)
	}
	made := append(missingFolders(m.DataDir), missingFolders(m.configPath(""))...)
	if err := errors.Join(platform.MkdirPrivate(m.configPath("")), platform.MkdirPrivate(m.DataDir)); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(m.DataDir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	m.lock, err = root.OpenFile(lockFile, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.DataDir, err)
	}
	if err := platform.TryLock(m.lock); err != nil {
		m.Close()
		return nil, fmt.Errorf("another init or join is at work in %s: %w", m.DataDir, err)
	}
	m.made = made
	return m, nil
}

// missingFolders returns dir and its parents, as far as they don't exist.
func missingFolders(dir string) (missing []string) {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		missing = append(missing, dir)
	}
	return missing
}

func findServiceUser() (*user.User, error) {
	const otherwise = "To keep the server's files in a folder instead, and run it yourself, name the folder with -dir."
	found, err := user.Lookup(serviceUser)
	switch {
	case err != nil:
		return nil, &wire.Error{
			Code: wire.CodeRefused, Message: "there is no user " + serviceUser + " to run the server",
			Detail: []string{"Install the Debian package, which creates it.", otherwise},
		}
	case os.Geteuid() != 0:
		return nil, &wire.Error{
			Code: wire.CodeRefused, Message: "only root can set up the service",
			Detail: []string{"Run the command again with sudo.", otherwise},
		}
	}
	return found, nil
}

// Close releases the lock, and removes the folders that Open has created if nothing was put in them.
func (m *Machine) Close() {
	defer m.lock.Close()
	if entries, _ := os.ReadDir(m.DataDir); len(entries) != 1 || !slices.Contains(m.made, m.DataDir) {
		return
	}
	for _, path := range append([]string{m.dataPath(lockFile)}, m.made...) {
		_ = os.Remove(path) // A folder that isn't empty stays.
	}
}

func (m *Machine) configPath(name string) string {
	return filepath.Join(filepath.Dir(m.ConfigFile), name)
}
func (m *Machine) dataPath(name string) string { return filepath.Join(m.DataDir, name) }

// Member returns the name of the server that has been set up here, or "".
func (m *Machine) Member() (string, error) {
	certs, err := pki.ReadCertificates(m.dataPath(certFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return certs[0].Subject.CommonName, nil
}

// occupiedError refuses a data folder that has a record which neither Init nor Join has made.
func (m *Machine) occupiedError() error {
	return &wire.Error{
		Code: wire.CodeRefused, Message: m.DataDir + " has the record of a server already, and stays as it is",
		Detail: []string{
			"If you no longer need that server, stop it and move the folder away. To carry its fleet over, first " +
				"save it with `novaplan operator snapshot save fleet.snapshot`, and give that file to init as -from.",
		},
	}
}

// checkLinks refuses the symbolic links that the service's user has left in its folders. Root is about to write there,
// and they could lead it anywhere.
func (m *Machine) checkLinks() error {
	if m.service == nil {
		return nil
	}
	for _, dir := range []string{m.service.HomeDir, m.DataDir} {
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.Type()&fs.ModeSymlink == 0 {
				return err
			}
			info, err := entry.Info()
			if err != nil {
				return err
			}
			if uid, _ := platform.OwnerOf(info); strconv.Itoa(uid) != m.service.Uid {
				return nil
			}
			return fmt.Errorf("%s is a link that user %s has made; nothing was changed: remove it, or move %s away",
				filepath.Join(dir, name), m.service.Username, dir)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// loadKey returns the server's private key. It is made here, and kept for the next attempt.
func (m *Machine) loadKey() (*ecdsa.PrivateKey, error) {
	if err := platform.MkdirPrivate(filepath.Dir(m.dataPath(keyFile))); err != nil {
		return nil, err
	}
	return pki.LoadOrCreateKey(m.dataPath(keyFile))
}

// writeSecretsKey installs the secrets key. Another one that was there is kept beside it, since archives may need it.
func (m *Machine) writeSecretsKey(key *seal.Key) error {
	path := m.configPath(secretsFile)
	old, err := seal.LoadFile(path)
	switch {
	case errors.Is(err, seal.ErrNoKey):
		return seal.WriteFile(path, key)
	case err != nil || old.Text() == key.Text():
		return err
	}
	for n := 1; ; n++ {
		if err := seal.WriteFile(fmt.Sprintf("%s.%d", path, n), old); err == nil {
			return seal.ReplaceFile(path, key)
		} else if !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
}

// finish writes the configuration, gives the files to the service, and last writes the certificate.
func (m *Machine) finish(member config.Member, authority, cert []byte) error {
	data := m.DataDir
	if inside, err := filepath.Rel(m.configPath(""), data); err == nil &&
		(filepath.IsLocal(inside) || !filepath.IsAbs(data)) {
		data = filepath.ToSlash(inside)
	}
	member.DataDir, member.Cert, member.Key = data, data+"/"+certFile, data+"/"+keyFile
	member.CA, member.SecretsKey = authorityFile, secretsFile
	text, err := m.draft.Complete(member)
	if err != nil {
		return err
	}
	if err := pki.WriteCertificate(m.configPath(authorityFile), authority); err != nil {
		return err
	}
	if err := durable.WriteFile(m.ConfigFile, text); err != nil {
		return err
	}
	if err := m.giveToService(); err != nil {
		return err
	}
	return pki.WriteCertificate(m.dataPath(certFile), cert)
}

// giveToService lets the service read its configuration, and makes it the owner of its secrets key and its data.
func (m *Machine) giveToService() error {
	if m.service == nil {
		return nil
	}
	uid, _ := strconv.Atoi(m.service.Uid)
	gid, _ := strconv.Atoi(m.service.Gid)
	dir := m.configPath("")
	return errors.Join(
		platform.MkdirPrivate(m.configPath("credentials")), // The unit doesn't start without this folder.
		os.Chown(dir, 0, gid), os.Chmod(dir, 0o750), os.Chown(m.ConfigFile, 0, gid), os.Chmod(m.ConfigFile, 0o640),
		os.Chown(m.configPath(secretsFile), uid, gid),
		chownBelow(m.DataDir, ".", uid, gid), chownBelow(m.service.HomeDir, ".ssh", uid, gid),
	)
}

// chownBelow is chownAll for a folder below dir, if it exists.
func chownBelow(dir, folder string, uid, gid int) error {
	root, err := os.OpenRoot(dir)
	if err == nil {
		defer root.Close()
		err = chownAll(root, folder, uid, gid)
	}
	if _, gone := os.Lstat(filepath.Join(dir, folder)); errors.Is(gone, fs.ErrNotExist) {
		return nil
	}
	return err
}

// chownAll changes the owner of a folder and of all that is in it. It follows no link out of root.
func chownAll(root *os.Root, folder string, uid, gid int) error {
	return fs.WalkDir(root.FS(), folder, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return root.Lchown(name, uid, gid)
	})
}
