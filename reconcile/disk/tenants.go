package disk

import (
	"io/fs"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// Tenants keeps the images of a server's tenants apart and within their limits. All stores of the server share it.
//
// Each tenant has a folder in the store, and each of its images one in that. A tenant therefore gets only its own
// downloads, whichever digest it names. It writes one file at a time, so its room is known beforehand.
type Tenants struct {
	Dir     string // of the store
	Sources *Sources
	Reserve int64 // the bytes of the file system that stay free
	// Allowance returns the limits of a tenant's image.
	Allowance func(image spec.Address) Allowance
	// Wanted returns state.State.NeededFiles, and the time of the record that has them.
	Wanted func() ([]spec.Image, time.Time)
	// Started is when the server started, or zero if it downloads nothing.
	Started time.Time

	turns loop.Locks[string] // by a tenant's folder
}

// Unlimited is a limit that nothing reaches, and that can still be multiplied.
const Unlimited int64 = math.MaxInt64 / 8

// Allowance holds the limits of a tenant's image, in bytes.
type Allowance struct {
	Stored int64 // upload_quota less the tenant's uploads
	Disk   int64 // the tenant's disk quota
	Usable int64 // the largest disk that is to be made from the image
}

const (
	tenantPrefix    = "stack-"
	convertedPrefix = "converted-"
	blockBytes      = 4096 // the size charged for a folder or a small file
)

func (t *Tenants) folder(tenant string) string {
	return filepath.Join(t.Dir, tenantPrefix+url.QueryEscape(tenant))
}

func (t *Tenants) imageFolder(image spec.Image) string {
	return filepath.Join(t.folder(image.Address.Tenant()),
		hashedName(spec.WithoutLogins(image.Location)+"\n"+image.Checksum))
}

// Used returns the bytes of a tenant's downloads and conversions.
func (t *Tenants) Used(tenant string) int64 {
	all, _ := measure(t.folder(tenant))
	return all
}

// measure returns the bytes in a folder, and how many of them are downloads.
func measure(dir string) (all, downloads int64) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return nil // It has just been removed.
		}
		if info.IsDir() && strings.HasSuffix(path, ".work") { // Its files are sparse, and counted by their writer.
			return filepath.SkipDir
		}
		all += max(info.Size(), blockBytes)
		if !info.IsDir() && !strings.HasPrefix(info.Name(), convertedPrefix) && filepath.Ext(path) != ".json" {
			downloads += info.Size()
		}
		return nil
	})
	return all, downloads
}

// For returns the part of the store that has an image's files.
func (s *Store) For(image spec.Image) *Store {
	own, t := *s, s.opts.Tenants
	if t == nil || image.Address.Tenant() == "" {
		if image.IsOfVolume() {
			own.dir, own.digestDir = sourceFolder(s.dir, s.opts.Cluster, image), s.dir
		}
		return &own
	}
	own.dir, own.tenant = t.imageFolder(image), image.Address.Tenant()
	own.opts.Client = &http.Client{Transport: t.Sources}
	return &own
}

// adoptPin brings a tenant the download that an earlier version has pinned for it in the common folder, because its URL
// may have other content by now.
func (s *Store) adoptPin(image spec.Image) {
	if s.tenant == "" {
		return
	}
	common := &Store{dir: s.opts.Tenants.Dir}
	if sum, err := parseChecksum(common.pinnedDigest(image)); err == nil && os.MkdirAll(s.dir, 0o700) == nil {
		_ = os.Link(downloadPath(common.dir, sum), downloadPath(s.dir, sum)) // or else it is downloaded again
		_ = platform.Rename(common.pinPath(image, ".json"), s.pinPath(image, ".json"))
	}
}

// adoptDownloads brings tenants the downloads with a checksum that an earlier version has left in the common folder,
// because their URLs may be gone. It ends for good once the record is up to date, or else naming a checksum would open
// any file there.
func (t *Tenants) adoptDownloads() {
	ended := filepath.Join(t.Dir, "stacks-separated")
	if _, err := os.Stat(ended); err == nil || t.Started.IsZero() {
		return
	}
	images, asOf := t.Wanted()
	for _, image := range images {
		sum, err := parseChecksum(image.Checksum)
		if err != nil || image.Address.Tenant() == "" {
			continue
		}
		old, dir := downloadPath(t.Dir, sum), t.imageFolder(image)
		if info, err := os.Stat(old); err == nil && info.ModTime().Before(t.Started) && os.MkdirAll(dir, 0o700) == nil {
			_ = os.Link(old, downloadPath(dir, sum)) // or else it is downloaded again
		}
	}
	if asOf.After(t.Started) {
		_ = writeAtomically(ended, nil) // The next sweep tries again.
	}
}

// Sweep removes the files of images that their tenants no longer have. It returns false if it has skipped a busy one.
func (t *Tenants) Sweep() (complete bool) {
	t.adoptDownloads()
	complete = true
	folders := entriesLike(t.Dir, tenantPrefix+"*")
	if len(folders) == 0 {
		return true
	}
	sweep := t.newSweeper()
	for _, dir := range folders {
		if done := t.turns.TryLock(dir); done != nil {
			sweep(dir)
			done()
		} else {
			complete = false
		}
	}
	return complete
}

// newSweeper returns a function that sweeps one tenant's folder, in that tenant's turn.
func (t *Tenants) newSweeper() func(dir string) {
	images, asOf := t.Wanted()
	keep := map[string]bool{}
	for _, image := range images {
		keep[t.imageFolder(image)] = true
		image.Checksum = "" // This folder has the last answer of its checksum list.
		keep[t.imageFolder(image)] = true
	}
	return func(dir string) {
		for _, folder := range entriesLike(dir, "*") {
			// A record that is being replayed doesn't know the images that came after it.
			if info, err := os.Stat(folder); err == nil && !keep[folder] && info.ModTime().Before(asOf) {
				_ = os.RemoveAll(folder) // The next sweep tries again.
			}
		}
		_ = os.Remove(dir) // if it is empty
	}
}

// entriesLike returns the paths in dir that match a pattern.
func entriesLike(dir, pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(dir), pattern)
	for i := range paths {
		paths[i] = filepath.Join(dir, paths[i])
	}
	return paths
}

// startRoom is the free space, in bytes, with which a server can open its record and go on writing.
const startRoom = 64 * mib

// MakeRoom removes the work files of interrupted conversions from an idle store. While the file system is full it
// removes images too, first those that are easiest to replace. It returns the latter.
func MakeRoom(dir string, freeSpace func(string) (int64, error)) (removed []string) {
	for _, work := range append(entriesLike(dir, "*.work"), entriesLike(dir, "*/*/*.work")...) {
		_ = os.RemoveAll(work) // The next conversion tries again.
	}
	for _, pattern := range []string{
		"*.partial", "*/*/*.partial", "*/*/" + convertedPrefix + "*", convertedPrefix + "*", "*/*/*.image", "*.image",
	} {
		for _, path := range entriesLike(dir, pattern) {
			if free, err := freeSpace(dir); err != nil || free >= startRoom {
				return removed
			}
			if os.Remove(path) == nil {
				removed = append(removed, path)
			}
		}
	}
	return removed
}
