package disk

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// Store keeps images on the controller's side, in one folder. Downloads are kept under the name of
// their checksum; local files stay where they are and only their digest is remembered. It is safe for
// concurrent use, also by several processes on one folder.
type Store struct {
	dir     string
	opts    StoreOptions
	flights *flightGroup[fetchKey, File]
	fills   *fillRoom
	// freeSpace is platform.FreeSpace outside tests.
	freeSpace func(dir string) (int64, error)

	// The rest is set in the copies that work on one image; see For, Fetch and beginWrite.
	tenant    string
	digestDir string // the common folder, if dir is that of a volume's source
	allowance Allowance
	refusal   error // why nothing may be downloaded or converted; see StoredOnly
	room      room
	parcelOf  string // the digest of the appliance whose parcel is being verified
}

// StoreOptions configures a Store. The zero value selects the defaults.
type StoreOptions struct {
	Client   *http.Client  // nil: a client without an overall timeout
	MaxBytes int64         // largest image, also once it is unpacked or converted; 0 is DefaultMaxBytes
	Attempts int           // attempts without progress before a download fails; 0 is 5
	Backoff  time.Duration // pause before the second attempt, doubled each time; 0 is 1 s
	Stall    time.Duration // time without data after which an attempt is aborted; 0 is 1 min
	// Open decrypts a sealed URL. It may be nil if no URL is sealed.
	Open    func(spec.Secret) (string, error)
	Uploads Uploads
	Cluster string   // the ID of the record whose volumes are filled; see SweepSources
	Tenants *Tenants // nil outside a server
	// Private has the files and folders with a server's keys, which no image may name.
	Private []string
}

// Uploads returns the path of the file that a client has uploaded with a digest. It is nil outside a server.
type Uploads func(ctx context.Context, digest string) (path string, err error)

// find returns the path of an uploaded image.
func (u Uploads) find(ctx context.Context, image spec.Image) (string, error) {
	if u == nil {
		return "", fmt.Errorf("%w: only the servers to which it was uploaded have it", ErrImage)
	}
	return u(ctx, spec.UploadDigest(image.Location))
}

// DefaultMaxBytes is the default for StoreOptions.MaxBytes. It is the size of the largest disk.
const DefaultMaxBytes = foreign.MaxVirtual

// tenantMaxBytes replaces it for a tenant whose upload quota is no larger. Unpacking zeros takes time, but no quota.
const tenantMaxBytes = 256 << 30

// fetchKey identifies fetches that can share their result.
type fetchKey struct {
	location, checksum, digest, format, compression string
	block                                           spec.Address // of a volume, or of a tenant with its own limits
	storedOnly                                      bool
}

func keyOf(image spec.Image) fetchKey {
	key := fetchKey{image.Location, image.Checksum, image.Digest, image.Format, image.Compression, "", false}
	if image.Address.Tenant() != "" || image.IsOfVolume() {
		key.block = image.Address
	}
	return key
}

