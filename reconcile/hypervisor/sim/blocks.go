package sim

import "encoding/binary"

// diskBlocks is the number of blocks of a simulated disk.
const diskBlocks = 8

// Data holds a value for each block of a disk. 0 stands for a block that was never written.
type Data [diskBlocks]uint32

// With returns the data after a value was written. The value determines its block.
func (d Data) With(value uint32) Data {
	d[value%diskBlocks] = value
	return d
}

// Over returns the data of an overlay together with that of its backing file.
func (d Data) Over(backing Data) Data {
	for i, value := range d {
		if value != 0 {
			backing[i] = value
		}
	}
	return backing
}

// Differs returns a bitmap of the blocks in which two disks differ.
func (d Data) Differs(other Data) (bitmap uint32) {
	for i := range d {
		if d[i] != other[i] {
			bitmap |= 1 << i
		}
	}
	return bitmap
}

// Only returns the blocks of a bitmap.
func (d Data) Only(bitmap uint32) Data {
	for i := range d {
		if bitmap&(1<<i) == 0 {
			d[i] = 0
		}
	}
	return d
}

// The head of a file has its blocks at dataAt, if it has dataMagic at dataMagicAt. That holds for raw files too.
const (
	dataAt      = 48
	dataMagic   = "simulated blocks"
	dataMagicAt = headSize - len(dataMagic)
)

// Encode writes the blocks into the first headSize bytes of a file.
func (d Data) Encode(head []byte) {
	if d == (Data{}) {
		return
	}
	for i, value := range d {
		binary.BigEndian.PutUint32(head[dataAt+4*i:], value)
	}
	copy(head[dataMagicAt:], dataMagic)
}

// ParseData returns the blocks in the head of a file. A file that no simulated guest wrote has none.
func ParseData(head []byte) (d Data) {
	if len(head) < headSize || string(head[dataMagicAt:headSize]) != dataMagic {
		return d
	}
	for i := range d {
		d[i] = binary.BigEndian.Uint32(head[dataAt+4*i:])
	}
	return d
}
