package hypervisor

import "io"

// SendRequest describes the copy of a file, byte for byte.
type SendRequest struct {
	Dest      Target // without a URI, the copy is on the same host
	Address   string // from FindRoute
	Encrypted bool   // see MigrateRequest
	// BandwidthMiBps limits the copy, and then the comparison. 0 means no limit.
	BandwidthMiBps int64

	FromPool, ToPool Pool
	From, To         string // the volumes' names; both exist, and To is no longer than From
	// ReadOnly lets others read From meanwhile, as guests do whose backing file it is. Old hosts refuse that.
	ReadOnly bool
	// NoSamples has all of the copy compared through the caller's process if the hosts can't do that by themselves.
	NoSamples bool
	// CallerVerifies leaves the comparison out, because the caller knows the checksum that the copy must have.
	CallerVerifies bool
	// EditHeader, if set, filters the file's first bytes, and must keep their number.
	EditHeader func(io.Reader) (io.Reader, error)
}

// IsLocal reports whether the file and its copy are on one host.
func (r SendRequest) IsLocal() bool { return r.Dest.URI == "" }

// SendProgress is the progress of SendVolume or CopyVolume, which copy the data and then compare it.
type SendProgress struct {
	Comparing   bool
	Sampling    bool  // The comparison covers only samples, because the source's QEMU can't compare disks.
	Uncompared  bool  // There is no comparison, because the host denies access to QEMU's monitor.
	Done, Total int64 // bytes
}
