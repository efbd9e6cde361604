package hypervisor

import "context"

type loneDiskKey struct{ uuid string }

// WithLoneDisk lets the calls that back up a domain's disks or drop their marks work on a disk that no domain has. They
// take uuid for that of a domain that is off and has only this disk. The caller must keep guests away from it.
func WithLoneDisk(ctx context.Context, uuid string, disk Content) context.Context {
	return context.WithValue(ctx, loneDiskKey{uuid}, disk)
}

// LoneDisk returns the disk that WithLoneDisk has set for a UUID.
func LoneDisk(ctx context.Context, uuid string) (Content, bool) {
	disk, ok := ctx.Value(loneDiskKey{uuid}).(Content)
	return disk, ok
}
