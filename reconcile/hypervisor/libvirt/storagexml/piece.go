package storagexml

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The only data of which QEMU tells a checksum is a dirty bitmap. A frame makes it load a piece of any file as one; see
// "Checksums on hosts" in reconcile/backup/DESIGN.md. The format is described in docs/interop/qcow2 of QEMU.
const (
	frameCluster = 4 << 10
	innerCluster = hypervisor.HeadBytes / 4
	// FrameBytes is the length of a frame.
	FrameBytes = 7 * frameCluster
)

// Frame returns a qcow2 overlay that covers the first HeadBytes of its backing file with the tables of an inner qcow2
// image. The bitmap "piece" of that image is the next length bytes, in whole sectors and at most PieceBytes.
func Frame(length int64) []byte {
	const readsAsZero, bitmapsExtension, dirtyTracking, granularityBits = 1, 0x23852875, 1, 9
	frame := make([]byte, FrameBytes)
	put := func(cluster int, values ...any) {
		at := frame[cluster*frameCluster:][:0]
		for _, v := range values {
			at, _ = binary.Append(at, binary.BigEndian, v) // All have a fixed size.
		}
	}
	var l2 [hypervisor.HeadBytes / frameCluster]uint64
	for i := range l2 {
		l2[i] = readsAsZero
	}
	// The inner clusters are the header, zeros for its L1 and refcount tables, and the bitmap's entry and table.
	const ratio = innerCluster / frameCluster
	l2[0], l2[2*ratio], l2[3*ratio] = 4*frameCluster, 5*frameCluster, 6*frameCluster
	put(0, newHeader(12, hypervisor.HeadBytes+hypervisor.PieceBytes, frameCluster, 3*frameCluster))
	put(1, uint64(2*frameCluster))
	put(2, l2)

	var table []int64
	for at := int64(0); at < length; at += innerCluster {
		table = append(table, hypervisor.HeadBytes+at)
	}
	inner := newHeader(16, uint64(length)*8<<granularityBits, innerCluster, innerCluster)
	inner.Autoclear = 1 // The bitmaps are valid.
	// The extension has 24 bytes, and names one bitmap in a directory of 32 bytes.
	put(4, inner, []uint32{bitmapsExtension, 24, 1, 0}, []uint64{32, 2 * innerCluster})
	put(5, uint64(3*innerCluster), []uint32{uint32(len(table)), 0}, []byte{dirtyTracking, granularityBits},
		uint16(len("piece")), uint32(0), []byte("piece"))
	put(6, table)
	return frame
}

// qcow2Header is the header of version 3.
type qcow2Header struct {
	Magic, Version        uint32
	_                     [12]byte // the backing file
	ClusterBits           uint32
	Size                  uint64
	_, L1Entries          uint32
	L1, Refcounts         uint64
	RefcountClusters      uint32
	_                     [28]byte // snapshots and features
	Autoclear             uint64
	RefcountOrder, Length uint32
}

func newHeader(clusterBits uint32, size, l1, refcounts uint64) qcow2Header {
	return qcow2Header{
		Magic: 0x514649fb, Version: 3, ClusterBits: clusterBits, Size: size,
		L1Entries: uint32(size>>(2*clusterBits-3)) + 1,
		L1:        l1, Refcounts: refcounts, RefcountClusters: 1, RefcountOrder: 4, Length: 104,
	}
}

// HashPiece returns the SHA-256 of the piece of a node that begins at offset, which is HeadBytes or more. Its length is
// that of the n-th Frame in the node frames. Beyond its end, a node reads as zeros.
func (m Monitor) HashPiece(node string, offset int64, frames string, n int) (string, error) {
	err := m.run("blockdev-add", object{
		"driver": "qcow2", "node-name": "np-piece", "read-only": true, "backing": nil, "file": object{
			"driver":  "qcow2",
			"file":    object{"driver": "raw", "file": frames, "offset": n * FrameBytes},
			"backing": object{"driver": "raw", "file": node, "offset": offset - hypervisor.HeadBytes},
		},
	})
	if err != nil {
		return "", err
	}
	var result struct{ SHA256 string }
	err = m.Execute(`{"execute":"x-debug-block-dirty-bitmap-sha256","arguments":{"node":"np-piece","name":"piece"}}`,
		&result)
	return result.SHA256, errors.Join(err, m.run("blockdev-del", object{"node-name": "np-piece"}))
}

// object is an object of JSON.
type object = map[string]any

// run executes a command that has no result.
func (m Monitor) run(command string, arguments object) error {
	text, _ := json.Marshal(object{"execute": command, "arguments": arguments}) // Plain values always encode.
	return m.Execute(string(text), &struct{}{})
}
