// Package sanlock reads what sanlock keeps on shared storage for libvirt's automatic disk leases, and judges it. It
// does no I/O.
//
// Each host renews a record in the lockspace, and a running guest holds a lease for each writable disk. A host that
// can't renew kills these guests, or is reset by its watchdog. Only after that does sanlock give their leases to
// another host. A [Challenge] obtains that verdict without touching a guest's lease.
//
// Start with [DecodeLockspace].
package sanlock

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"
)

// LockspaceFile is libvirt's name for the lockspace and its file.
const LockspaceFile = "__LIBVIRT__DISKS__"

// How much to read of a lease's file, and at most of the lockspace's.
const (
	LeaseBytes     = 512
	LockspaceBytes = 2000 * 4096
)

// LeaseFile returns libvirt's name for the file with a disk's lease.
func LeaseFile(disk string) string { return fmt.Sprintf("%x", md5.Sum([]byte(disk))) }

// Owner is one stay of a host in the lockspace. The generation grows whenever a host joins under the ID.
type Owner struct{ HostID, Generation uint64 }

// Record is sanlock's leader record, of a host or of a lease. Its times are seconds since the writer booted.
type Record struct {
	Magic, Format, Flags, SectorBytes uint32
	Hosts, MaxHosts                   uint64
	Owner
	Grants          uint64 // how often the lease was granted
	Lockspace, Name [48]byte
	Timestamp       uint64 // of the renewal or grant; 0 after a release
	_               uint64
	Checksum        uint32
	_               uint16
	IOTimeout       uint16
	Writer          Owner  // only of a lease
	Written         uint64 // likewise
}

const (
	hostMagic, hostFormat   = 0x12212010, 3
	leaseMagic, leaseFormat = 0x06152010, 6
	checksumOffset          = 168
)

// checksum is CRC-32C with sanlock's seed, and without the final inversion.
func checksum(data []byte) uint32 {
	return ^crc32.Update(1, crc32.MakeTable(crc32.Castagnoli), data[:checksumOffset])
}

func decode(data []byte, magic, format uint32) (r Record, err error) {
	switch _, err := binary.Decode(data, binary.LittleEndian, &r); {
	case err != nil, r.Magic != magic:
		return Record{}, errors.New("sanlock hasn't initialised it")
	case r.Format>>16 != format:
		return Record{}, fmt.Errorf("sanlock's format %#x is unknown", r.Format)
	case r.Checksum != checksum(data):
		return Record{}, errors.New("a record has a wrong checksum")
	}
	return r, nil
}

// DecodeLease parses the beginning of a lease's file.
func DecodeLease(data []byte) (Record, error) { return decode(data, leaseMagic, leaseFormat) }

// Encode returns the record as it is stored.
func (r Record) Encode() []byte {
	data, _ := binary.Append(nil, binary.LittleEndian, r) // The type has a fixed size.
	binary.LittleEndian.PutUint32(data[checksumOffset:], checksum(data))
	return data
}

// IsHeld reports whether the owner hasn't released the record.
func (r Record) IsHeld() bool { return r.Timestamp != 0 }

// ID identifies a host's stay. Its sanlock's unique name tells it from stays in other lockspaces.
func (r Record) ID() string {
	name, _, _ := bytes.Cut(r.Name[:], []byte{0})
	return fmt.Sprintf("%d:%d:%+q", r.HostID, r.Generation, name)
}

// Renewal identifies a host's last renewal.
func (r Record) Renewal() string { return fmt.Sprintf("%s:%d", r.ID(), r.Timestamp) }

// Interval returns the time between two renewals of a host. After four in vain, it kills its guests.
func (r Record) Interval() time.Duration { return 2 * seconds(uint64(r.IOTimeout)) }

func seconds(n uint64) time.Duration { return time.Duration(n) * time.Second }

// Lockspace has the record of each host ID that was ever used.
type Lockspace map[uint64]Record

// DecodeLockspace parses the lockspace's file.
func DecodeLockspace(data []byte) (Lockspace, error) {
	first, err := decode(data, hostMagic, hostFormat)
	if err != nil {
		return nil, err
	}
	size, space := int(first.SectorBytes), Lockspace{}
	if size != 512 && size != 4096 {
		return nil, fmt.Errorf("its sectors have %d bytes", size)
	}
	for id := uint64(1); len(data) >= size; id, data = id+1, data[size:] {
		// A record that can't be read is left out, and so proves nothing.
		if r, err := decode(data, hostMagic, hostFormat); err == nil && r.HostID == id {
			space[id] = r
		}
	}
	return space, nil
}

// Find returns the record with a [Record.ID], or the one that has succeeded it.
func (s Lockspace) Find(id string) (Record, error) {
	var o Owner
	_, err := fmt.Sscanf(id, "%d:%d:", &o.HostID, &o.Generation)
	if r, ok := s[o.HostID]; err == nil && ok && (r.ID() == id || r.Generation > o.Generation) {
		return r, nil
	}
	return Record{}, fmt.Errorf("its lockspace lacks the lease %s: the directory isn't shared, or was emptied", id)
}
