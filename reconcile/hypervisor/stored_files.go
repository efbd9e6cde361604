package hypervisor

import "context"

// StoredFiles checks the files of snapshots and backups without their data leaving the host. The files are
// only read, and others may read them meanwhile. A call ends with its caller's connection, or with Domains.EndCopy or
// another call for the same uuid, so none takes effect late.
type StoredFiles interface {
	// ChecksumFile reads a file as plain bytes, whatever its format. It returns ErrUnsupported if this host can't.
	ChecksumFile(ctx context.Context, uuid string, pool Pool, name string, bytesPerSecond int64,
		progress func(done, total int64)) (FileSum, error)
}
