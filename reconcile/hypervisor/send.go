package hypervisor

import "io"

// SendRequest describes the copy of a volume to another host.
type SendRequest struct {
	Dest       Target
	Address    string // from FindRoute
	Encryption Encryption
	// BandwidthMiBps limits the copy, and then the comparison. 0 means no limit.
	BandwidthMiBps int64

	FromPool, ToPool Pool
	From, To         string // the volumes' names; both exist, and To is no longer than From
	// ReadOnly lets others read From meanwhile, as guests do whose backing file it is. Old hosts refuse that.
	ReadOnly bool
	// EditHeader, if set, filters the file's first bytes, and must keep their number.
	EditHeader func(io.Reader) (io.Reader, error)
}

// SendProgress is the progress of SendVolume, which goes through the file twice.
type SendProgress struct {
	Comparing   bool
	Sampling    bool  // The comparison covers only samples, because the source's QEMU can't compare disks.
	Done, Total int64 // bytes
}