// NewStore returns the store in dir. If the folder is missing, it is created with access for its owner only.
func NewStore(dir string, opts StoreOptions) (*Store, error) {
	if opts.Client == nil {
		opts.Client = &http.Client{}
	}
	if opts.MaxBytes == 0 {
		opts.MaxBytes = DefaultMaxBytes
	}
	if opts.Attempts == 0 {
		opts.Attempts = 5
	}
	if opts.Backoff == 0 {
		opts.Backoff = time.Second
	}
	if opts.Stall == 0 {
		opts.Stall = time.Minute
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	return &Store{
		dir: dir, opts: opts, freeSpace: platform.FreeSpace, flights: &flightGroup[fetchKey, File]{}, fills: &fillRoom{},
	}, nil
}

// Fetch returns the image's content, which is a complete and verified download or the local file itself. Concurrent
// callers share one download. Errors wrap ErrImage unless ctx ended.
func (s *Store) Fetch(ctx context.Context, image spec.Image, progress Progress) (File, error) {
	own, key := *s.For(image), keyOf(image)
	own.refusal = refusalIn(ctx, image.Address)
	key.storedOnly = own.refusal != nil
	file, err := s.flights.do(ctx, key, progress, func(ctx context.Context, progress Progress) (File, error) {
		if own.tenant == "" {
			return own.fetch(ctx, image, progress)
		}
		own.allowance = s.opts.Tenants.Allowance(image.Address)
		own.opts.MaxBytes = min(own.opts.MaxBytes, max(tenantMaxBytes, own.allowance.Stored))
		file, err := own.fetch(ctx, image, progress)
		file.poolQuota = &own.allowance.Disk
		return file, cmp.Or(err, own.checkDisk(file.VirtualSize))
	})
	return file, imageError(ctx, image, err)
}

// imageError names the image in err, and makes it an ErrImage unless ctx ended.
func imageError(ctx context.Context, image spec.Image, err error) error {
	if err == nil || errors.Is(err, ErrImage) && errors.Is(err, refusalIn(ctx, image.Address)) { // That names it.
		return err
	}
	if ctx.Err() == nil && !errors.Is(err, ErrImage) {
		err = fmt.Errorf("%w: %w", ErrImage, err)
	}
	return fmt.Errorf("%s: %w", spec.WithoutLogins(image.Location), err)
}

func (s *Store) fetch(ctx context.Context, image spec.Image, progress Progress) (File, error) {
	want, err := s.expectedChecksum(ctx, image)
	if err != nil {
		return File{}, err
	}
	if image.IsUpload() {
		return s.fetchUpload(ctx, image, want, progress)
	}
	if !spec.IsURL(image.Location) {
		file, err := s.verifyLocal(ctx, image, want.withDigestOf(image), progress)
		return file, cmp.Or(err, checkAsPlanned(image, file))
	}
	url, err := image.URL(s.opts.Open)
	if err != nil {
		return File{}, err
	}
	image.Location = url
	if want == (checksum{}) {
		return s.fetchPinned(ctx, image, progress)
	}
	path, err := s.download(ctx, image.Location, want, progress)
	if err != nil {
		return File{}, err
	}
	want.isSparse = spec.IsSparseDigest(image.Content())
	return s.verifyFile(ctx, path, image, want, nil)
}

// fetchUpload verifies an uploaded image without copying it.
func (s *Store) fetchUpload(ctx context.Context, image spec.Image, want checksum, progress Progress) (File, error) {
	path, err := s.opts.Uploads.find(ctx, image)
	if err != nil {
		return File{}, err
	}
	file, err := s.verifyFile(ctx, path, image, want, progress)
	if err == nil && file.Digest != spec.UploadDigest(image.Location) {
		return File{}, damagedUploadError(path)
	}
	return file, err
}

// verifyLocal verifies a local image without copying it. A server that lacks it at its path uses the uploaded parcel.
func (s *Store) verifyLocal(ctx context.Context, image spec.Image, want checksum, progress Progress) (File, error) {
	if !platform.Rooted(image.Location) || s.tenant != "" {
		return File{}, fmt.Errorf("%w: neither an http(s) URL nor an absolute path", ErrImage)
	}
	var file File
	path, err := dataPath(image)
	if err == nil && s.isPrivate(path) {
		return File{}, fmt.Errorf("%w: %w", ErrImage, errPrivate)
	} else if err == nil && image.IsOfVolume() {
		err = checkUnlocked(image)
	}
	if err == nil {
		file, err = s.verifyFile(ctx, path, image, want, progress)
	}
	if digest := image.Content(); s.opts.Uploads != nil && digest != "" && file.Digest != digest && ctx.Err() == nil {
		if parcel, failed := s.opts.Uploads(ctx, digest); failed == nil {
			return s.verifyParcel(ctx, parcel, image, want, progress)
		}
	}
	if s.opts.Tenants != nil && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)) {
		err = fmt.Errorf("%w; the leading server looked for it on its own machine, and has no upload of it: "+
			"apply from a folder that has the file, or make the image's source a URL", err)
	}
	return file, err
}

var errPrivate = errors.New("the server keeps its keys, its configuration or its record there")

// isPrivate reports whether a path leads to one of StoreOptions.Private, or into one. Any file passes for a raw disk,
// so an operator could otherwise read in a guest what makes an admin.
func (s *Store) isPrivate(path string) bool {
	path, err := filepath.EvalSymlinks(path)
	for last := ""; err == nil && path != last; path, last = filepath.Dir(path), path {
		here, _ := os.Stat(path) // SameFile is false without it.
		for _, private := range s.opts.Private {
			if info, err := os.Stat(private); err == nil && os.SameFile(here, info) {
				return true
			}
		}
	}
	return false
}

// verifyFile checks the size, format and checksum of the file at path.
func (s *Store) verifyFile(
	ctx context.Context, path string, image spec.Image, want checksum, progress Progress,
) (File, error) {
	f, err := os.Open(path)
	if err != nil {
		return File{}, err
	}
	defer f.Close()
	id, err := readFileVersion(f)
	if err != nil {
		return File{}, err
	}
	if id.Size > s.opts.MaxBytes {
		return File{}, s.tooLargeError(id.Size)
	}
	source := sourceLayer(f, id.Size, image)
	virtual, err := source.inspect()
	if err != nil {
		return File{}, err
	}
	digest, unchanged, err := identify(image, f, id, s.digester(ctx, want, progress))
	if err != nil {
		return File{}, err
	}
	file := File{
		Path: path, Format: image.Format, Size: id.Size, VirtualSize: virtual, Digest: cmp.Or(s.parcelOf, digest),
		verify: unchanged,
	}
	file.origin = func() Origin { return originOf(image, cmp.Or(localPath(image), path)) }
	if image.Format != spec.FormatISO && (image.Format != "qcow2" || image.IsCompressed()) {
		source := file
		file.convertDisk = func(disk string) converter { return s.converterOf(source, image, disk) }
	}
	if image.Format == spec.FormatISO {
		file.Format = poolFormat(image)
	}
	if image.IsCompressed() || image.IsConverted() {
		file.convert = s.converterOf(file, image, "")
	} else if image.Format == "raw" && isLargelyEmpty(f, id.Size) {
		file.convert = orAsItIs(file, s.converterOf(file, image, ""))
	}
	return file, nil
}

