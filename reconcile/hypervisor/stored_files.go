package hypervisor

import "context"

// StoredFiles checks and copies the files of snapshots and backups without their data leaving the host. The files are
// only read, and others may read them meanwhile. A call ends with its caller's connection, or with Domains.EndCopy or
// another call for the same uuid, so none takes effect late.
type StoredFiles interface {
	// ChecksumFile reads a file as plain bytes, whatever its format. It returns ErrUnsupported if this host can't.
	ChecksumFile(ctx context.Context, uuid string, pool Pool, name string, bytesPerSecond int64,
		progress func(done, total int64)) (FileSum, error)
	// CopyLayers fills a new volume, and then compares it with its source.
	CopyLayers(ctx context.Context, uuid string, c LayerCopy, progress func(SendProgress)) error
}

// LayerCopy describes a call of CopyLayers.
type LayerCopy struct {
	// Layers are the paths of qcow2 files for a disk of Bytes: incremental copies, the newest first, and then a full
	// one. The caller has seen that their headers name no other file.
	Layers []string
	Bytes  int64
	// To may be in any type of pool. The rest of a larger volume is zeroed.
	To Content
	// Compress makes To, a qcow2 file, the compressed twin of a single layer: it lacks the blocks that the layer lacks.
	Compress bool
	// Full says that this layer is a full copy, in which a missing block and one of zeros mean the same.
	Full bool
	// BytesPerSecond limits the reads from the layers for a compression and for the comparison. 0 means no limit.
	BytesPerSecond int64
}
