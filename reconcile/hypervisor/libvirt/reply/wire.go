package reply

import (
	"encoding/binary"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"
)

// An error's code has 32 bits on the wire and needs seven. The other fields travel through the RPC library in its upper
// bits, at these offsets. Nothing outside this package may therefore read golibvirt.Error.Code.
const (
	domainShift    = 10
	errnoShift     = 18
	subdriverShift = 26
	repeatableBit  = 1 << 30
)

// Annotate rewrites the payload of an error packet (remote_error) in place, so that From recovers all fields of Error
// from what the RPC library makes of it. Fields that a short payload lacks are zero.
func Annotate(procedure uint32, payload []byte) {
	if len(payload) < 4 {
		return
	}
	r := xdrReader(payload)
	e := Error{Code: golibvirt.ErrorNumber(r.word()), Domain: Domain(r.word())}
	r.skipOptional(0)      // message
	r.word()               // level
	r.skipOptional(16 + 4) // dom: name, UUID and ID
	for range 3 {
		r.skipOptional(0) // str1 to str3
	}
	if int1 := r.word(); e.Code == golibvirt.ErrSystemError && int1 <= 0xff {
		e.Errno = Errno(int1)
	}
	e.Subdriver, e.Repeatable = describeProcedure(procedure)
	binary.BigEndian.PutUint32(payload, e.Pack().Code)
}

// Pack returns e as the RPC library would return it.
func (e Error) Pack() golibvirt.Error {
	subdriver := slices.IndexFunc(procedures[:], func(p procedureSet) bool { return p.subdriver == e.Subdriver })
	code := min(uint32(e.Code), 1<<domainShift-1) | uint32(e.Domain)<<domainShift | uint32(e.Errno)<<errnoShift |
		uint32(max(subdriver, 0))<<subdriverShift
	if e.Repeatable {
		code |= repeatableBit
	}
	return golibvirt.Error{Code: code, Message: e.Message}
}

func unpack(packed golibvirt.Error) Error {
	return Error{
		Code:       golibvirt.ErrorNumber(packed.Code & (1<<domainShift - 1)),
		Domain:     Domain(packed.Code >> domainShift),
		Errno:      Errno(packed.Code >> errnoShift),
		Message:    packed.Message,
		Subdriver:  procedures[int(packed.Code>>subdriverShift&0xf)%len(procedures)].subdriver,
		Repeatable: packed.Code&repeatableBit != 0,
	}
}

// xdrReader is the unread rest of a payload. It reads zeros beyond the end.
type xdrReader []byte

func (r *xdrReader) word() uint32 {
	var word [4]byte
	*r = (*r)[copy(word[:], *r):]
	return binary.BigEndian.Uint32(word[:])
}

// skipOptional skips an optional value that consists of a string and extra more bytes.
func (r *xdrReader) skipOptional(extra uint64) {
	if r.word() == 0 {
		return
	}
	padded := (uint64(r.word()) + 3) &^ 3
	*r = (*r)[min(padded+extra, uint64(len(*r))):]
}
