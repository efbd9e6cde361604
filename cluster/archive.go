package cluster

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
)

// An archive is a tar file with three entries: info.json (ArchiveInfo), state.bin (state.Snapshot) and SHA256SUMS, in
// the format of sha256sum. Older clients verify an archive by these three, so a later format may change only what is
// inside them. It holds the whole record, including the cluster id and epochs.
const (
	archiveInfo  = "info.json"
	archiveState = "state.bin"
	archiveSums  = "SHA256SUMS"
	maxInfo      = 64 << 10
)

// archiveFormat is the version of the archive's layout. The state in it has its own version.
const archiveFormat = 1

// ArchiveInfo describes the content of an archive.
type ArchiveInfo struct {
	Format     int        `json:"format"`
	Created    time.Time  `json:"created"`
	By         string     `json:"by,omitempty"` // id of the member that saved it; "": embedded
	ClusterID  string     `json:"cluster_id"`
	Fleet      string     `json:"fleet"`
	Mode       state.Mode `json:"mode"`
	Level      uint32     `json:"level"`
	Index      uint64     `json:"index"` // of the last command in it
	Term       uint64     `json:"term"`  // of that command; hosts know it as an epoch
	Revision   uint64     `json:"revision"`
	Time       time.Time  `json:"time,omitzero"` // replicated time
	Hosts      int        `json:"hosts"`
	Instances  int        `json:"instances"`
	Operations int        `json:"operations"`
	// Moved is set if Node.Move wrote the archive, so that no newer record exists. Servers that start from it resume
	// its open operations. Any other archive is assumed to be older than the hosts' contents.
	Moved  bool   `json:"moved,omitempty"`
	Bytes  int64  `json:"bytes"`  // of state.bin
	SHA256 string `json:"sha256"` // of state.bin
}

// Save writes this member's version of the record to w as an archive. It works without a leader; call Verify first to
// be sure that the archive is up to date.
func (n *Node) Save(ctx context.Context, w io.Writer) (ArchiveInfo, error) {
	return n.save(ctx, w, ArchiveInfo{})
}

// save writes an archive and returns its completed info. Only info.Moved is taken from the caller.
func (n *Node) save(ctx context.Context, w io.Writer, info ArchiveInfo) (ArchiveInfo, error) {
	st := n.State()
	if st.Level == 0 {
		return ArchiveInfo{}, fmt.Errorf("save: %w", ErrNoRecord)
	}
	info.Created = n.opts.Now()
	if n.member != nil {
		info.By = n.member.ID
	}
	info, err := writeArchive(ctx, st, info, n.dir.path(), w)
	if err != nil {
		return ArchiveInfo{}, fmt.Errorf("save: %w", err)
	}
	return info, nil
}

// writeArchive writes st to w and returns the completed info. It spools the state to a file in dir, because tar needs
// the size in advance.
func writeArchive(
	ctx context.Context, st state.State, info ArchiveInfo, dir string, w io.Writer,
) (ArchiveInfo, error) {
	file, err := createSpool(dir)
	if err != nil {
		return ArchiveInfo{}, err
	}
	defer file.Close()
	sum := sha256.New()
	out := &countingWriter{w: io.MultiWriter(file, sum), ctx: ctx}
	if err := state.Snapshot(st, out); err != nil {
		return ArchiveInfo{}, err
	}
	info = ArchiveInfo{
		Format: archiveFormat, Created: info.Created.UTC().Truncate(time.Second), By: info.By, Moved: info.Moved,
		ClusterID: st.ClusterID, Fleet: st.Fleet, Mode: st.Mode,
		Level: st.Level, Index: st.Index, Term: st.Term, Revision: st.Revision, Time: st.Time, Hosts: st.Hosts.Len(),
		Instances: st.Instances.Len(), Operations: st.Operations.Len(), Bytes: out.n,
		SHA256: hex.EncodeToString(sum.Sum(nil)),
	}
	head, err := json.MarshalIndent(info, "", "  ")
	if err != nil {
		return ArchiveInfo{}, err
	}
	head = append(head, '\n')
	headSum := sha256.Sum256(head)
	sums := fmt.Sprintf("%x  %s\n%s  %s\n", headSum, archiveInfo, info.SHA256, archiveState)
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return ArchiveInfo{}, err
	}
	archive := tar.NewWriter(w)
	err = errors.Join(
		addFile(archive, archiveInfo, info.Created, int64(len(head)), bytes.NewReader(head)),
		addFile(archive, archiveState, info.Created, info.Bytes, file),
		addFile(archive, archiveSums, info.Created, int64(len(sums)), bytes.NewReader([]byte(sums))),
		archive.Close())
	return info, err
}