// localPath returns the location of an image that is a local file, and otherwise "".
func localPath(image spec.Image) string {
	if platform.Rooted(image.Location) {
		return image.Location
	}
	return ""
}

// digester returns digestOf for identify.
func (s *Store) digester(ctx context.Context, want checksum, progress Progress) digester {
	return func(f *os.File, id fileVersion) (string, error) {
		return s.digestOf(ctx, f, id, f.Name(), want, progress)
	}
}

// digestOf returns the digest of an open file. It reads the file only if no digest is cached for it.
func (s *Store) digestOf(
	ctx context.Context, f *os.File, id fileVersion, path string, want checksum, progress Progress,
) (string, error) {
	if digest, ok := s.cachedDigest(id, want); ok {
		return digest, nil
	}
	digest, err := hashFile(ctx, f, id.Size, want, progress)
	if err == nil {
		err = id.checkUnchanged(path)
	}
	if err != nil {
		return "", err
	}
	s.cacheDigest(id, want, digest)
	return digest, nil
}

func (s *Store) tooLargeError(size int64) error {
	return fmt.Errorf("%w: %w: %d bytes, the limit is %d", ErrImage, ErrTooLarge, size, s.opts.MaxBytes)
}

// hashContent reads r to its end, verifies the declared checksum and returns the digest.
func hashContent(ctx context.Context, r io.Reader, size int64, want checksum, progress Progress) (string, error) {
	hashes := newHasher(want)
	meter := &meter{ctx: ctx, total: size, progress: progress}
	if _, err := io.Copy(io.MultiWriter(hashes, meter), r); err != nil {
		return "", err
	}
	return hashes.verify()
}

// meter is a writer that reports how much was written, and stops when ctx ends.
type meter struct {
	ctx         context.Context
	done, total int64
	progress    Progress
}

// Write counts p.
func (m *meter) Write(p []byte) (int, error) {
	m.done += int64(len(p))
	m.progress.report(m.done, m.total)
	return len(p), m.ctx.Err()
}

// fileVersion identifies a version of a file without reading its content.
type fileVersion struct {
	Size  int64  `json:"size"`
	Mtime int64  `json:"mtime_ns"`
	Inode uint64 `json:"inode"`
	Dev   uint64 `json:"device"`
}

func readFileVersion(f *os.File) (fileVersion, error) {
	info, err := f.Stat()
	if err != nil {
		return fileVersion{}, err
	}
	if !info.Mode().IsRegular() {
		return fileVersion{}, fmt.Errorf("%w: not a regular file", ErrImage)
	}
	id := platform.IdentifyOpen(f)
	return fileVersion{Size: info.Size(), Mtime: info.ModTime().UnixNano(), Inode: id.Inode, Dev: id.Device}, nil
}

// checkUnchanged fails when the file at path is not the one that was identified.
func (id fileVersion) checkUnchanged(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrImage, err)
	}
	defer f.Close()
	now, err := readFileVersion(f)
	if err == nil && now != id {
		err = fmt.Errorf("%w: the file changed while it was used", ErrImage)
	}
	return err
}

// digestEntry is the cached digest of a file. It stays valid if the file is renamed.
type digestEntry struct {
	fileVersion
	Declared string `json:"declared,omitempty"` // the checksum that was verified
	Digest   string `json:"digest"`
}

func (s *Store) digestEntryPath(id fileVersion, want checksum) string {
	key := fmt.Sprintf("%v\n%s", id, want)
	if want.isSparse {
		key += " sparse"
	}
	return filepath.Join(cmp.Or(s.digestDir, s.dir), "digest-"+hashedName(key)+".json")
}

// hashedName hashes text of any length into a string that is safe in a file name.
func hashedName(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// cachedDigest returns the digest of a file that was read before and has not changed since.
func (s *Store) cachedDigest(id fileVersion, want checksum) (string, bool) {
	raw, err := os.ReadFile(s.digestEntryPath(id, want))
	if err != nil {
		return "", false
	}
	var m digestEntry
	if json.Unmarshal(raw, &m) != nil || m.fileVersion != id || m.Declared != checksumText(want) {
		return "", false
	}
	return m.Digest, true
}

// cacheDigest caches a file's digest. Errors are ignored, because a missing entry only costs time.
func (s *Store) cacheDigest(id fileVersion, want checksum, digest string) {
	raw, err := json.Marshal(digestEntry{fileVersion: id, Declared: checksumText(want), Digest: digest})
	if err == nil {
		_ = writeAtomically(s.digestEntryPath(id, want), raw)
	}
}

func checksumText(c checksum) string {
	if c.algorithm == "" {
		return ""
	}
	return c.String()
}

// writeAtomically writes a small file atomically.
func writeAtomically(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err == nil {
		err = platform.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // report the first error
	}
	return err
}
