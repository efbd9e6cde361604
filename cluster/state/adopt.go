package state

// DiskData is the role of every disk of an adopted guest but the one that it boots from.
const DiskData = "data"

// Found is what the record keeps of an adopted guest's domain. Its definition on the host is the authority.
type Found struct {
	// Document is that definition, opaque and without passwords. It is used only if the host has lost the domain.
	Document []byte `json:"document,omitempty"`
	Digest   string `json:"digest"` // of the definition
}

// PoolOf returns the pool that holds one of the instance's disks.
func (i *Instance) PoolOf(d Disk) Pool {
	switch {
	case d.IsVolume():
		return d.Volume.Pool
	case d.Pool.Path != "":
		return d.Pool
	}
	return i.Pool
}
