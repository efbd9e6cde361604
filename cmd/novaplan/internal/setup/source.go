package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/internal/platform"
)

// stagedFile, in the data folder, is the archive that an unfinished Init begins with.
const stagedFile = "init.snapshot"

// source is the fleet that the first server begins with. The zero source is a new fleet.
type source struct {
	id      string // identifies it between attempts
	record  state.State
	key     *seal.Key // the one that came with it, or nil
	isMoved bool      // no newer record of the fleet exists
	simDir  string
	// stage puts the archive at stagedFile. For a folder that closes its record, so it comes after all checks.
	stage func(ctx context.Context, endpoint string) error
	close func()
}

// openSource reads a folder's record, an archive, or with "-" an archive on standard input.
func (m *Machine) openSource(ctx context.Context, c *cli.Context, from string) (*source, error) {
	switch from {
	case "":
		return &source{close: func() {}}, nil
	case "-":
		return m.openArchive(c.In, "standard input")
	}
	file, err := os.Open(from)
	if err != nil {
		return nil, fmt.Errorf("-from: %w", err)
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.IsDir() {
		return m.openFolder(ctx, c, from)
	}
	return m.openArchive(file, from)
}

func (m *Machine) openArchive(r io.Reader, name string) (*source, error) {
	staged, err := archive.Replace(m.dataPath(stagedFile))
	if err != nil {
		return nil, err
	}
	s := &source{close: staged.Discard, stage: func(context.Context, string) error { return staged.Commit() }}
	info, record, err := cluster.ReadArchive(io.TeeReader(r, staged))
	if err == nil {
		_, err = io.Copy(staged, r)
	}
	if err == nil {
		s.key, err = staged.ReadKey()
	}
	if err != nil {
		staged.Discard()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	s.id, s.record, s.isMoved = "archive "+info.SHA256, record, info.Moved
	return s, nil
}

func (m *Machine) openFolder(ctx context.Context, c *cli.Context, dir string) (_ *source, err error) {
	loc := connect.NewLocation(c, dir, "server init")
	loc.Simulate = loc.HasOnlySimulation()
	recordDir := loc.RecordDir()
	if !cluster.Exists(recordDir) {
		if newest, err := archive.Newest(dir); err == nil {
			return nil, fmt.Errorf("%s is a folder of archives: give -from one of them, such as the newest, %s",
				dir, newest)
		}
		return nil, fmt.Errorf("nothing was ever applied from %s: leave out -from, and apply it to the servers", dir)
	}
	s := &source{isMoved: true, close: func() {}}
	s.simDir, err = filepath.Abs(filepath.Join(recordDir, "hosts"))
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(recordDir) // Its owner could make the path lead elsewhere before the end.
	if err != nil {
		return nil, err
	}
	info, err := root.Stat(".")
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	uid, gid := platform.OwnerOf(info)
	if to, moved := cluster.MovedTo(recordDir); !moved {
		err = m.prepareMove(ctx, s, loc)
	} else if _, missing := os.Stat(m.dataPath(stagedFile)); missing != nil {
		err = fmt.Errorf("the fleet of %s has moved to %s already: give -from the archive of that move", dir, to)
	} else {
		s.record, err = cluster.ReadOnly(ctx, recordDir)
	}
	closeRecord := s.close
	s.close = func() {
		closeRecord()
		if os.Geteuid() == 0 && uid != 0 { // The folder's owner must be able to read that the fleet has moved.
			_ = chownAll(root, ".", uid, gid)
		}
		_ = root.Close()
	}
	if err == nil {
		s.id = "folder " + s.record.ClusterID
		s.key, err = loadFolderKey(s.record.ClusterID, uid)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// prepareMove locks a folder's record, and makes staging move it.
func (m *Machine) prepareMove(ctx context.Context, s *source, loc connect.Location) error {
	if cluster.Exists(m.DataDir) { // The folder may have been used since that record was made.
		return m.occupiedError()
	}
	node, err := connect.OpenNode(ctx, loc)
	if err != nil {
		return err
	}
	s.record, s.close = node.State(), func() { _ = node.Close() }
	s.stage = func(ctx context.Context, endpoint string) error {
		staged, err := archive.Replace(m.dataPath(stagedFile))
		if err != nil {
			return err
		}
		defer staged.Discard()
		if _, err := node.Move(ctx, endpoint, staged, staged.Commit); err != nil {
			_ = os.Remove(m.dataPath(stagedFile)) // It is used only once the folder is marked.
			return fmt.Errorf("%w; nothing moved, the folder keeps the fleet", err)
		}
		return nil
	}
	return nil
}

// loadFolderKey returns this user's key of a cluster, or else that of the folder's owner. It is nil if there is none.
func loadFolderKey(clusterID string, uid int) (*seal.Key, error) {
	key, err := seal.Load(clusterID)
	if owner, unknown := user.LookupId(strconv.Itoa(uid)); key == nil && unknown == nil && uid != os.Geteuid() {
		key, err = seal.LoadFile(filepath.Join(owner.HomeDir, ".config", "novaplan", "keys", clusterID))
	}
	if errors.Is(err, seal.ErrNoKey) {
		return nil, nil
	}
	return key, err
}

// checkKey refuses a key that doesn't open the secrets which are in use.
func (s *source) checkKey(key *seal.Key) error {
	all := slices.AppendSeq(slices.Collect(s.record.FirmwareSecrets()), s.record.ObjectSecrets())
	all = slices.AppendSeq(all, s.record.ConfigSecrets())
	for _, access := range s.record.LiveAccessKeys(time.Now()) {
		all = append(all, access.Secret)
	}
	if s.record.Desired != nil {
		all = append(all, s.record.Desired.Spec.Secrets()...)
	}
	for _, secret := range all {
		if len(secret.Sealed) > 0 && key.SealedBy(secret) == "" {
			return &wire.Error{
				Code: wire.CodeRefused, Message: "the key of this fleet's secrets is missing; nothing was changed",
				Detail: []string{
					"Name it with -key. It is the secrets_key of the earlier servers, or for a folder the file " +
						"novaplan/keys/" + s.record.ClusterID + " in ~/.config on the machine that applied it.",
					"If it is lost, give -new-key. User data, fence devices and Ceph then fail until the next apply.",
					"The blocks repository, notify, oidc and archive must then be written into server.hcl again.",
				},
			}
		}
	}
	return nil
}
