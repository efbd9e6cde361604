// Package uploads keeps the image files that clients upload, on every member of the cluster. Begin at [Store].
//
// A file's name is its SHA-256, and the record says which files must exist. The leader receives a file, has an object
// refer to it, and waits until a majority of the voters hold it; only then is the image active. Each member fetches
// missing files from the others, and removes files that the record no longer refers to.
//
// The local images of the host stack's folder are kept too, under their digests; see [Store.Append].
package uploads

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// Attribute is the attribute by which an object refers to a file before it has a block that does. It holds the digest.
const Attribute = "upload"

// KeepFree is how many bytes must stay free on a member's disk, so that uploads never take the room of the record.
const KeepFree = 2 << 30

// The refusals of a store. Errors about a file's format wrap disk.ErrFormat.
var (
	ErrQuota   = errors.New("over the quota")
	ErrNoSpace = errors.New("not enough free space")
	ErrBusy    = errors.New("another upload to it is under way")
)

// Record is this member's copy of the record.
type Record interface {
	State() state.State
	// Changes returns a channel that is closed when the state changes.
	Changes() <-chan struct{}
	// Wait returns when the state is at least as new as the index.
	Wait(ctx context.Context, index uint64) error
}

// Member is a member of the cluster.
type Member struct {
	Name, Address string
	Voter, Self   bool
}

// Options configure a store.
type Options struct {
	Dir    string
	Record Record
	// Members lists all members, those that are likely to answer first.
	Members func(context.Context) ([]Member, error)
	// Dial connects to another member, whose listener for the protocol serves Store.Handler.
	Dial  func(ctx context.Context, address, protocol string) (net.Conn, error)
	Quota int64 // the bytes that one project's files may have together
	Log   *slog.Logger
	// HasLocal is disk.Store.HasLocal. It may be nil.
	HasLocal func(image spec.Image, size int64) bool
}

// Store is one member's folder of uploaded files. It is safe for concurrent use.
type Store struct {
	Options
	client    *http.Client
	freeSpace func(dir string) (int64, error)
	life      context.Context // ends with Run
	end       context.CancelFunc

	// files is held while a file is installed or removed.
	files sync.Mutex
	// floor is the newest index of the record at which a file was promised to be here. An older state, such as one
	// that is being replayed after a restart, may not know of that file, and nothing is removed on its word.
	floor uint64

	fetching loop.Locks[string] // by digest, held while that file is fetched from another member

	mu        sync.Mutex
	receiving map[spec.Address]*Upload
	parcels   map[string]*parcel // by digest
}

// The names in the folder, beside those of complete files.
const (
	floorFile     = "index"
	partialPrefix = "partial-"
)

// Open opens the store in a folder, which is made when the first file comes.
func Open(opts Options) (*Store, error) {
	s := &Store{
		Options: opts, freeSpace: platform.FreeSpace, receiving: map[spec.Address]*Upload{},
		parcels: map[string]*parcel{},
		client: &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, DisableCompression: true,
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return opts.Dial(ctx, address, Protocol)
			},
		}},
	}
	s.life, s.end = context.WithCancel(context.Background())
	text, err := os.ReadFile(filepath.Join(s.Dir, floorFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("uploaded images: %w", err)
	}
	s.floor, _ = strconv.ParseUint(string(text), 10, 64) // 0 before the first file
	RemovePartials(s.Dir)
	return s, nil
}

// RemovePartials removes the partial files that a crash has left in the folder of a store that is not open.
func RemovePartials(dir string) {
	entries, _ := os.ReadDir(dir) // none before the first file
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), partialPrefix) {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// isDigest reports whether a text is a digest, and therefore safe in the name of a file.
func isDigest(text string) bool { return spec.UploadDigest(spec.UploadPrefix+text) != "" }

func fileName(digest string) string { return strings.Replace(digest, ":", "-", 1) }

func (s *Store) path(digest string) string { return filepath.Join(s.Dir, fileName(digest)) }

// Size returns the bytes of a file, or 0 if this member lacks it.
func (s *Store) Size(digest string) int64 {
	if !isDigest(digest) {
		return 0
	}
	info, err := os.Stat(s.path(digest))
	if err != nil {
		return 0
	}
	return info.Size()
}

// newPartial returns an empty file that install can give its name.
func (s *Store) newPartial() (*os.File, error) {
	if err := platform.MkdirPrivate(s.Dir); err != nil {
		return nil, err
	}
	return os.CreateTemp(s.Dir, partialPrefix)
}

// dropPartial removes a file of newPartial unless it was installed.
func dropPartial(f *os.File) {
	_ = f.Close()
	_ = os.Remove(f.Name())
}

// install gives a complete file its name, durably. The member's state must refer to it already, or expect it.
func (s *Store) install(f *os.File, digest string) error {
	if err := f.Sync(); err != nil { // This takes long, and needs no lock.
		return err
	}
	s.files.Lock()
	defer s.files.Unlock()
	if err := s.raiseFloor(); err != nil {
		return err
	}
	return durable.Install(f, s.path(digest))
}

// holds reports whether the member has a file, and then keeps it for as long as the record refers to it.
func (s *Store) holds(digest string) (bool, error) {
	s.files.Lock()
	defer s.files.Unlock()
	if s.Size(digest) == 0 {
		return false, nil
	}
	return true, s.raiseFloor()
}

func (s *Store) raiseFloor() error {
	index := s.Record.State().Index
	if index <= s.floor {
		return nil
	}
	f, err := s.newPartial()
	if err != nil {
		return err
	}
	defer dropPartial(f)
	if _, err := f.WriteString(strconv.FormatUint(index, 10)); err != nil {
		return err
	}
	if err := durable.Install(f, filepath.Join(s.Dir, floorFile)); err != nil {
		return err
	}
	s.floor = index
	return durable.SyncFolder(s.Dir) // The folder itself may be new.
}

// checkSpace fails unless the disk has room for more bytes.
func (s *Store) checkSpace(more int64) error {
	free, err := s.freeSpace(s.Dir)
	if err == nil && free-KeepFree < more {
		return ErrNoSpace
	}
	return err
}

// spaceCheckEvery is how many bytes are written between two looks at the free space.
const spaceCheckEvery = 1 << 20

// guardedFile is a file that refuses to grow into the space that must stay free.
type guardedFile struct {
	store   *Store
	file    *os.File
	checked int64 // how much more may be written before the next look
}

// Write implements io.Writer.
func (g *guardedFile) Write(p []byte) (int, error) {
	if g.checked < int64(len(p)) {
		g.checked = max(spaceCheckEvery, int64(len(p)))
		if err := g.store.checkSpace(g.checked); err != nil {
			return 0, err
		}
	}
	g.checked -= int64(len(p))
	return g.file.Write(p)
}
