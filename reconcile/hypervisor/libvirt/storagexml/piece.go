package storagexml

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/internal/qcow2"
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
	const dirtyTracking, granularityBits = 1, 9
	frame := make([]byte, FrameBytes)
	put := func(cluster int, values ...any) {
		at := frame[cluster*frameCluster:][:0]
		for _, v := range values {
			at, _ = binary.Append(at, binary.BigEndian, v) // All have a fixed size.
		}
	}
	var l2 [hypervisor.HeadBytes / frameCluster]uint64
	for i := range l2 {
		l2[i] = qcow2.ReadsAsZero
	}
	// The inner clusters are the header, zeros for its L1 and refcount tables, and the bitmap's entry and table.
	const ratio = innerCluster / frameCluster
	l2[0], l2[2*ratio], l2[3*ratio] = 4*frameCluster, 5*frameCluster, 6*frameCluster
	put(0, newHeader(12, hypervisor.HeadBytes+hypervisor.PieceBytes, frameCluster, 3*frameCluster).Encode())
	put(1, uint64(2*frameCluster))
	put(2, l2)

	var table []int64
	for at := int64(0); at < length; at += innerCluster {
		table = append(table, hypervisor.HeadBytes+at)
	}
	inner := newHeader(16, uint64(length)*8<<granularityBits, innerCluster, innerCluster)
	inner.AutoclearFeatures = 1 // The bitmaps are valid.
	// The extension has 24 bytes, and names one bitmap in a directory of 32 bytes.
	put(4, inner.Encode(), []uint32{qcow2.BitmapsExtension, 24, 1, 0}, []uint64{32, 2 * innerCluster})
	put(5, uint64(3*innerCluster), []uint32{uint32(len(table)), 0}, []byte{dirtyTracking, granularityBits},
		uint16(len("piece")), uint32(0), []byte("piece"))
	put(6, table)
	return frame
}

func newHeader(clusterBits uint32, size, l1, refcounts uint64) qcow2.Header {
	h := qcow2.New(clusterBits, size)
	h.L1Offset, h.L1Entries = l1, uint32(size>>(2*clusterBits-3))+1
	h.RefcountOffset, h.RefcountClusters = refcounts, 1
	return h
}

// HashPiece returns the SHA-256 of the piece of a node that begins at offset, which is HeadBytes or more. Its length is
// that of the n-th Frame in the node frames. It reads as zeros beyond the node's end, and beyond limit bytes unless
// that is 0. Others may write to the rest of the node meanwhile, and hash pieces at other offsets.
func (m Monitor) HashPiece(node string, offset, limit int64, frames string, n int) (string, error) {
	name := fmt.Sprintf("np-piece-%x", offset)
	window := object{"driver": "raw", "file": node, "offset": offset - hypervisor.HeadBytes, "force-share": true}
	if limit > 0 {
		window["size"] = hypervisor.HeadBytes + limit
	}
	err := m.run("blockdev-add", object{
		"driver": "qcow2", "node-name": name, "read-only": true, "backing": nil, "file": object{
			"driver": "qcow2", "backing": window,
			"file": object{"driver": "raw", "file": frames, "offset": n * FrameBytes},
		},
	})
	if err != nil {
		return "", err
	}
	var result struct{ SHA256 string }
	err = m.Execute(`{"execute":"x-debug-block-dirty-bitmap-sha256","arguments":{"node":"`+name+`","name":"piece"}}`,
		&result)
	return result.SHA256, errors.Join(err, m.run("blockdev-del", object{"node-name": name}))
}

// object is an object of JSON.
type object = map[string]any

// run executes a command that has no result.
func (m Monitor) run(command string, arguments object) error {
	text, _ := json.Marshal(object{"execute": command, "arguments": arguments}) // Plain values always encode.
	return m.Execute(string(text), &struct{}{})
}
