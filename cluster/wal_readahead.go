package cluster

import "github.com/hashicorp/raft-wal/types"

// readAheadBytes is how much of a segment is read at once while it is recovered.
const readAheadBytes = 64 << 10

// recoveryFiles is a file system whose writable files read ahead until endRecovery is called. To open a log, raft-wal
// reads the header of each entry in the last segment, which would take one system call for each.
type recoveryFiles struct {
	types.VFS
	recovering []*readAheadFile
}

// OpenWriter opens the last segment of an existing log.
func (r *recoveryFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := r.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	file := &readAheadFile{WritableFile: f, ahead: make([]byte, 0, readAheadBytes)}
	r.recovering = append(r.recovering, file)
	return file, nil
}

// endRecovery makes all reads go to the files. It must be called before they are written or shared among goroutines.
func (r *recoveryFiles) endRecovery() {
	for _, f := range r.recovering {
		f.ahead = nil
	}
	r.recovering = nil
}

// readAheadFile answers small reads from a copy of a part of the file.
type readAheadFile struct {
	types.WritableFile
	ahead []byte // nil once the recovery has ended
	at    int64  // the offset of ahead
}

// ReadAt leaves to the file whatever the copy can't answer in full, so that errors are the file's own.
func (f *readAheadFile) ReadAt(p []byte, at int64) (int, error) {
	if len(p) >= cap(f.ahead) {
		return f.WritableFile.ReadAt(p, at)
	}
	if !f.holds(len(p), at) {
		n, _ := f.WritableFile.ReadAt(f.ahead[:cap(f.ahead)], at)
		f.ahead, f.at = f.ahead[:n], at
	}
	if !f.holds(len(p), at) {
		return f.WritableFile.ReadAt(p, at)
	}
	return copy(p, f.ahead[at-f.at:]), nil
}

func (f *readAheadFile) holds(n int, at int64) bool {
	return at >= f.at && at+int64(n) <= f.at+int64(len(f.ahead))
}
