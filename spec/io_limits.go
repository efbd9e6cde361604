package spec

import (
	"fmt"
	"slices"
	"strconv"
)

// IOLimitPrefix, followed by a name from IOLimits.All, is the key of an extra spec that limits disk I/O.
const IOLimitPrefix = "quota:disk_"

// MaxIOLimit is the highest limit that libvirt and QEMU accept.
const MaxIOLimit = 1_000_000_000_000_000

// IOLimits are the bytes and requests per second that a disk may take. Zero is unlimited.
type IOLimits struct {
	TotalBytes int64 `json:"total_bytes_sec,omitempty"`
	ReadBytes  int64 `json:"read_bytes_sec,omitempty"`
	WriteBytes int64 `json:"write_bytes_sec,omitempty"`
	TotalIOPS  int64 `json:"total_iops_sec,omitempty"`
	ReadIOPS   int64 `json:"read_iops_sec,omitempty"`
	WriteIOPS  int64 `json:"write_iops_sec,omitempty"`
}

// ioLimitNames are libvirt's names for the fields of IOLimits.
var ioLimitNames = [...]string{
	"total_bytes_sec", "read_bytes_sec", "write_bytes_sec", "total_iops_sec", "read_iops_sec", "write_iops_sec",
}

func (l *IOLimits) fields() [len(ioLimitNames)]*int64 {
	return [...]*int64{&l.TotalBytes, &l.ReadBytes, &l.WriteBytes, &l.TotalIOPS, &l.ReadIOPS, &l.WriteIOPS}
}

// All yields each limit, set or not, under libvirt's name for it.
func (l IOLimits) All(yield func(name string, limit int64) bool) {
	for i, field := range l.fields() {
		if !yield(ioLimitNames[i], *field) {
			return
		}
	}
}

// Field returns the limit with one of libvirt's names.
func (l *IOLimits) Field(name string) *int64 { return l.fields()[slices.Index(ioLimitNames[:], name)] }

// Conflict returns the names of two limits that libvirt refuses together, or two empty ones.
func (l IOLimits) Conflict() (total, part string) {
	fields := l.fields()
	for i, name := range ioLimitNames {
		if total := i - i%3; i != total && *fields[i] > 0 && *fields[total] > 0 {
			return ioLimitNames[total], name
		}
	}
	return "", ""
}

// IsZero reports whether nothing is limited.
func (l IOLimits) IsZero() bool { return l == IOLimits{} }

// ParseIOLimits returns the limits among a flavor's extra specs. It refuses what libvirt would.
func ParseIOLimits(extraSpecs map[string]string) (l IOLimits, err error) {
	fields := l.fields()
	for i, name := range ioLimitNames {
		text, ok := extraSpecs[IOLimitPrefix+name]
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < 0 || n > MaxIOLimit {
			return IOLimits{}, fmt.Errorf("%q = %q: write a whole number up to 10^15, or 0 for no limit",
				IOLimitPrefix+name, text)
		}
		*fields[i] = n
	}
	if total, part := l.Conflict(); total != "" {
		return IOLimits{}, fmt.Errorf("%q and %q exclude each other: limit either the total, or reads and writes",
			IOLimitPrefix+total, IOLimitPrefix+part)
	}
	return l, nil
}

// IOLimits returns the limits that the flavor's extra specs set.
func (f *Flavor) IOLimits() (l IOLimits) {
	if len(f.ExtraSpecs) > 0 {
		l, _ = ParseIOLimits(f.ExtraSpecs) // They were checked when the flavor was written.
	}
	return l
}