// createSpool creates a temporary file that is deleted when it is closed.
func createSpool(dir string) (*os.File, error) { return platform.CreateSpool(dir, "archive-*.tmp") }

func addFile(archive *tar.Writer, name string, at time.Time, size int64, r io.Reader) error {
	if err := archive.WriteHeader(
		&tar.Header{Name: name, Mode: 0o600, Size: size, ModTime: at, Format: tar.FormatPAX}); err != nil {
		return err
	}
	_, err := io.Copy(archive, r)
	return err
}

// countingWriter counts the bytes written, and fails once ctx is done.
type countingWriter struct {
	w   io.Writer
	n   int64
	ctx context.Context
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// VerifyArchive is InspectArchive for whoever only stores an archive. It accepts a record of a newer release by its
// checksums. Errors: state.ErrCorrupt.
func VerifyArchive(r io.Reader) (ArchiveInfo, error) {
	info, err := InspectArchive(r)
	if errors.Is(err, state.ErrNewer) {
		return info, nil
	}
	return info, err
}

// InspectArchive reads and verifies a whole archive and returns its description. Errors: state.ErrCorrupt, and
// state.ErrNewer, which comes with the description and only if the checksums match.
func InspectArchive(r io.Reader) (ArchiveInfo, error) {
	info, _, err := readArchive(r, io.Discard)
	return info, err
}

// ReadArchive is InspectArchive that also returns the record, for reading; see state.State.Raised.
func ReadArchive(r io.Reader) (ArchiveInfo, state.State, error) {
	info, st, err := readArchive(r, io.Discard)
	return info, st.Raised(), err
}

// readArchive decodes an archive and copies its state.bin to w. The copy is unverified until readArchive has returned
// without an error.
func readArchive(r io.Reader, w io.Writer) (info ArchiveInfo, st state.State, err error) {
	archive := tar.NewReader(r)
	sums := map[string]string{}
	var head, listed []byte
	var errNewer error
	for range 3 {
		h, err := archive.Next()
		if err != nil {
			return info, st, fmt.Errorf("not an archive of a record, or cut off: %w: %v", state.ErrCorrupt, err)
		}
		sum := sha256.New()
		switch h.Name {
		case archiveInfo:
			head, err = io.ReadAll(io.TeeReader(io.LimitReader(archive, maxInfo), sum))
		case archiveState:
			if st, err = readState(archive, io.MultiWriter(w, sum)); errors.Is(err, state.ErrNewer) {
				errNewer, err = fmt.Errorf("archive: %s: %w", h.Name, err), nil // Damage may look like that too.
			}
		case archiveSums:
			listed, err = io.ReadAll(io.LimitReader(archive, maxInfo))
		default:
			err = fmt.Errorf("%q is in the archive: %w", h.Name, state.ErrCorrupt)
		}
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = fmt.Errorf("cut off: %w", state.ErrCorrupt)
		}
		if err != nil {
			return info, st, fmt.Errorf("archive: %s: %w", h.Name, err)
		}
		sums[h.Name] = hex.EncodeToString(sum.Sum(nil))
	}
	want := fmt.Sprintf("%s  %s\n%s  %s\n", sums[archiveInfo], archiveInfo, sums[archiveState], archiveState)
	if string(listed) != want {
		return info, st, fmt.Errorf("archive: checksums don't match: %w", state.ErrCorrupt)
	}
	if err := json.Unmarshal(head, &info); err != nil {
		return info, st, fmt.Errorf("archive: %w: %v", state.ErrCorrupt, err)
	}
	if info.Format > archiveFormat {
		return info, st, fmt.Errorf("archive format %d: %w", info.Format, state.ErrNewer)
	}
	return info, st, errNewer
}

// readState decodes state.bin and copies all of it to w, even if the decoder stops early.
func readState(r io.Reader, w io.Writer) (state.State, error) {
	tee := io.TeeReader(r, w)
	st, err := state.Restored(bufio.NewReader(tee))
	if _, cut := io.Copy(io.Discard, tee); cut != nil {
		return state.State{}, cut
	}
	return st, err
}
